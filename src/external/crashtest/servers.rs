//! Gives each run servers with the initial data, which is what the command of `--before` has left.
//!
//! PostgreSQL and Redis can be restored. If the command uses only those, `--before` runs once, and the [`ServerPool`]
//! reuses each [`ServerSet`] for many runs:
//!
//! ```text
//! boot ─▶ --before ─▶ save                  once, on servers of its own
//!                      │
//!            boot ─▶ restore ─▶ run ─┐      in each parallel job
//!                      ▲─────────────┘
//! ```
//!
//! With any other store, each run gets new servers, and `--before` runs each time.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use super::Setup;
use super::clean_failures::CleanFailures;
use super::exemptions::Exemptions;
use super::server_set::ServerSet;
use crate::base::error_code::ErrorCode;
use crate::base::task::join_few;
use crate::external::launch::{Launch, Nodes};
use crate::external::points::command::Running;
use crate::external::points::run::RunError;
use crate::external::stores::contents::{ContentsError, Saved};
use crate::model::wire::triggers::Protocol;
use crate::os::process::Guardian;

/// A *subject* of the crash test: one store that the command uses, as an `--engine` or an `--exec` names it.
#[derive(Clone)]
pub(crate) struct UsedStore {
    pub(crate) launch: Launch,
    pub(crate) protocol: Protocol,
    /// Whether we can read and restore its data.
    pub(crate) has_contents: bool,
    /// The data that is restored before each run.
    saved: Saved,
}

impl UsedStore {
    pub(crate) fn new(mut launch: Launch) -> UsedStore {
        let protocol = launch.protocol();

        // We can read the data only from a single node of a known database.
        let has_contents = match (&mut launch.nodes, launch.options.nodes) {
            (Nodes::Processes(spec), None | Some(1)) => spec.make_plain_database().is_some(),
            _ => false,
        };

        UsedStore {
            launch,
            protocol,
            has_contents,
            saved: Saved::default(),
        }
    }

    pub(crate) fn name(&self) -> &str {
        match self.launch.engine() {
            Some(engine) => &engine.recipe.name,
            None => "the cluster",
        }
    }
}

pub(crate) struct ServerPool<'a> {
    pub(super) setup: &'a Setup<'a>,
    pub(super) guardian: Arc<Guardian>,
    pub(crate) interrupted: CancellationToken,
    /// Whether any copy of the command has opened its port so far, for `--stop-when-listening`.
    pub(super) has_listened: Cell<bool>,
    pub(super) exemptions: Exemptions,
    pub(super) clean_failures: CleanFailures,
    /// The subjects of `setup`, each with its initial data.
    subjects: Vec<UsedStore>,
    /// The servers on which `--before` has run. New servers of PostgreSQL copy their directory.
    original: ServerSet,
    /// The servers that wait for the next run.
    free: RefCell<Vec<ServerSet>>,
}

/// The result of a run, and whether its servers can serve another one.
struct Finished<T> {
    value: T,
    is_reusable: bool,
}

impl<'a> ServerPool<'a> {
    pub(crate) fn new(
        setup: &'a Setup<'a>,
        interrupted: CancellationToken,
    ) -> Result<ServerPool<'a>, RunError> {
        let guardian = Guardian::start()
            .map_err(|error| RunError::system("cannot start a process", &error))?;

