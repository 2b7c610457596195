//! Finds the rows to which a row refers: by a foreign key, or by a new value that is the id of another row.
//!
//! A new order has another id in each run, and a key of Redis may hold that id. Both values count as `<new>`, so their
//! equality would be lost. If all runs without faults show it, the two columns become a [`Pair`], which counts like a
//! foreign key.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use crate::model::wire::triggers::Likeness;
use crate::stores::contents::{NULL, Reference, Rows, Table};

/// A value in more columns than this names a run, and not a row.
const MAX_OWNERS: usize = 8;

/// The position of a table in the state, and that of a row in it.
pub(super) type RowId = (u32, u32);

pub(super) struct Link {
    pub(super) from: RowId,
    /// The hash of the column.
    pub(super) name: u64,
    pub(super) to: Option<RowId>,
}

/// The new tokens of one column.
#[derive(Default)]
pub(super) struct NewValues {
    pub(super) is_serial: bool,
    /// The hash of each token, whether it is short, and its row.
    pub(super) tokens: Vec<(u64, bool, RowId)>,
}

/// By the hash of the table and the path.
pub(super) type NewColumns = BTreeMap<u64, NewValues>;

/// A column, and the column whose ids it holds.
pub(super) type Pair = (u64, u64);

impl NewValues {
    /// Returns the tokens that can name a row of `target`. Small numbers are ids only if a sequence has made them.
    fn ids_of(&self, target: &NewValues) -> impl Iterator<Item = (u64, RowId)> {
        let takes_short = target.is_serial;
        let ids = self.tokens.iter().filter(move |it| takes_short || !it.1);
        ids.map(|(hash, _, row)| (*hash, *row))
    }
}

/// Returns the pairs that one state shows.
pub(super) fn pairs(columns: &NewColumns) -> BTreeSet<Pair> {
    let mut owners = HashMap::<u64, Vec<u64>>::new();
    let has_source = columns.values().any(|it| !it.is_serial);
    for (to, target) in columns.iter().filter(|_| has_source) {
        let mut ids = HashSet::new();
        if target.ids_of(target).all(|(hash, _)| ids.insert(hash)) {
            ids.into_iter()
                .for_each(|id| owners.entry(id).or_default().push(*to));
        }
    }
    let mut pairs = BTreeSet::new();
    for (from, source) in columns.iter().filter(|(_, it)| !it.is_serial) {
        let mut matches = HashMap::<u64, usize>::new();
        for (hash, is_short, _) in &source.tokens {
            let targets = owners
                .get(hash)
                .filter(|it| *is_short || it.len() <= MAX_OWNERS);
            let others = targets.into_iter().flatten().filter(|to| *to != from);
            others.for_each(|to| *matches.entry(*to).or_default() += 1);
        }
        // If a column holds the numbers of several tables, one of them could match by chance.
        matches.retain(|to, count| !columns[to].is_serial || *count == source.tokens.len());
        pairs.extend(matches.into_keys().map(|to| (*from, to)));
    }
    pairs
}

pub(super) fn of_pairs(pairs: &BTreeSet<Pair>, columns: &NewColumns) -> Vec<Link> {
    let (mut links, none) = (Vec::new(), NewValues::default());
    for pair in pairs {
        let [source, target] = [pair.0, pair.1].map(|it| columns.get(&it).unwrap_or(&none));
        let index = HashMap::<u64, RowId>::from_iter(target.ids_of(target));
        let name = Likeness::hash(pair);
        let link = |(hash, from)| Link {
            from,
            name,
            to: index.get(&hash).copied(),
        };
        links.extend(source.ids_of(target).map(link));
    }
    links
}

/// Returns `None` if a cell is null, because such a key leads nowhere.
fn key(row: &str, columns: &[usize]) -> Option<u64> {
    let cell = |position: &usize| Rows::cells(row).nth(*position).filter(|it| *it != NULL);
    columns.iter().try_fold(0, |hash, position| {
        Some(Likeness::hash((hash, cell(position)?)))
    })
}

/// Takes the positions of the two tables.
pub(super) fn of_foreign_key(
    tables: &[Table],
    reference: &Reference,
    [own, other]: [usize; 2],
) -> Vec<Link> {
    let targets = tables[other].rows.iter().zip(0..);
    let index: HashMap<u64, RowId> = targets
        .filter_map(|(row, at)| Some((key(row, &reference.targets)?, (other as u32, at))))
        .collect();
    let name = Likeness::hash(&tables[own].columns[reference.columns[0]].name);
    let link = |(row, at)| Link {
        from: (own as u32, at),
        name,
        to: key(row, &reference.columns).and_then(|it| index.get(&it).copied()),
    };
    tables[own].rows.iter().zip(0..).map(link).collect()
}
