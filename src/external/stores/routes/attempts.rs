//! Repeats the trial of the routes if the leader has changed during it.
//!
//! A change of leader can lose a write, or leave no node that answers a read. The trial would take that for a mistake
//! in the routes. Two signs show a change: the status of the nodes, and the node that takes a write.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::RoutesClient;
use super::no_write::Leadership;
use super::trial::{COPY_TIME, INTERVAL, Trial};
use crate::base::types::NodeId;
use crate::base::value::Value;
use crate::model::recording::http_messages::PeerTraffic;

const ATTEMPTS: u64 = 3;

/// Why the trial of the routes has not passed.
pub(crate) enum TrialError {
    /// The text names a line of the routes, with a request and its answer.
    Routes(String),
    /// The leader changed during each attempt.
    NoSteadyLeader,
}

impl RoutesClient {
    /// Returns what the user may want to add to the file. Does nothing if an earlier cluster has passed.
    pub(crate) async fn try_routes(
        &self,
        failover: Duration,
        seed: u64,
        peer_traffic: &(dyn Fn() -> PeerTraffic + Sync),
    ) -> Result<Vec<String>, TrialError> {
        if self.routes.is_tried.load(Ordering::Relaxed) {
            return Ok(Vec::new());
        }

        for attempt in 0..ATTEMPTS {
            let trial = Trial {
                client: self,
                routes: &self.routes,
                prefix: format!("trial{}", seed.wrapping_add(attempt) % 1_000_000),
                election_time: COPY_TIME.max(4 * failover),
                peer_traffic,
                first_writer: OnceLock::new(),
            };
            match trial.run_and_watch().await {
                Ok(notices) => {
                    self.routes.is_tried.store(true, Ordering::Relaxed);
                    return Ok(notices);
                }
                Err(TrialError::NoSteadyLeader) => {}
                Err(error) => return Err(error),
            }
        }
        Err(TrialError::NoSteadyLeader)
    }
}

impl Trial<'_> {
    async fn run_and_watch(&self) -> Result<Vec<String>, TrialError> {
        let mut leaders = BTreeSet::new();
        let tried = tokio::select! {
            tried = self.run() => tried,
            never = self.watch_leaders(&mut leaders) => match never {},
        };

        match tried {
            Ok(notices) => Ok(notices),
            Err(_) if leaders.len() > 1 || self.has_new_writer().await => {
                Err(TrialError::NoSteadyLeader)
            }
            Err(why) => Err(TrialError::Routes(why)),
        }
    }

    /// Collects the leaders since the first write. `None` stands for a time without one.
    async fn watch_leaders(&self, leaders: &mut BTreeSet<Option<NodeId>>) -> Infallible {
        loop {
            if self.first_writer.get().is_some() {
                leaders.extend(match self.leadership().await {
                    Leadership::Leader(node) => Some(Some(node)),
                    Leadership::NoLeader => Some(None),
                    Leadership::Unknown => None,
                });
            }
            sleep(INTERVAL).await;
        }
    }

    /// Whether another node takes writes than at first, or all nodes refuse them for a while.
    async fn has_new_writer(&self) -> bool {
        let Some(first_writer) = self.first_writer.get() else {
            return false;
        };
        let requests = AtomicUsize::new(0);
        let key = |attempt| {
            requests.fetch_add(1, Ordering::Relaxed);
            self.key("d", attempt)
        };

        let value = Value::string("first");
        let Ok(Ok((_, write))) = timeout(COPY_TIME, self.write(key, Some(&value))).await else {
            return false;
        };
        let nodes = self.client.transport.ids().count();
        write.node != *first_writer || requests.into_inner() > nodes
    }
}
