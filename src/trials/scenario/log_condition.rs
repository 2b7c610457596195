//! The condition on a node's log: `log = { key = "color", value = "green", is = "committed" }`.
//!
//! The public [`ConditionTable`] can gain no field, and a public scenario must not lose a condition. So the table keeps
//! `log` in its field `value`, and has no `key`. No other valid condition has that form. Other modules do not read that
//! field: they ask [`ConditionTable::log`] or [`ConditionTable::expected_value`].

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::base::event::event_text::{Lang, say};
use crate::base::types::NodeId;
use crate::model::faults::target::Target;
use crate::model::recording::shorten;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::node_log::NodeLog;
use crate::trials::scenario::failure::{Concern, Mismatch};
use crate::trials::scenario::format::{ConditionTable, ExpectedTerm, NodeNames};
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::selectors::Selectors;

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[serde(expecting = "a table with key, value and is")]
pub(super) struct LogCondition {
    key: String,
    value: Json,
    is: EntryState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum EntryState {
    Committed,
    /// The entry is in the log, above the node's commit index.
    Uncommitted,
    Absent,
}

/// A condition as a file has it. [`ConditionTable`] describes the fields.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", default)]
pub(super) struct WrittenCondition {
    settled: bool,
    leaders: Option<usize>,
    max_leaders: Option<usize>,
    leads: Option<NodeNames>,
    not_leading: Option<NodeNames>,
    term: Option<ExpectedTerm>,
    up: Option<usize>,
    equal: bool,
    lost: Option<u64>,
    min_lost: Option<u64>,
    key: Option<String>,
    node: Option<NodeNames>,
    value: Option<Json>,
    absent: bool,
    log: Option<LogCondition>,
}

impl WrittenCondition {
    pub(super) fn into_table(self) -> Result<ConditionTable, &'static str> {
        if let Some(log) = &self.log {
            if self.key.is_some() || self.value.is_some() || self.absent {
                return Err(
                    "log has its own key and value: check key, value and absent in another step",
                );
            }
            if !log.fits_recording() {
                return Err("log takes a key and a value of at most 40 characters, as JSON");
            }
        }

        let log = self.log.map(|log| serde_json::json!(log));
        Ok(ConditionTable {
            settled: self.settled,
            leaders: self.leaders,
            max_leaders: self.max_leaders,
            leads: self.leads,
            not_leading: self.not_leading,
            term: self.term,
            up: self.up,
            equal: self.equal,
            lost: self.lost,
            min_lost: self.min_lost,
            key: self.key,
            node: self.node,
            value: self.value.or(log),
            absent: self.absent,
        })
    }
}

impl ConditionTable {
    pub(super) fn log(&self) -> Option<LogCondition> {
        if self.key.is_some() {
            return None;
        }
        LogCondition::deserialize(self.value.as_ref()?).ok()
    }

    /// Returns the value that `key` must have. A condition on the log has none.
    pub(super) fn expected_value(&self) -> Option<&Json> {
        if self.log().is_some() {
            return None;
        }
        self.value.as_ref()
    }

    /// Returns the key that the condition looks for, in the data or in the log.
    pub(super) fn key_mut(&mut self) -> Option<&mut String> {
        if self.key.is_some() {
            return self.key.as_mut();
        }

        match self.value.as_mut()?.get_mut("key")? {
            Json::String(key) => Some(key),
            _ => None,
        }
    }
}

/// Returns the first mismatch among the logs of the nodes that `condition` names, if it has a `log`.
pub(super) async fn find_unmet_log(
    condition: &ConditionTable,
    observed: &ClusterObservation,
    selectors: &Selectors,
    driver: &impl ClusterDriver,
) -> Option<Mismatch> {
    let expected = condition.log()?;

    let targets = condition.node.as_ref();
    let targets = targets.map_or(&[Target::Leader][..], |names| &names.0);
    let nodes = match selectors.resolve_all(targets, observed) {
        Ok(nodes) => nodes,
        Err(why) => return Some(Mismatch::unresolved(why, observed)),
    };
    if nodes.is_empty() {
        let why = "the condition `log` names no node".to_owned();
        return Some(Mismatch::unresolved(why, observed));
    }

    // A node that contradicts the condition decides it, even if another one cannot be seen.
    let mut unobserved = None;
    for node in nodes {
        match expected.compare(&node, driver.read_log(&node).await) {
            Some(mismatch) if mismatch.is_unobserved => unobserved = Some(mismatch),
            Some(mismatch) => return Some(mismatch),
            None => {}
        }
    }

    unobserved
}

