//! The control server of a cluster. It offers the status, faults and changes of members as JSON over HTTP, and events as
//! server-sent events.
//!
//! It listens on loopback, where every local program may read. Changes require the token from the state file. The
//! server refuses unknown Host headers, so that no web page can reach it through a domain name of its own (DNS
//! rebinding), and sends no CORS headers.

mod auth;
mod checks;
mod dump;
mod faults;
mod gateway;
mod if_match;
mod lesson;
mod load;
mod log;
mod members;
mod messages;
mod metrics;
#[cfg(test)]
mod openapi;
mod output;
mod recording;
mod replay;
mod roles;
mod services;
mod stream;
mod time;
mod triggers;
mod wait;

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Path, RawQuery, State};
use axum::response::Response;
use axum::routing::{get, post};
use axum::{Router, middleware};
use futures_util::future::OptionFuture;
use http::{Method, StatusCode, header};
use serde::Serialize;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::ServiceExt;

use crate::base::error_code::ErrorCode;
use crate::base::event::Event;
use crate::base::server::{ClientConnection, Connections};
use crate::base::task::{self, BoxFuture, boxed};
use crate::base::text::{MAX_ERROR_LINE, abridge_lines};
use crate::base::types::NodeId;
use crate::client::cluster_status;
use crate::client::data::DataClient;
use crate::front::control::auth::{AllowedHosts, Tickets};
use crate::front::control::recording::Feed;
use crate::front::control::replay::Replay;
use crate::front::lessons::desk::Desk;
use crate::front::lessons::tours;
use crate::hosts::cluster::actions;
use crate::hosts::cluster::descriptors::CONTROL_CLIENTS;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::journal::Turn;
use crate::hosts::cluster::process_control::ServiceControl;
use crate::hosts::engine::EngineHost;
use crate::model::engine::{Caller, Engine, EngineError};
use crate::model::faults::DiskDamage;
use crate::model::recording::Recorder;
use crate::model::wire::control::{
    ClusterInfoBrief, ClusterStatus, ErrorBody, ErrorDetail, NodeChanged, NodeState, Tip,
    VERSION_HEADER, parse_damage_query,
};
use crate::model::wire::pace::WithTime;
use crate::model::wire::services::{DEFAULT_STOP_GRACE, ServiceRow};
use crate::model::wire::subject::Subject;
use crate::model::wire::time::TimeState;
use crate::trials::harness::temporary_cluster::PresentHost;

/// How long to wait for the status of a node.
const NODE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long to wait for open streams when the cluster stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(300);

tokio::task_local! {
    /// The command or click to which the present request belongs, if its client says so.
    static ACTION_ID: Option<u64>;
}

/// The token that allows changes, and a callback that updates the state file.
pub struct Access {
    pub token: String,
    /// Called after nodes were added or removed, before the response is sent.
    pub members_changed: Box<dyn Fn() + Send + Sync>,
}

/// What the request handlers share.
pub(crate) struct ControlState {
    host: Arc<dyn NodeHost>,
    nodes: DataClient,
    access: Arc<Access>,
    hosts: AllowedHosts,
    tickets: Tickets,
    highest_sent_event: AtomicU64,
    feed: Feed,
    desk: Arc<Desk>,
    listing: messages::Listing,
    followers: output::Followers,
    is_load_wanted: watch::Sender<bool>,
    is_wipe_tip_taken: Arc<AtomicBool>,
    /// Takes the cluster that replaces this one.
    replays: mpsc::UnboundedSender<Replay>,
    down: CancellationToken,
    stop: CancellationToken,
}

/// What outlives a `time back`.
struct Server {
    listener: TcpListener,
    access: Arc<Access>,
    classroom: Option<Arc<Desk>>,
    is_wipe_tip_taken: Arc<AtomicBool>,
    down: CancellationToken,
    stop: CancellationToken,
}

impl Server {
    fn new(
        listener: TcpListener,
        access: Access,
        down: CancellationToken,
        stop: CancellationToken,
    ) -> Server {
        Server {
            listener,
            access: Arc::new(access),
            classroom: None,
            is_wipe_tip_taken: Arc::default(),
            down,
            stop,
        }
    }
}

