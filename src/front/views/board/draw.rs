//! The layout of the board. Words and symbols say everything that colours say.

use ratatui_core::buffer::Buffer;
use ratatui_core::style::{Color, Modifier, Style};
use ratatui_core::text::Span;

use crate::base::event::event_text::split_crash;
use crate::base::text::{clean, format_count, format_number, join};
use crate::base::types::{NodeId, Role};
use crate::base::wrap::wrap;
use crate::front::views::board::Board;
use crate::front::views::board::canvas::Canvas;
use crate::front::views::board::log::Row;
use crate::front::views::board::writes::{Interval, latencies, steady_counts};
use crate::front::views::faults::LinkState;
use crate::front::views::log_lines::Kind;
use crate::model::faults::Link;
use crate::model::recording::NodeEntry;
use crate::model::wire::control::NodeState;
use crate::model::wire::subject::StoreUnderTest;

const PLAIN: Style = Style::new();
const BOLD: Style = PLAIN.add_modifier(Modifier::BOLD);
const SOFT: Style = PLAIN.add_modifier(Modifier::DIM);
const LEADER: Style = BOLD.fg(Color::Black).bg(Color::Yellow);
const CANDIDATE: Style = BOLD.fg(Color::Black).bg(Color::Cyan);
const DEAD: Style = BOLD.fg(Color::White).bg(Color::Red);
const PAUSED: Style = BOLD.fg(Color::Black).bg(Color::Gray);
const BAD: Style = BOLD.fg(Color::Red);
const GOOD: Style = PLAIN.fg(Color::Green);
const FAULT: Style = BOLD.fg(Color::Magenta);

/// The fewest rows for events, below everything else.
const MIN_EVENTS: usize = 6;

const MAX_FAULTS: usize = 3;

const KEYS: &str =
    " ↑↓ choose  x kill  r revive  p pause  i isolate  h heal  l load  ? help  q quit";

const ATTACHED_KEYS: &str = " attached, so no faults  ↑↓ choose  l load  q quit";

const STEPPING_KEYS: &str =
    " s step  b back  f forward  c run  ↑↓  x kill  r revive  h heal  ? help  q quit";

const HELP: [&str; 20] = [
    "",
    "  ↑ ↓ j k   choose a node          PgUp PgDn Home End too",
    "  x         kill it                cluster kill NODE",
    "  r         revive it              cluster revive NODE",
    "  p         pause or resume it     cluster pause NODE",
    "  i         isolate it             cluster isolate NODE",
    "  h         heal all faults        cluster heal",
    "  l         start or stop a load   like cluster load",
    "  t s c     stop, step, run time   cluster time",
    "  b f       undo, redo an action   cluster time back, forward",
    "  q         quit",
    "",
    "  ♛ leader    ? candidate    ✗ killed or down    ‖ paused",
    "  ✗ node-2    no message passes between these nodes",
    "  ✗→ ✗←       messages pass in the other direction only",
    "  ~ node-2    slow or lossy link     ⚡ another fault",
    "",
    "  log: last entry   lag: leader's entries that it lacks",
    "  latency: slowest write of the last second",
    "",
];

pub(super) fn board(board: &Board, buffer: &mut Buffer) {
    let area = buffer.area;
    let mut canvas = Canvas { buffer, area };
    let is_tall = canvas.height() >= 36;
    if let Some(notice) = &board.pace_notice {
        let mut line = canvas.take_top(1);
        line.fill(PAUSED);
        line.write(0, vec![Span::styled(format!(" {notice}"), PAUSED)]);
    }
    headline(board, canvas.take_top(if is_tall { 3 } else { 1 }));
    if canvas.height() > 3 {
        footer(board, &mut canvas);
    }
    if canvas.height() > 5 {
        summary(board, canvas.take_top(1));
    }
    let body = canvas.area;
    let nodes = board.state.cluster.nodes.len();
    let is_wide = canvas.width() >= 140 && 2 * nodes > canvas.height();
    if is_wide {
        let half = canvas.width() / 2;
        let mut left = canvas.take_left(half);
        left.area.width -= 2;
        self::nodes(board, left, 1);
    }
    let faults = board.state.cluster.faults.len().min(MAX_FAULTS);
    let charts = match canvas.height() {
        _ if !board.visible().operations => 0,
        0..14 => 0,
        14..30 => 2,
        _ => 6,
    };
    if !is_wide {
        let others = faults + charts + MIN_EVENTS;
        let room = canvas
            .height()
            .saturating_sub(others)
            .max(canvas.height() / 2);
        let row = if 3 * nodes < room { 2 } else { 1 };
        self::nodes(board, canvas.take_top(room.min(1 + row * nodes)), row);
    }
    self::faults(board, canvas.take_top(faults));
    self::charts(board, canvas.take_top(charts));
    events(board, canvas);
    if board.disconnected.is_some() {
        buffer.set_style(body, SOFT);
    }
    if board.shows_help {
        help(buffer);
    }
}

