//! Says how a state differs from the expected one, with a few of its values.
//!
//! Each group that differs gives one [`Difference`]. We find the rows that are missing and those that are too many. If
//! there are both, the two rows that are most alike show which value has changed.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use serde::Serialize;

use super::group::{Basis, GroupName};
use super::names::without_numbers;
use super::rows::{Cell, Row, hashes, rows, surplus};
use super::view::{View, Views};
use crate::base::text::{cut, format_count, join};
use crate::external::stores::contents::{NULL, TableKind};

/// A report shows so many cells of a row, each with at most so many characters.
const SHOWN_CELLS: usize = 3;
const SHOWN_CHARACTERS: usize = 60;
/// So many rows are candidates for the one that is most alike.
const CANDIDATES: usize = 10_000;
/// Stands for a column, or a part of JSON, that one of two rows lacks.
const ABSENT: &str = "\u{1d}";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    /// Rows are missing, or still have the values from before the command.
    Missing,
    Twice,
    Differs,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Difference {
    pub(crate) kind: Kind,
    pub(crate) what: String,
    /// The value of `--ignore` that leaves this out. Equal findings have equal patterns.
    pub(crate) pattern: String,
    /// Whether `pattern` names a whole table, or a key that has only gained values.
    #[serde(skip)]
    pub(crate) is_whole: bool,
}

pub(super) fn all(views: Views) -> Vec<Difference> {
    // A wrong row would also show in all rows that refer to it. So the links count only if all own cells are right.
    let in_own_cells = differences(views, Basis::OwnCells);
    if !in_own_cells.is_empty() {
        return in_own_cells;
    }

    differences(views, Basis::Links)
}

fn differences(views: Views, basis: Basis) -> Vec<Difference> {
    let names = views
        .expected
        .groups
        .keys()
        .chain(views.found.groups.keys());

    let mut differences = Vec::new();
    for name in BTreeSet::from_iter(names) {
        let differs = views.expected.hash(name, basis) != views.found.hash(name, basis);
        if differs && !is_expiry_of_absent_key(name, views) {
            differences.push(Mismatch::new(name, views, basis).describe());
        }
    }
    differences
}

/// A key that one state lacks also lacks its expiry there, and we report only the key.
fn is_expiry_of_absent_key(name: &GroupName, views: Views) -> bool {
    name.kind == TableKind::Expiry
        && has_key(views.expected, &name.text) != has_key(views.found, &name.text)
}

fn has_key(view: &View, key: &str) -> bool {
    let name = |suffix: &str| GroupName::new(TableKind::Key, format!("{key}{suffix}"));

    // The fields of a hash have names such as `key.field`, and `/` is the next character after `.`.
    let mut fields = view.groups.range(name(".")..name("/"));
    view.groups.contains_key(&name("")) || fields.next().is_some()
}

/// The rows in which one group differs from the expected one.
struct Mismatch<'a> {
    name: &'a GroupName,
    views: Views<'a>,
    basis: Basis,
    missing: Vec<Row<'a>>,
    extra: Vec<Row<'a>>,
}

/// A row that was found in place of an expected one.
struct ChangedRow<'a> {
    found: Row<'a>,
    expected: Row<'a>,
    changes: Vec<Change<'a>>,
}

/// A path at which two rows differ, with their values.
struct Change<'a> {
    column: &'a str,
    path: String,
    found: String,
    expected: String,
}

/// Says that a group has too few rows, or too many.
struct WrongCount<'a> {
    /// Such as `2 rows missing`.
    text: String,
    example: Row<'a>,
}

