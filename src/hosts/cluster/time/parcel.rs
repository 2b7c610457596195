//! A message in the queue, and the few words with which `cluster time` lists it.

use std::time::Instant;

use crate::base::text::clean;
use crate::base::types::{NodeId, index_of};
use crate::model::recording::fields::MessageFields;
use crate::model::recording::{MessageInFlight, shorten};
use crate::model::wire::messages::{DeliveryStatus, describe_message, is_heartbeat};
use crate::replica::kv::Command;
use crate::replica::protocol::message::AppendOutcome;
use crate::replica::protocol::{Body, Entry, Message};

#[derive(Debug)]
pub(crate) struct Parcel {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    message: Message,
    record: Option<MessageInFlight>,
}

impl Parcel {
    pub(crate) fn new(
        [from, to]: [&NodeId; 2],
        message: &Message,
        record: Option<&MessageInFlight>,
    ) -> Parcel {
        Parcel {
            from: from.clone(),
            to: to.clone(),
            message: message.clone(),
            record: record.cloned(),
        }
    }

    pub(super) fn record_end(&self, status: DeliveryStatus) {
        if let Some(record) = &self.record {
            record.end(Instant::now(), status);
        }
    }

    /// A leader sends pings in place of heartbeats to a node that it does not hear.
    pub(super) fn is_idle(&self) -> bool {
        let leader = self.message.header.leader.as_ref();

        match self.message.body {
            Body::Ping => leader == Some(&self.from),
            Body::Pong { .. } => leader == Some(&self.to),
            _ => is_heartbeat(self.message.kind()),
        }
    }

    pub(super) fn fields(&self) -> serde_json::Value {
        serde_json::to_value(MessageFields::of(&self.message)).expect("fields are always JSON")
    }

    pub(super) fn text(&self) -> String {
        let term = self.message.header.term;

        match &self.message.body {
            Body::Heartbeat { .. } => format!("a heartbeat of term {term}"),
            Body::HeartbeatAck { .. } => "the answer to a heartbeat".to_owned(),
            Body::Ping => "a ping".to_owned(),
            Body::Pong { .. } => "the answer to a ping".to_owned(),

            Body::Append {
                entries, commit, ..
            } => match &entries[..] {
                [] => format!("the commit index {}", index_of(commit.as_ref())),
                [entry] => format!("a copy of {}", entry_text(entry)),
                [earlier @ .., last] => format!(
                    "a copy of {}, and {} before it",
                    entry_text(last),
                    earlier.len()
                ),
            },
            Body::AppendAck(AppendOutcome::Stored(index)) => {
                format!("the confirmation of entry {index}")
            }
            Body::AppendAck(_) => "the rejection of a copy".to_owned(),
            Body::InstallSnapshot(_) => "a snapshot".to_owned(),
            Body::SnapshotAck { .. } => "the answer to a snapshot".to_owned(),

            Body::PreVote { .. } => format!("a request for a pre-vote for term {term}"),
            Body::RequestVote { .. } => format!("a request for a vote for term {term}"),
            Body::VoteResponse {
                term, pre, granted, ..
            } => {
                let answer = if *granted { "a" } else { "the refusal of a" };
                let vote = if *pre { "pre-vote" } else { "vote" };
                format!("{answer} {vote} for term {term}")
            }

            Body::ReadIndex => "a request for the commit index".to_owned(),
            Body::ReadIndexResponse { commit } => {
                format!("the commit index {} for a read", index_of(commit.as_ref()))
            }
            _ => describe_message(&self.message),
        }
    }
}

fn entry_text(entry: &Entry) -> String {
    let content = match &entry.command {
        Command::Put { key, value, .. } => {
            format!("{} = {}", shorten(key.as_str()), shorten(value.as_str()))
        }
        Command::Delete { key, .. } => format!("delete {}", shorten(key.as_str())),
        Command::Noop => "no-op".to_owned(),
        Command::Members(_) => "list of nodes".to_owned(),
    };

    format!("entry {} ({})", entry.id.index, clean(&content))
}
