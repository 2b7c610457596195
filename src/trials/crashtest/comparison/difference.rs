//! Says how a state differs from the expected one, with a few of its values.
//!
//! The rows of a table are a multiset. What one side has more often than the other is its *surplus*. If both sides have
//! one, the two rows that are most alike show which value has changed.

use std::collections::{BTreeSet, HashMap, HashSet};

use serde::Serialize;

use super::names::without_numbers;
use super::view::{Group, GroupName, Member, Role, View};
use crate::base::text::{cut, format_count, join};
use crate::stores::contents::{NULL, Rows, TableKind};

/// A report shows so many cells of a row, each with at most so many characters.
const SHOWN_CELLS: usize = 3;
const SHOWN_CHARACTERS: usize = 60;
/// So many rows are candidates for the one that is most alike.
const CANDIDATES: usize = 10_000;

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
}

#[derive(Clone, Copy)]
struct Row<'a> {
    member: &'a Member<'a>,
    text: &'a str,
    hash: u64,
}

struct Cell<'a> {
    column: &'a str,
    value: &'a str,
    role: Role,
}

pub(super) fn all(start: &View, expected: &View, found: &View) -> Vec<Difference> {
    let names = BTreeSet::from_iter(expected.groups.keys().chain(found.groups.keys()));
    let with = |links: bool| {
        let digest = |view: &View, name| {
            view.groups.get(name).map(|it| {
                if links {
                    it.digest.linked
                } else {
                    it.digest.own
                }
            })
        };
        let names = names
            .iter()
            .filter(|name| digest(expected, *name) != digest(found, *name));
        Vec::from_iter(
            names.map(|name| Sides::new(name, [start, expected, found], links).describe()),
        )
    };
    // A wrong row would also show in all rows that refer to it.
    Some(with(false))
        .filter(|own| !own.is_empty())
        .unwrap_or_else(|| with(true))
}

fn rows<'a>(group: Option<&'a Group<'a>>, links: bool) -> impl Iterator<Item = Row<'a>> {
    group
        .into_iter()
        .flat_map(|it| &it.members)
        .flat_map(move |member| {
            let hashes = if links { &member.linked } else { &member.own };
            member
                .table
                .rows
                .iter()
                .zip(hashes)
                .map(move |(text, hash)| Row {
                    member,
                    text,
                    hash: *hash,
                })
        })
}

fn surplus<'a>(
    rows: impl Iterator<Item = Row<'a>>,
    others: impl Iterator<Item = Row<'a>>,
) -> Vec<Row<'a>> {
    let mut counts = HashMap::<u64, usize>::new();
    others.for_each(|row| *counts.entry(row.hash).or_default() += 1);
    let mut take_one = |row: &Row| {
        counts
            .get_mut(&row.hash)
            .filter(|it| **it > 0)
            .map(|count| *count -= 1)
    };
    rows.filter(|row| take_one(row).is_none()).collect()
}

fn show(value: &str) -> String {
    match value {
        NULL => "null".to_owned(),
        _ if value.len() <= SHOWN_CHARACTERS && value.parse::<f64>().is_ok() => value.to_owned(),
        _ => format!("{:?}", cut(value, SHOWN_CHARACTERS)),
    }
}

/// Two long values are shown from near the place where they part.
fn show_both(found: &str, expected: &str) -> String {
    let shared = found
        .chars()
        .zip(expected.chars())
        .take_while(|(one, other)| one == other)
        .count();
    let skipped = if shared > SHOWN_CHARACTERS * 2 / 3 {
        shared - SHOWN_CHARACTERS / 3
    } else {
        0
    };
    let rest = |value: &str| match skipped {
        0 => show(value),
        _ => show(&String::from_iter(
            "…".chars().chain(value.chars().skip(skipped)),
        )),
    };
    format!("is {}, and {} without faults", rest(found), rest(expected))
}

impl<'a> Row<'a> {
    fn cells(self) -> impl Iterator<Item = Cell<'a>> {
        let columns = self.member.table.columns.iter().zip(&self.member.roles);
        let cells = columns.zip(Rows::cells(self.text));
        cells.map(|((column, role), value)| Cell {
            column: &column.name,
            value,
            role: *role,
        })
    }

    fn line(self) -> String {
        Rows::cells(self.text).collect()
    }

    /// Shows the first cells that count, without the columns in `others`.
    fn label(self, others: &[&str]) -> String {
        let cells = self.cells().filter(|it| {
            matches!(it.role, Role::Compared | Role::ForeignKey) && !others.contains(&it.column)
        });
        let shown = cells
            .take(SHOWN_CELLS)
            .map(|it| format!("{} = {}", it.column, show(it.value)));
        Some(join(shown, ", "))
            .filter(|it| !it.is_empty())
            .map_or(String::new(), |it| format!(" ({it})"))
    }
}

struct Sides<'a> {
    name: &'a GroupName,
    views: [&'a View<'a>; 3],
    links: bool,
    missing: Vec<Row<'a>>,
    extra: Vec<Row<'a>>,
}

