//! The store client for Redis and Valkey. A node is a server and a sentinel.
//!
//! Redis keeps no versions, so the version of a key is a hash of its value.

mod connection;
pub(super) mod contents;
mod digest;
mod probe;
pub(crate) mod protocol;
pub(crate) mod resp;
mod scan;

use std::collections::BTreeMap;
use std::sync::Arc;

use redis::{Cmd, FromRedisValue, ToRedisArgs, Value as Reply, cmd};

use self::connection::{Connection, Pool};
use self::probe::{MASTER_NAME, SentinelView, ServerView};
use crate::base::task::{BoxFuture, boxed};
use crate::base::text;
use crate::base::types::{NodeId, Role};
use crate::base::value::{Key, Value};
use crate::client::data::{RequestError, WriteOptions, WriteOutcome};
use crate::model::wire::data::{Consistency, NodeStatus};
use crate::model::wire::store::ClientCapabilities;
use crate::stores::digest::Digest;
use crate::stores::{
    Endpoint, Page, RawEntry, ReadResult, Scan, StoreClient, WriteResult, bytes, unsupported,
};

/// The errors with which Redis refuses a command before it changes anything.
const REFUSALS: [&str; 11] = [
    "BUSY",
    "EXECABORT",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "NOAUTH",
    "NOPERM",
    "NOREPLICAS",
    "OOM",
    "READONLY",
    "WRONGTYPE",
];

/// Returns a client of nodes that have the ports `client` and `sentinel`. It connects at the first request.
pub(crate) fn connect(endpoints: &[Endpoint]) -> Result<Arc<dyn StoreClient>, String> {
    let nodes = endpoints.iter().map(Node::new).collect::<Result<_, _>>()?;
    Ok(Arc::new(RedisClient { nodes }))
}

struct RedisClient {
    nodes: Vec<Node>,
}

struct Node {
    id: NodeId,
    /// The address by which replicas and sentinels name the server.
    advertised: String,
    server: Pool,
    sentinel: Pool,
}

impl Node {
    fn new(endpoint: &Endpoint) -> Result<Node, String> {
        let address = |ports: &BTreeMap<String, String>, name: &str| {
            ports.get(name).cloned().ok_or_else(|| {
                format!(
                    "the store client for Redis needs a port named \"{name}\": add it to the recipe"
                )
            })
        };
        Ok(Node {
            id: endpoint.id.clone(),
            advertised: address(&endpoint.advertised, "client")?,
            server: Pool::new(address(&endpoint.dial, "client")?),
            sentinel: Pool::new(address(&endpoint.dial, "sentinel")?),
        })
    }
}

impl StoreClient for RedisClient {
    fn capabilities(&self) -> ClientCapabilities {
        ClientCapabilities {
            reads: vec![Consistency::Local, Consistency::Leader],
            compare_and_set: true,
            leaders: true,
            scan: true,
            ..ClientCapabilities::default()
        }
    }

    fn probe<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Result<NodeStatus, RequestError>> {
        boxed(async move {
            let node = self.node(node)?;
            let server = ServerView::fetch(&node.server).await?;
            // Without this answer, the node would seem to disagree about the leader.
            let sentinel = SentinelView::fetch(&node.sentinel).await.ok_or_else(|| {
                RequestError::Unavailable(format!("its sentinel gives no state of {MASTER_NAME}"))
            })?;
            Ok(NodeStatus {
                node_id: node.id.clone(),
                role: if server.is_master {
                    Role::Leader
                } else {
                    Role::Follower
                },
                term: sentinel.term(&server, &node.advertised),
                leader_id: sentinel.leader(&server).and_then(|at| self.node_at(at)),
                total_keys: server.keys,
                keys: None,
                detail: None,
            })
        })
    }