fn headline(board: &Board, mut canvas: Canvas) {
    let (leaders, visible) = (board.state.leaders(), board.visible());
    let (text, style) = match (&board.disconnected, board.silence(), leaders.as_slice()) {
        (Some(why), _, _) => (format!("✗ {}", clean(why)), DEAD),
        _ if board.header.is_none() => ("connecting…".to_owned(), PAUSED),
        (_, Some(seconds), _) => (
            format!("✗ no update from the cluster for {seconds} s"),
            DEAD,
        ),
        _ if !visible.roles => ("the nodes report no roles".to_owned(), PAUSED),
        (_, _, [(leader, term)]) => (
            format!("♛ {}", clean(&visible.leads(leader, *term))),
            LEADER,
        ),
        (_, _, []) => match is_electing(board) {
            true => ("✗ no leader: an election is under way".to_owned(), DEAD),
            false => ("✗ no leader".to_owned(), DEAD),
        },
        (_, _, several) if has_one_leader_in_each_site(board) => {
            let leaders: Vec<String> = several.iter().map(|(id, _)| clean(id.as_str())).collect();
            (format!("♛ {} lead their sites", leaders.join(", ")), LEADER)
        }
        (_, _, several) => {
            let leaders = several.iter().map(|(id, term)| visible.leader(id, *term));
            let leaders = clean(&join(leaders, ", "));
            (format!("✗ {} leaders: {leaders}", several.len()), DEAD)
        }
    };
    canvas.fill(style);
    let row = canvas.height() / 2;
    let text = Span::styled(format!(" {text}"), style);
    let width = text.width();
    canvas.write(row, vec![text]);
    if let Some(header) = &board.header {
        let cluster = &header.cluster;
        let store = match &board.store {
            StoreUnderTest::Other(store) => clean(&store.engine),
            StoreUnderTest::BuiltIn => cluster.mode.mode().to_string(),
        };
        let name = format!("{}: {store} ", clean(&cluster.name));
        canvas.write_right(row, width, Span::styled(name, style));
    }
}

/// A site whose nodes are all dead has none.
fn has_one_leader_in_each_site(board: &Board) -> bool {
    let leaders = board.state.leaders();
    let mut sites = board.store.sites().iter();
    board.visible().sites
        && sites.all(|site| leaders.iter().filter(|(id, _)| site.contains(id)).count() <= 1)
}

fn is_electing(board: &Board) -> bool {
    let mut nodes = board.state.cluster.nodes.iter();
    nodes.any(|node| board.state.role(node) == Some(Role::Candidate))
}

