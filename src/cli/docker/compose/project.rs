//! Finds the cluster of a project, and runs the commands of Compose that need no plan.
//!
//! The cluster has the name of the project. A cluster with that name may come from another folder, and no command
//! touches it then.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::{Dialect, ProjectCommand};
use crate::base::error_code::ErrorCode;
use crate::base::shell::{CommandLine, quote_path};
use crate::base::text::join;
use crate::base::types::NodeId;
use crate::cli::docker::{Change, Nodes, ps};
use crate::cli::faults::kill;
use crate::cli::faults::settle::wait_until_settled;
use crate::cli::run::wait::Deadline;
use crate::cli::run::{turn, watch};
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, GlobalArgs, out, target};
use crate::client::registry::stopped::StartOptions;
use crate::client::registry::{self, ClusterName};
use crate::external::compose::plan::{File, Names};
use crate::external::compose::{self, BuildOrder, Built, ComposeFiles, FoundFiles, Located, State};
use crate::hosts::cluster::StartError;
use crate::model::wire::programs::Networking;
use crate::model::wire::services::{ServiceRow, ServiceState};

pub(super) struct Project {
    pub(super) located: Located,
    /// Those of `-f`.
    pub(super) given_files: Vec<PathBuf>,
    pub(super) is_name_given: bool,
    pub(super) network: Option<Networking>,
    pub(super) dialect: Dialect,
    /// Names the cluster of the project.
    pub(super) global: GlobalArgs,
    pub(super) printed_notes: RefCell<BTreeSet<String>>,
}

/// The cluster of a project, with its services.
pub(super) struct RunningProject {
    pub(super) cluster: RunningCluster,
    pub(super) services: Vec<ServiceRow>,
}

/// Returns the values with which a cluster has got the flag `name`.
pub(super) fn values_of<'a>(
    options: &'a StartOptions,
    name: &str,
) -> impl Iterator<Item = &'a str> + use<'a> {
    let start = format!("--{name}=");
    let flags = options.flags.iter();
    flags.filter_map(move |flag| flag.strip_prefix(&start))
}

/// Returns the Compose files with which a cluster was started.
pub(super) fn files_of(options: &StartOptions) -> Option<ComposeFiles> {
    let paths = values_of(options, "compose").map(|path| options.folder.join(path));
    ComposeFiles::of_paths(&Vec::from_iter(paths))
}

/// Returns the running clusters with their main Compose files.
pub(super) fn running_files() -> Vec<(String, PathBuf)> {
    let running = registry::list().unwrap_or_default().into_iter();
    let with_files = running.filter_map(|state| {
        let files = files_of(&registry::start_options(&state)?)?;
        Some((state.name, files.main().to_owned()))
    });
    with_files.collect()
}

/// Removes the settings that an interrupted build has left in the folder of a project, and returns that project.
pub(super) fn clean_up_and_locate(
    given_files: &[PathBuf],
    name: Option<ClusterName>,
    running: &[(String, PathBuf)],
) -> Result<Located, StartError> {
    let files = FoundFiles::find(given_files)?;

    // The settings may have passwords, so they go even if the file does not tell a valid name.
    files.remove_left_settings();

    Located::find(files, name, running)
}

/// Returns the folder of the Compose file with which a cluster was started.
fn folder_of(options: &StartOptions) -> Option<PathBuf> {
    let files = files_of(options)?;
    let file = files.main();
    let folder = if file.is_dir() { file } else { file.parent()? };
    Some(folder.canonicalize().unwrap_or(folder.to_owned()))
}

impl Project {
    pub(super) fn name(&self) -> &str {
        self.located.name.as_str()
    }

    /// Names the Compose files for the user.
    pub(super) fn file_name(&self) -> String {
        let here = std::env::current_dir().unwrap_or_default();
        let name = |file: &PathBuf| quote_path(file.strip_prefix(&here).unwrap_or(file));
        join(self.located.files.all().iter().map(name), " + ")
    }

    pub(super) fn note(&self, text: &str) {
        out::note(&self.global, text);
    }

