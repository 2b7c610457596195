//! The text of `cluster time`: what is on its way, and what a step has changed.

use crate::base::text::{format_count, join};
use crate::base::types::NodeId;
use crate::front::views::log_lines::LogStyle;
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

pub(crate) fn step_text(report: &TimeReport, style: LogStyle) -> String {
    let mut lines = Vec::new();
    for change in &report.changes {
        let sentences = sentences(change, style).into_iter();
        lines.extend(sentences.map(|sentence| (change.after_us, sentence)));
    }
    lines.extend(last_words(report).map(|sentence| (report.passed_us, sentence)));

    let time_text = |micros| format!("+{}", span_text(micros));
    let widths = lines.iter().map(|(micros, _)| time_text(*micros).len());
    let width = widths.max().unwrap_or(0);

    let lines = lines
        .iter()
        .map(|(micros, sentence)| format!("{:>width$}  {sentence}", time_text(*micros)));
    join(lines, "\n")
}

/// Says what the changes alone do not show.
fn last_words(report: &TimeReport) -> Option<String> {
    if report.is_unfinished {
        return Some(
            "the step ends here, because a node is still busy; is its disk slow?".to_owned(),
        );
    }
    if report.omitted > 0 {
        let changes = format_count(report.omitted, "more change", "more changes");
        return Some(format!("{changes}, which the log has"));
    }

    match report.changes.last() {
        None => Some("nothing has changed".to_owned()),
        Some(last) if last.after_us < report.passed_us => {
            Some("nothing else has changed".to_owned())
        }
        Some(_) => None,
    }
}

/// The log tells most changes. For a node of which it says nothing, the cause stands in its place.
fn sentences(change: &TimedChange, style: LogStyle) -> Vec<String> {
    let lines = style.lines(&change.items);
    let is_untold = |node: &NodeId| lines.iter().all(|line| !line.nodes.contains(node));

    let mut sentences = Vec::new();
    for message in change
        .arrived
        .iter()
        .filter(|message| is_untold(&message.to))
    {
        sentences.push(format!(
            "{} gets {} from {}",
            message.to, message.text, message.from
        ));
    }
    for node in change.timed_out.iter().filter(|node| is_untold(node)) {
        sentences.push(format!("{node} reaches a timeout"));
    }

    sentences.extend(lines.iter().map(|line| style.sentence(line)));
    sentences
}
