//! The lines of the log as the board shows them, in little room.
//!
//! Traffic must not push faults and elections off the screen. So the writes between two other lines share one row, and so
//! do the steps that an isolated node repeats.

use std::collections::VecDeque;
use std::time::UNIX_EPOCH;

use crate::base::text::{clean, format_count};
use crate::front::views::log_lines::{Kind, Line};

const MAX_ROWS: usize = 500;

/// The longest election whose steps show the time since its cause, in milliseconds.
const MAX_ELECTION: u64 = 60_000;

#[derive(Debug)]
pub(super) struct Row {
    pub(super) line: Line,
    /// How often the nodes have done this.
    times: u64,
}

impl Row {
    /// Returns the nodes that the row is about. `node-2 +3` stands for three more nodes, and `node-2 ×3` for three
    /// times.
    pub(super) fn subject(&self) -> String {
        let nodes = match self.line.nodes.as_slice() {
            [] => String::new(),
            [node] => node.to_string(),
            [first, second] => format!("{first}, {second}"),
            [first, others @ ..] => format!("{first} +{}", others.len()),
        };

        match self.times {
            1 => clean(&nodes),
            times => format!("{} ×{times}", clean(&nodes)),
        }
    }

    /// Returns the time in milliseconds since 1970.
    fn at(&self) -> u64 {
        let since = self.line.at.duration_since(UNIX_EPOCH);
        since.unwrap_or_default().as_millis() as u64
    }

    fn is_traffic(&self) -> bool {
        self.line.kind == Kind::Writes && self.line.new_writes > 0
    }
}

#[derive(Debug, Default)]
pub(super) struct Log {
    rows: VecDeque<Row>,
}

impl Log {
    pub(super) fn add(&mut self, mut line: Line) {
        // Terminals disagree about the width of a crown.
        line.text = line.text.replace("👑 ", "♛ ");

        match line.kind {
            // The address of a node is of no use on the board.
            Kind::Address => {}
            Kind::Writes if line.new_writes > 0 => self.add_traffic(line),
            Kind::Writes if self.rows.back().is_some_and(Row::is_traffic) => {}
            Kind::Step => self.add_step(line),
            _ => self.push(line),
        }
    }

    fn push(&mut self, line: Line) {
        self.rows.push_back(Row { line, times: 1 });
        if self.rows.len() > MAX_ROWS {
            self.rows.pop_front();
        }
    }

    /// Replaces the writes at the end by one row that counts them, with those of `line`.
    fn add_traffic(&mut self, mut line: Line) {
        let other = self.rows.iter().rposition(|row| !row.line.kind.is_write());
        let writes = self.rows.drain(other.map_or(0, |position| position + 1)..);

        for row in writes.filter(|row| row.line.new_writes > 0) {
            line.new_writes += row.line.new_writes;
            line.nodes.extend(row.line.nodes);
        }
        line.nodes.sort();
        line.nodes.dedup();

        line.text = format!("took {}", format_count(line.new_writes, "write", "writes"));
        self.push(line);
    }

    /// Counts a step in its earlier row, if nothing but other steps and writes came since.
    fn add_step(&mut self, line: Line) {
        let is_ordinary = |kind: Kind| kind == Kind::Step || kind.is_write();
        let mut recent = self
            .rows
            .iter_mut()
            .rev()
            .take_while(|row| is_ordinary(row.line.kind));

        match recent.find(|row| row.line.nodes == line.nodes && row.line.text == line.text) {
            Some(earlier) => earlier.times += 1,
            None => self.push(line),
        }
    }

