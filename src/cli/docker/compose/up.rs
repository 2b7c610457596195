//! `compose up`: starts the cluster of a project in the background, or brings a running one up to date.
//!
//! `boot` makes the plan, and `apply` carries it out. Without `-d`, this process then goes on in `foreground`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use tokio::time::sleep;

use super::abort::{self, Abort};
use super::apply::{Outcome, running_after};
use super::boot::{Reading, Setup};
use super::project::{Project, RunningProject};
use crate::base::debug_log::OrLog;
use crate::base::error_code::ErrorCode;
use crate::cli::docker::{Grace, readiness};
use crate::cli::run::detach::Awaited;
use crate::cli::run::started::Place;
use crate::cli::run::turn;
use crate::cli::shared::subject_args::Contract;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, boot_errors, out, target};
use crate::client::registry::{self, Turn};
use crate::external::compose::plan::{self, Action, Command};
use crate::external::compose::{BuildOrder, Building, OUTDATED};
use crate::model::wire::programs::{Networking, ProjectStart};
use crate::model::wire::services::{Health, ServiceRow, ServiceState};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Docker first looks at the services after this time, so a program that fails at once has ended by then.
const CRASH_DELAY: Duration = Duration::from_millis(500);

#[derive(Args)]
pub(super) struct Up {
    /// Run in the background; return once the services have started
    #[arg(short, long)]
    detach: bool,
    /// Rebuild before starting
    #[arg(long)]
    build: bool,
    /// Like -d, but wait for healthchecks, and for a leader if the nodes have roles; fail if a service has crashed, is
    /// unhealthy, or has not opened its published port
    #[arg(long)]
    wait: bool,
    /// Stop all services when one of them exits, and return its exit code
    #[arg(long, conflicts_with_all = ["detach", "wait"])]
    abort_on_container_exit: bool,
    /// Like --abort-on-container-exit, but return the exit code of this service
    #[arg(long, value_name = "SERVICE", conflicts_with_all = ["detach", "wait"])]
    pub(super) exit_code_from: Option<String>,
    /// Recreate the files of the services, even if nothing has changed
    #[arg(long)]
    force_recreate: bool,
    /// Do not start the services that a SERVICE depends on
    #[arg(long)]
    no_deps: bool,
    /// Routes file that describes the HTTP API of the nodes
    #[arg(long, value_name = "FILE")]
    routes: Option<PathBuf>,
    /// Services to treat as nodes; in a shared network, only these run
    #[arg(long = "services", value_name = "NAMES", value_delimiter = ',')]
    nodes: Vec<String>,
    /// API and guarantees of the nodes [default: chapter, unless their source code lacks its status endpoint]
    #[arg(long)]
    contract: Option<Contract>,
    #[command(flatten)]
    pub(super) grace: Grace,
    /// Remove the files of services that are no longer defined in the Compose file
    #[arg(long, overrides_with = "remove_orphans")]
    remove_orphans: bool,
    /// These have no effect here.
    #[arg(long, alias = "quiet-pull", hide = true, action = clap::ArgAction::Count)]
    no_color: u8,
    /// Start only these services
    #[arg(value_name = "SERVICE")]
    pub(super) services: Vec<String>,
}

impl Up {
    fn aborts(&self) -> bool {
        self.abort_on_container_exit || self.exit_code_from.is_some()
    }

    /// A file with a mistake has no `services`, and gets its own error later.
    fn check_exit_code_from(&self, services: &[String]) -> Result<(), CliError> {
        match &self.exit_code_from {
            Some(name) if !services.is_empty() && !services.contains(name) => {
                let choices = services.join(", ");
                let message = format!("no such service: {name}; --exit-code-from takes {choices}");
                Err(CliError::usage(message))
            }
            _ => Ok(()),
        }
    }

    fn awaited(&self) -> Awaited {
        if self.wait {
            Awaited::Leader
        } else if self.detach {
            Awaited::Services
        } else {
            // The user wants to see the output from its first line.
            Awaited::ControlServer
        }
    }

    fn command(&self) -> Command {
        Command::Up(plan::Up {
            services: self.services.iter().cloned().collect(),
            no_deps: self.no_deps,
            build: self.build,
            force_recreate: self.force_recreate,
            remove_orphans: self.remove_orphans,
        })
    }
}

/// Whether the start of the project has its result, and no service waits for its dependencies.
async fn have_all_started(cluster: &RunningCluster) -> Result<bool, CliError> {
    let store = cluster.store().await?;
    if store.project_start() == Some(&ProjectStart::UnderWay) {
        return Ok(false);
    }

    let services = cluster.services().await?;
    Ok(services
        .iter()
        .all(|row| row.state != ServiceState::Waiting))
}

