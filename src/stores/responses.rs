//! The responses of a user's program, each with what its store client took it for.
//!
//! A history says only that a write was acknowledged or refused. That rests on a reading of the response, which may be
//! wrong, so a grader keeps the responses and quotes them with a failure.

use std::sync::Arc;

use crate::base::sync::Mutex;
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Method {
    Get,
    Put(Value),
    Delete,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Meaning {
    Acknowledged,
    /// The request had no effect.
    Refused,
    Absent,
    Found(Value),
    /// A write has an unknown outcome, or a read has failed.
    Unclear,
}

/// What has given a response its meaning.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Rule {
    /// The contract of the course chapter.
    Contract,
    /// A list in `[answers]`. `place` is a text such as `routes.toml, line 7`.
    Listed { list: &'static str, place: String },
    /// The default for a list that the routes in `file` lack.
    Default { list: &'static str, file: String },
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Response {
    /// Such as `404 Not Found: no such key`.
    pub(crate) quoted: String,
    pub(crate) meaning: Meaning,
    pub(crate) rule: Rule,
}

#[derive(Debug, Clone)]
pub(crate) struct LoggedRequest {
    pub(crate) node: NodeId,
    pub(crate) key: Key,
    pub(crate) method: Method,
    /// In microseconds since 1970.
    pub(crate) sent_at: u64,
    pub(crate) response: Option<Response>,
}

/// The requests of all clients that share this log, in the order in which they were sent.
#[derive(Clone, Default)]
pub(crate) struct ResponseLog(Arc<Mutex<Vec<LoggedRequest>>>);

impl ResponseLog {
    /// Adds a request that has no response yet, and returns its number.
    pub(crate) fn begin(&self, node: &NodeId, key: &Key, method: Method) -> usize {
        let since_epoch = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();

        let mut requests = self.0.lock();
        requests.push(LoggedRequest {
            node: node.clone(),
            key: key.clone(),
            method,
            sent_at: since_epoch.as_micros() as u64,
            response: None,
        });
        requests.len() - 1
    }

    pub(crate) fn complete(&self, number: usize, response: Response) {
        self.0.lock()[number].response = Some(response);
    }

    pub(crate) fn requests(&self) -> Vec<LoggedRequest> {
        self.0.lock().clone()
    }
}
