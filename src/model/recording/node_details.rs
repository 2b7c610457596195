//! The fields of a view that the released [`NodeView`](super::NodeView) cannot get.
//!
//! A node hands over a [`NodeSample`] with each view. The recording turns it into [`NodeDetails`], and writes the fields
//! that have changed. It keeps the store, to look up a key that comes into use while the node is idle or dead.

use serde::Serialize;

use crate::base::event::fact::NoEffect;
use crate::base::types::Index;
use crate::model::recording::node_data::{HeldKey, NodeData};
use crate::model::recording::node_view::TAIL;
use crate::model::recording::used_keys::UsedKeys;
use crate::replica::kv::Store;
use crate::replica::multi_leader::Registers;
use crate::replica::protocol::Node;

#[derive(Debug)]
pub(crate) struct NodeSample {
    /// It shares its memory with the store of the node.
    pub(super) store: Store,
    /// A write copies each part of a shared store that it changes. So the recording does not keep the store of a busy
    /// node, whose next view comes soon.
    pub(super) is_busy: bool,
    /// All but the keys in use, which only the recording knows.
    pub(super) details: NodeDetails,
}

impl NodeSample {
    pub(crate) fn of(node: &Node) -> NodeSample {
        let before_tail = node.log().last_index().saturating_sub(TAIL);
        let in_tail = node
            .entries_without_effect()
            .filter(|(index, _)| *index > before_tail);
        let no_effect = in_tail.map(|(index, reason)| EntryWithoutEffect { index, reason });

        let details = NodeDetails {
            data: Some(NodeData::of(node.store())),
            used: None,
            no_effect: Some(no_effect.collect()),
            pre_vote: Some(node.asks_for_pre_votes()),
        };
        NodeSample {
            store: node.store().clone(),
            is_busy: false,
            details,
        }
    }
}

/// A field is `None` if this kind of node does not have it. In a record, also if it has not changed.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct NodeDetails {
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<NodeData>,
    #[serde(skip_serializing_if = "Option::is_none")]
    used: Option<Vec<PlacedKey>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    no_effect: Option<Vec<EntryWithoutEffect>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pre_vote: Option<bool>,
}

/// A record has only the places of the list that have changed.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct PlacedKey {
    #[serde(flatten)]
    held: HeldKey,
    place: usize,
}

fn with_places(keys: impl Iterator<Item = HeldKey>) -> Vec<PlacedKey> {
    let numbered = keys.enumerate();
    Vec::from_iter(numbered.map(|(place, held)| PlacedKey { held, place }))
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct EntryWithoutEffect {
    index: Index,
    reason: NoEffect,
}

impl NodeDetails {
    pub(super) fn of_site(data: NodeData, registers: &Registers, keys: &UsedKeys) -> NodeDetails {
        let used = keys.iter().map(|key| HeldKey::in_registers(registers, key));

        NodeDetails {
            data: Some(data),
            used: Some(with_places(used)),
            ..NodeDetails::default()
        }
    }

    pub(super) fn look_up(&mut self, store: &Store, keys: &UsedKeys) {
        let used = keys.iter().map(|key| HeldKey::in_store(store, key));
        self.used = Some(with_places(used));
    }

    /// Returns the details of the same node with an empty disk.
    pub(super) fn wiped(&self, keys: &UsedKeys) -> NodeDetails {
        let mut wiped = NodeDetails {
            data: Some(NodeData::default()),
            used: None,
            no_effect: self.no_effect.as_ref().map(|_| Vec::new()),
            pre_vote: self.pre_vote,
        };

        wiped.look_up(&Store::default(), keys);
        wiped
    }

    /// Takes the fields of `new`, and returns those that have changed; `None` if none has.
    pub(super) fn update(&mut self, new: NodeDetails) -> Option<NodeDetails> {
        let changes = NodeDetails {
            data: update(&mut self.data, new.data),
            used: new.used.and_then(|keys| self.update_used(keys)),
            no_effect: update(&mut self.no_effect, new.no_effect),
            pre_vote: update(&mut self.pre_vote, new.pre_vote),
        };

        (changes != NodeDetails::default()).then_some(changes)
    }

    fn update_used(&mut self, keys: Vec<PlacedKey>) -> Option<Vec<PlacedKey>> {
        let known = self.used.take().unwrap_or_default();
        let is_new = |key: &&PlacedKey| known.get(key.place) != Some(key);
        let changed = Vec::from_iter(keys.iter().filter(is_new).cloned());

        self.used = Some(keys);
        (!changed.is_empty()).then_some(changed)
    }
}

fn update<T: Clone + PartialEq>(field: &mut Option<T>, new: Option<T>) -> Option<T> {
    if *field == new {
        return None;
    }

    field.clone_from(&new);
    new
}