impl Project {
    /// Gives the `turn` back once the project runs, because the rest may wait for ever.
    pub(super) async fn up(&self, args: &Up, turn: Option<Turn>) -> Result<(), CliError> {
        self.refuse_other_cluster()?;
        args.check_exit_code_from(&self.located.service_names())?;

        let is_first = !self.located.volumes.has_data();

        let result = self.run_up(args, turn).await;
        if result.is_err() && is_first {
            let _turn = turn::wait_for(self.name(), &self.global).await?;
            self.undo_first_start();
        }

        match result? {
            0 => Ok(()),
            code => Err(CliError::silent(code)),
        }
    }

    fn undo_first_start(&self) {
        // Another command may have started the project meanwhile.
        if !self.is_running() {
            // The error of the start says more than a file that stays.
            let undone = self.located.volumes.undo_first_start();
            undone.or_log("remove the volumes of the failed start");
        }
    }

    /// Returns the exit code, which may be that of a service.
    async fn run_up(&self, args: &Up, turn: Option<Turn>) -> Result<u8, CliError> {
        let running = self.running().await?;
        let running = running.as_ref();

        // A build that fails leaves the running project alone.
        let building = self.build_for(args, running.is_some())?;
        let setup = self.setup(args, building, running);

        let last_exit = match running {
            Some(running) if args.aborts() => abort::last_exit(&running.cluster).await?,
            _ => 0,
        };

        let mut reading = self.read(&args.command(), &setup, running)?;

        let volumes = &self.located.volumes;
        let warnings = volumes.note_build_of(&mut reading.state, &args.command(), &reading.plan)?;
        reading.notes.extend(warnings);

        let wanted = Vec::from_iter(running_after(&reading.plan));
        args.check_exit_code_from(&wanted)?;

        let outcome = self.apply(&reading, &setup, running).await?;
        if args.build {
            self.print_notes(&reading.notes);
        } else if matches!(outcome, Outcome::Changed) {
            self.warn_of_old_files(&reading);
        }
        self.print_outcome(&outcome, args).await?;

        let cluster = target::find_running(&self.global)?;
        if args.awaited() == Awaited::ControlServer {
            drop(turn);

            // Ctrl-C must not end the services of an earlier command.
            let owns_all = running.is_none() || args.services.is_empty();
            let is_new_process = matches!(outcome, Outcome::NewProcess(_));
            let is_new = owns_all && is_new_process;
            let abort = args.aborts().then_some(Abort {
                cluster: &cluster,
                args,
                services: &wanted,
                last_exit: if is_new_process { 0 } else { last_exit },
            });
            return self.follow(&cluster, args, is_new, abort).await;
        }

        // A `down` that waits for the turn would end the cluster before it answers.
        let has_started = have_all_started(&cluster).await?;
        let mut rows = cluster.services().await?;
        rows.retain(|row| wanted.contains(&row.service));
        drop(turn);

        if !has_started {
            self.await_all_starts(&cluster).await?;
            rows = readiness::refresh(&rows, &cluster).await?;
        }
        if args.wait {
            self.require_readiness(rows, &cluster).await?;
        } else {
            self.await_ports(rows, &cluster).await?;
        }
        Ok(0)
    }

    /// Names each of `rows` whose port stays closed.
    async fn await_ports(
        &self,
        rows: Vec<ServiceRow>,
        cluster: &RunningCluster,
    ) -> Result<(), CliError> {
        let rows = readiness::settle(rows, readiness::awaits_port, cluster, &self.global).await?;
        self.warn_of_unchecked(&rows);

        for row in &rows {
            if let Some(closed) = readiness::describe_closed_port(row) {
                let logs = self.command_line().arg("logs").operand(&row.service);
                out::warn(&format!("warning: {closed}; to see why: {logs}"));
            }
        }
        Ok(())
    }

    fn warn_of_unchecked(&self, rows: &[ServiceRow]) {
        let is_unchecked = |row: &&ServiceRow| matches!(row.health, Some(Health::Unchecked { .. }));

        let unchecked = rows.iter().filter(is_unchecked);
        for warning in unchecked.filter_map(readiness::health_warning) {
            out::warn(&warning);
        }
    }

    /// Fails if one of `rows` does not become ready. As in Docker, the services run on.
    async fn require_readiness(
        &self,
        rows: Vec<ServiceRow>,
        cluster: &RunningCluster,
    ) -> Result<(), CliError> {
        let is_pending =
            |row: &ServiceRow| readiness::awaits_port(row) || readiness::awaits_health(row);
        let rows = readiness::settle(rows, is_pending, cluster, &self.global).await?;

        sleep(CRASH_DELAY).await;
        let rows = readiness::refresh(&rows, cluster).await?;
        self.warn_of_unchecked(&rows);

        let failures = readiness::failures(&rows);
        if failures.is_empty() {
            return Ok(());
        }

        let logs = self.command_line().arg("logs");
        let mut hint = format!("to see why: {logs}");
        if self.located.volumes.stored_network() == Some(Networking::Shared) {
            hint += "; the shared network is a possible cause";
        }
        Err(CliError::new(ErrorCode::BootFailed, failures.join("; ")).hint(hint))
    }

