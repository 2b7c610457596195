//! Recognizes data that differs because the command ran twice, and not because of the fault.
//!
//! A fault comes with a rerun or a second copy. If a second run without faults changes the data too, we cannot know
//! whether the user wants that. Such a point is unknown, except that `--allow-repeats` lets [`Repeat::Again`] pass.

use std::collections::{BTreeSet, HashSet};

use super::group::{Basis, Group, GroupName, GroupPath};
use super::noise::Level;
use super::rows::{Row, hashes, rows, surplus};
use super::times::Period;
use super::values::tokens;
use super::view::{View, Views};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Repeat {
    /// The data equals that of several runs in a row, or has a part of the next work that a second run does.
    Again,
    /// The command does some work only once, and the data differs only in groups that a second run changes too. Those
    /// may be a record of the runs, so how they differ plays no part.
    Recorded,
    /// The rows of the rerun have the next number, such as that of a batch.
    Numbered,
}

/// Returns the paths, such as `updated_at`, at which a second run writes nothing but the present time.
pub(super) fn stamps(first: &View, second: &View) -> BTreeSet<GroupPath> {
    let mut stamps = BTreeSet::new();
    for (name, after) in &second.groups {
        let Some(before) = first.group(name) else {
            continue;
        };
        if before.digest.rows != after.digest.rows {
            continue;
        }

        for path in changed_paths(before, after) {
            if is_stamp(before, after, path) {
                stamps.insert(GroupPath {
                    group: name.clone(),
                    path: path.clone(),
                });
            }
        }
    }
    stamps
}

/// Whether `after` has new values at this path, and each of them is a time of its own run.
fn is_stamp(before: &Group, after: &Group, path: &str) -> bool {
    let known = HashSet::<String>::from_iter(values(before, path));

    let mut has_new_value = false;
    let mut are_all_recent = true;
    after.leaves(&mut |member, _, leaf| {
        if leaf.path == path && !known.contains(leaf.value) {
            has_new_value = true;
            are_all_recent &= is_recent_time(leaf.value, member.period);
        }
    });
    has_new_value && are_all_recent
}

fn is_recent_time(value: &str, period: Period) -> bool {
    match tokens(value).as_slice() {
        [only] => only.time.is_some_and(|time| period.contains(time)),
        _ => false,
    }
}

/// Says whether the data differs from that after one run only in groups in which `second`, the data after two runs,
/// does.
///
/// This looks at each group alone, and only at its own cells. So it also explains a part of the next work that shows in
/// one table and is missing in another, and it overlooks a wrong link beside such a part.
pub(super) fn in_part(views: Views, second: &View) -> Option<Repeat> {
    let wrong = differing_groups(views.expected, views.found);
    let repeated = differing_groups(views.expected, second);
    if wrong.is_empty() || !wrong.is_subset(&repeated) {
        return None;
    }

    if wrong
        .iter()
        .all(|name| has_part_of_next_work(name, views, second))
    {
        return Some(Repeat::Again);
    }

    // If a second run changes each group that the first has changed, those groups are the work itself, and no record.
    // Half a transfer between two accounts is then a finding.
    let changed_by_first_run = differing_groups(views.start, views.expected);
    let does_some_work_once = !changed_by_first_run.is_subset(&repeated);
    does_some_work_once.then_some(Repeat::Recorded)
}

/// Whether the group looks as if each run did the next part of the work, and left the earlier parts alone.
fn has_part_of_next_work(name: &GroupName, views: Views, second: &View) -> bool {
    let missing = rows_only_in(views.expected, views.found, name);
    let extra = rows_only_in(views.found, views.expected, name);

    // Only a row that the first run has not touched may be gone, and no row that it has left may come once more.
    let untouched = hashes(rows(views.start, name, Basis::OwnCells));
    let done = hashes(rows(views.expected, name, Basis::OwnCells));
    let leaves_earlier_work_alone = missing.iter().all(|row| untouched.contains(&row.hash))
        && extra.iter().all(|row| !done.contains(&row.hash));
    if !leaves_earlier_work_alone {
        return false;
    }

    // A second run without faults must make each of these changes too, and may make more.
    let removed_by_second_run = rows_only_in(views.expected, second, name);
    let added_by_second_run = rows_only_in(second, views.expected, name);
    surplus(missing, removed_by_second_run).is_empty()
        && surplus(extra, added_by_second_run).is_empty()
}

