//! Finds the rows to which a row refers: by a foreign key, or by a new value that is the id of another row.
//!
//! A new order has another id in each run, and a key of Redis may hold that id. Both values count as `<new>`, so their
//! equality would be lost. If all runs without faults show it, the two columns become a [`Pair`], which counts like a
//! foreign key.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use super::values::Token;
use crate::external::stores::contents::{NULL, Reference, Rows, Table};
use crate::model::wire::triggers::Likeness;

/// A long value in more columns than this names a run, and not a row.
const MAX_OWNERS: usize = 8;

/// The position of a table in the state, and that of a row in it. The numbers are narrow, because there may be millions.
#[derive(Clone, Copy)]
pub(super) struct RowId {
    table: u32,
    index: u32,
}

impl RowId {
    pub(super) fn new(table: usize, index: usize) -> RowId {
        RowId {
            table: table as u32,
            index: index as u32,
        }
    }

    pub(super) fn table(self) -> usize {
        self.table as usize
    }

    pub(super) fn index(self) -> usize {
        self.index as usize
    }
}

pub(super) struct Link {
    pub(super) from: RowId,
    /// Tells the links of one row apart: the hash of the columns of a foreign key, or of a [`Pair`].
    pub(super) name: u64,
    /// `None` if the key is null, or if no row has it.
    pub(super) to: Option<RowId>,
}

/// The hash of the name of a group and of a path in it.
type ColumnId = u64;

/// The column `source` holds ids of the column `target`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Pair {
    source: ColumnId,
    target: ColumnId,
}

/// A token that counts as `<new>`.
struct NewToken {
    hash: u64,
    is_short: bool,
    row: RowId,
}

/// The new tokens of one column.
#[derive(Default)]
pub(super) struct NewValues {
    is_serial: bool,
    tokens: Vec<NewToken>,
}

pub(super) type NewColumns = BTreeMap<ColumnId, NewValues>;

impl NewValues {
    /// Returns the tokens that can name a row of `target`. Small numbers are ids only if a sequence has made them.
    fn tokens_that_can_name(&self, target: &NewValues) -> impl Iterator<Item = &NewToken> {
        let takes_short = target.is_serial;
        self.tokens
            .iter()
            .filter(move |token| takes_short || !token.is_short)
    }

    fn own_ids(&self) -> impl Iterator<Item = &NewToken> {
        self.tokens_that_can_name(self)
    }

    /// Returns the hashes of its own ids, unless one of them is there twice and so cannot name a row.
    fn unique_ids(&self) -> Option<HashSet<u64>> {
        let mut ids = HashSet::new();
        for token in self.own_ids() {
            if !ids.insert(token.hash) {
                return None;
            }
        }
        Some(ids)
    }
}

/// The column in which a new token stands.
#[derive(Clone, Copy)]
pub(super) struct Origin<'a> {
    /// The hash of the name of the group.
    pub(super) group: u64,
    pub(super) path: &'a str,
    pub(super) is_serial: bool,
}

impl Origin<'_> {
    /// The random words in the name of a group count as one more column, which has an empty path.
    pub(super) fn name_of(group: u64) -> Self {
        Origin {
            group,
            path: "",
            is_serial: false,
        }
    }
}

/// Gathers new tokens while a view is made.
pub(super) struct Collector {
    wanted: Wanted,
    pub(super) columns: NewColumns,
}

enum Wanted {
    AllColumns,
    Only(HashSet<ColumnId>),
}

impl Collector {
    pub(super) fn for_all_columns() -> Collector {
        Collector {
            wanted: Wanted::AllColumns,
            columns: NewColumns::new(),
        }
    }

    pub(super) fn for_pairs(pairs: &BTreeSet<Pair>) -> Collector {
        let paired = pairs.iter().flat_map(|pair| [pair.source, pair.target]);
        Collector {
            wanted: Wanted::Only(paired.collect()),
            columns: NewColumns::new(),
        }
    }

    /// Whether it wants the tokens of any column.
    pub(super) fn is_active(&self) -> bool {
        match &self.wanted {
            Wanted::AllColumns => true,
            Wanted::Only(columns) => !columns.is_empty(),
        }
    }

    pub(super) fn note(&mut self, origin: Origin, token: Token, row: RowId) {
        // Most data has no pairs, and then we save the time for the hash.
        if !self.is_active() {
            return;
        }

        let column = Likeness::hash((origin.group, origin.path));
        if let Wanted::Only(columns) = &self.wanted
            && !columns.contains(&column)
        {
            return;
        }

        let values = self.columns.entry(column).or_default();
        values.is_serial = origin.is_serial;
        values.tokens.push(NewToken {
            hash: Likeness::hash(token.text),
            is_short: token.is_short(),
            row,
        });
    }
}

