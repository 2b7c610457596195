//! The latest records as lines of JSON, in a bounded number of bytes.

use std::collections::VecDeque;
use std::sync::Arc;

use serde::Serialize;

use crate::base::memory::{arc_block, list_block};
use crate::base::types::Time;
use crate::model::recording::lines::line;
use crate::model::recording::node_view::micros;

/// The shortest time between two lines with the full state, in microseconds.
const SEGMENT_TIME: u64 = 1_000_000;

/// Records in segments. Each segment begins with the full state, so a reader can start at any of them, and the oldest
/// can be dropped.
#[derive(Debug)]
pub(super) struct Tape {
    /// The most bytes that all segments may take.
    limit: usize,
    segments: VecDeque<Segment>,
    /// The size of all segments except the last one.
    full_size: usize,
    /// The time of the last record.
    last: u64,
}

#[derive(Debug, Default)]
struct Segment {
    /// Shared with readers, which copy it after they have released the recording.
    lines: Arc<Vec<u8>>,
    /// The time of each record, and where its line ends.
    ends: Vec<(u64, usize)>,
}

impl Segment {
    fn first(&self) -> u64 {
        self.ends.first().map_or(0, |(at, _)| *at)
    }

    fn size(&self) -> usize {
        let own = size_of::<Segment>() + arc_block(size_of::<Vec<u8>>());
        own + list_block(&self.lines) + list_block(&self.ends)
    }

    /// Moves the records into blocks of their own size. After `shrink_to_fit`, the allocator would keep the old blocks,
    /// which are up to twice as large.
    fn seal(&mut self) {
        self.lines = Arc::new(self.lines.to_vec());
        self.ends = self.ends.to_vec();
    }

    /// Returns where the first record after `at` begins.
    fn start_after(&self, at: u64) -> usize {
        let known = self.ends.partition_point(|(time, _)| *time <= at);
        known.checked_sub(1).map_or(0, |last| self.ends[last].1)
    }
}

/// Lines of a tape that are not copied yet: segments, each with the position from which it counts.
#[derive(Debug)]
pub(super) struct Excerpt(Vec<(Arc<Vec<u8>>, usize)>);

impl Excerpt {
    pub(super) fn to_vec(&self) -> Vec<u8> {
        let parts = self.0.iter().map(|(lines, start)| &lines[*start..]);
        parts.collect::<Vec<_>>().concat()
    }
}

impl Tape {
    pub(super) fn new(limit: usize) -> Tape {
        Tape {
            limit,
            segments: VecDeque::new(),
            full_size: 0,
            last: 0,
        }
    }

    /// Returns a time for a new record that is close to `at` and later than all others, so that it identifies the
    /// record.
    pub(super) fn time(&self, at: u64) -> u64 {
        at.max(self.last + 1)
    }

    /// Returns such a time for a record that is kept elsewhere.
    pub(super) fn advance(&mut self, at: u64) -> u64 {
        self.last = self.time(at);
        self.last
    }

    pub(super) fn last(&self) -> u64 {
        self.last
    }

    /// Like [`Tape::last`], without the records that are kept elsewhere.
    pub(super) fn last_line(&self) -> u64 {
        let last = self.segments.back().and_then(|segment| segment.ends.last());
        last.map_or(0, |(at, _)| *at)
    }

    /// Returns the time of the oldest record.
    pub(super) fn first(&self) -> u64 {
        self.segments.front().map_or(0, Segment::first)
    }

    pub(super) fn size(&self) -> usize {
        self.full_size + self.segments.back().map_or(0, Segment::size)
    }

    /// Returns whether the next record must be the full state. This is so once a second, but not if full states would
    /// then take most of the space, as those of a thousand idle nodes would.
    pub(super) fn needs_full_state(&self, at: u64) -> bool {
        let Some(segment) = self.segments.back() else {
            return true;
        };
        let state = segment.ends.first().map_or(0, |(_, end)| *end);
        let is_old = at >= segment.first() + SEGMENT_TIME;
        let is_large = segment.lines.len() > self.limit / 8;
        (is_old || is_large) && segment.lines.len() >= state + state / 4
    }

