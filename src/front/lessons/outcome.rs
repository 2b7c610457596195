//! What a part of a lesson did with its writes and reads, and who leads at its end.
//!
//! A client cannot tell whether a write with an unknown outcome took effect. So at the end of the part, the lesson reads
//! the key on each running node. If a later write has replaced the value, the common log may still tell.

use std::time::Duration;

use crate::base::types::{NodeId, Term};
use crate::base::value::{Key, Value};
use crate::client::data::DataClient;
use crate::hosts::cluster::host::NodeHost;
use crate::model::recording::shorten;
use crate::model::wire::data::Consistency;
use crate::model::wire::outcome::Outcome as WriteOutcome;
use crate::trials::harness::cluster_driver::OperationResult;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::node_log::NodeLog;
use crate::trials::scenario::{Call, ExpectedOperation};
use crate::trials::serial_writes::SerialWrites;

const READ_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Default)]
pub(crate) struct Outcome {
    pub(crate) mode: String,
    pub(crate) has_sites: bool,
    writes: Vec<Write>,
    pub(super) unknown_writes: Vec<UnknownWrite>,
    pub(super) stale_reads: Vec<KeyValue>,
    /// How many reads got neither a value nor "not found".
    pub(super) failed_reads: usize,
    pub(super) lost_writes: Vec<KeyValue>,
    /// The cluster may no longer know the keys of all lost writes.
    pub(crate) lost: u64,
    /// The term before the faults.
    pub(crate) first_term: Term,
    pub(crate) last_term: Term,
    /// The nodes that lead at the end, or believe that they do.
    pub(crate) leaders: Vec<NodeId>,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct KeyValue {
    pub(super) key: Key,
    /// `None` for a delete, or for a read that found no key.
    pub(super) value: Option<Value>,
}

#[derive(Debug, Clone)]
struct Write {
    change: KeyValue,
    outcome: WriteOutcome,
}

#[derive(Debug, Clone)]
pub(super) struct UnknownWrite {
    pub(super) change: KeyValue,
    pub(super) effect: Effect,
}

/// What became of a write by the end of its part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Applied,
    OnSomeNodes,
    /// All nodes run and agree, and none has the write.
    Absent,
    /// The running nodes show the key as it was before, but a log may still have the write.
    AbsentSoFar,
    /// Another write explains what the nodes show, or no node answers.
    NotKnown,
}

/// The values of a key on one node: none, one, or several siblings.
type Held = Vec<Value>;

/// What the running nodes have at the end of a part.
struct FinalData<'a> {
    /// The key of the write, on each node that answers.
    held: Vec<Held>,
    /// The log of all nodes, if they all run and have the same one.
    common_log: Option<&'a NodeLog>,
}

impl Outcome {
    pub(super) fn new(mode: String, has_sites: bool, first_term: Term) -> Outcome {
        Outcome {
            mode,
            has_sites,
            first_term,
            ..Outcome::default()
        }
    }

    pub(super) fn add_operation(
        &mut self,
        operation: &ExpectedOperation,
        result: &OperationResult,
    ) {
        let key = operation.key.clone();
        let value = match (&operation.call, result) {
            (Call::Put(value) | Call::Cas(_, value), _) => Some(value.clone()),
            (Call::Delete, _) => None,
            (Call::Read(_), OperationResult::Value(found)) => {
                let value = found.as_ref().map(|(value, _)| value.clone());
                return self.add_read(KeyValue { key, value });
            }
            (Call::Read(_), OperationResult::NotFound) => {
                return self.add_read(KeyValue { key, value: None });
            }
            (Call::Read(_), _) => {
                self.failed_reads += 1;
                return;
            }
        };

        self.writes.push(Write {
            change: KeyValue { key, value },
            outcome: result.outcome(),
        });
    }

    pub(super) fn writes(
        &self,
        outcome: WriteOutcome,
    ) -> impl DoubleEndedIterator<Item = &KeyValue> {
        let writes = self.writes.iter();

        writes
            .filter(move |write| write.outcome == outcome)
            .map(|write| &write.change)
    }

