//! Learns from two runs without faults what may differ, until the two look equal.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use super::State;
use super::filter::Filter;
use super::links::{self, Pair};
use super::names::Names;
use super::noise::{Level, Noise, Vocabulary};
use super::view::{Group, GroupName, Purpose, View};
use crate::stores::contents::Table;

const MAX_RETRIED_PAIRS: usize = 32;

pub(super) struct Rules<'a> {
    pub(super) filter: &'a Filter,
    pub(super) names: Names,
    pub(super) noise: BTreeMap<GroupName, Noise>,
    pub(super) pairs: BTreeSet<Pair>,
    has_learned: bool,
    /// The keys that expire, and that are compared.
    lasting: HashSet<String>,
}

impl<'a> Rules<'a> {
    pub(super) fn new(filter: &'a Filter) -> Rules<'a> {
        Rules {
            filter,
            names: Names::default(),
            noise: BTreeMap::new(),
            pairs: BTreeSet::new(),
            has_learned: false,
            lasting: HashSet::new(),
        }
    }

    pub(super) fn noise(&self, name: &GroupName) -> &Noise {
        static NONE: Noise = Noise {
            is_whole: false,
            has_links: false,
            rules: BTreeMap::new(),
        };
        self.noise.get(name).unwrap_or(&NONE)
    }

    pub(super) fn compares(&self, table: &Table) -> bool {
        if self.filter.is_record_of_library(table) {
            return false;
        }
        let Some(expiry) = &table.expiry else {
            return true;
        };
        let lasts = self.lasting.contains(&self.names.general(&expiry.key));
        if !lasts {
            self.filter.note_expiring(&expiry.key);
        }
        lasts
    }

    /// A key that expires counts if the data has it before or after a run without faults, for longer than `horizon`.
    /// A lock that only a crash leaves behind is in neither state.
    pub(super) fn choose_lasting(&mut self, start: &State, end: &State, horizon: Duration) {
        let keys = |state: &State, is_long: bool| {
            let expiries = state.tables.iter().filter_map(|it| it.expiry.as_ref());
            let chosen = expiries.filter(|it| (it.left > horizon) == is_long);
            HashSet::<String>::from_iter(chosen.map(|it| self.names.general(&it.key)))
        };
        self.lasting = &(&keys(start, true) | &keys(end, true)) - &keys(end, false);
    }

    pub(super) fn learn_names(&mut self, states: [&State; 2]) {
        let names = |state: &State| state.tables.iter().map(|it| it.name.clone()).collect();
        self.names.learn(&names(states[0]), &names(states[1]));
    }

    /// `start` is the data before the command, if all runs begin with the same.
    pub(super) fn learn(&mut self, start: Option<&State>, states: [&State; 2]) {
        loop {
            self.learn_tokens(start, states, None);
            if !self.raise_cells(states) {
                break;
            }
        }
        let [one, other] =
            states.map(|it| links::pairs(&View::of(it, self, Purpose::FindPairs).new));
        let shown = &one & &other;
        self.pairs = if self.has_learned {
            &self.pairs & &shown
        } else {
            shown
        };
        self.has_learned = true;
        self.drop_unsteady_links(start, states);
    }

    /// Learns which tokens are stable: at `only` these paths, or at all.
    pub(super) fn learn_tokens(
        &mut self,
        start: Option<&State>,
        [one, other]: [&State; 2],
        only: Option<&BTreeSet<(GroupName, String)>>,
    ) {
        let has_tokens = |level| matches!(level, Level::Tokens | Level::Whole);
        let mut rules = self.noise.values().flat_map(|it| it.rules.values());
        if !rules.any(|it| has_tokens(it.level)) || only.is_some_and(BTreeSet::is_empty) {
            return;
        }
        let mut all = BTreeMap::<GroupName, BTreeMap<String, [Vocabulary; 3]>>::new();
        for (position, state) in [start, Some(one), Some(other)].into_iter().enumerate() {
            let groups = state.map(|it| View::of(it, self, Purpose::Compare).groups);
            for (name, group) in groups.into_iter().flatten() {
                let paths = all.entry(name).or_default();
                group.leaves(&mut |member, _, leaf| {
                    if has_tokens(leaf.level) {
                        paths.entry(leaf.path.to_owned()).or_default()[position]
                            .add(leaf.value, member.period);
                    }
                });
            }
        }
        for (name, paths) in all {
            for (path, vocabularies) in paths {
                if only.is_none_or(|it| it.contains(&(name.clone(), path.clone()))) {
                    let noise = self.noise.entry(name.clone()).or_default();
                    noise.rules.entry(path).or_default().learn(vocabularies);
                }
            }
        }
    }

    /// Takes one step for each table whose own cells differ. Returns whether there was one.
    fn raise_cells(&mut self, states: [&State; 2]) -> bool {
        let mut steps = Vec::new();
        let [one, other] = states.map(|it| View::of(it, self, Purpose::Compare).groups);
        let none = Group::default();
        for name in BTreeSet::from_iter(one.keys().chain(other.keys())) {
            let both = [&one, &other].map(|it| it.get(name).unwrap_or(&none));
            let [mine, theirs] = both.map(|it| &it.digest);
            if (mine.rows, mine.own) == (theirs.rows, theirs.own) {
                continue;
            }
            let paths = match mine.rows == theirs.rows {
                true => varying_paths(both, self.noise(name)),
                false => BTreeSet::new(),
            };
            let surveys = both.map(Group::survey);
            let survey = |path: String| {
                let found = surveys.iter().filter_map(|it| it.get(&path));
                let (has_json, least) =
                    found.fold((false, Level::Exact), |all, it| (all.0 || it.0, it.1));
                (path, least, has_json)
            };
            steps.push((name.clone(), Vec::from_iter(paths.into_iter().map(survey))));
        }
        drop((one, other, none));
        for (name, paths) in &steps {
            let (noise, mut has_raised) = (self.noise.entry(name.clone()).or_default(), false);
            for (path, least, has_json) in paths {
                has_raised |= noise.raise(path, *least, *has_json);
            }
            noise.is_whole |= !has_raised;
        }
        !steps.is_empty()
    }

    /// Our own pairs go first, and then the foreign keys of the tables that still differ.
    fn drop_unsteady_links(&mut self, start: Option<&State>, states: [&State; 2]) {
        let unsteady = |rules: &Rules| {
            let [one, other] = states.map(|it| View::of(it, rules, Purpose::Compare).digests());
            let names = one
                .into_iter()
                .filter(|(name, it)| other.get(name) != Some(it));
            Vec::from_iter(names.map(|(name, _)| name))
        };
        if unsteady(self).is_empty() {
            return;
        }
        let pairs = std::mem::take(&mut self.pairs);
        for name in unsteady(self) {
            self.noise.entry(name).or_default().has_links = true;
        }
        while self.raise_cells(states) {
            self.learn_tokens(start, states, None);
        }
        // Each attempt reads all data.
        for pair in pairs.into_iter().take(MAX_RETRIED_PAIRS) {
            self.pairs.insert(pair);
            if !unsteady(self).is_empty() {
                self.pairs.remove(&pair);
            }
        }
    }
}

/// Returns the paths at which two groups with the same number of rows differ.
fn varying_paths(both: [&Group; 2], noise: &Noise) -> BTreeSet<String> {
    let [one, other] = both.map(|it| &it.digest.leaves);
    let varying = |path: &String| match (one.get(path), other.get(path)) {
        (Some(one), Some(other)) => (one != other).then(|| path.clone()),
        // The keys of this JSON are random.
        _ => noise.parent(path).or(Some(path.clone())),
    };
    let paths = BTreeSet::from_iter(one.keys().chain(other.keys()).filter_map(varying));
    if !paths.is_empty() {
        return paths;
    }
    // Each column has the same values, but in other rows. The first columns usually say which row it is.
    let (member, mut in_order) = (&both[0].members[0], Vec::new());
    for row in member.table.rows.iter().take(1) {
        member.leaves(row, &mut |_, leaf| in_order.push(leaf.path.to_owned()));
    }
    let explains = |path: &String| both[0].own_without(path) == both[1].own_without(path);
    match in_order.into_iter().rfind(explains) {
        Some(path) => BTreeSet::from([path]),
        None => one.keys().cloned().collect(),
    }
}
