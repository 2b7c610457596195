//! Says how closely the values of a column are compared, and reduces a value to that.
//!
//! Each column begins at [`Level::Exact`]. As long as two runs without faults differ in it, it goes to the next level.
//! So we leave out only what those runs have shown to vary. The leaves of JSON have levels of their own, under paths such
//! as `doc.items[].id`.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::LazyLock;

use super::values::{Period, Token, children, tokens};
use crate::model::wire::triggers::Likeness;
use crate::stores::contents::NULL;

const NEW: &str = "<new>";

#[derive(Clone, Copy, Default, PartialEq, PartialOrd)]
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

/// The position of a token in its value, and the number of tokens.
type Place = (usize, usize);

/// The tokens of one column in one state. A tiny token has its place, and a time its distance.
#[derive(Default)]
pub(super) struct Vocabulary(HashMap<u64, (Option<Place>, Option<f64>)>);

/// What differs in a table between runs without faults.
#[derive(Default)]
pub(super) struct Noise {
    /// The number of rows.
    pub(super) is_whole: bool,
    /// The rows to which its foreign keys lead.
    pub(super) has_links: bool,
    pub(super) rules: BTreeMap<String, Rule>,
}

/// A cell, or a part of the JSON in it.
pub(super) struct Leaf<'a> {
    pub(super) path: &'a str,
    pub(super) value: &'a str,
    pub(super) level: Level,
    rule: &'a Rule,
}

impl Vocabulary {
    pub(super) fn add(&mut self, value: &str, period: Period) {
        let all = tokens(value);
        for (at, token) in all.iter().enumerate() {
            let place = (at, all.len());
            let hash = Likeness::hash((place, token.text));
            let distance = token.time.map(|it| period.distance(it));
            self.0
                .insert(hash, (token.is_tiny().then_some(place), distance));
        }
    }
}

impl Rule {
    /// Takes the tokens from before the command, and those of two runs without faults.
    pub(super) fn learn(&mut self, [start, one, other]: [Vocabulary; 3]) {
        let is_shared = |hash| one.0.contains_key(hash) && other.0.contains_key(hash);
        let mut distances = Vec::new();
        for (hash, (place, distance)) in one.0.iter().chain(&other.0).filter(|it| !is_shared(it.0))
        {
            self.varied.insert(*hash);
            self.loose.extend(place);
            distances.extend(*distance);
        }
        let latest = distances.into_iter().reduce(f64::max);
        self.shift = self.shift.or(latest.map(|it| it.round() - it));
        self.stable.extend(one.0.keys());
        self.stable.retain(|it| !self.varied.contains(it));
        self.stable.extend(start.0.keys());
    }

    fn keeps(&self, token: &Token, place: Place) -> bool {
        !(token.is_tiny() && self.loose.contains(&place))
            && self.stable.contains(&Likeness::hash((place, token.text)))
    }
}

impl Noise {
    /// Goes to the next level. Returns false if there is none.
    pub(super) fn raise(&mut self, path: &str, least: Level, has_json: bool) -> bool {
        let level = &mut self.rules.entry(path.to_owned()).or_default().level;
        *level = match if *level > least { *level } else { least } {
            Level::Exact if has_json && !path.ends_with('.') => Level::Leaves,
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
        let is_parent = |(own, rule): &(&String, &Rule)| {
            let rest = path.strip_prefix(*own);
            rule.level == Level::Leaves && rest.is_some_and(|it| it.starts_with(['.', '[']))
        };
        self.rules.iter().rfind(is_parent).map(|it| it.0.clone())
    }

    /// Visits the leaves of a cell, whose level is at least `least`.
    pub(super) fn leaves(&self, path: &str, value: &str, least: Level, take: &mut dyn FnMut(Leaf)) {
        static EXACT: LazyLock<Rule> = LazyLock::new(Rule::default);
        let rule = self.rules.get(path).unwrap_or(&EXACT);
        let level = if rule.level > least {
            rule.level
        } else {
            least
        };
        let leaf = |value| Leaf {
            path,
            value,
            level,
            rule,
        };
        if level != Level::Leaves {
            return take(leaf(value));
        }
        let Some(children) = children(value) else {
            return self.leaves(&format!("{path}."), value, least, take);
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
        match self.level {
            Level::LeftOut => return "".into(),
            _ if self.level <= Level::Leaves || ["", "\"\"", NULL].contains(&self.value) => {
                return self.value.into();
            }
            _ => {}
        }
        let all = tokens(self.value);
        let mut parts = Vec::<Cow<str>>::new();
        for (at, token) in all.iter().enumerate() {
            let may_stay = match self.level {
                Level::Tokens => true,
                level => level == Level::Whole && (all.len() > 1 || !token.is_tiny()),
            };
            match token.time {
                _ if may_stay && self.rule.keeps(token, (at, all.len())) => {
                    parts.push(token.text.into());
                }
                Some(time) if self.level == Level::Tokens => {
                    let distance = period.distance(time) + self.rule.shift.unwrap_or(0.0);
                    parts.push(format!("<{}>", distance.round() as i64).into());
                }
                Some(_) => parts.push(NEW.into()),
                None => {
                    take_new(*token);
                    parts.push(NEW.into());
                }
            }
        }
        // A random value may contain separators.
        parts.dedup_by(|one, other| one == NEW && other == NEW);
        match self.level {
            Level::Tokens => parts.join(" ").into(),
            Level::Whole if !parts.iter().any(|it| it == NEW) => self.value.into(),
            _ => NEW.into(),
        }
    }
}
