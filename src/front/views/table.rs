//! Shows the state of a cluster as a table that is readable without colours.

use std::time::{Duration, SystemTime};

use comfy_table::{CellAlignment, ColumnConstraint, ContentArrangement, Row, Table};

use crate::base::event::event_text::Lang;
use crate::base::event::event_text::lost_keys;
use crate::base::shell::CommandLine;
use crate::base::text::{clean, join, join_names};
use crate::base::types::NodeId;
use crate::base::wrap::wrap;
use crate::client::cluster_status::{has_enough_voters, leader_row, may_be_new, unlisted_leader};
use crate::front::views::faults;
use crate::front::views::time::span_text;
use crate::model::wire::control::{ClusterStatus, GoneEntries, NodeRow, NodeState, RecordingReach};
use crate::model::wire::data::MemberState;
use crate::model::wire::store::StoreInfo;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::time::TimeState;
use crate::model::wire::violation::SafetyViolation;
use crate::model::wire::visible::Visible;

/// A narrow terminal loses the columns of `status` in this order. The name, the state and the role always stay.
const DISPENSABLE: [&str; 10] = [
    "since", "vote", "snapshot", "address", "keys", "leader", "commit", "log", "lag", "term",
];

/// A table may break a longer word, such as a list of nodes.
const LONGEST_WHOLE_WORD: usize = 24;

/// The spaces around a cell.
const PADDING: usize = 2;

/// Formats a command for the cluster that the user selected.
type FormatCommand<'a> = &'a dyn Fn(CommandLine) -> String;

/// Returns the output of `cluster status`: a headline, the table, active faults, warnings and lost writes. Only the
/// table fits into `width` columns of a terminal. `name_cluster` adds the name of the cluster to a command, if the user
/// needs it there.
pub fn status(
    status: &ClusterStatus,
    store: &StoreUnderTest,
    time: &TimeState,
    width: Option<usize>,
    name_cluster: FormatCommand,
) -> String {
    let mut text = headline(status, store) + "\n\n";
    let columns = columns(status, store);
    let headers: Vec<&str> = columns.iter().map(|column| column.header).collect();
    let mut table = plain_table(&headers);
    for row in &status.nodes {
        let cell = |column: &Column| match &row.since {
            Some(since) if column.header == "since" => age(row.id.as_str(), since, time),
            _ => (column.cell)(status, row),
        };
        table.add_row(columns.iter().map(cell));
    }
    for (at, column) in columns.iter().enumerate() {
        if let Some(cells) = table.column_mut(at).filter(|_| column.is_number) {
            cells.set_cell_alignment(CellAlignment::Right);
        }
    }
    let position = |header| columns.iter().position(|column| column.header == header);
    let dispensable = DISPENSABLE.into_iter().filter_map(position);
    text.push_str(&fitted(table, width, dispensable));
    for fault in &status.faults {
        text.push_str(&format!("\n{}", faults::line(fault, time)));
    }
    for warning in &status.warnings {
        // Only indented lines stay lines, so that the output of a process cannot pass for ours.
        let lines: Vec<String> = warning.split("\n    ").map(clean).collect();
        text.push_str(&format!("\n! {}", lines.join("\n    ")));
    }
    for line in violation_lines(&time.violations, name_cluster) {
        text.push_str(&format!("\n{line}"));
    }
    for line in lost_writes(status, name_cluster) {
        text.push_str(&format!("\n{line}"));
    }
    text
}

/// Lists the first violations of safety properties, and counts the others.
fn violation_lines(violations: &[SafetyViolation], name_cluster: FormatCommand) -> Vec<String> {
    const MAX_LISTED: usize = 10;

    let listed = violations.iter().take(MAX_LISTED);
    let mut lines = Vec::from_iter(listed.map(|violation| format!("✗ {}", clean(&violation.text))));

    let further = violations.len() - lines.len();
    if further > 0 {
        let logs = name_cluster(CommandLine::new("logs"));
        lines.push(format!(
            "✗ further violations: {further}  (all of them: {logs})"
        ));
    }
    lines
}