/// Returns the rows of a group that `view` has more often than `other`.
fn rows_only_in<'a>(view: &'a View<'a>, other: &'a View<'a>, name: &GroupName) -> Vec<Row<'a>> {
    let mine = rows(view, name, Basis::OwnCells);
    let theirs = rows(other, name, Basis::OwnCells);
    surplus(mine, theirs)
}

/// Whether the only difference is a column in which all rows of one run get the next number.
pub(super) fn is_numbered(views: Views) -> bool {
    let wrong = differing_groups(views.expected, views.found);
    !wrong.is_empty() && wrong.iter().all(|name| is_group_numbered(name, views))
}

fn is_group_numbered(name: &GroupName, views: Views) -> bool {
    let Some(expected) = views.expected.group(name) else {
        return false;
    };
    let Some(found) = views.found.group(name) else {
        return false;
    };

    // A counter that was raised twice looks the same, but its row has been updated. Only PostgreSQL tells us that, so
    // keys and lines are never numbered.
    if !found
        .members
        .iter()
        .all(|member| member.table.has_only_grown)
    {
        return false;
    }

    // The first changed path suffices, because the last condition fails if there is another one.
    let Some(path) = changed_paths(expected, found).next() else {
        return false;
    };
    let Some(numbers) = Numbers::at(name, path, views) else {
        return false;
    };
    numbers.are_of_two_runs() && expected.own_without(path) == found.own_without(path)
}

/// The numbers of one column in each of the [`Views`].
struct Numbers {
    start: Vec<i64>,
    expected: Vec<i64>,
    found: Vec<i64>,
}

impl Numbers {
    /// Returns `None` if a value is no number.
    fn at(name: &GroupName, path: &str, views: Views) -> Option<Numbers> {
        let numbers = |view: &View| -> Option<Vec<i64>> {
            let texts = view.group(name).map(|group| values(group, path));
            texts
                .iter()
                .flatten()
                .map(|text| text.parse().ok())
                .collect()
        };

        Some(Numbers {
            start: numbers(views.start)?,
            expected: numbers(views.expected)?,
            found: numbers(views.found)?,
        })
    }

    /// Whether one run gives all its rows the next number, and the found rows have that number or the one after it.
    ///
    /// For example, `start` is `[1]`, `expected` is `[1, 2, 2]`, and `found` is `[1, 2, 3]`. With `[1, 3, 3]`, no row
    /// is from the first run, so a rerun does not explain the number.
    fn are_of_two_runs(&self) -> bool {
        let highest = self.start.iter().max().unwrap_or(&0);
        let Some(next) = highest.checked_add(1) else {
            return false;
        };
        let Some(added) = self.expected.len().checked_sub(self.start.len()) else {
            return false;
        };

        let of_first_run = count(&self.found, next);
        let of_rerun = match next.checked_add(1) {
            Some(after_next) => count(&self.found, after_next),
            None => 0,
        };
        count(&self.expected, next) == added && of_first_run > 0 && of_first_run + of_rerun == added
    }
}

fn count(numbers: &[i64], wanted: i64) -> usize {
    numbers.iter().filter(|&&number| number == wanted).count()
}

/// Returns the groups whose own cells differ.
fn differing_groups<'a>(one: &'a View, other: &'a View) -> HashSet<&'a GroupName> {
    let names = one.groups.keys().chain(other.groups.keys());
    names
        .filter(|name| one.hash(name, Basis::OwnCells) != other.hash(name, Basis::OwnCells))
        .collect()
}

/// Returns the paths of `after` that `before` lacks, or at which it has other values.
fn changed_paths<'a>(
    before: &'a Group<'a>,
    after: &'a Group<'a>,
) -> impl Iterator<Item = &'a String> {
    let sums = after.digest.leaves.iter();
    let changed = sums.filter(move |&(path, sum)| before.digest.leaves.get(path) != Some(sum));
    changed.map(|(path, _)| path)
}

/// Returns the values at one path, unless the rules leave that path out.
fn values(group: &Group, path: &str) -> Vec<String> {
    let mut values = Vec::new();
    group.leaves(&mut |_, _, leaf| {
        if leaf.path == path && leaf.level != Level::LeftOut {
            values.push(leaf.value.to_owned());
        }
    });
    values
}
