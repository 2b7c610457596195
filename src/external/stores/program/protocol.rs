//! The lines that a client program reads and prints.

use serde::{Deserialize, Deserializer, Serialize};

use crate::base::text;
use crate::base::types::{NodeId, Role, Term};
use crate::client::data::{RequestError, WriteOutcome};
use crate::model::wire::data::Consistency;

const MAX_VERSION_BYTES: usize = 200;

/// Values travel as strings, so that no JSON library changes their numbers or the order of their fields.
#[derive(Clone, Serialize)]
#[serde(tag = "f", rename_all = "lowercase")]
pub(super) enum Request {
    Probe,
    Read {
        key: String,
        consistency: Consistency,
    },
    Write {
        key: String,
        value: String,
    },
    Delete {
        key: String,
    },
    Cas {
        key: String,
        /// `None` deletes the key.
        value: Option<String>,
        /// The version that the key must have; `None` if it must be absent.
        expected: Option<String>,
    },
}

impl Request {
    pub(super) fn line(&self, id: u64) -> Vec<u8> {
        #[derive(Serialize)]
        struct Numbered<'a> {
            id: u64,
            #[serde(flatten)]
            request: &'a Request,
        }
        let numbered = Numbered { id, request: self };
        let mut line = serde_json::to_vec(&numbered).expect("a request is always JSON");
        line.push(b'\n');
        line
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Completion {
    Ok,
    Fail,
    Info,
}

#[derive(Debug, Deserialize)]
pub(super) struct Response {
    id: u64,
    #[serde(rename = "type")]
    completion: Completion,
    error: Option<String>,
    /// Null says that the key is absent. A forgotten field must not say that.
    #[serde(default, deserialize_with = "present")]
    pub(super) value: Option<Option<String>>,
    pub(super) version: Option<String>,
    #[serde(default, deserialize_with = "present")]
    pub(super) leader: Option<Option<NodeId>>,
    pub(super) term: Option<Term>,
}

fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    field: D,
) -> Result<Option<Option<T>>, D::Error> {
    Option::deserialize(field).map(Some)
}

impl Response {
    /// Reads the response to the request `id`. The error says what the program did.
    pub(super) fn parse(line: &[u8], id: u64) -> Result<Response, String> {
        let problem = match serde_json::from_slice::<Response>(line) {
            Err(error) => text::cut(&error.to_string(), 200),
            Ok(response) if response.id != id => format!("the request has the id {id}"),
            Ok(response) if !response.version.as_deref().is_none_or(fits_etag) => {
                format!(
                    "a version has 1 to {MAX_VERSION_BYTES} ASCII letters, digits or signs of -_.:+/="
                )
            }
            Ok(response) if response.completion == Completion::Ok && response.error.is_some() => {
                "it is \"ok\" and has an \"error\"".to_owned()
            }
            Ok(response) => return Ok(response),
        };
        let line = text::cut(String::from_utf8_lossy(line).trim(), 200);
        Err(format!(
            "printed `{line}`, which is no valid response ({problem})"
        ))
    }

    pub(super) fn into_ok(self) -> Result<Response, RequestError> {
        let why = self
            .error
            .as_deref()
            .unwrap_or("the client program gave no reason");
        let why = text::cut(why, 500);
        match self.completion {
            Completion::Ok => Ok(self),
            Completion::Fail if why == "refused" => Err(RequestError::ConnectionRefused),
            Completion::Fail => Err(RequestError::Unavailable(why)),
            Completion::Info => Err(RequestError::OutcomeUnknown(why)),
        }
    }

    pub(super) fn into_outcome(self, request: &Request) -> Result<WriteOutcome, RequestError> {
        let failure = self
            .error
            .as_deref()
            .filter(|_| self.completion == Completion::Fail);
        Ok(match (failure, request) {
            (Some("conflict"), Request::Cas { .. }) => {
                WriteOutcome::PreconditionFailed(self.version)
            }
            (Some("not-found"), Request::Delete { .. } | Request::Cas { value: None, .. }) => {
                WriteOutcome::NoSuchKey
            }
            (Some("not-leader"), _) => WriteOutcome::NotLeader {
                role: Role::Follower.to_string(),
                leader: self.leader.flatten().map(|id| id.to_string()),
            },
            _ => WriteOutcome::Applied {
                body: String::new(),
                version: self.into_ok()?.version,
            },
        })
    }
}

fn fits_etag(version: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.:+/=".contains(c);
    (1..=MAX_VERSION_BYTES).contains(&version.len()) && version.chars().all(is_allowed)
}
