//! The flags of `chaos`, and the rules between them that clap cannot state.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::base::text::join;
use crate::cli::judge::sim::search_config;
use crate::cli::shared::CliError;
use crate::cli::shared::args::{duration, percent};
use crate::cli::shared::ending::JunitArg;
use crate::cli::shared::subject_args::SubjectArgs;
use crate::model::faults::target::Target;
use crate::model::plan::Expect;
use crate::model::wire::data::{Consistency, WantedConsistency};
use crate::model::wire::subject::Subject;
use crate::trials::chaos::store_plan::default_rate;

/// The default faults: all except changes of members.
pub(super) const FAULTS: &str = "crash,partition,delay,drop,duplicate,reorder,pause,skew,disk";

/// The default targets of the faults.
pub(super) const TARGETS: &str = "leader,follower,random";

pub(super) const DEFAULT_CLIENTS: u16 = 5;
pub(super) const DEFAULT_KEYS: u16 = 5;

/// The flags that `--hunt` does not use. `--scenario` repeats these conflicts, because clap does not demand a flag that
/// another one excludes.
const NOT_OF_HUNT: [&str; 9] = [
    "faults",
    "target",
    "clients",
    "rate",
    "keys",
    "consistency",
    "min_availability",
    "sim",
    "command",
];

fn role(name: &str) -> Result<Target, String> {
    let roles = Target::ROLES.each_ref().map(Target::as_str).join(", ");
    Target::role(name).ok_or_else(|| format!("expected one of {roles}"))
}

/// Inject random faults and check the cluster's guarantees
///
/// Clients run a read and write workload while faults are injected and healed. At the end, the command heals all
/// faults, reads every key and checks the history. Ctrl-C ends the run early with a verdict, and a second Ctrl-C exits
/// immediately.
///
/// An optional COMMAND after -- runs while faults are injected, and must succeed. It receives the node addresses in
/// CLUSTER_URLS, along with the other environment variables set by `up -- COMMAND`. The run ends when COMMAND exits. If
/// it runs longer than --for, it continues without faults.
///
/// See `cluster manual verdicts` for the exit codes.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  cluster chaos                                               tests the running cluster for a minute
  cluster chaos --raft --nodes 5 --for 20s --seed 7           tests a temporary cluster
  cluster chaos --up '--nodes 3' --faults crash --target leader --expect no-lost-acks
  cluster chaos --hunt --up '--engine etcd' --for 2m          searches for a failing schedule
  cluster chaos --up '--raft' --history out.jsonl; cluster check out.jsonl
  cluster chaos --up '--engine etcd' --consistency local --expect linearizable
  cluster chaos --up '--raft' --clients 0 -- python3 load.py  only your command sends requests
  cluster chaos --env DATABASE_URL -- python3 load.py         tests against your own server
  cluster chaos --sim --up '--raft --nodes 5' --seed 7        the same schedule in the simulator")]
