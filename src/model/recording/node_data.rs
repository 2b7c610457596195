//! What a node's store holds: its first keys, and the keys in use.
//!
//! A log cannot tell that. It shows only the latest writes, and nothing after a snapshot. A node reads its first keys
//! itself. Only the recording knows which keys are in use, so it looks those up.

use serde::Serialize;

use crate::base::types::{EntryId, NodeId};
use crate::base::value::{Key, Value};
use crate::model::recording::node_view::{shorten, shorten_to};
use crate::model::recording::used_keys::UsedKeys;
use crate::replica::kv::Store;
use crate::replica::multi_leader::{Registers, Replica, Version};

/// The most keys that are recorded.
const MAX_KEYS: usize = 12;

/// The most siblings of one key that are recorded.
pub(super) const MAX_SIBLINGS: usize = 8;

/// The longest recorded part of the value of a key in use, in characters.
const MAX_USED_TEXT: usize = 200;

/// The most keys that are searched for values. With several leaders, a deleted key stays in the store, and the writes
/// of a node wait during the search.
const MAX_SEARCHED: usize = 5000;

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct StoreView {
    data: NodeData,
    /// In the order of [`UsedKeys`].
    used: Vec<HeldKey>,
}

impl StoreView {
    /// Returns a view without the keys in use.
    pub(super) fn of(store: &Store) -> StoreView {
        StoreView {
            data: NodeData::of(store),
            used: Vec::new(),
        }
    }

    /// The same for a node in a cluster with several leaders.
    pub(super) fn of_replica(replica: &Replica) -> StoreView {
        StoreView {
            data: NodeData::of_replica(replica),
            used: Vec::new(),
        }
    }

    pub(super) fn look_up(&mut self, store: &Store, keys: &UsedKeys) {
        self.used = Vec::from_iter(keys.iter().map(|key| HeldKey::in_store(store, key)));
    }

    pub(super) fn look_up_siblings(&mut self, registers: &Registers, keys: &UsedKeys) {
        self.used = Vec::from_iter(keys.iter().map(|key| HeldKey::in_registers(registers, key)));
    }

    fn placed_keys(&self) -> impl Iterator<Item = PlacedKey<'_>> {
        let numbered = self.used.iter().enumerate();
        numbered.map(|(place, held)| PlacedKey { held, place })
    }
}

/// The fields of a [`StoreView`] that a record has.
#[derive(Default, Serialize)]
pub(super) struct StoreChanges<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) data: Option<&'a NodeData>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) used: Option<Vec<PlacedKey<'a>>>,
}

impl<'a> StoreChanges<'a> {
    /// Returns the fields for a full state.
    pub(super) fn all(now: Option<&'a StoreView>) -> StoreChanges<'a> {
        StoreChanges {
            data: now.map(|now| &now.data),
            used: now.map(|now| now.placed_keys().collect()),
        }
    }

    /// Returns the fields that have changed. Of the keys in use, these are only the places that have.
    pub(super) fn between(
        before: Option<&StoreView>,
        now: Option<&'a StoreView>,
    ) -> StoreChanges<'a> {
        let Some(now) = now else {
            return StoreChanges::default();
        };

        let known = before.map_or(&[][..], |before| &before.used);
        let is_new = |key: &PlacedKey| known.get(key.place) != Some(key.held);
        let used = Vec::from_iter(now.placed_keys().filter(is_new));

        let has_new_data = before.is_none_or(|before| before.data != now.data);
        StoreChanges {
            data: has_new_data.then_some(&now.data),
            used: (!used.is_empty()).then_some(used),
        }
    }
}

#[derive(Serialize)]
pub(super) struct PlacedKey<'a> {
    #[serde(flatten)]
    held: &'a HeldKey,
    place: usize,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub(super) struct NodeData {
    /// The number of all keys.
    count: u64,
    /// The first keys in byte order.
    keys: Vec<KeyView>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct KeyView {
    key: String,
    /// The beginning of the JSON text of each sibling.
    value: String,
    /// The same as a list, if there are several.
    #[serde(skip_serializing_if = "Option::is_none")]
    values: Option<Vec<String>>,
}

impl NodeData {
    fn of(store: &Store) -> NodeData {
        let first = store.in_key_order().take(MAX_KEYS);
        let keys = first.map(|(key, stored)| KeyView::new(key, [&stored.value]));

        NodeData {
            count: store.len() as u64,
            keys: keys.collect(),
        }
    }

    fn of_replica(replica: &Replica) -> NodeData {
        let searched = replica.saved().iter().take(MAX_SEARCHED);
        let live = searched.filter(|(_, register)| register.has_value());
        let first = live.take(MAX_KEYS);
        let keys = first.map(|(key, register)| KeyView::new(key, register.values()));

        NodeData {
            count: replica.live_keys(),
            keys: keys.collect(),
        }
    }
}

impl KeyView {
    fn new<'a>(key: &Key, values: impl IntoIterator<Item = &'a Value>) -> KeyView {
        let mut values = values.into_iter();
        let first = values.by_ref().take(MAX_SIBLINGS);
        let mut texts: Vec<String> = first.map(|value| shorten(value.as_str())).collect();
        let siblings = (texts.len() > 1).then(|| texts.clone());
        if values.next().is_some() {
            texts.push("…".to_owned());
        }

        KeyView {
            key: shorten(key.as_str()),
            value: texts.join(" | "),
            values: siblings,
        }
    }
}

/// What a node holds for a key in use.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct HeldKey {
    key: String,
    values: Vec<String>,
    /// The entry that wrote the value, if there is exactly one value.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<EntryId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stamps: Option<Vec<StampView>>,
}

impl HeldKey {
    fn in_store(store: &Store, key: &Key) -> HeldKey {
        let found = store.find(key);

        HeldKey {
            key: shorten(key.as_str()),
            values: Vec::from_iter(found.map(|slot| used_text(&slot.value))),
            version: found.map(|slot| slot.version.as_ref().clone()),
            stamps: None,
        }
    }

    fn in_registers(registers: &Registers, key: &Key) -> HeldKey {
        let versions = registers
            .get(key)
            .into_iter()
            .flat_map(|register| register.puts());
        let versions = Vec::from_iter(versions.take(MAX_SIBLINGS));
        let values = versions.iter().filter_map(|version| version.value.as_ref());

        HeldKey {
            key: shorten(key.as_str()),
            values: values.map(used_text).collect(),
            version: (versions.len() == 1).then(|| versions[0].entry()),
            stamps: Some(versions.into_iter().map(StampView::of).collect()),
        }
    }
}

fn used_text(value: &Value) -> String {
    shorten_to(value.as_str(), MAX_USED_TEXT)
}

/// The timestamp of a write in a cluster with several leaders.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct StampView {
    /// Since 1970, on the clock of `node`.
    ms: u64,
    /// The microseconds, which order the writes of one millisecond.
    counter: u64,
    node: NodeId,
}

impl StampView {
    pub(super) fn of(version: &Version) -> StampView {
        StampView {
            ms: version.timestamp / 1000,
            counter: version.timestamp % 1000,
            node: version.node(),
        }
    }
}