    /// Begins a command for this project.
    pub(super) fn command_line(&self) -> CommandLine {
        let name = self.is_name_given.then_some(&self.located.name);
        super::command_line(self.given_files.iter(), name)
    }

    pub(super) fn owns(&self, options: &StartOptions) -> bool {
        folder_of(options).as_deref() == Some(self.located.folder())
    }

    /// Describes the cluster that has the name of this project, if it is another one.
    pub(super) fn other_cluster(&self) -> Option<String> {
        let state = registry::find(Some(&self.located.name)).ok()?;
        // The options are missing if a path is not UTF-8.
        let options = registry::start_options(&state);
        if options
            .as_ref()
            .map_or(registry::engine(&state).is_some(), |options| {
                self.owns(options)
            })
        {
            return None;
        }

        let name = self.name();
        let of_folder = |folder: &Path| {
            format!(
                "another project called {name} runs, from {}",
                quote_path(folder)
            )
        };
        Some(match options.as_ref().and_then(folder_of) {
            Some(folder) => of_folder(&folder),
            None => format!("a cluster called {name} runs, which is no Compose project"),
        })
    }

    pub(super) fn is_running(&self) -> bool {
        registry::find(Some(&self.located.name)).is_ok() && self.other_cluster().is_none()
    }

    pub(super) async fn running(&self) -> Result<Option<RunningProject>, CliError> {
        if !self.is_running() {
            return Ok(None);
        }

        let cluster = target::find_running(&self.global)?;
        let services = cluster.services().await?;
        Ok(Some(RunningProject { cluster, services }))
    }

    pub(super) fn state(
        &self,
        file: File,
        running: Option<&RunningProject>,
    ) -> Result<State, CliError> {
        let active = running.map(RunningProject::active).unwrap_or_default();
        Ok(self.located.volumes.state(file, &active)?)
    }

    pub(super) fn not_running(&self) -> String {
        let name = self.name();
        match self.other_cluster() {
            Some(other) => format!("{name} does not run in this folder ({other})"),
            None => format!("{name} does not run"),
        }
    }

    pub(super) async fn run(&self, command: &ProjectCommand) -> Result<(), CliError> {
        use ProjectCommand::*;

        // These commands change files or records, so only one of them runs at a time.
        let mut turn = None;
        let starts_process = matches!(command, Restart(_)) && !self.is_running();
        if starts_process || matches!(command, Up(_) | Build(_) | Down(_) | Rm(_) | Start(_)) {
            turn = Some(turn::wait_for(self.name(), &self.global).await?);
        }

        match command {
            Up(up) => return self.up(up, turn).await,
            Build(build) => return self.build_all(&build.services, !build.no_cache),
            Down(down) => return self.down(down).await,
            _ => {}
        }

        // As in Docker, the containers still exist after Ctrl-C.
        let running = self.running().await?;
        let exists = running.is_some() || self.located.volumes.has_data();

        match (command, running.as_ref()) {
            (Start(nodes), running) if exists => self.start(nodes, running, turn).await,
            (Restart(stop), None) if exists => self.start(&stop.nodes, None, turn).await,
            (Rm(rm), running) if exists => self.rm(rm, running).await,
            (_, Some(running)) => self.run_on_services(command, running).await,
            (_, None) => self.run_without_services(command),
        }
    }

    fn run_without_services(&self, command: &ProjectCommand) -> Result<(), CliError> {
        use ProjectCommand::*;

        let has_nothing_to_do = match command {
            Ps(_) | Stop(_) | Rm(_) => true,
            Logs(_) | Kill(_) => self.dialect == Dialect::Docker,
            _ => false,
        };

        let hint = format!("to start it: {} up", self.command_line());
        if has_nothing_to_do {
            self.note(&format!("{}; {hint}", self.not_running()));
            return Ok(());
        }

        let error = CliError::no_cluster(self.not_running()).hint(hint);
        Err(match self.dialect {
            Dialect::Cluster => error,
            Dialect::Docker => error.with_exit(1),
        })
    }

