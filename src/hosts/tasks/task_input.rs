//! What the inbox of a node's task carries: requests of clients and of the cluster, and messages of peers.

use std::sync::Arc;

use tokio::sync::oneshot;

use crate::base::types::{NodeId, Role};
use crate::base::value::Key;
use crate::hosts::cluster::requests::WatchedRequest;
use crate::hosts::cluster::time::WaitingRequest;
use crate::hosts::tasks::time::{NodeOutlook, Timers};
use crate::model::host::Caller;
use crate::model::recording::OpenOperation;
use crate::replica::kv::Preconditions;
use crate::replica::protocol::{Input, MemberChange, Message, MessageKind, Reply, WriteOp};

pub(super) enum TaskInput {
    Start {
        new_cluster: bool,
    },
    Write(ClientWrite),
    /// A client's linearizable read.
    Read {
        operation: Option<Arc<OpenOperation>>,
        shown: Option<Arc<WaitingRequest>>,
        reply_to: oneshot::Sender<Reply>,
    },
    ChangeMembership {
        caller: Caller,
        change: MemberChange,
        reply_to: oneshot::Sender<Reply>,
    },
    Transfer {
        caller: Caller,
        to: Option<NodeId>,
        reply_to: oneshot::Sender<Reply>,
    },
    /// An operator's decision after the loss of disks. The reply says that it is stored.
    Force {
        input: Input,
        reply_to: oneshot::Sender<PeerReply>,
    },
    /// A message that a peer posted.
    PeerRequest {
        from: NodeId,
        message: Message,
        reply_to: oneshot::Sender<PeerReply>,
    },
    /// A peer's response to a message of this node.
    PeerResponse {
        from: NodeId,
        message: Message,
    },
    /// The port of a peer refused the connection for this message.
    ConnectionRefused {
        peer: NodeId,
        message: MessageKind,
    },
    /// A peer that was configured by URL has reported its id.
    PeerIdLearned {
        address: NodeId,
        id: NodeId,
    },
    /// A node that runs in another mode sent a message.
    ModeMismatch {
        peer: NodeId,
        mode: String,
    },
    /// A node with the id of this node sent a message.
    DuplicateId,
    /// A step of the time asks what comes next. The reply waits until the node has handled all earlier inputs.
    Outlook {
        timers: Timers,
        reply_to: oneshot::Sender<NodeOutlook>,
    },
}

impl TaskInput {
    /// While the time stands still, only these inputs let due timers fire. So a look at a node changes nothing, and its
    /// first election belongs to a step.
    pub(super) fn fires_timers(&self) -> bool {
        match self {
            TaskInput::Outlook { timers, .. } => *timers == Timers::Fire,
            TaskInput::Start { .. } => false,
            _ => true,
        }
    }
}

/// A client's PUT or DELETE.
pub(super) struct ClientWrite {
    pub(super) key: Key,
    pub(super) change: WriteOp,
    pub(super) preconditions: Option<Arc<Preconditions>>,
    /// Present if a trigger may inject a fault during this request.
    pub(super) watched: Option<Arc<WatchedRequest>>,
    pub(super) operation: Option<Arc<OpenOperation>>,
    /// Present while the time stands still.
    pub(super) shown: Option<Arc<WaitingRequest>>,
    pub(super) reply_to: oneshot::Sender<Reply>,
}

/// The response to a peer's message.
pub(super) enum PeerReply {
    /// The message was processed. Some messages are answered by another one.
    Success(Option<Message>),
    /// The message contradicts the protocol.
    Invalid,
    /// The sender has the data of another cluster.
    OtherCluster,
    /// The disk of this node failed.
    DiskFailed,
}

/// Answers a request to a node whose disk failed.
pub(super) fn reject(input: TaskInput) {
    match input {
        TaskInput::Write(write) => drop(write.reply_to.send(Reply::NotLeader {
            role: Role::Follower,
            leader: None,
        })),
        TaskInput::Read { reply_to, .. }
        | TaskInput::ChangeMembership { reply_to, .. }
        | TaskInput::Transfer { reply_to, .. } => {
            let reason = "the disk of this node failed".to_owned();
            drop(reply_to.send(Reply::Unavailable { reason }));
        }
        TaskInput::PeerRequest { reply_to, .. } | TaskInput::Force { reply_to, .. } => {
            drop(reply_to.send(PeerReply::DiskFailed))
        }
        TaskInput::Start { .. }
        | TaskInput::PeerResponse { .. }
        | TaskInput::ConnectionRefused { .. }
        | TaskInput::PeerIdLearned { .. }
        | TaskInput::ModeMismatch { .. }
        | TaskInput::DuplicateId
        | TaskInput::Outlook { .. } => {}
    }
}
