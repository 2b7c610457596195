//! Runs plans: one at a time, or many seeds on several threads. Results of many seeds are added up in the order of the
//! seeds, so they do not depend on the number of threads.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, mpsc};

use serde::{Deserialize, Serialize};

use crate::check::history::History;
use crate::model::plan::{FaultKind, MessageDelivery, Micros, Plan};
use crate::sim::generate::{Options, generate_plan};
use crate::sim::invariants::Violation;
use crate::sim::stats::{Coverage, Stats};
use crate::sim::trace::Sink;
use crate::sim::verdict::STEPS;
use crate::sim::world::World;

#[derive(Debug, Clone)]
pub struct RunResult {
    pub stats: Stats,
    pub violation: Option<Violation>,
    /// Messages that were dropped, delayed or duplicated, except on cut links.
    pub random_deliveries: Vec<MessageDelivery>,
    pub history: History,
}

/// Runs a plan to its end or to the first violation. `sink` receives every event.
pub fn run(plan: &Arc<Plan>, sink: Option<Sink>) -> RunResult {
    run_within(plan, sink, STEPS)
}

/// Like [`run`], but the search of the history checker ends after `steps` steps.
pub(super) fn run_within(plan: &Arc<Plan>, sink: Option<Sink>, steps: u64) -> RunResult {
    run_world(World::new(plan.clone(), sink), steps)
}

/// Starts all nodes, and plays the plan of a new world to its end.
pub(super) fn run_world(mut world: World, steps: u64) -> RunResult {
    let plan = world.plan.clone();
    for node_index in world.node_indices() {
        world.start(node_index, true);
    }
    world.play_until(plan.until * 1000);
    if let (Some(finale), None) = (plan.finale, &world.violation) {
        world.finale(finale);
    }
    let history = world.history(false);
    if world.violation.is_none() {
        world.judge(&history, steps);
    }
    world.stats.close();
    RunResult {
        history,
        stats: world.stats,
        violation: world.violation,
        random_deliveries: world.random_deliveries,
    }
}

/// How many seeds per thread may be started beyond the first unfinished one. Results that come early wait in memory.
const AHEAD: u64 = 8;

/// The results of consecutive seeds so far.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Tally {
    /// The next seed to run.
    pub next: u64,
    /// How many seeds were run.
    pub seeds: u64,
    /// The sum over all runs.
    pub virtual_time: Micros,
    pub stats: Stats,
    /// For each seed: acknowledged writes, changes of leader, and kinds of faults that took effect.
    samples: Vec<(u32, u32, u8)>,
    pub violations: Vec<SeedViolation>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SeedViolation {
    pub seed: u64,
    pub invariant: String,
    pub what: String,
    /// In microseconds of virtual time.
    pub at: Micros,
}

impl SeedViolation {
    fn new(seed: u64, violation: &Violation) -> SeedViolation {
        SeedViolation {
            seed,
            invariant: violation.invariant.to_owned(),
            what: violation.what.clone(),
            at: violation.at,
        }
    }

    pub fn is_liveness_violation(&self) -> bool {
        is_liveness_violation(&self.invariant)
    }
}

/// Whether an invariant is a liveness property, which demands progress in the end. The others are safety properties.
pub fn is_liveness_violation(invariant: &str) -> bool {
    matches!(invariant, "availability" | "convergence")
}

impl Tally {
    /// Creates a tally without results. The first seed to run is `first`.
    pub fn from(first: u64) -> Tally {
        Tally {
            next: first,
            seeds: 0,
            virtual_time: 0,
            stats: Stats::default(),
            samples: Vec::new(),
            violations: Vec::new(),
        }
    }

