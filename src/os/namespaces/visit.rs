//! Runs the command of an `exec` with the network and the files of a service.
//!
//! ```text
//! (exec): joins the network ─▶ (exec-init): mounts, and waits ─▶ the command
//! ```
//!
//! The services share the machine's list of processes, so `pkill python` would end programs of the user. The second
//! process is therefore the first one of a PID namespace, in which the command finds no other process.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::process::{Command, ExitCode};

use nix::sched::CloneFlags;

use super::build_step::end_with_parent;
use super::entry::{
    CANNOT_START, change_root, join_network, mount_own_processes, read_plan, set_up,
};
use super::{OWN_EXECUTABLE, VISIT_INIT, make_namespace};
use crate::os::process::exit_code;

/// The exit code of shells and of Docker for a program that exists, but cannot run.
const CANNOT_RUN: u8 = 126;

/// The arguments are the id of the keeper, its descriptor of the network, and those of [`run_command`].
pub(super) fn join() -> ExitCode {
    serve(|words| {
        let [keeper, descriptor, rest @ ..] = words else {
            return Err(io::ErrorKind::InvalidInput.into());
        };

        join_network(keeper, descriptor)?;
        make_namespace("PID", CloneFlags::CLONE_NEWPID)?;

        let status = Command::new(OWN_EXECUTABLE)
            .arg(VISIT_INIT)
            .args(rest)
            .status()?;
        Ok(exit_code(status))
    })
}

/// The arguments are the file of the plan, the working directory, and the command.
pub(super) fn run_command() -> ExitCode {
    serve(|words| {
        let [file, directory, program, arguments @ ..] = words else {
            return Err(io::ErrorKind::InvalidInput.into());
        };
        end_with_parent()?;

        let mut plan = read_plan(&File::open(file)?)?;
        set_up(&plan)?;
        mount_own_processes(&plan);
        plan.directory = directory.into();
        change_root(&plan)?;

        let status = Command::new(program).args(arguments).status().map_err(|error| {
            let why = format!("cannot start {}: {error}; a service has only the programs of your machine, and not those of an image", program.display());
            io::Error::new(error.kind(), why)
        })?;
        Ok(exit_code(status))
    })
}

fn serve(work: fn(&[OsString]) -> io::Result<i32>) -> ExitCode {
    let words = Vec::from_iter(std::env::args_os().skip(2));
    let error = match work(&words) {
        Ok(code) => return ExitCode::from(code as u8),
        Err(error) => error,
    };

    // If standard error fails, there is no place left to report it.
    let _ = writeln!(io::stderr(), "cluster: {error}");
    match error.kind() {
        io::ErrorKind::NotFound => ExitCode::from(CANNOT_START),
        _ => ExitCode::from(CANNOT_RUN),
    }
}
