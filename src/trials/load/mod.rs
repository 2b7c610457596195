//! Steady traffic on a few keys of its own, for `cluster load`, the page and the board. It judges nothing.
//!
//! `pace` starts each write. The `writer` takes an idle key from `keys`, and sends a rising number to the `leader`. The
//! `reader` then asks another node for it. Both count into one `tally`, which keeps no history, so its memory does not grow.
//! No write starts while the time of the cluster is stopped or slow.
//!
//! The traffic deletes its keys when it ends. They stay if its process is killed, or if no node accepts writes then.

mod destination;
mod keys;
mod leader;
mod pace;
mod reader;
pub(crate) mod tally;
mod writer;

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

pub(crate) use self::destination::Destination;
use self::keys::Keys;
use self::leader::Leader;
use self::tally::{Counts, Outage, Tally};
use crate::base::sync::Mutex;
use crate::base::task;
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::client::data::DataClient;
use crate::model::wire::time::TimePace;

/// A write without an answer after this time is unknown.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// How often the tally learns that this process runs.
const WAKE_INTERVAL: Duration = Duration::from_millis(50);

const TIME_INTERVAL: Duration = Duration::from_millis(100);

const MOST_CLIENTS: usize = 256;
const CLIENTS_OF_BENCHMARK: usize = 32;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Rate {
    /// Writes of all clients together.
    PerSecond(NonZeroU32),
    /// Each client writes again as soon as it has an answer.
    Max,
}

impl Rate {
    /// A person can follow this.
    pub(crate) const DEFAULT: Rate = Rate::PerSecond(NonZeroU32::new(10).unwrap());

    /// Returns how many clients keep this rate even if each write waits for its timeout.
    pub(crate) fn clients(self) -> usize {
        match self {
            Rate::PerSecond(rate) => (2 * rate.get() as usize).min(MOST_CLIENTS),
            Rate::Max => CLIENTS_OF_BENCHMARK,
        }
    }

    /// Returns the time between two writes of any clients.
    fn interval(self) -> Option<Duration> {
        match self {
            Rate::PerSecond(rate) => Some(Duration::from_secs(1) / rate.get()),
            Rate::Max => None,
        }
    }
}

/// What the writers and the reader share.
struct Shared {
    destination: Mutex<Arc<Destination>>,
    leader: Leader,
    /// It opens a connection only if all others are busy.
    client: DataClient,
    tasks: TaskTracker,
    keys: Keys,
    tally: Mutex<Tally>,
    stop: CancellationToken,
}

impl Shared {
    fn destination(&self) -> Arc<Destination> {
        self.destination.lock().clone()
    }

    /// Runs `work` until the traffic stops.
    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        task::spawn_in(
            &self.tasks,
            self.stop.clone().run_until_cancelled_owned(work),
        );
    }

    async fn look_at_time(&self) {
        let time = self.destination().time().await;
        self.tally.lock().set_time(&time);
    }

    async fn follow_time(self: Arc<Self>) {
        loop {
            sleep(TIME_INTERVAL).await;
            self.look_at_time().await;
        }
    }

    fn is_paused(&self) -> bool {
        self.tally.lock().pace != TimePace::Running
    }

    async fn notice_suspensions(self: Arc<Self>) {
        loop {
            sleep(WAKE_INTERVAL).await;
            self.tally.lock().wake();
        }
    }
}

/// Runs until it is stopped or dropped.
pub(crate) struct Traffic {
    shared: Arc<Shared>,
    _stops: DropGuard,
    /// It runs during the stop too, while the last writes wait.
    _timer: AbortOnDropHandle<()>,
}

impl Traffic {
    /// The first write goes to the `leader`, if that is known.
    pub(crate) async fn start(
        destination: Destination,
        leader: Option<&NodeId>,
        rate: Rate,
        clients: usize,
    ) -> Result<Traffic, reqwest::Error> {
        let time = destination.time().await;
        let mut tally = Tally::new(rate);
        tally.set_time(&time);

        let first = leader.and_then(|leader| destination.position_of(leader));
        let shared = Arc::new(Shared {
            destination: Mutex::new(Arc::new(destination)),
            leader: Leader::at(first.unwrap_or(0)),
            client: DataClient::pooled(RESPONSE_TIMEOUT, clients + 1)?,
            tasks: TaskTracker::new(),
            keys: Keys::new(),
            tally: Mutex::new(tally),
            stop: CancellationToken::new(),
        });
        let traffic = Traffic {
            _stops: shared.stop.clone().drop_guard(),
            _timer: AbortOnDropHandle::new(task::spawn(shared.clone().notice_suspensions())),
            shared: shared.clone(),
        };

        if let Some(interval) = rate.interval() {
            task::spawn_in(
                &shared.tasks,
                pace::run(shared.clone(), Instant::now(), interval, clients),
            );
        } else {
            for _ in 0..clients {
                // With one pool of connections, these clients would wait for its lock.
                let client = DataClient::new(RESPONSE_TIMEOUT)?;
                task::spawn_in(
                    &shared.tasks,
                    writer::write_without_pause(shared.clone(), client),
                );
            }
        }

        shared.spawn(leader::search_while_in_doubt(shared.clone()));
        shared.spawn(shared.clone().follow_time());
        Ok(traffic)
    }

    /// Follows a cluster whose nodes or addresses have changed.
    pub(crate) fn send_to(&self, destination: Destination) {
        *self.shared.destination.lock() = Arc::new(destination);
    }

    pub(crate) fn pace(&self) -> TimePace {
        self.shared.tally.lock().pace
    }

    pub(crate) fn key_prefix(&self) -> &str {
        self.shared.keys.prefix()
    }

    /// Returns what has happened since the last call.
    pub(crate) fn take_counts(&self) -> Counts {
        self.shared.tally.lock().take()
    }

    pub(crate) fn longest_outage(&self) -> Option<Outage> {
        self.shared.tally.lock().longest_outage()
    }

    /// Whether etcd has raised its alarm for a full database. The traffic has then stopped.
    pub(crate) fn is_store_full(&self) -> bool {
        self.shared.tally.lock().is_store_full
    }

    /// Waits for the answers to the writes that are under way, so that none is unknown only because of this stop.
    pub(crate) async fn stop(&self) {
        let stopped = std::time::Instant::now();
        self.shared.stop.cancel();
        self.shared.tasks.close();
        self.shared.tasks.wait().await;

        self.shared.tally.lock().end(stopped);
    }

    /// Deletes the keys of stopped traffic, and returns those that may still exist.
    pub(crate) async fn remove_keys(&self, patience: Duration) -> Vec<Key> {
        writer::delete_all(&self.shared, patience).await
    }
}
