//! Commands that inject faults by hand, list them, and heal them. Each command turns its arguments into a [`Fault`],
//! and [`inject`] sends that to the control server. The server resolves roles such as `leader` when it injects the
//! fault.

mod args;
mod hardware;
mod heal;
mod links;
mod partitions;
mod pause;
mod wait;

use std::time::Duration;

use crate::base::error_code::ErrorCode;
use crate::cli::faults::time::earlier_messages_note;
use crate::cli::shared::command_line::{CommandLine, add_cluster_name};
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, GlobalArgs, out, target};
use crate::client::control::ControlError;
use crate::front::views::results::fault_lines;
use crate::model::faults::Fault;
use crate::model::faults::target::Target;
use crate::model::wire::faults::{ActiveFault, FaultRequest, InjectedFaults};

pub(crate) use args::parse_names;
pub(crate) use hardware::{Disk, Skew, disk, skew};
pub(crate) use heal::{Faults, Heal, heal, list};
pub(crate) use links::{Client, Link, class_candidates, client, link, selectors_of};
pub(crate) use partitions::{Cut, Isolate, Partition, cut, isolate, partition};
pub(crate) use pause::{Pause, Resume, pause, pause_nodes, resume, resume_nodes};

use args::DurationArgs;
use wait::wait_after_fault;

fn request(fault: Fault, command: &str) -> FaultRequest {
    FaultRequest::new(fault, &format!("cluster {command}"))
}

/// Injects a fault, prints which nodes it affects and what to expect, and waits if `--wait` was given.
async fn inject(
    mut request: FaultRequest,
    note: Option<String>,
    duration: &DurationArgs,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let targets = request.fault.targets_mut();
    if targets.iter().any(|target| **target == Target::Leader) {
        running.check_api().await?;
    }

    let request = request.with_duration(duration.time);
    let injected = running.control.inject(&request).await;
    let mut injected = injected.map_err(|error| request_error(&running, error))?;
    let earlier_messages = earlier_messages_note(&running, &injected, global).await;

    if global.json {
        out::print_json(&InjectedFaults { set: injected })?;
    } else {
        add_cluster_name(&mut injected, global);
        for fault in &injected {
            print_injected(fault, duration.time)?;
        }
        for note in note.into_iter().chain(earlier_messages) {
            out::print(&format!("  note:   {note}"))?;
        }
    }

    wait_after_fault(&running, &duration.waiting, global).await
}

/// Explains why the server refused a request about faults.
pub(crate) fn request_error(running: &RunningCluster, error: ControlError) -> CliError {
    match error {
        ControlError::Rejected(detail) if detail.has(ErrorCode::Usage) => {
            CliError::usage(detail.message)
        }
        ControlError::Rejected(detail) if detail.has(ErrorCode::UnknownFault) => {
            CliError::new(ErrorCode::UnknownFault, detail.message)
                .suggest("to see all faults", CommandLine::new("faults"))
        }
        error => running.to_error(error),
    }
}

fn print_injected(fault: &ActiveFault, time: Option<Duration>) -> Result<(), CliError> {
    for line in fault_lines(fault) {
        out::print(&line)?;
    }

    match (fault.undo.as_str(), time.filter(|_| fault.lasts)) {
        ("", _) => out::print("  it cannot be undone"),
        (undo, None) => out::print(&format!("  undo:   {undo}")),
        (undo, Some(time)) => {
            let time = humantime::format_duration(time);
            out::print(&format!("  undo:   {undo}; by itself in {time}"))
        }
    }
}