    fn get<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        consistency: Consistency,
    ) -> BoxFuture<'a, ReadResult> {
        boxed(async move {
            let Some(stored) = self.read(node, key, consistency).await? else {
                return Ok(None);
            };
            let value = bytes::from_stored(&stored).ok_or_else(|| {
                let key = key.as_str();
                RequestError::Unavailable(format!(
                    "the value of {key:?} is not UTF-8: read it with redis-cli"
                ))
            })?;
            Ok(Some((value, Some(version(&stored)))))
        })
    }

    fn put<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        value: &'a Value,
        options: &'a WriteOptions,
    ) -> BoxFuture<'a, WriteResult> {
        boxed(async move {
            let stored = bytes::to_stored(value);
            let value = Some(stored.as_slice());
            self.write(
                node,
                &Write {
                    key: key.as_str(),
                    value,
                    options,
                },
            )
            .await
        })
    }

    fn delete<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        options: &'a WriteOptions,
    ) -> BoxFuture<'a, WriteResult> {
        boxed(async move {
            self.write(
                node,
                &Write {
                    key: key.as_str(),
                    value: None,
                    options,
                },
            )
            .await
        })
    }

    fn scan<'a>(
        &'a self,
        node: &'a NodeId,
        scan: &'a Scan,
    ) -> BoxFuture<'a, Result<Page, RequestError>> {
        boxed(async move { scan::page(&self.node(node)?.server, scan).await })
    }

    fn digest<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Result<Digest, RequestError>> {
        boxed(async move { digest::read(&self.node(node)?.server).await })
    }

    fn put_all<'a>(
        &'a self,
        node: &'a NodeId,
        entries: &'a [RawEntry],
    ) -> BoxFuture<'a, Result<(), RequestError>> {
        boxed(async move {
            if entries.is_empty() {
                return Ok(());
            }
            let pairs: Vec<_> = entries
                .iter()
                .map(|entry| (&entry.key, &entry.value))
                .collect();
            let [reply] = self
                .node(node)?
                .server
                .send([command("MSET", pairs)])
                .await?;
            parse(reply)
        })
    }
}

impl RedisClient {
    fn node(&self, id: &NodeId) -> Result<&Node, RequestError> {
        let node = self.nodes.iter().find(|node| node.id == *id);
        node.ok_or_else(|| RequestError::Unavailable(format!("the cluster has no node {id}")))
    }

    fn node_at(&self, address: &str) -> Option<NodeId> {
        let node = self.nodes.iter().find(|node| node.advertised == address)?;
        Some(node.id.clone())
    }

    /// Returns the master that a replica names in its reply to `ROLE`.
    fn master_in(&self, role: &Reply) -> Option<NodeId> {
        let [_, Reply::BulkString(host), Reply::Int(port), ..] = role.as_sequence()? else {
            return None;
        };
        self.node_at(&format!("{}:{port}", String::from_utf8_lossy(host)))
    }

    fn not_leader(&self, role: &Reply) -> WriteOutcome {
        WriteOutcome::NotLeader {
            role: Role::Follower.to_string(),
            leader: self.master_in(role).map(|id| id.to_string()),
        }
    }

    async fn read(
        &self,
        node: &NodeId,
        key: &Key,
        consistency: Consistency,
    ) -> Result<Option<Vec<u8>>, RequestError> {
        if consistency == Consistency::Linearizable {
            return Err(unsupported(
                "read linearizably: use the consistency leader or local",
            ));
        }
        let commands = [command("GET", key.as_str()), cmd("ROLE")];
        let [reply, role] = self.node(node)?.server.send(commands).await?;
        if consistency == Consistency::Leader && !is_master(&role)? {
            return Err(RequestError::Unavailable(match self.master_in(&role) {
                Some(leader) => format!("it is a follower; {leader} leads"),
                None => "it is a follower and knows no leader".to_owned(),
            }));
        }
        parse_for_key(reply, key.as_str().as_bytes())
    }

    async fn write(&self, node: &NodeId, write: &Write<'_>) -> Result<WriteOutcome, RequestError> {
        if write.options.idempotency_key.is_some() {
            return Err(unsupported("use idempotency keys"));
        }
        let server = &self.node(node)?.server;
        if write.options.if_absent || write.options.if_version.is_some() {
            let mut connection = server.take().await?;
            let outcome = self.write_if(&mut connection, write).await?;
            server.release(connection);
            return Ok(outcome);
        }
        let [reply, role] = server.send([write.command(), cmd("ROLE")]).await?;
        match error_code(&reply) {
            Some("READONLY") => Ok(self.not_leader(&role)),
            _ => write.outcome(reply),
        }
    }

    /// Checks the precondition, and writes in a transaction that Redis aborts if the key has changed since.
    async fn write_if(
        &self,
        connection: &mut Connection,
        write: &Write<'_>,
    ) -> Result<WriteOutcome, RequestError> {
        if let Some(refusal) = self.watch(connection, write).await.map_err(not_written)? {
            return Ok(refusal);
        }
        let [begun, queued, executed] = connection
            .send([cmd("MULTI"), write.command(), cmd("EXEC")])
            .await?;
        if error_code(&begun).is_some() {
            // Redis has then treated the write as a command of its own.
            return write.outcome(queued);
        }
        parse::<()>(queued)?;
        match parse::<Option<(Reply,)>>(executed)? {
            Some((reply,)) => write.outcome(reply),
            // An abort does not prove that the precondition fails: another client may have written the same value.
            None => self
                .watch(connection, write)
                .await
                .map_err(not_written)?
                .ok_or_else(|| {
                    RequestError::Unavailable(
                        "another client wrote the key at the same time".to_owned(),
                    )
                }),
        }
    }

