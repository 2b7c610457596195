//! Reads every key from every node of a store that has not settled, so that lost writes show all the same.
//!
//! A write that some nodes lack may yet reach them. It is lost only if the leader that all nodes follow lacks it, or if
//! every node does. So one answer for each key becomes its final read: that of this leader, or else the newest of all.
//!
//! Where the nodes differ, their own answers are recorded too. They count as rejected, which hides them from the checkers.
//!
//! Before it trusts the leader's answers, this module writes the key `cluster-last-write`. Some leaders show the
//! entries of earlier terms only after a write of their own.

use std::collections::BTreeMap;

use crate::base::task::join_few;
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::check::history::{Call, Completion};
use crate::model::plan::{Micros, ReadConsistency};
use crate::model::wire::data::Consistency;
use crate::trials::harness::cluster_driver::{ClusterDriver, OperationKind, OperationResult};
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::final_reads::{CONCURRENT_READS, reading_of};
use crate::trials::harness::recorded_run::{RecordedOperation, RecordedRun};
use crate::trials::harness::recorder::OperationRecorder;
use crate::trials::harness::settle::settle_timeout;

/// The write of this key is not part of the history.
const LAST_KEY: &str = "cluster-last-write";

/// `None`: the node gave no answer. An absent key is `null`, as in a history.
type Answer = Option<String>;

/// What the nodes return for one key.
struct Answers {
    at: Micros,
    /// The local read of each node.
    of_nodes: Vec<Answer>,
    /// The strongest read of the leader that all nodes follow.
    of_leader: Answer,
}

/// The store must offer local reads. `strongest` is its strongest read.
pub(super) async fn read_each_node<D: ClusterDriver>(
    driver: &D,
    recorder: &mut OperationRecorder,
    process: usize,
    strongest: Consistency,
) {
    let Ok(observed) = driver.observe().await else {
        return;
    };
    let nodes: Vec<NodeId> = observed.nodes.iter().map(|node| node.id.clone()).collect();
    let leader = followed_leader(&observed);
    let (mut all, end) = (Vec::new(), driver.now() + settle_timeout(driver));
    for batch in recorder.run.keys.chunks(CONCURRENT_READS) {
        let reads = batch
            .iter()
            .map(|key| ask(driver, key, &nodes, leader.as_ref(), strongest));
        let answers = join_few(reads).await;
        let lacks_answer = answers.iter().any(|it| it.of_nodes.contains(&None));
        all.extend(answers);
        // A silent node would cost a timeout for each batch.
        if lacks_answer && driver.now() >= end {
            break;
        }
    }
    if let Some(leader) = &leader {
        ask_leader_again(driver, leader, &recorder.run.keys, strongest, &mut all).await;
    }
    let later = driver.observe().await.ok();
    let leader = leader.filter(|it| later.as_ref().and_then(followed_leader).as_ref() == Some(it));
    let leader = leader.map(|leader| (leader, reading_of(strongest, 0)));
    record(recorder, process, &nodes, leader, &all);
}

/// A Raft leader may apply the entries of earlier terms only with its own next write. So its answers count only after
/// one. If it takes none, its first answers stay.
async fn ask_leader_again<D: ClusterDriver>(
    driver: &D,
    leader: &NodeId,
    keys: &[String],
    strongest: Consistency,
    all: &mut [Answers],
) {
    let write = OperationKind::Put(Value::stored("\"x\"").expect("it is JSON"), None);
    let written = driver.execute(leader, &Key::new(LAST_KEY), &write).await;
    if !matches!(written, OperationResult::Applied(_)) {
        return;
    }
    for (keys, batch) in keys
        .chunks(CONCURRENT_READS)
        .zip(all.chunks_mut(CONCURRENT_READS))
    {
        let reads = (keys.iter()).map(|key| ask(driver, key, &[], Some(leader), strongest));
        for (answers, again) in batch.iter_mut().zip(join_few(reads).await) {
            (answers.at, answers.of_leader) = (again.at, again.of_leader);
        }
    }
}

fn followed_leader(observed: &ClusterObservation) -> Option<NodeId> {
    let leader = observed.settled_leader()?;
    let is_complete = observed.why_incomplete().is_none();
    is_complete.then(|| leader.id.clone())
}

async fn ask<D: ClusterDriver>(
    driver: &D,
    key: &str,
    nodes: &[NodeId],
    leader: Option<&NodeId>,
    strongest: Consistency,
) -> Answers {
    let text = |value: Option<Value>| value.as_ref().map_or("null", Value::as_str).to_owned();
    let (key, read) = (Key::new(key), OperationKind::Read(strongest));
    let local = join_few(nodes.iter().map(|node| driver.read_local(node, &key))).await;
    let mut of_leader = None;
    if let Some(leader) = leader
        && let OperationResult::Value(found) = driver.execute(leader, &key, &read).await
    {
        of_leader = Some(text(found.map(|(value, _)| value)));
    }
    Answers {
        at: driver.now(),
        of_nodes: local.into_iter().map(|it| it.ok().map(text)).collect(),
        of_leader,
    }
}

