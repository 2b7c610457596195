//! Judges a live run. The checks of the client history are the ones that judge simulated runs. The
//! other checks use only what can be observed from outside.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::base::event::Event;
use crate::base::event::event_text::Lang;
use crate::base::order::Sort;
use crate::base::types::{LeaderTerm, NodeId, Term};
use crate::check::history::{Call, Completion};
use crate::check::{Budget, Explanation, History, explain_sequential};
use crate::model::plan::history_check::{self, HistoryVerdict, HistoryViolation, Requirement};
use crate::model::plan::{Expect, Plan};
use crate::model::wire::data::Consistency;
use crate::model::wire::store::{Promise, StoreInfo};
use crate::model::wire::subject::Subject;
use crate::trials::chaos::losses::{
    Losses, final_history, find_losses, lost_in_conflicts, missing_in_final_reads,
};
use crate::trials::chaos::measures::{Measures, OutsideFaults};
use crate::trials::chaos::reach::describe_bypasses;
use crate::trials::chaos::{availability, explanation, node_states, siblings};
use crate::trials::harness::final_reads::strongest_read;
use crate::trials::harness::recorded_run::{RecordedOperation, RecordedRun};

/// Time for the checker. Explaining a violation may take as long again.
pub const JUDGING_TIMEOUT: Duration = Duration::from_secs(60);

const NO_LOSS: &str = "no acknowledged write may be lost";

#[derive(Debug, Clone)]
pub enum Verdict {
    Kept,
    Broken(BrokenPromise),
    /// The run does not show whether the promise was kept. The text says why.
    Unknown(String),
}

#[derive(Debug, Clone)]
pub struct BrokenPromise {
    pub invariant: String,
    pub description: String,
    /// The operations that show the violation, by the number of their invocation in the history.
    pub events: Vec<usize>,
    /// The smallest set of operations that have no valid order, if the violation is of that kind.
    pub explanation: Option<Explanation>,
}

impl BrokenPromise {
    pub fn new(invariant: &str, description: String) -> BrokenPromise {
        BrokenPromise {
            invariant: invariant.to_owned(),
            description,
            events: Vec::new(),
            explanation: None,
        }
    }

    pub(crate) fn is_loss(&self) -> bool {
        self.invariant == NO_LOSS
    }
}

/// Judges a run on the built-in store. A run without a violation counts as unknown if it is too
/// uneventful to prove anything.
pub fn judge(plan: &Plan, run: &RecordedRun, losses: &Losses, measures: &Measures) -> Verdict {
    Judge::new(plan, None).verdict(run, losses, measures)
}

/// Judges a run on the built-in store that counts as a success even if little happened in it.
pub fn judge_observations(plan: &Plan, run: &RecordedRun, losses: &Losses) -> Verdict {
    Judge::new(plan, None).observations(run, losses)
}

/// Judges runs on any store.
#[derive(Clone, Copy)]
pub(crate) struct Judge<'a> {
    pub(crate) plan: &'a Plan,
    /// As fetched after the run, so that it names all bypasses. `None`: the built-in store.
    pub(crate) store: Option<&'a StoreInfo>,
    /// The reads that the user chose. An expectation other than the promise covers them, however weak they are.
    pub(crate) consistency: Option<Consistency>,
}

