//! `/api/load`: the traffic of `cluster load`, sent by the cluster itself. So the page and the board see the same switch.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use axum::extract::State;
use axum::response::Response;
use http::StatusCode;
use tokio::time::timeout;
use tracing::debug;

use crate::base::error_code::ErrorCode;
use crate::base::server::reachable;
use crate::client::control::ControlClient;
use crate::front::control::input::Json;
use crate::front::control::response::{error_response, json};
use crate::front::control::status::query_status;
use crate::front::control::{ControlState, Shared};
use crate::model::wire::load::{LoadRequest, LoadState};
use crate::model::wire::time::TimePace;
use crate::trials::load::{Destination, Rate, Traffic};

/// The traffic learns of added and removed nodes this often.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// The next traffic starts only after the removal of the keys.
const REMOVAL_PATIENCE: Duration = Duration::from_secs(3);

const ATTACHED: &str = "this cluster holds your data; type `cluster load` in a terminal, which removes its keys at the end";

pub(super) async fn state(State(shared): Shared) -> Response {
    json(StatusCode::OK, &describe(&shared))
}

pub(super) async fn switch(State(shared): Shared, Json(request): Json<LoadRequest>) -> Response {
    if request.running
        && let Some(why) = refusal(&shared).or(refusal_of_pace(&shared).await)
    {
        return error_response(StatusCode::CONFLICT, ErrorCode::Refused, why, None);
    }

    shared.is_load_wanted.send_replace(request.running);
    json(StatusCode::OK, &describe(&shared))
}

fn describe(shared: &ControlState) -> LoadState {
    LoadState {
        running: *shared.is_load_wanted.borrow(),
        refusal: refusal(shared),
    }
}

fn refusal(shared: &ControlState) -> Option<String> {
    let store = shared.host.store();
    if store.subject().has_operator() {
        return Some(ATTACHED.to_owned());
    }

    let refusal = store.subject().operation_refusal().map(str::to_owned);
    store.explain_unknown_api().or(refusal)
}

/// The traffic sends nothing unless time runs. One that has begun waits for that.
async fn refusal_of_pace(shared: &ControlState) -> Option<String> {
    let pace = shared.host.time_state().await.ok()?.pace;
    let run = shared.host.core().command("time").arg("run");

    (pace != TimePace::Running).then(|| format!("the load needs running time; first type: {run}"))
}

/// Sends the traffic whenever it is wanted.
pub(super) async fn run(shared: &ControlState, address: SocketAddr) -> Infallible {
    let mut wanted = shared.is_load_wanted.subscribe();

    loop {
        if !*wanted.borrow_and_update() {
            wanted.changed().await.expect("the state has the sender");
        } else if let Err(error) = send_while_wanted(shared, address).await {
            debug!(%error, "cannot start the traffic");
            shared.is_load_wanted.send_replace(false);
        }
    }
}

async fn send_while_wanted(
    shared: &ControlState,
    address: SocketAddr,
) -> Result<(), reqwest::Error> {
    let url = format!("http://{}", reachable(address));
    let control = ControlClient::new(&url, &shared.access.token)?;

    let leader = query_status(shared).await.leader;
    let traffic = Traffic::start(
        destination(shared, &control),
        leader.as_ref(),
        Rate::DEFAULT,
        Rate::DEFAULT.clients(),
    )
    .await?;

    let mut wanted = shared.is_load_wanted.subscribe();
    while *wanted.borrow_and_update() {
        if timeout(REFRESH_INTERVAL, wanted.changed()).await.is_err() {
            traffic.send_to(destination(shared, &control));
        }
        if traffic.is_store_full() {
            shared.is_load_wanted.send_replace(false);
        }
    }

    traffic.stop().await;
    let left = traffic.remove_keys(REMOVAL_PATIENCE).await;
    debug!(keys_left = left.len(), "the traffic has ended");
    Ok(())
}

fn destination(shared: &ControlState, control: &ControlClient) -> Destination {
    let store = shared.host.store();

    let mut nodes = shared.host.info().nodes;
    if !store.is_built_in() {
        for node in &mut nodes {
            node.url = control.gateway_url(&node.id);
        }
    }
    Destination::new(nodes, &store, None).with_time_of(control)
}
