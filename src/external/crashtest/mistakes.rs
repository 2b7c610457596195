//! Recognizes a setup with which a crash test could show nothing, and says how to fix it.
//!
//! The runs without faults must succeed, use each of our servers, and change the data. Otherwise each point would pass
//! or fail for a reason that has nothing to do with its fault.

use super::Setup;
use super::comparison::Comparison;
use super::servers::UsedStore;
use super::trace::Trace;
use crate::base::error_code::ErrorCode;
use crate::external::points::run::{Failure, RunError, indented};

pub(super) const IDLE_HINT: &str = "if it is a worker that never exits, add --stop-when-idle 2s; \
    if it is a server, add --stop-when-listening";

pub(super) fn failed_without_faults(failure: &Failure, setup: &Setup) -> RunError {
    let output = indented(&failure.error.excerpt);
    let message = format!("without any fault, {}{output}", failure.ending);

    let hint = if failure.has_hung() {
        hint_for_hang(setup)
    } else {
        hint_for_exit(failure).to_owned()
    };
    RunError::failed(ErrorCode::FailsWithoutFaults, message, hint)
}

fn hint_for_hang(setup: &Setup) -> String {
    if setup.idle.is_some() {
        String::from(
            "the data kept changing, or no request came; choose what counts with --only or \
             --ignore, or raise --timeout",
        )
    } else if setup.stops_when_listening {
        String::from("it has not opened a port; raise --timeout, or use --stop-when-idle 2s")
    } else {
        format!("{IDLE_HINT}; otherwise raise --timeout")
    }
}

fn hint_for_exit(failure: &Failure) -> &'static str {
    if failure.is_port_conflict() {
        "stop the program that has this port, or give the command another one"
    } else {
        "it starts on an empty server, whose address is in the variables of --env; --before \
         creates the tables and the data that it needs"
    }
}

/// Checks that each subject has got a request.
pub(super) fn check_requests(trace: &Trace, setup: &Setup) -> Result<(), RunError> {
    for (position, subject) in setup.subjects.iter().enumerate() {
        if !trace.steps.iter().any(|step| step.subject == position) {
            return Err(no_requests(subject));
        }
    }
    Ok(())
}

fn no_requests(subject: &UsedStore) -> RunError {
    let variables = &subject.launch.variables;
    let fix = if variables.is_empty() {
        "name the variable from which the command takes the address, such as --env DATABASE_URL"
            .to_owned()
    } else {
        let names = variables.join(" and ");
        format!("let the command take the address from {names}")
    };

    let message = format!("the command sent no request to {}", subject.name());
    let hint = format!(
        "{fix}. If it has another address, for example from a file, it has just run against that \
         server"
    );
    RunError::failed(ErrorCode::NoRequests, message, hint)
}

/// Checks that a run changes something that is compared. With `--check`, we compare nothing.
pub(super) fn check_change(comparison: &Comparison, setup: &Setup) -> Result<(), RunError> {
    if setup.check.is_none() && !comparison.sees_a_change() {
        return Err(no_change());
    }
    Ok(())
}

pub(super) fn no_change() -> RunError {
    RunError::failed(
        ErrorCode::NoChange,
        "the command changes nothing that is compared, so no fault could show".to_owned(),
        "let --before leave work for it to do, and check --only and --ignore; values that differ \
         between runs without faults show no change",
    )
}
