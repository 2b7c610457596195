//! Runs the change that a request asks for. A change that has begun is completed, even if its client leaves. In a
//! repeatable run, it first waits for its turn in the journal.

use std::future::Future;
use std::sync::Arc;

use axum::response::Response;
use futures_util::future::OptionFuture;
use http::StatusCode;
use serde::Serialize;

use crate::base::event::Event;
use crate::base::task::{self, BoxFuture, boxed};
use crate::front::control::ControlState;
use crate::front::control::response::{host_error, json, panicked};
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::journal::Turn;
use crate::model::host::{Caller, HostError};

tokio::task_local! {
    /// The command or click to which the present request belongs, if its client says so.
    pub(super) static ACTION_ID: Option<u64>;
}

/// Performs a change when it has its turn in the journal.
pub(super) fn run_change<T: Serialize + Send + 'static, F>(
    shared: &Arc<ControlState>,
    request: String,
    change: impl FnOnce(Arc<ControlState>, Caller) -> F,
) -> impl Future<Output = Response>
where
    F: Future<Output = Result<T, HostError>> + Send + 'static,
{
    let takes_turn = true;
    spawn_change(shared, request, takes_turn, change)
}

/// Like [`try_change`], and turns an error into its response.
pub(super) async fn spawn_change<T: Serialize + Send + 'static, F>(
    shared: &Arc<ControlState>,
    request: String,
    takes_turn: bool,
    change: impl FnOnce(Arc<ControlState>, Caller) -> F,
) -> Response
where
    F: Future<Output = Result<T, HostError>> + Send + 'static,
{
    let result = try_change(shared, request, takes_turn, change).await;
    result.unwrap_or_else(|error| host_error(shared, &error))
}

/// Performs a change in a separate task, so that it is completed even if the client leaves. Its result then goes to the
/// event log, together with `request`.
pub(super) async fn try_change<T: Serialize + Send + 'static, F>(
    shared: &Arc<ControlState>,
    request: String,
    takes_turn: bool,
    change: impl FnOnce(Arc<ControlState>, Caller) -> F,
) -> Result<Response, HostError>
where
    F: Future<Output = Result<T, HostError>> + Send + 'static,
{
    let caller = Caller::default();
    // Dropped with this future when the client leaves.
    let _stays = caller.stays_while_held();
    let change = change(shared.clone(), caller.clone());
    let turn = takes_turn.then(|| await_turn(shared.host.clone(), caller.clone()));
    let host = shared.host.clone();
    let what = request.clone();

    let result = task::spawn(async move {
        let result = match OptionFuture::from(turn).await.transpose() {
            Ok(_turn) => change.await,
            Err(error) => Err(error),
        };
        if caller.has_left() {
            let error = result.as_ref().err().map(HostError::to_string);
            host.core()
                .report(None, Event::ClientLeft { request, error });
        }

        result.map(|changed| json(StatusCode::OK, &changed))
    });

    result.await.unwrap_or_else(|_| Ok(panicked(&what)))
}

/// Call it in the task of the request.
pub(super) fn await_turn(
    host: Arc<dyn NodeHost>,
    caller: Caller,
) -> BoxFuture<'static, Result<Option<Turn>, HostError>> {
    let action_id = ACTION_ID.try_with(|id| *id).ok().flatten();

    boxed(async move {
        let journal = host.core().net.journal();

        let mut turn = None;
        if journal.is_kept() {
            turn = caller.wait_for(journal.take_turn(action_id)).await?;
        }

        journal.refuse_if_replaced()?;
        Ok(turn)
    })
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::sync::atomic::AtomicU64;

    use futures_util::FutureExt;
    use tokio::sync::{mpsc, watch};
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::client::data::DataClient;
    use crate::front::control::auth::Tickets;
    use crate::front::control::recording::Feed;
    use crate::front::control::{Access, NODE_TIMEOUT, messages, output};
    use crate::front::lessons::tours;
    use crate::hosts::cluster::boot::ClusterOptions;
    use crate::hosts::tasks::cluster::Cluster;
    use crate::model::wire::control::EventRecord;

    #[tokio::test]
    async fn result_of_a_change_is_logged_if_its_client_left() {
        let cluster = Cluster::boot(ClusterOptions::default())
            .await
            .expect("a cluster");
        let shared = Arc::new(ControlState {
            highest_sent_event: AtomicU64::new(0),
            host: cluster.clone(),
            nodes: DataClient::observer(NODE_TIMEOUT).expect("a client"),
            access: Arc::new(Access {
                token: String::new(),
                rules: Default::default(),
                members_changed: Box::new(|| {}),
            }),
            tickets: Tickets::default(),
            feed: Feed::default(),
            desk: Arc::new(tours::desk_for(&*cluster)),
            listing: messages::Listing::default(),
            followers: output::Followers::default(),
            is_load_wanted: watch::Sender::new(false),
            is_wipe_tip_taken: Arc::default(),
            replays: mpsc::unbounded_channel().0,
            down: CancellationToken::new(),
            stop: CancellationToken::new(),
        });
        let before = cluster.core().events.last();
        let response = run_change(
            &shared,
            "remove node-1".to_owned(),
            |_, caller| async move { caller.wait_for(pending::<()>()).await },
        );
        // The server drops this future when the client leaves.
        assert!(response.now_or_never().is_none());
        let error = Some(HostError::Abandoned.to_string());
        let request = "remove node-1".to_owned();
        let expected = Event::ClientLeft { request, error };
        let is_expected = |record: &EventRecord| record.event == expected;
        let mut seen = before;
        while !cluster
            .core()
            .events
            .after(before, 1000)
            .iter()
            .any(is_expected)
        {
            cluster.core().events.wait_after(seen).await;
            seen = cluster.core().events.last();
        }
        cluster.stop().await;
    }
}
