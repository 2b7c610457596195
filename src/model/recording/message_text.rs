//! Describes a message between two nodes as the object of a sentence, or with the names and the fields of the Raft
//! paper's Figure 2.

use crate::base::event::event_text::{Lang, say};
use crate::base::text::{clean, join};
use crate::base::types::{EntryId, NodeId, index_of};
use crate::model::recording::caption::Caption;
use crate::model::recording::shorten;
use crate::model::wire::messages::describe_message;
use crate::replica::kv::Command;
use crate::replica::protocol::message::AppendOutcome;
use crate::replica::protocol::{Body, Entry, Message};

const MAX_LISTED_ENTRIES: usize = 4;

pub(crate) fn in_words(message: &Message, lang: Lang) -> String {
    let name = Caption::of(message, 0, lang);

    name.with_article(lang)
        .unwrap_or_else(|| describe_message(message))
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
