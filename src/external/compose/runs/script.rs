//! Splits the shell script of a `RUN` line into commands, and keeps each word as it is written.
//!
//! This is no shell. It knows just enough to find where a command ends: quotes, parentheses, and blocks such as
//! `if … fi`. What stands in parentheses is one word, and a block is one command.

use anyhow::Result;

use super::command::{Command, OPERATORS};
use crate::external::compose::Env;
use crate::external::programs::variables::Interpolator;

/// These operators end a command. The others stay inside it.
const SEPARATORS: [&str; 3] = ["&&", ";", "\n"];
const OPENERS: [&str; 6] = ["case", "for", "if", "until", "while", "{"];
const CLOSERS: [&str; 4] = ["done", "esac", "fi", "}"];

pub(super) fn commands(script: &str) -> Vec<Command> {
    match script.split_once('\n') {
        // After `RUN <<EOF`, the here-document is the script, without its last line.
        Some((head, document)) if head.starts_with("<<") => {
            let (script, _end) = document.rsplit_once('\n').unwrap_or_default();
            split(script)
        }
        // After `RUN cat <<EOF`, it is the input of one command.
        Some((head, document)) if head.contains("<<") => {
            let mut commands = split(head);
            let reader = commands
                .iter_mut()
                .find(|command| command.has_word_with_prefix("<<"));
            if let Some(reader) = reader {
                reader.words.push(format!("\n{document}"));
            }
            commands
        }
        _ => split(script),
    }
}

fn split(script: &str) -> Vec<Command> {
    let commands = split_with_separators(script).into_iter();
    commands.map(|(command, _)| command).collect()
}

/// Returns each command with the `&&`, `;` or line break after it.
pub(super) fn split_with_separators(script: &str) -> Vec<(Command, String)> {
    let script = script.replace("\\\n", " ");
    let mut rest = script.as_str();
    let mut commands = Vec::new();
    let mut current = Command::default();
    let mut open_blocks = 0_usize;

    while let Some(word) = take_word(&mut rest) {
        if open_blocks == 0 && SEPARATORS.contains(&word) {
            commands.push((std::mem::take(&mut current), word.to_owned()));
            continue;
        }

        // As an argument, a word such as `done` has no special meaning.
        if current.is_start(current.words.len()) {
            if OPENERS.contains(&word) {
                open_blocks += 1;
            } else if CLOSERS.contains(&word) {
                open_blocks = open_blocks.saturating_sub(1);
            }
        }
        current.words.push(word.to_owned());
    }

    commands.push((current, String::new()));
    commands.retain(|(command, _)| !command.words.is_empty());
    commands
}

/// Removes the next word or operator from `rest`, and skips a comment before it.
fn take_word<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let mut text = rest.trim_start_matches([' ', '\t']);
    if text.starts_with('#') {
        text = &text[text.find('\n')?..];
    }

    let length = match leading_operator(text) {
        Some(operator) => operator.len(),
        None => length_of_word(text),
    };
    let (word, after) = text.split_at(length);
    *rest = after;
    (!word.is_empty()).then_some(word)
}

fn leading_operator(text: &str) -> Option<&'static str> {
    OPERATORS
        .into_iter()
        .find(|operator| text.starts_with(operator))
}

/// A word ends at a space or an operator that stands outside of quotes and parentheses.
fn length_of_word(text: &str) -> usize {
    let mut quotes = Quotes::default();
    let mut open_parentheses = 0_usize;

    for (at, c) in text.char_indices() {
        if !quotes.read(c) {
            continue;
        }

        match c {
            '(' => open_parentheses += 1,
            ')' => open_parentheses = open_parentheses.saturating_sub(1),
            _ => {}
        }
        let is_end = c == ' ' || c == '\t' || leading_operator(&text[at..]).is_some();
        if is_end && open_parentheses == 0 {
            return at;
        }
    }
    text.len()
}

/// Follows the quotes and backslashes of a script, one character after the other.
#[derive(Default)]
struct Quotes {
    open: Option<char>,
    /// Whether the last character was a backslash that applies to the next one.
    escapes: bool,
}

impl Quotes {
    /// Reads the next character, and returns whether it stands outside of quotes.
    fn read(&mut self, c: char) -> bool {
        match (self.open, c) {
            _ if self.escapes => self.escapes = false,
            (Some(open), _) if open == c => self.open = None,
            (Some('\''), _) => {}
            (_, '\\') => self.escapes = true,
            (None, '"' | '\'' | '`') => self.open = Some(c),
            (open, _) => return open.is_none(),
        }
        false
    }
}

/// Fills in the variables of `ENV` and `ARG`, which the user's shell lacks. Their values stay text.
pub(super) fn fill(
    mut script: &str,
    scopes: &[&Env],
    interpolator: &mut Interpolator,
) -> Result<String> {
    let mut filled = String::new();
    let mut quotes = Quotes::default();

    while let Some(c) = script.chars().next() {
        script = &script[c.len_utf8()..];
        let is_variable = c == '$' && !quotes.escapes && quotes.open != Some('\'');
        quotes.read(c);
        if !is_variable || !begins_with_known(script, scopes) {
            filled.push(c);
            continue;
        }

        let mut after = script;
        match interpolator.take_variable(&mut after, scopes) {
            Ok(value) => {
                script = after;
                filled += &as_text(&value, quotes.open.is_some());
            }
            Err(why) if interpolator.is_exhausted() => return Err(why),
            // A shell knows more forms than a Dockerfile, such as `${A%.*}`.
            Err(_) => filled.push(c),
        }
    }
    Ok(filled)
}

/// Whether `text`, which follows a `$`, names a variable that we fill in.
fn begins_with_known(text: &str, scopes: &[&Env]) -> bool {
    let text = text.strip_prefix('{').unwrap_or(text);
    let mut words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let name = words.next().unwrap_or_default();

    // The user's own `PATH` and `HOME` lead to the tools.
    !["HOME", "PATH"].contains(&name) && scopes.iter().any(|scope| scope.contains_key(name))
}

/// Escapes each character of `value` that the shell would take for code.
fn as_text(value: &str, is_in_quotes: bool) -> String {
    let special = if is_in_quotes {
        "\"$\\`"
    } else {
        "\"$\\`'#&();<>|!~"
    };
    let escaped = |c: char| match c {
        '\n' => " ".to_owned(),
        _ if special.contains(c) => format!("\\{c}"),
        _ => c.to_string(),
    };
    value.chars().map(escaped).collect()
}
