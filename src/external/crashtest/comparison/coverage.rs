//! Says for the report how much data is compared, and which parts are compared only roughly or not at all.
//!
//! Both answers come from the state after the first run without faults, and from the rules as they are now.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::group::{Group, GroupName, Member, Role};
use super::names::without_numbers;
use super::noise::Level;
use super::{Comparison, lines};
use crate::base::text::join;
use crate::external::stores::contents::{NULL, Reference, Rows, Table, TableKind};

/// How much data is compared.
#[derive(Default, Serialize)]
pub(crate) struct Extent {
    pub(crate) tables: usize,
    pub(crate) rows: usize,
    pub(crate) definitions: usize,
    /// Each field of a hash counts.
    pub(crate) keys: usize,
    pub(crate) lines: usize,
}

/// The names of the tables, columns and keys that differ between runs without faults.
pub(crate) struct NoisyParts {
    /// They are compared roughly.
    pub(crate) reduced: BTreeSet<String>,
    pub(crate) uncompared: BTreeSet<String>,
}

impl Extent {
    fn add(&mut self, table: &Table) {
        let rows = table.rows.len();
        match table.kind {
            TableKind::Table => {
                self.tables += 1;
                self.rows += rows;
            }
            TableKind::Schema => self.definitions += rows,
            TableKind::Key => self.keys += usize::from(rows > 0),
            TableKind::Lines => self.lines += rows,
            TableKind::Expiry => {}
        }
    }
}

impl Comparison<'_> {
    pub(crate) fn extent(&self) -> Extent {
        let mut extent = Extent::default();
        for table in &self.first().state.tables {
            let name = self.rules.group_name(table);
            if self.rules.compares(table) && !self.rules.noise(&name).is_left_out {
                extent.add(table);
            }
        }
        extent
    }

    pub(crate) fn noisy_parts(&self) -> NoisyParts {
        let mut reduced = BTreeSet::new();
        let mut uncompared = BTreeSet::new();

        for (name, group) in &self.view(&self.first().state).groups {
            for (path, level) in inexact_paths(group) {
                let description = describe_path(name, path.trim_end_matches('.'));
                if level == Level::LeftOut {
                    uncompared.insert(description);
                } else {
                    reduced.insert(description);
                }
            }

            // The first word of a line is also one of its columns, and so is named above.
            let is_renamed = group
                .members
                .iter()
                .any(|member| member.table.name != name.text);
            if is_renamed && matches!(name.kind, TableKind::Table | TableKind::Key) {
                reduced.insert(format!("the name of {}", describe_group(name)));
            }

            uncompared.extend(group.members.iter().flat_map(partly_null_keys));
        }

        uncompared.extend(self.rules.groups_left_out().map(describe_group));
        for table in &self.first().state.tables {
            if let Some(kind) = &table.unreadable_type {
                uncompared.insert(format!("{} ({kind})", without_numbers(&table.name)));
            }
        }

        NoisyParts {
            reduced,
            uncompared,
        }
    }
}

/// Returns the level of each path whose values are not compared exactly.
fn inexact_paths(group: &Group) -> BTreeMap<String, Level> {
    let mut levels = BTreeMap::new();
    group.leaves(&mut |_, _, leaf| {
        if leaf.level > Level::Leaves && !levels.contains_key(leaf.path) {
            levels.insert(leaf.path.to_owned(), leaf.level);
        }
    });
    levels
}

/// Names the foreign keys of which some row has only a part. That part leads to no row, and is not compared.
fn partly_null_keys(member: &Member) -> Vec<String> {
    let table = member.table;
    let is_partly_null = |key: &Reference, row: &str| {
        let is_null = |&column: &usize| Rows::cells(row).nth(column) == Some(NULL);
        key.columns.iter().any(is_null) && !key.columns.iter().all(is_null)
    };

    let mut names = Vec::new();
    for key in table.references.iter().filter(|key| key.columns.len() > 1) {
        let is_followed = key
            .columns
            .iter()
            .all(|&column| member.roles[column] == Role::ForeignKey);

        if is_followed && table.rows.iter().any(|row| is_partly_null(key, row)) {
            let columns = key
                .columns
                .iter()
                .map(|&column| &table.columns[column].name);
            names.push(format!(
                "{}.{} (where partly null)",
                table.name,
                join(columns, "+")
            ));
        }
    }
    names
}

fn describe_group(name: &GroupName) -> String {
    match name.kind {
        TableKind::Table | TableKind::Schema => name.text.clone(),
        TableKind::Key => without_numbers(&name.text),
        TableKind::Expiry => format!("the expiry of {}", without_numbers(&name.text)),
        TableKind::Lines => lines::describe(&name.text, None),
    }
}

fn describe_path(name: &GroupName, path: &str) -> String {
    match (name.kind, path.strip_prefix("value")) {
        (TableKind::Lines, _) => lines::describe(&name.text, Some(path)),
        (TableKind::Expiry, _) => describe_group(name),
        // The column `value` of a key is our own invention, so the user does not know that name.
        (TableKind::Key, Some(rest)) => describe_group(name) + rest,
        _ => format!("{}.{path}", name.text),
    }
}
