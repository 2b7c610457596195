//! A state of the cluster, the possible steps, and where each leads.

use crate::sim::model_check::bounds::{Bounds, Budget, BudgetUsed, MOST_NODES};
use crate::sim::model_check::state_tables::{NodeEventKey, ReplicaSummary, StateTables};

/// A state of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ClusterState {
    /// The nodes with their disks, as numbers in [`StateTables::replicas`].
    pub(super) replicas: [u32; MOST_NODES],
    /// The history of the path, as a number in [`StateTables::histories`].
    pub(super) history: u32,
    pub(super) spent: BudgetUsed,
    /// The messages on the wire, as sorted numbers in [`StateTables::envelopes`].
    pub(super) wire: Vec<u32>,
}

/// One step of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Move {
    /// A message arrives. `late`: the receiver has not heard its leader for an election timeout. `again`: the message
    /// stays on the wire and may arrive once more.
    Deliver {
        message: u32,
        late: bool,
        again: bool,
    },
    /// A message arrives, and the receiver crashes when only `kept` of the resulting records are on its disk.
    Tear {
        message: u32,
        late: bool,
        kept: usize,
    },
    Lose(u32),
    /// The port of the receiver refuses a message, because the receiver is down.
    Refuse(u32),
    /// A node's timeout ends.
    Timeout(usize),
    /// A heartbeat interval passes at a leader.
    Heartbeat(usize),
    /// A client writes to a leader.
    Write(usize),
    /// The same, but the leader crashes when it has sent the entry and before its disk has it.
    InterruptedWrite(usize),
    /// A node that crashed starts again.
    Restart(usize),
}

impl Move {
    /// Stores a step in 32 bits.
    pub(super) fn pack(self) -> u32 {
        let (kind, about) = match self {
            Move::Deliver {
                message,
                late,
                again,
            } => (u32::from(late) | u32::from(again) << 1, message),
            Move::Lose(message) => (4, message),
            Move::Refuse(message) => (5, message),
            Move::Timeout(at) => (6, at as u32),
            Move::Heartbeat(at) => (7, at as u32),
            Move::Write(at) => (8, at as u32),
            Move::InterruptedWrite(at) => (8, (MOST_NODES + at) as u32),
            Move::Restart(at) => (9, at as u32),
            Move::Tear {
                message,
                late,
                kept,
            } => (8 + u32::from(late) + 2 * kept as u32, message),
        };
        about << 4 | kind
    }

    pub(super) fn unpack(packed: u32) -> Move {
        let about = packed >> 4;
        match packed & 15 {
            4 => Move::Lose(about),
            5 => Move::Refuse(about),
            6 => Move::Timeout(about as usize),
            7 => Move::Heartbeat(about as usize),
            8 if (about as usize) < MOST_NODES => Move::Write(about as usize),
            8 => Move::InterruptedWrite(about as usize - MOST_NODES),
            9 => Move::Restart(about as usize),
            kind @ 0..4 => Move::Deliver {
                message: about,
                late: kind & 1 == 1,
                again: kind & 2 == 2,
            },
            kind => Move::Tear {
                message: about,
                late: kind & 1 == 1,
                kept: (kind as usize - 8) / 2,
            },
        }
    }
}

/// The most records of one step that a crash may leave on the disk.
pub(super) const MOST_TORN: usize = 3;

/// The effect of a step.
#[derive(Debug, Clone, Copy)]
pub(super) struct Transition {
    /// The node that acts, its new state, and what else it did.
    pub(super) at: usize,
    pub(super) replica: u32,
    pub(super) outcome: Option<u32>,
    /// Another node that goes down, and its new state.
    pub(super) down: Option<(usize, u32)>,
    /// The message that leaves the wire.
    pub(super) gone: Option<u32>,
    pub(super) spent: BudgetUsed,
}

