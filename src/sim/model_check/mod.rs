//! Checks every possible order of events in a small cluster. Seeds are samples; this is a proof within its bounds.
//!
//! The nodes are the same [`Node`](crate::replica::protocol::Node)s as in a live cluster, with the disks that `kill` and
//! `revive` use. A *state* consists of all nodes, the messages on the wire, and as much of the history as an invariant
//! needs: who led which term, and what was committed. The search is breadth-first. It takes every possible step from
//! every state, and checks the invariants ([`Invariant`]) after each. So no path to a violation is shorter than the one
//! that it finds. If it finds none, there is none.
//!
//! # Steps
//!
//! - **A message arrives.** Messages arrive in any order. [`Bounds::duplicates`] of them may arrive twice.
//! - **A message is lost.** It stays on the wire and never arrives. This covers any number of losses without a step of
//!   its own: whatever the nodes can do after a message was removed, they can also do while it stays there.
//! - **A node's timeout ends** at any moment, [`Bounds::timeouts`] times in all.
//! - **A heartbeat interval passes at a leader**, [`Bounds::heartbeats`] times in all. The leader does what is due by
//!   then.
//! - **A node crashes** and starts again at any later moment, [`Bounds::crashes`] times in all. Synced records stay on
//!   its disk. Unsynced ones are lost (in `raft`, the commit index). If it crashes while it writes several records
//!   because of a message, it may find only the first few of them. While it is down, its port may refuse messages.
//! - **A client writes** to any node that considers itself the leader, [`Bounds::writes`] times in all. A `raft`
//!   leader sends the entry while it writes it, so it may also crash when only the messages have it.
//!
//! # Time
//!
//! Each node has its own clock. The clocks are independent of each other, so a timeout may end at any moment. Real
//! clocks allow less. Random timeouts decide nothing here, so a state includes neither deadlines nor the random
//! generator (`fingerprint`).
//!
//! - *Whether a node has heard its leader recently* is decided anew for each message that depends on it: pre-votes,
//!   votes, and the pings of `lowest-id`. A follower may answer yes, then no, then yes again. Real followers cannot.
//! - *Check-quorum*: a leader may find at any moment that it has heard no majority for an election timeout, as if all
//!   its messages had been lost in that time.
//! - *Heartbeats* leave together after an interval, with everything that was postponed until then. Responses to earlier
//!   messages are overdue by then. If only some heartbeats left, the others would count as lost.
//!
//! # What is skipped
//!
//! These cannot lead to anything new:
//!
//! 1. *Messages that change nothing and get no response.* They stay on the wire, since they may have an effect later.
//! 2. *Crashes that no other node notices.* A node that is down acts like one that receives nothing. So a crash comes
//!    right before the restart, unless the port refuses a message.
//! 3. *More expensive paths.* A state is skipped if a path with as few timeouts, crashes and so on reached it before.
//!    (The n-th write writes n. It does not matter which write wrote it on which path.)
//! 4. *Dead messages* can never have an effect again, such as a vote in an election that is over (`dead_messages`).
//!    They leave the wire at once. This relies on knowledge of the protocol, so it is verified at the end of the search
//!    with every message and every node state that occurred. If it turns out to be wrong, the search is repeated
//!    without it ([`Explored::dropped_dead_messages`]).
//! 5. *Renamed nodes* (`raft` only). Of all states that differ only by a permutation of the nodes, one is checked. This
//!    is possible because `raft` compares ids only for equality, with exceptions that do not matter here: the first
//!    timeouts of a new cluster, the target of a transfer, which responses confirm a read, and the order in which
//!    messages leave. A leader numbers its messages across all followers, and followers only return these numbers. So
//!    on the wire they are replaced by a count for each follower. All nodes have the same incarnation. In
//!    `bully` and `lowest-id`, ids decide who leads, and every state is checked.
//!
//! Each of these can be switched off in [`Bounds`], or follows from one that can. The tests compare the results.
//!
//! None of them relies on a rule that `--without` can remove. All nodes lack the same rules, so their names still do not
//! matter. A restarted node keeps its term, so a dead message stays dead, and that is verified as usual.
//!
//! # Speed
//!
//! What a node does depends on that node alone, and many millions of cluster states contain only a few thousand
//! different node states. So each node state and each message is stored once, under a number, and the protocol runs
//! once for each pair (`state_tables`). The fingerprint of a cluster state is the sum of the fingerprints of its parts,
//! 128 bits each. A step adds and subtracts a few numbers (`hashed_state`).
//!
//! # Caveats
//!
//! The search does not prove:
//!
//! - Anything beyond the bounds. That three nodes are safe in two elections says nothing about five nodes in ten.
//! - Anything if two different states have the same fingerprint. The probability is about *n*²/2^129 for *n*
//!   fingerprints: 10^-21 for a thousand million.
//! - Liveness: that something good happens in the end.
//! - Events that are no steps here: changes of members, transfers, reads, lost or damaged disks, nodes that notice a
//!   pause, the course chapter's own messages. Snapshots are taken and sent only with [`Bounds::snapshot_every`], in
//!   one piece.
//! - The identity of the cluster. Here no message carries it, so a node with an empty log may start an election where a
//!   real one would wait for its cluster's data.
//! - New incarnations. Here a node keeps its incarnation when it restarts, so its leader does not forget what it knew
//!   of the node, and accepts responses from before the restart.
//! - Turns with several inputs. Here a leader does what is due after each input, so the entries of two writes share a
//!   message only if two messages are in flight already.
//! - Torn disk writes, except those that a message or a client caused and that leave at most three records; and crashes
//!   that keep an unsynced commit index.
//! - Timeouts of writes and reads.
//! - That a new leader lacks an entry of an earlier term, unless it still leads when that entry is committed.

