//! Plays a chaos run on real nodes: boots a temporary cluster or finds the running one, plays the plan, and cleans up.
//!
//! A run can end early in two ways. After Ctrl-C it still heals its faults and gets a verdict, unless a second Ctrl-C
//! follows. If a user stops the cluster's time, the nodes cannot settle, so the run ends without a verdict.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::FusedFuture;
use tokio_util::sync::CancellationToken;

use crate::base::error_code::ErrorCode;
use crate::base::task;
use crate::cli::judge::chaos::planning::ClusterConfig;
use crate::cli::judge::chaos::{Chaos, JudgedRun};
use crate::cli::shared::client_command::{ClientCommand, Signals};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::target::{self, RunningCluster};
use crate::cli::shared::time_watch::require_running;
use crate::cli::shared::{CliError, GlobalArgs, out, replay_wait, temporary_cluster};
use crate::client::control::ControlClient;
use crate::external::launch::Launch;
use crate::external::points::login;
use crate::hosts::cluster::boot::random_seed;
use crate::model::wire::pace::NO_VERDICT;
use crate::model::wire::subject::Subject;
use crate::trials::chaos::live::LiveRun;
use crate::trials::chaos::members;
use crate::trials::chaos::trial::{PlannedRun, PlayError, PlayedRun};
use crate::trials::harness::observer::describe_error;
use crate::trials::harness::temporary_cluster::TemporaryCluster;

/// How long a run whose time was stopped may take to heal its faults.
const HEALING_TIME: Duration = Duration::from_secs(3);

pub(super) struct LiveChaos<'a> {
    pub(super) args: &'a Chaos,
    pub(super) global: &'a GlobalArgs,
    /// How the temporary cluster starts. `None`: the running cluster is under test.
    pub(super) launch: Option<&'a Launch>,
    pub(super) subject: Subject,
    pub(super) command: Option<ClientCommand<'a>>,
}

/// All that judging needs, so that a temporary cluster can stop before the checkers run.
struct EndedRun {
    planned: PlannedRun,
    played: PlayedRun,
    recorded: Option<String>,
}

impl LiveChaos<'_> {
    /// Plays and judges a run. Without `planned`, it makes the plan once the cluster runs.
    pub(super) async fn run(&self, planned: Option<PlannedRun>) -> Result<JudgedRun, CliError> {
        let prefix = self.key_prefix()?;
        let interrupted = listen_for_interrupt(self.global, self.interrupt_message(&prefix))?;

        let ended = match self.launch {
            Some(launch) => {
                let booted = self.boot(launch.clone(), &interrupted).await?;
                let cluster = RunningCluster {
                    state: booted.state.clone(),
                    control: booted.control.clone(),
                };

                // The temporary cluster must stop after an error too.
                let result = self.play(&cluster, planned, prefix, &interrupted).await;
                if let Some(hint) = login::hint_from_log(booted.host()) {
                    out::warn(hint);
                }
                booted.stop().await;
                result?
            }
            None => {
                let cluster = target::find_running(self.global)?;
                let ended = self.play(&cluster, planned, prefix, &interrupted).await?;

                // The running cluster outlives the run, whose faults may have added or removed nodes.
                let note = |line: &str| out::note(self.global, line);
                members::restore(&cluster.control, &ended.played.run, &note).await;
                ended
            }
        };

        Ok(JudgedRun {
            result: ended.planned.conclude(ended.played),
            planned: ended.planned,
            recorded: ended.recorded,
        })
    }

    /// Returns a prefix for the keys and the idempotency keys of this run, such as `chaos-3fa2c1-`. It is random, so
    /// that the run overwrites no existing key, and reuses no idempotency key of an earlier run.
    fn key_prefix(&self) -> Result<String, CliError> {
        let starts_empty = self
            .launch
            .is_some_and(|launch| launch.options.data_dir.is_none());

        // A user's command may write any key, so it needs the prefix even in an empty cluster.
        if starts_empty && self.command.is_none() {
            return Ok(String::new());
        }
        Ok(format!("chaos-{:06x}-", random_seed()? & 0xff_ffff))
    }

    /// Says, after a second Ctrl-C, what the run leaves behind. A temporary cluster disappears, but the running cluster
    /// keeps its faults and keys.
    fn interrupt_message(&self, prefix: &str) -> String {
        let keys = format!("keys that begin with {prefix} remain");
        let left_behind = match self.launch {
            Some(_) if prefix.is_empty() => String::new(),
            Some(_) => format!("; {keys} in its --data-dir"),
            None if self.subject.has_operator() => format!("; {keys}"),
            None => format!("; {}, and {keys}", describe_leftover_faults(self.global)),
        };
        format!("stopped without a verdict{left_behind}")
    }

    async fn boot(
        &self,
        mut launch: Launch,
        interrupted: &CancellationToken,
    ) -> Result<TemporaryCluster, CliError> {
        let is_drawn = self.args.html.is_some();
        launch.options.recorder = temporary_cluster::recorder(&launch.options, is_drawn);

        // The user's command may call `cluster`, which finds a cluster by its name.
        let booted = match self.command {
            Some(_) => TemporaryCluster::boot_unique(launch, interrupted.clone()).await?,
            None => TemporaryCluster::boot(launch).await?,
        };
        Ok(booted)
    }

    async fn play(
        &self,
        cluster: &RunningCluster,
        planned: Option<PlannedRun>,
        prefix: String,
        interrupted: &CancellationToken,
    ) -> Result<EndedRun, CliError> {
        let control = &cluster.control;
        let time = control.time_or_running().await;
        require_running(&time)?;

        let mut planned = match planned {
            Some(planned) => planned,
            None => self.plan(control).await?,
        };
        if planned.is_futile {
            return Ok(EndedRun {
                planned,
                played: PlayedRun::default(),
                recorded: None,
            });
        }

        let live = live_run(
            self.global,
            &planned,
            control.clone(),
            prefix,
            interrupted.child_token(),
            self.args.html.is_some(),
        );
        let mut played = self
            .play_while_time_runs(cluster, &mut planned, &live, time.stops)
            .await?;

        let recorded = played.recording.take();
        Ok(EndedRun {
            planned,
            played,
            recorded,
        })
    }

    async fn plan(&self, control: &ControlClient) -> Result<PlannedRun, CliError> {
        let config = ClusterConfig::fetch(control).await;
        let config = config.map_err(|error| PlayError(describe_error(error)))?;
        PlannedRun::announce(self.args, self.global, config)
    }

    /// Plays the plan beside the user's command. `stops` is how often the cluster's time was stopped before the run.
    async fn play_while_time_runs(
        &self,
        cluster: &RunningCluster,
        planned: &mut PlannedRun,
        live: &LiveRun,
        stops: u64,
    ) -> Result<PlayedRun, CliError> {
        let time_stopped = CancellationToken::new();
        let store = &planned.store;
        let command = self
            .command
            .map(|command| command.direct(self.launch, &cluster.state, store));

        // This only creates the future. The command starts when `PlannedRun::play` polls it.
        let command_future = command.map(async |mut command| {
            command.prints_to_stderr = self.global.json;
            Signals::listen()?.run(command, Some(&time_stopped)).await
        });

        // `unless_time_stops` may notice a stop only after the run has ended. The future is fused, so that
        // `end_without_verdict` can tell, and does not poll it again.
        let mut playing = Box::pin(planned.play(live, command_future).fuse());
        if let Some(played) = cluster.control.unless_time_stops(stops, &mut playing).await {
            return played;
        }

        live.interrupted.cancel();
        time_stopped.cancel();
        Err(self.end_without_verdict(cluster, playing).await)
    }

    /// Gives a run whose time was stopped a moment to heal its faults. Its cluster may never settle.
    async fn end_without_verdict(
        &self,
        cluster: &RunningCluster,
        playing: impl FusedFuture,
    ) -> CliError {
        let has_ended =
            playing.is_terminated() || tokio::time::timeout(HEALING_TIME, playing).await.is_ok();

        let mut error = CliError::new(ErrorCode::TimeStopped, NO_VERDICT);
        // A temporary cluster leaves nothing behind.
        if self.launch.is_some() {
            return error;
        }

        // Going back has discarded them.
        if !has_ended && !replay_wait::has_gone_back(&cluster.control).await {
            error = error
                .hint("faults and keys of the run may remain")
                .see_status();
        }
        error.suggest("before the next run", CommandLine::new("time").arg("run"))
    }
}

