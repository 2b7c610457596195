//! Notices when a user's node tells a node or a client a port that was meant for itself alone, and follows what comes of it.
//!
//! - The port of a link: from then on that front identifies each sender, so each meets its own faults.
//! - A private port: from then on each connection to it must be one of ours. The bypass check misses a short
//!   connection, but Linux lists it in the state TIME-WAIT for a minute after its end.
//!
//! A port counts as told when its digits are in a message of the node, or when the node sends bytes that are no text.
//! That alone is no finding: many programs report an address that no node uses.
//!
//! An ended connection has no process. So if a node has its private address in its list of all nodes, and may call it,
//! only that whole address counts as told.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::net::TcpStream;
use tokio::sync::OnceCell;

use super::Proxy;
use super::front::Route;
use super::sender::Sender;
use crate::base::own_connections;
use crate::base::sync::Mutex;
use crate::base::task;
use crate::base::types::NodeId;
use crate::os::sockets::{self, ENDED, LISTENING, Socket};

/// A few connections lose their sender because it was killed or gave up.
const MAX_UNKNOWN_SENDERS: usize = 20;

#[derive(Default)]
pub(crate) struct Leaks {
    state: Mutex<State>,
    /// Keeps the connections whose senders are being identified in the order of their arrival.
    order: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    private: BTreeMap<NodeId, Arc<PrivatePort>>,
    /// The ports of links, each with whether it was told.
    links: BTreeMap<u16, bool>,
    unknown_senders: usize,
    findings: BTreeSet<String>,
}

struct PrivatePort {
    port: u16,
    may_call_itself: bool,
    watched: OnceCell<()>,
}

impl Drop for PrivatePort {
    fn drop(&mut self) {
        own_connections::unwatch(self.port);
    }
}

impl Leaks {
    /// Declares the port on which `node` listens, and those of its links to the other nodes.
    pub(crate) fn declare(
        &self,
        node: &NodeId,
        port: u16,
        may_call_itself: bool,
        links: impl Iterator<Item = u16>,
    ) {
        let is_new = self.private_port(node) != Some(port);
        let mut state = self.state.lock();
        if is_new {
            let watched = OnceCell::new();
            let private = Arc::new(PrivatePort {
                port,
                may_call_itself,
                watched,
            });
            state.private.insert(node.clone(), private);
        }
        for link in links {
            state.links.entry(link).or_default();
        }
    }

    pub(crate) fn private_port(&self, node: &NodeId) -> Option<u16> {
        Some(self.state.lock().private.get(node)?.port)
    }

    /// Reads a message from `from` to a node or a client before it arrives. It travels through the front at the port `front`.
    pub(super) async fn read(&self, from: &NodeId, front: u16, message: &[u8]) {
        let text = String::from_utf8_lossy(message);
        if matches!(text, Cow::Owned(_)) {
            self.watch(from, false).await;
        }
        let own = self.private_port(from);
        let numbers = message.split(|byte| !byte.is_ascii_digit());
        let ports = numbers.filter(|digits| digits.len() == 5);
        let ports = ports.filter_map(|digits| str::from_utf8(digits).ok()?.parse().ok());
        // Each request has the port of its own front in `Host`.
        for port in BTreeSet::<u16>::from_iter(ports.filter(|port| *port != front)) {
            let has_host = |host: &&str| text.contains(&format!("{host}:{port}"));
            let is_address = || ["127.0.0.1", "localhost"].iter().any(has_host);
            if own == Some(port) {
                self.watch(from, is_address()).await;
            }
            let state = &mut *self.state.lock();
            let link = state.links.get_mut(&port).map(|is_told| *is_told = true);
            if (link.is_some() || own == Some(port)) && !Proxy::identifies_senders() && is_address()
            {
                state.findings.insert(format!(
                    "{from} gave other nodes its port {port}, and this system does not show whether they use it"
                ));
            }
        }
    }

