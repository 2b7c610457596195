//! Checks the flags of `crashtest`, and turns them into its subjects and its [`Setup`].
//!
//! `repeat_command` goes the other way, from the flags to a command line that tries one point again.

use std::ffi::OsString;
use std::time::Duration;

use clap::ValueEnum;
use futures_util::FutureExt;

use crate::cli::judge::crashtest::Crashtest;
use crate::cli::shared::client_command::client_of_all;
use crate::cli::shared::command_line::{CommandLine, format_duration};
use crate::cli::shared::{CliError, GlobalArgs, up_option};
use crate::external::crashtest::comparison::filter::Filter;
use crate::external::crashtest::point::{CommandFault, Point, Scope};
use crate::external::crashtest::servers::UsedStore;
use crate::external::crashtest::{Policy, Setup};
use crate::external::launch::Launch;
use crate::external::points::schedule::{Budget, DEFAULT_BUDGET, JOBS_PER_CORE};
use crate::external::points::urls::{Role, UrlForms};
use crate::model::wire::triggers::Protocol;
use crate::trials::harness::temporary_cluster::TemporaryCluster;

/// Each job has servers of its own, so more jobs need `--jobs`.
const MAX_DEFAULT_JOBS: usize = 16;

const COPY_HINT: &str = "let it start a server of its own, and copy your schema into that:

    SOURCE_URL=$DATABASE_URL cluster crashtest --engine postgres --env DATABASE_URL --keep-env SOURCE_URL \\
      --before 'pg_dump --schema-only --no-owner --no-privileges \"$SOURCE_URL\" -f schema.sql &&
                psql -q -v ON_ERROR_STOP=1 \"$DATABASE_URL\" -f schema.sql' -- COMMAND

If you also copy rows, their values can appear in reports, and copied jobs repeat their outside effects, such as emails";

impl Crashtest {
    /// Checks the flags, and returns one store for each `--engine` or `--exec`.
    pub(super) fn subjects(&self, global: &GlobalArgs) -> Result<Vec<UsedStore>, CliError> {
        self.subjects.check_variables()?;
        if self.subjects.names_users_server(self.up.is_some()) {
            return Err(users_server());
        }
        self.check_stop_flags()?;
        self.check_unused_flags()?;

        let mut subjects = Vec::new();
        for flags in &self.subjects.0 {
            let up = up_option::parse(self.up.as_deref(), flags)?.ok_or_else(no_server)?;
            subjects.push(self.subject(up.launch(global)?)?);
        }
        Ok(subjects)
    }

    fn check_stop_flags(&self) -> Result<(), CliError> {
        if self.stop_when_idle == Some(Duration::ZERO) {
            return Err(CliError::usage("--stop-when-idle needs a time above 0")
                .hint("for example: --stop-when-idle 2s"));
        }
        if self.stop_when_listening && !cfg!(target_os = "linux") {
            return Err(CliError::usage("--stop-when-listening works only on Linux")
                .hint("use --stop-when-idle 2s"));
        }
        Ok(())
    }

    fn check_unused_flags(&self) -> Result<(), CliError> {
        // With `--check`, the data only shows whether a worker is idle.
        let reads_data = self.check.is_none() || self.stop_when_idle.is_some();
        for (flag, patterns) in [("--only", &self.only), ("--ignore", &self.ignore)] {
            if !reads_data && !patterns.is_empty() {
                let message = format!("{flag} has no effect with --check, which compares no data");
                return Err(CliError::usage(message).hint("leave it out"));
            }
        }

        if self.every_copy && !self.scope().faults.contains(&CommandFault::Overlap) {
            let message = "--every-copy has no effect without the fault overlap";
            return Err(CliError::usage(message).hint("leave it out, or add overlap to --faults"));
        }
        Ok(())
    }

    /// Refuses a store that we cannot start anew for each run, or whose data we would need and cannot read.
    fn subject(&self, launch: Launch) -> Result<UsedStore, CliError> {
        if launch.servers().is_some() {
            return Err(users_server());
        }
        if launch.options.data_dir.is_some() || launch.options.port != 0 {
            return Err(CliError::usage("each run needs fresh data, and free ports")
                .hint("leave --data-dir and --port out of --up"));
        }

        // `--check` replaces the comparison, but only the data shows whether a worker is idle.
        let needs_data = self.check.is_none() || self.stop_when_idle.is_some();
        let subject = UsedStore::new(launch);
        if needs_data && !subject.has_contents && self.state.is_none() {
            return Err(unreadable_store());
        }
        Ok(subject)
    }

    /// Returns the forms of PostgreSQL's URL that the command and its helpers get.
    pub(super) fn url_forms(&self, subjects: &[UsedStore]) -> UrlForms {
        let mut helpers = Vec::new();
        if self.before.is_some() {
            helpers.push(Role::Before);
        }
        if self.state.is_some() || self.check.is_some() {
            helpers.push(Role::Reader);
        }

        let postgres = subjects
            .iter()
            .filter(|subject| subject.protocol == Protocol::Postgres)
            .map(|subject| &subject.launch);
        UrlForms::new(postgres, helpers)
    }

