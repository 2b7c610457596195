//! The name of a message between two nodes, such as `copy of entry 2 (x = 1)`.
//!
//! A step, the event list and both diagrams take their words from here. A sentence adds an article. A loop, whose messages
//! differ in their terms and entries, leaves those out. The recording keeps the name as a type, so that `save --lang` can
//! say it in another language.

use serde::{Deserialize, Serialize};

use crate::base::event::event_text::{Lang, say};
use crate::base::text::join;
use crate::base::types::{Index, Term, index_of};
use crate::model::recording::http_caption::HttpCaption;
use crate::model::recording::message_text::command_text;
use crate::replica::protocol::message::AppendOutcome;
use crate::replica::protocol::{Body, Entry, Message};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "is", rename_all = "kebab-case")]
pub(crate) enum Caption {
    Heartbeat {
        term: Term,
    },
    HeartbeatResponse {
        term: Term,
    },
    Ping,
    PingResponse,

    Entries(CarriedEntries),
    Confirmation {
        index: Index,
    },
    Rejection,
    CommitIndex {
        index: Index,
    },
    CommitIndexRequest,
    Snapshot,
    SnapshotResponse,

    VoteRequest(Ballot),
    Vote(Ballot),
    VoteRefusal(Ballot),
    TimeoutNow,
    VotingRestored,

    /// The leaders of several sites have no common log, so their writes have no index.
    Writes {
        content: String,
    },
    WholeMap,
    EmptyResponse,
    BareHeartbeat,
    BareConfirmation,

