//! Messages between nodes as people read them: in words, and counted.

use serde::{Deserialize, Serialize};

use crate::base::text::{cut, format_count, join};
use crate::base::types::{EntryId, NodeId};
use crate::replica::kv::Command;
use crate::replica::protocol::message::{AppendOutcome, Data, SnapshotProgress};
use crate::replica::protocol::{Body, Entry, Header, Message, MessageKind};

/// The longest label, in characters.
const MAX_LABEL: usize = 18;

/// How many entries of an append appear in its label.
const MAX_LABELLED_ENTRIES: usize = 8;

/// The number of messages that nodes sent, responses and lost messages included. A duplicate made by the network does
/// not count.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MessageCounts {
    /// The number of heartbeats and their responses, which are sent all the time.
    pub heartbeats: u64,
    /// The number of all other messages between nodes.
    pub others: u64,
}

/// Counts connections and requests together, so only a zero or a change says something.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Traffic {
    /// The connections and requests from one node to another, as far as faults can affect them.
    pub(crate) of_nodes: u64,
    /// The connections and requests from clients, without the probes of `cluster`.
    pub(crate) of_clients: u64,
    /// How many connections of clients the proxy has passed as bytes to each node.
    pub(crate) connections: std::collections::BTreeMap<String, u64>,
    /// What the proxy has carried between the nodes. Present only for your own programs and for recipes with routes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) carried: Option<CarriedTraffic>,
}

/// Begins the value that a judge writes to see whether the traffic between the nodes carries it.
pub(crate) const MARK: &str = "clustermark";

/// The signs that writes travel between the nodes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct CarriedTraffic {
    /// When a node last sent bytes to another, in microseconds since 1970; 0 if none has.
    pub(crate) last_at: u64,
    /// How often each node was sent the text `clustermark` by another.
    pub(crate) marks: std::collections::BTreeMap<crate::base::types::NodeId, u64>,
    /// Whether a node has talked with a service beside the nodes.
    pub(crate) uses_services: bool,
}

impl MessageCounts {
    pub fn add(&mut self, kind: MessageKind) {
        match is_heartbeat(kind) {
            true => self.heartbeats += 1,
            false => self.others += 1,
        }
    }

    /// Returns the number of messages sent after `before` was taken.
    pub fn since(self, before: MessageCounts) -> MessageCounts {
        MessageCounts {
            heartbeats: self.heartbeats.saturating_sub(before.heartbeats),
            others: self.others.saturating_sub(before.others),
        }
    }
}

pub(crate) fn is_heartbeat(kind: MessageKind) -> bool {
    matches!(
        kind,
        MessageKind::Heartbeat
            | MessageKind::HeartbeatAck
            | MessageKind::ChapterHeartbeat
            | MessageKind::ChapterAck
    )
}

/// Whether it is a heartbeat or its response. A leader sends pings in their place to a node that it does not hear.
pub(crate) fn is_idle([from, to]: [&NodeId; 2], message: &Message) -> bool {
    let leader = message.header.leader.as_ref();

    match message.body {
        Body::Ping => leader == Some(from),
        Body::Pong { .. } => leader == Some(to),
        _ => is_heartbeat(message.kind()),
    }
}

/// What became of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum DeliveryStatus {
    /// The message reached its receiver.
    #[serde(rename = "arrived")]
    Delivered,
    /// Lost by the network.
    #[serde(rename = "lost")]
    Dropped,
    /// The receiver was not running.
    #[serde(rename = "unheard")]
    Unreachable,
    /// No response came in time; the sender does not know whether the message was delivered.
    #[serde(rename = "unanswered")]
    Unanswered,
}

