//! Chooses the tables, columns and keys that are compared, by `--only`, `--ignore` and `libraries.toml`.
//!
//! The filter also remembers what it has left out, because a report must name all of that.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::names::without_numbers;
use crate::base::glob::name_matches;
use crate::stores::contents::{Table, TableKind};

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
    signs: Vec<String>,
    records: Vec<String>,
}

/// What the filter has met so far.
#[derive(Default)]
pub(crate) struct Seen {
    /// The patterns of `--only` that have matched.
    chosen: BTreeSet<String>,
    signs: BTreeSet<String>,
    /// The rules must not change once a state has been accepted.
    has_all_signs: bool,
    /// The patterns of each library that have matched.
    pub(crate) libraries: BTreeMap<String, BTreeSet<String>>,
    pub(crate) expiring: BTreeSet<String>,
}

fn matches(pattern: &str, name: &str) -> bool {
    // A key may contain a `[`, so a name always matches itself.
    pattern == name || name_matches(pattern.as_bytes(), name.as_bytes())
}

fn selects(pattern: &str, table: &Table) -> bool {
    matches(pattern, &table.name) || table.aliases.iter().any(|name| matches(pattern, name))
}

fn selects_column(pattern: &str, table: &Table, column: &str) -> bool {
    let parts = pattern
        .rsplit_once('.')
        .filter(|_| table.kind != TableKind::Schema);
    parts.is_some_and(|(owner, name)| matches(name, column) && selects(owner, table))
}

/// Whether the pattern selects a column, or a field of a key that has not been read yet.
fn selects_part(pattern: &str, table: &Table) -> bool {
    let is_unread_key = table.kind == TableKind::Key && table.rows.len() == 0;
    let owners = pattern.match_indices('.').map(|(end, _)| &pattern[..end]);
    (is_unread_key && owners.into_iter().any(|owner| selects(owner, table)))
        || table
            .columns
            .iter()
            .any(|column| selects_column(pattern, table, &column.name))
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

    /// Decides whether a table is read.
    pub(crate) fn wants(&self, table: &Table) -> bool {
        let mut seen = self.seen.borrow_mut();
        if !seen.has_all_signs {
            let signs = self.libraries_of(table).flat_map(|(_, it)| &it.signs);
            seen.signs
                .extend(signs.filter(|it| selects(it, table)).cloned());
        }
        let chosen = self
            .only
            .iter()
            .filter(|it| selects(it, table) || selects_part(it, table));
        let chosen = Vec::from_iter(chosen);
        if (chosen.is_empty() && !self.only.is_empty())
            || self.ignore.iter().any(|it| selects(it, table))
        {
            return false;
        }
        seen.chosen.extend(chosen.into_iter().cloned());
        true
    }

    pub(super) fn close_search_for_libraries(&self) {
        self.seen.borrow_mut().has_all_signs = true;
    }

    pub(super) fn is_record_of_library(&self, table: &Table) -> bool {
        self.is_record(|pattern| selects(pattern, table), table)
    }

    pub(super) fn note_expiring(&self, key: &str) {
        self.seen.borrow_mut().expiring.insert(without_numbers(key));
    }

    pub(super) fn wants_column(&self, table: &Table, column: &str) -> bool {
        let selects_it = |pattern: &str| selects_column(pattern, table, column);
        let is_chosen = self
            .only
            .iter()
            .any(|it| selects(it, table) || selects_it(it));
        (self.only.is_empty() || is_chosen)
            && !self.ignore.iter().any(|it| selects_it(it))
            && !self.is_record(selects_it, table)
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

    fn is_record(&self, applies: impl Fn(&str) -> bool, table: &Table) -> bool {
        let mut seen = self.seen.borrow_mut();
        let is_used = |(_, it): &(_, &Library)| it.signs.iter().all(|it| seen.signs.contains(it));
        let used = self.libraries_of(table).filter(is_used);
        let patterns = used.flat_map(|(name, it)| it.records.iter().map(move |it| (name, it)));
        let Some((library, pattern)) = { patterns }.find(|(_, pattern)| applies(pattern)) else {
            return false;
        };
        seen.libraries
            .entry(library.clone())
            .or_default()
            .insert(pattern.clone());
        true
    }

    pub(crate) fn unused_patterns(&self) -> Vec<&String> {
        let seen = self.seen.borrow();
        self.only
            .iter()
            .filter(|it| !seen.chosen.contains(*it))
            .collect()
    }
}
