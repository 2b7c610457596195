//! Tells the user before a chaos run what it is going to do.
//!
//! ```text
//! raft + quorum, 3 nodes, seed 7: 20s of 200 operations a second by 5 clients on 5 keys
//! planned:
//!     2.500 s  leader: killed
//! ```

use crate::cli::judge::chaos::Chaos;
use crate::model::faults::fault_text;
use crate::model::faults::target::Target;
use crate::model::plan::{PlanStep, TimedStep};
use crate::trials::chaos::run_facts::seconds;
use crate::trials::chaos::trial::PlannedRun;

pub(super) fn lines(args: &Chaos, planned: &PlannedRun) -> Vec<String> {
    // Only the report says whether the run is simulated.
    let is_simulated = false;
    let name = planned.name(is_simulated);
    let mut lines = vec![format!("{name}: {}", describe_workload(args, planned))];

    if planned.subject().has_operator() {
        let advice =
            "chaos injects no faults into an attached cluster: break it by other means now";
        lines.push(advice.to_owned());
        return lines;
    }

    lines.extend(
        planned
            .left_out_lines()
            .iter()
            .map(|line| format!("  {line}")),
    );
    lines.push("planned:".to_owned());
    for timed in &planned.plan.steps {
        if let Some(what) = describe_step(planned, timed) {
            lines.push(format!("  {:7.3} s  {what}", seconds(timed.at)));
        }
    }
    lines
}

fn describe_workload(args: &Chaos, planned: &PlannedRun) -> String {
    let time = humantime::format_duration(args.time);
    if args.clients() == 0 {
        return format!("faults while the command runs, for at most {time}");
    }

    let load = format!(
        "{time} of {} operations a second by {} clients on {} keys",
        args.rate(planned.subject()),
        args.clients(),
        args.keys
    );
    if args.command.is_empty() {
        load
    } else {
        format!("the command, and at most {load}")
    }
}

/// Returns `None` for the steps that are not listed: the ends of faults, and the operations of clients.
fn describe_step(planned: &PlannedRun, timed: &TimedStep) -> Option<String> {
    let plan = &planned.plan;
    let mut what = match &timed.step {
        PlanStep::Fault { fault, .. } => fault_text::describe(fault, plan.nodes),
        PlanStep::Operate {
            operation, target, ..
        } => operation.describe(target.as_ref().map(Target::as_str)),
        PlanStep::Heal(_) | PlanStep::Invoke { .. } => return None,
    };

    if plan.is_quick_restart(timed) {
        what += ", and started again at once";
    }
    Some(what)
}
