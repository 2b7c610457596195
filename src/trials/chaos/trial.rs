//! Takes one chaos run from its plan to its result.
//!
//! [`PlannedRun::play`] records the run, beside the user's command if there is one. [`PlannedRun::conclude`] judges the
//! recording, and needs no cluster any more. The store's promise counts first, then the exit code of the command, and
//! last `--min-availability`.

use std::convert::Infallible;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::OptionFuture;
use tokio_util::sync::CancellationToken;

use crate::base::event::event_text::Lang;
use crate::model::plan::Plan;
use crate::model::wire::data::Consistency;
use crate::model::wire::store::StoreInfo;
use crate::model::wire::subject::Subject;
use crate::os::process::describe_exit;
use crate::trials::chaos::duplicates::{self, Duplicates};
use crate::trials::chaos::evidence::CommandEvidence;
use crate::trials::chaos::live::LiveRun;
use crate::trials::chaos::losses::Losses;
use crate::trials::chaos::measures::{Measures, measure};
use crate::trials::chaos::not_checked::{Check, NotChecked};
use crate::trials::chaos::openings::describe_doubt;
use crate::trials::chaos::reach::store_after;
use crate::trials::chaos::replication;
use crate::trials::chaos::simulated;
use crate::trials::chaos::store_plan::LeftOut;
use crate::trials::chaos::verdict::{BrokenPromise, Judge, Verdict};
use crate::trials::harness::observer::describe_error;
use crate::trials::harness::recorded_run::{RecordedAction, RecordedFault, RecordedRun};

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
        let (control, ended) = (&live.control, CancellationToken::new());
        let traffic_before = control
            .traffic()
            .await
            .map_err(|it| PlayError(describe_error(it)))?;
        let mut traffic_at_first_fault = None;
        let sampling = async {
            let first = self.plan.steps.first().map_or(0, |step| step.at);
            tokio::time::sleep(Duration::from_micros(first)).await;
            traffic_at_first_fault = control.traffic().await.ok().flatten();
            std::future::pending::<Infallible>().await
        };
        let playing = live.play_under(command.is_some().then_some(&ended), self.duplicates);
        let running = async {
            let _ended = ended.drop_guard_ref();
            OptionFuture::from(command).await.transpose()
        };
        let (run, command_status) = tokio::select! {
            both = async { tokio::join!(playing, running) } => both,
            never = sampling => match never {},
        };
        let mut played = PlayedRun {
            run: run.map_err(|error| PlayError(error.to_string()))?,
            command_status: command_status?,
            gaps: Vec::new(),
        };
        let run = &mut played.run;
        if played.command_status.is_some() {
            let evidence = CommandEvidence {
                control,
                planned: self,
                traffic_before,
                traffic_at_first_fault,
            };
            played.gaps = evidence.collect(run).await;
        }
        if let Some(store) = &mut self.store {
            // The proxy sees bytes, and counts no messages.
            run.messages = None;
            // The cuts of the run may have revealed bypasses.
            match store_after(control, run, Lang::En).await {
                Ok(Some(latest)) => *store = latest,
                _ => {
                    let why = "the control server does not answer".to_owned();
                    run.final_state.not_observed.get_or_insert(why);
                }
            }
            // A run of clients without a write is unknown for a plainer reason.
            if !self.has_clients || run.operations.iter().any(|one| one.is_acknowledged()) {
                replication::examine(control, store, run).await;
            }
        }
        Ok(played)
    }

    /// Plays the plan in virtual time, and judges it.
    pub(crate) fn simulate(&self) -> ChaosResult {
        let simulated = simulated::play(&self.plan);
        let mut result = self.conclude(PlayedRun {
            run: simulated.run,
            ..PlayedRun::default()
        });
        match (simulated.violation, &result.verdict) {
            // If the operations of the clients also show a violation, it comes with an explanation.
            (Some(_), Verdict::Broken(broken)) if broken.explanation.is_some() => {}
            (Some(found), _) => {
                result.verdict = Verdict::Broken(BrokenPromise::new(found.invariant, found.what));
            }
            (None, _) if simulated.is_undecided => {
                result.verdict = Verdict::Unknown("not decided in time".to_owned());
            }
            (None, _) => {}
        }
        result
    }

    pub(crate) fn conclude(&self, played: PlayedRun) -> ChaosResult {
        let PlayedRun {
            run,
            command_status,
            gaps,
        } = played;
        let (began, judge) = (Instant::now(), self.judge());
        let (losses, measures) = (judge.losses(&run), measure(&run));
        let of_store = match self.has_clients {
            true => judge.verdict(&run, &losses, &measures),
            false => judge.convergence(&run),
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
        result.verdict = self.with_doubt(result.verdict, &result.run);
        result
    }

    /// Takes back a failure that may come from connections that opened during a cut.
    fn doubt_openings(&self, result: &mut ChaosResult) {
        let judge = self.judge();
        let Some(store) = &self.store else {
            return;
        };
        if !result.is_broken() || !judge.has_doubtful_openings(&result.run) {
            return;
        }
        if let Some(sure) = judge.sure_violation(&result.run, &result.verdict) {
            result.verdict = Verdict::Broken(sure);
            return;
        }

        let seen = match &result.verdict {
            Verdict::Broken(broken) => format!("{}: {}", broken.invariant, broken.description),
            Verdict::Kept | Verdict::Unknown(_) => "too few operations got an answer".to_owned(),
        };
        let doubt = describe_doubt(store, Lang::En);
        result.verdict = Verdict::Unknown(format!(
            "{seen}; but {doubt}; or leave partition out of --faults"
        ));
        result.is_below_min_availability = false;
        result.is_doubted = true;
    }

    fn with_command(
        &self,
        of_store: Verdict,
        run: &RecordedRun,
        status: Option<ExitStatus>,
    ) -> Verdict {
        // A fault that reaches only a part of a node may be why the command failed.
        let Some(failed) = status.filter(|it| !it.success() && self.judge().bypass().is_none())
        else {
            return of_store;
        };
        if self.subject().is_judged_by_command() && run.faults.is_empty() {
            let why = "the command failed before the first fault; first make it pass: cluster up … -- COMMAND";
            return Verdict::Unknown(why.to_owned());
        }
        // A broken promise of the store comes first, because it may be why the command failed.
        if matches!(of_store, Verdict::Broken(_)) || run.final_state.is_interrupted {
            return of_store;
        }
        let what = format!("it {}", describe_exit(failed));
        Verdict::Broken(BrokenPromise::new("the command must succeed", what))
    }

    /// Adds to a violation that a repeated request may be its cause, if `run` had such a fault.
    fn with_doubt(&self, mut verdict: Verdict, run: &RecordedRun) -> Verdict {
        let duplicated = |recorded: &RecordedFault| {
            matches!(&recorded.action, RecordedAction::Fault(fault) if fault.duplicates())
                && recorded.skip_reason.is_none()
        };
        if let Verdict::Broken(broken) = &mut verdict
            && self.duplicates == Duplicates::AnyRequest
            && run.faults.iter().any(duplicated)
        {
            let doubt = duplicates::doubt(Lang::En);
            broken.description +=
                &format!("; {doubt}; to rule that out, leave duplicate out of --faults");
        }
        verdict
    }

    fn is_below_min_availability(&self, run: &RecordedRun, measures: &Measures) -> bool {
        self.min_availability
            .is_some_and(|least| measures.availability < least)
            && measures.operations + measures.skipped > 0
            && self.judge().bypass().is_none()
            && self.judge().why_client_is_suspect(run).is_none()
            && run.final_state.not_observed.is_none()
    }

    fn not_checked(&self, run: &RecordedRun) -> Vec<NotChecked> {
        if self.subject().is_judged_by_command() {
            return Vec::new();
        }
        let mut all = self.judge().not_checked(run);
        // Without clients, only convergence is judged.
        all.retain(|one| {
            self.has_clients || matches!(one.what, Check::Convergence | Check::Connecting)
        });
        all.extend(self.judge().untested_faults(run));
        all
    }
}
