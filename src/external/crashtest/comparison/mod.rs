//! Decides whether the data after a fault equals the data after a run without faults.
//!
//! Two correct runs leave different ids, tokens and times, so a plain comparison would fail most correct programs:
//!
//! 1. The [`filter`] leaves out what the user does not want, and the records that libraries keep of their workers.
//! 2. The `rules` learn what differs between runs without faults: in the `names` of keys, and as `noise` in `values`.
//! 3. The `view` reduces each row to what is stable, and follows its `links` to other rows.
//! 4. The [`shapes`] keep the size of the values that the view has reduced.
//!
//! [`difference`] then puts into words how two states differ, and [`repeats`] says whether a second run explains that.
//!
//! A [`Comparison`] has three groups of methods. Those in `learning` take the runs without faults, those in this file
//! judge a state, and those in `coverage` tell the report what was compared.
//!
//! In a column that varies between runs without faults, any two values of up to three characters count as equal. A key
//! that expires within about 100 s may be missing, unless the command changes nothing else and the key cannot have expired.

mod coverage;
pub(crate) mod difference;
pub(crate) mod filter;
mod group;
mod learning;
pub(super) mod lines;
mod links;
mod names;
mod noise;
pub(crate) mod repeats;
mod rows;
mod rules;
pub(super) mod shapes;
#[cfg(test)]
mod tests;
mod times;
mod values;
mod view;

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use crate::external::stores::contents::{Expiry, Rows, Table};
pub(crate) use coverage::Extent;
use difference::Difference;
use filter::Filter;
pub(super) use group::Digests;
use names::without_numbers;
use repeats::Repeat;
use rules::Rules;
use shapes::{Measure, Shapes};
use times::Period;
use view::{Purpose, View, Views};

/// All data that is compared, at one moment.
pub(crate) struct State {
    tables: Vec<Table>,
    period: Period,
}

impl State {
    /// Takes the data that has just been read, and the time at which the run began.
    pub(crate) fn new(tables: Vec<Table>, began: SystemTime) -> State {
        let ended = SystemTime::now();
        State {
            tables,
            period: Period { began, ended },
        }
    }

    /// Whether it has a time in whole seconds, which a run in the same second would write again.
    pub(super) fn has_coarse_time(&self) -> bool {
        let rows = self.tables.iter().flat_map(|table| table.rows.iter());
        let tokens = rows.flat_map(Rows::cells).flat_map(values::tokens);
        let mut times = tokens.filter_map(|token| token.time);
        times.any(|time| !time.has_fraction)
    }
}

/// The data before the command runs.
pub(crate) enum Start {
    /// Each run begins with a copy of this state.
    Copied(State),
    /// `--before` makes the data again for each run, so its random values differ from those in this state.
    MadeAnew(State),
}

impl Start {
    fn state(&self) -> &State {
        match self {
            Start::Copied(state) | Start::MadeAnew(state) => state,
        }
    }

    /// Returns the state if all runs begin with exactly this data.
    fn shared(&self) -> Option<&State> {
        match self {
            Start::Copied(state) => Some(state),
            Start::MadeAnew(_) => None,
        }
    }
}

/// What a run without faults has left.
struct CleanState {
    state: State,
    digests: Digests,
}

pub(crate) struct Comparison<'a> {
    rules: Rules<'a>,
    start: Start,
    /// How long a point waits besides its runs.
    waits: Duration,
    /// The states after one run without faults, after two in a row, and so on.
    clean: Vec<CleanState>,
    /// Beside such a change, a short-lived key is a cache or a lock. Without one, it is the work of the command.
    has_lasting_change: bool,
    /// The lists whose order differs between runs without faults.
    unordered: BTreeSet<String>,
    /// The shapes of the states in `clean`, once the rules have learned something.
    shapes: Vec<Shapes>,
    /// The measures that differ between runs without faults.
    unsteady: BTreeSet<Measure>,
}

impl<'a> Comparison<'a> {
    pub(crate) fn new(filter: &'a Filter, start: Start, waits: Duration) -> Comparison<'a> {
        Comparison {
            rules: Rules::new(filter),
            start,
            waits,
            clean: Vec::new(),
            has_lasting_change: true,
            unordered: BTreeSet::new(),
            shapes: Vec::new(),
            unsteady: BTreeSet::new(),
        }
    }

    fn view<'v>(&'v self, state: &'v State) -> View<'v> {
        let Some(first) = self.clean.first() else {
            return View::of(state, &self.rules, Purpose::Compare);
        };

        let may_lack = |key: &Expiry| self.has_lasting_change || self.may_have_expired(key, state);
        View::beside(&first.state, state, &self.rules, may_lack)
    }

    /// A key of the start may have begun to age before the run.
    fn may_have_expired(&self, expiry: &Expiry, state: &State) -> bool {
        let mut at_start = rules::expiries(self.start.state());
        expiry.left <= state.period.length() || at_start.any(|other| other.key == expiry.key)
    }

    fn view_of_start(&self) -> View<'_> {
        View::of(self.start.state(), &self.rules, Purpose::Compare)
    }

    /// Returns what one run without faults leaves. This is what we expect after a fault.
    fn first(&self) -> &CleanState {
        self.clean
            .first()
            .expect("`accept` takes a state before any is judged")
    }

