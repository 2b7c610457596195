//! What a request can do to the data, and what its answer shows.
//!
//! A parser reads the [`Access`] from the request, and [`Shown`] from the answer. An [`Effect`] sums up the second in
//! three cases. A report claims that a request took effect, or that it changed nothing, only if the answer shows it.

use serde::{Deserialize, Serialize};

use crate::base::types::NodeId;
use crate::model::wire::triggers::Moment;

/// What a request can do, from the most harmless to repeat to the least.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Access {
    Reads,
    /// It sets data to the values that it carries. The same request again leaves the same data.
    Overwrites,
    #[default]
    Any,
}

/// Whether a request has changed data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Effect {
    #[default]
    None,
    Possible,
    Certain,
}

/// What the answer to a request shows. The JSON has it in fixed words. A reader of the JSON gets a `Status` as `Other`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", from = "String")]
pub(crate) enum Shown {
    TookEffect,
    /// The request can change data, and its answer does not show whether it did.
    MayHaveTakenEffect,
    ChangedNothing,
    /// It succeeded, and is not known to write.
    Executed,
    Autocommitted,
    InTransaction,
    /// An HTTP status that shows no success.
    Status(u16),
    /// Any other answer that shows no success, in words.
    Other(String),
}

impl From<Shown> for String {
    fn from(shown: Shown) -> String {
        match shown {
            Shown::TookEffect => "took effect".to_owned(),
            Shown::MayHaveTakenEffect => "may have taken effect".to_owned(),
            Shown::ChangedNothing => "changed nothing".to_owned(),
            Shown::Executed => "was executed".to_owned(),
            Shown::Autocommitted => "took effect in autocommit".to_owned(),
            Shown::InTransaction => "ran inside a transaction".to_owned(),
            Shown::Status(status) => format!("was answered with {status}"),
            Shown::Other(words) => words,
        }
    }
}

impl From<String> for Shown {
    fn from(words: String) -> Shown {
        let mut fixed = [
            Shown::TookEffect,
            Shown::MayHaveTakenEffect,
            Shown::ChangedNothing,
            Shown::Executed,
            Shown::Autocommitted,
            Shown::InTransaction,
        ]
        .into_iter();
        let found = fixed.find(|it| String::from(it.clone()) == words);
        found.unwrap_or(Shown::Other(words))
    }
}

/// What an answer shows about its request.
pub(crate) struct Answer {
    /// `Applied` or `Answered`.
    pub(crate) moment: Moment,
    pub(crate) outcome: Shown,
    /// How many bytes the client sent, if the request is a turn.
    pub(crate) size: Option<usize>,
    pub(crate) effect: SqlEffect,
}

/// What PostgreSQL's answer shows besides the outcome.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SqlEffect {
    /// Tells the transactions of one connection apart.
    pub(crate) transaction: Option<u64>,
    /// Whether the request changed rows, for good or not.
    pub(crate) on_rows: Effect,
    /// A rollback to a savepoint undoes so many of the earlier requests of its connection.
    pub(crate) undone: u64,
    /// The request was a login with a wrong password, or with none.
    pub(crate) refuses_password: bool,
}

impl Answer {
    pub(crate) fn applied(outcome: Shown) -> Answer {
        Answer::new(Moment::Applied, outcome)
    }

    pub(crate) fn answered(words: impl Into<String>) -> Answer {
        Answer::new(Moment::Answered, Shown::Other(words.into()))
    }

    pub(crate) fn new(moment: Moment, outcome: Shown) -> Answer {
        Answer {
            moment,
            outcome,
            size: None,
            effect: SqlEffect::default(),
        }
    }

    /// For an answer in bytes that the proxy does not understand.
    pub(crate) fn unread(node: &NodeId) -> Answer {
        Answer::answered(format!("reached {node}"))
    }
}
