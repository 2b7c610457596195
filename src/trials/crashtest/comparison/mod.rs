//! Decides whether the data after a fault equals the data after a run without faults.
//!
//! Two correct runs leave different ids, tokens and times, so a plain comparison would fail most correct programs:
//!
//! 1. The [`filter`] leaves out what the user does not want, keys that expire, and the records that queues keep of workers.
//! 2. The `view` leaves out serial columns, and replaces a foreign key with the content of its row.
//! 3. The `masks` replace new UUIDs and recent times.
//! 4. The [`Comparison`] learns what still differs between runs without faults, and leaves that out as *noise*.
//!
//! [`difference`] then puts into words how two states differ.

pub(crate) mod difference;
pub(crate) mod filter;
pub(super) mod lines;
mod masks;
mod names;
#[cfg(test)]
mod tests;
mod view;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::SystemTime;

use crate::stores::contents::{Table, TableKind};
use difference::Difference;
use filter::Filter;
use masks::Masks;
use names::{Names, without_numbers};
pub(crate) use view::Digests;
use view::{Digest, GroupName, View};

/// All data that is compared, at one moment.
pub(crate) struct State {
    tables: Vec<Table>,
    read_at: SystemTime,
}

impl State {
    pub(crate) fn new(tables: Vec<Table>) -> State {
        State {
            tables,
            read_at: SystemTime::now(),
        }
    }
}

/// What differs in a table between runs without faults.
#[derive(Default)]
struct Noise {
    is_whole: bool,
    has_links: bool,
    columns: BTreeSet<String>,
}

struct Rules<'a> {
    filter: &'a Filter,
    began: SystemTime,
    /// The UUIDs that the data has before the command runs.
    known: HashSet<u128>,
    names: Names,
    noise: BTreeMap<GroupName, Noise>,
}

impl Rules<'_> {
    fn masks(&self, state: &State) -> Masks<'_> {
        Masks::new(&self.known, self.began, state.read_at)
    }

    fn noise(&self, name: &GroupName) -> &Noise {
        static NONE: Noise = Noise {
            is_whole: false,
            has_links: false,
            columns: BTreeSet::new(),
        };
        self.noise.get(name).unwrap_or(&NONE)
    }

    /// Notes the plainest reason why two clean states differ. A noisy column also disturbs the rows that refer to its
    /// table, so the links count only when all else agrees.
    fn add_noise(&mut self, one: &Digests, other: &Digests) {
        let none = Digest::default();
        let pairs = one.keys().chain(other.keys()).map(|name| {
            (
                name,
                one.get(name).unwrap_or(&none),
                other.get(name).unwrap_or(&none),
            )
        });
        let pairs = Vec::from_iter(pairs.filter(|(_, one, other)| one != other));
        let agree_in_cells = |one: &Digest, other: &Digest| {
            (one.rows, one.own, &one.columns) == (other.rows, other.own, &other.columns)
        };
        let only_links_differ = pairs
            .iter()
            .all(|(_, one, other)| agree_in_cells(one, other));
        for (name, one, other) in pairs
            .into_iter()
            .filter(|(_, one, other)| only_links_differ || !agree_in_cells(one, other))
        {
            let columns = one.columns.keys().chain(other.columns.keys());
            let columns =
                Vec::from_iter(columns.filter(|it| one.columns.get(*it) != other.columns.get(*it)));
            let noise = self.noise.entry(name.clone()).or_default();
            noise.has_links |= only_links_differ;
            noise.is_whole |= !only_links_differ && (one.rows != other.rows || columns.is_empty());
            noise.columns.extend(columns.into_iter().cloned());
        }
    }
}

pub(crate) struct Comparison<'a> {
    rules: Rules<'a>,
    start: State,
    /// The states after one run without faults, after two in a row, and so on, each with its digests.
    accepted: Vec<(State, Digests)>,
}