    /// A message between a user's own nodes.
    Http(HttpCaption),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct CarriedEntries {
    first: Index,
    last: Index,
    /// Some of their commands.
    content: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Ballot {
    term: Term,
    pre: bool,
}

impl Caption {
    /// `message` lacks its last `omitted` entries.
    pub(crate) fn of(message: &Message, omitted: usize, lang: Lang) -> Caption {
        let term = message.header.term;

        match &message.body {
            Body::Heartbeat { .. } => Caption::Heartbeat { term },
            Body::HeartbeatAck { .. } => Caption::HeartbeatResponse { term },
            Body::Ping => Caption::Ping,
            Body::Pong { .. } => Caption::PingResponse,

            Body::Append { entries, .. } if !entries.is_empty() => {
                Caption::Entries(CarriedEntries::of(entries, omitted, lang))
            }
            Body::Append { commit, .. } | Body::ReadIndexResponse { commit } => {
                let index = index_of(commit.as_ref());
                Caption::CommitIndex { index }
            }
            &Body::AppendAck(AppendOutcome::Stored(index)) => Caption::Confirmation { index },
            Body::AppendAck(_) => Caption::Rejection,
            Body::ReadIndex => Caption::CommitIndexRequest,
            Body::InstallSnapshot(_) => Caption::Snapshot,
            Body::SnapshotAck { .. } => Caption::SnapshotResponse,

            Body::PreVote { .. } => Caption::VoteRequest(Ballot { term, pre: true }),
            Body::RequestVote { .. } => Caption::VoteRequest(Ballot { term, pre: false }),
            &Body::VoteResponse {
                term,
                pre,
                granted: true,
                ..
            } => Caption::Vote(Ballot { term, pre }),
            &Body::VoteResponse { term, pre, .. } => Caption::VoteRefusal(Ballot { term, pre }),
            Body::TimeoutNow { .. } => Caption::TimeoutNow,
            Body::VotingRestored { .. } => Caption::VotingRestored,

            Body::ChapterHeartbeat => Caption::BareHeartbeat,
            Body::ChapterMap { .. } => Caption::WholeMap,
            Body::ChapterAck { .. } => Caption::EmptyResponse,
        }
    }

    /// Returns the name with its term, its index or its entries.
    pub(crate) fn text(&self, lang: Lang) -> String {
        let kind = self.kind(lang);

        match self {
            Caption::Heartbeat { term } => {
                say!(lang, "{kind} of term {term}", "{kind} du terme {term}")
            }
            Caption::HeartbeatResponse { term } => {
                say!(lang, "{kind} (term {term})", "{kind} (terme {term})")
            }
            Caption::VoteRequest(Ballot { term, .. })
            | Caption::Vote(Ballot { term, .. })
            | Caption::VoteRefusal(Ballot { term, .. }) => {
                say!(
                    lang,
                    "{kind} for term {term}",
                    "{kind} pour le terme {term}"
                )
            }

            Caption::Entries(entries) => format!("{kind} {}", entries.text(lang)),
            Caption::Writes { content } => {
                say!(lang, "{kind} of {content}", "{kind} de {content}")
            }
            Caption::Confirmation { index } => {
                say!(
                    lang,
                    "{kind} of entry {index}",
                    "{kind} de l'entrée {index}"
                )
            }
            Caption::CommitIndex { index } => format!("{kind} {index}"),
            Caption::Http(caption) => caption.text(),
            _ => kind,
        }
    }

    /// Returns the part of the name that all messages of its kind share.
    pub(crate) fn kind(&self, lang: Lang) -> String {
        if let Caption::Http(caption) = self {
            return caption.kind();
        }

        let [english, french] = self.nouns();
        say!(lang, "{english}", "{french}")
    }

    fn nouns(&self) -> [&'static str; 2] {
        use Caption::*;

        match self {
            Heartbeat { .. } | BareHeartbeat => ["heartbeat", "heartbeat"],
            HeartbeatResponse { .. } => ["answer to a heartbeat", "réponse à un heartbeat"],
            Ping => ["ping", "ping"],
            PingResponse => ["answer to a ping", "réponse à un ping"],

            Entries(_) | Writes { .. } => ["copy", "copie"],
            WholeMap => ["copy of all keys", "copie de toutes les clés"],
            Confirmation { .. } | BareConfirmation => ["confirmation", "confirmation"],
            Rejection => ["rejection of a copy", "rejet d'une copie"],
            CommitIndex { .. } => ["commit index", "index validé"],
            CommitIndexRequest => ["request for the commit index", "demande de l'index validé"],
            Snapshot => ["snapshot", "instantané"],
            SnapshotResponse => ["answer to a snapshot", "réponse à un instantané"],
            EmptyResponse => ["empty response", "réponse vide"],

            VoteRequest(Ballot { pre: true, .. }) => {
                ["request for a pre-vote", "demande d'un pré-vote"]
            }
            VoteRequest(_) => ["request for a vote", "demande d'un vote"],
            Vote(Ballot { pre: true, .. }) => ["pre-vote", "pré-vote"],
            Vote(_) => ["vote", "vote"],
            VoteRefusal(Ballot { pre: true, .. }) => {
                ["refusal of a pre-vote", "refus d'un pré-vote"]
            }
            VoteRefusal(_) => ["refusal of a vote", "refus d'un vote"],
            TimeoutNow => ["timeout now", "timeout now"],
            VotingRestored => ["voting restored", "droit de vote rétabli"],
            Http(_) => ["message", "message"],
        }
    }

    /// Returns the name as the object of a sentence; `None` for a rare message, which a sentence describes in full.
    pub(super) fn with_article(&self, lang: Lang) -> Option<String> {
        use Caption::*;

        let [english, french] = match self {
            Heartbeat { .. } | Ping | Snapshot | Vote(_) => ["a ", "un "],
            Entries(_) | Writes { .. } | CommitIndexRequest => ["a ", "une "],
            VoteRequest(_) => ["a ", "la "],
            EmptyResponse => ["an ", "une "],

            HeartbeatResponse { .. } | PingResponse | SnapshotResponse => ["the ", "la "],
            Confirmation { .. } | BareConfirmation => ["the ", "la "],
            Rejection | VoteRefusal(_) => ["the ", "le "],
            CommitIndex { .. } => ["the ", "l'"],

            TimeoutNow | VotingRestored | BareHeartbeat | WholeMap | Http(_) => return None,
        };

        let name = self.text(lang);
        Some(say!(lang, "{english}{name}", "{french}{name}"))
    }
}

impl CarriedEntries {
    /// Names the last entry. If that is omitted, it names the first one.
    fn of(entries: &[Entry], omitted: usize, lang: Lang) -> CarriedEntries {
        let command = |entry: &Entry| command_text(&entry.command, lang);
        let ellipsis = || "…".to_owned();

        let parts = match entries {
            [first, ..] if omitted > 0 => vec![command(first), ellipsis()],
            [_, .., last] => vec![ellipsis(), command(last)],
            only => Vec::from_iter(only.iter().map(command)),
        };

        let first = entries[0].id.index;
        CarriedEntries {
            first,
            last: first + (entries.len() + omitted) as Index - 1,
            content: join(parts, ", "),
        }
    }

    fn text(&self, lang: Lang) -> String {
        let CarriedEntries {
            first,
            last,
            content,
        } = self;

        if first == last {
            return say!(
                lang,
                "of entry {first} ({content})",
                "de l'entrée {first} ({content})"
            );
        }
        say!(
            lang,
            "of entries {first} to {last} ({content})",
            "des entrées {first} à {last} ({content})"
        )
    }
}
