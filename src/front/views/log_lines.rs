//! Turns the log of a cluster into the lines that `up`, `logs` and `watch` show.
//!
//! Each event, fact and violation becomes a line, in the order of the log. In a large cluster, nodes that do the same at
//! the same time share a line. Such a line never moves across a kill, a fault or a new leader.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::base::event::Event;
use crate::base::event::event_text::{Lang, say};
use crate::base::event::fact::{Fact, SomeNodes, WriteStage};
use crate::base::text::{clean, rfc3339};
use crate::base::types::{Election, NodeId};
use crate::front::views::lines::{event_line, label, time_of_day};
use crate::model::wire::control::{ClusterInfo, EventRecord};
use crate::model::wire::log::{
    FEW_NODES, FactRecord, LogItem, LogPage, LoggedEvent, LoggedViolation, SAME_TIME,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Plain,
    Address,
    Write,
    /// A count of writes.
    Writes,
    Good,
    Bad,
    /// A node is dead, which may cause an election.
    Death,
    /// Anything else that may cause an election.
    Fault,
    /// A step of an election.
    Step,
    /// The election has a leader.
    Leader,
    /// A node learns of the leader.
    Follower,
}

impl Kind {
    fn of(event: &Event) -> Kind {
        match event {
            Event::Listening { .. } => Kind::Address,
            Event::Replicated { .. } => Kind::Writes,
            Event::Killed | Event::Crashed { .. } => Kind::Death,
            Event::FaultInjected { .. } | Event::SteppedDown { .. } | Event::NoQuorum { .. } => {
                Kind::Fault
            }
            Event::ElectionStarted { .. } | Event::WaitingForLeader { .. } => Kind::Step,
            Event::Leader { .. } => Kind::Leader,
            Event::Following { .. } => Kind::Follower,
            Event::Lost(_) | Event::Wiped | Event::DiskFailed { .. } => Kind::Bad,
            Event::Found { .. } | Event::FaultHealed { .. } | Event::Revived => Kind::Good,
            Event::DiskRecovered | Event::VotingRestored { .. } => Kind::Good,
            _ => Kind::Plain,
        }
    }

    pub(crate) fn is_write(self) -> bool {
        matches!(self, Kind::Write | Kind::Writes)
    }