/// Creates an empty table without borders.
pub(crate) fn plain_table(header: &[&str]) -> Table {
    let mut table = Table::new();
    table.load_style(comfy_table::presets::NOTHING);
    table
        .set_content_arrangement(ContentArrangement::Disabled)
        .set_header(header);
    table
}

/// Formats a table for a terminal with `width` columns, or for a file if there is no width. Hides the `dispensable`
/// columns of a wider table, one after the other, until it fits; then breaks the lines of its widest column. If
/// that would break words, it gives up the alignment.
pub(crate) fn fitted(
    mut table: Table,
    width: Option<usize>,
    dispensable: impl IntoIterator<Item = usize>,
) -> String {
    let Some(width) = width else {
        return table.to_string();
    };
    let is_too_wide = |table: &Table| {
        let lines = table.trim_fmt();
        lines.lines().any(|line| line.chars().count() > width)
    };
    let mut dispensable = dispensable.into_iter();
    while is_too_wide(&table)
        && let Some(column) = dispensable.next()
    {
        if let Some(column) = table.column_mut(column) {
            column.set_constraint(ColumnConstraint::Hidden);
        }
    }
    if !is_too_wide(&table) {
        return table.trim_fmt();
    }

    let widths = table.column_max_content_widths();
    let visible = table.column_iter().filter(|column| !column.is_hidden());
    let visible = Vec::from_iter(visible.map(|column| column.index));
    let Some(&widest) = visible.iter().max_by_key(|index| widths[**index]) else {
        return table.trim_fmt();
    };

    let others = visible.iter().filter(|index| **index != widest);
    let taken: usize = others
        .map(|index| usize::from(widths[*index]) + PADDING)
        .sum();
    let needed = longest_word(&table, widest).min(LONGEST_WHOLE_WORD) + PADDING;
    if taken + needed > width {
        return unaligned(&table, &visible, width);
    }

    for column in table.column_iter_mut() {
        if !column.is_hidden() && column.index != widest {
            column.set_constraint(ColumnConstraint::ContentWidth);
        }
    }
    table
        .set_content_arrangement(ContentArrangement::Dynamic)
        .set_width(width.min(u16::MAX.into()) as u16);
    table.trim_fmt()
}

fn rows_with_header(table: &Table) -> impl Iterator<Item = &Row> {
    table.header().into_iter().chain(table.row_iter())
}

fn cell_text(row: &Row, column: usize) -> String {
    let cell = row.cell_iter().nth(column);
    cell.map(|cell| cell.content()).unwrap_or_default()
}

fn longest_word(table: &Table, column: usize) -> usize {
    let cells = rows_with_header(table).map(|row| cell_text(row, column));
    let text = join(cells, " ");
    let lengths = text.split_whitespace().map(|word| word.chars().count());
    lengths.max().unwrap_or_default()
}

/// Writes the `columns` of each row one after the other. A cell that does not fit begins an indented line.
fn unaligned(table: &Table, columns: &[usize], width: usize) -> String {
    let mut lines = Vec::new();

    for row in rows_with_header(table) {
        let cells = columns.iter().map(|column| cell_text(row, *column));
        let mut cells = cells.filter(|cell| !cell.is_empty());
        let mut line = cells.next().unwrap_or_default();

        for cell in cells {
            if line.chars().count() + PADDING + cell.chars().count() > width {
                lines.push(std::mem::take(&mut line));
            }
            line = format!("{line}  {cell}");
        }
        lines.push(line);
    }

    join(lines.iter().map(|line| wrap(line, width)), "\n")
}

