//! The store client for PostgreSQL and its standbys. Each operation is one statement in autocommit.
//!
//! The keys are rows of `cluster.kv`. The first write creates that table, so a database that only the user's tests use
//! stays empty. As in Redis, the version of a key is a hash of its value.
//!
//! `kv` has the SQL of this client, and `connection` sends it. `contents` serves crash tests, and `protocol` the proxy.
//! `access` keeps other users out.

pub(crate) mod access;
mod catalog;
mod connection;
pub(super) mod contents;
mod dump;
mod kv;
mod messages;
mod omissions;
pub(crate) mod protocol;
mod schema;
mod start;
mod tables;

use std::collections::BTreeMap;
use std::sync::Arc;

use self::connection::{Failure, Pool, Server};
use self::kv::Write;
use self::messages::{Row, TRUE};
use crate::base::task::{BoxFuture, boxed};
use crate::base::types::{NodeId, Role};
use crate::base::value::{Key, Value};
use crate::client::data::{RequestError, WriteOptions, WriteOutcome};
use crate::model::wire::data::{Consistency, NodeStatus};
use crate::model::wire::store::ClientCapabilities;
use crate::stores::{
    Endpoint, Page, RawEntry, ReadResult, Scan, StoreClient, WriteResult, bytes, unsupported,
};

/// With one of these variables, libpq may connect to another place than the host and the port.
pub(crate) const OTHER_WAYS_OF_LIBPQ: [&str; 2] = ["PGHOSTADDR", "PGSERVICE"];

// The SQLSTATEs on which this client acts.
const READ_ONLY: &str = "25006";
const NO_TABLE: &str = "42P01";

/// Returns a client of nodes that have the port `client`. It connects at the first request.
pub(crate) fn connect(endpoints: &[Endpoint], password: Option<&str>) -> Arc<dyn StoreClient> {
    let node = |endpoint: &Endpoint| Node {
        id: endpoint.id.clone(),
        advertised: endpoint.advertised["client"].clone(),
        server: Pool::new(Server::at(&endpoint.dial["client"], password)),
    };
    Arc::new(PostgresClient(endpoints.iter().map(node).collect()))
}

/// Only a single server is sure to have every commit.
pub(crate) fn capabilities(is_single: bool) -> ClientCapabilities {
    let mut reads = vec![Consistency::Local, Consistency::Leader];
    if is_single {
        reads.push(Consistency::Linearizable);
    }

    ClientCapabilities {
        reads,
        compare_and_set: true,
        leaders: true,
        scan: true,
        ..ClientCapabilities::default()
    }
}

struct PostgresClient(Vec<Node>);

struct Node {
    id: NodeId,
    /// The address by which standbys name the server.
    advertised: String,
    server: Pool,
}

/// What a node says in answer to [`kv::PROBE`].
struct Probe<'a> {
    is_standby: bool,
    /// Each promotion begins a new timeline, so it serves as the term.
    timeline: Option<u64>,
    /// The address from which a standby streams.
    upstream: Option<&'a str>,
    has_table: bool,
}

impl Probe<'_> {
    fn of(rows: &[Row]) -> Probe<'_> {
        Probe {
            is_standby: column(rows, 0) == Some(TRUE),
            timeline: column(rows, 1).and_then(|hex| u64::from_str_radix(hex, 16).ok()),
            upstream: column(rows, 2),
            has_table: column(rows, 3) == Some(TRUE),
        }
    }
}

/// What a node says in answer to [`kv::get`].
struct Found {
    is_standby: bool,
    value: Option<Value>,
    version: Option<String>,
}

impl Found {
    fn of(rows: &[Row]) -> Found {
        Found {
            is_standby: column(rows, 0) == Some(TRUE),
            value: column(rows, 1).and_then(|text| bytes::from_stored(text.as_bytes())),
            version: column(rows, 2).map(str::to_owned),
        }
    }
}

/// Returns a column of the first row.
fn column(rows: &[Row], position: usize) -> Option<&str> {
    rows.first()?.get(position)?.as_deref()
}

