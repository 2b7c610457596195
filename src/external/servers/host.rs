//! The node host whose nodes are a user's servers. All that it runs is one *front* for each: a port of the proxy that
//! forwards to the server.
//!
//! We cannot kill or pause a server that is not ours. So the only fault of a node is an outage, which closes its front.
//!
//! A client knows only the address of the front, so an HTTP server gets that address in the `Host` header.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::Servers;
use super::server::Server;
use crate::base::error_code::ErrorCode;
use crate::base::event::Event;
use crate::base::rng::Rng;
use crate::base::task::{self, BoxFuture, boxed, join_few};
use crate::base::text::join;
use crate::base::types::NodeId;
use crate::external::processes::layout::{claim_port, loopback};
use crate::external::proxy::{Front, Proxy, Senders};
use crate::external::stores::postgres::protocol::Postgres;
use crate::hosts::cluster::boot::{self, random_seed, reserve_port};
use crate::hosts::cluster::core::ClusterCore;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::net::Network;
use crate::hosts::cluster::sockets::ReservedPort;
use crate::hosts::cluster::{ClusterOptions, StartError};
use crate::model::faults::{DiskDamage, Fault};
use crate::model::host::{Caller, DesiredState, HostError, Revived};
use crate::model::wire::control::{ClusterInfo, NodeAddress};
use crate::model::wire::store::{
    Capabilities, LinkControl, NOT_OUR_SERVER, Promise, StoreInfo, Timers,
};
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::triggers::Protocol;

/// Servers have no failover. These make the faults of chaos last a second or two.
const TIMERS: Timers = Timers {
    failover_ms: 500,
    settle_ms: 5000,
};

struct ServerHost {
    core: Arc<ClusterCore>,
    info: ClusterInfo,
    store: StoreInfo,
    fronts: Vec<Front>,
    stopping: CancellationToken,
    /// The tasks of [`watch_for_refusal`]. A refusal may become known only as the cluster stops.
    notices: TaskTracker,
}

impl Servers {
    pub(crate) fn store(&self) -> StoreInfo {
        let engine = if self.len() == 1 {
            "your server"
        } else {
            "your servers"
        };
        let nodes = (1..).map(NodeId::nth).zip(self.names());
        let legend = nodes.map(|(id, name)| format!("{id} stands for {name}"));

        StoreInfo {
            engine: engine.to_owned(),
            capabilities: Capabilities {
                client: None,
                servers: true,
                links: LinkControl::Bytes,
                wipe_refusal: Some(NOT_OUR_SERVER.to_owned()),
                ..Capabilities::default()
            },
            // We know no guarantee of these servers. The text, which is shown beside the engine, names them instead.
            promise: Promise {
                text: join(legend, "; "),
                ..Promise::default()
            },
            timers: TIMERS,
            ..StoreInfo::default()
        }
    }

    /// Opens a front for each server. Takes the name, the port and the recorder from `options`.
    pub(crate) async fn boot(
        &self,
        options: &ClusterOptions,
        notify: fn(String),
    ) -> Result<Arc<dyn NodeHost>, StartError> {
        let net = Network::default();
        net.hide(self.secrets.clone());
        let proxy = Proxy::new(net.clone());
        let stopping = CancellationToken::new();
        let notices = TaskTracker::new();

        let mut nodes = Vec::new();
        let mut fronts = Vec::new();
        for (position, server) in self.all.iter().enumerate() {
            let id = NodeId::nth(position + 1);
            let backend = server.backend().await?;
            let port = reserve_front_port(options.port, position, &id)?;

            let postgres = server.begin_postgres();
            watch_for_refusal(server, &postgres, &notices, stopping.clone(), notify);

            let opened = open_front(&proxy, &id, port, backend, postgres).await;
            let front = opened.map_err(|error| cannot_listen(&id, &error))?;

            let url = server.address.public("127.0.0.1", front.address().port());
            nodes.push(NodeAddress { id, url });
            fronts.push(front);
        }

        let mut seeds = Rng::new(random_seed()?);
        let store = self.store();
        let info = cluster_info(options, &store, nodes, seeds.draw());

        let host = Arc::new_cyclic(|host: &Weak<ServerHost>| ServerHost {
            core: ClusterCore::on_network(
                net,
                &options.name,
                host.clone(),
                options.recorder.clone(),
                seeds,
            ),
            info,
            store,
            fronts,
            stopping,
            notices,
        });

        for NodeAddress { id, url } in host.info.nodes.iter().cloned() {
            host.core.report(Some(id), Event::Listening { url });
        }
        Ok(host)
    }
}

/// Reserves the port of the server at `position`. The ports count up from `first`; if that is 0, we choose them.
fn reserve_front_port(
    first: u16,
    position: usize,
    id: &NodeId,
) -> Result<ReservedPort, StartError> {
    if first == 0 {
        // During an outage, an outgoing connection must not take the port, so we choose one below their range.
        let (_number, reserved, _udp_claim) = claim_port()?;
        return Ok(reserved);
    }

    let address = loopback(first.saturating_add(position as u16));
    let reserved = reserve_port(address, id.as_str())?;
    Ok(reserved)
}

