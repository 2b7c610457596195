//! Applies the faults of links to programs that know nothing of them.
//!
//! Each node listens on a private port and advertises a `front`, a port of the proxy. For each connection to a front,
//! `sender` finds out which node opened it, and `link` or `http` carries its bytes or messages under the faults of that
//! link. `requests` reads what clients send, for triggers and sweeps. `bypass` finds connections that avoid the fronts.
//! In private networks, the `switch` opens the fronts, and each has one sender. `handshake` deals with a connection that
//! opens during a cut. `failures` counts the requests between nodes that their receiver has failed.

mod bypass;
mod failures;
mod front;
mod gate;
mod handshake;
mod http;
mod leaks;
mod link;
mod listeners;
mod processes;
mod requests;
mod sender;
mod switch;
#[cfg(all(test, target_os = "linux"))]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use tokio::sync::{Semaphore, watch};

use crate::base::debug_log::OrLog;
use crate::base::sync::Mutex;
use crate::base::task;
use crate::base::types::NodeId;
use crate::hosts::cluster::net::Network;
use crate::hosts::cluster::sockets::ReservedPort;
use crate::model::recording::Recorder;
use crate::model::recording::http_messages::PeerTraffic;

use crate::external::stores::postgres::protocol::Postgres;
use crate::os::sockets;
pub(crate) use front::Front;
pub(crate) use front::Senders;
pub(crate) use gate::Gate;
use sender::Sender;
pub(crate) use switch::{Endpoint, Switch};

/// The ids of the programs and the supervisors of each node. A node consists of these and their descendants.
type Groups = BTreeMap<NodeId, Vec<u32>>;

/// Each connection takes two file descriptors, and the usual limit is 1,024.
const WANTED_DESCRIPTORS: u64 = 65_536;

/// The most bytes of HTTP messages that all fronts together hold.
const MESSAGE_MEMORY_BYTES: usize = 256 << 20;

/// What the fronts of one cluster share: the faults, and which processes make up each node.
pub(crate) struct Proxy {
    net: Network,
    groups: watch::Sender<Groups>,
    /// How many processes may run that `groups` does not list yet.
    starting: watch::Sender<usize>,
    recorder: OnceLock<Recorder>,
    /// The services of a Compose project that are no nodes.
    beside: OnceLock<Vec<NodeId>>,
    /// One permit for each byte of HTTP messages.
    memory: Arc<Semaphore>,
    pub(crate) leaks: leaks::Leaks,
    pub(crate) failures: failures::Failures,
    /// See [`PeerTraffic::answers`].
    answers: Mutex<BTreeMap<Option<u16>, u64>>,
    opened_in_cuts: AtomicU64,
    closes_gracefully: AtomicBool,
    /// The nodes whose fronts for clients stay closed, even while they run.
    unpublished: Mutex<BTreeSet<NodeId>>,
}

impl Proxy {
    pub(crate) fn new(net: Network) -> Arc<Proxy> {
        // With a lower limit the fronts still work, but accept fewer connections.
        rlimit::increase_nofile_limit(WANTED_DESCRIPTORS).or_log("raise the limit of open files");
        Arc::new(Proxy {
            net,
            groups: watch::Sender::default(),
            starting: watch::Sender::default(),
            recorder: OnceLock::new(),
            beside: OnceLock::new(),
            memory: Arc::new(Semaphore::new(MESSAGE_MEMORY_BYTES)),
            leaks: leaks::Leaks::default(),
            failures: failures::Failures::default(),
            answers: Mutex::default(),
            opened_in_cuts: AtomicU64::new(0),
            closes_gracefully: AtomicBool::new(false),
            unpublished: Mutex::default(),
        })
    }

    /// Whether this system reveals who opened a connection. Otherwise every sender counts as a client.
    pub(crate) fn identifies_senders() -> bool {
        cfg!(target_os = "linux") && Path::new(sockets::IPV4_TABLE).exists()
    }

    /// Puts `port` in front of `backend`, a private port of `node`. The front refuses connections until it is opened.
    pub(crate) fn front(
        self: &Arc<Self>,
        senders: Senders,
        node: &NodeId,
        port: ReservedPort,
        backend: SocketAddr,
        postgres: Postgres,
    ) -> io::Result<Front> {
        Front::new(self.clone(), senders, node.clone(), port, backend, postgres)
    }

