//! The condition on a node's log: `log = { key = "color", value = "green", is = "committed" }`.

use serde::Deserialize;
use serde_json::Value as Json;

use crate::base::event::event_text::{Lang, say};
use crate::base::types::NodeId;
use crate::model::faults::target::Target;
use crate::model::recording::shorten;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::node_log::NodeLog;
use crate::trials::scenario::failure::{Concern, Mismatch};
use crate::trials::scenario::format::Condition;
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::state_conditions::State;
use crate::trials::scenario::truth::Truth;

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
#[serde(expecting = "a table with key, value and is")]
pub(crate) struct LogCondition {
    pub(super) key: String,
    value: Json,
    is: EntryState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum EntryState {
    Committed,
    /// The entry is in the log, above the node's commit index.
    Uncommitted,
    Absent,
}

/// Evaluates the entry `log` on the nodes that `condition` names, or else on the leader.
pub(super) async fn evaluate_log(
    condition: &Condition,
    state: State<'_>,
    driver: &impl ClusterDriver,
) -> Truth {
    let Some(expected) = &condition.log else {
        return Truth::True;
    };

    let targets = condition.node.as_ref();
    let targets = targets.map_or(&[Target::Leader][..], |names| &names.0);
    let nodes = match state.nodes(targets) {
        Ok(nodes) => nodes,
        Err(truth) => return truth,
    };

    let mut truth = Truth::True;
    for node in nodes {
        truth = truth.and(expected.compare(&node, driver.read_log(&node).await));
    }
    truth
}

impl LogCondition {
    /// The recording has only the beginning of a long text, which two writes may share.
    pub(super) fn fits_recording(&self) -> bool {
        let value = self.value.to_string();
        shorten(&self.key) == self.key && shorten(&value) == value
    }

    fn compare(&self, node: &NodeId, log: Option<NodeLog>) -> Truth {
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
            return Truth::unobserved(mismatch(seen));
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
            return Truth::unobserved(mismatch(seen));
        }

        let Some(state) = state else {
            let seen = Narration::new(|lang| {
                say!(
                    lang,
                    "only the last entries of {node} can be read, and it is not among them",
                    "seules les dernières entrées de {node} sont lisibles, et elle n'en fait pas partie"
                )
            });
            return Truth::unobserved(mismatch(seen));
        };

        if state == self.is {
            return Truth::True;
        }
        Truth::is_not(mismatch(Narration::new(|lang| {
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

        assert!(matches!(compare(40), Truth::True));
        assert!(matches!(compare(42), Truth::Unobserved(_)));
    }
}
