//! Takes one chaos run from its plan to its result.
//!
//! [`PlannedRun::play`] records the run, beside the user's command if there is one. [`PlannedRun::conclude`] judges the
//! recording, and needs no cluster any more. It takes these steps in order:
//!
//! 1. [`Judge`] gives the verdict on the store.
//! 2. `with_command` combines that with the exit status of the user's command.
//! 3. `--min-availability` can break the run too. It sets a flag, and leaves the verdict as it is.
//! 4. `doubt_openings` makes a broken run unknown if connections that opened during a cut may explain the failure.
//! 5. `doubt_duplicates` only adds a hint to the description of a violation.
//!
//! [`PlannedRun::simulate`] then lets the checks of the simulator override the verdict.

use std::process::ExitStatus;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::OptionFuture;
use tokio_util::sync::CancellationToken;

use crate::base::event::event_text::Lang;
use crate::client::control::ControlClient;
use crate::model::plan::Plan;
use crate::model::wire::data::Consistency;
use crate::model::wire::messages::Traffic;
use crate::model::wire::store::StoreInfo;
use crate::model::wire::subject::Subject;
use crate::os::process::describe_exit;
use crate::trials::chaos::duplicates::{self, Duplicates};
use crate::trials::chaos::evidence::{CommandEvidence, TrafficSamples};
use crate::trials::chaos::live::LiveRun;
use crate::trials::chaos::losses::Losses;
use crate::trials::chaos::measures::{Measures, measure};
use crate::trials::chaos::not_checked::{Check, NotChecked};
use crate::trials::chaos::openings::describe_doubt;
use crate::trials::chaos::reach::store_after;
use crate::trials::chaos::replication;
use crate::trials::chaos::run_facts::effective_faults;
use crate::trials::chaos::simulated;
use crate::trials::chaos::store_plan::LeftOut;
use crate::trials::chaos::verdict::{BrokenPromise, Judge, Verdict};
use crate::trials::harness::observer::describe_error;
use crate::trials::harness::recorded_run::{RecordedAction, RecordedOperation, RecordedRun};

pub(crate) struct PlannedRun {
    pub(crate) plan: Arc<Plan>,
    pub(crate) store: Option<StoreInfo>,
    pub(crate) left_out: Vec<LeftOut>,
    /// Whether chaos has clients of its own, whose history can carry a verdict.
    pub(crate) has_clients: bool,
    pub(crate) consistency: Option<Consistency>,
    /// The run is broken if fewer than this percentage of its operations get an answer.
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
    command_status: Option<ExitStatus>,
    /// What the run could not observe of the user's command.
    gaps: Vec<NotChecked>,
}

pub(crate) struct ChaosResult {
    pub(crate) run: RecordedRun,
    pub(crate) command_status: Option<ExitStatus>,
    pub(crate) losses: Losses,
    pub(crate) measures: Measures,
    /// The verdict on the store and the command. [`ChaosResult::is_broken`] adds the availability.
    pub(crate) verdict: Verdict,
    pub(crate) is_below_min_availability: bool,
    /// The verdict is unknown, because the failure may come from connections that opened during a cut.
    pub(crate) is_doubted: bool,
    pub(crate) not_checked: Vec<NotChecked>,
    /// How long it took to check the recording.
    pub(crate) judging: Duration,
}

impl ChaosResult {
    pub(crate) fn is_broken(&self) -> bool {
        matches!(self.verdict, Verdict::Broken(_)) || self.is_below_min_availability
    }

    /// An interrupted run can be kept, too. The caller must not let it pass.
    pub(crate) fn is_kept(&self) -> bool {
        matches!(self.verdict, Verdict::Kept) && !self.is_below_min_availability
    }
}

impl PlannedRun {
    pub(crate) fn subject(&self) -> Subject {
        Subject::of(self.store.as_ref())
    }

    pub(crate) fn judge(&self) -> Judge<'_> {
        Judge {
            consistency: self.consistency,
            ..Judge::new(&self.plan, self.store.as_ref())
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
            at_first_fault: None,
        };

