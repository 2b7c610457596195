//! Boots a [`TemporaryCluster`] on free ports, for the flags of `up` or for a scenario.

use std::fs::Permissions;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::time::Duration;

use tempfile::{Builder, TempDir};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::base::error_code::ErrorCode;
use crate::base::event::event_text::Lang;
use crate::cli::shared::boot_errors::CONTROL_SERVER;
use crate::cli::shared::notices::{self, notify};
use crate::cli::shared::serving::{ControlPort, publish};
use crate::cli::shared::{CliError, GlobalArgs, no_election};
use crate::client::registry::{self, Purpose, StateFileLock};
use crate::external::launch::{Launch, Nodes};
use crate::external::processes::EngineSpec;
use crate::hosts::cluster::boot::{self, random_seed};
use crate::hosts::cluster::sockets::ReservedPort;
use crate::hosts::cluster::{ClusterOptions, StartError};
use crate::model::recording::Recorder;
use crate::trials::harness::temporary_cluster::{
    BOOT_TIMEOUT, TemporaryCluster, is_ready, own_failover, poll_interval,
};
use crate::trials::scenario::{Scenario, Setup};

/// The most bytes of a recording that will be drawn.
pub(crate) const RECORDING_SIZE: usize = 64 << 20;

/// Returns a launch of `nodes` on free ports, with the settings of a scenario if there is one.
pub(crate) fn launch(nodes: Nodes, setup: Option<&Setup>, global: &GlobalArgs) -> Launch {
    let mut options = ClusterOptions {
        name: global.new_cluster_name(),
        nodes: setup.map(|setup| setup.nodes),
        ..ClusterOptions::default()
    };
    if let Some(setup) = setup {
        (options.mode, options.raft) = (setup.mode, setup.safeguards);
        options.heartbeat = setup.heartbeat;
        options.election_timeout = setup.election_timeout;
        options.write_timeout = setup.write_timeout;
    }
    Launch {
        nodes,
        options,
        variables: Vec::new(),
        environment: Default::default(),
    }
}

/// Starts the nodes of `spec` and stops them again. That chooses their network, and tries their routes.
pub(crate) async fn try_start(spec: EngineSpec, global: &GlobalArgs) -> Result<(), StartError> {
    let cluster = TemporaryCluster::start(launch(spec.into(), None, global)).await?;
    cluster.stop().await;
    Ok(())
}

/// Returns `nodes` with private networks, for a judge that doubts a failure on the shared one. Returns `None` unless
/// they start there.
pub(crate) async fn in_private_networks(nodes: &Nodes, global: &GlobalArgs) -> Option<Nodes> {
    let Nodes::Processes(shared) = nodes else {
        return None;
    };
    let private = shared.in_private_networks().await?;

    notify("the run failed after connections opened during a cut, so it runs again with private networks".to_owned());
    if let Err(error) = try_start(private.clone(), global).await {
        notify(format!(
            "the project does not start with private networks: {error}"
        ));
        return None;
    }
    Some(private.into())
}

/// Returns a recorder for a cluster whose run is drawn.
pub(crate) fn recorder(options: &ClusterOptions, is_drawn: bool) -> Option<Recorder> {
    let words = Lang::En.recorded_words(options.mode, options.raft);
    is_drawn.then(|| Recorder::new(RECORDING_SIZE, words))
}

/// Reserves a name that no other cluster has.
pub(crate) fn claim_unique_name(purpose: Purpose) -> Result<StateFileLock, StartError> {
    let name = format!("run-{:012x}", random_seed()? >> 16);
    let name = name.parse().expect("letters, digits and a hyphen");
    Ok(registry::claim_name(&name, purpose)?)
}

pub(crate) fn reserve_control_port() -> Result<ReservedPort, StartError> {
    let address = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 0);
    Ok(boot::reserve_port(address, CONTROL_SERVER)?)
}

impl TemporaryCluster {
    /// Boots a cluster, and waits until all nodes follow one leader.
    pub(crate) async fn boot(launch: Launch) -> Result<Self, StartError> {
        TemporaryCluster::start(launch).await?.with_leader().await
    }

    /// Boots a cluster that the user's command finds under a name of its own.
    pub(crate) async fn boot_unique(
        launch: Launch,
        down: CancellationToken,
    ) -> Result<Self, StartError> {
        let port = ControlPort::open(reserve_control_port()?, None)?;
        let name_lock = claim_unique_name(Purpose::Checker)?;

        TemporaryCluster::boot_named(launch, name_lock.into(), &port, down).await
    }

    /// Boots a cluster that other commands find under the reserved name. `down` is cancelled when `cluster down` stops it.
    pub(crate) async fn boot_named(
        mut launch: Launch,
        name_lock: Arc<StateFileLock>,
        port: &ControlPort,
        down: CancellationToken,
    ) -> Result<Self, StartError> {
        name_lock.name().clone_into(&mut launch.options.name);
        let rules = launch.options.access.clone();
        let host = launch.boot(notify).await?;
        let booted =
            TemporaryCluster::serve(host, port, rules, Some(name_lock.clone()), None, down)?;
        let booted = booted.with_leader().await?;
        if let Err(error) = publish(&name_lock, &booted.state, booted.host()) {
            booted.stop().await;
            return Err(error.into());
        }
        Ok(booted)
    }

    async fn with_leader(self) -> Result<Self, StartError> {
        // The user steps to the first election.
        if self.cluster.core().net.time().stands_still() {
            return Ok(self);
        }

        let store = self.cluster.store();
        for warning in store.program_warnings() {
            notices::warn(&format!("warning: {warning}"));
        }
        let failover = own_failover(&store);
        let limit = failover.map_or(BOOT_TIMEOUT, |it| (4 * it).max(BOOT_TIMEOUT / 4));
        if self.await_leader(limit).await {
            return Ok(self);
        }

        let mut message = format!("the cluster elected no leader within {limit:?}");
        if failover.is_some()
            && let Ok(status) = self.control.status().await
        {
            message += &no_election::explain(&self.control, &status, &self.cluster.store()).await;
        }

        self.stop().await;
        Err(StartError::new(ErrorCode::BootFailed, message, None))
    }

    /// Boots a cluster, and returns once its nodes answer. They may never elect a leader.
    pub(crate) async fn start(launch: Launch) -> Result<Self, StartError> {
        let port = reserve_control_port()?;
        let rules = launch.options.access.clone();
        let host = launch.boot(notify).await?;

        let port = ControlPort::open(port, None)?;
        TemporaryCluster::serve(host, &port, rules, None, None, CancellationToken::new())
    }

    async fn await_leader(&self, limit: Duration) -> bool {
        let began = Instant::now();
        while began.elapsed() < limit {
            if let Ok(status) = self.control.status().await
                && is_ready(&status, &self.cluster.store())
                && status.up == status.total
            {
                return true;
            }
            tokio::time::sleep(poll_interval(began)).await;
        }
        false
    }
}

/// Creates a directory if the scenario needs data on disk. Dropping it removes it.
pub(crate) fn directory_for(scenario: &Scenario) -> Result<Option<TempDir>, CliError> {
    let create = || {
        Builder::new()
            .prefix("cluster-run-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir()
    };
    let created = scenario.needs_disks().then(create).transpose();
    created.map_err(|error| CliError::system("cannot create a temporary directory", &error))
}