/// A state, with everything that is needed to find its successors.
pub(super) struct StateContext<'a> {
    pub(super) state: &'a ClusterState,
    pub(super) tables: &'a mut StateTables,
    pub(super) bounds: &'a Bounds,
}

impl StateContext<'_> {
    fn spend(&self, what: Budget) -> Option<BudgetUsed> {
        self.state.spent.and(what, self.bounds)
    }

    fn may(&self, what: Budget) -> bool {
        self.spend(what).is_some()
    }

    fn summary(&self, at: usize) -> &ReplicaSummary {
        &self.tables.summaries[self.state.replicas[at] as usize]
    }

    /// Lists all steps that may change something.
    pub(super) fn moves(&self, moves: &mut Vec<Move>) {
        moves.clear();
        let mut before = None;
        for message in self.state.wire.iter().copied() {
            // Of several equal messages, it is enough that one arrives.
            if before.replace(message) != Some(message) {
                self.message_moves(message, moves);
            }
        }
        for at in 0..self.bounds.nodes {
            let summary = self.summary(at);
            let leads = summary.leads.is_some();
            let can = [
                (
                    self.may(Budget::Timeout) && summary.can_time_out,
                    Move::Timeout(at),
                ),
                (self.may(Budget::Heartbeat) && leads, Move::Heartbeat(at)),
                (self.may(Budget::Write) && leads, Move::Write(at)),
                (
                    self.may(Budget::Write) && self.may(Budget::Crash) && leads,
                    Move::InterruptedWrite(at),
                ),
                (self.may(Budget::Crash) || !summary.is_up, Move::Restart(at)),
            ];
            moves.extend(
                can.into_iter()
                    .filter_map(|(can, which)| can.then_some(which)),
            );
        }
    }

    fn message_moves(&self, message: u32, moves: &mut Vec<Move>) {
        let facts = self.tables.message_facts[message as usize];
        let (receiver, sender) = (self.summary(facts.to), self.summary(facts.from));
        let lates = 1 + usize::from(facts.depends_on_heard_leader && receiver.follows_leader);
        for late in [false, true]
            .into_iter()
            .take(lates)
            .filter(|_| receiver.is_up)
        {
            let deliver = |again| Move::Deliver {
                message,
                late,
                again,
            };
            if !self.bounds.keeps_all() {
                moves.push(deliver(false));
            }
            if self.bounds.keeps_all() || self.may(Budget::Duplicate) {
                moves.push(deliver(true));
            }
        }
        let can_be_down = !receiver.is_up || self.may(Budget::Crash);
        if can_be_down && sender.is_up && !facts.is_answer {
            moves.push(Move::Refuse(message));
        }
        if self.may(Budget::Loss) {
            moves.push(Move::Lose(message));
        }
    }

    /// Returns the transition that `moved` causes; `None` if it changes nothing or the bounds forbid it.
    pub(super) fn step(&mut self, moved: Move) -> Option<Transition> {
        let spent = self.state.spent;
        match moved {
            Move::Deliver {
                message,
                late,
                again,
            } => {
                let costs = again && !self.bounds.keeps_all();
                let spent = if costs {
                    self.spend(Budget::Duplicate)?
                } else {
                    spent
                };
                let event = NodeEventKey::Arrival { message, late };
                let gone = (!again).then_some(message);
                self.node_step(self.receiver(message), event, gone, spent)
            }
            Move::Tear {
                message,
                late,
                kept,
            } => {
                let event = NodeEventKey::Tear {
                    message,
                    late,
                    kept,
                };
                let gone = (!self.bounds.keeps_all()).then_some(message);
                let spent = self.spend(Budget::Crash)?;
                self.node_step(self.receiver(message), event, gone, spent)
            }
            Move::Lose(message) => Some(Transition {
                at: 0,
                replica: self.state.replicas[0],
                outcome: None,
                down: None,
                gone: Some(message),
                spent: self.spend(Budget::Loss)?,
            }),
            Move::Refuse(message) => self.refuse(message),
            Move::Timeout(at) => {
                let spent = self.spend(Budget::Timeout)?;
                self.node_step(at, NodeEventKey::Timeout, None, spent)
            }
            Move::Heartbeat(at) => {
                let spent = self.spend(Budget::Heartbeat)?;
                self.node_step(at, NodeEventKey::Heartbeat, None, spent)
            }
            Move::Write(at) => {
                let (nth, spent) = (spent.of(Budget::Write) + 1, self.spend(Budget::Write)?);
                self.node_step(at, NodeEventKey::Write(nth), None, spent)
            }
            Move::InterruptedWrite(at) => {
                let nth = spent.of(Budget::Write) + 1;
                let spent = self.spend(Budget::Write)?.and(Budget::Crash, self.bounds)?;
                self.node_step(at, NodeEventKey::InterruptedWrite(nth), None, spent)
            }
            Move::Restart(at) => {
                let is_up = self.summary(at).is_up;
                let spent = if is_up {
                    self.spend(Budget::Crash)?
                } else {
                    spent
                };
                let crashed = self.after_crash(at);
                let outcome = self.tables.outcome(crashed, NodeEventKey::Start);
                self.transition(at, outcome, None, spent)
            }
        }
    }

    fn receiver(&self, message: u32) -> usize {
        self.tables.message_facts[message as usize].to
    }

    fn node_step(
        &mut self,
        at: usize,
        event: NodeEventKey,
        gone: Option<u32>,
        spent: BudgetUsed,
    ) -> Option<Transition> {
        let outcome = self.tables.outcome(self.state.replicas[at], event);
        self.transition(at, outcome, gone, spent)
    }

    /// Returns the state of a node after a crash.
    fn after_crash(&mut self, at: usize) -> u32 {
        let replica = self.state.replicas[at];
        if !self.summary(at).is_up {
            return replica;
        }
        let outcome = self.tables.outcome(replica, NodeEventKey::Crash);
        self.tables.outcomes[outcome as usize].replica
    }

    fn refuse(&mut self, message: u32) -> Option<Transition> {
        let facts = self.tables.message_facts[message as usize];
        let spent = match self.summary(facts.to).is_up {
            true => self.spend(Budget::Crash)?,
            false => self.state.spent,
        };
        let gone = (!self.bounds.keeps_all()).then_some(message);
        // A crash that causes no refusal may as well happen right before the restart.
        let event = NodeEventKey::Refusal(facts.to, facts.kind);
        let mut transition = self.node_step(facts.from, event, gone, spent)?;
        transition.down = Some((facts.to, self.after_crash(facts.to)));
        Some(transition)
    }

    /// Returns `None` if the node stays the same and sends nothing. The message may have an effect later.
    fn transition(
        &self,
        at: usize,
        outcome: u32,
        gone: Option<u32>,
        spent: BudgetUsed,
    ) -> Option<Transition> {
        let result = &self.tables.outcomes[outcome as usize];
        let is_same = result.replica == self.state.replicas[at] && result.sent.is_empty();
        (!is_same).then_some(Transition {
            at,
            replica: result.replica,
            outcome: Some(outcome),
            down: None,
            gone,
            spent,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_move_is_unpacked_to_the_same_move() {
        let message = 77;
        let mut all = vec![
            Move::Lose(message),
            Move::Refuse(message),
            Move::Timeout(2),
            Move::Heartbeat(0),
            Move::Write(4),
            Move::InterruptedWrite(0),
            Move::Restart(1),
        ];
        for late in [false, true] {
            all.extend([false, true].map(|again| Move::Deliver {
                message,
                late,
                again,
            }));
            all.extend((1..=MOST_TORN).map(|kept| Move::Tear {
                message,
                late,
                kept,
            }));
        }
        for moved in all {
            assert_eq!(Move::unpack(moved.pack()), moved);
        }
    }
}
