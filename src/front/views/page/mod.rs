//! Draws a history and its verdict as one HTML file. It loads nothing from the network and is readable without scripts.

use std::fmt::Write;

use crate::front::views::lanes::{Lanes, escape};
use crate::trials::record::{Record, Verdict};

/// Returns the class that gives a verdict its colour.
pub(super) fn class(verdict: Verdict) -> &'static str {
    verdict.choose(["good", "bad", "unknown"])
}

#[derive(Debug, Clone)]
pub(crate) struct Page<'a> {
    /// The name of the history, such as its file.
    pub name: &'a str,
    pub record: &'a Record,
    /// Short facts about the history: `12 operations`.
    pub facts: Vec<String>,
    /// Paragraphs that explain the verdict.
    pub words: Vec<String>,
    /// The few operations that contradict each other.
    pub why: Option<Lanes<'a>>,
    /// The full history, usually a section for each key.
    pub sections: Vec<Section<'a>>,
}

#[derive(Debug, Clone)]
pub(crate) struct Section<'a> {
    /// The title, usually the key.
    pub name: String,
    pub verdict: Verdict,
    pub note: String,
    pub lanes: Lanes<'a>,
}

/// A larger drawing is too slow in a browser.
const MAX_DRAWN: usize = 20_000;

impl Page<'_> {
    pub(crate) fn html(&self) -> String {
        let verdict = self.record.last_line();
        let drawn = self.drawn_sections();
        let left_out = self.sections.len() - drawn.len();
        let mut sections = String::new();
        if left_out > 0 {
            let _ = writeln!(
                sections,
                "<p class=note>{left_out} of {} sections are not drawn, because the history is too large. Their names are in italics above.</p>",
                self.sections.len()
            );
        }
        let open = self.open_section();
        for at in &drawn {
            sections.push_str(&self.sections[*at].html(*at, *at == open));
        }
        let why = self
            .why
            .as_ref()
            .map_or(String::new(), |lanes| lanes.html() + &lanes.list());
        format!(
            "{start}{header}<main>\n<section class=why>\n{words}{why}</section>\n{nav}{LEGEND}{sections}</main>\n\
             <script>\n{SCRIPT}</script>\n</html>\n",
            start = html_start(&format!("{}: {}", self.name, verdict), "", true),
            header = html_header(
                class(self.record.verdict()),
                self.name,
                &verdict,
                &self.facts
            ),
            words = paragraphs(&self.words),
            nav = self.nav(&drawn),
        )
    }

    /// Returns the sections to draw: as many as fit into [`MAX_DRAWN`], and all to which the explanation links.
    fn drawn_sections(&self) -> Vec<usize> {
        let mut operations = 0;
        let mut is_drawn = |section: &Section| {
            operations += section.lanes.operations.len();
            operations <= MAX_DRAWN || section.is_linked()
        };
        let all = self.sections.iter().enumerate();
        all.filter(|(_, section)| is_drawn(section))
            .map(|(at, _)| at)
            .collect()
    }

    /// Returns the section that is open at first: one to which the explanation links, if there is one.
    fn open_section(&self) -> usize {
        let linked = self.sections.iter().position(Section::is_linked);
        linked.unwrap_or(0)
    }

    fn nav(&self, drawn: &[usize]) -> String {
        if self.sections.len() < 2 {
            return String::new();
        }
        let link = |(at, section): (usize, &Section)| {
            let (tone, name) = (class(section.verdict), escape(&section.name));
            match drawn.binary_search(&at) {
                Ok(_) => format!("<a class={tone} href=#s{at}>{name}</a>"),
                Err(_) => format!("<a class=\"{tone} left\">{name}</a>"),
            }
        };
        let links: String = self.sections.iter().enumerate().map(link).collect();
        format!("<nav aria-label=keys>{links}</nav>\n")
    }
}

impl Section<'_> {
    /// Returns whether the section has operations of the page's explanation.
    pub(crate) fn is_linked(&self) -> bool {
        self.lanes.is_link_target && !self.lanes.marked.is_empty()
    }

    fn html(&self, at: usize, is_open: bool) -> String {
        format!(
            "<details id=s{at} class={}{}>\n<summary><h2>{}</h2><p>{}</p></summary>\n{}</details>\n",
            class(self.verdict),
            if is_open { " open" } else { "" },
            escape(&self.name),
            escape(&self.note),
            self.lanes.html()
        )
    }
}

const LEGEND: &str = "<ul class=legend aria-label=legend><li><i class=r></i>read</li><li><i class=w></i>write</li>\
    <li><i class=a></i>append, add</li><li><i class=c></i>compare-and-set</li><li><i class=d></i>delete</li>\
    <li><i class=\"w open\"></i>no response</li><li><b></b>takes effect here, in the order found</li>\
    <li><i class=\"r bad\"></i>contradict each other</li></ul>\n";

/// Returns the beginning of a page, up to its header. The page can load nothing, and runs scripts only if it has some.
pub(super) fn html_start(title: &str, style: &str, has_scripts: bool) -> String {
    let scripts = if has_scripts {
        "; script-src 'unsafe-inline'"
    } else {
        ""
    };
    format!(
        "<!doctype html>\n<html lang=en>\n<meta charset=utf-8>\n\
         <meta name=viewport content=\"width=device-width,initial-scale=1\">\n\
         <meta http-equiv=Content-Security-Policy content=\"default-src 'none'; style-src 'unsafe-inline'{scripts}\">\n\
         <title>{}</title>\n<style>\n{STYLE}{style}</style>\n",
        escape(title)
    )
}

pub(super) fn html_header(class: &str, name: &str, verdict: &str, facts: &[String]) -> String {
    let items: String = facts
        .iter()
        .map(|fact| format!("<li>{}</li>", escape(fact)))
        .collect();
    let list = match items.is_empty() {
        true => String::new(),
        false => format!("<ul class=facts>{items}</ul>\n"),
    };
    format!(
        "<header class={class}>\n<h1>{}</h1>\n<p class=verdict>{}</p>\n{list}</header>\n",
        escape(name),
        escape(verdict)
    )
}

pub(super) fn paragraphs(texts: &[String]) -> String {
    texts
        .iter()
        .map(|text| format!("<p>{}</p>\n", escape(text)))
        .collect()
}

const STYLE: &str = include_str!("page.css");

const SCRIPT: &str = include_str!("page.js");
