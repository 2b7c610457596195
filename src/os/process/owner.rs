//! Watches the owner of a cluster: any process, also one of another user, for as long as it lives.
//!
//! A pidfd notices a zombie, and cannot mistake a later process with the same id for the owner. Without one, `ps` tells
//! both from the state and the start time. A wrong alarm would end a cluster that is in use, so if `ps` shows nothing,
//! only a free id counts as the end.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Signal, getpgid, getpgrp, kill_process, test_kill_process};

use super::running::{Pidfd, has_exited, ps, to_pid};
use super::table;
use crate::base::debug_log::OrLog;
use crate::os::platform::is_portable;

const PIDFD_INTERVAL: Duration = Duration::from_millis(100);
/// Each poll starts a process.
const PS_INTERVAL: Duration = Duration::from_millis(400);

pub(crate) struct Owner {
    pid: u32,
    identity: Identity,
}

enum Identity {
    Pidfd(Pidfd),
    /// `None` if `ps` does not show the process.
    StartTime(Option<String>),
}

/// A process as `ps` shows it.
struct Listed {
    state: String,
    start_time: String,
}

impl Owner {
    /// Returns `None` unless the process runs.
    pub(crate) fn find(pid: u32) -> Option<Owner> {
        let identity = match Pidfd::open(pid) {
            Some(pidfd) => Identity::Pidfd(pidfd),
            None => Identity::StartTime(Listed::of(pid).map(|listed| listed.start_time)),
        };

        let owner = Owner { pid, identity };
        (!owner.has_ended()).then_some(owner)
    }

    pub(crate) fn pid(&self) -> u32 {
        self.pid
    }

    pub(crate) fn has_ended(&self) -> bool {
        let start_time = match &self.identity {
            Identity::Pidfd(pidfd) => return pidfd.has_ended(),
            Identity::StartTime(start_time) => start_time.as_ref(),
        };

        let Some(listed) = Listed::of(self.pid) else {
            return to_pid(self.pid).is_none_or(|pid| test_kill_process(pid) == Err(Errno::SRCH));
        };
        let is_another = start_time.is_some_and(|time| *time != listed.start_time);
        is_another || has_exited(&listed.state)
    }

    pub(crate) async fn ended(&self) {
        loop {
            tokio::time::sleep(self.poll_interval()).await;
            if self.has_ended() {
                return;
            }
        }
    }

    /// Runs blocking `work`, such as a build. Once the owner has ended, each program that it waits for is killed, so that
    /// it fails and cleans up.
    pub(crate) fn interrupt_at_end<T>(&self, work: impl FnOnce() -> T) -> T {
        let (is_working, end_of_work) = channel::<()>();
        let watch = move || {
            while end_of_work.recv_timeout(self.poll_interval()) == Err(RecvTimeoutError::Timeout) {
                if self.has_ended() {
                    kill_descendants_in_own_group();
                }
            }
        };

        thread::scope(|scope| {
            let _is_working = is_working;
            scope.spawn(watch);
            work()
        })
    }

    fn poll_interval(&self) -> Duration {
        match self.identity {
            Identity::Pidfd(_) => PIDFD_INTERVAL,
            Identity::StartTime(_) => PS_INTERVAL,
        }
    }
}

impl Listed {
    fn of(pid: u32) -> Option<Listed> {
        let row = ps(&["-o", "stat=", "-o", "lstart=", "-p", &pid.to_string()]).ok()?;
        let (state, start_time) = row.split_once(' ')?;

        Some(Listed {
            state: state.to_owned(),
            start_time: start_ticks(pid).unwrap_or_else(|| start_time.trim().to_owned()),
        })
    }
}

/// On Linux, the start time in `ps` moves when the clock is set. The ticks since the boot do not.
fn start_ticks(pid: u32) -> Option<String> {
    const FIELDS_BEFORE: usize = 19;

    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let (_, after_name) = stat.rsplit_once(')')?;
    after_name
        .split_whitespace()
        .nth(FIELDS_BEFORE)
        .map(str::to_owned)
}

/// Kills the descendants that Ctrl-C would reach. A guardian has a group of its own, so it stays to clean up.
fn kill_descendants_in_own_group() {
    let parents = parents();
    let mut family = vec![std::process::id()];

    let mut next = 0;
    while let Some(&member) = family.get(next) {
        let children = parents.iter().filter(|(_, parent)| *parent == member);
        family.extend(children.map(|(child, _)| child));
        next += 1;
    }

    for pid in family.into_iter().skip(1).filter_map(to_pid) {
        if getpgid(Some(pid)) == Ok(getpgrp()) {
            kill_process(pid, Signal::KILL).or_log("kill a step of a build");
        }
    }
}

/// Returns each process with its parent.
fn parents() -> Vec<(u32, u32)> {
    if !is_portable() {
        let entries = table::all().unwrap_or_default().into_iter();
        return entries.map(|entry| (entry.pid, entry.parent)).collect();
    }

    let rows = ps(&["-A", "-o", "pid=", "-o", "ppid="]).unwrap_or_default();
    let parse = |row: &str| {
        let (pid, parent) = row.trim().split_once(' ')?;
        Some((pid.parse().ok()?, parent.trim().parse().ok()?))
    };
    rows.lines().filter_map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(target_os = "linux", ignore = "a small Linux has no ps")]
    fn later_process_with_the_same_id_is_not_the_owner() {
        let pid = std::process::id();
        let started_at = |time: String| Owner {
            pid,
            identity: Identity::StartTime(Some(time)),
        };
        let own_time = Listed::of(pid).expect("ps").start_time;

        assert!(!started_at(own_time).has_ended());
        assert!(started_at("Thu Jan  1 00:00:00 1970".to_owned()).has_ended());
    }
}
