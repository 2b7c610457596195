//! Reduces each row to hashes of what is compared in it, so that time and memory grow only with the number of rows.
//!
//! A row has two hashes. `own` covers its cells without its foreign keys. `linked` also covers the rows that those keys
//! lead to, over two steps. Hashes are added, so the order of rows and columns does not matter.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::masks::Masks;
use super::{Rules, State};
use crate::model::wire::triggers::Likeness;
use crate::stores::contents::{NULL, Reference, Rows, Table, TableKind};

const LINK_STEPS: usize = 2;

pub(super) type GroupName = (TableKind, String);

/// The tables that have one name after masking. Mostly that is one table.
#[derive(Default)]
pub(super) struct Group<'a> {
    pub(super) members: Vec<Member<'a>>,
    pub(super) digest: Digest,
    /// The columns that are left out as serial, or in which a value was masked.
    pub(super) uncompared: BTreeSet<&'a str>,
}

#[derive(Default, Clone, PartialEq)]
pub(crate) struct Digest {
    pub(super) rows: usize,
    pub(super) own: u64,
    pub(super) linked: u64,
    pub(super) columns: BTreeMap<String, u64>,
}

pub(super) struct Member<'a> {
    pub(super) table: &'a Table,
    pub(super) roles: Vec<Role>,
    pub(super) own: Vec<u64>,
    pub(super) linked: Vec<u64>,
    links: Vec<Link>,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Role {
    Compared,
    ForeignKey,
    /// It is compared, but some of its values are masked.
    Masked,
    /// The rules leave it out.
    LeftOut,
    /// A pattern leaves it out.
    Ignored,
}

/// Where a foreign key leads: the position of the table in the state, and for each row the position of its target.
struct Link {
    table: usize,
    name: u64,
    rows: Vec<Option<u32>>,
}

pub(super) struct View<'a> {
    pub(super) groups: BTreeMap<GroupName, Group<'a>>,
    pub(super) masks: Masks<'a>,
}

/// The digests of the groups that have rows. Two states are equal if these are.
pub(crate) type Digests = BTreeMap<GroupName, Digest>;

fn sum(hashes: &[u64]) -> u64 {
    hashes.iter().fold(0, |sum, hash| sum.wrapping_add(*hash))
}

/// Returns `None` if a cell is null, because such a key leads nowhere.
fn key(row: &str, columns: &[usize]) -> Option<u64> {
    let cell = |position: &usize| Rows::cells(row).nth(*position).filter(|it| *it != NULL);
    columns.iter().try_fold(0, |hash, position| {
        Some(Likeness::hash((hash, cell(position)?)))
    })
}

impl Link {
    fn new(table: &Table, reference: &Reference, position: usize, target: &Table) -> Link {
        let keys = target.rows.iter().map(|row| key(row, &reference.targets));
        let index: HashMap<u64, u32> = keys
            .zip(0..)
            .filter_map(|(key, row)| Some((key?, row)))
            .collect();
        let find = |row| index.get(&key(row, &reference.columns)?).copied();
        Link {
            table: position,
            name: Likeness::hash(&table.columns[reference.columns[0]].name),
            rows: table.rows.iter().map(find).collect(),
        }
    }
}

impl<'a> View<'a> {
    pub(super) fn of(state: &'a State, rules: &'a Rules) -> View<'a> {
        let masks = rules.masks(state);
        let tables = state
            .tables
            .iter()
            .enumerate()
            .filter(|(_, it)| it.kind == TableKind::Table);
        let positions: HashMap<&str, usize> = tables.map(|(at, it)| (&*it.name, at)).collect();
        let (mut groups, mut members, mut names) =
            (BTreeMap::<_, Group>::new(), Vec::new(), Vec::new());
        for table in &state.tables {
            let name = (table.kind, rules.names.general(&masks.apply(&table.name)));
            let mut member = Member::new(table, &name, rules, |it| {
                positions.get(it).map(|at| (*at, &state.tables[*at]))
            });
            member.hash_rows(&masks, groups.entry(name.clone()).or_default());
            members.push(member);
            names.push(name);
        }
        for _ in 0..LINK_STEPS {
            let next = Vec::from_iter(members.iter().map(|member| member.follow_links(&members)));
            members
                .iter_mut()
                .zip(next)
                .for_each(|(member, next)| member.linked = next);
        }
        for (member, name) in members.into_iter().zip(names) {
            let group = groups.entry(name).or_default();
            group.digest.rows += member.own.len();
            group.digest.own = group.digest.own.wrapping_add(sum(&member.own));
            group.digest.linked = group.digest.linked.wrapping_add(sum(&member.linked));
            group.members.push(member);
        }
        groups.retain(|name, group| group.digest.rows > 0 && !rules.noise(name).is_whole);
        View { groups, masks }
    }

    pub(super) fn digests(&self) -> Digests {
        self.groups
            .iter()
            .map(|(name, group)| (name.clone(), group.digest.clone()))
            .collect()
    }
}

