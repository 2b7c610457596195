//! The events of a run, as a sink receives them.

use crate::base::event::Event;
use crate::base::types::EntryId;
use crate::base::value::Key;
use crate::check::history::{Call, Completion, JsonText};
use crate::model::faults::Fault;
use crate::model::plan::{AdminOperation, NodeIndex, ReadConsistency};
use crate::model::recording::NodeSample;
use crate::replica::protocol::{Message, Reply, WalOp};

/// Receives the events of a run in order.
pub(crate) type Sink = Box<dyn FnMut(TraceEvent) + Send>;

/// Faults with this number or a higher one never end.
pub(crate) const FOR_EVER: u32 = 0xffff_0000;

#[derive(Debug, Clone)]
pub struct TraceEvent {
    /// In nanoseconds of virtual time.
    pub at: u64,
    /// The node that it concerns; 0 if there is none.
    pub node: NodeIndex,
    pub what: TraceEventKind,
}

#[derive(Debug, Clone)]
pub enum TraceEventKind {
    Sent {
        to: NodeIndex,
        /// How many messages the node had sent to `to` before.
        nth: u32,
        message: Box<Message>,
        arrival: Arrival,
    },
    /// A message arrived, whether or not the node was running.
    Arrived {
        from: NodeIndex,
        /// How many messages `from` had sent to the node before.
        nth: u32,
    },
    /// Records are on a node's disk: all that were written, or those that a power cut left.
    Persisted(Vec<WalOp>),
    Reported(Event),
    /// What people see in a node after it has done something. Only recordings ask for these events.
    Viewed(Box<NodeSample>),
    Started,
    Died {
        /// Whether the node lost power.
        power: bool,
    },
    /// The disk of a killed node was destroyed. The node finds that out when it starts.
    DiskWiped,
    /// A node has left the cluster, with its disk.
    Removed,
    /// A node's disk was unreadable and was replaced by an empty one.
    DiskLost,
    /// A node's disk failed to sync.
    DiskFailed,
    Paused,
    Resumed,
    FaultInjected {
        number: u32,
        /// With node names in place of roles.
        fault: Fault,
    },
    FaultHealed {
        number: u32,
    },
    /// All faults ended for some nodes or for all.
    Healed {
        /// The healed nodes. The others stay faulty. Empty: all nodes are healed.
        quorum: Vec<NodeIndex>,
    },
    /// An operator sent a request to the leader.
    Operated {
        operation: AdminOperation,
        /// The node that the request is about.
        target: Option<NodeIndex>,
    },
    OperatorAnswered {
        reply: Reply,
    },
    /// A client invoked an operation.
    Invoked {
        operation: usize,
        client: u16,
        key: Key,
        /// No two operations write the same value.
        call: Call,
        /// `None`: it is a write.
        reading: Option<ReadConsistency>,
        /// The operation in words.
        what: String,
    },
    /// A client left out an operation, because too many others were waiting.
    Skipped {
        client: u16,
    },
    /// A client's request reached a node.
    Requested {
        operation: usize,
    },
    /// A node sent a reply to a client.
    Replied {
        operation: usize,
        /// The entry that performed the operation, or that wrote the value that was read.
        entry: Option<EntryId>,
        /// The reply in words.
        what: String,
    },
    /// An operation ended at its client.
    Completed {
        operation: usize,
        client: u16,
        /// `None`: it surely had no effect.
        end: Option<Completion>,
        /// The operation and its result in words.
        what: String,
    },
    /// A key was read at a node after all faults.
    FinalRead {
        key: Key,
        seen: JsonText,
    },
    /// An invariant is violated.
    Violated {
        invariant: &'static str,
        /// How it is violated.
        what: String,
    },
}

/// When a message arrives, in nanoseconds of virtual time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Arrival {
    /// `None`: the message is lost.
    pub arrives: Option<u64>,
    /// The arrival of a duplicate.
    pub again: Option<u64>,
}
