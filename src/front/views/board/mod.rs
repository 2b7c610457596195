//! The board of `cluster watch`: a recording while it happens, drawn in the cells of a terminal.

mod canvas;
mod draw;
mod log;
mod writes;

use std::collections::BTreeMap;

use ratatui_core::buffer::Buffer;

use crate::base::text::clean;
use crate::base::types::{Index, NodeId, Role};
use crate::front::views::board::log::Log;
use crate::front::views::board::writes::Writes;
use crate::front::views::faults::{LinkState, affected_links};
use crate::front::views::log_lines::{Line, LogStyle};
use crate::front::views::pace::pace_notice;
use crate::model::faults::Link;
use crate::model::recording::{Content, Header, NodeEntry, Record, State};
use crate::model::wire::control::{NodeRow, NodeState};
use crate::model::wire::log::LogPage;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::subject::Subject;
use crate::model::wire::time::TimePace;
use crate::model::wire::visible::Visible;

pub(crate) use canvas::without_colours;

/// The log of a node in `status`. Both numbers come from there, so that they describe the same moment.
#[derive(Debug)]
struct LogProgress {
    last_index: Index,
    lag: Option<u64>,
}

/// Everything that the board shows.
#[derive(Debug, Default)]
pub(crate) struct Board {
    header: Option<Header>,
    store: StoreUnderTest,
    state: State,
    /// Has the nodes that answer.
    progress: BTreeMap<NodeId, LogProgress>,
    /// The links that faults affect.
    links: BTreeMap<Link, LinkState>,
    log: Log,
    /// Whether the lines come from the log of the cluster. Otherwise they are the events of the recording.
    follows_log: bool,
    writes: Writes,
    /// The time of the last record, in microseconds since the start of the recording.
    last: u64,
    /// The present time in the same unit.
    now: u64,
    selected: Option<NodeId>,
    /// Why no records arrive.
    disconnected: Option<String>,
    note: Option<String>,
    shows_help: bool,
    is_load_running: bool,
    /// Says that the time is stopped or slow.
    pace_notice: Option<String>,
}

impl Board {
    /// Begins or continues a recording. A new run of the cluster has a new one.
    pub(crate) fn connect(&mut self, header: Header) {
        let started = self.header.as_ref().map(|header| header.started_at);
        if started.is_some_and(|started| started != header.started_at) {
            *self = Board {
                selected: self.selected.take(),
                note: self.note.take(),
                ..Board::default()
            };
        }
        self.disconnected = None;
        self.now = header.now;
        self.header = Some(header);
    }

    pub(crate) fn set_store(&mut self, store: StoreUnderTest) {
        self.store = store;
    }

    pub(crate) fn set_load(&mut self, is_running: bool) {
        self.is_load_running = is_running;
    }

    pub(crate) fn set_pace(&mut self, pace: TimePace, cluster: Option<&str>) {
        self.pace_notice = pace_notice(pace, cluster);
    }

    pub(crate) fn set_rows(&mut self, rows: &[NodeRow]) {
        let progress_of = |row: &NodeRow| {
            let progress = LogProgress {
                last_index: row.detail()?.last_index,
                lag: row.lag,
            };
            Some((row.id.clone(), progress))
        };

        self.progress = rows.iter().filter_map(progress_of).collect();
    }

    fn subject(&self) -> Subject {
        self.store.subject()
    }

    fn visible(&self) -> Visible {
        Visible::of(&self.store)
    }

    /// The node of an engine is silent while its probes fail.
    fn node_state(&self, node: &NodeEntry) -> NodeState {
        let is_probed = self.subject().is_behind_gateway() && self.visible().operations;
        match node.state {
            NodeState::Up if is_probed && !self.state.views.contains_key(&node.id) => {
                NodeState::Silent
            }
            state => state,
        }
    }

    /// Shows why there is no connection. The board keeps the last known state.
    pub(crate) fn disconnect(&mut self, why: String) {
        self.disconnected = Some(why);
        self.is_load_running = false;
        self.pace_notice = None;
    }

    pub(crate) fn add(&mut self, record: &Record) {
        self.last = self.last.max(record.t);
        match &record.content {
            Content::View { .. } => self.state.apply(&record.content),
            Content::State { .. } | Content::Cluster(_) => {
                self.state.apply(&record.content);
                self.links = affected_links(&self.state.cluster.faults);
            }
            Content::Writes { node, counts } => self.writes.add(record.t, node, *counts),
            Content::Event { record, text } if !self.follows_log => {
                self.log.add(Line::of_event(record, text))
            }
            Content::Event { .. }
            | Content::LeftOut(_)
            | Content::Message(_)
            | Content::Operation(_) => {}
        }
    }

    /// Replaces the lines by those that [`Board::add_log`] will bring.
    pub(crate) fn begin_log(&mut self) {
        self.log = Log::default();
        self.follows_log = true;
    }

    pub(crate) fn add_log(&mut self, page: &LogPage) {
        let Some(header) = &self.header else {
            return;
        };

        let is_verbose = false;
        for line in LogStyle::of(&header.cluster, is_verbose).page_lines(page, &[]) {
            self.log.add(line);
        }
    }

    /// Sets the present time, in microseconds since the start of the recording.
    pub(crate) fn advance(&mut self, now: u64) {
        self.now = now;
        self.writes.advance(now);
    }

    fn selected_index(&self) -> usize {
        let mut nodes = self.state.cluster.nodes.iter();
        let selected = nodes.position(|node| Some(&node.id) == self.selected.as_ref());
        selected.unwrap_or(0)
    }

    pub(crate) fn selected(&self) -> Option<&NodeEntry> {
        self.state.cluster.nodes.get(self.selected_index())
    }

    /// Selects another node: `step` nodes further down, or up if it is negative.
    pub(crate) fn select(&mut self, step: isize) {
        let last = self.state.cluster.nodes.len().saturating_sub(1);
        let index = self.selected_index().saturating_add_signed(step).min(last);
        let node = self.state.cluster.nodes.get(index);
        self.selected = node.map(|node| node.id.clone());
    }

    /// Shows a text in place of the keys.
    pub(crate) fn set_note(&mut self, note: Option<String>) {
        self.note = note.map(|note| clean(&note));
    }

    /// Shows or hides the help. Returns whether it was shown before.
    pub(crate) fn show_help(&mut self, shows_help: bool) -> bool {
        std::mem::replace(&mut self.shows_help, shows_help)
    }

    pub(crate) fn draw(&self, buffer: &mut Buffer) {
        draw::board(self, buffer);
    }

    /// Returns how long the cluster has been silent, in seconds, if that is too long for nodes that run.
    fn silence(&self) -> Option<u64> {
        // The views of an idle engine do not change, nor do those of nodes whose time is stopped.
        if self.subject().is_behind_gateway() || self.pace_notice.is_some() {
            return None;
        }
        let heartbeat = self.header.as_ref()?.cluster.heartbeat_ms;
        let silence = self.now.saturating_sub(self.last) / 1000;
        let mut nodes = self.state.cluster.nodes.iter();
        // Only the deadlines of followers and candidates always change. A leader without followers has no news.
        let has_news = |node: &NodeEntry| {
            let role = self.state.role(node);
            role.is_some_and(|role| role != Role::Leader)
        };
        (nodes.any(has_news) && silence > 2000 + 3 * heartbeat).then_some(silence / 1000)
    }
}

#[cfg(test)]
mod tests;
