//! Checks: scenarios that grade a student's node. `manual/student.md` states their contracts.

use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use crate::base::event::event_text::{Lang, say};
use crate::base::task;
use crate::client::control::ControlClient;
use crate::stores::StoreClients;
use crate::trials::chaos::duplicates;
use crate::trials::chaos::reach::{describe_bypasses, store_after};
use crate::trials::chaos::replication::find_doubt;
use crate::trials::chaos::verdict::Verdict;
use crate::trials::harness::observer::describe_error;
use crate::trials::scenario::extras::Script;
use crate::trials::scenario::failure::{Concern, Failure, Mismatch};
use crate::trials::scenario::findings::{Findings, PlayedSchedule, ScheduleOutcome};
use crate::trials::scenario::script::Narration;
use crate::trials::scenario::verdict::{
    ScenarioOutcome, judge_for, judge_on_store, shows_replication,
};
use crate::trials::scenario::{LogFn, PlayedScenario, plan, play_with_clients};

/// Each level includes those before it.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum,
)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Level {
    Chapter,
    Votes,
    Raft,
}

/// `[check]`, which `ScenarioSource::check` returns.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct CheckTable {
    pub(crate) id: String,
    pub(crate) level: Level,
    /// The checks on which this one rests. Each has a cluster of its own, so they can run at the same time.
    #[serde(default)]
    pub(crate) needs: Vec<String>,
    pub(crate) title: String,
    pub(crate) title_fr: Option<String>,
    /// What a failure usually means, unless its step has a hint.
    pub(crate) hint: Option<String>,
    pub(crate) hint_fr: Option<String>,
    /// One schedule of each shape of the hunt follows the steps.
    #[serde(default)]
    pub(crate) hunt: bool,
    /// With a user's routes, the check is played without its `http` steps, and not skipped.
    #[serde(default)]
    pub(crate) http_is_optional: bool,
    /// A correct Raft may fail the check. With a user's routes, that counts only if the user asks for this check alone.
    #[serde(default)]
    pub(crate) beyond_raft: bool,
    /// What the check can do without, if a user's routes lack it.
    #[serde(default)]
    pub(crate) optional: Vec<Feature>,
    /// The check runs only if a user's routes rule out the one with this id.
    pub(crate) instead_of: Option<String>,
    /// The check is skipped if a Compose file has fewer nodes.
    #[serde(default)]
    pub(crate) min_nodes: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Feature {
    /// Without them, a new claim to lead counts as a new term, and `one-leader-per-term` demands nothing.
    Terms,
    /// Without it, the operations on deleted keys are left out.
    Delete,
    /// Without them, a condition on a key waits for the copies, and then reads at the leader.
    FollowerReads,
}

impl CheckTable {
    pub(super) fn hint(&self) -> Option<Narration> {
        Narration::of(&self.hint, &self.hint_fr)
    }
}

pub(crate) enum CheckVerdict {
    Passed,
    Failed(Box<Failure>),
    /// A schedule did not come about. The text says what stopped it.
    Missed(String),
    /// The run was interrupted, or shows nothing about the nodes. The text says why.
    Unknown(String),
}

pub(crate) struct PlayedCheck {
    pub(crate) verdict: CheckVerdict,
    /// A failure may come from connections that opened during a cut.
    pub(crate) is_doubted: bool,
    pub(crate) schedules: Vec<PlayedSchedule>,
    /// The nodes report no terms, and showed each election only when it was won.
    pub(crate) lacks_candidates: bool,
    /// This and `outcome` serve the page of the run.
    pub(crate) played: PlayedScenario,
    pub(crate) outcome: ScenarioOutcome,
}

