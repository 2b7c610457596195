//! Draws what exactly a fault of a given kind does: a `disk` fault, for example, becomes a slow disk or a wiped one.
//!
//! The faults are milder than those of the simulator. Times and probabilities are round, because users read them.
//!
//! A seed names a plan, so the order of the random draws must not change. That is why some draws happen even if the
//! store leaves no choice.

use std::ops::Range;
use std::time::Duration;

use crate::base::rng::Rng;
use crate::model::faults::target::Target;
use crate::model::faults::{Direction, DiskDamage, Fault, LinkFault, Permille};
use crate::model::plan::{AdminOperation, FaultKind, Micros, Schedule};
use crate::model::wire::subject::Subject;
use crate::trials::chaos::duplicates::Duplicates;

const MILLISECOND: Micros = 1000;
const HALF: Permille = 500;
const PPM_PER_PERCENT: u32 = 10_000;

pub(super) struct FaultChoice<'a> {
    pub(super) rng: &'a mut Rng,
    pub(super) schedule: &'a mut Schedule,
    pub(super) subject: Subject,
    pub(super) duplicates: Duplicates,
    /// The election timeout. Delays are a fraction of it.
    pub(super) timeout: Micros,
}

impl FaultChoice<'_> {
    /// Adds a fault of `kind` to the schedule.
    pub(super) fn add(&mut self, kind: FaultKind, target: Target, time: Range<Micros>) {
        // During the run, this decides which nodes the target selects.
        let seed = self.rng.id();
        if self.subject.faults_only_connections() {
            return self.add_on_server(kind, &target, seed, time);
        }

        let fault = match kind {
            FaultKind::Crash => self.crash(vec![target]),
            FaultKind::Partition => self.partition(target),
            FaultKind::Delay | FaultKind::Drop | FaultKind::Duplicate | FaultKind::Reorder => {
                self.link_fault(kind, target)
            }
            FaultKind::Pause => Fault::Pause {
                nodes: vec![target],
            },
            FaultKind::Skew => self.clock_fault(vec![target]),
            FaultKind::Disk => self.disk_fault(vec![target]),
            FaultKind::Membership => return self.add_membership_change(target, seed, time.start),
        };
        self.schedule.inject(fault, seed, time.start, time.end);
    }

    /// Of a user's server, we can break only the connections of its clients.
    fn add_on_server(&mut self, kind: FaultKind, target: &Target, seed: u64, time: Range<Micros>) {
        let parts = match kind {
            FaultKind::Crash => vec![(LinkFault::CUT, time)],
            FaultKind::Delay => vec![(self.client_delay(), time)],
            // The only other kind is a drop. TCP loses nothing, so a brief outage discards what a delay has held back.
            _ => {
                let last_tenth = time.end - (time.end - time.start) / 10..time.end;
                vec![(self.client_delay(), time), (LinkFault::CUT, last_tenth)]
            }
        };

        for (fault, time) in parts {
            let nodes = vec![target.clone()];
            self.schedule
                .inject(Fault::Client { nodes, fault }, seed, time.start, time.end);
        }
    }

    fn client_delay(&mut self) -> LinkFault {
        LinkFault {
            delay: self.draw_time(self.timeout / 10, self.timeout / 2),
            ..LinkFault::default()
        }
    }

    fn add_membership_change(&mut self, target: Target, seed: u64, at: Micros) {
        let has_fixed_members = self.subject.is_behind_gateway();
        let request = match self.rng.below(4) {
            _ if has_fixed_members => (AdminOperation::Transfer, None),
            0 => (AdminOperation::Add, None),
            // Members leave one at a time.
            1 if target.is_group() => (AdminOperation::Remove, Some(Target::Random)),
            1 => (AdminOperation::Remove, Some(target)),
            _ => (AdminOperation::Transfer, None),
        };
        self.schedule.operate(at, request, seed);
    }

    fn crash(&mut self, nodes: Vec<Target>) -> Fault {
        let is_power_failure = self.rng.chance(HALF);
        let disk = if is_power_failure && !self.subject.is_behind_gateway() {
            DiskDamage::LoseUnsynced
        } else {
            DiskDamage::None
        };
        Fault::Kill { nodes, disk }
    }

    fn partition(&mut self, target: Target) -> Fault {
        let direction = match self.rng.below(6) {
            0 => Direction::In,
            1 => Direction::Out,
            _ => Direction::Both,
        };

        match target {
            // The nodes of a group still hear each other.
            Target::Minority | Target::Majority => Fault::Partition {
                groups: vec![vec![target]],
                one_way: false,
            },
            _ => Fault::Isolate {
                nodes: vec![target],
                direction,
            },
        }
    }

    /// Returns a fault of either the outgoing or the incoming messages of `target`.
    fn link_fault(&mut self, kind: FaultKind, target: Target) -> Fault {
        let is_outgoing = self.rng.chance(HALF);
        let (from, to) =
            if kind == FaultKind::Duplicate && self.duplicates == Duplicates::FromLeader {
                // On the links of other senders, the fault would do nothing.
                (Target::Leader, Target::All)
            } else if is_outgoing {
                (target, Target::All)
            } else {
                (Target::All, target)
            };

        let mut fault = LinkFault::default();
        match kind {
            FaultKind::Delay => {
                fault.delay = self.draw_time(5 * MILLISECOND, self.timeout / 4);
                fault.jitter = self.draw_time(MILLISECOND, self.timeout / 4);
            }
            FaultKind::Drop => {
                fault.loss = self.draw_percent(2, 20);
                fault.burst = self.draw_percent(0, 79);
            }
            FaultKind::Duplicate => fault.duplicate = self.draw_percent(5, 40),
            FaultKind::Reorder => fault.reorder = self.draw_percent(5, 40),
            _ => unreachable!("{kind:?} is no fault of a link"),
        }

        let one_way = true;
        Fault::links(vec![from], vec![to], fault, one_way)
    }

    /// Returns a clock that jumps ahead, runs fast, or runs slow.
    fn clock_fault(&mut self, nodes: Vec<Target>) -> Fault {
        let speed_in_percent = match self.rng.below(3) {
            0 => {
                let by = self.draw_time(self.timeout / 4, 2 * self.timeout);
                return Fault::ClockJump { nodes, by };
            }
            1 => self.rng.between(110, 140),
            _ => self.rng.between(70, 90),
        };

        let rate_ppm = PPM_PER_PERCENT * speed_in_percent as u32;
        Fault::ClockSkew { nodes, rate_ppm }
    }

    fn disk_fault(&mut self, nodes: Vec<Target>) -> Fault {
        match self.rng.below(5) {
            0 => Fault::FailSync { nodes },
            1 => Fault::CorruptTail { nodes },
            2 => Fault::Kill {
                nodes,
                disk: DiskDamage::Wipe,
            },
            _ => Fault::SlowDisk {
                nodes,
                by: self.draw_time(2 * MILLISECOND, self.timeout / 4),
            },
        }
    }

    /// Returns a time in whole milliseconds.
    fn draw_time(&mut self, least: Micros, most: Micros) -> Duration {
        Duration::from_millis(self.rng.between(least / MILLISECOND, most / MILLISECOND))
    }

    /// Returns a probability from `least` to `most` percent.
    fn draw_percent(&mut self, least: u64, most: u64) -> Permille {
        10 * self.rng.between(least, most) as Permille
    }
}