        Ok(ServerPool {
            setup,
            guardian,
            interrupted,
            has_listened: Cell::new(false),
            exemptions: Exemptions::default(),
            clean_failures: CleanFailures::default(),
            subjects: setup.subjects.to_vec(),
            original: ServerSet::default(),
            free: RefCell::default(),
        })
    }

    /// Whether all runs begin with a copy of the same data.
    pub(super) fn restores(&self) -> bool {
        self.subjects.iter().all(|subject| subject.has_contents)
    }

    /// Runs `--before` and saves its data, if that data can be restored later.
    pub(super) async fn prepare(&mut self) -> Result<(), RunError> {
        if !self.restores() || self.setup.before.is_none() {
            return Ok(());
        }

        self.original.boot(&self.subjects, self.setup).await?;
        self.run_before(&self.original).await?;
        self.save_initial_data().await
    }

    async fn save_initial_data(&mut self) -> Result<(), RunError> {
        for (position, database) in self.original.databases().enumerate() {
            let directory = self.original.data_directory(position);
            let subject = &mut self.subjects[position];
            subject.saved = database.save(&directory).await?;

            if let Saved::Directory = subject.saved
                && let Nodes::Processes(spec) = &mut subject.launch.nodes
            {
                spec.prepare_from(directory);
            }
        }
        Ok(())
    }

    /// Does `work` on servers that have the initial data. An interruption is an error.
    pub(super) async fn with<T>(
        &self,
        work: impl AsyncFnOnce(&ServerSet) -> Result<T, RunError>,
    ) -> Result<T, RunError> {
        // The servers live outside of the future, so that we can stop them after an error or an interruption.
        let mut servers = self.free.borrow_mut().pop().unwrap_or_default();

        let working = async {
            self.reset(&mut servers).await?;
            let value = work(&servers).await?;
            let is_reusable = servers.can_restore().await? && self.restores();
            Ok(Finished { value, is_reusable })
        };
        let result = self.interrupted.run_until_cancelled(working).await;
        let result = result.unwrap_or_else(|| Err(interrupted()));

        if result.as_ref().is_ok_and(|run| run.is_reusable) {
            self.free.borrow_mut().push(servers);
        } else {
            servers.stop().await;
        }
        result.map(|run| run.value)
    }

    /// Boots the servers if they are new, and gives them the initial data.
    async fn reset(&self, servers: &mut ServerSet) -> Result<(), RunError> {
        servers.boot(&self.subjects, self.setup).await?;

        for (position, subject) in self.subjects.iter().enumerate() {
            if let Some(database) = servers.database(position) {
                database.end_sessions().await?;
                database.restore(&subject.saved).await?;
            }
        }
        if !self.restores() {
            self.run_before(servers).await?;
        }

        servers.mark_reset().await
    }

    async fn run_before(&self, servers: &ServerSet) -> Result<(), RunError> {
        let Some(before) = &self.setup.before else {
            return Ok(());
        };

        let command = before(&servers.seen_directly());
        let running = Running::start(&self.guardian, command, "the command of --before")?;

        let hint =
            "it must succeed on an empty server, whose address it gets in the variables of --env";
        self.await_helper(&running, ErrorCode::BeforeFailed, hint)
            .await
    }

    /// Waits for the command of `--before`, `--state` or `--check`. Its failure is an error with `code` and `hint`.
    pub(super) async fn await_helper(
        &self,
        helper: &Running,
        code: ErrorCode,
        hint: &str,
    ) -> Result<(), RunError> {
        let limit = self.setup.budget.first_limit();
        let mask = |line: &str| self.setup.mask(line);
        helper.succeed(limit, &mask, code, hint).await
    }

    /// Stops all servers, and forgets the initial data.
    pub(super) async fn clear(&mut self) {
        self.stop_servers().await;
        self.subjects = self.setup.subjects.to_vec();
        self.exemptions = Exemptions::default();
    }

    pub(crate) async fn stop(mut self) {
        self.stop_servers().await;
        self.guardian.stop().await;
    }

    async fn stop_servers(&mut self) {
        join_few(self.free.take().into_iter().map(ServerSet::stop)).await;
        std::mem::take(&mut self.original).stop().await;
    }
}

fn interrupted() -> RunError {
    RunError::new(ErrorCode::Interrupted, "interrupted".to_owned(), None)
}

impl From<ContentsError> for RunError {
    fn from(error: ContentsError) -> RunError {
        match error {
            ContentsError::TooLarge => RunError::failed(
                ErrorCode::TooLarge,
                error.to_string(),
                "let --before create less data, or choose tables and keys with --only",
            ),
            ContentsError::Server(_) => {
                RunError::new(ErrorCode::ServerFailed, error.to_string(), None)
            }
        }
    }
}
