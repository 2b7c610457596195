//! Reads a key at another node right after its write, and counts the answers that lack the write.

use std::sync::Arc;
use std::time::Instant;

use super::Shared;
use super::keys::OwnKey;
use crate::client::data::with_load_mark;

/// The node at `written_at` has acknowledged a write. The others take turns, and a single node reads its own write.
pub(super) async fn check(
    shared: Arc<Shared>,
    key: Arc<OwnKey>,
    written_at: usize,
    turn: usize,
    sent: Instant,
) {
    let others = shared.destination().nodes().len().saturating_sub(1);
    let position = written_at + 1 + turn % others.max(1);

    let Some(is_stale) = read(&shared, &key, position).await else {
        return;
    };

    // The time may have stopped since the last look.
    if is_stale {
        shared.look_at_time().await;
    }

    let mut tally = shared.tally.lock();
    if !tally.was_paused_since(sent) {
        tally.add_read(is_stale);
    }
}

/// Returns whether the answer is stale, or `None` without one that we understand.
async fn read(shared: &Shared, key: &OwnKey, position: usize) -> Option<bool> {
    let destination = shared.destination();
    let node = destination.node(position)?;
    let expected = key.writes.lock().acknowledged;

    let answer = shared
        .client
        .get_siblings(&node.url, &key.name, destination.reads);
    let (siblings, _) = with_load_mark(true, answer).await.ok()?;

    let mut newest = 0;
    for value in siblings {
        // A store that keeps only text returns the number in quotes.
        let number: u64 = value.as_str().trim_matches('"').parse().ok()?;
        newest = newest.max(number);
    }

    Some(key.writes.lock().is_stale(newest, expected))
}
