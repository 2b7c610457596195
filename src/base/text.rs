//! Text for people: escapes what could act on a terminal, and formats numbers and lists.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anstyle::{AnsiColor, Style};

use crate::base::wrap::wrap;

/// A line of an error with more characters than this quotes an oversized input.
pub(crate) const MAX_ERROR_LINE: usize = 1000;

/// Escapes text from clients or servers for one line of a terminal: it cannot move the cursor, or hide or reorder other
/// text.
pub(crate) fn clean(text: &str) -> String {
    escaped(text, |_| false)
}

/// Escapes text like [`clean`], but keeps line breaks and tabs.
pub(crate) fn clean_lines(text: &str) -> String {
    escaped(text, |c| matches!(c, '\n' | '\t'))
}

/// Escapes output of this program, but keeps its lines and colours. If the output contains text from elsewhere that was
/// not escaped, that text can change colours at most.
pub(crate) fn safe(text: &str) -> String {
    if !text.contains(is_hidden) {
        return text.to_owned();
    }
    let mut parts = text.split('\x1b');
    let mut safe = clean_lines(parts.next().unwrap_or_default());
    for part in parts {
        match part.strip_prefix('[').and_then(|part| part.split_once('m')) {
            Some((style, rest)) if style.chars().all(|c| c.is_ascii_digit() || c == ';') => {
                safe.push_str(&format!("\x1b[{style}m{}", clean_lines(rest)));
            }
            _ => safe.push_str(&clean_lines(&format!("\x1b{part}"))),
        }
    }
    safe
}

/// Escapes control characters in JSON. The JSON keeps its meaning.
pub(crate) fn safe_json(json: &str) -> String {
    let escape = |c: char| match c {
        // In JSON, these stand only between the parts, where an escape is not allowed.
        '\n' | '\t' => c.to_string(),
        '\r' => " ".to_owned(),
        _ if is_hidden(c) => format!("\\u{:04x}", c as u32),
        _ => c.to_string(),
    };
    json.chars().map(escape).collect()
}

/// Prepares text for a terminal: breaks lines at words, so that each takes at most `width` columns, and colours lines
/// by their first symbol.
pub(crate) fn for_terminal(text: &str, width: usize) -> String {
    let lines = text.lines().map(|line| {
        let colour = match line.trim_start().chars().next() {
            Some('✗') => AnsiColor::Red,
            Some('!' | '*') => AnsiColor::Yellow,
            Some('⚡') => AnsiColor::Magenta,
            Some('✓') => AnsiColor::Green,
            _ => return wrap(line, width),
        };
        let style = Style::new().bold().fg_color(Some(colour.into()));
        format!("{style}{}{style:#}", wrap(line, width))
    });
    lines.collect::<Vec<String>>().join("\n")
}

fn escaped(text: &str, is_kept: impl Fn(char) -> bool) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match is_hidden(c) && !is_kept(c) {
            true => escaped.extend(c.escape_default()),
            false => escaped.push(c),
        }
    }
    escaped
}