    /// Begins a segment with a record of the full state, and drops the oldest segments that no longer fit.
    pub(super) fn push_full_state(&mut self, at: u64, line: &[u8]) {
        if let Some(full) = self.segments.back_mut() {
            full.seal();
            self.full_size += full.size();
        }
        self.segments.push_back(Segment::default());
        self.push(at, line);
    }

    /// Adds a record at about the time `at`, and returns its exact time.
    pub(super) fn push_record(&mut self, at: Time, content: &impl Serialize) -> u64 {
        let at = self.time(micros(at));

        self.push(at, &line(at, content));
        at
    }

    fn push(&mut self, at: u64, line: &[u8]) {
        if cfg!(checked) {
            assert!(at > self.last);
        }

        self.last = at;
        let Some(segment) = self.segments.back_mut() else {
            return;
        };
        let lines = Arc::make_mut(&mut segment.lines);
        lines.extend_from_slice(line);
        lines.push(b'\n');
        segment.ends.push((at, segment.lines.len()));
        while self.segments.len() > 1 && self.size() > self.limit {
            let oldest = self.segments.pop_front();
            self.full_size -= oldest.map_or(0, |oldest| oldest.size());
        }
    }

    /// Returns all records from the last full state before `at` on.
    pub(super) fn from(&self, at: u64) -> Excerpt {
        let later = self.segments.partition_point(|one| one.first() <= at);
        let segments = self.segments.iter().skip(later.saturating_sub(1));
        Excerpt(segments.map(|one| (one.lines.clone(), 0)).collect())
    }

    /// Returns the records after `at`. If some of them were dropped, the first one is a full state.
    pub(super) fn after(&self, at: u64) -> Excerpt {
        let older = self.segments.partition_point(|one| one.first() <= at);
        let segments = self.segments.iter().skip(older.saturating_sub(1));
        let parts = segments.map(|one| (one.lines.clone(), one.start_after(at)));
        Excerpt(parts.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fills a tape with ten records a second. The text of each is its time.
    fn tape(limit: usize, records: u64) -> Tape {
        let mut tape = Tape::new(limit);
        for number in 1..=records {
            let at = tape.time(number * 100_000);
            let line = format!("{at:0100}");
            match tape.needs_full_state(at) {
                true => tape.push_full_state(at, line.as_bytes()),
                false => tape.push(at, line.as_bytes()),
            }
        }
        tape
    }

    fn times(lines: &Excerpt) -> Vec<u64> {
        let text = String::from_utf8(lines.to_vec()).expect("text");
        let numbers = text.lines().map(|line| line.parse().expect("a number"));
        numbers.collect()
    }

    #[test]
    fn old_segments_are_dropped_so_that_the_tape_stays_within_its_limit() {
        let tape = tape(20_000, 10_000);
        assert!((10_000..=20_000).contains(&tape.size()), "{}", tape.size());
        assert_eq!(tape.last(), 10_000 * 100_000);
        assert_eq!(times(&tape.from(0)).first(), Some(&tape.first()));
    }

    #[test]
    fn reader_continues_exactly_after_the_record_that_it_knows() {
        let tape = tape(1 << 20, 100);
        let all = times(&tape.from(0));
        assert_eq!(all.len(), 100);
        for known in [1, 9, 10, 11, 57, 100] {
            let rest = times(&tape.after(all[known - 1]));
            assert_eq!(rest, all[known..]);
        }
    }

    #[test]
    fn new_reader_starts_at_a_full_state() {
        let tape = tape(1 << 20, 100);
        let from = times(&tape.from(5_050_000));
        assert!(from[0] <= 5_050_000 && from[0] + SEGMENT_TIME > 5_050_000);
        assert!(tape.segments.iter().any(|one| one.first() == from[0]));
    }

    #[test]
    fn large_full_states_are_written_less_often() {
        let mut tape = Tape::new(1 << 20);
        tape.push_full_state(1, &[b' '; 1000]);
        tape.push(2, b"change");
        assert!(!tape.needs_full_state(2 * SEGMENT_TIME));
        tape.push(3, &[b' '; 300]);
        assert!(tape.needs_full_state(2 * SEGMENT_TIME));
    }
}
