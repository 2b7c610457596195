//! Says how closely the values of a column are compared, and reduces a value to that.
//!
//! Each column begins at [`Level::Exact`]. As long as two runs without faults differ in it, it goes to the next level.
//! So we leave out only what those runs have shown to vary. The leaves of JSON have levels of their own, under paths such
//! as `doc.items[].id`. A path that ends with a dot stands for the values there that are no object and no array.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::LazyLock;

use super::times::Period;
use super::values::{Token, children, tokens};
use crate::external::stores::contents::NULL;
use crate::model::wire::triggers::Likeness;

const NEW: &str = "<new>";
/// These values are never random, so they stay at each level that compares anything.
const EMPTY_VALUES: [&str; 3] = ["", "\"\"", NULL];

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    #[default]
    Exact,
    /// The parts of JSON are compared one by one.
    Leaves,
    /// Stable tokens stay. A time becomes its rough distance from the run, and any other token becomes `<new>`.
    Tokens,
    /// A value is stable, or `<new>`.
    Whole,
    /// A value is null, empty, or `<new>`.
    Presence,
    LeftOut,
}

impl Level {
    pub(super) fn keeps_stable_tokens(self) -> bool {
        matches!(self, Level::Tokens | Level::Whole)
    }
}

/// What decides the next level of a path.
#[derive(Clone, Copy, Default)]
pub(super) struct Survey {
    /// The least level of its column.
    pub(super) least: Level,
    /// Whether a value there may be JSON.
    pub(super) has_json: bool,
}

/// How the values at one path are compared. It knows each token by its [`Place::hash_of`].
#[derive(Default)]
pub(super) struct Rule {
    pub(super) level: Level,
    /// The tokens that the data had before the command, or that all runs without faults have left.
    stable: HashSet<u64>,
    varied: HashSet<u64>,
    /// The places at which a tiny token has varied. A tiny token there may equal a stable one by chance.
    loose: HashSet<Place>,
    /// Moves the distance of one varying time to the middle of its quarter hour, where a slower run cannot change it.
    shift: Option<f64>,
}

/// Where a token stands in its value.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Place {
    position: usize,
    /// The number of tokens in the value.
    count: usize,
}

/// The tokens of one column in one state, by their hashes.
#[derive(Default)]
pub(super) struct Vocabulary(HashMap<u64, TokenFacts>);

struct TokenFacts {
    /// Only a tiny token has it.
    place: Option<Place>,
    /// Only a time has it: its distance from the run.
    distance: Option<f64>,
}

/// The tokens of one column before the command, and after two runs without faults.
#[derive(Default)]
pub(super) struct Vocabularies {
    pub(super) start: Vocabulary,
    pub(super) one: Vocabulary,
    pub(super) other: Vocabulary,
}

/// What differs in a table between runs without faults.
#[derive(Default)]
pub(super) struct Noise {
    /// Whether no level makes the table equal, mostly because its number of rows differs.
    pub(super) is_left_out: bool,
    /// Whether its foreign keys lead to other rows.
    pub(super) has_unsteady_links: bool,
    /// The rule for each path that has varied.
    pub(super) rules: BTreeMap<String, Rule>,
}

/// A cell, or a part of the JSON in it.
pub(super) struct Leaf<'a> {
    pub(super) path: &'a str,
    pub(super) value: &'a str,
    pub(super) level: Level,
    rule: &'a Rule,
}

impl Place {
    /// Two tokens are the same only if they also stand at the same place.
    fn hash_of(self, token: &Token) -> u64 {
        Likeness::hash((self, token.text))
    }
}

fn placed_tokens(value: &str) -> impl Iterator<Item = (Place, Token<'_>)> {
    let tokens = tokens(value);
    let count = tokens.len();
    let places = (0..count).map(move |position| Place { position, count });
    places.zip(tokens)
}

impl Vocabulary {
    pub(super) fn add(&mut self, value: &str, period: Period) {
        for (place, token) in placed_tokens(value) {
            let facts = TokenFacts {
                place: token.is_tiny().then_some(place),
                distance: token.time.map(|time| period.distance(time)),
            };
            self.0.insert(place.hash_of(&token), facts);
        }
    }
}