mod bounds;
mod counterexample;
mod dead_message_proof;
mod dead_messages;
mod envelope;
mod fingerprint;
mod frontier;
mod hashed_state;
mod interner;
mod invariant;
mod log_view;
mod moves;
#[cfg(test)]
mod reduction_tests;
mod replica;
mod search;
mod state;
mod state_tables;
mod vacuity;
mod visited;

use std::ops::ControlFlow;

pub use bounds::{Bounds, InjectedBug};
pub(crate) use counterexample::{PathEvent, PathMessage, PathStep};
pub(crate) use vacuity::EmptyInvariant;

use crate::base::types::Term;
pub use crate::model::safety::Invariant;
use search::Search;

/// The result of a search.
#[derive(Debug, Default)]
pub struct Explored {
    /// How many states were found.
    pub states: u64,
    /// How many states these stand for, if states with renamed nodes count separately.
    pub represented: u64,
    /// How many combinations of node states were found, whatever is on the wire and however the nodes are named.
    pub configurations: u64,
    /// How many steps lead from these states to others, or to themselves.
    pub transitions: u64,
    /// The number of steps to the farthest state.
    pub depth: u32,
    pub end: SearchEnd,
    /// The highest term of any node.
    pub term: Term,
    /// The first violation. No path to a violation is shorter.
    pub violation: Option<Counterexample>,
    /// How many different states single nodes had, disks included.
    pub node_states: u64,
    pub messages: u64,
    /// Whether dead messages left the wire, and were proved to be dead.
    pub dropped_dead_messages: bool,
    /// The invariants that no state within the bounds has put to the test.
    pub empty: Vec<EmptyInvariant>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SearchEnd {
    /// All states within the bounds were checked.
    Exhausted,
    /// All states within [`Bounds::depth`] steps were checked. There are more.
    Depth,
    Violated,
    /// There are more than [`Bounds::most_states`].
    Full,
    /// The caller ended it.
    #[default]
    Stopped,
}

impl SearchEnd {
    /// Whether everything within the bounds was checked.
    pub fn is_whole(self) -> bool {
        matches!(self, SearchEnd::Exhausted | SearchEnd::Depth)
    }
}

/// A path to a violation.
#[derive(Debug)]
pub struct Counterexample {
    pub invariant: Invariant,
    /// How it is violated, as a sentence.
    pub why: String,
    pub steps: Vec<PathStep>,
}

impl Counterexample {
    pub fn sentences(&self) -> Vec<&str> {
        self.steps
            .iter()
            .map(|step| step.sentence.as_str())
            .collect()
    }
}

/// Checks every state within `bounds`, for which [`Bounds::problem`] must be `None`. Calls `progress` from time to
/// time, which may end the search.
pub fn explore(
    bounds: &Bounds,
    progress: &mut dyn FnMut(&Explored) -> ControlFlow<()>,
) -> Explored {
    let mut search = |drops_dead_messages| Search::new(bounds, drops_dead_messages).run(progress);

    // The faster search has no result if a message that it took for dead is not.
    if bounds.drops_dead_messages
        && let Some(found) = search(true)
    {
        return found;
    }
    search(false).unwrap_or_default()
}
