//! A cluster in this process, with its control server, that exists only for one run or one `up`.
//!
//! The control server lives above this folder, so a trial that needs fresh clusters gets a function that starts one.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::client::control::ControlClient;
use crate::client::registry::{StateFile, StateFileLock};
use crate::hosts::cluster::StartError;
use crate::hosts::cluster::host::NodeHost;
use crate::model::wire::control::ClusterStatus;
use crate::model::wire::log::LogPosition;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::visible::Visible;
use crate::trials::harness::cluster_observation::ClusterObservation;

/// How long a new cluster may take to elect a leader.
pub(crate) const BOOT_TIMEOUT: Duration = Duration::from_secs(60);

/// The start of a cluster.
pub(crate) type Booting<'a> = LocalBoxFuture<'a, Result<TemporaryCluster, StartError>>;

/// Each poll asks all nodes, so a long wait polls less often.
pub(crate) fn poll_interval(began: tokio::time::Instant) -> Duration {
    (began.elapsed() / 20).clamp(Duration::from_millis(10), Duration::from_millis(100))
}

/// Whether all nodes that answer follow one leader, as far as the store shows that.
pub(crate) fn is_ready(status: &ClusterStatus, store: &StoreUnderTest) -> bool {
    let observed = ClusterObservation::of(status, store);
    match Visible::of(store).roles {
        true => observed.settled_leader().is_some(),
        false => status.up == status.total,
    }
}

/// Returns how long a user's own programs take to elect a leader; `None` for any other store.
pub(crate) fn own_failover(store: &StoreUnderTest) -> Option<Duration> {
    let StoreUnderTest::Other(store) = store else {
        return None;
    };
    if !store.subject().is_users_program() {
        return None;
    }

    store.client().map(|_| store.failover())
}

/// The host that a control server serves now. `time back` replaces it.
pub(crate) struct PresentHost {
    pub(crate) host: Arc<dyn NodeHost>,
    /// The log before this position repeats that of an earlier host.
    pub(crate) replayed: LogPosition,
}

impl PresentHost {
    pub(crate) fn new(host: Arc<dyn NodeHost>) -> PresentHost {
        let replayed = LogPosition::default();
        PresentHost { host, replayed }
    }

    pub(crate) fn after_replay(host: Arc<dyn NodeHost>) -> PresentHost {
        let replayed = host.core().events.end();
        PresentHost { host, replayed }
    }
}

pub(crate) struct TemporaryCluster {
    pub(crate) control: ControlClient,
    pub(crate) state: StateFile,
    /// Present if other commands can find the cluster.
    pub(crate) _name_lock: Option<Arc<StateFileLock>>,
    pub(crate) cluster: Arc<dyn NodeHost>,
    pub(crate) present: watch::Receiver<PresentHost>,
    pub(crate) stop: CancellationToken,
    pub(crate) server: JoinHandle<std::io::Result<()>>,
}

impl TemporaryCluster {
    pub(crate) fn host(&self) -> &dyn NodeHost {
        &*self.cluster
    }

    /// Takes over the host that has replaced this one, if any has. Returns where the new part of its log begins.
    pub(crate) fn follow_replay(&mut self) -> LogPosition {
        let present = self.present.borrow_and_update();

        self.cluster = present.host.clone();
        present.replayed
    }

    /// Returns the text of the recording, if the run is drawn.
    pub(crate) async fn recording(&self, is_drawn: bool) -> Option<String> {
        match is_drawn {
            true => self.control.recorded_text(Duration::MAX).await.ok(),
            false => None,
        }
    }

    pub(crate) async fn stop(self) {
        self.cluster.discard().await;
        self.stop_server().await;
    }

    /// Stops the cluster as `down` does.
    pub(crate) async fn stop_gently(self) {
        self.cluster.stop().await;
        self.stop_server().await;
    }

    pub(crate) async fn stop_server(self) {
        self.stop.cancel();
        // The server ends by itself after the cancellation. How it ended does not matter.
        let _ = self.server.await;
    }
}
