//! Checks: scenarios that grade a student's node. `manual/student.md` states their contracts.
//!
//! A check is a scenario file with a table `[check]`. [`play_check`] plays it, and `verdict` decides what it has shown.
//! `premises` names what a failure rests on, and `limits` what a pass has not seen.

mod limits;
mod premises;
mod verdict;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

pub(crate) use limits::Limit;

use crate::base::event::event_text::Lang;
use crate::base::task;
use crate::client::control::ControlClient;
use crate::model::wire::data::Consistency;
use crate::model::wire::store::StoreInfo;
use crate::model::wire::subject::StoreUnderTest;
use crate::stores::StoreClients;
use crate::stores::responses::ResponseLog;
use crate::trials::chaos::own_copies::{self, OwnCopies};
use crate::trials::chaos::reach::store_after;
use crate::trials::chaos::replication::{Unprobed, look_for_doubt};
use crate::trials::harness::observer::describe_error;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::record::{Claim, Finding};
use crate::trials::scenario::check::verdict::Evidence;
use crate::trials::scenario::failure::Failure;
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::played::Candidates;
use crate::trials::scenario::verdict::{
    ScenarioJudge, ScenarioOutcome, allowed_lag, shows_replication,
};
use crate::trials::scenario::{LogFn, PlayedScenario, Scenario, plan, play_live};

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
    /// What a pass shows if the reads at other nodes may have been forwarded. It marks a check that claims copies.
    pub(crate) title_if_forwarded: Option<String>,
    pub(crate) title_if_forwarded_fr: Option<String>,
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
    /// Returns an English key that is missing beside its translation.
    pub(crate) fn missing_original(&self) -> Option<&'static str> {
        if self.hint_fr.is_some() && self.hint.is_none() {
            return Some("hint");
        }
        if self.title_if_forwarded_fr.is_some() && self.title_if_forwarded.is_none() {
            return Some("title-if-forwarded");
        }
        None
    }

    pub(super) fn hint(&self) -> Option<Narration> {
        Narration::of(&self.hint, &self.hint_fr)
    }
}

pub(crate) struct PlayedCheck {
    pub(crate) finding: Finding<Failure>,
    /// A failure may come from connections that opened during a cut.
    pub(crate) is_doubted: bool,
    /// The responses on which a failure rests, each with what we took it for.
    pub(crate) premises: Vec<String>,
    /// What a pass has not seen.
    pub(crate) limits: Vec<Limit>,
    /// The nodes report no terms, and showed each election only when it was won.
    pub(crate) lacks_candidates: bool,
    pub(crate) played: PlayedScenario,
    pub(crate) outcome: ScenarioOutcome,
}

/// Plays and judges a check, from `ScenarioSource::for_store`, on a new cluster that need not have a leader yet.
pub(crate) async fn play_check(
    scenario: &Scenario,
    control: ControlClient,
    clients: Option<StoreClients>,
    seed: u64,
    lang: Lang,
    log: LogFn<'_>,
    stop: &CancellationToken,
) -> Result<PlayedCheck, String> {
    let responses = ResponseLog::default();
    if let Some(clients) = &clients {
        clients.client.log_responses(&responses);
        clients.observer.log_responses(&responses);
    }

    let played = play_live(scenario, control.clone(), clients, seed, log, stop).await?;
    let store = store_after(&control, &played.run, lang)
        .await
        .map_err(describe_error)?;
    let StoreUnderTest::Other(store) = store else {
        return Err("a check needs nodes that run as processes".to_owned());
    };

    // A long search must not hold up the checks that run beside this one.
    let own_scenario = scenario.clone();
    let judging = task::run_blocking(move || {
        let plan = plan(&own_scenario, seed);
        let tested = StoreUnderTest::Other(store.clone());
        let judge = ScenarioJudge::new(&own_scenario, &plan, &tested, &played);
        let mut outcome = judge.assess();

        // A check has its own rule for missed schedules.
        outcome
            .record
            .waive(|entry| matches!(entry.claim, Claim::Schedule(_)));
        let is_doubted = judge.weigh_openings(&mut outcome.record);

        (played, store, outcome, is_doubted)
    });
    let (played, store, outcome, is_doubted) = judging.await.map_err(|error| error.to_string())?;

    let evidence = Evidence {
        scenario,
        played: &played,
        outcome: &outcome,
        store: &store,
    };
    let mut finding = evidence.verdict(lang);

    let mut limits = Limit::of_steps(scenario, &played, &store);
    if finding.is_held() && shows_replication(scenario, &played) {
        match probe_replication(scenario, &control, &store, &played.run, lang).await {
            Ok(unseen) => limits.extend(unseen),
            Err(doubt) => finding = Finding::unobserved(doubt),
        }
    }

    let premises = match &finding {
        Finding::Violated(failure) => {
            let basis = &failure.mismatch.basis;
            premises::describe(basis, &played, &responses.requests(), lang)
        }
        _ => Vec::new(),
    };

    Ok(PlayedCheck {
        finding,
        is_doubted,
        premises,
        limits,
        lacks_candidates: played.candidates == Candidates::NeverSeen && !scenario.is_hunt(),
        played,
        outcome,
    })
}

/// Nodes that only share a folder, and followers that forward each read, would pass without any replication. Returns
/// what the probes could not rule out, or else the sign of such nodes that they have seen.
async fn probe_replication(
    scenario: &Scenario,
    control: &ControlClient,
    store: &StoreInfo,
    run: &RecordedRun,
    lang: Lang,
) -> Result<Vec<Limit>, String> {
    let unprobed = match look_for_doubt(control, store, run).await {
        Ok(Some(doubt)) => return Err(doubt.describe(lang)),
        Ok(None) => None,
        Err(unprobed) => Some(unprobed),
    };
    let mut limits = Vec::from_iter(unprobed.map(Limit::Unprobed));

    let Some(lag) = allowed_lag(scenario).filter(|_| run.nodes.len() > 1) else {
        return Ok(limits);
    };
    if !store.offered_reads().contains(&Consistency::Local) {
        limits.push(Limit::NoFollowerReads);
        return Ok(limits);
    }

    let copies = match unprobed {
        // A node that is cut off could still read from the service.
        Some(Unprobed::UsesServices) => OwnCopies::Unseen,
        _ => own_copies::examine(control, store, run, Duration::from_micros(lag)).await,
    };

    match copies {
        OwnCopies::Seen => {}
        OwnCopies::Unseen => limits.push(Limit::NoOwnCopy),
        OwnCopies::Doubted(sign) => return Err(sign.describe(lang)),
    }
    Ok(limits)
}
