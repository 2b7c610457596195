//! A step of a scenario, and how serde reads it. A step speaks, waits, and then performs at most one [`Action`].
//!
//! The name of a key chooses the action, as in `kill = "leader"`, which no derived reader can express without losing
//! the positions in the file. So [`Step::read_key`] reads one key after the other, and the step keeps their lines for
//! the errors of later stages.
//!
//! A new key needs a variant of [`StepKey`], an arm in `read_key`, and an entry in `src/manual/schemas/scenario.json`.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use toml::Spanned;

use crate::base::text::name_of;
use crate::base::types::Mode;
use crate::model::faults::{Fault, MessageSelector};
use crate::model::plan::Micros;
use crate::trials::scenario::format::{AwaitTable, Either, ModePattern, Span, actions};
use crate::trials::scenario::parse_error::Lines;
use crate::trials::scenario::question::Question;
use crate::trials::scenario::selectors::BoundRole;
use crate::trials::scenario::{Action, Condition, Narration, ParseError};

#[derive(Debug, Clone, Default)]
pub(crate) struct Step {
    /// The first line of the step in its file.
    pub(crate) line: usize,
    /// The same in bytes.
    pub(super) offset: usize,
    /// In the order of the file.
    pub(super) keys: Vec<WrittenKey>,

    // What the step says.
    /// What an exercise says before the step.
    pub(super) say: Option<String>,
    pub(super) say_fr: Option<String>,
    /// What a failure of the step usually means.
    pub(super) hint: Option<String>,
    pub(super) hint_fr: Option<String>,
    pub(crate) question: Option<Question>,

    // When it is played.
    /// The modes in which the step is played. Empty for all.
    pub(super) only_in: Vec<ModePattern>,
    /// The step begins a new section.
    pub(super) section: Option<Section>,
    /// Wait until this time since the cluster was ready.
    pub(super) at: Option<Micros>,
    pub(super) awaits: Option<AwaitTable>,
    /// A pause before the action.
    pub(super) wait: Option<Micros>,
    /// Wait until this condition holds.
    pub(super) after: Option<Condition>,
    /// How long the step may wait: its own `within`, or else that of the scenario.
    pub(super) timeout: Micros,

    // What it notes before its action.
    /// Remember the current leader as `old-leader`, and its term as `same`.
    pub(crate) remember: bool,
    /// Names for nodes, which they keep when their roles change.
    pub(super) bind: BTreeMap<String, BoundRole>,
    /// The state that the step assumes. Without it, the step shows nothing about the nodes.
    pub(super) given: Option<Condition>,
    /// From this step on, a second leader of a term fails the run.
    pub(super) one_leader_per_term: bool,

    // Its action, and the keys that change it.
    pub(crate) action: Action,
    /// The name by which later steps refer to the fault or the trigger.
    pub(super) name: Option<String>,
    /// Duration of a fault or an `always` condition.
    pub(crate) duration: Option<Micros>,
    /// How long the action must take.
    pub(super) at_least: Option<Micros>,
    /// How many terms the election of `elects` may use up.
    pub(super) max_terms: Option<u64>,
    /// The step does not wait for the answer to its operation.
    pub(super) background: bool,
    /// The time from the last fault to the end of this step is a failover.
    pub(super) measure: bool,
    /// The times of the step are written for a failover of one second.
    pub(super) scaled: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize, clap::ValueEnum)]
#[serde(field_identifier, rename_all = "kebab-case")]
pub(super) enum StepKey {
    Say,
    SayFr,
    Hint,
    HintFr,
    Question,
    OnlyIn,
    Section,
    At,
    Await,
    Wait,
    After,
    Within,
    Remember,
    Bind,
    Given,
    OneLeaderPerTerm,
    Name,
    For,
    AtLeast,
    MaxTerms,
    Background,
    Measure,
    Scaled,
    Paths,
    Grow,
    SpareLeader,

    // The actions come last, for `is_action`.
    Partition,
    Isolate,
    Cut,
    Link,
    Hold,
    Client,
    Pause,
    Resume,
    Skew,
    Disk,
    Heal,
    Kill,
    Revive,
    Add,
    Remove,
    Transfer,
    Put,
    Get,
    Delete,
    Cas,
    Eventually,
    Always,
    Time,
    Trigger,
    Pass,
    Release,
    Elects,
    Http,
    Clients,
}

impl StepKey {
    pub(super) fn is_action(self) -> bool {
        self >= StepKey::Partition
    }

