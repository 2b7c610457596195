//! Carries out a plan that starts services.
//!
//! A running cluster follows the plan while its other services run on. But it has made its networks, ports and mounts
//! at its start. If the plan needs other ones, `boot` starts a new process.

use tracing::debug;

use super::boot::{Reading, Setup};
use super::project::{Project, RunningProject, files_of};
use crate::base::error_code::ErrorCode;
use crate::base::shell::CommandLine;
use crate::base::text::join;
use crate::cli::docker::{Nodes, REVIVE, network, services};
use crate::cli::run::down;
use crate::cli::run::started::Started;
use crate::cli::shared::CliError;
use crate::client::registry;
use crate::external::compose::plan::{Action, Command, Names, Plan, Refusal};
use crate::external::compose::{self, ComposeFiles, State, is_same_file};
use crate::external::processes::layout::check_published_ports;
use crate::external::programs::{Condition, Program};
use crate::model::wire::services::{
    Replaced, Replacement, ReplacementKind, ServiceRow, ServiceState, start_order,
};

const OTHER_SHAPE: &str = "the project has other services, ports or mounts now";

/// What has come of a plan.
pub(super) enum Outcome {
    NewProcess(Box<Started>),
    Changed,
    Unchanged,
}

/// Returns the services that the command of `plan` wants to run.
pub(super) fn running_after(plan: &Plan) -> Names {
    &plan.started() | &plan.services(&[Action::Leave])
}

impl Project {
    pub(super) fn plan(&self, state: &State, command: &Command) -> Result<Plan, CliError> {
        let plan = state.plan(command);
        let mut plan = plan.map_err(|refusal| self.explain(refusal, state))?;

        // `start` may have given a container the settings of an edit that the user has undone since.
        if matches!(command, Command::Up(_)) {
            for name in plan.services(&[Action::Leave]) {
                let loaded = state.loaded.get(&name);
                if loaded.is_some_and(|loaded| !loaded.fits(&state.file.services[&name])) {
                    plan.actions.insert(name, Action::Restart);
                }
            }
        }
        Ok(plan)
    }

    pub(super) fn explain(&self, refusal: Refusal, state: &State) -> CliError {
        let up = self.command_line().args("up -d");

        match refusal {
            Refusal::NoSuchService(name) => {
                let all = Vec::from_iter(state.file.services.keys().cloned());
                compose::no_such_service(&name, &all).into()
            }
            Refusal::NoContainers => {
                let message = format!("{} has no container to start", self.name());
                CliError::new(ErrorCode::Refused, message).hint(format!("to make them: {up}"))
            }
            Refusal::Changed(names) => {
                let message = format!(
                    "cannot start {} again, because the file has other settings now",
                    join(&names, ", ")
                );
                CliError::new(ErrorCode::Refused, message).hint(format!(
                    "undo that change; or, for new containers that keep only their volumes: {}",
                    up.operands(&names)
                ))
            }
        }
    }

    pub(super) async fn apply(
        &self,
        reading: &Reading,
        setup: &Setup,
        running: Option<&RunningProject>,
    ) -> Result<Outcome, CliError> {
        let Some(running) = running else {
            self.check_ports(reading, &[])?;
            return self.boot(reading, &reading.plan, setup).await;
        };

        self.require_records(&reading.state)?;

        let cause = self.cause_for_new_process(reading, setup, running);
        if cause.is_none() && self.renew(reading, running).await? {
            let wanted = running_after(&reading.plan);
            let starting = self.start_planned(&reading.plan, &wanted, setup.waits_for_leader());
            return match starting.await {
                Err(error) if setup.expects_exit => {
                    debug!(?error, "a service has ended during its start");
                    self.start_remaining(reading, running).await?;
                    Ok(Outcome::Changed)
                }
                outcome => outcome,
            };
        }

        let cause = format!(
            "all services start again, because {}",
            cause.unwrap_or(OTHER_SHAPE)
        );
        let state = &reading.state;
        let plan = reading.plan.with_new_process(&state.file, &state.records);
        let plan = plan.map_err(|refusal| {
            self.explain(refusal, state)
                .context("this change needs a new start of all services that run")
        })?;
        self.check_ports(reading, &running.ports())?;

        self.note(&format!(
            "note: {cause}; those that are off stay off, unless you have asked for them"
        ));
        down::end(&running.cluster, setup.grace.duration(), &self.global).await?;
        self.boot(reading, &plan, setup).await
    }

