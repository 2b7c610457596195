//! Turns what a node saves into notes for the log of the cluster: first the writes of its clients, then the copies.

use std::collections::BTreeSet;

use crate::base::event::fact::WriteStage;
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::replica::multi_leader::{Registers, Save, Version};
use crate::replica::protocol::notes::{Note, WriteNote};

/// `saved` is what the node had before.
pub(super) fn of_save(save: &Save, saved: &Registers) -> Vec<Note> {
    let mut notes = Vec::new();
    let mut own = BTreeSet::new();

    for (key, version) in save.own_writes() {
        own.insert((key, version.written_at));
        notes.push(note(WriteStage::Stored, None, key, version));
    }

    for (key, version) in save.new_writes(saved) {
        if !own.contains(&(key, version.written_at)) {
            let from = save.sender(key).unwrap_or_else(|| version.node());
            notes.push(note(WriteStage::Copied, Some(from), key, version));
        }
    }
    notes
}

fn note(stage: WriteStage, from: Option<NodeId>, key: &Key, version: &Version) -> Note {
    Note::Write(WriteNote {
        stage,
        from,
        entry: version.entry(),
        key: key.clone(),
        value: version.value.clone(),
        condition: None,
        no_effect: None,
    })
}
