//! The text of `time history` and of `time forward`.

use crate::model::wire::replay::{ActionHistory, WentForward};

/// Lists the actions, with an arrow at the last one that is done.
pub(crate) fn history_lines(history: &ActionHistory) -> Vec<String> {
    let width = history.actions.len().to_string().len();
    let label = |number: usize| {
        let arrow = if number == history.present {
            '→'
        } else {
            ' '
        };
        format!("{arrow} {number:>width$}")
    };
    let mut lines = vec![format!("{}  the start", label(0))];

    for action in &history.actions {
        let is_undone = action.number > history.present;
        let mark = if is_undone { "  (undone)" } else { "" };

        // Only the first command of an action has its number.
        let mut label = label(action.number);
        for command in &action.commands {
            lines.push(format!("{label}  {command}{mark}"));
            label = " ".repeat(width + 2);
        }
    }
    lines
}

/// Returns each command, followed by what it has done.
pub(crate) fn forward_lines(went_forward: &WentForward) -> Vec<String> {
    let mut lines = Vec::new();

    for result in &went_forward.results {
        let verb = if result.is_action {
            "redone"
        } else {
            "repeated"
        };
        lines.push(format!("{verb}: {}", result.command));
        lines.extend(result.lines.iter().cloned());
    }
    lines
}
