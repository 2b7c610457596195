//! The commands for active faults: `faults` lists them, and `heal` ends them.

use clap::Args;
use clap_complete::engine::ArgValueCandidates;

use crate::base::text::clean;
use crate::cli::faults::inject::args::WaitArgs;
use crate::cli::faults::inject::request_error;
use crate::cli::faults::inject::wait::wait_after_heal;
use crate::cli::faults::trigger;
use crate::cli::shared::command_line::add_cluster_name;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, GlobalArgs, candidates, out, target};
use crate::front::views;
use crate::front::views::results::{heal_lines, hold_text};
use crate::model::faults::target::Target;
use crate::model::wire::faults::{
    ActiveFault, FaultList, HealRequest, Healed, HoldList, HoldState,
};

/// List active faults and the commands that heal them
///
/// One-time faults, such as a clock jump, a corrupt log tail or a killed node, are not listed. Use `cluster status` to
/// see killed nodes, and `cluster logs` to see past events.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster faults
  cluster faults --json | jq -r '.faults[].name'")]
pub(crate) struct Faults {}

pub(crate) async fn list(_: &Faults, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let mut faults = running.ask(running.control.faults()).await?;
    if global.json {
        return out::print_json(&FaultList { faults });
    }

    add_cluster_name(&mut faults, global);
    let time = running.control.time_or_running().await;
    if faults.is_empty() {
        out::print("no fault is active")?;
    } else {
        out::print(&views::faults::table(&faults, &time, out::width()))?;
    }

    if faults.iter().any(|fault| fault.fault.hold().is_some()) {
        let mut holds = running.ask(running.control.holds()).await?;
        holds.retain(|hold| faults.iter().any(|fault| fault.name == hold.name));
        holds.iter().try_for_each(print_hold)?;
    }

    for trigger in trigger::waiting(&running).await? {
        out::print(&clean(&trigger.to_string()))?;
    }
    Ok(())
}

fn print_hold(hold: &HoldState) -> Result<(), CliError> {
    out::print(&hold_text(hold))
}

/// Heal all faults, the specified ones, or those between two nodes
///
/// Killed nodes are not restarted; use `cluster revive` for that. If any name is unknown, no fault is healed.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  cluster heal --wait                       returns once all nodes have the same leader and data
  cluster heal delay-1 pause-2              heals these faults
  cluster heal node-1 node-2                heals all faults between these nodes
  cluster heal hold-1 --keep-held           stops holding; held messages wait for the next heal")]
pub(crate) struct Heal {
    /// Fault names, or two nodes [default: all active faults]
    #[arg(value_name = "NAME", add = ArgValueCandidates::new(candidates::any_nodes))]
    names: Vec<String>,
    /// Stop holding new messages, but do not deliver those already held
    ///
    /// This applies to faults injected with `link --hold`. The next `heal` delivers the held messages.
    #[arg(long, requires = "names", conflicts_with_all = ["wait", "timeout"])]
    keep_held: bool,
    #[command(flatten)]
    waiting: WaitArgs,
}

/// Returns whether a name means a node and not a fault.
fn is_node(name: &str) -> bool {
    name.starts_with("node-") || Target::role(name).is_some()
}

impl Heal {
    fn request(&self, active: &[ActiveFault]) -> HealRequest {
        // The nodes of a Compose file have any names.
        let is_node = |name: &String| {
            let mut affected = active.iter().flat_map(|fault| &fault.affected_nodes);
            is_node(name) || affected.any(|id| id.as_str() == name)
        };
        let is_fault = |name: &String| active.iter().any(|fault| fault.name == *name);
        let is_link =
            |a: &String, b: &String| !is_fault(a) && !is_fault(b) && (is_node(a) || is_node(b));
        let between = match self.names.as_slice() {
            [a, b] if is_link(a, b) => a.parse().ok().zip(b.parse().ok()),
            _ => None,
        };
        let names_faults = between.is_none() && !self.names.is_empty();
        HealRequest {
            names: names_faults.then(|| self.names.clone()),
            between,
            by: "cluster heal".to_owned(),
        }
    }
}

pub(crate) async fn heal(args: &Heal, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    if args.keep_held {
        return stop_holding(&running, &args.names, global).await;
    }

    let mut args = args.clone();
    if args.names == ["all"] {
        args.names.clear();
    }

    let active = running.ask(running.control.faults()).await?;
    let triggers = trigger::waiting(&running).await?;
    let healed = running.control.heal(&args.request(&active)).await;
    let healed = healed.map_err(|error| request_error(&running, error))?;

    if global.json {
        out::print_json(&healed)?;
    } else {
        print_healed(&healed, &args)?;
        // Healing all faults also removes the triggers that still wait.
        if args.names.is_empty() {
            for trigger in &triggers {
                let line = format!("{} is removed: {}", trigger.name, trigger.what);
                out::print(&clean(&line))?;
            }
        }
    }

    wait_after_heal(&running, &args.waiting, global).await
}

/// Lets new messages pass the holds with these names. The messages that they hold keep waiting.
async fn stop_holding(
    running: &RunningCluster,
    names: &[String],
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let mut holds = Vec::new();
    for name in names {
        let hold = running.control.let_pass(name).await;
        holds.push(hold.map_err(|error| request_error(running, error))?);
    }

    if global.json {
        out::print_json(&HoldList { holds })
    } else {
        holds.iter().try_for_each(print_hold)
    }
}

fn print_healed(healed: &Healed, args: &Heal) -> Result<(), CliError> {
    for line in heal_lines(healed) {
        out::print(&line)?;
    }

    let changed = healed.healed.len() + healed.reduced.len();
    match (changed, args.names.as_slice()) {
        (0, [a, b]) => out::print(&format!("there is no fault between {a} and {b}")),
        (0, _) => out::print("no fault was active"),
        _ => Ok(()),
    }
}
