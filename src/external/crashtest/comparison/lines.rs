//! Turns the output of `--state` into tables, so that the rules for data also apply to lines.
//!
//! The words of a line are its columns, and the lines that begin with the same word form a table. So a random value in
//! the line `token x7Kp` does not hide the number in `balance 100`. The lines whose first word has a digit, or varies between runs, are
//! compared as one table.

use std::collections::BTreeMap;

use crate::external::stores::contents::{Table, TableKind};

const SEPARATORS: [char; 6] = [' ', '\t', '|', ',', '=', ':'];
/// The last word of a longer line takes all the rest.
const MAX_WORDS: usize = 256;

pub(crate) fn tables(output: &str) -> Vec<Table> {
    let mut by_name = BTreeMap::<&str, Vec<Vec<&str>>>::new();
    for line in output.lines().map(str::trim) {
        if line.is_empty() {
            continue;
        }

        let words = words(line);
        by_name.entry(table_name(&words)).or_default().push(words);
    }

    by_name
        .into_iter()
        .map(|(name, lines)| table(name, lines))
        .collect()
}

/// The lines that have one word share the table with the empty name.
fn table_name<'a>(words: &[&'a str]) -> &'a str {
    if words.len() == 1 {
        return "";
    }

    words[0].trim_end_matches(SEPARATORS)
}

/// The columns have the names 1, 2, 3 and so on.
fn table(name: &str, lines: Vec<Vec<&str>>) -> Table {
    let width = lines.iter().map(Vec::len).max().unwrap_or(0);
    let columns = Vec::from_iter(1..=width);

    let mut table = Table::new(TableKind::Lines, name.to_owned(), &columns);
    for words in lines {
        table.rows.push(words);
    }
    table
}

/// Each word keeps the separators behind it. A time such as `2030-01-31 12:00:00` stays one word.
fn words(line: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let mut start = 0;

    for position in 1..line.len() {
        if begins_word(line.as_bytes(), position) && words.len() + 1 < MAX_WORDS {
            words.push(&line[start..position]);
            start = position;
        }
    }

    words.push(&line[start..]);
    words
}

fn begins_word(line: &[u8], position: usize) -> bool {
    let previous = position - 1;
    is_separator(line[previous]) && !is_separator(line[position]) && !is_in_time(line, previous)
}

fn is_separator(byte: u8) -> bool {
    SEPARATORS.contains(&char::from(byte))
}

/// Whether the separator at `position` is a colon of `12:00:00`, or stands between a date and such a time.
fn is_in_time(line: &[u8], position: usize) -> bool {
    let is_between_digits =
        position > 0 && line[position - 1].is_ascii_digit() && line[position + 1].is_ascii_digit();
    let follows_date = position >= 3 && line[position - 3] == b'-';
    let precedes_time = line.get(position + 3) == Some(&b':');

    is_between_digits && (line[position] == b':' || (follows_date && precedes_time))
}

/// Names a table, or one of its columns.
pub(super) fn describe(name: &str, column: Option<&str>) -> String {
    let word = column.map_or(String::new(), |number| format!("word {number} of "));
    match name {
        "" => format!("{word}the lines that have one word"),
        _ => format!("{word}the lines \"{name} …\""),
    }
}
