//! The options that make a user's own program the nodes of a cluster.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};

use crate::cli::shared::args::duration;
use crate::cli::shared::command_line::{format_duration, name_of};
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::hosts::engines::{EngineSpec, compose};

#[derive(Args)]
pub(crate) struct OwnProgram {
    /// Run your own program as each node: a shell command that gets NODE_ID, PORT, PEERS, PEER_IDS and DATA_DIR. It runs
    /// with your rights, without a sandbox
    #[arg(long, value_name = "COMMAND", group = "own", conflicts_with_all = ["engine", "settings"], value_parser = NonEmptyStringValueParser::new())]
    exec: Option<String>,
    /// Run the services of a Compose file as local processes, with your rights and without Docker
    #[arg(long, value_name = "FILE", group = "own", conflicts_with_all = ["engine", "settings"])]
    compose: Option<PathBuf>,
    /// Run only these services of the Compose file [default: all but those whose program is in an image]
    #[arg(
        long,
        value_name = "NAMES",
        requires = "compose",
        value_delimiter = ','
    )]
    services: Vec<String>,
    /// Talk to your program as this file says, in place of the chapter's API (see: cluster init routes)
    #[arg(long, value_name = "FILE", requires = "own", conflicts_with = "engine")]
    routes: Option<PathBuf>,
    /// What your own program offers and promises [default: chapter]
    #[arg(long, requires = "own", conflicts_with = "engine")]
    contract: Option<Contract>,
    /// How long your own program takes to replace a leader; faults and waits follow it [default: 8s]
    #[arg(long, value_name = "DURATION", requires = "own", conflicts_with = "engine", value_parser = duration)]
    failover: Option<Duration>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Contract {
    /// Any service on PORT, by default one node; only your command judges it
    None,
    /// The chapter's API; the nodes converge
    Chapter,
    /// Also linearizable reads; no acknowledged write is lost
    Raft,
}

impl OwnProgram {
    /// With `keeps_ports`, clients get the ports that a Compose file publishes.
    pub(crate) fn spec(
        &self,
        keeps_ports: bool,
        global: &GlobalArgs,
    ) -> Result<Option<EngineSpec>, CliError> {
        let mut spec = match (&self.exec, &self.compose) {
            (Some(command), _) => EngineSpec::exec(command),
            (None, Some(file)) => {
                let compose = compose::load(file, &self.services)?;
                for note in &compose.notes {
                    out::note(global, note);
                }
                compose.into_spec(keeps_ports)
            }
            (None, None) => return Ok(None),
        };
        if let Some(file) = &self.routes {
            if matches!(self.contract, Some(Contract::None)) {
                return Err(
                    CliError::usage("with --contract none, cluster sends no request")
                        .hint("leave out --routes"),
                );
            }
            spec = spec.with_routes(file)?;
        }
        if let Some(failover) = self.failover {
            spec = spec.with_failover(failover);
        }
        Ok(Some(match self.contract {
            Some(Contract::Raft) => spec.with_raft_contract(),
            Some(Contract::None) => spec.without_contract(self.failover),
            Some(Contract::Chapter) | None => spec,
        }))
    }

    pub(crate) fn names_contract(&self) -> bool {
        self.contract.is_some()
    }

    /// Returns the given options, for a command that repeats a run.
    pub(crate) fn given(&self) -> impl Iterator<Item = (&'static str, String)> {
        let options = [
            ("exec", self.exec.clone()),
            (
                "compose",
                self.compose.as_ref().map(|file| file.display().to_string()),
            ),
            (
                "services",
                Some(self.services.join(",")).filter(|it| !it.is_empty()),
            ),
            (
                "routes",
                self.routes.as_ref().map(|file| file.display().to_string()),
            ),
            ("contract", self.contract.map(name_of)),
            ("failover", self.failover.map(format_duration)),
        ];
        options
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
    }
}
