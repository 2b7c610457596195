//! Judges a live run by what can be observed from outside. The first finding decides:
//!
//! | | finding | verdict |
//! |---|---|---|
//! | 1 | the faults missed a part of the cluster (`reach`) | unknown |
//! | 2 | two nodes led where only one may (`leaders`) | broken |
//! | 3 | another client wrote to the keys of the run | unknown |
//! | 4 | the history fails the checks that also judge simulated runs | broken, or unknown if the checker gives up |
//! | 5 | a write is lost (`losses`), or the nodes did not converge | broken, or unknown if the end does not show it |
//! | 6 | the run cannot show what is expected (`not_checked`) | unknown |
//! | 7 | writes failed although a majority was there (`availability`) | broken, or unknown if that is unclear |
//! | 8 | the nodes may only share their data (`replication`) | unknown |
//! | 9 | too little happened (`inconclusive`) | unknown |
//!
//! Without a finding, the promise is kept. `Judge` has three entry points:
//!
//! - `verdict` looks for all findings.
//! - `observations` leaves out finding 9.
//! - `convergence` judges a run without a history. It looks for finding 1, for nodes that did not converge, for a run
//!   without a fault, and for finding 8, in that order.
//!
//! The findings 2, 4, 5 and 7 count only as far as the run demands them. By default it demands the store's promise, and
//! another expectation takes the place of that. So `--expect one-leader` can pass although writes are lost. Only the
//! built-in store must always converge, and keep a promise of one leader in each term.

use std::cmp::Reverse;
use std::time::{Duration, Instant};

