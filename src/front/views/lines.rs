//! Formats events as lines for terminals.

use std::collections::BTreeMap;

use anstyle::{AnsiColor, Style};

use crate::base::event::Event;
use crate::base::event::event_text::{Lang, say, with_sign};
use crate::base::text::clean;
use crate::base::types::NodeId;
use crate::model::wire::control::EventRecord;
use crate::model::wire::store::OutputLine;

/// Returns a line for an event, without its node and time. A sign marks good news, bad news and faults.
pub(crate) fn event_line(lang: Lang, event: &Event) -> String {
    let line = with_sign(event, &lang.sentence(event));

    match event {
        Event::Leader { .. } => format!("👑 {line}"),
        _ => line,
    }
}

/// Formats events in the words of this program, or in those of the chapter's programs.
#[derive(Debug, Clone, Default)]
pub struct EventFormatter {
    pub lang: Lang,
    /// Whether lines equal those of the chapter's programs, if they have one for the event.
    pub is_chapter: bool,
    /// The leader that each node waits for. The chapter's programs print this once.
    awaited_leaders: BTreeMap<NodeId, NodeId>,
}

impl EventFormatter {
    pub fn new(lang: Lang, is_chapter: bool) -> EventFormatter {
        EventFormatter {
            lang,
            is_chapter,
            awaited_leaders: BTreeMap::new(),
        }
    }

    /// Returns the line for an event, with ANSI colours. Returns `None` for a repeated wait, which the chapter's
    /// programs do not print. Their lines have no time.
    pub fn format(&mut self, record: &EventRecord) -> Option<String> {
        if self.is_chapter {
            let text = self.chapter(record)?;
            return Some(labelled(record, text));
        }
        let text = labelled(record, event_line(self.lang, &record.event));
        Some(match time_of_day(&record.time) {
            Some(time) => format!("{time} {text}"),
            None => text,
        })
    }

    fn chapter(&mut self, record: &EventRecord) -> Option<String> {
        let lang = self.lang;

        let line = match &record.event {
            // The chapter's programs print the same line for both: they have no word for following a leader.
            Event::WaitingForLeader { leader } | Event::Following { leader, .. } => {
                let node = record.node.clone()?;
                let previous = self.awaited_leaders.insert(node, leader.clone());
                if previous.as_ref() == Some(leader) {
                    return None;
                }
                say!(
                    lang,
                    "Waiting for {leader} to become leader",
                    "En attente de {leader} pour devenir leader"
                )
            }
            Event::Listening { url } => {
                let port = clean(url.rsplit(':').next().unwrap_or_default());
                say!(
                    lang,
                    "Store Node listening on port {port}",
                    "Store Node écoutant sur le port {port}"
                )
            }
            Event::ElectionStarted { .. } => {
                self.forget_awaited_leader(record);
                say!(
                    lang,
                    "Election timeout! Starting election...",
                    "Election timeout ! Démarrage de l'élection..."
                )
            }
            Event::Leader { term } => {
                self.forget_awaited_leader(record);
                say!(
                    lang,
                    "👑 Became LEADER for term {term}",
                    "👑 Devenu LEADER pour le terme {term}"
                )
            }
            Event::SteppedDown { term, .. } => say!(
                lang,
                "Stepping down to follower, term {term}",
                "Rétrogradation en suiveur, terme {term}"
            ),
            Event::Replicated { entries: n, .. }
            | Event::Snapshot { keys: n, .. }
            | Event::Merged { keys: n, .. } => say!(
                lang,
                "Replicated {n} keys from leader",
                "{n} clés répliquées depuis le leader"
            ),
            Event::Killed | Event::Crashed { .. } | Event::NoQuorum { .. } => {
                self.forget_awaited_leader(record);
                event_line(lang, &record.event)
            }
            other => event_line(lang, other),
        };
        Some(line)
    }

    fn forget_awaited_leader(&mut self, record: &EventRecord) {
        if let Some(node) = &record.node {
            self.awaited_leaders.remove(node);
        }
    }
}

/// Returns `11:24:06.123Z` from an RFC 3339 time in UTC.
pub(super) fn time_of_day(timestamp: &str) -> Option<&str> {
    humantime::parse_rfc3339(timestamp).ok()?;
    timestamp.split_once('T').map(|(_, time)| time)
}