    pub fn add(&mut self, plan: &Plan, outcome: &RunResult) {
        let seed = plan.seed;
        self.next = seed.saturating_add(1);
        self.seeds += 1;
        self.virtual_time += plan.until;
        self.stats.add(&outcome.stats);
        let stats = &outcome.stats;
        self.samples.push((
            stats.acknowledged as u32,
            stats.leader_changes as u32,
            stats.kinds_of_faults() as u8,
        ));
        let found = outcome.violation.as_ref();
        self.violations
            .extend(found.map(|violation| SeedViolation::new(seed, violation)));
    }

    /// Returns the first seed; `None`: the numbers contradict each other, as in a file that was edited.
    pub fn began(&self) -> Option<u64> {
        let began = self.next.checked_sub(self.seeds)?;
        let is_played = |found: &SeedViolation| (began..self.next).contains(&found.seed);
        let is_sound = self.samples.len() as u64 == self.seeds
            && self.stats.is_whole()
            && self.violations.iter().all(is_played);
        is_sound.then_some(began)
    }

    /// Returns the medians over all seeds: acknowledged writes, changes of leader, and kinds of faults that took
    /// effect.
    pub fn median(&self) -> (u32, u32, u8) {
        let middle = |mut numbers: Vec<u32>| {
            numbers.sort_unstable();
            numbers.get(numbers.len() / 2).copied().unwrap_or(0)
        };
        let all = &self.samples;
        (
            middle(all.iter().map(|s| s.0).collect()),
            middle(all.iter().map(|s| s.1).collect()),
            middle(all.iter().map(|s| u32::from(s.2)).collect()) as u8,
        )
    }

    /// Returns what runs with these options should have covered and never did.
    pub fn missing_coverage(&self, options: &Options) -> Vec<Coverage> {
        let expected = |met: &&Coverage| {
            met.is_expected(options.mode, &options.faults) && self.stats.count(**met) == 0
        };
        Coverage::ALL.iter().filter(expected).copied().collect()
    }

    /// Explains why the runs prove nothing, if too little happened in them.
    pub fn too_quiet(&self, options: &Options) -> Option<String> {
        // Runs with few kinds of faults, short runs and few runs are not expected to show much.
        if options.faults.len() < FaultKind::ALL.len() - 1
            || options.time < 60_000_000
            || self.seeds < 10
        {
            return None;
        }
        let (acknowledged, changes, kinds) = self.median();
        let quiet = acknowledged < 20 || changes < 2 || kinds < 3;
        quiet.then(|| {
            format!(
                "the median seed had {acknowledged} acknowledged writes, {changes} changes \
                of leader and {kinds} kinds of faults: too little to prove anything"
            )
        })
    }
}

/// Runs the seeds from `tally.next` to `seeds.end` on `jobs` threads and adds their results to `tally`. Calls `each`
/// after every seed, in order. Ends early when `stop` is set or, if `until_found` is set, at the first violation.
pub fn run_seeds(
    options: &Options,
    seeds: &Range<u64>,
    jobs: usize,
    until_found: bool,
    stop: &AtomicBool,
    tally: &mut Tally,
    mut each: impl FnMut(&Tally),
) {
    let done = AtomicBool::new(false);
    let is_over = || stop.load(Ordering::Relaxed) || done.load(Ordering::Relaxed);
    let turns = SeedQueue::new(tally.next..seeds.end, AHEAD * jobs as u64);
    std::thread::scope(|scope| {
        let (sender, results) = mpsc::channel();
        for _ in 0..jobs {
            let (sender, turns) = (sender.clone(), &turns);
            scope.spawn(move || {
                while let Some(turn) = turns.take(is_over) {
                    let plan = Arc::new(generate_plan(options, turn.seed));
                    let outcome = run(&plan, None);
                    if sender.send((plan, outcome)).is_err() {
                        return turns.give_up();
                    }
                }
            });
        }
        drop(sender);
        let mut early: BTreeMap<u64, (Arc<Plan>, RunResult)> = BTreeMap::new();
        for (plan, outcome) in results {
            early.insert(plan.seed, (plan, outcome));
            while let Some((plan, outcome)) = early.remove(&tally.next) {
                if done.load(Ordering::Relaxed) {
                    break;
                }
                tally.add(&plan, &outcome);
                each(tally);
                if until_found && outcome.violation.is_some() {
                    done.store(true, Ordering::Relaxed);
                }
            }
            turns.done(tally.next);
        }
    });
}