pub(crate) struct Chaos {
    /// Duration of the workload
    #[arg(long = "for", alias = "time", value_name = "DURATION", default_value = "60s", value_parser = duration)]
    pub(super) time: Duration,
    /// Seed for the fault schedule [default: random]
    #[arg(long, value_name = "SEED")]
    pub(super) seed: Option<u64>,
    /// Fault types: crash, partition, delay, drop, duplicate, reorder, pause, skew, disk, member; or all, or none
    #[arg(long, value_name = "FAULTS", default_value = FAULTS, value_parser = search_config::faults)]
    pub(super) faults: search_config::FaultKinds,
    /// Nodes to target: leader, follower, random, minority, majority, all
    #[arg(
        long,
        value_name = "NODES",
        value_parser = role,
        value_delimiter = ',',
        default_value = TARGETS
    )]
    pub(super) target: Vec<Target>,
    /// Number of built-in clients [default: 5; 0 for your own server or service]
    ///
    /// With 0, only COMMAND sends requests, and the run passes if it succeeds and the replicas converge. For your own
    /// server or service, the result depends only on whether COMMAND succeeds.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(0..=200))]
    pub(super) clients: Option<u16>,
    /// Total operations per second across all clients [default: 200; 50 for your own program]
    ///
    /// Choose a rate that the store can sustain, because skipped operations count as unanswered.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub(super) rate: Option<u64>,
    /// Number of keys in the workload
    #[arg(long, value_name = "N", default_value_t = DEFAULT_KEYS, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub(super) keys: u16,
    /// Guarantee to check
    #[arg(long, value_enum, value_name = "WHAT", default_value_t)]
    pub(super) expect: Expect,
    /// Consistency level of reads [default: the strongest that the store supports]
    #[arg(long, value_enum, value_name = "LEVEL")]
    pub(super) consistency: Option<WantedConsistency>,
    /// Fail unless at least this percentage of operations is served, and not rejected, such as 99%
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    pub(super) min_availability: Option<f64>,
    /// Write the history to this file, for `cluster check`
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    pub(super) history: Option<PathBuf>,
    /// Write an HTML timeline of the nodes, faults and operations to this file
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    pub(super) html: Option<PathBuf>,
    #[command(flatten)]
    pub(super) junit: JunitArg,
    /// Test a temporary cluster started with these `up` flags
    ///
    /// The cluster uses free ports, unless the flags include --port. --nodes, --raft, --election, --replication and
    /// --leaders also work without --up.
    #[arg(long, value_name = "FLAGS", allow_hyphen_values = true)]
    pub(super) up: Option<String>,
    #[command(flatten)]
    pub(super) subject: SubjectArgs,
    /// Run the schedule in the simulator, in virtual time
    ///
    /// --up then takes only the flags of the nodes, the mode and its timers.
    #[arg(long, conflicts_with = "kept")]
    pub(super) sim: bool,
    /// Search for bugs that depend on delayed messages or precisely timed faults
    ///
    /// Runs short fault schedules, each on a new cluster, until one violates the guarantee or --for has elapsed. The
    /// failing schedule is saved as a scenario file that `cluster run` can replay. See `cluster manual hunt` for the
    /// schedules.
    #[arg(long, conflicts_with_all = NOT_OF_HUNT)]
    pub(super) hunt: bool,
    /// Write the failing schedule found by --hunt to this file [default: hunt-SEED.toml]
    #[arg(long, value_name = "FILE", requires = "hunt", conflicts_with_all = NOT_OF_HUNT, value_hint = clap::ValueHint::FilePath)]
    pub(super) scenario: Option<PathBuf>,
    /// Command to run while faults are injected, with its arguments
    #[arg(last = true, value_name = "COMMAND", conflicts_with = "sim")]
    pub(super) command: Vec<OsString>,
}

impl Chaos {
    pub(super) fn clients(&self) -> u16 {
        self.clients.unwrap_or(DEFAULT_CLIENTS)
    }

    /// Returns `None` for the strongest level that the store has.
    pub(super) fn consistency(&self) -> Option<Consistency> {
        match self.consistency? {
            WantedConsistency::Level(level) => Some(level),
            WantedConsistency::ReadYourWrites => None,
        }
    }

    /// On a user's server or service, only the command sends requests.
    pub(super) fn for_subject(&self, subject: Subject, name: &str) -> Result<Chaos, CliError> {
        if !subject.needs_command() {
            return Ok(self.clone());
        }

        if self.clients.is_some_and(|clients| clients > 0) || self.command.is_empty() {
            let name = name.replace('-', " ");
            let message = format!(
                "chaos sends {name} no request of its own, so it needs a command of yours to test it"
            );
            return Err(CliError::usage(message).hint("add -- COMMAND, and leave out --clients"));
        }

        let args = Chaos {
            clients: Some(0),
            ..self.clone()
        };
        args.check_clients()?;
        Ok(args)
    }

    pub(super) fn check_targets(&self) -> Result<(), CliError> {
        if self.faults.0.is_empty() && join(&self.target, ",") != TARGETS {
            let message = "--target has no effect with --faults none";
            return Err(CliError::usage(message).hint("leave one of the two out"));
        }
        Ok(())
    }

    /// A run without clients needs a command, and has no history to judge.
    pub(super) fn check_clients(&self) -> Result<(), CliError> {
        if self.clients() > 0 {
            return Ok(());
        }

        if self.command.is_empty() {
            let message = "with --clients 0, nothing sends requests";
            return Err(CliError::usage(message).hint("add -- COMMAND, or give 1 to 200 clients"));
        }

        let flags_of_clients = [
            ("--rate", self.rate.is_some()),
            ("--keys", self.keys != DEFAULT_KEYS),
            ("--expect", self.expect != Expect::Promised),
            ("--consistency", self.consistency.is_some()),
            ("--min-availability", self.min_availability.is_some()),
            ("--history", self.history.is_some()),
        ];
        if let Some((flag, _)) = flags_of_clients.iter().find(|(_, is_given)| *is_given) {
            let message = format!("{flag} needs the clients that chaos runs");
            return Err(CliError::usage(message).hint("leave it out, or give 1 to 200 clients"));
        }
        Ok(())
    }

    /// Whether the user wants more of the run than the verdict on the promise.
    pub(super) fn has_other_use(&self) -> bool {
        !self.command.is_empty()
            || self.min_availability.is_some()
            || self.history.is_some()
            || self.html.is_some()
    }

    pub(super) fn rate(&self, subject: Subject) -> u64 {
        self.rate.unwrap_or(default_rate(subject))
    }
}
