//! Breaks prose into lines that fit a terminal. Output to a pipe or a file has no width, and keeps its lines.
//!
//! [`split`] cuts a line into the parts that must stay whole, and [`fill`] puts as many of them on each line as fit:
//!
//! ```text
//! ! 1 write is only on node-1; to get it
//!   back: cluster revive node-1 node-2
//! ```
//!
//! A part is a word, a command, a quoted value, a flag with its value, or a number with its unit. One that is wider than
//! the terminal gets a line of its own, which the terminal continues, so that it can still be copied.
//!
//! A message is plain text by now, so a command is recognized by its form. A wrong guess only moves a line break.

use std::os::fd::AsFd;

use anstream::adapter::strip_str;
use ratatui_core::text::Span;

/// A line with this indent is for copying into a shell, so it is never broken.
pub(crate) const VERBATIM: &str = "        ";

/// The programs besides `cluster` that hints name after a colon.
const PROGRAMS: &str = "apt brew cargo chmod cp curl docker docker-compose etcdctl eval export git kill mkdir mv pip \
    rm sh sudo truncate ulimit unset";
/// After any other word, `cluster` is a noun.
const WORDS_BEFORE_COMMAND: [&str; 10] = [
    "avec", "by", "or", "ou", "run", "then", "try", "type", "use", "with",
];
const UNITS: [&str; 8] = ["%", "µs", "ms", "s", "KiB", "MiB", "GiB", "TiB"];
/// French puts a space before these marks.
const CLOSING_MARKS: [char; 5] = [';', ':', '?', '!', '»'];

/// Returns how many columns the terminal has; `None` if `stream` is no terminal, or has no size.
pub(crate) fn columns_of(stream: impl AsFd) -> Option<usize> {
    let size = rustix::termios::tcgetwinsize(stream).ok()?;

    Some(size.ws_col.into()).filter(|columns| *columns > 0)
}

/// Wraps `text` if standard error is a terminal.
pub(crate) fn for_stderr(text: &str) -> String {
    match columns_of(std::io::stderr()) {
        Some(width) => wrap(text, width),
        None => text.to_owned(),
    }
}

/// Breaks each line of `text` that takes more than `width` columns.
pub(crate) fn wrap(text: &str, width: usize) -> String {
    let mut lines = Vec::new();

    for line in text.split('\n') {
        if width_of(line) <= width || line.starts_with(VERBATIM) {
            lines.push(line.to_owned());
        } else {
            lines.extend(fill("", hanging_indent(line, width), &split(line), width));
        }
    }

    lines.join("\n")
}

/// Fills lines of `width` columns with `parts`. The first line begins with `start`, and the others with `indent` spaces.
pub(crate) fn fill(start: &str, indent: usize, parts: &[String], width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = start.to_owned() + parts.first().map_or("", String::as_str);
    let mut column = width_of(&line);

    for part in parts.iter().skip(1) {
        let length = width_of(part);
        let room = width.checked_sub(width_of(part.trim_start()));

        let fits = column + 1 + length <= width;
        let fits_nowhere = column <= indent && room.is_none();
        if fits || fits_nowhere || part.trim().is_empty() {
            line.push(' ');
            line.push_str(part);
            column += 1 + length;
            continue;
        }

        // A long command gives up some of its indent if it then fits.
        let next = " ".repeat(indent.min(room.unwrap_or(indent))) + part.trim_start();

        column = width_of(&next);
        lines.push(std::mem::replace(&mut line, next));
    }

    lines.push(line);
    lines
}

/// Returns how many columns `text` takes. Colours take none.
pub(crate) fn width_of(text: &str) -> usize {
    strip_str(text).map(|plain| Span::raw(plain).width()).sum()
}

/// Text in a column, as in `because   not replicated`, continues in that column. Other text is indented by two more.
fn hanging_indent(line: &str, width: usize) -> usize {
    let beginning = String::from_iter(strip_str(line).flat_map(str::chars).take(width / 3));
    let margin = beginning.len() - beginning.trim_start().len();

    match beginning.trim().rfind("  ") {
        Some(gap) => width_of(&beginning[..margin + gap + 2]),
        None => margin + 2,
    }
}

