//! Reduces each row to hashes of what is compared in it, so that time and memory grow only with the number of rows.
//!
//! A row has two hashes. `own` covers its cells without its foreign keys. `linked` also covers the rows that its
//! [`links`] lead to, over two steps. Hashes are added, so the order of rows and columns does not matter.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};

use super::State;
use super::links::{self, Link, NewColumns};
use super::noise::{Leaf, Level, Noise};
use super::rules::Rules;
use super::values::{Period, Token, may_be_json, tokens};
use crate::model::wire::triggers::Likeness;
use crate::stores::contents::{Rows, Table, TableKind};

const LINK_STEPS: usize = 2;

pub(super) type GroupName = (TableKind, String);

/// The tables that have one name without its random words. Mostly that is one table.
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

pub(super) struct Member<'a> {
    pub(super) table: &'a Table,
    pub(super) roles: Vec<Role>,
    pub(super) noise: &'a Noise,
    pub(super) period: Period,
    pub(super) own: Vec<u64>,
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

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Purpose {
    Compare,
    /// Collects all new values, to find pairs among them.
    FindPairs,
    /// All recent times are equal, because a worker that only writes its heartbeat is idle.
    Watch,
}

pub(super) struct View<'a> {
    pub(super) groups: BTreeMap<GroupName, Group<'a>>,
    pub(super) new: NewColumns,
    /// The columns that are in a pair.
    paired: HashSet<u64>,
}

fn sum(hashes: &[u64]) -> u64 {
    hashes.iter().fold(0, |sum, hash| sum.wrapping_add(*hash))
}

fn without_recent_times(text: Cow<str>, period: Period) -> Cow<str> {
    let is_recent = |token: &Token| token.time.is_some_and(|it| period.contains(it));
    let all = tokens(&text);
    let parts = all
        .iter()
        .map(|it| if is_recent(it) { "<now>" } else { it.text });
    Vec::from_iter(parts).join(" ").into()
}

impl<'a> View<'a> {
    pub(super) fn of(state: &'a State, rules: &'a Rules, purpose: Purpose) -> View<'a> {
        let tables = state.tables.iter().enumerate();
        let tables = tables.filter(|(_, it)| it.kind == TableKind::Table && rules.compares(it));
        let positions = HashMap::<&str, usize>::from_iter(tables.map(|(at, it)| (&*it.name, at)));
        let mut view = View {
            groups: BTreeMap::new(),
            new: NewColumns::new(),
            paired: rules.pairs.iter().flat_map(|it| [it.0, it.1]).collect(),
        };
        let (mut members, mut names, mut all_links) = (Vec::new(), Vec::new(), Vec::new());
        for (position, table) in state.tables.iter().enumerate() {
            let name = (table.kind, rules.names.general(&table.name));
            let mut member = Member::new(table, rules.noise(&name), rules, state.period);
            // The time that a key has left changes by itself.
            if rules.compares(table) && (purpose, table.kind) != (Purpose::Watch, TableKind::Expiry)
            {
                all_links.extend(member.foreign_keys(state, position, &positions));
                view.hash_rows(&mut member, position as u32, &name, rules, purpose);
            }
            members.push(member);
            names.push(name);
        }
        all_links.extend(links::of_pairs(&rules.pairs, &view.new));
        for _ in 0..LINK_STEPS {
            follow_links(&mut members, &all_links);
        }
        for (member, name) in members.into_iter().zip(names) {
            if !member.own.is_empty() {
                let group = view.groups.entry(name).or_default();
                group.digest.rows += member.own.len();
                group.digest.own = group.digest.own.wrapping_add(sum(&member.own));
                group.digest.linked = group.digest.linked.wrapping_add(sum(&member.linked));
                group.members.push(member);
            }
        }
        view.groups
            .retain(|name, group| group.digest.rows > 0 && !rules.noise(name).is_whole);
        view
    }

    pub(super) fn group(&self, name: &GroupName) -> Option<&Group<'a>> {
        self.groups.get(name)
    }

    pub(super) fn digests(&self) -> Digests {
        let groups = self.groups.iter();
        groups
            .map(|(name, group)| (name.clone(), group.digest.clone()))
            .collect()
    }

    fn hash_rows(
        &mut self,
        member: &mut Member,
        position: u32,
        name: &GroupName,
        rules: &Rules,
        purpose: Purpose,
    ) {
        let (table, group) = (member.table, Likeness::hash(name));
        let sums = &mut self.groups.entry(name.clone()).or_default().digest.leaves;
        let collects = purpose == Purpose::FindPairs || !rules.pairs.is_empty();
        let mut note = |path: &str, is_serial: bool, token: Token, row: u32| {
            let column = Likeness::hash((group, path));
            if purpose == Purpose::FindPairs || self.paired.contains(&column) {
                let new = self.new.entry(column).or_default();
                new.is_serial = is_serial;
                new.tokens.push((
                    Likeness::hash(token.text),
                    token.is_short(),
                    (position, row),
                ));
            }
        };
        let random_words = super::names::replaced_words(&table.name, &name.1);
        let in_name = Vec::from_iter(random_words.flat_map(tokens).filter(|_| collects));
        let mut own = Vec::with_capacity(table.rows.len());
        for (text, row) in table.rows.iter().zip(0..) {
            let mut whole = 0u64;
            in_name
                .iter()
                .for_each(|token| note("", false, *token, row));
            member.leaves(text, &mut |column, leaf| {
                if leaf.level == Level::LeftOut {
                    return;
                }
                let mut reduced = leaf.reduced(member.period, |token| {
                    if collects {
                        note(leaf.path, table.columns[column].is_serial, token, row);
                    }
                });
                if purpose == Purpose::Watch && leaf.level == Level::Exact {
                    reduced = without_recent_times(reduced, member.period);
                }
                let hash = Likeness::hash((leaf.path, reduced));
                whole = whole.wrapping_add(hash);
                match sums.get_mut(leaf.path) {
                    Some(sum) => *sum = sum.wrapping_add(hash),
                    None => drop(sums.insert(leaf.path.to_owned(), hash)),
                }
            });
            own.push(Likeness::hash(whole));
        }
        (member.linked, member.own) = (own.clone(), own);
    }
}

