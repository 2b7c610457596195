//! Decides when the faults of a chaos plan begin and end. [`FaultChoice`] then draws what exactly each one does.
//!
//! ```text
//! ── quiet ──[ fault ]── pause ──[ fault ]
//!                                     [ fault ]── pause ──[ fault ]── quiet ──
//! ```
//!
//! Faults mostly come one at a time, so that the effect of each is visible. Every kind occurs once before any is
//! repeated. Lengths are multiples of the election timeout, which for an engine is the time of a whole failover.
//!
//! A seed names a plan, so the order of the random draws must not change.

use std::ops::Range;

use crate::base::rng::{Rng, mix};
use crate::model::faults::target::Target;
use crate::model::faults::{Direction, DiskDamage, Fault, Permille};
use crate::model::plan::{FaultKind, Micros, Schedule};
use crate::model::wire::subject::Subject;
use crate::trials::chaos::duplicates::Duplicates;
use crate::trials::chaos::fault_choice::FaultChoice;
use crate::trials::chaos::plan_generator::ChaosOptions;
use crate::trials::chaos::store_plan::StoreOptions;

/// Gives the faults other random numbers than the operations of the same seed.
const SALT: u64 = 0xc4a0;

/// The first and the last eighth of a run have no faults, up to this time.
const MAX_QUIET: Micros = 3_000_000;

/// How often the next fault begins in the middle of the current one.
const OVERLAP_CHANCE: Permille = 200;

/// The longest fault of an engine, in failovers.
const LONGEST_ENGINE_FAULT: u64 = 4;

pub(super) fn schedule_faults(options: &ChaosOptions, seed: u64, store: StoreOptions) -> Schedule {
    let mut scheduler = Scheduler::new(options, seed, store);

    if scheduler.opens_with_isolated_leader() {
        scheduler.isolate_leader();
    }
    while scheduler.next_start < scheduler.end
        && let Some(kind) = scheduler.next_kind()
    {
        if kind == FaultKind::Crash && restarts_processes(scheduler.subject) {
            scheduler.add_crash_of_processes();
        } else {
            scheduler.add_fault(kind);
        }
    }
    scheduler.schedule
}

/// Whether a crash kills real processes, which then start again from their own files.
pub(super) fn restarts_processes(subject: Subject) -> bool {
    !subject.is_in_process() && !subject.faults_only_connections()
}

/// How a crash of real processes goes.
///
/// A long kill always lets another node take over, and a single kill always leaves a majority that remembers
/// everything. Both can hide what a node forgets in a restart, so the first two forms take turns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CrashForm {
    /// Nodes are killed, and start again before the others can notice. A long kill follows.
    QuickRestart,
    /// All nodes are killed, and they return at different times.
    StaggeredRestart,
    /// The long kill alone, if the run has no time for more.
    LongKill,
}

impl CrashForm {
    /// Returns the form of the `nth` crash, counted from 1, for which the time `free` is left.
    fn choose(
        nth: usize,
        options: &ChaosOptions,
        timeout: Micros,
        free: &Range<Micros>,
    ) -> CrashForm {
        // Only `random` allows a fault on any node. A user's command alone may count on a majority.
        let may_kill_all =
            options.nodes >= 3 && options.clients > 0 && options.targets.contains(&Target::Random);
        let staggered_fits = StaggeredKills::new(free.start, timeout).leader.end <= free.end;
        if nth.is_multiple_of(2) && may_kill_all && staggered_fits {
            return CrashForm::StaggeredRestart;
        }

        // The long kill needs at least as much time again as the recovery from the restart.
        if free.start + 2 * recovery_time(timeout) <= free.end {
            CrashForm::QuickRestart
        } else {
            CrashForm::LongKill
        }
    }
}

/// Returns the time that a store gets after a quick restart.
fn recovery_time(timeout: Micros) -> Micros {
    2 * timeout
}

