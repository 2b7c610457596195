//! Shrinks a failing run by delta debugging (Zeller): leaves out every event that is not needed for the failure.
//!
//! All random deliveries of messages are recorded first, so that leaving out one event does not change the others. Then
//! the shrinker cuts off the end, leaves out events in pieces, large ones first, and simplifies the rest: a network
//! without jitter, a disk that takes no time, fewer nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::base::order::Sort;
use crate::base::types::Limits;
use crate::model::faults::target::Target;
use crate::model::faults::{Direction, DiskDamage, Fault, of_links};
use crate::model::plan::{MessageDelivery, Plan, PlanStep, Scale, TimedStep};
use crate::sim::invariants::Violation;
use crate::sim::runner::run_within;
use crate::sim::verdict::STEPS;

/// The smallest failing plan that was found.
#[derive(Debug, Clone)]
pub struct Shrunk {
    pub plan: Arc<Plan>,
    pub violation: Violation,
    pub runs: usize,
}

impl Shrunk {
    /// Returns how many events are left.
    pub fn events(&self) -> usize {
        events_of(&self.plan)
    }
}

/// Returns how many events a plan has: steps, and messages with a delivery of their own.
pub fn events_of(plan: &Plan) -> usize {
    plan.steps.len() + plan.deliveries.as_ref().map_or(0, Vec::len)
}

/// The smallest unit that can be left out: a step (a fault together with its end), or the delivery of a message.
#[derive(Debug, Clone, PartialEq)]
enum Atom {
    Steps(Vec<TimedStep>),
    Delivery(MessageDelivery),
}

/// The most runs of a short shrinking.
pub const SHORT: usize = 2_000;

/// The most runs of a shrinking that goes on until no single event can be left out.
pub const THOROUGH: usize = 200_000;

/// The most events of a run on average. Long runs are shrunk in fewer attempts.
const EVENTS_PER_RUN: u64 = 20_000;

/// The limit of search steps of the history checker in each run, if it was enough for the first run.
const SHORT_SEARCH: u64 = 20_000;

struct Shrinker<'a> {
    plan: Plan,
    violation: Violation,
    runs: usize,
    max_runs: usize,
    /// The events of all runs together.
    events: u64,
    /// How many steps the history checker may search.
    steps: u64,
    stop: &'a AtomicBool,
}

/// Shrinks a failing plan in at most `max_runs` runs, or until `stop` is set; `None`: it does not fail.
pub fn shrink(plan: &Arc<Plan>, max_runs: usize, stop: &AtomicBool) -> Option<Shrunk> {
    let (result, steps) = match run_within(plan, None, SHORT_SEARCH) {
        result if result.violation.is_some() && result.stats.undecided == 0 => {
            (result, SHORT_SEARCH)
        }
        _ => (run_within(plan, None, STEPS), STEPS),
    };
    let violation = result.violation?;
    let mut shrinker = Shrinker {
        plan: Plan::clone(plan),
        violation,
        runs: 1,
        max_runs,
        events: 0,
        steps,
        stop,
    };
    if plan.deliveries.is_none() {
        let replayable = Plan {
            deliveries: Some(result.random_deliveries),
            ..shrinker.plan.clone()
        };
        shrinker.attempt(replayable);
    }
    shrinker.simplify_finale();
    shrinker.cut_end();
    loop {
        let before = shrinker.plan.clone();
        shrinker.remove_atoms();
        shrinker.simplify();
        if shrinker.plan == before || shrinker.is_over() {
            break;
        }
    }
    Some(Shrunk {
        plan: Arc::new(shrinker.plan),
        violation: shrinker.violation,
        runs: shrinker.runs,
    })
}