/// Formats a line that a process printed, or one without a process. Its colours are escaped like all other control characters.
pub(crate) fn output_line(line: &OutputLine) -> String {
    let time = time_of_day(&line.time).unwrap_or_default();
    let text = match line.process.as_str() {
        "" => clean(&line.text),
        process => clean(&format!("{process} | {}", line.text)),
    };
    format!("{time} {} {text}", label(&line.node))
}

fn labelled(record: &EventRecord, text: String) -> String {
    match &record.node {
        Some(node) => format!("{} {text}", label(node)),
        None => text,
    }
}

/// Returns `[node-1]` in a colour that depends on the node's number.
pub(super) fn label(node: &NodeId) -> String {
    const COLOURS: [AnsiColor; 6] = [
        AnsiColor::Cyan,
        AnsiColor::Yellow,
        AnsiColor::Green,
        AnsiColor::Magenta,
        AnsiColor::Blue,
        AnsiColor::Red,
    ];
    let digits: String = node.as_str().chars().filter(char::is_ascii_digit).collect();
    let number = digits.parse::<usize>().unwrap_or(node.as_str().len());
    let colour = COLOURS[number.wrapping_sub(1) % COLOURS.len()];
    let style = Style::new().fg_color(Some(colour.into()));
    format!("{style}[{}]{style:#}", clean(node.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::value::Key;

    fn record(event: Event) -> EventRecord {
        EventRecord {
            seq: 1,
            time: String::new(),
            node: Some(NodeId::nth(2)),
            event,
        }
    }

    fn line(formatter: &mut EventFormatter, event: Event) -> Option<String> {
        formatter
            .format(&record(event))
            .map(|line| anstream::adapter::strip_str(&line).to_string())
    }

    #[test]
    fn chapter_lines_equal_those_of_the_chapters_programs() {
        let mut formatter = EventFormatter::new(Lang::Fr, true);
        let leader = NodeId::nth(1);
        for (event, expected) in [
            (
                Event::Listening {
                    url: "http://127.0.0.1:4002".into(),
                },
                "Store Node écoutant sur le port 4002",
            ),
            (
                Event::Leader { term: 1 },
                "👑 Devenu LEADER pour le terme 1",
            ),
            (
                Event::Following { leader, term: 1 },
                "En attente de node-1 pour devenir leader",
            ),
            (
                Event::ElectionStarted { term: 1 },
                "Election timeout ! Démarrage de l'élection...",
            ),
            (
                Event::Get {
                    key: Key::new("k"),
                    value: None,
                },
                "GET k => null",
            ),
        ] {
            assert_eq!(
                line(&mut formatter, event),
                Some(format!("[node-2] {expected}"))
            );
        }
    }

    #[test]
    fn lines_begin_with_their_time_except_chapter_lines() {
        let timed = EventRecord {
            time: "2026-12-17T11:24:06.123Z".to_owned(),
            node: None,
            ..record(Event::Stopping)
        };
        let line = |is_chapter| EventFormatter::new(Lang::En, is_chapter).format(&timed);
        assert_eq!(
            line(false).as_deref(),
            Some("11:24:06.123Z the cluster stops")
        );
        assert_eq!(line(true).as_deref(), Some("the cluster stops"));
    }

    #[test]
    fn chapter_line_for_waiting_is_not_repeated_when_the_node_follows() {
        let mut formatter = EventFormatter::new(Lang::En, true);
        let leader = NodeId::nth(1);
        let waiting = Event::WaitingForLeader {
            leader: leader.clone(),
        };
        assert!(line(&mut formatter, waiting).is_some());
        assert_eq!(
            line(&mut formatter, Event::Following { leader, term: 1 }),
            None
        );
    }

    #[test]
    fn control_characters_in_values_of_clients_are_escaped() {
        let event = Event::Set {
            key: Key::new("a\x1b[2J\n"),
            value: "1".into(),
        };
        let line = line(&mut EventFormatter::new(Lang::En, true), event);
        assert_eq!(line.as_deref(), Some("[node-2] SET a\\u{1b}[2J\\n = 1"));
    }
}
