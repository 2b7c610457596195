//! Turns a page from Markdown into text for a terminal.
//!
//! The parser's events fill a list of styled words. The end of a paragraph, a heading or an item breaks those words into
//! lines. Code keeps its lines and gets no indent, so that a reader can copy a Python file from the screen. A link becomes
//! the command that opens it.

use anstyle::{AnsiColor, Style};
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use crate::base::wrap;

const HEADING: Style = Style::new().bold().underline();
const CODE: Style = AnsiColor::Cyan.on_default();
const RULE: Style = Style::new().dimmed();

/// Longer lines are hard to read, also on a wide screen.
const MAX_WIDTH: usize = 100;

/// Its words may have colours, and no line break divides them.
type Cell = Vec<String>;

#[derive(Default)]
struct Printer<'a> {
    topic: &'a str,
    width: usize,
    lines: Vec<String>,
    words: Vec<String>,
    /// Whether the next character continues the last word.
    is_in_word: bool,
    styles: Vec<Style>,
    /// The next number of each open list; `None` for bullets.
    lists: Vec<Option<u64>>,
    /// The bullet or number for the next line.
    marker: Option<String>,
    link: String,
    rows: Vec<Vec<Cell>>,
    is_in_code: bool,
    /// The name under which the reader saves the next block of code.
    file: Option<String>,
}

pub(super) fn render(topic: &str, markdown: &str, width: usize) -> String {
    let mut printer = Printer {
        topic,
        width: width.min(MAX_WIDTH),
        ..Printer::default()
    };
    for event in Parser::new_ext(markdown, Options::ENABLE_TABLES) {
        match event {
            Event::Start(tag) => printer.start(tag),
            Event::End(tag) => printer.end(tag),
            Event::Text(text) if printer.is_in_code => {
                printer.lines.extend(text.lines().map(str::to_owned));
            }
            Event::Text(text) | Event::InlineHtml(text) => printer.add(&text),
            // A command stays on one line, so that the reader can copy it.
            Event::Code(code) => printer.extend_word(&code, CODE),
            Event::SoftBreak | Event::HardBreak => printer.add(" "),
            Event::Html(comment) => {
                let orders = ["<!-- file ", "<!-- change "];
                let name = orders.iter().find_map(|it| comment.trim().strip_prefix(it));
                printer.file = name.map(|name| name.trim_end_matches(" -->").to_owned());
            }
            _ => {}
        }
    }
    printer.lines.join("\n").trim_end().to_owned()
}

