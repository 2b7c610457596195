//! `manual`: lists the pages and the schemas of `src/manual`, or prints one. They are compiled in, because an installed
//! program has no checkout.
//!
//! A pipe gets the Markdown of a page. A terminal gets text that fits its width, through the pager.

mod contents;
mod pager;
mod terminal;

use clap::Args;
use clap_complete::{ArgValueCandidates, CompletionCandidate};
use pulldown_cmark::{Event, Parser, Tag};
use serde::Serialize;

use self::contents::{OTHER_NAMES, PAGES, SCHEMAS, Source};
use crate::base::text::{clean_lines, join};
use crate::cli::shared::{CliError, GlobalArgs, out};

/// List the pages of the manual, or show one
///
/// In a terminal, the page opens in the pager set by PAGER, or in `less` by default. Press q to quit. Piped output is
/// Markdown.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster manual start
  cluster manual chaos#the-verdict
  cluster manual --schema scenario")]
pub(crate) struct Manual {
    /// Name of a page or a command
    #[arg(value_name = "TOPIC", add = ArgValueCandidates::new(topics))]
    topic: Option<String>,
    /// Print the schema named TOPIC (for a file, a report or an API), or list all schemas
    #[arg(long)]
    schema: bool,
}

#[derive(Serialize)]
struct Page {
    topic: &'static str,
    title: &'static str,
    group: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<&'static str>,
}

impl Source {
    fn page(&self) -> Page {
        let first = self.text.lines().next().unwrap_or_default();
        Page {
            topic: self.topic,
            title: first.trim_start_matches("# "),
            group: self.group,
            text: None,
        }
    }
}

fn topics() -> Vec<CompletionCandidate> {
    let names = PAGES.iter().map(|source| source.topic);
    names.map(CompletionCandidate::new).collect()
}

pub(crate) fn run(args: &Manual, global: &GlobalArgs) -> Result<(), CliError> {
    match (&args.topic, args.schema) {
        (None, false) => list(global),
        (None, true) => list_schemas(global),
        (Some(name), true) => print_schema(name),
        (Some(wanted), false) => show(wanted, global),
    }
}

fn show(wanted: &str, global: &GlobalArgs) -> Result<(), CliError> {
    // Pages link to each other as faults.md or check.md#limits, and readers copy that.
    let link = wanted.to_lowercase();
    let (name, anchor) = split_link(&link);
    let name = name
        .trim_start_matches("src/manual/")
        .trim_end_matches(".md");
    let mut others = OTHER_NAMES.iter();
    let other = others.find(|(_, names)| names.split(' ').any(|other| other == name));
    let (name, part) = other.map_or((name, ""), |(link, _)| split_link(link));
    let found = PAGES.iter().find(|source| source.topic == name);
    let source = found.ok_or_else(|| no_page(wanted))?;
    let part = section(source.text, part);
    let text = part.unwrap_or(source.text);
    if global.json {
        return out::print_json(&Page {
            text: Some(text),
            ..source.page()
        });
    }
    let Some(width) = out::width() else {
        // The comments are orders to the test of the examples.
        let lines = text.lines().filter(|line| !line.starts_with("<!-- "));
        return out::print_exactly(&join(lines, "\n"), clean_lines);
    };
    let markdown = match section(source.text, anchor).or(part) {
        Some(section) => format!("{section}\n\nFor the whole page: `cluster manual {name}`"),
        None => text.to_owned(),
    };
    pager::show(&terminal::render(name, &markdown, width))
}

/// Returns the page and the anchor.
fn split_link(link: &str) -> (&str, &str) {
    link.split_once('#').unwrap_or((link, ""))
}

fn list_schemas(global: &GlobalArgs) -> Result<(), CliError> {
    if global.json {
        let rows = SCHEMAS
            .iter()
            .map(|it| serde_json::json!({ "name": it.name, "about": it.about }));
        return out::print_json(&Vec::from_iter(rows));
    }
    let rows = SCHEMAS
        .iter()
        .map(|it| format!("{:<16}{}", it.name, it.about));
    out::print(&join(rows, "\n"))?;
    out::note(global, "to print one: cluster manual --schema NAME");
    Ok(())
}

fn print_schema(name: &str) -> Result<(), CliError> {
    let Some(schema) = SCHEMAS.iter().find(|schema| schema.name == name) else {
        let error = CliError::usage(format!("there is no schema {name:?}"));
        return Err(error.hint("to list all schemas: cluster manual --schema"));
    };
    out::print_exactly(schema.text.trim_end(), clean_lines)
}

/// Returns the section with this anchor, up to the next heading of its own or a higher level.
fn section<'a>(text: &'a str, anchor: &str) -> Option<&'a str> {
    let events = Parser::new(text).into_offset_iter();
    let mut headings = events.filter_map(|(event, range)| match event {
        Event::Start(Tag::Heading { level, .. }) => Some((level, range)),
        _ => None,
    });
    let (level, own) = headings.find(|(_, range)| anchor_of(&text[range.clone()]) == anchor)?;
    let next = headings.find(|(other, _)| *other <= level);
    Some(&text[own.start..next.map_or(text.len(), |(_, range)| range.start)])
}

/// Returns the name by which a link on GitHub points to `heading`.
fn anchor_of(heading: &str) -> String {
    let words = heading.trim_start_matches('#').trim().to_lowercase();
    let words = words.replace(' ', "-");
    words.replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "")
}

fn list(global: &GlobalArgs) -> Result<(), CliError> {
    let pages: Vec<Page> = PAGES.iter().map(Source::page).collect();
    if global.json {
        return out::print_json(&pages);
    }
    let groups = pages.chunk_by(|a, b| a.group == b.group).map(|pages| {
        let rows = pages
            .iter()
            .map(|it| format!("  {:<12}{}", it.topic, it.title));
        format!("{}:\n{}", pages[0].group, join(rows, "\n"))
    });
    let (text, hint) = (join(groups, "\n\n"), "to read a page: cluster manual TOPIC");
    if out::width().is_some() {
        // The list is longer than many screens, and its first pages must not scroll away.
        return pager::show(&format!("{hint}\n\n{text}"));
    }
    out::print(&text)?;
    out::note(global, hint);
    Ok(())
}

/// Names a topic that is spelled alike, or else the pages that use the word most often.
fn no_page(wanted: &str) -> CliError {
    let word = wanted.trim().to_lowercase();
    let error = CliError::usage(format!("the manual has no page {wanted:?}"));
    let is_alike = |topic: &&str| word.len() > 3 && strsim::osa_distance(topic, &word) == 1;
    let others = OTHER_NAMES.iter().flat_map(|(_, names)| names.split(' '));
    let mut names = PAGES.iter().map(|source| source.topic).chain(others);
    if let Some(topic) = names.find(is_alike) {
        return error.hint(format!("try: cluster manual {topic}"));
    }
    let count = |text: &str| text.to_lowercase().matches(&format!(" {word}")).count();
    let mut mentions: Vec<(usize, &str)> = PAGES
        .iter()
        .map(|source| (count(source.text), source.topic))
        .filter(|(count, _)| *count > 0 && !word.is_empty())
        .collect();
    mentions.sort();
    let most = mentions.iter().rev().take(3).map(|(_, topic)| topic);
    error.hint(match join(most, ", ").as_str() {
        "" => "to list all pages: cluster manual".to_owned(),
        most => format!("these mention it: {most}; to list all pages: cluster manual"),
    })
}
