//! Learns from two runs without faults what may differ, until the two look equal.
//!
//! 1. Each column in which the two states differ goes to its next [`Level`], again and again until it is equal. A table
//!    whose number of rows differs, or that has no further level, is left out.
//! 2. If the new values of one column are ids in another column, the two become a [`Pair`], which links their rows as a
//!    foreign key does. An example is a Redis key that holds the id of a new order.
//! 3. If the links of a table still differ, we stop following them.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Duration;

use super::State;
use super::filter::Filter;
use super::group::{Group, GroupName, GroupPath};
use super::links::{self, Pair};
use super::names::{Names, without_numbers};
use super::noise::{Level, Noise, Rule, Survey, Vocabularies, Vocabulary};
use super::view::{Purpose, View};
use crate::external::stores::contents::{Expiry, Table, TableKind};

const MAX_RETRIED_PAIRS: usize = 32;

pub(super) struct Rules<'a> {
    pub(super) filter: &'a Filter,
    names: Names,
    noise: BTreeMap<GroupName, Noise>,
    pub(super) pairs: BTreeSet<Pair>,
    /// Whether `learn_pairs` has run. Its first call fills `pairs`, and later calls can only remove some.
    has_learned_pairs: bool,
    /// The general names of the keys that expire, and that are compared.
    lasting: HashSet<String>,
    /// The same without their digits, so that `invoice:2` is compared if `invoice:1` is.
    lasting_patterns: HashSet<String>,
    /// A key that only matches such a pattern must have more time left than this.
    horizon: Duration,
    /// The keys that all runs without faults have left, but that may expire during a point.
    short_lived: HashSet<String>,
}

/// A group whose own cells differ between two states.
struct VaryingGroup {
    name: GroupName,
    /// The paths at which they differ. If the numbers of rows differ, no level can help. The map is then empty, so
    /// `Rules::raise` leaves the group out.
    paths: BTreeMap<String, Survey>,
}

/// The paths whose tokens are learned.
#[derive(Clone, Copy)]
enum Paths<'a> {
    All,
    Only(&'a BTreeSet<GroupPath>),
}

impl Paths<'_> {
    fn contains(self, path: &GroupPath) -> bool {
        match self {
            Paths::All => true,
            Paths::Only(paths) => paths.contains(path),
        }
    }
}