/// Says how many nodes are up, which are not, what is lost, and whether the load runs.
fn summary(board: &Board, mut canvas: Canvas) {
    let cluster = &board.state.cluster;
    let nodes_in = |state| -> Vec<NodeId> {
        let nodes = cluster.nodes.iter();
        let nodes = nodes.filter(|node| board.node_state(node) == state);
        nodes.map(|node| node.id.clone()).collect()
    };
    let up = nodes_in(NodeState::Up).len();
    let when = if board.disconnected.is_some() {
        "last seen: "
    } else {
        ""
    };
    let count = format!(" {when}{up} of {} up", cluster.nodes.len());
    let mut spans = vec![Span::styled(count, BOLD)];
    let mut add = |text: String, style| {
        spans.extend([Span::raw("   "), Span::styled(text, style)]);
    };
    if cluster.lost > 0 {
        let writes = format_count(cluster.lost, "acknowledged write", "acknowledged writes");
        add(format!("✗ {writes} lost"), BAD);
    }
    for (state, symbol) in [
        (NodeState::Killed, "✗ killed"),
        (NodeState::Down, "✗ down"),
        (NodeState::Silent, "✗ silent"),
        (NodeState::Paused, "‖ paused"),
    ] {
        let nodes = nodes_in(state);
        if !nodes.is_empty() {
            add(format!("{symbol}: {}", names(&nodes, usize::MAX)), BAD);
        }
    }
    if cluster.missing > 0 {
        let writes = format_count(cluster.missing, "write", "writes");
        add(
            format!("! {writes} only on nodes that are not running"),
            BAD,
        );
    }
    if board.is_load_running {
        add("● load runs".to_owned(), GOOD);
    }
    canvas.write(0, spans);
}

/// Lists up to three nodes, and counts more. `others` is how many nodes there are besides the one whose row this is.
fn names(nodes: &[NodeId], others: usize) -> String {
    match nodes.len() {
        all if all == others && all > 1 => "all others".to_owned(),
        0..=3 => clean(&join(nodes, ", ")),
        many => format!("{many} nodes"),
    }
}

/// A column of numbers or words in the list of nodes.
struct Column {
    header: &'static str,
    is_number: bool,
    cells: Vec<String>,
}

impl Column {
    fn width(&self) -> usize {
        let cells = self.cells.iter().map(|cell| cell.chars().count());
        let least = if self.is_number { 5 } else { 6 };
        cells.max().unwrap_or(0).max(self.header.len()).max(least)
    }

    /// Aligns a text in this column, and adds the gap to the next one.
    fn pad(&self, text: &str) -> String {
        let width = self.width();
        match self.is_number {
            true => format!("{text:>width$}  "),
            false => format!("{text:width$}  "),
        }
    }
}

/// Draws the nodes in rows of `height` cells. Scrolls so that the selected node is visible.
fn nodes(board: &Board, mut canvas: Canvas, height: usize) {
    let all = &board.state.cluster.nodes;
    let visible = canvas.height().saturating_sub(1) / height;
    let first = board.selected_index().saturating_sub(visible / 2);
    let first = first.min(all.len().saturating_sub(visible));
    let shown = &all[first..all.len().min(first + visible)];
    let columns = columns(board, shown, canvas.width());
    let mut header = "   ".to_owned();
    for column in &columns {
        header += &column.pad(column.header);
    }
    let bar = header.chars().count();
    let mut top = canvas.take_top(1);
    if shown.len() < all.len() {
        let range = format!("{}–{} of {} ", first + 1, first + shown.len(), all.len());
        top.write_right(0, bar, Span::styled(range, BOLD));
    }
    top.write(0, vec![Span::styled(header + " links", SOFT)]);
    for (index, node) in shown.iter().enumerate() {
        let mut row = canvas.take_top(height);
        let is_selected = first + index == board.selected_index();
        let (symbol, style) = match (board.node_state(node), board.state.role(node)) {
            (_, Some(Role::Leader)) => ("♛", LEADER),
            (_, Some(Role::Candidate)) => ("?", CANDIDATE),
            (_, Some(Role::Follower)) => (" ", PLAIN),
            (NodeState::Paused, None) => ("‖", PAUSED),
            (NodeState::Up, None) if board.subject().is_behind_gateway() => (" ", PLAIN),
            (_, None) => ("✗", DEAD),
        };
        let mut text = format!("{}{symbol} ", if is_selected { "▶" } else { " " });
        for column in &columns {
            text += &column.pad(&column.cells[index]);
        }
        let mut cells = row.take_left(bar);
        cells.fill(style);
        let style = if is_selected {
            style.patch(BOLD)
        } else {
            style
        };
        cells.write(0, vec![Span::styled(text, style)]);
        row.write(0, remarks(board, node));
    }
}

