//! Lets root run a program as another user, and look at the processes of that user.
//!
//! PostgreSQL refuses to run as root, and most CI containers have no other user logged in. Root in a container also
//! lacks `CAP_SYS_PTRACE`, so Linux shows it the sockets and the memory of a process only while it acts as the owner.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct User {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

impl User {
    /// Returns the user called `name` if this process is root, and otherwise `None`: it cannot change its user.
    pub(crate) fn for_root(name: &str) -> io::Result<Option<User>> {
        let id = |flag| {
            let printed = std::process::Command::new("id")
                .args([flag, "--", name])
                .output()?;
            let id = String::from_utf8_lossy(&printed.stdout).trim().parse();
            id.map_err(|_| io::Error::other("there is no such user"))
        };
        is_root()
            .then(|| {
                Ok(User {
                    uid: id("-u")?,
                    gid: id("-g")?,
                })
            })
            .transpose()
    }

    /// Returns the first directory on the way to `path` that this user may not enter.
    pub(crate) fn barrier(self, path: &Path) -> Option<&Path> {
        let is_closed = |directory: &&Path| {
            directory.metadata().is_ok_and(|found| {
                let shift = if found.uid() == self.uid {
                    6
                } else if found.gid() == self.gid {
                    3
                } else {
                    0
                };
                found.mode() >> shift & 1 == 0
            })
        };
        path.ancestors().filter(is_closed).last()
    }
}

/// Runs `look`, which reads `/proc/PID`, with the rights of the owner of that process.
pub(crate) fn as_owner_of<T>(pid: u32, look: impl FnOnce() -> T) -> T {
    #[cfg(target_os = "linux")]
    if is_root()
        && let Ok(owner) = std::fs::metadata(format!("/proc/{pid}"))
        && owner.uid() != 0
    {
        use rustix::process::{Gid, Uid, getegid};
        use rustix::thread::{set_thread_res_gid, set_thread_res_uid};
        // These calls change only the effective ids of this thread.
        let group = getegid();
        if set_thread_res_gid(None, Gid::from_raw(owner.gid()), None).is_ok() {
            let _ = set_thread_res_uid(None, Uid::from_raw(owner.uid()), None);
            let found = look();
            let restored = set_thread_res_uid(None, Uid::ROOT, None)
                .and_then(|()| set_thread_res_gid(None, group, None));
            restored.expect("a thread may return to its saved ids");
            return found;
        }
    }
    let _ = pid;
    look()
}
