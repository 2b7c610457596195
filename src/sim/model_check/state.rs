//! A state of the cluster, the steps that are possible in it, and where each leads.
//!
//! A state consists of numbers, which refer to the [`StateTables`]. [`StateContext::moves`] lists its steps, and
//! [`StateContext::step`] looks up what one of them changes. A step that the [`Bounds`] limit spends from a budget.

use crate::base::rules::Rule;
use crate::sim::model_check::bounds::{Bounds, Budget, BudgetUsed, MOST_NODES};
use crate::sim::model_check::moves::Move;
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

impl ClusterState {
    /// Returns the value of the next write: the n-th write of a path writes n.
    pub(super) fn next_value(&self) -> u32 {
        self.spent.of(Budget::Write) + 1
    }
}

/// The effect of a step.
#[derive(Debug, Clone, Copy)]
pub(super) struct Transition {
    /// The node that acts.
    pub(super) at: usize,
    /// Its new state.
    pub(super) replica: u32,
    /// What else it did, as a number in [`StateTables::outcomes`]; `None` if no node acts.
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
    /// Returns what the path has spent with one more `what`; `None` if the bounds forbid that.
    fn spend(&self, what: Budget) -> Option<BudgetUsed> {
        self.state.spent.and(what, self.bounds)
    }

    fn spend_if(&self, costs: bool, what: Budget) -> Option<BudgetUsed> {
        if costs {
            self.spend(what)
        } else {
            Some(self.state.spent)
        }
    }

    fn may(&self, what: Budget) -> bool {
        self.spend(what).is_some()
    }

    fn summary(&self, at: usize) -> &ReplicaSummary {
        self.tables.summary(self.state.replicas[at])
    }

    /// Lists all steps that may change something.
    pub(super) fn moves(&self, moves: &mut Vec<Move>) {
        moves.clear();

        // Of several equal messages, it is enough that one arrives.
        for copies in self.state.wire.chunk_by(|one, next| one == next) {
            self.message_moves(copies[0], moves);
        }
        for at in 0..self.bounds.nodes {
            self.node_moves(at, moves);
        }
    }

    fn message_moves(&self, message: u32, moves: &mut Vec<Move>) {
        let facts = self.tables.message_facts[message as usize];
        let receiver = self.summary(facts.to);

        if receiver.is_up {
            self.deliveries(message, false, moves);
            if facts.depends_on_heard_leader && receiver.follows_leader {
                self.deliveries(message, true, moves);
            }
        }

        // A response opens no connection, so no port refuses it.
        let can_be_down = !receiver.is_up || self.may(Budget::Crash);
        if can_be_down && self.summary(facts.from).is_up && !facts.is_answer {
            moves.push(Move::Refuse(message));
        }

        if self.may(Budget::Loss) {
            moves.push(Move::Lose(message));
        }
    }

    /// Adds the arrival after which a message is gone, and the one after which it may arrive again.
    fn deliveries(&self, message: u32, late: bool, moves: &mut Vec<Move>) {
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

    fn node_moves(&self, at: usize, moves: &mut Vec<Move>) {
        let node = self.summary(at);
        let leads = node.leads.is_some();

        if node.can_time_out && self.may(Budget::Timeout) {
            moves.push(Move::Timeout(at));
        }
        if leads && self.may(Budget::Heartbeat) {
            moves.push(Move::Heartbeat(at));
        }
        if leads && self.may(Budget::Write) {
            moves.push(Move::Write(at));

            // If a crash erases the log anyway, a write and a restart reach the same state.
            let missing = self.tables.node_configs.missing_rules();
            if self.may(Budget::Crash) && !missing.contains(Rule::PersistentLog) {
                moves.push(Move::InterruptedWrite(at));
            }
        }
        if !node.is_up || self.may(Budget::Crash) {
            moves.push(Move::Restart(at));
        }
    }

    /// Returns the transition that `moved` causes; `None` if it changes nothing or the bounds forbid it.
    pub(super) fn step(&mut self, moved: Move) -> Option<Transition> {
        match moved {
            Move::Deliver {
                message,
                late,
                again,
            } => {
                let spent = self.spend_if(again && !self.bounds.keeps_all(), Budget::Duplicate)?;
                let event = NodeEventKey::Arrival { message, late };
                let gone = (!again).then_some(message);
                self.node_step(self.receiver(message), event, gone, spent)
            }
            Move::Tear {
                message,
                late,
                kept,
            } => {
                let spent = self.spend(Budget::Crash)?;
                let event = NodeEventKey::Tear {
                    message,
                    late,
                    kept,
                };
                self.node_step(self.receiver(message), event, self.used_up(message), spent)
            }
            Move::Lose(message) => self.lose(message),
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
                let spent = self.spend(Budget::Write)?;
                let event = NodeEventKey::Write(self.state.next_value());
                self.node_step(at, event, None, spent)
            }
            Move::InterruptedWrite(at) => {
                let spent = self.spend(Budget::Write)?.and(Budget::Crash, self.bounds)?;
                let event = NodeEventKey::InterruptedWrite(self.state.next_value());
                self.node_step(at, event, None, spent)
            }
            Move::Restart(at) => self.restart(at),
        }
    }

    /// Returns the message that leaves the wire when it has had its effect, unless all messages stay.
    fn used_up(&self, message: u32) -> Option<u32> {
        (!self.bounds.keeps_all()).then_some(message)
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

    fn restart(&mut self, at: usize) -> Option<Transition> {
        // A node that is down has spent its crash already.
        let spent = self.spend_if(self.summary(at).is_up, Budget::Crash)?;

        let crashed = self.after_crash(at);
        let outcome = self.tables.outcome(crashed, NodeEventKey::Start);
        self.transition(at, outcome, None, spent)
    }

    /// No node acts in a loss, so the transition names the first one with its present state.
    fn lose(&self, message: u32) -> Option<Transition> {
        Some(Transition {
            at: 0,
            replica: self.state.replicas[0],
            outcome: None,
            down: None,
            gone: Some(message),
            spent: self.spend(Budget::Loss)?,
        })
    }

    /// The receiver crashes unless it is down, and the sender learns of the refusal.
    fn refuse(&mut self, message: u32) -> Option<Transition> {
        let facts = self.tables.message_facts[message as usize];
        let spent = self.spend_if(self.summary(facts.to).is_up, Budget::Crash)?;

        // If the sender does not react, the crash may as well happen right before the restart.
        let event = NodeEventKey::Refusal(facts.to, facts.kind);
        let mut transition = self.node_step(facts.from, event, self.used_up(message), spent)?;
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
        if result.replica == self.state.replicas[at] && result.sent.is_empty() {
            return None;
        }

        Some(Transition {
            at,
            replica: result.replica,
            outcome: Some(outcome),
            down: None,
            gone,
            spent,
        })
    }
}