    pub(super) fn setup<'a>(&'a self, subjects: &'a [UsedStore], urls: &'a UrlForms) -> Setup<'a> {
        let joining_outputs = |words, role| client_of_all(words, subjects, urls, role, true);
        let before = |line| joining_outputs(in_shell(line), Role::Before);
        let check = |line| joining_outputs(in_shell(line), Role::Reader);
        // The errors of `--state` must not become lines of the state, so its outputs stay apart.
        let state = |line| client_of_all(in_shell(line), subjects, urls, Role::Reader, false);

        Setup {
            subjects,
            boot: |launch| TemporaryCluster::boot_unique(launch, Default::default()).boxed_local(),
            command: joining_outputs(self.command.clone(), Role::Command),
            before: self.before.as_deref().map(before),
            state: self.state.as_deref().map(state),
            check: self.check.as_deref().map(check),
            filter: Filter::new(&self.only, &self.ignore),
            policy: Policy {
                allows_repeats: self.allow_repeats,
                needs_every_copy: self.every_copy,
            },
            accepted: &self.accept,
            scope: self.scope(),
            stops_when_listening: self.stop_when_listening,
            idle: self.stop_when_idle,
            settle: self.settle,
            timeout: self.timeout,
            budget: Budget::begin(self.budget.or(self.default_budget())),
            jobs: self.jobs.map_or(self.default_jobs(), usize::from),
        }
    }

    fn scope(&self) -> Scope<'_> {
        let faults = if self.faults.is_empty() {
            CommandFault::value_variants()
        } else {
            &self.faults
        };

        Scope {
            faults,
            tries_all: self.all,
            point: self.point,
            shard: self.shard,
        }
    }

    fn default_budget(&self) -> Option<Duration> {
        if self.all || self.point.is_some() {
            return None;
        }
        Some(DEFAULT_BUDGET)
    }

    fn default_jobs(&self) -> usize {
        // The copies of a server want the same port, and often the same files.
        if self.stop_when_listening {
            return 1;
        }

        // A point that mostly waits leaves its core to others.
        let mostly_waits = self.settle.is_some() || self.stop_when_idle.is_some();
        let per_core = if mostly_waits { JOBS_PER_CORE } else { 1 };

        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        (per_core * cores).min(MAX_DEFAULT_JOBS)
    }

    /// Returns the command line that tries only `point`, without the user's secrets.
    pub(super) fn repeat_command(&self, setup: &Setup, point: Point) -> String {
        self.subjects
            .repeat(self.up.as_deref(), CommandLine::new("crashtest"))
            .options(self.repeated_options(setup))
            .flag("allow-repeats", self.allow_repeats)
            .flag("every-copy", self.every_copy)
            .flag("stop-when-listening", self.stop_when_listening)
            .option("point", point)
            .then_command(&setup.subjects[0].launch.mask_words(&self.command))
            .to_string()
    }

    /// Returns the name and the value of each given option that affects a single point.
    fn repeated_options(&self, setup: &Setup) -> Vec<(&'static str, String)> {
        let helpers = [
            ("before", &self.before),
            ("state", &self.state),
            ("check", &self.check),
        ];
        let lists = [
            ("only", &self.only),
            ("ignore", &self.ignore),
            ("accept", &self.accept),
        ];
        let times = [
            ("stop-when-idle", self.stop_when_idle),
            ("settle", self.settle),
            ("timeout", self.timeout),
        ];

        let mut options = Vec::new();
        for (name, line) in helpers {
            options.extend(line.as_ref().map(|line| (name, setup.mask(line))));
        }
        for (name, values) in lists {
            options.extend(values.iter().map(|value| (name, value.clone())));
        }
        for (name, time) in times {
            options.extend(time.map(|time| (name, format_duration(time))));
        }
        options
    }
}

/// Returns the words that run the line of a flag such as `--before`.
fn in_shell(line: &str) -> Vec<OsString> {
    ["/bin/sh", "-c", line].map(OsString::from).to_vec()
}

fn no_server() -> CliError {
    CliError::usage("name the server that the command uses")
        .hint("for example: --engine postgres --env DATABASE_URL")
}

fn users_server() -> CliError {
    CliError::usage("a crash test overwrites the data, so it does not run on your own server")
        .hint(COPY_HINT)
}

fn unreadable_store() -> CliError {
    let message =
        "a crash test can only read the data of a single node of postgres, redis or valkey";
    let hint = "add a command that prints the state, such as: \
                --state 'curl -fsS $CLUSTER_URLS/orders'";
    CliError::usage(message).hint(hint)
}
