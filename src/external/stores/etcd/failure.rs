//! Why a call to etcd failed, and what that proves about a write.

use http::StatusCode;

use super::json;
use crate::base::text;
use crate::client::data::{RequestError, WriteOutcome};

const MAX_QUOTED_CHARACTERS: usize = 300;

/// A write may have taken effect only after `LargeAnswer` and `Unknown`.
#[derive(Debug, Clone, thiserror::Error)]
pub(super) enum Failure {
    #[error("the port refuses connections")]
    ConnectionRefused,
    #[error("{0}")]
    NotSent(String),
    #[error("{1}")]
    Refused(Refusal, String),
    #[error("the answer has more than {0} bytes")]
    LargeAnswer(usize),
    #[error("{0}")]
    Unknown(String),
}

/// The errors that etcd returns before it proposes a write, or in place of applying it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Refusal {
    NoLeader,
    Unavailable,
    NeedsToken,
    WrongPassword,
    AuthDisabled,
    Denied,
    TooLarge,
    EmptyKey,
    Compacted,
}

impl Refusal {
    /// `database space exceeded` is absent on purpose: etcd may apply the write that crosses the quota.
    fn of(message: &str) -> Option<Refusal> {
        let message = message.strip_prefix("etcdserver: ").unwrap_or(message);

        Some(match message {
            "no leader" => Refusal::NoLeader,
            "too many requests"
            | "not capable"
            | "rpc not supported for learner"
            | "not leader"
            | "bad leader transferee" => Refusal::Unavailable,
            "user name is empty"
            | "invalid auth token"
            | "revision of auth store is old"
            | "auth: user name is empty"
            | "auth: invalid auth token"
            | "auth: revision in header is old" => Refusal::NeedsToken,
            "authentication failed, invalid user ID or password" => Refusal::WrongPassword,
            "authentication is not enabled" => Refusal::AuthDisabled,
            "permission denied" | "auth: permission denied" => Refusal::Denied,
            "request is too large" | "too many operations in txn request" => Refusal::TooLarge,
            // The answers to our writes hold no values, so for a write this message means the request.
            other if other.starts_with("grpc: received message larger than max") => {
                Refusal::TooLarge
            }
            "key is not provided" => Refusal::EmptyKey,
            "mvcc: required revision has been compacted" => Refusal::Compacted,
            _ => return None,
        })
    }
}

impl Failure {
    /// Reads an answer other than 200. The status alone proves nothing: a timeout is a 503 too.
    pub(super) fn of_answer(status: StatusCode, body: &[u8]) -> Failure {
        if status == StatusCode::NOT_FOUND {
            let why = "it has no JSON gateway at /v3; \
                name the client port of etcd 3.4 or later, with enable-grpc-gateway set to true";
            return Failure::Unknown(why.to_owned());
        }

        if body.starts_with(b"CommonName of client") {
            let why = "with authentication on, etcd's JSON gateway refuses a client certificate that has a Common Name; \
                use --user with a certificate that has none";
            return Failure::Refused(Refusal::Unavailable, why.to_owned());
        }

        // The error page of another program may quote the request, and so a password.
        let Ok(json::Error { message }) = serde_json::from_slice(body) else {
            return Failure::Unknown(format!("it answered {status}"));
        };
        match Refusal::of(&message) {
            Some(refusal) => Failure::Refused(refusal, message),
            None => Failure::Unknown(text::cut(&message, MAX_QUOTED_CHARACTERS)),
        }
    }

    pub(super) fn into_write_outcome(self) -> Result<WriteOutcome, RequestError> {
        match self {
            Failure::Refused(Refusal::NoLeader, _) => Ok(WriteOutcome::NotLeader {
                role: "follower".to_owned(),
                leader: None,
            }),
            Failure::Refused(
                Refusal::Denied | Refusal::NeedsToken | Refusal::WrongPassword,
                why,
            ) => Ok(WriteOutcome::Rejected(403, why)),
            Failure::Refused(Refusal::TooLarge, why) => Ok(WriteOutcome::Rejected(413, why)),
            Failure::Refused(Refusal::EmptyKey, why) => Ok(WriteOutcome::Rejected(400, why)),
            other => Err(other.into()),
        }
    }
}

impl From<Failure> for RequestError {
    fn from(failure: Failure) -> RequestError {
        match failure {
            Failure::ConnectionRefused => RequestError::ConnectionRefused,
            Failure::NotSent(why) | Failure::Refused(_, why) => RequestError::Unavailable(why),
            Failure::LargeAnswer(_) | Failure::Unknown(_) => {
                RequestError::OutcomeUnknown(failure.to_string())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::data::outcome_of;
    use crate::model::wire::outcome::Outcome::{NotDone, Unknown};

    #[test]
    fn only_known_messages_prove_that_a_write_was_not_done() {
        for (status, message, outcome) in [
            (503, "etcdserver: no leader", NotDone),
            (400, "etcdserver: request is too large", NotDone),
            (403, "etcdserver: permission denied", NotDone),
            (503, "etcdserver: request timed out", Unknown),
            (503, "etcdserver: leader changed", Unknown),
            (503, "etcdserver: server stopped", Unknown),
            (429, "etcdserver: mvcc: database space exceeded", Unknown),
            (408, "context canceled", Unknown),
            (404, "Not Found", Unknown),
        ] {
            let body = serde_json::json!({ "message": message }).to_string();
            let failure =
                Failure::of_answer(StatusCode::from_u16(status).unwrap(), body.as_bytes());
            assert_eq!(
                outcome_of(&failure.into_write_outcome()),
                outcome,
                "{message}"
            );
        }
    }
}