    async fn run_on_services(
        &self,
        command: &ProjectCommand,
        running: &RunningProject,
    ) -> Result<(), CliError> {
        use ProjectCommand::*;

        let global = &self.global;
        match command {
            Ps(args) => {
                ps::print_project(args, &running.cluster, self.command_line(), global).await
            }
            Logs(logs) => self.logs(logs, running).await,
            Exec(exec) => {
                let row = running.find(&exec.target)?;
                exec.run_with_input(&running.cluster, row).await
            }
            Stop(stop) => {
                self.change(Change::Stop(stop.grace), &stop.nodes, running)
                    .await
            }
            Restart(stop) => {
                self.change(Change::Restart(stop.grace), &stop.nodes, running)
                    .await
            }
            Kill(kill) => {
                self.change(kill.signal.change(), &kill.nodes, running)
                    .await
            }
            Pause(nodes) => self.change(Change::Pause, nodes, running).await,
            Unpause(nodes) => self.change(Change::Unpause, nodes, running).await,
            Up(_) | Build(_) | Down(_) | Rm(_) | Start(_) => {
                unreachable!("these need no running project")
            }
        }
    }

    async fn logs(&self, logs: &super::Logs, running: &RunningProject) -> Result<(), CliError> {
        let mut names = logs.lines.nodes().to_vec();
        if names.is_empty() {
            names = self.attached_among(&running.services);
        }

        // With --events, the user asks for the log of the cluster, which Docker's form lacks.
        if self.dialect == Dialect::Docker && !logs.lines.events {
            let rows = running.find_all(&names)?;
            return logs.selection().print(&running.cluster, &rows).await;
        }

        let ids = running.ids(&names).await;
        watch::logs(&logs.lines.of_nodes(ids), &self.global).await
    }

    /// Returns the services without `attach: false`. As in Compose, no names stand for all.
    pub(super) fn attached_among(&self, rows: &[ServiceRow]) -> Vec<String> {
        let unattached = self.located.unattached_services();
        if unattached.is_empty() {
            return Vec::new();
        }

        let mut names = self.located.service_names();
        names.retain(|name| {
            !unattached.contains(name) && rows.iter().any(|row| row.service == *name)
        });
        names
    }

    pub(super) async fn change(
        &self,
        change: Change,
        nodes: &Nodes,
        running: &RunningProject,
    ) -> Result<(), CliError> {
        let state = self.state_of_process(running)?;
        let declared = self.located.service_names();
        let is_meant = |row: &ServiceRow| {
            // The services of a second file are not ours, but a file with a mistake must still stop its own.
            let is_own = declared.contains(&row.service) || self.has_started(running);
            is_own && self.concerns(change, row.state, state.records.contains_key(&row.service))
        };

        let mut nodes = running.choose(nodes, is_meant).await;
        if matches!(change, Change::Stop(_)) {
            // A service of the file that the process does not know is already stopped.
            let is_absent = |name: &String| {
                declared.contains(name) && running.row(&running.service_of(name)).is_none()
            };
            nodes.names.retain(|name| !is_absent(name));
        }
        if matches!(change, Change::Restart(_)) {
            let names = nodes.names.iter().map(|id| running.service_of(id));
            self.warn_of_other_settings(&names.collect(), &state);
        }

        // No names would stand for all nodes.
        if nodes.names.is_empty() {
            self.note("no service needs this change");
            return self.await_leader(&running.cluster, nodes.wait).await;
        }

        nodes.apply(change, &self.global).await
    }

    /// Whether a command without names changes a service in this state.
    fn concerns(&self, change: Change, state: ServiceState, has_record: bool) -> bool {
        let has_container = match state {
            ServiceState::Created => has_record || self.dialect == Dialect::Cluster,
            state => state != ServiceState::Removed,
        };

        match change {
            Change::Stop(_) | Change::Kill => state.is_active(),
            Change::Signal(_) => state.takes_signals(),
            Change::Start => has_container && !state.is_active(),
            Change::Restart(_) => has_container,
            Change::Pause => state.has_process() && state != ServiceState::Paused,
            Change::Unpause => state == ServiceState::Paused,
        }
    }

