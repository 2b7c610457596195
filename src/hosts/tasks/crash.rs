//! Ends a node when one of its tasks panics. The remaining tasks would otherwise keep its port open without answering.

use std::any::Any;
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::base::sync::Mutex;

/// Runs the tasks of a node, and stops the node when one of them panics. Clones guard the same node.
#[derive(Clone)]
pub(super) struct PanicGuard(Arc<GuardState>);

struct GuardState {
    stop: CancellationToken,
    report: Mutex<Option<oneshot::Sender<String>>>,
}

impl PanicGuard {
    /// Returns the guard of the node that `stop` ends, and a receiver for the message of the first panic.
    pub(super) fn new(stop: CancellationToken) -> (PanicGuard, oneshot::Receiver<String>) {
        let (report, reason) = oneshot::channel();
        let report = Mutex::new(Some(report));
        (PanicGuard(Arc::new(GuardState { stop, report })), reason)
    }

    /// Runs `work`. If it panics, stops the node and reports the panic.
    pub(super) async fn run(self, work: impl Future) {
        let mut work = pin!(work);
        let panic = poll_fn(|context| {
            let poll = AssertUnwindSafe(|| work.as_mut().poll(context));
            match catch_unwind(poll) {
                Ok(Poll::Pending) => Poll::Pending,
                Ok(Poll::Ready(_)) => Poll::Ready(None),
                Err(panic) => Poll::Ready(Some(panic)),
            }
        });
        if let Some(panic) = panic.await {
            self.report_panic(panic_message(&*panic));
        }
    }

    fn report_panic(&self, reason: String) {
        self.0.stop.cancel();
        let mut report = self.0.report.lock();
        if let Some(report) = report.take() {
            // Sending fails if the node is being killed, and then the reason is not needed.
            let _ = report.send(reason);
        }
    }
}

fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
    text.unwrap_or_else(|| "a panic without a message".to_owned())
}
