//! The interface of the protocol: a host steps an [`Input`] and gets an [`Output`].

use std::sync::Arc;

use crate::base::event::{Event, Loss};
use crate::base::types::{EntryId, Members, NodeId, Role};
use crate::base::value::{Key, Value};
use crate::replica::kv::Preconditions;
use crate::replica::protocol::durable_state::WalOp;
use crate::replica::protocol::message::{Message, MessageKind};

/// Identifies a client's request. The host chooses the number, and the reply repeats it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// Something that happens to a node.
#[derive(Debug, Clone)]
pub enum Input {
    /// The node starts to take part.
    Start {
        /// Whether all nodes of a new cluster start now, so that the first election can begin at once. Otherwise the
        /// node waits for a leader for a whole election timeout.
        new_cluster: bool,
    },
    /// Time has passed, and `next_deadline()` may be reached. Harmless if it is not.
    Tick,
    /// The process was suspended or its clock stopped. What the node did not hear meanwhile proves nothing, so it
    /// waits for a whole election timeout again.
    Suspended,
    Message {
        from: NodeId,
        message: Message,
    },
    /// The peer's port refused the connection: the peer is down, and the message was certainly not delivered. Hosts do
    /// not report other failures. The node's own timeouts handle them.
    ConnectionRefused {
        peer: NodeId,
        /// The kind of the message that was not delivered.
        message: MessageKind,
    },
    /// A peer that was known only by its address has reported its id.
    PeerIdLearned {
        address: NodeId,
        id: NodeId,
    },
    /// A client wants to write.
    Write {
        request: RequestId,
        key: Key,
        /// A put with an invalid body is [`WriteOp::Invalid`]. Invalid puts reach the protocol too, because a follower
        /// answers "not the leader" even to them, as in the course chapter.
        change: WriteOp,
        preconditions: Option<Arc<Preconditions>>,
    },
    /// A client wants a linearizable read (§6.4). After [`Reply::ReadReady`], the host may read from the store.
    Read {
        request: RequestId,
    },
    /// An operator wants to add or remove a node (§4.1).
    ChangeMembership {
        request: RequestId,
        change: MemberChange,
    },
    /// An operator wants another leader (§3.10).
    TransferLeadership {
        request: RequestId,
        /// The next leader. `None`: the voter with the most entries.
        to: Option<NodeId>,
    },
    /// An operator allows this node to vote again after it lost its disk, though no majority confirmed that this is
    /// safe. Writes that only lost disks held are lost.
    ForceVoter {
        /// The latest members that any node knows. The lost disk may have been the only place where this node had them.
        members: Arc<Members>,
    },
    /// An operator replaces the members without a majority, because the log names nodes that do not exist any more. This
    /// node must have the newest log that is left.
    ForceMembers {
        members: Members,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberChange {
    /// Adds a node as a learner, and promotes it to voter once it has caught up.
    Add(NodeId),
    /// Removes a voter or a learner.
    Remove(NodeId),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteOp {
    Put(Value),
    Delete,
    /// A put whose value is invalid. It never enters a log.
    Invalid,
}

/// What the host must do after a step, in the order of the fields. [`driver`](crate::replica::driver) does it.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Output {
    /// The writes that the node discards with `persist`. The host receives them first; a live node publishes them after
    /// the write to disk.
    pub lost: Vec<Loss>,
    /// Must be on disk before anything below leaves the node. The host may write several outputs at once.
    pub persist: Vec<WalOp>,
    pub events: Vec<Event>,
    /// Messages and their receivers. A response (`message.is_answer()`) to the stepped message can travel back on its
    /// connection. Each message may be lost, delayed, repeated or reordered.
    pub messages: Vec<(NodeId, Message)>,
    pub replies: Vec<(RequestId, Reply)>,
}

impl Output {
    /// Appends the output of a later step.
    pub fn append(&mut self, later: &mut Output) {
        self.lost.append(&mut later.lost);
        self.persist.append(&mut later.persist);
        self.messages.append(&mut later.messages);
        self.replies.append(&mut later.replies);
        self.events.append(&mut later.events);
    }

    pub fn is_empty(&self) -> bool {
        self.lost.is_empty()
            && self.persist.is_empty()
            && self.messages.is_empty()
            && self.replies.is_empty()
            && self.events.is_empty()
    }
}

/// The reply to a client or an operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// The write took effect, and is as safe as the replication mode promises.
    Applied {
        /// The node that accepted the write.
        leader: NodeId,
        /// The entry of the write. It is the key's new version, if the key exists.
        version: EntryId,
    },
    /// The key to delete does not exist.
    NoSuchKey,
    /// The precondition failed, so nothing was written.
    PreconditionFailed {
        /// The key's current version. `None`: the key does not exist.
        version: Option<EntryId>,
    },
    /// The idempotency key belongs to another write, so nothing was written.
    IdempotencyKeyReused,
    /// This node does not lead. The request did not take effect and never will.
    NotLeader {
        /// This node's role.
        role: Role,
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// The value of the put is invalid ([`WriteOp::Invalid`]).
    InvalidValue,
    /// The outcome is unknown: the request is in a log and may take effect later.
    Unknown {
        /// A sentence for the user.
        reason: String,
    },
    /// The host may now read from the store.
    ReadReady,
    /// The request failed and had no effect.
    Unavailable {
        /// A sentence for the user.
        reason: String,
    },
    /// The cluster's mode does not support the request.
    Unsupported,
    /// The members are changed, or the leadership has ended during a transfer. The successor then most likely leads.
    Completed,
    /// The change was refused and had no effect.
    Rejected {
        rejection: Rejection,
        /// A sentence for the user.
        reason: String,
    },
    /// The leader stopped waiting for the change. It may still take effect.
    TimedOut {
        /// A sentence for the user.
        reason: String,
    },
}

/// Why a change of members or a transfer was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rejection {
    /// It is too early. A later attempt can succeed.
    NotYet,
    /// Nothing needs to change. An earlier attempt, whose reply was lost, may have succeeded.
    AlreadyDone,
    /// It is not possible in the present state of the cluster.
    Denied,
}
