//! Compares pairs of modes, as text and as a web page: what each pair costs, and what it gives.

use std::fmt::Write;
use std::time::Duration;

use comfy_table::CellAlignment;

use crate::base::text::{format_number, join};
use crate::base::wrap::{fill, split};
use crate::front::views::lanes::escape;
use crate::front::views::page::{html_header, html_start, paragraphs};
use crate::front::views::table::{fitted, plain_table};
use crate::trials::compare::findings::{Findings, Speed};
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
    cell: fn(&Findings) -> String,
    /// Whether a cell is a fraction of which 0 is the best.
    counts_failures: bool,
}

fn column(head: &'static str, cell: fn(&Findings) -> String) -> Column {
    Column {
        head,
        cell,
        counts_failures: false,
    }
}

fn failure_column(head: &'static str, cell: fn(&Findings) -> String) -> Column {
    Column {
        counts_failures: true,
        ..column(head, cell)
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
    let mut columns = vec![
        column("PUT/s", |pair| format_rate(&pair.put)),
        column("p50\nms", |pair| format_millis(pair.put.p50_ms)),
        column("p99\nms", |pair| format_millis(pair.put.p99_ms)),
        column("GET/s", |pair| format_rate(&pair.get)),
        column("p50\nms", |pair| format_millis(pair.get.p50_ms)),
        column("p99\nms", |pair| format_millis(pair.get.p99_ms)),
        column("failover\nms", |pair| {
            format_failover(pair, pair.failover.median_ms)
        }),
        column("longest\nms", |pair| {
            format_failover(pair, pair.failover.worst_ms)
        }),
    ];
    if simulated {
        columns.retain(|column| !column.head.ends_with("/s"));
        columns[0].head = "PUT, p50\nms";
        columns[2].head = "GET, p50\nms";
    }
    columns
}

fn benefit_columns() -> Vec<Column> {
    vec![
        failure_column("writes\nlost in\nfailovers", |pair| {
            format_fraction(pair.deaths.lost, pair.deaths.acknowledged)
        }),
        failure_column("stale\nreads", |pair| {
            format_fraction(pair.stale.stale, pair.stale.reads)
        }),
        column("PUT with\none node\ndead", |pair| {
            format_yes(pair.one_gone.writes, pair.one_gone.writes_tried)
        }),
        column("GET with\none node\ndead", |pair| {
            format_yes(pair.one_gone.reads, pair.one_gone.reads_tried)
        }),
        column("PUT with a\nmajority\ndead", |pair| {
            format_yes(pair.majority_gone.writes, pair.majority_gone.writes_tried)
        }),
        column("GET with a\nmajority\ndead", |pair| {
            format_yes(pair.majority_gone.reads, pair.majority_gone.reads_tried)
        }),
    ]
}

fn partition_columns() -> Vec<Column> {
    vec![
        failure_column("runs with\nlost writes", |pair| {
            format_fraction(pair.partitions.lost, pair.partitions.seeds)
        }),
        failure_column("runs not\nlinearizable", |pair| {
            let violations =
                format_fraction(pair.partitions.not_linearizable, pair.partitions.seeds);
            match pair.partitions.undecided {
                0 => violations,
                undecided => format!("{violations}, {undecided} undecided"),
            }
        }),
        failure_column("runs with\ntwo leaders", |pair| {
            format_fraction(pair.partitions.two_leaders, pair.partitions.seeds)
        }),
        column("operations\nanswered", |pair| {
            format_percent(pair.partitions.answered, pair.partitions.operations)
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
        let cells = columns.iter().map(|column| (column.cell)(pair));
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

/// Formats the time without acknowledged writes, and how often no write was acknowledged before the timeout.
fn format_failover(pair: &Findings, ms: Option<f64>) -> String {
    match ms {
        Some(ms) if pair.failover.never == 0 => format_millis(ms),
        Some(ms) => format!("{}; {} never", format_millis(ms), pair.failover.never),
        None => "never".to_owned(),
    }
}

fn format_fraction(part: usize, all: usize) -> String {
    match all {
        0 => "-".to_owned(),
        _ => format!("{part}/{all}"),
    }
}

fn format_yes(part: usize, all: usize) -> String {
    match part {
        _ if all == 0 => "-".to_owned(),
        0 => "no".to_owned(),
        _ if part == all => "yes".to_owned(),
        _ => format_fraction(part, all),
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
    let mut add = |head: &str, pairs: Vec<&str>, none: &str| {
        sentences.push(match pairs.is_empty() {
            true => none.to_owned(),
            false => format!("{head} {}.", pairs.join(", ")),
        });
    };
    add(
        "No acknowledged write was lost, in failovers or in partitions, with:",
        pairs_where(&|pair| pair.deaths.lost == 0 && pair.partitions.lost == 0),
        "Every pair lost acknowledged writes.",
    );
    add(
        "All runs with partitions were linearizable with:",
        pairs_where(&|pair| {
            pair.partitions.not_linearizable == 0 && pair.partitions.undecided == 0
        }),
        "No pair was linearizable in all runs with partitions.",
    );
    add(
        "Writes continue when one node is dead with:",
        pairs_where(&|pair| pair.one_gone.writes > 0),
        "No pair accepts writes when one node is dead.",
    );
    add(
        "Writes continue when a majority is dead with:",
        pairs_where(&|pair| pair.majority_gone.writes > 0),
        "No pair accepts writes when a majority is dead.",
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
            "Dead nodes: nodes are killed, the leader first, until one node and then a majority is dead. Each time, clients \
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
            let attributes = match (column.head, pair.put.per_second) {
                ("PUT/s", Some(rate)) => {
                    format!(
                        " style=\"--share:{:.0}%\" class=rate",
                        100.0 * rate / highest
                    )
                }
                _ => cell_class(column.counts_failures, &cell).to_owned(),
            };
            let _ = write!(html, "<td{attributes}>{}", escape(&cell));
        }
        html.push('\n');
    }
    html + "</table></div>\n"
}

/// Colours good and bad results. The text of a cell says the same without colours.
fn cell_class(counts_failures: bool, cell: &str) -> &'static str {
    let is_bad = match counts_failures {
        true => !cell.starts_with("0/") && cell != "-",
        false => cell == "no" || cell.contains("never"),
    };
    let is_good = cell == "yes" || (counts_failures && cell.starts_with("0/"));
    match (is_bad, is_good) {
        (true, _) => " class=bad",
        (_, true) => " class=good",
        _ => "",
    }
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
