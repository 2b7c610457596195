//! Turns the output of `--state` into tables, so that the rules for data also apply to lines.
//!
//! The words of a line are its columns, and the lines that begin with the same word form a table. So a random value in
//! the line `token x7Kp` does not hide the number in `balance 100`.

use std::collections::BTreeMap;

use crate::stores::contents::{Table, TableKind};

const SEPARATORS: [char; 6] = [' ', '\t', '|', ',', '=', ':'];
/// The last word of a longer line takes all the rest.
const MAX_WORDS: usize = 256;

/// Each word keeps the separators behind it. A time such as `2030-01-31 12:00:00` stays one word.
fn words(line: &str) -> Vec<&str> {
    let (bytes, mut words, mut start) = (line.as_bytes(), Vec::new(), 0);
    let is_separator = |at: usize| SEPARATORS.contains(&char::from(bytes[at]));
    let is_in_time = |at: usize| {
        let follows_date = at >= 3 && bytes[at - 3] == b'-' && bytes.get(at + 3) == Some(&b':');
        at > 0
            && bytes[at - 1].is_ascii_digit()
            && bytes[at + 1].is_ascii_digit()
            && (bytes[at] == b':' || follows_date)
    };
    for at in 1..bytes.len() {
        if is_separator(at - 1)
            && !is_separator(at)
            && !is_in_time(at - 1)
            && words.len() + 1 < MAX_WORDS
        {
            words.push(&line[start..at]);
            start = at;
        }
    }
    words.push(&line[start..]);
    words
}

pub(crate) fn tables(output: &str) -> Vec<Table> {
    let mut by_first_word = BTreeMap::<&str, Vec<Vec<&str>>>::new();
    for words in output
        .lines()
        .map(str::trim)
        .filter(|it| !it.is_empty())
        .map(words)
    {
        let is_name = words.len() > 1 && !words[0].starts_with(|c: char| c.is_ascii_digit());
        let name = if is_name {
            words[0].trim_end_matches(SEPARATORS)
        } else {
            ""
        };
        by_first_word.entry(name).or_default().push(words);
    }
    let table = |(name, lines): (&str, Vec<Vec<&str>>)| {
        let width = lines.iter().map(Vec::len).max().unwrap_or(0);
        let mut table = Table::new(
            TableKind::Lines,
            name.to_owned(),
            &Vec::from_iter(1..=width),
        );
        lines.into_iter().for_each(|words| table.rows.push(words));
        table
    };
    by_first_word.into_iter().map(table).collect()
}

/// Names a table, or one of its columns.
pub(super) fn describe(name: &str, column: Option<&str>) -> String {
    let word = column.map_or(String::new(), |number| format!("word {number} of "));
    match name {
        "" => format!("{word}the lines that begin with a number or have one word"),
        _ => format!("{word}the lines \"{name} …\""),
    }
}
