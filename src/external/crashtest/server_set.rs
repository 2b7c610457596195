//! The servers of one run: a temporary cluster for each subject.
//!
//! A helper such as `--before` connects to the servers directly. The command under test reaches them through a gate,
//! which has a port of its own for each node. Both learn the addresses from the [`StateFile`]s that a set makes for
//! them.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use super::Setup;
use super::comparison::State;
use super::servers::UsedStore;
use crate::base::error_code::ErrorCode;
use crate::base::task::join_few;
use crate::base::types::NodeId;
use crate::client::registry::StateFile;
use crate::external::points::run::RunError;
use crate::external::stores::contents::{Contents, Counter, Table};
use crate::external::stores::known;
use crate::trials::harness::temporary_cluster::TemporaryCluster;

#[derive(Default)]
pub(super) struct ServerSet {
    /// One for each subject.
    clusters: Vec<TemporaryCluster>,
    /// For each subject, the access to its data; `None` if we cannot read that kind of store.
    databases: Vec<Option<Box<dyn Contents>>>,
    /// The nodes of all clusters, in their order.
    pub(super) nodes: Vec<Node>,
    /// When the servers last got the initial data.
    reset_at: Option<SystemTime>,
}

/// The values of the counters, by the position of their subject.
pub(super) type Counters = BTreeMap<(usize, Counter), i64>;

/// A port to which the command may connect.
pub(super) struct Node {
    /// The position of its subject.
    pub(super) subject: usize,
    pub(super) address: SocketAddr,
}

impl ServerSet {
    /// Boots each of the `subjects` that does not run yet. The caller must stop the set also after an error.
    pub(super) async fn boot(
        &mut self,
        subjects: &[UsedStore],
        setup: &Setup<'_>,
    ) -> Result<(), RunError> {
        for (position, subject) in subjects.iter().enumerate().skip(self.clusters.len()) {
            let cluster = (setup.boot)(subject.launch.clone()).await?;
            self.clusters.push(cluster);
            self.add_nodes(position, subject).await?;
        }
        Ok(())
    }

    async fn add_nodes(&mut self, position: usize, subject: &UsedStore) -> Result<(), RunError> {
        let mut database = None;
        for node in &self.clusters[position].state.nodes {
            let url = LoopbackUrl::parse(&node.url).ok_or_else(|| not_on_loopback(&node.id))?;
            if subject.has_contents {
                let password = self.clusters[position].host().password();
                database = known::contents(subject.protocol, url.address, password).await?;
            }

            // The URL leads to the proxy of the cluster. A database knows the server's own port.
            let address = match &database {
                Some(database) => database.address(),
                None => url.address,
            };
            self.nodes.push(Node {
                subject: position,
                address,
            });
        }

        self.databases.push(database);
        Ok(())
    }

    /// Describes the clusters for a command that finds their nodes at `addresses`.
    pub(super) fn seen_at(
        &self,
        addresses: impl IntoIterator<Item = SocketAddr>,
    ) -> Vec<StateFile> {
        let mut states = Vec::from_iter(self.clusters.iter().map(|cluster| cluster.state.clone()));

        let nodes = states.iter_mut().flat_map(|state| &mut state.nodes);
        for (node, address) in nodes.zip(addresses) {
            let url = LoopbackUrl::parse(&node.url).expect("`add_nodes` has parsed it");
            node.url = url.with_address(address);
        }
        states
    }

    /// Describes the clusters for a command that needs no gate.
    pub(super) fn seen_directly(&self) -> Vec<StateFile> {
        self.seen_at(self.nodes.iter().map(|node| node.address))
    }

    /// Returns the position of the subject behind a node of a gate. A gate numbers the nodes of all subjects from 1.
    pub(super) fn subject_of(&self, id: &NodeId) -> usize {
        let mut numbered = self.nodes.iter().zip(1..);
        let found = numbered.find(|(_, number)| NodeId::nth(*number) == *id);
        found.map_or(0, |(node, _)| node.subject)
    }