/// Cuts a line at each space where it may break. Further spaces stay at the beginning of the next part.
pub(crate) fn split(line: &str) -> Vec<String> {
    let styled = Vec::from_iter(line.split(' '));
    let words = Vec::from_iter(styled.iter().map(|word| strip_str(word).to_string()));

    let mut parts: Vec<String> = Vec::new();
    let mut start = 0;
    while start < words.len() {
        let (before, rest) = words.split_at(start);
        let count = if begins_command(before, &rest[0]) {
            length_of_command(rest)
        } else {
            length_of_value(rest)
        };
        let part = styled[start..start + count].join(" ");

        match parts.last_mut() {
            Some(last) if is_bound(before, &rest[0]) => {
                last.push(' ');
                last.push_str(&part);
            }
            _ => parts.push(part),
        }
        start += count;
    }

    parts
}

fn begins_command(before: &[String], word: &str) -> bool {
    let previous = before.last().map_or("", String::as_str);

    match word {
        "(cluster" => true,
        "cluster" => {
            let follows_word = previous.ends_with(char::is_alphanumeric) && !is_variable(previous);
            !follows_word || WORDS_BEFORE_COMMAND.contains(&previous)
        }
        _ => {
            let begins_clause = previous.ends_with([':', ';']) || previous == "or";
            begins_clause && PROGRAMS.split(' ').any(|program| program == word)
        }
    }
}

/// Returns how many of `words` form the command that begins with the first. It ends with its clause, or its column.
fn length_of_command(words: &[String]) -> usize {
    let mut quotes = Quotes::default();

    for (position, word) in words.iter().enumerate() {
        if !quotes.is_open() {
            // The user's own command follows `--`, and may have any punctuation.
            if word == "--" {
                break;
            }
            if position > 0 && (word.is_empty() || word.starts_with('(')) {
                return position;
            }
        }

        quotes.read(word, true);
        let ends_sentence = word.ends_with('.') && !word.trim_matches(['.', '/']).is_empty();
        if !quotes.is_open() && (ends_sentence || word.ends_with([';', ',', ')'])) {
            return position + 1;
        }
    }

    words.len()
}

/// Returns how many of `words` a quote or a JSON bracket in the first one covers. A value that was cut short has no end.
fn length_of_value(words: &[String]) -> usize {
    let mut quotes = Quotes::default();

    // `[node-1]` and `[press Enter]` are prose.
    let inside = words[0].strip_prefix(['[', '{']);
    let is_json = inside.is_some_and(|inside| !inside.starts_with(char::is_alphabetic));

    let last = words.iter().position(|word| {
        quotes.read(word, false);
        !quotes.is_open() && (!is_json || quotes.brackets == 0)
    });
    last.map_or(words.len(), |last| last + 1)
}

/// Returns whether `word` must stay on the line of the words `before` it.
fn is_bound(before: &[String], word: &str) -> bool {
    let Some((previous, earlier)) = before.split_last() else {
        return false;
    };

    let ends_clause = previous.ends_with([';', ',', ':', '.', ')']);
    let is_value_of_flag = is_flag(previous);
    let is_next_flag = is_flag(word) && earlier.last().is_some_and(|flag| is_flag(flag));
    let is_option = (is_value_of_flag || is_next_flag) && !ends_clause;

    let unit = word.trim_end_matches([';', ',', ':', '.', ')']);
    let is_unit = previous.ends_with(|c: char| c.is_ascii_digit()) && UNITS.contains(&unit);
    let is_term = previous == "term" && word.starts_with(|c: char| c.is_ascii_digit());

    let is_assignment =
        previous == "=" || word == "=" || is_variable(previous) && word == "cluster";
    let is_mark = previous == "«" || word.starts_with(CLOSING_MARKS);

    previous.is_empty() || is_option || is_unit || is_term || is_assignment || is_mark
}

fn is_flag(word: &str) -> bool {
    word.starts_with("--")
}

/// Recognizes `CLUSTER_LOG=debug`.
fn is_variable(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_uppercase()) && word.contains('=')
}

