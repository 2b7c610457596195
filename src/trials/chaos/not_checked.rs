//! Finds what a run cannot show. Reports list it, so that it never looks as if it had passed.
//!
//! Most gaps only accompany the verdict. A gap in the main part of what is expected makes the verdict unknown
//! ([`Judge::why_uncheckable`]). With an empty run, the same functions tell beforehand what no run on a store can show.

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;

use crate::base::event::Event;
use crate::base::event::event_text::Lang;
use crate::base::types::NodeId;
use crate::model::faults::{Direction, Fault};
use crate::model::plan::{Expect, Micros};
use crate::model::wire::data::Consistency;
use crate::model::wire::store::{Promise, StoreInfo};
use crate::trials::chaos::leaders::{check_overlap, why_terms_prove_nothing};
use crate::trials::chaos::reach::describe_openings_in_cuts;
use crate::trials::chaos::run_facts::has_crash;
use crate::trials::chaos::siblings;
use crate::trials::chaos::verdict::Judge;
use crate::trials::harness::recorded_run::{RecordedAction, RecordedFault, RecordedRun};

/// What a run may fail to check. Its name is a value of the JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(into = "&str")]
pub(crate) enum Check {
    LinearizableReads,
    LostWrites,
    OverwrittenWrites,
    OrderOfReads,
    OneLeader,
    Convergence,
    Availability,
    Faults,
    Failover,
    Command,
    Connecting,
}

impl From<Check> for &str {
    fn from(check: Check) -> &'static str {
        match check {
            Check::LinearizableReads => "linearizable reads",
            Check::LostWrites => "lost writes",
            Check::OverwrittenWrites => "overwritten writes",
            Check::OrderOfReads => "order of reads",
            Check::OneLeader => "one leader",
            Check::Convergence => "convergence",
            Check::Availability => "availability",
            Check::Faults => "faults",
            Check::Failover => "failover",
            Check::Command => "requests of the command",
            Check::Connecting => "failures to connect",
        }
    }
}

#[derive(Debug, Clone, Serialize)]
pub(crate) struct NotChecked {
    pub(crate) what: Check,
    pub(crate) why: String,
}

impl fmt::Display for NotChecked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "not checked: {}: {}", <&str>::from(self.what), self.why)
    }
}

impl Judge<'_> {
    /// Returns the parts of the promise or the expectation that `run` does not show.
    pub(crate) fn not_checked(&self, run: &RecordedRun) -> Vec<NotChecked> {
        let promise = &self.promise(run);

        let mut gaps = vec![(Check::LinearizableReads, self.why_reads_uncovered(promise))];
        if let Some(store) = self.store {
            gaps.extend([
                (Check::LostWrites, why_losses_unchecked(run)),
                (
                    Check::OverwrittenWrites,
                    why_overwrites_unchecked(promise, run),
                ),
                (Check::OrderOfReads, self.why_order_unchecked(promise)),
                (Check::OneLeader, self.why_leaders_unchecked(store, run)),
                (Check::Convergence, self.why_not_compared(store, run)),
                (Check::Availability, self.why_availability_unchecked()),
                (
                    Check::Connecting,
                    describe_openings_in_cuts(store, Lang::En),
                ),
            ]);
        }

        gaps.into_iter()
            .filter_map(|(what, why)| Some(NotChecked { what, why: why? }))
            .collect()
    }

    fn why_reads_uncovered(&self, promise: &Promise) -> Option<String> {
        let is_promised = promise.linearizable && self.plan.expect == Expect::Promised;
        if !is_promised || self.reads() == Consistency::Linearizable {
            return None;
        }

        let level = self.reads().as_str();
        Some(format!(
            "the guarantee does not cover {level} reads; to check them: --expect linearizable"
        ))
    }

    fn why_order_unchecked(&self, promise: &Promise) -> Option<String> {
        if !promise.siblings || !orders_reads(self.plan.expect) {
            return None;
        }

        let why = "the checker expects one value for each read, \
            but a read of siblings returns several";
        Some(why.to_owned())
    }

    fn why_leaders_unchecked(&self, store: &StoreInfo, run: &RecordedRun) -> Option<String> {
        if !self.demands_one_leader(&store.promise) {
            return None;
        }
        if let Some(why) = why_terms_prove_nothing(store, run) {
            return Some(why.to_owned());
        }

        // The empty run before the start has no nodes.
        let has_seen_leader = run
            .events
            .iter()
            .any(|timed| matches!(timed.event, Event::Leader { .. }));
        if !has_seen_leader && !run.nodes.is_empty() {
            return Some("no probe saw a leader".to_owned());
        }

        if self.plan.expect != Expect::OneLeader {
            return None;
        }
        let overlap = check_overlap(self.plan, run)?.description;
        Some(format!(
            "it seems that {overlap}, but a node that fails its probes keeps its last role"
        ))
    }

    fn why_not_compared(&self, store: &StoreInfo, run: &RecordedRun) -> Option<String> {
        if !self.demands_convergence(&store.promise) {
            return None;
        }
        if !store.offered_reads().contains(&Consistency::Local) {
            return Some("the store client cannot read a single node's data".to_owned());
        }

        if store.subject().has_operator() {
            if self.plan.nodes < 2 {
                return Some("one endpoint has no other to be compared with".to_owned());
            }
            // The operator's faults may still be active, so a difference is no violation.
            if let Some(why) = &run.final_state.not_converged {
                return Some(why.clone());
            }
        }

        // After a semicolon, the reason may quote the last lines of a node. The verdict already has those.
        let why = run.final_state.not_observed.as_deref()?;
        why.split("; ").next().map(str::to_owned)
    }

    fn why_availability_unchecked(&self) -> Option<String> {
        if self.plan.expect != Expect::Available || !self.subject().has_operator() {
            return None;
        }
        Some("only the operator knows when a majority was alive and connected".to_owned())
    }

    /// Returns what the faults of a chaos run on an engine have not put to the test.
    pub(crate) fn untested_faults(&self, run: &RecordedRun) -> Option<NotChecked> {
        let store = self.store?;
        if store.subject().is_in_process() {
            return None;
        }

        if store.subject().has_operator() {
            return Some(NotChecked {
                what: Check::Faults,
                why: "chaos injected none, and cannot see whether you did".to_owned(),
            });
        }
        Some(NotChecked {
            what: Check::Failover,
            why: why_failover_untested(store, run)?,
        })
    }

    /// Whether a run that cannot show all that is expected may still find a violation.
    pub(crate) fn can_fail(&self) -> bool {
        let Some(store) = self.store else {
            return true;
        };

        // Nodes can differ in their data, or in the leader that they name.
        let shows_disagreement = store.client().is_some_and(|client| client.leaders)
            || store.offered_reads().contains(&Consistency::Local);
        let can_diverge = shows_disagreement && !store.subject().has_operator();
        let shows_terms = why_terms_prove_nothing(store, &RecordedRun::default()).is_none();

        (self.demands_convergence(&store.promise) && can_diverge)
            || (self.demands_one_leader(&store.promise) && shows_terms)
    }

    /// Returns why `run` does not show the main part of what is expected, if that is so.
    pub(crate) fn why_uncheckable(&self, run: &RecordedRun) -> Option<String> {
        let store = self.store?;
        let promise = &store.promise;

        let needed = match self.plan.expect {
            expect if promise.siblings && orders_reads(expect) => Check::OrderOfReads,
            Expect::Promised if promise.linearizable || promise.no_lost_acks => Check::LostWrites,
            Expect::Promised if promise.converges => Check::Convergence,
            Expect::Promised if promise.one_leader_per_term => Check::OneLeader,
            Expect::Promised => return Some(describe_empty_promise(store)),
            Expect::NoLostAcks => Check::LostWrites,
            Expect::OneLeader => Check::OneLeader,
            Expect::Eventual => Check::Convergence,
            Expect::Available => Check::Availability,
            Expect::Linearizable
            | Expect::Sequential
            | Expect::ReadYourWrites
            | Expect::MonotonicReads => return None,
        };

        let gaps = self.not_checked(run);
        let gap = gaps.iter().find(|gap| gap.what == needed)?;
        Some(gap.to_string())
    }
}

