//! Measures the modes under partitions, in simulated runs that are judged by their client
//! histories.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::base::types::{Mode, RaftOptions};
use crate::check::history::{Completion, Operation};
use crate::model::plan::{Expect, FaultKind, Micros, PlanStep, TimedStep};
use crate::sim::{Options, generate_plan, run};
use crate::trials::compare::findings::Partitions;

/// Length of each run, in virtual time.
pub(crate) const TIME: Micros = 20_000_000;

/// Operations per second of virtual time.
pub(crate) const RATE: u64 = 20;

/// Plays the first `seeds` seeds whose plan has a partition, on all cores. Returns `None` if it was
/// stopped.
pub(crate) fn play(mode: Mode, nodes: usize, seeds: u64, stop: &AtomicBool) -> Option<Partitions> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let has_partition = |seed: &u64| {
        let plan = generate_plan(&options(mode, nodes, Expect::Promised), *seed);
        let mut steps = plan.steps.iter();
        steps.any(|timed| matches!(timed.step, PlanStep::Fault { .. }))
    };
    let seeds: Vec<u64> = (0..).filter(has_partition).take(seeds as usize).collect();
    let shares = seeds.chunks(seeds.len().div_ceil(cores).max(1));
    std::thread::scope(|scope| {
        let threads: Vec<_> = shares
            .map(|share| scope.spawn(move || play_seeds(mode, nodes, share, stop)))
            .collect();
        let mut sum = Partitions::default();
        for thread in threads {
            // A panic in a run is a bug in this program.
            let partitions = thread
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
            sum = add_up(sum, partitions);
        }
        Some(sum)
    })
}

fn play_seeds(mode: Mode, nodes: usize, seeds: &[u64], stop: &AtomicBool) -> Option<Partitions> {
    let mut sum = Partitions::default();
    for seed in seeds {
        if stop.load(Ordering::Relaxed) {
            return None;
        }
        sum = add_up(sum, play_seed(mode, nodes, *seed));
    }
    Some(sum)
}

fn options(mode: Mode, nodes: usize, expect: Expect) -> Options {
    Options {
        nodes: Some(nodes),
        mode,
        raft_options: RaftOptions::default(),
        faults: vec![FaultKind::Partition],
        time: TIME,
        clients: Some(5),
        rate: Some(RATE),
        expect,
    }
}

/// Plays the same schedule once for each expectation, because a run ends at its first violation.
fn play_seed(mode: Mode, nodes: usize, seed: u64) -> Partitions {
    let play = |expect| {
        let plan = Arc::new(generate_plan(&options(mode, nodes, expect), seed));
        (run(&plan, None), plan)
    };
    let breaks = |expect| usize::from(play(expect).0.violation.is_some());
    let (promised, plan) = play(Expect::Promised);
    let (strict, _) = play(Expect::Linearizable);
    let is_operation = |timed: &&TimedStep| matches!(timed.step, PlanStep::Invoke { .. });
    // A failed precondition is an answer, too. The final reads do not belong to a client.
    let is_answered = |operation: &&Operation| {
        let is_scheduled = operation.invoked_at.is_none_or(|at| at <= 1000 * TIME);
        is_scheduled && operation.completion != Completion::Unknown
    };
    let answered = promised.history.operations.iter().filter(is_answered);
    Partitions {
        seeds: 1,
        lost: breaks(Expect::NoLostAcks),
        not_linearizable: usize::from(strict.violation.is_some()),
        two_leaders: breaks(Expect::OneLeader),
        undecided: usize::from(strict.violation.is_none() && strict.stats.undecided > 0),
        broken: usize::from(promised.violation.is_some()),
        operations: plan.steps.iter().filter(is_operation).count(),
        answered: answered.count(),
    }
}

fn add_up(a: Partitions, b: Partitions) -> Partitions {
    Partitions {
        seeds: a.seeds + b.seeds,
        lost: a.lost + b.lost,
        not_linearizable: a.not_linearizable + b.not_linearizable,
        two_leaders: a.two_leaders + b.two_leaders,
        undecided: a.undecided + b.undecided,
        broken: a.broken + b.broken,
        operations: a.operations + b.operations,
        answered: a.answered + b.answered,
    }
}
