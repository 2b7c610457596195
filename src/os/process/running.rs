//! Observes a process that is not a child of this one.
//!
//! A process that has exited stays a zombie until its parent waits for it, and a test that has spawned `cluster up` waits
//! only after `cluster down`. A zombie still accepts signals, so this module asks a pidfd, or else `ps`.

use std::io;
use std::os::fd::OwnedFd;
use std::process::Command;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, test_kill_process};

use super::table::Entry;
use crate::os::platform::is_portable;

/// Without `ps`, a process that still accepts signals after this time counts as a zombie.
const BLIND_WAIT: Duration = Duration::from_secs(1);

pub(crate) struct RunningProcess {
    pid: u32,
    pidfd: Option<Pidfd>,
    blind_since: OnceLock<Instant>,
}

impl RunningProcess {
    pub(crate) fn open(pid: u32) -> RunningProcess {
        RunningProcess {
            pid,
            pidfd: Pidfd::open(pid),
            blind_since: OnceLock::new(),
        }
    }

    /// Returns false once all threads have ended, even if the parent has not waited for the process.
    pub(crate) fn is_running(&self) -> bool {
        let Some(pidfd) = &self.pidfd else {
            return listed_state(self.pid)
                .map_or_else(|_| self.may_still_run(), |state| !has_exited(&state));
        };

        !pidfd.has_ended()
    }

    /// A sandbox of macOS refuses to start `ps`.
    fn may_still_run(&self) -> bool {
        let exists = to_pid(self.pid).is_some_and(|pid| test_kill_process(pid).is_ok());
        exists && self.blind_since.get_or_init(Instant::now).elapsed() < BLIND_WAIT
    }
}

/// Stays with its process even if the id is reused.
pub(super) struct Pidfd(OwnedFd);

impl Pidfd {
    /// Returns `None` without such a process, and on a system without pidfds.
    pub(super) fn open(pid: u32) -> Option<Pidfd> {
        if is_portable() {
            return None;
        }
        open_pidfd(pid).map(Pidfd)
    }

    pub(super) fn has_ended(&self) -> bool {
        let no_wait = Timespec::default();
        let ready = poll(&mut [PollFd::new(&self.0, PollFlags::IN)], Some(&no_wait));

        ready == Ok(1)
    }
}

/// Returns whether a process is suspended, for example by Ctrl-Z.
pub(crate) fn is_suspended(pid: u32) -> bool {
    if is_portable() {
        return listed_state(pid).is_ok_and(|state| state.starts_with('T'));
    }
    Entry::of(pid).is_some_and(|entry| entry.state == 'T')
}

pub(super) fn to_pid(pid: u32) -> Option<Pid> {
    Pid::from_raw(pid.try_into().ok()?)
}

#[cfg(target_os = "linux")]
fn open_pidfd(pid: u32) -> Option<OwnedFd> {
    use rustix::process::{PidfdFlags, pidfd_open};

    pidfd_open(to_pid(pid)?, PidfdFlags::empty()).ok()
}

#[cfg(not(target_os = "linux"))]
fn open_pidfd(_pid: u32) -> Option<OwnedFd> {
    None
}

/// Returns the letters that `ps` shows, such as `S+`, or none without such a process.
fn listed_state(pid: u32) -> io::Result<String> {
    ps(&["-o", "stat=", "-p", &pid.to_string()])
}

/// A test may have cleared `PATH`. The times must not depend on the user's language and time zone.
pub(super) fn ps(arguments: &[&str]) -> io::Result<String> {
    let mut ps = Command::new("/bin/ps");
    ps.args(arguments).env("LC_ALL", "C").env("TZ", "UTC0");
    let output = ps.output()?;

    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Linux shows `Zl` once the main thread has ended, while other threads still hold the files.
pub(super) fn has_exited(state: &str) -> bool {
    state.is_empty() || (state.starts_with('Z') && !state.contains('l'))
}

#[cfg(test)]
mod tests {
    use std::process::Stdio;

    use rustix::process::{WaitId, WaitIdOptions, waitid};

    use super::*;

    #[test]
    fn process_runs_until_it_exits_and_not_until_its_parent_waits() {
        let mut child = Command::new("cat")
            .stdin(Stdio::piped())
            .spawn()
            .expect("cat");
        let process = RunningProcess::open(child.id());
        assert!(process.is_running());

        drop(child.stdin.take());
        let leave_zombie = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        let await_exit = || waitid(WaitId::Pid(Pid::from_child(&child)), leave_zombie);
        rustix::io::retry_on_intr(await_exit).expect("our child");
        assert!(!process.is_running());

        child.wait().expect("our child");
        assert!(!RunningProcess::open(u32::MAX).is_running());
    }
}
