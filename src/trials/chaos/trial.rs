//! Takes one chaos run from its plan to its result.
//!
//! [`PlannedRun::play`] records the run, beside the user's command if there is one. [`PlannedRun::conclude`] judges the
//! recording, and needs no cluster any more. It takes these steps in order:
//!
//! 1. [`Judge`] records what the run shows of the store's promise.
//! 2. The exit status of the user's command, `--min-availability` and an interruption add their entries.
//! 3. `doubt_openings` makes a failed run unknown if connections that opened during a cut may explain the failure.
//! 4. `doubt_duplicates` only adds a hint to the description of a violation.
//!
//! [`PlannedRun::simulate`] then adds the checks of the simulator.

use std::process::ExitStatus;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::OptionFuture;
use tokio_util::sync::CancellationToken;

use crate::base::event::event_text::Lang;
use crate::client::control::ControlClient;
use crate::model::plan::{Plan, TimedStep};
use crate::model::wire::data::Consistency;
use crate::model::wire::lost::LostWrites;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::subject::Subject;
use crate::os::process::describe_exit;
use crate::trials::chaos::command::{CommandEvidence, TrafficSamples};
use crate::trials::chaos::duplicates::{self, Duplicates};
use crate::trials::chaos::live::LiveRun;
use crate::trials::chaos::losses::{CauseCount, Losses, count_causes};
use crate::trials::chaos::measures::{Measures, measure};
use crate::trials::chaos::openings::describe_doubt;
use crate::trials::chaos::reach::store_after;
use crate::trials::chaos::replication;
use crate::trials::chaos::run_facts::effective_faults;
use crate::trials::chaos::simulated;
use crate::trials::chaos::store_plan::LeftOut;
use crate::trials::chaos::verdict::Judge;
use crate::trials::harness::observer::describe_error;
use crate::trials::harness::recorded_run::{RecordedAction, RecordedOperation, RecordedRun};
use crate::trials::record::{Claim, Evidence, Finding, Record, Role, Witness};

pub(crate) struct PlannedRun {
    pub(crate) plan: Arc<Plan>,
    pub(crate) store: StoreUnderTest,
    pub(crate) left_out: Vec<LeftOut>,
    /// Whether chaos has clients of its own, whose history can carry a verdict.
    pub(crate) has_clients: bool,
    pub(crate) consistency: Option<Consistency>,
    /// The run fails if fewer than this percentage of its operations get an answer.
    pub(crate) min_availability: Option<f64>,
    pub(crate) duplicates: Duplicates,
    /// The run can neither pass nor fail, and the user asked for no file, so chaos does not play it.
    pub(crate) is_futile: bool,
}

/// Why a run could not be played.
pub(crate) struct PlayError(pub(crate) String);

#[derive(Default)]
pub(crate) struct PlayedRun {
    pub(crate) run: RecordedRun,
    /// The text of the cluster's recording, if the run is drawn and there is one.
    pub(crate) recording: Option<String>,
    command_status: Option<ExitStatus>,
    /// What the run could not observe of the user's command.
    gaps: Record,
    /// What our own nodes say about their lost writes.
    explained: LostWrites,
}

pub(crate) struct ChaosResult {
    pub(crate) run: RecordedRun,
    pub(crate) command_status: Option<ExitStatus>,
    pub(crate) losses: Losses,
    /// Empty for an external store.
    pub(crate) causes: Vec<CauseCount>,
    pub(crate) measures: Measures,
    pub(crate) record: Record,
    /// The verdict is unknown, because the failure may come from connections that opened during a cut.
    pub(crate) is_doubted: bool,
    /// How long it took to check the recording.
    pub(crate) judging: Duration,
}

impl PlannedRun {
    pub(crate) fn subject(&self) -> Subject {
        self.store.subject()
    }

