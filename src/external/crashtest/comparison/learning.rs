//! Takes the runs without faults into a [`Comparison`].
//!
//! Runs in a row on the same data are *accepted*: they show what the command should leave. From further runs that begin
//! at the start, the comparison *learns*: all that differs between them and the accepted runs is noise.

use std::collections::BTreeMap;
use std::time::Duration;

use super::group::GroupName;
use super::names::without_numbers;
use super::shapes::Shapes;
use super::view::{Purpose, View};
use super::{CleanState, Comparison, State, repeats};
use crate::external::stores::contents::TableKind;

/// A key that expires is compared if it has at least this time left, besides the times that a point waits.
const LASTING: Duration = Duration::from_secs(100);

impl Comparison<'_> {
    /// Takes the state after one more run without faults on the same data. Returns whether that run has changed it.
    pub(crate) fn accept(&mut self, state: State) -> bool {
        if self.clean.is_empty() {
            self.rules.filter.close_search_for_libraries();
            let horizon = self.horizon(&state);
            self.rules
                .choose_lasting(self.start.state(), &state, horizon);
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
        let took = first.period.ended.duration_since(first.period.began);
        LASTING + self.waits + 4 * took.unwrap_or_default()
    }

    /// Takes the state after another first run without faults, and reduces all that differs in it.
    pub(crate) fn learn(&mut self, other: &State) {
        self.learn_beside(0, other);

        let reordered = self.reordered(other);
        self.unordered.extend(reordered);

        let resized = self.resized(other);
        self.unsteady.extend(resized);
    }

    /// Like [`learn`](Comparison::learn), for the state after a second run of a command that is not idempotent.
    pub(crate) fn learn_from_second_run(&mut self, other: &State) {
        if self.first().digests != self.view(other).digests() {
            self.learn_beside(1, other);
        }
    }

    /// Changes the rules until `other` looks like the accepted state at `position`.
    fn learn_beside(&mut self, position: usize, other: &State) {
        if self.clean[position].digests != self.view(other).digests() {
            self.learn_noise(position, other);
        }

        if self.clean.len() > 1 {
            // A time first gets the chance to count as the present. If it was null after one run, it cannot count, and
            // the second call leaves it out.
            self.reduce_stamps();
            self.reduce_stamps();
        }

        self.apply_rules_to_clean_states();
    }

    fn learn_noise(&mut self, position: usize, other: &State) {
        let states = [&self.clean[position].state, other];
        self.rules.learn_names(states);

        // The keys that last are known by their general names, which may just have changed.
        let first = &self.clean[0].state;
        let horizon = self.horizon(first);
        self.rules
            .choose_lasting(self.start.state(), first, horizon);

        self.rules.learn(self.start.shared(), states);
    }

    /// Reduces the columns, such as `updated_at`, in which a second run writes nothing but the present time.
    fn reduce_stamps(&mut self) {
        let first = &self.clean[0].state;
        let second = &self.clean[1].state;
        let stamps = repeats::stamps(&self.view(first), &self.view(second));
        self.rules
            .reduce_stamps(&stamps, self.start.shared(), [first, second]);
    }

    fn apply_rules_to_clean_states(&mut self) {
        self.shapes.clear();
        for clean in &mut self.clean {
            let view = View::of(&clean.state, &self.rules, Purpose::Compare);
            clean.digests = view.digests();
            self.shapes.push(Shapes::of(&view));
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
    fn rows_of_tables(&self, state: &State) -> Vec<usize> {
        let mut counts = self.row_counts(state);
        counts.retain(|name, _| name.kind == TableKind::Table);
        counts.into_values().collect()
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
