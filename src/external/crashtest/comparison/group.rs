//! The parts of a `view`: groups of tables, and their digests.
//!
//! The tables that have one name without its random words form a [`Group`]. Mostly that is one table. Each table is a
//! [`Member`], which knows how its columns are compared and has the hashes of its rows. The [`Digest`] of a group adds up
//! those hashes.

use std::collections::{BTreeMap, HashMap};

use super::filter::Filter;
use super::links::{self, Link};
use super::noise::{Leaf, Level, Noise, Survey};
use super::times::Period;
use super::values::may_be_json;
use crate::external::stores::contents::{Column, Rows, Table, TableKind};
use crate::model::wire::triggers::Likeness;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct GroupName {
    pub(super) kind: TableKind,
    /// The name of its tables, with a `*` for each random word.
    pub(super) text: String,
}

/// A column of a group, or a part of the JSON in such a column.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct GroupPath {
    pub(super) group: GroupName,
    pub(super) path: String,
}

#[derive(Default)]
pub(super) struct Group<'a> {
    pub(super) members: Vec<Member<'a>>,
    pub(super) digest: Digest,
}

#[derive(Default, Clone, PartialEq)]
pub(crate) struct Digest {
    pub(super) rows: usize,
    pub(super) own: u64,
    pub(super) linked: u64,
    /// The sum of the hashes at each path.
    pub(super) leaves: BTreeMap<String, u64>,
}

/// The digests of the groups that have rows. Two states are equal if these are.
pub(crate) type Digests = BTreeMap<GroupName, Digest>;

/// Chooses one of the two hashes of a row.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Basis {
    /// Its cells without its foreign keys.
    OwnCells,
    /// Also the rows to which it refers.
    Links,
}

pub(super) struct Member<'a> {
    pub(super) table: &'a Table,
    /// The role of each column.
    pub(super) roles: Vec<Role>,
    noise: &'a Noise,
    pub(super) period: Period,
    /// For each row, the hash of its own cells. It is empty if the table is not compared.
    pub(super) own: Vec<u64>,
    /// For each row, a hash that also covers the rows to which it refers.
    pub(super) linked: Vec<u64>,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Role {
    /// Has the least level of the column.
    Compared(Level),
    ForeignKey,
    /// A pattern leaves it out.
    Ignored,
}

impl GroupName {
    pub(super) fn new(kind: TableKind, text: String) -> GroupName {
        GroupName { kind, text }
    }
}

impl Digest {
    pub(super) fn hash(&self, basis: Basis) -> u64 {
        match basis {
            Basis::OwnCells => self.own,
            Basis::Links => self.linked,
        }
    }

    pub(super) fn add_leaf(&mut self, path: &str, hash: u64) {
        // This runs for each cell, so it copies the path only the first time.
        if let Some(sum) = self.leaves.get_mut(path) {
            *sum = sum.wrapping_add(hash);
        } else {
            self.leaves.insert(path.to_owned(), hash);
        }
    }
}

fn sum(hashes: &[u64]) -> u64 {
    hashes.iter().fold(0, |sum, hash| sum.wrapping_add(*hash))
}

impl<'a> Group<'a> {
    pub(super) fn add(&mut self, member: Member<'a>) {
        self.digest.rows += member.own.len();
        self.digest.own = self.digest.own.wrapping_add(sum(&member.own));
        self.digest.linked = self.digest.linked.wrapping_add(sum(&member.linked));
        self.members.push(member);
    }

    /// Visits each leaf with the position of its column.
    pub(super) fn leaves(&self, take: &mut dyn FnMut(&Member, usize, Leaf)) {
        for member in &self.members {
            for row in member.table.rows.iter() {
                member.leaves(row, &mut |column, leaf| take(member, column, leaf));
            }
        }
    }