/// The first argument of a request handler.
type Shared = State<Arc<ControlState>>;

impl ControlState {
    /// Returns the host if its store is not the built-in one.
    fn other_store(&self) -> Option<&dyn NodeHost> {
        let is_other = self.host.subject().is_behind_gateway();
        is_other.then_some(&*self.host)
    }

    fn service_control(&self) -> Option<&dyn ServiceControl> {
        self.host.service_control()
    }

    fn services(&self) -> Vec<ServiceRow> {
        let services = self.service_control().map(ServiceControl::services);
        services.unwrap_or_default()
    }

    fn subject(&self) -> Subject {
        self.host.subject()
    }
}

/// Serves until `stop`. Cancels `down` when a client requests the end of the cluster.
pub async fn serve<E: Engine>(
    engine: Arc<E>,
    listener: TcpListener,
    access: Access,
    down: CancellationToken,
    stop: CancellationToken,
) -> io::Result<()> {
    let server = Server::new(listener, access, down, stop);
    serve_with(&server, EngineHost::new(engine), None)
        .await
        .map(drop)
}

/// Like [`serve`], for any host of nodes. The page shows the lessons of `classroom`, or else the tours. `present` has
/// the host, and gets the new one after each `time back`.
pub(crate) async fn serve_host(
    present: watch::Sender<PresentHost>,
    classroom: Option<Arc<Desk>>,
    listener: TcpListener,
    access: Access,
    down: CancellationToken,
    stop: CancellationToken,
) -> io::Result<()> {
    let server = Server {
        classroom,
        ..Server::new(listener, access, down, stop)
    };
    let mut host = present.borrow().host.clone();
    let mut replay = None;

    loop {
        let Some(next) = serve_with(&server, host, replay).await? else {
            return Ok(());
        };

        host = next.host.clone();
        replay = Some((next, &present));
    }
}

/// Serves one cluster, which begins with `replay`. Returns the cluster that replaces it, or `None` after `stop`.
async fn serve_with(
    server: &Server,
    host: Arc<dyn NodeHost>,
    replay: Option<(Replay, &watch::Sender<PresentHost>)>,
) -> io::Result<Option<Replay>> {
    let Server { listener, stop, .. } = server;
    let nodes = DataClient::observer(NODE_TIMEOUT).map_err(io::Error::other)?;
    let address = listener.local_addr()?;
    let hosts = AllowedHosts::of(address);
    let has_tours = server.classroom.is_none();
    let desk = server
        .classroom
        .clone()
        .unwrap_or_else(|| Arc::new(tours::desk_for(&*host)));
    let (replays, mut next_replay) = mpsc::unbounded_channel();
    let connections = Connections::new(CONTROL_CLIENTS as usize);
    // A caller may drop this future, and the connections must end then, too.
    let closing = CancellationToken::new();
    let close_on_drop = closing.clone().drop_guard();
    let shared = Arc::new(ControlState {
        host,
        nodes,
        access: server.access.clone(),
        hosts,
        tickets: Tickets::default(),
        highest_sent_event: AtomicU64::new(0),
        feed: Feed::default(),
        desk,
        listing: messages::Listing::default(),
        followers: output::Followers::default(),
        is_load_wanted: watch::Sender::new(false),
        is_wipe_tip_taken: server.is_wipe_tip_taken.clone(),
        replays,
        down: server.down.clone(),
        stop: closing.clone(),
    });
    let router = router(shared.clone());
    let tasks = TaskTracker::new();
    let accept = async {
        loop {
            let client = connections
                .accept(listener, &CancellationToken::new())
                .await;
            task::spawn_in(
                &tasks,
                serve_connection(client, router.clone(), closing.clone()),
            );
        }
    };
    let stopped = async {
        stop.cancelled().await;
        shared.followers.catch_up(&*shared.host).await;
    };

    let replaced = async {
        if let Some((replay, present)) = replay {
            let host = replay.host.clone();
            let announce = || drop(present.send_replace(PresentHost::after_replay(host)));
            replay::replay(&shared, replay, announce).await;
        }
        next_replay.recv().await
    };

    tokio::select! {
        // The connection that waits for the replay ends by itself.
        next = replaced => return Ok(next),
        () = accept => {}
        () = recording::run(&shared) => {}
        () = lesson::offer_tours(&shared, address), if has_tours => {}
        never = load::run(&shared, address) => match never {},
        () = stopped => {}
    }

    drop(close_on_drop);
    tasks.close();
    // After the timeout, the remaining connections are dropped.
    let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, tasks.wait()).await;
    Ok(None)
}

