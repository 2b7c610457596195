//! `watch` and `logs`: show what happens in a running cluster.

mod board;
mod exercise;
mod load;
mod log;
mod output;
mod replays;
mod screen;

use std::cell::RefCell;
use std::future::Future;
use std::io::IsTerminal;
use std::time::{Duration, SystemTime};

use clap::Args;
use clap_complete::engine::ArgValueCandidates;

use crate::base::error_code::ErrorCode;
use crate::base::event::Event;
use crate::base::types::NodeId;
use crate::cli::run::status::status_table;
use crate::cli::run::watch::log::FactPrinter;
pub(in crate::cli) use crate::cli::run::watch::output::OutputReader;
use crate::cli::run::watch::replays::ReplayWatch;
use crate::cli::shared::args::duration;
use crate::cli::shared::target::{RunningCluster, resolve_node};
use crate::cli::shared::{CliError, GlobalArgs, candidates, out, target};
use crate::client::control::{ControlError, Start};
use crate::client::registry::{self, StateFile};
use crate::front::views::lines::{EventFormatter, output_line};
use crate::front::views::log_lines::LogStyle;
use crate::front::views::pace::pace_notice;
use crate::model::wire::control::EventRecord;
use crate::model::wire::store::OutputLine;

/// Pause before reconnecting to a control server that closed the connection.
const RECONNECT_PAUSE: Duration = Duration::from_millis(200);
const OUTPUT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Show nodes, faults, writes and events as they happen
///
/// In a terminal, the command shows a full-screen dashboard, with keyboard shortcuts to kill, revive, pause and isolate
/// nodes and to generate load. Press ? for help.
///
/// With --plain, or when output is redirected, it prints the status followed by one line per event and write. It then
/// exits when the cluster stops, with code 1 if the cluster crashed and 0 otherwise. With --json, the first line is the
/// status and each subsequent line is an event.
///
/// During an exercise, the command follows each of the exercise's clusters and exits when the exercise ends.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster watch
  cluster watch --plain
  cluster watch --json | jq -c 'select(.event == \"leader\")'")]
pub(crate) struct Watch {
    /// Print plain lines instead of the dashboard, even in a terminal
    #[arg(long)]
    plain: bool,
}

pub(crate) async fn watch(args: &Watch, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    if !args.plain && !global.json && has_screen() {
        // The board shows a recording. A cluster without one has only events.
        match running.control.recording(Start::After(u64::MAX)).await {
            Ok(_) => return board::run(running, global).await,
            Err(ControlError::Rejected(reason)) => {
                let hint = reason
                    .hint
                    .map(|hint| format!("; {hint}"))
                    .unwrap_or_default();
                let message = reason.message;
                out::note(
                    global,
                    &format!("note: no dashboard, because {message}{hint}"),
                );
            }
            Err(error) => return Err(running.to_error(error)),
        }
    }

    let printed = print_from_now(&running, global).await;
    if !exercise::is_exercise(&running) {
        return printed;
    }
    follow_while_read(print_later_clusters(running, printed, global)).await
}

/// Prints all events of each further cluster of an exercise. `printed` is the result for `running`, which has stopped.
/// Only the result for the last cluster counts, because any other may stop in the middle of a request.
async fn print_later_clusters(
    mut running: RunningCluster,
    mut printed: Result<(), CliError>,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    while let Some(next) = exercise::next_cluster(&running).await {
        running = next;
        printed = print_from_start(&running, global).await;
    }
    printed
}

async fn print_from_start(running: &RunningCluster, global: &GlobalArgs) -> Result<(), CliError> {
    if let Some(facts) = FactPrinter::open(running, &[], global).await? {
        return facts.rewound().follow().await;
    }

    let printer = LogPrinter::new(running, Vec::new(), global).await?;
    printer.print_events(running, 0).await
}

/// Prints the status, and then the log until the cluster stops.
async fn print_from_now(running: &RunningCluster, global: &GlobalArgs) -> Result<(), CliError> {
    let facts = FactPrinter::open(running, &[], global).await?;
    let printer = LogPrinter::new(running, Vec::new(), global).await?;

    let status = running.status().await?;
    let time = running.control.time_or_running().await;
    if let Some(notice) = pace_notice(time.pace, global.cluster_name())
        && !global.json
    {
        out::print(&notice)?;
    }

    match global.json {
        true => out::print_json(&status)?,
        false => out::print_coloured(&format!(
            "{}\n",
            status_table(&status, &running.store().await?, &time, global)
        ))?,
    }

    match facts {
        Some(facts) => facts.follow().await,
        None => printer.print_events(running, status.last_event).await,
    }
}

/// Returns whether the user sees the output in a terminal that can show more than lines, and can press keys.
fn has_screen() -> bool {
    let is_dumb = std::env::var_os("TERM").is_none_or(|term| term.is_empty() || term == "dumb");
    std::io::stdout().is_terminal() && std::io::stdin().is_terminal() && !is_dumb
}