    /// Whether the simulator and the lessons cannot play this key.
    pub(super) fn is_live_only(self) -> bool {
        use StepKey::*;

        let prepares = matches!(
            self,
            Section | Await | Wait | Bind | Given | OneLeaderPerTerm
        );
        let modifies = matches!(
            self,
            MaxTerms | Background | Measure | Scaled | Paths | Grow | SpareLeader
        );
        let acts = matches!(
            self,
            Hold | Trigger | Pass | Release | Elects | Http | Clients
        );
        prepares || modifies || acts
    }
}

impl fmt::Display for StepKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&name_of(*self))
    }
}

#[derive(Debug, Clone)]
pub(super) struct WrittenKey {
    key: StepKey,
    offset: usize,
    line: usize,
}

/// The steps from this one up to the next section.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Section {
    pub(super) rounds: usize,
    /// How often a round may begin, if it fails after the remembered leader or term has changed.
    /// For a schedule, how often it may begin in all.
    pub(super) attempts: usize,
    /// A step that does not go as written ends only the attempt.
    pub(super) schedule: bool,
    /// The schedule is played only if the one before it did not come about.
    pub(super) otherwise: bool,
}

impl Default for Section {
    fn default() -> Section {
        Section {
            rounds: 1,
            attempts: 1,
            schedule: false,
            otherwise: false,
        }
    }
}

impl Step {
    pub(crate) fn narration(&self) -> Option<Narration> {
        Narration::of(&self.say, &self.say_fr)
    }

    /// Returns the conditions of `after`, `eventually` and `always`.
    pub(super) fn conditions(&self) -> impl Iterator<Item = &Condition> {
        self.after.iter().chain(self.action.condition())
    }