impl<'a> Member<'a> {
    fn new(
        table: &'a Table,
        name: &GroupName,
        rules: &Rules,
        find: impl Fn(&str) -> Option<(usize, &'a Table)>,
    ) -> Member<'a> {
        let (noise, mut links) = (rules.noise(name), Vec::new());
        let is_wanted = |position: &usize| {
            rules
                .filter
                .wants_column(table, &table.columns[*position].name)
        };
        let role = |position: usize| {
            let column = &table.columns[position];
            if !is_wanted(&position) {
                Role::Ignored
            } else if column.is_serial || noise.columns.contains(&column.name) {
                Role::LeftOut
            } else {
                Role::Compared
            }
        };
        let mut roles = Vec::from_iter((0..table.columns.len()).map(role));
        // If the other table is not compared, a foreign key is a column like any other.
        for reference in table
            .references
            .iter()
            .filter(|it| it.columns.iter().all(is_wanted))
        {
            let Some((position, target)) = find(&reference.table) else {
                continue;
            };
            let role = if noise.has_links {
                Role::LeftOut
            } else {
                Role::ForeignKey
            };
            reference
                .columns
                .iter()
                .for_each(|column| roles[*column] = role);
            links.extend((!noise.has_links).then(|| Link::new(table, reference, position, target)));
        }
        Member {
            table,
            roles,
            own: Vec::new(),
            linked: Vec::new(),
            links,
        }
    }

    fn hash_rows(&mut self, masks: &Masks, group: &mut Group<'a>) {
        let columns = &self.table.columns;
        let names = Vec::from_iter(columns.iter().map(|it| Likeness::hash(&it.name)));
        let (mut sums, mut is_masked) = (vec![0u64; columns.len()], vec![false; columns.len()]);
        for row in self.table.rows.iter() {
            let mut whole = 0u64;
            for (at, cell) in Rows::cells(row)
                .enumerate()
                .filter(|(at, _)| self.roles.get(*at) == Some(&Role::Compared))
            {
                let masked = masks.apply(cell);
                is_masked[at] |= matches!(masked, std::borrow::Cow::Owned(_));
                let hash = Likeness::hash((names[at], masked));
                (sums[at], whole) = (sums[at].wrapping_add(hash), whole.wrapping_add(hash));
            }
            self.own.push(Likeness::hash(whole));
        }
        self.linked.clone_from(&self.own);
        for (at, column) in columns.iter().enumerate() {
            if self.roles[at] == Role::Compared {
                let sum = group.digest.columns.entry(column.name.clone()).or_default();
                *sum = sum.wrapping_add(sums[at]);
            }
            if is_masked[at] {
                self.roles[at] = Role::Masked;
            }
            if matches!(self.roles[at], Role::Masked | Role::LeftOut) {
                group.uncompared.insert(&column.name);
            }
        }
    }

    fn follow_links(&self, all: &[Member]) -> Vec<u64> {
        let mut linked = self.own.clone();
        for link in &self.links {
            for (hash, target) in linked.iter_mut().zip(&link.rows) {
                let target = target.map(|row| all[link.table].linked[row as usize]);
                *hash = Likeness::hash((*hash, link.name, target));
            }
        }
        linked
    }
}