/// Plays and judges a check, from `ScenarioSource::for_store`, on a new cluster that need not have a leader yet.
pub(crate) async fn play_check(
    script: &Script,
    control: ControlClient,
    clients: Option<StoreClients>,
    seed: u64,
    lang: Lang,
    log: LogFn<'_>,
    stop: &CancellationToken,
) -> Result<PlayedCheck, String> {
    let (played, mut findings) =
        play_with_clients(script, control.clone(), clients, seed, log, stop).await?;
    let store = store_after(&control, &played.run, lang)
        .await
        .map_err(describe_error)?;
    let store = store.ok_or("a check needs nodes that run as processes")?;
    let bypass = describe_bypasses(&store.bypasses, lang);
    let may_repeat = store.duplicates_are_requests() && script.may_repeat_forwarded();
    let scenario = script.scenario.clone();
    // A long search must not hold up the checks that run beside this one.
    let judging = task::run_blocking(move || {
        let (outcome, _) = judge_on_store(&scenario, &plan(&scenario, seed), &played, &store);
        (played, outcome, store)
    });
    let (played, mut outcome, store) = judging.await.map_err(|error| error.to_string())?;

    let plan = plan(script, seed);
    let judge = judge_for(&plan, &store);
    let is_doubted = outcome.weigh_openings(script, &judge, &played.run, &findings);

    let has_wrong_history = script.is_judged()
        && matches!(&outcome.verdict, Verdict::Broken(it) if !it.events.is_empty());
    // Whatever stopped a step, no busy machine excuses what the clients saw before.
    let failure = (findings.failure.take())
        .filter(|it| !has_wrong_history || it.mismatch.concern != Concern::Harness)
        .map(|it| Failure {
            is_final: it.is_final || has_wrong_history,
            ..it
        });
    let verdict = match failure {
        _ if bypass.is_some() || played.run.final_state.is_interrupted => {
            CheckVerdict::Unknown(bypass.or(outcome.undecided.clone()).unwrap_or_default())
        }
        Some(failure) if failure.mismatch.is_missed => CheckVerdict::Missed(failure.mismatch.what),
        Some(failure) if failure.mismatch.concern == Concern::Harness => {
            CheckVerdict::Unknown(failure.mismatch.summary(lang))
        }
        Some(failure) => CheckVerdict::Failed(Box::new(failure)),
        None if script.is_judged() => judge_history(script, &played, &outcome, &findings),
        None => CheckVerdict::Passed,
    };
    // The shapes of a hunt are not made for one mistake each, so some may fail to come about.
    let is_hunt = script.check.as_ref().is_some_and(|check| check.hunt);
    let has_enough =
        is_hunt && 2 * findings.count(&ScheduleOutcome::CameAbout) >= findings.schedules.len();
    let verdict = match (verdict, findings.missed()) {
        (CheckVerdict::Passed, Some(why)) if !has_enough => CheckVerdict::Missed(why.to_owned()),
        (CheckVerdict::Failed(mut failure), _) if may_repeat => {
            let doubt = Narration::new(|lang| {
                let doubt = duplicates::doubt(lang);
                say!(lang, "Note: {doubt}.", "Remarque : {doubt}.")
            });
            let hints: Vec<Narration> = failure.hint.take().into_iter().chain([doubt]).collect();
            failure.hint = Some(Narration::join(&hints, " "));
            CheckVerdict::Failed(failure)
        }
        (CheckVerdict::Passed, _) if shows_replication(script, &played) => {
            match find_doubt(&control, &store, &played.run).await {
                Some(doubt) => CheckVerdict::Unknown(doubt.describe(lang)),
                None => CheckVerdict::Passed,
            }
        }
        (verdict, _) => verdict,
    };
    Ok(PlayedCheck {
        verdict,
        is_doubted,
        lacks_candidates: findings.shows_candidates == Some(false) && !is_hunt,
        schedules: findings.schedules,
        played,
        outcome,
    })
}

fn judge_history(
    script: &Script,
    played: &PlayedScenario,
    outcome: &ScenarioOutcome,
    findings: &Findings,
) -> CheckVerdict {
    let Some(failed) = &outcome.failed else {
        return outcome
            .undecided
            .clone()
            .map_or(CheckVerdict::Passed, CheckVerdict::Unknown);
    };
    let cited = match &outcome.verdict {
        Verdict::Broken(broken) => Mismatch::history(&played.run, broken, &findings.asked),
        _ => None,
    };
    let mismatch = cited.unwrap_or_else(|| {
        let expected = Narration::new(|lang| {
            say!(
                lang,
                "a cluster that recovers and keeps its promise",
                "un cluster qui se rétablit et tient sa promesse"
            )
        });
        Mismatch {
            is_timeout: played.run.final_state.not_converged.is_some(),
            ..Mismatch::new(
                Concern::History,
                expected,
                Narration::untranslated(&failed.what),
            )
        }
    });
    // The violation belongs to the section of its last operation. A final read only shows what happened earlier.
    let events = match &outcome.verdict {
        Verdict::Broken(broken) => &broken.events[..],
        _ => &[],
    };
    let last = played
        .run
        .scheduled()
        .filter(|it| events.contains(&it.invoked))
        .last();
    let time = last.map_or(u64::MAX, |operation| operation.invoked_at);
    let begun = findings.sections.iter().rfind(|(began, _)| *began <= time);
    let section = script
        .sections()
        .find(|(_, steps)| begun.is_some_and(|(_, first)| *first == steps.start));
    CheckVerdict::Failed(Box::new(Failure {
        line: 0,
        done: script.said_before(section.map_or(script.steps.len(), |(_, steps)| steps.end)),
        hint: script.check.as_ref().and_then(CheckTable::hint),
        is_final: !mismatch.is_timeout,
        mismatch,
        since: 0,
    }))
}
