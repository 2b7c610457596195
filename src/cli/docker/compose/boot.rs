//! Reads the project, makes the plan of a command, and starts the process of the cluster for it.
//!
//! Only this process builds. The background process then reads the project itself, with the flags of `cluster up`.

use std::ffi::OsString;
use std::path::PathBuf;

use super::Dialect;
use super::apply::Outcome;
use super::project::{Project, RunningProject, values_of};
use crate::base::error_code::ErrorCode;
use crate::base::shell::quote_path;
use crate::base::text::{clean_lines, name_of};
use crate::cli::docker::Grace;
use crate::cli::run::detach::{self, Awaited};
use crate::cli::shared::CliError;
use crate::cli::shared::report::INTERRUPTED;
use crate::cli::shared::subject_args::Contract;
use crate::client::registry::stopped::StartOptions;
use crate::external::compose::plan::{Action, Command, File, Plan, Service};
use crate::external::compose::{self, BuildScope, Building, Mounts, PlainRun, Request, State};
use crate::external::namespaces;
use crate::external::processes::EngineSpec;
use crate::model::wire::programs::Networking;

/// What a command asks of the cluster, besides its plan.
pub(super) struct Setup {
    pub(super) building: Building,
    /// The services of `--services`.
    pub(super) nodes: Vec<String>,
    pub(super) routes: Option<PathBuf>,
    pub(super) contract: Option<Contract>,
    pub(super) awaited: Awaited,
    pub(super) grace: Grace,
    /// The command reports the end of a service itself, so that does not fail the start.
    pub(super) expects_exit: bool,
    /// Present if a running cluster must end, whatever the plan says. The text can follow "because".
    pub(super) cause_for_new_process: Option<&'static str>,
}

/// The project as one command has read it, with the plan of that command.
pub(super) struct Reading {
    pub(super) spec: EngineSpec,
    pub(super) state: State,
    pub(super) plan: Plan,
    /// Real mounts are about to replace the copies that version 0.3 has made.
    pub(super) ends_copies: bool,
    pub(super) notes: Vec<String>,
    network: Networking,
    mounts: Mounts,
}

impl Setup {
    pub(super) fn without_flags() -> Setup {
        Setup {
            building: Building::Last,
            nodes: Vec::new(),
            routes: None,
            contract: None,
            awaited: Awaited::Services,
            grace: Grace::default(),
            expects_exit: false,
            cause_for_new_process: None,
        }
    }

    pub(super) fn waits_for_leader(&self) -> bool {
        self.awaited == Awaited::Leader
    }

    /// Returns the flags of `cluster up` that tell it about the nodes.
    pub(super) fn flags_of_nodes(&self) -> Vec<OsString> {
        let mut flags = Vec::new();
        if let Some(routes) = &self.routes {
            let routes = std::path::absolute(routes).unwrap_or(routes.clone());
            flags.push(flag("routes", routes));
        }

        flags.extend(self.nodes.iter().map(|name| flag("services", name)));
        flags.extend(
            self.contract
                .map(|contract| flag("contract", name_of(contract))),
        );
        flags
    }
}

fn flag(name: &str, value: impl Into<OsString>) -> OsString {
    let mut flag = OsString::from(format!("--{name}="));
    flag.push(value.into());
    flag
}

/// The record of a container does not cover its healthcheck, so only the running cluster knows that it has another one.
fn restart_for_other_checks(plan: &mut Plan, spec: &EngineSpec, running: &RunningProject) {
    for program in spec.services() {
        let name = program.alias.unwrap_or_default();
        let wanted = program.settings.healthcheck.map(|check| check.checksum());
        let loaded = running.row(&name).map(|row| row.healthcheck_checksum);

        if loaded.is_some_and(|loaded| loaded != wanted)
            && let Some(action @ (Action::Leave | Action::Start)) = plan.actions.get_mut(&name)
        {
            *action = Action::Restart;
        }
    }
}

