//! Writes the rows of a diagram as Mermaid text.
//!
//! Keys, values and names may hold anything, and Mermaid gives many characters a meaning: `;` ends a statement, `#` and
//! `%%` begin comments, `<br>` breaks a line, and `$$` begins a formula. So only known characters stay, and each other
//! one becomes an entity such as `#59;`. Participants get ids of our own, because a node may be called `end`.

use std::fmt::Write as _;

use crate::base::event::event_text::say;
use crate::base::text::{clean, cut};
use crate::front::sequence::rows::{ArrowKind, Participant, Place, Row};
use crate::front::sequence::run::Run;
use crate::front::sequence::{Diagram, MAX_CHARACTERS};

/// In characters. Mermaid makes the picture as wide as its longest line needs.
const LINE_WIDTH: usize = 60;
const MAX_TEXT: usize = 300;

/// A larger cluster shows only the nodes that take part.
const FEW_NODES: usize = 9;

const PLAIN_PUNCTUATION: &str = " =,.()[]/-_?!+'\"";

/// `omitted` arrows came before `rows`. With `must_fit`, further rows are omitted until Mermaid accepts the text.
pub(super) fn write(run: &Run, mut rows: &[Row], mut omitted: usize, must_fit: bool) -> Diagram {
    loop {
        let diagram = Diagram {
            text: text(run, rows, omitted),
            arrows: rows.iter().filter(|row| row.is_arrow()).count(),
        };
        if !must_fit || diagram.characters() < MAX_CHARACTERS {
            return diagram;
        }

        let (oldest, rest) = rows.split_at(rows.len().div_ceil(10));
        omitted += oldest.iter().filter(|row| row.is_arrow()).count();
        rows = rest;
    }
}

fn text(run: &Run, rows: &[Row], omitted: usize) -> String {
    let nodes = nodes(run, rows);
    let id = |participant: Participant| match participant {
        Participant::Client => "C".to_owned(),
        Participant::Node(name) => format!(
            "N{}",
            nodes.iter().take_while(|node| **node != name).count() + 1
        ),
    };
    let last = nodes
        .last()
        .map_or(Participant::Client, |node| Participant::Node(node));
    let everywhere = format!("Note over C,{}", id(last));

    let mut lines = vec!["participant C as Client".to_owned()];
    for node in &nodes {
        lines.push(format!(
            "participant {} as {}",
            id(Participant::Node(node)),
            escape(node)
        ));
    }
    if omitted > 0 {
        let note = say!(
            run.lang,
            "earlier arrows omitted: {omitted}",
            "flèches précédentes omises : {omitted}"
        );
        lines.push(format!("{everywhere}: {note}"));
    }

    for row in rows {
        let place = match row.place {
            Place::Arrow(from, kind, to) => format!("{}{}{}", id(from), arrow(kind), id(to)),
            Place::Note(node) => format!("Note over {}", id(Participant::Node(node))),
            Place::Everywhere => everywhere.clone(),
        };
        lines.push(format!("{place}: {}", label(row)));
    }
    format!("sequenceDiagram\n    {}\n", lines.join("\n    "))
}

/// Returns the nodes in the order of the cluster, and then those that were removed from it.
fn nodes<'a>(run: &'a Run, rows: &[Row<'a>]) -> Vec<&'a str> {
    let mut taking_part = Vec::new();
    for row in rows {
        let ends = match row.place {
            Place::Arrow(from, _, to) => [from, to],
            Place::Note(node) => [Participant::Node(node); 2],
            Place::Everywhere => continue,
        };

        for end in ends {
            if let Participant::Node(node) = end
                && !taking_part.contains(&node)
            {
                taking_part.push(node);
            }
        }
    }

    let mut nodes = Vec::from_iter(run.nodes.iter().map(|node| node.as_str()));
    nodes.retain(|node| run.nodes.len() <= FEW_NODES || taking_part.contains(node));

    taking_part.retain(|node| !nodes.contains(node));
    [nodes, taking_part].concat()
}

fn arrow(kind: ArrowKind) -> &'static str {
    match kind {
        ArrowKind::Request => "->>",
        ArrowKind::Response => "-->>",
        ArrowKind::Lost => "-x",
    }
}

fn label(row: &Row) -> String {
    let mut lines = wrap(&row.text);
    lines.extend(row.remark.iter().flat_map(|remark| wrap(remark)));

    Vec::from_iter(lines.iter().map(|line| escape(line))).join("<br/>")
}

fn wrap(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();

    // XML, and therefore SVG, allows neither of these.
    let text = clean(text).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}");

    for word in cut(&text, MAX_TEXT).split(' ') {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < LINE_WIDTH => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

fn escape(text: &str) -> String {
    let mut escaped = String::new();
    let mut characters = text.chars().peekable();

    while let Some(character) = characters.next() {
        let is_plain = match character {
            // After the word `style`, Mermaid takes `:#59;` for a colour, and removes its semicolon.
            ':' => characters.peek() == Some(&' '),
            // Mermaid marks entities with the first two, and JavaScript ends a line at the others.
            '°' | '¶' | '\u{2028}' | '\u{2029}' => false,
            _ => !character.is_ascii_punctuation() || PLAIN_PUNCTUATION.contains(character),
        };

        if is_plain {
            escaped.push(character);
        } else {
            write!(escaped, "#{};", u32::from(character)).expect("a string takes any text");
        }
    }
    escaped
}
