//! The guardian, which starts supervisors, and removes the temporary directories when this process ends in any way.

use std::fs::{self, DirBuilder};
use std::io::{self, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::{Arc, Weak};

use tokio::process::{ChildStderr, ChildStdin, ChildStdout, Command};

use super::User;
use super::supervised::{Kind, Process, Supervisor};
use super::supervisor::{self, Invocation};

use crate::base::debug_log::OrLog;
use crate::base::sync::Mutex;
use crate::base::task;

/// Its orders hold only names that we made. It repeats a removal, because a program may have left a read-only
/// directory.
const GUARDIAN: &str = include_str!("guardian.sh");

/// Starts processes and makes directories, none of which outlives it.
pub(crate) struct Guardian {
    /// The directory that holds the temporary ones.
    parent: PathBuf,
    shell: Arc<GuardianShell>,
    guarded: Mutex<Guarded>,
}

#[derive(Default)]
struct Guarded {
    is_stopped: bool,
    supervisors: Vec<Weak<Supervisor>>,
    directories: Vec<PathBuf>,
}

struct GuardianShell(Mutex<Child>);

impl Guardian {
    pub(crate) fn start() -> io::Result<Arc<Guardian>> {
        Guardian::start_in(std::env::temp_dir())
    }

    pub(crate) fn start_in(parent: PathBuf) -> io::Result<Arc<Guardian>> {
        // The dot gives an empty TMPDIR a meaning.
        let parent = std::path::absolute(parent.join("."))?;
        let mut path = std::ffi::OsString::from("/usr/bin:/bin:");
        path.extend(std::env::var_os("PATH"));
        // The script travels in the environment to keep the line in `ps` short.
        let child = std::process::Command::new("/bin/sh")
            .args(["-c", "eval \"$SCRIPT\"", "guardian"])
            .env_clear()
            .env("SCRIPT", GUARDIAN)
            .env("PARENT", &parent)
            .env("PATH", path)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .current_dir("/")
            .process_group(0)
            .spawn()
            .map_err(|error| explained("cannot start /bin/sh", &error))?;
        Ok(Arc::new(Guardian {
            parent,
            shell: Arc::new(GuardianShell(Mutex::new(child))),
            guarded: Mutex::default(),
        }))
    }

    /// Makes a directory that only this user can read.
    pub(crate) fn temporary_directory(&self) -> io::Result<PathBuf> {
        let mut guarded = self.guarded.lock();
        guarded.check_running()?;
        let random = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
        let name = format!("cluster-{random:016x}");
        // The order comes first, so that the directory is never unguarded.
        self.remove_at_end(&name);
        let path = self.parent.join(name);
        DirBuilder::new()
            .mode(0o700)
            .create(&path)
            .map_err(|error| {
                let parent = self.parent.display();
                explained(
                    &format!("cannot make a directory in {parent} (TMPDIR chooses another place)"),
                    &error,
                )
            })?;
        guarded.directories.push(path.clone());
        Ok(path)
    }

    /// Removes the entry `name` of the parent directory at the end, if it exists then. The name must be one plain word.
    pub(crate) fn remove_at_end(&self, name: &str) {
        self.shell.order("remove", name);
    }

    /// Lets one of the temporary directories outlive this process.
    pub(crate) fn release(&self, directory: &Path) {
        let mut guarded = self.guarded.lock();
        guarded.directories.retain(|guarded| guarded != directory);

        let name = directory.file_name().unwrap_or_default();
        self.shell.order("keep", &name.to_string_lossy());
    }

    /// Starts the program of `command` with its arguments, variables and directory, and with a pipe for each stream.
    /// Its exit ends its descendants.
    pub(crate) fn spawn(self: &Arc<Self>, command: Command) -> io::Result<Process> {
        self.spawn_as(command, None)
    }

    /// Like [`spawn`](Guardian::spawn). Only root can give a `user`; the supervisor stays root.
    pub(crate) fn spawn_as(
        self: &Arc<Self>,
        command: Command,
        user: Option<User>,
    ) -> io::Result<Process> {
        self.spawn_piped(&command, user, Kind::Client)
    }

    /// Like [`spawn`](Guardian::spawn), but the descendants of a program that exits with code 0 run on in its place.
    pub(crate) fn spawn_server(
        self: &Arc<Self>,
        command: Command,
        user: Option<User>,
    ) -> io::Result<Process> {
        self.spawn_piped(&command, user, Kind::Server)
    }

    fn spawn_piped(
        self: &Arc<Self>,
        command: &Command,
        user: Option<User>,
        kind: Kind,
    ) -> io::Result<Process> {
        let (stdin, stdout, stderr) = (io::pipe()?, io::pipe()?, io::pipe()?);
        let streams = [stdin.0.as_fd(), stdout.1.as_fd(), stderr.1.as_fd()];
        let mut process = self.supervise(command, user, streams, kind)?;
        process.stdin = Some(ChildStdin::from_std(OwnedFd::from(stdin.1).into())?);
        process.stdout = Some(ChildStdout::from_std(OwnedFd::from(stdout.0).into())?);
        process.stderr = Some(ChildStderr::from_std(OwnedFd::from(stderr.0).into())?);
        Ok(process)
    }

    fn supervise(
        self: &Arc<Self>,
        command: &Command,
        user: Option<User>,
        streams: [BorrowedFd; 3],
        kind: Kind,
    ) -> io::Result<Process> {
        let mut guarded = self.guarded.lock();
        guarded.check_running()?;
        let (group, orders) = self.shell.group_and_orders()?;
        let mut invocation = Invocation::new(command.as_std(), Some(group))?;
        invocation.user = user;
        let mut supervisor = Command::from(supervisor::command()?);
        supervisor.stderr(orders).process_group(0);
        let process = Process::start(supervisor, (invocation, streams), kind, Some(self.clone()))?;
        let supervisors = &mut guarded.supervisors;
        supervisors.retain(|supervisor| supervisor.strong_count() > 0);
        supervisors.push(Arc::downgrade(&process.supervisor));
        Ok(process)
    }

    /// Ends all processes, removes all directories, and refuses new ones.
    pub(crate) async fn stop(&self) {
        let (supervisors, directories) = self.hang_up();
        for supervisor in supervisors {
            supervisor.gone().await;
        }
        let shell = self.shell.clone();
        task::run_blocking(move || shell.finish(&directories))
            .await
            .or_log("finish the clean-up");
    }

    fn hang_up(&self) -> (Vec<Arc<Supervisor>>, Vec<PathBuf>) {
        let mut guarded = self.guarded.lock();
        guarded.is_stopped = true;
        let supervisors = guarded.supervisors.iter().filter_map(Weak::upgrade);
        let supervisors: Vec<_> = supervisors.collect();
        for supervisor in &supervisors {
            supervisor.hang_up();
        }
        (supervisors, std::mem::take(&mut guarded.directories))
    }

    /// Does to the supervisors and the shell what the death of this process does.
    #[cfg(test)]
    pub(super) fn abandon(&self) {
        self.hang_up();
        self.shell.finish(&[]);
    }
}

impl Drop for Guardian {
    fn drop(&mut self) {
        let (_, directories) = self.hang_up();
        self.shell.finish(&directories);
    }
}

impl Guarded {
    fn check_running(&self) -> io::Result<()> {
        if self.is_stopped {
            return Err(io::Error::other("the cluster is stopping"));
        }
        Ok(())
    }
}

impl GuardianShell {
    /// Ignores a shell that someone has killed.
    fn order(&self, order: &str, name: &str) {
        if let Some(orders) = &mut self.0.lock().stdin {
            orders
                .write_all(format!("{order} {name}\n").as_bytes())
                .or_log("send an order to the guardian");
        }
    }

    /// Returns the process group of the shell, and a copy of the pipe whose end starts the clean-up.
    fn group_and_orders(&self) -> io::Result<(u32, OwnedFd)> {
        let shell = self.0.lock();
        let orders = shell.stdin.as_ref().expect("the guardian has not stopped");
        Ok((shell.id(), orders.as_fd().try_clone_to_owned()?))
    }

    /// Ends the orders, waits for the clean-up, and removes what a killed shell has left.
    fn finish(&self, directories: &[PathBuf]) {
        self.0.lock().wait().or_log("wait for the guardian");
        for directory in directories.iter().filter(|directory| directory.exists()) {
            fs::remove_dir_all(directory).or_log("remove a temporary directory");
        }
    }
}

fn explained(what: &str, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{what}: {error}"))
}
