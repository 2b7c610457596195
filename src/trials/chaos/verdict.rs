//! Fills the `Record` of a run with what can be observed from outside. The checks come in this order:
//!
//! | claim | evidence | module |
//! |---|---|---|
//! | one leader | the leaders that were seen | `leaders` |
//! | the reads fit the promise | reads that could have been stale | `reads` |
//! | no write is lost | acknowledged writes, and the final reads | `ending` |
//! | the nodes converge | the nodes that agree at the end | `ending` |
//! | writes are available | writes that were acknowledged while a minority was away | `availability` |
//! | the test itself was sound | faults that took effect, and answered operations | `premises` |
//!
//! A run is asked for the store's promise, or for the one that the user names instead. A named promise must be tested.
//! Of the store's own promise, a part that nothing has tested is only named in the result. The built-in store must also
//! converge, and keep a promise of one leader in each term, whatever the user names.

use std::borrow::Cow;
use std::time::Duration;

use crate::base::event::event_text::{Lang, say};
use crate::check::history::Completion;
use crate::model::plan::{Expect, Plan};
use crate::model::wire::data::Consistency;
use crate::model::wire::store::{Promise, StoreInfo};
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::subject::Subject;
use crate::trials::chaos::leaders::why_terms_prove_nothing;
use crate::trials::chaos::losses::{
    Losses, find_losses, lost_in_conflicts, missing_in_final_reads,
};
use crate::trials::chaos::measures::Measures;
use crate::trials::chaos::reach::describe_bypasses;
use crate::trials::chaos::run_facts::has_lost_disks;
use crate::trials::chaos::siblings;
use crate::trials::harness::final_reads::strongest_read;
use crate::trials::harness::node_clock::NodeClock;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::record::{Cause, Claim, Entry, Finding, Record, Role};

/// Time for the checker. Explaining a violation may take as long again.
pub(crate) const JUDGING_TIMEOUT: Duration = Duration::from_secs(60);

/// Judges runs on any store.
#[derive(Clone, Copy)]
pub(crate) struct Judge<'a> {
    pub(crate) plan: &'a Plan,
    /// As fetched after the run, so that it names all bypasses. `None`: the built-in store.
    pub(crate) store: &'a StoreUnderTest,
    /// The reads that the user chose. An expectation other than the promise covers them, however weak they are.
    pub(crate) consistency: Option<Consistency>,
    /// The clock of a scenario's nodes. `None` for `chaos`.
    pub(crate) scenario: Option<&'a NodeClock>,
}

