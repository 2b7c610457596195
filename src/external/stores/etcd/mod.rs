//! The store client of etcd 3.4 and later, through its JSON gateway.
//!
//! [`local`] serves the members that `cluster` has started, and [`remote()`] those of a cluster that it attaches to. An
//! attached endpoint may come to lead to another member or cluster, so each status checks who has answered.
//!
//! Three local members take about 370 MiB of disk space. An export only counts the keys that have a lease.

mod connection;
mod endpoint;
mod failure;
mod json;
mod key_range;
mod member;
mod permissions;
mod remote;
mod scan;
mod tls;
mod writes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use serde::de::IgnoredAny;
use serde_json::{Value as Json, json};

pub(crate) use self::connection::Credentials;
use self::connection::{Call, Connection};
pub(crate) use self::endpoint::url_of;
use self::failure::Failure;
use self::key_range::KeyRange;
use self::member::Member;
pub(crate) use self::remote::{Remote, remote};
pub(crate) use self::tls::Tls;
use crate::base::sync::Mutex;
use crate::base::task::{BoxFuture, boxed};
use crate::base::types::{NodeId, Role};
use crate::base::value::{Key, Value};
use crate::client::data::{RequestError, WriteOptions, WriteOutcome};
use crate::model::wire::data::{Consistency, NodeStatus};
use crate::model::wire::store::ClientCapabilities;
use crate::stores::{Endpoint, Page, RawEntry, ReadResult, Scan, StoreClient, WriteResult, bytes};

/// The id of the leader in the status of a member that knows none.
const NO_LEADER: u64 = 0;

/// Returns a client of members on this machine, whose names are their node ids.
pub(crate) fn local(endpoints: &[Endpoint]) -> Result<Arc<dyn StoreClient>, String> {
    let http = connection::http(tls::unused());
    let mut members = BTreeMap::new();

    for endpoint in endpoints {
        let address = endpoint
            .dial
            .get("client")
            .ok_or("the etcd client needs a port named \"client\"")?;
        let connection = Connection::new(format!("http://{address}"), http.clone(), None);
        members.insert(endpoint.id.clone(), Member::new(connection));
    }

    Ok(Arc::new(Etcd {
        members,
        cluster_id: None,
        names: Mutex::default(),
        readable: [KeyRange::all()].into(),
    }))
}

struct Etcd {
    members: BTreeMap<NodeId, Arc<Member>>,
    /// The id of an attached cluster. Its endpoints must prove that they belong to it.
    cluster_id: Option<u64>,
    /// The names in etcd's list of members, by id.
    names: Mutex<BTreeMap<u64, NodeId>>,
    /// The keys that the user may read, sorted.
    readable: Arc<[KeyRange]>,
}

impl Etcd {
    fn member(&self, node: &NodeId) -> Result<&Arc<Member>, Failure> {
        self.members
            .get(node)
            .ok_or_else(|| Failure::NotSent(format!("{node} is not among the endpoints")))
    }

    /// An endpoint may lead to another cluster, which must get no write.
    async fn connection(&self, node: &NodeId) -> Result<&Connection, Failure> {
        let member = self.member(node)?;

        let is_verified = member.id.get().is_some() && !member.is_foreign.load(Ordering::Relaxed);
        if self.cluster_id.is_some() && !is_verified {
            // Whatever became of this check, the caller's request has not been sent.
            self.status(member).await.map_err(|failure| match failure {
                Failure::Unknown(why) => Failure::NotSent(why),
                other => other,
            })?;
        }
        Ok(&member.connection)
    }

    /// Fails unless the answer comes from our cluster, and from the member that has first answered at this endpoint.
    async fn status(&self, member: &Member) -> Result<json::Status, Failure> {
        let status = member.connection.status().await?;
        let url = &member.connection.url;

        let is_foreign = self
            .cluster_id
            .is_some_and(|cluster| cluster != status.header.cluster_id);
        member.is_foreign.store(is_foreign, Ordering::Relaxed);
        if is_foreign {
            return Err(Failure::NotSent(format!(
                "{url} belongs to another etcd cluster"
            )));
        }

        // Only one endpoint may take an id, because one leader behind two would look like two leaders.
        let id = status.header.member_id;
        if self.node_of(id).is_none() {
            member.id.get_or_init(|| id);
        }
        if member.id.get() != Some(&id) {
            return Err(Failure::NotSent(format!(
                "{url} answers as another member; attach again, with one address for each member"
            )));
        }
        Ok(status)
    }

    fn node_of(&self, id: u64) -> Option<NodeId> {
        let (node, _) = self
            .members
            .iter()
            .find(|(_, member)| member.id.get() == Some(&id))?;
        Some(node.clone())
    }

    async fn leader_name(&self, id: u64, connection: &Connection) -> Option<NodeId> {
        let known = self
            .node_of(id)
            .or_else(|| self.names.lock().get(&id).cloned());
        if id == NO_LEADER || known.is_some() {
            return known;
        }

        // The leader is none of our endpoints, or has joined since the last list.
        let names = names(&connection.members().await.ok()?);
        let name = names.get(&id).cloned();
        *self.names.lock() = names;
        name
    }

