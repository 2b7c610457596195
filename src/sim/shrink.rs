//! Shrinks a failing run by delta debugging (Zeller): leaves out every event that is not needed for the failure.
//!
//! All random deliveries of messages are recorded first, so that leaving out one event does not change the others. Then
//! the shrinker cuts off the end, leaves out events in pieces, large ones first, and simplifies the rest: a network
//! without jitter, a disk that takes no time, fewer nodes. It runs each candidate, and keeps it only if it violates the
//! same invariant.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::base::types::Limits;
use crate::model::faults::target::Target;
use crate::model::faults::{Direction, DiskDamage, Fault, of_links};
use crate::model::plan::{MessageDelivery, Micros, Plan, PlanStep, Scale, TimedStep};
use crate::sim::invariants::Violation;
use crate::sim::runner::run_world;
use crate::sim::verdict::STEPS;
use crate::sim::world::World;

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
pub(crate) fn events_of(plan: &Plan) -> usize {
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
pub(crate) const THOROUGH: usize = 200_000;

/// The most events of a run on average. Long runs are shrunk in fewer attempts.
const EVENTS_PER_RUN: u64 = 20_000;

/// The limit of search steps of the history checker in each run, if it was enough for the first run.
const SHORT_SEARCH: u64 = 20_000;

/// The shrinker cuts no less than this off the end of a run.
const SHORTEST_CUT: Micros = 50_000;

/// Each removes one complication from the scale of a plan.
const SIMPLER_SCALES: [fn(&mut Scale); 12] = [
    |scale| (scale.disk, scale.disk_jitter) = (0, 0),
    |scale| scale.jitter = 0,
    |scale| scale.snapshot_every = None,
    |scale| scale.log_window = Scale::default().log_window,
    |scale| scale.append_bytes = Scale::default().append_bytes,
    |scale| scale.disk_jitter = 0,
    |scale| scale.limits = Limits::default(),
    |scale| scale.value_bytes = 0,
    |scale| scale.stragglers = 0,
    |scale| scale.disk_rate = 0,
    |scale| scale.link_rate = 0,
    |scale| scale.has_files = false,
];

struct Shrinker<'a> {
    /// The smallest failing plan so far.
    plan: Plan,
    violation: Violation,
    runs: usize,
    max_runs: usize,
    /// The events of all runs together.
    events: u64,
    /// How many steps the history checker may search.
    search_steps: u64,
    stop: &'a AtomicBool,
}

/// Shrinks a failing plan in at most `max_runs` runs, or until `stop` is set; `None`: it does not fail.
pub fn shrink(plan: &Arc<Plan>, max_runs: usize, stop: &AtomicBool) -> Option<Shrunk> {
    // A long search in each run is slow, so it is used only if the short one misses the violation.
    let mut search_steps = SHORT_SEARCH;
    let mut result = run_world(World::new(plan, None), search_steps);
    if result.violation.is_none() || result.stats.undecided > 0 {
        search_steps = STEPS;
        result = run_world(World::new(plan, None), search_steps);
    }

    let mut shrinker = Shrinker {
        plan: Plan::clone(plan),
        violation: result.violation?,
        runs: 1,
        max_runs,
        events: 0,
        search_steps,
        stop,
    };
    if plan.deliveries.is_none() {
        shrinker.try_change(|plan| plan.deliveries = Some(result.random_deliveries));
    }
    shrinker.run();

    Some(Shrunk {
        plan: Arc::new(shrinker.plan),
        violation: shrinker.violation,
        runs: shrinker.runs,
    })
}