impl Node {
    /// A missing table has no rows.
    async fn read(&self, sql: &str, parameters: &[&[u8]]) -> Result<Vec<Row>, Failure> {
        match self.server.query(sql, parameters).await {
            Err(failure) if failure.is(NO_TABLE) => Ok(Vec::new()),
            answer => answer,
        }
    }

    /// Creates the table if it is missing.
    async fn write(&self, sql: &str, parameters: &[&[u8]]) -> Result<Vec<Row>, Failure> {
        match self.server.query(sql, parameters).await {
            Err(failure) if failure.is(NO_TABLE) => {
                self.create_table().await?;
                self.server.query(sql, parameters).await
            }
            answer => answer,
        }
    }

    async fn create_table(&self) -> Result<(), Failure> {
        match self.server.query(kv::CREATE, &[]).await {
            // Whether or not the table exists now, the write itself has not been done.
            Err(Failure::Other(RequestError::OutcomeUnknown(why))) => Err(Failure::Other(
                RequestError::Unavailable(format!("the table was not created: {why}")),
            )),
            answer => answer.map(drop),
        }
    }

    async fn find(&self, key: &Key) -> Result<Found, Failure> {
        let sql = kv::get();
        let parameters = [key.as_str().as_bytes()];

        let rows = self.read(&sql, &parameters).await?;
        if !rows.is_empty() {
            return Ok(Found::of(&rows));
        }

        // The table is missing, so the role needs a query of its own. That comes before a second read. Otherwise a
        // standby that gets the table and is promoted meanwhile would deny a key as the leader.
        let role = self.server.query(kv::IS_STANDBY, &[]).await?;
        let rows = self.read(&sql, &parameters).await?;
        Ok(Found::of(if rows.is_empty() { &role } else { &rows }))
    }

    async fn count_keys(&self) -> Result<u64, Failure> {
        let rows = self.read(kv::COUNT, &[]).await?;
        let count = column(&rows, 0).and_then(|count| count.parse().ok());
        Ok(count.unwrap_or(0))
    }
}

impl PostgresClient {
    fn node(&self, id: &NodeId) -> Result<&Node, RequestError> {
        let node = self.0.iter().find(|node| node.id == *id);
        node.ok_or_else(|| RequestError::Unavailable(format!("the cluster has no node {id}")))
    }

    fn node_at(&self, address: &str) -> Option<NodeId> {
        let node = self.0.iter().find(|node| node.advertised == address)?;
        Some(node.id.clone())
    }

    /// Without a `value`, deletes the key.
    async fn write(
        &self,
        id: &NodeId,
        key: &Key,
        value: Option<&[u8]>,
        options: &WriteOptions,
    ) -> WriteResult {
        if options.idempotency_key.is_some() {
            return Err(unsupported("use idempotency keys"));
        }
        let node = self.node(id)?;
        let write = Write::new(key, value, options)?;

        let rows = match node.write(&write.sql, &write.parameters).await {
            Err(failure) if failure.is(READ_ONLY) => return Ok(self.not_leader(id).await),
            answer => answer?,
        };

        Ok(match column(&rows, 0) {
            Some(version) => WriteOutcome::Applied {
                body: String::new(),
                version: value.map(|_| version.to_owned()),
            },
            None if value.is_none() && options.if_version.is_none() => WriteOutcome::NoSuchKey,
            None => self.precondition_failed(id, key).await,
        })
    }

    async fn not_leader(&self, id: &NodeId) -> WriteOutcome {
        let status = self.probe(id).await.ok();
        let leader = status.and_then(|status| status.leader_id);

        WriteOutcome::NotLeader {
            role: Role::Follower.to_string(),
            leader: leader.map(|leader| leader.to_string()),
        }
    }

    /// The version is only a hint, and may be newer than the one that failed the precondition.
    async fn precondition_failed(&self, id: &NodeId, key: &Key) -> WriteOutcome {
        let found = self.get(id, key, Consistency::Local).await.ok().flatten();
        WriteOutcome::PreconditionFailed(found.and_then(|(_, version)| version))
    }
}