        // The run may end before its first fault, and must not wait for the sample then.
        let sampling = async {
            traffic.at_first_fault = self.traffic_at_first_step(control).await;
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
        self.examine_store(control, &mut played.run).await;
        Ok(played)
    }

    /// Samples the traffic when the first step of the plan is due. Without clients of our own, that step is a fault.
    /// With them, [`CommandEvidence`] does not use the sample.
    async fn traffic_at_first_step(&self, control: &ControlClient) -> Option<Traffic> {
        let first = self.plan.steps.first().map_or(0, |step| step.at);
        tokio::time::sleep(Duration::from_micros(first)).await;
        control.traffic().await.ok().flatten()
    }

    async fn play_beside<E: From<PlayError>>(
        &self,
        live: &LiveRun,
        command: Option<impl Future<Output = Result<ExitStatus, E>>>,
    ) -> Result<PlayedRun, E> {
        let command_ended = CancellationToken::new();
        let load_ended = command.is_some().then_some(&command_ended);
        let playing = live.play_under(load_ended, self.duplicates);

        let running = async {
            // The guard ends the schedule when the command ends, also after an error.
            let _cancel_at_end = command_ended.drop_guard_ref();
            OptionFuture::from(command).await.transpose()
        };

        let (run, command_status) = tokio::join!(playing, running);
        Ok(PlayedRun {
            run: run.map_err(|error| PlayError(error.to_string()))?,
            command_status: command_status?,
            gaps: Vec::new(),
        })
    }

