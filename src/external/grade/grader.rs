//! Plays one check on a cluster of its own.
//!
//! A single client of a check at the level `raft` times out after 8 to 18 s. Concurrent clients wait for twice the
//! measured failover time, and at least for 1 s.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::time::Instant;

use tokio::sync::{RwLock, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::base::event::event_text::{Lang, say};
use crate::base::text::{clean, join};
use crate::client::control::ControlClient;
use crate::external::grade::finding::Finding;
use crate::external::grade::overload::{self, Overload, measure_stalls};
use crate::external::grade::retry::{self, Choice, Next};
use crate::external::grade::suite::under_contract;
use crate::external::grade::{Check, Graded, Replay};
use crate::external::processes::{EngineSpec, NodeFailure};
use crate::hosts::cluster::StartError;
use crate::hosts::cluster::warnings::Warning;
use crate::model::recording::Recorder;
use crate::model::wire::program_errors::ProgramErrors;
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::chaos::openings::describe_doubt;
use crate::trials::chaos::reach::describe_openings_in_cuts;
use crate::trials::harness::temporary_cluster::{Booting, TemporaryCluster};
use crate::trials::record::{self, Cause, Verdict};
use crate::trials::scenario::Setup;
use crate::trials::scenario::check::{Level, PlayedCheck, play_check};
use crate::trials::scenario::failure::Failure;
use crate::trials::scenario::played::describe_missed;

const RECORDING_BYTES: usize = 16 << 20;

/// What is graded, and how.
pub(crate) struct GradeSetup<'a> {
    pub(crate) program: EngineSpec,
    pub(crate) level: Level,
    pub(crate) seed: u64,
    pub(crate) lang: Lang,
    /// How many checks run side by side.
    pub(crate) jobs: usize,
    /// Starts a cluster of the program, which need not have a leader yet.
    pub(crate) start: &'a dyn Fn(&Setup, EngineSpec, Recorder) -> Booting<'a>,
    /// Gets the steps of the checks as they happen.
    pub(crate) log: &'a (dyn Fn(&str) + Sync),
}

pub(crate) struct Grader<'a> {
    setup: GradeSetup<'a>,
    /// Programs that compile at each start would time out if all clusters booted at once.
    boots: Semaphore,
    /// A check that runs alone holds this lock for writing.
    machine: RwLock<()>,
    /// The sizes of the clusters that have booted.
    booted: RefCell<BTreeSet<usize>>,
    /// The clusters repeat each other's warnings, so only the first ones are kept.
    warnings: OnceCell<Vec<String>>,
}

