//! Repeats the trial of the routes if the leader has changed during it.
//!
//! A change of leader can lose a write, or leave no node that answers a read. The trial would take that for a mistake
//! in the routes. Two signs show a change: the status of the nodes, and the node that takes a write.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::OnceLock;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::status::Leadership;
use super::writes::Change;
use super::{KeyUse, REPLICATION_TIMEOUT, Trial};
use crate::external::stores::routes::RoutesClient;
use crate::external::stores::routes::exchange::POLL_INTERVAL;
use crate::model::recording::http_messages::PeerTraffic;

const ATTEMPTS: u64 = 3;
const REPEATED: &str = "the first test of the routes failed while the leader changed without any fault, \
    and a later one passed";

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
                election_timeout: REPLICATION_TIMEOUT.max(4 * failover),
                peer_traffic,
                first_writer: OnceLock::new(),
            };
            match trial.run_and_watch().await {
                Ok(mut notices) => {
                    notices.extend((attempt > 0).then(|| REPEATED.to_owned()));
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
            Err(_) if leaders.len() > 1 || self.write_shows_new_leader().await => {
                Err(TrialError::NoSteadyLeader)
            }
            Err(why) => Err(TrialError::Routes(why)),
        }
    }

    /// Collects the leaders since the first write. A time without one counts too.
    async fn watch_leaders(&self, seen: &mut BTreeSet<Leadership>) -> Infallible {
        loop {
            if self.first_writer.get().is_some() {
                let leadership = self.leadership().await;
                if leadership != Leadership::Unknown {
                    seen.insert(leadership);
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Writes once more. Returns whether another node takes it than at first, or all nodes refuse it for a while.
    ///
    /// It misses a change if no node takes the write within [`REPLICATION_TIMEOUT`], or if the first writer passes it
    /// on to the new leader. Unless the status shows that change, the routes then get the blame.
    async fn write_shows_new_leader(&self) -> bool {
        let Some(first_writer) = self.first_writer.get() else {
            return false;
        };

        let new_key = |attempt| self.key(KeyUse::FindWriter, attempt);
        let write = self.write(new_key, Change::PutString);
        let Ok(Ok(done)) = timeout(REPLICATION_TIMEOUT, write).await else {
            return false;
        };

        let needed_another_round = done.attempts > self.nodes().count();
        done.write.exchange.node != *first_writer || needed_another_round
    }
}
