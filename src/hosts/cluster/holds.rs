//! Keeps the messages that a hold has caught, and counts what becomes of them.
//!
//! A hold is a rule of the [`Network`]. The task that carries a message gets a [`Held`] from it, and waits until the
//! rule has left that link. The messages of the built-in nodes wait in the queue of the cluster's time.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::base::sync::Mutex;
use crate::base::types::NodeId;
use crate::hosts::cluster::net::Network;
use crate::hosts::cluster::time::{Blocker, Envelope, Ticket};
use crate::model::faults::{Cargo, Hold, Topic};
use crate::model::wire::faults::HoldState;

/// The most messages that wait in one hold. Further ones are lost. A stream has the limit of its queue instead.
const MAX_HELD: u64 = 1024;
/// How many healed holds stay listed.
const MAX_LISTED: usize = 100;

/// The holds by the numbers of their faults.
#[derive(Debug, Default)]
pub(super) struct Holds(Mutex<BTreeMap<u32, HoldState>>);

/// A message that waits in a hold.
pub(crate) struct Held {
    net: Network,
    number: u32,
    ends: (NodeId, NodeId),
    /// The message itself passes, and a copy waits.
    pub(crate) is_copy: bool,
}

/// The hold has no room, so the message is lost.
pub(crate) struct Full;

impl Holds {
    fn change<T>(&self, number: u32, change: impl FnOnce(&mut HoldState) -> T) -> T {
        change(self.0.lock().entry(number).or_default())
    }

    pub(super) fn add(&self, number: u32, name: &str, active: &[u32]) {
        self.change(number, |hold| name.clone_into(&mut hold.name));
        let mut holds = self.0.lock();
        let is_over =
            |(number, hold): &(&u32, &HoldState)| hold.waiting == 0 && !active.contains(number);
        let over: Vec<u32> = holds
            .iter()
            .filter(is_over)
            .map(|(number, _)| *number)
            .collect();
        for number in over.iter().rev().skip(MAX_LISTED) {
            holds.remove(number);
        }
    }

    pub(super) fn list(&self) -> Vec<HoldState> {
        self.0.lock().values().cloned().collect()
    }

    /// Marks the hold `name` as one that lets later messages pass. Returns its number and its state.
    pub(super) fn open(&self, name: &str) -> Option<(u32, HoldState)> {
        let mut holds = self.0.lock();
        let (number, hold) = holds.iter_mut().find(|(_, hold)| hold.name == name)?;
        hold.lets_pass = true;
        Some((*number, hold.clone()))
    }
}

impl Network {
    /// Asks the holds about a message that is sent now, and that no other fault has lost.
    pub(crate) fn catch(
        &self,
        [from, to]: [&NodeId; 2],
        topic: Topic,
        cargo: Cargo,
    ) -> Result<Option<Held>, Full> {
        if self.is_fault_free() {
            return Ok(None);
        }
        let Some((number, hold)) = self.with_faults(|faults| faults.holder(from, to, topic, cargo))
        else {
            return Ok(None);
        };
        let fits = self.holds().change(number, |hold| {
            let fits = hold.waiting < MAX_HELD || cargo == Cargo::Bytes;
            hold.waiting += u64::from(fits);
            fits
        });
        match (fits, hold) {
            (false, Hold::Copies) => Ok(None),
            (false, _) => Err(Full),
            (true, _) => Ok(Some(Held {
                net: self.clone(),
                number,
                ends: (from.clone(), to.clone()),
                is_copy: hold == Hold::Copies,
            })),
        }
    }
}

impl Held {
    /// Returns a ticket that is due once the hold is healed.
    pub(in crate::hosts) fn enqueue(&self, envelope: Envelope) -> Ticket {
        let rule = self.number;
        let is_duplicate = self.is_copy;
        let name = self.net.holds().change(rule, |hold| hold.name.clone());

        self.net.enqueue_blocked(
            envelope,
            Duration::ZERO,
            Blocker::Hold {
                rule,
                name,
                is_duplicate,
            },
        )
    }

    pub(crate) async fn released(&self) {
        let (net, (from, to)) = (&self.net, &self.ends);
        net.until(|| !net.with_faults(|faults| faults.is_active_on(self.number, from, to)))
            .await;
    }

    /// Counts a message at the end of its link. `is_heard`: its receiver took it.
    pub(crate) fn arrive(self, is_heard: bool) {
        self.net.holds().change(self.number, |hold| match is_heard {
            true => hold.delivered += 1,
            false => hold.abandoned += 1,
        });
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.net
            .holds()
            .change(self.number, |hold| hold.waiting -= 1);
    }
}