/// An event or a line of a process, ready to be printed.
enum Shown<'a> {
    Json(&'a EventRecord),
    OutputJson(&'a OutputLine),
    Line(String),
    /// What a process has printed. It keeps its lines.
    Output(String),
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
            Shown::OutputJson(line) => out::print_json(&serde_json::json!({
                "event": "output",
                "time": line.time,
                "node": line.node,
                "process": line.process,
                "text": line.text,
            })),
            Shown::Line(line) => out::print(line),
            Shown::Output(line) => out::print_unwrapped(line),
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
    mut replays: ReplayWatch,
    mut seq: u64,
    mut on_event: impl FnMut(&EventRecord) -> Result<(), CliError>,
) -> Result<(), CliError> {
    loop {
        if let Ok(mut events) = running.control.events(seq, true).await {
            if exercise::is_replaced(running).await {
                return Ok(());
            }
            if replays.has_gone_back(running).await {
                seq = 0;
                continue;
            }

            while let Some(record) = events.next().await {
                seq = record.seq;
                on_event(&record)?;
                if record.event == Event::Stopping {
                    return Ok(());
                }
            }
        }
        if !replays.await_retry(running).await? {
            return Ok(());
        }
    }
}

/// Waits before the next connection. Fails if the state file shows that the cluster has ended.
async fn pause_unless_gone(running: &RunningCluster) -> Result<(), CliError> {
    if !registry::is_running(&running.state) {
        let StateFile { name, pid, .. } = &running.state;
        let message = format!("cluster {name} (pid {pid}) crashed, or was killed");
        return Err(CliError::new(ErrorCode::Crashed, message));
    }

    tokio::time::sleep(RECONNECT_PAUSE).await;
    Ok(())
}

/// Show the cluster's event log, including after `up --detach`
///
/// If the nodes are separate processes (--engine, --exec, --compose), their output is interleaved with the events. The
/// cluster retains the last 262,144 bytes per node, and up to 4,096 bytes per line. With --json, each line of output is
/// an "output" event with the fields time, node, process and text.
///
/// For the built-in store, the log also shows writes and votes, except with --json. With -v, it also shows when a
/// follower applies a committed write.
///
/// With more than five nodes, identical simultaneous events share a line. With `up --record 0`, and in the log file of
/// `up --detach`, followers log only the number of replicated entries.
///
/// Under load, writes are summarized as counts. A count never spans a kill or an election.
#[derive(Args, Clone, Default)]
#[command(after_help = "Examples:
  cluster logs
  cluster logs --tail 5
  cluster logs --since 10s
  cluster logs -f node-2")]
pub(crate) struct Logs {
    /// Show only lines from these nodes: node names, leader, follower or random
    #[arg(value_name = "NODE", add = ArgValueCandidates::new(candidates::one_node))]
    nodes: Vec<String>,
    /// Keep running and print new lines as they are logged
    #[arg(short, long)]
    pub(in crate::cli) follow: bool,
    /// Show only the last N lines of existing output
    #[arg(short = 'n', long, value_name = "N", value_parser = tail)]
    pub(in crate::cli) tail: Option<usize>,
    /// Show only lines newer than this duration
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(in crate::cli) since: Option<Duration>,
    /// Show only events, without the output of the node processes
    #[arg(long)]
    pub(in crate::cli) events: bool,
    /// Docker needs this for the times, which we always show.
    #[arg(short, long, hide = true)]
    pub(in crate::cli) timestamps: bool,
}

pub(crate) fn tail(text: &str) -> Result<usize, std::num::ParseIntError> {
    if text == "all" {
        Ok(usize::MAX)
    } else {
        text.parse()
    }
}

impl Logs {
    pub(crate) fn following() -> Logs {
        Logs {
            follow: true,
            ..Logs::default()
        }
    }

    pub(crate) fn nodes(&self) -> &[String] {
        &self.nodes
    }

    /// Returns the lines that `--since` and `--tail` ask for.
    fn select_past<L>(&self, mut lines: Vec<L>, time: impl Fn(&L) -> Option<SystemTime>) -> Vec<L> {
        let from = self
            .since
            .and_then(|age| SystemTime::now().checked_sub(age));
        if let Some(from) = from {
            lines.retain(|line| time(line).is_none_or(|at| at >= from));
        }

        let skipped = self.tail.map_or(0, |tail| lines.len().saturating_sub(tail));
        lines.split_off(skipped)
    }

    pub(crate) fn of_nodes(&self, nodes: Vec<String>) -> Logs {
        Logs {
            nodes,
            ..self.clone()
        }
    }
}

pub(crate) async fn logs(args: &Logs, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let mut nodes = Vec::new();
    for name in &args.nodes {
        nodes.push(resolve_node(name, &running).await?);
    }

    if let Some(facts) = FactPrinter::open(&running, &nodes, global).await? {
        return facts.print_log(args).await;
    }

    let printer = LogPrinter::new(&running, nodes, global).await?;
    print_events_and_output(args, &running, printer).await
}

async fn print_events_and_output(
    args: &Logs,
    running: &RunningCluster,
    mut printer: LogPrinter<'_>,
) -> Result<(), CliError> {
    let global = printer.global;
    let store = running.store().await?;
    let shows_output = !store.is_built_in() && !args.events;
    let only_runs = store.only_runs();
    printer.hides_kills = only_runs && !args.events && !global.json;

    let past = running.ask(running.control.events(0, false)).await?;
    let past = past.collect().await;
    let mut reader = OutputReader::default();
    reader.follows = args.follow;
    let output = if shows_output {
        running.ask(reader.read(&running.control, global)).await?
    } else {
        Vec::new()
    };

    let lines = printer.merge(&past, &output);
    for (_, line) in args.select_past(lines, |(time, _)| humantime::parse_rfc3339(time).ok()) {
        line.print()?;
    }
    if !args.follow {
        return Ok(());
    }

    let seq = past.last().map_or(0, |record| record.seq);
    if shows_output {
        follow_while_read(follow_with_output(running, seq, reader, printer)).await
    } else {
        printer.print_events(running, seq).await
    }
}

/// Holds events back until the next poll, so that the last lines of a process stand before its exit.
async fn follow_with_output(
    running: &RunningCluster,
    seq: u64,
    mut reader: OutputReader,
    mut printer: LogPrinter<'_>,
) -> Result<(), CliError> {
    let events = RefCell::new(Vec::new());
    let replays = printer.replays.clone();
    let mut following = std::pin::pin!(follow(running, replays, seq, |record| {
        events.borrow_mut().push(record.clone());
        Ok(())
    }));
    loop {
        let ended = tokio::time::timeout(OUTPUT_POLL_INTERVAL, &mut following).await;
        // The next poll repeats a failed one, and `follow` notices a cluster that is gone.
        let output = reader.read(&running.control, printer.global).await;
        printer.print(&events.take(), &output.unwrap_or_default())?;
        if let Ok(result) = ended {
            return result;
        }
    }
}

struct LogPrinter<'a> {
    /// Empty for all nodes.
    nodes: Vec<NodeId>,
    formatter: EventFormatter,
    /// The output of the services says how each has ended, which is more than the event knows.
    hides_kills: bool,
    /// Knows which log the printer began with.
    replays: ReplayWatch,
    global: &'a GlobalArgs,
}

