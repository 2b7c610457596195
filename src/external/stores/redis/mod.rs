//! The store client for Redis and Valkey. A node is a server and a sentinel.
//!
//! Redis keeps no versions, so the version of a key is a hash of its value.
//!
//! The term of a node is the configuration epoch of its sentinel. Redis rewrites its configuration files, so a `--set`
//! of an earlier start can persist in a data directory.

pub(crate) mod catalogue;
mod command;
mod connection;
pub(super) mod contents;
mod digest;
mod keyspace;
mod omissions;
mod probe;
pub(crate) mod protocol;
mod reply;
pub(crate) mod resp;
mod scan;
mod tables;
mod writes;

use std::collections::BTreeMap;
use std::sync::Arc;

use redis::{Value as Reply, cmd};

use self::command::command;
use self::connection::Pool;
use self::probe::{MASTER_NAME, SentinelView, ServerView};
use self::reply::{is_master, parse, parse_for_key};
use self::writes::Write;
use crate::base::task::{BoxFuture, boxed};
use crate::base::types::{NodeId, Role};
use crate::base::value::{Key, Value};
use crate::client::data::{RequestError, WriteOptions};
use crate::model::wire::data::{Consistency, NodeStatus};
use crate::model::wire::store::ClientCapabilities;
use crate::stores::digest::Digest;
use crate::stores::{
    Endpoint, Page, RawEntry, ReadResult, Scan, StoreClient, WriteResult, bytes, unsupported,
};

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
                    "the store client for Redis needs a port named \"{name}\": \
                     add it to the recipe"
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
            let leader = sentinel.leader(&server);

            Ok(NodeStatus {
                node_id: node.id.clone(),
                role: if server.is_master {
                    Role::Leader
                } else {
                    Role::Follower
                },
                term: sentinel.term(&server, &node.advertised),
                leader_id: leader.and_then(|address| self.node_at(address)),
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
            let write = Write::new(key, Some(&stored), options);
            self.write(node, &write).await
        })
    }

    fn delete<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        options: &'a WriteOptions,
    ) -> BoxFuture<'a, WriteResult> {
        boxed(async move { self.write(node, &Write::new(key, None, options)).await })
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

            let pairs = Vec::from_iter(entries.iter().map(|entry| (&entry.key, &entry.value)));
            let server = &self.node(node)?.server;
            let [reply] = server.send([command("MSET", pairs)]).await?;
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
}

/// Returns the first 8 bytes of the value's SHA-256, in hexadecimal.
fn version(stored: &[u8]) -> String {
    let hash = hmac_sha256::Hash::hash(stored);
    hash[..8].iter().map(|byte| format!("{byte:02x}")).collect()
}
