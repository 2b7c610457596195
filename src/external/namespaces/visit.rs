//! Runs the command of an `exec` with the network and the files of a service.
//!
//! ```text
//! (exec): joins the network ─┬─▶ (exec-init): waits for the end of the service
//!                            └─▶ (exec-command): mounts, and becomes the command
//! ```
//!
//! The services share the machine's list of processes, so `pkill python` would end programs of the user. So both
//! children are in a new PID namespace, in which the command finds no other process. `(exec-init)` is the first process
//! there, and the kernel kills all others when it exits. It exits in three cases:
//!
//! - The service has ended, which frees its [`RunningMark`](super::RunningMark).
//! - `(exec)` has died before the command, for example by Ctrl-C.
//! - The command has ended, and so has each process that it has left in the background.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode, Stdio};
use std::thread;

use nix::sched::CloneFlags;
use rustix::process::{WaitOptions, wait};

use super::entry::{
    CANNOT_START, change_root, join_network, mount_own_processes, read_plan, set_up,
};
use super::{OWN_EXECUTABLE, RunningMark, VISIT_COMMAND, VISIT_INIT, make_namespace};
use crate::base::debug_log::OrLog;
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

        // It may outlive this process, so it gets neither our output nor the signals of our terminal.
        let (init_input, mut to_init) = io::pipe()?;
        Command::new(OWN_EXECUTABLE)
            .arg(VISIT_INIT)
            .args(rest.first())
            .stdin(init_input)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()?;

        let status = Command::new(OWN_EXECUTABLE)
            .arg(VISIT_COMMAND)
            .args(rest)
            .status()?;

        to_init.write_all(b"\n").or_log("report the command's end");
        Ok(exit_code(status))
    })
}

/// The argument is the file of the plan. One byte of input says that the command has ended by itself.
pub(super) fn guard() -> ExitCode {
    serve(|words| {
        let [file] = words else {
            return Err(io::ErrorKind::InvalidInput.into());
        };

        let mark = File::open(RunningMark::path(file.as_ref()))?;
        thread::spawn(move || {
            mark.lock_shared().or_log("wait for the end of the service");
            std::process::exit(0);
        });

        let has_command_ended = io::stdin().read_exact(&mut [0]).is_ok();
        if has_command_ended {
            // The processes that the command has left are now our children.
            while wait(WaitOptions::empty()).is_ok() {}
        }
        Ok(0)
    })
}

/// The arguments are the file of the plan, the working directory, and the command.
pub(super) fn run_command() -> ExitCode {
    serve(|words| {
        let [file, directory, program, arguments @ ..] = words else {
            return Err(io::ErrorKind::InvalidInput.into());
        };

        let mut plan = read_plan(&File::open(file)?)?;
        set_up(&plan)?;
        mount_own_processes(&plan);
        plan.directory = directory.into();
        change_root(&plan)?;

        let error = Command::new(program).args(arguments).exec();
        let why = format!(
            "cannot start {}: {error}; a service has only the programs of your machine, and not those of an image",
            program.display()
        );
        Err(io::Error::new(error.kind(), why))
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
