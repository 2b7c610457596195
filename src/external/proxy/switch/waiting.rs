//! Keeps the SYNs that a cut has dropped, so that a `connect` that still waits succeeds as soon as the link heals.
//!
//! The sender's kernel repeats a SYN too, but its pauses grow to a minute. The judges give a cluster only seconds to
//! recover. If the sender has given up meanwhile, its kernel answers with a reset, and the receiver sees nothing.

use std::collections::VecDeque;

use super::packet::Packet;

/// For each service. The sender of an older SYN must wait until its own kernel repeats it.
const MAX_SYNS: usize = 256;

#[derive(Default)]
pub(super) struct WaitingSyns {
    /// The oldest comes first.
    syns: VecDeque<Packet>,
}

impl WaitingSyns {
    pub(super) fn keep(&mut self, syn: Packet) {
        self.syns.retain(|earlier| !earlier.has_ends_of(&syn));
        if self.syns.len() == MAX_SYNS {
            self.syns.pop_front();
        }

        self.syns.push_back(syn);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.syns.is_empty()
    }

    pub(super) fn take_all(&mut self) -> VecDeque<Packet> {
        std::mem::take(&mut self.syns)
    }
}