    /// Watches the key. Returns the outcome of `write` if the role or the precondition forbids it.
    async fn watch(
        &self,
        connection: &mut Connection,
        write: &Write<'_>,
    ) -> Result<Option<WriteOutcome>, RequestError> {
        let Write { key, options, .. } = write;
        // The connection still watches the key of an earlier precondition that failed.
        let commands = [
            cmd("UNWATCH"),
            command("WATCH", key),
            command("GET", key),
            cmd("ROLE"),
        ];
        let [_, watched, stored, role] = connection.send(commands).await?;
        if !is_master(&role)? {
            return Ok(Some(self.not_leader(&role)));
        }
        parse::<()>(watched)?;
        let stored: Option<Vec<u8>> = parse_for_key(stored, key.as_bytes())?;
        let current = stored.as_deref().map(version);
        let fails = (options.if_absent && current.is_some())
            || (options.if_version.is_some() && options.if_version != current);
        Ok(fails.then_some(WriteOutcome::PreconditionFailed(current)))
    }
}

struct Write<'a> {
    key: &'a str,
    /// `None` deletes the key.
    value: Option<&'a [u8]>,
    options: &'a WriteOptions,
}

impl Write<'_> {
    fn command(&self) -> Cmd {
        match self.value {
            Some(value) => command("SET", (self.key, value)),
            None => command("DEL", self.key),
        }
    }

    fn outcome(&self, reply: Reply) -> Result<WriteOutcome, RequestError> {
        match (self.value, parse(reply)?) {
            (Some(_), Reply::Okay) | (None, Reply::Int(1)) => Ok(WriteOutcome::Applied {
                body: String::new(),
                version: self.value.map(version),
            }),
            (None, Reply::Int(0)) => Ok(WriteOutcome::NoSuchKey),
            (_, other) => Err(unexpected(&format!("{other:?}"))),
        }
    }
}

fn command(name: &str, arguments: impl ToRedisArgs) -> Cmd {
    let mut command = cmd(name);
    command.arg(arguments);
    command
}

fn version(stored: &[u8]) -> String {
    let hash = hmac_sha256::Hash::hash(stored);
    hash[..8].iter().map(|byte| format!("{byte:02x}")).collect()
}

fn is_master(role: &Reply) -> Result<bool, RequestError> {
    let role: Vec<Reply> = parse(role.clone())?;
    Ok(matches!(role.first(), Some(Reply::BulkString(name)) if name == b"master"))
}

fn error_code(reply: &Reply) -> Option<&str> {
    match reply {
        Reply::ServerError(error) => Some(error.code()),
        _ => None,
    }
}

/// Converts a reply. An error of the server becomes the outcome that it proves.
fn parse<T: FromRedisValue>(reply: Reply) -> Result<T, RequestError> {
    let Reply::ServerError(error) = reply else {
        return T::from_redis_value(reply).map_err(|error| unexpected(&error.to_string()));
    };
    let (code, details) = (error.code(), error.details().unwrap_or_default());
    let why = format!("it answered {code} {}", details.trim_end_matches('.'));
    if REFUSALS.contains(&code) {
        Err(RequestError::Unavailable(why))
    } else {
        Err(RequestError::OutcomeUnknown(why))
    }
}

fn parse_for_key<T: FromRedisValue>(reply: Reply, key: &[u8]) -> Result<T, RequestError> {
    if error_code(&reply) == Some("WRONGTYPE") {
        return Err(RequestError::Unavailable(format!(
            "the key {:?} holds a list, a hash or another type, and cluster reads only strings: use redis-cli for it",
            String::from_utf8_lossy(key)
        )));
    }
    parse(reply)
}

fn unexpected(what: &str) -> RequestError {
    RequestError::OutcomeUnknown(format!(
        "it gave an unexpected answer: {}",
        text::cut(what, 200)
    ))
}

/// Converts the failure of a step that only reads.
fn not_written(error: RequestError) -> RequestError {
    match error {
        RequestError::OutcomeUnknown(why) => {
            RequestError::Unavailable(format!("the precondition was not checked: {why}"))
        }
        other => other,
    }
}