impl<'a> Judge<'a> {
    pub(crate) fn new(plan: &'a Plan, store: &'a StoreUnderTest) -> Judge<'a> {
        Judge {
            plan,
            store,
            consistency: None,
            scenario: None,
        }
    }

    pub(crate) fn subject(&self) -> Subject {
        self.store.subject()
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

    /// Returns what `run` shows of the promise.
    pub(crate) fn assess(&self, run: &RecordedRun, losses: &Losses) -> Record {
        let mut record = self.assess_guarantees(run, losses);
        self.note_dependence_on_not_done(run, &mut record);

        self.assess_network(&mut record);
        record
    }

    /// Like [`Judge::assess`], for a run that must also have had faults and enough load.
    pub(crate) fn assess_chaos(
        &self,
        run: &RecordedRun,
        losses: &Losses,
        measures: &Measures,
    ) -> Record {
        let mut record = self.assess(run, losses);
        self.assess_faults(run, &mut record);
        self.assess_workload(run, measures, &mut record);
        record
    }

    /// Judges a run in which only a user's command sent requests, so that there is no history.
    pub(crate) fn assess_without_history(&self, run: &RecordedRun) -> Record {
        let mut record = Record::default();
        self.assess_convergence_alone(run, &mut record);
        self.assess_faults(run, &mut record);

        self.assess_network(&mut record);
        record
    }

    fn assess_guarantees(&self, run: &RecordedRun, losses: &Losses) -> Record {
        let promise = &self.promise(run);
        let mut record = Record::default();

        // The values of another client would look like violations.
        if run.is_shared
            && let Some((key, value)) = self.with_single_values(run).foreign_value()
        {
            let why = format!(
                "{key} had the value {value}, which this run never wrote: \
                another client writes to the same keys"
            );
            record.require(Claim::Workload, Finding::unobserved(why));
            self.assess_leaders(promise, run, &mut record);
            return record;
        }

        self.assess_leaders(promise, run, &mut record);
        self.assess_reads(promise, &self.with_single_values(run), &mut record);
        self.assess_ending(promise, run, losses, &mut record);
        self.assess_availability(run, &mut record);

        if let StoreUnderTest::Other(store) = self.store
            && !self.is_named()
            && main_part(promise).is_none()
        {
            let why = describe_empty_promise(store);
            record.require(Claim::Workload, Finding::unsupported(why));
        }
        record
    }

    /// The checks expect one value for each read.
    pub(super) fn with_single_values<'r>(&self, run: &'r RecordedRun) -> Cow<'r, RecordedRun> {
        if self.promise(run).siblings {
            Cow::Owned(siblings::with_single_values(run))
        } else {
            Cow::Borrowed(run)
        }
    }

    /// Returns `run` in the time of its nodes, in which durations count.
    pub(super) fn in_node_time<'r>(&self, run: &'r RecordedRun) -> Cow<'r, RecordedRun> {
        match self.scenario {
            Some(clock) => clock.in_node_time(run),
            None => Cow::Borrowed(run),
        }
    }

    /// Adds a part of the promise that the run is asked for.
    ///
    /// A store's own promise may have parts that no run on it can show. So a pass needs only its main part, and even
    /// that may be untested.
    pub(super) fn add_part(
        &self,
        promise: &Promise,
        claim: Claim,
        finding: Finding,
        record: &mut Record,
    ) {
        let is_main = claim == Claim::LinearizableReads || main_part(promise) == Some(claim);
        let is_tested = finding.cause() != Some(Cause::Untested);

        let role = if self.is_named() || (is_main && is_tested) {
            Role::Required
        } else {
            Role::Optional
        };
        record.add(claim, role, finding);
    }

    /// Whether the user has named a promise in place of the store's own.
    pub(crate) fn is_named(&self) -> bool {
        self.plan.expect != Expect::Promised
    }

    /// Under `not-done`, a user lists the responses after which a write certainly had no effect. That list may be
    /// wrong, so this adds a note to a violation that disappears if such writes may have happened.
    fn note_dependence_on_not_done(&self, run: &RecordedRun, record: &mut Record) {
        let Some(place) = self.store.not_done() else {
            return;
        };
        if record.failure().is_none() {
            return;
        }

        let without_list = with_unknown_refusals(run);
        let lenient = self.assess_guarantees(&without_list, &self.losses(&without_list));
        if lenient.failure().is_none() {
            let advice = advise_on_not_done(Lang::En);
            record.annotate_violation(&format!(
                "this verdict depends on `not-done` ({place}): {advice}"
            ));
        }
    }

    /// Names the connections and processes that the faults have missed, if there are any.
    pub(crate) fn bypass(&self) -> Option<String> {
        describe_bypasses(self.store.bypasses(), Lang::En)
    }

    pub(crate) fn promise(&self, run: &RecordedRun) -> Promise {
        match self.store {
            StoreUnderTest::Other(store) => store.promise.clone(),
            StoreUnderTest::BuiltIn => self.plan.mode.promise(has_lost_disks(run)),
        }
    }

    /// Returns the level of the clients' reads.
    pub(super) fn reads(&self) -> Consistency {
        self.consistency
            .unwrap_or(strongest_read(self.store, self.plan.mode))
    }

    /// Returns the claims that no run on this store can show.
    pub(crate) fn unsupported_claims(&self) -> Record {
        let all = self.assess_guarantees(&RecordedRun::default(), &Losses::default());

        let mut unsupported = Record::default();
        for entry in all.entries() {
            if entry.finding.cause() == Some(Cause::Unsupported) {
                unsupported.add(entry.claim, entry.role, entry.finding.clone());
            }
        }
        unsupported
    }

    /// Returns why no run on this store can pass, if that is so.
    pub(crate) fn why_uncheckable(&self) -> Option<String> {
        let unsupported = self.unsupported_claims();
        let why = unsupported.entries().iter().find_map(Entry::why_unknown);
        why.map(str::to_owned)
    }

    /// Whether a run that cannot show all that is expected may still find a violation.
    pub(crate) fn can_fail(&self) -> bool {
        let StoreUnderTest::Other(store) = self.store else {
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
}

/// Returns the part without which a run says nothing about `promise`. An empty promise has none.
fn main_part(promise: &Promise) -> Option<Claim> {
    if promise.linearizable || promise.no_lost_acks {
        Some(Claim::LostWrites)
    } else if promise.converges {
        Some(Claim::Convergence)
    } else {
        promise.one_leader_per_term.then_some(Claim::OneLeader)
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

pub(crate) fn advise_on_not_done(lang: Lang) -> String {
    say!(
        lang,
        "if a write can take effect although it got such an answer, remove that answer from the list",
        "si une écriture peut prendre effet malgré une telle réponse, retirez cette réponse de la liste"
    )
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

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::base::types::{Election, Mode, NodeId, RaftOptions, Replication};
    use crate::check::history::{Call, Completion};
    use crate::trials::chaos::plan_generator::{self, ChaosOptions};
    use crate::trials::harness::recorded_run::RecordedOperation;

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
        plan_generator::generate(&options, 1, Default::default())
    }

    fn record(run: &RecordedRun) -> Record {
        Judge::new(&plan(), &StoreUnderTest::BuiltIn).assess(run, &find_losses(run))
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

        let why = record(&run).why_unknown().unwrap();
        assert!(
            why.contains("chaos-1-k0") && why.contains("another client"),
            "{why}"
        );
        // No other client knows a cluster that belongs to the run.
        run.is_shared = false;
        assert!(record(&run).failure().is_some());
    }

    #[test]
    fn unobserved_end_is_unknown_and_cluster_that_does_not_settle_is_broken() {
        let mut run = RecordedRun {
            nodes: vec![NodeId::nth(1)],
            ..RecordedRun::default()
        };
        assert!(record(&run).has_passed());
        run.final_state.not_observed = Some("the control server does not answer".to_owned());
        assert!(record(&run).why_unknown().is_some());
        run.final_state = Default::default();
        run.final_state.not_converged = Some("no node answered a read of k0".to_owned());
        assert!(record(&run).failure().is_some());
    }
}
