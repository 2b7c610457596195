//! The commands that a user would type to do what a scenario does, and what they would print.
//!
//! Typed in order, the commands of a lesson give its results. So where its file has stopped the time, a request has
//! `--no-wait`, and each wait becomes a `time step`.

use serde_json::Value as Json;

use crate::base::shell::CommandLine;
use crate::base::text::{clean_lines, format_duration, name_of};
use crate::base::value::Value;
use crate::client::registry::{self, FindError};
use crate::hosts::cluster::host::NodeHost;
use crate::model::faults::target::Target;
use crate::model::plan::Micros;
use crate::model::wire::data::Consistency;
use crate::model::wire::time::TimePace;
use crate::trials::harness::cluster_driver::OperationResult;
use crate::trials::scenario::format::Condition;
use crate::trials::scenario::time::TimeAction;
use crate::trials::scenario::{Action, Call, ExpectedOperation, Reply};

/// Returns the command that does the same as an action, if there is one.
pub(crate) fn action(action: &Action) -> Option<CommandLine> {
    let with = |name: &str, targets: &[Target]| CommandLine::new(name).operands(targets);
    Some(match action {
        Action::Wait => return None,
        Action::Operation(step) => return operation(step, step.node.as_str()),
        Action::Heal(Some(name)) => CommandLine::new("heal").operand(name),
        Action::Fault(fault) => return fault.command(None),
        Action::Resume(nodes) => with("resume", nodes),
        Action::Heal(None) => with("heal", &[]),
        Action::Revive(nodes, force_voter) => with("revive", nodes).flag("bootstrap", *force_voter),
        Action::Add => with("add", &[]),
        Action::Remove(node) => with("remove", std::slice::from_ref(node)),
        Action::Transfer(node) => with("transfer", std::slice::from_ref(node)),
        Action::Eventually(condition) | Action::Always(condition) => look(condition),
        Action::Time(change) => time(change),
        // A lesson has none of these.
        Action::Trigger(_)
        | Action::Pass(_)
        | Action::Release(_)
        | Action::Elects(_)
        | Action::Http(_)
        | Action::Clients(_) => return None,
    })
}

fn time(action: &TimeAction) -> CommandLine {
    let command = CommandLine::new("time");

    match action {
        TimeAction::Pace(TimePace::Stopped) => command.arg("stop"),
        TimeAction::Pace(TimePace::Slow) => command.arg("slow"),
        TimeAction::Pace(TimePace::Running) => command.arg("run"),
        TimeAction::Step(None) => command.arg("step"),
        TimeAction::Step(Some(span)) => command.arg("step").operand(format_duration(span.0)),
        TimeAction::Expire(node) => command.arg("expire").operand(node),
    }
}

/// Returns the step that covers `span`, in whole milliseconds.
pub(super) fn time_step(span: Micros) -> CommandLine {
    let millis = span.div_ceil(1000);

    CommandLine::new("time").args(&format!("step {millis}ms"))
}

/// Returns the step after a request whose answer has not come yet.
pub(super) fn next_step() -> CommandLine {
    time(&TimeAction::Step(None))
}

/// Returns the name that a command needs for the cluster of `host`; none if a command without a name reaches it.
pub(crate) fn name_among_others(host: &dyn NodeHost) -> Option<String> {
    let name = host.info().name;
    let needs_name = match registry::find(None) {
        Ok(meant) => meant.name != name,
        Err(FindError::NotRunning { others, .. }) => others.contains(&name),
        Err(FindError::Several(_)) => true,
        Err(FindError::Directory(_)) => false,
    };

    needs_name.then_some(name)
}

/// Returns the command that shows whether a condition holds.
fn look(condition: &Condition) -> CommandLine {
    let Some(key) = &condition.key else {
        return CommandLine::new("status").flag("entries", condition.log.is_some());
    };
    if condition.lost.max(condition.min_lost) > Some(0) {
        return CommandLine::new("lost").operand(key);
    }
    let command = CommandLine::new("get").operand(key);
    match condition.node.as_ref().map(|names| names.0.as_slice()) {
        Some([node])
            if !["all", "minority", "majority", "random", "old-leader"]
                .contains(&node.as_str()) =>
        {
            command.option("from", node)
        }
        _ => command,
    }
}

/// Returns the command of an operation. `node` is the node that replied.
pub(super) fn operation(operation: &ExpectedOperation, node: &str) -> Option<CommandLine> {
    let key = operation.key.as_str();
    let (command, flag) = match &operation.call {
        Call::Put(value) => (
            CommandLine::new("put")
                .operand(key)
                .operand(as_typed(value)),
            "to",
        ),
        Call::Delete => (CommandLine::new("delete").operand(key), "to"),
        Call::Read(_) => (CommandLine::new("get").operand(key), "from"),
        // The command needs a version in place of the expected value.
        Call::Cas(..) => return None,
    };
    let command = match operation.node.as_str() {
        "leader" => command,
        // In another run, the node that replied may not be running.
        "random" => command.option(flag, "random"),
        _ => command.option(flag, node),
    };
    Some(match operation.call {
        Call::Read(consistency) => command.option_unless_default(
            "consistency",
            name_of(consistency),
            name_of(Consistency::Local),
        ),
        _ => command,
    })
}

/// Returns a value as a user gives it to `put`.
pub(super) fn as_typed(value: &Value) -> String {
    // Without its quotes, `put` would take the string "30" as a number.
    match serde_json::from_str(value.as_str()) {
        Ok(Json::String(text)) if Value::parse(text.as_bytes()).is_err() => text,
        _ => value.as_str().to_owned(),
    }
}

/// Describes a result as the command would print it.
pub(super) fn output(operation: &ExpectedOperation, reply: &Reply, took: Micros) -> String {
    let Reply { node, result } = reply;
    let ms = took / 1000;
    let key = operation.key.as_str();
    let text = match (result, &operation.call) {
        (OperationResult::Value(Some((value, _))), _) => {
            let text = serde_json::from_str::<String>(value.as_str());
            text.unwrap_or_else(|_| value.as_str().to_owned())
        }
        (OperationResult::Value(None) | OperationResult::NotFound, _) => {
            format!("{node} has no key {key:?}")
        }
        (OperationResult::Applied(_), Call::Put(value) | Call::Cas(_, value)) => {
            format!("{key} = {}  ({node}, {ms} ms)", value.as_str())
        }
        (OperationResult::Applied(_), _) => format!("{key} deleted  ({node}, {ms} ms)"),
        (OperationResult::PreconditionFailed, _) => {
            "not written: the key has another value".to_owned()
        }
        (OperationResult::NotLeader(_), _) => format!("not written: {node} does not lead"),
        (OperationResult::Unreachable, _) => {
            format!("{node} is not running: its port refuses connections")
        }
        (OperationResult::Refused(why) | OperationResult::Rejected(why), Call::Read(_)) => {
            format!("{node}: {why}")
        }
        (OperationResult::Refused(why) | OperationResult::Rejected(why), _) => {
            format!("not written: {why}")
        }
        (OperationResult::Unknown(why), _) => format!("outcome unknown: {node}: {why}"),
    };
    clean_lines(&text)
}
