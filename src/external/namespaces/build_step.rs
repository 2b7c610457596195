//! Runs one command of a build with the files of a [`Plan`], and with the network of the machine.
//!
//! ```text
//! cluster ─▶ (build): makes the namespaces ─▶ (build-init): mounts, and waits ─▶ the command
//! ```
//!
//! The second process is the first one of a PID namespace. So each daemon that the command leaves ends with it, and the
//! command cannot signal a process of the user. Both processes end when their parent does.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::process::{Command, ExitCode, ExitStatus};

use nix::sched::{CloneFlags, unshare};
use rustix::process::{Signal, set_parent_process_death_signal};

use super::entry::{
    CANNOT_START, change_root, mount_all, mount_own_processes, own_mounts, read_plan, report,
};
use super::{BUILD_INIT, EntryFailure, OWN_EXECUTABLE, become_user};
use crate::base::debug_log::OrLog;
use crate::os::process::exit_code;

/// The arguments of both processes are the file of the plan, and the command.
fn serve(work: fn(&File, &[OsString]) -> Result<ExitStatus, EntryFailure>) -> ExitCode {
    let words = Vec::from_iter(std::env::args_os().skip(2));
    let opened = words
        .first()
        .map(|file| File::options().read(true).write(true).open(file));
    let Some(Ok(file)) = opened else {
        return ExitCode::from(CANNOT_START);
    };

    match work(&file, &words) {
        Ok(status) => ExitCode::from(exit_code(status) as u8),
        Err(failure) => report(&file, &failure),
    }
}

fn of_namespaces(error: io::Error) -> EntryFailure {
    EntryFailure::Namespaces(error.to_string())
}

pub(super) fn end_with_parent() -> io::Result<()> {
    Ok(set_parent_process_death_signal(Some(Signal::KILL))?)
}

pub(super) fn make_namespaces() -> ExitCode {
    serve(|_, words| {
        become_user(0)
            .and_then(|()| end_with_parent())
            .map_err(of_namespaces)?;
        // The files are safe without this one.
        unshare(CloneFlags::CLONE_NEWPID).or_log("make a PID namespace");

        let init = Command::new(OWN_EXECUTABLE)
            .arg(BUILD_INIT)
            .args(words)
            .status();
        init.map_err(of_namespaces)
    })
}

pub(super) fn run_command() -> ExitCode {
    serve(|file, words| {
        enter(file).map_err(of_namespaces)?;

        let [_, program, arguments @ ..] = words else {
            return Ok(ExitStatus::default());
        };
        let status = Command::new(program).args(arguments).status();
        status.map_err(|error| EntryFailure::Program(error.raw_os_error().unwrap_or_default()))
    })
}

fn enter(file: &File) -> io::Result<()> {
    end_with_parent()?;
    let plan = read_plan(file)?;
    own_mounts()?;
    mount_all(&plan)?;
    mount_own_processes(&plan);
    change_root(&plan)
}