impl<'a> Judge<'a> {
    pub(crate) fn new(plan: &'a Plan, store: Option<&'a StoreInfo>) -> Judge<'a> {
        Judge {
            plan,
            store,
            consistency: None,
        }
    }

    pub(crate) fn subject(&self) -> Subject {
        Subject::of(self.store)
    }

    /// What probes report about an engine is no proof, so only its history counts.
    pub(crate) fn losses(&self, run: &RecordedRun) -> Losses {
        use Subject::{Attached, BareEngine, BuiltIn, Engine, Program, Servers, Service, Sites};
        let lost = match self.subject() {
            BuiltIn => return find_losses(run),
            _ if self.promise(run).siblings => return siblings::find_losses(run),
            Sites => lost_in_conflicts(run),
            Engine | BareEngine | Program | Service | Servers | Attached => {
                missing_in_final_reads(run)
            }
        };
        let unreported = Vec::new();
        Losses { lost, unreported }
    }

    /// Like [`Judge::observations`], but a run that is too uneventful to prove anything counts as unknown.
    pub(crate) fn verdict(
        &self,
        run: &RecordedRun,
        losses: &Losses,
        measures: &Measures,
    ) -> Verdict {
        match (
            self.observations(run, losses),
            why_inconclusive(self.subject(), run, measures),
        ) {
            (Verdict::Kept, Some(why)) => Verdict::Unknown(why),
            (verdict, _) => verdict,
        }
    }

    /// Judges a run in which only a user's command sent requests, so that there is no history.
    pub(crate) fn convergence(&self, run: &RecordedRun) -> Verdict {
        let plan = &Plan {
            expect: Expect::Eventual,
            ..self.plan.clone()
        };
        let unknown = self.bypass().map(Verdict::Unknown);
        let verdict =
            unknown.or_else(|| Judge { plan, ..*self }.check_settled(&self.promise(run), run));
        let verdict = verdict.or_else(|| why_no_fault(self.subject(), run).map(Verdict::Unknown));
        self.if_replicated(verdict.unwrap_or(Verdict::Kept))
    }

    /// Takes back a pass of nodes that may only share their data. A violation still counts.
    fn if_replicated(&self, verdict: Verdict) -> Verdict {
        let doubt = self.store.and_then(|store| store.replication_doubt.clone());
        match (verdict, doubt) {
            (Verdict::Kept, Some(doubt)) => Verdict::Unknown(doubt),
            (verdict, _) => verdict,
        }
    }

    pub(crate) fn observations(&self, run: &RecordedRun, losses: &Losses) -> Verdict {
        let mut verdict = self.trusting_refusals(run, losses);
        if let (Verdict::Broken(broken), Some(place)) =
            (&mut verdict, self.store.and_then(StoreInfo::not_done))
        {
            let doubted = with_unknown_refusals(run);
            if !matches!(
                self.trusting_refusals(&doubted, &self.losses(&doubted)),
                Verdict::Broken(_)
            ) {
                broken.description += &format!(
                    "; this verdict depends on `not-done` ({place}): if a write can take effect although it got such an answer, remove that answer from the list"
                );
            }
        }
        self.if_replicated(verdict)
    }

    fn trusting_refusals(&self, run: &RecordedRun, losses: &Losses) -> Verdict {
        let (plan, promise) = (self.plan, &self.promise(run));
        if let Some(why) = self.bypass() {
            return Verdict::Unknown(why);
        }
        let single = promise.siblings.then(|| siblings::with_single_values(run));
        let (whole, run) = (run, single.as_ref().unwrap_or(run));
        if let Some(broken) = self.check_leaders(promise, run) {
            return Verdict::Broken(broken);
        }
        if run.is_shared
            && let Some((key, value)) = run.foreign_value()
        {
            return Verdict::Unknown(format!(
                "{key} had the value {value}, which this run never wrote: another client writes to the same keys"
            ));
        }
        let check_losses = || self.check_losses(promise, run, losses).map(Verdict::Broken);
        // The keys of other stores are read back even if their nodes differ, and a loss says more than a difference.
        let is_read_back =
            !self.subject().is_in_process() && run.final_state.not_observed.is_none();
        let verdict = self
            .check_history(promise, run)
            .or_else(|| is_read_back.then(check_losses).flatten())
            .or_else(|| self.check_settled(promise, run))
            .or_else(check_losses)
            .or_else(|| self.why_uncheckable(whole).map(Verdict::Unknown));
        match verdict {
            Some(verdict) => verdict,
            None if plan.expect == Expect::Available => match self.why_client_is_suspect(run) {
                Some(why) => Verdict::Unknown(why.to_owned()),
                None => availability::judge(plan, whole),
            },
            None => Verdict::Kept,
        }
    }

    /// Names what the faults have missed.
    pub(crate) fn bypass(&self) -> Option<String> {
        describe_bypasses(&self.store?.bypasses, Lang::En)
    }

    /// Returns why writes that failed may say nothing about the availability of an engine.
    pub(crate) fn why_client_is_suspect(&self, run: &RecordedRun) -> Option<&'static str> {
        let mut writes = run.scheduled().filter(|one| one.is_write()).peekable();
        let all_failed = writes.peek().is_some() && !writes.any(RecordedOperation::is_acknowledged);
        (self.subject().is_behind_gateway() && all_failed).then_some(
            "no write was ever acknowledged, so the store client may be at fault; try: cluster put KEY VALUE",
        )
    }

    pub(super) fn promise(&self, run: &RecordedRun) -> Promise {
        match self.store {
            Some(store) => store.promise.clone(),
            None => self.plan.mode.promise(has_lost_disks(run)),
        }
    }

    /// Returns the level of the clients' reads.
    pub(super) fn reads(&self) -> Consistency {
        self.consistency
            .unwrap_or(strongest_read(self.store, self.plan.mode))
    }

    pub(super) fn demands_convergence(&self, promise: &Promise) -> bool {
        match self.plan.expect {
            Expect::Promised => promise.converges,
            Expect::Eventual => true,
            _ => self.subject().shows_logs(),
        }
    }

    /// Checks that no term has two leaders and, if expected, that no two nodes act as leaders at the same time.
    pub(super) fn check_leaders(
        &self,
        promise: &Promise,
        run: &RecordedRun,
    ) -> Option<BrokenPromise> {
        let is_expected = self.plan.expect == Expect::OneLeader;
        match self.store {
            None if is_expected => check_terms(run)
                .or_else(|| check_overlap(self.plan, run))
                .or_else(|| check_acknowledging_leaders(run)),
            None if promise.one_leader_per_term => check_terms(run),
            Some(store)
                if self.demands_one_leader(promise)
                    && why_terms_prove_nothing(store, run).is_none() =>
            {
                check_terms(run)
            }
            _ => None,
        }
    }

    pub(super) fn demands_one_leader(&self, promise: &Promise) -> bool {
        match self.plan.expect {
            Expect::Promised => promise.one_leader_per_term,
            expect => expect == Expect::OneLeader,
        }
    }

    /// Returns `None` if the history meets the requirement.
    pub(super) fn check_history(&self, promise: &Promise, run: &RecordedRun) -> Option<Verdict> {
        let weakest = match self.plan.expect {
            Expect::Promised => Consistency::Linearizable,
            _ => self.reads(),
        };
        let judged = run.history(
            weakest == Consistency::Linearizable,
            weakest != Consistency::Local,
        );
        let all_reads = run.history_of(|_| true);
        let requirement = match self.plan.expect {
            // Settling has compared the nodes of an engine.
            Expect::Eventual if !self.subject().shows_logs() => Requirement::Nothing,
            _ if promise.siblings => Requirement::Nothing,
            expect => expect.requirement_under(promise),
        };
        let deadline = Instant::now() + JUDGING_TIMEOUT;
        let budget = Budget::from(deadline);
        match history_check::check_history(requirement, &judged, &all_reads, budget, deadline) {
            HistoryVerdict::Kept => None,
            HistoryVerdict::Undecided(why) => Some(Verdict::Unknown(why)),
            HistoryVerdict::Broken(violation) => {
                let history = match requirement {
                    Requirement::Linearizable | Requirement::Sequential => &judged,
                    Requirement::Nothing | Requirement::Has(_) => &all_reads,
                };
                Some(Verdict::Broken(explain_violation(history, violation)))
            }
        }
    }

    /// Returns `None` if the cluster recovered, or did not have to.
    fn check_settled(&self, promise: &Promise, run: &RecordedRun) -> Option<Verdict> {
        if let Some(why) = &run.final_state.not_observed {
            return Some(Verdict::Unknown(format!(
                "the final state is unknown: {why}"
            )));
        }
        let why = run.final_state.not_converged.as_ref()?;
        let description = format!("after all faults were healed: {why}");
        if self.subject().has_operator() {
            None
        } else if self.demands_convergence(promise) {
            Some(Verdict::Broken(BrokenPromise::new(
                "convergence",
                description,
            )))
        } else {
            Some(Verdict::Unknown(description))
        }
    }

    /// Checks that no write is lost. Where that is allowed, built-in nodes must have reported it.
    fn check_losses(
        &self,
        promise: &Promise,
        run: &RecordedRun,
        losses: &Losses,
    ) -> Option<BrokenPromise> {
        let missing = match self.plan.expect {
            Expect::Promised if Expect::Promised.may_lose_under(promise) => &losses.unreported,
            Expect::Promised | Expect::NoLostAcks => &losses.lost,
            _ => return None,
        };
        let mut broken = describe_losses(run, missing)?;
        // The checker knows no concurrent writes that must both stay.
        if !self.subject().is_in_process() {
            // Among equally short cases, this prefers the key that the description names.
            let mut writes = Vec::from_iter(missing.iter().map(|n| &run.operations[*n]));
            writes.order_by_key(|write| std::cmp::Reverse(write.returned));
            let keys = writes.iter().map(|write| write.key);
            broken.explanation = explanation::shortest_case(&final_history(run), keys);
        }
        Some(broken)
    }
}