fn headline(status: &ClusterStatus, store: &StoreUnderTest) -> String {
    let visible = Visible::of(store);
    let name = clean(&status.info.name);
    let leader = match (&status.leader, status.term) {
        _ if !visible.roles => String::new(),
        (Some(_), _) if visible.sites => site_leaders(status) + ", ",
        (Some(leader), Some(term)) => visible.leads(leader, term) + ", ",
        _ => match unlisted_leader(status) {
            Some(leader) => format!("the leader {} is not in --peers, ", clean(leader.as_str())),
            None => "no node leads, ".to_owned(),
        },
    };
    let (up, total) = (status.up, status.total);
    let head = format!("{name}: {leader}{up} of {total} up");
    if let StoreUnderTest::Other(info) = store {
        return format!(
            "{head}, {}",
            describe_engine(store, info, status.recording.as_ref())
        );
    }
    let Some(mode) = &status.info.mode else {
        return head;
    };
    let mode_name = mode.mode();
    let storage = status.info.storage.as_deref().unwrap_or("memory");
    let (storage, promise) = (clean(storage), clean(&mode.promise));
    let recorded = status.recording.as_ref().map(recorded);
    let recorded = recorded.unwrap_or_default();

    if promise.is_empty() {
        return format!("{head}, {mode_name}, in {storage}{recorded}");
    }
    format!("{head}, {mode_name}, in {storage}\nwhat to expect: {promise}{recorded}")
}

pub(crate) fn claims_to_lead(row: &NodeRow) -> bool {
    row.answer
        .as_ref()
        .is_some_and(|answer| answer.leader_term().is_some())
}

/// Returns a sentence such as `node-1 and node-3 lead`.
pub(crate) fn site_leaders(status: &ClusterStatus) -> String {
    let leaders = status.nodes.iter().filter(|row| claims_to_lead(row));
    let names: Vec<String> = leaders.map(|row| clean(row.id.as_str())).collect();
    let verb = if names.len() == 1 { "leads" } else { "lead" };
    format!("{} {verb}", join_names(&names))
}

fn describe_engine(
    store: &StoreUnderTest,
    info: &StoreInfo,
    reach: Option<&RecordingReach>,
) -> String {
    let subject = store.subject();
    let attached = if subject.has_operator() {
        ", attached"
    } else {
        ""
    };
    let mut lines = vec![clean(&info.engine) + attached];
    let promise = Some(&info.promise.text).filter(|it| !it.is_empty());
    lines.extend(promise.map(|it| format!("what to expect: {}", clean(it))));
    lines.extend(store.describe_network(Lang::En));
    if store.only_runs() && !store.beside().is_empty() {
        let names = clean(&join(store.beside(), ", "));
        lines.push(format!(
            "these services are not nodes: {names}; for their states: cluster compose ps -a"
        ));
    }
    lines.extend(store.explain_unknown_api().as_deref().map(clean));
    if subject.has_sites() {
        lines.push(describe_sites(info));
    }
    if subject.faults_only_connections() {
        lines.push("cluster does not probe your server, so it counts as up".to_owned());
    } else if subject.is_judged_by_command() {
        lines.push("no store client: a node counts as up while its processes run".to_owned());
    }
    let time = reach.map(|reach| roughly(Duration::from_millis(reach.views_ms)));
    lines.extend(time.map(|time| format!("recorded: the last {time}")));
    lines.retain(|line| !line.is_empty());
    lines.join("\n")
}

/// Lists the sites as `cluster partition` takes them.
pub(crate) fn describe_sites(store: &StoreInfo) -> String {
    let sites = store.sites.iter().map(|site| join(site, ","));
    clean(&format!("sites: {}", join(sites, " / ")))
}

fn recorded(reach: &RecordingReach) -> String {
    let time = |millis| roughly(Duration::from_millis(millis));
    let views = time(reach.views_ms);
    let operations = time(reach.operations_ms);
    let messages = time(reach.messages_ms);

    format!(
        "\nrecorded: the last {views}, with operations for {operations} and messages for {messages}"
    )
}

struct Column {
    header: &'static str,
    is_number: bool,
    cell: fn(&ClusterStatus, &NodeRow) -> String,
}