impl Printer<'_> {
    fn start(&mut self, tag: Tag) {
        match tag {
            Tag::Heading { .. } => self.styles.push(HEADING),
            Tag::Strong => self.styles.push(Style::new().bold()),
            Tag::Emphasis => self.styles.push(Style::new().italic()),
            Tag::Link { dest_url, .. } => self.link = dest_url.into_string(),
            Tag::Image { dest_url, .. } => {
                self.add("Picture: ");
                self.link = dest_url.into_string();
            }
            Tag::List(first) => {
                self.break_lines();
                self.lists.push(first);
            }
            Tag::Item => {
                let number = self.lists.last_mut().and_then(Option::as_mut);
                self.marker = Some(number.map_or("-".to_owned(), |number| {
                    *number += 1;
                    format!("{}.", *number - 1)
                }));
            }
            Tag::TableHead | Tag::TableRow => self.rows.push(Vec::new()),
            Tag::CodeBlock(_) => {
                self.break_lines();
                let name = self.file.take().map(|name| format!("── {name} "));
                self.rule(&name.unwrap_or_default());
                self.is_in_code = true;
            }
            _ => {}
        }
    }

    fn end(&mut self, tag: TagEnd) {
        match tag {
            TagEnd::Heading(_) => {
                self.styles.pop();
                self.end_block();
            }
            TagEnd::Strong | TagEnd::Emphasis => drop(self.styles.pop()),
            TagEnd::Link | TagEnd::Image => self.add_target(),
            TagEnd::Paragraph => self.end_block(),
            TagEnd::Item => self.break_lines(),
            TagEnd::List(_) => {
                self.lists.pop();
                if self.lists.is_empty() {
                    self.end_block();
                }
            }
            TagEnd::TableCell => {
                let cell = self.take_words();
                self.rows.last_mut().expect("a row is open").push(cell);
            }
            TagEnd::Table => self.end_table(),
            TagEnd::CodeBlock => {
                self.is_in_code = false;
                self.rule("");
                self.end_block();
            }
            _ => {}
        }
    }

    fn add(&mut self, text: &str) {
        let style = self.styles.last().copied().unwrap_or_default();
        for (index, part) in text.split(' ').enumerate() {
            self.is_in_word &= index == 0;
            self.extend_word(part, style);
        }
    }

    fn extend_word(&mut self, text: &str, style: Style) {
        if text.is_empty() {
            return;
        }
        if !std::mem::replace(&mut self.is_in_word, true) {
            self.words.push(String::new());
        }
        let word = self.words.last_mut().expect("a word is open");
        *word += &format!("{style}{text}{style:#}");
    }

    fn add_target(&mut self) {
        let link = std::mem::take(&mut self.link);
        self.add(" (");
        if link.contains("://") {
            self.add(&link);
        } else if let Some(path) = link.strip_prefix("../../") {
            self.add(&format!("{path} in the source of cluster"));
        } else {
            let own = if link.starts_with('#') {
                self.topic
            } else {
                ""
            };
            let command = format!("cluster manual {own}{}", link.replace(".md", ""));
            self.extend_word(&command, CODE);
        }
        self.add(")");
    }

    fn take_words(&mut self) -> Vec<String> {
        self.is_in_word = false;
        std::mem::take(&mut self.words)
    }

    fn break_lines(&mut self) {
        let (words, indent) = (self.take_words(), 3 * self.lists.len());
        if !words.is_empty() {
            let marker = self.marker.take().map(|marker| marker + " ");
            let start = format!("{:>indent$}", marker.unwrap_or_default());
            self.fill(&start, indent, &words);
        }
    }

    fn fill(&mut self, start: &str, indent: usize, words: &[String]) {
        let lines = wrap::fill(start, indent, words, self.width);
        self.lines.extend(lines);
    }

    fn end_block(&mut self) {
        self.break_lines();
        if self.lines.last().is_some_and(|line| !line.is_empty()) {
            self.lines.push(String::new());
        }
    }

    fn rule(&mut self, label: &str) {
        let width = self.width;
        self.lines.push(format!("{RULE}{label:─<width$}{RULE:#}"));
    }

    fn end_table(&mut self) {
        let rows = std::mem::take(&mut self.rows);
        let widest = |column: usize| rows.iter().map(|row| width_of(&row[column])).max();
        let widths: Vec<usize> = (0..rows[0].len()).filter_map(widest).collect();
        if widths.iter().sum::<usize>() + 2 * (widths.len() - 1) <= self.width {
            self.print_columns(&rows, &widths);
        } else {
            self.print_records(&rows[0], &rows[1..]);
        }
        self.end_block();
    }

    fn print_columns(&mut self, rows: &[Vec<Cell>], widths: &[usize]) {
        let pad = |(cell, width): (&Cell, &usize)| {
            cell.join(" ") + &" ".repeat(width + 2 - width_of(cell))
        };
        for (index, row) in rows.iter().enumerate() {
            let line: String = row.iter().zip(widths).map(pad).collect();
            self.lines.push(line.trim_end().to_owned());
            if index == 0 {
                let rules: Vec<String> = widths.iter().map(|width| "─".repeat(*width)).collect();
                self.lines
                    .push(format!("{RULE}{}{RULE:#}", rules.join("  ")));
            }
        }
    }

    /// A table that is too wide becomes a list, in which each cell follows the title of its column.
    fn print_records(&mut self, titles: &[Cell], rows: &[Vec<Cell>]) {
        for row in rows {
            let cells = titles.iter().zip(row).filter(|(_, cell)| !cell.is_empty());
            for (index, (title, cell)) in cells.enumerate() {
                let mut words = title.clone();
                if let Some(last) = words.last_mut() {
                    last.push(':');
                }
                words.extend_from_slice(cell);
                self.fill(if index == 0 { " - " } else { "   " }, 5, &words);
            }
        }
    }
}

fn width_of(cell: &[String]) -> usize {
    wrap::width_of(&cell.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plain(markdown: &str, width: usize) -> String {
        anstream::adapter::strip_str(&render("chaos", markdown, width)).to_string()
    }

    #[test]
    fn prose_and_lists_fit_the_width() {
        let markdown = "# Title\n\nOne **two**,\nthree `a b` four five.\n\n1. six seven eight nine\n   - ten\n2. end";
        assert_eq!(
            plain(markdown, 16),
            "Title\n\nOne two, three\na b four five.\n\n1. six seven\n   eight nine\n    - ten\n2. end"
        );
    }

    #[test]
    fn link_becomes_the_command_that_opens_it() {
        assert_eq!(
            plain("See [a](hunt.md), [b](#c) and [d](../../scripts/e).", 100),
            "See a (cluster manual hunt), b (cluster manual chaos#c) and d (scripts/e in the source of cluster)."
        );
    }

    #[test]
    fn picture_becomes_its_description_and_its_file() {
        assert_eq!(
            plain("![Two leaders](../../scripts/a.png)", 100),
            "Picture: Two leaders (scripts/a.png in the source of cluster)"
        );
    }

    #[test]
    fn code_keeps_its_lines_and_shows_its_file() {
        assert_eq!(
            plain(
                "<!-- file a.py -->\n```python\nif a:\n\n    print(a, a, a)\n```",
                10
            ),
            "── a.py ──\nif a:\n\n    print(a, a, a)\n──────────"
        );
    }

    #[test]
    fn table_that_is_too_wide_becomes_a_list() {
        let table = "| key | meaning |\n|---|---|\n| `a` | the first one |";
        assert_eq!(
            plain(table, 18),
            "key  meaning\n───  ─────────────\na    the first one"
        );
        assert_eq!(
            plain(table, 17),
            " - key: a\n   meaning: the\n     first one"
        );
    }
}