/// Returns `run` as if each refused write may have happened.
fn with_unknown_refusals(run: &RecordedRun) -> RecordedRun {
    let mut run = run.clone();
    let unused = run
        .operations
        .iter()
        .map(|it| it.process + 1)
        .max()
        .unwrap_or(0)..;
    let refused = run
        .operations
        .iter_mut()
        .filter(|it| it.is_write() && it.is_rejected);
    // Nothing follows an unknown outcome in its process.
    for (operation, process) in refused.zip(unused) {
        (operation.is_rejected, operation.end, operation.process) =
            (false, Completion::Unknown, process);
    }
    run
}

fn has_lost_disks(run: &RecordedRun) -> bool {
    run.events.iter().any(|event| event.event == Event::Wiped)
}

/// Returns why the leaders that probes saw say nothing about the safety of elections, if that is so.
pub(super) fn why_terms_prove_nothing(
    store: &StoreInfo,
    run: &RecordedRun,
) -> Option<&'static str> {
    if !store
        .client()
        .is_some_and(|client| client.leaders && client.terms)
    {
        Some("the store client does not report both leaders and terms")
    } else if has_lost_disks(run) {
        Some("a node that lost its disk may vote twice in one term")
    } else {
        None
    }
}

fn check_terms(run: &RecordedRun) -> Option<BrokenPromise> {
    let mut leaders: BTreeMap<Term, &NodeId> = BTreeMap::new();
    for event in &run.events {
        let (Event::Leader { term }, Some(node)) = (&event.event, &event.node) else {
            continue;
        };
        let other = *leaders.entry(*term).or_insert(node);
        if other != node {
            let description = format!("{other} and {node} both lead term {term}");
            return Some(BrokenPromise::new("election safety", description));
        }
    }
    None
}

