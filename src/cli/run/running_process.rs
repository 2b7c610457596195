//! Notices the end of a process that is not a child of this one.

#[cfg(target_os = "linux")]
use std::os::fd::OwnedFd;

use rustix::process::Pid;

pub(crate) struct RunningProcess {
    /// Stays with this process even if its id is reused.
    #[cfg(target_os = "linux")]
    handle: Option<OwnedFd>,
    #[cfg(not(target_os = "linux"))]
    pid: Option<Pid>,
}

#[cfg(target_os = "linux")]
impl RunningProcess {
    pub(crate) fn open(pid: u32) -> RunningProcess {
        use rustix::process::{PidfdFlags, pidfd_open};

        let pid = i32::try_from(pid).ok().and_then(Pid::from_raw);
        let handle = pid.and_then(|pid| pidfd_open(pid, PidfdFlags::empty()).ok());
        RunningProcess { handle }
    }

    /// Returns false once all threads have ended, even if the parent has not waited for the process.
    pub(crate) fn is_running(&self) -> bool {
        use rustix::event::{PollFd, PollFlags, Timespec, poll};

        let Some(handle) = &self.handle else {
            return false;
        };
        let now = Timespec {
            tv_sec: 0,
            tv_nsec: 0,
        };
        poll(&mut [PollFd::new(handle, PollFlags::IN)], Some(&now)) == Ok(0)
    }
}

#[cfg(not(target_os = "linux"))]
impl RunningProcess {
    pub(crate) fn open(pid: u32) -> RunningProcess {
        let pid = i32::try_from(pid).ok().and_then(Pid::from_raw);
        RunningProcess { pid }
    }

    /// Returns false once the process has ended and its parent has waited for it.
    pub(crate) fn is_running(&self) -> bool {
        let exists = |pid| rustix::process::test_kill_process(pid).is_ok();
        self.pid.is_some_and(exists)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::{Command, Stdio};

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
        while process.is_running() {
            std::thread::yield_now();
        }
        child.wait().expect("our child");
        assert!(!RunningProcess::open(u32::MAX).is_running());
    }
}