    /// Goes on after a failed start, as a new process would. `before` is the project before the first start.
    async fn start_remaining(
        &self,
        reading: &Reading,
        before: &RunningProject,
    ) -> Result<(), CliError> {
        let rows = before.cluster.services().await?;
        let is_untouched = |row: &&ServiceRow| {
            let has_same_time = before
                .row(&row.service)
                .is_some_and(|old| old.since == row.since);
            row.state == ServiceState::Removed || (has_same_time && !row.state.is_active())
        };
        let untouched = rows
            .iter()
            .filter(is_untouched)
            .map(|row| row.service.clone());
        let mut remaining = &reading.plan.started() & &untouched.collect();

        // The failed service may be one whose health another needs.
        let needs_health = |service: &Program| {
            let mut dependencies = service.settings.dependencies.values();
            let is_remaining = service
                .alias
                .as_ref()
                .is_some_and(|name| remaining.contains(name));
            is_remaining
                && dependencies.any(|dependency| dependency.condition == Condition::Healthy)
        };
        if reading.spec.services().iter().any(needs_health) {
            remaining.clear();
        }

        for id in start_order(&before.ids_of(&remaining), &rows).concat() {
            let started = before.cluster.control.revive(&id, false).await;
            debug!(%id, has_started = started.is_ok(), "the start goes on after a failure");
        }
        Ok(())
    }

    fn check_ports(&self, reading: &Reading, own_ports: &[u16]) -> Result<(), CliError> {
        let checked = check_published_ports(&reading.spec, own_ports);
        checked.map_err(|error| CliError::from(error).context(&self.file_name()))
    }

    /// Only a new process writes the first records, and its start would end what the services have in memory.
    fn require_records(&self, state: &State) -> Result<(), CliError> {
        if !state.lacks_records {
            return Ok(());
        }

        let message = format!("{} runs without records of its containers", self.name());
        let stop = CommandLine::new("stop").in_cluster(Some(self.name()));
        Err(CliError::new(ErrorCode::Refused, message).hint(format!(
            "end its process, which keeps the containers, and try again: {stop}"
        )))
    }

    /// The text can follow "because".
    fn cause_for_new_process(
        &self,
        reading: &Reading,
        setup: &Setup,
        running: &RunningProject,
    ) -> Option<&'static str> {
        let Reading { state, plan, .. } = reading;
        let is_simple = |action: &Action| matches!(action, Action::Leave | Action::Start);
        let only_starts = plan.actions.values().all(is_simple);

        if setup.cause_for_new_process.is_some() {
            return setup.cause_for_new_process;
        }
        if reading.ends_copies {
            return Some("their mounts become real");
        }
        let has_other_files = running
            .files()
            .is_some_and(|it| !it.is_same_as(&self.located.files));
        if !only_starts && has_other_files {
            return Some("other Compose files have started them");
        }

