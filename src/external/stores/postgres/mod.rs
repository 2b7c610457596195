//! The store client for PostgreSQL and its standbys. Each operation is one statement in autocommit.
//!
//! The keys are rows of `cluster.kv`. The first write creates that table, so a database that only the user's tests use
//! stays empty. As in Redis, the version of a key is a hash of its value.

mod connection;
pub(super) mod contents;
pub(crate) mod protocol;
mod schema;

use std::sync::Arc;

use self::connection::{Failure, Pool, Rows};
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

const READ_ONLY: &str = "25006";
const NO_TABLE: &str = "42P01";

/// The lock keeps two first writes from creating the table at once.
const CREATE: &str = "do $$ begin perform pg_advisory_xact_lock(1); create schema if not exists cluster; \
    create table if not exists cluster.kv (key text collate \"C\" primary key, value text not null); end $$";
const VERSION: &str = "left(encode(sha256(convert_to(value, 'UTF8')), 'hex'), 16)";
/// Returns whether the server is a standby, its timeline in hexadecimal, and the address from which it streams.
const PROBE: &str = "select pg_is_in_recovery(), \
    case when pg_is_in_recovery() then (select to_hex(received_tli) from pg_stat_wal_receiver) \
    else left(pg_walfile_name(pg_current_wal_lsn()), 8) end, \
    (select sender_host || ':' || sender_port from pg_stat_wal_receiver where status = 'streaming'), \
    to_regclass('cluster.kv') is not null";
/// Ends a page after 1,000 keys, or with the value that brings it to 1 MiB.
const SCAN: &str = "select key, value from (select key, value, sum(octet_length(value)) over (order by key) - octet_length(value) as bytes \
    from (select key, case when $3 then '' else value end as value from cluster.kv \
    where starts_with(key, $1) and (key > $2 or $2 = '') order by key limit 1000) as keys) as page where bytes < 1048576 order by key";
const IMPORT: &str = "insert into cluster.kv select key, value from json_each_text($1) \
    on conflict (key) do update set value = excluded.value";

/// Returns a client of nodes that have the port `client`. It connects at the first request.
pub(crate) fn connect(endpoints: &[Endpoint]) -> Arc<dyn StoreClient> {
    let node = |endpoint: &Endpoint| Node {
        id: endpoint.id.clone(),
        advertised: endpoint.advertised["client"].clone(),
        server: Pool::new(endpoint.dial["client"].clone()),
    };
    Arc::new(PostgresClient(endpoints.iter().map(node).collect()))
}