use crate::base::event::event_text::Lang;
use crate::base::order::Sort;
use crate::check::history::Completion;
use crate::check::{Budget, Explanation, History};
use crate::model::plan::history_check::{self, HistoryVerdict, Requirement};
use crate::model::plan::{Expect, Plan};
use crate::model::wire::data::Consistency;
use crate::model::wire::store::{Promise, StoreInfo};
use crate::model::wire::subject::Subject;
use crate::trials::chaos::inconclusive::{why_inconclusive, why_no_fault};
use crate::trials::chaos::losses::{
    Losses, final_history, find_losses, lost_in_conflicts, missing_in_final_reads,
};
use crate::trials::chaos::measures::Measures;
use crate::trials::chaos::reach::describe_bypasses;
use crate::trials::chaos::run_facts::{describe_write, has_lost_disks};
use crate::trials::chaos::{availability, explanation, siblings};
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

    /// Finds the lost writes. What probes report about an engine is no proof, so only its history counts.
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

        // These stores do not promise to report their losses.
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
        let verdict = self.observations(run, losses);

        // Finding 9.
        if matches!(verdict, Verdict::Kept)
            && let Some(why) = why_inconclusive(self.subject(), run, measures)
        {
            return Verdict::Unknown(why);
        }
        verdict
    }

    /// Judges a run in which only a user's command sent requests, so that there is no history.
    pub(crate) fn convergence(&self, run: &RecordedRun) -> Verdict {
        if let Some(why) = self.bypass() {
            return Verdict::Unknown(why);
        }

        // Nothing else can be checked here, so the nodes must converge whatever the plan expects.
        let must_converge = true;
        if let Some(verdict) = self.check_settled(run, must_converge) {
            return verdict;
        }

        match why_no_fault(self.subject(), run) {
            Some(why) => Verdict::Unknown(why),
            None => self.kept_if_replicated(),
        }
    }

    /// Judges what happened in a run, however little that is.
    pub(crate) fn observations(&self, run: &RecordedRun, losses: &Losses) -> Verdict {
        match self.judge_as_recorded(run, losses) {
            Verdict::Kept => self.kept_if_replicated(),
            Verdict::Broken(broken) => Verdict::Broken(self.with_not_done_note(run, broken)),
            unknown @ Verdict::Unknown(_) => unknown,
        }
    }

    /// Looks for finding 8: nodes that may only share their data do not pass.
    fn kept_if_replicated(&self) -> Verdict {
        match self.store.and_then(|store| store.replication_doubt.clone()) {
            Some(doubt) => Verdict::Unknown(doubt),
            None => Verdict::Kept,
        }
    }

    /// Under `not-done`, a user lists the responses after which a write certainly had no effect. That list may be
    /// wrong, so this adds a note to a violation that disappears if such writes may have happened.
    fn with_not_done_note(&self, run: &RecordedRun, mut broken: BrokenPromise) -> BrokenPromise {
        let Some(place) = self.store.and_then(StoreInfo::not_done) else {
            return broken;
        };

        let without_list = with_unknown_refusals(run);
        let verdict = self.judge_as_recorded(&without_list, &self.losses(&without_list));
        if !matches!(verdict, Verdict::Broken(_)) {
            broken.description += &format!(
                "; this verdict depends on `not-done` ({place}): if a write can take effect \
                although it got such an answer, remove that answer from the list"
            );
        }
        broken
    }

    /// Looks for the findings 1 to 7 of the module's table.
    fn judge_as_recorded(&self, run: &RecordedRun, losses: &Losses) -> Verdict {
        // Finding 1.
        if let Some(why) = self.bypass() {
            return Verdict::Unknown(why);
        }

        // Findings 2 to 5. The checks expect one value for each read.
        let promise = self.promise(run);
        let finding = if promise.siblings {
            self.check_safety(&promise, &siblings::with_single_values(run), losses)
        } else {
            self.check_safety(&promise, run, losses)
        };
        if let Some(verdict) = finding {
            return verdict;
        }

        // Finding 6.
        if let Some(why) = self.why_uncheckable(run) {
            return Verdict::Unknown(why);
        }

        // Finding 7.
        self.check_availability(run)
    }

    /// Checks the leaders, the history and the final state. Returns `None` if all are in order.
    fn check_safety(
        &self,
        promise: &Promise,
        run: &RecordedRun,
        losses: &Losses,
    ) -> Option<Verdict> {
        // Finding 2.
        if let Some(broken) = self.check_leaders(promise, run) {
            return Some(Verdict::Broken(broken));
        }

        // Finding 3. It comes before the history, in which the values of another client would be violations.
        if run.is_shared
            && let Some((key, value)) = run.foreign_value()
        {
            return Some(Verdict::Unknown(format!(
                "{key} had the value {value}, which this run never wrote: \
                another client writes to the same keys"
            )));
        }

        // Findings 4 and 5.
        self.check_history(promise, run)
            .or_else(|| self.check_final_state(promise, run, losses))
    }

    fn check_final_state(
        &self,
        promise: &Promise,
        run: &RecordedRun,
        losses: &Losses,
    ) -> Option<Verdict> {
        let check_losses = || self.check_losses(promise, run, losses).map(Verdict::Broken);
        let check_settled = || self.check_settled(run, self.demands_convergence(promise));

        // The keys of other stores are read back even if their nodes differ, and a loss says more than a difference.
        let is_read_back =
            !self.subject().is_in_process() && run.final_state.not_observed.is_none();
        if is_read_back {
            check_losses().or_else(check_settled)
        } else {
            check_settled().or_else(check_losses)
        }
    }

    /// Returns `Kept` if writes were available, or if the run does not demand that.
    fn check_availability(&self, run: &RecordedRun) -> Verdict {
        if self.plan.expect != Expect::Available {
            return Verdict::Kept;
        }

        match self.why_client_is_suspect(run) {
            Some(why) => Verdict::Unknown(why.to_owned()),
            None => availability::judge(self.plan, run),
        }
    }

    /// Names the connections and processes that the faults have missed, if there are any.
    pub(crate) fn bypass(&self) -> Option<String> {
        describe_bypasses(&self.store?.bypasses, Lang::En)
    }

    /// Returns why writes that failed may say nothing about the availability of an engine.
    pub(crate) fn why_client_is_suspect(&self, run: &RecordedRun) -> Option<&'static str> {
        let has_written = run.scheduled().any(RecordedOperation::is_write);
        let has_succeeded = run.scheduled().any(RecordedOperation::is_acknowledged);

        if self.subject().is_behind_gateway() && has_written && !has_succeeded {
            return Some(
                "no write was ever acknowledged, so the store client may be at fault; \
                try: cluster put KEY VALUE",
            );
        }
        None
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
            // The built-in store must converge, whatever else the user expects.
            _ => self.subject().shows_logs(),
        }
    }

    /// Returns what the history must satisfy. Even `Nothing` demands that each value that was read was written.
    fn requirement(&self, promise: &Promise) -> Requirement {
        // The checkers cannot order reads of siblings. If the user expects an order, finding 6 prevents a pass.
        if promise.siblings {
            return Requirement::Nothing;
        }

        // The nodes of an engine are compared while the cluster settles, not through the history.
        let expect = self.plan.expect;
        if expect == Expect::Eventual && !self.subject().shows_logs() {
            return Requirement::Nothing;
        }
        expect.requirement_under(promise)
    }

    /// Returns the history without the reads that are too weak for the expectation:
    ///
    /// | weakest covered read | reads in the history |
    /// |---|---|
    /// | linearizable | linearizable |
    /// | leader | linearizable, leader |
    /// | local | all |
    fn covered_history(&self, run: &RecordedRun) -> History {
        // A promise covers only linearizable reads. Any other expectation covers the reads that the clients used.
        let weakest_covered = match self.plan.expect {
            Expect::Promised => Consistency::Linearizable,
            _ => self.reads(),
        };

        // `strongest_only` omits local reads. Together with `is_linearizable`, it also omits reads at the leader.
        let is_linearizable = weakest_covered == Consistency::Linearizable;
        let strongest_only = weakest_covered != Consistency::Local;
        run.history(is_linearizable, strongest_only)
    }

    /// Returns `None` if the history meets the requirement.
    pub(super) fn check_history(&self, promise: &Promise, run: &RecordedRun) -> Option<Verdict> {
        let covered = self.covered_history(run);
        let whole = run.history_of(|_| true);

        let requirement = self.requirement(promise);
        let deadline = Instant::now() + JUDGING_TIMEOUT;
        let budget = Budget::from(deadline);
        match history_check::check_history(requirement, &covered, &whole, budget, deadline) {
            HistoryVerdict::Kept => None,
            HistoryVerdict::Undecided(why) => Some(Verdict::Unknown(why)),
            HistoryVerdict::Broken(violation) => {
                // The violation cites operations by their indexes in the history that its check has read.
                let checked = match requirement {
                    Requirement::Linearizable | Requirement::Sequential => &covered,
                    Requirement::Nothing | Requirement::Has(_) => &whole,
                };
                Some(Verdict::Broken(explanation::explain_violation(
                    checked, violation,
                )))
            }
        }
    }

    /// Returns `None` if the cluster recovered, or is attached. Nodes that differ break the run only if they
    /// `must_converge`.
    fn check_settled(&self, run: &RecordedRun, must_converge: bool) -> Option<Verdict> {
        if let Some(why) = &run.final_state.not_observed {
            return Some(Verdict::Unknown(format!(
                "the final state is unknown: {why}"
            )));
        }
        // The faults of an attached cluster may still be active.
        if self.subject().has_operator() {
            return None;
        }

        let why = run.final_state.not_converged.as_ref()?;
        let description = format!("after all faults were healed: {why}");
        if must_converge {
            let broken = BrokenPromise::new("convergence", description);
            Some(Verdict::Broken(broken))
        } else {
            // It is no violation, but no pass either: a write that only some nodes have may be lost or kept.
            Some(Verdict::Unknown(description))
        }
    }

    /// Checks that no write is lost. Where that is allowed, built-in nodes must have reported it.
    ///
    /// Only the promise and `no-lost-acks` forbid a loss as such. Under another expectation, a loss counts only if it
    /// makes the history fail, in which the final reads take part.
    fn check_losses(
        &self,
        promise: &Promise,
        run: &RecordedRun,
        losses: &Losses,
    ) -> Option<BrokenPromise> {
        let promise_allows_losses = Expect::Promised.may_lose_under(promise);
        let forbidden = match self.plan.expect {
            Expect::Promised if promise_allows_losses => &losses.unreported,
            Expect::Promised | Expect::NoLostAcks => &losses.lost,
            _ => return None,
        };
        let mut writes = Vec::from_iter(forbidden.iter().map(|index| &run.operations[*index]));
        let mut broken = describe_losses(run, &writes)?;

        // Our own nodes also lose writes in ways that the checker cannot explain, such as a conflict between sites.
        if !self.subject().is_in_process() {
            // Among equally short cases, this prefers the key that the description names.
            writes.order_by_key(|write| Reverse(write.returned));
            let keys = writes.iter().map(|write| write.key);
            broken.explanation = explanation::shortest_case(&final_history(run), keys);
        }
        Some(broken)
    }
}