async fn serve_connection(client: ClientConnection, router: Router, stop: CancellationToken) {
    // There is no write timeout, because a user may read events in a pager and pause for any time.
    let connection = client.serve(None, Some(stop), |request, client| {
        let mut request = request.map(Body::new);
        request.extensions_mut().insert(client);
        let response = router.clone().oneshot(request);
        async move { response.await.unwrap_or_else(|never| match never {}) }
    });
    tokio::select! {
        () = client.closed() => {}
        () = connection => {}
    }
}

fn router(shared: Arc<ControlState>) -> Router {
    let key = get(gateway::serve)
        .put(gateway::serve)
        .delete(gateway::serve);
    Router::new()
        .route("/", get(recording::page))
        .route("/api/recording", get(recording::stream))
        .route("/api/diagram", get(recording::diagram))
        .route("/api/tickets", post(auth::create_ticket))
        .route(auth::SESSION, post(auth::redeem_ticket))
        .route("/api/info", get(info))
        .route("/api/status", get(status))
        .route("/api/store", get(gateway::store))
        .route("/api/log", get(log::pages))
        .route("/api/output", get(output::lines))
        .route("/api/nodes/{id}/status", get(gateway::serve))
        .route("/api/nodes/{id}/key/", key.clone())
        .route("/api/nodes/{id}/key/{*key}", key)
        .route("/api/nodes/{id}/keys", get(dump::serve).put(dump::serve))
        .route("/api/unchecked", get(checks::unchecked))
        .route("/api/equal", post(checks::equal))
        .route("/api/lost", get(lost))
        .route("/api/lost/{key}", get(lost_writes_of_key))
        .route("/api/events", get(stream::events))
        .route("/api/nodes/{id}/kill", post(kill))
        .route("/api/nodes/{id}/stop", post(stop))
        .route("/api/nodes/{id}/revive", post(revive))
        .route("/api/nodes/{id}/pause", post(faults::pause))
        .route("/api/nodes/{id}/resume", post(faults::resume))
        .route("/api/faults", get(faults::list).post(faults::inject))
        .route("/api/triggers", get(triggers::list).post(triggers::arm))
        .route("/api/holds", get(faults::holds))
        .route("/api/holds/{name}/pass", post(faults::let_pass))
        .route("/api/wait", get(wait::wait))
        .route("/metrics", get(metrics::serve))
        .route("/openapi.json", get(openapi))
        .route("/api/heal", post(faults::heal))
        .route("/api/members", post(members::add))
        .route("/api/members/{id}/remove", post(members::remove))
        .route("/api/messages", get(messages::list).post(messages::restart))
        .route("/api/messages/http", get(messages::http))
        .route("/api/transfer", post(members::transfer))
        .route("/api/lesson", get(lesson::state).post(lesson::request))
        .route("/api/services", get(services::list))
        .route("/api/services/exits", get(services::exits))
        .route("/api/services/replace", post(services::replace))
        .route("/api/services/{id}/entrance", post(services::entrance))
        .route("/api/services/{id}/signal", post(services::signal))
        .route("/api/load", get(load::state).post(load::switch))
        .route("/api/time", get(time::state).post(time::change))
        .route("/api/time/back", post(replay::back))
        .route("/api/script", get(replay::script))
        .route("/api/entries", get(time::entries))
        .route("/api/tips/wipe", post(take_wipe_tip))
        .route("/api/keep", post(keep))
        .route("/api/down", post(down))
        .fallback(unknown_route)
        .method_not_allowed_fallback(wrong_method)
        .layer(middleware::from_fn_with_state(
            shared.clone(),
            auth::authorize,
        ))
        .with_state(shared)
}

async fn openapi() -> Response {
    respond(
        StatusCode::OK,
        "application/json",
        include_str!("openapi.json"),
    )
}

