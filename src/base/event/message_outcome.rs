//! What has become of a message between two nodes, and why. A step of the time reports these.
//!
//! The protocol notes why it rejects or ignores a message. The transport knows all other reasons.

use serde::{Deserialize, Serialize};

use crate::base::types::{Index, Term};

/// What has become of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum MessageOutcome {
    Delivered,
    Rejected,
    Ignored,
    Resent,
    Lost,
    Held,
}

impl MessageOutcome {
    /// Whether it happens when the message is sent, so that another outcome follows.
    pub(crate) fn is_at_sender(self) -> bool {
        matches!(self, MessageOutcome::Resent | MessageOutcome::Held)
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(
    tag = "code",
    rename_all = "kebab-case",
    rename_all_fields = "camelCase"
)]
pub(crate) enum Reason {
    Arrived,
    SentBeforeCut,
    SentBeforeKill,
    ConfirmsRead,

    StaleLeader {
        term: Term,
        current_term: Term,
    },
    NotAcceptedAsLeader,
    LogMismatch {
        prev_index: Index,
        prev_term: Term,
        last_index: Index,
    },
    ConflictsWithApplied {
        index: Index,
    },
    MissingChunk,
    DiskFailed,

    AlreadyStored,
    AlreadyMatched {
        match_index: Index,
    },
    StaleResponse {
        term: Term,
        current_term: Term,
    },
    NotLeader,
    NotFromFollower,
    NotCandidate,
    RepeatedVote,
    EarlierIncarnation,
    NotAwaited,

    Unacknowledged,

    LinkFault,
    DroppedByUser,
    ReceiverDown,
    SenderDown,
    ReceiverPaused,
    QueueFull,
    /// The machine was too slow or out of resources, so the run may differ from another one with the same seed.
    RealTimeout,

    Hold {
        is_duplicate: bool,
    },
}

impl Reason {
    pub(crate) fn outcome(&self) -> MessageOutcome {
        use Reason::*;

        match self {
            Arrived | SentBeforeCut | SentBeforeKill | ConfirmsRead => MessageOutcome::Delivered,
            StaleLeader { .. }
            | NotAcceptedAsLeader
            | LogMismatch { .. }
            | ConflictsWithApplied { .. }
            | MissingChunk
            | DiskFailed => MessageOutcome::Rejected,
            AlreadyStored
            | AlreadyMatched { .. }
            | StaleResponse { .. }
            | NotLeader
            | NotFromFollower
            | NotCandidate
            | RepeatedVote
            | EarlierIncarnation
            | NotAwaited => MessageOutcome::Ignored,
            Unacknowledged => MessageOutcome::Resent,
            LinkFault | DroppedByUser | ReceiverDown | SenderDown | ReceiverPaused | QueueFull
            | RealTimeout => MessageOutcome::Lost,
            Hold { .. } => MessageOutcome::Held,
        }
    }

    /// Whether a step reports it even for a heartbeat.
    pub(crate) fn is_never_idle(&self) -> bool {
        matches!(
            self,
            Reason::ConfirmsRead
                | Reason::StaleLeader { .. }
                | Reason::StaleResponse { .. }
                | Reason::EarlierIncarnation
                | Reason::DroppedByUser
                | Reason::RealTimeout
        )
    }
}