/// When the nodes of a staggered restart are dead.
///
/// ```text
/// minority  [───────────────────]
/// majority    [─]
/// leader                      [─────────────────]
/// ```
///
/// The majority returns, and takes writes. The minority returns only after the new leader is killed, so that nodes from
/// before and after the restart must elect a leader together.
struct StaggeredKills {
    minority: Range<Micros>,
    majority: Range<Micros>,
    leader: Range<Micros>,
}

impl StaggeredKills {
    fn new(start: Micros, timeout: Micros) -> StaggeredKills {
        let gap = timeout / 4;
        // Enough for an election and some writes.
        let phase = 3 * timeout;

        let majority_dies = start + gap;
        let leader_dies = majority_dies + phase;
        StaggeredKills {
            minority: start..leader_dies + gap,
            majority: majority_dies..majority_dies + gap,
            leader: leader_dies..leader_dies + phase,
        }
    }
}

struct Scheduler<'a> {
    options: &'a ChaosOptions,
    subject: Subject,
    duplicates: Duplicates,
    /// The unit of all lengths.
    timeout: Micros,
    /// When the last fault ends at the latest.
    end: Micros,
    rng: Rng,
    schedule: Schedule,
    /// The kinds that have not occurred in this round. The last one comes next.
    remaining_kinds: Vec<FaultKind>,
    next_start: Micros,
    /// When the pauses after all faults so far are over. After an overlap, this is later than `next_start`.
    recovered_at: Micros,
    /// How many crashes of real processes are scheduled.
    crashes: usize,
}

