//! Node ids.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::base::value::deserialize_with;

/// A node's name, such as `node-1`. Ordered naturally: `node-2` before `node-10`.
///
/// Every entry and message holds several ids. So the usual ones are plain numbers: a copy needs no reference count, and
/// one that arrives in a message no allocation.
#[derive(Clone)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(with = "String", inline))]
pub struct NodeId(Name);

#[derive(Clone)]
enum Name {
    /// `node-k`, for k from 1 to [`MAX_NUMBERED`].
    Numbered(usize),
    /// The box keeps the pointer thin.
    Other(Arc<Box<str>>),
}

const MAX_NUMBERED: usize = 1024;

/// The text of `node-k` is at k - 1.
static NUMBERED: [OnceLock<Box<str>>; MAX_NUMBERED] = [const { OnceLock::new() }; MAX_NUMBERED];

/// A node id that is empty, too long, or holds white space, commas or control characters.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a node id: it needs 1 to 128 characters, without spaces, commas or control characters"
)]
pub struct InvalidNodeId(String);

impl NodeId {
    /// Accepts any name of 1 to 128 bytes without white space, commas or control characters.
    pub fn new(name: &str) -> Result<NodeId, InvalidNodeId> {
        if let number @ 1..=MAX_NUMBERED = number_of(name) as usize {
            return Ok(NodeId(Name::Numbered(number)));
        }
        let has_valid_length = (1..=128).contains(&name.len());
        let has_valid_chars =
            !name.contains(|c: char| c.is_whitespace() || c.is_control() || c == ',');
        match has_valid_length && has_valid_chars {
            true => Ok(NodeId(Name::Other(Arc::new(name.into())))),
            false => Err(InvalidNodeId(name.chars().take(40).collect())),
        }
    }

    /// Returns `node-k`, the id of the k-th node that `up` starts.
    pub fn nth(k: usize) -> NodeId {
        NodeId(match k {
            1..=MAX_NUMBERED => Name::Numbered(k),
            _ => Name::Other(Arc::new(text_of(k))),
        })
    }

    #[inline]
    pub fn as_str(&self) -> &str {
        match &self.0 {
            Name::Numbered(k) => NUMBERED[k - 1].get_or_init(|| text_of(*k)),
            Name::Other(text) => text,
        }
    }

    /// Returns the k of `node-k`; `None` for any other name.
    #[inline]
    pub fn number(&self) -> Option<usize> {
        match &self.0 {
            Name::Numbered(k) => Some(*k),
            Name::Other(text) => Some(number_of(text) as usize).filter(|k| *k != 0),
        }
    }

    /// Whether the id is a URL from the course chapter's `PEERS`, whose node has not answered with its real id yet.
    pub fn is_address(&self) -> bool {
        matches!(&self.0, Name::Other(text) if text.contains("://"))
    }
}

fn text_of(k: usize) -> Box<str> {
    format!("node-{k}").into()
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl std::str::FromStr for NodeId {
    type Err = InvalidNodeId;

    fn from_str(name: &str) -> Result<NodeId, InvalidNodeId> {
        NodeId::new(name)
    }
}

impl<'de> Deserialize<'de> for NodeId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<NodeId, D::Error> {
        deserialize_with(deserializer, NodeId::new)
    }
}

/// Returns the k of `node-k`, or 0 for any other name, including `node-01`.
fn number_of(name: &str) -> u32 {
    let digits = name.strip_prefix("node-").unwrap_or_default();
    let is_plain = !digits.starts_with('0') && digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.parse().ok().filter(|_| is_plain).unwrap_or(0)
}

impl PartialEq for NodeId {
    #[inline]
    fn eq(&self, other: &NodeId) -> bool {
        match (&self.0, &other.0) {
            (Name::Numbered(a), Name::Numbered(b)) => a == b,
            _ => by_text(self, other).is_eq(),
        }
    }
}

impl Eq for NodeId {}

impl Hash for NodeId {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match &self.0 {
            Name::Numbered(k) => k.hash(state),
            Name::Other(text) => text.hash(state),
        }
    }
}

impl Serialize for NodeId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl Ord for NodeId {
    #[inline]
    fn cmp(&self, other: &NodeId) -> Ordering {
        match (&self.0, &other.0) {
            (Name::Numbered(a), Name::Numbered(b)) => a.cmp(b),
            _ => by_text(self, other),
        }
    }
}

/// A separate function, so that `eq` and `cmp` stay small enough to be inlined.
#[cold]
fn by_text(a: &NodeId, b: &NodeId) -> Ordering {
    let (a, b) = (a.as_str(), b.as_str());
    natural(a.as_bytes(), b.as_bytes()).then_with(|| a.cmp(b))
}

impl PartialOrd for NodeId {
    #[inline]
    fn partial_cmp(&self, other: &NodeId) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Compares runs of digits as numbers and everything else as bytes.
fn natural(mut a: &[u8], mut b: &[u8]) -> Ordering {
    while let (Some(x), Some(y)) = (a.first(), b.first()) {
        if x.is_ascii_digit() && y.is_ascii_digit() {
            let (m, n) = (take_digits(&mut a), take_digits(&mut b));
            match m.len().cmp(&n.len()).then_with(|| m.cmp(n)) {
                Ordering::Equal => continue,
                unequal => return unequal,
            }
        }
        match x.cmp(y) {
            Ordering::Equal => (a, b) = (&a[1..], &b[1..]),
            unequal => return unequal,
        }
    }
    a.len().cmp(&b.len())
}

/// Removes the leading digits from `text` and returns them without leading zeros.
fn take_digits<'a>(text: &mut &'a [u8]) -> &'a [u8] {
    let end = text
        .iter()
        .position(|c| !c.is_ascii_digit())
        .unwrap_or(text.len());
    let (digits, rest) = text.split_at(end);
    *text = rest;
    let zeros = digits.iter().take_while(|c| **c == b'0').count();
    &digits[zeros..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_2_comes_before_node_10() {
        let mut ids: Vec<NodeId> = ["node-10", "node-2", "a", "node-1", "node-01"]
            .iter()
            .map(|n| NodeId::new(n).unwrap())
            .collect();
        ids.sort();
        let names: Vec<&str> = ids.iter().map(NodeId::as_str).collect();
        assert_eq!(names, ["a", "node-01", "node-1", "node-2", "node-10"]);
    }

    #[test]
    fn only_node_k_without_leading_zeros_has_a_number() {
        for k in [1, 2, MAX_NUMBERED, MAX_NUMBERED + 1, 100_000] {
            let text = format!("node-{k}");
            let id = NodeId::new(&text).unwrap();
            assert_eq!((id.as_str(), id.number()), (text.as_str(), Some(k)));
            assert_eq!(id, NodeId::nth(k));
        }
        for other in ["node-0", "node-01", "node-", "node-x", "node-99999999999"] {
            assert_eq!(NodeId::new(other).unwrap().number(), None, "{other}");
        }
    }

    #[test]
    fn ids_that_are_empty_or_contain_spaces_or_commas_are_rejected() {
        for bad in ["", "a b", "a,b", "a\nb", &"x".repeat(129)] {
            assert!(NodeId::new(bad).is_err(), "{bad:?}");
        }
    }
}
