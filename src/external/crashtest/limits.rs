//! Writes the limits of a crash test, which its report lists below the findings.
//!
//! A *doubt* says why the test has shown too little, and keeps it from passing. A *note* says what else the user should
//! know, and does not change the verdict.

use std::collections::{BTreeMap, BTreeSet};

use super::Setup;
use super::baseline::Baseline;
use super::faults::Story;
use super::finding::cause_of;
use super::mistakes::check_change;
use super::outcome::Outcome;
use super::point::CommandFault;
use super::result::CrashtestResult;
use super::servers::ServerPool;
use crate::base::text::{cut, format_count, format_duration, join};
use crate::external::sweep::limits::Limits;

/// What to do if the points take too long.
pub(crate) const FEWER_POINTS: &str = "let --before build the previous release, so that only the \
    new steps are points, or split the points with --shard K/N";
/// A note quotes at most so many characters.
const MAX_QUOTED: usize = 200;

pub(super) fn of(pool: &ServerPool, baseline: &Baseline, result: &CrashtestResult) -> Limits {
    let setup = pool.setup;
    let doubts = doubts(setup, baseline, result);

    let mut notes = notes_of_baseline(setup, baseline);
    notes.extend(notes_of_points(result));
    notes.extend(notes_of_unused_texts(setup.accepted, result));
    notes.extend(pool.exemptions.notes());

    Limits { doubts, notes }
}

fn doubts(setup: &Setup, baseline: &Baseline, result: &CrashtestResult) -> Vec<String> {
    let mut doubts = Vec::new();

    if let Some(budget) = setup.budget.limit
        && result.count_untried() > 0
        && !result.is_interrupted
    {
        let budget = format_duration(budget);
        let untried = format_count(result.count_untried(), "point", "points");
        doubts.push(format!(
            "the time of {budget} ran out with {untried} left; raise --budget, {FEWER_POINTS}"
        ));
    }

    if result.planned == 0 {
        doubts.push(why_no_point(setup, baseline).to_owned());
    } else if result.count_accepted() == result.planned && setup.scope.point.is_none() {
        doubts.push(String::from(
            "--accept matches a finding at every point, so no point has shown right data; fix the \
             finding, or try more points",
        ));
    }

    // The further runs of the points may have shown that the only change is noise.
    if let Err(error) = check_change(&baseline.comparison.borrow(), setup) {
        doubts.push(error.to_string());
    }
    doubts
}

fn why_no_point(setup: &Setup, baseline: &Baseline) -> &'static str {
    if baseline.plan.of_all_shards > 0 {
        "this shard has no point; use fewer shards"
    } else if setup.scope.faults == [CommandFault::Cancel] {
        "no statement of PostgreSQL with CONCURRENTLY has changed the data, so there is nothing to \
         cancel; name another fault in --faults"
    } else {
        "no request whose answer we can delay has changed the data, so there is no place for a \
         fault; try --all"
    }
}

/// Returns what the runs without faults have shown.
fn notes_of_baseline(setup: &Setup, baseline: &Baseline) -> Vec<String> {
    let mut notes = notes_of_second_run(setup, baseline);

    if setup.check.is_some() && baseline.passes_at_start {
        notes.push(String::from(
            "the command of --check also succeeds before your command has run, so it cannot \
             notice work that is not done",
        ));
    }

    let unsteady = baseline.plan.unsteady;
    if unsteady > 0 {
        let writes = format_count(unsteady, "repetition of a write", "repetitions of writes");
        notes.push(format!(
            "we did not try {writes} that only one of two runs without faults made"
        ));
    }

    if setup.check.is_none() {
        for pattern in setup.filter.unused_patterns() {
            notes.push(format!("--only {pattern} matches no table, column or key"));
        }
    }
    notes
}

fn notes_of_second_run(setup: &Setup, baseline: &Baseline) -> Vec<String> {
    let mut notes = Vec::new();

    let changes = baseline.comparison.borrow().changes_of_second_run();
    if let Some(change) = changes.first() {
        let mut note = format!(
            "the command is not idempotent: a second run without faults changes the data ({})",
            change.what
        );
        if setup.policy.allows_repeats {
            note += "; --allow-repeats accepts that state too";
        }
        notes.push(note);
    }

    if let Some(failure) = &baseline.second_failure {
        notes.push(format!(
            "the command is not idempotent: in a second run without faults, {failure}"
        ));
    }
    notes
}