impl<'a> Grader<'a> {
    pub(crate) fn new(setup: GradeSetup<'a>) -> Grader<'a> {
        Grader {
            setup,
            boots: Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from)),
            machine: RwLock::default(),
            booted: RefCell::default(),
            warnings: OnceCell::new(),
        }
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        let warnings = self.warnings.get();
        warnings.cloned().unwrap_or_default()
    }

    /// Adds a broken status to the finding, and keeps the warnings about the program as a whole.
    fn collect_warnings(&self, cluster: &TemporaryCluster, graded: &mut Graded<'_>) {
        let processes = cluster.host().process_control();
        let warnings = processes.map(|processes| processes.warnings());

        let mut general = Vec::new();
        for warning in warnings.unwrap_or_default() {
            let text = warning.describe(self.setup.lang);
            match (warning, &mut graded.finding.seen) {
                (
                    Warning::NoStatus {
                        has_routes: false, ..
                    },
                    Some(seen),
                ) => *seen += &format!("\n{text}"),
                // The checks themselves say what the status or the election lacks.
                (
                    Warning::NoStatus {
                        has_routes: false, ..
                    }
                    | Warning::NoLeader { .. },
                    _,
                ) => {}
                _ => general.push(text),
            }
        }
        if !general.is_empty() {
            self.warnings.get_or_init(|| general);
        }
    }

    pub(crate) async fn grade(&self, check: &'a Check, stop: &CancellationToken) -> Graded<'a> {
        if let Some(exclusion) = &check.exclusion {
            let finding = Finding::of_cause(exclusion.describe(self.setup.lang));
            return Graded::skipped(check, finding);
        }

        let shared = self.machine.read().await;
        let first = self.grade_once(check, stop).await;
        drop(shared);

        match retry::after_first(first.as_run(), check.is_demanded) {
            Next::Report => first,
            Next::Waive => waived(first, self.setup.lang),
            Next::RunAlone => self.repeat_alone(first, stop).await,
        }
    }

    async fn repeat_alone(&self, first: Graded<'a>, stop: &CancellationToken) -> Graded<'a> {
        let check = first.check;
        let lang = self.setup.lang;
        (self.setup.log)(&format!(
            "{}: a busy machine may have caused this result, so the check runs again, alone",
            check.table.id
        ));

        let _alone = stop.run_until_cancelled(self.machine.write()).await;
        let second = self.grade_once(check, stop).await;

        let choice = retry::after_second(first.as_run(), second.as_run(), check.is_demanded);
        let mut shown = match choice {
            Choice::UnconfirmedFirst => return unconfirmed(first, lang),
            Choice::Second => second,
            Choice::OverloadedSecond => overloaded(second, lang),
            Choice::WaivedSecond => waived(second, lang),
        };
        shown.finding.notes.push(describe_first_run(&first, lang));
        shown
    }

    /// Plays a check, and then again with private networks if its failure is in doubt.
    async fn grade_once(&self, check: &'a Check, stop: &CancellationToken) -> Graded<'a> {
        let began = Instant::now();
        let graded = match self.grade_on(check, &self.setup.program, stop).await {
            Err(error) => self.not_booted(check, error).await,
            Ok(graded) if graded.is_doubted => self.repeat_in_private(graded, stop).await,
            Ok(graded) => graded,
        };
        Graded {
            took: began.elapsed(),
            ..graded
        }
    }

    /// Returns `doubted` itself if the nodes cannot run with private networks.
    async fn repeat_in_private(
        &self,
        mut doubted: Graded<'a>,
        stop: &CancellationToken,
    ) -> Graded<'a> {
        let lang = self.setup.lang;
        let Some(private) = self.setup.program.in_private_networks().await else {
            return doubted;
        };

        match self.grade_on(doubted.check, &private, stop).await {
            Ok(mut repeated) => {
                repeated.finding.notes.push(say!(
                    lang,
                    "This result comes from private networks. On the shared one, the check failed after connections opened during a cut.",
                    "Ce résultat vient des réseaux privés. Sur le réseau partagé, la vérification a échoué après l'ouverture de connexions pendant une coupure."
                ));
                repeated
            }
            Err(error) => {
                doubted.finding.notes.push(say!(
                    lang,
                    "The project does not start with private networks: {error}",
                    "Le projet ne démarre pas avec des réseaux privés : {error}"
                ));
                doubted
            }
        }
    }

    async fn grade_on(
        &self,
        check: &'a Check,
        program: &EngineSpec,
        stop: &CancellationToken,
    ) -> Result<Graded<'a>, StartError> {
        let mut graded = None;
        if let Some(booted) = stop.run_until_cancelled(self.boot(check, program)).await {
            let cluster = booted?;
            graded = stop.run_until_cancelled(self.play(check, &cluster)).await;
            cluster.stop().await;
        }
        Ok(graded.unwrap_or_else(|| interrupted(check, self.setup.lang)))
    }

    async fn boot(
        &self,
        check: &Check,
        program: &EngineSpec,
    ) -> Result<TemporaryCluster, StartError> {
        let setup = &check.scenario.setup;
        let recorder = match self.setup.lang {
            Lang::En => Recorder::new(RECORDING_BYTES, |event| Lang::En.recorded_sentence(event)),
            Lang::Fr => Recorder::new(RECORDING_BYTES, |event| Lang::Fr.recorded_sentence(event)),
        };
        let level = check.table.level.max(self.setup.level);
        let mut engine = under_contract(program, level);
        engine.lang = self.setup.lang;
        let _turn = self.boots.acquire().await;
        let cluster = (self.setup.start)(setup, engine, recorder).await?;
        self.booted.borrow_mut().insert(setup.nodes);
        Ok(cluster)
    }

    async fn not_booted(&self, check: &'a Check, error: StartError) -> Graded<'a> {
        let cause = match NodeFailure::of(&error) {
            Some(failure) if failure.blames_program() => failure,
            _ => return Graded::unknown(check, error.to_string()),
        };
        let mut finding = Finding::of_boot(cause, self.setup.lang);
        if self.setup.program.has_routes() {
            // These parts describe the chapter's contract.
            (finding.done, finding.expected, finding.hint) = Default::default();
        }
        if cause.is_timeout() && overload::is_heavy(0.0).await {
            return Graded {
                overload: Overload::Likely,
                ..Graded::new(check, Verdict::Failed, finding)
            };
        }
        if self.setup.jobs == 1 || !self.booted.borrow().contains(&check.scenario.setup.nodes) {
            return Graded::new(check, Verdict::Failed, finding);
        }
        finding.hint = Some(say!(
            self.setup.lang,
            "The program started before. The machine may be busy, or the clusters share a port or a file outside DATA_DIR: try --jobs 1.",
            "Le programme a déjà démarré. La machine est peut-être chargée, ou les clusters partagent un port ou un fichier hors de DATA_DIR : essayez --jobs 1."
        ));
        Graded::new(check, Verdict::Unknown, finding)
    }

    async fn play(&self, check: &'a Check, cluster: &TemporaryCluster) -> Graded<'a> {
        let (control, lang) = (&cluster.control, self.setup.lang);
        let log = self.setup.log;
        let log = |line: &str| log(&format!("{}: {}", check.table.id, clean(line.trim())));
        // The caller drops this future instead: a cluster that is about to end need not settle.
        let never = CancellationToken::new();
        let playing = play_check(
            &check.scenario,
            control.clone(),
            cluster.host().store_clients(),
            self.setup.seed,
            lang,
            &log,
            &never,
        );
        let (played, stalled) = measure_stalls(playing).await;
        let played = match played {
            Ok(played) => played,
            Err(why) => return Graded::unknown(check, why),
        };

        let processes = cluster.host().process_control();
        let errors = processes.map(|processes| processes.errors());
        let errors = errors.unwrap_or_default();

        let mut graded = match &played.finding {
            record::Finding::Held(_) => passed(check, &played, stalled, lang).await,
            record::Finding::Violated(failure) => {
                failed(check, failure, &played, &errors, control, stalled, lang).await
            }
            record::Finding::NotChecked { cause, why } => match cause {
                Cause::Untested if played.lacks_candidates => {
                    return without_candidates(check, lang);
                }
                Cause::Untested => Graded {
                    is_missed: true,
                    ..Graded::unknown(check, describe_missed(why, lang))
                },
                Cause::Unobserved | Cause::Unsupported => match excused_failure(&played, cluster) {
                    Some(failure) => {
                        let run = failed(check, &failure, &played, &errors, control, stalled, lang);
                        without_second_run(overloaded(run.await, lang))
                    }
                    None => Graded::unknown(check, why.clone()),
                },
            },
        };
        if graded.verdict == Some(Verdict::Unknown) && graded.finding.errors.is_empty() {
            graded.finding.errors = errors.describe(lang);
        }
        graded.finding.adapt_to(&self.setup.program);
        self.collect_warnings(cluster, &mut graded);

        if let StoreUnderTest::Other(store) = cluster.host().store() {
            let openings = describe_openings_in_cuts(&store, lang);
            graded.finding.notes.extend(openings);

            if graded.verdict == Some(Verdict::Failed) && played.is_doubted {
                graded = doubted(graded, &describe_doubt(&store, lang), lang);
            }
        }

        let recording = cluster.recording(!graded.has_passed()).await;
        graded.replay = recording.map(|recording| Replay { played, recording });
        graded
    }
}

async fn passed<'a>(
    check: &'a Check,
    played: &PlayedCheck,
    stalled: f64,
    lang: Lang,
) -> Graded<'a> {
    let finding = Finding::of_pass(&played.played.schedules, lang);
    let mut passed = Graded::new(check, Verdict::Passed, finding);
    passed.limits = [&played.limits[..], &check.left_out].concat();

    // Late messages can hide the mistake for which a `given` prepares.
    if check.scenario.has_given() && overload::is_heavy(stalled).await {
        passed.overload = Overload::Likely;
    }
    passed
}

