//! The deterministic key-value state machine: the same entries in the same order give the same store, on any node.
//!
//! Keys are listed in the order of their first put. An overwrite keeps a key's place in that order; a delete and a new
//! put move it to the end. The maps are persistent (copy on write), so that a clone costs nothing, and later writes
//! copy only the branches that they change. Overwritten keys therefore need more memory, because readers and snapshots
//! keep their own versions.

pub(crate) mod command;
pub(crate) mod dedup;
mod order;

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::base::types::{EntryId, Limits};
use crate::base::value::{Key, Value};
pub(crate) use command::{Applied, MAX_IDEMPOTENCY_KEY};
pub use command::{Command, Condition, IdempotencyKey, Outcome, Preconditions};
pub use dedup::DedupEntry;
use dedup::DedupTable;
use order::KeyOrder;

/// Places in received snapshots must be below this limit, so that incrementing them never overflows.
const PLACE_LIMIT: u64 = 1 << 53;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VersionedValue {
    pub value: Value,
    /// The entry that last wrote the key.
    pub version: Arc<EntryId>,
    place: u64,
}

/// The replicated data. Cloning it is O(1).
#[derive(Debug, Clone)]
pub struct Store {
    slots: OrdMap<Key, VersionedValue>,
    order: KeyOrder,
    sessions: DedupTable,
    next_place: u64,
    bytes: usize,
    /// See [`Limits::idempotency_keys`].
    idempotency_keys: usize,
}

impl Default for Store {
    fn default() -> Store {
        Store::with_idempotency_keys(Limits::default().idempotency_keys)
    }
}

impl Store {
    /// Returns an empty store that remembers at most `max` writes with an idempotency key.
    pub(crate) fn with_idempotency_keys(max: usize) -> Store {
        Store {
            slots: OrdMap::default(),
            order: KeyOrder::default(),
            sessions: DedupTable::default(),
            next_place: 0,
            bytes: 0,
            idempotency_keys: max,
        }
    }

    /// Changes how many writes with an idempotency key the store remembers. Applied at the next such write.
    pub(crate) fn limit_idempotency_keys(&mut self, max: usize) {
        self.idempotency_keys = max;
    }

    /// Applies the command of the entry `id`, unless a precondition fails or the write is a repetition.
    pub fn apply(&mut self, id: &EntryId, command: &Command) -> Applied {
        let idempotency_key = command
            .preconditions()
            .and_then(|preconditions| preconditions.idempotency_key.as_ref());

        // A repeated write gets the answer of the first one, and changes nothing (Ongaro's dissertation, §6.3).
        let earlier = idempotency_key.and_then(|key| self.sessions.find(key));
        if let Some(earlier) = earlier {
            return earlier.answer_to(command);
        }

        let outcome = self.execute(id, command);

        // A write that failed is remembered too. Otherwise a late repetition of it could succeed.
        if let Some(idempotency_key) = idempotency_key {
            self.remember(idempotency_key, id, command, &outcome);
        }

        let by = id.clone();
        Applied { outcome, by }
    }

    /// Remembers the outcome of a write, and forgets the oldest writes beyond the limit.
    fn remember(
        &mut self,
        idempotency_key: &IdempotencyKey,
        id: &EntryId,
        command: &Command,
        outcome: &Outcome,
    ) {
        let place = self.next_place;
        self.next_place += 1;

        self.sessions.remember(DedupEntry {
            place,
            idempotency_key: idempotency_key.clone(),
            fingerprint: command.fingerprint(),
            outcome: outcome.clone(),
            by: id.clone(),
        });
        self.sessions.forget_beyond(self.idempotency_keys);
    }

    fn execute(&mut self, id: &EntryId, command: &Command) -> Outcome {
        if let Some(failed) = self.failed_precondition(command) {
            return failed;
        }
        match command {
            Command::Put { key, value, .. } => {
                self.put(key, value.clone(), id);
                Outcome::Put
            }
            Command::Delete { key, .. } => match self.delete(key) {
                true => Outcome::Deleted,
                false => Outcome::NoSuchKey,
            },
            Command::Noop | Command::Members(_) => Outcome::Nothing,
        }
    }

    fn failed_precondition(&self, command: &Command) -> Option<Outcome> {
        let condition = command.preconditions()?.condition.as_ref()?;
        let (Command::Put { key, .. } | Command::Delete { key, .. }) = command else {
            return None;
        };
        let version = self.slots.get(key).map(|slot| slot.version.as_ref());
        (!condition.holds(version)).then(|| Outcome::PreconditionFailed(version.cloned()))
    }