async fn open_front(
    proxy: &Arc<Proxy>,
    id: &NodeId,
    port: ReservedPort,
    backend: SocketAddr,
    postgres: Postgres,
) -> io::Result<Front> {
    let front = proxy.front(Senders::Clients, id, port, backend, postgres)?;
    front.open().await?;
    Ok(front)
}

fn cluster_info(
    options: &ClusterOptions,
    store: &StoreInfo,
    nodes: Vec<NodeAddress>,
    seed: u64,
) -> ClusterInfo {
    let mut info = ClusterInfo {
        storage: "your own server".to_owned(),
        election_timeout_ms: TIMERS.failover_ms,
        nodes,
        ..boot::info(options, seed)
    };
    info.mode.promise.clone_from(&store.promise.text);
    info
}

/// Tells the user if the server or its client refuses a connection without encryption before the cluster stops.
fn watch_for_refusal(
    server: &Server,
    postgres: &Postgres,
    notices: &TaskTracker,
    stopping: CancellationToken,
    notify: fn(String),
) {
    let Postgres::Declining(declining) = postgres.clone() else {
        return;
    };

    let notice = format!(
        "{} or its client refused a connection without encryption, \
         so later ones pass unread; to begin with that, add sslmode=require to the URL",
        server.name()
    );
    task::spawn(notices.track_future(async move {
        if declining.is_refused_before(&stopping).await {
            notify(notice);
        }
    }));
}

fn cannot_listen(id: &NodeId, error: &io::Error) -> StartError {
    let message = format!("cannot listen for {id}: {error}");
    StartError::failed(ErrorCode::CannotListen, message, "choose another --port")
}

impl ServerHost {
    fn front(&self, id: &NodeId) -> Result<&Front, HostError> {
        let position = self.info.nodes.iter().position(|node| node.id == *id);
        let position = position.ok_or_else(|| HostError::UnknownNode(id.to_string()))?;
        Ok(&self.fronts[position])
    }
}

fn not_ours<T>() -> Result<T, HostError> {
    Err(HostError::Unsupported(NOT_OUR_SERVER.to_owned()))
}

impl NodeHost for ServerHost {
    fn core(&self) -> &Arc<ClusterCore> {
        &self.core
    }

    fn info(&self) -> ClusterInfo {
        self.info.clone()
    }

    fn desired_states(&self) -> Vec<DesiredState> {
        crate::external::processes::attached::always_running(&self.info)
    }

    fn find_leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        boxed(async move { None })
    }

    fn kill<'a>(
        &'a self,
        _: &'a Caller,
        _: &'a NodeId,
        _: DiskDamage,
    ) -> BoxFuture<'a, Result<bool, HostError>> {
        boxed(async move { not_ours() })
    }

    fn revive<'a>(
        &'a self,
        _: &'a Caller,
        _: &'a NodeId,
        _: bool,
    ) -> BoxFuture<'a, Result<Revived, HostError>> {
        boxed(async move { not_ours() })
    }

    // The capabilities leave the outage as the only fault of a node.
    fn check_fault<'a>(
        &'a self,
        id: &'a NodeId,
        _: &'a Fault,
    ) -> BoxFuture<'a, Result<(), HostError>> {
        boxed(async move { self.front(id).map(drop) })
    }

    fn inject_on_node<'a>(
        &'a self,
        id: &'a NodeId,
        _: &'a Fault,
    ) -> BoxFuture<'a, Result<(), HostError>> {
        boxed(async move {
            self.front(id)?.close().await;
            Ok(())
        })
    }

    fn heal_on_node<'a>(
        &'a self,
        id: &'a NodeId,
        _: &'a Fault,
    ) -> BoxFuture<'a, Result<(), HostError>> {
        boxed(async move {
            if self.stopping.is_cancelled() {
                return Err(HostError::Stopping);
            }
            let opened = self.front(id)?.open().await;
            opened.map_err(|source| HostError::System {
                node: id.clone(),
                what: "cannot listen again",
                source,
            })
        })
    }

    fn transfer<'a>(
        &'a self,
        _: &'a Caller,
        _: Option<NodeId>,
    ) -> BoxFuture<'a, Result<NodeId, HostError>> {
        boxed(async move { not_ours() })
    }

    fn store(&self) -> StoreUnderTest {
        self.store.clone().into()
    }

    fn protocol(&self) -> Protocol {
        Protocol::Postgres
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        boxed(async move {
            self.core.report(None, Event::Stopping);
            self.stopping.cancel();
            join_few(self.fronts.iter().map(Front::close)).await;
            self.notices.close();
            self.notices.wait().await;
        })
    }
}