/// Returns one or two words for a message, or `None` if it is not worth a label.
pub(crate) fn label(message: &Message) -> Option<String> {
    let label = match &message.body {
        Body::Append { entries, .. } if !entries.is_empty() => {
            let labelled = entries.iter().take(MAX_LABELLED_ENTRIES);
            join(labelled.map(entry_label), " ")
        }
        Body::PreVote { .. } => format!("pre-vote request ({})", message.header.term),
        Body::RequestVote { .. } => format!("vote request ({})", message.header.term),
        Body::VoteResponse {
            granted: true, pre, ..
        } => match pre {
            true => "pre-vote".to_owned(),
            false => "vote".to_owned(),
        },
        Body::VoteResponse { .. } => "no vote".to_owned(),
        Body::Ping => "ping".to_owned(),
        Body::Pong { .. } => "pong".to_owned(),
        Body::InstallSnapshot(_) => "snapshot".to_owned(),
        Body::TimeoutNow { .. } => "timeout now".to_owned(),
        _ => return None,
    };
    Some(cut(&label, MAX_LABEL))
}

pub(crate) fn entry_label(entry: &Entry) -> String {
    match &entry.command {
        Command::Put { key, value, .. } => format!("{}={}", key.as_str(), value.as_str()),
        Command::Delete { key, .. } => format!("−{}", key.as_str()),
        Command::Noop => format!("no-op {}", entry.id.term),
        Command::Members(members) => format!("{} members", members.voters.len()),
    }
}

pub(crate) fn describe_message(message: &Message) -> String {
    describe(message, 0, "committed")
}

/// Describes a message from which this many entries, items or keys were left out.
pub(crate) fn describe_excerpt(message: &Message, omitted: usize) -> String {
    // For a student, "committed" means final. A message does not tell whether its mode promises that.
    describe(message, omitted, "commit index")
}

fn describe(Message { header, body }: &Message, omitted: usize, commit_label: &str) -> String {
    let (term, leads, data) = (header.term, describe_term(header), describe_data(header));
    match body {
        Body::Heartbeat { commit } => {
            format!(
                "heartbeat, {leads}{}{data}",
                describe_commit(commit_label, commit)
            )
        }
        Body::HeartbeatAck { last, .. } => {
            let is_recovering = header.data.is_some_and(|data| data.is_recovering());
            let lost = if is_recovering { ", disk lost" } else { "" };
            format!("heartbeat response, {leads}; {}{lost}", describe_last(last))
        }
        Body::Append {
            prev,
            entries,
            commit,
        } => {
            let list: Vec<String> = entries.iter().map(describe_entry).collect();
            let list = match list.is_empty() {
                true => "no entries".to_owned(),
                false => list.join(" "),
            };
            let more = match omitted {
                0 => String::new(),
                omitted => format!(" and {omitted} more"),
            };
            let commit = describe_commit(commit_label, commit);
            let place = match prev {
                Some(prev) => format!("after {prev:?}"),
                None => "at the start".to_owned(),
            };
            format!("append {place}: {list}{more}, {leads}{commit}")
        }
        Body::AppendAck(outcome) => match outcome {
            AppendOutcome::Stored(upto) => format!("append response: stored up to {upto}"),
            AppendOutcome::Mismatch { last, .. } => {
                format!("append rejected: {}", describe_last(last))
            }
            AppendOutcome::Stale => format!("append rejected: {leads}"),
        },
        Body::InstallSnapshot(chunk) => {
            let end = if chunk.done { "" } else { ", more follow" };
            let (last, items) = (describe_position(&chunk.last), chunk.items.len() + omitted);
            let items = format_count(items, "item", "items");
            format!("snapshot up to {last}: {items}{end}, {leads}")
        }
        Body::SnapshotAck { progress, .. } => match progress {
            SnapshotProgress::Installed => "snapshot response: installed".to_owned(),
            SnapshotProgress::Upto(Some(position)) => {
                format!("snapshot response: stored up to item {position}")
            }
            SnapshotProgress::Upto(None) => "snapshot response: nothing stored".to_owned(),
            SnapshotProgress::Stale => format!("snapshot rejected: {leads}"),
        },
        Body::Ping => format!("ping, term {term}{data}"),
        Body::Pong { heard_ago, .. } => {
            let heard = heard_ago.map_or(String::new(), |ago| format!(", heard it {ago:?} ago"));
            format!("pong, {leads}{heard}{data}")
        }
        Body::PreVote { last } => {
            format!("pre-vote request for term {term}, {}", describe_last(last))
        }
        Body::RequestVote { last, transfer } => {
            let why = if *transfer {
                ", leadership transfer"
            } else {
                ""
            };
            let last = describe_last(last);
            format!("vote request for term {term}, {last}{why}{data}")
        }
        Body::VoteResponse {
            term, pre, granted, ..
        } => match (pre, granted) {
            (true, true) => format!("pre-vote granted for term {term}"),
            (true, false) => format!("pre-vote refused for term {term}, {leads}"),
            (false, true) => format!("vote granted for term {term}"),
            (false, false) => format!("vote refused for term {term}, {leads}{data}"),
        },
        Body::TimeoutNow { .. } => format!("timeout now, {leads}"),
        Body::ReadIndex => {
            let id = header.seq & 0xffff;
            format!("read index request {id}")
        }
        Body::ReadIndexResponse { commit } => {
            let (commit, id) = (describe_position(commit), header.seq & 0xffff);
            format!("read index response {id}: {commit}")
        }
        Body::VotingRestored { commit, .. } => {
            let commit = describe_position(commit);
            format!("voting restored: the log is complete up to {commit}")
        }
        Body::ChapterHeartbeat => format!("heartbeat of the chapter's program, {leads}"),
        Body::ChapterMap { data } => {
            let keys = match data.len() + omitted {
                1 => "the only key".to_owned(),
                count => format!("all {count} keys"),
            };
            format!("{keys} of the chapter's program, {leads}")
        }
        Body::ChapterAck { .. } => "success".to_owned(),
    }
}