    async fn write(
        &self,
        node: &NodeId,
        key: &Key,
        operation: Json,
        options: &WriteOptions,
    ) -> Result<WriteOutcome, RequestError> {
        let written = writes::write(self.connection(node).await?, key, operation, options).await;
        written.or_else(Failure::into_write_outcome)
    }
}

impl StoreClient for Etcd {
    fn capabilities(&self) -> ClientCapabilities {
        ClientCapabilities {
            reads: vec![Consistency::Local, Consistency::Linearizable],
            compare_and_set: true,
            idempotency: false,
            forwards_writes: true,
            leaders: true,
            terms: true,
            scan: true,
            transfer: true,
            ..ClientCapabilities::default()
        }
    }

    fn probe<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Result<NodeStatus, RequestError>> {
        boxed(async move {
            let member = self.member(node)?;
            let status = self.status(member).await?;
            let (role, leader_id, total_keys) = tokio::join!(
                member.role(&status),
                self.leader_name(status.leader, &member.connection),
                member.total_keys(status.header.revision, &self.readable),
            );

            // A leader whose term is not confirmed yet must not name itself.
            let leader_id = match role {
                Role::Candidate => None,
                Role::Leader | Role::Follower => leader_id,
            };
            Ok(NodeStatus {
                node_id: node.clone(),
                role,
                term: status.term,
                leader_id,
                total_keys,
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
            let call = read_call(key, consistency)?;
            let answer: json::Range = self.connection(node).await?.call(call).await?;

            let Some(found) = answer.kvs.first() else {
                return Ok(None);
            };
            let value = bytes::from_stored(&found.value).ok_or_else(|| {
                RequestError::Unavailable(format!(
                    "the value of {:?} is not UTF-8; read it with cluster export or etcdctl",
                    key.as_str()
                ))
            })?;
            Ok(Some((value, Some(found.mod_revision.to_string()))))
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
            let put = writes::put(key.as_str().as_bytes(), &bytes::to_stored(value));
            self.write(node, key, put, options).await
        })
    }

    fn delete<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        options: &'a WriteOptions,
    ) -> BoxFuture<'a, WriteResult> {
        boxed(async move { self.write(node, key, writes::delete(key), options).await })
    }

    fn scan<'a>(
        &'a self,
        node: &'a NodeId,
        scan: &'a Scan,
    ) -> BoxFuture<'a, Result<Page, RequestError>> {
        boxed(async move {
            let connection = self.connection(node).await?;
            Ok(scan::page(connection, &self.readable, scan).await?)
        })
    }

    fn put_all<'a>(
        &'a self,
        node: &'a NodeId,
        entries: &'a [RawEntry],
    ) -> BoxFuture<'a, Result<(), RequestError>> {
        boxed(async move { Ok(writes::put_all(self.connection(node).await?, entries).await?) })
    }

    fn transfer<'a>(
        &'a self,
        leader: &'a NodeId,
        to: &'a NodeId,
    ) -> BoxFuture<'a, Result<(), RequestError>> {
        boxed(async move {
            let successor = self.status(self.member(to)?).await.map_err(|failure| {
                RequestError::Unavailable(format!("{to} cannot take over: {failure}"))
            })?;

            let request = json!({ "targetID": successor.header.member_id.to_string() });
            let call = Call::new("maintenance/transfer-leadership", request);
            let connection = self.connection(leader).await?;
            connection.call::<IgnoredAny>(call).await?;
            Ok(())
        })
    }
}

fn read_call(key: &Key, consistency: Consistency) -> Result<Call, RequestError> {
    // etcd calls a read of the member's own data serializable.
    let serializable = consistency == Consistency::Local;
    let request = json!({ "key": json::encode(key.as_str()), "serializable": serializable });
    let call = Call::new("kv/range", request);

    match consistency {
        Consistency::Local => Ok(call),
        Consistency::Linearizable => Ok(call.needs_leader()),
        Consistency::Leader => Err(RequestError::Unavailable(
            "etcd offers only local and linearizable reads".to_owned(),
        )),
    }
}

/// Returns the name of each member by its id.
fn names(members: &[json::ListedMember]) -> BTreeMap<u64, NodeId> {
    let named = members
        .iter()
        .map(|member| (member.id, name_of(member, members)));
    named.collect()
}

/// etcd allows empty and equal names; such a member goes by its id, as etcdctl prints it.
fn name_of(member: &json::ListedMember, all: &[json::ListedMember]) -> NodeId {
    let name = &member.name;
    let is_unique = all.iter().filter(|other| other.name == *name).count() == 1;

    match NodeId::new(name) {
        Ok(node) if is_unique && fits_a_path(name) => node,
        _ => id_as_name(member.id),
    }
}

fn fits_a_path(name: &str) -> bool {
    let is_allowed =
        |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
    name.starts_with(|first: char| first.is_ascii_alphanumeric()) && name.chars().all(is_allowed)
}

fn id_as_name(id: u64) -> NodeId {
    NodeId::new(&format!("{id:x}")).expect("hexadecimal digits are a node id")
}