/// Returns the columns to show. The columns for votes and snapshots appear only if a node has any.
fn columns(status: &ClusterStatus, store: &StoreUnderTest) -> Vec<Column> {
    let column = |header, is_number, cell| Column {
        header,
        is_number,
        cell,
    };
    let details = || status.nodes.iter().filter_map(NodeRow::detail);
    let mut columns = vec![
        column("", false, |status, row| {
            let leads = status.leader.as_ref() == Some(&row.id) && row.answer.is_some();
            if leads { "*" } else { "" }.to_owned()
        }),
        column("node", false, |_, row| clean(row.id.as_str())),
        column("state", false, |_, row| state_name(row.state).to_owned()),
        column("role", false, role),
        column("term", true, |_, row| {
            format_number(row.answer.as_ref().map(|answer| answer.term))
        }),
        column("leader", false, |_, row| {
            format_id(row.answer.as_ref().and_then(|a| a.leader_id.as_ref()))
        }),
        column("vote", false, |_, row| {
            format_id(row.detail().and_then(|detail| detail.voted_for.as_ref()))
        }),
        column("keys", true, |_, row| {
            format_number(row.answer.as_ref().map(|answer| answer.total_keys))
        }),
        column("log", true, |_, row| {
            format_number(row.detail().map(|detail| detail.last_index))
        }),
        column("commit", true, |_, row| {
            format_number(row.detail().map(|detail| detail.commit_index))
        }),
        column("snapshot", true, |_, row| {
            format_number(row.detail().map(|detail| detail.snapshot_index))
        }),
        column("lag", true, lag),
        column("address", false, |_, row| clean(&row.url)),
        column("since", false, |_, _| "-".to_owned()),
    ];
    if Visible::of(store).sites {
        columns[0].cell = |_, row| if claims_to_lead(row) { "*" } else { "" }.to_owned();
    }
    columns.retain(|column| match column.header {
        "vote" => details().any(|detail| detail.voted_for.is_some()),
        "snapshot" => details().any(|detail| detail.snapshot_index > 0),
        "since" => !store.subject().has_operator(),
        header => Visible::of(store).has_column(header),
    });
    columns
}

fn format_number(number: Option<impl ToString>) -> String {
    number.map_or_else(|| "-".to_owned(), |number| number.to_string())
}

fn format_id(id: Option<&NodeId>) -> String {
    id.map_or_else(|| "-".to_owned(), |id| clean(id.as_str()))
}

pub(crate) fn state_name(state: NodeState) -> &'static str {
    match state {
        NodeState::Up => "up",
        NodeState::Killed => "killed",
        NodeState::Down => "DOWN",
        NodeState::Silent => "SILENT",
        NodeState::Paused => "paused",
    }
}

/// Returns what the leader knows about the node of this row.
fn member<'a>(status: &'a ClusterStatus, row: &NodeRow) -> Option<&'a MemberState> {
    let mut members = leader_row(status)?.detail()?.members.iter();
    members.find(|member| member.id == row.id)
}

fn role(status: &ClusterStatus, row: &NodeRow) -> String {
    let Some(answer) = &row.answer else {
        return "-".to_owned();
    };
    match (row.detail(), member(status, row)) {
        (Some(detail), _) if detail.disk.is_some() => "no disk".to_owned(),
        (Some(detail), _) if detail.recovering && !may_be_new(status, row) => {
            "recovering".to_owned()
        }
        (_, Some(member)) if !member.voter => "learner".to_owned(),
        _ if status.is_non_member(row) => "not a member".to_owned(),
        _ => answer.role.to_string(),
    }
}

fn lag(status: &ClusterStatus, row: &NodeRow) -> String {
    let receives_snapshot = member(status, row).is_some_and(|member| member.snapshot);
    match row.lag {
        Some(lag) if receives_snapshot => format!("{lag}, receives a snapshot"),
        lag => format_number(lag),
    }
}

