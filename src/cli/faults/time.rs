//! `time`: stops the time of the built-in nodes, and steps through it. `history.rs` goes back and forward.

use std::time::Duration;

use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCandidates;

use crate::base::error_code::ErrorCode;
use crate::cli::faults::history::{self, BackArgs, ForwardArgs};
use crate::cli::faults::selection::SelectionArgs;
use crate::cli::shared::args::duration;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::target::{RunningCluster, resolve_node};
use crate::cli::shared::{CliError, GlobalArgs, candidates, out, target};
use crate::front::views::time::{pace_text, report_lines, state_text};
use crate::model::wire::faults::ActiveFault;
use crate::model::wire::selection::MessageChoice;
use crate::model::wire::time::{StepDetail, TimePace, TimeRequest, TravellingMessage};
use crate::trials::harness::condition::Condition;

/// Stop virtual time, step through it, or go back
///
/// While time is stopped, nodes still serve reads and writes, but timers do not fire and messages between nodes are not
/// delivered. Without a subcommand, this lists in-flight messages, held messages, waiting requests and each
/// node's timeout. With -v, messages are shown with the names and fields used in the Raft paper, and a step prints
/// every delivery.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster time stop
  cluster time                         lists the messages in flight
  cluster time step
  cluster time step --until leader
  cluster time deliver 12              delivers message 12 first
  cluster time drop 13 14
  cluster time drop --from node-1 --to node-2 --kind append
  cluster time expire node-3
  cluster time back                    undoes the last action
  cluster time forward                 does it again
  cluster time history                 lists the actions
  cluster time run")]
pub(crate) struct TimeArgs {
    #[command(subcommand)]
    command: Option<TimeCommand>,
}

#[derive(Subcommand)]
enum TimeCommand {
    /// Stop time
    Stop,
    /// Slow time down so that an election takes several seconds
    Slow,
    /// Resume time at normal speed
    Run,
    /// Advance to the next state change, print it, and stop
    ///
    /// A step reports each message that is rejected, ignored, resent, lost or held, and then continues only for an
    /// election or for messages that were already in flight. By default, it advances by at most 10 election timeouts.
    Step {
        /// Advance by this duration instead, such as 50ms
        #[arg(value_name = "DURATION", value_parser = duration)]
        span: Option<Duration>,
        /// Advance until these `wait` conditions hold: leader, equal or NODE=STATE; fail after 100 election timeouts
        #[arg(long, value_name = "CONDITION", num_args = 1.., value_delimiter = ',', conflicts_with = "span")]
        #[arg(add = ArgValueCandidates::new(candidates::conditions))]
        until: Vec<Condition>,
        /// Also stop when a node sends entries or a snapshot, so that you can drop them, as Step on the live page does
        #[arg(long, conflicts_with_all = ["span", "until"])]
        stop_at_entries: bool,
    },
    History(history::HistoryArgs),
    Back(BackArgs),
    Forward(ForwardArgs),
    /// Drop messages that are in flight or held
    ///
    /// With `--from client`, the client of a waiting request gives up instead. Its write can still take effect.
    Drop {
        /// Message numbers, as shown by `cluster time`
        #[arg(
            value_name = "N",
            value_delimiter = ',',
            required_unless_present = "SelectionArgs",
            conflicts_with = "SelectionArgs"
        )]
        messages: Vec<u64>,
        #[command(flatten)]
        selection: SelectionArgs,
    },
    /// Deliver a message immediately, even if it is held
    ///
    /// To deliver a request, a response or a duplicate much later, hold it with `cluster link --hold`.
    Deliver {
        /// Message number, as shown by `cluster time`
        #[arg(
            value_name = "N",
            required_unless_present = "SelectionArgs",
            conflicts_with = "SelectionArgs"
        )]
        message: Option<u64>,
        #[command(flatten)]
        selection: SelectionArgs,
    },
    /// Advance the clock of a node until its election timeout expires
    ///
    /// The node may still lose the election, because its peers can refuse their votes.
    Expire {
        /// Node name, or follower
        #[arg(value_name = "NODE", add = ArgValueCandidates::new(candidates::one_node))]
        node: String,
    },
}

impl TimeArgs {
    pub(crate) fn changes_the_cluster(&self) -> bool {
        !matches!(self.command, None | Some(TimeCommand::History(_)))
    }
}

pub(crate) async fn time(args: &TimeArgs, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;

    match &args.command {
        Some(TimeCommand::History(_)) => return history::list(&running, global).await,
        Some(TimeCommand::Back(args)) => return history::back(args, &running, global).await,
        Some(TimeCommand::Forward(args)) => return history::forward(args, &running, global).await,
        _ => {}
    }

    // This also refuses an engine, before a role is looked up.
    let state = running.ask(running.control.time()).await?;

    let detail = if global.verbose {
        StepDetail::Verbose
    } else {
        StepDetail::Usual
    };
    let request = match &args.command {
        None => return out::print_result(global, &state, &state_text(&state, global.verbose)),
        Some(TimeCommand::Stop) => TimeRequest::Stop,
        Some(TimeCommand::Slow) => TimeRequest::Slow,
        Some(TimeCommand::Run) => TimeRequest::Run,
        Some(TimeCommand::Step {
            span,
            until,
            stop_at_entries,
        }) => TimeRequest::Step {
            stops_at_entries: *stop_at_entries,
            until: until.iter().map(Condition::as_typed).collect(),
            detail,
            for_us: span.map(|span| span.as_micros().try_into().unwrap_or(u64::MAX)),
        },
        Some(TimeCommand::History(_) | TimeCommand::Back(_) | TimeCommand::Forward(_)) => {
            unreachable!("they need no state")
        }
        Some(TimeCommand::Drop {
            messages,
            selection,
        }) => match TimeRequest::drop_all(messages) {
            Some(request) => request,
            None => selection.drop_request(&running).await?,
        },
        Some(TimeCommand::Deliver {
            message: Some(number),
            ..
        }) => {
            let message = MessageChoice::Number(*number);
            TimeRequest::Deliver { message, detail }
        }
        Some(TimeCommand::Deliver { selection, .. }) => {
            let message = selection.message(&running).await?;
            TimeRequest::Deliver { message, detail }
        }
        Some(TimeCommand::Expire { node }) => TimeRequest::Expire {
            node: resolve_node(node, &running).await?,
            detail,
        },
    };
    let report = running.ask(running.control.change_time(&request)).await?;

    let mut lines = report_lines(&report, global.verbose);
    if lines.is_empty() || report.time.pace != state.pace {
        lines.push(pace_text(report.time.pace).to_owned());
    }
    out::print_result(global, &report, &lines.join("\n"))?;

    match report.why_unmet().filter(|_| request.has_conditions()) {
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
        "messages in flight still arrive; to drop them: {drop}"
    ))
}
