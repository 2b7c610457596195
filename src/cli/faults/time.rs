//! `time`: stops the time of the built-in nodes, and steps through it.

use std::time::Duration;

use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCandidates;

use crate::cli::shared::args::duration;
use crate::cli::shared::target::resolve_node;
use crate::cli::shared::{CliError, GlobalArgs, candidates, out, target};
use crate::front::views::time::{message_text, pace_text, state_text};
use crate::model::wire::time::TimeRequest;

/// Stop the time of the nodes, and step through it
///
/// The nodes still answer reads and writes, but their timers and their messages wait. Without a command, this lists
/// the messages on their way, and the timeout of each node.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster time stop
  cluster time                         what is on its way
  cluster time step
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
    Step {
        /// Go this far instead, such as 50ms
        #[arg(value_name = "DURATION", value_parser = duration)]
        span: Option<Duration>,
    },
    /// Lose a message that is on its way
    Drop {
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

    let request = match &args.command {
        None => return out::print_result(global, &state, &state_text(&state)),
        Some(TimeCommand::Stop) => TimeRequest::Stop,
        Some(TimeCommand::Slow) => TimeRequest::Slow,
        Some(TimeCommand::Run) => TimeRequest::Run,
        Some(TimeCommand::Step { span }) => TimeRequest::Step {
            for_us: span.map(|span| span.as_micros().try_into().unwrap_or(u64::MAX)),
        },
        Some(TimeCommand::Drop { message }) => TimeRequest::Drop { message: *message },
        Some(TimeCommand::Expire { node }) => TimeRequest::Expire {
            node: resolve_node(node, &running).await?,
        },
    };
    let report = running.ask(running.control.change_time(&request)).await?;

    let mut lines = report.lines.clone();
    if let Some(message) = &report.dropped {
        lines.push(format!("dropped {}", message_text(message)));
    }
    if lines.is_empty() || report.time.pace != state.pace {
        lines.push(pace_text(report.time.pace).to_owned());
    }
    out::print_result(global, &report, &lines.join("\n"))
}
