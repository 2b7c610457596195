//! A queue of events, sorted by time. Events at the same time come in the order in which they were added.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Nanoseconds of virtual time.
pub(super) type Nanos = u64;

#[derive(Debug)]
pub(super) struct Queue<E> {
    heap: BinaryHeap<Reverse<HeapKey>>,
    /// The events stay in these slots, and only their keys move in the heap.
    events: Vec<Option<E>>,
    /// The slots that are empty.
    free: Vec<u32>,
    /// How many events were added so far.
    sequence: u64,
}

/// The time of an event (64 bits), its sequence number (40) and the slot that holds it (24), in one integer: a heap
/// does little else but compare and move. No run has a trillion events, or sixteen million that wait at once.
type HeapKey = u128;

fn heap_key(at: Nanos, sequence: u64, slot: u32) -> HeapKey {
    if cfg!(checked) {
        assert!(sequence < 1 << 40 && slot < 1 << 24);
    }

    (u128::from(at) << 64) | u128::from((sequence << 24) | u64::from(slot))
}

fn time_of(heap_key: HeapKey) -> Nanos {
    (heap_key >> 64) as Nanos
}

fn slot_of(heap_key: HeapKey) -> usize {
    (heap_key as usize) & 0xff_ffff
}

impl<E> Queue<E> {
    pub(super) fn new() -> Queue<E> {
        Queue {
            heap: BinaryHeap::new(),
            events: Vec::new(),
            free: Vec::new(),
            sequence: 0,
        }
    }

    #[inline]
    pub(super) fn push(&mut self, at: Nanos, event: E) {
        let slot = match self.free.pop() {
            Some(slot) => {
                self.events[slot as usize] = Some(event);
                slot
            }
            None => {
                self.events.push(Some(event));
                self.events.len() as u32 - 1
            }
        };
        self.sequence += 1;
        self.heap.push(Reverse(heap_key(at, self.sequence, slot)));
    }

    pub(super) fn next_at(&self) -> Option<Nanos> {
        self.heap.peek().map(|Reverse(heap_key)| time_of(*heap_key))
    }

    #[inline]
    pub(super) fn pop(&mut self) -> Option<(Nanos, E)> {
        let Reverse(heap_key) = self.heap.pop()?;
        let slot = slot_of(heap_key);
        self.free.push(slot as u32);
        let event = self.events[slot].take()?;
        Some((time_of(heap_key), event))
    }
}