    /// Like [`front`](Proxy::front), for a port that only `from` uses, or only clients if that is `None`. Such a front
    /// reads HTTP.
    pub(crate) fn link(
        self: &Arc<Self>,
        from: Option<&NodeId>,
        to: &NodeId,
        port: ReservedPort,
        backend: SocketAddr,
    ) -> io::Result<Front> {
        let sender = from.cloned().map_or(Sender::Client, Sender::Node);
        Front::new(
            self.clone(),
            Senders::One(sender),
            to.clone(),
            port,
            backend,
            Postgres::Unread,
        )
    }

    /// Records the HTTP messages between nodes from now on. The first recorder stays.
    pub(crate) fn record_into(&self, recorder: Recorder) {
        let _ = self.recorder.set(recorder);
    }

    /// Lets the connections of a closed front end with EOF, as those of a container do. Otherwise they are reset.
    pub(crate) fn close_gracefully(&self) {
        self.closes_gracefully.store(true, Ordering::Relaxed);
    }

    /// An open front obeys this only after [`Front::refresh`].
    pub(crate) fn set_published(&self, node: &NodeId, is_published: bool) {
        let mut unpublished = self.unpublished.lock();
        if is_published {
            unpublished.remove(node);
        } else {
            unpublished.insert(node.clone());
        }
    }

    fn set_beside(&self, services: Vec<NodeId>) {
        self.beside.get_or_init(|| services);
    }

    /// Whether traffic from `sender` to `receiver` passes between two nodes. Only that counts as a sign of replication.
    fn is_between_nodes(&self, sender: &Sender, receiver: &NodeId) -> bool {
        let Sender::Node(sender) = sender else {
            return false;
        };

        let beside = self.beside.get().map_or(&[][..], Vec::as_slice);
        sender != receiver && !beside.contains(sender) && !beside.contains(receiver)
    }

    fn count_answer(&self, status: Option<u16>) {
        *self.answers.lock().entry(status).or_default() += 1;
    }

    /// Whether the nodes have exchanged HTTP messages, and nothing else.
    fn carries_only_messages(&self) -> bool {
        self.net.streams() == 0 && !self.answers.lock().is_empty()
    }

    /// Whether any node has sent anything to a peer.
    pub(crate) fn has_peer_traffic(&self) -> bool {
        self.net.traffic().of_nodes > 0
    }

    pub(crate) fn peer_traffic(&self) -> PeerTraffic {
        PeerTraffic {
            answers: self.answers.lock().clone(),
            streams: self.net.streams(),
        }
    }

    /// Replaces the processes of `node`. A supervisor must stay listed until its descendants are gone.
    pub(crate) fn set_groups(&self, node: &NodeId, groups: Vec<u32>) {
        self.groups.send_modify(|all| {
            all.insert(node.clone(), groups);
        });
    }

    /// Returns a guard to hold from before a spawn until [`set_groups`](Proxy::set_groups), so that a process that
    /// connects at once does not count as a client.
    pub(crate) fn starting(&self) -> Starting {
        self.starting.send_modify(|count| *count += 1);
        Starting(self.starting.clone())
    }

    /// Describes each connection that now leads from one node straight to another.
    pub(crate) async fn bypasses(&self) -> Vec<String> {
        let mut found = self.leaks.findings().await;
        if Proxy::identifies_senders() {
            found.extend(self.inspect(bypass::find).await);
        }
        found
    }

    /// Runs `look`, which reads `/proc`, on a thread where it delays no traffic.
    async fn inspect<T: Send + 'static>(
        &self,
        look: impl FnOnce(&Groups) -> T + Send + 'static,
    ) -> T {
        let groups = self.groups.borrow().clone();
        match task::run_blocking(move || look(&groups)).await {
            Ok(found) => found,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime shuts down, and is about to drop this task.
            Err(_) => std::future::pending().await,
        }
    }
}

#[must_use]
pub(crate) struct Starting(watch::Sender<usize>);

impl Drop for Starting {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}
