//! The control server of a cluster. It offers the status, faults and changes of members as JSON over HTTP, and events as
//! server-sent events.
//!
//! It listens on loopback, where every program of our user may read: see `hosts/cluster/access.rs`. Changes require the
//! token from the state file.
//!
//! `routes` names the handler of each route, and `input` refuses what that handler does not read. A handler
//! that changes the cluster does so through `change`.

mod auth;
mod change;
mod checks;
mod dump;
mod faults;
mod gateway;
mod history;
mod if_match;
mod input;
mod json_body;
mod lesson;
mod lifetime;
mod load;
mod log;
mod members;
mod messages;
mod metrics;
mod misdirected;
mod nodes;
#[cfg(test)]
mod openapi;
mod output;
mod parameters;
mod recording;
mod replay;
mod response;
mod roles;
mod routes;
mod services;
mod status;
mod stream;
mod time;
mod triggers;
mod undo;
mod wait;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::ServiceExt;

use crate::base::server::{ClientConnection, Connections};
use crate::base::task;
use crate::client::data::DataClient;
use crate::front::control::auth::Tickets;
use crate::front::control::recording::Feed;
use crate::front::control::undo::Replay;
use crate::front::lessons::desk::Desk;
use crate::front::lessons::tours;
use crate::hosts::cluster::access::{AccessControl, AccessRules};
use crate::hosts::cluster::descriptors::CONTROL_CLIENTS;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::process_control::ServiceControl;
use crate::model::wire::services::ServiceRow;
use crate::model::wire::subject::Subject;
use crate::trials::harness::temporary_cluster::PresentHost;

/// How long to wait for the status of a node.
const NODE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long to wait for open streams when the cluster stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(300);

/// Who may use the server, and a callback that updates the state file.
pub(crate) struct Access {
    /// Allows changes.
    pub token: String,
    pub rules: AccessRules,
    /// Called after nodes were added or removed, before the response is sent.
    pub members_changed: Box<dyn Fn() + Send + Sync>,
}

/// What the request handlers share.
pub(crate) struct ControlState {
    host: Arc<dyn NodeHost>,
    nodes: DataClient,
    access: Arc<Access>,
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
///
/// `present` has the host, and gets the new one after each `time back`. The page shows the lessons of `classroom`, or
/// else the tours.
pub(crate) async fn serve(
    present: watch::Sender<PresentHost>,
    classroom: Option<Arc<Desk>>,
    listener: TcpListener,
    access: Access,
    down: CancellationToken,
    stop: CancellationToken,
) -> io::Result<()> {
    let server = Server {
        listener,
        access: Arc::new(access),
        classroom,
        is_wipe_tip_taken: Arc::default(),
        down,
        stop,
    };
    let mut host = present.borrow().host.clone();
    let mut replay = None;

    loop {
        let Some(next) = serve_cluster(&server, host, replay).await? else {
            return Ok(());
        };

        host = next.host.clone();
        replay = Some((next, &present));
    }
}

/// Serves one cluster, which begins with `replay`. Returns the cluster that replaces it, or `None` after `stop`.
async fn serve_cluster(
    server: &Server,
    host: Arc<dyn NodeHost>,
    replay: Option<(Replay, &watch::Sender<PresentHost>)>,
) -> io::Result<Option<Replay>> {
    let Server { listener, stop, .. } = server;
    let nodes = replay::observer(NODE_TIMEOUT).map_err(io::Error::other)?;
    let address = listener.local_addr()?;
    let guard = Arc::new(guard_for(&server.access, address, &*host));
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
    let router = routes::router(shared.clone());
    let tasks = TaskTracker::new();
    let accept = async {
        loop {
            let client = connections
                .accept(listener, &CancellationToken::new())
                .await;
            task::spawn_in(
                &tasks,
                serve_connection(client, guard.clone(), router.clone(), closing.clone()),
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
            undo::finish(&shared, replay, announce).await;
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

/// Returns the guard of the server at `address`. The nodes learn its token and its page too.
fn guard_for(access: &Access, address: SocketAddr, host: &dyn NodeHost) -> AccessControl {
    if let Some(of_nodes) = host.node_access() {
        of_nodes.trust_control_server(address, &access.token);
    }

    let guard = AccessControl::new(access.rules.clone(), address.ip());
    guard.trust_control_server(address, &access.token);
    guard
}

async fn serve_connection(
    client: ClientConnection,
    guard: Arc<AccessControl>,
    router: Router,
    stop: CancellationToken,
) {
    let visitor = guard.identify(&client);
    let respond = async |mut request: Request, client: ClientConnection| {
        if let Err(refusal) = guard.check_control_request(visitor, request.headers()) {
            return auth::forbidden(&refusal);
        }

        request.extensions_mut().insert(client);
        let response = router.clone().oneshot(request).await;
        response.unwrap_or_else(|never| match never {})
    };

    // There is no write timeout, because a user may read events in a pager and pause for any time.
    let connection = client.serve(None, Some(stop), |request, client| {
        respond(request.map(Body::new), client)
    });
    tokio::select! {
        () = client.closed() => {}
        () = connection => {}
    }
}
