//! `trigger`: lets a fault wait for a request of a client, or for an event between nodes.

use std::time::{Duration, Instant};

use clap::Args;
use clap_complete::ArgValueCandidates;

use crate::base::error_code::ErrorCode;
use crate::base::text::clean;
use crate::cli::faults::inject::{class_candidates, parse_names, request_error};
use crate::cli::shared::args::duration;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::time_watch::TimeWatch;
use crate::cli::shared::{CliError, GlobalArgs, candidates, out, target};
use crate::model::faults::MessageSelector;
use crate::model::wire::triggers::{self, Moment, RequestFault, TriggerList, TriggerState};

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Inject a fault at a certain request, message or new term
///
/// A trigger waits for an event, and then fires: it injects its fault, once. The fault affects the node that received
/// the request or the message, or that entered the term (the period that begins with an election). --at chooses the
/// moment, for example after a write has taken effect but before the client has the answer.
///
/// Without a FAULT, the command lists the triggers. `cluster heal` removes the triggers that have not fired yet.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster trigger drop --method PUT --key n      the write takes effect, and its answer is lost
  cluster trigger kill --at logged --for 2s      the leader logs a write, and dies before the commit
  cluster trigger reset --at before --nth 3
  cluster trigger kill --method INCRBY           on Redis
  cluster trigger reset --method COMMIT          PostgreSQL commits, but the client gets no answer
  cluster trigger reset --method POST --key /orders
  cluster trigger reset --at answered --nth 4    the fourth turn of gRPC, TLS or any other protocol
  cluster trigger kill --at delivered --only votes   a node answers a candidate, and dies at once
  cluster trigger hold --at term --wait          returns once a candidate's first requests are held")]
pub(crate) struct Trigger {
    /// The fault to inject
    #[arg(value_enum)]
    fault: Option<RequestFault>,
    /// The moment at which the trigger fires
    #[arg(
        long,
        value_enum,
        value_name = "MOMENT",
        default_value_t,
        requires = "fault"
    )]
    at: Moment,
    /// Count only requests with this HTTP method, or with this Redis or SQL command
    ///
    /// If the proxy cannot read a protocol, such as gRPC or TLS, it counts turns instead of requests. A turn is what a
    /// client sends before the server answers. With `--method turn`, only turns count.
    #[arg(long, requires = "fault")]
    method: Option<String>,
    /// Count only requests for this key, path or table
    ///
    /// The path counts only for a request that has no key.
    #[arg(long, requires = "fault")]
    key: Option<String>,
    /// Count only what happens at these nodes
    #[arg(long, value_name = "NODES", requires = "fault", add = ArgValueCandidates::new(candidates::any_nodes))]
    node: Option<String>,
    /// With --at delivered: count only messages from these nodes
    #[arg(long, value_name = "NODES", requires = "fault", add = ArgValueCandidates::new(candidates::any_nodes))]
    from: Option<String>,
    /// With --at delivered: count only these kinds of messages, or paths of your own node
    #[arg(long, value_name = "KIND", value_delimiter = ',', requires = "fault", add = ArgValueCandidates::new(class_candidates))]
    only: Vec<MessageSelector>,
    /// Fire at the Nth matching request that reaches the moment
    #[arg(long, value_name = "N", default_value_t = 1, requires = "fault")]
    nth: u64,
    /// End the fault after this time [default: it lasts until heal or revive]
    ///
    /// A killed, paused or isolated node then returns, and a delay ends. After `drop`, the connection of the client is
    /// then reset.
    #[arg(long = "for", alias = "time", value_name = "DURATION", value_parser = duration, requires = "fault")]
    time: Option<Duration>,
    /// Return once the trigger has fired
    #[arg(long, requires = "fault")]
    wait: bool,
    /// How long --wait may take before the command fails
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration, requires = "wait")]
    timeout: Duration,
}

pub(crate) async fn run(args: &Trigger, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let Some(fault) = args.fault else {
        return list(&running, global).await;
    };
    let nodes = |names: &Option<String>| names.as_deref().map_or(Ok(Vec::new()), parse_names);
    let trigger = triggers::Trigger {
        node: nodes(&args.node)?,
        from: nodes(&args.from)?,
        only: args.only.clone(),
        method: args.method.clone(),
        key: args.key.clone(),
        nth: args.nth,
        for_ms: args.time.map(|time| (time.as_millis() as u64).max(1)),
        ..triggers::Trigger::new(fault, args.at)
    };
    let armed = running.control.arm(&trigger).await;
    let mut armed = armed.map_err(|error| request_error(&running, error))?;
    if args.wait {
        out::note(global, &clean(&armed.to_string()));
        armed = fired(&running, &armed.name, args.timeout, global).await?;
    }
    if global.json {
        return out::print_json(&armed);
    }
    out::print(&clean(&armed.to_string()))?;
    if args.wait {
        return armed
            .injected
            .iter()
            .flatten()
            .try_for_each(|name| out::print(&format!("  fault:  {name}")));
    }
    out::print(&format!(
        "  undo:   {}",
        CommandLine::for_cluster(global, "heal")
    ))
}

/// Waits until the fault of a trigger is in place.
async fn fired(
    running: &RunningCluster,
    name: &str,
    limit: Duration,
    global: &GlobalArgs,
) -> Result<TriggerState, CliError> {
    let time = TimeWatch::new(global, &target::Peers::default());
    let began = Instant::now();
    loop {
        let triggers = running.ask(running.control.triggers()).await?;
        match triggers.into_iter().find(|trigger| trigger.name == name) {
            None => {
                return Err(CliError::new(
                    ErrorCode::Refused,
                    format!("{name} was removed before it fired"),
                ));
            }
            Some(state) if state.injected.is_some() => return Ok(state),
            Some(state) if state.error.is_some() => {
                return Err(CliError::new(ErrorCode::Refused, state.to_string()));
            }
            Some(state) if began.elapsed() >= limit => {
                let message = format!("not within {}: {state}", humantime::format_duration(limit));
                return Err(CliError::new(ErrorCode::Timeout, message)
                    .suggest("to remove it", CommandLine::new("heal")));
            }
            Some(_) => {
                // A client or a step in another terminal can still fire it.
                time.note(time.state().await.pace);
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }
}

async fn list(running: &RunningCluster, global: &GlobalArgs) -> Result<(), CliError> {
    let triggers = running.ask(running.control.triggers()).await?;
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

pub(crate) async fn waiting(running: &RunningCluster) -> Result<Vec<TriggerState>, CliError> {
    let mut triggers = running.ask(running.control.triggers()).await?;
    triggers.retain(|trigger| trigger.fired.is_none());
    Ok(triggers)
}