    pub(super) fn database(&self, subject: usize) -> Option<&dyn Contents> {
        self.databases[subject].as_deref()
    }

    pub(super) fn databases(&self) -> impl Iterator<Item = &dyn Contents> {
        self.databases.iter().flatten().map(|database| &**database)
    }

    /// Returns the directory of the first node of a subject.
    pub(super) fn data_directory(&self, subject: usize) -> PathBuf {
        let cluster = &self.clusters[subject];
        let storage = PathBuf::from(cluster.host().info().storage);
        storage.join(cluster.state.nodes[0].id.as_str())
    }

    /// Notes that the servers have the initial data now.
    pub(super) async fn mark_reset(&mut self) -> Result<(), RunError> {
        for database in self.databases() {
            database.begin_run().await?;
        }

        self.reset_at = Some(SystemTime::now());
        Ok(())
    }

    /// Takes the data that has just been read. A time in it counts as recent if it lies after the last reset.
    pub(super) fn state(&self, tables: Vec<Table>) -> State {
        State::new(tables, self.reset_at.unwrap_or_else(SystemTime::now))
    }

    /// Waits until the sessions of dead clients are gone, and with them their locks and their last statements.
    pub(super) async fn end_sessions(&self) -> Result<(), RunError> {
        for database in self.databases() {
            database.end_sessions().await?;
        }
        Ok(())
    }

    /// Whether a session waits for a lock of another one that has been open for at least `age`.
    pub(super) async fn has_session_waiting_for_lock(
        &self,
        age: Duration,
    ) -> Result<bool, RunError> {
        for database in self.databases() {
            if database.has_session_waiting_for_lock(age).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) async fn counters(&self) -> Result<Counters, RunError> {
        let mut counters = Counters::new();
        for (subject, database) in self.databases.iter().enumerate() {
            let Some(database) = database else { continue };

            for (counter, value) in database.counters().await? {
                counters.insert((subject, counter), value);
            }
        }
        Ok(counters)
    }

    /// Whether each database can undo all that a run has done to it.
    pub(super) async fn can_restore(&self) -> Result<bool, RunError> {
        let mut can_restore = true;
        for database in self.databases() {
            can_restore &= database.can_restore().await?;
        }
        Ok(can_restore)
    }

    pub(super) async fn stop(self) {
        join_few(self.clusters.into_iter().map(TemporaryCluster::stop)).await;
    }
}

fn not_on_loopback(node: &NodeId) -> RunError {
    let message = format!("{node} does not listen on 127.0.0.1");
    RunError::failed(ErrorCode::Unsupported, message, "leave out --host")
}

/// A URL such as `postgres://app@127.0.0.1:5432/shop`, split at its address.
struct LoopbackUrl<'a> {
    prefix: &'a str,
    address: SocketAddr,
    suffix: &'a str,
}

impl<'a> LoopbackUrl<'a> {
    fn parse(url: &'a str) -> Option<LoopbackUrl<'a>> {
        let (prefix, rest) = url.split_once("127.0.0.1:")?;
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let (port, suffix) = rest.split_at(digits);

        Some(LoopbackUrl {
            prefix,
            address: SocketAddr::from((Ipv4Addr::LOCALHOST, port.parse().ok()?)),
            suffix,
        })
    }

    fn with_address(&self, address: SocketAddr) -> String {
        format!("{}{address}{}", self.prefix, self.suffix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_port_of_a_loopback_url_is_replaced() {
        let gate = SocketAddr::from((Ipv4Addr::LOCALHOST, 9));

        for (url, expected) in [
            ("http://127.0.0.1:8080", Some("http://127.0.0.1:9")),
            (
                "postgres://app@127.0.0.1:5432/db1",
                Some("postgres://app@127.0.0.1:9/db1"),
            ),
            ("http://127.0.0.2:8080", None),
            ("http://127.0.0.1:/", None),
            ("http://127.0.0.1:65536", None),
        ] {
            let replaced = LoopbackUrl::parse(url).map(|url| url.with_address(gate));
            assert_eq!(replaced.as_deref(), expected, "{url}");
        }
    }
}