impl Shrinker<'_> {
    fn is_over(&self) -> bool {
        let most = self.max_runs as u64 * EVENTS_PER_RUN;
        self.runs > self.max_runs || self.events > most || self.stop.load(Ordering::Relaxed)
    }

    /// Runs `plan`, and keeps it if it violates the same invariant.
    fn attempt(&mut self, plan: Plan) -> bool {
        if self.is_over() {
            return false;
        }
        self.runs += 1;
        let plan = Arc::new(plan);
        let result = run_within(&plan, None, self.steps);
        self.events += result.stats.events;
        let Some(violation) = result
            .violation
            .filter(|found| found.invariant == self.violation.invariant)
        else {
            return false;
        };
        self.violation = violation;
        self.plan = Arc::unwrap_or_clone(plan);
        true
    }

    /// Cuts off what comes after the violation, and tries shorter runs.
    fn cut_end(&mut self) {
        let at = self.violation.at;
        if at < self.plan.until {
            let mut plan = self.plan_until(at + 1);
            plan.finale = None;
            self.attempt(plan);
        }
        // A violation that is found after the faults may need only the first of them.
        let mut step = self.plan.until / 2;
        while step > 50_000 {
            let until = self.plan.until - step;
            if until == 0 || !self.attempt(self.plan_until(until)) {
                step /= 2;
            } else {
                step = step.min(self.plan.until / 2);
            }
        }
    }

    fn plan_until(&self, until: u64) -> Plan {
        let mut plan = self.plan.clone();
        plan.until = until;
        plan.steps.retain(|step| step.at <= until);
        plan
    }

    /// Leaves out as much as possible: first large pieces, then single atoms.
    fn remove_atoms(&mut self) {
        let mut atoms = atoms(&self.plan);
        // The failure often does not depend on the deliveries of messages.
        let steps: Vec<Atom> = atoms
            .iter()
            .filter(|atom| matches!(atom, Atom::Steps(_)))
            .cloned()
            .collect();
        if steps.len() < atoms.len() && self.attempt(plan_with(&self.plan, &steps)) {
            atoms = steps;
        }
        let mut size = atoms.len().div_ceil(2).max(1);
        loop {
            let (mut at, mut shrunk) = (0, false);
            while at < atoms.len() && !self.is_over() {
                let end = (at + size).min(atoms.len());
                let rest = [&atoms[..at], &atoms[end..]].concat();
                match self.attempt(plan_with(&self.plan, &rest)) {
                    true => (atoms, shrunk) = (rest, true),
                    false => at = end,
                }
            }
            match (size, shrunk) {
                (1, false) => break,
                (1, true) => {}
                _ => size = size.div_ceil(2).max(1),
            }
            if self.is_over() {
                break;
            }
        }
        self.remove_heals();
    }

    /// Leaves out the ends of faults: many may as well last for ever.
    fn remove_heals(&mut self) {
        let mut at = 0;
        while at < self.plan.steps.len() {
            let mut plan = self.plan.clone();
            let is_end = matches!(plan.steps[at].step, PlanStep::Heal(_));
            plan.steps.remove(at);
            if !is_end || !self.attempt(plan) {
                at += 1;
            }
        }
    }

    /// Simplifies the checks at the end: heals all nodes at once, and checks only a write.
    fn simplify_finale(&mut self) {
        let mut plan = self.plan.clone();
        if let Some(finale) = &mut plan.finale
            && std::mem::take(&mut finale.heal_quorum_first)
        {
            self.attempt(plan);
        }
        let mut plan = self.plan.clone();
        if let Some(finale) = &mut plan.finale
            && std::mem::take(&mut finale.tries_all)
        {
            self.attempt(plan);
        }
    }

    fn simplify(&mut self) {
        let nodes = self.plan.nodes;
        for fewer in [3, nodes.saturating_sub(1)] {
            if fewer >= 2 && fewer < self.plan.nodes {
                let plan = Plan {
                    nodes: fewer,
                    ..self.plan.clone()
                };
                self.attempt(plan);
            }
        }
        let changes: [fn(&mut Scale); 12] = [
            |scale| (scale.disk, scale.disk_jitter) = (0, 0),
            |scale| scale.jitter = 0,
            |scale| scale.snapshot_every = None,
            |scale| scale.log_window = 10_000,
            |scale| scale.append_bytes = 1 << 20,
            |scale| scale.disk_jitter = 0,
            |scale| scale.limits = Limits::default(),
            |scale| scale.value_bytes = 0,
            |scale| scale.stragglers = 0,
            |scale| scale.disk_rate = 0,
            |scale| scale.link_rate = 0,
            |scale| scale.has_files = false,
        ];
        for change in changes {
            let mut plan = self.plan.clone();
            change(&mut plan.scale);
            if plan.scale != self.plan.scale {
                self.attempt(plan);
            }
        }
        self.simplify_steps();
    }

    /// Replaces faults by simpler ones.
    fn simplify_steps(&mut self) {
        for at in 0..self.plan.steps.len() {
            let Some(TimedStep {
                step: PlanStep::Fault { fault, .. },
                ..
            }) = self.plan.steps.get(at)
            else {
                continue;
            };
            for simpler in simpler(fault) {
                let mut plan = self.plan.clone();
                if let PlanStep::Fault { fault, .. } = &mut plan.steps[at].step {
                    *fault = simpler;
                }
                if self.attempt(plan) {
                    break;
                }
            }
        }
    }
}