async fn failed<'a>(
    check: &'a Check,
    failure: &Failure,
    played: &PlayedCheck,
    errors: &ProgramErrors,
    control: &ControlClient,
    stalled: f64,
    lang: Lang,
) -> Graded<'a> {
    let run = &played.played.run;
    let mut finding = Finding::of_failure(failure, run, errors, control, lang).await;
    finding.assumed.clone_from(&played.premises);

    let is_heavy = !failure.is_final && overload::is_heavy(stalled).await;
    // After a fault, a correct node may pass on the failure of its own request.
    let has_failed_handler = errors.has_failed_handler() && run.faults.is_empty();
    let overload = match overload::assess(failure, run, stalled, is_heavy) {
        // A handler that fails explains a timeout better than a load that we have not measured.
        Overload::Possible if has_failed_handler => Overload::None,
        overload => overload,
    };

    Graded {
        overload,
        has_failed_handler,
        is_final: failure.is_final,
        ..Graded::new(check, Verdict::Failed, finding)
    }
}

/// Returns the failure that the player has blamed on the machine. Its details may still show the student a mistake.
fn excused_failure(played: &PlayedCheck, cluster: &TemporaryCluster) -> Option<Failure> {
    // A bypass is the more important reason for an unknown result.
    if !cluster.host().store().bypasses().is_empty() {
        return None;
    }

    let failure = played.played.failure.as_ref()?;
    Some(Failure {
        mismatch: *failure.mismatch.excused.clone()?,
        ..failure.clone()
    })
}

