//! What a run cannot show. Reports list it, so that it never looks as if it had passed.

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;

use crate::base::event::Event;
use crate::base::event::event_text::Lang;
use crate::model::faults::{Direction, Fault};
use crate::model::plan::{Expect, Micros};
use crate::model::wire::data::Consistency;
use crate::model::wire::store::StoreInfo;
use crate::trials::chaos::leaders::{check_overlap, why_terms_prove_nothing};
use crate::trials::chaos::reach::describe_openings_in_cuts;
use crate::trials::chaos::siblings;
use crate::trials::chaos::verdict::Judge;
use crate::trials::harness::recorded_run::{RecordedAction, RecordedFault, RecordedRun};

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
        let (promise, expect) = (self.promise(run), self.plan.expect);
        let is_promised = |is_in_promise| is_in_promise && expect == Expect::Promised;
        let mut found = Vec::new();
        let mut add = |what, why: String| found.push(NotChecked { what, why });
        if is_promised(promise.linearizable) && self.reads() != Consistency::Linearizable {
            let level = self.reads().as_str();
            add(
                Check::LinearizableReads,
                format!(
                    "the guarantee does not cover {level} reads; to check them: --expect linearizable"
                ),
            );
        }
        let Some(store) = self.store else {
            return found;
        };
        if let unread @ 1.. = unread_keys(run) {
            let keys = run.keys.len();
            add(
                Check::LostWrites,
                format!("{unread} of {keys} keys were not read back"),
            );
        }
        if promise.siblings {
            if let count @ 1.. = siblings::count_overwritten(run) {
                add(
                    Check::OverwrittenWrites,
                    format!(
                        "{count} are gone, and the history does not show whether the later writes of their keys had seen them"
                    ),
                );
            }
            if orders_reads(expect) {
                add(
                    Check::OrderOfReads,
                    "the checker expects one value for each read, but a read of siblings returns several"
                        .to_owned(),
                );
            }
        }
        if self.demands_one_leader(&promise)
            && let Some(why) = self.why_leaders_unchecked(store, run)
        {
            add(Check::OneLeader, why);
        }
        if self.demands_convergence(&promise)
            && let Some(why) = why_not_compared(store, self.plan.nodes, run)
        {
            add(Check::Convergence, why);
        }
        if expect == Expect::Available && store.subject().has_operator() {
            let why = "only the operator knows when a majority was alive and connected";
            add(Check::Availability, why.to_owned());
        }
        if let Some(why) = describe_openings_in_cuts(store, Lang::En) {
            add(Check::Connecting, why);
        }
        found
    }

    /// Returns what the faults of a chaos run on an engine have not put to the test.
    pub(crate) fn untested_faults(&self, run: &RecordedRun) -> Option<NotChecked> {
        let store = self.store.filter(|_| !self.subject().is_in_process())?;
        if store.subject().has_operator() {
            let why = "chaos injected none, and cannot see whether you did".to_owned();
            return Some(NotChecked {
                what: Check::Faults,
                why,
            });
        }

        // After a crash, the timers are not the likely reason why no node took over.
        let has_crash = (run.events.iter()).any(|it| matches!(it.event, Event::Crashed { .. }));
        let mut faults = run
            .faults
            .iter()
            .filter(|_| run.nodes.len() >= 3 && !store.has_fixed_leader() && !has_crash);
        let fault =
            faults.find(|fault| has_no_successor(fault, run, store.timers.failover_ms * 1000))?;
        let why = format!(
            "no node took over during fault {} ({}); the store may need longer than its timers say, above all after a pause",
            fault.number, fault.description
        );
        Some(NotChecked {
            what: Check::Failover,
            why,
        })
    }

    fn why_leaders_unchecked(&self, store: &StoreInfo, run: &RecordedRun) -> Option<String> {
        if let Some(why) = why_terms_prove_nothing(store, run) {
            return Some(why.to_owned());
        }
        let mut events = run.events.iter();
        // Before a run, there is no node yet.
        if !run.nodes.is_empty() && !events.any(|timed| matches!(timed.event, Event::Leader { .. }))
        {
            return Some("no probe saw a leader".to_owned());
        }
        let overlap =
            check_overlap(self.plan, run).filter(|_| self.plan.expect == Expect::OneLeader);
        overlap.map(|overlap| {
            format!(
                "it seems that {}, but a node that fails its probes keeps its last role",
                overlap.description
            )
        })
    }

    /// Whether a run that cannot show all that is expected may still find a violation.
    pub(crate) fn can_fail(&self) -> bool {
        let (Some(store), run) = (self.store, &RecordedRun::default()) else {
            return true;
        };
        let promise = self.promise(run);
        // Nodes may also fail to agree on a leader.
        let shows_disagreement = store.client().is_some_and(|client| client.leaders)
            || store.offered_reads().contains(&Consistency::Local);
        let can_diverge = shows_disagreement && !store.subject().has_operator();
        (self.demands_convergence(&promise) && can_diverge)
            || (self.demands_one_leader(&promise) && why_terms_prove_nothing(store, run).is_none())
    }

    /// Returns why `run` shows nothing of what is expected, if that is so.
    pub(crate) fn why_uncheckable(&self, run: &RecordedRun) -> Option<String> {
        let (store, promise) = (self.store?, self.promise(run));
        let needed = match self.plan.expect {
            expect if promise.siblings && orders_reads(expect) => Check::OrderOfReads,
            Expect::Promised if promise.linearizable || promise.no_lost_acks => Check::LostWrites,
            Expect::Promised if promise.converges => Check::Convergence,
            Expect::Promised if promise.one_leader_per_term => Check::OneLeader,
            Expect::Promised => {
                let advice = if store.subject().is_users_program() {
                    "give --expect linearizable, or --expect no-lost-acks"
                } else {
                    "give --expect, or a promise in its recipe"
                };
                let engine = &store.engine;
                return Some(format!(
                    "{engine} promises nothing that can be checked: {advice}"
                ));
            }
            Expect::NoLostAcks => Check::LostWrites,
            Expect::OneLeader => Check::OneLeader,
            Expect::Eventual => Check::Convergence,
            Expect::Available => Check::Availability,
            Expect::Linearizable
            | Expect::Sequential
            | Expect::ReadYourWrites
            | Expect::MonotonicReads => return None,
        };
        let mut missing = self.not_checked(run).into_iter();
        missing
            .find(|one| one.what == needed)
            .map(|one| one.to_string())
    }
}