impl Project {
    /// Returns those `--services` of an earlier start that the file still has.
    pub(super) fn nodes_of(&self, options: Option<&StartOptions>) -> Vec<String> {
        let lists = options
            .into_iter()
            .flat_map(|options| values_of(options, "services"));
        let given = Vec::from_iter(lists.flat_map(|list| list.split(',')));

        let mut names = self.located.service_names();
        names.retain(|name| given.contains(&name.as_str()));
        names
    }

    /// Builds what the project needs, and changes no container.
    pub(super) fn read(
        &self,
        command: &Command,
        setup: &Setup,
        running: Option<&RunningProject>,
    ) -> Result<Reading, CliError> {
        self.located.assign_former_folders()?;

        let network = self.network()?;
        let read_with = |mounts| self.read_with(command, setup, running, network, mounts);
        if network == Networking::Shared {
            return read_with(Mounts::Copied);
        }
        if !self.located.volumes.has_copies() {
            return read_with(Mounts::Real);
        }

        // Real mounts would hide what the containers have written to their copies.
        if !matches!(command, Command::Up(up) if up.build) {
            let mut reading = read_with(Mounts::Copied)?;
            if reading.plan.services(&[Action::Replace]).is_empty() {
                let note = "note: the stopped services keep using copies of their bind mounts; the mounts are real after --build or `down`, which save those copies";
                reading.notes.push(note.to_owned());
                return Ok(reading);
            }
        }
        Ok(Reading {
            ends_copies: true,
            ..read_with(Mounts::Real)?
        })
    }

    fn read_with(
        &self,
        command: &Command,
        setup: &Setup,
        running: Option<&RunningProject>,
        network: Networking,
        mounts: Mounts,
    ) -> Result<Reading, CliError> {
        let mut request = self.request(setup, mounts);
        self.choose_builds(&mut request, command)?;

        let project = request.load(Some(network))?;
        let image_uses = project.images.clone();
        let notes = project.notes.clone();

        let mut spec = project.into_spec(true);
        if let Some(routes) = &setup.routes {
            spec = spec.with_routes(routes)?;
        }

        let mut state = self.state(self.file_of_spec(&spec), running)?;
        state.image_uses = image_uses;

        // A note may say why a service is missing.
        let plan = self.plan(&state, command);
        let mut plan = plan.inspect_err(|_| self.print_notes(&notes))?;
        if let (Command::Up(_), Some(running)) = (command, running) {
            restart_for_other_checks(&mut plan, &spec, running);
        }

        Ok(Reading {
            spec,
            state,
            plan,
            ends_copies: false,
            notes,
            network,
            mounts,
        })
    }

    pub(super) fn request(&self, setup: &Setup, mounts: Mounts) -> Request {
        Request {
            paths: self.located.files.all().to_vec(),
            chosen: setup.nodes.clone(),
            building: setup.building,
            variables: compose::shell_variables(),
            plain_run: Some(PlainRun {
                name: self.located.name.clone(),
                mounts,
                scope: BuildScope::default(),
            }),
        }
    }

    /// A service gets its first build from the command that first starts it.
    fn choose_builds(&self, request: &mut Request, command: &Command) -> Result<(), CliError> {
        let deferred = self.located.volumes.deferred_builds();
        let (services, no_deps) = match command {
            Command::Up(up) => (up.services.clone(), up.no_deps),
            Command::Start { services, .. } if !services.is_disjoint(&deferred) => {
                (services & &deferred, true)
            }
            _ => return Ok(()),
        };

        if request.building == Building::Last && !deferred.is_empty() {
            request.building = Building::First;
        }
        if let Some(run) = &mut request.plain_run {
            let records = self.state(File::default(), None)?.records;
            let containers = records.into_keys().collect();
            run.scope = BuildScope {
                services,
                no_deps,
                containers,
            };
        }
        Ok(())
    }