    pub(super) async fn await_leader(
        &self,
        cluster: &RunningCluster,
        is_wanted: bool,
    ) -> Result<(), CliError> {
        if is_wanted {
            let limit = Deadline::new(kill::DEFAULT_TIMEOUT);
            wait_until_settled(cluster, &self.global, limit, true).await?;
        }
        Ok(())
    }

    pub(super) fn build(&self, order: &BuildOrder) -> Result<Built, CliError> {
        let built = compose::build(&self.located, order)?;
        self.print_notes(&built.notes);
        Ok(built)
    }

    fn build_all(&self, services: &[String], uses_cache: bool) -> Result<(), CliError> {
        let order = BuildOrder {
            services,
            no_deps: true,
            uses_cache,
            hashes_images: true,
        };
        self.located.volumes.note_built(self.build(&order)?)?;

        self.note(&format!(
            "{} is built; to start it: {} up",
            self.name(),
            self.command_line()
        ));
        Ok(())
    }
}

impl RunningProject {
    pub(super) fn row(&self, service: &str) -> Option<&ServiceRow> {
        self.services.iter().find(|row| row.service == service)
    }

    /// Returns the services that run, or will run without a further command.
    pub(super) fn active(&self) -> Names {
        let rows = self.services.iter().filter(|row| row.state.is_active());
        rows.map(|row| row.service.clone()).collect()
    }

    /// Leaves out the services that the cluster does not have.
    pub(super) fn ids_of(&self, services: &Names) -> Vec<NodeId> {
        let rows = services.iter().filter_map(|name| self.row(name));
        rows.map(|row| row.id.clone()).collect()
    }

    /// Replaces an id, or the name of a container, by the name of its service.
    pub(super) fn service_of(&self, name: &str) -> String {
        self.lookup(name)
            .map_or(name, |row| &row.service)
            .to_owned()
    }

    /// The name of a service comes first, even if it is `leader`.
    fn lookup(&self, name: &str) -> Option<&ServiceRow> {
        let rows = || self.services.iter();
        let by_other_name = || rows().find(|row| row.container == name || row.id.as_str() == name);
        self.row(name).or_else(by_other_name)
    }

    pub(super) fn find(&self, name: &str) -> Result<&ServiceRow, CliError> {
        self.lookup(name).ok_or_else(|| {
            let names = join(self.services.iter().map(|row| &row.service), ", ");
            CliError::new(ErrorCode::UnknownNode, format!("no such service: {name}"))
                .hint(format!("the services are {names}"))
        })
    }

    /// No names stand for all services.
    fn find_all(&self, names: &[String]) -> Result<Vec<&ServiceRow>, CliError> {
        if names.is_empty() {
            return Ok(self.services.iter().collect());
        }
        names.iter().map(|name| self.find(name)).collect()
    }

    /// Replaces each name by an id. A role stays, and so does a name that the command will refuse.
    async fn ids(&self, names: &[String]) -> Vec<String> {
        let aliases = self.cluster.aliases().await;
        let id = |name: &String| {
            let id = self.lookup(name).map(|row| &row.id).or(aliases.get(name));
            id.map_or(name.clone(), ToString::to_string)
        };

        let is_all = |name: &&String| *name == "all" && self.lookup(name).is_none();
        names.iter().filter(|name| !is_all(name)).map(id).collect()
    }

    /// Without any names, this chooses each service that `fits`.
    pub(super) async fn choose(&self, nodes: &Nodes, fits: impl Fn(&ServiceRow) -> bool) -> Nodes {
        let mut names = self.ids(&nodes.names).await;
        if names.is_empty() {
            let rows = self.services.iter().filter(|row| fits(row));
            names.extend(rows.map(|row| row.id.to_string()));
        }

        Nodes {
            names,
            wait: nodes.wait,
        }
    }
}
