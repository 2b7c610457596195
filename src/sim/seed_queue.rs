//! Hands out seeds in order to several threads, but not far ahead of the first unfinished one.
//!
//! Results are added up in the order of their seeds. Without this limit, one slow seed would let the results of all
//! later ones pile up in memory.

use std::ops::Range;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

#[derive(Debug)]
pub(super) struct SeedQueue {
    state: Mutex<QueueState>,
    changed: Condvar,
    end: u64,
    ahead: u64,
}

#[derive(Debug)]
struct QueueState {
    /// The next seed to hand out.
    next: u64,
    /// All seeds before this one are done.
    done: u64,
    /// A thread panicked: its seed will never be done.
    is_broken: bool,
}

/// A seed that a thread is running. If the thread panics, dropping it ends the search.
#[derive(Debug)]
pub(super) struct TakenSeed<'a> {
    pub(super) seed: u64,
    queue: &'a SeedQueue,
}

impl SeedQueue {
    /// At most `ahead` seeds are running, or done and waiting for an earlier one.
    pub(super) fn new(seeds: Range<u64>, ahead: u64) -> SeedQueue {
        let state = QueueState {
            next: seeds.start,
            done: seeds.start,
            is_broken: false,
        };
        SeedQueue {
            state: Mutex::new(state),
            changed: Condvar::new(),
            end: seeds.end,
            ahead,
        }
    }

    /// Returns the next seed, as soon as it is not too far ahead; `None`: there is none, or the search is over. The
    /// caller must run the seed, since others wait for it.
    pub(super) fn take(&self, is_over: impl Fn() -> bool) -> Option<TakenSeed<'_>> {
        let mut state = self.lock();
        loop {
            if is_over() || state.is_broken || state.next >= self.end {
                return None;
            }
            if state.next - state.done < self.ahead {
                let seed = state.next;
                state.next += 1;
                return Some(TakenSeed { seed, queue: self });
            }

            let waited = self.changed.wait(state);
            state = waited.unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// Tells waiting threads that all seeds before `next` are done.
    pub(super) fn done(&self, next: u64) {
        self.lock().done = next;
        self.changed.notify_all();
    }

    /// Ends the search, because a seed that was taken will never be done.
    pub(super) fn give_up(&self) {
        self.lock().is_broken = true;
        self.changed.notify_all();
    }

    fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for TakenSeed<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.queue.give_up();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(seeds: &SeedQueue) -> Option<u64> {
        seeds.take(|| false).map(|taken| taken.seed)
    }

    #[test]
    fn seeds_far_ahead_of_the_first_unfinished_one_wait() {
        let seeds = SeedQueue::new(5..100, 2);
        assert_eq!((take(&seeds), take(&seeds)), (Some(5), Some(6)));
        std::thread::scope(|scope| {
            let third = scope.spawn(|| take(&seeds));
            // Whether or not the thread waits already, it gets a seed only when the first one is done.
            assert_eq!(seeds.lock().next, 7);
            seeds.done(6);
            assert_eq!(third.join().ok(), Some(Some(7)));
        });
    }

    #[test]
    fn largest_seeds_end_the_queue() {
        let seeds = SeedQueue::new(u64::MAX - 1..u64::MAX, 8);
        assert_eq!(take(&seeds), Some(u64::MAX - 1));
        assert_eq!((take(&seeds), take(&seeds)), (None, None));
    }

    #[test]
    fn panic_in_a_thread_ends_the_queue() {
        let seeds = SeedQueue::new(0..9, 1);
        let panicked = std::thread::scope(|scope| {
            let running = scope.spawn(|| {
                let _taken = seeds.take(|| false);
                panic!("as planned");
            });
            running.join().is_err()
        });
        assert!(panicked);
        assert_eq!(take(&seeds), None);
    }
}
