//! Splits the text of a Dockerfile into instructions, and an instruction into its parts.
//!
//! An instruction goes on in the next line if its line ends with the escape character. If it has a word such as `<<EOF`,
//! a here-document follows it, up to the line `EOF`. Quotes and variables stay as they are written.

pub(super) struct Instruction {
    /// The number of its first line.
    pub(super) line: usize,
    /// In capital letters.
    pub(super) keyword: String,
    /// All that follows the keyword. Only its here-documents have line breaks.
    pub(super) text: String,
}

/// A comment at the top of the file may choose the backtick, which suits the paths of Windows.
pub(super) fn escape_character(file: &str) -> char {
    let mut directives = file
        .lines()
        .map_while(|line| line.trim().strip_prefix('#')?.split_once('='));
    let chooses_backtick = directives
        .any(|(name, value)| name.trim().eq_ignore_ascii_case("escape") && value.trim() == "`");

    if chooses_backtick { '`' } else { '\\' }
}

pub(super) fn instructions(file: &str, escape: char) -> Vec<Instruction> {
    let mut lines = (1..).zip(file.lines());
    let mut instructions = Vec::new();

    while let Some((line, first)) = next_code(&mut lines) {
        let whole = join_continued(first, &mut lines, escape);
        let (keyword, rest) = first_word(&whole);

        let mut text = rest.to_owned();
        for end in here_document_ends(rest) {
            text += &take_here_document(&mut lines, &end);
        }

        instructions.push(Instruction {
            line,
            keyword: keyword.to_uppercase(),
            text,
        });
    }
    instructions
}

/// A line of the file with its number.
type Line<'a> = (usize, &'a str);

/// Skips empty lines and comments.
fn next_code<'a>(lines: &mut impl Iterator<Item = Line<'a>>) -> Option<Line<'a>> {
    lines.find(|(_, line)| !line.trim().is_empty() && !line.trim().starts_with('#'))
}

fn join_continued<'a>(
    first: &'a str,
    lines: &mut impl Iterator<Item = Line<'a>>,
    escape: char,
) -> String {
    let mut whole = String::new();
    let mut last = first;
    while let Some(continued) = last.trim_end().strip_suffix(escape) {
        whole += continued;
        last = next_code(lines).map_or("", |(_, line)| line);
    }
    whole + last
}

/// Returns `EOF` for each word such as `<<EOF` or `<<-EOF`.
fn here_document_ends(text: &str) -> Vec<String> {
    let words = shlex::split(text).unwrap_or_default();
    words
        .iter()
        .filter_map(|word| word.strip_prefix("<<"))
        .map(|end| end.trim_start_matches('-'))
        .filter(|end| end.starts_with(char::is_alphabetic))
        .map(String::from)
        .collect()
}

/// Returns the lines up to and including `end`, each after a line break.
fn take_here_document<'a>(lines: &mut impl Iterator<Item = Line<'a>>, end: &str) -> String {
    let mut document = String::new();
    for (_, line) in lines {
        document.push('\n');
        document += line;
        if line.trim() == end {
            break;
        }
    }
    document
}

/// Returns the first word, and the text after it.
pub(super) fn first_word(text: &str) -> (&str, &str) {
    let text = text.trim();
    let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    (word, rest.trim_start())
}

/// Returns the flags at the start, such as `--from=0`, and the text after them.
pub(super) fn split_flags(mut text: &str) -> (Vec<&str>, &str) {
    let mut flags = Vec::new();
    while text.starts_with("--") {
        let (flag, rest) = first_word(text);
        flags.push(flag);
        text = rest;
    }
    (flags, text)
}

/// Reads arguments that are written as a JSON list, such as `["python", "node.py"]`.
pub(super) fn exec_form(text: &str) -> Option<Vec<String>> {
    serde_json::from_str(text).ok()
}