impl Shrinker<'_> {
    fn run(&mut self) {
        self.simplify_finale();
        self.cut_end();

        // Each of these can make another one possible.
        loop {
            let before = self.plan.clone();
            self.remove_atoms();
            self.remove_heals();
            self.remove_nodes();
            self.simplify_scale();
            self.simplify_faults();

            if self.plan == before || self.is_over() {
                return;
            }
        }
    }

    fn is_over(&self) -> bool {
        let max_events = self.max_runs as u64 * EVENTS_PER_RUN;
        self.runs > self.max_runs || self.events > max_events || self.stop.load(Ordering::Relaxed)
    }

    /// Runs a changed copy of the plan, and keeps it if it violates the same invariant. Returns whether it does.
    fn try_change(&mut self, change: impl FnOnce(&mut Plan)) -> bool {
        if self.is_over() {
            return false;
        }
        let mut candidate = self.plan.clone();
        change(&mut candidate);

        let candidate = Arc::new(candidate);
        let result = run_world(World::new(&candidate, None), self.search_steps);
        self.runs += 1;
        self.events += result.stats.events;

        match result.violation {
            Some(violation) if violation.invariant == self.violation.invariant => {
                self.violation = violation;
                self.plan = Arc::unwrap_or_clone(candidate);
                true
            }
            _ => false,
        }
    }

    /// Simplifies the checks at the end: heals all nodes at once, and checks only a write.
    fn simplify_finale(&mut self) {
        if let Some(mut finale) = self.plan.finale.clone()
            && finale.heal_quorum_first
        {
            finale.heal_quorum_first = false;
            self.try_change(|plan| plan.finale = Some(finale));
        }

        if let Some(mut finale) = self.plan.finale.clone()
            && finale.tries_all
        {
            finale.tries_all = false;
            self.try_change(|plan| plan.finale = Some(finale));
        }
    }

    /// Cuts off what comes after the violation, and tries shorter runs.
    fn cut_end(&mut self) {
        let violated_at = self.violation.at;
        if violated_at < self.plan.until {
            self.try_change(|plan| {
                end_faults_at(plan, violated_at + 1);
                plan.finale = None;
            });
        }

        // A violation that is found after the faults may need only the first of them.
        let mut cut = self.plan.until / 2;
        while cut > SHORTEST_CUT {
            let until = self.plan.until - cut;
            if self.try_change(|plan| end_faults_at(plan, until)) {
                cut = cut.min(until / 2);
            } else {
                cut /= 2;
            }
        }
    }

    /// Leaves out as much as possible: first large pieces, then single atoms until none can be left out.
    fn remove_atoms(&mut self) {
        let mut atoms = atoms_of(&self.plan);

        // The failure often does not depend on the deliveries of messages.
        let mut steps = atoms.clone();
        steps.retain(|atom| matches!(atom, Atom::Steps(_)));
        if steps.len() < atoms.len() && self.try_change(|plan| set_atoms(plan, &steps)) {
            atoms = steps;
        }

        let mut size = atoms.len().div_ceil(2);
        while size > 1 {
            self.remove_pieces(&mut atoms, size);
            size = size.div_ceil(2);
        }
        while self.remove_pieces(&mut atoms, 1) {}
    }

    /// Tries to leave out each piece of `size` atoms in turn. Returns whether any is gone.
    fn remove_pieces(&mut self, atoms: &mut Vec<Atom>, size: usize) -> bool {
        let count_before = atoms.len();

        let mut start = 0;
        while start < atoms.len() && !self.is_over() {
            let end = (start + size).min(atoms.len());
            let rest = [&atoms[..start], &atoms[end..]].concat();

            if self.try_change(|plan| set_atoms(plan, &rest)) {
                *atoms = rest;
            } else {
                start = end;
            }
        }
        atoms.len() < count_before
    }

    /// Leaves out the ends of faults: many may as well last for ever.
    fn remove_heals(&mut self) {
        let mut position = 0;

        while let Some(timed) = self.plan.steps.get(position) {
            let is_heal = matches!(timed.step, PlanStep::Heal(_));
            let remove_step = |plan: &mut Plan| {
                plan.steps.remove(position);
            };

            let is_removed = is_heal && self.try_change(remove_step);
            if !is_removed {
                position += 1;
            }
        }
    }

    /// Tries three nodes, and then one node fewer than before. At least two remain.
    fn remove_nodes(&mut self) {
        for nodes in [3, self.plan.nodes.saturating_sub(1)] {
            if (2..self.plan.nodes).contains(&nodes) {
                self.try_change(|plan| plan.nodes = nodes);
            }
        }
    }

    fn simplify_scale(&mut self) {
        for simplify in SIMPLER_SCALES {
            let mut scale = self.plan.scale;
            simplify(&mut scale);

            if scale != self.plan.scale {
                self.try_change(|plan| plan.scale = scale);
            }
        }
    }

    /// Replaces each fault by the simplest one that still fails.
    fn simplify_faults(&mut self) {
        for position in 0..self.plan.steps.len() {
            let PlanStep::Fault {
                number,
                ref fault,
                seed,
            } = self.plan.steps[position].step
            else {
                continue;
            };

            for fault in simpler_faults(fault) {
                let step = PlanStep::Fault {
                    number,
                    fault,
                    seed,
                };
                if self.try_change(|plan| plan.steps[position].step = step) {
                    break;
                }
            }
        }
    }
}

fn end_faults_at(plan: &mut Plan, until: Micros) {
    plan.until = until;
    plan.steps.retain(|step| step.at <= until);
}

/// Returns similar faults that are easier to follow, the simplest first.
fn simpler_faults(fault: &Fault) -> Vec<Fault> {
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

fn atoms_of(plan: &Plan) -> Vec<Atom> {
    let mut groups: Vec<Vec<TimedStep>> = Vec::new();

    for timed in &plan.steps {
        let PlanStep::Heal(number) = timed.step else {
            groups.push(vec![timed.clone()]);
            continue;
        };

        // A heal joins its fault. Without one it has no effect, and is dropped.
        let fault = groups.iter_mut().find(|group| injects(&group[0], number));
        if let Some(group) = fault {
            group.push(timed.clone());
        }
    }

    let steps = groups.into_iter().map(Atom::Steps);
    let deliveries = plan.deliveries.iter().flatten().copied();
    steps.chain(deliveries.map(Atom::Delivery)).collect()
}

fn injects(timed: &TimedStep, fault_number: u32) -> bool {
    matches!(timed.step, PlanStep::Fault { number, .. } if number == fault_number)
}

/// Replaces all steps and deliveries of a plan.
fn set_atoms(plan: &mut Plan, atoms: &[Atom]) {
    let mut steps = Vec::new();
    let mut deliveries = Vec::new();
    for atom in atoms {
        match atom {
            Atom::Steps(group) => steps.extend_from_slice(group),
            Atom::Delivery(delivery) => deliveries.push(*delivery),
        }
    }

    steps.sort_by_key(|step| step.at);
    plan.steps = steps;
    plan.deliveries = Some(deliveries);
}
