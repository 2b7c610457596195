//! Plays one check on a cluster of its own.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::time::Instant;

use tokio::sync::{RwLock, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::base::event::event_text::Lang;
use crate::base::text::clean;
use crate::cli::args::GlobalArgs;
use crate::cli::error::CliError;
use crate::cli::grade::Grade;
use crate::cli::grade::report::{interrupted, verdict_word};
use crate::cli::launch::Launch;
use crate::cli::out;
use crate::cli::temporary_cluster::{self, TemporaryCluster};
use crate::front::views::chaos::RunPage;
use crate::front::views::page::Tone;
use crate::hosts::cluster::ClusterOptions;
use crate::hosts::engines::{ELECTION_HINT, EngineSpec};
use crate::model::recording::Recorder;
use crate::trials::chaos::verdict::Verdict as HistoryVerdict;
use crate::trials::grade::causes::{blames_program, translate};
use crate::trials::grade::finding::Finding;
use crate::trials::grade::overload::{self, Overload, measure_stalls};
use crate::trials::grade::suite::under_contract;
use crate::trials::grade::{Check, Graded, Verdict, say};
use crate::trials::scenario::check::{CheckVerdict, PlayedCheck, play_check};

const RECORDING_BYTES: usize = 16 << 20;

pub(super) struct Grader<'a> {
    args: &'a Grade,
    global: &'a GlobalArgs,
    program: EngineSpec,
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
    pub(super) fn new(args: &'a Grade, global: &'a GlobalArgs, program: EngineSpec) -> Grader<'a> {
        Grader {
            args,
            global,
            program,
            boots: Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from)),
            machine: RwLock::default(),
            booted: RefCell::default(),
            warnings: OnceCell::new(),
        }
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let warnings = self.warnings.get();
        warnings.cloned().unwrap_or_default()
    }

    /// Adds a broken status to the finding, and keeps the warnings about the program as a whole.
    async fn collect_warnings(&self, cluster: &TemporaryCluster, graded: &mut Graded<'_>) {
        let Ok(Some(store)) = cluster.control.store().await else {
            return;
        };
        let mut general = Vec::new();
        for warning in store.program_warnings() {
            let translated = translate(warning, self.args.lang);
            if warning.contains("GET /status:") {
                graded
                    .finding
                    .seen
                    .iter_mut()
                    .for_each(|seen| *seen += &format!("\n{translated}"));
            } else if !warning.contains(ELECTION_HINT) {
                general.push(translated);
            }
        }
        if !general.is_empty() {
            self.warnings.get_or_init(|| general);
        }
    }

    pub(super) async fn grade(&self, check: &'a Check, stop: &CancellationToken) -> Graded<'a> {
        let shared = self.machine.read().await;
        let first = self.grade_once(check, stop).await;
        drop(shared);
        if first.overload == Overload::None {
            return first;
        }
        out::detail(
            self.global,
            &format!(
                "{}: the machine stalled, so the check runs again, alone",
                check.table.id
            ),
        );
        let _alone = stop.run_until_cancelled(self.machine.write()).await;
        let mut second = self.grade_once(check, stop).await;
        if second.overload == Overload::Likely {
            second.verdict = Verdict::Unknown;
            second.finding.hint = Some(say!(
                self.args.lang,
                "The machine was so busy that heartbeats came late. Close other programs, or use longer timers.",
                "La machine était si chargée que les heartbeats ont pris du retard. Fermez d'autres programmes, ou allongez les timers."
            ));
        }
        second
    }

    async fn grade_once(&self, check: &'a Check, stop: &CancellationToken) -> Graded<'a> {
        let began = Instant::now();
        let graded = match stop.run_until_cancelled(self.boot(check)).await {
            None => None,
            Some(Err(error)) => Some(self.not_booted(check, error.into_message())),
            Some(Ok(cluster)) => {
                let graded = stop.run_until_cancelled(self.play(check, &cluster)).await;
                cluster.stop().await;
                graded
            }
        };
        let graded = graded.unwrap_or_else(|| interrupted(check, self.args.lang));
        Graded {
            took: began.elapsed(),
            ..graded
        }
    }

    async fn boot(&self, check: &Check) -> Result<TemporaryCluster, CliError> {
        let setup = &check.script.scenario.setup;
        let recorder = match self.args.lang {
            Lang::En => Recorder::new(RECORDING_BYTES, |event| Lang::En.sentence(event)),
            Lang::Fr => Recorder::new(RECORDING_BYTES, |event| Lang::Fr.sentence(event)),
        };
        let options = ClusterOptions {
            recorder: Some(recorder),
            ..temporary_cluster::setup_options(setup, self.global)?
        };
        let engine = Some(under_contract(
            &self.program,
            check.table.level.max(self.args.level),
        ));
        let _turn = self.boots.acquire().await;
        let cluster = TemporaryCluster::start(Launch {
            options,
            engine,
            sites: None,
        })
        .await?;
        self.booted.borrow_mut().insert(setup.nodes);
        Ok(cluster)
    }

    fn not_booted(&self, check: &'a Check, cause: String) -> Graded<'a> {
        if !blames_program(&cause) {
            return Graded::unknown(check, cause);
        }
        let mut finding = Finding::of_boot(&cause, self.args.lang);
        if self.args.jobs == 1
            || !self
                .booted
                .borrow()
                .contains(&check.script.scenario.setup.nodes)
        {
            return Graded::new(check, Verdict::Failed, finding);
        }
        finding.hint = Some(say!(
            self.args.lang,
            "The program started before. The machine may be busy, or the clusters share a port or a file outside DATA_DIR: try --jobs 1.",
            "Le programme a déjà démarré. La machine est peut-être chargée, ou les clusters partagent un port ou un fichier hors de DATA_DIR : essayez --jobs 1."
        ));
        Graded::new(check, Verdict::Unknown, finding)
    }

    async fn play(&self, check: &'a Check, cluster: &TemporaryCluster) -> Graded<'a> {
        let (control, lang) = (&cluster.control, self.args.lang);
        let log = |line: &str| {
            out::detail(
                self.global,
                &format!("{}: {}", check.table.id, clean(line.trim())),
            )
        };
        // The caller drops this future instead: a cluster that is about to end need not settle.
        let never = CancellationToken::new();
        let playing = play_check(&check.script, control.clone(), self.args.seed, &log, &never);
        let (played, stalled) = measure_stalls(playing).await;
        let played = match played {
            Ok(played) => played,
            Err(why) => return Graded::unknown(check, why),
        };
        let mut graded = match &played.verdict {
            CheckVerdict::Passed => Graded::new(check, Verdict::Passed, Finding::default()),
            CheckVerdict::Unknown(why) => Graded::unknown(check, translate(why, lang)),
            CheckVerdict::Failed(failure) => {
                let finding = Finding::of_failure(failure, &played.played.run, control, lang).await;
                Graded {
                    overload: overload::assess(
                        &failure.mismatch.subject,
                        &played.played.run,
                        stalled,
                    ),
                    ..Graded::new(check, Verdict::Failed, finding)
                }
            }
        };
        self.collect_warnings(cluster, &mut graded).await;
        let recording = cluster.recording(graded.verdict != Verdict::Passed).await;
        graded.page = recording.map(|recording| self.page(&graded, &played, recording));
        graded
    }

    fn page(&self, graded: &Graded, played: &PlayedCheck, recording: String) -> String {
        let (Graded { check, finding, .. }, lang) = (graded, self.args.lang);
        let broken = match &played.outcome.verdict {
            HistoryVerdict::Broken(broken) if finding.line.is_none() => Some(broken),
            _ => None,
        };
        let [done, expected, seen, messages, output, hint] = finding.parts(lang);
        let paragraphs = [done, expected, seen, hint]
            .into_iter()
            .filter(|(_, texts)| !texts.is_empty());
        let page = RunPage {
            name: check.title(lang),
            verdict: &format!("{}: {}", check.table.id, verdict_word(graded.verdict, lang)),
            tone: if graded.verdict == Verdict::Failed {
                Tone::Bad
            } else {
                Tone::Unknown
            },
            facts: Vec::new(),
            why: paragraphs
                .map(|(label, texts)| format!("{label} {}", texts.join(" ")))
                .collect(),
            explanation: broken.and_then(|broken| broken.explanation.as_ref()),
            broken,
            lost: broken.map_or(&[], |_| &played.outcome.losses.lost),
            run: &played.played.run,
            measured: [messages, output]
                .iter()
                .filter(|(_, lines)| !lines.is_empty())
                .map(|(label, lines)| format!("{label}\n{}\n", lines.join("\n")))
                .collect(),
            repeat_command: &self.args.repeat_command(check),
        };
        page.saved_at(recording, Some(played.played.run.schedule_end))
    }
}