impl<'a> Mismatch<'a> {
    fn new(name: &'a GroupName, views: Views<'a>, basis: Basis) -> Mismatch<'a> {
        let expected = || rows(views.expected, name, basis);
        let found = || rows(views.found, name, basis);
        Mismatch {
            name,
            views,
            basis,
            missing: surplus(expected(), found()),
            extra: surplus(found(), expected()),
        }
    }

    fn describe(&self) -> Difference {
        let kind = self.kind();
        let changed = self.most_alike();
        let pattern = self.pattern(changed.as_ref());

        let is_whole = match self.name.kind {
            TableKind::Table => pattern == self.name.text,
            TableKind::Key => self.missing.is_empty(),
            TableKind::Schema | TableKind::Expiry | TableKind::Lines => false,
        };

        Difference {
            kind,
            what: self.sentence(kind, changed.as_ref()),
            pattern,
            is_whole,
        }
    }

    fn has_right_count(&self) -> bool {
        self.missing.len() == self.extra.len()
    }

    fn kind(&self) -> Kind {
        if self.missing.is_empty() && self.has_all_extra_rows_in(self.views.expected) {
            Kind::Twice
        } else if self.has_all_extra_rows_in(self.views.start) {
            Kind::Missing
        } else {
            Kind::Differs
        }
    }

    fn has_all_extra_rows_in(&self, view: &View) -> bool {
        let known = hashes(rows(view, self.name, self.basis));
        self.extra.iter().all(|row| known.contains(&row.hash))
    }

    /// Compares the first extra row with the missing row that is most like it.
    fn most_alike(&self) -> Option<ChangedRow<'a>> {
        let found = *self.extra.first()?;
        let found_cells = found.cells();

        let candidates = self.missing.iter().take(CANDIDATES);
        let compared = candidates.map(|&expected| ChangedRow {
            found,
            expected,
            changes: changes(&found_cells, &expected.cells(), self.basis),
        });
        compared.min_by_key(|row| row.changes.len())
    }

    fn pattern(&self, changed: Option<&ChangedRow>) -> String {
        let name = &self.name.text;
        match self.name.kind {
            TableKind::Table => match changed.and_then(ChangedRow::only_column) {
                Some(column) if self.has_right_count() => format!("{name}.{column}"),
                _ => name.clone(),
            },
            TableKind::Schema => name.clone(),
            TableKind::Key | TableKind::Expiry => without_numbers(name),
            TableKind::Lines => String::new(),
        }
    }

    fn sentence(&self, kind: Kind, changed: Option<&ChangedRow>) -> String {
        let name = &self.name.text;
        let details = self.details(kind, changed);
        match self.name.kind {
            TableKind::Lines => format!("--state{details}"),
            TableKind::Expiry if self.extra.is_empty() => {
                format!("{name}: the key never expires, but it does without faults")
            }
            TableKind::Expiry if self.missing.is_empty() => {
                format!("{name}: the key expires, but it does not without faults")
            }
            _ => format!("{}{details}", cut(name, 2 * SHOWN_CHARACTERS)),
        }
    }

    /// Returns what follows the name in the sentence: one row as an example, and how many rows are wrong.
    fn details(&self, kind: Kind, changed: Option<&ChangedRow>) -> String {
        let change = changed.map(|row| self.show_change(row)).unwrap_or_default();

        match self.wrong_count(kind) {
            Some(count) if changed.is_some() => format!("{change}; {}", count.text),
            Some(count) => self.with_example(&count),
            None if self.extra.len() > 1 => {
                format!("{change}; {} differ", self.count(self.extra.len()))
            }
            None => change,
        }
    }

    fn show_change(&self, row: &ChangedRow) -> String {
        if self.name.kind == TableKind::Lines {
            return show_changed_line(row);
        }

        match self.basis {
            Basis::Links => {
                let label = label(row.found, &[]);
                format!("{label}: an id does not lead to the same row as without faults")
            }
            Basis::OwnCells => {
                let label = label(row.found, &row.changes);
                let shown = row.changes.iter().take(SHOWN_CELLS).map(Change::show);
                format!("{label}: {}", join(shown, "; "))
            }
        }
    }

    fn wrong_count(&self, kind: Kind) -> Option<WrongCount<'a>> {
        let missing = self.missing.len();
        let extra = self.extra.len();

        match missing.cmp(&extra) {
            Ordering::Equal => None,
            Ordering::Greater => Some(WrongCount {
                text: format!("{} missing", self.count(missing - extra)),
                example: self.missing[0],
            }),
            Ordering::Less if kind == Kind::Twice => Some(WrongCount {
                text: format!("{} there twice", self.count(extra)),
                example: self.extra[0],
            }),
            Ordering::Less => Some(WrongCount {
                text: format!("{} too many", self.count(extra - missing)),
                example: self.extra[0],
            }),
        }
    }

    fn with_example(&self, count: &WrongCount) -> String {
        let example = match self.name.kind {
            TableKind::Lines => format!(" {}", show(&count.example.line())),
            _ => label(count.example, &[]),
        };

        let is_one_of_several = self.missing.len() + self.extra.len() > 1;
        if is_one_of_several && !example.is_empty() {
            format!(": {}, such as{example}", count.text)
        } else {
            format!(": {}{example}", count.text)
        }
    }

    fn count(&self, number: usize) -> String {
        match self.name.kind {
            TableKind::Table => format_count(number, "row", "rows"),
            TableKind::Schema => format_count(number, "definition", "definitions"),
            TableKind::Lines => format_count(number, "line", "lines"),
            TableKind::Key | TableKind::Expiry => format_count(number, "value", "values"),
        }
    }
}

