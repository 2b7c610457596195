//! `manual`: lists the pages of `src/manual`, or prints one. They are compiled in, because an installed program has no
//! checkout.

use clap::Args;
use clap_complete::{ArgValueCandidates, CompletionCandidate};
use serde::Serialize;

use crate::base::text::{clean_lines, join};
use crate::cli::shared::{CliError, GlobalArgs, out};

/// List the pages of the manual, or print one
#[derive(Args)]
#[command(after_help = "Examples:
  cluster manual
  cluster manual faults | less")]
pub(crate) struct Manual {
    /// The page to print, as Markdown
    #[arg(value_name = "TOPIC", add = ArgValueCandidates::new(topics))]
    topic: Option<String>,
}

macro_rules! pages {
    ($($topic:literal)*) => {
        &[$(($topic, include_str!(concat!("../../manual/", $topic, ".md")))),*]
    };
}

/// Each topic and its text, in the order of the list.
const PAGES: &[(&str, &str)] = pages![
    "glossary" "commands" "exercises" "modes" "compare" "sites" "disk" "faults" "chaos" "hunt" "scenarios" "recordings"
    "student" "compose" "routes" "grade" "crashtest" "sweep" "servers" "engines" "postgres" "recipes" "proxy" "attach" "export"
    "check" "sim" "api" "control" "speed" "evidence"
];

/// Runs the example in Rust as a test.
#[cfg(doctest)]
#[doc = include_str!("../../manual/sweep.md")]
struct SweepPage;

#[derive(Serialize)]
struct Page {
    topic: &'static str,
    title: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<&'static str>,
}

fn title(text: &str) -> &str {
    let first = text.lines().next().unwrap_or_default();
    first.trim_start_matches("# ")
}

fn topics() -> Vec<CompletionCandidate> {
    let names = PAGES.iter().map(|(topic, _)| topic);
    names.map(CompletionCandidate::new).collect()
}

pub(crate) fn run(args: &Manual, global: &GlobalArgs) -> Result<(), CliError> {
    let Some(wanted) = &args.topic else {
        return list(global);
    };
    // Pages link to each other as faults.md or check.md#limits, and readers copy that.
    let name = wanted.split('#').next().unwrap_or_default().to_lowercase();
    let name = name
        .trim_start_matches("src/manual/")
        .trim_end_matches(".md");
    let found = PAGES.iter().find(|(topic, _)| *topic == name);
    let &(topic, text) = found.ok_or_else(|| no_page(wanted))?;
    if global.json {
        return out::print_json(&Page {
            topic,
            title: title(text),
            text: Some(text),
        });
    }
    // The comments are orders to the test of the examples.
    let lines = text.lines().filter(|line| !line.starts_with("<!-- "));
    out::print_exactly(&join(lines, "\n"), clean_lines)
}

fn list(global: &GlobalArgs) -> Result<(), CliError> {
    let page = |&(topic, text)| Page {
        topic,
        title: title(text),
        text: None,
    };
    let pages: Vec<Page> = PAGES.iter().map(page).collect();
    if global.json {
        return out::print_json(&pages);
    }
    for Page { topic, title, .. } in pages {
        out::print(&format!("{topic:<12}{title}"))?;
    }
    out::note(global, "to read a page: cluster manual TOPIC");
    Ok(())
}

/// Names a topic that is spelled alike, or else the pages that use the word most often.
fn no_page(wanted: &str) -> CliError {
    let word = wanted.trim().to_lowercase();
    let error = CliError::usage(format!("the manual has no page {wanted:?}"));
    let is_alike = |topic: &&str| word.len() > 3 && strsim::osa_distance(topic, &word) == 1;
    if let Some(topic) = PAGES.iter().map(|(topic, _)| *topic).find(is_alike) {
        return error.hint(format!("try: cluster manual {topic}"));
    }
    let count = |text: &str| text.to_lowercase().matches(&format!(" {word}")).count();
    let mut mentions: Vec<(usize, &str)> = PAGES
        .iter()
        .map(|(topic, text)| (count(text), *topic))
        .filter(|(count, _)| *count > 0 && !word.is_empty())
        .collect();
    mentions.sort();
    let most = mentions.iter().rev().take(3).map(|(_, topic)| topic);
    error.hint(match join(most, ", ").as_str() {
        "" => "to list all pages: cluster manual".to_owned(),
        most => format!("these mention it: {most}; to list all pages: cluster manual"),
    })
}
