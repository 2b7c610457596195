//! `lost`: explains why acknowledged writes were lost.

use std::time::Duration;

use clap::Args;

use crate::cli::args::GlobalArgs;
use crate::cli::command_line::CommandLine;
use crate::cli::error::CliError;
use crate::cli::{kv, out, target};
use crate::text::clean;
use crate::value::Key;
use crate::views::{lost, table};
use crate::wire::data::Consistency;

/// Explain why acknowledged writes were lost
///
/// A write is lost if a client was told that it succeeded and no node holds it any more. Without KEY, the command
/// groups the lost writes by cause; with KEY, it tells what happened to each lost write of this key.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster lost
  cluster lost name
  cluster lost --json | jq '.writes[].key'")]
pub(super) struct Lost {
    /// Tell what happened to the writes of this key
    #[arg(allow_hyphen_values = true)]
    key: Option<String>,
}

pub(super) async fn run(args: &Lost, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let key = args.key.as_deref().map(kv::key).transpose()?;
    let report = running.control.lost(key.as_ref()).await;
    let report = report.map_err(|error| running.to_error(error))?;
    if global.json {
        return out::print_json(&report);
    }
    let command = |name| CommandLine::for_cluster(global, name);
    match key {
        Some(key) if report.writes.is_empty() => out::print(&format!(
            "no lost write of {} is known; those from before the last start are only counted: {}",
            clean(key.as_str()),
            command("lost")
        )),
        Some(key) => {
            let status = running.status().await?;
            let leader = status
                .nodes
                .iter()
                .find(|n| Some(&n.id) == status.leader.as_ref());
            let now = match leader {
                Some(leader) => value_at(&leader.url, leader.id.as_str(), &key).await?,
                None => "no node leads".to_owned(),
            };
            out::print(&lost::stories(&report, &now))
        }
        None if report.count == 0 => {
            let status = running.status().await?;
            let lines = table::lost_writes_with(&status, &|command| global.format(command));
            out::print(&match lines.is_empty() {
                true => "✓ no acknowledged write was lost since this cluster started".to_owned(),
                false => lines.join("\n"),
            })
        }
        None => {
            let hint = format!("what happened to one write: {} KEY", command("lost"));
            out::print(&format!("{}\n{hint}", lost::causes(&report)))
        }
    }
}

/// Says which value the node has now.
async fn value_at(url: &str, node: &str, key: &Key) -> Result<String, CliError> {
    let client = target::data_client(Duration::from_secs(2))?;
    Ok(match client.get(url, key, Consistency::Local).await {
        Ok(Some((value, _))) => format!("{node} leads and has {}", clean(value.as_str())),
        Ok(None) => format!("{node} leads and has no such key"),
        Err(_) => format!("{node} leads and does not answer"),
    })
}
