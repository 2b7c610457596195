//! Runs plans: one at a time, or many seeds on several threads. Results of many seeds are added up in the order of the
//! seeds, so they do not depend on the number of threads.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};

use crate::check::history::History;
use crate::model::plan::{MessageDelivery, Plan};
use crate::sim::generate::{Options, generate_plan};
use crate::sim::invariants::Violation;
use crate::sim::seed_queue::SeedQueue;
use crate::sim::stats::Stats;
use crate::sim::tally::Tally;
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
    run_world(World::new(plan, sink), STEPS)
}

/// Starts all nodes, and plays the plan of a new world to its end.
pub(super) fn run_world(mut world: World, steps: u64) -> RunResult {
    for node_index in world.node_indices() {
        world.start(node_index, true);
    }
    world.play_until(world.plan.until * 1000);

    if world.violation.is_none()
        && let Some(finale) = world.plan.finale.clone()
    {
        world.finale(&finale);
    }

    let history = world.history(false);
    if world.violation.is_none() {
        world.judge(&history, steps);
    }
    world.report_broken_rule();

    world.note_lasting_exemptions();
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
    let is_found = AtomicBool::new(false);
    let is_over = || stop.load(Ordering::Relaxed) || is_found.load(Ordering::Relaxed);
    let queue = SeedQueue::new(tally.next..seeds.end, AHEAD * jobs as u64);

    std::thread::scope(|scope| {
        let (sender, results) = mpsc::channel();
        for _ in 0..jobs {
            let sender = sender.clone();
            scope.spawn(|| run_queued_seeds(options, &queue, is_over, sender));
        }

        // The results end when the last thread has dropped its sender.
        drop(sender);

        // A result waits here until those of all earlier seeds are in the tally.
        let mut waiting = BTreeMap::new();
        for run in results {
            waiting.insert(run.plan.seed, run);

            while !is_found.load(Ordering::Relaxed)
                && let Some(SeedRun { plan, result }) = waiting.remove(&tally.next)
            {
                tally.add(&plan, &result);
                each(tally);

                if until_found && result.violation.is_some() {
                    is_found.store(true, Ordering::Relaxed);
                }
            }
            queue.done(tally.next);
        }
    });
}

struct SeedRun {
    plan: Arc<Plan>,
    result: RunResult,
}

/// The work of one thread: runs seeds from `queue` until none is left.
fn run_queued_seeds(
    options: &Options,
    queue: &SeedQueue,
    is_over: impl Fn() -> bool,
    results: mpsc::Sender<SeedRun>,
) {
    while let Some(taken) = queue.take(&is_over) {
        let plan = Arc::new(generate_plan(options, taken.seed));
        let result = run(&plan, None);

        if results.send(SeedRun { plan, result }).is_err() {
            return queue.give_up();
        }
    }
}