impl LogCondition {
    /// The recording has only the beginning of a long text, which two writes may share.
    fn fits_recording(&self) -> bool {
        let value = self.value.to_string();
        shorten(&self.key) == self.key && shorten(&value) == value
    }

    fn compare(&self, node: &NodeId, log: Option<NodeLog>) -> Option<Mismatch> {
        let mismatch = |seen: Narration| {
            let expected = Narration::new(|lang| self.describe(node, self.is, lang));
            let what = format!("expected that {}, but {}", expected.english, seen.english);
            Mismatch::new(Concern::Answer, expected, seen).worded(what)
        };

        let Some(log) = log else {
            let seen = Narration::new(|lang| {
                say!(
                    lang,
                    "the log of {node} cannot be read",
                    "le journal de {node} ne peut pas être lu"
                )
            });
            return Some(mismatch(seen).unobserved());
        };

        // The parser refuses a long key, but a retried schedule appends to its keys.
        let state = self.state_in(&log);
        if state == Some(EntryState::Absent) && !self.fits_recording() {
            let seen = Narration::new(|lang| {
                say!(
                    lang,
                    "its key or its value is too long to be found in the log of {node}",
                    "sa clé ou sa valeur est trop longue pour être trouvée dans le journal de {node}"
                )
            });
            return Some(mismatch(seen).unobserved());
        }

        let Some(state) = state else {
            let seen = Narration::new(|lang| {
                say!(
                    lang,
                    "only the last entries of {node} can be read, and it is not among them",
                    "seules les dernières entrées de {node} sont lisibles, et elle n'en fait pas partie"
                )
            });
            return Some(mismatch(seen).unobserved());
        };

        if state == self.is {
            return None;
        }
        Some(mismatch(Narration::new(|lang| {
            self.describe(node, state, lang)
        })))
    }

    /// Returns `None` if the write may be among the entries that `log` leaves out.
    fn state_in(&self, log: &NodeLog) -> Option<EntryState> {
        let value = self.value.to_string();
        let mut puts = log.puts.iter();

        match puts.find(|put| put.key == self.key && put.value == value) {
            Some(put) if put.index <= log.commit => Some(EntryState::Committed),
            Some(_) => Some(EntryState::Uncommitted),
            None => log.is_complete.then_some(EntryState::Absent),
        }
    }

    fn describe(&self, node: &NodeId, state: EntryState, lang: Lang) -> String {
        let LogCondition { key, value, .. } = self;

        match state {
            EntryState::Committed => say!(
                lang,
                "{key} = {value} is committed in the log of {node}",
                "l'entrée {key} = {value} est validée dans le journal de {node}"
            ),
            EntryState::Uncommitted => say!(
                lang,
                "{key} = {value} is in the log of {node} and not committed",
                "l'entrée {key} = {value} est dans le journal de {node} sans être validée"
            ),
            EntryState::Absent => say!(
                lang,
                "{key} = {value} is not in the log of {node}",
                "l'entrée {key} = {value} n'est pas dans le journal de {node}"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absence_of_a_key_that_the_recording_would_shorten_is_unobserved() {
        let compare = |key_length| {
            let condition = LogCondition {
                key: "k".repeat(key_length),
                value: Json::from(1),
                is: EntryState::Absent,
            };
            let log = NodeLog {
                puts: Vec::new(),
                commit: 0,
                is_complete: true,
            };
            condition.compare(&NodeId::nth(1), Some(log))
        };

        assert!(compare(40).is_none());
        assert!(compare(42).is_some_and(|mismatch| mismatch.is_unobserved));
    }
}
