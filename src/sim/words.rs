//! Describes events in words for readers who know the basics of replication.

use crate::base::event::Event;
use crate::base::event::event_text::{Lang, lost_keys_of};
use crate::base::text::{format_count, join, join_names};
use crate::base::types::{EntryId, NodeId};
use crate::model::plan::Plan;
use crate::model::wire::messages::{describe_entry, describe_message, describe_position};
use crate::replica::kv::Command;
use crate::replica::protocol::{HardState, Message, MessageKind, Reply, WalOp};

/// Begins a refusal. A trace keeps replies only in words, and a story looks for this one.
pub(crate) const NOT_LEADER: &str = "not the leader";

/// Describes the effect of a log entry.
pub(crate) fn effect(id: &EntryId, command: &Command) -> String {
    match command {
        Command::Put { key, value, .. } => format!("{}={}", key.as_str(), value.as_str()),
        Command::Delete { key, .. } => format!("the delete of {}", key.as_str()),
        Command::Noop => format!("the entry that begins term {}", id.term),
        Command::Members(members) => {
            let voters: Vec<String> = members.voters.iter().map(NodeId::to_string).collect();
            format!("the members {}", join_names(&voters))
        }
    }
}

/// Describes a message, as an indented line.
pub fn sent(from: &NodeId, to: &NodeId, message: &Message, lost: bool) -> String {
    let delivery = if lost { "  (lost)" } else { "" };
    format!("  {from} → {to}: {}{delivery}", describe_message(message))
}

pub fn replied(id: &NodeId, reply: &Reply) -> String {
    format!("{id} answers the client: {}", answer(reply))
}

/// Describes a reply in a few words.
pub(crate) fn answer(reply: &Reply) -> String {
    match reply {
        Reply::Applied { .. } => "done".to_owned(),
        Reply::ReadReady => "it may read its store".to_owned(),
        Reply::Completed => "changed".to_owned(),
        Reply::Unsupported => "this mode does not support that".to_owned(),
        Reply::Unknown { reason } | Reply::TimedOut { reason } => {
            format!("OUTCOME UNKNOWN: {reason}")
        }
        Reply::Unavailable { reason } => format!("unavailable: {reason}"),
        Reply::Rejected { reason, .. } => format!("refused: {reason}"),
        Reply::IdempotencyKeyReused => "the idempotency key belongs to another write".to_owned(),
        Reply::PreconditionFailed {
            version: Some(version),
        } => format!("precondition failed: the version is {version:?}"),
        Reply::PreconditionFailed { version: None } => {
            "precondition failed: there is no such key".to_owned()
        }
        Reply::NoSuchKey => "no such key".to_owned(),
        Reply::InvalidValue => "the value is invalid".to_owned(),
        Reply::NotLeader {
            role,
            leader: Some(leader),
        } => {
            format!("{NOT_LEADER} ({role}); {leader} leads")
        }
        Reply::NotLeader { role, leader: None } => {
            format!("{NOT_LEADER} ({role}); there is no leader")
        }
    }
}

/// Describes the records that reached a disk.
pub(crate) fn persisted(records: &[WalOp]) -> String {
    if records.is_empty() {
        return "nothing".to_owned();
    }

    join(records.iter().map(describe_record), ", ")
}

fn describe_record(record: &WalOp) -> String {
    match record {
        WalOp::HardState(HardState { term, vote: None }) => format!("term {term}"),
        WalOp::HardState(HardState {
            term,
            vote: Some(candidate),
        }) => format!("term {term} with its vote for {candidate}"),
        WalOp::Append(entries) => join(entries.iter().map(describe_entry), " "),
        WalOp::Commit { index, .. } => format!("that {index} is committed"),
        WalOp::Compact { compacted, .. } => format!("a snapshot for all up to {compacted:?}"),
        WalOp::InstallSnapshot(snapshot) => format!(
            "the leader's snapshot as of {}",
            describe_position(&snapshot.last)
        ),
        WalOp::Recovering(true) => "that it must not vote".to_owned(),
        WalOp::Recovering(false) => "that it may vote".to_owned(),
        WalOp::Cluster(cluster) => format!("that it belongs to cluster {}", cluster.id),
    }
}

pub fn node_event(id: &NodeId, event: &Event) -> String {
    format!("{id} {}", reported(event))
}

/// Describes an event that a simulated node reports.
pub(crate) fn reported(event: &Event) -> String {
    match event {
        // Only a cluster knows which of these writes were acknowledged, and whether other nodes hold them.
        Event::Lost(loss) => format!(
            "discards {}: {}",
            format_count(loss.count, "applied write", "applied writes"),
            lost_keys_of(loss)
        ),
        other => Lang::En.sentence(other),
    }
}

/// Returns the name of a kind of message in words: `heartbeat ack` for `HeartbeatAck`.
pub(crate) fn kind(kind: MessageKind) -> String {
    let name = format!("{kind:?}");
    let mut words = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !words.is_empty() {
            words.push(' ');
        }
        words.extend(letter.to_lowercase());
    }
    words
}

/// Describes what a seed has chosen at random: faults, timers, latencies and load.
pub(crate) fn drawn(plan: &Plan) -> String {
    let ms = |micros: u64| format!("{} ms", micros as f64 / 1e3);
    let scale = &plan.scale;

    let faults = drawn_faults(plan);
    let snapshots = match scale.snapshot_every {
        Some(every) => format!("a snapshot every {every} entries"),
        None => format!("a log of {} entries", scale.log_window),
    };

    format!(
        "drawn: {faults}; heartbeat {}, election timeout {}, write timeout {}; messages take \
        {} and up to {} more, the disk {} and up to {} more; {snapshots}; {} clients, {} keys",
        ms(scale.heartbeat),
        ms(scale.election_timeout),
        ms(scale.write_timeout),
        ms(scale.latency),
        ms(scale.jitter),
        ms(scale.disk),
        ms(scale.disk_jitter),
        plan.clients,
        scale.keys
    )
}

/// Lists the kinds of faults with their intensities: `crash 0.50, pause 1.00`.
fn drawn_faults(plan: &Plan) -> String {
    if plan.kinds.is_empty() {
        return "no faults".to_owned();
    }

    let kinds = plan.kinds.iter().map(|(kind, per_thousand)| {
        let name = format!("{kind:?}").to_lowercase();
        format!("{name} {:.2}", f64::from(*per_thousand) / 1e3)
    });
    join(kinds, ", ")
}