    fn add_read(&mut self, read: KeyValue) {
        if self.is_stale(&read) {
            self.stale_reads.push(read);
        }
    }

    fn is_stale(&self, read: &KeyValue) -> bool {
        let mut writes = SerialWrites::default();
        for Write { change, outcome } in &self.writes {
            if change.key == read.key {
                writes.add(change.value.as_ref().map(Value::as_str), *outcome);
            }
        }

        writes.is_stale(read.value.as_ref().map(Value::as_str))
    }

    /// Notes who leads which term at the end of an experiment. Elections may go on while the student reads its card.
    pub(super) fn note_leaders(&mut self, observed: &ClusterObservation) {
        self.last_term = observed.term();
        self.leaders = Vec::from_iter(observed.leaders().iter().map(|node| node.id.clone()));
        self.leaders.sort();
    }

    /// Notes how the part has ended. `observed` counts the lost writes from the start of the part.
    pub(super) async fn finish(
        &mut self,
        observed: &ClusterObservation,
        host: &dyn NodeHost,
        common_log: Option<&NodeLog>,
    ) {
        self.note_losses(observed.lost, host);

        for (position, write) in self.writes.iter().enumerate() {
            if write.outcome == WriteOutcome::Unknown {
                let held = read_running_nodes(&write.change.key, observed, host).await;
                let data = FinalData { held, common_log };

                self.unknown_writes.push(UnknownWrite {
                    change: write.change.clone(),
                    effect: effect(&self.writes, position, &data),
                });
            }
        }
    }

    fn note_losses(&mut self, lost: u64, host: &dyn NodeHost) {
        self.lost = lost;

        let explained = host.explain_losses(None).writes;
        let earlier = explained.len().saturating_sub(lost as usize);
        for write in explained.into_iter().skip(earlier) {
            let value = write
                .value
                .map(|text| Value::stored(&text).unwrap_or_else(|| Value::string(&text)));
            self.lost_writes.push(KeyValue {
                key: write.key,
                value,
            });
        }
    }
}

impl KeyValue {
    fn is_shown_by(&self, held: &Held) -> bool {
        match &self.value {
            Some(value) => held.contains(value),
            None => held.is_empty(),
        }
    }
}

/// Returns what each node that answers has under `key`.
async fn read_running_nodes(
    key: &Key,
    observed: &ClusterObservation,
    host: &dyn NodeHost,
) -> Vec<Held> {
    let Ok(client) = DataClient::observer(READ_TIMEOUT) else {
        return Vec::new();
    };

    let mut held = Vec::new();
    for node in host.info().nodes {
        if observed.up().any(|running| running.id == node.id)
            && let Ok((values, _)) = client
                .get_siblings(&node.url, key, Consistency::Local)
                .await
        {
            held.push(values);
        }
    }
    held
}

/// Returns the effect of the write at `position`.
fn effect(writes: &[Write], position: usize, data: &FinalData) -> Effect {
    let FinalData { held, common_log } = data;
    let change = &writes[position].change;
    let earlier = possible_changes(&writes[..position], &change.key);
    let later = possible_changes(&writes[position + 1..], &change.key);

    // The nodes would show the same without this write.
    let deletes_nothing = change.value.is_none() && earlier.is_empty();
    let is_repeated = earlier.contains(&change) || later.contains(&change);
    if held.is_empty() || deletes_nothing || is_repeated {
        return Effect::NotKnown;
    }

    let showing = held.iter().filter(|node| change.is_shown_by(node)).count();
    if showing == held.len() {
        return Effect::Applied;
    }
    if showing > 0 {
        return Effect::OnSomeNodes;
    }

    // A student's own write can also have replaced this one.
    let is_as_before =
        |node: &Held| node.is_empty() || earlier.iter().any(|old| old.is_shown_by(node));
    let is_hidden = !later.is_empty() || !held.iter().all(is_as_before);

    match common_log {
        Some(log) if is_hidden => effect_in_log(change, log),
        Some(_) => Effect::Absent,
        None if is_hidden => Effect::NotKnown,
        None => Effect::AbsentSoFar,
    }
}