/// Returns the columns that fit. The last ones are the least important.
fn columns(board: &Board, shown: &[NodeEntry], width: usize) -> Vec<Column> {
    let view = |node: &NodeEntry| board.state.views.get(&node.id);
    let progress = |node: &NodeEntry| board.progress.get(&node.id);
    let last_index = |node: &NodeEntry| match progress(node) {
        Some(progress) => Some(progress.last_index),
        None => Some(view(node)?.log.last_index()),
    };
    let column = |header, is_number, cell: &dyn Fn(&NodeEntry) -> Option<String>| Column {
        header,
        is_number,
        cells: shown
            .iter()
            .map(|node| cell(node).unwrap_or_else(|| "-".to_owned()))
            .collect(),
    };
    let visible = board.visible();
    let condition = if visible.roles { "role" } else { "state" };
    let mut columns = vec![
        column("node", false, &|node| Some(clean(node.id.as_str()))),
        column(condition, false, &|node| Some(role(board, node).to_owned())),
        column("term", true, &|node| Some(view(node)?.term.to_string())),
        column("log", true, &|node| last_index(node).map(format_number)),
        column("lag", true, &|node| progress(node)?.lag.map(format_number)),
        column("latency", true, &|node| {
            board.writes.latency(&node.id).map(format_latency)
        }),
    ];
    columns.retain(|column| visible.has_column(column.header));
    /// The space for links with faults.
    const REMARKS: usize = 18;
    let total = |columns: &[Column]| columns.iter().map(|one| one.width() + 2).sum::<usize>();
    while columns.len() > 2 && 3 + total(&columns) + REMARKS > width {
        columns.pop();
    }
    columns
}

fn role(board: &Board, node: &NodeEntry) -> &'static str {
    let latest = board.state.leaders().first().map(|(_, term)| *term);
    let term = board.state.views.get(&node.id).map(|view| view.term);
    match (board.node_state(node), board.state.role(node)) {
        (NodeState::Up, _) if !board.visible().roles => "up",
        (NodeState::Silent, _) => "SILENT",
        (_, Some(Role::Leader)) if term < latest => "OLD LEADER",
        (_, Some(Role::Leader)) => "LEADER",
        (_, Some(Role::Candidate)) => "CANDIDATE",
        (_, Some(Role::Follower)) => "follower",
        (NodeState::Paused, None) => "PAUSED",
        (NodeState::Killed, None) => "KILLED",
        (_, None) => "DOWN",
    }
}

/// Formats a time in microseconds.
fn format_latency(micros: u64) -> String {
    match micros {
        0..10_000 => format!("{:.1} ms", micros as f64 / 1e3),
        10_000..1_000_000 => format!("{} ms", micros / 1000),
        _ => format!("{:.1} s", micros as f64 / 1e6),
    }
}

/// Describes the links of a node that faults affect, other faults of the node, and its election.
fn remarks(board: &Board, node: &NodeEntry) -> Vec<Span<'static>> {
    let mut remarks = vec![Span::raw(" ")];
    let mut add = |text: String, style| {
        remarks.push(Span::styled(format!("{text}  "), style));
    };
    let view = board.state.views.get(&node.id);
    if let Some(why) = &node.why {
        add(clean(split_crash(why).0), BAD);
    }
    if let Some(view) = view
        .filter(|_| board.subject().shows_logs() && board.state.role(node) == Some(Role::Candidate))
    {
        let (votes, total) = (view.votes.len(), board.state.cluster.nodes.len());
        match view.asked.is_empty() {
            true => add(format!("{votes} of {total} votes"), BOLD),
            false => add(
                format!("no response yet from {}", names(&view.asked, usize::MAX)),
                BOLD,
            ),
        }
    }
    let link = |from: &NodeId, to: &NodeId| {
        let (from, to) = (from.clone(), to.clone());
        board.links.get(&Link { from, to }).copied()
    };
    let others = board.state.cluster.nodes.iter().map(|other| &other.id);
    let others = others.filter(|other| **other != node.id && !board.links.is_empty());
    let links = others.map(|other| (other, link(&node.id, other), link(other, &node.id)));
    let links: Vec<_> = links.collect();
    let matching = |fits: fn(Option<LinkState>, Option<LinkState>) -> bool| {
        let fitting = links.iter().filter(|(_, to, from)| fits(*to, *from));
        let fitting: Vec<NodeId> = fitting.map(|(other, _, _)| (*other).clone()).collect();
        (!fitting.is_empty()).then(|| names(&fitting, links.len()))
    };
    const CUT: Option<LinkState> = Some(LinkState::Cut);
    for (symbol, style, nodes) in [
        ("✗", BAD, matching(|to, from| to == CUT && from == CUT)),
        ("✗→", BAD, matching(|to, from| to == CUT && from != CUT)),
        ("✗←", BAD, matching(|to, from| to != CUT && from == CUT)),
        (
            "~",
            FAULT,
            matching(|to, from| to.max(from) == Some(LinkState::Degraded)),
        ),
    ] {
        if let Some(nodes) = nodes {
            add(format!("{symbol} {nodes}"), style);
        }
    }
    let faults = board.state.cluster.faults.iter();
    let own = faults.filter(|fault| fault.links.is_empty() && node.state != NodeState::Paused);
    for fault in own.filter(|fault| fault.affected_nodes.contains(&node.id)) {
        add(format!("⚡ {}", clean(&fault.name)), FAULT);
    }
    if view.is_some_and(|view| view.recovering) {
        add("lost its disk".to_owned(), BAD);
    }
    remarks
}