    fn put(&mut self, key: &Key, value: Value, version: &EntryId) {
        self.bytes += value.as_str().len();

        if let Some(slot) = self.slots.get_mut(key) {
            self.bytes -= slot.value.as_str().len();

            // This allocates only if a snapshot or a reader shares the old version.
            Arc::make_mut(&mut slot.version).clone_from(version);
            slot.value = value;
            return;
        }

        let place = self.next_place;
        self.insert(KeyItem {
            place,
            key: key.clone(),
            value,
            version: Arc::new(version.clone()),
        });
    }

    fn delete(&mut self, key: &Key) -> bool {
        let Some(slot) = self.slots.remove(key) else {
            return false;
        };
        self.order.remove(slot.place);
        self.bytes -= slot.value.as_str().len() + key.as_str().len();
        true
    }

    fn insert(&mut self, item: KeyItem) {
        let KeyItem {
            place,
            key,
            value,
            version,
        } = item;
        self.bytes += key.as_str().len();
        self.next_place = place + 1;
        self.order.insert(place, key.clone());
        self.slots.insert(
            key,
            VersionedValue {
                value,
                version,
                place,
            },
        );
    }

    /// Adds an item of a snapshot. Items must come in ascending order of their places, with each key and idempotency
    /// key once. Returns false and changes nothing if this one does not.
    pub fn restore(&mut self, item: SnapshotItem) -> bool {
        let is_next = (self.next_place..PLACE_LIMIT).contains(&item.place());
        if !is_next || !item.version().is_valid() {
            return false;
        }

        match item {
            SnapshotItem::Key(item) => {
                if self.slots.contains_key(&item.key) {
                    return false;
                }
                self.bytes += item.value.as_str().len();
                self.insert(item);
            }
            SnapshotItem::Session(session) => {
                if self.sessions.find(&session.idempotency_key).is_some() {
                    return false;
                }
                self.next_place = session.place + 1;
                self.sessions.remember(session);
            }
        }
        true
    }

    pub fn get(&self, key: &str) -> Option<&VersionedValue> {
        self.slots.get(key)
    }

    /// Like [`get`](Store::get), but faster: keys compare by their prefix.
    pub(crate) fn find(&self, key: &Key) -> Option<&VersionedValue> {
        self.slots.get(key)
    }

    /// Returns a copy of the keys and values for readers. O(1).
    pub(crate) fn read_view(&self) -> ReadView {
        ReadView(self.slots.clone())
    }

    pub fn len(&self) -> usize {
        self.slots.len()
    }

    pub fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// Returns the keys and their values in the byte order of the keys.
    pub(crate) fn in_key_order(&self) -> impl Iterator<Item = (&Key, &VersionedValue)> {
        self.slots.iter()
    }

    /// Returns the total size of all keys and values, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the approximate size of a snapshot in bytes, with the remembered writes.
    pub(crate) fn snapshot_bytes(&self) -> usize {
        self.bytes + SnapshotItem::OVERHEAD * self.items()
    }

    /// Returns the keys in order of first insertion.
    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        self.order.keys()
    }

    /// Returns keys and values in order of first insertion.
    pub fn iter(&self) -> impl Iterator<Item = (&Key, &VersionedValue)> {
        self.order.keys().map(|key| (key, self.slot(key)))
    }

    /// Returns the items of a snapshot after `place`, in order; `None` returns all.
    pub fn snapshot_items_after(&self, place: Option<u64>) -> impl Iterator<Item = SnapshotItem> {
        let from = place.map_or(0, |place| place.saturating_add(1));
        let mut sessions = self.sessions.after(from).peekable();
        let mut keys = self.order.starting_at(from).peekable();

        // Both are in the order of their places, so the next item is the first of one of them.
        std::iter::from_fn(move || {
            let session_is_next = match (sessions.peek(), keys.peek()) {
                (Some(session), Some((key_place, _))) => session.place < *key_place,
                (Some(_), None) => true,
                (None, _) => false,
            };

            if session_is_next {
                sessions.next().cloned().map(SnapshotItem::Session)
            } else {
                keys.next().map(|(place, key)| self.key_item(place, key))
            }
        })
    }

    fn key_item(&self, place: u64, key: &Key) -> SnapshotItem {
        let VersionedValue { value, version, .. } = self.slot(key).clone();
        SnapshotItem::Key(KeyItem {
            place,
            key: key.clone(),
            value,
            version,
        })
    }

    /// Returns the remembered write with this idempotency key.
    pub(crate) fn session(&self, idempotency_key: &IdempotencyKey) -> Option<&DedupEntry> {
        self.sessions.find(idempotency_key)
    }

    /// Returns how many writes with an idempotency key are remembered.
    pub(crate) fn sessions(&self) -> usize {
        self.sessions.len()
    }

    /// Returns how many items a snapshot has: keys and remembered writes.
    pub fn items(&self) -> usize {
        self.len() + self.sessions()
    }

    fn slot(&self, key: &Key) -> &VersionedValue {
        self.slots
            .get(key)
            .expect("order and slots hold the same keys")
    }
}