impl<'a> Comparison<'a> {
    /// `is_shared` says that all runs begin with a copy of `start`, and so with the same UUIDs.
    pub(crate) fn new(
        filter: &'a Filter,
        began: SystemTime,
        start: State,
        is_shared: bool,
    ) -> Comparison<'a> {
        let tables = start.tables.iter().filter(|_| is_shared);
        let texts = tables.flat_map(|table| table.rows.iter().chain([&*table.name]));
        let known = texts.flat_map(masks::uuids).collect();
        let rules = Rules {
            filter,
            began,
            known,
            names: Names::default(),
            noise: BTreeMap::new(),
        };
        Comparison {
            rules,
            start,
            accepted: Vec::new(),
        }
    }

    pub(crate) fn digests(&self, state: &State) -> Digests {
        View::of(state, &self.rules).digests()
    }

    /// Takes the state after one more run without faults on the same data. Returns whether that run has changed it.
    pub(crate) fn accept(&mut self, state: State) -> bool {
        let digests = self.digests(&state);
        let is_new = self.accepted.iter().all(|(_, known)| *known != digests);
        self.accepted.extend(is_new.then_some((state, digests)));
        is_new
    }

    /// Takes the state after another first run without faults, and leaves out all that differs in it.
    pub(crate) fn learn(&mut self, other: &State) {
        self.learn_beside(0, other);
    }

    pub(crate) fn is_idempotent(&self) -> bool {
        self.accepted.len() == 1
    }

    /// Like [`learn`](Comparison::learn), for the state after a second run of a command that is not idempotent.
    pub(crate) fn learn_from_second_run(&mut self, other: &State) {
        if self.accepted[0].1 != self.digests(other) {
            self.learn_beside(1, other);
        }
    }

    /// Whether each table has as many rows as after the first run.
    pub(crate) fn has_same_counts(&self, other: &State) -> bool {
        let counts = |digests: &Digests| {
            let tables = digests
                .iter()
                .filter(|((kind, _), _)| *kind == TableKind::Table);
            Vec::from_iter(tables.map(|(_, digest)| digest.rows))
        };
        counts(&self.accepted[0].1) == counts(&self.digests(other))
    }

    fn learn_beside(&mut self, position: usize, other: &State) {
        let (first, digests) = &self.accepted[position];
        if *digests == self.digests(other) {
            return;
        }
        let names = |state: &State| {
            let (masks, tables) = (self.rules.masks(state), state.tables.iter());
            HashSet::from_iter(tables.map(|table| masks.apply(&table.name).into_owned()))
        };
        let names = (names(first), names(other));
        self.rules.names.learn(&names.0, &names.1);
        loop {
            let (one, other) = (
                View::of(first, &self.rules).digests(),
                View::of(other, &self.rules).digests(),
            );
            if one == other {
                break;
            }
            self.rules.add_noise(&one, &other);
        }
        for (state, digests) in &mut self.accepted {
            *digests = View::of(state, &self.rules).digests();
        }
    }

    pub(crate) fn sees_a_change(&self) -> bool {
        self.digests(&self.start) != self.accepted[0].1
    }

    /// Returns how a second run without faults changes the data.
    pub(crate) fn changes_of_second_run(&self) -> Vec<Difference> {
        let changed = self
            .accepted
            .iter()
            .find(|(_, it)| *it != self.accepted[0].1);
        changed.map_or(Vec::new(), |(state, _)| {
            self.describe(&View::of(state, &self.rules))
        })
    }

    /// Returns no difference if the state is one of the accepted ones.
    pub(crate) fn differences(&self, state: &State) -> Vec<Difference> {
        let view = View::of(state, &self.rules);
        let digests = view.digests();
        if self.accepted.iter().any(|(_, it)| *it == digests) {
            return Vec::new();
        }
        self.describe(&view)
    }

    fn describe(&self, found: &View) -> Vec<Difference> {
        let [start, expected] =
            [&self.start, &self.accepted[0].0].map(|it| View::of(it, &self.rules));
        difference::all(&start, &expected, found)
    }

    /// Names the tables, columns and keys that the rules leave out, in whole or in part.
    pub(crate) fn uncompared(&self) -> BTreeSet<String> {
        let view = View::of(&self.accepted[0].0, &self.rules);
        let columns = view
            .groups
            .iter()
            .flat_map(|(name, group)| group.uncompared.iter().map(move |it| (name, Some(*it))));
        let tables = self.rules.noise.iter().filter(|(_, noise)| noise.is_whole);
        let describe = |((kind, name), column): (&GroupName, Option<&str>)| match (kind, column) {
            (TableKind::Lines, column) => lines::describe(name, column),
            (TableKind::Key, None | Some("value")) => without_numbers(name),
            (_, Some(column)) => format!("{name}.{column}"),
            (_, None) => name.clone(),
        };
        columns
            .chain(tables.map(|(name, _)| (name, None)))
            .map(describe)
            .collect()
    }
}
