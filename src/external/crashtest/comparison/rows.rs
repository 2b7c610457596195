//! Gives the rows of a view one by one, so that a report can say which of them differ.
//!
//! The rows of a table are a multiset: their order does not count, but it counts how often a row is there. What one side
//! has more often than the other is its [`surplus`]. Only the rows that a report may show are split into [`Cell`]s.

use std::collections::{HashMap, HashSet};

use super::group::{Basis, GroupName, Member, Role};
use super::noise::Level;
use super::view::View;
use crate::external::stores::contents::Rows;

#[derive(Clone, Copy)]
pub(super) struct Row<'a> {
    member: &'a Member<'a>,
    text: &'a str,
    pub(super) hash: u64,
}

/// A cell, or the leaves of its JSON that have one path.
pub(super) struct Cell<'a> {
    /// The position of its column.
    position: usize,
    pub(super) column: &'a str,
    pub(super) path: String,
    pub(super) value: String,
    /// What is compared of it.
    pub(super) reduced: Vec<String>,
    kind: CellKind,
}

#[derive(Clone, Copy)]
enum CellKind {
    Value(Level),
    ForeignKey,
}

/// Returns the rows of one group, each with the hash that `basis` chooses.
pub(super) fn rows<'a>(
    view: &'a View<'a>,
    name: &GroupName,
    basis: Basis,
) -> impl Iterator<Item = Row<'a>> + use<'a> {
    let members = view
        .group(name)
        .into_iter()
        .flat_map(|group| &group.members);
    members.flat_map(move |member| {
        let hashed = member.table.rows.iter().zip(member.hashes(basis));
        hashed.map(move |(text, &hash)| Row { member, text, hash })
    })
}

pub(super) fn hashes<'a>(rows: impl IntoIterator<Item = Row<'a>>) -> HashSet<u64> {
    rows.into_iter().map(|row| row.hash).collect()
}

/// Returns the `rows` that remain when each of the `others` has taken away one equal row.
pub(super) fn surplus<'a>(
    rows: impl IntoIterator<Item = Row<'a>>,
    others: impl IntoIterator<Item = Row<'a>>,
) -> Vec<Row<'a>> {
    let mut counts = HashMap::<u64, usize>::new();
    for other in others {
        *counts.entry(other.hash).or_default() += 1;
    }

    let mut remaining = Vec::new();
    for row in rows {
        match counts.get_mut(&row.hash) {
            Some(count) if *count > 0 => *count -= 1,
            _ => remaining.push(row),
        }
    }
    remaining
}

impl<'a> Row<'a> {
    /// Returns the line of `--state` from which this row was made.
    pub(super) fn line(self) -> String {
        Rows::cells(self.text).collect()
    }

    /// Returns one cell for each path, in the order of the columns.
    pub(super) fn cells(self) -> Vec<Cell<'a>> {
        let mut cells = Vec::<Cell>::new();
        for part in self.leaves().into_iter().chain(self.foreign_keys()) {
            match cells.iter_mut().find(|cell| cell.path == part.path) {
                Some(cell) => cell.append(part),
                None => cells.push(part),
            }
        }

        cells.sort_by_key(|cell| cell.position);
        // The order of the elements of an array does not count.
        for cell in &mut cells {
            cell.reduced.sort();
        }
        cells
    }

    fn leaves(self) -> Vec<Cell<'a>> {
        let mut cells = Vec::new();
        self.member.leaves(self.text, &mut |position, leaf| {
            let reduced = leaf.reduced(self.member.period, |_| {});
            cells.push(Cell {
                position,
                column: self.column_name(position),
                path: leaf.path.trim_end_matches('.').to_owned(),
                value: leaf.value.to_owned(),
                reduced: vec![reduced.into_owned()],
                kind: CellKind::Value(leaf.level),
            });
        });
        cells
    }

    fn foreign_keys(self) -> Vec<Cell<'a>> {
        let mut cells = Vec::new();
        for (position, (value, role)) in Rows::cells(self.text).zip(&self.member.roles).enumerate()
        {
            if *role != Role::ForeignKey {
                continue;
            }

            let column = self.column_name(position);
            cells.push(Cell {
                position,
                column,
                path: column.trim_end_matches('.').to_owned(),
                value: value.to_owned(),
                reduced: vec![value.to_owned()],
                kind: CellKind::ForeignKey,
            });
        }
        cells
    }

    fn column_name(self, position: usize) -> &'a str {
        &self.member.table.columns[position].name
    }
}

impl Cell<'_> {
    /// Takes a further leaf with the same path, such as the next element of an array.
    fn append(&mut self, leaf: Cell) {
        self.value += ", ";
        self.value += &leaf.value;
        self.reduced.extend(leaf.reduced);
    }

    /// Says in which hash of its row a change of this cell first shows.
    pub(super) fn basis(&self) -> Basis {
        match self.kind {
            CellKind::Value(_) => Basis::OwnCells,
            CellKind::ForeignKey => Basis::Links,
        }
    }

    /// Whether its value helps the user to find the row.
    pub(super) fn identifies_row(&self) -> bool {
        matches!(
            self.kind,
            CellKind::Value(Level::Exact) | CellKind::ForeignKey
        )
    }
}