/// Reports entries that only lost disks held, and how to use a disk that the user kept.
pub(crate) fn gone_entries(gone: &GoneEntries, name_cluster: FormatCommand) -> String {
    let stop = name_cluster(CommandLine::new("stop"));
    let up = name_cluster(CommandLine::new("up").option("data-dir", "old"));
    let (first, nodes) = (gone.first, clean(&join(&gone.nodes, ", ")));
    match gone.last {
        Some(last) => format!(
            "✗ lost: log positions {first} to {last}, which may hold acknowledged writes: only the lost disks \
            of {nodes} had them; to restore a backup DIR of node NODE, and discard all later \
            writes: {stop}; mkdir old && mv DIR old/NODE && {up}"
        ),
        None => format!(
            "! perhaps lost: from log position {first} on, the lost disks of {nodes} may have held \
            acknowledged writes that no other node has"
        ),
    }
}

/// Reports the acknowledged writes that are lost, and those that exist only on dead nodes.
pub(crate) fn lost_writes(status: &ClusterStatus, name_cluster: FormatCommand) -> Vec<String> {
    let lost = &status.lost;
    const MAX_KEYS: usize = 8;
    let mut lines = Vec::new();
    if lost.count > 0 {
        let keys = clean(&lost_keys(lost.writes.iter().rev(), lost.count, MAX_KEYS));
        lines.push(format!(
            "✗ lost: {}: {keys}  (why: {})",
            acknowledged_writes(lost.count),
            name_cluster(CommandLine::new("lost"))
        ));
    }
    lines.extend(writes_on_absent_disks(status, name_cluster));
    lines
}

fn acknowledged_writes(count: u64) -> String {
    match count {
        1 => "1 acknowledged write".to_owned(),
        count => format!("{count} acknowledged writes"),
    }
}

/// Reports the writes that only lost disks held, and those that only dead nodes hold.
pub(crate) fn writes_on_absent_disks(
    status: &ClusterStatus,
    name_cluster: FormatCommand,
) -> Vec<String> {
    let lost = &status.lost;
    let mut lines = Vec::new();
    lines.extend(
        lost.gone
            .as_ref()
            .map(|gone| gone_entries(gone, name_cluster)),
    );
    if let Some(missing) = &lost.missing {
        let nodes: Vec<String> = missing.nodes.iter().map(|id| clean(id.as_str())).collect();
        let (is, they, them) = match missing.count {
            1 => ("is", "it", "it"),
            _ => ("are", "they", "them"),
        };
        let (down, returns) = match nodes.len() {
            1 => ("is", "returns"),
            _ => ("are", "return"),
        };
        let mode = status.info.mode.as_ref();
        let is_raft = mode.is_some_and(|mode| mode.mode().is_linearizable());

        // If a rule of Raft is missing, a majority may lack the writes, and elect a leader.
        let keeps = is_raft && !has_enough_voters(status);
        let are_all_dead = status
            .nodes
            .iter()
            .all(|row| row.state == NodeState::Killed);
        let revive = name_cluster(CommandLine::new("revive").operands(&missing.nodes));

        let consequence = if keeps || (are_all_dead && nodes.len() == 1) {
            format!("to get {them} back: {revive}")
        } else if are_all_dead {
            format!(
                "the next leader keeps only the writes that it has; to start these nodes: {revive}"
            )
        } else {
            format!(
                "{they} may be lost if another node leads when {} {returns}",
                nodes.join(", ")
            )
        };
        lines.push(format!(
            "! missing: {} {is} only on {}, which {down} down; {consequence}",
            acknowledged_writes(missing.count),
            nodes.join(", ")
        ));
    }
    lines
}

/// Returns how long ago an RFC 3339 time was, roughly: `12s ago`.
pub(crate) fn ago(timestamp: &str) -> String {
    let Ok(time) = humantime::parse_rfc3339(timestamp) else {
        return "-".to_owned();
    };
    let elapsed = SystemTime::now()
        .duration_since(time)
        .unwrap_or(Duration::ZERO);
    format!("{} ago", roughly(elapsed))
}

