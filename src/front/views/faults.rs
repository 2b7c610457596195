//! Shows the active faults as a table, as lines, and as a matrix of links.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use crate::base::text::{clean, join};
use crate::base::types::NodeId;
use crate::front::views::table::{age, fitted, plain_table, virtual_span};
use crate::model::faults::{Fault, Link, of_links, of_nodes};
use crate::model::wire::control::{ClusterStatus, NodeState};
use crate::model::wire::faults::ActiveFault;
use crate::model::wire::time::TimeState;

/// Lists the faults for a terminal with `width` columns, or for a file.
pub(crate) fn table(faults: &[ActiveFault], time: &TimeState, width: Option<usize>) -> String {
    let mut table = plain_table(&["name", "what", "since", "until", "by", "undo"]);
    for fault in faults {
        table.add_row([
            clean(&fault.name),
            clean(&fault.description),
            age(&fault.name, &fault.since, time),
            match fault.until {
                Some(_) => time_left(fault, time).unwrap_or_else(|| "overdue".to_owned()),
                None => "-".to_owned(),
            },
            match fault.by.as_str() {
                "" => "-".to_owned(),
                by => clean(by),
            },
            clean(&fault.undo),
        ]);
    }
    // Who injected the fault, and when, is less important than how to heal it.
    fitted(table, width, [4, 2, 3])
}

pub(super) fn line(fault: &ActiveFault, time: &TimeState) -> String {
    let until = fault.until.as_ref().map(|_| match time_left(fault, time) {
        Some(left) => format!(", {left} left"),
        None => ", overdue: it cannot be undone yet".to_owned(),
    });
    format!(
        "⚡ {}: {}  (began {}{}; {})",
        clean(&fault.name),
        clean(&fault.description),
        age(&fault.name, &fault.since, time),
        until.unwrap_or_default(),
        clean(&fault.undo)
    )
}

/// Returns the time until a fault heals by itself; `None` if that has passed. Real time is rounded up to seconds.
fn time_left(fault: &ActiveFault, time: &TimeState) -> Option<String> {
    if let Some(period) = time.period_of(&fault.name) {
        return period.left_us.map(virtual_span);
    }

    let end = humantime::parse_rfc3339(fault.until.as_deref()?).ok()?;
    let left = end.duration_since(SystemTime::now()).ok()?;
    Some(humantime::format_duration(Duration::from_secs(left.as_secs() + 1)).to_string())
}

/// What the active faults do to the messages on a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LinkState {
    Degraded,
    Cut,
}

/// Returns the links that faults affect. All others are healthy.
pub(crate) fn affected_links(faults: &[ActiveFault]) -> BTreeMap<Link, LinkState> {
    let mut links = BTreeMap::new();
    for fault in faults {
        let state = match &fault.fault {
            Fault::Links { fault, only, .. } if !fault.cut || !only.is_empty() => {
                LinkState::Degraded
            }
            of_links!() | of_nodes!() => LinkState::Cut,
        };
        for link in &fault.links {
            let known = links.entry(link.clone()).or_insert(state);
            *known = state.max(*known);
        }
    }
    links
}

/// Draws the links between nodes: a row for each sender, a column for each receiver.
pub(crate) fn link_matrix(status: &ClusterStatus) -> String {
    let ids: Vec<&NodeId> = status.nodes.iter().map(|row| &row.id).collect();
    let names: Vec<String> = ids.iter().map(|id| clean(id.as_str())).collect();
    let mut header = vec!["from \\ to"];
    header.extend(names.iter().map(String::as_str));
    let links = affected_links(&status.faults);
    let symbol = |from: &NodeId, to: &NodeId| {
        let (from, to) = (from.clone(), to.clone());
        match links.get(&Link { from, to }) {
            None => "·",
            Some(LinkState::Degraded) => "~",
            Some(LinkState::Cut) => "✗",
        }
    };
    let mut table = plain_table(&header);
    for (row, from) in status.nodes.iter().zip(&ids) {
        let name = match row.state {
            NodeState::Up => clean(from.as_str()),
            NodeState::Killed => format!("{} (killed)", clean(from.as_str())),
            NodeState::Down => format!("{} (down)", clean(from.as_str())),
            NodeState::Paused => format!("{} (paused)", clean(from.as_str())),
            NodeState::Silent => format!("{} (silent)", clean(from.as_str())),
        };
        let cells = ids.iter().map(|to| match from == to {
            true => String::new(),
            false => symbol(from, to).to_owned(),
        });
        table.add_row([name].into_iter().chain(cells));
    }
    format!("{table}\n· healthy   ~ slow, lossy or limited   ✗ cut")
}

/// Draws the [`link_matrix`]. If it is wider than the terminal, lists the affected links of each sender instead.
pub(crate) fn links(status: &ClusterStatus, width: Option<usize>) -> String {
    let matrix = link_matrix(status);
    let header = matrix.lines().next().unwrap_or_default();
    if width.is_none_or(|width| header.chars().count() <= width) {
        return matrix;
    }

    let mut receivers: BTreeMap<(NodeId, LinkState), Vec<NodeId>> = BTreeMap::new();
    for (link, state) in affected_links(&status.faults) {
        receivers
            .entry((link.from, state))
            .or_default()
            .push(link.to);
    }
    if receivers.is_empty() {
        return "all links are healthy".to_owned();
    }

    let lines = receivers.iter().map(|((sender, state), receivers)| {
        let state = match state {
            LinkState::Degraded => "slow, lossy or limited",
            LinkState::Cut => "cut",
        };
        clean(&format!("{sender} → {}: {state}", join(receivers, ", ")))
    });
    join(lines, "\n") + "\nno other link has a fault"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_in_faults_are_escaped() {
        let escape_sequence = || "\u{1b}[2J".to_owned();
        let fault = ActiveFault {
            name: escape_sequence(),
            description: escape_sequence(),
            expect: escape_sequence(),
            fault: Fault::Ring,
            affected_nodes: Vec::new(),
            links: Vec::new(),
            roles: Vec::new(),
            since: escape_sequence(),
            until: Some(escape_sequence()),
            by: escape_sequence(),
            undo: escape_sequence(),
            lasts: true,
        };
        let time = TimeState::default();
        let shown = table(std::slice::from_ref(&fault), &time, None) + &line(&fault, &time);
        assert!(!shown.contains('\u{1b}'), "{shown:?}");
    }
}