/// Points with the same topic share one note. The notes appear in this order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Topic {
    Accepted { text: String },
    ClientTimedOut,
    CopyFailed { cause: String },
    Reordered,
    WaitedForLock,
    LongerIdleTime,
}

/// The notes about the points that have passed.
#[derive(Default)]
struct PointNotes(BTreeMap<Topic, PointNote>);

struct PointNote {
    points: usize,
    /// The text of the first of them.
    text: String,
}

impl PointNotes {
    fn add(&mut self, topic: Topic, text: String) {
        let note = self.0.entry(topic).or_insert(PointNote { points: 0, text });
        note.points += 1;
    }

    fn add_failed_copies(&mut self, fault: CommandFault, story: &Story) {
        let but = "the data was right in the end, but";

        if story.gave_up_waiting {
            let text = format!("{but} the hold outlasted a timeout of the client, which exited");
            self.add(Topic::ClientTimedOut, text);
        }

        // The first failure has its note above, or is that of a cancelled statement, which is meant to fail.
        let is_first_expected = story.gave_up_waiting || fault == CommandFault::Cancel;
        let failures = story
            .earlier_failures
            .iter()
            .skip(usize::from(is_first_expected));

        let by_cause = BTreeMap::from_iter(failures.map(|failure| (cause_of(failure), failure)));
        for (cause, failure) in by_cause {
            let text = format!("{but} a copy failed: {failure}");
            self.add(Topic::CopyFailed { cause }, text);
        }
    }

    fn add_idle_stops(&mut self, story: &Story) {
        if story.has_waited_for_lock {
            let text = "a copy still waited for a lock when we stopped it; that is right only for a standby";
            self.add(Topic::WaitedForLock, text.to_owned());
        }

        if let Some(time) = story.longer_idle_time {
            let text = format!(
                "the work was not done when the worker first seemed idle, so we repeated the run \
                 with an idle time of {}; raise --stop-when-idle",
                format_duration(time)
            );
            self.add(Topic::LongerIdleTime, text);
        }
    }
}

fn notes_of_points(result: &CrashtestResult) -> Vec<String> {
    let mut notes = PointNotes::default();
    let lists = cut(&join(all_reordered_lists(result), ", "), MAX_QUOTED);

    for (point, tried) in &result.points {
        match &tried.outcome {
            Outcome::Accepted {
                texts,
                covers_whole_run,
                ..
            } => {
                for text in texts {
                    let mut note = format!("there was a finding that --accept {text:?} matches");
                    if *covers_whole_run {
                        note += ", which also hides any other failure or wrong data there";
                    }
                    notes.add(Topic::Accepted { text: text.clone() }, note);
                }
            }
            Outcome::Passed {
                story,
                reordered_lists,
            } => {
                notes.add_failed_copies(point.fault, story);
                notes.add_idle_stops(story);
                if !reordered_lists.is_empty() {
                    let note = format!("a list had the right values in another order: {lists}");
                    notes.add(Topic::Reordered, note);
                }
            }
            Outcome::Found(..) | Outcome::Unknown(_) => {}
        }
    }

    let sentence = |note: PointNote| {
        let points = format_count(note.points, "point", "points");
        format!("at {points}, {}", note.text)
    };
    notes.0.into_values().map(sentence).collect()
}

fn all_reordered_lists(result: &CrashtestResult) -> BTreeSet<&String> {
    let mut all = BTreeSet::new();
    for outcome in result.outcomes() {
        if let Outcome::Passed {
            reordered_lists, ..
        } = outcome
        {
            all.extend(reordered_lists);
        }
    }
    all
}

/// Names the texts of `--accept` that have matched nothing.
fn notes_of_unused_texts(accepted: &[String], result: &CrashtestResult) -> Vec<String> {
    let mut used = BTreeSet::<&String>::new();
    for outcome in result.outcomes() {
        if let Outcome::Accepted { texts, .. } = outcome {
            used.extend(texts);
        }
    }

    let unused = accepted.iter().filter(|text| !used.contains(text));
    let note = |text: &String| {
        format!("--accept {text:?} is in the evidence of no finding (the indented lines)")
    };
    unused.map(note).collect()
}