    /// Adds to the description of an engine what the run has revealed: bypasses, and a doubt about its replication.
    async fn examine_store(&mut self, control: &ControlClient, run: &mut RecordedRun) {
        let Some(store) = &mut self.store else {
            return;
        };
        // The proxy sees bytes, and counts no messages.
        run.messages = None;

        if let Ok(Some(latest)) = store_after(control, run, Lang::En).await {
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
        let simulated = simulated::play(&self.plan);
        let mut result = self.conclude(PlayedRun {
            run: simulated.run,
            ..PlayedRun::default()
        });

        // The simulator also checks the invariants inside the nodes.
        if let Some(found) = simulated.violation {
            // A violation that the operations of the clients explain tells the user more, so it stays.
            let is_explained =
                matches!(&result.verdict, Verdict::Broken(broken) if broken.explanation.is_some());
            if !is_explained {
                result.verdict = Verdict::Broken(BrokenPromise::new(found.invariant, found.what));
            }
        } else if simulated.is_undecided {
            // This also replaces a violation that only `conclude` has found.
            result.verdict = Verdict::Unknown("not decided in time".to_owned());
        }
        result
    }

    /// Judges a run that has ended.
    pub(crate) fn conclude(&self, played: PlayedRun) -> ChaosResult {
        let PlayedRun {
            run,
            command_status,
            gaps,
        } = played;
        let began = Instant::now();
        let judge = self.judge();
        let losses = judge.losses(&run);
        let measures = measure(&run);

        let of_store = if self.has_clients {
            judge.verdict(&run, &losses, &measures)
        } else {
            judge.convergence(&run)
        };
        let verdict = self.with_command(of_store, &run, command_status);

        let mut result = ChaosResult {
            verdict,
            is_doubted: false,
            is_below_min_availability: self.is_below_min_availability(&run, &measures),
            not_checked: [self.not_checked(&run), gaps].concat(),
            judging: began.elapsed(),
            run,
            command_status,
            losses,
            measures,
        };

        self.doubt_openings(&mut result);
        self.doubt_duplicates(&mut result);
        result
    }

    /// Takes back a failure that may come from connections that opened during a cut. The module `openings` has the
    /// reasons. If that happens, the run is neither broken nor kept, and `is_doubted` lets the caller repeat it.
    fn doubt_openings(&self, result: &mut ChaosResult) {
        let judge = self.judge();
        let Some(store) = &self.store else {
            return;
        };
        if !result.is_broken() || !judge.has_doubtful_openings(&result.run) {
            return;
        }

        // Such connections cannot explain every violation, for example two leaders in one term. The run stays broken
        // then, and the verdict names that violation.
        if let Some(sure) = judge.sure_violation(&result.run, &result.verdict) {
            result.verdict = Verdict::Broken(sure);
            return;
        }

        // Without a violation, the run is broken only by `--min-availability`.
        let seen = match &result.verdict {
            Verdict::Broken(broken) => format!("{}: {}", broken.invariant, broken.description),
            Verdict::Kept | Verdict::Unknown(_) => "too few operations got an answer".to_owned(),
        };
        let doubt = describe_doubt(store, Lang::En);
        result.verdict = Verdict::Unknown(format!(
            "{seen}; but {doubt}; or leave partition out of --faults"
        ));

        // The doubt covers the missing answers too, and this flag alone would keep the run broken.
        result.is_below_min_availability = false;
        result.is_doubted = true;
    }

    /// Adds to a violation that a repeated request may be its cause, if the run had such a fault.
    fn doubt_duplicates(&self, result: &mut ChaosResult) {
        let has_duplicates = effective_faults(&result.run).any(|recorded| match &recorded.action {
            RecordedAction::Fault(fault) => fault.duplicates(),
            RecordedAction::Operation(_) => false,
        });

        if let Verdict::Broken(broken) = &mut result.verdict
            && self.duplicates == Duplicates::AnyRequest
            && has_duplicates
        {
            let doubt = duplicates::doubt(Lang::En);
            broken.description +=
                &format!("; {doubt}; to rule that out, leave duplicate out of --faults");
        }
    }

    /// Combines the verdict on the store with the exit status of the user's command. Apart from the cases below, a
    /// failed command breaks the run, even if the verdict on the store is unknown.
    fn with_command(
        &self,
        of_store: Verdict,
        run: &RecordedRun,
        status: Option<ExitStatus>,
    ) -> Verdict {
        let Some(failed) = status.filter(|status| !status.success()) else {
            return of_store;
        };

        // A fault that reaches only a part of a node may be why the command failed. This hides no broken promise,
        // because a bypass has already made `of_store` unknown.
        if let Some(why) = self.judge().bypass() {
            return Verdict::Unknown(why);
        }

        // A command that fails without any fault shows nothing about faults. This rule covers only a command that is
        // the sole judge, and even a fault that took no effect counts as the first.
        let failed_before_faults = run.faults.is_empty();
        if self.subject().is_judged_by_command() && failed_before_faults {
            let why = "the command failed before the first fault; \
                first make it pass: cluster up … -- COMMAND";
            return Verdict::Unknown(why.to_owned());
        }

        // A broken promise of the store comes first, because it may be why the command failed. So may Ctrl-C.
        if matches!(of_store, Verdict::Broken(_)) || run.final_state.is_interrupted {
            return of_store;
        }
        let what = format!("it {}", describe_exit(failed));
        Verdict::Broken(BrokenPromise::new("the command must succeed", what))
    }

    fn is_below_min_availability(&self, run: &RecordedRun, measures: &Measures) -> bool {
        let Some(least) = self.min_availability else {
            return false;
        };

        // Missing answers count against the store only if nothing was wrong on our side.
        let judge = self.judge();
        let is_reliable = judge.bypass().is_none()
            && judge.why_client_is_suspect(run).is_none()
            && run.final_state.not_observed.is_none();
        let due = measures.operations + measures.skipped;

        is_reliable && due > 0 && measures.availability < least
    }

    fn not_checked(&self, run: &RecordedRun) -> Vec<NotChecked> {
        if self.subject().is_judged_by_command() {
            return Vec::new();
        }

        let mut gaps = self.judge().not_checked(run);
        // Without clients, only convergence is judged.
        if !self.has_clients {
            gaps.retain(|gap| matches!(gap.what, Check::Convergence | Check::Connecting));
        }
        gaps.extend(self.judge().untested_faults(run));
        gaps
    }
}
