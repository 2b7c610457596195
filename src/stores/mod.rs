//! [`StoreClient`] executes operations on the nodes of any store, and probes them. `sites` implements it for our
//! multi-leader nodes, and `external/stores` for outside stores.

pub(crate) mod bytes;
pub(crate) mod digest;
pub(crate) mod responses;
pub(crate) mod sites;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use self::digest::Digest;
use self::responses::ResponseLog;
use crate::base::event::event_text::{Lang, say};
use crate::base::task::{BoxFuture, boxed};
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::client::data::{RequestError, WriteOptions, WriteOutcome};
use crate::model::wire::data::{Consistency, NodeStatus};
use crate::model::wire::omission::Omission;
use crate::model::wire::store::ClientCapabilities;

/// The value of a key and its version; `None` if the key does not exist.
pub(crate) type ReadResult = Result<Option<(Value, Option<String>)>, RequestError>;
/// The concurrent values of a key, and their version.
pub(crate) type SiblingsResult = Result<(Vec<Value>, Option<String>), RequestError>;
pub(crate) type WriteResult = Result<WriteOutcome, RequestError>;

/// A client of all nodes of one cluster. Many tasks use it at once, and may drop its futures at any time.
///
/// It sends a write at most once. It reports "not done" only if the store proves that; every other failure of a write
/// is [`RequestError::OutcomeUnknown`]. Versions are opaque text that fits into an `ETag`.
pub(crate) trait StoreClient: Send + Sync {
    fn capabilities(&self) -> ClientCapabilities;

    /// Returns the latest bad answer, and forgets it. Only a client that speaks HTTP by routes keeps one.
    fn take_bad_answer(&self) -> Option<BadAnswer> {
        None
    }

    /// Adds each further read and write to `log`. Only a client that speaks HTTP by routes does so.
    fn log_responses(&self, _log: &ResponseLog) {}

    /// Returns a user's own routes, if the client follows such.
    fn recognizer(&self) -> Option<Arc<dyn Recognizer>> {
        None
    }

    /// Returns what `node` itself believes, without asking other nodes.
    fn probe<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Result<NodeStatus, RequestError>>;

    fn get<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        consistency: Consistency,
    ) -> BoxFuture<'a, ReadResult>;

    fn get_siblings<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        consistency: Consistency,
    ) -> BoxFuture<'a, SiblingsResult> {
        boxed(async move {
            let found = self.get(node, key, consistency).await?;
            Ok(found
                .map(|(value, version)| (vec![value], version))
                .unwrap_or_default())
        })
    }

    /// The body of [`WriteOutcome::Applied`] is not used.
    fn put<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        value: &'a Value,
        options: &'a WriteOptions,
    ) -> BoxFuture<'a, WriteResult>;

    fn delete<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        options: &'a WriteOptions,
    ) -> BoxFuture<'a, WriteResult>;

    /// Returns one page of the keys that `node` holds.
    fn scan<'a>(
        &'a self,
        _node: &'a NodeId,
        _scan: &'a Scan,
    ) -> BoxFuture<'a, Result<Page, RequestError>> {
        boxed(async move { Err(unsupported("list keys")) })
    }

    /// Reads all data of `node`, for a comparison with other nodes.
    fn digest<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Result<Digest, RequestError>> {
        boxed(async move {
            let (mut scan, mut digest) = (Scan::default(), Digest::default());
            loop {
                let page = self.scan(node, &scan).await?;
                for entry in page.entries {
                    digest.add(entry.key, entry.value, None);
                }
                scan.cursor = page.next;
                if scan.cursor.is_none() {
                    return Ok(digest);
                }
            }
        })
    }

    /// Writes `entries` in their order, byte for byte. After an error any of them may have been written.
    fn put_all<'a>(
        &'a self,
        _node: &'a NodeId,
        _entries: &'a [RawEntry],
    ) -> BoxFuture<'a, Result<(), RequestError>> {
        boxed(async move { Err(unsupported("import keys")) })
    }

    /// Asks `leader` to hand over to `to`.
    fn transfer<'a>(
        &'a self,
        _leader: &'a NodeId,
        _to: &'a NodeId,
    ) -> BoxFuture<'a, Result<(), RequestError>> {
        boxed(async move { Err(unsupported("transfer the leadership")) })
    }
}

