//! `trigger`: lets a fault wait for a request of a client.

use std::time::Duration;

use clap::Args;

use crate::base::text::clean;
use crate::cli::args::{GlobalArgs, duration};
use crate::cli::command_line::CommandLine;
use crate::cli::error::CliError;
use crate::cli::faults::request_error;
use crate::cli::target::RunningCluster;
use crate::cli::{out, target};
use crate::model::wire::triggers::{self, Moment, RequestFault, TriggerList, TriggerState};

/// Inject a fault when a certain request of a client arrives
///
/// The trigger fires once. A kill, a pause or an isolation affects the node that received the request. Without a FAULT,
/// the command lists the triggers. `cluster heal` removes those that still wait.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster trigger drop --method PUT --key n      the write takes effect, and its answer is lost
  cluster trigger kill --at logged --for 2s      the leader dies between its log and the commit
  cluster trigger reset --at before --nth 3
  cluster trigger kill --method INCRBY           on Redis
  cluster trigger reset --method POST --key /orders
  cluster trigger reset --at answered --nth 4    the fourth turn of gRPC, TLS or any other protocol")]
pub(super) struct Trigger {
    /// What happens
    #[arg(value_enum)]
    fault: Option<RequestFault>,
    /// When it happens
    #[arg(
        long,
        value_enum,
        value_name = "MOMENT",
        default_value_t,
        requires = "fault"
    )]
    at: Moment,
    /// Count only requests with this HTTP method or this command of Redis; `turn` counts only turns
    #[arg(long, requires = "fault")]
    method: Option<String>,
    /// Count only requests for this key, or without a key for this path
    #[arg(long, requires = "fault")]
    key: Option<String>,
    /// Fire at the Nth such request that reaches the moment
    #[arg(long, value_name = "N", default_value_t = 1, requires = "fault")]
    nth: u64,
    /// Let the node return after this time [default: it waits for heal or revive]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration, requires = "fault")]
    time: Option<Duration>,
}

pub(super) async fn run(args: &Trigger, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let Some(fault) = args.fault else {
        return list(&running, global).await;
    };
    let trigger = triggers::Trigger {
        fault,
        at: args.at,
        method: args.method.clone(),
        key: args.key.clone(),
        nth: args.nth,
        for_ms: args.time.map(|time| (time.as_millis() as u64).max(1)),
        same_as: None,
    };
    let armed = running.control.arm(&trigger).await;
    let armed = armed.map_err(|error| request_error(&running, error))?;
    if global.json {
        return out::print_json(&armed);
    }
    out::print(&clean(&armed.to_string()))?;
    out::print(&format!(
        "  undo:   {}",
        CommandLine::for_cluster(global, "heal")
    ))
}

async fn list(running: &RunningCluster, global: &GlobalArgs) -> Result<(), CliError> {
    let triggers = running.control.triggers().await;
    let triggers = triggers.map_err(|error| running.to_error(error))?;
    if global.json {
        out::print_json(&TriggerList { triggers })
    } else if triggers.is_empty() {
        out::print("there is no trigger")
    } else {
        triggers
            .iter()
            .try_for_each(|trigger| out::print(&clean(&trigger.to_string())))
    }
}

pub(super) async fn waiting(running: &RunningCluster) -> Result<Vec<TriggerState>, CliError> {
    let triggers = running.control.triggers().await;
    let mut triggers = triggers.map_err(|error| running.to_error(error))?;
    triggers.retain(|trigger| trigger.fired.is_none());
    Ok(triggers)
}
