//! Commands of the replicated log.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::event::fact::ConditionKind;
use crate::base::types::{EntryId, Members};
use crate::base::value::{Key, Value};

/// The longest idempotency key, in bytes.
pub(crate) const MAX_IDEMPOTENCY_KEY: usize = 128;

/// What a log entry does when it is applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Command {
    Put {
        key: Key,
        value: Value,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[serde(rename = "proviso")]
        preconditions: Option<Arc<Preconditions>>,
    },
    /// Has no effect if the key does not exist.
    Delete {
        key: Key,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[serde(rename = "proviso")]
        preconditions: Option<Arc<Preconditions>>,
    },
    /// A leader's first entry. Once it is committed, the leader knows which entries are committed (Ongaro's
    /// dissertation, §6.4).
    Noop,
    /// Changes the members as soon as it is in the log.
    Members(Members),
}

/// Conditions of a write.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preconditions {
    /// Checked when the entry is applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<Condition>,
    /// Of several writes with the same idempotency key, only the first is applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "token")]
    pub idempotency_key: Option<IdempotencyKey>,
}

impl Preconditions {
    pub(crate) fn condition_kind(&self) -> Option<ConditionKind> {
        Some(match self.condition.as_ref()? {
            Condition::Absent => ConditionKind::Absent,
            Condition::Present => ConditionKind::Present,
            Condition::VersionIn(_) => ConditionKind::Version,
            Condition::VersionNotIn(_) => ConditionKind::OtherVersion,
        })
    }

    /// Returns the approximate size of the content in memory, in bytes.
    #[inline]
    pub(crate) fn size(&self) -> usize {
        let versions = match &self.condition {
            None | Some(Condition::Absent | Condition::Present) => &[],
            Some(Condition::VersionIn(versions) | Condition::VersionNotIn(versions)) => {
                &versions[..]
            }
        };
        let idempotency_key = self
            .idempotency_key
            .as_ref()
            .map_or(0, |idempotency_key| idempotency_key.as_str().len());
        idempotency_key + versions.iter().map(EntryId::size).sum::<usize>()
    }
}

/// A condition on a key. A version is the id of the entry that last wrote the key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Condition {
    /// The key does not exist.
    Absent,
    Present,
    /// The key has one of these versions.
    #[serde(rename = "is")]
    VersionIn(Vec<EntryId>),
    /// The key has none of these versions, or does not exist.
    #[serde(rename = "is-not")]
    VersionNotIn(Vec<EntryId>),
}

impl Condition {
    /// Whether the condition holds for a key with this version.
    pub fn holds(&self, version: Option<&EntryId>) -> bool {
        match self {
            Condition::Absent => version.is_none(),
            Condition::Present => version.is_some(),
            Condition::VersionIn(versions) => {
                version.is_some_and(|version| versions.contains(version))
            }
            Condition::VersionNotIn(versions) => {
                !version.is_some_and(|version| versions.contains(version))
            }
        }
    }
}

/// A client's identifier for one write, of 1 to [`MAX_IDEMPOTENCY_KEY`] bytes.
#[derive(Debug, Clone, Eq, PartialOrd, Ord, Serialize)]
pub struct IdempotencyKey(Arc<str>);

impl PartialEq for IdempotencyKey {
    // Most keys are clones of the same one; comparing pointers is enough for them.
    fn eq(&self, other: &IdempotencyKey) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0 == other.0
    }
}

impl Hash for IdempotencyKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
    }
}

impl IdempotencyKey {
    /// Returns `None` if `text` is empty or too long.
    pub fn new(text: &str) -> Option<IdempotencyKey> {
        (1..=MAX_IDEMPOTENCY_KEY)
            .contains(&text.len())
            .then(|| IdempotencyKey(text.into()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl<'de> Deserialize<'de> for IdempotencyKey {
    fn deserialize<D: serde::Deserializer<'de>>(
        deserializer: D,
    ) -> Result<IdempotencyKey, D::Error> {
        let text = String::deserialize(deserializer)?;
        IdempotencyKey::new(&text)
            .ok_or_else(|| serde::de::Error::custom("an idempotency key needs 1 to 128 bytes"))
    }
}

impl Command {
    /// Returns an unconditional put.
    pub fn put(key: Key, value: Value) -> Command {
        Command::Put {
            key,
            value,
            preconditions: None,
        }
    }

    /// Returns an unconditional delete.
    pub fn delete(key: Key) -> Command {
        Command::Delete {
            key,
            preconditions: None,
        }
    }

    pub(crate) fn condition_kind(&self) -> Option<ConditionKind> {
        self.preconditions()?.condition_kind()
    }

    pub fn preconditions(&self) -> Option<&Preconditions> {
        match self {
            Command::Put { preconditions, .. } | Command::Delete { preconditions, .. } => {
                preconditions.as_deref()
            }
            Command::Noop | Command::Members(_) => None,
        }
    }

    /// Returns the approximate size in memory, in bytes. It counts everything that a client can make long.
    pub fn size(&self) -> usize {
        const OVERHEAD: usize = 64;
        let content = match self {
            Command::Put { key, value, .. } => key.as_str().len() + value.as_str().len(),
            Command::Delete { key, .. } => key.as_str().len(),
            Command::Noop => 0,
            Command::Members(members) => members.iter().map(|id| id.as_str().len() + 4).sum(),
        };
        OVERHEAD
            + content
            + self
                .preconditions()
                .map_or(0, |preconditions| OVERHEAD + preconditions.size())
    }

    /// Hashes the key and the value (FNV-1a), to detect an idempotency key that is used for another write. The
    /// condition is left out, so that a repeated write gets the first answer even if it now names another version. The
    /// hash is stored on disk and must never change.
    pub(super) fn fingerprint(&self) -> u64 {
        let mut hash = Fnv::default();
        match self {
            Command::Put { key, value, .. } => {
                hash.add(b"put");
                hash.add(key.as_str().as_bytes());
                hash.add(value.as_str().as_bytes());
            }
            Command::Delete { key, .. } => {
                hash.add(b"delete");
                hash.add(key.as_str().as_bytes());
            }
            Command::Noop | Command::Members(_) => {}
        }
        hash.0
    }
}

/// The result of applying a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The key has the new value.
    Put,
    /// The key was deleted.
    Deleted,
    /// The key to delete did not exist.
    NoSuchKey,
    /// The precondition failed because the key has this version.
    #[serde(rename = "unmet")]
    PreconditionFailed(Option<EntryId>),
    /// The idempotency key was used for another write before.
    #[serde(rename = "mistaken")]
    IdempotencyKeyReused,
    /// The command changes no key.
    Nothing,
}

/// The result of a command, and the entry that caused it. For a repeated write that is an earlier entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied {
    pub outcome: Outcome,
    pub by: EntryId,
}

struct Fnv(u64);

impl Default for Fnv {
    fn default() -> Fnv {
        Fnv(0xcbf2_9ce4_8422_2325)
    }
}

impl Fnv {
    /// Hashes `part` and a separator, so that ("ab", "c") and ("a", "bc") differ.
    fn add(&mut self, part: &[u8]) {
        for byte in part.iter().chain(&[0xff]) {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
}
