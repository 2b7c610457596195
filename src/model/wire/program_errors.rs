//! `GET /api/errors`: the requests between a user's own nodes that failed, and what the nodes printed about them.
//!
//! `up` and `grade` show this before any advice. It is an observation: nothing here knows a language or its stack traces.

use serde::{Deserialize, Serialize};

use crate::base::event::event_text::{Lang, say};
use crate::base::text::{cut, join};
use crate::base::types::NodeId;

const MAX_LINE_CHARACTERS: usize = 160;

/// What has gone wrong inside your own nodes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ProgramErrors {
    /// The requests between nodes that failed, the most telling first. A missing response does not count if a fault has
    /// paused or killed one of the two nodes. A fault elsewhere may still be the cause.
    pub(crate) requests: Vec<FailedRequests>,
    /// Lines of standard error from the time of these requests, or else the last ones.
    pub(crate) stderr: Vec<ErrorLines>,
}

/// The requests with one method and path that failed in the same way.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct FailedRequests {
    /// The method and the path, such as `POST /internal/vote`.
    pub(crate) route: String,
    /// How they failed.
    pub(crate) failure: RequestFailure,
    /// The nodes that received them.
    pub(crate) receivers: Vec<NodeId>,
    /// How many there were.
    pub(crate) count: u64,
    /// The body of the last response, cut after about 2 KiB; empty without a response.
    pub(crate) response: String,
}

/// What the receiver of a request did.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub(crate) enum RequestFailure {
    /// It responded with an error.
    Status {
        /// The HTTP status, 400 or above.
        code: u16,
    },
    /// It closed the connection without a response.
    Closed,
    /// It did not respond in time, and was itself waiting for a peer.
    Blocked,
    /// It did not respond in time.
    Silent,
}

/// Lines that one node has printed on standard error, each once.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ErrorLines {
    /// The node.
    pub(crate) node: NodeId,
    /// Its lines, oldest first. `…` stands for those that are left out.
    pub(crate) lines: Vec<String>,
}

impl RequestFailure {
    /// Whether the handler itself has failed. Without a fault, no protocol wants that.
    fn is_of_handler(self) -> bool {
        matches!(
            self,
            RequestFailure::Status { code: 500 } | RequestFailure::Closed
        )
    }

    /// Lower is more telling. A status such as 409 or 503 may be part of a correct protocol.
    pub(crate) fn rank(self) -> u8 {
        match self {
            RequestFailure::Status { code: 500 } | RequestFailure::Closed => 0,
            RequestFailure::Blocked => 1,
            RequestFailure::Status {
                code: 400 | 404 | 405 | 501,
            } => 2,
            RequestFailure::Silent => 3,
            RequestFailure::Status { .. } => 4,
        }
    }
}

impl ProgramErrors {
    pub(crate) fn has_failed_handler(&self) -> bool {
        let mut failures = self.requests.iter().map(|requests| requests.failure);
        failures.any(RequestFailure::is_of_handler)
    }

    pub(crate) fn quotes(&self, line: &str) -> bool {
        let mut quoted = self.stderr.iter().flat_map(|printed| &printed.lines);
        quoted.any(|known| known == line)
    }

    /// The lines quote the program, and are not escaped.
    pub(crate) fn describe(&self, lang: Lang) -> Vec<String> {
        let requests = self.requests.iter().map(|requests| requests.describe(lang));
        let stderr = self.stderr.iter().flat_map(|lines| lines.describe(lang));

        requests.chain(stderr).collect()
    }

    /// Returns the same lines for the message of an error. Each begins with a line break.
    pub(crate) fn indented(&self) -> String {
        let lines = self.describe(Lang::En);

        join(lines.iter().map(|line| format!("\n  {line}")), "")
    }

    pub(crate) fn is_blocked(&self) -> bool {
        let first = self.requests.first();
        first.is_some_and(|requests| requests.failure == RequestFailure::Blocked)
    }

    /// Returns what to do about the most telling failure, if that is clear. It assumes that no fault has caused it.
    pub(crate) fn advice(&self, lang: Lang) -> Option<String> {
        let FailedRequests { route, failure, .. } = self.requests.first()?;

        match failure {
            _ if failure.is_of_handler() => Some(say!(
                lang,
                "First correct the error in the handler of {route}.",
                "Corrigez d'abord l'erreur dans le traitement de {route}."
            )),
            RequestFailure::Blocked => Some(say!(
                lang,
                "A node must respond while it waits for a peer. Do not call a peer while you hold a lock, or in a server's only thread.",
                "Un nœud doit répondre pendant qu'il attend un pair. N'appelez pas un pair en gardant un verrou, ni dans l'unique thread d'un serveur."
            )),
            _ => None,
        }
    }
}

impl FailedRequests {
    fn describe(&self, lang: Lang) -> String {
        let FailedRequests { route, count, .. } = self;
        let nodes = join(&self.receivers, ", ");

        let outcome = match self.failure {
            RequestFailure::Status { code } => {
                let body = join(self.response.split_whitespace(), " ");
                let body = cut(&body, MAX_LINE_CHARACTERS);
                say!(lang, "status {code} {body}", "statut {code} {body}")
            }
            RequestFailure::Closed => say!(
                lang,
                "the receiver closed the connection without a response",
                "le destinataire a fermé la connexion sans répondre"
            ),
            RequestFailure::Blocked => say!(
                lang,
                "no response in time, while the receiver was itself waiting for a peer",
                "pas de réponse à temps, pendant que le destinataire attendait lui-même un pair"
            ),
            RequestFailure::Silent => say!(lang, "no response in time", "pas de réponse à temps"),
        };

        let outcome = outcome.trim_end();
        say!(
            lang,
            "{route} to {nodes} ×{count}: {outcome}",
            "{route} vers {nodes} ×{count} : {outcome}",
            count
        )
    }
}

impl ErrorLines {
    fn describe(&self, lang: Lang) -> Vec<String> {
        let node = &self.node;
        let heading = say!(
            lang,
            "standard error of {node}:",
            "sortie d'erreur de {node} :"
        );

        let indent = |line: &String| format!("  {}", cut(line, MAX_LINE_CHARACTERS));
        [vec![heading], self.lines.iter().map(indent).collect()].concat()
    }
}
