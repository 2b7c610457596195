//! Watches the disks of all nodes, and finds the writes that no disk holds although no later write replaced them. No
//! single node can know that.

use std::collections::BTreeMap;

use crate::base::value::Key;
use crate::replica::multi_leader::register::{Register, Registers, Version};
use crate::replica::multi_leader::replica::Save;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LostVersion {
    pub(crate) key: Key,
    pub(crate) version: Version,
    pub(crate) reason: Reason,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reason {
    /// This later write had not seen it.
    Concurrent(Version),
    /// This earlier write has a later timestamp.
    Skew(Version),
    Wiped,
}

/// What a change of a disk means.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) lost: Vec<LostVersion>,
    /// Writes that counted as lost with a disk, but were on their way to another one.
    pub(crate) found: Vec<(Key, Version)>,
}

/// A write that may yet be lost, or found again.
#[derive(Debug)]
struct Tracked {
    version: Version,
    /// One bit for each node. None is set after the last disk that held the write was wiped.
    holders: u32,
    /// One bit for each node on whose disk another write has taken its place.
    dropped_by: u32,
    /// The first such write.
    winner: Option<Box<Version>>,
    /// A client has replaced it after the wipe. If it turns up again, it cannot be lost a second time.
    is_replaced: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Ledger(BTreeMap<Key, Vec<Tracked>>);

impl Ledger {
    /// Begins with the disks of an earlier run. A write that some disk has dropped was replaced or lost in that run.
    pub(crate) fn of(disks: &[&Registers]) -> Ledger {
        let mut ledger = Ledger::default();
        for (key, register) in disks.iter().copied().flatten() {
            let copies = || {
                disks
                    .iter()
                    .enumerate()
                    .filter_map(|(node, disk)| Some((node, disk.get(key)?)))
            };
            let tracked = ledger.0.entry(key.clone()).or_default();
            for version in &register.versions {
                let is_known = tracked.iter().any(|one| one.version.dot == version.dot);
                if !is_known && !copies().any(|(_, copy)| copy.has_dropped(version.dot)) {
                    let holders = copies().filter(|(_, copy)| copy.holds(version.dot));
                    tracked.push(Tracked::new(
                        version,
                        holders.map(|(node, _)| 1 << node).sum(),
                    ));
                }
            }
        }
        ledger
    }

    /// Notes what `node` has stored.
    pub(crate) fn add(&mut self, node: usize, save: &Save) -> Outcome {
        for write in &save.writes {
            let tracked = self.0.entry(write.key.clone()).or_default();
            tracked.retain_mut(|one| {
                one.is_replaced |= write.replaced.contains(one.version.dot);
                one.holders == 0 || !one.is_replaced
            });
            tracked.push(Tracked::new(&write.version, 1 << node));
        }
        let mut outcome = Outcome::default();
        for (key, register) in &save.registers {
            if let Some(tracked) = self.0.get_mut(key) {
                tracked.retain_mut(|one| one.update(node, key, register, &mut outcome));
            }
        }
        outcome
    }

    /// Notes that the disk of `node` holds exactly these registers.
    pub(crate) fn replace_disk(&mut self, node: usize, registers: &Registers) -> Outcome {
        let (mut outcome, nothing) = (Outcome::default(), Register::default());
        for (key, tracked) in &mut self.0 {
            let register = registers.get(key).map_or(&nothing, |register| register);
            tracked.retain_mut(|one| one.update(node, key, register, &mut outcome));
        }
        outcome
    }

    /// Counts the writes that have lost on one node, and that another node still holds.
    pub(crate) fn undecided(&self) -> u64 {
        let all = self.0.values().flatten();
        all.filter(|one| one.winner.is_some() && one.holders != 0)
            .count() as u64
    }
}

impl Tracked {
    fn new(version: &Version, holders: u32) -> Tracked {
        Tracked {
            version: version.clone(),
            holders,
            dropped_by: 0,
            winner: None,
            is_replaced: false,
        }
    }

    /// A winner counts only while a disk knows of it: after a wipe, its loser may survive.
    fn note_winner(&mut self, node: usize, register: &Register) {
        self.dropped_by &= !(1 << node);
        if register.has_dropped(self.version.dot) {
            self.dropped_by |= 1 << node;
            self.winner = self
                .winner
                .take()
                .or_else(|| register.latest().cloned().map(Box::new));
        }
        self.winner.take_if(|_| self.dropped_by == 0);
    }

    /// Returns whether the write needs further watching.
    fn update(
        &mut self,
        node: usize,
        key: &Key,
        register: &Register,
        outcome: &mut Outcome,
    ) -> bool {
        let (dot, was_held) = (self.version.dot, self.holders != 0);
        self.note_winner(node, register);
        if register.holds(dot) {
            if !was_held {
                outcome.found.push((key.clone(), self.version.clone()));
            }
            self.holders |= 1 << node;
            return !self.is_replaced;
        }
        self.holders &= !(1 << node);
        if self.holders != 0 || !was_held {
            return true;
        }
        let reason = match self.winner.take() {
            Some(winner) if winner.written_at < self.version.written_at => Reason::Skew(*winner),
            Some(winner) => Reason::Concurrent(*winner),
            None => Reason::Wiped,
        };
        let may_return = reason == Reason::Wiped;
        outcome.lost.push(LostVersion {
            key: key.clone(),
            version: self.version.clone(),
            reason,
        });
        may_return
    }
}
