//! The cluster of an exercise. It runs in this process, and has a state file, so that other commands find it.

use std::process::Stdio;
use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use crate::cli::shared::{CliError, GlobalArgs, out, temporary_cluster};
use crate::client::control::{ControlClient, ControlError};
use crate::client::registry::{self, ClusterName, StateFileLock};
use crate::hosts::launch::Nodes;
use crate::model::wire::control::ClusterStatus;
use crate::replica::multi_leader::Topology;
use crate::trials::harness::temporary_cluster::TemporaryCluster;
use crate::trials::scenario::Scenario;

/// The name of the cluster, for commands in other terminals.
pub(super) const NAME: &str = "exercise";

pub(super) struct ExerciseCluster {
    name_lock: Arc<StateFileLock>,
    /// Cancelled when `cluster down` stops the cluster from another terminal.
    down: CancellationToken,
    booted: Option<TemporaryCluster>,
    /// The disks, if the scenario damages them.
    directory: Option<tempfile::TempDir>,
}

impl ExerciseCluster {
    /// Reserves the name. No cluster is started yet.
    pub(super) fn new(down: CancellationToken) -> Result<ExerciseCluster, CliError> {
        let name_lock = registry::claim_name(&name()).map_err(|error| {
            CliError::new("name-taken", error.to_string())
                .hint("another exercise is running; stop it with Ctrl-C in its terminal")
        })?;
        Ok(ExerciseCluster {
            name_lock: Arc::new(name_lock),
            down,
            booted: None,
            directory: None,
        })
    }

    /// Boots the cluster of a scenario. It replaces the previous one.
    pub(super) async fn boot(
        &mut self,
        scenario: &Scenario,
        sites: Option<Topology>,
    ) -> Result<(), CliError> {
        self.down().await;
        let global = GlobalArgs {
            cluster: Some(name()),
            ..GlobalArgs::default()
        };
        self.directory = temporary_cluster::directory_for(scenario)?;
        let nodes = sites.map_or(Nodes::BuiltIn, Nodes::Sites);
        let mut launch = temporary_cluster::launch(nodes, Some(&scenario.setup), &global);
        launch.options.data_dir = self.directory.as_ref().map(|it| it.path().to_owned());
        let booting =
            TemporaryCluster::boot_named(launch, self.name_lock.clone(), self.down.clone());
        self.booted = Some(booting.await?);
        Ok(())
    }

    pub(super) async fn down(&mut self) {
        if let Some(booted) = self.booted.take() {
            booted.stop().await;
        }
    }

    pub(super) async fn status(&self) -> Result<ClusterStatus, CliError> {
        self.control()?.status().await.map_err(control_error)
    }

    pub(super) fn control(&self) -> Result<ControlClient, CliError> {
        let booted = self.booted.as_ref();
        let booted = booted.ok_or_else(|| CliError::new("no-stage", "no cluster is up"))?;
        Ok(booted.control.clone())
    }

    /// Runs a `cluster` command against this cluster, as from another terminal, and returns what it prints.
    pub(super) async fn run(&self, words: Vec<String>) -> Result<String, CliError> {
        let running = tokio::task::spawn_blocking(move || {
            let program = std::env::current_exe()?;
            let mut command = std::process::Command::new(program);
            command
                .args(words)
                .env("CLUSTER_NAME", NAME)
                .env(out::COLUMNS, "76");
            command.stdin(Stdio::null()).output()
        });
        let output = running.await.map_err(std::io::Error::other);
        let output = output
            .and_then(|output| output)
            .map_err(|error| CliError::system("cannot run a command", &error))?;
        let text = [output.stdout, output.stderr].concat();
        Ok(String::from_utf8_lossy(&text).trim_end().to_owned())
    }
}

fn control_error(error: ControlError) -> CliError {
    CliError::new("silent", format!("the cluster does not answer: {error:?}"))
}

fn name() -> ClusterName {
    NAME.parse().unwrap_or_default()
}
