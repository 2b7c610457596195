//! The text of `cluster time`: what is on its way, and what a step has changed.

use crate::base::event::Event;
use crate::base::event::event_text::{Lang, say};
use crate::base::types::NodeId;
use crate::front::views::log_lines::LogStyle;
use crate::model::wire::log::LogItem;
use crate::model::wire::time::{
    NodeTimer, TimePace, TimeReport, TimeState, TimedChange, TravellingMessage,
};

pub(crate) fn pace_text(pace: TimePace) -> &'static str {
    match pace {
        TimePace::Running => "the time runs",
        TimePace::Slow => "the time is slow",
        TimePace::Stopped => "the time is stopped",
    }
}

/// Returns a span as in `100 ms`. A short one keeps its tenths, so that it does not look like none.
fn span_text(micros: u64) -> String {
    let millis = micros as f64 / 1000.0;
    let decimals = usize::from(millis < 10.0 && !micros.is_multiple_of(1000));

    format!("{millis:.decimals$} ms")
}

pub(crate) fn state_text(state: &TimeState) -> String {
    let mut lines = vec![pace_text(state.pace).to_owned(), String::new()];

    if !state.messages.is_empty() {
        lines.push("MESSAGE  ARRIVES IN".to_owned());
    } else if state.pace == TimePace::Running {
        lines.push("no message is delayed".to_owned());
    } else {
        lines.push("no message is on its way".to_owned());
    }
    for message in &state.messages {
        let left = span_text(message.left_us);
        lines.push(format!(
            "{:<7}  {left:>10}  {}",
            message.number,
            message_text(message)
        ));
    }
    if state.omitted > 0 {
        lines.push(format!("and {} more", state.omitted));
    }

    lines.push(String::new());
    lines.extend(state.timers.iter().map(timer_text));
    lines.join("\n")
}

pub(crate) fn message_text(message: &TravellingMessage) -> String {
    format!("{} → {}: {}", message.from, message.to, message.text)
}

fn timer_text(timer: &NodeTimer) -> String {
    let node = &timer.node;

    match timer.left_us {
        _ if timer.is_paused => format!("{node}  is paused"),
        Some(left) => format!("{node}  times out in {}", span_text(left)),
        None => format!("{node}  leads, and has no timeout"),
    }
}

pub(crate) fn step_lines(report: &TimeReport, style: LogStyle) -> Vec<String> {
    let mut lines = Vec::new();
    for change in &report.changes {
        let sentences = sentences(change, style).into_iter();
        lines.extend(sentences.map(|sentence| (change.after_us, sentence)));
    }
    lines.extend(last_words(report, style.lang()).map(|sentence| (report.passed_us, sentence)));

    let time_text = |micros| format!("+{}", span_text(micros));
    let widths = lines.iter().map(|(micros, _)| time_text(*micros).len());
    let width = widths.max().unwrap_or(0);

    let lines = lines
        .iter()
        .map(|(micros, sentence)| format!("{:>width$}  {sentence}", time_text(*micros)));
    lines.collect()
}

/// Says what the changes alone do not show.
fn last_words(report: &TimeReport, lang: Lang) -> Option<String> {
    let omitted = report.omitted;

    let words = match report.changes.last() {
        _ if report.is_unfinished => say!(
            lang,
            "the step ends here, because a node is still busy; is its disk slow?",
            "le pas s'arrête ici, car un nœud est encore occupé ; son disque est-il lent ?"
        ),
        _ if report.is_interrupted => say!(
            lang,
            "another command has ended the step",
            "une autre commande a arrêté le pas"
        ),
        _ if omitted > 0 => say!(
            lang,
            "the log has the other changes ({omitted})",
            "le journal a les autres changements ({omitted})"
        ),
        None => say!(lang, "no node has changed", "aucun nœud n'a changé"),
        Some(last) if last.after_us < report.passed_us => {
            say!(
                lang,
                "no node has changed since",
                "aucun nœud n'a changé depuis"
            )
        }
        Some(_) => return None,
    };
    Some(words)
}

/// The log tells most changes. For a node of which it says nothing, the cause stands in its place.
fn sentences(change: &TimedChange, style: LogStyle) -> Vec<String> {
    let lang = style.lang();
    let lines = style.lines(&change.items);
    let is_untold = |node: &NodeId| lines.iter().all(|line| !line.nodes.contains(node));

    let mut sentences = Vec::new();
    for TravellingMessage { from, to, text, .. } in &change.arrived {
        if is_untold(to) || steps_down(change, to) {
            sentences.push(say!(
                lang,
                "{to} gets {text} from {from}",
                "{to} reçoit de {from} {text}"
            ));
        }
    }
    for node in change.timed_out.iter().filter(|node| is_untold(node)) {
        sentences.push(say!(
            lang,
            "a timer of {node} ends",
            "un délai de {node} expire"
        ));
    }

    sentences.extend(lines.iter().map(|line| style.sentence(line)));
    sentences
}

/// The log does not say who has told a leader of a higher term.
fn steps_down(change: &TimedChange, node: &NodeId) -> bool {
    let mut own = change.items.iter().filter(|item| item.node() == Some(node));

    own.any(|item| matches!(item, LogItem::Event(record) if matches!(record.event, Event::SteppedDown { .. })))
}
