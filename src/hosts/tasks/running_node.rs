//! The handle of a running node. Each request goes through the inbox of the node's task, and comes back on a channel.

use std::future::Future;
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::base::types::{Members, NodeId};
use crate::hosts::cluster::clock::Clock;
use crate::hosts::tasks::pause::NodePause;
use crate::hosts::tasks::task_input::{PeerReply, TaskInput};
use crate::hosts::tasks::time::await_idle;
use crate::hosts::tasks::view::SharedView;
use crate::model::host::Caller;
use crate::replica::disk::Disk;
use crate::replica::protocol::{Input, MemberChange, Reply};

/// A running node, as the [`Cluster`](crate::hosts::tasks::Cluster) holds it.
pub struct RunningNode {
    pub(super) inbox: mpsc::Sender<TaskInput>,
    pub(super) view: SharedView,
    pub(super) pause_control: NodePause,
    pub(super) clock: Clock,
    pub(super) stop: CancellationToken,
    pub(super) tasks: TaskTracker,
    pub(super) task: JoinHandle<Option<Box<dyn Disk>>>,
    /// Receives the message of the first panic in one of the node's tasks.
    pub(super) panic_message: Option<oneshot::Receiver<String>>,
}

impl RunningNode {
    /// Lets the node take part in the cluster. `new_cluster`: as in [`Input::Start`].
    pub async fn start(&self, new_cluster: bool) {
        // Sending fails only if the node has stopped.
        let _ = self.inbox.send(TaskInput::Start { new_cluster }).await;
        self.settle().await;
    }

    /// While the time stands still, the next command must find the node done with this one.
    async fn settle(&self) {
        if self.clock.stands_still() {
            await_idle(&self.inbox).await;
        }
    }

    pub fn view(&self) -> &SharedView {
        &self.view
    }

    /// Waits for the end of the node. Returns the reason if it crashed. Only the first call gets an answer.
    pub fn crash(&mut self) -> impl Future<Output = Option<String>> + Send + use<> {
        let panic_message = self.panic_message.take();
        async move { panic_message?.await.ok() }
    }

    pub(super) fn has_crashed(&self) -> bool {
        self.stop.is_cancelled()
    }

    pub fn pause(&self) {
        self.pause_control.begin();
    }

    /// Makes a node vote whose disk was lost. Completes once the node's view shows this, and returns whether its disk
    /// has stored it. `members` are the latest that any node knows.
    pub(crate) fn force_voter(&self, members: Arc<Members>) -> impl Future<Output = bool> + use<> {
        self.force(Input::ForceVoter { members })
    }

    /// Replaces the members without a majority. Completes like [`RunningNode::force_voter`].
    pub(crate) fn force_members(&self, members: Members) -> impl Future<Output = bool> + use<> {
        self.force(Input::ForceMembers { members })
    }

    fn force(&self, input: Input) -> impl Future<Output = bool> + use<> {
        let inbox = self.inbox();
        async move {
            let (reply_to, done) = oneshot::channel();
            // Sending fails only if the node has stopped.
            let _ = inbox.send(TaskInput::Force { input, reply_to }).await;
            matches!(done.await, Ok(PeerReply::Success(_)))
        }
    }

    pub(crate) fn change_members(
        &self,
        caller: Caller,
        change: MemberChange,
    ) -> impl Future<Output = Reply> + use<> {
        ask(self.inbox(), |reply_to| TaskInput::ChangeMembership {
            caller,
            change,
            reply_to,
        })
    }

    /// Confirms that this node leads: a majority has to answer it first (§6.4 of the Raft dissertation).
    pub(crate) fn confirm_leadership(&self) -> impl Future<Output = Reply> + use<> {
        ask(self.inbox(), |reply_to| TaskInput::Read {
            operation: None,
            shown: None,
            reply_to,
        })
    }

    /// Asks the leader to transfer its leadership.
    pub fn transfer(
        &self,
        caller: Caller,
        to: Option<NodeId>,
    ) -> impl Future<Output = Reply> + use<> {
        ask(self.inbox(), |reply_to| TaskInput::Transfer {
            caller,
            to,
            reply_to,
        })
    }

    fn inbox(&self) -> mpsc::Sender<TaskInput> {
        self.inbox.clone()
    }

    /// Ends the node's tasks, closes its port and resets its connections. Returns its disk, or `None` if its task
    /// panicked.
    pub async fn kill(self) -> Option<Box<dyn Disk>> {
        // A paused task must run again to notice the stop.
        self.stop.cancel();
        self.pause_control.end_immediately();
        self.tasks.close();

        // The node's task returns the disk. The other tasks hold the port and the connections until they end.
        let disk = self.task.await.ok().flatten();
        self.tasks.wait().await;
        disk
    }
}

/// Sends a request to the node's task. The future does not borrow the node, which may be killed while it waits.
async fn ask(
    inbox: mpsc::Sender<TaskInput>,
    call: impl FnOnce(oneshot::Sender<Reply>) -> TaskInput,
) -> Reply {
    let (reply_to, response) = oneshot::channel();
    let sent = inbox.send(call(reply_to)).await;
    match (sent, response.await) {
        (Ok(()), Ok(reply)) => reply,
        _ => Reply::Unknown {
            reason: "the node was killed before it answered".to_owned(),
        },
    }
}