pub(super) fn check_overlap(plan: &Plan, run: &RecordedRun) -> Option<BrokenPromise> {
    let min_duration = 2 * plan.scale.election_timeout;
    node_states::two_leaders(run, min_duration).map(|(a, b, at)| {
        let at = at as f64 / 1e6;
        let description =
            format!("{a} and {b} both lead at {at:.3} s, each for more than two election timeouts");
        BrokenPromise::new("one leader", description)
    })
}

/// Finds a write that was acknowledged by an old leader although a later leader had acknowledged
/// another write before it was invoked.
fn check_acknowledging_leaders(run: &RecordedRun) -> Option<BrokenPromise> {
    let acknowledged = run
        .operations
        .iter()
        .filter(|operation| operation.is_acknowledged());
    let leader_term = |operation: &RecordedOperation| {
        let entry = operation.entry.as_ref()?;
        let (term, leader) = (entry.term, entry.leader.clone());
        Some(LeaderTerm { term, leader })
    };
    let mut writes: Vec<(&RecordedOperation, LeaderTerm)> = acknowledged
        .filter_map(|operation| Some((operation, leader_term(operation)?)))
        .collect();
    writes.order_by_key(|(operation, _)| operation.returned);
    let mut by_invocation: Vec<&(&RecordedOperation, LeaderTerm)> = writes.iter().collect();
    by_invocation.order_by_key(|(operation, _)| operation.invoked);
    let mut acknowledged_before = writes.iter().peekable();
    let mut latest: Option<&(&RecordedOperation, LeaderTerm)> = None;
    for later in by_invocation {
        while let Some(earlier) =
            acknowledged_before.next_if(|(write, _)| write.returned < Some(later.0.invoked))
        {
            if latest.is_none_or(|latest| latest.1 < earlier.1) {
                latest = Some(earlier);
            }
        }
        if let Some(conflicting) = latest.filter(|latest| latest.1 > later.1) {
            let mut broken = BrokenPromise::new(
                "one leader",
                format!(
                    "{} was acknowledged by {}, though {}, a later leader, had acknowledged {} before it was invoked",
                    describe_write(run, later.0),
                    later.1.leader,
                    conflicting.1.leader,
                    describe_write(run, conflicting.0)
                ),
            );
            broken.events = vec![conflicting.0.invoked, later.0.invoked];
            return Some(broken);
        }
    }
    None
}

