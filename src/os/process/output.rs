//! Keeps the latest lines that the processes of each node have printed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};
use tokio_util::task::TaskTracker;

use super::Process;
use crate::base::debug_log;
use crate::base::sync::Mutex;
use crate::base::types::NodeId;
use crate::model::wire::store::OutputLine;

pub(super) const MAX_NODE_BYTES: usize = 256 * 1024;
pub(super) const MAX_LINE_BYTES: usize = 4096;
/// So much output within one period is a flood. Each line also counts with its share of the memory.
const FLOOD_BYTES: usize = 4 << 20;
const FLOOD_PERIOD: Duration = Duration::from_secs(10);
/// The pipes of a running process never end.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(250);

#[derive(Default, Clone)]
pub(crate) struct OutputLog(Arc<Mutex<Stored>>);

#[derive(Default)]
struct Stored {
    last_seq: u64,
    /// Replaces [`MAX_NODE_BYTES`].
    limit: Option<usize>,
    has_dropped: bool,
    nodes: BTreeMap<NodeId, BTreeMap<String, ProcessOutput>>,
}

#[derive(Default)]
struct ProcessOutput {
    lines: VecDeque<Line>,
    bytes: usize,
    starts: u64,
    /// Whether the latest start has flooded its output.
    has_flooded: bool,
    /// The readers of the latest start.
    readers: TaskTracker,
}

struct Line {
    seq: u64,
    start: u64,
    time: SystemTime,
    is_stderr: bool,
    text: Box<str>,
}

/// A line of standard error.
pub(crate) struct ErrorLine {
    pub(crate) node: NodeId,
    pub(crate) time: SystemTime,
    pub(crate) text: String,
}

/// One start of one process.
#[derive(Clone)]
struct Source {
    log: OutputLog,
    node: NodeId,
    name: String,
    start: u64,
    is_stderr: bool,
}

impl OutputLog {
    pub(crate) fn with_limit(bytes: usize) -> OutputLog {
        let log = OutputLog::default();
        log.0.lock().limit = Some(bytes);
        log
    }

    /// Whether old lines have made room for new ones.
    pub(crate) fn has_dropped(&self) -> bool {
        self.0.lock().has_dropped
    }

    /// Takes and reads whichever of stdout and stderr `process` still has.
    pub(crate) fn capture(&self, node: &NodeId, name: &str, process: &mut Process) {
        let mut stored = self.0.lock();
        let output = stored.process(node, name);
        output.starts += 1;
        output.has_flooded = false;
        output.readers = TaskTracker::new();
        let mut source = Source {
            log: self.clone(),
            node: node.clone(),
            name: name.to_owned(),
            start: output.starts,
            is_stderr: false,
        };
        if let Some(pipe) = process.stdout.take() {
            crate::base::task::spawn(output.readers.track_future(source.clone().read(pipe)));
        }
        if let Some(pipe) = process.stderr.take() {
            source.is_stderr = true;
            crate::base::task::spawn(output.readers.track_future(source.read(pipe)));
        }
        output.readers.close();
    }

    /// Adds a line of our own about `node`. It belongs to no process.
    pub(crate) fn note(&self, node: &NodeId, text: &str) {
        let source = Source {
            log: self.clone(),
            node: node.clone(),
            name: String::new(),
            start: 0,
            is_stderr: false,
        };
        source.store(line_text(text.as_bytes()));
    }

    /// Returns at most `limit` lines with a number above `seq`, oldest first.
    pub(crate) fn after(&self, seq: u64, limit: usize) -> Vec<OutputLine> {
        let stored = self.0.lock();
        let mut found = Vec::new();
        for (node, processes) in &stored.nodes {
            for (name, output) in processes {
                let first = output.lines.partition_point(|line| line.seq <= seq);
                found.extend(
                    output
                        .lines
                        .range(first..)
                        .take(limit)
                        .map(|line| (line, node, name)),
                );
            }
        }
        found.sort_by_key(|(line, ..)| line.seq);
        found.truncate(limit);
        found
            .iter()
            .map(|(line, node, name)| line.to_wire(node, name))
            .collect()
    }

    /// Returns the last `count` lines of the latest start of a process, after a brief wait for its pipes to end.
    pub(crate) async fn last_lines(&self, node: &NodeId, name: &str, count: usize) -> Vec<String> {
        let readers = self.0.lock().process(node, name).readers.clone();
        let _ = tokio::time::timeout(DRAIN_TIMEOUT, readers.wait()).await;
        self.latest(node, name, count)
    }

    /// Returns what the processes of `node` have printed on standard error, each process with its oldest line first.
    pub(crate) fn error_lines(&self, node: &NodeId) -> Vec<ErrorLine> {
        let stored = self.0.lock();
        let processes = stored.nodes.get(node).into_iter().flatten();
        let lines = processes.flat_map(|(_, output)| &output.lines);

        let errors = lines.filter(|line| line.is_stderr).map(|line| ErrorLine {
            node: node.clone(),
            time: line.time,
            text: line.text.to_string(),
        });
        errors.collect()
    }

