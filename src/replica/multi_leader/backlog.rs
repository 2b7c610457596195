//! The writes that one node lacked at some moment, and has not received since.
//!
//! Under load, two nodes are never equal. But each write that one of them had at a fixed moment reaches the other, unless
//! a fault prevents that. A write has arrived once the register of its key has seen it, even if another has replaced it.

use std::sync::Arc;

use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::replica::multi_leader::register::{Register, Registers};

pub(crate) struct Backlog<F> {
    /// Returns what the node has stored for a key at present.
    own_register: F,
    awaited: Vec<Awaited>,
}

struct Awaited {
    holder: NodeId,
    key: Key,
    register: Arc<Register>,
}

impl<F: Fn(&Key) -> Option<Arc<Register>>> Backlog<F> {
    pub(crate) fn new(own_register: F) -> Backlog<F> {
        Backlog {
            own_register,
            awaited: Vec::new(),
        }
    }

    /// Adds the writes on the disk of `holder` whose keys begin with `prefix`.
    pub(crate) fn add(&mut self, holder: &NodeId, disk: &Registers, prefix: &Key) {
        let rest = disk.range::<Key, _>(prefix..);
        let matching = rest.take_while(|(key, _)| key.as_str().starts_with(prefix.as_str()));

        for (key, register) in matching {
            if !has_seen((self.own_register)(key), register) {
                self.awaited.push(Awaited {
                    holder: holder.clone(),
                    key: key.clone(),
                    register: register.clone(),
                });
            }
        }
    }

    /// Forgets the writes that have arrived, and returns the nodes that hold the others.
    pub(crate) fn holders(&mut self) -> Vec<NodeId> {
        self.awaited
            .retain(|awaited| !has_seen((self.own_register)(&awaited.key), &awaited.register));

        let mut holders = Vec::from_iter(self.awaited.iter().map(|write| write.holder.clone()));
        holders.dedup();
        holders
    }
}

fn has_seen(own: Option<Arc<Register>>, other: &Register) -> bool {
    own.is_some_and(|own| own.seen.union(&other.seen) == own.seen)
}