impl<'a> Sides<'a> {
    /// Takes the views of the start, of the expected state, and of the one that was found.
    fn new(name: &'a GroupName, views: [&'a View<'a>; 3], links: bool) -> Sides<'a> {
        let of = |at: usize| rows(views[at].groups.get(name), links);
        Sides {
            name,
            views,
            links,
            missing: surplus(of(1), of(2)),
            extra: surplus(of(2), of(1)),
        }
    }

    fn kind(&self) -> Kind {
        let has_all_extra = |view: &View| {
            let hashes = HashSet::<u64>::from_iter(
                rows(view.groups.get(self.name), self.links).map(|it| it.hash),
            );
            self.extra.iter().all(|row| hashes.contains(&row.hash))
        };
        if self.missing.is_empty() && has_all_extra(self.views[1]) {
            Kind::Twice
        } else if has_all_extra(self.views[0]) {
            Kind::Missing
        } else {
            Kind::Differs
        }
    }

    fn describe(self) -> Difference {
        let (kind, (table_kind, name)) = (self.kind(), self.name);
        let mut pattern = match table_kind {
            TableKind::Key => without_numbers(name),
            TableKind::Lines => String::new(),
            _ => name.clone(),
        };
        let mut parts = Vec::new();
        if let Some((found, expected, columns)) = self.most_alike() {
            parts.push(self.change(found, expected, &columns));
            if let ([column], TableKind::Table, true) = (
                &*columns,
                table_kind,
                self.missing.len() == self.extra.len(),
            ) {
                pattern = format!("{name}.{column}");
            }
        }
        parts.extend(self.counts(kind, parts.is_empty()));
        let what = match table_kind {
            TableKind::Lines => format!("--state{}", parts.concat()),
            _ => format!("{}{}", cut(name, 2 * SHOWN_CHARACTERS), parts.concat()),
        };
        Difference {
            kind,
            what,
            pattern,
        }
    }

    /// Returns a row that was found, the missing row that is most like it, and the columns in which they differ.
    fn most_alike(&self) -> Option<(Row<'a>, Row<'a>, Vec<&'a str>)> {
        let found = *self.extra.first()?;
        let differing = |expected: Row<'a>| {
            let differs = |cell: &Cell| {
                let other = expected.cells().find(|it| it.column == cell.column);
                other.is_none_or(|other| {
                    self.views[1].masks.apply(other.value) != self.views[2].masks.apply(cell.value)
                })
            };
            let roles: &[Role] = if self.links {
                &[Role::ForeignKey]
            } else {
                &[Role::Compared, Role::Masked]
            };
            let cells = found
                .cells()
                .filter(|cell| roles.contains(&cell.role) && differs(cell));
            (
                found,
                expected,
                Vec::from_iter(cells.map(|cell| cell.column)),
            )
        };
        self.missing
            .iter()
            .take(CANDIDATES)
            .copied()
            .map(differing)
            .min_by_key(|(.., columns)| columns.len())
    }

    fn change(&self, found: Row, expected: Row, columns: &[&str]) -> String {
        let value = |row: Row, column: &str| {
            row.cells()
                .find(|it| it.column == column)
                .map_or(NULL, |it| it.value)
                .to_owned()
        };
        let one = |column: &&str| {
            format!(
                "{column} {}",
                show_both(&value(found, column), &value(expected, column))
            )
        };
        match self.name.0 {
            TableKind::Lines => format!(": a line {}", show_both(&found.line(), &expected.line())),
            _ if self.links => format!(
                "{}: a foreign key leads to another row than without faults",
                found.label(&[])
            ),
            _ if columns.is_empty() => format!(
                "{}: the row has other columns than without faults",
                found.label(&[])
            ),
            _ => format!(
                "{}: {}",
                found.label(columns),
                join(columns.iter().take(SHOWN_CELLS).map(one), "; ")
            ),
        }
    }

    /// Counts the rows that are missing or too many. With `needs_example`, shows one of them.
    fn counts(&self, kind: Kind, needs_example: bool) -> Option<String> {
        let (missing, extra) = (self.missing.len(), self.extra.len());
        let count = |number: usize| match self.name.0 {
            TableKind::Table => format_count(number, "row", "rows"),
            TableKind::Schema => format_count(number, "definition", "definitions"),
            TableKind::Lines => format_count(number, "line", "lines"),
            TableKind::Key | TableKind::ExpiringKey => format_count(number, "value", "values"),
        };
        let (what, row) = match missing.cmp(&extra) {
            std::cmp::Ordering::Equal => {
                return (extra > 1).then(|| format!("; {} differ", count(extra)));
            }
            std::cmp::Ordering::Greater => (
                format!("{} missing", count(missing - extra)),
                self.missing[0],
            ),
            _ if kind == Kind::Twice => (format!("{} there twice", count(extra)), self.extra[0]),
            _ => (
                format!("{} too many", count(extra - missing)),
                self.extra[0],
            ),
        };
        let example = match self.name.0 {
            TableKind::Lines => format!(" {}", show(&row.line())),
            _ => row.label(&[]),
        };
        Some(
            match (needs_example, missing + extra > 1 && !example.is_empty()) {
                (false, _) => format!("; {what}"),
                (true, true) => format!(": {what}, such as{example}"),
                (true, false) => format!(": {what}{example}"),
            },
        )
    }
}