/// Follows the quotes of a shell or of JSON from word to word.
#[derive(Default)]
struct Quotes {
    open: Option<char>,
    /// How many brackets are open.
    brackets: usize,
}

impl Quotes {
    fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// Outside a command, a single quote inside a word is an apostrophe.
    fn read(&mut self, word: &str, is_command: bool) {
        let mut characters = word.trim_start_matches('(').chars().enumerate();

        while let Some((position, character)) = characters.next() {
            match (self.open, character) {
                (Some(open), _) if character == open => self.open = None,
                (None | Some('"'), '\\') => drop(characters.next()),
                (None, '[' | '{') => self.brackets += 1,
                (None, ']' | '}') => self.brackets = self.brackets.saturating_sub(1),
                (None, '"' | '`') => self.open = Some(character),
                (None, '\'') if is_command || position == 0 => self.open = Some(character),
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prose_breaks_at_words_and_continues_with_an_indent() {
        assert_eq!(wrap("  one two three", 10), "  one two\n    three");
        assert_eq!(wrap("short\n\nlines\n", 10), "short\n\nlines\n");
        assert_eq!(
            wrap("  why   the leader's log wins and more", 30),
            "  why   the leader's log wins\n        and more"
        );
        assert_eq!(wrap("lost: x  (since 3s)", 12), "lost: x\n  (since 3s)");
    }

    #[test]
    fn colours_take_no_columns_and_wide_characters_take_two() {
        let coloured = "\x1b[36m[node-1]\x1b[0m leads";

        assert_eq!(wrap(coloured, 14), coloured);
        assert_eq!(wrap("👑👑👑 leads", 11), "👑👑👑\n  leads");
    }

    /// In each row, `|` marks the places where the line may break.
    #[test]
    fn commands_and_values_stay_whole() {
        let rows = [
            "to|undo|it:|cluster heal cut-1;|or|wait",
            "the|cluster|stops|here",
            "cut|off| (began|1s|ago;|cluster heal cut-1)|since",
            "type|cluster put a 'x, y; z'.|Then|read",
            "see:|cluster put a 'it'\\''s, so' --to node-1|(once)",
            "again:|cluster sweep --compose . -- pytest -k a, b",
            "try:|CLUSTER_LOG=debug cluster up,|please",
            "missing:|apt install etcd-server,|or|brew install etcd",
            "use|`cluster kill 1`|and|'a b'|here",
            "stores|name = \"a \\\" b; c\"|from|node-1",
            "stores|name = \"cut short…",
            "has|a = {\"b\": [1, 2], \"c\": \"} \"}|[press|Enter]",
            "first:|cp -Rp data saved;|then|go",
            "ports:|--port 0 --control-port 0;|or|--raft,|too",
            "the|leader's|log|took|100 ms,|in|term 2",
            "il|dit :|« non » !",
        ];

        for row in rows {
            assert_eq!(split(&row.replace('|', " ")).join("|"), row);
        }
    }

    #[test]
    fn long_command_gets_a_line_of_its_own() {
        let line = "    back: cluster revive node-1 node-2";

        assert_eq!(wrap(line, 30), "    back:\n  cluster revive node-1 node-2");
        assert_eq!(
            wrap(line, 20),
            "    back:\n      cluster revive node-1 node-2"
        );

        assert_eq!(
            wrap("  run:    cluster up --exec 'python3 node.py'", 39),
            "  run:\n    cluster up --exec 'python3 node.py'"
        );

        let verbatim = format!("{VERBATIM}go build -o kv");
        assert_eq!(wrap(&verbatim, 10), verbatim);
    }

    #[test]
    fn wrapped_text_does_not_change_again() {
        let line = "! 1 write is only on node-1, as a = \"b c\"; to get it back: cluster revive node-1 node-2";

        for width in 10..line.len() {
            let wrapped = wrap(line, width);

            assert_eq!(wrap(&wrapped, width), wrapped, "{width}");
            assert!(wrapped.split_whitespace().eq(line.split_whitespace()));
        }
    }
}
