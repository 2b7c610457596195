//! Causal contexts: sets of the writes to one key. A context is a version vector that can have gaps, because a client
//! may have seen the third write of a node but not its second.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::base::rng::mix;
use crate::base::value::Key;

/// The longest context that a client may send, in bytes.
pub(crate) const MAX_CONTEXT: usize = 16 << 10;

/// No real counter comes near this one, so adding to a parsed counter cannot overflow.
const MAX_COUNTER: u64 = 1 << 53;

/// A node with one of its disks. A wiped node forgets its counters, so it counts anew under another name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Writer(pub(crate) usize, pub(crate) u64);

/// Names one write to a key: its writer, and how many writes to this key the writer has made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Dot(pub(crate) Writer, pub(crate) u64);

/// Consecutive writes of one writer, from the first counter to the last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Run(Writer, u64, u64);

/// Its runs are sorted and do not touch, so equal sets are equal values.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Vec<Run>")]
pub(crate) struct Context(Vec<Run>);

impl Context {
    pub(super) fn of(dots: impl IntoIterator<Item = Dot>) -> Context {
        let runs = dots.into_iter().map(|Dot(writer, n)| Run(writer, n, n));
        Context::normalized(runs.collect())
    }

    fn normalized(mut runs: Vec<Run>) -> Context {
        runs.sort_unstable();
        runs.dedup_by(|next, kept| {
            let touches = next.0 == kept.0 && next.1 <= kept.2 + 1;
            if touches {
                kept.2 = kept.2.max(next.2);
            }
            touches
        });
        Context(runs)
    }

    pub(super) fn union(&self, other: &Context) -> Context {
        Context::normalized([&self.0[..], &other.0].concat())
    }

    pub(super) fn with(&self, Dot(writer, n): Dot) -> Context {
        Context::normalized([&self.0[..], &[Run(writer, n, n)]].concat())
    }

    pub(super) fn contains(&self, Dot(writer, n): Dot) -> bool {
        let mut runs = self.0.iter();
        runs.any(|run| run.0 == writer && (run.1..=run.2).contains(&n))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the highest counter of `writer`, or 0.
    pub(super) fn last_of(&self, writer: Writer) -> u64 {
        let last = self.0.iter().rfind(|run| run.0 == writer);
        last.map_or(0, |run| run.2)
    }

    /// Returns about the size of its JSON.
    pub(super) fn bytes(&self) -> usize {
        40 * self.0.len()
    }

    /// Returns the text for a client, such as `1.9f3a.1-4+3.77c2.1-1~5be0…`. The checksum at the end binds it to the
    /// key and the cluster: elsewhere, the same counters name writes that the client has never seen.
    pub(crate) fn token(&self, key: &Key, cluster: u64) -> String {
        let runs = self.to_string();
        format!("{runs}~{:016x}", checksum(&runs, key, cluster))
    }

    pub(crate) fn from_token(token: &str, key: &Key, cluster: u64) -> Option<Context> {
        let (runs, sum) = token.split_once('~')?;
        if u64::from_str_radix(sum, 16).ok()? != checksum(runs, key, cluster) {
            return None;
        }
        let runs: Option<Vec<Run>> = runs.split_terminator('+').map(parse_run).collect();
        runs?.try_into().ok()
    }
}

impl TryFrom<Vec<Run>> for Context {
    type Error = &'static str;

    fn try_from(runs: Vec<Run>) -> Result<Context, &'static str> {
        let is_valid = |run: &Run| (1..=run.2).contains(&run.1) && run.2 < MAX_COUNTER;
        if runs.iter().all(is_valid) {
            Ok(Context::normalized(runs))
        } else {
            Err("a counter of a context is out of range")
        }
    }
}

impl fmt::Display for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, Run(Writer(node, disk), first, last)) in self.0.iter().enumerate() {
            let plus = if at > 0 { "+" } else { "" };
            write!(
                f,
                "{plus}{}.{disk:x}.{first}-{last}",
                node.saturating_add(1)
            )?;
        }
        Ok(())
    }
}

fn parse_run(text: &str) -> Option<Run> {
    let (node, rest) = text.split_once('.')?;
    let (disk, counters) = rest.split_once('.')?;
    let (first, last) = counters.split_once('-')?;
    let node = node.parse::<usize>().ok()?.checked_sub(1)?;
    let writer = Writer(node, u64::from_str_radix(disk, 16).ok()?);
    Some(Run(writer, first.parse().ok()?, last.parse().ok()?))
}

/// Detects mistakes. It is no signature: a client that may write can destroy the data anyway.
fn checksum(runs: &str, key: &Key, cluster: u64) -> u64 {
    let bytes = runs.bytes().chain(*b"~").chain(key.as_str().bytes());
    bytes.fold(cluster, |sum, byte| mix(sum ^ u64::from(byte)))
}