async fn info(State(shared): Shared) -> Response {
    json(StatusCode::OK, &shared.host.info())
}

async fn status(State(shared): Shared) -> Response {
    let object = query_status(&shared).await;
    let time = time_or_running(&shared).await;

    json(StatusCode::OK, &WithTime { object, time })
}

fn is_stepped(shared: &ControlState) -> bool {
    shared.host.core().net.time().stands_still()
}

async fn time_or_running(shared: &ControlState) -> TimeState {
    if !is_stepped(shared) {
        return TimeState::default();
    }

    shared.host.time_state().await.unwrap_or_default()
}

async fn query_status(shared: &ControlState) -> ClusterStatus {
    let info = shared.host.info();
    // Read before the rows, so that a client that follows events from this number misses no change.
    let last_event = shared.host.last_event();
    let other_store = shared.other_store();
    let rows = match other_store {
        Some(host) => gateway::rows(host).await,
        None if is_stepped(shared) => {
            cluster_status::query_living_nodes(&shared.nodes, shared.host.desired_states()).await
        }
        None => cluster_status::query_nodes(&shared.nodes, shared.host.desired_states()).await,
    };
    let brief = ClusterInfoBrief {
        program: info.program.clone(),
        name: info.name.clone(),
        pid: Some(info.pid),
        started_at: Some(info.started_at.clone()),
        mode: other_store.is_none().then(|| info.mode.clone()),
        storage: Some(info.storage.clone()),
    };
    let mut status = cluster_status::summarize_store(
        brief,
        other_store.and_then(NodeHost::store).as_ref(),
        rows,
        shared.host.lost_writes(),
        last_event,
    );
    status.faults = shared.host.faults();
    status.recording = shared.host.recorder().map(Recorder::reach);
    status
}

async fn lost(State(shared): Shared) -> Response {
    json(StatusCode::OK, &shared.host.explain_losses(None))
}

async fn lost_writes_of_key(State(shared): Shared, Path(key): Path<String>) -> Response {
    json(StatusCode::OK, &shared.host.explain_losses(Some(&key)))
}

async fn kill(
    State(shared): Shared,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
) -> Response {
    let query = query.unwrap_or_default();
    let Some(damage) = parse_damage_query(&query) else {
        let message = format!(
            "unknown disk damage {query:?}: use disk=lose-unsynced, disk=tear-tail or disk=wipe"
        );
        return error_response(StatusCode::BAD_REQUEST, ErrorCode::Usage, message, None);
    };
    change_node(
        &shared,
        "kill",
        roles::running(&shared, &name).await,
        NodeState::Killed,
        move |host, caller, id| async move {
            let changed = actions::kill(&*host, &caller, &id, damage).await?;
            Ok((changed, crate::os::process::left_behind()))
        },
    )
    .await
}

async fn stop(
    State(shared): Shared,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
) -> Response {
    let grace = query_number(query.as_deref(), "grace").map(Duration::from_millis);
    change_node(
        &shared,
        "stop",
        roles::running(&shared, &name).await,
        NodeState::Killed,
        move |host, caller, id| async move {
            let terminated = match host.process_control() {
                Some(processes) => {
                    let grace = grace.or(processes.stop_grace(&id));
                    let grace = grace.unwrap_or(DEFAULT_STOP_GRACE);
                    processes.terminate(&caller, &id, grace).await?
                }
                None => false,
            };
            let killed = actions::kill(&*host, &caller, &id, DiskDamage::None).await?;
            Ok((terminated || killed, crate::os::process::left_behind()))
        },
    )
    .await
}

async fn revive(
    State(shared): Shared,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
) -> Response {
    let force_voter = query.as_deref() == Some("bootstrap=yes");
    change_node(
        &shared,
        "revive",
        roles::dead(&shared, &name).await,
        NodeState::Up,
        move |host, caller, id| async move {
            let revived = actions::revive(&*host, &caller, &id, force_voter).await?;
            Ok((revived.changed, revived.untrusted))
        },
    )
    .await
}

