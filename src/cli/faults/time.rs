//! `time`: stops the time of the built-in nodes, and steps through it.

use std::time::Duration;

use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCandidates;

use crate::base::error_code::ErrorCode;
use crate::cli::shared::args::duration;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::target::{RunningCluster, resolve_node};
use crate::cli::shared::time_watch::require_stepping;
use crate::cli::shared::{CliError, GlobalArgs, candidates, out, target};
use crate::front::views::time::{message_text, pace_text, state_text};
use crate::model::wire::faults::ActiveFault;
use crate::model::wire::time::{StepDetail, TimePace, TimeRequest, TravellingMessage};
use crate::trials::harness::condition::Condition;

/// Stop the time of the nodes, and step through it
///
/// The nodes still answer reads and writes, but their timers and their messages wait. Without a command, this lists
/// the messages in flight, the held ones, and the timeout of each node. With -v, messages have the names and fields of
/// the Raft paper, and a step prints each delivery.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster time stop
  cluster time                         what is on its way
  cluster time step
  cluster time step --until leader
  cluster time deliver 12              this message arrives first
  cluster time drop 13 14
  cluster time expire node-3
  cluster time run")]
pub(crate) struct TimeArgs {
    #[command(subcommand)]
    command: Option<TimeCommand>,
}

#[derive(Subcommand)]
enum TimeCommand {
    /// Stop the time
    Stop,
    /// Let the time pass so slowly that an election takes some seconds
    Slow,
    /// Let the time run again
    Run,
    /// Go to the next change, print it, and stop there
    ///
    /// A step reports each message that is rejected, ignored, resent, lost or held, and stops there if no change is in
    /// sight. It gives up after 10 election timeouts.
    Step {
        /// Go this far instead, such as 50ms
        #[arg(value_name = "DURATION", value_parser = duration)]
        span: Option<Duration>,
        /// Go on until conditions of `wait` hold: leader, equal or NODE=STATE; fail after 100 election timeouts
        #[arg(long, value_name = "CONDITION", num_args = 1.., value_delimiter = ',', conflicts_with = "span")]
        #[arg(add = ArgValueCandidates::new(candidates::conditions))]
        until: Vec<Condition>,
    },
    /// Lose messages that are in flight or held
    Drop {
        /// The numbers that `cluster time` shows
        #[arg(value_name = "N", required = true, value_delimiter = ',')]
        messages: Vec<u64>,
    },
    /// Deliver a message now, even a held one
    Deliver {
        /// The number that `cluster time` shows
        #[arg(value_name = "N")]
        message: u64,
    },
    /// Move the clock of a node to the end of its election timeout
    Expire {
        /// Its name, or follower
        #[arg(value_name = "NODE", add = ArgValueCandidates::new(candidates::one_node))]
        node: String,
    },
}

impl TimeArgs {
    pub(crate) fn changes_the_cluster(&self) -> bool {
        self.command.is_some()
    }
}

pub(crate) async fn time(args: &TimeArgs, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;

    // This also refuses an engine, before a role is looked up.
    let state = running.ask(running.control.time()).await?;

    let is_recent_request = match &args.command {
        Some(TimeCommand::Step { until, .. }) => !until.is_empty(),
        Some(TimeCommand::Drop { messages }) => messages.len() > 1,
        other => matches!(other, Some(TimeCommand::Deliver { .. })),
    };
    if is_recent_request {
        require_stepping(&state)?;
    }

    let detail = if global.verbose && !state.is_of_older_cluster() {
        StepDetail::Verbose
    } else {
        StepDetail::Usual
    };
    let request = match &args.command {
        None => return out::print_result(global, &state, &state_text(&state, global.verbose)),
        Some(TimeCommand::Stop) => TimeRequest::Stop,
        Some(TimeCommand::Slow) => TimeRequest::Slow,
        Some(TimeCommand::Run) => TimeRequest::Run,
        Some(TimeCommand::Step { span, until }) => TimeRequest::Step {
            until: until.iter().map(Condition::as_typed).collect(),
            detail,
            for_us: span.map(|span| span.as_micros().try_into().unwrap_or(u64::MAX)),
        },
        Some(TimeCommand::Drop { messages }) => {
            TimeRequest::drop_all(messages).expect("clap demands a number")
        }
        Some(TimeCommand::Deliver { message }) => TimeRequest::Deliver {
            message: *message,
            detail,
        },
        Some(TimeCommand::Expire { node }) => TimeRequest::Expire {
            node: resolve_node(node, &running).await?,
            detail,
        },
    };
    let report = running.ask(running.control.change_time(&request)).await?;

    let mut lines = report.lines.clone();
    for message in report.dropped.iter().chain(&report.also_dropped) {
        lines.push(format!("dropped {}", message_text(message, global.verbose)));
    }
    if lines.is_empty() || report.time.pace != state.pace {
        lines.push(pace_text(report.time.pace).to_owned());
    }
    out::print_result(global, &report, &lines.join("\n"))?;

    let has_conditions = matches!(&request, TimeRequest::Step { until, .. } if !until.is_empty());
    match report.why_unmet().filter(|_| has_conditions) {
        Some(why) => Err(CliError::new(ErrorCode::Timeout, why).see_status()),
        None => Ok(()),
    }
}

/// A fault acts on a message when it is sent. With stopped time, the user can see the earlier ones pass it.
pub(super) async fn earlier_messages_note(
    running: &RunningCluster,
    faults: &[ActiveFault],
    global: &GlobalArgs,
) -> Option<String> {
    let state = running.control.time_or_running().await;
    let passes_a_fault = |message: &&TravellingMessage| {
        let mut links = faults.iter().flat_map(|fault| &fault.links);
        !message.is_idle && links.any(|link| link.from == message.from && link.to == message.to)
    };

    let passing = state.messages.iter().filter(passes_a_fault);
    let numbers = Vec::from_iter(passing.map(|message| message.number.to_string()));
    if state.pace != TimePace::Stopped || numbers.is_empty() {
        return None;
    }

    let drop = CommandLine::for_cluster(global, "time")
        .arg("drop")
        .operands(&numbers);
    Some(format!(
        "messages in flight still arrive; to lose them: {drop}"
    ))
}