        let is_loaded = |name: &String| {
            let loaded = state.loaded.get(name);
            loaded.is_some_and(|loaded| loaded.fits(&state.file.services[name]))
        };
        let has_all = plan
            .started()
            .iter()
            .all(|name| running.row(name).is_some());
        let fits = has_all && plan.services(&[Action::Start]).iter().all(is_loaded);
        (!fits).then_some(OTHER_SHAPE)
    }

    /// Whether the cluster reads the main file of this command.
    pub(super) fn has_started(&self, running: &RunningProject) -> bool {
        let files = running.files();
        files.is_none_or(|files| is_same_file(files.main(), self.located.files.main()))
    }

    /// Lets the cluster prepare the containers. Returns false if it cannot, and has changed nothing.
    pub(super) async fn renew(
        &self,
        reading: &Reading,
        running: &RunningProject,
    ) -> Result<bool, CliError> {
        let Reading { state, plan, .. } = reading;
        self.require_records(state)?;

        let new = plan.services(&[Action::Create, Action::Replace]);
        let restarted = plan.services(&[Action::Restart]);
        if !running.replace(&new, ReplacementKind::Always).await?
            || !running
                .replace(&restarted, ReplacementKind::Refresh)
                .await?
        {
            return Ok(false);
        }

        self.remove_containers(running, plan).await?;
        self.located
            .volumes
            .note_done(state, plan, Some(&reading.spec))?;

        if !plan.started().is_empty() {
            self.print_notes(&reading.notes);
        }
        if !restarted.is_empty() {
            self.note(&format!(
                "started again with their present settings, and the present files of their bind mounts: {}",
                join(&restarted, ", ")
            ));
        }
        self.report(state, plan);
        Ok(true)
    }

    /// Names the containers that have lost their files, and the orphans that keep them.
    pub(super) fn report(&self, state: &State, plan: &Plan) {
        for (action, verb) in [
            (Action::Replace, "replaced"),
            (Action::Remove, "removed"),
            (Action::Stop, "stopped"),
        ] {
            let names = plan.services(&[action]);
            if !names.is_empty() {
                self.note(&format!("{verb}: {}", join(&names, ", ")));
            }
        }

        if !plan.services(&[Action::Remove]).is_empty()
            && let Some(note) = self.located.volumes.describe_dangling()
        {
            self.note(&note);
        }

        self.warn_of_other_settings(&plan.services(&[Action::Start]), state);
        self.describe_orphans(state, plan);
    }

    /// Starts the services that must run after `plan`, and do not. `service_healthy` counts for those of `awaited`.
    pub(super) async fn start_planned(
        &self,
        plan: &Plan,
        awaited: &Names,
        wait: bool,
    ) -> Result<Outcome, CliError> {
        let running = self.running().await?;
        let running = running.ok_or_else(|| CliError::no_cluster("the project has stopped"))?;

        let names = Vec::from_iter(&running_after(plan) - &running.active());
        if names.is_empty() {
            self.await_leader(&running.cluster, wait).await?;
            return Ok(Outcome::Unchanged);
        }

        let nodes = running.choose(&Nodes { names, wait }, |_| true).await;
        let awaited = running.ids_of(awaited);
        services::change_after_health(&nodes.request(REVIVE), &awaited, &self.global).await?;
        Ok(Outcome::Changed)
    }
}

impl RunningProject {
    fn files(&self) -> Option<ComposeFiles> {
        files_of(&registry::start_options(&self.cluster.state)?)
    }

    /// Returns the ports for clients that the end of this process frees.
    fn ports(&self) -> Vec<u16> {
        let published = self.services.iter().flat_map(|row| &row.ports);
        let nodes = self.cluster.state.nodes.iter();
        let of_nodes = nodes.filter_map(|node| node.url.rsplit(':').next()?.parse::<u16>().ok());
        published.map(|port| port.outer).chain(of_nodes).collect()
    }

    /// Returns false if that needs a new process.
    pub(super) async fn replace(
        &self,
        names: &Names,
        kind: ReplacementKind,
    ) -> Result<bool, CliError> {
        let request = Replacement {
            services: self.ids_of(names),
            kind,
            variables: compose::shell_variables(),
        };
        if request.services.is_empty() {
            return Ok(true);
        }

        let cluster = &self.cluster;
        let answer = cluster
            .ask(cluster.control.replace_services(&request))
            .await?;
        let Replaced::Done { services } = answer else {
            return Ok(false);
        };

        if kind != ReplacementKind::Refresh {
            network::reconnect(cluster, &services).await?;
        }
        Ok(true)
    }
}