impl ChangedRow<'_> {
    /// Returns the column that has all changes, if there is one.
    fn only_column(&self) -> Option<&str> {
        let column = self.changes.first()?.column;
        let has_all = self.changes.iter().all(|change| change.column == column);
        has_all.then_some(column)
    }
}

impl Change<'_> {
    fn show(&self) -> String {
        format!("{} {}", self.path, show_both(&self.found, &self.expected))
    }
}

/// A long line is shown from its first difference, which may be a random id. So this also names the word that counts.
fn show_changed_line(row: &ChangedRow) -> String {
    let found = row.found.line();
    let lines = format!(": a line {}", show_both(&found, &row.expected.line()));

    match row.changes.first() {
        Some(change) if found.len() > SHOWN_CHARACTERS => {
            format!("{lines}; word {}", change.show())
        }
        _ => lines,
    }
}

/// Returns the paths at which two rows differ: among their own cells or their foreign keys, as `basis` says.
fn changes<'a>(found: &[Cell<'a>], expected: &[Cell<'a>], basis: Basis) -> Vec<Change<'a>> {
    let only_expected = expected
        .iter()
        .filter(|cell| cell_at(found, &cell.path).is_none());

    let mut changes = Vec::new();
    for cell in found.iter().chain(only_expected) {
        let mine = cell_at(found, &cell.path);
        let theirs = cell_at(expected, &cell.path);
        let differs = mine.map(|cell| &cell.reduced) != theirs.map(|cell| &cell.reduced);

        if differs && cell.basis() == basis {
            changes.push(Change {
                column: cell.column,
                path: cell.path.clone(),
                found: value_or_absent(mine),
                expected: value_or_absent(theirs),
            });
        }
    }
    changes
}

fn cell_at<'c, 'a>(cells: &'c [Cell<'a>], path: &str) -> Option<&'c Cell<'a>> {
    cells.iter().find(|cell| cell.path == path)
}

fn value_or_absent(cell: Option<&Cell>) -> String {
    cell.map_or(ABSENT, |cell| &cell.value).to_owned()
}

/// Shows the first cells that say which row this is, such as ` (name = "ann")`. It leaves out the paths of `changes`.
fn label(row: Row, changes: &[Change]) -> String {
    let has_changed = |cell: &Cell| changes.iter().any(|change| change.path == cell.path);
    let mut cells = row.cells();
    cells.retain(|cell| cell.identifies_row() && !has_changed(cell));
    if cells.is_empty() {
        return String::new();
    }

    let show_cell = |cell: &Cell| format!("{} = {}", cell.path, show(&cell.value));
    let shown = cells.iter().take(SHOWN_CELLS).map(show_cell);
    format!(" ({})", join(shown, ", "))
}

fn show(value: &str) -> String {
    // A string of JSON has its quotes.
    let unquoted = value
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'));
    let is_number = value.len() <= SHOWN_CHARACTERS && value.parse::<f64>().is_ok();

    match unquoted.unwrap_or(value) {
        NULL => "null".to_owned(),
        ABSENT => "absent".to_owned(),
        _ if is_number => value.to_owned(),
        text => format!("{:?}", cut(text, SHOWN_CHARACTERS)),
    }
}

/// Two long values are shown from near the place where they part.
fn show_both(found: &str, expected: &str) -> String {
    let pairs = found.chars().zip(expected.chars());
    let shared = pairs.take_while(|(one, other)| one == other).count();
    let skipped = if shared > SHOWN_CHARACTERS * 2 / 3 {
        shared - SHOWN_CHARACTERS / 3
    } else {
        0
    };

    let found = show_rest(found, skipped);
    let expected = show_rest(expected, skipped);
    format!("is {found}, and {expected} without faults")
}

fn show_rest(value: &str, skipped: usize) -> String {
    if skipped == 0 {
        return show(value);
    }

    let rest = String::from_iter(value.chars().skip(skipped));
    show(&format!("…{rest}"))
}