    fn file_of_spec(&self, spec: &EngineSpec) -> File {
        let nodes = spec.listed_nodes().unwrap_or_default();
        let is_node = |name: &String| nodes.iter().any(|node| node.alias.as_ref() == Some(name));
        let is_followed = |name: &String| self.dialect == Dialect::Docker || !is_node(name);

        let services = spec.services().into_iter().map(|program| {
            let files = program.files.unwrap_or_default();
            let volumes = files
                .mounts
                .iter()
                .filter_map(|mount| mount.full_name.clone());
            let dependencies = program.settings.dependencies.into_keys();

            let service = Service {
                image: files.origin.image,
                configuration: files.origin.configuration,
                mounted_code: files.hash_mounted_code(),
                volumes: volumes.collect(),
                dependencies: dependencies.filter(is_followed).collect(),
            };
            (program.alias.unwrap_or_default(), service)
        });
        self.located.file_with(services.collect())
    }

    /// The build and the reading of the project may find the same thing, so each note is printed once.
    pub(super) fn print_notes(&self, notes: &[String]) {
        for note in notes {
            if self.printed_notes.borrow_mut().insert(note.clone()) {
                self.note(&clean_lines(note));
            }
        }
    }

    /// Carries out `plan` for a project that has no process.
    pub(super) async fn boot(
        &self,
        reading: &Reading,
        plan: &Plan,
        setup: &Setup,
    ) -> Result<Outcome, CliError> {
        self.print_notes(&reading.notes);

        let mut words = self.words_of_up(setup, reading.network, reading.mounts);
        words.extend(self.prepare(reading, plan)?);

        let start = detach::Start::new(words, Some(&reading.spec), setup.awaited);
        let started = start.spawn(&self.global).await;
        let started = started.map_err(|error| match error.exit() {
            INTERRUPTED => error,
            _ => error.context(&self.file_name()),
        })?;
        Ok(Outcome::NewProcess(Box::new(started)))
    }

    /// Gives the containers their files. Returns the flags that tell the new process which of them start.
    pub(super) fn prepare(
        &self,
        reading: &Reading,
        plan: &Plan,
    ) -> Result<Vec<OsString>, CliError> {
        let Reading { spec, state, .. } = reading;
        let located = &self.located;

        for note in located
            .volumes
            .prepare(spec, located.files.main(), state, plan)?
        {
            self.note(&note);
        }
        self.report(state, plan);
        for warning in located.volumes.describe_covered_files(spec, state) {
            self.note(&warning);
        }

        let started = plan.started().into_iter();
        Ok(started.map(|name| flag("start-only", name)).collect())
    }

    fn network(&self) -> Result<Networking, CliError> {
        let volumes = &self.located.volumes;

        match (self.network, volumes.stored_network()) {
            (Some(wanted), Some(stored)) if wanted != stored => {
                let message = format!(
                    "the project has data of nodes that need --network {}",
                    stored.name()
                );
                let removal = match volumes.folder_with_kept_data() {
                    Some(folder) => format!("rm -r {}", quote_path(folder)),
                    None => self.command_line().args("down -v").to_string(),
                };
                let hint = format!(
                    "remove that data: {removal}; or name another project: cluster compose -p NAME up"
                );
                Err(CliError::new(ErrorCode::OtherNetwork, message).hint(hint))
            }
            (Some(network), _) | (None, Some(network)) => Ok(network),
            (None, None) => Ok(self.best_network()),
        }
    }

    fn best_network(&self) -> Networking {
        let Err(why) = namespaces::check() else {
            return Networking::Private;
        };

        self.note(&format!(
            "note: the nodes share the machine's network, because this system does not allow private ones: {why}"
        ));
        Networking::Shared
    }

    /// Returns the arguments of the background process.
    fn words_of_up(&self, setup: &Setup, network: Networking, mounts: Mounts) -> Vec<OsString> {
        let mut words = vec![
            "up".into(),
            "--detach".into(),
            "--last-build".into(),
            flag("cluster", self.name()),
            flag("plain-run", self.name()),
            flag("control-port", "0"),
            flag("data-dir", self.located.volumes.data()),
            flag("network", network.name()),
        ];

        let files = self.located.files.all().iter();
        words.extend(files.map(|file| flag("compose", file)));
        if mounts == Mounts::Real {
            words.push(flag("volumes-of", self.name()));
        }

        words.extend(setup.flags_of_nodes());
        words
    }
}