    pub(super) fn refuse_other_cluster(&self) -> Result<(), CliError> {
        let Some(other) = self.other_cluster() else {
            return Ok(());
        };

        let name = self.name();
        let end = boot_errors::end_other_cluster(name);
        Err(CliError::new(ErrorCode::NameTaken, other).hint(format!(
            "{end}; or give this one another name: export COMPOSE_PROJECT_NAME={name}-2"
        )))
    }

    /// Runs the build that `args` ask for, and returns what is left to build while the project is read.
    fn build_for(&self, args: &Up, is_running: bool) -> Result<Building, CliError> {
        let volumes = &self.located.volumes;

        // Such a start goes on without a service beside the nodes whose build fails.
        if args.build && args.services.is_empty() && !is_running {
            return Ok(Building::Now);
        }
        if args.build {
            self.build(&BuildOrder {
                services: &args.services,
                no_deps: args.no_deps,
                uses_cache: true,
                hashes_images: false,
            })?;
        }

        // The containers of version 0.3 have their files without any build.
        let may_be_former =
            volumes.lacks_records() || volumes.stored_network() == Some(Networking::Private);
        if volumes.has_copies() && may_be_former {
            return Ok(Building::Last);
        }
        Ok(Building::First)
    }

    fn setup(&self, args: &Up, building: Building, running: Option<&RunningProject>) -> Setup {
        let mut setup = Setup {
            building,
            nodes: args.nodes.clone(),
            routes: args.routes.clone(),
            contract: args.contract,
            awaited: args.awaited(),
            grace: args.grace,
            expects_exit: args.aborts(),
            cause_for_new_process: None,
        };
        let Some(running) = running else {
            return setup;
        };

        let options = registry::start_options(&running.cluster.state);
        let known = Vec::from_iter(options.iter().flat_map(|options| &options.flags));
        let is_known = |flag: &OsString| known.iter().any(|known| flag == known.as_str());

        // A file of routes may have changed under its old name.
        if args.routes.is_some() || !setup.flags_of_nodes().iter().all(is_known) {
            setup.cause_for_new_process = Some("cluster learns about the nodes only at the start");
        } else if args.force_recreate && args.services.is_empty() {
            setup.cause_for_new_process = Some("you gave --force-recreate");
        } else if args.nodes.is_empty() {
            setup.nodes = self.nodes_of(options.as_ref());
        }
        setup
    }

    /// Without a `RUN` there is no last build, so only the running cluster knows which files a stopped service has.
    fn warn_of_old_files(&self, Reading { state, plan, .. }: &Reading) {
        let is_outdated = |name: &String| {
            let loaded = state.loaded.get(name);
            loaded.is_some_and(|loaded| loaded.image != state.file.services[name].image)
        };

        if plan.services(&[Action::Start]).iter().any(is_outdated) {
            self.note(OUTDATED);
        }
    }

    async fn print_outcome(&self, outcome: &Outcome, args: &Up) -> Result<(), CliError> {
        match outcome {
            Outcome::NewProcess(started) if args.awaited() != Awaited::ControlServer => {
                started
                    .print_project(Place::Background, self.command_line(), &self.global)
                    .await?;
            }
            Outcome::Unchanged if args.build => {
                self.note("note: no service has changed, so all keep running; to replace them anyway, add --force-recreate");
            }
            Outcome::Unchanged => {
                self.note(
                    "note: the project already runs; after a change of your code, add --build",
                );
            }
            Outcome::NewProcess(_) | Outcome::Changed => {}
        }
        Ok(())
    }

    /// Waits as Docker does until each service has started, however long its dependencies take.
    async fn await_all_starts(&self, cluster: &RunningCluster) -> Result<(), CliError> {
        cluster.started_store().await?;

        let is_waiting = |row: &&ServiceRow| row.state == ServiceState::Waiting;
        let mut services = cluster.services().await?;
        let waiting = Vec::from_iter(
            services
                .iter()
                .filter(is_waiting)
                .map(|row| row.service.clone()),
        );
        if waiting.is_empty() {
            return Ok(());
        }

        self.note(&format!(
            "waiting for the dependencies of {}",
            waiting.join(", ")
        ));
        while services.iter().any(|row| is_waiting(&row)) {
            sleep(POLL_INTERVAL).await;
            services = cluster.services().await?;
        }

        let blocked = services
            .into_iter()
            .filter(|row| row.state == ServiceState::Created);
        match blocked.filter_map(|row| row.problem).next() {
            Some(problem) => Err(CliError::new(ErrorCode::BootFailed, problem).hint(format!(
                "the other services run on; to stop them: {}",
                self.command_line().arg("stop")
            ))),
            None => Ok(()),
        }
    }
}
