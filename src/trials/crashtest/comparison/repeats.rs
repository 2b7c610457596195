//! Recognizes data that differs because the command ran twice, and not because of the fault.
//!
//! A fault comes with a rerun or a second copy. If a second run without faults changes the data too, we cannot know
//! whether the user wants that. Such a point is unknown.

use std::collections::{BTreeSet, HashSet};

use super::difference::{Row, rows, surplus};
use super::noise::Level;
use super::values::tokens;
use super::view::{Group, GroupName, View};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Repeat {
    /// The data equals that of several runs in a row, or has a part of the next work that a second run does.
    Again,
    /// The command does its work once, and the data differs only where each run leaves a record.
    Recorded,
    /// The rows of the rerun have the next number, such as that of a batch.
    Numbered,
}

fn digest(view: &View, name: &GroupName) -> Option<(u64, u64)> {
    let group = view.groups.get(name)?;
    Some((group.digest.own, group.digest.linked))
}

/// Returns the groups whose own cells differ.
fn differing<'a>(one: &'a View, other: &'a View) -> HashSet<&'a GroupName> {
    let own = |view, name| digest(view, name).map(|it| it.0);
    let names = one.groups.keys().chain(other.groups.keys());
    names
        .filter(|name| own(one, name) != own(other, name))
        .collect()
}

/// Returns the paths, such as `updated_at`, at which a second run writes nothing but the present time.
pub(super) fn stamps(first: &View, second: &View) -> BTreeSet<(GroupName, String)> {
    let mut stamps = BTreeSet::new();
    for (name, group) in &second.groups {
        let Some(old) = first
            .groups
            .get(name)
            .filter(|it| it.digest.rows == group.digest.rows)
        else {
            continue;
        };
        for (path, sum) in &group.digest.leaves {
            if old.digest.leaves.get(path) == Some(sum) {
                continue;
            }
            let (known, mut are_recent) = (HashSet::<_>::from_iter(values(old, path)), Vec::new());
            group.leaves(&mut |member, _, leaf| {
                if leaf.path == path && !known.contains(leaf.value) {
                    let all = tokens(leaf.value);
                    let time = all
                        .first()
                        .filter(|_| all.len() == 1)
                        .and_then(|it| it.time);
                    are_recent.push(time.is_some_and(|it| member.period.contains(it)));
                }
            });
            let is_stamp = !are_recent.is_empty() && !are_recent.contains(&false);
            stamps.extend(is_stamp.then(|| (name.clone(), path.clone())));
        }
    }
    stamps
}

fn values(group: &Group, path: &str) -> Vec<String> {
    let mut all = Vec::new();
    group.leaves(&mut |_, _, leaf| {
        if leaf.path == path && leaf.level != Level::LeftOut {
            all.push(leaf.value.to_owned());
        }
    });
    all
}

/// Says whether `found` differs from the data after one run only as that after two runs does.
pub(super) fn in_part([start, first, second, found]: [&View; 4]) -> Option<Repeat> {
    let (wrong, repeated) = (differing(first, found), differing(first, second));
    if wrong.is_empty() || !wrong.is_subset(&repeated) {
        return None;
    }
    // Each run does the next part of the work, and leaves the earlier parts alone.
    let is_further = wrong.into_iter().all(|name| {
        let of = |view| rows(View::group(view, name), false);
        let hashes = |view| HashSet::<u64>::from_iter(of(view).map(|it| it.hash));
        let (untouched, done) = (hashes(start), hashes(first));
        let [missing, extra] =
            [(first, found), (found, first)].map(|(one, other)| surplus(of(one), of(other)));
        let is_part_of_change = |all: &[Row], one, other| {
            surplus(all.iter().copied(), surplus(of(one), of(other)).into_iter()).is_empty()
        };
        missing.iter().all(|it| untouched.contains(&it.hash))
            && extra.iter().all(|it| !done.contains(&it.hash))
            && is_part_of_change(&missing, first, second)
            && is_part_of_change(&extra, second, first)
    });
    let has_other_work = !differing(start, first).is_subset(&repeated);
    let recorded = has_other_work.then_some(Repeat::Recorded);
    is_further.then_some(Repeat::Again).or(recorded)
}

/// Whether the only difference is a column in which all rows of one run get the next number.
pub(super) fn is_numbered([start, first, found]: [&View; 3]) -> bool {
    let is_numbered = |name: &GroupName| {
        let (expected, group) = (first.groups.get(name)?, found.groups.get(name)?);
        // A counter that was raised twice looks the same, but its row has been updated.
        group
            .members
            .iter()
            .all(|it| it.table.has_only_grown)
            .then_some(())?;
        let mut paths = group.digest.leaves.iter();
        let (path, _) = paths.find(|(path, sum)| expected.digest.leaves.get(*path) != Some(sum))?;
        let numbers = |view: &View| {
            let all = view.groups.get(name).map(|it| values(it, path));
            all.iter()
                .flatten()
                .map(|it| it.parse::<i64>().ok())
                .collect::<Option<Vec<_>>>()
        };
        let [old, clean, now] = [numbers(start)?, numbers(first)?, numbers(found)?];
        let next = old.iter().max().unwrap_or(&0).checked_add(1)?;
        let count = |all: &[i64], more: i64| {
            all.iter()
                .filter(|it| it.checked_sub(more) == Some(next))
                .count()
        };
        let added = clean.len().checked_sub(old.len())?;
        let fits = count(&clean, 0) == added
            && count(&now, 0) > 0
            && count(&now, 0) + count(&now, 1) == added;
        (fits && expected.own_without(path) == group.own_without(path)).then_some(())
    };
    let wrong = differing(first, found);
    !wrong.is_empty() && wrong.into_iter().all(|name| is_numbered(name).is_some())
}
