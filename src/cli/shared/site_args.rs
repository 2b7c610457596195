//! Options for a cluster with several leaders: `--leaders` and `--conflicts`.

use std::path::Path;

use clap::Args;

use crate::base::error_code::ErrorCode;
use crate::cli::shared::CliError;
use crate::cli::shared::boot_errors::disk_failure;
use crate::cli::shared::mode_args::ProtocolArgs;
use crate::hosts::sites;
use crate::replica::multi_leader::{Conflicts, MAX_NODES, Topology};

const OTHER_STORES: [&str; 5] = ["engine", "exec", "compose", "urls", "variables"];

#[derive(Args)]
pub(crate) struct SiteArgs {
    /// Use multi-leader replication: divide the nodes into N sites, each with a leader that accepts writes
    ///
    /// Without --nodes, each site has two nodes.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..), conflicts_with_all = OTHER_STORES)]
    leaders: Option<u16>,
    /// Conflict resolution for concurrent writes with --leaders [default: last-write-wins, or the rule used in
    /// --data-dir]
    #[arg(long, value_enum, value_name = "RULE", conflicts_with_all = OTHER_STORES)]
    conflicts: Option<Conflicts>,
}

impl SiteArgs {
    /// Returns the sites that the flags or the data directory ask for; `None` for a single leader.
    pub(crate) fn topology(
        &self,
        nodes: Option<u16>,
        data_dir: Option<&Path>,
        rules: &ProtocolArgs,
    ) -> Result<Option<Topology>, CliError> {
        let stored = data_dir.map(sites::stored_topology).transpose();
        let stored = stored.map_err(|error| disk_failure(&error))?.flatten();
        let Some(leaders) = self
            .leaders
            .map(usize::from)
            .or(stored.map(|stored| stored.leaders))
        else {
            return match self.conflicts {
                Some(_) => Err(CliError::usage(
                    "--conflicts needs several leaders: a single leader orders all writes",
                )
                .hint("add --leaders 2")),
                None => Ok(None),
            };
        };
        if let Some(why) = rules.why_single_leader() {
            return Err(match self.leaders {
                Some(_) => CliError::usage(format!("--leaders does not work with {why}"))
                    .hint("leave one of the two out"),
                None => CliError::new(
                    ErrorCode::ForeignDisk,
                    format!(
                        "--data-dir holds a multi-leader cluster, which does not work with {why}"
                    ),
                )
                .hint("nothing was changed; leave that option out, or choose another --data-dir"),
            });
        }
        let nodes = nodes.map(usize::from).or(stored.map(|stored| stored.nodes));
        let conflicts = self.conflicts.or(stored.map(|stored| stored.conflicts));
        let topology = Topology::new(nodes, leaders, conflicts.unwrap_or_default());
        topology.map(Some).map_err(|why| {
            CliError::usage(why).hint(format!(
                "give at most {MAX_NODES} --nodes, and at most as many --leaders"
            ))
        })
    }
}