impl LogPrinter<'_> {
    /// Returns a printer with the wording and the language that the cluster itself uses.
    async fn new<'a>(
        running: &RunningCluster,
        nodes: Vec<NodeId>,
        global: &'a GlobalArgs,
    ) -> Result<LogPrinter<'a>, CliError> {
        let info = running.ask(running.control.info()).await?;
        let lang = LogStyle::of(&info, global.verbose).lang();

        Ok(LogPrinter {
            nodes,
            formatter: EventFormatter::new(lang, info.course),
            hides_kills: false,
            replays: ReplayWatch::since(&info),
            global,
        })
    }

    /// Prints the events after `seq` as they happen.
    async fn print_events(mut self, running: &RunningCluster, seq: u64) -> Result<(), CliError> {
        let replays = self.replays.clone();
        let show = |record: &EventRecord| self.print(std::slice::from_ref(record), &[]);

        follow_while_read(follow(running, replays, seq, show)).await
    }

    /// Returns the selected lines with their times. Both lists keep their own order, even if the clock was set back.
    fn merge<'a>(
        &mut self,
        events: &'a [EventRecord],
        output: &'a [OutputLine],
    ) -> Vec<(&'a str, Shown<'a>)> {
        let is_selected = |node: Option<&NodeId>| {
            self.nodes.is_empty() || node.is_some_and(|it| self.nodes.contains(it))
        };
        let show = |line: &'a OutputLine| match self.global.json {
            true => (&*line.time, Shown::OutputJson(line)),
            false => (&*line.time, Shown::Output(output_line(line))),
        };
        let mut output = output
            .iter()
            .filter(|line| is_selected(Some(&line.node)))
            .map(show)
            .peekable();
        let mut merged = Vec::new();
        for record in events
            .iter()
            .filter(|record| is_selected(record.node.as_ref()))
            .filter(|record| !(self.hides_kills && record.event == Event::Killed))
        {
            let time = &*record.time;
            merged.extend(std::iter::from_fn(|| output.next_if(|(at, _)| *at <= time)));
            merged.extend(
                Shown::of(record, &mut self.formatter, self.global).map(|shown| (time, shown)),
            );
        }
        merged.extend(output);
        merged
    }

    fn print(&mut self, events: &[EventRecord], output: &[OutputLine]) -> Result<(), CliError> {
        self.merge(events, output)
            .iter()
            .try_for_each(|(_, line)| line.print())
    }
}
