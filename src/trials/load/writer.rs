//! Writes and deletes the keys. It sends each write once, because a retry would hide the failover that the user wants to see.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use tokio::time::sleep;

use super::tally::{Detail, Failure};
use super::{RESPONSE_TIMEOUT, Shared, TIME_INTERVAL, leader, reader};
use crate::base::value::{Key, Value};
use crate::client::data::{DataClient, NO_ANSWER, with_load_mark};
use crate::model::wire::control::NodeAddress;
use crate::model::wire::outcome::Outcome;
use crate::trials::harness::cluster_driver::{OperationKind, OperationResult};
use crate::trials::harness::live;

const DELETIONS_AT_ONCE: usize = 16;

pub(super) async fn write_without_pause(shared: Arc<Shared>, client: DataClient) {
    while !shared.stop.is_cancelled() {
        if shared.is_paused() {
            sleep(TIME_INTERVAL).await;
        } else {
            write(&shared, &client).await;
        }
    }
}

pub(super) async fn write(shared: &Arc<Shared>, client: &DataClient) {
    let (key, number) = shared.keys.take();
    let value = Value::stored(&number.to_string()).expect("a number is JSON");

    let destination = shared.destination();
    let position = shared.leader.position();
    let node = destination.node(position);

    let sent = Instant::now();
    let result = send(client, node, &key.name, &OperationKind::Put(value, None)).await;

    if result.outcome() == Outcome::Done {
        key.writes.lock().acknowledged = number;

        let read = shared.tally.lock().add_acknowledged(sent);
        if let Some(turn) = read {
            shared.spawn(reader::check(
                shared.clone(),
                key.clone(),
                position,
                turn,
                sent,
            ));
        }
    } else {
        if result.outcome() == Outcome::Unknown {
            key.writes.lock().add_unknown(number);
        }
        count_failure(shared, node, &result, sent);
    }

    shared.keys.give_back(key);

    let is_outdated = result.outcome() == Outcome::Unknown && shared.tally.lock().is_outdated(sent);
    if !is_outdated {
        shared.leader.follow(&destination, position, &result).await;
    }
}

fn count_failure(
    shared: &Shared,
    node: Option<&NodeAddress>,
    result: &OperationResult,
    sent: Instant,
) {
    let has_timed_out = result.outcome() == Outcome::Unknown && sent.elapsed() >= RESPONSE_TIMEOUT;

    let reason = match result {
        _ if has_timed_out => {
            let seconds = RESPONSE_TIMEOUT.as_secs();
            format!("{NO_ANSWER} (the timeout of `load` is {seconds} s)")
        }
        OperationResult::Refused(why)
        | OperationResult::Rejected(why)
        | OperationResult::Unknown(why) => why.clone(),
        OperationResult::NotLeader(Some(leader)) => {
            format!("it does not lead, and says that {leader} leads")
        }
        OperationResult::NotLeader(None) => "it knows no leader".to_owned(),
        OperationResult::Unreachable => "its port refuses connections".to_owned(),
        OperationResult::NotFound => "it answered 404 Not Found".to_owned(),
        _ => "it refused the write".to_owned(),
    };
    let text = match node {
        Some(node) => format!("{}: {reason}", node.id),
        None => "the cluster for which `load` began does not run".to_owned(),
    };
    let detail = match result {
        OperationResult::Unreachable => Detail::NoConnection,
        OperationResult::NotLeader(_) => Detail::Role,
        _ => Detail::Reason,
    };

    let failure = Failure {
        text,
        detail,
        has_timed_out,
    };

    let mut tally = shared.tally.lock();
    tally.add_failure(result.outcome(), sent, failure);

    if is_out_of_space(&reason) {
        tally.is_store_full = true;
        shared.stop.cancel();
    }
}

/// Whether `answer` holds etcd's message for the alarm NOSPACE.
fn is_out_of_space(answer: &str) -> bool {
    answer.contains("mvcc: database space exceeded")
}

/// Returns the keys that may still exist. It gives up after `patience` without progress.
pub(super) async fn delete_all(shared: &Shared, patience: Duration) -> Vec<Key> {
    // In a split brain, the deletions of the older leader would be lost.
    leader::choose_newest(shared).await;

    let mut left = shared.keys.written();
    let mut deadline = Instant::now() + patience;

    while !left.is_empty() && Instant::now() < deadline && !shared.destination().nodes().is_empty()
    {
        // Without running time, each key gets one attempt. Another one would only add an entry to the log.
        let is_last = shared.is_paused();
        let at_once = if is_last {
            left.len()
        } else {
            DELETIONS_AT_ONCE
        };

        let batch = left.split_off(left.len().saturating_sub(at_once));
        let results = join_all(batch.iter().map(|key| delete(shared, key))).await;

        for (key, is_gone) in batch.into_iter().zip(results) {
            if is_gone {
                deadline = Instant::now() + patience;
            } else {
                left.push(key);
            }
        }
        if is_last {
            break;
        }
    }
    left
}

/// Returns whether the key is gone.
async fn delete(shared: &Shared, key: &Key) -> bool {
    let destination = shared.destination();
    let position = shared.leader.position();
    let node = destination.node(position);

    let result = send(&shared.client, node, key, &OperationKind::Delete).await;

    let is_gone = matches!(
        result,
        OperationResult::Applied(_) | OperationResult::NotFound
    );
    if !is_gone {
        shared.leader.follow(&destination, position, &result).await;
    }
    is_gone
}

async fn send(
    client: &DataClient,
    node: Option<&NodeAddress>,
    key: &Key,
    operation: &OperationKind,
) -> OperationResult {
    match node {
        Some(node) => {
            let answer = live::send(client, &node.url, key, operation, None);
            with_load_mark(true, answer).await
        }
        None => OperationResult::Unreachable,
    }
}
