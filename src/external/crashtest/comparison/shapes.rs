//! Measures the values that differ between runs without faults, because their size may still be fixed.
//!
//! A list with one new id and a list with two both reduce to `<new>`. So each such column has two measures: the number
//! of words in its values, and their length. A measure counts until two runs without faults disagree on it.
//!
//! A few runs can agree by chance. So a measure that differs is only a suspicion, which the crash test must confirm.

use std::collections::{BTreeMap, BTreeSet};

use super::difference::{Difference, Kind};
use super::group::{Group, GroupName};
use super::lines;
use super::names::without_numbers;
use super::noise::Level;
use super::values::{Token, tokens};
use super::view::View;
use crate::external::stores::contents::TableKind;

/// A fault can add so many digits to a number inside a word, such as `job-9`.
const LENGTH_TOLERANCE: usize = 3;
/// A longer row of digits is a token, and not an amount.
const LONGEST_NUMBER: usize = 24;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Unit {
    Words,
    Length,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Measure {
    group: GroupName,
    column: String,
    path: String,
    unit: Unit,
}

/// The sizes of all values of one state, in ascending order for each measure.
#[derive(Default)]
pub(super) struct Shapes(BTreeMap<Measure, Vec<usize>>);

/// The sizes of the values at one path.
#[derive(Default)]
struct Sizes {
    column: String,
    words: Vec<usize>,
    lengths: Vec<usize>,
}

fn is_number(text: &str) -> bool {
    let is_numeric = |byte: u8| byte.is_ascii_digit() || b".-".contains(&byte);
    (1..=LONGEST_NUMBER).contains(&text.len()) && text.bytes().all(is_numeric)
}

/// A fault changes how long the work takes, and `1s 20ms` has more words than `20ms`.
fn is_duration(token: &Token) -> bool {
    let units = ["h", "m", "s", "ms", "us", "µs", "ns"];
    let mut amounts = units
        .iter()
        .filter_map(|unit| token.text.strip_suffix(unit));
    amounts.any(is_number)
}

impl Sizes {
    fn add(&mut self, value: &str) {
        let mut words = tokens(value);
        words.retain(|word| !is_duration(word));
        self.words.push(words.len());

        // The length of a number or a time says nothing about the work.
        words.retain(|word| word.time.is_none() && !is_number(word.text));
        let length = words.iter().map(|word| word.text.len()).sum();
        self.lengths.push(length);
    }

    fn of_each_path(group: &Group) -> BTreeMap<String, Sizes> {
        let mut paths = BTreeMap::<String, Sizes>::new();
        group.leaves(&mut |member, position, leaf| {
            let column = &member.table.columns[position];
            let is_rough = leaf.level > Level::Leaves && leaf.level < Level::LeftOut;
            if !is_rough || column.is_serial {
                return;
            }

            let sizes = paths.entry(leaf.path.to_owned()).or_default();
            sizes.column.clone_from(&column.name);
            sizes.add(leaf.value);
        });
        paths
    }
}

impl Shapes {
    pub(super) fn of(view: &View) -> Shapes {
        let mut shapes = Shapes::default();
        for (name, group) in &view.groups {
            for (path, sizes) in Sizes::of_each_path(group) {
                for (unit, mut all) in [(Unit::Words, sizes.words), (Unit::Length, sizes.lengths)] {
                    let measure = Measure {
                        group: name.clone(),
                        column: sizes.column.clone(),
                        path: path.clone(),
                        unit,
                    };
                    all.sort_unstable();
                    shapes.0.insert(measure, all);
                }
            }
        }
        shapes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a size of ours, and the size that `other` has in its place. Both must have equally many values.
    fn mismatch(&self, other: &Shapes, measure: &Measure) -> Option<(usize, usize)> {
        let ours = self.0.get(measure)?;
        let theirs = other.0.get(measure)?;
        if ours.len() != theirs.len() {
            return None;
        }

        let tolerance = match measure.unit {
            Unit::Words => 0,
            Unit::Length => LENGTH_TOLERANCE,
        };
        let mut pairs = ours.iter().copied().zip(theirs.iter().copied());
        pairs.rfind(|(ours, theirs)| ours.abs_diff(*theirs) > tolerance)
    }

    pub(super) fn differing(&self, other: &Shapes) -> BTreeSet<Measure> {
        let differs = |measure: &&Measure| self.mismatch(other, measure).is_some();
        self.0.keys().filter(differs).cloned().collect()
    }

    /// Whether `later` has other sizes at this measure, or another number of values.
    pub(super) fn changes_in(&self, later: &Shapes, measure: &Measure) -> bool {
        let count = |shapes: &Shapes| shapes.0.get(measure).map(Vec::len);
        count(self) != count(later) || self.mismatch(later, measure).is_some()
    }

    /// Describes each path at which `found` has another size.
    pub(super) fn describe_all(
        &self,
        found: &Shapes,
        measures: &BTreeSet<Measure>,
    ) -> Vec<Difference> {
        let mut differing = Vec::from_iter(measures);
        differing.retain(|measure| self.mismatch(found, measure).is_some());

        // A value with more elements is also longer, so only the first unit of a path is reported.
        differing.dedup_by(|one, other| one.group == other.group && one.path == other.path);

        let describe = |measure| self.describe(found, measure);
        differing.into_iter().filter_map(describe).collect()
    }

    fn describe(&self, found: &Shapes, measure: &Measure) -> Option<Difference> {
        let (expected, found) = self.mismatch(found, measure)?;
        let size = match measure.unit {
            Unit::Words => "the number of elements in a value",
            Unit::Length => "the length of a value",
        };
        let place = measure.place();

        Some(Difference {
            kind: Kind::Differs,
            what: format!("{place}: {size} is {found}, and {expected} without faults"),
            pattern: measure.pattern(),
            is_whole: false,
        })
    }
}

impl Measure {
    fn place(&self) -> String {
        let name = &self.group.text;
        let path = self.path.trim_end_matches('.');
        match self.group.kind {
            TableKind::Table => format!("{name}.{path}"),
            TableKind::Lines => lines::describe(name, Some(path)),
            TableKind::Schema | TableKind::Key | TableKind::Expiry => name.clone(),
        }
    }

    /// Returns the value of `--ignore` that leaves this out.
    fn pattern(&self) -> String {
        let name = &self.group.text;
        match self.group.kind {
            TableKind::Table => format!("{name}.{}", self.column),
            TableKind::Schema => name.clone(),
            TableKind::Key | TableKind::Expiry => without_numbers(name),
            TableKind::Lines => String::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two paths of one JSON column, each with one value of this many words.
    fn with_words(words: usize) -> Shapes {
        let mut shapes = Shapes::default();

        for path in ["doc.a", "doc.b"] {
            for (unit, size) in [(Unit::Words, words), (Unit::Length, 10 * words)] {
                let measure = Measure {
                    group: GroupName::new(TableKind::Table, "t".to_owned()),
                    column: "doc".to_owned(),
                    path: path.to_owned(),
                    unit,
                };
                shapes.0.insert(measure, vec![size]);
            }
        }
        shapes
    }

    #[test]
    fn each_path_of_a_column_gets_one_difference() {
        let expected = with_words(1);
        let found = with_words(2);

        let differences = expected.describe_all(&found, &expected.differing(&found));

        assert_eq!(
            Vec::from_iter(differences.iter().map(|difference| &difference.what)),
            [
                "t.doc.a: the number of elements in a value is 2, and 1 without faults",
                "t.doc.b: the number of elements in a value is 2, and 1 without faults",
            ]
        );
    }
}
