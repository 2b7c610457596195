//! Records the operations of clients, and returns them as a history for the checker.

use std::collections::BTreeMap;

use crate::base::types::{EntryId, NodeId};
use crate::base::value::Key;
use crate::check::history::{self, Call, Completion, History, JsonText};
use crate::front::views::story::names::{node, nodes};
use crate::model::plan::{NodeIndex, ReadConsistency};
use crate::model::stale_read::{self, Content};

/// The client of the operations that check the cluster at the end of a recorded run.
pub(super) const FINAL_READER: u16 = u16::MAX;

/// The position of an event in the run, and its time in nanoseconds.
pub(super) type When = (usize, u64);

#[derive(Debug)]
pub(in crate::front::views) struct OperationRecord {
    pub(super) client: u16,
    pub(in crate::front::views) key: Key,
    pub(in crate::front::views) call: Call,
    pub(in crate::front::views) reading: Option<ReadConsistency>,
    pub(in crate::front::views) invoked: When,
    /// The nodes that received the request, in order.
    pub(in crate::front::views) requested_nodes: Vec<NodeIndex>,
    /// The node that has served the request, or else the last one that received it.
    pub(in crate::front::views) asked_node: Option<NodeId>,
    /// The entry that an answer has named.
    pub(in crate::front::views) version: Option<EntryId>,
    /// The node that answered last.
    pub(super) answered_by: Option<NodeIndex>,
    /// The last reason why the operation was not done, and its node. "Not the leader" only if there is no better
    /// reason.
    pub(super) reason: Option<(NodeIndex, String)>,
    /// Whether a read returned a value that was certainly outdated.
    pub(super) is_stale: bool,
    pub(super) acknowledged: Option<u64>,
    pub(in crate::front::views) ended: Option<When>,
    pub(in crate::front::views) end: Option<Completion>,
    pub(super) story_event: usize,
    /// Whether the simulator sent the operation to probe availability, after all faults were healed.
    pub(super) is_probe: bool,
}

/// A read at the end of the run, after the cluster has converged.
#[derive(Debug)]
pub(super) struct FinalRead {
    pub(super) index: NodeIndex,
    pub(super) key: Key,
    pub(super) seen: JsonText,
    pub(super) when: When,
}

#[derive(Debug, Default)]
pub(in crate::front::views) struct Operations {
    pub(in crate::front::views) all: BTreeMap<usize, OperationRecord>,
    by_key: BTreeMap<Key, Vec<usize>>,
    pub(super) found: Vec<FinalRead>,
    /// The acknowledged writes, in order.
    pub(super) done: Vec<(usize, EntryId)>,
}

impl Operations {
    /// Returns the entries of the acknowledged writes.
    pub(super) fn acknowledged(&self) -> impl Iterator<Item = &EntryId> {
        self.done.iter().map(|(_, entry)| entry)
    }

    pub(in crate::front::views) fn get(&self, number: usize) -> Option<&OperationRecord> {
        self.all.get(&number)
    }

    /// Whether the story contains this operation. It contains probes only if the violation is about them.
    pub(super) fn matters(&self, number: usize, culprits: &[usize]) -> bool {
        let is_probe = self.all.get(&number).is_none_or(|record| record.is_probe);
        culprits.contains(&number) || !is_probe
    }

    /// Returns the number of operations without probes.
    pub(super) fn count(&self) -> usize {
        self.all.values().filter(|record| !record.is_probe).count()
    }

    pub(super) fn add(&mut self, number: usize, record: OperationRecord) {
        let same = self.by_key.entry(record.key.clone()).or_default();
        same.push(number);
        self.all.insert(number, record);
    }

    pub(super) fn request(&self, number: usize) -> String {
        self.all
            .get(&number)
            .map_or(String::new(), OperationRecord::request)
    }

    /// Returns the history for the checker, and the number of each operation. Final reads have no number.
    pub(super) fn history(
        &self,
        held: impl Fn(&OperationRecord) -> bool,
    ) -> (History, Vec<Option<usize>>) {
        let mut history = History::default();
        let mut numbers = Vec::new();
        // After an unknown outcome, a client continues as a new process, because a process has one open operation at a
        // time.
        let mut processes: BTreeMap<u16, usize> = BTreeMap::new();
        for (number, record) in &self.all {
            let number_of_process = processes.entry(record.client).or_default();
            let process = format!("{}.{number_of_process}", record.client);
            *number_of_process += usize::from(record.end == Some(Completion::Unknown));
            if !record.is_void() && held(record) {
                let key = index_of(&mut history.keys, &record.key);
                history.operations.push(record.operation(key, process));
                numbers.push(Some(*number));
            }
        }
        for found in &self.found {
            let key = index_of(&mut history.keys, &found.key);
            history.operations.push(found.operation(key));
            numbers.push(None);
        }
        (history, numbers)
    }

    /// Returns the acknowledged write that the read `record` has missed, if the value `seen` is stale.
    pub(super) fn missed(&self, record: &OperationRecord, seen: &str) -> Option<&OperationRecord> {
        let numbers = self.by_key.get(&record.key)?.iter();
        let mut same_key = numbers.filter_map(|number| self.all.get(number));
        let writes = Vec::from_iter(same_key.clone().filter_map(as_write));

        let read = stale_read::Read {
            content: content(Some(seen).filter(|seen| *seen != "null")),
            invoked: position(record.invoked),
            ended: record.ended.map_or(u64::MAX, position),
            version: None,
        };
        let missed = read.missed(&writes)?;

        same_key.find(|other| position(other.invoked) == missed.invoked)
    }
}