    /// Returns for each path what decides its next level.
    pub(super) fn survey(&self) -> HashMap<String, Survey> {
        let mut surveys = HashMap::<String, Survey>::new();
        self.leaves(&mut |member, column, leaf| {
            let Role::Compared(least) = member.roles[column] else {
                return;
            };

            let survey = surveys.entry(leaf.path.to_owned()).or_insert(Survey {
                least,
                has_json: false,
            });
            survey.has_json |= may_be_json(leaf.value);
        });
        surveys
    }

    /// Returns a hash of all rows, as if they lacked this path.
    pub(super) fn own_without(&self, path: &str) -> u64 {
        let mut sum = 0u64;
        for member in &self.members {
            for row in member.table.rows.iter() {
                sum = sum.wrapping_add(member.hash_without(row, path));
            }
        }
        sum
    }

    /// Whether this is a list that has the values of `original` in another order.
    pub(super) fn is_reordering_of(&self, original: &Group) -> bool {
        let list = &self.members[0];
        let has_same_values = self.digest.own == original.digest.own;
        if !list.table.is_ordered || !has_same_values {
            return false;
        }

        original.members.iter().all(|other| other.own != list.own)
    }
}

impl Role {
    fn of(column: &Column, table: &Table, filter: &Filter) -> Role {
        if !filter.wants_column(table, &column.name) {
            Role::Ignored
        } else if column.is_serial {
            Role::Compared(Level::Presence)
        } else {
            Role::Compared(Level::Exact)
        }
    }
}

impl<'a> Member<'a> {
    pub(super) fn new(
        table: &'a Table,
        noise: &'a Noise,
        filter: &Filter,
        period: Period,
    ) -> Member<'a> {
        let role = |column| Role::of(column, table, filter);
        Member {
            table,
            roles: table.columns.iter().map(role).collect(),
            noise,
            period,
            own: Vec::new(),
            linked: Vec::new(),
        }
    }

    pub(super) fn hashes(&self, basis: Basis) -> &[u64] {
        match basis {
            Basis::OwnCells => &self.own,
            Basis::Links => &self.linked,
        }
    }

    /// Gives the columns of foreign keys their role, and returns the links that they make.
    ///
    /// `position` is that of this table in `tables`, and `compared` has the positions of the tables that are compared. If
    /// the other table is not among them, a foreign key stays a column like any other.
    pub(super) fn resolve_foreign_keys(
        &mut self,
        tables: &[Table],
        position: usize,
        compared: &HashMap<&str, usize>,
    ) -> Vec<Link> {
        let mut links = Vec::new();
        for reference in &self.table.references {
            let Some(&target) = compared.get(reference.table.as_str()) else {
                continue;
            };
            if self.ignores_any(&reference.columns) {
                continue;
            }

            if self.noise.has_unsteady_links {
                self.set_roles(&reference.columns, Role::Compared(Level::Presence));
            } else {
                self.set_roles(&reference.columns, Role::ForeignKey);
                links.extend(links::of_foreign_key(tables, reference, position, target));
            }
        }
        links
    }

    fn ignores_any(&self, columns: &[usize]) -> bool {
        columns
            .iter()
            .any(|&column| self.roles[column] == Role::Ignored)
    }

    fn set_roles(&mut self, columns: &[usize], role: Role) {
        for &column in columns {
            self.roles[column] = role;
        }
    }

    /// Visits the leaves of a row, each with the position of its column.
    pub(super) fn leaves(&self, row: &str, take: &mut dyn FnMut(usize, Leaf)) {
        for (column, (cell, role)) in Rows::cells(row).zip(&self.roles).enumerate() {
            if let Role::Compared(least) = role {
                let name = &self.table.columns[column].name;
                self.noise
                    .leaves(name, cell, *least, &mut |leaf| take(column, leaf));
            }
        }
    }

    fn hash_without(&self, row: &str, path: &str) -> u64 {
        let mut sum = 0u64;
        self.leaves(row, &mut |_, leaf| {
            if leaf.path != path && leaf.level != Level::LeftOut {
                let reduced = leaf.reduced(self.period, |_| {});
                sum = sum.wrapping_add(Likeness::hash((leaf.path, reduced)));
            }
        });
        Likeness::hash(sum)
    }
}