/// Whether `recorded` took away the leader alone for the time of a `failover`, and no other node began to lead.
fn has_no_successor(recorded: &RecordedFault, run: &RecordedRun, failover: Micros) -> bool {
    let RecordedAction::Fault(
        Fault::Kill { .. }
        | Fault::Pause { .. }
        | Fault::Isolate {
            direction: Direction::Both,
            ..
        },
    ) = recorded.action
    else {
        return false;
    };
    let (from, until) = (recorded.from, recorded.until.unwrap_or(run.schedule_end));
    let leader_at = |at| {
        let mut events = run.events.iter();
        let latest =
            events.rfind(|timed| timed.at <= at && matches!(timed.event, Event::Leader { .. }));
        latest.map_or(run.first_leader.as_ref(), |timed| timed.node.as_ref())
    };
    let is_leader = |at| leader_at(at).is_some_and(|leader| recorded.nodes == [leader.clone()]);
    // An election that the fault has begun may end just after it.
    until >= from + failover && is_leader(from) && is_leader(until) && is_leader(until + failover)
}

fn orders_reads(expect: Expect) -> bool {
    matches!(
        expect,
        Expect::Linearizable | Expect::Sequential | Expect::ReadYourWrites | Expect::MonotonicReads
    )
}

fn unread_keys(run: &RecordedRun) -> usize {
    let reads = run
        .operations
        .iter()
        .filter(|one| one.is_final && one.is_answered());
    let read: BTreeSet<usize> = reads.map(|read| read.key).collect();
    run.keys.len() - read.len()
}

fn why_not_compared(store: &StoreInfo, nodes: usize, run: &RecordedRun) -> Option<String> {
    if !store.offered_reads().contains(&Consistency::Local) {
        return Some("the store client cannot read a single node's data".to_owned());
    }
    if store.subject().has_operator() && nodes < 2 {
        return Some("one endpoint has no other to be compared with".to_owned());
    }
    let state = &run.final_state;
    // The operator's faults may still be active.
    let excused = state
        .not_converged
        .clone()
        .filter(|_| store.subject().has_operator());
    // The report quotes the last lines of a node only once.
    let unobserved = state
        .not_observed
        .as_deref()
        .and_then(|why| why.split("; ").next());
    excused.or(unobserved.map(str::to_owned))
}
