//! Tries a user's routes on a healthy cluster, before any fault. Otherwise a mistake in the routes would later look
//! like a bug of the store.
//!
//! ```text
//! write ─▶ read at all nodes ─▶ read an absent key ─▶ status ─▶ write at each node ─▶ overwrite ─▶ delete
//! ```
//!
//! Each step polls the nodes in rounds, and a pure function judges a round. The steps are in `writes`, `reads` and
//! `status`. `outcomes` checks that `done` and `not-done` mean what the file says. An error is a text for the user that
//! names a line of the file, with a request and its answer. After a change of leader, `attempts` repeats a failed
//! trial.

mod attempts;
mod no_write;
mod outcomes;
mod reads;
mod status;
mod writes;

use std::sync::OnceLock;
use std::time::Duration;

use super::exchange::Exchange;
use super::request::Route;
use super::{Routes, RoutesClient};
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::model::recording::http_messages::PeerTraffic;
pub(crate) use attempts::TrialError;
use writes::Change;

/// How long a write may take to reach all nodes.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the nodes may take to give the first usable answer to a read or a status request.
const READ_TIMEOUT: Duration = Duration::from_millis(7_500);

struct Trial<'a> {
    client: &'a RoutesClient,
    routes: &'a Routes,
    /// Begins each key, so that no key of the user is touched.
    prefix: String,
    /// How long all nodes may refuse writes.
    election_timeout: Duration,
    peer_traffic: &'a (dyn Fn() -> PeerTraffic + Sync),
    /// The node that has done the first write.
    first_writer: OnceLock<NodeId>,
}

/// Each step has keys of its own, so that it cannot see the writes of another.
#[derive(Clone, Copy)]
enum KeyUse {
    FirstWrite,
    WriteAtEachNode,
    NeverWritten,
    FindWriter,
}

impl Trial<'_> {
    /// Returns notices about what the user may want to add to the file.
    async fn run(&self) -> Result<Vec<String>, String> {
        // A write with an unknown outcome may still take effect, so each attempt has a key of its own.
        let new_key = |attempt| self.key(KeyUse::FirstWrite, attempt);
        let key = self.write_and_read(new_key, Change::PutString).await?;

        let absent_key = self.key(KeyUse::NeverWritten, 0);
        self.check_absent(&absent_key).await?;
        self.check_status().await?;

        let writes = self.write_at_each_node().await?;

        let same_key = |_attempt| key.clone();
        self.write_and_read(same_key, Change::PutNumber).await?;
        if self.routes.delete.is_some() {
            self.write_and_read(same_key, Change::Delete).await?;
            self.learn_absence(&key).await;
        }
        self.learn_absence(&absent_key).await;

        // Later writes have reached all nodes, so the earlier ones have had their time to take effect.
        self.check_outcomes(&writes).await
    }

    /// Makes a change, waits until reads show it, and returns its key.
    async fn write_and_read(
        &self,
        key_of_attempt: impl Fn(usize) -> Key,
        change: Change,
    ) -> Result<Key, String> {
        let write = self.write(key_of_attempt, change).await?.write;
        self.first_writer
            .get_or_init(|| write.exchange.node.clone());

        let wanted = change.value();
        if let Err(read_error) = self.await_value(&write.key, wanted.as_ref()).await {
            // The mistake may be in either route, so the error shows both.
            let earlier = write.exchange.report(self.routes, "the write before it");
            return Err(format!("{read_error}\n  {earlier}"));
        }
        Ok(write.key)
    }

    fn key(&self, key_use: KeyUse, number: usize) -> Key {
        let letter = match key_use {
            KeyUse::FirstWrite => 'a',
            KeyUse::WriteAtEachNode => 'b',
            KeyUse::NeverWritten => 'c',
            KeyUse::FindWriter => 'd',
        };
        Key::new(&format!("{}{letter}{number}", self.prefix))
    }

    fn nodes(&self) -> impl Iterator<Item = &NodeId> + Clone {
        self.client.transport.ids()
    }

    async fn send(
        &self,
        node: &NodeId,
        route: &Route,
        key: &Key,
        value: Option<&Value>,
    ) -> Exchange {
        let request = self
            .client
            .request(route, key, value)
            .expect("the keys and values of a trial are plain words");
        self.client.exchange(node, route, request).await
    }
}
