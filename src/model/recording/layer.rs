//! Keeps the latest messages or operations within a number of bytes.
//!
//! Each collection adds one batch, and the oldest batches are dropped. A reader shares the batches, so it can put their
//! items into words after it has released the recording.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use crate::base::event::event_text::Lang;
use crate::base::memory::{arc_block, list_block};
use crate::model::recording::lines::TrafficRecord;

pub(super) trait Item {
    /// Returns the bytes of all blocks that the item keeps alive, also if it shares them with a log or a store.
    fn size(&self) -> usize;

    fn to_record(&self, lang: Lang) -> TrafficRecord;
}

/// The latest items of one kind, in a bounded number of bytes.
#[derive(Debug)]
pub(super) struct Layer<T> {
    batches: VecDeque<Arc<Batch<T>>>,
    size: usize,
    /// Nothing that was recorded after this time was dropped.
    first: u64,
    /// The numbers of the items that are kept. The first item ever added has the number 0.
    numbers: Range<u64>,
}

/// Batches that a reader shares with the recording.
pub(super) type Batches<T> = Vec<Arc<Batch<T>>>;

#[derive(Debug)]
pub(super) struct Batch<T> {
    /// When the items were collected.
    pub(super) at: u64,
    pub(super) items: Vec<T>,
    size: usize,
}

impl<T: Item> Batch<T> {
    /// Returns the records of all items, with their time.
    pub(super) fn records(&self, lang: Lang) -> impl Iterator<Item = (u64, TrafficRecord)> {
        self.items
            .iter()
            .map(move |item| (self.at, item.to_record(lang)))
    }
}

impl<T> Default for Layer<T> {
    fn default() -> Layer<T> {
        Layer {
            batches: VecDeque::new(),
            size: 0,
            first: 0,
            numbers: 0..0,
        }
    }
}

impl<T: Item> Layer<T> {
    pub(super) fn size(&self) -> usize {
        self.size
    }

    pub(super) fn first(&self) -> u64 {
        self.first
    }

    pub(super) fn numbers(&self) -> Range<u64> {
        self.numbers.clone()
    }

    pub(super) fn all(&self) -> Batches<T> {
        self.batches.iter().cloned().collect()
    }

    /// Adds items that were collected at `at`, and drops the oldest ones so that all take at most `limit` bytes.
    /// Returns what it has dropped.
    pub(super) fn add(&mut self, at: u64, items: Vec<T>, limit: usize) -> Batches<T> {
        let mut dropped = Vec::new();
        if items.is_empty() {
            return dropped;
        }

        let own = size_of::<Arc<Batch<T>>>() + arc_block(size_of::<Batch<T>>());
        let size = own + list_block(&items) + items.iter().map(Item::size).sum::<usize>();
        self.size += size;
        self.numbers.end += items.len() as u64;
        self.batches.push_back(Arc::new(Batch { at, items, size }));
        while self.size > limit
            && let Some(oldest) = self.batches.pop_front()
        {
            self.size -= oldest.size;
            self.first = oldest.at;
            self.numbers.start += oldest.items.len() as u64;
            dropped.push(oldest);
        }
        dropped
    }

    /// Returns the items that were collected after `at`.
    pub(super) fn after(&self, at: u64) -> Batches<T> {
        let known = self.batches.partition_point(|batch| batch.at <= at);
        self.batches.iter().skip(known).cloned().collect()
    }
}