/// Returns `run` as if each refused write may have happened.
fn with_unknown_refusals(run: &RecordedRun) -> RecordedRun {
    let mut run = run.clone();
    let last_process = run
        .operations
        .iter()
        .map(|operation| operation.process)
        .max();
    let mut unused_process = last_process.map_or(0, |last| last + 1);

    for operation in &mut run.operations {
        if operation.is_write() && operation.is_rejected {
            operation.is_rejected = false;
            operation.end = Completion::Unknown;

            // Nothing follows an unknown outcome in its process.
            operation.process = unused_process;
            unused_process += 1;
        }
    }
    run
}

/// Returns `None` if no write is lost.
fn describe_losses(run: &RecordedRun, lost: &[&RecordedOperation]) -> Option<BrokenPromise> {
    // The example of the report shows the last lost write, too.
    let last = lost.iter().max_by_key(|write| write.returned)?;

    let mut description = format!("{} was acknowledged and is gone", describe_write(run, last));
    if lost.len() > 1 {
        description += &format!(", and so are {} more", lost.len() - 1);
    }

    Some(BrokenPromise {
        events: lost.iter().map(|write| write.invoked).collect(),
        ..BrokenPromise::new(NO_LOSS, description)
    })
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::base::types::{Election, Mode, RaftOptions, Replication};
    use crate::check::history::{Call, Completion};
    use crate::trials::chaos::plan_generator::{self, ChaosOptions};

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
}
