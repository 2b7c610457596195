//! Child processes that never outlive this one, and what they print.
//!
//! ```text
//! this process ─┬─socket──▶ supervisor ──▶ program ──▶ children, daemons
//!               ├─socket──▶ supervisor ──▶ program ──▶ …
//!               └─pipe────▶ guardian       (each supervisor holds this pipe too)
//! ```
//!
//! A *supervisor* is this executable again, as the parent of one program. It is a child subreaper, so a process that
//! leaves its group or loses its parent stays its descendant. It pauses, resumes and kills all of them on our orders,
//! and lives until none remains.
//!
//! No handler runs after `kill -9`, but the kernel closes our descriptors. Each supervisor then reads the end of its
//! socket, and ends its descendants. Once the last supervisor has exited, the *guardian*, a shell, reads the end of its
//! pipe, and removes the temporary directories.

mod guardian;
mod output;
mod owner;
mod running;
mod shared_memory;
mod supervised;
mod supervisor;
pub(crate) mod table;
mod terminal;
#[cfg(test)]
mod tests;
mod tree;
mod user;

use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use rustix::fs::{Access, access};

use crate::base::event::event_text::{Lang, say};
use crate::os::platform::is_portable;
use crate::os::signal_names;

pub(crate) use guardian::Guardian;
pub(crate) use output::{ErrorLine, OutputLog};
pub(crate) use owner::Owner;
pub(crate) use running::{RunningProcess, is_suspended};
pub(crate) use shared_memory::left_behind;
pub(crate) use supervised::Process;
pub(crate) use supervisor::supervise_if_asked;
pub(crate) use terminal::WaitsForTerminal;
pub(crate) use user::{User, as_owner_of};

/// How long processes may take to stop after SIGTERM, when a person ends them.
pub(crate) const STOP_GRACE: Duration = Duration::from_secs(2);

/// Packages put servers here, but the `PATH` of an ordinary user often lacks these directories.
const SBIN: [&str; 4] = [
    "/usr/local/sbin",
    "/usr/sbin",
    "/sbin",
    "/opt/homebrew/sbin",
];

/// Whether this system lets a supervisor keep and list its descendants. Otherwise signals reach one process group.
pub(crate) fn reaches_descendants() -> bool {
    !is_portable() && has_subreapers()
}

fn has_subreapers() -> bool {
    #[cfg(target_os = "linux")]
    return rustix::process::child_subreaper().is_ok() && Path::new("/proc/self/task").exists();
    #[cfg(not(target_os = "linux"))]
    false
}

/// Returns the code that a shell reports. After a signal, that is 128 plus the number of the signal.
pub(crate) fn exit_code(status: ExitStatus) -> i32 {
    let of_signal = status.signal().map(|signal| 128 + signal);
    status.code().or(of_signal).unwrap_or(1)
}

/// Like [`exit_code`], but with Linux's number of the signal, as for a container.
pub(crate) fn exit_code_on_linux(status: ExitStatus) -> i32 {
    let of_signal = status
        .signal()
        .map(|signal| 128 + signal_names::to_linux(signal));
    of_signal.unwrap_or(exit_code(status))
}

/// Returns words such as "exited with code 3".
pub(crate) fn describe_exit(status: ExitStatus) -> String {
    describe_exit_in(Lang::En, status)
}

pub(crate) fn describe_exit_in(lang: Lang, status: ExitStatus) -> String {
    let Some(signal) = status.signal() else {
        let code = status.code().unwrap_or(-1);
        return say!(
            lang,
            "exited with code {code}",
            "s'est terminé avec le code {code}"
        );
    };
    let name = signal_hook::low_level::signal_name(signal);
    let name = name.map_or(format!("signal {signal}"), str::to_owned);
    say!(lang, "was killed by {name}", "a été tué par {name}")
}

/// Returns the absolute path of a program in `PATH` or an sbin directory. A name with a slash is a path itself.
pub(crate) fn find_program(name: &str) -> Option<PathBuf> {
    if name.contains('/') {
        return executable(Path::new(name));
    }
    let path = std::env::var_os("PATH");
    let directories = path.iter().flat_map(std::env::split_paths);
    directories
        .chain(SBIN.map(PathBuf::from))
        .find_map(|directory| executable(&directory.join(name)))
}

/// Leaves links unresolved, because programs such as `redis-sentinel` act on the name by which they are called.
fn executable(path: &Path) -> Option<PathBuf> {
    let path = std::path::absolute(path).ok()?;
    (path.is_file() && access(&path, Access::EXEC_OK).is_ok()).then_some(path)
}