/// Like [`ago`] for the node or the fault `name`, in virtual time unless time runs.
pub(super) fn age(name: &str, timestamp: &str, time: &TimeState) -> String {
    match time.period_of(name) {
        Some(period) => format!("{} ago", virtual_span(period.age_us)),
        None => ago(timestamp),
    }
}

/// Steps take milliseconds, so a short span keeps them.
pub(super) fn virtual_span(micros: u64) -> String {
    let span = Duration::from_micros(micros);

    if span < Duration::from_secs(10) {
        span_text(micros)
    } else {
        roughly(span)
    }
}

/// Formats the two largest units of a duration: `3m 12s`.
fn roughly(time: Duration) -> String {
    let text = humantime::format_duration(Duration::from_secs(time.as_secs())).to_string();
    join(text.split(' ').take(2), " ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::{Election, Replication};
    use crate::model::wire::control::{ClusterInfoBrief, ModeInfo};

    #[test]
    fn control_characters_in_answers_of_a_server_are_escaped() {
        let escape_sequence = || "\u{1b}[2J".to_owned();
        let mode = ModeInfo {
            election: Election::Raft,
            replication: Replication::Quorum,
            promise: escape_sequence(),
        };
        let info = ClusterInfoBrief {
            program: escape_sequence(),
            name: escape_sequence(),
            pid: None,
            started_at: None,
            mode: Some(mode),
            storage: Some(escape_sequence()),
        };
        let row = NodeRow {
            id: NodeId::nth(1),
            url: escape_sequence(),
            state: NodeState::Down,
            since: Some(escape_sequence()),
            crash: Some(escape_sequence()),
            cannot_start: Some(escape_sequence()),
            lag: None,
            answer: None,
        };
        let answer = ClusterStatus {
            info,
            total: 1,
            nodes: vec![row],
            warnings: vec![escape_sequence()],
            ..ClusterStatus::default()
        };
        let shown = status(
            &answer,
            &StoreUnderTest::BuiltIn,
            &TimeState::default(),
            None,
            &|command| command.to_string(),
        );
        let moves = |c: char| c.is_control() && c != '\n';
        assert!(!shown.contains(moves), "{shown:?}");
        assert_eq!(shown.matches("\\u{1b}[2J").count(), 5, "{shown}");
    }
    #[test]
    fn table_loses_dispensable_columns_and_breaks_long_cells_until_it_fits() {
        let table = || {
            let mut table = plain_table(&["name", "what", "since"]);
            table.add_row(["cut-1", "no message passes between them", "12s ago"]);
            table
        };
        let whole = fitted(table(), Some(80), [2]);
        assert!(whole.contains("since"), "{whole}");
        let narrower = fitted(table(), Some(42), [2]);
        assert!(!narrower.contains("since"), "{narrower}");
        assert!(
            narrower.contains("no message passes between them"),
            "{narrower}"
        );
        let narrow = fitted(table(), Some(30), [2]);
        assert!(
            narrow.lines().all(|line| line.chars().count() <= 30),
            "{narrow}"
        );
        assert!(
            narrow.contains("cut-1") && narrow.contains("between"),
            "{narrow}"
        );
    }

    #[test]
    fn table_breaks_no_word_at_any_width() {
        let rows = [
            ["*", "inventory-replica-1", "up", "leader"],
            ["", "inventory-replica-2", "SILENT", "not a member"],
            ["", "node-10", "killed", "recovering"],
        ];

        for width in 24..60 {
            let mut table = plain_table(&["", "node", "state", "role"]);
            table.add_rows(rows);
            let shown = fitted(table, Some(width), []);

            assert!(
                shown.lines().all(|line| line.chars().count() <= width),
                "{shown}"
            );
            for word in rows.iter().flatten().flat_map(|cell| cell.split(' ')) {
                assert!(shown.contains(word), "{word} in {width} columns:\n{shown}");
            }
        }
    }
}