fn explain_violation(history: &History, violation: HistoryViolation) -> BrokenPromise {
    let deadline = Instant::now() + JUDGING_TIMEOUT;
    let explanation = match violation.key {
        Some(key) => explanation::shortest_explanation(history, key, deadline),
        None if !violation.order.is_empty() || violation.invariant == "sequential consistency" => {
            Some(explain_sequential(
                history,
                &violation.operations,
                &violation.order,
                deadline,
            ))
        }
        None => None,
    };
    let events = match &explanation {
        Some(explanation) => {
            let operation = |number: &usize| explanation.history.operations[*number].invoked;
            explanation.operations.iter().map(operation).collect()
        }
        None => {
            let operation = |number: &usize| history.operations[*number].invoked;
            violation.operations.iter().map(operation).collect()
        }
    };
    // Another key than the reported one may have the shorter explanation.
    let key = explanation.as_ref().filter(|_| violation.key.is_some());
    let key = key.and_then(|explanation| explanation.history.keys.first());
    let description = key.map(|key| format!("no order explains what clients saw of {key}"));
    BrokenPromise {
        invariant: violation.invariant.to_owned(),
        description: description.unwrap_or(violation.what),
        events,
        explanation,
    }
}

fn describe_losses(run: &RecordedRun, missing: &[usize]) -> Option<BrokenPromise> {
    // The example of the report shows the last lost write, too.
    let number = *missing
        .iter()
        .max_by_key(|n| run.operations[**n].returned)?;
    let others = match missing.len() - 1 {
        0 => String::new(),
        others => format!(", and so are {others} more"),
    };
    let write = &run.operations[number];
    let mut broken = BrokenPromise::new(
        NO_LOSS,
        format!(
            "{} was acknowledged and is gone{others}",
            describe_write(run, write)
        ),
    );
    broken.events = missing.iter().map(|n| run.operations[*n].invoked).collect();
    Some(broken)
}

/// Describes a write, with its log entry if that is known.
pub(super) fn describe_write(run: &RecordedRun, operation: &RecordedOperation) -> String {
    let key = &run.keys[operation.key];
    let text = match &operation.call {
        Call::Write(value) | Call::Cas(_, value) => format!("{key}={value}"),
        _ => format!("a delete of {key}"),
    };
    let entry = operation.entry.as_ref().filter(|entry| entry.index > 0);
    entry.map_or(text.clone(), |entry| format!("{text} ({entry:?})"))
}

fn why_no_fault(subject: Subject, run: &RecordedRun) -> Option<String> {
    let took_effect = run.faults.iter().any(|fault| fault.skip_reason.is_none());
    // The operator of an attached cluster injects faults at times that the run does not know.
    (!took_effect && !subject.has_operator())
        .then(|| "no fault took effect: there was nothing to survive".to_owned())
}

/// Returns why a run without a violation proves nothing, if that is so.
fn why_inconclusive(subject: Subject, run: &RecordedRun, measures: &Measures) -> Option<String> {
    if let Some(why) = why_no_fault(subject, run) {
        return Some(why);
    }
    let knows_faults = !subject.has_operator();
    let OutsideFaults {
        due,
        answered,
        skipped,
    } = measures.outside_faults;
    // A healthy engine or client program may be slower than the rate.
    let excused = if subject.is_behind_gateway() {
        skipped
    } else {
        0
    };
    if knows_faults && 2 * answered < due - excused {
        let skipped_text = match skipped {
            0 => String::new(),
            n => format!(" ({n} were never invoked, because their client was still waiting)"),
        };
        return Some(format!(
            "while no fault was active, {answered} of {due} operations were answered{skipped_text}: too few to prove anything"
        ));
    }
    if measures.acknowledged == 0 {
        return Some("no write was acknowledged: none could be lost".to_owned());
    }
    why_too_few_answers(run, measures).filter(|_| subject.is_behind_gateway())
}