/// Lists the latest faults.
fn faults(board: &Board, mut canvas: Canvas) {
    let faults = &board.state.cluster.faults;
    let hidden = faults.len() - canvas.height().min(faults.len());
    for (row, fault) in faults.iter().rev().take(canvas.height()).enumerate() {
        let name = format!(" ⚡ {}: ", clean(&fault.name));
        let mut spans = vec![
            Span::styled(name, FAULT),
            Span::raw(clean(&fault.description)),
        ];
        if hidden > 0 && row + 1 == canvas.height() {
            spans.push(Span::styled(format!("  and {hidden} more"), BOLD));
        }
        canvas.write(row, spans);
    }
}

fn charts(board: &Board, mut canvas: Canvas) {
    let height = canvas.height() / 2;
    let writes = &board.writes;
    let rate = format_number(writes.rate());
    chart(
        board,
        canvas.take_top(height),
        ("writes/s", rate),
        steady_counts,
    );
    let latency = writes.latest(4).map(Interval::latency).max();
    let latency = match latency {
        Some(micros @ 1..) => format_latency(micros),
        _ => "-".to_owned(),
    };
    chart(
        board,
        canvas.take_top(height),
        ("latency", latency),
        latencies,
    );
}

/// Draws a sparkline with its name and latest value. Intervals in which a write failed are red.
fn chart(
    board: &Board,
    mut canvas: Canvas,
    label: (&str, String),
    heights: fn(&[&Interval]) -> Vec<u64>,
) {
    const LEVELS: [&str; 9] = [" ", "▁", "▂", "▃", "▄", "▅", "▆", "▇", "█"];
    let text = format!(" {:8} {:>9} ", label.0, label.1);
    let rows = canvas.height();
    canvas
        .take_left(text.len())
        .write(rows.saturating_sub(1), vec![Span::styled(text, BOLD)]);

    let mut intervals = Vec::from_iter(board.writes.latest(canvas.width()));
    intervals.reverse();
    let heights = heights(&intervals);
    let most = heights.iter().copied().fold(1, u64::max);

    for row in 0..rows {
        let spans = intervals.iter().zip(&heights).map(|(interval, &value)| {
            let full = (value * 8 * rows as u64).div_ceil(most) as usize;
            let level = full.saturating_sub(8 * (rows - 1 - row)).min(8);
            let style = if interval.failed > 0 { BAD } else { GOOD };
            match (value, interval.failed, row + 1 == rows) {
                (0, 1.., true) => Span::styled("✗", BAD),
                _ => Span::styled(LEVELS[level], style),
            }
        });
        let spans = spans.collect();
        canvas.write(row, spans);
    }
}

