//! The names by which users select messages.
//!
//! One message has several names: `append` in JSON, `copy` in a step or a diagram, and `AppendEntries` in the Raft paper.
//! Every option that takes a kind of message reads this one table, and ignores case, spaces, hyphens and underscores.
//!
//! `time drop --kind` selects exactly the messages with the name. `--only` selects their whole [`MessageClass`],
//! because a fault treats a request and its response alike.

use serde::de::IntoDeserializer;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::model::faults::MessageClass;
use crate::replica::protocol::message::{AppendOutcome, SnapshotProgress};
use crate::replica::protocol::{Body, Message, MessageKind};

/// Names that mean the same messages.
struct Row {
    /// A comma and a space separate the names, because a name can have several words.
    names: &'static str,
    kinds: &'static [MessageKind],
    /// Tells apart the messages of one kind, such as a granted vote from a refused one.
    fits: fn(&Body) -> bool,
}

const fn all_of(kinds: &'static [MessageKind], names: &'static str) -> Row {
    some_of(kinds, names, |_| true)
}

const fn some_of(
    kinds: &'static [MessageKind],
    names: &'static str,
    fits: fn(&Body) -> bool,
) -> Row {
    Row { names, kinds, fits }
}

/// The names that we print or have printed, apart from those of JSON and those of the classes.
const PRINTED: [Row; 27] = {
    use MessageKind::*;

    [
        all_of(&[Append, ChapterMap], "replicate"),
        all_of(&[Append], "copy"),
        all_of(&[Append, Heartbeat], "AppendEntries"),
        all_of(&[AppendAck, HeartbeatAck], "AppendEntriesResponse"),
        all_of(&[AppendAck], "append response"),
        some_of(
            &[AppendAck],
            "acknowledge, acknowledge entry, confirmation",
            is_stored,
        ),
        some_of(
            &[AppendAck],
            "reject, reject the entries, rejection, rejection of a copy, append rejected",
            |body| !is_stored(body),
        ),
        some_of(&[Append, ReadIndexResponse], "commit index", has_no_entries),
        all_of(&[HeartbeatAck], "heartbeat response, answer to a heartbeat"),
        all_of(&[InstallSnapshot], "snapshot"),
        all_of(
            &[SnapshotAck],
            "snapshot response, answer to a snapshot, InstallSnapshotResponse",
        ),
        some_of(&[SnapshotAck], "snapshot rejected", is_stale_snapshot),
        all_of(&[Ping], "ping"),
        all_of(&[Pong], "pong, ping response, answer to a ping"),
        all_of(&[PreVote], "pre-vote request, request for a pre-vote"),
        some_of(&[VoteResponse], "PreVoteResponse", is_pre_vote),
        some_of(&[VoteResponse], "pre-vote granted", |body| {
            is_pre_vote(body) && is_granted(body)
        }),
        some_of(
            &[VoteResponse],
            "pre-vote refused, refusal of a pre-vote",
            |body| is_pre_vote(body) && !is_granted(body),
        ),
        all_of(
            &[RequestVote],
            "vote request, request for a vote, RequestVote",
        ),
        some_of(&[VoteResponse], "RequestVoteResponse", |body| {
            !is_pre_vote(body)
        }),
        some_of(&[VoteResponse], "vote granted", |body| {
            !is_pre_vote(body) && is_granted(body)
        }),
        some_of(&[VoteResponse], "vote refused, refusal of a vote", |body| {
            !is_pre_vote(body) && !is_granted(body)
        }),
        all_of(&[TimeoutNow], "leadership transfer"),
        all_of(&[VotingRestored], "voting restored"),
        all_of(
            &[ReadIndex],
            "read index request, request for the commit index",
        ),
        all_of(&[ReadIndexResponse], "read index response"),
        all_of(&[ChapterMap], "replicate all keys, copy of all keys"),
    ]
};

fn is_stored(body: &Body) -> bool {
    matches!(body, Body::AppendAck(AppendOutcome::Stored(_)))
}

fn has_no_entries(body: &Body) -> bool {
    !matches!(body, Body::Append { entries, .. } if !entries.is_empty())
}

fn is_stale_snapshot(body: &Body) -> bool {
    matches!(
        body,
        Body::SnapshotAck {
            progress: SnapshotProgress::Stale,
            ..
        }
    )
}

fn is_pre_vote(body: &Body) -> bool {
    matches!(body, Body::VoteResponse { pre: true, .. })
}

fn is_granted(body: &Body) -> bool {
    matches!(body, Body::VoteResponse { granted: true, .. })
}

/// A known name, and the messages that have it.
#[derive(Debug, Clone)]
pub(crate) struct MessageName {
    /// As we spell it.
    text: String,
    kinds: Vec<MessageKind>,
    fits: fn(&Body) -> bool,
}

impl MessageName {
    /// Returns the name that the kind has in JSON.
    pub(crate) fn of_kind(kind: MessageKind) -> MessageName {
        let json = serde_json::to_value(kind).unwrap_or_default();

        MessageName {
            text: json.as_str().unwrap_or_default().to_owned(),
            kinds: vec![kind],
            fits: |_| true,
        }
    }

    fn of_class(class: MessageClass) -> MessageName {
        let mut kinds = MessageKind::ALL.to_vec();
        kinds.retain(|kind| MessageClass::of(*kind) == class);

        MessageName {
            text: class.as_str().to_owned(),
            kinds,
            fits: |_| true,
        }
    }

    fn of_row(row: &Row) -> impl Iterator<Item = MessageName> {
        row.names.split(", ").map(|name| MessageName {
            text: name.to_owned(),
            kinds: row.kinds.to_vec(),
            fits: row.fits,
        })
    }

    /// `replicate` is both a label and a class. The label comes first, because no response has it.
    pub(crate) fn find(text: &str) -> Option<MessageName> {
        let of_json = MessageKind::ALL.map(MessageName::of_kind);
        let printed = PRINTED.iter().flat_map(MessageName::of_row);
        let of_classes = MessageClass::ALL.map(MessageName::of_class);
        let mut names = of_json.into_iter().chain(printed).chain(of_classes);

        let wanted = letters_of(text);
        names.find(|name| letters_of(&name.text) == wanted)
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    pub(crate) fn selects(&self, message: &Message) -> bool {
        self.kinds.contains(&message.kind()) && (self.fits)(&message.body)
    }

    /// Returns the classes of its messages.
    pub(crate) fn classes(&self) -> Vec<MessageClass> {
        let mut classes = Vec::from_iter(self.kinds.iter().copied().map(MessageClass::of));
        classes.dedup();
        classes
    }
}

fn letters_of(name: &str) -> String {
    name.replace([' ', '-', '_'], "").to_lowercase()
}

impl PartialEq for MessageName {
    fn eq(&self, other: &MessageName) -> bool {
        self.text == other.text
    }
}

impl Serialize for MessageName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl<'de> Deserialize<'de> for MessageName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<MessageName, D::Error> {
        let text = String::deserialize(deserializer)?;
        if let Some(name) = MessageName::find(&text) {
            return Ok(name);
        }

        // This error lists the names of JSON.
        MessageKind::deserialize(text.into_deserializer()).map(MessageName::of_kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_hides_another() {
        for name in PRINTED.iter().flat_map(MessageName::of_row) {
            assert_eq!(MessageName::find(&name.text.to_uppercase()), Some(name));
        }
        for class in MessageClass::ALL {
            let name = MessageName::find(class.as_str()).expect("a name");
            assert_eq!(name.classes(), [class]);
        }
    }
}