impl<'a> Rules<'a> {
    pub(super) fn new(filter: &'a Filter) -> Rules<'a> {
        Rules {
            filter,
            names: Names::default(),
            noise: BTreeMap::new(),
            pairs: BTreeSet::new(),
            has_learned_pairs: false,
            lasting: HashSet::new(),
            lasting_patterns: HashSet::new(),
            horizon: Duration::ZERO,
            short_lived: HashSet::new(),
        }
    }

    pub(super) fn group_name(&self, table: &Table) -> GroupName {
        let general = self.names.general(&table.name);

        // The lines that begin with an id are the rows of one table, even if each run gives the same ids.
        match table.kind {
            TableKind::Lines => GroupName::new(table.kind, without_numbers(&general)),
            _ => GroupName::new(table.kind, general),
        }
    }

    pub(super) fn noise(&self, name: &GroupName) -> &Noise {
        static NONE: Noise = Noise {
            is_left_out: false,
            has_unsteady_links: false,
            rules: BTreeMap::new(),
        };
        self.noise.get(name).unwrap_or(&NONE)
    }

    pub(super) fn groups_left_out(&self) -> impl Iterator<Item = &GroupName> {
        let left_out = self.noise.iter().filter(|(_, noise)| noise.is_left_out);
        left_out.map(|(name, _)| name)
    }

    /// Whether a table counts at all. If it does not, the filter notes why, for the report.
    pub(super) fn compares(&self, table: &Table) -> bool {
        if self.filter.is_record_of_library(table) {
            return false;
        }
        let Some(expiry) = &table.expiry else {
            return true;
        };
        if self.is_short_lived(table) {
            return true;
        }

        let name = self.names.general(&expiry.key);
        let is_renumbered = || self.lasting_patterns.contains(&without_digits(&name));
        let lasts = self.lasting.contains(&name) || (expiry.left > self.horizon && is_renumbered());
        if !lasts {
            self.filter.note_expiring(&expiry.key);
        }
        lasts
    }

    /// A key that expires counts if the data has it before or after a run without faults, for longer than `horizon`.
    /// So does one that differs from it only in a number. A lock that only a crash leaves behind is in neither state.
    pub(super) fn choose_lasting(&mut self, start: &State, end: &State, horizon: Duration) {
        let mut lasting = HashSet::new();
        for expiry in expiries(start).chain(expiries(end)) {
            if expiry.left > horizon {
                lasting.insert(self.names.general(&expiry.key));
            }
        }

        // A key that the run leaves with little time may expire during a point. All keys of its general name are
        // compared as one table, so none of them counts.
        for expiry in expiries(end).filter(|expiry| expiry.left <= horizon) {
            lasting.remove(&self.names.general(&expiry.key));
        }

        self.lasting_patterns = lasting.iter().map(|name| without_digits(name)).collect();
        self.lasting = lasting;
        self.horizon = horizon;
    }

    /// Takes the state after the first run. Each key in it that expires within `horizon` counts in the runs that have it.
    pub(super) fn choose_short_lived(&mut self, first: &State, horizon: Duration) {
        let ending_soon = expiries(first).filter(|expiry| expiry.left <= horizon);
        self.short_lived = ending_soon.map(|expiry| expiry.key.clone()).collect();
    }

    /// Takes the state after another run without faults. A key that it lacks has a random name, or expires too soon.
    /// Returns whether there is such a key.
    pub(super) fn forget_short_lived_missing_in(&mut self, other: &State) -> bool {
        let missing = self.short_lived_missing_in(other);
        self.short_lived.retain(|key| !missing.contains(key));
        !missing.is_empty()
    }

    pub(super) fn is_short_lived(&self, table: &Table) -> bool {
        let Some(Expiry { key, .. }) = &table.expiry else {
            return false;
        };

        // The keys with a random name form one group, in which we could not tell which of them has expired.
        self.short_lived.contains(key) && self.names.general(key) == *key
    }

    pub(super) fn short_lived_missing_in(&self, state: &State) -> HashSet<String> {
        let mut missing = self.short_lived.clone();
        for table in &state.tables {
            missing.remove(&table.name);
            if let Some(key) = &table.part_of {
                missing.remove(key);
            }
        }
        missing
    }

    pub(super) fn learn_names(&mut self, [one, other]: [&State; 2]) {
        self.names.learn(&table_names(one), &table_names(other));
    }

    /// `start` is the data before the command, if all runs begin with the same.
    pub(super) fn learn(&mut self, start: Option<&State>, states: [&State; 2]) {
        self.learn_tokens(start, states, Paths::All);
        self.raise_until_equal(start, states);
        self.learn_pairs(states);
        self.drop_unsteady_links(start, states);
    }

    /// Lets each of the `stamps` count by its distance from the run. One that is already reduced is left out.
    pub(super) fn reduce_stamps(
        &mut self,
        stamps: &BTreeSet<GroupPath>,
        start: Option<&State>,
        states: [&State; 2],
    ) {
        if stamps.is_empty() {
            return;
        }

        for stamp in stamps {
            let rule = self.rule_mut(stamp.clone());
            rule.level = match rule.level {
                Level::Exact => Level::Tokens,
                _ => Level::LeftOut,
            };
        }
        self.learn_tokens(start, states, Paths::Only(stamps));
    }

    fn view<'v>(&'v self, state: &'v State) -> View<'v> {
        View::of(state, self, Purpose::Compare)
    }

    fn rule_mut(&mut self, GroupPath { group, path }: GroupPath) -> &mut Rule {
        let noise = self.noise.entry(group).or_default();
        noise.rules.entry(path).or_default()
    }

    /// Learns which tokens are stable.
    fn learn_tokens(&mut self, start: Option<&State>, [one, other]: [&State; 2], paths: Paths) {
        // Each vocabulary needs a pass over a whole state, and all are empty unless some level keeps stable tokens.
        let mut rules = self.noise.values().flat_map(|noise| noise.rules.values());
        if !rules.any(|rule| rule.level.keeps_stable_tokens()) {
            return;
        }

        let mut by_path = BTreeMap::<GroupPath, Vocabularies>::new();
        if let Some(start) = start {
            for (path, vocabulary) in self.vocabularies(start) {
                by_path.entry(path).or_default().start = vocabulary;
            }
        }
        for (path, vocabulary) in self.vocabularies(one) {
            by_path.entry(path).or_default().one = vocabulary;
        }
        for (path, vocabulary) in self.vocabularies(other) {
            by_path.entry(path).or_default().other = vocabulary;
        }

        for (path, vocabularies) in by_path {
            if paths.contains(&path) {
                self.rule_mut(path).learn(&vocabularies);
            }
        }
    }

    /// Returns the tokens of a state, at each path whose level asks which of them are stable.
    fn vocabularies(&self, state: &State) -> Vec<(GroupPath, Vocabulary)> {
        let mut all = Vec::new();
        for (name, group) in self.view(state).groups {
            for (path, vocabulary) in vocabularies_of(&group) {
                let group = name.clone();
                all.push((GroupPath { group, path }, vocabulary));
            }
        }
        all
    }

    /// Raises levels, one step at a time, until the own cells of the two states are equal.
    ///
    /// The loop ends, because each pass raises a level of each varying group or leaves the group out. Levels never
    /// fall, and a view omits the groups that are left out.
    fn raise_until_equal(&mut self, start: Option<&State>, states: [&State; 2]) {
        loop {
            let varying = self.varying_groups(states);
            if varying.is_empty() {
                return;
            }

            for group in varying {
                self.raise(group);
            }
            self.learn_tokens(start, states, Paths::All);
        }
    }

    fn varying_groups(&self, states: [&State; 2]) -> Vec<VaryingGroup> {
        let [one, other] = states.map(|state| self.view(state));
        let no_rows = Group::default();

        let mut varying = Vec::new();
        for name in BTreeSet::from_iter(one.groups.keys().chain(other.groups.keys())) {
            let mine = one.group(name).unwrap_or(&no_rows);
            let theirs = other.group(name).unwrap_or(&no_rows);

            let counts_differ = mine.digest.rows != theirs.digest.rows;
            let cells_differ = mine.digest.own != theirs.digest.own;
            let paths = if counts_differ {
                BTreeMap::new()
            } else if cells_differ {
                let paths = varying_paths(mine, theirs, self.noise(name));
                survey_paths(paths, &[mine.survey(), theirs.survey()])
            } else {
                continue;
            };

            let name = name.clone();
            varying.push(VaryingGroup { name, paths });
        }
        varying
    }

    /// Takes one step at each path that varies. If no step is possible, the whole group is left out.
    fn raise(&mut self, group: VaryingGroup) {
        let noise = self.noise.entry(group.name).or_default();

        let mut has_raised = false;
        for (path, survey) in group.paths {
            has_raised |= noise.raise(&path, survey);
        }

        if !has_raised {
            noise.is_left_out = true;
        }
    }

    /// Keeps the pairs that all runs without faults have shown.
    fn learn_pairs(&mut self, states: [&State; 2]) {
        let [one, other] = states.map(|state| {
            let view = View::of(state, self, Purpose::FindPairs);
            links::pairs(&view.new_columns)
        });
        let shown = &one & &other;

        self.pairs = if self.has_learned_pairs {
            &self.pairs & &shown
        } else {
            shown
        };
        self.has_learned_pairs = true;
    }

    /// Stops following the links that differ between the two states. Their own cells must already be equal.
    fn drop_unsteady_links(&mut self, start: Option<&State>, states: [&State; 2]) {
        if self.unequal_groups(states).is_empty() {
            return;
        }

        // The pairs are only our guess. A group that also differs without them does so by its foreign keys.
        let pairs = std::mem::take(&mut self.pairs);
        for name in self.unequal_groups(states) {
            self.noise.entry(name).or_default().has_unsteady_links = true;
        }

        // Those foreign keys are own cells now, and may differ as such: null in one state, and set in the other.
        self.raise_until_equal(start, states);

        self.restore_steady_pairs(pairs, states);
    }

    /// Takes back each pair with which the two states stay equal.
    fn restore_steady_pairs(&mut self, pairs: BTreeSet<Pair>, states: [&State; 2]) {
        // Each attempt reads all data, so their number has a limit. The further pairs stay dropped, even steady ones.
        for pair in pairs.into_iter().take(MAX_RETRIED_PAIRS) {
            self.pairs.insert(pair);
            if !self.unequal_groups(states).is_empty() {
                self.pairs.remove(&pair);
            }
        }
    }

    /// Names the groups of the first state that have another digest in the second. After
    /// [`raise_until_equal`](Rules::raise_until_equal), the second has no other groups.
    fn unequal_groups(&self, states: [&State; 2]) -> Vec<GroupName> {
        let [mut one, other] = states.map(|state| self.view(state).digests());
        one.retain(|name, digest| other.get(name) != Some(&*digest));
        one.into_keys().collect()
    }
}

fn without_digits(name: &str) -> String {
    name.replace(|character: char| character.is_ascii_digit(), "")
}

pub(super) fn expiries(state: &State) -> impl Iterator<Item = &Expiry> {
    state
        .tables
        .iter()
        .filter_map(|table| table.expiry.as_ref())
}

fn table_names(state: &State) -> HashSet<String> {
    state
        .tables
        .iter()
        .map(|table| table.name.clone())
        .collect()
}

fn vocabularies_of(group: &Group) -> BTreeMap<String, Vocabulary> {
    let mut by_path = BTreeMap::<String, Vocabulary>::new();
    group.leaves(&mut |member, _, leaf| {
        if leaf.level.keeps_stable_tokens() {
            let vocabulary = by_path.entry(leaf.path.to_owned()).or_default();
            vocabulary.add(leaf.value, member.period);
        }
    });
    by_path
}

/// Combines for each of the `paths` what the `surveys` of two groups say about it.
fn survey_paths(
    paths: BTreeSet<String>,
    surveys: &[HashMap<String, Survey>; 2],
) -> BTreeMap<String, Survey> {
    let mut by_path = BTreeMap::new();
    for path in paths {
        let mut combined = Survey::default();
        for survey in surveys.iter().filter_map(|group| group.get(&path)) {
            combined.has_json |= survey.has_json;
            combined.least = survey.least;
        }
        by_path.insert(path, combined);
    }
    by_path
}

/// Returns the paths at which two groups with the same number of rows differ.
fn varying_paths(one: &Group, other: &Group, noise: &Noise) -> BTreeSet<String> {
    let paths = paths_with_other_values(one, other, noise);
    if !paths.is_empty() {
        return paths;
    }

    // Each column has the same values, but in other rows. Unless one path explains that, all of them count as varying.
    match shuffled_path(one, other) {
        Some(path) => BTreeSet::from([path]),
        None => one.digest.leaves.keys().cloned().collect(),
    }
}

fn paths_with_other_values(one: &Group, other: &Group, noise: &Noise) -> BTreeSet<String> {
    let mine = &one.digest.leaves;
    let theirs = &other.digest.leaves;

    let mut paths = BTreeSet::new();
    for path in mine.keys().chain(theirs.keys()) {
        if !mine.contains_key(path) || !theirs.contains_key(path) {
            // The keys of this JSON are random, so the object around them varies.
            paths.insert(noise.parent(path).unwrap_or_else(|| path.clone()));
        } else if mine[path] != theirs[path] {
            paths.insert(path.clone());
        }
    }
    paths
}

/// Returns a path of the first row without which the groups are equal. Both must have rows.
fn shuffled_path(one: &Group, other: &Group) -> Option<String> {
    let member = &one.members[0];
    let first_row = member.table.rows.iter().next()?;
    let mut paths = Vec::new();
    member.leaves(first_row, &mut |_, leaf| paths.push(leaf.path.to_owned()));

    // The first columns usually say which row it is, so the search begins with the last one.
    let explains = |path: &String| one.own_without(path) == other.own_without(path);
    paths.into_iter().rfind(explains)
}
