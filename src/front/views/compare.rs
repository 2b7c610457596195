//! Compares pairs of modes, as text and as a web page: what each pair costs, and what it gives.
//!
//! A rare violation may need thousands of seeds. So the guarantee of a mode stands beside each count that it covers, and
//! a count of 0 has no colour.

use std::fmt::Write;
use std::time::Duration;

use comfy_table::CellAlignment;

use crate::base::text::{format_number, join};
use crate::base::wrap::{fill, split};
use crate::front::views::lanes::escape;
use crate::front::views::page::{html_header, html_start, paragraphs};
use crate::front::views::table::{fitted, plain_table};
use crate::trials::compare::findings::{Failover, Findings, Speed};
use crate::trials::compare::load::CLIENTS;
use crate::trials::compare::partitions::{RATE, TIME};
use crate::trials::compare::sites::{self, SiteFindings};
use crate::trials::compare::trial::{FAILOVER_TIMEOUT, WRITES};
use crate::trials::compare::{DEATHS, LINK_DELAY_RANGE, REPLICATION_DELAY};

#[derive(Debug, Clone)]
pub(crate) struct Comparison {
    /// The results of each pair, grouped by the number of nodes.
    pub pairs: Vec<Findings>,
    /// The number of seeds of the simulated runs.
    pub seeds: u64,
    /// Whether everything ran in the simulator. Speeds are not measured then.
    pub simulated: bool,
    /// How long each load was applied.
    pub load: Duration,
    /// The command that repeats the comparison.
    pub repeat_command: String,
    /// The pairs that could not be measured, with the reason.
    pub unmeasured: Vec<String>,
    /// Whether the comparison was interrupted before the last pair.
    pub interrupted: bool,
}

impl Comparison {
    /// Groups the results by the number of nodes.
    fn groups(&self) -> Vec<(usize, Vec<&Findings>)> {
        let mut groups: Vec<(usize, Vec<&Findings>)> = Vec::new();
        for findings in &self.pairs {
            match groups
                .iter_mut()
                .find(|(nodes, _)| *nodes == findings.nodes)
            {
                Some((_, group)) => group.push(findings),
                None => groups.push((findings.nodes, vec![findings])),
            }
        }
        groups
    }

    fn sum(&self, count: fn(&Findings) -> usize) -> usize {
        self.pairs.iter().map(count).sum()
    }
}

struct Column {
    head: &'static str,
    cell: fn(&Findings) -> Cell,
}

fn column(head: &'static str, cell: fn(&Findings) -> Cell) -> Column {
    Column { head, cell }
}

struct Cell {
    text: String,
    style: Style,
}

/// How the page shows a cell. Its text says the same.
#[derive(Clone, Copy)]
enum Style {
    Plain,
    Good,
    Bad,
    /// Has the writes per second.
    Bar(f64),
}

impl Cell {
    fn new(text: impl Into<String>, style: Style) -> Cell {
        let text = text.into();
        Cell { text, style }
    }

    fn plain(text: String) -> Cell {
        Cell::new(text, Style::Plain)
    }

    fn millis(ms: f64) -> Cell {
        Cell::plain(format_millis(ms))
    }

    fn write_rate(speed: &Speed) -> Cell {
        let style = speed.per_second.map_or(Style::Plain, Style::Bar);
        Cell::new(format_rate(speed), style)
    }

    /// Shows the time without acknowledged writes, and how often no write was acknowledged before the timeout.
    fn failover(failover: &Failover, ms: Option<f64>) -> Cell {
        match (ms, failover.never) {
            (Some(ms), 0) => Cell::millis(ms),
            (Some(ms), never) => {
                Cell::new(format!("{}; {never} never", format_millis(ms)), Style::Bad)
            }
            (None, _) => Cell::new("never", Style::Bad),
        }
    }

    fn yes_or_no(is_yes: bool) -> Cell {
        if is_yes {
            Cell::new("yes", Style::Good)
        } else {
            Cell::new("no", Style::Bad)
        }
    }

