//! Boots a [`TemporaryCluster`] on free ports, from the flags of `up` or from a scenario.

use std::fs::DirBuilder;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{CommandFactory, FromArgMatches, Parser};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::base::event::event_text::Lang;
use crate::base::task;
use crate::cli::shared::error::clap_message;
use crate::cli::shared::launch::{Launch, is_ready, own_failover};
use crate::cli::shared::server_args::mask_servers;
use crate::cli::shared::state_file::{republish, state_file};
use crate::cli::shared::up_args::Up;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::front::control::{self, Access};
use crate::hosts::client::control::ControlClient;
use crate::hosts::cluster::ClusterOptions;
use crate::hosts::cluster::boot::{self, random_seed};
use crate::hosts::engines::ELECTION_HINT;
use crate::hosts::registry::{self, StateFileLock};
use crate::model::recording::Recorder;
use crate::trials::harness::temporary_cluster::{BOOT_TIMEOUT, TemporaryCluster, poll_interval};
use crate::trials::scenario::{Scenario, Setup};

/// The most bytes of a recording that will be drawn.
const RECORDING_SIZE: usize = 64 << 20;

#[derive(Parser)]
#[command(name = "cluster up", no_binary_name = true)]
struct Flags {
    #[command(flatten)]
    up: Up,
}

/// Parses flags of `up`, quoted as for a shell. The cluster uses free ports unless the flags contain `--port`.
pub(crate) fn options(flags: &str, global: &GlobalArgs) -> Result<Launch, CliError> {
    parse_flags(flags)?.launch(global)
}

pub(crate) fn parse_flags(flags: &str) -> Result<Up, CliError> {
    let invalid = |why: &str| CliError::usage(mask_servers(&format!("--up '{flags}': {why}")));
    // The user may have typed both options outside `--up`.
    let refused = |error: clap::Error| match error.kind() {
        ErrorKind::ArgumentConflict if flags.contains("--server") => {
            CliError::usage(clap_message(&error))
                .hint("a cluster consists either of your servers, or of nodes that it starts")
        }
        _ => invalid(&clap_message(&error)).hint("see: cluster up --help"),
    };
    let words = shlex::split(flags).ok_or_else(|| invalid("a closing quote is missing"))?;
    let parsed = Flags::command().try_get_matches_from(words);
    let parsed = parsed.and_then(|matches| Ok((Flags::from_arg_matches(&matches)?, matches)));
    let (parsed, matches) = parsed.map_err(refused)?;
    let is_given = |name| matches.value_source(name) == Some(ValueSource::CommandLine);
    // These would have no effect on a temporary cluster.
    if let Some(flag) = ["control_port", "detach", "html"]
        .into_iter()
        .find(|flag| is_given(flag))
    {
        let flag = flag.replace('_', "-");
        return Err(invalid(&format!("--{flag} has no effect here")).hint("leave it out"));
    }
    if !parsed.up.command.is_empty() {
        return Err(invalid("these are only flags")
            .hint("put the command after the last --, outside the quotes"));
    }
    Ok(parsed.up.on_free_ports())
}

/// Returns the options of a cluster with this `setup`, on free ports.
pub(crate) fn setup_options(
    setup: &Setup,
    global: &GlobalArgs,
) -> Result<ClusterOptions, CliError> {
    Ok(ClusterOptions {
        nodes: Some(setup.nodes),
        mode: setup.mode,
        raft: setup.safeguards,
        heartbeat: setup.heartbeat,
        election_timeout: setup.election_timeout,
        write_timeout: setup.write_timeout,
        ..options("", global)?.options
    })
}

/// Returns a recorder for a cluster whose run is drawn.
pub(crate) fn recorder(is_drawn: bool) -> Option<Recorder> {
    is_drawn.then(|| Recorder::new(RECORDING_SIZE, |event| Lang::En.sentence(event)))
}

/// Reserves a name that no other cluster has.
pub(crate) fn claim_unique_name() -> Result<Arc<StateFileLock>, CliError> {
    let name = format!("run-{:012x}", random_seed()? >> 16);
    let name = name.parse().expect("letters, digits and a hyphen");
    Ok(registry::claim_name(&name)?.into())
}

impl TemporaryCluster {
    /// Boots a cluster, and waits until all nodes follow one leader.
    pub(crate) async fn boot(launch: impl Into<Launch>) -> Result<TemporaryCluster, CliError> {
        TemporaryCluster::start(launch).await?.with_leader().await
    }

    /// Boots a cluster that other commands find under the reserved name. `down` is cancelled when `cluster down` stops it.
    pub(crate) async fn boot_named(
        launch: impl Into<Launch>,
        name_lock: Arc<StateFileLock>,
        down: CancellationToken,
    ) -> Result<TemporaryCluster, CliError> {
        let mut launch = launch.into();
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

    async fn with_leader(self) -> Result<TemporaryCluster, CliError> {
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
        let error = CliError::new(
            "boot-failed",
            format!("the cluster elected no leader within {limit:?}"),
        );
        Err(if failover.is_some() {
            error.hint(ELECTION_HINT)
        } else {
            error
        })
    }

    /// Boots a cluster, and returns once its nodes answer. They may never elect a leader.
    pub(crate) async fn start(launch: impl Into<Launch>) -> Result<TemporaryCluster, CliError> {
        TemporaryCluster::start_as(launch.into(), None, CancellationToken::new()).await
    }

    async fn start_as(
        launch: Launch,
        name_lock: Option<Arc<StateFileLock>>,
        down: CancellationToken,
    ) -> Result<TemporaryCluster, CliError> {
        let serve_error = |error: std::io::Error| CliError::system("cannot serve", &error);
        let address = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 0);
        let reserved = boot::reserve_port(address, "the control server")?;
        let cluster = launch.boot().await?;
        let listener = reserved
            .listen()
            .and_then(tokio::net::TcpListener::from_std);
        let listener = listener.map_err(serve_error)?;
        let state = state_file(&*cluster, &listener)?;
        let control = ControlClient::new(&state.control, &state.token)
            .map_err(|error| CliError::system("cannot start a client", &error))?;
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