    /// A client that speaks another protocol may learn the port of any link.
    pub(super) fn suspect_links(&self) {
        self.state
            .lock()
            .links
            .values_mut()
            .for_each(|is_told| *is_told = true);
    }

    /// From now on, each connection to the private port of `node` that is not ours is a finding.
    pub(super) async fn watch(&self, node: &NodeId, is_address_told: bool) {
        let private = self.state.lock().private.get(node).cloned();
        let Some(private) = private.filter(|port| is_address_told || !port.may_call_itself) else {
            return;
        };
        let begin = async || {
            own_connections::watch(private.port);
            // No other program knew the port so far.
            for earlier in connections(vec![private.port]).await {
                own_connections::note(earlier.other, private.port);
            }
        };
        private.watched.get_or_init(begin).await;
    }

    pub(crate) async fn findings(&self) -> Vec<String> {
        let mut watched = self.state.lock().private.clone();
        watched.retain(|_, private| private.watched.initialized());
        let listed = connections(watched.values().map(|private| private.port).collect()).await;
        let mut found = Vec::new();
        for (node, private) in &watched {
            if has_stranger(private.port, &listed) {
                found.push(format!(
                    "{node} gave other nodes its private port, and then got a connection that did not pass the proxy"
                ));
            }
        }
        let mut state = self.state.lock();
        state.findings.extend(found);
        state.findings.iter().cloned().collect()
    }
}

fn has_stranger(port: u16, listed: &[Connection]) -> bool {
    let listed = listed.iter().filter(|listed| listed.private == port);
    let strangers =
        own_connections::strangers(port, listed.clone().map(|listed| listed.other).collect());
    // The bypass check judges an open connection, whose process is known.
    let mut ended = listed.filter(|listed| listed.has_ended);
    ended.any(|listed| strangers.contains(&listed.other))
}

struct Connection {
    private: u16,
    other: u16,
    has_ended: bool,
}

/// Lists the connections within this machine that have one of `ports` at an end.
async fn connections(ports: Vec<u16>) -> Vec<Connection> {
    if ports.is_empty() {
        return Vec::new();
    }
    let connection = move |socket: Socket| {
        let (local, remote, state) = (socket.local, socket.remote, socket.state);
        let (a, b) = (local.port(), remote.port());
        let (private, other) = if ports.contains(&a) { (a, b) } else { (b, a) };
        let is_local = local.ip() == remote.ip() && state != LISTENING;
        (is_local && ports.contains(&private)).then_some(Connection {
            private,
            other,
            has_ended: ENDED.contains(&state),
        })
    };
    let list = || {
        sockets::in_any_state()
            .into_iter()
            .flatten()
            .filter_map(connection)
            .collect()
    };
    task::run_blocking(list).await.unwrap_or_default()
}

impl Route {
    /// Returns who opened `stream` on the front that was made for `owner`.
    pub(super) async fn true_sender(&self, owner: Sender, stream: &TcpStream) -> Sender {
        // In a private network, only the owner reaches a front.
        let (None, Ok(source), Ok(front)) =
            (self.dialer.get(), stream.peer_addr(), stream.local_addr())
        else {
            return owner;
        };
        let leaks = &self.proxy.leaks;
        let is_shared = matches!(&owner, Sender::Node(node) if *node == self.node);
        if !is_shared && leaks.state.lock().links.get(&front.port()) != Some(&true) {
            return owner;
        }
        let (_turn, sender) = tokio::join!(leaks.order.lock(), self.proxy.sender(source, front));
        match sender {
            Sender::Node(_) => {}
            Sender::Client if Proxy::identifies_senders() => {}
            _ if !is_shared => return owner,
            Sender::Unknown if self.link_from(&sender).is_cut() => {
                let mut state = leaks.state.lock();
                state.unknown_senders += 1;
                if state.unknown_senders == MAX_UNKNOWN_SENDERS {
                    state.findings.insert(format!(
                        "the senders of messages to {} close their connections before the answer, so the proxy cannot tell which link they use",
                        self.node
                    ));
                }
            }
            _ => {}
        }
        sender
    }
}