impl PartialEq for Store {
    /// Compares keys, values, versions, their order, and remembered writes.
    fn eq(&self, other: &Store) -> bool {
        let same = |((k, a), (l, b)): ((&Key, &VersionedValue), (&Key, &VersionedValue))| {
            k == l && a.value == b.value && a.version == b.version
        };
        self.len() == other.len()
            && self.slots.iter().zip(&other.slots).all(same)
            && self.order.keys().eq(other.order.keys())
            && self.sessions == other.sessions
    }
}

/// The keys and values of a store at one moment. Cloning it is O(1).
///
/// While a view exists, the store copies the parts of this map that it changes. A clone of the whole store would make
/// it copy more maps, which readers do not need.
#[derive(Debug, Clone, Default)]
pub(crate) struct ReadView(OrdMap<Key, VersionedValue>);

impl ReadView {
    pub(crate) fn key_count(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn find(&self, key: &Key) -> Option<&VersionedValue> {
        self.0.get(key)
    }

    /// Returns the keys that begin with `prefix` and sort behind `after`, in order. It finds the first in O(log n).
    pub(crate) fn with_prefix<'a>(
        &'a self,
        prefix: &'a Key,
        after: Option<&Key>,
    ) -> impl Iterator<Item = (&'a Key, &'a VersionedValue)> {
        use std::ops::Bound::{Excluded, Included, Unbounded};
        let start = after
            .filter(|after| *after >= prefix)
            .map_or(Included(prefix), Excluded);
        let rest = self.0.range::<_, Key>((start, Unbounded));
        rest.take_while(|(key, _)| key.as_str().starts_with(prefix.as_str()))
    }
}

/// An item of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SnapshotItem {
    Key(KeyItem),
    /// A remembered write with an idempotency key.
    Session(DedupEntry),
}

impl SnapshotItem {
    /// The size of an item without its text, in bytes.
    const OVERHEAD: usize = 64;

    /// Returns the item's place; a snapshot is sent in ascending order of places.
    pub fn place(&self) -> u64 {
        match self {
            SnapshotItem::Key(item) => item.place,
            SnapshotItem::Session(session) => session.place,
        }
    }

    /// Returns the entry that last changed the item.
    pub fn version(&self) -> &EntryId {
        match self {
            SnapshotItem::Key(item) => &item.version,
            SnapshotItem::Session(session) => &session.by,
        }
    }

