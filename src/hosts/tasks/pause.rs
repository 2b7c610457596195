//! Pauses a node as SIGSTOP does: its tasks are not polled until it is resumed. The operating system still accepts
//! connections on its port, and data that is sent to the node waits in the sockets.
//!
//! On resume, the network tasks run a moment before the node's own task. So the node receives the waiting messages
//! before it checks its timers, and does not start an election although heartbeats have arrived.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use crate::base::sync::Mutex;
use crate::model::faults::UNBREAKABLE;

/// How long the network tasks run before the node's own task, to deliver waiting messages.
const HEAD_START: Duration = Duration::from_millis(10);

/// Blocks futures while it is paused. Clones are the same gate.
#[derive(Debug, Clone, Default)]
pub(crate) struct PauseGate(Arc<GateState>);

#[derive(Debug, Default)]
struct GateState {
    is_paused: AtomicBool,
    wakers: Mutex<Vec<Waker>>,
}

impl PauseGate {
    /// Runs `work`, but does not poll it while the gate is paused.
    pub(crate) async fn run<F: Future>(&self, work: F) -> F::Output {
        if UNBREAKABLE {
            return work.await;
        }
        let mut work = pin!(work);
        poll_fn(|context| match self.poll_resumed(context) {
            Poll::Ready(()) => work.as_mut().poll(context),
            Poll::Pending => Poll::Pending,
        })
        .await
    }

    fn poll_resumed(&self, context: &mut Context<'_>) -> Poll<()> {
        if !self.0.is_paused.load(Ordering::Relaxed) {
            return Poll::Ready(());
        }
        let mut wakers = self.0.wakers.lock();
        // Checked again under the lock: `resume` either finds this waker, or has already cleared the flag.
        if !self.0.is_paused.load(Ordering::SeqCst) {
            return Poll::Ready(());
        }
        if !wakers.iter().any(|waker| waker.will_wake(context.waker())) {
            wakers.push(context.waker().clone());
        }
        Poll::Pending
    }

    fn pause(&self) {
        self.0.is_paused.store(true, Ordering::SeqCst);
    }

    fn resume(&self) {
        let mut wakers = self.0.wakers.lock();
        self.0.is_paused.store(false, Ordering::SeqCst);
        let woken = std::mem::take(&mut *wakers);
        drop(wakers);
        woken.into_iter().for_each(Waker::wake);
    }
}

/// The two gates of a node, which are paused together.
#[derive(Debug, Clone, Default)]
pub struct NodePause {
    /// For the HTTP server and the connections to peers.
    pub(crate) network: PauseGate,
    /// For the node's own task.
    pub(crate) task: PauseGate,
}

impl NodePause {
    pub(crate) fn begin(&self) {
        self.task.pause();
        self.network.pause();
    }

    /// Resumes the network tasks, and a moment later the node's own task.
    pub(crate) async fn end(&self) {
        self.network.resume();
        tokio::time::sleep(HEAD_START).await;
        self.task.resume();
    }

    /// Resumes both at once, to kill the node.
    pub(super) fn end_immediately(&self) {
        self.network.resume();
        self.task.resume();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn paused_task_continues_after_resume() {
        let gate = PauseGate::default();
        let (sender, mut receiver) = tokio::sync::mpsc::channel(4);
        let (paused_gate, work) = (gate.clone(), async move {
            while let Some(word) = receiver.recv().await {
                if word == "end" {
                    break;
                }
            }
        });
        let task = tokio::spawn(async move { paused_gate.run(work).await });
        assert!(sender.send("go").await.is_ok());
        gate.pause();
        assert!(sender.send("end").await.is_ok());
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        assert!(!task.is_finished());
        gate.resume();
        assert!(task.await.is_ok());
    }
}
