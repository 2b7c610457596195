//! Boots a [`TemporaryCluster`] on free ports, for the flags of `up` or for a scenario.

use std::fs::DirBuilder;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Parser;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::base::event::event_text::Lang;
use crate::base::task;
use crate::cli::shared::boot_errors::CONTROL_SERVER;
use crate::cli::shared::notices::notify;
use crate::cli::shared::state_file::{republish, state_file};
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::front::control::{self, Access};
use crate::hosts::client::control::ControlClient;
use crate::hosts::cluster::ClusterOptions;
use crate::hosts::cluster::boot::{self, random_seed};
use crate::hosts::cluster::warnings::ELECTION_HINT;
use crate::hosts::engines::StartError;
use crate::hosts::launch::{Launch, Nodes};
use crate::hosts::registry::{self, StateFileLock};
use crate::model::recording::Recorder;
use crate::trials::harness::temporary_cluster::is_ready;
use crate::trials::harness::temporary_cluster::own_failover;
use crate::trials::harness::temporary_cluster::{BOOT_TIMEOUT, TemporaryCluster, poll_interval};
use crate::trials::scenario::{Scenario, Setup};

/// The most bytes of a recording that will be drawn.
const RECORDING_SIZE: usize = 64 << 20;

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
    let variables = Vec::new();
    Launch {
        nodes,
        options,
        variables,
    }
}

/// Returns a recorder for a cluster whose run is drawn.
pub(crate) fn recorder(is_drawn: bool) -> Option<Recorder> {
    is_drawn.then(|| Recorder::new(RECORDING_SIZE, |event| Lang::En.sentence(event)))
}

/// Reserves a name that no other cluster has.
pub(crate) fn claim_unique_name() -> Result<Arc<StateFileLock>, StartError> {
    let name = format!("run-{:012x}", random_seed()? >> 16);
    let name = name.parse().expect("letters, digits and a hyphen");
    Ok(registry::claim_name(&name)?.into())
}

/// Boots a cluster that the user's command finds under a name of its own.
pub(crate) async fn boot_unique(launch: Launch) -> Result<TemporaryCluster, StartError> {
    TemporaryCluster::boot_named(launch, claim_unique_name()?, CancellationToken::new()).await
}

impl TemporaryCluster {
    /// Boots a cluster, and waits until all nodes follow one leader.
    pub(crate) async fn boot(launch: Launch) -> Result<TemporaryCluster, StartError> {
        TemporaryCluster::start(launch).await?.with_leader().await
    }

    /// Boots a cluster that other commands find under the reserved name. `down` is cancelled when `cluster down` stops it.
    pub(crate) async fn boot_named(
        mut launch: Launch,
        name_lock: Arc<StateFileLock>,
        down: CancellationToken,
    ) -> Result<TemporaryCluster, StartError> {
        name_lock.name().clone_into(&mut launch.options.name);
        let booted = TemporaryCluster::start_as(launch, Some(name_lock.clone()), down).await?;
        let booted = booted.with_leader().await?;
        if let Err(error) = name_lock.publish_with(
            &booted.state,
            booted.cluster.store().map(|store| store.engine),
        ) {
            booted.stop().await;
            return Err(error.into());
        }
        Ok(booted)
    }

    async fn with_leader(self) -> Result<TemporaryCluster, StartError> {
        let store = self.cluster.store();
        for warning in store.iter().flat_map(|store| store.program_warnings()) {
            out::warn(&format!("warning: {warning}"));
        }
        let failover = own_failover(store.as_ref());
        let limit = failover.map_or(BOOT_TIMEOUT, |failover| {
            (4 * failover).max(BOOT_TIMEOUT / 4)
        });
        if self.await_leader(limit).await {
            return Ok(self);
        }
        self.stop().await;
        Err(StartError::Failed {
            code: "boot-failed",
            message: format!("the cluster elected no leader within {limit:?}"),
            hint: failover.map(|_| ELECTION_HINT.to_owned()),
        })
    }

    /// Boots a cluster, and returns once its nodes answer. They may never elect a leader.
    pub(crate) async fn start(launch: Launch) -> Result<TemporaryCluster, StartError> {
        TemporaryCluster::start_as(launch, None, CancellationToken::new()).await
    }

    async fn start_as(
        launch: Launch,
        name_lock: Option<Arc<StateFileLock>>,
        down: CancellationToken,
    ) -> Result<TemporaryCluster, StartError> {
        let serve_error = |error: std::io::Error| StartError::system("cannot serve", &error);
        let address = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 0);
        let reserved = boot::reserve_port(address, CONTROL_SERVER)?;
        let cluster = launch.boot(notify).await?;
        let listener = reserved
            .listen()
            .and_then(tokio::net::TcpListener::from_std);
        let listener = listener.map_err(serve_error)?;
        let state = state_file(&*cluster, &listener)?;
        let control = ControlClient::new(&state.control, &state.token)
            .map_err(|error| StartError::system("cannot start a client", &error))?;
        let access = Access {
            token: state.token.clone(),
            members_changed: match &name_lock {
                Some(name_lock) => republish(&cluster, name_lock, &state),
                None => Box::new(|| ()),
            },
        };
        let stop = CancellationToken::new();
        let server = control::serve_host(cluster.clone(), listener, access, down, stop.clone());
        Ok(TemporaryCluster {
            control,
            state,
            _name_lock: name_lock,
            cluster,
            stop,
            server: task::spawn(server),
        })
    }

    async fn await_leader(&self, limit: Duration) -> bool {
        let began = Instant::now();
        while began.elapsed() < limit {
            if let Ok(status) = self.control.status().await
                && is_ready(&status, self.cluster.store().as_ref())
                && status.up == status.total
            {
                return true;
            }
            tokio::time::sleep(poll_interval(began)).await;
        }
        false
    }
}

/// A directory for the disks of a scenario. It is removed at the end.
pub(crate) struct TemporaryDirectory(PathBuf);

impl TemporaryDirectory {
    /// Creates a directory if the scenario needs data on disk.
    pub(crate) fn for_scenario(
        scenario: &Scenario,
    ) -> Result<Option<TemporaryDirectory>, CliError> {
        if !scenario.needs_disks() {
            return Ok(None);
        }
        let name = format!("cluster-run-{:016x}", random_seed()?);
        let path = std::env::temp_dir().join(name);
        let created = DirBuilder::new().mode(0o700).create(&path);
        created.map_err(|error| {
            CliError::system(&format!("cannot create {}", path.display()), &error)
        })?;
        Ok(Some(TemporaryDirectory(path)))
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.0.clone()
    }
}

impl Drop for TemporaryDirectory {
    fn drop(&mut self) {
        remove_directory(&self.0);
    }
}

pub(crate) fn remove_directory(path: &Path) {
    // Files that cannot be removed do no harm in a temporary directory.
    let _ = std::fs::remove_dir_all(path);
}
