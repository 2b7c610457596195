//! Starts and polls Tokio tasks.

use std::any::Any;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::{Context, Poll, Wake, Waker};

pub(crate) use futures_util::future::{BoxFuture, LocalBoxFuture};
use futures_util::future::{MaybeDone, maybe_done};
use tokio::task::{JoinError, JoinHandle};
use tokio_util::task::TaskTracker;

/// Boxes the body of an async method, for a trait that is used as `dyn`.
///
/// Such a method gives all its references one lifetime, and has no `where` clause. `#[async_trait]` would add bounds
/// between lifetimes. Under those, rustc does not cache its proofs of `Send`, and repeats them in each method
/// (rust-lang/rust#157595). That would make the build of this crate a third longer.
pub(crate) fn boxed<'a, T>(body: impl Future<Output = T> + Send + 'a) -> BoxFuture<'a, T> {
    Box::pin(body)
}

/// Like [`boxed`], for a future that stays on its thread.
pub(crate) fn boxed_local<'a, T>(body: impl Future<Output = T> + 'a) -> LocalBoxFuture<'a, T> {
    Box::pin(body)
}

/// Runs `work` in a task of its own.
///
/// The future is boxed. Otherwise the compiler builds Tokio's code for tasks anew for each future, as
/// `cargo llvm-lines` shows.
pub(crate) fn spawn<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    tokio::spawn(boxed(work))
}

/// Like [`spawn`], for a task that `tracker` waits for.
pub(crate) fn spawn_in<T: Send + 'static>(
    tracker: &TaskTracker,
    work: impl Future<Output = T> + Send + 'static,
) {
    tracker.spawn(boxed(work));
}

/// Runs `work` on a thread that may block. The work and its result are boxed for the same reason as in [`spawn`].
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    type AnyResult = Box<dyn Any + Send>;
    let work: Box<dyn FnOnce() -> AnyResult + Send> = Box::new(|| Box::new(work()));

    let result = tokio::task::spawn_blocking(work).await?;

    Ok(*result.downcast().expect("the work returns this type"))
}

/// Runs some futures side by side, and returns their results in the same order.
///
/// Each wake polls all of them, so use `join_all` for hundreds. For that function, the compiler builds a scheduler anew at
/// each call, which costs the first build much memory.
pub(crate) fn join_few<F: Future>(futures: impl IntoIterator<Item = F>) -> JoinFew<F> {
    let mut joined = Vec::new();
    for future in futures {
        joined.push(Box::pin(maybe_done(future)));
    }

    JoinFew(joined)
}

#[must_use]
pub(crate) struct JoinFew<F: Future>(Vec<Pin<Box<MaybeDone<F>>>>);

impl<F: Future> Future for JoinFew<F> {
    type Output = Vec<F::Output>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let mut are_all_done = true;
        for future in &mut self.0 {
            are_all_done &= future.as_mut().poll(context).is_ready();
        }
        if !are_all_done {
            return Poll::Pending;
        }

        let mut results = Vec::new();
        for future in &mut self.0 {
            results.push(future.as_mut().take_output().expect("it is done"));
        }

        Poll::Ready(results)
    }
}

/// How often [`repolling`] polls before it lets other tasks run.
const MAX_POLLS: usize = 4;

/// Runs `work`, and polls it again at once if it was woken while it was polled.
///
/// hyper wakes its own task for each body that it reads. Tokio takes that for a task that yields: it queues the task
/// and wakes another thread, which costs more than a small request.
pub(crate) async fn repolling<F: Future + ?Sized>(mut work: Pin<&mut F>) -> F::Output {
    let mut relay: Option<(Arc<Relay>, Waker)> = None;
    poll_fn(|context| {
        relay.take_if(|(relay, _)| !relay.task.will_wake(context.waker()));
        let (relay, waker) = relay.get_or_insert_with(|| Relay::to(context.waker()));
        for _ in 0..MAX_POLLS {
            relay.state.swap(Relay::POLLING, Ordering::AcqRel);
            let poll = work.as_mut().poll(&mut Context::from_waker(waker));
            let is_woken = relay.state.swap(0, Ordering::AcqRel) & Relay::WOKEN != 0;
            if poll.is_ready() || !is_woken {
                return poll;
            }
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await
}

/// Wakes a task, unless that is being polled.
struct Relay {
    task: Waker,
    state: AtomicU8,
}

impl Relay {
    const POLLING: u8 = 1;
    const WOKEN: u8 = 2;

    fn to(task: &Waker) -> (Arc<Relay>, Waker) {
        let relay = Arc::new(Relay {
            task: task.clone(),
            state: AtomicU8::new(0),
        });
        (relay.clone(), relay.into())
    }
}

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.state.fetch_or(Relay::WOKEN, Ordering::AcqRel) & Relay::POLLING == 0 {
            self.task.wake_by_ref();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    #[derive(Default)]
    struct Wakes(AtomicU8);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Polls `work` once under [`repolling`]. Returns whether it ended, and the count of the task's wakes.
    fn poll_once(work: impl Future) -> (bool, Arc<Wakes>) {
        let wakes = Arc::new(Wakes::default());
        let (waker, work) = (Waker::from(wakes.clone()), pin!(work));
        let poll = pin!(repolling(work)).poll(&mut Context::from_waker(&waker));
        (poll.is_ready(), wakes)
    }

    fn waking_itself(mut times: usize) -> impl Future {
        poll_fn(move |context| {
            let Some(left) = times.checked_sub(1) else {
                return Poll::Ready(());
            };
            times = left;
            context.waker().wake_by_ref();
            Poll::Pending
        })
    }

    #[tokio::test]
    async fn joined_futures_run_side_by_side_and_keep_their_order() {
        let barrier = &tokio::sync::Barrier::new(3);
        let futures = (1..=3).map(|number| async move {
            barrier.wait().await;
            number
        });

        assert_eq!(join_few(futures).await, [1, 2, 3]);
    }

    #[test]
    fn work_that_wakes_itself_yields_only_after_some_polls() {
        for (times, expected) in [(MAX_POLLS - 1, (true, 0)), (MAX_POLLS, (false, 1))] {
            let (has_ended, wakes) = poll_once(waking_itself(times));
            assert_eq!((has_ended, wakes.0.load(Ordering::Relaxed)), expected);
        }
    }

    #[test]
    fn wake_between_polls_reaches_the_task() {
        let mut kept = None;
        let (_, wakes) = poll_once(poll_fn(|context| {
            kept = Some(context.waker().clone());
            Poll::<()>::Pending
        }));
        assert_eq!(wakes.0.load(Ordering::Relaxed), 0);
        kept.expect("the work was polled").wake();
        assert_eq!(wakes.0.load(Ordering::Relaxed), 1);
    }
}
