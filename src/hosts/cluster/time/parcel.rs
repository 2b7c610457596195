//! A message in the queue, and the few words with which `cluster time` lists it.

use std::time::Instant;

use crate::base::event::event_text::{Lang, say};
use crate::base::text::clean;
use crate::base::types::{EntryId, Index, NodeId, Term, index_of};
use crate::model::recording::fields::MessageFields;
use crate::model::recording::{MessageInFlight, shorten};
use crate::model::wire::messages::{DeliveryStatus, describe_message, is_heartbeat};
use crate::replica::kv::Command;
use crate::replica::protocol::message::AppendOutcome;
use crate::replica::protocol::{Body, Entry, Message};

#[derive(Debug, Clone)]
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

    pub(super) fn text(&self, lang: Lang) -> String {
        let term = self.message.header.term;

        match &self.message.body {
            Body::Heartbeat { .. } => say!(
                lang,
                "a heartbeat of term {term}",
                "un heartbeat du terme {term}"
            ),
            Body::HeartbeatAck { .. } => say!(
                lang,
                "the answer to a heartbeat (term {term})",
                "la réponse à un heartbeat (terme {term})"
            ),
            Body::Ping => say!(lang, "a ping", "un ping"),
            Body::Pong { .. } => say!(lang, "the answer to a ping", "la réponse à un ping"),

            Body::Append {
                entries, commit, ..
            } => match entries.last() {
                Some(last) => copy_text(lang, entries[0].id.index, last),
                None => commit_text(lang, commit.as_ref()),
            },
            Body::AppendAck(AppendOutcome::Stored(index)) => say!(
                lang,
                "the confirmation of entry {index}",
                "la confirmation de l'entrée {index}"
            ),
            Body::AppendAck(_) => say!(lang, "the rejection of a copy", "le rejet d'une copie"),
            Body::InstallSnapshot(_) => say!(lang, "a snapshot", "un snapshot"),
            Body::SnapshotAck { .. } => {
                say!(lang, "the answer to a snapshot", "la réponse à un snapshot")
            }

            Body::PreVote { .. } | Body::RequestVote { .. } => {
                let is_pre_vote = matches!(self.message.body, Body::PreVote { .. });
                let vote = vote_text(lang, is_pre_vote, term);
                say!(lang, "a request for {vote}", "la demande d'{vote}")
            }
            Body::VoteResponse {
                term,
                pre,
                granted: true,
                ..
            } => vote_text(lang, *pre, *term),
            Body::VoteResponse { term, pre, .. } => {
                let vote = vote_text(lang, *pre, *term);
                say!(lang, "the refusal of {vote}", "le refus d'{vote}")
            }

            Body::ReadIndex => say!(
                lang,
                "a request for the commit index",
                "une demande de l'index validé"
            ),
            Body::ReadIndexResponse { commit } => commit_text(lang, commit.as_ref()),
            _ => describe_message(&self.message),
        }
    }
}

fn vote_text(lang: Lang, is_pre_vote: bool, term: Term) -> String {
    if is_pre_vote {
        say!(
            lang,
            "a pre-vote for term {term}",
            "un pré-vote pour le terme {term}"
        )
    } else {
        say!(
            lang,
            "a vote for term {term}",
            "un vote pour le terme {term}"
        )
    }
}

fn commit_text(lang: Lang, commit: Option<&EntryId>) -> String {
    let index = index_of(commit);
    say!(lang, "the commit index {index}", "l'index validé {index}")
}

fn copy_text(lang: Lang, first: Index, last: &Entry) -> String {
    let content = match &last.command {
        Command::Put { key, value, .. } => {
            format!("{} = {}", shorten(key.as_str()), shorten(value.as_str()))
        }
        Command::Delete { key, .. } => format!("delete {}", shorten(key.as_str())),
        Command::Noop => "no-op".to_owned(),
        Command::Members(_) => say!(lang, "members", "membres"),
    };
    let content = clean(&content);

    let index = last.id.index;
    if first == index {
        say!(
            lang,
            "a copy of entry {index} ({content})",
            "une copie de l'entrée {index} ({content})"
        )
    } else {
        say!(
            lang,
            "a copy of entries {first} to {index} (…, {content})",
            "une copie des entrées {first} à {index} (…, {content})"
        )
    }
}
