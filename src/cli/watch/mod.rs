//! `watch` and `logs`: show what happens in a running cluster.

mod board;
mod screen;

use std::collections::VecDeque;
use std::future::Future;
use std::io::IsTerminal;
use std::time::{Duration, SystemTime};

use clap::Args;
use clap_complete::engine::ArgValueCandidates;

use crate::cli::args::{GlobalArgs, duration};
use crate::cli::error::CliError;
use crate::cli::members::resolve_node;
use crate::cli::out;
use crate::cli::status::status_table;
use crate::cli::target::{self, RunningCluster};
use crate::client::control::{ControlError, Start};
use crate::event::Event;
use crate::event::event_text::Lang;
use crate::registry::{self, StateFile};
use crate::views::lines::EventFormatter;
use crate::wire::control::EventRecord;

/// Pause before reconnecting to a control server that closed the connection.
const RECONNECT_PAUSE: Duration = Duration::from_millis(200);

/// Show nodes, faults, writes and events as they happen
///
/// In a terminal, the command fills the screen with a board, whose keys kill, revive, pause and isolate nodes: press ?
/// for help.
///
/// Into a pipe or a file, and with --plain, it prints the status and then a line for each event. It then ends when the
/// cluster stops; the exit code is 1 if the cluster crashed, otherwise 0. With --json, the first line is the status,
/// and each following line is an event.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster watch
  cluster watch --plain
  cluster watch --json | jq -c 'select(.event == \"leader\")'")]
pub(super) struct Watch {
    /// Print lines in a terminal, too
    #[arg(long)]
    plain: bool,
}

pub(super) async fn watch(args: &Watch, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    if !args.plain && !global.json && has_screen() {
        // The board shows a recording. A cluster without one, or of an older version, has only events.
        match running.control.recording(Start::After(u64::MAX)).await {
            Ok(_) => return board::run(running, global).await,
            Err(ControlError::Rejected(reason)) => {
                let hint = reason
                    .hint
                    .map(|hint| format!("; {hint}"))
                    .unwrap_or_default();
                let message = reason.message;
                out::note(global, &format!("note: no board, because {message}{hint}"));
            }
            Err(error) => return Err(running.to_error(error)),
        }
    }
    let mut formatter = event_formatter(&running).await?;
    let status = running.status().await?;
    match global.json {
        true => out::print_json(&status)?,
        false => out::print_fitted(&format!("{}\n", status_table(&status, global)))?,
    }
    let show = |record: &EventRecord| show(record, &mut formatter, global);
    follow_while_read(follow(&running, status.last_event, show)).await
}

/// Returns whether the user sees the output in a terminal that can show more than lines, and can press keys.
fn has_screen() -> bool {
    let is_dumb = std::env::var_os("TERM").is_none_or(|term| term.is_empty() || term == "dumb");
    std::io::stdout().is_terminal() && std::io::stdin().is_terminal() && !is_dumb
}

/// Returns a formatter with the wording and the language that the cluster itself uses.
async fn event_formatter(running: &RunningCluster) -> Result<EventFormatter, CliError> {
    let info = running
        .control
        .info()
        .await
        .map_err(|error| running.to_error(error))?;
    let lang = if info.lang == "fr" {
        Lang::Fr
    } else {
        Lang::En
    };
    Ok(EventFormatter::new(lang, info.course))
}

fn show(
    record: &EventRecord,
    formatter: &mut EventFormatter,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    match Shown::of(record, formatter, global) {
        Some(shown) => shown.print(),
        None => Ok(()),
    }
}

/// An event, ready to be printed.
enum Shown<'a> {
    Json(&'a EventRecord),
    Line(String),
}