impl<'a> Scheduler<'a> {
    fn new(options: &'a ChaosOptions, seed: u64, store: StoreOptions) -> Scheduler<'a> {
        let subject = store.store.subject();
        let quiet = (options.time / 8).min(MAX_QUIET);

        let mut timeout = options.election_timeout.as_micros() as Micros;
        if subject.is_users_program() {
            // Their timers are so slow that one fault of the usual length would fill most of a run.
            timeout /= 2;
        }

        Scheduler {
            options,
            subject,
            duplicates: store.duplicates(),
            timeout,
            end: options.time - quiet,
            rng: Rng::new(mix(seed ^ SALT)),
            schedule: Schedule::default(),
            remaining_kinds: Vec::new(),
            next_start: quiet,
            recovered_at: quiet,
            crashes: 0,
        }
    }

    /// A slow engine has time for few faults, so the one that shows the most comes first.
    fn opens_with_isolated_leader(&self) -> bool {
        self.subject.is_behind_gateway()
            && self.options.faults.contains(&FaultKind::Partition)
            && self.options.targets.contains(&Target::Leader)
    }

    /// Adds the opening fault, which counts as the partition of the first round.
    fn isolate_leader(&mut self) {
        self.begin_round();
        self.remaining_kinds
            .retain(|kind| *kind != FaultKind::Partition);

        let isolation = Fault::Isolate {
            nodes: vec![Target::Leader],
            direction: Direction::Both,
        };
        let until = self
            .end
            .min(self.next_start + LONGEST_ENGINE_FAULT * self.timeout);
        self.schedule.inject(isolation, 0, self.next_start, until);

        self.next_start = until + self.draw_pause();
    }

    fn begin_round(&mut self) {
        self.remaining_kinds.clone_from(&self.options.faults);
        self.rng.shuffle(&mut self.remaining_kinds);
    }

    /// Returns `None` if the run has no faults.
    fn next_kind(&mut self) -> Option<FaultKind> {
        if self.remaining_kinds.is_empty() {
            self.begin_round();
        }
        self.remaining_kinds.pop()
    }

    /// Adds one fault of a random length, and decides when the next one begins.
    fn add_fault(&mut self, kind: FaultKind) {
        let start = self.next_start;
        let length = self.draw_length();
        let target = self.draw_target();

        let mut choice = FaultChoice {
            rng: &mut self.rng,
            schedule: &mut self.schedule,
            subject: self.subject,
            duplicates: self.duplicates,
            timeout: self.timeout,
        };
        choice.add(kind, target, start..self.end.min(start + length));

        let after_pause = start + length + self.draw_pause();
        self.recovered_at = self.recovered_at.max(after_pause);
        self.next_start = if self.rng.chance(OVERLAP_CHANCE) {
            start + length / 2
        } else {
            after_pause
        };
    }

    fn add_crash_of_processes(&mut self) {
        // A restart does not overlap with an earlier fault.
        let free = self.recovered_at.max(self.next_start)..self.end;
        self.crashes += 1;

        match CrashForm::choose(self.crashes, self.options, self.timeout, &free) {
            CrashForm::QuickRestart => {
                self.add_quick_restart(free.start);
                self.add_fault(FaultKind::Crash);
            }
            CrashForm::StaggeredRestart => self.add_staggered_restart(free.start),
            CrashForm::LongKill => self.add_fault(FaultKind::Crash),
        }
    }

    fn add_quick_restart(&mut self, at: Micros) {
        // A leader that returns before a failover can pass on what it has forgotten.
        let target = if self.crashes == 1 && self.options.targets.contains(&Target::Leader) {
            Target::Leader
        } else {
            self.draw_target()
        };

        self.add_kill(target, at..at);
        self.next_start = at + recovery_time(self.timeout);
    }

    fn add_staggered_restart(&mut self, at: Micros) {
        let kills = StaggeredKills::new(at, self.timeout);
        let until = kills.leader.end;
        let last_target = if self.options.targets.contains(&Target::Leader) {
            Target::Leader
        } else {
            Target::Random
        };

        self.add_kill(Target::Minority, kills.minority);
        self.add_kill(Target::Majority, kills.majority);
        self.add_kill(last_target, kills.leader);
        self.next_start = until + self.draw_pause();
    }

    fn add_kill(&mut self, target: Target, time: Range<Micros>) {
        let kill = Fault::Kill {
            nodes: vec![target],
            disk: DiskDamage::None,
        };
        self.schedule
            .inject(kill, self.rng.id(), time.start, time.end);
    }

    /// A fault lasts at least two timeouts, so that the nodes react to it, unless the run is too short for that.
    fn draw_length(&mut self) -> Micros {
        let longest = if self.subject.is_behind_gateway() {
            LONGEST_ENGINE_FAULT * self.timeout
        } else {
            (10 * self.timeout).min(self.options.time / 6)
        };
        let shortest = longest.min(2 * self.timeout);

        self.rng.between(shortest, longest)
    }

    fn draw_pause(&mut self) -> Micros {
        let most_timeouts = if self.subject.is_behind_gateway() {
            2
        } else {
            4
        };
        self.rng.between(self.timeout, most_timeouts * self.timeout)
    }

    fn draw_target(&mut self) -> Target {
        let targets = &self.options.targets;
        let position = self.rng.below(targets.len().max(1) as u64) as usize;
        targets.get(position).cloned().unwrap_or(Target::Random)
    }
}

#[cfg(test)]
mod tests {
    use super::CrashForm::{LongKill, QuickRestart, StaggeredRestart};
    use super::*;
    use crate::trials::chaos::plan_generator::tests::options;

    #[test]
    fn crashes_alternate_between_the_forms_that_fit() {
        let timeout = 100;
        for (nth, target, time_left, expected) in [
            (1, Target::Random, 1000, QuickRestart),
            (2, Target::Random, 1000, StaggeredRestart),
            (3, Target::Random, 1000, QuickRestart),
            (2, Target::Leader, 1000, QuickRestart),
            (2, Target::Random, 625, StaggeredRestart),
            (2, Target::Random, 624, QuickRestart),
            (2, Target::Random, 400, QuickRestart),
            (2, Target::Random, 399, LongKill),
        ] {
            let options = options(&[FaultKind::Crash], &[target]);
            let form = CrashForm::choose(nth, &options, timeout, &(0..time_left));
            assert_eq!(form, expected, "crash {nth} with {time_left} left");
        }
    }
}
