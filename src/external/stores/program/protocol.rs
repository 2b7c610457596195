//! The lines that a client program reads and prints.

use serde::{Deserialize, Deserializer, Serialize};

use crate::base::text;
use crate::base::types::{NodeId, Role, Term};
use crate::client::data::{RequestError, WriteOutcome};
use crate::model::wire::data::Consistency;

const MAX_VERSION_BYTES: usize = 200;
const MAX_QUOTED_CHARACTERS: usize = 200;
const MAX_ERROR_CHARACTERS: usize = 500;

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

/// As in Jepsen: the operation was done, was not done, or may have been done.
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
    /// `Some(None)` is null, which says that the key is absent. A forgotten field must not say that.
    #[serde(default, deserialize_with = "present")]
    pub(super) value: Option<Option<String>>,
    pub(super) version: Option<String>,
    /// `Some(None)` is null, which says that the node knows no leader.
    #[serde(default, deserialize_with = "present")]
    pub(super) leader: Option<Option<NodeId>>,
    pub(super) term: Option<Term>,
}

/// Tells a field that is null from one that is missing.
fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    field: D,
) -> Result<Option<Option<T>>, D::Error> {
    Option::deserialize(field).map(Some)
}

impl Response {
    /// Reads the response to the request `id`. The error says what the program did.
    pub(super) fn parse(line: &[u8], id: u64) -> Result<Response, String> {
        let response = serde_json::from_slice::<Response>(line)
            .map_err(|error| text::cut(&error.to_string(), MAX_QUOTED_CHARACTERS))
            .and_then(|response| response.validate(id));

        response.map_err(|problem| {
            let line = text::cut(String::from_utf8_lossy(line).trim(), MAX_QUOTED_CHARACTERS);
            format!("printed `{line}`, which is no valid response ({problem})")
        })
    }

    fn validate(self, id: u64) -> Result<Response, String> {
        if self.id != id {
            return Err(format!("the request has the id {id}"));
        }
        if !self.version.as_deref().is_none_or(fits_etag) {
            return Err(format!(
                "a version has 1 to {MAX_VERSION_BYTES} ASCII letters, digits or signs of -_.:+/="
            ));
        }
        if self.completion == Completion::Ok && self.error.is_some() {
            return Err("it is \"ok\" and has an \"error\"".to_owned());
        }
        Ok(self)
    }

    pub(super) fn into_ok(self) -> Result<Response, RequestError> {
        let why = self
            .error
            .as_deref()
            .unwrap_or("the client program gave no reason");
        let why = text::cut(why, MAX_ERROR_CHARACTERS);

        match self.completion {
            Completion::Ok => Ok(self),
            Completion::Fail if why == "refused" => Err(RequestError::ConnectionRefused),
            Completion::Fail => Err(RequestError::Unavailable(why)),
            Completion::Info => Err(RequestError::OutcomeUnknown(why)),
        }
    }

    /// Reads the response to a write. The protocol gives some errors of a `fail` a meaning of their own.
    pub(super) fn into_outcome(self, request: &Request) -> Result<WriteOutcome, RequestError> {
        let failure = match self.completion {
            Completion::Fail => self.error.as_deref(),
            Completion::Ok | Completion::Info => None,
        };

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
            _ => {
                // Any other `fail`, and each `info`, ends here as an error.
                let acknowledged = self.into_ok()?;
                WriteOutcome::Applied {
                    body: String::new(),
                    version: acknowledged.version,
                }
            }
        })
    }
}

/// The gateway sends a version in the header `ETag`.
fn fits_etag(version: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.:+/=".contains(c);
    (1..=MAX_VERSION_BYTES).contains(&version.len()) && version.chars().all(is_allowed)
}
