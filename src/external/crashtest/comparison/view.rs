//! Reduces each row to hashes of what is compared in it, so that time and memory grow only with the number of rows.
//!
//! A row has two hashes. `own` covers its cells without its foreign keys. `linked` also covers the rows that its
//! [`links`] lead to, over two steps. Hashes are added, so the order of rows and columns does not matter.

use std::collections::{BTreeMap, HashMap};

use super::State;
use super::group::{Basis, Digest, Digests, Group, GroupName, Member};
use super::links::{self, Collector, Link, NewColumns, Origin, RowId};
use super::names::replaced_words;
use super::noise::{Leaf, Level};
use super::rules::Rules;
use super::times::Period;
use super::values::{Token, tokens};
use crate::external::stores::contents::{Expiry, Table, TableKind};
use crate::model::wire::triggers::Likeness;

const LINK_STEPS: usize = 2;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Purpose {
    Compare,
    /// Collects all new values, to find pairs among them.
    FindPairs,
    /// All recent times are equal, because a worker that only writes its heartbeat is idle.
    Watch,
}

/// One state, as the rules see it.
pub(super) struct View<'a> {
    pub(super) groups: BTreeMap<GroupName, Group<'a>>,
    pub(super) new_columns: NewColumns,
}

/// The three views that a verdict needs.
#[derive(Clone, Copy)]
pub(super) struct Views<'a> {
    /// Before the command.
    pub(super) start: &'a View<'a>,
    /// After one run without faults.
    pub(super) expected: &'a View<'a>,
    /// After the run that is judged.
    pub(super) found: &'a View<'a>,
}

impl<'a> View<'a> {
    pub(super) fn of(state: &'a State, rules: &'a Rules, purpose: Purpose) -> View<'a> {
        let mut builder = Builder::new(state, rules, purpose);
        for table in &state.tables {
            builder.add(table);
        }

        builder.follow_links();
        builder.into_view()
    }

    /// Returns the view of a state that is compared with `first`. If it lacks a short-lived key, and `may_lack` it, the
    /// view takes that key from `first`, and the filter notes that it was not compared.
    pub(super) fn beside(
        first: &'a State,
        state: &'a State,
        rules: &'a Rules,
        may_lack: impl Fn(&Expiry) -> bool,
    ) -> View<'a> {
        let mut view = View::of(state, rules, Purpose::Compare);
        let missing = rules.short_lived_missing_in(state);
        if missing.is_empty() {
            return view;
        }

        for (name, group) in View::of(first, rules, Purpose::Compare).groups {
            let table = group.members[0].table;
            if let Some(expiry) = &table.expiry
                && rules.is_short_lived(table)
                && missing.contains(&expiry.key)
                && may_lack(expiry)
            {
                rules.filter.note_expiring(&expiry.key);
                view.groups.entry(name).or_insert(group);
            }
        }
        view
    }

    pub(super) fn group(&self, name: &GroupName) -> Option<&Group<'a>> {
        self.groups.get(name)
    }

    /// Returns the hash of a group, or `None` if it has no rows.
    pub(super) fn hash(&self, name: &GroupName, basis: Basis) -> Option<u64> {
        Some(self.group(name)?.digest.hash(basis))
    }

    pub(super) fn digests(&self) -> Digests {
        self.groups
            .iter()
            .map(|(name, group)| (name.clone(), group.digest.clone()))
            .collect()
    }
}

/// Makes a view. The members join their groups only at the end, because a link finds a table by its position.
struct Builder<'a> {
    state: &'a State,
    rules: &'a Rules<'a>,
    purpose: Purpose,
    /// The positions of the tables to which a foreign key can lead.
    compared: HashMap<&'a str, usize>,
    /// One for each table of the state, also for those that are not compared.
    members: Vec<Member<'a>>,
    /// The name of the group of each member.
    names: Vec<GroupName>,
    groups: BTreeMap<GroupName, Group<'a>>,
    links: Vec<Link>,
    collector: Collector,
}

