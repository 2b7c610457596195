//! What the reports of `chaos`, `run`, `check`, `sim` and `compare` have in common.

use std::fmt::Display;
use std::path::Path;

use crate::base::event::event_text::{Lang, say};
use crate::base::rules::MissingRules;
use crate::base::text::{format_count, format_number};
use crate::base::types::NodeId;
use crate::check::Explanation;
use crate::check::history::Operation;
use crate::cli::shared::{CliError, GlobalArgs, out, output_file};
use crate::front::views::intervals;
use crate::model::plan::Expect;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::subject::Subject;
use crate::trials::chaos::losses::Losses;
use crate::trials::chaos::measures::Measures;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::record::Witness;

/// Exit code: the verdict is failed.
pub(crate) const FAILED: u8 = 1;
/// Exit code: the verdict is unknown.
pub(crate) const UNKNOWN: u8 = 4;
/// Exit code: interrupted before there was a verdict.
pub(crate) const INTERRUPTED: u8 = 130;

/// The text lists so many points of a group, and so many groups. JSON and JUnit have all points.
pub(crate) const MAX_LISTED: usize = 10;

/// The values of the JSON field `verdict` of a promise.
pub(crate) const PROMISE_VERDICTS: [&str; 3] = ["kept", "broken", "unknown"];

/// Begins the line with the command that repeats a run.
pub(crate) const REPEAT: &str = "  again: ";

/// Returns the limit of a pass that claims that processes of somebody else keep their writes.
pub(crate) fn no_power_failure(store: &StoreUnderTest, expect: Expect) -> Option<String> {
    if !matches!(store.subject(), Subject::Engine | Subject::Program) {
        return None;
    }

    let promise = store.promise()?;
    let claims_kept_writes = match expect {
        Expect::Promised => promise.no_lost_acks || promise.linearizable,
        Expect::NoLostAcks | Expect::Linearizable | Expect::Sequential => true,
        _ => false,
    };
    claims_kept_writes.then(|| power_failure_line(Lang::En))
}

pub(crate) fn power_failure_line(lang: Lang) -> String {
    say!(
        lang,
        "no power failure was tried: a kill keeps the page cache, so a missing fsync does not show",
        "aucune coupure de courant n'a été essayée : un kill garde le cache de pages, donc un fsync manquant ne se voit pas"
    )
}

/// Describes a run: `raft + quorum, 5 nodes, seed 7, simulated`.
pub(crate) fn run_name(store: &dyn Display, nodes: usize, seed: u64, is_simulated: bool) -> String {
    let nodes = format_count(nodes, "node", "nodes");
    let simulated = if is_simulated { ", simulated" } else { "" };
    format!("{store}, {nodes}, seed {seed}{simulated}")
}

/// Returns an indented line for each missing rule, which says what the nodes do without it.
pub(crate) fn describe_missing_rules(missing: MissingRules) -> impl Iterator<Item = String> {
    missing
        .iter()
        .map(|rule| format!("  without {rule}, {}", rule.consequence()))
}

/// Counts the writes of a run by their outcome.
pub(crate) fn write_facts(measures: &Measures, losses: &Losses) -> [String; 3] {
    [
        format_count(
            measures.acknowledged,
            "acknowledged write",
            "acknowledged writes",
        ),
        format!("{} lost", format_number(losses.lost.len() as u64)),
        format!(
            "{} with unknown outcome",
            format_number(measures.ambiguous as u64)
        ),
    ]
}

/// Returns the line of a report that repeats its run.
pub(crate) fn repeat_line(command: &str) -> String {
    format!("{REPEAT}{command}")
}

/// Like [`repeat_line`], for results that depend on the version of the program.
pub(crate) fn repeat_line_with_version(command: &str) -> String {
    let version = env!("CARGO_PKG_VERSION");
    repeat_line(&format!("{command}   (version {version})"))
}

/// Returns the line that names the further points of a finding.
pub(crate) fn also(points: &[String]) -> Option<String> {
    (points.len() > 1).then(|| format!("  also:  {}", shortened(&points[1..])))
}

pub(crate) fn shortened(points: &[String]) -> String {
    let listed = points[..points.len().min(MAX_LISTED)].join(", ");
    match points.len().saturating_sub(MAX_LISTED) {
        0 => listed,
        more => format!("{listed}, and {more} more"),
    }
}

/// Writes an HTML page, and notes the name of the file.
pub(crate) fn write_page(file: &Path, html: &str, global: &GlobalArgs) -> Result<(), CliError> {
    output_file::write(file, html)?;
    out::note(global, &format!("drawn in {}", file.display()));
    Ok(())
}

/// Says where and when an operation ran: `, at node-2, from 1.200 s to 1.204 s`.
pub(crate) fn place(operation: &Operation, node: Option<&NodeId>) -> String {
    let time = |word, at: Option<u64>| at.map(|at| format!("{word} {:.3} s", at as f64 / 1e9));
    let end = operation.returned_at.filter(|_| !operation.is_unknown());
    let node = node.map(|node| format!(", at {node}"));
    let parts = [node, time(", from", operation.invoked_at), time(" to", end)];
    parts.into_iter().flatten().collect()
}

/// Draws the operations that show a violation, each with its time and its node.
pub(crate) fn operations(violation: Option<&Witness>, run: &RecordedRun) -> Option<String> {
    let place = |operation: &Operation| {
        let node = run.node_of(operation);
        node.map_or(String::new(), |_| place(operation, node))
    };
    Some(intervals::explanation(
        violation?.explanation.as_ref()?,
        &place,
    ))
}

/// Explains in sentences why a few operations contradict each other.
pub(crate) fn explanation_text(explanation: &Explanation) -> String {
    let texts = intervals::describe_explanation(explanation);
    let sentences: Vec<String> = texts.iter().map(|text| to_sentence(text)).collect();
    sentences.join(" ")
}

/// Adds a capital letter and a full stop.
pub(crate) fn to_sentence(text: &str) -> String {
    let inside = text
        .strip_prefix('(')
        .and_then(|text| text.strip_suffix(')'));
    let mut characters = inside.unwrap_or(text).chars();
    let first = characters
        .next()
        .map_or_else(String::new, |c| c.to_uppercase().to_string());
    format!("{first}{}.", characters.as_str())
}
