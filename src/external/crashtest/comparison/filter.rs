//! Chooses the tables, columns and keys that are compared, by `--only`, `--ignore` and `libraries.toml`.
//!
//! The filter also remembers what it has left out, because a report must name all of that.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::names::without_numbers;
use crate::base::glob::name_matches;
use crate::external::stores::contents::{Table, TableKind};

pub(crate) struct Filter {
    only: Vec<String>,
    ignore: Vec<String>,
    libraries: Libraries,
    pub(crate) seen: RefCell<Seen>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Libraries {
    postgres: BTreeMap<String, Library>,
    redis: BTreeMap<String, Library>,
}

#[derive(Deserialize)]
struct Library {
    /// The patterns that must all match before we believe that the command uses this library.
    signs: Vec<String>,
    /// The patterns of what it records about its own work.
    records: Vec<String>,
}

/// What the filter has met so far.
#[derive(Default)]
pub(crate) struct Seen {
    /// The patterns of `--only` that have matched.
    chosen: BTreeSet<String>,
    /// The signs of libraries that have matched.
    signs: BTreeSet<String>,
    /// Whether the search for signs has ended. The rules must not change once a state has been accepted.
    has_all_signs: bool,
    /// The patterns of each library that have matched.
    pub(crate) libraries: BTreeMap<String, BTreeSet<String>>,
    /// The keys that are left out because they expire soon.
    pub(crate) expiring: BTreeSet<String>,
    /// The kinds of data that a run has left, and that we never read.
    pub(crate) unread: BTreeSet<String>,
}

fn matches(pattern: &str, name: &str) -> bool {
    // A key may contain a `[`, so a name always matches itself.
    pattern == name || name_matches(pattern, name)
}

fn selects(pattern: &str, table: &Table) -> bool {
    matches(pattern, &table.name) || table.aliases.iter().any(|name| matches(pattern, name))
}

fn selects_column(pattern: &str, table: &Table, column: &str) -> bool {
    if table.kind == TableKind::Schema {
        return false;
    }
    let Some((table_pattern, column_pattern)) = pattern.rsplit_once('.') else {
        return false;
    };

    matches(column_pattern, column) && selects(table_pattern, table)
}

/// Whether the pattern selects a column, or a field of a key that has not been read yet.
fn selects_part(pattern: &str, table: &Table) -> bool {
    let is_unread_key = table.kind == TableKind::Key && table.rows.len() == 0;
    if is_unread_key && may_select_field(pattern, table) {
        return true;
    }

    let mut columns = table.columns.iter();
    columns.any(|column| selects_column(pattern, table, &column.name))
}

/// The name of a key may contain dots too, so the field may begin after any dot of the pattern.
fn may_select_field(pattern: &str, key: &Table) -> bool {
    let mut dots = pattern.match_indices('.');
    dots.any(|(dot, _)| selects(&pattern[..dot], key))
}

impl Library {
    fn is_used(&self, seen: &Seen) -> bool {
        self.signs.iter().all(|sign| seen.signs.contains(sign))
    }
}

impl Filter {
    /// With `only`, the user has said what counts, and the patterns of the libraries do not apply.
    pub(crate) fn new(only: &[String], ignore: &[String]) -> Filter {
        let text = if only.is_empty() {
            include_str!("libraries.toml")
        } else {
            ""
        };
        Filter {
            only: only.to_vec(),
            ignore: ignore.to_vec(),
            libraries: toml::from_str(text).expect("a test reads this file"),
            seen: RefCell::default(),
        }
    }

    /// Decides by `--only` and `--ignore` whether a table is read, and notes the patterns of `--only` that have chosen
    /// it.
    ///
    /// This is also the only place that notes the signs of libraries, so it must see each table, even an ignored one. A
    /// sign may come after the records of its library. So those are read, and left out only in the comparison.
    pub(crate) fn wants(&self, table: &Table) -> bool {
        self.note_signs(table);

        let mut choosing = Vec::from_iter(&self.only);
        choosing.retain(|pattern| selects(pattern, table) || selects_part(pattern, table));
        if !self.only.is_empty() && choosing.is_empty() {
            return false;
        }
        if self.ignore.iter().any(|pattern| selects(pattern, table)) {
            return false;
        }

        let mut seen = self.seen.borrow_mut();
        seen.chosen.extend(choosing.into_iter().cloned());
        true
    }

    /// Notes the signs of libraries that this table shows.
    fn note_signs(&self, table: &Table) {
        let mut seen = self.seen.borrow_mut();
        if seen.has_all_signs {
            return;
        }

        for (_, library) in self.libraries_of(table) {
            let shown = library.signs.iter().filter(|sign| selects(sign, table));
            seen.signs.extend(shown.cloned());
        }
    }

    pub(super) fn close_search_for_libraries(&self) {
        self.seen.borrow_mut().has_all_signs = true;
    }

    /// Whether a library leaves out this whole table. If so, this notes the pattern for the report.
    pub(super) fn is_record_of_library(&self, table: &Table) -> bool {
        self.is_record(table, |pattern| selects(pattern, table))
    }

    pub(super) fn note_expiring(&self, key: &str) {
        self.seen.borrow_mut().expiring.insert(without_numbers(key));
    }

    /// Whether a column is compared. If a library leaves it out, this notes the pattern for the report.
    pub(super) fn wants_column(&self, table: &Table, column: &str) -> bool {
        let names_column = |pattern: &str| selects_column(pattern, table, column);
        let chooses = |pattern: &String| selects(pattern, table) || names_column(pattern);

        if !self.only.is_empty() && !self.only.iter().any(chooses) {
            return false;
        }
        if self.ignore.iter().any(|pattern| names_column(pattern)) {
            return false;
        }
        !self.is_record(table, names_column)
    }

    fn libraries_of(&self, table: &Table) -> impl Iterator<Item = (&String, &Library)> {
        let libraries = match table.kind {
            TableKind::Table => Some(&self.libraries.postgres),
            TableKind::Key | TableKind::Expiry => Some(&self.libraries.redis),
            // The definitions of a library's tables must be right, whatever their rows are.
            TableKind::Schema | TableKind::Lines => None,
        };
        libraries.into_iter().flatten()
    }

    /// Whether a library that the data uses has a pattern that `applies`. The first such pattern is noted for the report.
    fn is_record(&self, table: &Table, applies: impl Fn(&str) -> bool) -> bool {
        let mut seen = self.seen.borrow_mut();
        for (name, library) in self.libraries_of(table) {
            if !library.is_used(&seen) {
                continue;
            }

            if let Some(pattern) = library.records.iter().find(|pattern| applies(pattern)) {
                let matched = seen.libraries.entry(name.clone()).or_default();
                matched.insert(pattern.clone());
                return true;
            }
        }
        false
    }

    /// Returns the patterns of `--only` that have matched nothing.
    pub(crate) fn unused_patterns(&self) -> Vec<&String> {
        let seen = self.seen.borrow();
        self.only
            .iter()
            .filter(|pattern| !seen.chosen.contains(*pattern))
            .collect()
    }
}