fn describe_term(header: &Header) -> String {
    match &header.leader {
        Some(leader) => format!("{leader} leads term {}", header.term),
        None => format!("no known leader in term {}", header.term),
    }
}

fn describe_data(header: &Header) -> String {
    match header.data.unwrap_or_default() {
        Data::Complete => String::new(),
        Data::Restarted { index: 0, .. } => "; restarted with an empty log".to_owned(),
        Data::Restarted { term, index } => {
            format!("; restarted, last entry {index} of term {term}")
        }
        Data::Partial => "; disk lost, data incomplete".to_owned(),
        Data::Empty => "; disk lost, no data".to_owned(),
    }
}

fn describe_last(last: &Option<EntryId>) -> String {
    match last {
        Some(last) => format!("last entry {last:?}"),
        None => "empty log".to_owned(),
    }
}

pub(crate) fn describe_position(id: &Option<EntryId>) -> String {
    id.as_ref()
        .map_or("nothing".to_owned(), |id| format!("{id:?}"))
}

fn describe_commit(label: &str, commit: &Option<EntryId>) -> String {
    commit
        .as_ref()
        .map_or(String::new(), |id| format!(", {label} {id:?}"))
}

pub(crate) fn describe_entry(entry: &Entry) -> String {
    match &entry.command {
        Command::Put { key, value, .. } => format!("{:?} {key:?}={value:?}", entry.id),
        Command::Delete { key, .. } => format!("{:?} delete {key:?}", entry.id),
        Command::Noop => format!("{:?} no-op", entry.id),
        Command::Members(members) => {
            let name = |id: &NodeId| id.to_string();
            let voters: Vec<String> = members.voters.iter().map(name).collect();
            let learners: Vec<String> = members
                .learners
                .iter()
                .map(|id| format!("({id})"))
                .collect();
            let all = [voters, learners].concat();
            format!("{:?} members {}", entry.id, all.join(" "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeats_are_counted_separately() {
        let mut counts = MessageCounts::default();
        let before = counts;
        for kind in MessageKind::ALL {
            counts.add(kind);
        }
        let since = counts.since(before);
        assert_eq!((since.heartbeats, since.others), (4, 14));
        assert_eq!(counts.since(counts), MessageCounts::default());
    }
}
