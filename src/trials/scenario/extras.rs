//! The keys of a step for which the public [`Step`] has no room.
//!
//! A new field would break the users of [`Step`], who may construct it. So [`StepExtras`] holds the further keys, and
//! [`KEYS`] lists them. `src/manual/schemas/scenario.json` describes each key.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::model::faults::selector::{deserialize_classes, deserialize_selectors};
use crate::model::faults::target::Target;
use crate::model::faults::{Fault, Hold, LinkExtras, LinkFault, MessageClass, MessageSelector};
use crate::model::wire::triggers::{self, Moment, RequestFault, Trigger};
use crate::trials::scenario::clients::ClientsTable;
use crate::trials::scenario::format::{
    ConditionTable, FromShorthand, NodeNames, Shorthand, Span, either,
};
use crate::trials::scenario::http::HttpTable;
use crate::trials::scenario::question::Question;
use crate::trials::scenario::script::Step;
use crate::trials::scenario::selectors::BoundRole;
use crate::trials::scenario::time::TimeAction;

/// One row for each key of [`StepExtras`]. Error messages follow this order.
pub(super) const KEYS: &[Key] = &[
    Key::new("hint", Role::Other, Support::Everywhere),
    Key::new("hint-fr", Role::Other, Support::Everywhere),
    Key::new("section", Role::Other, Support::LiveOnly),
    Key::new("bind", Role::Other, Support::LiveOnly),
    Key::new("measure", Role::Other, Support::LiveOnly),
    Key::new("scaled", Role::Other, Support::LiveOnly),
    Key::new("wait", Role::Other, Support::LiveOnly),
    Key::new("paths", Role::Other, Support::LiveOnly),
    Key::new("max-terms", Role::Other, Support::LiveOnly),
    Key::new("one-leader-per-term", Role::Other, Support::LiveOnly),
    Key::new("elects", Role::Action, Support::LiveOnly),
    Key::new("http", Role::Action, Support::LiveOnly),
    Key::new("clients", Role::Action, Support::LiveOnly),
    Key::new("trigger", Role::Action, Support::LiveOnly),
    Key::new("grow", Role::Other, Support::LiveOnly),
    Key::new("spare-leader", Role::Other, Support::LiveOnly),
    // A hold is a fault of links, so `actions.rs` turns it into an ordinary action.
    Key::new("hold", Role::Other, Support::LiveOnly),
    Key::new("pass", Role::Action, Support::LiveOnly),
    Key::new("release", Role::Action, Support::LiveOnly),
    Key::new("await", Role::Other, Support::LiveOnly),
    Key::new("background", Role::Other, Support::LiveOnly),
    Key::new("given", Role::Other, Support::LiveOnly),
    Key::new("question", Role::Other, Support::Everywhere),
    Key::new("time", Role::Action, Support::Commands),
];

pub(super) const KEY_NAMES: [&str; KEYS.len()] = {
    let mut names = [""; KEYS.len()];
    let mut row = 0;
    while row < KEYS.len() {
        names[row] = KEYS[row].name;
        row += 1;
    }
    names
};

#[derive(Debug)]
pub(super) struct Key {
    pub(super) name: &'static str,
    role: Role,
    pub(super) support: Support,
}

impl Key {
    const fn new(name: &'static str, role: Role, support: Support) -> Key {
        Key {
            name,
            role,
            support,
        }
    }
}

#[derive(Debug, PartialEq)]
enum Role {
    /// The key takes the place of the step's action, as an [`ExtraAction`].
    Action,
    Other,
}

/// Where a scenario may have a key.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Support {
    Everywhere,
    /// Also in the simulator and in lessons, but not in the library's scenarios.
    Commands,
    LiveOnly,
}