    /// Returns whether a line of this kind may move up to, or across, a line of the kind `earlier`.
    fn may_pass(self, earlier: Kind) -> bool {
        match self {
            Kind::Write | Kind::Writes => earlier.is_write(),
            Kind::Step | Kind::Follower => matches!(earlier, Kind::Step | Kind::Follower),
            _ => false,
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Line {
    pub(crate) at: SystemTime,
    pub(crate) kind: Kind,
    /// The nodes that did this; empty for an event of the whole cluster.
    pub(crate) nodes: Vec<NodeId>,
    /// The sentence, without control characters.
    pub(crate) text: String,
    /// A sentence that also fits other nodes, whose details differ.
    general: Option<String>,
    /// Whether its cause concerns this node alone. In a shared line, it could stand before that cause.
    stands_alone: bool,
    /// How many writes of clients the node takes in this line.
    pub(crate) new_writes: u64,
}

impl Line {
    fn new(time: &str, kind: Kind, node: Option<&NodeId>, text: &str) -> Line {
        Line {
            at: humantime::parse_rfc3339(time).unwrap_or(UNIX_EPOCH),
            kind,
            nodes: Vec::from_iter(node.cloned()),
            text: clean(text),
            general: None,
            stands_alone: false,
            new_writes: 0,
        }
    }

    pub(crate) fn of_event(record: &EventRecord, text: &str) -> Line {
        Line::new(
            &record.time,
            Kind::of(&record.event),
            record.node.as_ref(),
            text,
        )
    }

    fn of_fact(record: &FactRecord, lang: Lang) -> Line {
        let is_new = |stage| matches!(stage, WriteStage::Proposed | WriteStage::Stored);
        let (kind, new_writes) = match &record.fact {
            Fact::Write(write) => (Kind::Write, is_new(write.stage).into()),
            Fact::Writes { stage, count, .. } if is_new(*stage) => (Kind::Writes, *count),
            Fact::Writes { .. } => (Kind::Writes, 0),
            _ => (Kind::Step, 0),
        };

        let follows_votes = matches!(
            record.fact,
            Fact::Request { pre: false, .. } | Fact::Majority { .. }
        );
        let text = record.fact.sentence(lang);
        Line {
            stands_alone: follows_votes || new_writes > 0,
            new_writes,
            ..Line::new(&record.time, kind, Some(&record.node), &text)
        }
    }

    fn of_violation(logged: &LoggedViolation, lang: Lang) -> Line {
        let violation = &logged.violation;
        let text = violation.sentence(lang);

        Line::new(&logged.time, Kind::Bad, Some(&violation.node), &text)
    }

    pub(crate) fn time_of_day(&self) -> String {
        time_of_day(&rfc3339(self.at))
            .unwrap_or_default()
            .to_owned()
    }

    /// Returns whether `later` may move up to this line, or across it. The lines of one node keep their order.
    fn lets_pass(&self, later: &Line) -> bool {
        let is_of_same_node = later.nodes.iter().any(|node| self.nodes.contains(node));

        later.kind.may_pass(self.kind) && later.at <= self.at + SAME_TIME && !is_of_same_node
    }

    fn says_the_same(&self, other: &Line) -> bool {
        let has_same_sense = self.general.is_some() && self.general == other.general;

        !other.stands_alone && (self.text == other.text || has_same_sense)
    }
}

/// How the lines of one cluster look.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LogStyle {
    lang: Lang,
    is_bully: bool,
    shares_lines: bool,
    /// Whether a follower also gets a line when it applies a write.
    is_verbose: bool,
}

impl LogStyle {
    pub(crate) fn of(cluster: &ClusterInfo, is_verbose: bool) -> LogStyle {
        LogStyle {
            lang: Lang::named(&cluster.lang),
            is_bully: cluster.mode.mode().election == Election::Bully,
            shares_lines: cluster.nodes.len() > FEW_NODES,
            is_verbose,
        }
    }

    pub(crate) fn lang(self) -> Lang {
        self.lang
    }

    /// Returns only the lines of `nodes`, or all lines if that list is empty.
    pub(crate) fn page_lines(self, page: &LogPage, nodes: &[NodeId]) -> Vec<Line> {
        let mut violations = page.violations.iter().peekable();
        let mut lines = Vec::new();

        for (position, item) in page.items.iter().enumerate() {
            while let Some(logged) = violations.next_if(|logged| logged.items_before <= position) {
                lines.push(Line::of_violation(logged, self.lang));
            }
            lines.extend(self.line(item));
        }
        lines.extend(violations.map(|logged| Line::of_violation(logged, self.lang)));

        if !nodes.is_empty() {
            lines.retain(|line| line.nodes.iter().any(|node| nodes.contains(node)));
        }
        self.share(lines.into_iter())
    }

    pub(super) fn lines(self, items: &[LogItem]) -> Vec<Line> {
        self.share(items.iter().filter_map(|item| self.line(item)))
    }

    /// For items of one moment of a stopped time. Their real times must not decide which of them share a line.
    pub(super) fn simultaneous_lines<'a>(
        self,
        items: impl Iterator<Item = &'a LogItem>,
    ) -> Vec<Line> {
        let lines = items.filter_map(|item| self.line(item));
        self.share(lines.map(|line| Line {
            at: UNIX_EPOCH,
            ..line
        }))
    }

    fn share(self, single_lines: impl Iterator<Item = Line>) -> Vec<Line> {
        let mut lines = Vec::new();

        for line in single_lines {
            if self.shares_lines {
                share_or_add(&mut lines, line);
            } else {
                lines.push(line);
            }
        }
        lines
    }

    fn line(self, item: &LogItem) -> Option<Line> {
        let line = match item {
            LogItem::Event(logged) => Line::of_event(&logged.record, &self.event_sentence(logged)),
            LogItem::Fact(record) if self.hides(&record.fact) => return None,
            LogItem::Fact(record) => Line::of_fact(record, self.lang),
        };

        let general = general_sentence(self.lang, item);
        Some(Line { general, ..line })
    }

    fn event_sentence(self, logged: &LoggedEvent) -> String {
        let words = |event: &Event| {
            let of_bully = self.lang.bully_sentence(event).filter(|_| self.is_bully);
            of_bully.unwrap_or_else(|| event_line(self.lang, event))
        };

        self.lang
            .with_virtual_duration(&logged.record.event, logged.for_us, &words)
    }

    fn hides(self, fact: &Fact) -> bool {
        !self.is_verbose && matches!(fact, Fact::Write(write) if write.stage == WriteStage::Applied)
    }

    /// Returns a line with its time and its nodes, and with ANSI colours.
    pub(crate) fn format(self, line: &Line) -> String {
        let time = line.time_of_day();
        let text = &line.text;

        match line.nodes.as_slice() {
            [] => format!("{time} {text}"),
            [node] => format!("{time} {} {text}", label(node)),
            [node, others @ ..] => format!("{time} {} {text} ({})", label(node), self.also(others)),
        }
    }

    /// Returns a line as a sentence, without its time.
    pub(super) fn sentence(self, line: &Line) -> String {
        let text = &line.text;

        match line.nodes.as_slice() {
            [] => text.clone(),
            [node] => format!("{node} {text}"),
            [node, others @ ..] => format!("{node} {text} ({})", self.also(others)),
        }
    }

    fn also(self, others: &[NodeId]) -> String {
        let others = SomeNodes::of(others);
        let count = others.count;
        if others.ids.is_empty() {
            return say!(
                self.lang,
                "also {count} other nodes",
                "{count} autres nœuds aussi"
            );
        }

        let names = clean(&others.names(self.lang));
        say!(self.lang, "also {names}", "{names} aussi")
    }
}

fn general_sentence(lang: Lang, item: &LogItem) -> Option<String> {
    match item {
        LogItem::Event(logged) => match &logged.record.event {
            Event::WaitingForLeader { .. } => Some(say!(
                lang,
                "waits for another node to lead",
                "attend qu'un autre nœud devienne leader"
            )),
            Event::Replicated { from, .. } => Some(say!(
                lang,
                "stores entries from {from}",
                "stocke des entrées de {from}"
            )),
            _ => None,
        },
        LogItem::Fact(record) => match &record.fact {
            Fact::Ping { .. } => Some(say!(
                lang,
                "asks whether other nodes are alive",
                "demande si d'autres nœuds sont en vie"
            )),
            Fact::Writes {
                from: Some(from), ..
            } => Some(say!(
                lang,
                "stores writes from {from}",
                "stocke des écritures de {from}"
            )),
            _ => None,
        },
    }
}

fn share_or_add(lines: &mut Vec<Line>, line: Line) {
    let mut reachable = lines
        .iter_mut()
        .rev()
        .take_while(|earlier| earlier.lets_pass(&line));
    let Some(shared) = reachable.find(|earlier| earlier.says_the_same(&line)) else {
        return lines.push(line);
    };

    if shared.text != line.text
        && let Some(general) = &line.general
    {
        shared.text = clean(general);
    }
    shared.nodes.extend(line.nodes);
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::{Value, json};

    use super::*;

    fn item(millis: u64, node: usize, mut fields: Value) -> LogItem {
        fields["seq"] = json!(1);
        fields["time"] = json!(rfc3339(UNIX_EPOCH + Duration::from_millis(millis)));
        fields["node"] = json!(NodeId::nth(node));
        serde_json::from_value(fields).expect("an item")
    }

    fn copy(millis: u64, node: usize, count: u64) -> LogItem {
        item(
            millis,
            node,
            json!({"fact": "writes", "stage": "copied", "from": "node-1", "count": count}),
        )
    }

    #[test]
    fn nodes_share_a_line_but_not_across_a_kill_or_a_delay() {
        let style = LogStyle {
            lang: Lang::En,
            is_bully: false,
            shares_lines: true,
            is_verbose: false,
        };
        let kill = item(2, 1, json!({"event": "killed"}));
        let items = [
            copy(0, 2, 7),
            copy(1, 3, 7),
            kill,
            copy(3, 4, 7),
            copy(4, 5, 6),
            copy(100, 6, 7),
        ];

        let printed = style
            .lines(&items)
            .into_iter()
            .map(|line| anstream::adapter::strip_str(&style.format(&line)).to_string());
        let expected = [
            "00:00:00.000Z [node-2] stores 7 writes from node-1 (also node-3)",
            "00:00:00.002Z [node-1] ✗ was killed: its port refuses connections",
            "00:00:00.003Z [node-4] stores writes from node-1 (also node-5)",
            "00:00:00.100Z [node-6] stores 7 writes from node-1",
        ];
        assert_eq!(Vec::from_iter(printed), expected);
    }
}