/// Whether a terminal acts on this character instead of showing it.
pub(crate) fn is_hidden(c: char) -> bool {
    let reorders = |c| matches!(c, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    c.is_control() || reorders(c)
}

/// Removes one LF or CRLF from the end of `text`.
pub(crate) fn without_line_ending(text: &str) -> &str {
    let stripped = text.strip_suffix("\r\n").or(text.strip_suffix('\n'));
    stripped.unwrap_or(text)
}

/// Cuts text to at most `most` characters.
pub(crate) fn cut(text: &str, most: usize) -> String {
    match text.chars().count() > most {
        true => text
            .chars()
            .take(most.saturating_sub(1))
            .chain(['…'])
            .collect(),
        false => text.to_owned(),
    }
}

/// Leaves out the middle of each line that has more than `most` characters. An error that quotes a huge input says at
/// its beginning what failed, and at its end why.
pub(crate) fn abridge_lines(text: &str, most: usize) -> String {
    join(text.split('\n').map(|line| abridge(line, most)), "\n")
}

fn abridge(line: &str, most: usize) -> String {
    const HEAD: usize = 120;
    const TAIL: usize = 240;
    let length = line.chars().count();
    if length <= most.max(HEAD + TAIL) {
        return line.to_owned();
    }

    let head: String = line.chars().take(HEAD).collect();
    let tail: String = line.chars().skip(length - TAIL).collect();
    let omitted = format_number((length - HEAD - TAIL) as u64);
    format!("{head}…({omitted} more characters)…{tail}")
}

/// Formats a number: `1,234,567`.
pub(crate) fn format_number(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a number with a noun: `1 seed`, `2,000 seeds`.
pub(crate) fn format_count(number: impl TryInto<u64>, singular: &str, plural: &str) -> String {
    let number = number.try_into().unwrap_or(u64::MAX);
    let noun = if number == 1 { singular } else { plural };
    format!("{} {noun}", format_number(number))
}

/// Returns the items with `separator` between them.
pub(crate) fn join(items: impl IntoIterator<Item: ToString>, separator: &str) -> String {
    let texts: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    texts.join(separator)
}

/// Joins names: `a`, `a and b`, `a, b and c`.
pub(crate) fn join_names(names: &[String]) -> String {
    match names {
        [] => "no node".to_owned(),
        [one] => one.clone(),
        [most @ .., last] => format!("{} and {last}", most.join(", ")),
    }
}

/// Formats `moment` as RFC 3339 in UTC, with milliseconds.
pub(crate) fn rfc3339(moment: SystemTime) -> String {
    humantime::format_rfc3339_millis(clamp_to_printable(moment)).to_string()
}

/// Returns the moment between 1970 and 9999 that is nearest to `moment`. `humantime` panics outside of these years, and
/// the wall clock of a machine without a battery may show any time.
pub(crate) fn clamp_to_printable(moment: SystemTime) -> SystemTime {
    const LAST: Duration = Duration::from_secs(253_402_300_799);
    moment.clamp(UNIX_EPOCH, UNIX_EPOCH + LAST)
}

/// Formats a duration without spaces, as flags need it: `1m30s`.
pub(crate) fn format_duration(time: Duration) -> String {
    humantime::format_duration(time)
        .to_string()
        .replace(' ', "")
}

/// Returns the name of a value as the command line takes it.
pub(crate) fn name_of(value: impl clap::ValueEnum) -> String {
    let value = value.to_possible_value();
    value.map_or_else(String::new, |value| value.get_name().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_cut() {
        assert_eq!(cut("abcdef", 4), "abc…");
        assert_eq!(cut("abcd", 4), "abcd");
    }

    #[test]
    fn safe_output_keeps_colours_and_escapes_other_control_characters() {
        let coloured = "\x1b[36m[node-1]\x1b[0m a\tb\nc";
        assert_eq!(safe(coloured), coloured);
        assert_eq!(
            safe("a\x1b[2Jb\x1b]0;title\x07"),
            "a\\u{1b}[2Jb\\u{1b}]0;title\\u{7}"
        );
        assert_eq!(safe("\x1b"), "\\u{1b}");
        assert_eq!(
            clean_lines("a\r\n\x1b[1m\u{202e}"),
            "a\\r\n\\u{1b}[1m\\u{202e}"
        );
        let json = safe_json("{\"a\":\"\u{9b}2J\u{202e}\"}");
        let read: serde_json::Value = serde_json::from_str(&json).expect("JSON");
        assert_eq!(read["a"], "\u{9b}2J\u{202e}");
        assert!(json.is_ascii(), "{json}");
    }

    #[test]
    fn first_symbol_colours_a_line() {
        let coloured = for_terminal("a\n✗ lost: b", 40);
        assert_eq!(
            anstream::adapter::strip_str(&coloured).to_string(),
            "a\n✗ lost: b"
        );
        assert!(coloured.starts_with("a\n\u{1b}["), "{coloured:?}");
    }
}