/// An action for which the public step has no variant.
pub(super) enum ExtraAction<'a> {
    Time(&'a TimeAction),
    Trigger(&'a TriggerTable),
    Pass(&'a str),
    Release(&'a str),
    Elects(&'a NodeNames),
    Http(&'a HttpTable),
    Clients(&'a ClientsTable),
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub(super) struct StepExtras {
    /// The keys that the step has. The fields cannot tell, because `measure = false` equals the default.
    #[serde(skip)]
    pub(super) keys: Vec<&'static Key>,
    /// What a failure of the step usually means.
    pub(super) hint: Option<String>,
    pub(super) hint_fr: Option<String>,
    /// The step begins a new section.
    pub(super) section: Option<Section>,
    /// Names for nodes, which they keep when their roles change.
    pub(super) bind: BTreeMap<String, BoundRole>,
    /// The time from the last fault to the end of this step is a failover.
    pub(super) measure: bool,
    /// The times of the step are written for a failover of one second.
    pub(super) scaled: bool,
    /// A pause before the action.
    pub(super) wait: Option<Span>,
    /// The fault of a link affects only requests with these paths.
    pub(super) paths: Vec<String>,
    /// How many terms the election of `elects` may use up.
    pub(super) max_terms: Option<u64>,
    /// From this step on, a second leader of a term fails the run.
    pub(super) one_leader_per_term: bool,
    /// Waits until one of these nodes leads.
    pub(super) elects: Option<NodeNames>,
    pub(super) http: Option<HttpTable>,
    pub(super) clients: Option<ClientsTable>,
    pub(super) trigger: Option<TriggerTable>,
    /// The delay of a link grows over this time.
    pub(super) grow: Option<Span>,
    /// Only the requests that the leader sends are duplicated.
    pub(super) spare_leader: bool,
    pub(super) hold: Option<HoldTable>,
    /// Lets later messages through the hold with this name.
    pub(super) pass: Option<String>,
    /// Delivers the messages of the hold with this name.
    pub(super) release: Option<String>,
    #[serde(rename = "await", deserialize_with = "either")]
    pub(super) awaits: Option<AwaitTable>,
    /// The step does not wait for the answer to its operation.
    pub(super) background: bool,
    /// The state that the step assumes. Without it, the step shows nothing about the nodes.
    #[serde(deserialize_with = "either")]
    pub(super) given: Option<ConditionTable>,
    pub(super) question: Option<Question>,
    pub(super) time: Option<TimeAction>,
    /// Whether the step has a `within` of its own.
    #[serde(skip)]
    pub(super) has_within: bool,
}

/// `hold = { from = "follower", to = "leader", messages = "answers" }`
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[serde(expecting = "a table, such as {{ to = \"leader\", messages = \"answers\" }}")]
pub(super) struct HoldTable {
    from: Option<NodeNames>,
    to: Option<NodeNames>,
    pub(super) messages: Hold,
    #[serde(deserialize_with = "deserialize_classes")]
    only: Vec<MessageClass>,
}

impl HoldTable {
    pub(super) fn fault(&self) -> Fault {
        let nodes =
            |names: &Option<NodeNames>| names.clone().map_or(vec![Target::All], |names| names.0);
        Fault::Links {
            from: nodes(&self.from),
            to: nodes(&self.to),
            fault: LinkFault::default(),
            only: self.only.clone(),
            one_way: true,
        }
    }
}

/// `await = "its name"`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct AwaitTable {
    pub(super) name: String,
    /// The trigger must fire at one of these nodes.
    pub(super) node: Option<NodeNames>,
}

impl FromShorthand for AwaitTable {
    const EXPECTED: &'static str = "the name of a trigger or a hold, or a table";

    fn from_shorthand(shorthand: Shorthand) -> Result<AwaitTable, String> {
        match shorthand {
            Shorthand::Text(name) => Ok(AwaitTable { name, node: None }),
            _ => Err(format!("expected {}", Self::EXPECTED)),
        }
    }
}

/// A [`Trigger`] whose duration is that of its step.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TriggerTable {
    fault: Option<RequestFault>,
    #[serde(default)]
    pub(super) at: Moment,
    method: Option<String>,
    pub(super) key: Option<String>,
    #[serde(default = "triggers::first")]
    nth: u64,
    node: Option<NodeNames>,
    from: Option<NodeNames>,
    #[serde(default)]
    #[serde(deserialize_with = "deserialize_selectors")]
    only: Vec<MessageSelector>,
}

impl TriggerTable {
    pub(super) fn trigger(&self, step: &Step) -> Trigger {
        Trigger {
            node: self.node.clone().unwrap_or_default().0,
            from: self.from.clone().unwrap_or_default().0,
            only: self.only.clone(),
            method: self.method.clone(),
            key: self.key.clone(),
            nth: self.nth,
            for_ms: step.duration.map(|time| time.div_ceil(1000)),
            ..Trigger::new(self.fault.unwrap_or(RequestFault::None), self.at)
        }
    }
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

impl StepExtras {
    /// Returns the keys that take the place of the step's action.
    pub(super) fn actions(&self) -> impl Iterator<Item = &'static str> {
        self.keys
            .iter()
            .filter(|key| key.role == Role::Action)
            .map(|key| key.name)
    }

    /// Returns the action among these keys. The parser refuses a step with several.
    pub(super) fn action(&self) -> Option<ExtraAction<'_>> {
        let actions = [
            self.time.as_ref().map(ExtraAction::Time),
            self.trigger.as_ref().map(ExtraAction::Trigger),
            self.pass.as_deref().map(ExtraAction::Pass),
            self.release.as_deref().map(ExtraAction::Release),
            self.elects.as_ref().map(ExtraAction::Elects),
            self.http.as_ref().map(ExtraAction::Http),
            self.clients.as_ref().map(ExtraAction::Clients),
        ];
        actions.into_iter().flatten().next()
    }

    /// Returns whether a key does something before the action. That depends on its value: `bind = {}` does nothing.
    pub(super) fn prepares(&self) -> bool {
        self.wait.is_some()
            || !self.bind.is_empty()
            || self.one_leader_per_term
            || self.awaits.is_some()
            || self.given.is_some()
    }

    pub(super) fn of_links(&self) -> LinkExtras {
        LinkExtras {
            outage: false,
            spares_leader: self.spare_leader,
            paths: self.paths.clone(),
            grow: self.grow.map(|time| time.0),
            hold: self.hold.as_ref().map(|table| table.messages),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_of_keys_matches_the_fields() {
        let printed = format!("{:#?}", StepExtras::default());
        let fields: Vec<String> = printed
            .lines()
            .filter_map(|line| line.trim().split_once(':'))
            .map(|(field, _)| field.replace("awaits", "await").replace('_', "-"))
            .filter(|field| field != "keys" && field != "has-within")
            .collect();
        assert_eq!(fields, KEY_NAMES);
    }
}