/// Changes `node`, if the request selects one. `perform` returns whether anything changed, and a note for the client.
async fn change_node<F>(
    shared: &Arc<ControlState>,
    verb: &str,
    node: Result<NodeId, EngineError>,
    state: NodeState,
    perform: impl FnOnce(Arc<dyn NodeHost>, Caller, NodeId) -> F,
) -> Response
where
    F: Future<Output = Result<(bool, Option<String>), EngineError>> + Send + 'static,
{
    let node = match node {
        Ok(node) => node,
        Err(error) => return engine_error(shared, &error),
    };
    run_change(shared, format!("{verb} {node}"), |shared, caller| {
        let changing = perform(shared.host.clone(), caller, node.clone());
        async move {
            let (changed, note) = changing.await?;
            Ok(NodeChanged {
                node,
                changed,
                state,
                note,
            })
        }
    })
    .await
}

/// Performs a change when it has its turn in the journal.
fn run_change<T: Serialize + Send + 'static, F>(
    shared: &Arc<ControlState>,
    request: String,
    change: impl FnOnce(Arc<ControlState>, Caller) -> F,
) -> impl Future<Output = Response>
where
    F: Future<Output = Result<T, EngineError>> + Send + 'static,
{
    let takes_turn = true;
    spawn_change(shared, request, takes_turn, change)
}

/// Performs a change in a separate task, so that it is completed even if the client leaves. Its result then goes to the
/// event log, together with `request`.
async fn spawn_change<T: Serialize + Send + 'static, F>(
    shared: &Arc<ControlState>,
    request: String,
    takes_turn: bool,
    change: impl FnOnce(Arc<ControlState>, Caller) -> F,
) -> Response
where
    F: Future<Output = Result<T, EngineError>> + Send + 'static,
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
            let error = result.as_ref().err().map(EngineError::to_string);
            host.report(None, Event::ClientLeft { request, error });
        }

        result.map(|changed| json(StatusCode::OK, &changed))
    });

    match result.await {
        Ok(Ok(response)) => response,
        Ok(Err(error)) => engine_error(shared, &error),
        Err(_) => panicked(&what),
    }
}

/// Call it in the task of the request.
fn await_turn(
    host: Arc<dyn NodeHost>,
    caller: Caller,
) -> BoxFuture<'static, Result<Option<Turn>, EngineError>> {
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

/// Returns the response for an error of the host.
fn engine_error(shared: &ControlState, error: &EngineError) -> Response {
    let (status, code) = match error {
        EngineError::UnknownNode(name) => return unknown_node(shared, name),
        EngineError::UnknownFaults { .. } => (StatusCode::NOT_FOUND, ErrorCode::UnknownFault),
        EngineError::InvalidRequest(_) => (StatusCode::BAD_REQUEST, ErrorCode::Usage),
        EngineError::System { .. } | EngineError::PartlyHealed { .. } => {
            (StatusCode::INTERNAL_SERVER_ERROR, ErrorCode::System)
        }
        EngineError::Stopping => (StatusCode::CONFLICT, ErrorCode::Stopping),
        EngineError::Abandoned => (StatusCode::REQUEST_TIMEOUT, ErrorCode::ClientLeft),
        EngineError::Refused(_) => (StatusCode::CONFLICT, ErrorCode::Refused),
        EngineError::OutcomeUnknown(_) => (StatusCode::GATEWAY_TIMEOUT, ErrorCode::OutcomeUnknown),
        EngineError::Unsupported(_) => (StatusCode::NOT_IMPLEMENTED, ErrorCode::Unsupported),
    };
    let hint = match error {
        EngineError::Unsupported(_) if shared.other_store().is_none() => {
            Some("use a cluster that was started with `cluster up --raft`".to_owned())
        }
        EngineError::UnknownFaults { .. } => {
            Some("list the active faults: cluster faults".to_owned())
        }
        _ => None,
    };
    error_response(status, code, error.to_string(), hint)
}

fn panicked(what: &str) -> Response {
    let message = format!("{what} failed because of a bug: see the log of the program");
    error_response(
        StatusCode::INTERNAL_SERVER_ERROR,
        ErrorCode::Internal,
        message,
        None,
    )
}