/// Writes and reads count apart, because a store may refuse nearly all of one kind.
fn why_too_few_answers(run: &RecordedRun, measures: &Measures) -> Option<String> {
    let count = |name, is_read: bool| {
        let of_kind = || {
            run.scheduled()
                .filter(|one| one.reading.is_some() == is_read)
        };
        (
            name,
            of_kind().filter(|one| one.is_answered()).count(),
            of_kind().count(),
        )
    };
    let (writes, reads) = (count("writes", false), count("reads", true));
    let all = (
        "operations",
        writes.1 + reads.1,
        measures.operations + measures.skipped,
    );
    let (name, answered, due) = [all, writes, reads]
        .into_iter()
        .find(|(_, answered, due)| 10 * answered < *due)?;
    Some(format!(
        "{answered} of {due} {name} were answered: too few to prove anything"
    ))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::base::types::{Election, Mode, RaftOptions, Replication};
    use crate::check::history::{Call, Completion};
    use crate::model::faults::Fault;
    use crate::model::plan::Micros;
    use crate::trials::chaos::measures::measure;
    use crate::trials::chaos::plan_generator::{self, ChaosOptions};
    use crate::trials::harness::recorded_run::RecordedFault;

    pub(in crate::trials::chaos) fn plan() -> Plan {
        let options = ChaosOptions {
            nodes: 3,
            mode: Mode {
                election: Election::Raft,
                replication: Replication::Quorum,
            },
            safeguards: RaftOptions::default(),
            heartbeat: Duration::from_millis(150),
            election_timeout: Duration::from_millis(500),
            write_timeout: Duration::from_secs(2),
            snapshot_every: None,
            faults: Vec::new(),
            targets: Vec::new(),
            time: 1_000_000,
            clients: 1,
            rate: 1,
            keys: 1,
            expect: Expect::Promised,
        };
        plan_generator::generate(&options, 1)
    }

    #[test]
    fn value_of_another_client_makes_the_verdict_unknown() {
        let read = RecordedOperation {
            end: Completion::Ok(Some("\"foreign\"".into())),
            invoked: 0,
            returned: Some(1),
            ..RecordedOperation::new(0, 0, Call::Read, None, 0)
        };
        let mut run = RecordedRun {
            keys: vec!["chaos-1-k0".to_owned()],
            operations: vec![read],
            is_shared: true,
            ..RecordedRun::default()
        };
        let verdict = |run: &RecordedRun| judge_observations(&plan(), run, &find_losses(run));
        let Verdict::Unknown(why) = verdict(&run) else {
            panic!("it is unknown");
        };
        assert!(
            why.contains("chaos-1-k0") && why.contains("another client"),
            "{why}"
        );
        // No other client knows a cluster that belongs to the run.
        run.is_shared = false;
        assert!(matches!(verdict(&run), Verdict::Broken(_)));
    }

    #[test]
    fn unobserved_end_is_unknown_and_cluster_that_does_not_settle_is_broken() {
        let verdict = |run: &RecordedRun| judge_observations(&plan(), run, &find_losses(run));
        let mut run = RecordedRun::default();
        assert!(matches!(verdict(&run), Verdict::Kept));
        run.final_state.not_observed = Some("the control server does not answer".to_owned());
        assert!(matches!(verdict(&run), Verdict::Unknown(_)));
        run.final_state = Default::default();
        run.final_state.not_converged = Some("no node answered a read of k0".to_owned());
        assert!(matches!(verdict(&run), Verdict::Broken(_)));
    }

    /// Returns a run of one second with a fault in its second half.
    fn run_with_fault() -> RecordedRun {
        let fault = Fault::FullDisk { nodes: Vec::new() };
        RecordedRun {
            schedule_end: 1_000_000,
            faults: vec![RecordedFault {
                until: Some(900_000),
                ..RecordedFault::new(1, fault, "a fault".to_owned(), 500_000)
            }],
            keys: vec!["k0".to_owned()],
            ..RecordedRun::default()
        }
    }

    fn acknowledged_write(at: Micros) -> RecordedOperation {
        RecordedOperation {
            end: Completion::Ok(None),
            invoked: at as usize,
            returned: Some(at as usize + 1),
            returned_at: at + 1,
            ..RecordedOperation::new(0, 0, Call::Write(at.to_string().into()), None, at)
        }
    }

    fn inconclusive(run: &RecordedRun) -> Option<String> {
        super::why_inconclusive(Subject::BuiltIn, run, &measure(run))
    }

    #[test]
    fn run_with_few_answers_outside_faults_is_inconclusive() {
        let mut run = run_with_fault();
        run.operations = (0..10).map(|n| acknowledged_write(10_000 * n)).collect();
        assert_eq!(inconclusive(&run), None);
        // Operations that were due while the fault was active do not count.
        run.skipped = (0..30).map(|n| 500_000 + 10_000 * n).collect();
        assert_eq!(inconclusive(&run), None);
        run.skipped.extend((0..11).map(|n| 100_000 + n));
        let why = inconclusive(&run);
        assert_eq!(
            why.as_deref(),
            Some(
                "while no fault was active, 10 of 21 operations were answered (11 were never invoked, because their client was still waiting): \
             too few to prove anything"
            )
        );
    }

    #[test]
    fn run_without_acknowledged_write_is_inconclusive() {
        let why = inconclusive(&run_with_fault());
        assert_eq!(
            why.as_deref(),
            Some("no write was acknowledged: none could be lost")
        );
    }
}