/// For the hash of each id, the columns in which it names one row.
type Owners = HashMap<u64, Vec<ColumnId>>;

/// Returns the pairs that one state shows.
pub(super) fn pairs(columns: &NewColumns) -> BTreeSet<Pair> {
    // A column whose values come from a sequence refers to nothing.
    let mut sources = Vec::from_iter(columns);
    sources.retain(|(_, values)| !values.is_serial);
    if sources.is_empty() {
        return BTreeSet::new();
    }

    let owners = owners(columns);
    let mut pairs = BTreeSet::new();
    for (&source, values) in sources {
        for (target, count) in count_matches(values, &owners) {
            if target != source && !may_match_by_chance(values, &columns[&target], count) {
                pairs.insert(Pair { source, target });
            }
        }
    }
    pairs
}

/// Every sequence makes the same small numbers, so a column with the ids of several tables matches each of them in
/// part. A serial `target` therefore counts only if it has all tokens of `source`.
fn may_match_by_chance(source: &NewValues, target: &NewValues, matches: usize) -> bool {
    target.is_serial && matches != source.tokens.len()
}

/// Whether `token` stands in so many columns that it must be something like the id of the run. A small number is
/// exempt, because every sequence begins with the same ones.
fn names_a_run(token: &NewToken, owners: &[ColumnId]) -> bool {
    !token.is_short && owners.len() > MAX_OWNERS
}

fn owners(columns: &NewColumns) -> Owners {
    let mut owners = Owners::new();
    for (&column, values) in columns {
        for id in values.unique_ids().unwrap_or_default() {
            owners.entry(id).or_default().push(column);
        }
    }
    owners
}

/// Counts for each column how many tokens of `source` are among its ids.
fn count_matches(source: &NewValues, owners: &Owners) -> HashMap<ColumnId, usize> {
    let mut counts = HashMap::new();
    for token in &source.tokens {
        let Some(targets) = owners.get(&token.hash) else {
            continue;
        };
        if names_a_run(token, targets) {
            continue;
        }

        for &target in targets {
            *counts.entry(target).or_default() += 1;
        }
    }
    counts
}

/// Returns one link for each token in the source of a pair. If several rows have its id, it leads to the last one.
pub(super) fn of_pairs(pairs: &BTreeSet<Pair>, columns: &NewColumns) -> Vec<Link> {
    let no_values = NewValues::default();
    let mut links = Vec::new();

    for pair in pairs {
        let source = columns.get(&pair.source).unwrap_or(&no_values);
        let target = columns.get(&pair.target).unwrap_or(&no_values);
        let ids = target.own_ids().map(|token| (token.hash, token.row));
        let rows_by_id = HashMap::<u64, RowId>::from_iter(ids);

        let name = Likeness::hash(pair);
        links.extend(source.tokens_that_can_name(target).map(|token| Link {
            from: token.row,
            name,
            to: rows_by_id.get(&token.hash).copied(),
        }));
    }
    links
}

/// Returns one link for each row of the table at `source`. The foreign key leads to the table at `target`.
pub(super) fn of_foreign_key(
    tables: &[Table],
    reference: &Reference,
    source: usize,
    target: usize,
) -> Vec<Link> {
    let mut rows_by_key = HashMap::new();
    for (index, row) in tables[target].rows.iter().enumerate() {
        if let Some(key) = hash_of_key(row, &reference.targets) {
            rows_by_key.insert(key, RowId::new(target, index));
        }
    }

    // `(tenant, sender)` and `(tenant, receiver)` are different keys, so the name covers all columns.
    let names = reference
        .columns
        .iter()
        .map(|&column| &tables[source].columns[column].name);
    let name = names
        .map(Likeness::hash)
        .reduce(|earlier, next| Likeness::hash((earlier, next)))
        .expect("a foreign key has a column");

    let mut links = Vec::with_capacity(tables[source].rows.len());
    for (index, row) in tables[source].rows.iter().enumerate() {
        let key = hash_of_key(row, &reference.columns);
        links.push(Link {
            from: RowId::new(source, index),
            name,
            to: key.and_then(|key| rows_by_key.get(&key).copied()),
        });
    }
    links
}

/// Returns `None` if a cell is null, because such a key leads nowhere. Its other cells are not compared then: they may
/// hold ids, which differ between correct runs. `coverage` names such a key.
fn hash_of_key(row: &str, columns: &[usize]) -> Option<u64> {
    let mut hash = 0u64;
    for &column in columns {
        let cell = Rows::cells(row).nth(column)?;
        if cell == NULL {
            return None;
        }
        hash = Likeness::hash((hash, cell));
    }
    Some(hash)
}
