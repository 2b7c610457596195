//! What a node's store holds: its first keys, and the keys in use.
//!
//! A log cannot tell that. It shows only the latest writes, and nothing after a snapshot.

use serde::Serialize;

use crate::base::types::{EntryId, NodeId};
use crate::base::value::{Key, Value};
use crate::model::recording::node_view::{shorten, shorten_to};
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
    pub(super) fn of(store: &Store) -> NodeData {
        let first = store.in_key_order().take(MAX_KEYS);
        let keys = first.map(|(key, stored)| KeyView::new(key, [&stored.value]));

        NodeData {
            count: store.len() as u64,
            keys: keys.collect(),
        }
    }

    /// Returns the data of a node in a cluster with several leaders.
    pub(super) fn of_replica(replica: &Replica) -> NodeData {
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
pub(super) struct HeldKey {
    key: String,
    values: Vec<String>,
    /// The entry that wrote the value, if there is exactly one value.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<EntryId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stamps: Option<Vec<StampView>>,
}

impl HeldKey {
    pub(super) fn in_store(store: &Store, key: &Key) -> HeldKey {
        let found = store.find(key);

        HeldKey {
            key: shorten(key.as_str()),
            values: Vec::from_iter(found.map(|slot| used_text(&slot.value))),
            version: found.map(|slot| slot.version.as_ref().clone()),
            stamps: None,
        }
    }

    pub(super) fn in_registers(registers: &Registers, key: &Key) -> HeldKey {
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