impl<'a> Builder<'a> {
    fn new(state: &'a State, rules: &'a Rules<'a>, purpose: Purpose) -> Builder<'a> {
        let mut compared = HashMap::new();
        for (position, table) in state.tables.iter().enumerate() {
            if table.kind == TableKind::Table && rules.compares(table) {
                compared.insert(table.name.as_str(), position);
            }
        }

        let collector = match purpose {
            Purpose::FindPairs => Collector::for_all_columns(),
            Purpose::Compare | Purpose::Watch => Collector::for_pairs(&rules.pairs),
        };

        Builder {
            state,
            rules,
            purpose,
            compared,
            members: Vec::new(),
            names: Vec::new(),
            groups: BTreeMap::new(),
            links: Vec::new(),
            collector,
        }
    }

    /// Takes the next table of the state.
    fn add(&mut self, table: &'a Table) {
        let name = self.rules.group_name(table);
        let noise = self.rules.noise(&name);
        let mut member = Member::new(table, noise, self.rules.filter, self.state.period);

        // The time that a key has left changes by itself, so it does not show that a worker is busy.
        let is_watched_expiry = self.purpose == Purpose::Watch && table.kind == TableKind::Expiry;
        // A short-lived key may be a heartbeat. No row may link to it either, because the link would end with the key.
        let is_unreliable = self.purpose != Purpose::Compare && self.rules.is_short_lived(table);

        if self.rules.compares(table) && !is_watched_expiry && !is_unreliable {
            self.hash_rows(&mut member, &name);
        }

        self.members.push(member);
        self.names.push(name);
    }

    fn hash_rows(&mut self, member: &mut Member, name: &GroupName) {
        let position = self.members.len();
        let links = member.resolve_foreign_keys(&self.state.tables, position, &self.compared);
        self.links.extend(links);

        let group = self.groups.entry(name.clone()).or_default();
        let mut hasher = RowHasher {
            member,
            group: Likeness::hash(name),
            purpose: self.purpose,
            digest: &mut group.digest,
            collector: &mut self.collector,
        };
        member.own = hasher.hash_rows(position, name);
        member.linked = member.own.clone();
    }

    fn follow_links(&mut self) {
        let of_pairs = links::of_pairs(&self.rules.pairs, &self.collector.columns);
        self.links.extend(of_pairs);

        for _ in 0..LINK_STEPS {
            follow_one_step(&mut self.members, &self.links);
        }
    }

    fn into_view(self) -> View<'a> {
        let mut groups = self.groups;
        for (member, name) in self.members.into_iter().zip(self.names) {
            if !member.own.is_empty() {
                groups.entry(name).or_default().add(member);
            }
        }
        groups.retain(|name, group| group.digest.rows > 0 && !self.rules.noise(name).is_left_out);

        View {
            groups,
            new_columns: self.collector.columns,
        }
    }
}

/// Hashes the rows of one table. On the way, it adds each leaf to the digest and gives new tokens to the collector.
struct RowHasher<'a> {
    member: &'a Member<'a>,
    /// The hash of the name of the group.
    group: u64,
    purpose: Purpose,
    digest: &'a mut Digest,
    collector: &'a mut Collector,
}

impl RowHasher<'_> {
    /// `position` is that of the table in the state.
    fn hash_rows(&mut self, position: usize, name: &GroupName) -> Vec<u64> {
        let table = self.member.table;

        // A random word in the name of a key may be the id of a row, too.
        let mut tokens_in_name = Vec::new();
        if self.collector.is_active() {
            tokens_in_name.extend(replaced_words(&table.name, &name.text).flat_map(tokens));
        }

        let mut hashes = Vec::with_capacity(table.rows.len());
        for (index, text) in table.rows.iter().enumerate() {
            let row = RowId::new(position, index);
            for token in &tokens_in_name {
                self.collector
                    .note(Origin::name_of(self.group), *token, row);
            }
            hashes.push(self.hash_row(text, row));
        }
        hashes
    }

    fn hash_row(&mut self, text: &str, row: RowId) -> u64 {
        let member = self.member;
        let mut sum = 0u64;
        member.leaves(text, &mut |column, leaf| {
            if leaf.level == Level::LeftOut {
                return;
            }

            let hash = self.hash_leaf(&leaf, column, row);
            self.digest.add_leaf(leaf.path, hash);
            sum = sum.wrapping_add(hash);
        });
        Likeness::hash(sum)
    }

    fn hash_leaf(&mut self, leaf: &Leaf, column: usize, row: RowId) -> u64 {
        let period = self.member.period;
        let origin = Origin {
            group: self.group,
            path: leaf.path,
            is_serial: self.member.table.columns[column].is_serial,
        };

        let mut reduced = leaf.reduced(period, |token| self.collector.note(origin, token, row));
        if self.purpose == Purpose::Watch && leaf.level == Level::Exact {
            reduced = without_recent_times(&reduced, period).into();
        }
        Likeness::hash((leaf.path, reduced))
    }
}

fn without_recent_times(text: &str, period: Period) -> String {
    let is_recent = |token: &Token| token.time.is_some_and(|time| period.contains(time));

    let mut parts = Vec::new();
    for token in tokens(text) {
        parts.push(if is_recent(&token) {
            "<now>"
        } else {
            token.text
        });
    }
    parts.join(" ")
}

/// Gives each row a new `linked` hash: of its own cells, and of the old `linked` hashes of the rows to which it refers.
fn follow_one_step(members: &mut [Member], links: &[Link]) {
    let old_hash = |row: RowId| members[row.table()].linked[row.index()];
    let link_hash = |link: &Link| Likeness::hash((link.name, link.to.map(old_hash)));
    let link_hashes = Vec::from_iter(links.iter().map(link_hash));

    for member in members.iter_mut() {
        member.linked.clone_from(&member.own);
    }
    for (link, hash) in links.iter().zip(link_hashes) {
        let linked = &mut members[link.from.table()].linked[link.from.index()];
        *linked = linked.wrapping_add(hash);
    }

    // A plain sum over all rows would not show which row has which link.
    for linked in members.iter_mut().flat_map(|member| &mut member.linked) {
        *linked = Likeness::hash(*linked);
    }
}
