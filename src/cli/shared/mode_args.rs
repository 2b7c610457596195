//! Options for the mode of a cluster: `--election`, `--replication`, `--raft`, and flags that disable parts of raft.

use std::time::Duration;

use clap::Args;

use crate::base::rules::{MissingRules, Rule};
use crate::base::types::{Config, Election, Mode, RaftOptions, Replication};
use crate::cli::shared::CliError;
use crate::cli::shared::args::duration;
use crate::cli::shared::command_line::name_of;

#[derive(Args, Clone)]
pub(crate) struct ModeFlags {
    /// Leader election algorithm [default: lowest-id, or the setting stored with the data]
    #[arg(long, value_enum, value_name = "HOW")]
    election: Option<Election>,
    /// When the leader acknowledges a write [default: async, or the setting stored with the data]
    #[arg(long, value_enum, value_name = "WHEN")]
    replication: Option<Replication>,
    /// Same as --election raft --replication quorum
    #[arg(long, conflicts_with_all = ["election", "replication"])]
    raft: bool,
    /// Disable Raft's randomized election timeouts, which allows repeated split votes
    #[arg(long)]
    fixed_timeout: bool,
    /// Disable Raft's pre-vote, so a rejoining node can force a healthy leader to step down
    #[arg(long)]
    no_pre_vote: bool,
    /// Disable Raft's check-quorum, so a leader that loses its quorum does not step down
    #[arg(long)]
    no_check_quorum: bool,
}

#[derive(Args)]
pub(crate) struct ProtocolArgs {
    #[command(flatten)]
    mode: ModeFlags,
    /// How long a write waits to be replicated
    #[arg(long, value_name = "DURATION", default_value = "2s", value_parser = duration)]
    pub(crate) write_timeout: Duration,
    /// Number of log entries between snapshots [default: depends on the size of the store, at least 10000]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    snapshot_every: Option<u32>,
}

#[derive(Args, Clone)]
pub(crate) struct RuleFlags {
    /// Run Raft without these safety rules, to see what goes wrong
    ///
    /// It needs raft elections with quorum or sync replication. Pre-vote and check quorum have flags of their own. See
    /// `cluster manual rules`.
    #[arg(long, value_enum, value_name = "RULE", num_args = 1.., value_delimiter = ',')]
    without: Vec<Rule>,
}

impl RuleFlags {
    /// Returns the rules that `--without` names. Fails if `mode` does not have them.
    pub(crate) fn missing_rules(&self, mode: Mode) -> Result<MissingRules, CliError> {
        if self.without.is_empty() || mode.is_linearizable() {
            return Ok(self.without.iter().copied().collect());
        }

        let message = format!(
            "--without needs raft elections with quorum or sync replication, but the mode is {mode}"
        );
        Err(CliError::usage(message).hint(advice_for_raft(mode)))
    }
}

/// Says how to get from `mode` to Raft. `--raft` conflicts with the flags that have chosen another mode.
pub(crate) fn advice_for_raft(mode: Mode) -> &'static str {
    if mode == Mode::default() {
        "add --raft"
    } else {
        "give --raft in place of --election and --replication"
    }
}

impl ModeFlags {
    /// Returns the mode that the flags select. Without flags, it is the `last` mode of the data, so that a forgotten
    /// `--raft` does not weaken the guarantees.
    pub(crate) fn mode(&self, last: Option<Mode>) -> Mode {
        match (self.raft, self.election, self.replication) {
            (true, ..) => Mode::RAFT,
            (false, None, None) => last.unwrap_or_default(),
            (false, election, replication) => Mode {
                election: election.unwrap_or_default(),
                replication: replication.unwrap_or_default(),
            },
        }
    }

    /// Returns the options of raft elections. Fails if a flag would disable a part of raft, but the mode has another
    /// election.
    pub(crate) fn raft_options(&self, mode: Mode) -> Result<RaftOptions, CliError> {
        let flags = [
            (self.fixed_timeout, "--fixed-timeout"),
            (self.no_pre_vote, "--no-pre-vote"),
            (self.no_check_quorum, "--no-check-quorum"),
        ];
        let flag = flags.iter().find(|(is_given, _)| *is_given);
        if let Some((_, flag)) = flag
            && mode.election != Election::Raft
        {
            return Err(CliError::usage(format!(
                "{flag} works only with raft elections, but the mode is {mode}"
            ))
            .hint("add --raft"));
        }
        Ok(RaftOptions {
            random_timeout: !self.fixed_timeout,
            pre_vote: !self.no_pre_vote,
            check_quorum: !self.no_check_quorum,
            ..RaftOptions::default()
        })
    }

    /// Returns the flags that select this mode and these options.
    pub(crate) fn command_line(mode: Mode, raft_options: RaftOptions) -> String {
        let mut flags = match mode {
            Mode::RAFT => "--raft".to_owned(),
            Mode {
                election,
                replication,
            } => format!(
                "--election {} --replication {}",
                name_of(election),
                name_of(replication)
            ),
        };
        let parts = [
            (raft_options.random_timeout, " --fixed-timeout"),
            (raft_options.pre_vote, " --no-pre-vote"),
            (raft_options.check_quorum, " --no-check-quorum"),
        ];
        let disabled = parts.iter().filter(|(is_enabled, _)| !is_enabled);
        flags.extend(disabled.map(|(_, flag)| *flag));

        let missing = raft_options.missing_rules;
        if !missing.is_empty() {
            flags.push_str(&format!(" --without {missing}"));
        }
        flags
    }
}

impl ProtocolArgs {
    pub(crate) fn mode(&self, last: Option<Mode>) -> Mode {
        self.mode.mode(last)
    }

    pub(crate) fn raft_options(&self, mode: Mode) -> Result<RaftOptions, CliError> {
        self.mode.raft_options(mode)
    }

    /// Names an option that needs a single leader, with the reason.
    pub(crate) fn why_single_leader(&self) -> Option<&'static str> {
        if self.mode.raft {
            Some("--raft, which lets only one node lead")
        } else if self.mode.election.is_some() {
            Some("--election, because the lowest living id of each site leads")
        } else if self
            .mode
            .replication
            .is_some_and(|when| when != Replication::Async)
        {
            Some(
                "--replication quorum or sync, because each leader acknowledges writes alone, even in a partition",
            )
        } else {
            self.snapshot_every
                .map(|_| "--snapshot-every, because the nodes exchange keys and no log")
        }
    }

    pub(crate) fn snapshot_every(&self) -> Option<usize> {
        self.snapshot_every.map(|every| every as usize)
    }

    /// Returns `config` with these options applied.
    pub(crate) fn apply(&self, config: Config, last: Option<Mode>) -> Result<Config, CliError> {
        let mode = self.mode(last);
        Ok(Config {
            mode,
            raft_options: self.raft_options(mode)?,
            write_timeout: self.write_timeout,
            snapshot_every: self.snapshot_every(),
            ..config
        })
    }
}