/// Only the cluster lives long enough to know whether a user has seen the tip.
async fn take_wipe_tip(State(shared): Shared) -> Response {
    let is_in_memory = shared.subject().is_in_process() && shared.host.info().storage == "memory";
    let is_due = is_in_memory && !shared.is_wipe_tip_taken.swap(true, Ordering::Relaxed);

    json(StatusCode::OK, &Tip { is_due })
}

async fn keep(State(shared): Shared) -> Response {
    let request = "keep the data".to_owned();

    run_change(&shared, request, |shared, caller| async move {
        shared.host.keep_data(&caller).await
    })
    .await
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Stopping {
    /// Always true: the cluster has begun to stop.
    stopping: bool,
}

async fn down(State(shared): Shared) -> Response {
    shared.down.cancel();
    json(StatusCode::OK, &Stopping { stopping: true })
}

fn query_text<'a>(query: Option<&'a str>, name: &str) -> Option<&'a str> {
    let mut pairs = query?.split('&').filter_map(|pair| pair.split_once('='));
    Some(pairs.find(|(key, _)| *key == name)?.1)
}

fn query_number(query: Option<&str>, name: &str) -> Option<u64> {
    query_text(query, name)?.parse().ok()
}

/// The router adds the `Allow` header.
async fn wrong_method(method: Method) -> Response {
    let message = format!("this route does not take {method}");
    let hint = Some("use a method that the Allow header lists".to_owned());
    error_response(
        StatusCode::METHOD_NOT_ALLOWED,
        ErrorCode::WrongMethod,
        message,
        hint,
    )
}

async fn unknown_route() -> Response {
    let message = "unknown route".to_owned();
    let hint = "for the routes: cluster manual --schema control-api".to_owned();
    error_response(
        StatusCode::NOT_FOUND,
        ErrorCode::UnknownRoute,
        message,
        Some(hint),
    )
}

fn unknown_node(shared: &ControlState, name: &str) -> Response {
    let ids: Vec<String> = shared
        .host
        .desired_states()
        .into_iter()
        .map(|w| w.id.to_string())
        .collect();
    let ids = match ids.as_slice() {
        [first, .., last] if ids.len() > 12 => format!("{first} to {last}"),
        few => few.join(", "),
    };
    let name: String = name.chars().take(80).collect();
    let message = format!("unknown node {name:?} (nodes: {ids})");
    error_response(StatusCode::NOT_FOUND, ErrorCode::UnknownNode, message, None)
}

pub(crate) fn error_response(
    status: StatusCode,
    code: ErrorCode,
    message: String,
    hint: Option<String>,
) -> Response {
    json(
        status,
        &ErrorBody {
            error: ErrorDetail {
                code: code.to_string(),
                message: abridge_lines(&message, MAX_ERROR_LINE),
                hint,
            },
        },
    )
}

fn json(status: StatusCode, body: &impl Serialize) -> Response {
    let body = serde_json::to_vec(body).expect("answers are always JSON");
    respond(status, "application/json", body)
}

fn respond(status: StatusCode, content_type: &'static str, body: impl Into<Body>) -> Response {
    Response::builder()
        .status(status)
        .header(header::CONTENT_TYPE, content_type)
        .header(VERSION_HEADER, env!("CARGO_PKG_VERSION"))
        .body(body.into())
        .expect("constant headers are valid")
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures_util::FutureExt;

    use super::*;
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
                members_changed: Box::new(|| {}),
            }),
            hosts: AllowedHosts::of(([127, 0, 0, 1], 0).into()),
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
        let before = cluster.last_event();
        let response = run_change(
            &shared,
            "remove node-1".to_owned(),
            |_, caller| async move { caller.wait_for(pending::<()>()).await },
        );
        // The server drops this future when the client leaves.
        assert!(response.now_or_never().is_none());
        let error = Some(EngineError::Abandoned.to_string());
        let request = "remove node-1".to_owned();
        let expected = Event::ClientLeft { request, error };
        let is_expected = |record: &EventRecord| record.event == expected;
        let mut seen = before;
        while !cluster.events_after(before, 1000).iter().any(is_expected) {
            cluster.wait_for_event(seen).await;
            seen = cluster.last_event();
        }
        cluster.stop().await;
    }
}