    /// Returns the first node with a process that has flooded its output.
    pub(crate) fn flooding_node(&self) -> Option<NodeId> {
        let stored = self.0.lock();
        let mut nodes = stored.nodes.iter();
        Some(
            nodes
                .find(|(_, processes)| processes.values().any(|output| output.has_flooded))?
                .0
                .clone(),
        )
    }

    /// Like [`last_lines`](OutputLog::last_lines), without the wait.
    pub(crate) fn latest(&self, node: &NodeId, name: &str, count: usize) -> Vec<String> {
        let mut stored = self.0.lock();
        let output = stored.process(node, name);
        let latest = output
            .lines
            .iter()
            .filter(|line| line.start == output.starts);
        let mut lines: Vec<_> = latest
            .rev()
            .take(count)
            .map(|line| line.text.to_string())
            .collect();
        lines.reverse();
        lines
    }
}

impl Stored {
    fn process(&mut self, node: &NodeId, name: &str) -> &mut ProcessOutput {
        let processes = self.nodes.entry(node.clone()).or_default();
        processes.entry(name.to_owned()).or_default()
    }

    /// Drops old lines of the process that holds most, so that its flood leaves the last words of the others.
    fn trim(&mut self, node: &NodeId) {
        let processes = self.nodes.entry(node.clone()).or_default();
        let limit = self.limit.unwrap_or(MAX_NODE_BYTES);
        while processes.values().map(|output| output.bytes).sum::<usize>() > limit {
            self.has_dropped = true;
            let largest = processes.values_mut().max_by_key(|output| output.bytes);
            let largest = largest.expect("a process holds the bytes");
            largest.bytes -= largest
                .lines
                .pop_front()
                .expect("a line holds the bytes")
                .size();
        }
    }
}

impl Line {
    fn size(&self) -> usize {
        size_of::<Line>() + self.text.len()
    }

    fn to_wire(&self, node: &NodeId, process: &str) -> OutputLine {
        OutputLine {
            seq: self.seq,
            time: humantime::format_rfc3339_millis(self.time.max(UNIX_EPOCH)).to_string(),
            node: node.clone(),
            process: process.to_owned(),
            text: self.text.to_string(),
        }
    }
}

impl Source {
    async fn read(self, pipe: impl AsyncRead + Unpin) {
        let mut pipe = BufReader::new(pipe);
        let mut piece = Vec::new();
        let mut starts_line = true;
        let (mut since, mut bytes) = (Instant::now(), 0);
        loop {
            piece.clear();
            let mut limited = (&mut pipe).take((MAX_LINE_BYTES + "\r\n".len()) as u64);
            let Ok(1..) = limited.read_until(b'\n', &mut piece).await else {
                return;
            };
            if starts_line {
                self.take(line_text(&piece));
            }
            starts_line = piece.ends_with(b"\n");
            bytes += size_of::<Line>() + piece.len();
            if bytes > FLOOD_BYTES {
                self.log
                    .0
                    .lock()
                    .process(&self.node, &self.name)
                    .has_flooded |= since.elapsed() < FLOOD_PERIOD;
                (since, bytes) = (Instant::now(), 0);
            }
            // A flood of short lines must not keep the proxy from this thread.
            tokio::task::coop::consume_budget().await;
        }
    }

    /// Our own debug lines are no output of the program, and must not count among its last lines.
    fn take(&self, text: Box<str>) {
        if debug_log::is_debug_line(&text) {
            debug_log::pass_on(&text);
        } else {
            self.store(text);
        }
    }

    fn store(&self, text: Box<str>) {
        let mut stored = self.log.0.lock();
        stored.last_seq += 1;
        let line = Line {
            seq: stored.last_seq,
            start: self.start,
            time: SystemTime::now(),
            is_stderr: self.is_stderr,
            text,
        };
        let output = stored.process(&self.node, &self.name);
        output.bytes += line.size();
        output.lines.push_back(line);
        stored.trim(&self.node);
    }
}

/// Removes the line ending and escape sequences such as colours, replaces invalid UTF-8, and ends a line that is too
/// long with `…`.
fn line_text(bytes: &[u8]) -> Box<str> {
    let bytes = bytes.strip_suffix(b"\n").unwrap_or(bytes);
    let mut text = String::from_utf8_lossy(bytes.strip_suffix(b"\r").unwrap_or(bytes));
    let is_whole = text.len() <= MAX_LINE_BYTES;
    if text.contains('\x1b') {
        text = anstream::adapter::strip_str(&text).to_string().into();
    }
    if is_whole {
        return text.into();
    }
    let kept = (0..=MAX_LINE_BYTES - '…'.len_utf8())
        .rev()
        .find_map(|end| text.get(..end));
    format!("{}…", kept.unwrap_or_default()).into()
}
