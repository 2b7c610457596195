//! Recognizes data that differs because the command ran twice, and not because of the fault.
//!
//! A fault comes with a rerun or a second copy. If a second run without faults changes the data too, we cannot know
//! whether the user wants that. Such a point is unknown, except that `--allow-repeats` lets [`Repeat::Again`] pass.
//!
//! `in_part` and `is_numbered` look for such an explanation. `stamps` serves the learning before any fault: it finds
//! the timestamps that each run rewrites, so that they do not count as a change by a second run.

use std::collections::{BTreeSet, HashSet};

use super::group::{Basis, Group, GroupName, GroupPath};
use super::noise::Level;
use super::rows::{Row, hashes, rows, surplus};
use super::times::Period;
use super::values::tokens;
use super::view::{View, Views};

/// How running the command twice explains data that differs from the data after one run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Repeat {
    /// Some number of whole runs leaves exactly this data. For example, each run transfers one cent, and two cents were
    /// transferred.
    Again,
    /// The data differs only in groups that a second run changes too, but no whole runs leave it. For example, each run
    /// processes the next two jobs, and three are done. Half of a job looks the same.
    Partly,
    /// The data is right, and the rerun fails as a second run without faults does.
    Fails,
    /// Each run gives all its new rows one number, such as a batch number, and the rerun has used the next number for
    /// the remaining rows. For example, two rows are in batches 2 and 3, whereas one run puts both into batch 2.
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

/// Whether the changes of a second run may explain every wrong group. `second` is the data after two runs without faults.
///
/// This looks at each group alone, so it can only make a point unknown, and never lets one pass.
pub(super) fn in_part(views: Views, second: &View) -> bool {
    let wrong = differing_groups(views.expected, views.found);
    let changed_by_second_run = differing_groups(views.expected, second);
    if wrong.is_empty() || !wrong.is_subset(&changed_by_second_run) {
        return false;
    }

    // If the command does some work only once, the other groups may just record the runs, whatever they hold. Otherwise
    // they hold the work itself, and half a transfer between two accounts must remain a finding.
    let changed_by_first_run = differing_groups(views.start, views.expected);
    let does_some_work_once = !changed_by_first_run.is_subset(&changed_by_second_run);

    does_some_work_once
        || wrong
            .iter()
            .all(|name| has_part_of_second_run(name, views, second))
}

/// Whether the group has the changes of the first run intact, and otherwise only changes that a second run makes.
///
/// For example, each row counts how often its job was processed:
///
/// | data | job 1 | job 2 | job 3 | result |
/// |---|---|---|---|---|
/// | at the start | 0 | 0 | 0 | |
/// | after one run | 1 | 0 | 0 | |
/// | after two runs | 1 | 1 | 1 | |
/// | found | 1 | 1 | 0 | true: the second run also processes job 2 |
/// | found | 2 | 1 | 0 | false: a row that the first run wrote has changed |
fn has_part_of_second_run(name: &GroupName, views: Views, second: &View) -> bool {
    let missing = rows_only_in(views.expected, views.found, name);
    let extra = rows_only_in(views.found, views.expected, name);

    // A missing row must date from the start, so the first run did not write it. An extra row must not duplicate a row
    // that exists after the first run.
    let at_start = hashes(rows(views.start, name, Basis::OwnCells));
    let after_first_run = hashes(rows(views.expected, name, Basis::OwnCells));
    let leaves_earlier_work_alone = missing.iter().all(|row| at_start.contains(&row.hash))
        && extra.iter().all(|row| !after_first_run.contains(&row.hash));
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
    let has_only_grown = found
        .members
        .iter()
        .all(|member| member.table.has_only_grown);
    if !has_only_grown {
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

        let one_run_uses_one_number = count(&self.expected, next) == added;
        let both_runs_add_up = of_first_run + of_rerun == added;
        one_run_uses_one_number && of_first_run > 0 && both_runs_add_up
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