/// The log has no deletes, and only the beginning of a long key or value.
fn effect_in_log(change: &KeyValue, log: &NodeLog) -> Effect {
    let Some(value) = &change.value else {
        return Effect::NotKnown;
    };
    let key = change.key.as_str();
    let value = value.as_str();

    let mut puts = log.puts.iter();
    let is_logged = puts.any(|put| put.key == key && put.value == value);
    let is_short = shorten(key) == key && shorten(value) == value;

    if is_logged {
        Effect::Applied
    } else if is_short && log.is_complete {
        Effect::Absent
    } else {
        Effect::NotKnown
    }
}

/// Returns the writes of `key` that were not refused.
fn possible_changes<'a>(writes: &'a [Write], key: &Key) -> Vec<&'a KeyValue> {
    let possible = writes
        .iter()
        .filter(|write| write.outcome != WriteOutcome::NotDone);
    let changes = possible.map(|write| &write.change);

    changes.filter(|change| change.key == *key).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::wire::outcome::Outcome::{Done, NotDone, Unknown};
    use crate::trials::harness::node_log::LoggedPut;

    fn write(value: &str, outcome: WriteOutcome) -> Write {
        let change = KeyValue {
            key: Key::new("drink"),
            value: Some(Value::string(value)),
        };
        Write { change, outcome }
    }

    fn log_of(values: &[&str], is_complete: bool) -> NodeLog {
        let put = |(index, value): (u64, &&str)| LoggedPut {
            index,
            key: "drink".to_owned(),
            value: Value::string(value).as_str().to_owned(),
        };

        NodeLog {
            puts: (1..).zip(values).map(put).collect(),
            commit: values.len() as u64,
            is_complete,
        }
    }

    /// Returns the effect of milk, which was written after tea.
    fn effect_of_milk(
        later: Option<Write>,
        shown: &[&str],
        common_log: Option<&NodeLog>,
    ) -> Effect {
        let mut writes = vec![write("tea", Done), write("milk", Unknown)];
        writes.extend(later);

        let held = Vec::from_iter(shown.iter().map(|value| vec![Value::string(value)]));
        effect(&writes, 1, &FinalData { held, common_log })
    }

    #[test]
    fn effect_of_the_last_write_is_what_the_nodes_show() {
        for (shown, expected) in [
            (&["milk", "milk"][..], Effect::Applied),
            (&["milk", "tea"], Effect::OnSomeNodes),
            (&["tea", "tea"], Effect::AbsentSoFar),
            (&["juice", "juice"], Effect::NotKnown),
            (&[], Effect::NotKnown),
        ] {
            assert_eq!(effect_of_milk(None, shown, None), expected, "{shown:?}");
        }

        let refused = Some(write("juice", NotDone));
        let log = log_of(&["tea"], false);
        assert_eq!(
            effect_of_milk(refused, &["tea"], Some(&log)),
            Effect::Absent
        );
    }

    #[test]
    fn only_a_common_log_tells_the_effect_of_a_replaced_write() {
        for (log, expected) in [
            (
                Some(log_of(&["tea", "milk", "juice"], true)),
                Effect::Applied,
            ),
            (Some(log_of(&["tea", "juice"], true)), Effect::Absent),
            (Some(log_of(&["juice"], false)), Effect::NotKnown),
            (None, Effect::NotKnown),
        ] {
            let later = Some(write("juice", Done));
            assert_eq!(effect_of_milk(later, &["juice"], log.as_ref()), expected);
        }
    }

    #[test]
    fn repeat_of_a_write_hides_its_effect() {
        let repeat = Some(write("milk", Done));

        assert_eq!(effect_of_milk(repeat, &["milk"], None), Effect::NotKnown);
    }
}