    /// Returns the approximate size in bytes.
    pub fn size(&self) -> usize {
        SnapshotItem::OVERHEAD
            + match self {
                SnapshotItem::Key(item) => item.key.as_str().len() + item.value.as_str().len(),
                SnapshotItem::Session(session) => session.idempotency_key.as_str().len(),
            }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyItem {
    /// The place in the order of first insertion.
    pub place: u64,
    pub key: Key,
    pub value: Value,
    pub version: Arc<EntryId>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::NodeId;

    fn put(store: &mut Store, index: u64, key: &str, value: &str) {
        store.apply(
            &id(index),
            &Command::put(Key::new(key), Value::string(value)),
        );
    }

    fn put_if(store: &mut Store, index: u64, value: &str, preconditions: Preconditions) -> Outcome {
        let command = Command::Put {
            key: Key::new("k"),
            value: Value::string(value),
            preconditions: Some(Arc::new(preconditions)),
        };
        store.apply(&id(index), &command).outcome
    }

    fn id(index: u64) -> EntryId {
        EntryId {
            index,
            term: 1,
            leader: NodeId::nth(1),
            incarnation: 7,
        }
    }

    fn keys(store: &Store) -> Vec<&str> {
        store.keys().map(Key::as_str).collect()
    }

    #[test]
    fn overwrite_keeps_the_place_of_a_key_and_delete_moves_it_to_the_end() {
        let mut store = Store::default();
        put(&mut store, 1, "b", "1");
        put(&mut store, 2, "a", "2");
        put(&mut store, 3, "b", "3");
        assert_eq!(keys(&store), ["b", "a"]);
        let gone = store.apply(&id(4), &Command::delete(Key::new("b")));
        assert_eq!(gone.outcome, Outcome::Deleted);
        put(&mut store, 5, "b", "5");
        assert_eq!(keys(&store), ["a", "b"]);
        assert_eq!(store.bytes(), 2 + 2 * r#""5""#.len());
    }

    #[test]
    fn store_restored_from_its_snapshot_is_equal() {
        let mut store = Store::default();
        for index in 1..500 {
            put(
                &mut store,
                index,
                &format!("k{}", index % 97),
                &format!("v{index}"),
            );
        }
        store.apply(&id(500), &Command::delete(Key::new("k5")));
        let preconditions = Preconditions {
            condition: None,
            idempotency_key: IdempotencyKey::new("t"),
        };
        put_if(&mut store, 501, "v", preconditions);
        put(&mut store, 502, "last", "v");
        let mut copy = Store::default();
        for item in store.snapshot_items_after(None) {
            assert!(copy.restore(item));
        }
        assert_eq!((&copy, copy.bytes()), (&store, store.bytes()));
        assert_eq!(copy.sessions(), 1);
        let item = store.snapshot_items_after(None).next().unwrap();
        assert!(!copy.restore(item), "an item twice");
    }

    #[test]
    fn precondition_is_checked_when_the_write_is_applied() {
        let only_if = |condition| Preconditions {
            condition: Some(condition),
            idempotency_key: None,
        };
        let mut store = Store::default();
        let failed = put_if(&mut store, 1, "a", only_if(Condition::Present));
        assert_eq!(failed, Outcome::PreconditionFailed(None));
        assert_eq!(
            put_if(&mut store, 2, "a", only_if(Condition::Absent)),
            Outcome::Put
        );
        let failed = put_if(&mut store, 3, "b", only_if(Condition::Absent));
        assert_eq!(failed, Outcome::PreconditionFailed(Some(id(2))));
        assert_eq!(
            put_if(
                &mut store,
                4,
                "b",
                only_if(Condition::VersionIn(vec![id(2)]))
            ),
            Outcome::Put
        );
        let failed = put_if(
            &mut store,
            5,
            "c",
            only_if(Condition::VersionIn(vec![id(2)])),
        );
        assert_eq!(failed, Outcome::PreconditionFailed(Some(id(4))));
    }

    #[test]
    fn write_with_an_idempotency_key_is_applied_once_until_it_is_forgotten() {
        let with_key = |name: &str| Preconditions {
            condition: None,
            idempotency_key: IdempotencyKey::new(name),
        };
        let mut store = Store::default();
        assert_eq!(put_if(&mut store, 1, "a", with_key("t")), Outcome::Put);
        put(&mut store, 2, "k", "b");
        assert_eq!(put_if(&mut store, 3, "a", with_key("t")), Outcome::Put);
        let value = store.get("k").map(|slot| slot.value.clone());
        assert_eq!(value, Some(Value::string("b")), "it was applied again");
        assert_eq!(
            put_if(&mut store, 4, "c", with_key("t")),
            Outcome::IdempotencyKeyReused
        );
        store.limit_idempotency_keys(3);
        for n in 0..3 {
            put_if(&mut store, 10 + n, "x", with_key(&format!("t{n}")));
        }
        assert_eq!(store.sessions(), 3);
        put_if(&mut store, 99_999, "again", with_key("t"));
        let value = store.get("k").map(|slot| slot.value.clone());
        assert_eq!(value, Some(Value::string("again")));
    }

    #[test]
    fn read_view_does_not_change_with_later_writes() {
        let mut store = Store::default();
        let mut put = |index, value| {
            store.apply(
                &id(index),
                &Command::put(Key::new("k"), Value::string(value)),
            );
            store.read_view()
        };
        let (before, after) = (put(1, "a"), put(2, "b"));
        let value = |view: &ReadView| view.find(&Key::new("k")).map(|slot| slot.value.clone());
        assert_eq!(value(&before), Some(Value::string("a")));
        assert_eq!(value(&after), Some(Value::string("b")));
    }

    #[test]
    fn store_restored_after_a_delete_continues_like_the_original() {
        let mut store = Store::default();
        put(&mut store, 1, "a", "v");
        put(&mut store, 2, "gone", "v");
        store.apply(&id(3), &Command::delete(Key::new("gone")));
        let mut copy = Store::default();
        assert!(
            store
                .snapshot_items_after(None)
                .all(|item| copy.restore(item))
        );
        let command = Command::Put {
            key: Key::new("a"),
            value: Value::string("v"),
            preconditions: Some(Arc::new(Preconditions {
                condition: None,
                idempotency_key: IdempotencyKey::new("t"),
            })),
        };
        store.apply(&id(4), &command);
        copy.apply(&id(4), &command);
        assert_eq!(store, copy);
    }

    #[test]
    fn snapshot_item_with_an_impossible_place_or_version_is_rejected() {
        let item = |place, index| {
            SnapshotItem::Key(KeyItem {
                place,
                key: Key::new("k"),
                value: Value::string("v"),
                version: Arc::new(id(index)),
            })
        };
        let mut store = Store::default();
        for forged in [item(u64::MAX - 1, 1), item(1 << 53, 1), item(1, 0)] {
            assert!(!store.restore(forged));
        }
        assert!(store.restore(item((1 << 53) - 1, 1)));
        put(&mut store, 2, "next", "v");
        let keys: Vec<&str> = store.keys().map(Key::as_str).collect();
        assert_eq!(keys, ["k", "next"]);
    }
}