impl Shown<'_> {
    /// Returns `None` for an event that is shown only as JSON.
    fn of<'a>(
        record: &'a EventRecord,
        formatter: &mut EventFormatter,
        global: &GlobalArgs,
    ) -> Option<Shown<'a>> {
        // Called for JSON, too: the wording of an event can depend on earlier events.
        let line = formatter.format(record);
        match global.json {
            true => Some(Shown::Json(record)),
            false => line.map(Shown::Line),
        }
    }

    fn print(&self) -> Result<(), CliError> {
        match self {
            Shown::Json(record) => out::print_json(record),
            Shown::Line(line) => out::print(line),
        }
    }
}

/// Ends `following` when the reader of stdout has closed it. Without events nothing is written, so a closed stdout
/// would not be noticed.
async fn follow_while_read(
    following: impl Future<Output = Result<(), CliError>>,
) -> Result<(), CliError> {
    tokio::select! {
        followed = following => followed,
        () = out::stdout_closed() => Ok(()),
    }
}

/// Calls `on_event` for every event after `seq` until the cluster stops, and reconnects if the connection breaks. Fails
/// if the cluster ends without a `Stopping` event.
async fn follow(
    running: &RunningCluster,
    mut seq: u64,
    mut on_event: impl FnMut(&EventRecord) -> Result<(), CliError>,
) -> Result<(), CliError> {
    loop {
        if let Ok(mut events) = running.control.events(seq, true).await {
            while let Some(record) = events.next().await {
                seq = record.seq;
                on_event(&record)?;
                if record.event == Event::Stopping {
                    return Ok(());
                }
            }
        }
        // The state file shows whether the cluster still runs.
        if !registry::is_running(&running.state) {
            let StateFile { name, pid, .. } = &running.state;
            let message = format!("cluster {name} (pid {pid}) crashed, or was killed");
            return Err(CliError::new("crashed", message));
        }
        tokio::time::sleep(RECONNECT_PAUSE).await;
    }
}

/// Show the events that `up` printed, also after `up --detach`
#[derive(Args)]
#[command(after_help = "Examples:
  cluster logs
  cluster logs --tail 5
  cluster logs --since 10s
  cluster logs -f node-2")]
pub(super) struct Logs {
    /// Show only the events of this node: its name, leader, follower or random
    #[arg(value_name = "NODE", add = ArgValueCandidates::new(target::candidates))]
    node: Option<String>,
    /// Keep running, and show new events as they happen
    #[arg(short, long)]
    follow: bool,
    /// Show only the last N past events
    #[arg(short = 'n', long, value_name = "N")]
    tail: Option<usize>,
    /// Show only past events that are not older than this
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    since: Option<Duration>,
}

pub(super) async fn logs(args: &Logs, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let node = match &args.node {
        Some(name) => Some(resolve_node(name, &running).await?),
        None => None,
    };
    let mut formatter = event_formatter(&running).await?;
    let is_selected = |record: &EventRecord| node.is_none() || record.node == node;
    let past = running
        .control
        .events(0, false)
        .await
        .map_err(|error| running.to_error(error))?;
    let past = past.collect().await;
    let from = args
        .since
        .and_then(|time| SystemTime::now().checked_sub(time));
    let is_recent = |record: &EventRecord| match (from, humantime::parse_rfc3339(&record.time)) {
        (Some(from), Ok(at)) => at >= from,
        _ => true,
    };
    let mut shown = VecDeque::new();
    for record in past.iter().filter(|record| is_selected(record)) {
        let line = Shown::of(record, &mut formatter, global);
        shown.extend(line.filter(|_| is_recent(record)));
        if args.tail.is_some_and(|tail| shown.len() > tail) {
            shown.pop_front();
        }
    }
    shown.iter().try_for_each(Shown::print)?;
    if args.follow {
        let seq = past.last().map_or(0, |record| record.seq);
        let show = |record: &EventRecord| match is_selected(record) {
            true => show(record, &mut formatter, global),
            false => Ok(()),
        };
        follow_while_read(follow(&running, seq, show)).await?;
    }
    Ok(())
}