/// Returns similar faults that do less.
fn simpler(fault: &Fault) -> Vec<Fault> {
    let kill = |nodes: &[Target], disk| Fault::Kill {
        nodes: nodes.to_vec(),
        disk,
    };
    match fault {
        Fault::Kill {
            disk: DiskDamage::None,
            ..
        } => Vec::new(),
        Fault::Kill {
            nodes,
            disk: DiskDamage::LoseUnsynced,
        } => vec![kill(nodes, DiskDamage::None)],
        Fault::Kill { nodes, .. } | Fault::CorruptTail { nodes } => vec![
            kill(nodes, DiskDamage::None),
            kill(nodes, DiskDamage::LoseUnsynced),
        ],
        Fault::Isolate {
            nodes,
            direction: Direction::In | Direction::Out,
        } => vec![Fault::Isolate {
            nodes: nodes.clone(),
            direction: Direction::Both,
        }],
        Fault::Client { .. }
        | Fault::Pause { .. }
        | Fault::ClockSkew { .. }
        | Fault::ClockJump { .. }
        | Fault::SlowDisk { .. }
        | Fault::FullDisk { .. }
        | Fault::FailSync { .. }
        | of_links!() => Vec::new(),
    }
}

fn atoms(plan: &Plan) -> Vec<Atom> {
    let mut atoms: Vec<Atom> = Vec::new();
    for timed in &plan.steps {
        if let PlanStep::Heal(number) = timed.step {
            let begins = |atom: &&mut Atom| match atom {
                Atom::Steps(steps) => {
                    matches!(&steps[0].step, PlanStep::Fault { number: of, .. } if *of == number)
                }
                Atom::Delivery(_) => false,
            };
            // A heal without its fault has no effect.
            if let Some(Atom::Steps(steps)) = atoms.iter_mut().find(begins) {
                steps.push(timed.clone());
            }
            continue;
        }
        atoms.push(Atom::Steps(vec![timed.clone()]));
    }
    let deliveries = plan.deliveries.iter().flatten();
    atoms.extend(deliveries.map(|delivery| Atom::Delivery(*delivery)));
    atoms
}

/// Returns the plan with these atoms only.
fn plan_with(plan: &Plan, atoms: &[Atom]) -> Plan {
    let (mut steps, mut deliveries) = (Vec::new(), Vec::new());
    for atom in atoms {
        match atom {
            Atom::Steps(those) => steps.extend(those.iter().cloned()),
            Atom::Delivery(delivery) => deliveries.push(*delivery),
        }
    }
    steps.order_by_key(|step| step.at);
    Plan {
        steps,
        deliveries: Some(deliveries),
        ..plan.clone()
    }
}