/// Hands out seeds in order to several threads, but not far ahead of the first unfinished one.
#[derive(Debug)]
pub(super) struct SeedQueue {
    state: Mutex<QueueState>,
    changed: Condvar,
    end: u64,
    ahead: u64,
}

#[derive(Debug)]
struct QueueState {
    /// The next seed to hand out.
    next: u64,
    /// All seeds before this one are done.
    done: u64,
    /// A thread panicked: its seed will never be done.
    is_broken: bool,
}

/// A seed that a thread is running.
#[derive(Debug)]
pub(super) struct TakenSeed<'a> {
    pub(super) seed: u64,
    queue: &'a SeedQueue,
}

impl SeedQueue {
    /// At most `ahead` seeds are running, or done and waiting for an earlier one.
    pub(super) fn new(seeds: Range<u64>, ahead: u64) -> SeedQueue {
        let state = QueueState {
            next: seeds.start,
            done: seeds.start,
            is_broken: false,
        };
        SeedQueue {
            state: Mutex::new(state),
            changed: Condvar::new(),
            end: seeds.end,
            ahead,
        }
    }

    /// Returns the next seed, as soon as it is not too far ahead; `None`: there is none, or the search is over. The
    /// caller must run the seed, since others wait for it.
    pub(super) fn take(&self, is_over: impl Fn() -> bool) -> Option<TakenSeed<'_>> {
        let mut state = self.lock();
        loop {
            if is_over() || state.is_broken || state.next >= self.end {
                return None;
            }
            if state.next - state.done < self.ahead {
                let seed = state.next;
                state.next += 1;
                return Some(TakenSeed { seed, queue: self });
            }
            let waited = self.changed.wait(state);
            state = waited.unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// Tells waiting threads that all seeds before `next` are done.
    pub(super) fn done(&self, next: u64) {
        self.lock().done = next;
        self.changed.notify_all();
    }

    /// Ends the search, because a seed that was taken will never be done.
    fn give_up(&self) {
        self.lock().is_broken = true;
        self.changed.notify_all();
    }

    fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for TakenSeed<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.queue.give_up();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(seeds: &SeedQueue) -> Option<u64> {
        seeds.take(|| false).map(|taken| taken.seed)
    }

    #[test]
    fn seeds_far_ahead_of_the_first_unfinished_one_wait() {
        let seeds = SeedQueue::new(5..100, 2);
        assert_eq!((take(&seeds), take(&seeds)), (Some(5), Some(6)));
        std::thread::scope(|scope| {
            let third = scope.spawn(|| take(&seeds));
            // Whether or not the thread waits already, it gets a seed only when the first one is done.
            assert_eq!(seeds.lock().next, 7);
            seeds.done(6);
            assert_eq!(third.join().ok(), Some(Some(7)));
        });
    }

    #[test]
    fn largest_seeds_end_the_queue() {
        let seeds = SeedQueue::new(u64::MAX - 1..u64::MAX, 8);
        assert_eq!(take(&seeds), Some(u64::MAX - 1));
        assert_eq!((take(&seeds), take(&seeds)), (None, None));
    }

    #[test]
    fn panic_in_a_thread_ends_the_queue() {
        let seeds = SeedQueue::new(0..9, 1);
        let panicked = std::thread::scope(|scope| {
            let running = scope.spawn(|| {
                let _taken = seeds.take(|| false);
                panic!("as planned");
            });
            running.join().is_err()
        });
        assert!(panicked);
        assert_eq!(take(&seeds), None);
    }
}
