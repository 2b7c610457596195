//! Limits what a connection between nodes can do if it opens during a cut.
//!
//! A real handshake needs both directions of a link, so no connection opens while one of them is cut. In a private
//! network, the `switch` drops the SYN. In the machine's network, the kernel completes the handshake before we see it.
//! There, such a connection waits for the end of the cut, and delivers nothing if its sender has closed it by then:
//!
//! ```text
//! opened in a cut ─▶ wait for the heal ─▶ does the sender still hold its socket? ── no ──▶ drop it
//!                                                                  └── yes ──▶ carry its bytes
//! ```
//!
//! The sender still sees that `connect` succeeds. So the proxy counts these connections, and each result names them.

use std::sync::atomic::Ordering;

use futures_util::FutureExt;
use tokio::io::Interest;
use tokio::net::TcpStream;

use super::Proxy;
use super::front::{Route, Senders};
use super::link::Link;
use super::sender::Sender;
use crate::os::sockets;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Opening {
    /// A real network would have allowed the handshake, or the sender is a client.
    Allowed,
    InCut,
}

impl Route {
    /// Tells how a connection began that the front has just accepted.
    pub(super) fn opening(&self, sender: &Sender) -> Opening {
        let has_passed_switch = self.dialer.get().is_some();
        if has_passed_switch || !self.is_surely_cut_off(sender) {
            return Opening::Allowed;
        }

        Opening::InCut
    }

    /// A sender that has closed its socket at once is unknown. Its bytes may be lost only if no free link can have
    /// brought them.
    fn is_surely_cut_off(&self, sender: &Sender) -> bool {
        if *sender == Sender::Unknown && self.senders != Senders::MostlyNodes {
            return false;
        }

        self.link_between_nodes(sender).has_only_cut_ends()
    }

    /// Like [`opening`](Route::opening), but a connection that stays silent until the heal may then deliver everything.
    pub(super) async fn opening_until_first_byte(
        &self,
        sender: &Sender,
        stream: &TcpStream,
    ) -> Opening {
        if self.opening(sender) == Opening::Allowed {
            return Opening::Allowed;
        }

        let link = self.link_between_nodes(sender);
        let mut first_byte = [0];
        tokio::select! {
            biased;
            _ = stream.peek(&mut first_byte) => Opening::InCut,
            () = link.wait_until_passable() => {
                self.proxy.count_opening_in_cut();
                Opening::Allowed
            }
        }
    }

    /// Waits for the end of the cut in which `stream` has opened. Returns whether its bytes may pass then.
    pub(super) async fn outlasts_cut(&self, sender: &Sender, stream: &TcpStream) -> bool {
        self.proxy.count_opening_in_cut();

        let link = self.link_between_nodes(sender);
        if link.is_passable() {
            return true;
        }

        tokio::select! {
            () = link.wait_until_passable() => is_held_by_sender(stream),
            _ = self.hold(sender.clone()) => false,
        }
    }

    /// A client never counts: if its request arrives late, that is one of the outcomes that it must expect.
    fn link_between_nodes(&self, sender: &Sender) -> Link {
        let mut link = self.link_from(sender);
        let clients = self.proxy.net.clients();
        link.ends.retain(|(from, _)| from != clients);
        link
    }
}

impl Proxy {
    pub(super) fn count_opening_in_cut(&self) {
        self.opened_in_cuts.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns how many connections between nodes have opened during a cut, apart from those with HTTP messages.
    pub(crate) fn opened_in_cuts(&self) -> u64 {
        self.opened_in_cuts.load(Ordering::Relaxed)
    }
}

/// A sender that has only ended its own direction still waits for an answer. Only Linux shows that difference.
fn is_held_by_sender(stream: &TcpStream) -> bool {
    if !Proxy::identifies_senders() {
        let readiness = stream.ready(Interest::READABLE).now_or_never();
        return !matches!(readiness, Some(Ok(ready)) if ready.is_read_closed());
    }

    match (stream.peer_addr(), stream.local_addr()) {
        (Ok(source), Ok(front)) => sockets::inode(source, front).is_some(),
        _ => false,
    }
}
