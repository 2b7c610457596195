//! Tells the lost writes of the traffic from those of other clients, and finds out whether more can be lost.
//!
//! The cluster counts all losses, but names only the latest. A loss is ours if it is named with one of our keys.

use std::collections::HashSet;

use crate::base::types::{NodeId, Role};
use crate::model::wire::control::{ClusterStatus, NodeRow};
use crate::model::wire::lost::LostWrites;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::subject::Subject;

#[derive(Default)]
pub(super) struct LossCount {
    /// The cluster's count at the last look.
    counted: u64,
    /// The values of our writes that it named then. No two writes have the same value.
    named: HashSet<String>,
    /// The losses of all clients since the traffic began.
    all: u64,
    pub(super) own: u64,
    /// Whether some of the other losses may be ours too.
    pub(super) has_unnamed: bool,
}

impl LossCount {
    pub(super) fn after(counted: u64) -> LossCount {
        LossCount {
            counted,
            ..LossCount::default()
        }
    }

    /// A new process of the cluster counts from 0.
    pub(super) fn restart(&mut self) {
        self.counted = 0;
        self.named.clear();
    }

    /// Returns how many of our writes are newly lost.
    pub(super) fn update(&mut self, lost: &LostWrites, key_prefix: &str) -> u64 {
        let own = lost
            .writes
            .iter()
            .filter(|write| write.key.as_str().starts_with(key_prefix));
        let named: HashSet<String> = own.filter_map(|write| write.value.clone()).collect();
        let new = named.difference(&self.named).count() as u64;

        // The count falls if a write that was on its way reaches a node after all.
        let vanished = self.named.difference(&named).count() as u64;
        let found = vanished.min(self.counted.saturating_sub(lost.count));

        let names_all = lost.writes.len() as u64 >= lost.count;
        self.has_unnamed |= !names_all && lost.count > self.counted + new;

        self.own = (self.own + new).saturating_sub(found);
        self.all = (self.all + lost.count).saturating_sub(self.counted);
        self.counted = lost.count;
        self.named = named;
        new
    }

    pub(super) fn others(&self) -> u64 {
        self.all.saturating_sub(self.own)
    }
}

/// Why acknowledged writes may still be lost.
pub(super) enum Risk {
    Leaders(Vec<NodeId>),
    /// A fault is active, and we cannot see that all nodes have all writes.
    Fault,
}

impl Risk {
    pub(super) fn of(status: &ClusterStatus, store: &StoreUnderTest) -> Option<Risk> {
        let keeps_writes = match store {
            StoreUnderTest::Other(store) => store.promise.no_lost_acks,
            StoreUnderTest::BuiltIn => {
                status
                    .info
                    .mode
                    .as_ref()?
                    .mode()
                    .promise(false)
                    .no_lost_acks
            }
        };
        if keeps_writes {
            return None;
        }

        let leads = |row: &&NodeRow| {
            row.answer
                .as_ref()
                .is_some_and(|answer| answer.role == Role::Leader)
        };
        let leaders = Vec::from_iter(status.nodes.iter().filter(leads).map(|row| row.id.clone()));
        let subject = store.subject();
        if leaders.len() > 1 && subject != Subject::Sites {
            return Some(Risk::Leaders(leaders));
        }

        let may_lag = !subject.shows_logs() || status.nodes.iter().any(|row| row.lag != Some(0));
        (may_lag && !status.faults.is_empty()).then_some(Risk::Fault)
    }
}
