//! Describes a message between two nodes in three ways: as the object of a sentence, as the label of an arrow, and with
//! the names and the fields of the Raft paper's Figure 2.

use crate::base::event::event_text::{Lang, say};
use crate::base::text::{clean, join};
use crate::base::types::{EntryId, Index, NodeId, Term, index_of};
use crate::model::recording::shorten;
use crate::model::wire::messages::describe_message;
use crate::replica::kv::Command;
use crate::replica::protocol::message::AppendOutcome;
use crate::replica::protocol::{Body, Entry, Message};

const MAX_LISTED_ENTRIES: usize = 4;

pub(crate) fn in_words(message: &Message, lang: Lang) -> String {
    let term = message.header.term;

    match &message.body {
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
            let is_pre_vote = matches!(message.body, Body::PreVote { .. });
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
        Body::LegacyAck { .. } => say!(lang, "an empty response", "une réponse vide"),
        _ => describe_message(message),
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
    let content = command_text(&last.command, lang);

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

pub(crate) fn command_text(command: &Command, lang: Lang) -> String {
    let text = match command {
        Command::Put { key, value, .. } => {
            format!("{} = {}", shorten(key.as_str()), shorten(value.as_str()))
        }
        Command::Delete { key, .. } => format!("delete {}", shorten(key.as_str())),
        Command::Noop => "no-op".to_owned(),
        Command::Members(_) => say!(lang, "members", "membres"),
    };

    clean(&text)
}

/// Returns the label of an arrow. `message` lacks its last `omitted` entries.
pub(super) fn caption(message: &Message, omitted: usize, lang: Lang) -> String {
    let term = message.header.term;

    match &message.body {
        Body::Heartbeat { .. } => say!(lang, "heartbeat (term {term})", "heartbeat (terme {term})"),
        Body::HeartbeatAck { .. } => say!(lang, "heartbeat response", "réponse au heartbeat"),
        Body::Ping => "ping".to_owned(),
        Body::Pong { .. } => say!(lang, "ping response", "réponse au ping"),

        Body::Append { entries, .. } if !entries.is_empty() => {
            replication_caption(entries, omitted, lang)
        }
        Body::Append { commit, .. } | Body::ReadIndexResponse { commit } => {
            let index = index_of(commit.as_ref());
            say!(lang, "commit index {index}", "index validé {index}")
        }
        Body::AppendAck(AppendOutcome::Stored(index)) => {
            say!(
                lang,
                "acknowledge entry {index}",
                "confirmer l'entrée {index}"
            )
        }
        Body::AppendAck(_) => say!(lang, "reject the entries", "rejeter les entrées"),
        Body::InstallSnapshot(_) => "snapshot".to_owned(),
        Body::SnapshotAck { .. } => say!(lang, "snapshot response", "réponse au snapshot"),
        Body::ReadIndex => say!(lang, "read index request", "demande de l'index validé"),

        Body::PreVote { .. } => {
            say!(
                lang,
                "pre-vote request (term {term})",
                "demande de pré-vote (terme {term})"
            )
        }
        Body::RequestVote { .. } => {
            say!(
                lang,
                "vote request (term {term})",
                "demande de vote (terme {term})"
            )
        }
        Body::VoteResponse { pre, granted, .. } => match (pre, granted) {
            (true, true) => say!(lang, "pre-vote granted", "pré-vote accordé"),
            (true, false) => say!(lang, "pre-vote refused", "pré-vote refusé"),
            (false, true) => say!(lang, "vote granted", "vote accordé"),
            (false, false) => say!(lang, "vote refused", "vote refusé"),
        },
        Body::TimeoutNow { .. } => say!(lang, "leadership transfer", "passation du rôle de leader"),
        Body::VotingRestored { .. } => say!(lang, "voting restored", "droit de vote rétabli"),

        Body::LegacyHeartbeat => "heartbeat".to_owned(),
        Body::LegacyMap { .. } => say!(lang, "replicate all keys", "répliquer toutes les clés"),
        Body::LegacyAck { .. } => "OK".to_owned(),
    }
}

fn replication_caption(entries: &[Entry], omitted: usize, lang: Lang) -> String {
    let commands = entries
        .iter()
        .map(|entry| command_text(&entry.command, lang));
    let ellipsis = (omitted > 0).then(|| "…".to_owned());
    let content = join(commands.chain(ellipsis), ", ");

    let first = entries[0].id.index;
    let last = first + (entries.len() + omitted) as Index - 1;
    if first == last {
        say!(
            lang,
            "replicate {content} (entry {first})",
            "répliquer {content} (entrée {first})"
        )
    } else {
        say!(
            lang,
            "replicate {content} (entries {first} to {last})",
            "répliquer {content} (entrées {first} à {last})"
        )
    }
}

/// Shows only fields that the message has. So a heartbeat lacks prevLogIndex, and its response lacks success.
pub(crate) fn as_raft_rpc(from: &NodeId, message: &Message, omitted: usize) -> Option<String> {
    let position = |name: &str, id: &Option<EntryId>| {
        let term = id.as_ref().map_or(0, |id| id.term);
        format!("{name}Index={}, {name}Term={term}", index_of(id.as_ref()))
    };
    let leader_commit =
        |commit: &Option<EntryId>| format!("leaderCommit={}", index_of(commit.as_ref()));
    let candidate = |last| format!("candidateId={from}, {}", position("lastLog", last));

    let leader = format!("leaderId={from}");
    let (name, fields) = match &message.body {
        Body::Heartbeat { commit } => (
            "AppendEntries",
            vec![leader, entries_field(&[], 0), leader_commit(commit)],
        ),
        Body::Append {
            prev,
            entries,
            commit,
        } => {
            let fields = vec![
                leader,
                position("prevLog", prev),
                entries_field(entries, omitted),
                leader_commit(commit),
            ];
            ("AppendEntries", fields)
        }
        Body::HeartbeatAck { last, .. } => {
            ("AppendEntriesResponse", vec![position("lastLog", last)])
        }
        Body::AppendAck(outcome) => {
            let result = match outcome {
                AppendOutcome::Stored(index) => format!("success=true, matchIndex={index}"),
                AppendOutcome::Mismatch { last, .. } => {
                    format!("success=false, {}", position("lastLog", last))
                }
                AppendOutcome::Stale => "success=false".to_owned(),
            };
            ("AppendEntriesResponse", vec![result])
        }

        Body::PreVote { last } => ("PreVote", vec![candidate(last)]),
        Body::RequestVote { last, .. } => ("RequestVote", vec![candidate(last)]),
        Body::VoteResponse { pre, granted, .. } => {
            let name = if *pre {
                "PreVoteResponse"
            } else {
                "RequestVoteResponse"
            };
            (name, vec![format!("voteGranted={granted}")])
        }

        Body::InstallSnapshot(chunk) => {
            let done = format!("done={}", chunk.done);
            (
                "InstallSnapshot",
                vec![leader, position("lastIncluded", &chunk.last), done],
            )
        }
        Body::SnapshotAck { last, .. } => (
            "InstallSnapshotResponse",
            vec![position("lastIncluded", last)],
        ),
        Body::TimeoutNow { .. } => ("TimeoutNow", vec![leader]),
        _ => return None,
    };

    let term = message.header.term;
    Some(format!("{name}(term={term}, {})", fields.join(", ")))
}

fn entries_field(entries: &[Entry], omitted: usize) -> String {
    let describe = |entry: &Entry| {
        let EntryId { index, term, .. } = entry.id;
        format!(
            "{index}: t{term} {}",
            command_text(&entry.command, Lang::En)
        )
    };

    let list = match entries {
        [first, .., last] if entries.len() > MAX_LISTED_ENTRIES => {
            format!("{}, …, {}", describe(first), describe(last))
        }
        few => join(few.iter().map(describe), ", "),
    };
    let ellipsis = if omitted > 0 { ", …" } else { "" };
    format!("entries=[{list}{ellipsis}]")
}