    pub(crate) fn judge(&self) -> Judge<'_> {
        Judge {
            consistency: self.consistency,
            ..Judge::new(&self.plan, &self.store)
        }
    }

    /// Plays `live` until `command` ends. If the schedule ends first, heals all faults and waits for the command.
    pub(crate) async fn play<E: From<PlayError>>(
        &mut self,
        live: &LiveRun,
        command: Option<impl Future<Output = Result<ExitStatus, E>>>,
    ) -> Result<PlayedRun, E> {
        let control = &live.control;
        let before = control.traffic().await;
        let mut traffic = TrafficSamples {
            before: before.map_err(|error| PlayError(describe_error(error)))?,
            ..TrafficSamples::default()
        };

        // The run may end before its first fault, and must not wait for the sample then.
        let sampling = async {
            self.sample_traffic(control, &mut traffic).await;
            std::future::pending().await
        };
        let mut played = tokio::select! {
            played = self.play_beside(live, command) => played,
            never = sampling => never,
        }?;

        if played.command_status.is_some() {
            let evidence = CommandEvidence {
                control,
                planned: self,
                traffic,
            };
            played.gaps = evidence.collect(&mut played.run).await;
        }
        if self.subject().is_in_process() {
            // Without an answer, the report says that the causes are unknown.
            played.explained = control.lost(None).await.unwrap_or_default();
        }
        self.examine_store(control, &mut played.run).await;
        Ok(played)
    }

    /// Samples the traffic when the first and the last step of the plan are due. Without clients of our own, all steps
    /// begin or end faults. With them, [`CommandEvidence`] does not use the samples.
    async fn sample_traffic(&self, control: &ControlClient, samples: &mut TrafficSamples) {
        let began = tokio::time::Instant::now();
        let sample_at = async |step: Option<&TimedStep>| {
            tokio::time::sleep_until(began + Duration::from_micros(step?.at)).await;
            control.traffic().await.ok().flatten()
        };

        samples.at_first_fault = sample_at(self.plan.steps.first()).await;
        samples.after_last_fault = sample_at(self.plan.steps.last()).await;
    }

    async fn play_beside<E: From<PlayError>>(
        &self,
        live: &LiveRun,
        command: Option<impl Future<Output = Result<ExitStatus, E>>>,
    ) -> Result<PlayedRun, E> {
        let command_ended = CancellationToken::new();
        let load_ended = command.is_some().then_some(&command_ended);
        let playing = live.play(load_ended);

        let running = async {
            // The guard ends the schedule when the command ends, also after an error.
            let _cancel_at_end = command_ended.drop_guard_ref();
            OptionFuture::from(command).await.transpose()
        };

        let (played, command_status) = tokio::join!(playing, running);
        let (run, recording) = played.map_err(|error| PlayError(error.to_string()))?;
        Ok(PlayedRun {
            run,
            recording,
            command_status: command_status?,
            ..PlayedRun::default()
        })
    }

    /// Adds to the description of an engine what the run has revealed: bypasses, and a doubt about its replication.
    async fn examine_store(&mut self, control: &ControlClient, run: &mut RecordedRun) {
        let StoreUnderTest::Other(store) = &mut self.store else {
            return;
        };
        // The proxy sees bytes, and counts no messages.
        run.messages = None;

        if let Ok(StoreUnderTest::Other(latest)) = store_after(control, run, Lang::En).await {
            *store = latest;
        } else {
            let why = "the control server does not answer".to_owned();
            run.final_state.not_observed.get_or_insert(why);
        }

        // A run of clients without a write is unknown for a plainer reason.
        let has_write = run
            .operations
            .iter()
            .any(RecordedOperation::is_acknowledged);
        if has_write || !self.has_clients {
            replication::examine(control, store, run).await;
        }
    }

    /// Plays the plan in virtual time, and judges it.
    pub(crate) fn simulate(&self) -> ChaosResult {
        let (mut run, explained, outcome) = simulated::record(&self.plan);

        let has_final_reads = run.operations.iter().any(|read| read.is_final);
        if outcome.violation.is_some() && !has_final_reads {
            let why = "a violation has ended the simulation".to_owned();
            run.final_state.not_observed.get_or_insert(why);
        }

        let mut result = self.conclude(PlayedRun {
            run,
            explained,
            ..PlayedRun::default()
        });

        // A violation that the operations of the clients explain tells the user more than an invariant inside the
        // nodes. Any other may only follow from the early end of the run.
        let failure = result.record.failure();
        let is_explained = failure.is_some_and(|(_, witness)| witness.explanation.is_some());

        let invariants = simulated::invariants(&outcome);
        if outcome.violation.is_some() && !is_explained {
            result.record.require_first(Claim::Invariants, invariants);
        } else {
            result.record.require(Claim::Invariants, invariants);
        }
        result
    }

    /// Judges a run that has ended.
    pub(crate) fn conclude(&self, played: PlayedRun) -> ChaosResult {
        let PlayedRun {
            run,
            command_status,
            gaps,
            explained,
            ..
        } = played;
        let began = Instant::now();
        let judge = self.judge();
        let losses = judge.losses(&run);
        let measures = measure(&run);

        let mut record = if self.is_futile {
            judge.unsupported_claims()
        } else if self.has_clients {
            judge.assess_chaos(&run, &losses, &measures)
        } else {
            judge.assess_without_history(&run)
        };
        record.append(gaps);

        // A violated promise of the store comes first, because it may be why the command failed.
        if let Some(status) = command_status {
            self.assess_command(status, &run, &mut record);
        }
        if let Some(least) = self.min_availability {
            let finding = self.share_of_answers(least, &run, &measures);
            record.require(Claim::MinAvailability, finding);
        }
        if run.final_state.is_interrupted {
            record.interrupt("the run was interrupted");
        }

        let is_doubted = self.doubt_openings(&run, &mut record);
        self.doubt_duplicates(&run, &mut record);
        ChaosResult {
            judging: began.elapsed(),
            causes: count_causes(&run, &losses, &explained),
            run,
            command_status,
            losses,
            measures,
            record,
            is_doubted,
        }
    }

    /// Takes back a failure that may come from connections that opened during a cut. The module `openings` has the
    /// reasons. Returns whether it has, so that the caller can repeat the run.
    fn doubt_openings(&self, run: &RecordedRun, record: &mut Record) -> bool {
        let judge = self.judge();
        let (StoreUnderTest::Other(store), Some((_, seen))) = (&self.store, record.failure())
        else {
            return false;
        };
        if !judge.has_doubtful_openings(run) {
            return false;
        }

        // Such connections cannot explain every violation, for example two leaders in one term.
        if let Some((claim, sure)) = judge.sure_violation(run, record) {
            record.uphold(claim, sure);
            return false;
        }

        let why = format!(
            "{}: {}; but {}; or leave partition out of --faults",
            seen.invariant,
            seen.description,
            describe_doubt(store, Lang::En)
        );
        record.doubt(Claim::Connecting, why);
        true
    }

    /// Adds to a violation that a repeated request may be its cause, if the run had such a fault.
    fn doubt_duplicates(&self, run: &RecordedRun, record: &mut Record) {
        let has_duplicates = effective_faults(run).any(|recorded| match &recorded.action {
            RecordedAction::Fault(fault) => fault.duplicates(),
            RecordedAction::Operation(_) => false,
        });

        if self.duplicates == Duplicates::AnyRequest && has_duplicates {
            let doubt = duplicates::doubt(Lang::En);
            record.annotate_violation(&format!(
                "{doubt}; to rule that out, leave duplicate out of --faults"
            ));
        }
    }

    /// Apart from the cases below, a failed command fails the run, even if the verdict on the store is unknown.
    fn assess_command(&self, status: ExitStatus, run: &RecordedRun, record: &mut Record) {
        if status.success() {
            let evidence = Evidence::one("exit code");
            return record.require(Claim::Command, Finding::Held(evidence));
        }

        let what = format!("it {}", describe_exit(status));
        if self.judge().bypass().is_some() || run.final_state.is_interrupted {
            // Ctrl-C, or a fault that reaches only a part of a node, may be why the command failed. The record has
            // both as reasons of their own.
            record.add(Claim::Command, Role::Optional, Finding::unobserved(what));
        } else if self.subject().is_judged_by_command() && run.faults.is_empty() {
            // Even a fault that took no effect counts as the first.
            let why = "the command failed before the first fault; \
                first make it pass: cluster up … -- COMMAND";
            record.doubt(Claim::Command, why.to_owned());
        } else {
            let witness = Witness::new("the command must succeed", what);
            record.require(Claim::Command, Finding::Violated(witness));
        }
    }

    /// Judges `--min-availability`. `least` is a percentage.
    fn share_of_answers(&self, least: f64, run: &RecordedRun, measures: &Measures) -> Finding {
        let due = measures.operations + measures.skipped;
        if due == 0 || measures.availability >= least {
            let evidence = Evidence::of(due, "operation", "operations");
            return Finding::held_if(evidence, "--min-availability found no operation to count");
        }

        // Missing answers count against the store only if nothing was wrong on our side.
        let judge = self.judge();
        let suspicion = judge.why_client_is_suspect(run).map(str::to_owned);
        let own_problem = judge.bypass().or(suspicion);
        if let Some(why) = own_problem.or_else(|| run.final_state.not_observed.clone()) {
            return Finding::unobserved(why);
        }

        let what = format!(
            "{:.2} % of the operations were answered; --min-availability requires {least} %",
            measures.availability
        );
        Finding::violated("availability", what)
    }
}
