//! Says what keeps a crash test from passing, and what else its user should know.

use std::collections::{BTreeMap, BTreeSet};

use super::Setup;
use super::baseline::Baseline;
use super::mistakes::no_change;
use super::point::CommandFault;
use super::result::{CrashtestResult, Outcome, cause_of};
use crate::base::text::{cut, format_count, format_duration};

/// What to do if the points take too long.
pub(crate) const FEWER_POINTS: &str = "let --before build the previous release, so that only the new steps are points, or split the points with --shard K/N";

pub(super) fn doubts(setup: &Setup, baseline: &Baseline, result: &CrashtestResult) -> Vec<String> {
    let (mut doubts, untried) = (Vec::new(), result.planned - result.points.len());
    if let Some(budget) = setup
        .budget
        .limit
        .filter(|_| untried > 0 && !result.is_interrupted)
    {
        let (budget, untried) = (
            format_duration(budget),
            format_count(untried, "point", "points"),
        );
        doubts.push(format!(
            "the time of {budget} ran out with {untried} left; raise --budget, {FEWER_POINTS}"
        ));
    }
    let no_point = match setup.scope.faults {
        _ if baseline.plan.of_all_shards > 0 => "this shard has no point; use fewer shards",
        [CommandFault::Cancel] => {
            "no statement of PostgreSQL with CONCURRENTLY has changed the data, so there is nothing to cancel; name another fault in --faults"
        }
        _ => {
            "no request whose answer we can delay has changed the data, so there is no place for a fault; try --all"
        }
    };
    doubts.extend((result.planned == 0).then(|| no_point.to_owned()));
    if result.planned > 0
        && result.count_accepted() == result.planned
        && setup.scope.point.is_none()
    {
        doubts.push(
            "--accept matches a finding at every point, so no point has shown right data; fix the finding, or try more points"
                .to_owned(),
        );
    }
    if setup.check.is_none() && !baseline.comparison.borrow().sees_a_change() {
        doubts.push(no_change().to_string());
    }
    doubts
}

pub(super) fn notes(setup: &Setup, baseline: &Baseline, result: &CrashtestResult) -> Vec<String> {
    let mut notes = Vec::new();
    let changes = baseline.comparison.borrow().changes_of_second_run();
    let allowed = if setup.allows_repeats {
        "; --allow-repeats accepts that state too"
    } else {
        ""
    };
    notes.extend(changes.first().map(|it| format!("the command is not idempotent: a second run without faults changes the data ({}){allowed}", it.what)));
    notes.extend(baseline.second_failure.iter().map(|it| {
        format!(
            "the command is not idempotent: in a second run without faults, {}",
            it.sentence()
        )
    }));
    if setup.check.is_some() && baseline.passes_at_start {
        notes.push("the command of --check also succeeds before your command has run, so it cannot notice work that is not done".to_owned());
    }
    if let count @ 1.. = baseline.plan.unsteady {
        notes.push(format!(
            "we did not try {} that only one of two runs without faults made",
            format_count(count, "repetition of a write", "repetitions of writes")
        ));
    }
    let unused = setup
        .filter
        .unused_patterns()
        .into_iter()
        .filter(|_| setup.check.is_none());
    notes.extend(unused.map(|pattern| format!("--only {pattern} matches no table, column or key")));
    notes.extend(notes_of_points(result));
    let is_used = |text: &String| {
        let mut outcomes = result.points.values();
        outcomes.any(|(it, _)| matches!(it, Outcome::Accepted(_, texts) if texts.contains(text)))
    };
    let unused = setup.accepted.iter().filter(|it| !is_used(it));
    notes.extend(unused.map(|text| {
        format!("--accept {text:?} is in the evidence of no finding (the indented lines)")
    }));
    notes
}

/// Gives one note for each cause, with the number of its points.
fn notes_of_points(result: &CrashtestResult) -> impl Iterator<Item = String> {
    let (mut notes, mut lists) = (
        BTreeMap::<(u8, String), (usize, String)>::new(),
        BTreeSet::new(),
    );
    let mut count = |key, what| notes.entry(key).or_insert((0, what)).0 += 1;
    for (point, (outcome, _)) in &result.points {
        match outcome {
            Outcome::Accepted(_, texts) => texts.iter().for_each(|text| {
                count(
                    (0, text.clone()),
                    format!("there was a finding that --accept {text:?} matches"),
                );
            }),
            Outcome::Passed(story, reordered) => {
                let but = "the data was right in the end, but";
                match story.earlier_failures.first() {
                    _ if point.fault == CommandFault::Cancel => {}
                    _ if story.gave_up_waiting => count(
                        (1, String::new()),
                        format!("{but} the hold outlasted a timeout of the client, which exited"),
                    ),
                    Some(failure) => count(
                        (2, cause_of(failure)),
                        format!("{but} a copy failed: {}", cut(&failure.sentence(), 200)),
                    ),
                    None => {}
                }
                lists.extend(reordered.iter().cloned());
                if !reordered.is_empty() {
                    count(
                        (3, String::new()),
                        "a list had the right values in another order: ".to_owned(),
                    );
                }
            }
            Outcome::Found(..) | Outcome::Unknown(_) => {}
        }
    }
    if let Some((_, what)) = notes.get_mut(&(3, String::new())) {
        *what += &cut(&Vec::from_iter(lists).join(", "), 200);
    }
    let note = |(count, what)| format!("at {}, {what}", format_count(count, "point", "points"));
    notes.into_values().map(note)
}