impl From<PlayError> for CliError {
    fn from(PlayError(why): PlayError) -> CliError {
        CliError::new(ErrorCode::ChaosFailed, why)
    }
}

/// Returns a token that Ctrl-C cancels. A second Ctrl-C prints `last_message` and ends the process.
fn listen_for_interrupt(
    global: &GlobalArgs,
    last_message: String,
) -> Result<CancellationToken, CliError> {
    let message_args = global.clone();
    let print_last_message = move || out::note(&message_args, &last_message);
    let interrupted = ShutdownSignal::new()?.into_token_with_message(print_last_message);

    let cancelled = interrupted.clone();
    let note_args = global.clone();
    task::spawn(async move {
        cancelled.cancelled().await;
        let note = "interrupted: healing faults, then checking the operations so far; \
            press Ctrl-C again to stop at once";
        out::note(&note_args, note);
    });
    Ok(interrupted)
}

fn describe_leftover_faults(global: &GlobalArgs) -> String {
    let heal = CommandLine::for_cluster(global, "heal");
    let revive = CommandLine::for_cluster(global, "revive").arg("all");
    let add = CommandLine::for_cluster(global, "add");

    format!(
        "faults may still be active (to end them: {heal}), \
        nodes may be killed ({revive}) or removed ({add})"
    )
}

fn live_run(
    global: &GlobalArgs,
    planned: &PlannedRun,
    control: ControlClient,
    prefix: String,
    interrupted: CancellationToken,
    is_drawn: bool,
) -> LiveRun {
    let log_args = global.clone();
    let progress_args = global.clone();

    LiveRun {
        plan: planned.plan.clone(),
        control,
        prefix,
        log: Arc::new(move |line| out::note(&log_args, line)),
        progress: Box::new(move |invoked, completed| {
            let line = format!("{invoked} operations invoked, {completed} completed");
            out::detail(&progress_args, &line);
        }),
        interrupted,
        is_drawn,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_that_clean_up_after_an_interrupted_run_name_the_cluster() {
        let global = GlobalArgs {
            cluster: "two".parse().ok(),
            ..GlobalArgs::default()
        };
        let message = describe_leftover_faults(&global);
        for command in ["heal", "revive all", "add"] {
            let command = format!("cluster --cluster two {command}");
            assert!(message.contains(&command), "{message}");
        }
    }
}
