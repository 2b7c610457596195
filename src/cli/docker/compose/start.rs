//! `compose start`, and `cluster start` of a project: starts the containers that exist, and replaces none.
//!
//! A running cluster still has the settings of its containers, so the file does not matter then. A new process must take
//! them from the file, so a container whose settings have changed gets the new ones, with a warning.

use std::ffi::OsString;

use super::Dialect;
use super::apply::{Outcome, running_after};
use super::boot::Setup;
use super::project::{Project, RunningProject, clean_up_and_locate, files_of, values_of};
use crate::cli::docker::{Change, Nodes};
use crate::cli::run::detach::Awaited;
use crate::cli::run::started::Place;
use crate::cli::run::turn;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, GlobalArgs};
use crate::client::registry::stopped::StartOptions;
use crate::client::registry::{self, Turn};
use crate::external::compose::State;
use crate::external::compose::plan::{Command, File, Names, Service};
use crate::model::wire::services::{ServiceRow, ServiceState};

/// Prepares the start of a cluster that `cluster stop` has ended. Returns further flags for its process, if it is a
/// project of `cluster compose`.
pub(in crate::cli::docker) fn prepare_stopped(
    options: &StartOptions,
    global: &GlobalArgs,
) -> Result<Vec<OsString>, CliError> {
    let Some(project) = Project::started_with(options, global)? else {
        return Ok(Vec::new());
    };

    let setup = Setup {
        nodes: project.nodes_of(Some(options)),
        ..Setup::without_flags()
    };

    let reading = project.read(&project.start_command(Names::new())?, &setup, None)?;
    project.prepare(&reading, &reading.plan)
}

/// Builds those of `names` that `up SERVICE` has left without an image, before a command without a plan starts them.
pub(in crate::cli::docker) async fn build_deferred(
    names: &[String],
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let state = registry::find(global.cluster.as_ref());
    let Some(options) = state.ok().and_then(|state| registry::start_options(&state)) else {
        return Ok(());
    };

    // A container starts even if its Compose file is gone.
    match Project::started_with(&options, global) {
        Ok(Some(project)) => project.create_deferred(names, &options).await,
        _ => Ok(()),
    }
}

/// Returns those of `rows` for which no command has made a container, as after `up SERVICE`.
pub(in crate::cli::docker) fn without_container(
    cluster: &RunningCluster,
    rows: &[ServiceRow],
) -> Names {
    let created = rows.iter().filter(|row| row.state == ServiceState::Created);
    let mut names = Names::from_iter(created.map(|row| row.service.clone()));
    if names.is_empty() {
        return names;
    }

    let read_state = || {
        let options = registry::start_options(&cluster.state)?;
        let project = Project::started_with(&options, &GlobalArgs::default()).ok()??;
        project.state(File::default(), None).ok()
    };
    let state = read_state();

    names.retain(|name| {
        state
            .as_ref()
            .is_some_and(|state| !state.records.contains_key(name))
    });
    names
}

impl Project {
    /// Returns `None` unless `cluster compose` has started the cluster.
    fn started_with(
        options: &StartOptions,
        global: &GlobalArgs,
    ) -> Result<Option<Project>, CliError> {
        let name = values_of(options, "plain-run").find_map(|name| name.parse().ok());
        let Some((name, files)) = name.zip(files_of(options)) else {
            return Ok(None);
        };

        let given_files = files.all().to_vec();
        Ok(Some(Project {
            located: clean_up_and_locate(&given_files, Some(name), &[])?,
            given_files,
            is_name_given: true,
            network: None,
            dialect: Dialect::Cluster,
            global: global.clone(),
            printed_notes: Default::default(),
        }))
    }

    async fn create_deferred(
        &self,
        names: &[String],
        options: &StartOptions,
    ) -> Result<(), CliError> {
        let mut services = self.located.volumes.deferred_builds();
        if services.is_empty() {
            return Ok(());
        }
        let Some(running) = self.running().await? else {
            return Ok(());
        };

        // Only `up` may replace a container that has run without its build.
        let records = self.state(File::default(), Some(&running))?.records;
        services.retain(|name| !records.contains_key(name));

        let names = names.iter().flat_map(|list| list.split(','));
        let names = Names::from_iter(names.map(|name| running.service_of(name)));
        let may_be_any = names.contains("all") || names.contains("random");
        services.retain(|name| running.row(name).is_some() && (may_be_any || names.contains(name)));
        if services.is_empty() {
            return Ok(());
        }

        let _turn = turn::wait_for(self.name(), &self.global).await?;
        let setup = Setup {
            nodes: self.nodes_of(Some(options)),
            ..Setup::without_flags()
        };
        let reading = self.read(
            &self.start_command(services.clone())?,
            &setup,
            Some(&running),
        )?;

        if !self.renew(&reading, &running).await? {
            let up = self
                .command_line()
                .args("up -d --build")
                .operands(&services);
            self.note(&format!("warning: the project has other services, ports or mounts now, so this start lacks the build; to use it: {up}"));
        }
        Ok(())
    }

