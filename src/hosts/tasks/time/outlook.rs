//! What a step asks a node. The question passes through the node's inbox, so the answer also shows that the node has
//! handled all earlier inputs, and that its messages are in the queue.

use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tracing::debug;

use crate::base::event::message_outcome::Reason;
use crate::base::types::{EntryId, Index, NodeId, Role, Term, Time};
use crate::hosts::tasks::task_input::TaskInput;
use crate::hosts::tasks::time::WORK_TIMEOUT;
use crate::replica::protocol::Node;

/// What the due timers of a node do before it answers.
#[derive(Clone, Copy, PartialEq)]
pub(in crate::hosts::tasks) enum Timers {
    Fire,
    Wait,
}

/// What a node says when it has nothing left to do. Its times are on its own clock.
pub(in crate::hosts::tasks) struct NodeOutlook {
    pub(in crate::hosts::tasks) deadline: Option<Time>,
    /// Why it has rejected or ignored its last message, or that this message has confirmed a read.
    pub(in crate::hosts::tasks) reason: Option<Reason>,
    pub(super) timeout: Option<Time>,
    pub(super) visible: VisibleState,
}

/// What people see of a node. An idle heartbeat changes none of it.
#[derive(PartialEq)]
pub(super) struct VisibleState {
    role: Role,
    term: Term,
    pub(super) leader: Option<NodeId>,
    votes: usize,
    last: Option<EntryId>,
    commit: Index,
    waiting_clients: usize,
}

impl NodeOutlook {
    pub(in crate::hosts::tasks) fn of(node: &Node, waiting_clients: usize) -> NodeOutlook {
        NodeOutlook {
            deadline: node.next_deadline(),
            reason: None,
            timeout: node.timeout(),
            visible: VisibleState {
                role: node.role(),
                term: node.term(),
                leader: node.leader().cloned(),
                votes: node.votes().len(),
                last: node.log().last(),
                commit: node.commit_index(),
                waiting_clients,
            },
        }
    }
}

/// Returns `None` if the node has ended.
pub(super) async fn ask(inbox: &mpsc::Sender<TaskInput>, timers: Timers) -> Option<NodeOutlook> {
    let (reply_to, outlook) = oneshot::channel();
    inbox
        .send(TaskInput::Outlook { timers, reply_to })
        .await
        .ok()?;

    outlook.await.ok()
}

/// Waits until a node has handled all of its inputs.
pub(in crate::hosts::tasks) async fn await_idle(inbox: &mpsc::Sender<TaskInput>) {
    if timeout(WORK_TIMEOUT, ask(inbox, Timers::Wait))
        .await
        .is_err()
    {
        debug!("a node is still busy, and the next step waits for it");
    }
}
