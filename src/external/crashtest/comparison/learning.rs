//! Takes the runs without faults into a [`Comparison`].
//!
//! Runs in a row on the same data are *accepted*: they show what the command should leave. From further runs that begin
//! at the start, the comparison *learns*: all that differs between them and the accepted runs is noise.

use std::collections::BTreeMap;
use std::time::Duration;

use super::group::GroupName;
use super::names::without_numbers;
use super::shapes::Shapes;
use super::{CleanState, Comparison, State, repeats};
use crate::external::stores::contents::TableKind;

/// A key that expires must still be there after a point if it has at least this time left, besides the times that a point waits.
const LASTING: Duration = Duration::from_secs(100);

/// Positions among the accepted states.
const AFTER_ONE_RUN: usize = 0;
const AFTER_TWO_RUNS: usize = 1;

/// A point runs the command again after its fault, and on a busy machine. This many runs must fit before a key expires.
const RUNS_OF_A_POINT: u32 = 4;

impl Comparison<'_> {
    /// Takes the state after one more run without faults on the same data. Returns whether that run has changed it.
    pub(crate) fn accept(&mut self, state: State) -> bool {
        if self.clean.is_empty() {
            self.rules.filter.close_search_for_libraries();
            let horizon = self.horizon(&state);
            self.rules
                .choose_lasting(self.start.state(), &state, horizon);
            self.rules.choose_short_lived(&state, horizon);
            self.has_lasting_change = self.activity(self.start.state()) != self.activity(&state);

            // The polls of the first run have left out each key that expires, because none was chosen yet.
            self.rules.filter.seen.borrow_mut().expiring.clear();
        }

        let digests = self.view(&state).digests();
        if self.matches_a_clean_run(&digests) {
            return false;
        }

        self.clean.push(CleanState { state, digests });
        true
    }

    /// Returns how much time a key must have left, so that it cannot expire during a point.
    fn horizon(&self, first: &State) -> Duration {
        LASTING + self.waits + RUNS_OF_A_POINT * first.period.length()
    }

    /// Takes the state after another first run without faults, and reduces all that differs in it. Returns whether
    /// anything did.
    pub(crate) fn learn(&mut self, other: &State) -> bool {
        if self.rules.forget_short_lived_missing_in(other) {
            self.apply_rules_to_clean_states();
        }

        let has_differed = self.learn_beside(AFTER_ONE_RUN, other);

        let reordered = self.reordered(other);
        self.unordered.extend(reordered);

        let resized = self.resized(other);
        self.unsteady.extend(resized);
        has_differed
    }

    /// Like [`learn`](Comparison::learn), for the state after a second run of a command that is not idempotent. So
    /// [`accept`](Comparison::accept) must have taken two states.
    pub(crate) fn learn_from_second_run(&mut self, other: &State) {
        // If this second run has changed nothing, it differs from the accepted one by work, and not by noise.
        if !self.is_expected(other) {
            self.learn_beside(AFTER_TWO_RUNS, other);
        }
    }

    /// Changes the rules until `other` looks like the accepted state at `position`. Returns whether it differed.
    fn learn_beside(&mut self, position: usize, other: &State) -> bool {
        let has_differed = self.clean[position].digests != self.view(other).digests();
        if has_differed {
            self.learn_noise(position, other);
        }

        if self.clean.len() > AFTER_TWO_RUNS {
            self.learn_stamps();
        }

        self.apply_rules_to_clean_states();
        has_differed
    }

    fn learn_noise(&mut self, position: usize, other: &State) {
        let states = [&self.clean[position].state, other];
        self.rules.learn_names(states);

        // The keys that last are known by their general names, which may just have changed.
        let first = &self.clean[AFTER_ONE_RUN].state;
        let horizon = self.horizon(first);
        self.rules
            .choose_lasting(self.start.state(), first, horizon);

        self.rules.learn(self.start.shared(), states);
    }

    /// A stamp is a column, such as `updated_at`, in which a second run writes nothing but the present time.
    ///
    /// | `updated_at` after one run | after two | rule |
    /// |---|---|---|
    /// | 10:00:01 | 10:00:05 | compared by its distance from the run, which makes the two equal |
    /// | null | 10:00:05 | left out, because the two still differ by that rule |
    fn learn_stamps(&mut self) {
        // Compare each stamp by its distance. One whose noise has already led to that rule is left out at once.
        self.weaken_differing_stamps();

        // Leave out the stamps that still differ.
        self.weaken_differing_stamps();
    }

    /// Finds the stamps that differ under the present rules, and gives each the next weaker rule.
    fn weaken_differing_stamps(&mut self) {
        let first = &self.clean[AFTER_ONE_RUN].state;
        let second = &self.clean[AFTER_TWO_RUNS].state;
        let stamps = repeats::stamps(&self.view(first), &self.view(second));
        self.rules
            .reduce_stamps(&stamps, self.start.shared(), [first, second]);
    }

    fn apply_rules_to_clean_states(&mut self) {
        self.shapes.clear();
        for position in 0..self.clean.len() {
            let view = self.view(&self.clean[position].state);
            let digests = view.digests();
            let shapes = Shapes::of(&view);

            self.clean[position].digests = digests;
            self.shapes.push(shapes);
        }
    }

    /// Whether each table has as many rows as after the first run.
    pub(crate) fn has_same_counts(&self, other: &State) -> bool {
        self.rows_of_tables(&self.first().state) == self.rows_of_tables(other)
    }

    /// Whether the state has the keys of the first run, but under other numbers.
    pub(crate) fn has_renumbered_keys(&self, other: &State) -> bool {
        let first = self.first();
        if self.row_counts(&first.state) != self.row_counts(other) {
            return false;
        }

        let found = self.view(other);
        !first.digests.keys().eq(found.groups.keys())
    }

    /// Returns the numbers of rows without the keys of Redis, the definitions and the lines.
    fn rows_of_tables(&self, state: &State) -> BTreeMap<GroupName, usize> {
        let mut counts = self.row_counts(state);
        counts.retain(|name, _| name.kind == TableKind::Table);
        counts
    }

    /// Counts the rows of each group. Groups whose names differ only in numbers count together.
    fn row_counts(&self, state: &State) -> BTreeMap<GroupName, usize> {
        let mut counts = BTreeMap::new();
        for (name, group) in self.view(state).groups {
            let general = GroupName::new(name.kind, without_numbers(&name.text));
            *counts.entry(general).or_default() += group.digest.rows;
        }
        counts
    }
}