    fn failures(failed: usize, all: usize) -> Cell {
        let style = if failed > 0 { Style::Bad } else { Style::Plain };
        Cell::new(format_fraction(failed, all), style)
    }

    fn successes(succeeded: usize, all: usize) -> Cell {
        let is_uniform = all > 0 && (succeeded == 0 || succeeded == all);
        if is_uniform {
            Cell::yes_or_no(succeeded > 0)
        } else {
            Cell::plain(format_fraction(succeeded, all))
        }
    }
}

/// Returns the title and the columns of each table about the pairs.
fn tables(simulated: bool) -> [(&'static str, Vec<Column>); 3] {
    [
        ("Performance", cost_columns(simulated)),
        ("Behaviour under faults", benefit_columns()),
        ("What happens in partitions", partition_columns()),
    ]
}

fn cost_columns(simulated: bool) -> Vec<Column> {
    // Virtual time has no throughput.
    let mut columns = if simulated {
        vec![
            column("PUT, p50\nms", |pair| Cell::millis(pair.put.p50_ms)),
            column("p99\nms", |pair| Cell::millis(pair.put.p99_ms)),
            column("GET, p50\nms", |pair| Cell::millis(pair.get.p50_ms)),
        ]
    } else {
        vec![
            column("PUT/s", |pair| Cell::write_rate(&pair.put)),
            column("p50\nms", |pair| Cell::millis(pair.put.p50_ms)),
            column("p99\nms", |pair| Cell::millis(pair.put.p99_ms)),
            column("GET/s", |pair| Cell::plain(format_rate(&pair.get))),
            column("p50\nms", |pair| Cell::millis(pair.get.p50_ms)),
        ]
    };

    columns.extend([
        column("p99\nms", |pair| Cell::millis(pair.get.p99_ms)),
        column("failover\nms", |pair| {
            Cell::failover(&pair.failover, pair.failover.median_ms)
        }),
        column("longest\nms", |pair| {
            Cell::failover(&pair.failover, pair.failover.worst_ms)
        }),
    ]);
    columns
}

fn no_loss_column() -> Column {
    column("guarantees\nno lost\nwrites", |pair| {
        Cell::yes_or_no(pair.guarantees.no_lost_acks)
    })
}

fn benefit_columns() -> Vec<Column> {
    vec![
        no_loss_column(),
        column("writes\nlost in\nfailovers", |pair| {
            Cell::failures(pair.deaths.lost, pair.deaths.acknowledged)
        }),
        column("stale\nlocal\nreads", |pair| {
            Cell::failures(pair.stale.stale, pair.stale.reads)
        }),
        column("PUT with\none node\ndead", |pair| {
            Cell::successes(pair.one_gone.writes, pair.one_gone.writes_tried)
        }),
        column("GET with\none node\ndead", |pair| {
            Cell::successes(pair.one_gone.reads, pair.one_gone.reads_tried)
        }),
        column("PUT with\nmajority\ndead", |pair| {
            Cell::successes(pair.majority_gone.writes, pair.majority_gone.writes_tried)
        }),
        column("GET with\nmajority\ndead", |pair| {
            Cell::successes(pair.majority_gone.reads, pair.majority_gone.reads_tried)
        }),
    ]
}

fn partition_columns() -> Vec<Column> {
    vec![
        no_loss_column(),
        column("runs with\nlost\nwrites", |pair| {
            Cell::failures(pair.partitions.lost, pair.partitions.seeds)
        }),
        column("guarantees\nlinearizable\nhistories", |pair| {
            Cell::yes_or_no(pair.guarantees.linearizable)
        }),
        column("runs not\nlinearizable", |pair| {
            let runs = &pair.partitions;
            let mut cell = Cell::failures(runs.not_linearizable, runs.seeds);
            if runs.undecided > 0 {
                cell.text += &format!(", {} not checked", runs.undecided);
            }
            cell
        }),
        column("runs with\ntwo\nleaders", |pair| {
            Cell::failures(pair.partitions.two_leaders, pair.partitions.seeds)
        }),
        column("operations\nanswered", |pair| {
            Cell::plain(format_percent(
                pair.partitions.answered,
                pair.partitions.operations,
            ))
        }),
    ]
}

/// Returns the comparison for a terminal with `width` columns, or for a file.
pub(crate) fn text(
    comparison: &Comparison,
    sites: &[SiteFindings],
    width: Option<usize>,
) -> String {
    let mut text = String::new();
    for (nodes, group) in comparison.groups() {
        for (title, columns) in tables(comparison.simulated) {
            let table = text_table(&group, &columns, width);
            let _ = write!(text, "{title}, {nodes} nodes\n\n{table}\n\n");
        }

        for sentence in summary(comparison, &group) {
            text.push_str(&list_item(&sentence, width));
        }
        text.push('\n');
    }
    if !sites.is_empty() {
        let table = aligned_table(&SITE_HEADS, sites.iter().map(site_row), width);
        text.push_str(&format!(
            "{SITES_TITLE}\n\n{table}\n\n{}\n",
            list_item(&sites_method(), width)
        ));
    }
    for sentence in method(comparison, sites) {
        text.push_str(&list_item(&sentence, width));
    }
    text.trim_end().to_owned()
}

fn text_table(group: &[&Findings], columns: &[Column], width: Option<usize>) -> String {
    let heads: Vec<&str> = std::iter::once("")
        .chain(columns.iter().map(|column| column.head))
        .collect();
    let row = |pair: &&Findings| {
        let cells = columns.iter().map(|column| (column.cell)(pair).text);
        std::iter::once(pair.pair.clone()).chain(cells).collect()
    };
    aligned_table(&heads, group.iter().map(row), width)
}

const SITES_TITLE: &str = "One leader or two, 4 nodes in two sites";
const SITE_HEADS: [&str; 6] = [
    "",
    "PUT/s",
    "near PUT\nms",
    "far PUT\nms",
    "acknowledged\nin a partition",
    "of these,\nlost",
];

fn site_row(row: &SiteFindings) -> Vec<String> {
    vec![
        row.mode.clone(),
        format_rate(&row.put),
        format_millis(row.near.p50_ms),
        format_millis(row.far.p50_ms),
        format_fraction(row.acknowledged, row.tried),
        format_fraction(row.lost, row.acknowledged),
    ]
}

fn sites_method() -> String {
    format!(
        "PUT/s: {CLIENTS} clients write at one leader. Near and far: the median time of a write with {} ms each way \
        between the sites, for a client in the site of the first leader, and for one in the other site. In the partition, \
        both sites write the same {} keys; a write is lost if no read returns it afterwards.",
        sites::DISTANCE.as_millis(),
        sites::CONFLICTS
    )
}

fn html_sites(sites: &[SiteFindings]) -> String {
    let heads = SITE_HEADS
        .map(|head| format!("<th>{}", head.replace('\n', "<br>")))
        .concat();
    let mut html = format!(
        "<section class=why>\n<h2>{SITES_TITLE}</h2>\n<div class=scroll><table>\n<tr>{heads}\n"
    );
    for row in sites {
        let cells: Vec<String> = site_row(row).iter().map(|cell| escape(cell)).collect();
        let _ = writeln!(html, "<tr><th>{}", cells.join("<td>"));
    }
    format!(
        "{html}</table></div>\n{}</section>\n",
        paragraphs(&[sites_method()])
    )
}

fn aligned_table(
    heads: &[&str],
    rows: impl Iterator<Item = Vec<String>>,
    width: Option<usize>,
) -> String {
    let mut table = plain_table(heads);
    table.add_rows(rows);
    for at in 1..heads.len() {
        if let Some(cells) = table.column_mut(at) {
            cells.set_cell_alignment(CellAlignment::Right);
        }
    }
    // The last columns say least.
    let table = fitted(table, width, (3..heads.len()).rev());
    join(table.lines().map(str::trim_end), "\n")
}

/// Formats a sentence as a list item, in lines of at most 100 characters, or of `width` if that is less.
fn list_item(sentence: &str, width: Option<usize>) -> String {
    let width = width.map_or(100, |width| width.min(100));
    fill("· ", 2, &split(sentence), width).join("\n") + "\n"
}

fn format_rate(speed: &Speed) -> String {
    speed
        .per_second
        .map_or("-".to_owned(), |rate| format_number(rate as u64))
}

fn format_millis(ms: f64) -> String {
    match ms {
        0.0..10.0 => format!("{ms:.1}"),
        _ => format!("{ms:.0}"),
    }
}

fn format_fraction(part: usize, all: usize) -> String {
    match all {
        0 => "-".to_owned(),
        _ => format!("{part}/{all}"),
    }
}

fn format_percent(part: usize, all: usize) -> String {
    match all {
        0 => "-".to_owned(),
        _ => format!("{:.0} %", 100.0 * part as f64 / all as f64),
    }
}

/// Summarizes the results for one number of nodes.
fn summary(comparison: &Comparison, group: &[&Findings]) -> Vec<String> {
    let mut sentences = Vec::new();
    let pairs_where = |holds: &dyn Fn(&Findings) -> bool| {
        let pairs = group.iter().filter(|pair| holds(pair));
        pairs.map(|pair| pair.pair.as_str()).collect::<Vec<_>>()
    };
    let mut add = |head: &str, pairs: Vec<&str>, none: Option<&str>| {
        if pairs.is_empty() {
            sentences.extend(none.map(str::to_owned));
        } else {
            sentences.push(format!("{head} {}.", pairs.join(", ")));
        }
    };

    let shows_no_loss = |pair: &Findings| pair.deaths.lost == 0 && pair.partitions.lost == 0;
    add(
        "Guaranteed to lose no acknowledged write, unless a disk is lost:",
        pairs_where(&|pair| pair.guarantees.no_lost_acks),
        Some("No pair guarantees to lose no acknowledged write."),
    );
    add(
        "These runs lost no write, but other runs can, with:",
        pairs_where(&|pair| !pair.guarantees.no_lost_acks && shows_no_loss(pair)),
        None,
    );

    let shows_linearizability =
        |pair: &Findings| pair.partitions.not_linearizable == 0 && pair.partitions.undecided == 0;
    add(
        "Guaranteed to be linearizable:",
        pairs_where(&|pair| pair.guarantees.linearizable),
        Some("No pair guarantees linearizability."),
    );
    add(
        "Linearizability held in these runs, but is not guaranteed, with:",
        pairs_where(&|pair| !pair.guarantees.linearizable && shows_linearizability(pair)),
        None,
    );

    add(
        "Writes continue when one node is killed with:",
        pairs_where(&|pair| pair.one_gone.writes > 0),
        Some("No pair accepts writes when one node is killed."),
    );
    add(
        "Writes continue when a majority is killed with:",
        pairs_where(&|pair| pair.majority_gone.writes > 0),
        Some("No pair accepts writes when a majority is killed."),
    );

    // A live cluster runs each load once, and one run may show only how busy the machine was.
    if comparison.simulated && comparison.seeds > 1 {
        sentences.extend(waiting_cost(group));
    }

    let bugs = pairs_where(&|pair| pair.partitions.broken > 0);
    if !bugs.is_empty() {
        sentences.push(format!(
            "A BUG in cluster: these pairs violated their own guarantee: {}. cluster sim shows how.",
            bugs.join(", ")
        ));
    }
    sentences
}

/// Compares the slowest and the fastest pair for writes, if each write of the one took longer than each write of the other.
fn waiting_cost(group: &[&Findings]) -> Option<String> {
    let p50 = |pair: &Findings| pair.put.p50_ms;
    let fastest = group.iter().min_by(|a, b| p50(a).total_cmp(&p50(b)))?;
    let slowest = group.iter().max_by(|a, b| p50(a).total_cmp(&p50(b)))?;
    let (fast, slow) = (p50(fastest), p50(slowest));

    let are_apart = fastest.put.took.last()? < slowest.put.took.first()?;
    (fast > 0.0 && are_apart).then(|| {
        format!(
            "The median write takes {:.1} times as long with {} as with {}.",
            slow / fast,
            slowest.pair,
            fastest.pair
        )
    })
}

/// Explains how the numbers were measured.
fn method(comparison: &Comparison, sites: &[SiteFindings]) -> Vec<String> {
    if comparison.pairs.is_empty() && sites.is_empty() && comparison.interrupted {
        return vec!["Interrupted: nothing was measured.".to_owned()];
    }
    let delay = REPLICATION_DELAY.as_millis();
    let seeds = match comparison.seeds {
        1 => "one seed".to_owned(),
        seeds => format!("{seeds} seeds"),
    };
    let speeds = match comparison.simulated {
        true => format!(
            "All in virtual time, over {seeds}. A message takes {} to {} ms, \
            and disk writes are instantaneous. Throughput depends on the machine, so it is not shown.",
            LINK_DELAY_RANGE.0 / 1000,
            LINK_DELAY_RANGE.1 / 1000
        ),
        false => format!(
            "PUT/s and GET/s: {CLIENTS} clients send requests to the leader for {} each. \
            Each throughput figure comes from one run, in which clients and nodes share this machine. Results can vary widely \
            between runs, especially on a busy machine.",
            humantime::format_duration(comparison.load)
        ),
    };
    let deaths = match comparison.simulated {
        true => "once for each seed".to_owned(),
        false => format!("{DEATHS} times"),
    };
    let mut sentences = vec![
        speeds,
        format!(
            "Failovers: {deaths}, a leader acknowledges {WRITES} writes while replication is \
            delayed by {delay} ms, and is killed. Failover is the time until the next write is acknowledged, \
            within {} s. Then all nodes return, and acknowledged writes that are missing count as lost.",
            FAILOVER_TIMEOUT / 1_000_000
        ),
        format!(
            "Stale reads: local reads from a follower right after a write was acknowledged, while replication \
            is delayed by {delay} ms. Of the strongest reads that each pair offers, {} of {} were stale.",
            comparison.sum(|pair| pair.stale.strongest_stale),
            comparison.sum(|pair| pair.stale.strongest_reads)
        ),
        format!(
            "Killed nodes: first the leader is killed, and then a majority. Each time, clients \
            try writes and the strongest reads on the remaining nodes. Local reads succeeded in {} of {} tries.",
            comparison.sum(|pair| pair.one_gone.copies + pair.majority_gone.copies),
            comparison.sum(|pair| pair.one_gone.copies_tried + pair.majority_gone.copies_tried)
        ),
        format!(
            "Partitions: {seeds} of {} s in the simulator, with 5 clients and {RATE} operations/s. Two leaders count \
            only if they last longer than a leader needs to notice the other.",
            TIME / 1_000_000
        ),
    ];
    if comparison.pairs.is_empty() {
        sentences.clear();
    }
    sentences.extend(comparison.unmeasured.iter().map(|reason| {
        format!(
            "NOT MEASURED: {reason}. If the machine is busy, try again with --only, or with --sim."
        )
    }));
    if comparison.interrupted {
        sentences.push("Interrupted: the missing pairs were not measured.".to_owned());
    }
    sentences
}

/// Returns the comparison as one HTML file. It loads nothing from the network and needs no scripts.
pub(crate) fn page(comparison: &Comparison, sites: &[SiteFindings]) -> String {
    let mut body = String::new();
    for (nodes, group) in comparison.groups() {
        body.push_str("<section class=why>\n");
        for (title, columns) in tables(comparison.simulated) {
            let table = html_table(&group, &columns);
            let _ = write!(body, "<h2>{title}, {nodes} nodes</h2>\n{table}");
        }

        body.push_str(&paragraphs(&summary(comparison, &group)));
        body.push_str("</section>\n");
    }
    if !sites.is_empty() {
        body.push_str(&html_sites(sites));
    }
    let kind = if comparison.simulated {
        "simulated"
    } else {
        "measured"
    };
    let name = format!("cluster {}, {kind}", env!("CARGO_PKG_VERSION"));
    let title = "Performance and guarantees of each pair of modes";
    format!(
        "{start}{header}<main>\n{body}<section class=note>\n<h2>How</h2>\n{method}<p>Again: <code>{again}</code></p></section>\n</main>\n</html>\n",
        start = html_start(title, PAGE_STYLE, false),
        header = html_header("good", &name, title, &[]),
        method = paragraphs(&method(comparison, sites)),
        again = escape(&comparison.repeat_command),
    )
}

fn html_table(group: &[&Findings], columns: &[Column]) -> String {
    let mut html = String::from("<div class=scroll><table>\n<tr><th>");
    for column in columns {
        let lines: Vec<String> = column.head.lines().map(escape).collect();
        let _ = write!(html, "<th>{}", lines.join("<br>"));
    }
    html.push('\n');
    let highest = group
        .iter()
        .filter_map(|pair| pair.put.per_second)
        .fold(1.0, f64::max);
    for pair in group {
        let _ = write!(html, "<tr><th>{}", escape(&pair.pair));
        for column in columns {
            let cell = (column.cell)(pair);
            let attributes = match cell.style {
                Style::Plain => String::new(),
                Style::Good => " class=good".to_owned(),
                Style::Bad => " class=bad".to_owned(),
                Style::Bar(rate) => {
                    let share = 100.0 * rate / highest;
                    format!(" style=\"--share:{share:.0}%\" class=rate")
                }
            };
            let _ = write!(html, "<td{attributes}>{}", escape(&cell.text));
        }
        html.push('\n');
    }
    html + "</table></div>\n"
}

const PAGE_STYLE: &str = "
h2 { max-width: none; margin: 26px 0 8px; }
table { border-collapse: collapse; font-variant-numeric: tabular-nums; background: var(--card); }
th, td { padding: 5px 9px; border-bottom: 1px solid var(--rule); text-align: right; white-space: nowrap; font-size: 13.5px; }
th { font-weight: 550; vertical-align: bottom; } th:first-child { text-align: left; }
td.bad { color: var(--bad); font-weight: 600; } td.good { color: var(--good); }
td.rate { background: linear-gradient(to right, color-mix(in srgb, var(--write) 22%, transparent) var(--share), transparent 0); }
.scroll { overflow-x: auto; }
@media print { body { max-width: none; padding: 0; } }
";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::Mode;

    fn pair(mode: Mode, took_ms: [u64; 3]) -> Findings {
        let mut findings = Findings::of(mode, 3);
        findings.put.took = took_ms.map(|ms| ms * 1000).to_vec();
        findings.put.p50_ms = took_ms[1] as f64;
        findings
    }

    #[test]
    fn ratio_needs_several_runs_whose_times_do_not_overlap() {
        let has_ratio = |simulated, seeds, slow| {
            let comparison = Comparison {
                pairs: vec![pair(Mode::default(), [1, 2, 5]), pair(Mode::RAFT, slow)],
                seeds,
                simulated,
                load: Duration::from_secs(1),
                repeat_command: String::new(),
                unmeasured: Vec::new(),
                interrupted: false,
            };
            page(&comparison, &[]).contains("4.0 times as long")
        };

        assert!(has_ratio(true, 20, [6, 8, 9]));
        assert!(!has_ratio(true, 20, [4, 8, 9]));
        assert!(!has_ratio(true, 1, [6, 8, 9]));
        assert!(!has_ratio(false, 20, [6, 8, 9]));
    }
}