    pub(super) fn is_played_in(&self, mode: Mode) -> bool {
        self.only_in.is_empty() || self.only_in.iter().any(|pattern| pattern.matches(mode))
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = StepKey> {
        self.keys.iter().map(|written| written.key)
    }

    /// Returns whether the step waits for a time or a condition before its action.
    pub(crate) fn waits_first(&self) -> bool {
        self.at.or(self.wait).is_some() || self.after.is_some() || self.awaits.is_some()
    }

    pub(super) fn has(&self, key: StepKey) -> bool {
        self.keys().any(|written| written == key)
    }

    pub(super) fn action_key(&self) -> Option<StepKey> {
        self.keys().find(|key| key.is_action())
    }

    /// Returns an error about one key, in its line.
    pub(super) fn error(&self, key: StepKey, message: impl Into<String>) -> ParseError {
        let written = self.keys.iter().find(|written| written.key == key);

        ParseError {
            line: written.map_or(self.line, |written| written.line),
            key: Some(key.to_string()),
            message: message.into(),
        }
    }

    /// Returns a function for `map_err` that blames `key` for a message.
    pub(super) fn blame<M: Into<String>>(&self, key: StepKey) -> impl Fn(M) -> ParseError {
        move |message| self.error(key, message)
    }

    /// Serde knows only the offsets in the text.
    pub(super) fn find_lines(&mut self, lines: &Lines) {
        self.line = lines.at(self.offset);
        for written in &mut self.keys {
            written.line = lines.at(written.offset);
        }
    }

    /// Reads the value of `key`. `links` collects the keys that belong to a fault, which may come later.
    fn read_key<'de, A: MapAccess<'de>>(
        &mut self,
        key: StepKey,
        map: &mut A,
        links: &mut LinkKeys,
    ) -> Result<(), A::Error> {
        let time = |map: &mut A| map.next_value().map(Span::micros);

        match key {
            StepKey::Say => self.say = Some(map.next_value()?),
            StepKey::SayFr => self.say_fr = Some(map.next_value()?),
            StepKey::Hint => self.hint = Some(map.next_value()?),
            StepKey::HintFr => self.hint_fr = Some(map.next_value()?),
            StepKey::Question => self.question = Some(map.next_value()?),

            StepKey::OnlyIn => self.only_in = map.next_value()?,
            StepKey::Section => self.section = Some(map.next_value()?),
            StepKey::At => self.at = Some(time(map)?),
            StepKey::Await => self.awaits = Some(map.next_value::<Either<_>>()?.0),
            StepKey::Wait => self.wait = Some(time(map)?),
            StepKey::After => self.after = Some(map.next_value::<Either<_>>()?.0),
            StepKey::Within => self.timeout = time(map)?,

            StepKey::Remember => self.remember = map.next_value()?,
            StepKey::Bind => self.bind = map.next_value()?,
            StepKey::Given => self.given = Some(map.next_value::<Either<_>>()?.0),
            StepKey::OneLeaderPerTerm => self.one_leader_per_term = map.next_value()?,

            StepKey::Name => self.name = Some(map.next_value()?),
            StepKey::For => self.duration = Some(time(map)?),
            StepKey::AtLeast => self.at_least = Some(time(map)?),
            StepKey::MaxTerms => self.max_terms = Some(map.next_value()?),
            StepKey::Background => self.background = map.next_value()?,
            StepKey::Measure => self.measure = map.next_value()?,
            StepKey::Scaled => self.scaled = map.next_value()?,
            StepKey::Paths => links.paths = read_paths(map)?,
            StepKey::Grow => links.grow = Some(map.next_value::<Span>()?.0),
            StepKey::SpareLeader => links.spares_leader = map.next_value()?,

            StepKey::Partition => self.action = actions::read(map, actions::partition)?,
            StepKey::Isolate => self.action = actions::read(map, actions::isolate)?,
            StepKey::Cut => self.action = actions::read(map, actions::cut)?,
            StepKey::Link => self.action = actions::read(map, actions::link)?,
            StepKey::Hold => self.action = actions::read(map, actions::hold)?,
            StepKey::Client => self.action = actions::read(map, actions::client)?,
            StepKey::Pause => self.action = actions::read(map, actions::pause)?,
            StepKey::Resume => self.action = actions::read(map, actions::resume)?,
            StepKey::Skew => self.action = actions::read(map, actions::skew)?,
            StepKey::Disk => self.action = actions::read(map, actions::disk)?,
            StepKey::Heal => self.action = actions::read(map, actions::heal)?,
            StepKey::Kill => self.action = actions::read(map, actions::kill)?,
            StepKey::Revive => self.action = actions::read(map, actions::revive)?,
            StepKey::Add => self.action = actions::read(map, actions::add)?,
            StepKey::Remove => self.action = actions::read(map, actions::remove)?,
            StepKey::Transfer => self.action = actions::read(map, actions::transfer)?,
            StepKey::Put => self.action = actions::read(map, actions::put)?,
            StepKey::Get => self.action = actions::read(map, actions::get)?,
            StepKey::Delete => self.action = actions::read(map, actions::delete)?,
            StepKey::Cas => self.action = actions::read(map, actions::cas)?,
            StepKey::Elects => self.action = actions::read(map, actions::elects)?,

            StepKey::Eventually => {
                self.action = Action::Eventually(map.next_value::<Either<_>>()?.0)
            }
            StepKey::Always => self.action = Action::Always(map.next_value::<Either<_>>()?.0),
            StepKey::Time => self.action = Action::Time(map.next_value()?),
            StepKey::Trigger => self.action = Action::Trigger(map.next_value()?),
            StepKey::Pass => self.action = Action::Pass(map.next_value()?),
            StepKey::Release => self.action = Action::Release(map.next_value()?),
            StepKey::Http => self.action = Action::Http(map.next_value()?),
            StepKey::Clients => self.action = Action::Clients(map.next_value()?),
        }
        Ok(())
    }
}

/// The keys that a file writes beside `link`, `cut` or `hold`, before or after it.
#[derive(Default)]
struct LinkKeys {
    paths: Vec<MessageSelector>,
    grow: Option<Duration>,
    spares_leader: bool,
}

fn read_paths<'de, A: MapAccess<'de>>(map: &mut A) -> Result<Vec<MessageSelector>, A::Error> {
    let paths: Vec<MessageSelector> = map.next_value()?;

    match paths.iter().find(|path| path.class().is_some()) {
        Some(class) => Err(A::Error::custom(format!(
            "{class} is a kind of message: write it in only"
        ))),
        None => Ok(paths),
    }
}

impl<'de> Deserialize<'de> for Step {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Step, D::Error> {
        deserializer.deserialize_map(StepVisitor)
    }
}

struct StepVisitor;

impl<'de> Visitor<'de> for StepVisitor {
    type Value = Step;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a table, as under [[step]]")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Step, A::Error> {
        let mut step = Step::default();
        let mut links = LinkKeys::default();

        while let Some(spanned) = map.next_key::<Spanned<StepKey>>()? {
            let key = *spanned.get_ref();
            step.read_key(key, &mut map, &mut links)?;
            step.keys.push(WrittenKey {
                key,
                offset: spanned.span().start,
                line: 0,
            });
        }
        step.keys.sort_by_key(|written| written.offset);

        // `validate` refuses these keys beside any other action.
        if let Action::Fault(Fault::Links { fault, only, .. }) = &mut step.action {
            only.extend(links.paths);
            fault.grow = links.grow;
            fault.spares_leader = links.spares_leader;
        }
        Ok(step)
    }
}