/// Only a single server is sure to have every commit.
pub(crate) fn capabilities(is_single: bool) -> ClientCapabilities {
    let mut reads = vec![Consistency::Local, Consistency::Leader];
    reads.extend(is_single.then_some(Consistency::Linearizable));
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

impl Node {
    /// A missing table has no rows.
    async fn read(&self, sql: &str, parameters: &[&[u8]]) -> Result<Rows, Failure> {
        match self.server.query(sql, parameters).await {
            Err(Failure::Refused(code, _)) if code == NO_TABLE => Ok(Rows::new()),
            answer => answer,
        }
    }

    async fn write(&self, sql: &str, parameters: &[&[u8]]) -> Result<Rows, Failure> {
        match self.server.query(sql, parameters).await {
            Err(Failure::Refused(code, _)) if code == NO_TABLE => {}
            answer => return answer,
        }
        self.server
            .query(CREATE, &[])
            .await
            .map_err(|failure| match failure {
                Failure::Other(RequestError::OutcomeUnknown(why)) => Failure::Other(
                    RequestError::Unavailable(format!("the table was not created: {why}")),
                ),
                other => other,
            })?;
        self.server.query(sql, parameters).await
    }
}

fn column(rows: &Rows, position: usize) -> Option<&str> {
    rows.first()?.get(position)?.as_deref()
}

impl PostgresClient {
    fn node(&self, id: &NodeId) -> Result<&Node, RequestError> {
        let node = self.0.iter().find(|node| node.id == *id);
        node.ok_or_else(|| RequestError::Unavailable(format!("the cluster has no node {id}")))
    }

    /// Without a `value`, deletes the key.
    async fn write(
        &self,
        id: &NodeId,
        key: &Key,
        value: Option<&[u8]>,
        options: &WriteOptions,
    ) -> Result<WriteOutcome, RequestError> {
        if options.idempotency_key.is_some() {
            return Err(unsupported("use idempotency keys"));
        }
        let (node, expected) = (
            self.node(id)?,
            options.if_version.as_ref().map(String::as_bytes),
        );
        let never = if options.if_absent { "and false" } else { "" };
        let sql = match (value, expected) {
            (Some(_), None) if options.if_absent => {
                "insert into cluster.kv values ($1, $2) on conflict do nothing".to_owned()
            }
            (Some(_), None) => {
                "insert into cluster.kv values ($1, $2) on conflict (key) do update set value = $2"
                    .to_owned()
            }
            (Some(_), Some(_)) => format!(
                "update cluster.kv set value = $2 where key = $1 and {VERSION} = $3 {never}"
            ),
            (None, None) if options.if_absent => {
                return Err(unsupported(
                    "delete a key on the condition that it is absent",
                ));
            }
            (None, None) => "delete from cluster.kv where key = $1".to_owned(),
            (None, Some(_)) => {
                format!("delete from cluster.kv where key = $1 and {VERSION} = $2 {never}")
            }
        };
        let parameters = Vec::from_iter(
            [Some(key.as_str().as_bytes()), value, expected]
                .into_iter()
                .flatten(),
        );
        let rows = match node
            .write(&format!("{sql} returning {VERSION}"), &parameters)
            .await
        {
            Err(Failure::Refused(code, _)) if code == READ_ONLY => {
                let leader = self
                    .probe(id)
                    .await
                    .ok()
                    .and_then(|status| status.leader_id);
                return Ok(WriteOutcome::NotLeader {
                    role: Role::Follower.to_string(),
                    leader: leader.map(|id| id.to_string()),
                });
            }
            answer => answer?,
        };
        Ok(match column(&rows, 0) {
            Some(version) => WriteOutcome::Applied {
                body: String::new(),
                version: value.map(|_| version.to_owned()),
            },
            None if value.is_none() && expected.is_none() => WriteOutcome::NoSuchKey,
            // The version is only a hint, and may be newer than the one that failed the precondition.
            None => {
                let found = self.get(id, key, Consistency::Local).await.ok().flatten();
                WriteOutcome::PreconditionFailed(found.and_then(|(_, version)| version))
            }
        })
    }
}

impl StoreClient for PostgresClient {
    fn capabilities(&self) -> ClientCapabilities {
        capabilities(self.0.len() == 1)
    }

    fn probe<'a>(&'a self, id: &'a NodeId) -> BoxFuture<'a, Result<NodeStatus, RequestError>> {
        boxed(async move {
            let node = self.node(id)?;
            let rows = node.server.query(PROBE, &[]).await?;
            let count = match column(&rows, 3) {
                Some("t") => node.read("select count(*) from cluster.kv", &[]).await?,
                _ => Rows::new(),
            };
            let is_standby = column(&rows, 0) == Some("t");
            let upstream = self
                .0
                .iter()
                .find(|other| Some(&*other.advertised) == column(&rows, 2));
            Ok(NodeStatus {
                node_id: id.clone(),
                role: if is_standby {
                    Role::Follower
                } else {
                    Role::Leader
                },
                term: column(&rows, 1)
                    .and_then(|timeline| u64::from_str_radix(timeline, 16).ok())
                    .unwrap_or(0),
                leader_id: if is_standby {
                    upstream.map(|other| other.id.clone())
                } else {
                    Some(id.clone())
                },
                total_keys: column(&count, 0)
                    .and_then(|count| count.parse().ok())
                    .unwrap_or(0),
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
            let node = self.node(id)?;
            let sql = format!(
                "select pg_is_in_recovery(), value, {VERSION} from (select) as one left join cluster.kv on key = $1"
            );
            let mut rows = node.read(&sql, &[key.as_str().as_bytes()]).await?;
            if rows.is_empty() {
                // The role comes first, so that a standby that is promoted meanwhile does not deny a key as the leader.
                let role = node.server.query("select pg_is_in_recovery()", &[]).await?;
                rows = node.read(&sql, &[key.as_str().as_bytes()]).await?;
                rows.extend(role);
            }
            if consistency != Consistency::Local && column(&rows, 0) == Some("t") {
                return Err(RequestError::Unavailable("it is a follower".to_owned()));
            }
            let value = column(&rows, 1).and_then(|text| bytes::from_stored(text.as_bytes()));
            Ok(value.map(|value| (value, column(&rows, 2).map(str::to_owned))))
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
            let rows = self
                .node(id)?
                .read(SCAN, &[&scan.prefix, after.as_bytes(), keys_only])
                .await?;
            let next = rows.last().and_then(|row| row[0].clone());
            let entry = |row: Vec<Option<String>>| {
                let mut columns = row
                    .into_iter()
                    .map(|text| text.unwrap_or_default().into_bytes());
                Some(RawEntry {
                    key: columns.next()?,
                    value: columns.next()?,
                })
            };
            Ok(Page {
                entries: rows.into_iter().filter_map(entry).collect(),
                next,
            })
        })
    }

    fn put_all<'a>(
        &'a self,
        id: &'a NodeId,
        entries: &'a [RawEntry],
    ) -> BoxFuture<'a, Result<(), RequestError>> {
        boxed(async move {
            let text = |bytes| {
                str::from_utf8(bytes).map_err(|_| unsupported("store bytes that are not UTF-8"))
            };
            // A later value of a key replaces an earlier one.
            let pairs = entries
                .iter()
                .map(|entry| Ok((text(&entry.key)?, text(&entry.value)?)));
            let pairs: std::collections::BTreeMap<&str, &str> =
                pairs.collect::<Result<_, RequestError>>()?;
            let json = serde_json::to_vec(&pairs).expect("texts are JSON");
            self.node(id)?.write(IMPORT, &[&json]).await?;
            Ok(())
        })
    }
}