impl StoreClient for PostgresClient {
    fn capabilities(&self) -> ClientCapabilities {
        capabilities(self.0.len() == 1)
    }

    fn probe<'a>(&'a self, id: &'a NodeId) -> BoxFuture<'a, Result<NodeStatus, RequestError>> {
        boxed(async move {
            let node = self.node(id)?;
            let rows = node.server.query(kv::PROBE, &[]).await?;
            let probe = Probe::of(&rows);

            let total_keys = if probe.has_table {
                node.count_keys().await?
            } else {
                0
            };
            let (role, leader_id) = if probe.is_standby {
                let upstream = probe.upstream.and_then(|address| self.node_at(address));
                (Role::Follower, upstream)
            } else {
                (Role::Leader, Some(id.clone()))
            };

            Ok(NodeStatus {
                node_id: id.clone(),
                role,
                term: probe.timeline.unwrap_or(0),
                leader_id,
                total_keys,
                keys: None,
                detail: None,
            })
        })
    }

    fn get<'a>(
        &'a self,
        id: &'a NodeId,
        key: &'a Key,
        consistency: Consistency,
    ) -> BoxFuture<'a, ReadResult> {
        boxed(async move {
            if !self.capabilities().reads.contains(&consistency) {
                return Err(unsupported(
                    "read linearizably: use the consistency leader or local",
                ));
            }

            let found = self.node(id)?.find(key).await?;
            if found.is_standby && consistency != Consistency::Local {
                return Err(RequestError::Unavailable("it is a follower".to_owned()));
            }
            Ok(found.value.map(|value| (value, found.version)))
        })
    }

    fn put<'a>(
        &'a self,
        id: &'a NodeId,
        key: &'a Key,
        value: &'a Value,
        options: &'a WriteOptions,
    ) -> BoxFuture<'a, WriteResult> {
        boxed(async move {
            self.write(id, key, Some(&bytes::to_stored(value)), options)
                .await
        })
    }

    fn delete<'a>(
        &'a self,
        id: &'a NodeId,
        key: &'a Key,
        options: &'a WriteOptions,
    ) -> BoxFuture<'a, WriteResult> {
        boxed(async move { self.write(id, key, None, options).await })
    }

    fn scan<'a>(
        &'a self,
        id: &'a NodeId,
        scan: &'a Scan,
    ) -> BoxFuture<'a, Result<Page, RequestError>> {
        boxed(async move {
            let after = scan.cursor.as_deref().unwrap_or_default();
            let keys_only: &[u8] = if scan.keys_only { b"t" } else { b"f" };
            let parameters = [scan.prefix.as_slice(), after.as_bytes(), keys_only];
            let rows = self.node(id)?.read(kv::SCAN, &parameters).await?;

            Ok(Page {
                next: rows.last().and_then(|row| row[0].clone()),
                entries: rows.into_iter().filter_map(entry_of).collect(),
                run: None,
                omitted: omissions::find(&self.node(id)?.server, scan).await?,
            })
        })
    }

    fn put_all<'a>(
        &'a self,
        id: &'a NodeId,
        entries: &'a [RawEntry],
    ) -> BoxFuture<'a, Result<(), RequestError>> {
        boxed(async move {
            let json = json_object(entries)?;
            self.node(id)?.write(kv::IMPORT, &[&json]).await?;
            Ok(())
        })
    }
}

fn entry_of(row: Row) -> Option<RawEntry> {
    let mut columns = row.into_iter().map(Option::unwrap_or_default);

    Some(RawEntry {
        key: columns.next()?.into_bytes(),
        value: columns.next()?.into_bytes(),
    })
}

/// A later value of a key replaces an earlier one.
fn json_object(entries: &[RawEntry]) -> Result<Vec<u8>, RequestError> {
    let text =
        |bytes| str::from_utf8(bytes).map_err(|_| unsupported("store bytes that are not UTF-8"));

    let mut object = BTreeMap::new();
    for entry in entries {
        object.insert(text(&entry.key)?, text(&entry.value)?);
    }
    Ok(serde_json::to_vec(&object).expect("texts are JSON"))
}