/// Reads the requests of clients, so that a trigger can select them.
pub(crate) trait Recognizer: std::fmt::Debug + Send + Sync {
    /// Returns the operation (`PUT`, `DELETE` or `GET`) and the key. `target` is the path with its query.
    fn recognize(&self, method: &str, target: &str, body: &[u8]) -> Option<(&'static str, String)>;
}

/// Imports `entries` with one write each, through an `api` that takes only text.
pub(crate) async fn put_each(
    client: &dyn StoreClient,
    node: &NodeId,
    entries: &[RawEntry],
    api: &str,
) -> Result<(), RequestError> {
    for RawEntry { key, value } in entries {
        let failed = |why: &str| {
            RequestError::OutcomeUnknown(format!("cannot write \"{}\": {why}", key.escape_ascii()))
        };
        let (Ok(key), Some(value)) = (str::from_utf8(key), bytes::from_stored(value)) else {
            return Err(failed(&format!("{api} takes only UTF-8")));
        };
        let (key, options) = (Key::new(key), WriteOptions::default());
        match client.put(node, &key, &value, &options).await? {
            WriteOutcome::Applied { .. } => {}
            WriteOutcome::Rejected(_, why) => return Err(failed(&why)),
            _ => return Err(failed("the node does not lead")),
        }
    }
    Ok(())
}

pub(crate) fn unsupported(what: &str) -> RequestError {
    RequestError::Unavailable(format!("the client of this store cannot {what}"))
}

/// The ports of one node by their names in the recipe, each as `host:port`.
#[derive(Debug, Clone)]
pub(crate) struct Endpoint {
    pub(crate) id: NodeId,
    /// Where this client connects.
    pub(crate) dial: BTreeMap<String, String>,
    /// The addresses by which other nodes know this one.
    pub(crate) advertised: BTreeMap<String, String>,
}

/// The two ways to the nodes of a cluster.
#[derive(Clone)]
pub(crate) struct StoreClients {
    /// Passes the proxy as any client does, so `client` faults affect it.
    pub(crate) client: Arc<dyn StoreClient>,
    /// Reaches the nodes directly.
    pub(crate) observer: Arc<dyn StoreClient>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Badness {
    /// A correct node may answer so until a leader is ready.
    Temporary,
    /// It looks wrong, but a user's routes need not list every refusal of a new leader.
    Suspect,
    /// The chapter's contract forbids it at any time.
    Wrong,
}

pub(crate) struct BadAnswer {
    pub(crate) badness: Badness,
    /// Such as `it answered 400 Bad Request`.
    pub(crate) text: String,
    pub(crate) node: NodeId,
    pub(crate) key: Key,
}

/// Why a running node gives no status.
#[derive(Debug, Clone)]
pub(crate) enum ProbeFailure {
    /// No whole answer came within this time.
    Silent(Duration),
    Closed,
    /// The text describes the answer.
    Wrong(String),
    /// The same for an answer that is no attempt at the chapter's status.
    OtherRoutes(String),
}

impl From<RequestError> for ProbeFailure {
    fn from(error: RequestError) -> ProbeFailure {
        use RequestError::{ConnectionRefused, OutcomeUnknown, Unavailable, UnexpectedResponse};
        match error {
            ConnectionRefused => ProbeFailure::Closed,
            UnexpectedResponse(why) | OutcomeUnknown(why) | Unavailable(why) => {
                ProbeFailure::Wrong(why)
            }
        }
    }
}

impl ProbeFailure {
    pub(crate) fn describe(&self, lang: Lang) -> String {
        match self {
            ProbeFailure::Silent(limit) => say!(
                lang,
                "it gave no answer within {limit:?}, so it hangs or waits for another node",
                "il n'a pas répondu en {limit:?}, donc il est bloqué ou attend un autre nœud",
                limit
            ),
            ProbeFailure::Closed => say!(
                lang,
                "it runs, but has closed its port",
                "il tourne, mais a fermé son port"
            ),
            ProbeFailure::Wrong(why) => why.clone(),
            ProbeFailure::OtherRoutes(why) => say!(
                lang,
                "{why} (so it has other routes than the chapter)",
                "{why} (il a donc d'autres routes que le chapitre)"
            ),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Scan {
    pub(crate) prefix: Vec<u8>,
    /// [`Page::next`] of the page before.
    pub(crate) cursor: Option<String>,
    /// Whether the values stay empty.
    pub(crate) keys_only: bool,
    /// Whether the keys must include every acknowledged write, if the store can ensure that.
    pub(crate) is_latest: bool,
    /// Whether to fill [`Page::omitted`].
    pub(crate) with_omissions: bool,
}

/// Some keys. The client chooses how many, so that a page takes a few MiB at most.
#[derive(Debug, Clone, Default)]
pub(crate) struct Page {
    pub(crate) entries: Vec<RawEntry>,
    /// `None` on the last page.
    pub(crate) next: Option<String>,
    /// Pages that differ in this text do not belong together.
    pub(crate) run: Option<String>,
    /// What this page has found, and no earlier one.
    pub(crate) omitted: Vec<Omission>,
}

/// A key and its value as the store holds them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RawEntry {
    pub(crate) key: Vec<u8>,
    pub(crate) value: Vec<u8>,
}