    pub(super) async fn start(
        &self,
        nodes: &Nodes,
        running: Option<&RunningProject>,
        turn: Option<Turn>,
    ) -> Result<(), CliError> {
        let names = nodes.names.iter().filter(|name| *name != "all");
        let Some(running) = running else {
            self.refuse_other_cluster()?;
            return self
                .start_from_file(names.cloned().collect(), nodes, None)
                .await;
        };

        let state = self.state_of_process(running)?;
        let mut names = Names::from_iter(names.map(|name| running.service_of(name)));

        // Only the cluster knows the roles, and the services that have no records.
        let declared = self.located.service_names();
        let is_service = |name: &String| declared.contains(name) || running.row(name).is_some();
        if state.lacks_records || !names.iter().all(is_service) {
            drop(turn);
            return self.change(Change::Start, nodes, running).await;
        }

        if names.is_empty() {
            names = self.startable_services(&state, running);
        }
        if names.is_empty() {
            self.note("no service needs this change");
            return Ok(());
        }

        if !names.is_disjoint(&self.located.volumes.deferred_builds()) {
            return self.start_from_file(names, nodes, Some(running)).await;
        }

        let command = Command::Start {
            services: names.clone(),
            no_deps: self.dialect == Dialect::Cluster,
        };
        let Ok(plan) = state.plan(&command) else {
            return self.start_from_file(names, nodes, Some(running)).await;
        };

        self.warn_of_other_settings(&plan.started(), &state);
        self.located.volumes.note_done(&state, &plan, None)?;
        drop(turn);

        let awaited = match self.dialect {
            Dialect::Cluster => Names::new(),
            Dialect::Docker => running_after(&plan),
        };
        if let Outcome::Unchanged = self.start_planned(&plan, &awaited, nodes.wait).await? {
            self.note("no service needs this change");
        }
        Ok(())
    }

    /// A record has only a hash of the settings, so the old ones end with the process that has read them.
    pub(super) fn warn_of_other_settings(&self, starting: &Names, state: &State) {
        let has_changed = |name: &&String| {
            let both = state.records.get(*name).zip(state.file.services.get(*name));
            both.is_some_and(|(record, service)| !record.fits(service))
        };

        for name in starting.iter().filter(has_changed) {
            let file = self.file_name();
            let up = self.command_line().args("up -d").operand(name);
            self.note(&format!(
                "warning: service {name} keeps its files, but starts with the present settings of {file}, unlike in Docker; for a new container: {up}"
            ));
        }
    }

    /// Returns the services of the file that have a container.
    fn startable_services(&self, state: &State, running: &RunningProject) -> Names {
        let mut names = Names::from_iter(state.records.keys().cloned());

        // `cluster compose up n1` starts no other node, and `start` then adds those.
        if self.dialect == Dialect::Cluster {
            let rows = running.services.iter();
            let nodes = rows.filter(|row| row.is_node && row.state == ServiceState::Created);
            names.extend(nodes.map(|row| row.service.clone()));
        }

        let active = self.located.active_services();
        let chosen = self.nodes_of(registry::start_options(&running.cluster.state).as_ref());
        names.retain(|name| active.contains(name) || chosen.contains(name));
        names
    }

    /// Returns the state with the services of the running cluster in place of those of the file.
    pub(super) fn state_of_process(&self, running: &RunningProject) -> Result<State, CliError> {
        let mut state = self.state(File::default(), Some(running))?;

        for row in &running.services {
            let loaded = state.loaded.get(&row.service).cloned().unwrap_or_default();
            let rows = running.services.iter();
            let dependencies = rows.filter(|other| row.dependencies.contains(&other.id));

            let service = Service {
                image: loaded.image,
                configuration: loaded.configuration.unwrap_or_default(),
                mounted_code: loaded.mounted_code,
                volumes: loaded.volumes,
                dependencies: dependencies.map(|other| other.service.clone()).collect(),
            };
            state.file.services.insert(row.service.clone(), service);
        }
        Ok(state)
    }

    async fn start_from_file(
        &self,
        names: Names,
        nodes: &Nodes,
        running: Option<&RunningProject>,
    ) -> Result<(), CliError> {
        let options = running.and_then(|running| registry::start_options(&running.cluster.state));
        let setup = Setup {
            nodes: self.nodes_of(options.as_ref()),
            awaited: if nodes.wait {
                Awaited::Leader
            } else {
                Awaited::Services
            },
            ..Setup::without_flags()
        };

        let reading = self.read(&self.start_command(names)?, &setup, running)?;
        if let Outcome::NewProcess(started) = self.apply(&reading, &setup, running).await? {
            started
                .print_project(Place::Background, self.command_line(), &self.global)
                .await?;
        }
        Ok(())
    }

    fn start_command(&self, services: Names) -> Result<Command, CliError> {
        let is_ours = self.dialect == Dialect::Cluster;

        if is_ours && services.is_empty() && self.state(File::default(), None)?.records.is_empty() {
            self.note("warning: the project has no containers, so Docker would need `up` here");
            return Ok(Command::Up(Default::default()));
        }
        Ok(Command::Start {
            services,
            no_deps: is_ours,
        })
    }
}