fn describe_empty_promise(store: &StoreInfo) -> String {
    let advice = if store.subject().is_users_program() {
        "give --expect linearizable, or --expect no-lost-acks"
    } else {
        "give --expect, or a promise in its recipe"
    };
    format!(
        "{} promises nothing that can be checked: {advice}",
        store.engine
    )
}

fn orders_reads(expect: Expect) -> bool {
    matches!(
        expect,
        Expect::Linearizable | Expect::Sequential | Expect::ReadYourWrites | Expect::MonotonicReads
    )
}

fn why_losses_unchecked(run: &RecordedRun) -> Option<String> {
    let final_reads = run
        .operations
        .iter()
        .filter(|read| read.is_final && read.is_answered());
    let keys_read: BTreeSet<usize> = final_reads.map(|read| read.key).collect();

    let keys = run.keys.len();
    match keys - keys_read.len() {
        0 => None,
        unread => Some(format!("{unread} of {keys} keys were not read back")),
    }
}

fn why_overwrites_unchecked(promise: &Promise, run: &RecordedRun) -> Option<String> {
    if !promise.siblings {
        return None;
    }

    match siblings::count_overwritten(run) {
        0 => None,
        count => Some(format!(
            "{count} are gone, and the history does not show \
            whether the later writes of their keys had seen them"
        )),
    }
}

fn why_failover_untested(store: &StoreInfo, run: &RecordedRun) -> Option<String> {
    let can_fail_over = run.nodes.len() >= 3 && !store.has_fixed_leader();
    // After a crash, the timers are not the likely reason why no node took over.
    if !can_fail_over || has_crash(run) {
        return None;
    }

    let failover = store.timers.failover_ms * 1000;
    let fault = run
        .faults
        .iter()
        .find(|fault| has_no_successor(fault, run, failover))?;
    Some(format!(
        "no node took over during fault {} ({}); \
        the store may need longer than its timers say, above all after a pause",
        fault.number, fault.description
    ))
}

/// Whether `fault` took away the leader alone for the time of a `failover`, and no other node began to lead.
fn has_no_successor(fault: &RecordedFault, run: &RecordedRun, failover: Micros) -> bool {
    let removes_nodes = matches!(
        fault.action,
        RecordedAction::Fault(
            Fault::Kill { .. }
                | Fault::Pause { .. }
                | Fault::Isolate {
                    direction: Direction::Both,
                    ..
                }
        )
    );
    let [node] = fault.nodes.as_slice() else {
        return false;
    };

    let until = fault.until.unwrap_or(run.schedule_end);
    let is_long = until >= fault.from + failover;

    // An election that the fault has begun may end just after it.
    let moments = [fault.from, until, until + failover];
    removes_nodes && is_long && moments.iter().all(|at| leader_at(run, *at) == Some(node))
}

/// Returns the node that was the last to begin to lead by the time `at`.
fn leader_at(run: &RecordedRun, at: Micros) -> Option<&NodeId> {
    let mut events = run.events.iter();
    match events.rfind(|timed| timed.at <= at && matches!(timed.event, Event::Leader { .. })) {
        Some(elected) => elected.node.as_ref(),
        None => run.first_leader.as_ref(),
    }
}