impl Rule {
    pub(super) fn learn(&mut self, Vocabularies { start, one, other }: &Vocabularies) {
        let mut distances = Vec::new();
        for (hash, facts) in one.0.iter().chain(&other.0) {
            let is_shared = one.0.contains_key(hash) && other.0.contains_key(hash);
            if !is_shared {
                self.varied.insert(*hash);
                self.loose.extend(facts.place);
                distances.extend(facts.distance);
            }
        }

        if self.shift.is_none() {
            let latest = distances.into_iter().reduce(f64::max);
            self.shift = latest.map(|distance| distance.round() - distance);
        }

        self.stable.extend(one.0.keys());
        self.stable.retain(|hash| !self.varied.contains(hash));
        // A token from before the command is never new, even if one of the runs has removed it.
        self.stable.extend(start.0.keys());
    }

    fn is_stable(&self, token: &Token, place: Place) -> bool {
        let may_be_chance = token.is_tiny() && self.loose.contains(&place);
        !may_be_chance && self.stable.contains(&place.hash_of(token))
    }
}

impl Noise {
    /// Goes to the next level. Returns false if there is none.
    pub(super) fn raise(&mut self, path: &str, survey: Survey) -> bool {
        let rule = self.rules.entry(path.to_owned()).or_default();
        rule.level = match rule.level.max(survey.least) {
            Level::Exact if survey.has_json && !path.ends_with('.') => Level::Leaves,
            Level::Exact | Level::Leaves => Level::Tokens,
            Level::Tokens => Level::Whole,
            Level::Whole => Level::Presence,
            Level::Presence => Level::LeftOut,
            Level::LeftOut => return false,
        };
        true
    }

    /// Returns the path of the JSON that has this leaf.
    pub(super) fn parent(&self, path: &str) -> Option<String> {
        let is_parent = |(candidate, rule): &(&String, &Rule)| {
            let rest = path.strip_prefix(candidate.as_str());
            rule.level == Level::Leaves && rest.is_some_and(|rest| rest.starts_with(['.', '[']))
        };

        // The nearest parent has the longest path, and so it is the last one in the map.
        let (parent, _) = self.rules.iter().rfind(is_parent)?;
        Some(parent.clone())
    }

    /// Visits the leaves of a cell, whose level is at least `least`.
    pub(super) fn leaves(&self, path: &str, value: &str, least: Level, take: &mut dyn FnMut(Leaf)) {
        static EXACT: LazyLock<Rule> = LazyLock::new(Rule::default);
        let rule = self.rules.get(path).unwrap_or(&EXACT);
        let level = rule.level.max(least);
        let leaf = |value| Leaf {
            path,
            value,
            level,
            rule,
        };

        if level != Level::Leaves {
            take(leaf(value));
            return;
        }
        let Some(children) = children(value) else {
            self.leaves(&format!("{path}."), value, least, take);
            return;
        };

        // The bracket stands for the object or the array, which may be empty.
        take(leaf(value.get(..1).unwrap_or_default()));
        for (name, child) in children {
            self.leaves(&format!("{path}{name}"), child, least, take);
        }
    }
}

impl<'a> Leaf<'a> {
    /// Returns what is compared. `take_new` gets each token that it leaves out, because that may be the id of a row.
    pub(super) fn reduced(&self, period: Period, mut take_new: impl FnMut(Token)) -> Cow<'a, str> {
        if self.level == Level::LeftOut {
            return "".into();
        }
        if self.level <= Level::Leaves || EMPTY_VALUES.contains(&self.value) {
            return self.value.into();
        }

        let mut parts = Vec::new();
        for (place, token) in placed_tokens(self.value) {
            parts.push(self.reduced_token(token, place, period, &mut take_new));
        }
        // A random value may contain separators, so several new tokens in a row count as one.
        parts.dedup_by(|one, other| one == NEW && other == NEW);

        match self.level {
            Level::Tokens => parts.join(" ").into(),
            Level::Whole if parts.iter().all(|part| part != NEW) => self.value.into(),
            _ => NEW.into(),
        }
    }

    fn reduced_token(
        &self,
        token: Token<'a>,
        place: Place,
        period: Period,
        take_new: &mut impl FnMut(Token),
    ) -> Cow<'a, str> {
        if self.keeps(&token, place) {
            return token.text.into();
        }

        match token.time {
            Some(time) if self.level == Level::Tokens => {
                let distance = period.distance(time) + self.rule.shift.unwrap_or(0.0);
                format!("<{}>", distance.round() as i64).into()
            }
            Some(_) => NEW.into(),
            None => {
                take_new(token);
                NEW.into()
            }
        }
    }

    fn keeps(&self, token: &Token, place: Place) -> bool {
        let may_stay = match self.level {
            Level::Tokens => true,
            Level::Whole => place.count > 1 || !token.is_tiny(),
            _ => false,
        };
        may_stay && self.rule.is_stable(token, place)
    }
}