fn follow_links(members: &mut [Member], links: &[Link]) {
    let target = |(table, row): (u32, u32)| members[table as usize].linked[row as usize];
    let hashes = Vec::from_iter(
        links
            .iter()
            .map(|it| Likeness::hash((it.name, it.to.map(target)))),
    );
    members
        .iter_mut()
        .for_each(|it| it.linked.clone_from(&it.own));
    for (link, hash) in links.iter().zip(hashes) {
        let linked = &mut members[link.from.0 as usize].linked[link.from.1 as usize];
        *linked = linked.wrapping_add(hash);
    }
    // A plain sum over all rows would not show which row has which link.
    let all = members.iter_mut().flat_map(|it| &mut it.linked);
    all.for_each(|it| *it = Likeness::hash(*it));
}

impl Group<'_> {
    /// Visits each leaf with the position of its column.
    pub(super) fn leaves(&self, take: &mut dyn FnMut(&Member, usize, Leaf)) {
        for member in &self.members {
            for row in member.table.rows.iter() {
                member.leaves(row, &mut |column, leaf| take(member, column, leaf));
            }
        }
    }

    /// Returns for each path whether a value there may be JSON, and the least level of its column.
    pub(super) fn survey(&self) -> HashMap<String, (bool, Level)> {
        let mut found = HashMap::<String, (bool, Level)>::new();
        self.leaves(&mut |member, column, leaf| {
            if let Role::Compared(least) = member.roles[column] {
                found
                    .entry(leaf.path.to_owned())
                    .or_insert((false, least))
                    .0 |= may_be_json(leaf.value);
            }
        });
        found
    }

    /// Returns a hash of all rows, as if they lacked this path.
    pub(super) fn own_without(&self, path: &str) -> u64 {
        let mut all = 0u64;
        for member in &self.members {
            for row in member.table.rows.iter() {
                let mut whole = 0u64;
                member.leaves(row, &mut |_, leaf| {
                    if leaf.path != path && leaf.level != Level::LeftOut {
                        let reduced = leaf.reduced(member.period, |_| {});
                        whole = whole.wrapping_add(Likeness::hash((leaf.path, reduced)));
                    }
                });
                all = all.wrapping_add(Likeness::hash(whole));
            }
        }
        all
    }
}

impl<'a> Member<'a> {
    fn new(table: &'a Table, noise: &'a Noise, rules: &Rules, period: Period) -> Member<'a> {
        let roles = table.columns.iter().map(|column| match column.is_serial {
            _ if !rules.filter.wants_column(table, &column.name) => Role::Ignored,
            true => Role::Compared(Level::Presence),
            false => Role::Compared(Level::Exact),
        });
        Member {
            table,
            roles: roles.collect(),
            noise,
            period,
            own: Vec::new(),
            linked: Vec::new(),
        }
    }

    /// If the other table is not compared, a foreign key stays a column like any other.
    fn foreign_keys(
        &mut self,
        state: &State,
        own: usize,
        positions: &HashMap<&str, usize>,
    ) -> Vec<Link> {
        let mut all = Vec::new();
        for reference in &self.table.references {
            let is_wanted = reference
                .columns
                .iter()
                .all(|it| self.roles[*it] != Role::Ignored);
            let Some(other) = positions.get(&*reference.table).filter(|_| is_wanted) else {
                continue;
            };
            let role = if self.noise.has_links {
                Role::Compared(Level::Presence)
            } else {
                all.extend(links::of_foreign_key(
                    &state.tables,
                    reference,
                    [own, *other],
                ));
                Role::ForeignKey
            };
            reference
                .columns
                .iter()
                .for_each(|it| self.roles[*it] = role);
        }
        all
    }

    /// Visits the leaves of a row, each with the position of its column.
    pub(super) fn leaves(&self, row: &str, take: &mut dyn FnMut(usize, Leaf)) {
        for (at, (cell, role)) in Rows::cells(row).zip(&self.roles).enumerate() {
            if let Role::Compared(least) = role {
                let name = &self.table.columns[at].name;
                self.noise
                    .leaves(name, cell, *least, &mut |leaf| take(at, leaf));
            }
        }
    }
}