    /// Returns the latest `count` rows, oldest first. A step of an election has the time since its cause, in
    /// milliseconds. `timeout` is the election timeout in the same unit.
    pub(super) fn latest(&self, count: usize, timeout: u64) -> Vec<(&Row, Option<u64>)> {
        // A raft node waits up to twice the election timeout.
        let max_wait = 3 * timeout;
        let mut causes: Vec<u64> = Vec::new();
        // When the election began, when it is over at the latest, and whether it has a leader.
        let (mut election, mut end, mut has_leader) = (None, 0, false);
        let rows = self.rows.iter().map(|row| {
            // A node that returns later took no part in the election.
            if has_leader && row.line.kind == Kind::Good {
                end = 0;
            }

            match row.line.kind {
                Kind::Plain
                | Kind::Address
                | Kind::Writes
                | Kind::Write
                | Kind::Good
                | Kind::Bad => return (row, None),
                Kind::Death | Kind::Fault => {
                    causes.push(row.at());
                    return (row, None);
                }
                Kind::Follower if row.at() > end => return (row, None),
                Kind::Follower => {}
                Kind::Step | Kind::Leader => {
                    // Nodes notice the death of their leader only after a timeout, but start at once if it steps down.
                    causes.retain(|cause| cause + max_wait >= row.at());
                    let old = causes
                        .iter()
                        .rfind(|cause| **cause + timeout / 2 <= row.at());
                    if row.at() > end || (has_leader && !causes.is_empty()) || old.is_some() {
                        let cause = old.or(causes.last());
                        election = Some(cause.copied().unwrap_or(row.at()));
                        causes.clear();
                        has_leader = false;
                    }
                    has_leader |= row.line.kind == Kind::Leader;
                    end = row.at() + max_wait;
                }
            }
            let since = election.map(|start| row.at().saturating_sub(start));
            let since = since.filter(|since| (1..MAX_ELECTION).contains(since));
            (row, since)
        });
        let mut rows: Vec<_> = rows.collect();
        rows.split_off(rows.len().saturating_sub(count))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::base::event::Event;
    use crate::base::types::NodeId;
    use crate::model::wire::control::EventRecord;

    fn line(at: u64, node: usize, event: Event, text: &str) -> Line {
        let time = UNIX_EPOCH + Duration::from_millis(at);
        let record = EventRecord {
            seq: 1,
            time: humantime::format_rfc3339_millis(time).to_string(),
            node: Some(NodeId::nth(node)),
            event,
        };
        Line::of_event(&record, text)
    }

    fn traffic(at: u64, count: u64) -> Line {
        let mut line = line(at, 2, Event::Stopping, "");
        line.kind = Kind::Writes;
        line.new_writes = count;
        line
    }

    fn shown(lines: impl IntoIterator<Item = Line>) -> Vec<String> {
        let mut log = Log::default();
        lines.into_iter().for_each(|line| log.add(line));

        let rows = log.latest(10, 300).into_iter().map(|(row, since)| {
            let since = since.map_or(String::new(), |since| format!("+{since} "));
            format!("{since}{} {}", row.subject(), row.line.text)
        });
        rows.collect()
    }

    #[test]
    fn steps_of_an_election_show_the_time_since_its_cause() {
        let election = || Event::ElectionStarted { term: 1 };
        let following = || Event::Following {
            leader: NodeId::nth(2),
            term: 2,
        };
        let lines = [
            line(1000, 1, Event::Killed, "killed"),
            line(1200, 5, Event::Killed, "killed"),
            line(1309, 2, election(), "election"),
            line(1310, 2, election(), "election"),
            line(1310, 2, Event::Leader { term: 2 }, "👑 leads"),
            line(1311, 3, following(), "follows\u{1b}"),
            line(9000, 1, following(), "follows"),
        ];

        let expected = [
            "node-1 killed",
            "node-5 killed",
            "+309 node-2 ×2 election",
            "+310 node-2 ♛ leads",
            "+311 node-3 follows\\u{1b}",
            "node-1 follows",
        ];
        assert_eq!(shown(lines), expected);
    }

    #[test]
    fn two_leaders_of_one_term_both_have_their_names() {
        let leads = |node| line(1000, node, Event::Leader { term: 7 }, "leads");
        assert_eq!(
            shown([leads(2), leads(3)]),
            ["node-2 leads", "node-3 leads"]
        );
    }

    #[test]
    fn second_kill_after_a_revival_has_a_line_of_its_own() {
        let kill = |at| line(at, 1, Event::Killed, "killed");
        let lines = [
            kill(1000),
            line(2000, 1, Event::Revived, "revived"),
            kill(3000),
        ];
        assert_eq!(
            shown(lines),
            ["node-1 killed", "node-1 revived", "node-1 killed"]
        );
    }

    #[test]
    fn traffic_shares_a_row_but_not_across_a_kill() {
        let kill = line(2500, 3, Event::Killed, "killed");
        let lines = [traffic(1000, 10), traffic(2000, 15), kill, traffic(3000, 5)];
        assert_eq!(
            shown(lines),
            [
                "node-2 took 25 writes",
                "node-3 killed",
                "node-2 took 5 writes"
            ]
        );
    }
}
