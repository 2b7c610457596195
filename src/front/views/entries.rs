//! The logs side by side, for `status --entries`: a column for each node, and a row for each index. Nodes that do not fit
//! the terminal continue in another table.

use std::collections::BTreeSet;

use comfy_table::{Table, presets};

use crate::base::types::Index;
use crate::model::wire::entries::{FollowerIndexes, LogTail};

const LEGEND: &str =
    "t2: term 2; ✓: committed, as far as that node knows; ?: not known to the leader";

pub(crate) fn tables(logs: &[LogTail], width: Option<usize>) -> String {
    if logs.iter().all(|log| log.last_index == 0) {
        return "all logs are empty".to_owned();
    }

    let leaders = Vec::from_iter(logs.iter().filter(|log| !log.followers.is_empty()));
    let fits = |columns: &[LogTail], width: usize| {
        let text = table(columns, &leaders);
        text.lines().all(|line| line.chars().count() <= width)
    };

    let mut parts = Vec::new();
    let mut rest = logs;
    while !rest.is_empty() {
        let count = width.map_or(rest.len(), |width| {
            let fitting = (2..=rest.len()).take_while(|count| fits(&rest[..*count], width));
            fitting.last().unwrap_or(1)
        });

        parts.push(table(&rest[..count], &leaders));
        rest = &rest[count..];
    }
    format!("{}\n{LEGEND}", parts.join("\n\n"))
}

fn table(columns: &[LogTail], leaders: &[&LogTail]) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    let mut add_row = |label: String, cell: &dyn Fn(&LogTail) -> String| {
        table.add_row(std::iter::once(label).chain(columns.iter().map(cell)));
    };
    add_row("index".to_owned(), &heading);

    let entries = columns.iter().flat_map(|log| &log.entries);
    let mut indexes = BTreeSet::from_iter(entries.map(|entry| entry.index));
    indexes.extend(
        columns
            .iter()
            .map(|log| log.last_index)
            .filter(|last| *last > 0),
    );
    for index in indexes {
        add_row(index.to_string(), &|log| entry_cell(log, index));
    }

    for leader in leaders {
        let owner = if leaders.len() > 1 {
            format!(" at {}", leader.node)
        } else {
            String::new()
        };

        add_row(format!("nextIndex{owner}"), &|log| {
            index_cell(leader, log, |follower| follower.next_index)
        });
        add_row(format!("matchIndex{owner}"), &|log| {
            index_cell(leader, log, |follower| follower.match_index)
        });
    }

    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.trim_fmt()
}

fn heading(log: &LogTail) -> String {
    let node = &log.node;

    if log.is_down {
        format!("{node} (down)")
    } else if log.is_dead {
        format!("{node} (killed)")
    } else if log.followers.is_empty() {
        node.to_string()
    } else {
        format!("{node} (leader)")
    }
}

fn entry_cell(log: &LogTail, index: Index) -> String {
    match log.entries.iter().find(|entry| entry.index == index) {
        Some(entry) if entry.is_committed => format!("t{} {} ✓", entry.term, entry.command),
        Some(entry) => format!("t{} {}", entry.term, entry.command),
        None if index <= log.last_index => "(older)".to_owned(),
        None => "-".to_owned(),
    }
}

fn index_cell(
    leader: &LogTail,
    log: &LogTail,
    index_of: fn(&FollowerIndexes) -> Option<Index>,
) -> String {
    let Some(follower) = leader
        .followers
        .iter()
        .find(|follower| follower.node == log.node)
    else {
        return "-".to_owned();
    };

    index_of(follower).map_or("?".to_owned(), |index| index.to_string())
}
