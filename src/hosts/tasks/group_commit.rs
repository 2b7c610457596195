//! Lets new writes wait while the leader's earlier ones are on their way to a majority, so that they share one sync and
//! one message to each follower. These cost as much as a dozen writes.
//!
//! A write that finds no earlier one does not wait, and none waits longer than a short pause. So a slow link still
//! carries many groups at once.

use std::time::Duration;

use crate::base::types::Time;

/// Writes that the node has not seen yet.
pub(super) struct WriteGroup<W> {
    writes: Vec<W>,
    /// When the first one has waited for `pause`.
    due: Option<Time>,
    pause: Duration,
    limit: usize,
}

impl<W> WriteGroup<W> {
    /// Returns an empty group, which waits at most for `pause`, and only while it has fewer than `limit` writes.
    pub(super) fn new(pause: Duration, limit: usize) -> WriteGroup<W> {
        WriteGroup {
            writes: Vec::new(),
            due: None,
            pause,
            limit,
        }
    }

    pub(super) fn add(&mut self, now: Time, writes: impl Iterator<Item = W>) {
        self.writes.extend(writes);
        if !self.writes.is_empty() {
            self.due.get_or_insert(now + self.pause);
        }
    }

    /// Returns when the group stops waiting; `None` if it is empty.
    pub(super) fn due(&self) -> Option<Time> {
        self.due
    }

    /// Moves the writes to `batch`, unless they wait. `is_busy`: earlier writes are on their way.
    pub(super) fn release(&mut self, now: Time, is_busy: bool, batch: &mut Vec<W>) {
        let has_time = self.due.is_some_and(|due| now < due);
        if !(is_busy && has_time && self.writes.len() < self.limit) {
            self.due = None;
            batch.append(&mut self.writes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAUSE: Duration = Duration::from_millis(2);

    fn released(group: &mut WriteGroup<u8>, after: Duration, is_busy: bool) -> Vec<u8> {
        let mut batch = Vec::new();
        group.release(Time::after(after), is_busy, &mut batch);
        batch
    }

    #[test]
    fn writes_wait_only_while_earlier_ones_are_on_their_way() {
        let mut group = WriteGroup::new(PAUSE, 9);
        group.add(Time::ZERO, 1..3);
        assert_eq!(released(&mut group, PAUSE / 2, true), [0; 0]);
        assert_eq!(released(&mut group, PAUSE / 2, false), [1, 2]);
        assert_eq!(group.due(), None);
    }

    #[test]
    fn later_writes_do_not_prolong_the_pause() {
        let mut group = WriteGroup::new(PAUSE, 9);
        group.add(Time::ZERO, 1..2);
        group.add(Time::after(PAUSE / 2), 2..3);
        assert_eq!(released(&mut group, PAUSE, true), [1, 2]);
    }

    #[test]
    fn full_group_does_not_wait() {
        let mut group = WriteGroup::new(PAUSE, 2);
        group.add(Time::ZERO, 1..3);
        assert_eq!(released(&mut group, Duration::ZERO, true), [1, 2]);
    }
}
