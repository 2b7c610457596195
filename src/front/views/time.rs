//! The text of `cluster time`: the messages in flight, the held ones, the waiting requests, and the timers.

use crate::base::event::event_text::Lang;
use crate::model::recording::outcome_text::request_text;
use crate::model::wire::time::{NodeTimer, TimePace, TimeReport, TimeState, TravellingMessage};
use crate::model::wire::waiting::RequestSummary;

pub(crate) fn pace_text(pace: TimePace) -> &'static str {
    match pace {
        TimePace::Running => "the time runs",
        TimePace::Slow => "the time is slow",
        TimePace::Stopped => "the time is stopped",
    }
}

/// Returns a span as in `100 ms`. A short one keeps its tenths, so that it does not look like none.
pub(super) fn span_text(micros: u64) -> String {
    let millis = micros as f64 / 1000.0;
    let decimals = usize::from(millis < 10.0 && !micros.is_multiple_of(1000));

    format!("{millis:.decimals$} ms")
}

pub(crate) fn state_text(state: &TimeState, is_verbose: bool) -> String {
    let mut lines = vec![pace_text(state.pace).to_owned(), String::new()];

    if !state.messages.is_empty() || !state.held.is_empty() {
        lines.push("MESSAGE  ARRIVES IN".to_owned());
    } else if state.pace == TimePace::Running {
        lines.push("no message is delayed".to_owned());
    } else {
        lines.push("no message is in flight".to_owned());
    }
    let row = |message| message_row(message, is_verbose);
    lines.extend(state.messages.iter().map(row));
    if state.omitted > 0 {
        lines.push(format!("and {} more", state.omitted));
    }

    lines.extend(state.held.iter().map(row));
    if let omitted @ 1.. = state.omitted_held {
        lines.push(format!("and {omitted} more that are held"));
    }

    if !state.requests.is_empty() {
        lines.push(String::new());
    }
    lines.extend(
        state
            .requests
            .iter()
            .map(|request| format!("{} waits", client_text(request))),
    );
    if let omitted @ 1.. = state.omitted_requests {
        lines.push(format!("and {omitted} more requests"));
    }

    lines.push(String::new());
    lines.extend(state.timers.iter().map(timer_text));
    lines.join("\n")
}

/// Returns what a step, a delivery or a drop has done.
pub(crate) fn report_lines(report: &TimeReport, is_verbose: bool) -> Vec<String> {
    let mut lines = report.lines.clone();

    for message in report.dropped.iter().chain(&report.also_dropped) {
        lines.push(format!("dropped {}", message_text(message, is_verbose)));
    }
    if let Some(request) = &report.abandoned {
        lines.push(format!("abandoned {}", client_text(request)));
    }
    lines
}

fn message_row(message: &TravellingMessage, is_verbose: bool) -> String {
    let number = message.number;
    let text = message_text(message, is_verbose);

    match &message.hold {
        Some(hold) => format!("{number:<7}  {:>10}  {text} ({hold})", "held"),
        None => format!("{number:<7}  {:>10}  {text}", span_text(message.left_us)),
    }
}

fn message_text(message: &TravellingMessage, is_verbose: bool) -> String {
    let content = message.content(is_verbose);
    format!("{} → {}: {content}", message.from, message.to)
}

pub(crate) fn client_text(request: &RequestSummary) -> String {
    format!(
        "client → {}: {}",
        request.node,
        request_text(&request.call, Lang::En)
    )
}

fn timer_text(timer: &NodeTimer) -> String {
    let node = &timer.node;

    match timer.left_us {
        _ if timer.is_paused => format!("{node}  is paused"),
        Some(left) => format!("{node}  times out in {}", span_text(left)),
        None => format!("{node}  is the leader, and has no election timeout"),
    }
}