/// `all` has the answers for the first keys of the run.
fn record(
    recorder: &mut OperationRecorder,
    process: usize,
    nodes: &[NodeId],
    leader: Option<(NodeId, ReadConsistency)>,
    all: &[Answers],
) {
    let (ends, mut at) = (write_ends(&recorder.run), 0);
    for (key, answers) in all.iter().enumerate() {
        // The reads of one process follow each other.
        at = answers.at.max(at);
        let mut add = |node: &NodeId, reading, value: &str, is_rejected| {
            let number = recorder.invoke(RecordedOperation {
                is_final: true,
                ..RecordedOperation::new(process, key, Call::Read, Some(reading), at)
            });
            recorder.complete(number, Some(Completion::Ok(Some(value.into()))), at);
            let read = &mut recorder.run.operations[number];
            read.set_answered_by(node.clone());
            read.is_rejected = is_rejected;
        };
        let local = ReadConsistency::Local(0);
        let answered = nodes.iter().zip(&answers.of_nodes);
        let answered = answered.filter_map(|(node, value)| Some((node, value.as_ref()?)));
        if let (Some((leader, reading)), Some(value)) = (&leader, &answers.of_leader) {
            add(leader, *reading, value, false);
        } else if !answers.of_nodes.contains(&None) {
            let age = |(_, value): &(_, &String)| ends.get(&(key, (*value).clone()));
            if let Some((node, value)) = answered.clone().max_by_key(age) {
                add(node, local, value, false);
            }
        }
        if answers.of_nodes.iter().any(|it| *it != answers.of_nodes[0]) {
            answered.for_each(|(node, value)| add(node, local, value, true));
        }
    }
}

/// Returns for each key and value the latest event at which a write can have set it. One with an unknown outcome may
/// take effect at any time.
fn write_ends(run: &RecordedRun) -> BTreeMap<(usize, String), usize> {
    let mut ends = BTreeMap::new();
    let writes = run.operations.iter();
    for write in writes.filter(|it| it.is_acknowledged() || it.is_ambiguous()) {
        let value: &str = match &write.call {
            Call::Write(value) | Call::Cas(_, value) => value,
            _ => "null",
        };
        let end = write.returned.filter(|_| write.is_acknowledged());
        let latest = ends.entry((write.key, value.to_owned())).or_insert(0);
        *latest = end.unwrap_or(usize::MAX).max(*latest);
    }
    ends
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes 1 and then 2, both acknowledged, and then `unknown` without an answer. Node-1 is the leader, if there is
    /// one. An empty value stands for no answer.
    fn final_read(unknown: Option<Call>, has_leader: bool, values: [&str; 3]) -> String {
        let mut recorder = OperationRecorder::default();
        let key = recorder.key_index("k");
        let acknowledged = ["1", "2"].map(|it| (Call::Write(it.into()), Completion::Ok(None)));
        let unknown = unknown.map(|call| (call, Completion::Unknown));
        for (call, end) in acknowledged.into_iter().chain(unknown) {
            let number = recorder.invoke(RecordedOperation::new(0, key, call, None, 0));
            recorder.complete(number, Some(end), 0);
        }
        let of_nodes = values.map(|it| (!it.is_empty()).then(|| it.to_owned()));
        let answers = Answers {
            at: 0,
            of_leader: of_nodes[0].clone(),
            of_nodes: of_nodes.to_vec(),
        };
        let nodes = [1, 2, 3].map(NodeId::nth);
        let leader = has_leader.then(|| (NodeId::nth(1), ReadConsistency::Local(0)));
        record(&mut recorder, 1, &nodes, leader, &[answers]);
        let mut reads = recorder.run.operations.iter();
        match reads
            .find(|it| it.is_final && !it.is_rejected)
            .map(|it| &it.end)
        {
            Some(Completion::Ok(Some(value))) => value.to_string(),
            _ => String::new(),
        }
    }

    #[test]
    fn answer_of_the_leader_that_all_follow_counts() {
        assert_eq!(final_read(None, true, ["null", "2", "2"]), "null");
        assert_eq!(final_read(None, true, ["1", "2", ""]), "1");
        assert_eq!(final_read(None, true, ["2", "null", "1"]), "2");
    }

    #[test]
    fn without_a_leader_the_newest_answer_counts_if_every_node_answers() {
        assert_eq!(final_read(None, false, ["null", "1", "null"]), "1");
        assert_eq!(final_read(None, false, ["null", "2", "1"]), "2");
        assert_eq!(final_read(None, false, ["null", "1", ""]), "");
    }

    #[test]
    fn write_with_an_unknown_outcome_may_be_the_newest() {
        let write = Some(Call::Write("3".into()));
        assert_eq!(final_read(write, false, ["3", "2", "1"]), "3");
        assert_eq!(
            final_read(Some(Call::Delete), false, ["null", "2", "1"]),
            "null"
        );
    }
}