/// The player has measured the overload during the whole step, so another run would only take as long again.
fn without_second_run(run: Graded<'_>) -> Graded<'_> {
    Graded {
        overload: Overload::None,
        ..run
    }
}

fn without_candidates(check: &Check, lang: Lang) -> Graded<'_> {
    let why = say!(
        lang,
        "it needs a `term`, or a `role` that tells a candidate from a follower",
        "il lui faut un `term`, ou un `role` qui distingue un candidat d'un follower"
    );

    Graded {
        is_missed: true,
        ..Graded::skipped(check, Finding::of_cause(why))
    }
}

/// Skips a check that a correct program need not pass, and keeps what its run has seen as a note.
fn waived(run: Graded<'_>, lang: Lang) -> Graded<'_> {
    let id = &run.check.table.id;
    let mut finding = Finding::of_cause(say!(
        lang,
        "it did not pass, but Raft does not demand it; to demand it, use --check {id}",
        "elle n'a pas réussi, mais Raft ne l'exige pas ; pour l'exiger, utilisez --check {id}"
    ));

    let outcome = describe_outcome(&run, lang);
    let note = say!(lang, "The run {outcome}", "L'essai {outcome}");
    finding.notes.push(note);

    Graded {
        is_missed: true,
        ..Graded::skipped(run.check, finding)
    }
}

/// Takes back a failure that a second run did not repeat.
fn unconfirmed(mut first: Graded<'_>, lang: Lang) -> Graded<'_> {
    first.verdict = Some(Verdict::Unknown);
    first.is_missed = true;
    first.finding.hint = Some(say!(
        lang,
        "The check passed when it ran again, alone. Perhaps the machine was too busy, or the mistake shows only sometimes. Grade again with --jobs 1.",
        "La vérification a réussi lorsqu'elle a été rejouée seule. La machine était peut-être trop chargée, ou l'erreur n'apparaît que parfois. Relancez avec --jobs 1."
    ));
    first
}

fn overloaded(mut run: Graded<'_>, lang: Lang) -> Graded<'_> {
    if run.has_passed() {
        run.finding = Finding::of_cause(say!(
            lang,
            "no mistake showed, but late messages can hide one",
            "aucune erreur n'est apparue, mais des messages en retard peuvent en cacher une"
        ));
        run.limits.clear();
        run.is_missed = true;
    }

    run.verdict = Some(Verdict::Unknown);
    let hint = run.finding.hint.take();

    let hints = if run.has_failed_handler {
        let no_verdict = say!(
            lang,
            "The check has no verdict, because the machine was also overloaded.",
            "La vérification n'a pas de verdict, car la machine était en plus surchargée."
        );
        [hint, Some(no_verdict)]
    } else {
        let no_verdict = say!(
            lang,
            "This run has no verdict, because the machine was too busy. Close other programs, and grade again with --jobs 1.",
            "Cet essai n'a pas de verdict, car la machine était trop chargée. Fermez d'autres programmes, et relancez avec --jobs 1."
        );
        [Some(no_verdict), hint]
    };
    run.finding.hint = Some(join(hints.into_iter().flatten(), "\n"));
    run
}

fn describe_first_run(first: &Graded, lang: Lang) -> String {
    let outcome = describe_outcome(first, lang);

    say!(
        lang,
        "This is the result of a second run, alone. The first {outcome}",
        "Ceci est le résultat d'un second essai, seul. Le premier {outcome}"
    )
}

/// Returns the predicate of a sentence about a run whose result is not shown.
fn describe_outcome(run: &Graded, lang: Lang) -> String {
    let seen = run.finding.seen.as_deref().unwrap_or_default();
    let seen = seen.lines().next().unwrap_or_default();

    match (run.verdict, &run.finding.expected) {
        (Some(Verdict::Passed), _) => say!(
            lang,
            "passed, but on a machine that was too busy.",
            "a réussi, mais sur une machine trop chargée."
        ),
        (Some(Verdict::Failed), Some(expected)) => say!(
            lang,
            "failed. Expected: {expected}. Seen: {seen}",
            "a échoué. Attendu : {expected}. Observé : {seen}"
        ),
        (Some(Verdict::Failed), None) => say!(lang, "failed: {seen}", "a échoué : {seen}"),
        (Some(Verdict::Unknown) | None, _) => say!(
            lang,
            "had no verdict: {seen}",
            "n'a pas eu de verdict : {seen}"
        ),
    }
}

/// Takes back a failure. The checks that rest on this one still run, because they may find a sure one.
fn doubted<'a>(failed: Graded<'a>, doubt: &str, lang: Lang) -> Graded<'a> {
    let finding = Finding {
        hint: Some(say!(
            lang,
            "No verdict: {doubt}.",
            "Pas de verdict : {doubt}."
        )),
        ..failed.finding
    };

    Graded {
        is_missed: true,
        is_doubted: true,
        ..Graded::new(failed.check, Verdict::Unknown, finding)
    }
}

pub(crate) fn interrupted(check: &Check, lang: Lang) -> Graded<'_> {
    Graded::unknown(check, describe_interruption(lang))
}

pub(crate) fn describe_interruption(lang: Lang) -> String {
    say!(
        lang,
        "the grading was interrupted",
        "l'évaluation a été interrompue"
    )
}
