//! Leader terms and the ids of log entries.

use core::fmt::NumBuffer;
use std::cmp::Ordering;
use std::fmt::{self, Write};

use serde::{Deserialize, Serialize};

use crate::base::types::{Incarnation, Index, NodeId, TERM_LIMIT, Term};

/// A term and its leader.
///
/// Ordered by term and, within a term, by the *lower* id. Elections without votes can have two leaders in one term;
/// this order decides that the lesser one steps down when they meet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderTerm {
    pub term: Term,
    pub leader: NodeId,
}

impl Ord for LeaderTerm {
    fn cmp(&self, other: &LeaderTerm) -> Ordering {
        self.term
            .cmp(&other.term)
            .then_with(|| other.leader.cmp(&self.leader))
    }
}

impl PartialOrd for LeaderTerm {
    fn partial_cmp(&self, other: &LeaderTerm) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Identifies a log entry. If two logs contain the same id, all entries before it are equal too.
///
/// Raft's (index, term) is not enough here. Without votes, two leaders can share a term, and a leader that lost its
/// disk can lead the same term again. The leader's id and [`Incarnation`] tell these apart.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EntryId {
    /// The position of the entry in the log. The first entry has the index 1.
    pub index: Index,
    /// The term in which the leader wrote the entry.
    pub term: Term,
    /// The leader that wrote the entry.
    pub leader: NodeId,
    /// A random number that the leader got when it started. Each start gives it a new one.
    #[serde(rename = "boot")]
    pub incarnation: Incarnation,
}

impl EntryId {
    /// Returns the approximate size in memory, in bytes.
    pub(crate) fn size(&self) -> usize {
        const NUMBERS: usize = 64;
        NUMBERS + self.leader.as_str().len()
    }

    /// Whether the same incarnation of the same leader wrote both entries in the same term.
    pub(crate) fn same_origin(&self, other: &EntryId) -> bool {
        (self.term, &self.leader, self.incarnation)
            == (other.term, &other.leader, other.incarnation)
    }

    /// Whether an entry can have this id: the index starts at 1, and all numbers are below [`TERM_LIMIT`], so that they
    /// can be incremented safely and survive JSON readers that know only doubles.
    pub fn is_valid(&self) -> bool {
        self.index > 0
            && [self.index, self.term, self.incarnation]
                .iter()
                .all(|n| *n < TERM_LIMIT)
    }

    /// Formats the id as an `ETag`, such as `7.2.1a2b3c.node-1`. Characters that are not allowed in a header become `%`
    /// and two hexadecimal digits.
    pub fn etag(&self) -> String {
        self.etag_between("")
    }

    /// Returns the `ETag` with `quote` at both ends.
    pub(crate) fn etag_between(&self, quote: &str) -> String {
        let mut tag = String::with_capacity(48);
        tag += quote;

        for number in [self.index, self.term] {
            tag += number.format_into(&mut NumBuffer::new());
            tag.push('.');
        }
        write!(tag, "{:x}.", self.incarnation).expect("a string takes any text");

        for byte in self.leader.as_str().bytes() {
            match byte {
                b'!'..=b'~' if byte != b'"' && byte != b'%' => tag.push(char::from(byte)),
                _ => tag.push_str(&format!("%{byte:02x}")),
            }
        }
        tag + quote
    }

    /// Parses an `ETag`. Only the exact text that [`etag`](EntryId::etag) writes is accepted (RFC 9110, §8.8.3.2).
    pub fn from_etag(tag: &str) -> Option<EntryId> {
        let mut parts = tag.splitn(4, '.');
        let index = parts.next()?.parse().ok()?;
        let term = parts.next()?.parse().ok()?;
        let incarnation = u64::from_str_radix(parts.next()?, 16).ok()?;
        let mut name = Vec::new();
        let mut rest = parts.next()?.as_bytes();
        while let Some((byte, tail)) = rest.split_first() {
            rest = tail;
            if *byte != b'%' {
                name.push(*byte);
                continue;
            }
            let (code, tail) = rest.split_at_checked(2)?;
            let code = std::str::from_utf8(code).ok()?;
            name.push(u8::from_str_radix(code, 16).ok()?);
            rest = tail;
        }
        let leader = NodeId::new(std::str::from_utf8(&name).ok()?).ok()?;
        let id = EntryId {
            index,
            term,
            leader,
            incarnation,
        };
        (id.etag() == tag).then_some(id)
    }
}

impl fmt::Display for EntryId {
    /// `node-1's entry 7 of term 2`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}'s entry {} of term {}",
            self.leader, self.index, self.term
        )
    }
}

impl fmt::Debug for EntryId {
    /// `7@2:node-1`: entry 7, written by node-1 in term 2. The incarnation is left out for readability.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}:{}", self.index, self.term, self.leader)
    }
}

/// Returns the index of an entry, or 0 for `None`, the position before the first entry.
#[inline]
pub fn index_of(id: Option<&EntryId>) -> Index {
    id.map_or(0, |id| id.index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn etag_survives_a_round_trip_with_any_leader_name() {
        for name in ["node-1", "a.b", "é\"%"] {
            let id = EntryId {
                index: 7,
                term: 2,
                leader: NodeId::new(name).unwrap(),
                incarnation: 0xabc,
            };
            assert!(id.etag().is_ascii() && !id.etag().contains('"'));
            assert_eq!(EntryId::from_etag(&id.etag()), Some(id));
        }
        let malformed = ["", "1", "1.2.3", "x.2.3.node-1", "1.2.3.", "1.2.3.a%2"];
        let not_canonical = ["+1.2.3.a", "01.2.3.a", "1.2.A.a", "1.2.3.%61", "1.2.3.%+1"];
        for bad in malformed.into_iter().chain(not_canonical) {
            assert_eq!(EntryId::from_etag(bad), None, "{bad}");
        }
    }

    #[test]
    fn lower_id_wins_within_a_term() {
        let leader_term = |term, k| LeaderTerm {
            term,
            leader: NodeId::nth(k),
        };
        assert!(leader_term(2, 1) > leader_term(2, 2));
        assert!(leader_term(3, 9) > leader_term(2, 1));
    }
}