/// Returns `None` unless the operation may have changed its key.
fn as_write(record: &OperationRecord) -> Option<stale_read::Write> {
    let is_write = record.writes().is_some() || record.call == Call::Delete;
    let has_no_effect = record.is_void() || record.end == Some(Completion::Fail);

    (is_write && !has_no_effect).then(|| stale_read::Write {
        content: content(record.writes()),
        invoked: position(record.invoked),
        acknowledged: record.acknowledged.and(record.ended).map(position),
        entry: None,
        version: None,
    })
}

fn content(value: Option<&str>) -> Content {
    match value {
        Some(value) => Content::Value(Some(value.to_owned())),
        None => Content::Absent,
    }
}

fn position((position, _): When) -> u64 {
    position as u64
}

fn index_of(keys: &mut Vec<String>, key: &Key) -> usize {
    let known = keys.iter().position(|known| known == key.as_str());
    known.unwrap_or_else(|| {
        keys.push(key.as_str().to_owned());
        keys.len() - 1
    })
}

impl OperationRecord {
    pub(super) fn new(client: u16, key: Key, call: Call, invoked: When) -> OperationRecord {
        OperationRecord {
            client,
            key,
            call,
            reading: None,
            invoked,
            requested_nodes: Vec::new(),
            answered_by: None,
            asked_node: None,
            version: None,
            reason: None,
            is_stale: false,
            acknowledged: None,
            ended: None,
            end: None,
            story_event: 0,
            is_probe: false,
        }
    }

    /// Names the client's lane in a diagram.
    pub(in crate::front::views) fn lane(&self) -> String {
        match self.client {
            FINAL_READER => "final reads".to_owned(),
            number => format!("client {number}"),
        }
    }

    /// Describes the request briefly enough for a diagram.
    pub(in crate::front::views) fn label(&self) -> String {
        match &self.call {
            Call::Cas(old, new) => format!("put {}={new} if {old}", self.key.as_str()),
            _ => self.request(),
        }
    }

    pub(super) fn request(&self) -> String {
        let key = self.key.as_str();
        match &self.call {
            Call::Read => format!("read {key}"),
            Call::Write(value) | Call::Append(value) | Call::Add(value) => {
                format!("put {key}={value}")
            }
            Call::Delete => format!("delete {key}"),
            Call::Cas(old, new) if &**old == "null" => {
                format!("put {key}={new} if there is no {key}")
            }
            Call::Cas(old, new) => format!("put {key}={new} if it is {old}"),
        }
    }

    /// Returns the value that the operation writes.
    pub(super) fn writes(&self) -> Option<&str> {
        match &self.call {
            Call::Write(value) | Call::Cas(_, value) => Some(value),
            Call::Read | Call::Delete | Call::Append(_) | Call::Add(_) => None,
        }
    }

    /// Says which client sends which request to which nodes.
    pub(super) fn question(&self) -> String {
        let mut receivers: Vec<NodeIndex> = Vec::new();
        for index in &self.requested_nodes {
            if !receivers.contains(index) {
                receivers.push(*index);
            }
        }
        let receivers = match receivers[..] {
            [] => String::new(),
            [one] => format!(" {}", node(one)),
            [one, two] => format!(" {}, then {},", node(one), node(two)),
            _ => format!(" {} in turn", nodes(&receivers)),
        };
        let who = match self.is_probe {
            true => "To test that the cluster accepts writes, client",
            false => "Client",
        };
        format!(
            "{who} {} asks{receivers} to {}",
            self.client,
            self.request()
        )
    }

    /// Whether this is a write, or one of the strongest reads that the mode offers.
    pub(super) fn is_strongest(&self, is_linearizable: bool) -> bool {
        self.reading
            .is_none_or(|reading| reading.is_strongest(is_linearizable))
    }

    /// Whether the operation certainly had no effect.
    fn is_void(&self) -> bool {
        self.ended.is_some() && self.end.is_none()
    }

    fn operation(&self, key: usize, process: String) -> history::Operation {
        let end = self.end.clone().unwrap_or(Completion::Unknown);
        let returned = self.ended.filter(|_| end != Completion::Unknown);
        // A delete that found no key is a read of nothing.
        let call = match (&self.call, &end) {
            (Call::Delete, Completion::Ok(Some(_))) => Call::Read,
            (call, _) => call.clone(),
        };
        history::Operation {
            process,
            key,
            call,
            completion: end,
            invoked: self.invoked.0,
            returned: returned.map(|(moment, _)| moment),
            invoked_at: Some(self.invoked.1),
            returned_at: returned.map(|(_, at)| at),
        }
    }
}

impl FinalRead {
    fn operation(&self, key: usize) -> history::Operation {
        let (moment, at) = self.when;
        history::Operation {
            process: format!("the end at {}", self.index),
            key,
            call: Call::Read,
            completion: Completion::Ok(Some(self.seen.clone())),
            invoked: moment,
            returned: Some(moment),
            invoked_at: Some(at),
            returned_at: Some(at),
        }
    }
}
