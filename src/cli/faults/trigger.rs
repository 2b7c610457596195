//! `trigger`: lets a fault wait for a request of a client, or for an event between nodes.

use std::time::{Duration, Instant};

use clap::Args;
use clap_complete::ArgValueCandidates;

use crate::base::error_code::ErrorCode;
use crate::base::text::clean;
use crate::cli::faults::inject::{class_candidates, parse_names, request_error, selectors_of};
use crate::cli::shared::args::duration;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::time_watch::TimeWatch;
use crate::cli::shared::{CliError, GlobalArgs, candidates, out, target};
use crate::model::faults::selector::OnlyWord;
use crate::model::wire::triggers::{self, Moment, RequestFault, TriggerList, TriggerState};

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Inject a fault on a specific request, message or new term
///
/// A trigger waits for a matching event and then injects its fault once. The fault affects the node that received the
/// request or message, or that entered the new term. --at selects the exact moment, for example after a write has taken
/// effect but before the client receives the response.
///
/// The fault `drop` discards the request or its response, and leaves the connection open.
///
/// Without FAULT, the command lists the triggers. `cluster heal` removes triggers that have not fired yet.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster trigger drop --method PUT --key n      the write is applied, but its response is dropped
  cluster trigger kill --at logged --for 2s      the leader logs a write, then crashes before commit
  cluster trigger reset --at before --nth 3
  cluster trigger kill --method INCRBY           on Redis
  cluster trigger reset --method COMMIT          PostgreSQL commits, but the response is lost
  cluster trigger reset --method POST --key /orders
  cluster trigger reset --at answered --nth 4    the fourth turn of gRPC, TLS or any other protocol
  cluster trigger kill --at delivered --only votes   a node responds to a candidate, then crashes
  cluster trigger hold --at term --wait          returns once a candidate's first requests are held")]
pub(crate) struct Trigger {
    /// Fault to inject
    #[arg(value_enum)]
    fault: Option<RequestFault>,
    /// When the trigger fires
    #[arg(
        long,
        value_enum,
        value_name = "MOMENT",
        default_value_t,
        requires = "fault"
    )]
    at: Moment,
    /// Match only requests with this HTTP method, Redis command or SQL command
    ///
    /// For protocols that the proxy cannot parse, such as gRPC or TLS, it counts turns instead of requests. A turn is
    /// the data that a client sends before the server responds. `--method turn` matches only turns.
    #[arg(long, requires = "fault")]
    method: Option<String>,
    /// Match only requests for this key, path or table
    ///
    /// The path is used only if the request has no key.
    #[arg(long, requires = "fault")]
    key: Option<String>,
    /// Match only events on these nodes
    #[arg(long, value_name = "NODES", requires = "fault", add = ArgValueCandidates::new(candidates::any_nodes))]
    node: Option<String>,
    /// With --at delivered, match only messages from these nodes
    #[arg(long, value_name = "NODES", requires = "fault", add = ArgValueCandidates::new(candidates::any_nodes))]
    from: Option<String>,
    /// With --at delivered, match only these message types, or these HTTP paths of your own program
    #[arg(long, value_name = "KIND", value_delimiter = ',', requires = "fault", add = ArgValueCandidates::new(class_candidates))]
    only: Vec<OnlyWord>,
    /// Fire on the Nth matching request that reaches the moment given by --at
    #[arg(long, value_name = "N", default_value_t = 1, requires = "fault")]
    nth: u64,
    /// End the fault after this duration [default: active until heal or revive]
    ///
    /// A killed, paused or isolated node rejoins the cluster, and a delay ends. For `drop`, the client connection is
    /// reset.
    #[arg(long = "for", alias = "time", value_name = "DURATION", value_parser = duration, requires = "fault")]
    time: Option<Duration>,
    /// Wait until the trigger has fired
    #[arg(long, requires = "fault")]
    wait: bool,
    /// Timeout for --wait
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
        only: selectors_of(&args.only, global),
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