    fn first_shapes(&self) -> &Shapes {
        self.shapes
            .first()
            .expect("a measure exists only after `learn`")
    }

    /// Returns the earliest state in which further runs without faults have changed the data.
    fn second_state(&self) -> Option<&State> {
        let has_changed = |clean: &&CleanState| clean.digests != self.first().digests;
        let second = self.clean.iter().find(has_changed)?;
        Some(&second.state)
    }

    /// Returns what stays equal while a worker is idle.
    pub(crate) fn activity(&self, state: &State) -> Digests {
        View::of(state, &self.rules, Purpose::Watch).digests()
    }

    pub(crate) fn is_idempotent(&self) -> bool {
        self.second_state().is_none()
    }

    pub(crate) fn sees_a_change(&self) -> bool {
        let has_unreadable_write = self.unreadable_write(&self.first().state).is_some();
        has_unreadable_write || self.view_of_start().digests() != self.first().digests
    }

    /// Returns a key of a type that we cannot read, to which this run or the first one has written.
    pub(super) fn unreadable_write<'s>(&'s self, state: &'s State) -> Option<&'s Table> {
        let mut tables = state.tables.iter().chain(&self.first().state.tables);
        tables.find(|table| table.unreadable_type.is_some())
    }

    /// Whether one run without faults leaves this data.
    pub(crate) fn is_expected(&self, state: &State) -> bool {
        self.view(state).digests() == self.first().digests
    }

    /// Returns how a second run without faults changes the data.
    pub(crate) fn changes_of_second_run(&self) -> Vec<Difference> {
        let Some(second) = self.second_state() else {
            return Vec::new();
        };

        let (differences, _) = self.differences(second);
        differences
    }

    /// Returns how a state differs from that after one run, and whether a further run explains that.
    pub(crate) fn differences(&self, state: &State) -> (Vec<Difference>, Option<Repeat>) {
        let found = self.view(state);
        let digests = found.digests();
        if digests == self.first().digests {
            return (Vec::new(), None);
        }

        let start = self.view_of_start();
        let expected = self.view(&self.first().state);
        let views = Views {
            start: &start,
            expected: &expected,
            found: &found,
        };

        let repeat = self.explaining_repeat(views, &digests);
        (difference::all(views), repeat)
    }

    fn explaining_repeat(&self, views: Views, found: &Digests) -> Option<Repeat> {
        if self.matches_a_clean_run(found) {
            return Some(Repeat::Again);
        }

        if let Some(second) = self.second_state()
            && repeats::in_part(views, &self.view(second))
        {
            return Some(Repeat::Partly);
        }

        repeats::is_numbered(views).then_some(Repeat::Numbered)
    }

    /// Whether some number of runs without faults leaves this data.
    fn matches_a_clean_run(&self, digests: &Digests) -> bool {
        self.clean.iter().any(|clean| clean.digests == *digests)
    }

    /// Returns the measures on which all runs without faults have agreed, and in which this state differs.
    pub(super) fn resized(&self, state: &State) -> BTreeSet<Measure> {
        let Some(first) = self.shapes.first().filter(|shapes| !shapes.is_empty()) else {
            return BTreeSet::new();
        };

        let found = Shapes::of(&self.view(state));
        &first.differing(&found) - &self.unsteady
    }

    /// Whether some number of runs without faults leaves this data, with all its sizes.
    pub(super) fn has_sizes_of_whole_runs(&self, state: &State) -> bool {
        let view = self.view(state);
        let digests = view.digests();
        let found = Shapes::of(&view);

        let mut runs = self.clean.iter().zip(&self.shapes);
        runs.any(|(clean, shapes)| {
            clean.digests == digests && shapes.differing(&found).is_subset(&self.unsteady)
        })
    }

    fn second_run_resizes(&self, measure: &Measure) -> bool {
        let mut later = self.shapes.iter().skip(1);
        later.any(|shapes| self.first_shapes().changes_in(shapes, measure))
    }

    /// Like [`differences`](Comparison::differences), for measures that [`resized`](Comparison::resized) has returned.
    pub(super) fn differences_in_size(
        &self,
        state: &State,
        measures: &BTreeSet<Measure>,
    ) -> (Vec<Difference>, Option<Repeat>) {
        let found = Shapes::of(&self.view(state));
        let differences = self.first_shapes().describe_all(&found, measures);

        if self.has_sizes_of_whole_runs(state) {
            return (differences, Some(Repeat::Again));
        }

        let is_partly = measures
            .iter()
            .all(|measure| self.second_run_resizes(measure));
        (differences, is_partly.then_some(Repeat::Partly))
    }

    /// Names the lists that have the right values in another order.
    pub(crate) fn reordered(&self, state: &State) -> BTreeSet<String> {
        if !state.tables.iter().any(|table| table.is_ordered) {
            return BTreeSet::new();
        }

        let expected = self.view(&self.first().state);
        let found = self.view(state);

        let mut lists = BTreeSet::new();
        for (name, group) in &found.groups {
            if let Some(original) = expected.group(name)
                && group.is_reordering_of(original)
            {
                lists.insert(without_numbers(&name.text));
            }
        }
        &lists - &self.unordered
    }
}