fn events(board: &Board, mut canvas: Canvas) {
    if canvas.height() > 2 {
        let rule = "─".repeat(canvas.width().saturating_sub(8));
        canvas
            .take_top(1)
            .write(0, vec![Span::styled(format!(" events {rule}"), SOFT)]);
    }
    let timeout = board
        .header
        .as_ref()
        .map_or(0, |header| header.cluster.election_timeout_ms);
    let lines = board.log.latest(canvas.height(), timeout);
    let subjects = lines.iter().map(|(line, _)| line.subject().chars().count());
    let width = subjects.max().unwrap_or(0).min(16);
    let rows = lines
        .iter()
        .flat_map(|(row, since)| wrapped(event(row, *since, width), canvas.width()));
    let rows: Vec<Vec<Span>> = rows.collect();
    let hidden = rows.len().saturating_sub(canvas.height());
    for (row, spans) in rows.into_iter().skip(hidden).enumerate() {
        canvas.write(row, spans);
    }
}

/// Continues the last span on further rows, because a reason stands at the end of its sentence.
fn wrapped(mut spans: Vec<Span<'static>>, width: usize) -> Vec<Vec<Span<'static>>> {
    let text = spans.pop().unwrap_or_default();
    let indent: usize = spans.iter().map(Span::width).sum();
    let lines = wrap(&text.content, width.saturating_sub(indent));
    let rows = lines.lines().map(|line| {
        let mut row = std::mem::replace(&mut spans, vec![Span::raw(" ".repeat(indent))]);
        row.push(Span::styled(line.to_owned(), text.style));
        row
    });
    rows.collect()
}

fn event(row: &Row, since: Option<u64>, width: usize) -> Vec<Span<'static>> {
    let line = &row.line;
    let time = match since {
        Some(since) => format!(" {:>8} ms │ ", format!("+{}", format_number(since))),
        None => format!(" {} ", line.time_of_day()),
    };
    let style = match line.kind {
        Kind::Leader => LEADER,
        Kind::Bad | Kind::Death => BAD,
        Kind::Fault => FAULT,
        Kind::Good => GOOD,
        Kind::Plain | Kind::Write | Kind::Writes | Kind::Address | Kind::Step | Kind::Follower => {
            PLAIN
        }
    };
    vec![
        Span::styled(time, SOFT),
        Span::styled(format!("{:width$} ", row.subject()), BOLD),
        Span::styled(line.text.clone(), style),
    ]
}

/// Draws the keys, or a note in their place. A note may take a third of the rows, because advice stands at its end.
fn footer(board: &Board, canvas: &mut Canvas) {
    let keys = match &board.note {
        Some(note) => return self::note(note, canvas),
        None if board.subject().has_operator() => ATTACHED_KEYS,
        None if board.pace_notice.is_some() => STEPPING_KEYS,
        None => KEYS,
    };

    canvas
        .take_bottom(1)
        .write(0, vec![Span::styled(keys, SOFT)]);
}

fn note(text: &str, canvas: &mut Canvas) {
    let spans = vec![Span::raw(" "), Span::styled(text.to_owned(), BOLD)];
    let mut rows = wrapped(spans, canvas.width());

    // The rest continues the last row that fits, which then ends with an ellipsis.
    let height = rows.len().min(canvas.height() / 3);
    let rest = rows.split_off(height);
    if let Some(last) = rows.last_mut() {
        last.extend(rest.into_iter().flatten());
    }

    let mut bottom = canvas.take_bottom(height);
    for (row, spans) in rows.into_iter().enumerate() {
        bottom.write(row, spans);
    }
}

fn help(buffer: &mut Buffer) {
    let longest = HELP.iter().map(|line| Span::raw(*line).width()).max();
    let (width, height) = (longest.unwrap_or(0) as u16 + 2, HELP.len() as u16);
    let area = buffer.area;
    let mut place = area;
    place.x += area.width.saturating_sub(width) / 2;
    place.y += area.height.saturating_sub(height) / 2;
    (place.width, place.height) = (width.min(area.width), height.min(area.height));
    let mut canvas = Canvas {
        buffer,
        area: place,
    };
    for (row, line) in HELP.iter().enumerate() {
        let line = format!("{line:0$}", usize::from(width));
        canvas.write(row, vec![Span::styled(line, PAUSED)]);
    }
}
