//! Gives a program its own network, host name and root directory, without root. Only Linux has these namespaces.
//!
//! ```text
//! the program's network            its front
//! eth0 172.30.0.2 ◀── veth ──▶ all other addresses ◀── sockets ── this process
//! ```
//!
//! A process with threads cannot enter a user namespace, so this executable runs in hidden modes. The `keeper`
//! makes the networks of one cluster, and passes sockets of them to this process. It exits when this process does, and
//! the kernel then removes the networks. `entry` joins one network, mounts the files of a [`Plan`], and becomes the
//! program. `build_step` does the same for a command of a build, which keeps the network of the machine.
//! `visit` does it for `exec` and for a healthcheck, beside a program that runs.
//!
//! Each program has two network namespaces: its own, and a *front* at the other end of its veth. `network` is this
//! process's side of them. The kernel of a front has no route to the program, so it never refuses a connection or
//! answers a datagram by itself. Only our sockets reach the program, because they are bound to the veth.

#[cfg(target_os = "linux")]
mod build_step;
#[cfg(target_os = "linux")]
mod entry;
#[cfg(target_os = "linux")]
mod keeper;
#[cfg(target_os = "linux")]
mod netlink;
mod network;
mod root;
#[cfg(target_os = "linux")]
mod visit;

use std::fs::File;
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use serde::{Deserialize, Serialize};
use tokio::process::Command;

pub(crate) use network::PrivateNetwork;
pub(crate) use root::{make_mount_point, resolve_in};

pub(crate) const OWN_EXECUTABLE: &str = "/proc/self/exe";
/// The first arguments that select the hidden modes.
const KEEPER: &str = "(networks)";
const ENTRY: &str = "(container)";
const VISIT: &str = "(exec)";
#[cfg(target_os = "linux")]
const VISIT_INIT: &str = "(exec-init)";
#[cfg(target_os = "linux")]
const VISIT_COMMAND: &str = "(exec-command)";
const BUILD: &str = "(build)";
#[cfg(target_os = "linux")]
const BUILD_INIT: &str = "(build-init)";
/// Ubuntu has 1 in this file, and then takes all rights from a new user namespace.
const APPARMOR_SETTING: &str = "/proc/sys/kernel/apparmor_restrict_unprivileged_userns";
/// The folder of a project in which `cluster` keeps its own files.
pub(crate) const OWN_FOLDER: &str = ".cluster-build";
/// Each connection takes a socket, so one request to the keeper brings this many.
const BATCH: usize = 16;
/// A listener of a front takes only a SYN with this number in its urgent pointer, which a SYN does not use.
pub(crate) const ADMITTED: u16 = 0xc105;

/// The kinds of sockets that the keeper opens for us.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum Kind {
    /// TCP, in the front. It may bind any address but those of the program.
    Dialer,
    /// TCP, in the program's network, for its loopback address.
    LocalDialer,
    /// Like `Dialer`, but it ignores each SYN that is not [`ADMITTED`].
    Listener,
    /// Receives the IP packets of the program, and of its TCP packets only each new SYN.
    Packets,
    /// Sends whole IP packets to the program.
    Inward,
    /// Sends whole IP packets as if the program had.
    Outward,
    /// Lists the program's TCP sockets.
    Table,
}

/// Asks the keeper for sockets in one network.
#[derive(Serialize, Deserialize)]
struct SocketRequest {
    /// The index of the network in the first request.
    position: usize,
    kind: Kind,
}

/// The keeper's answer to the first request: its descriptor of each network, or why it could not make them.
type Networks = Result<Vec<std::os::fd::RawFd>, String>;

/// What a program finds around it.
#[derive(Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) root: PathBuf,
    /// Each path of the machine that appears under `root` at the same place, read-only.
    pub(crate) shown: Vec<PathBuf>,
    /// An outer one comes before those inside it.
    pub(crate) mounts: Vec<Bind>,
    /// The folders of `cluster` that no mount may show, without links.
    pub(crate) hidden: Vec<PathBuf>,
    pub(crate) hostname: String,
    pub(crate) directory: PathBuf,
    /// Otherwise the program runs as `nobody`. Either name stands for the user who runs `cluster`.
    pub(crate) is_root: bool,
}

/// A file or a directory of the machine, and where a program sees it.
#[derive(Serialize, Deserialize)]
pub(crate) struct Bind {
    pub(crate) origin: PathBuf,
    pub(crate) target: PathBuf,
    pub(crate) is_read_only: bool,
}

/// Replaces the plan in its file if the program does not start.
#[derive(Serialize, Deserialize)]
pub(crate) enum EntryFailure {
    /// The system's number for the error of `exec`.
    Program(i32),
    Namespaces(String),
}

impl EntryFailure {
    pub(crate) fn read(file: &Path) -> Option<EntryFailure> {
        serde_json::from_slice(&std::fs::read(file).ok()?).ok()
    }
}

/// A file that is locked while a program runs. The commands of `exec` end when this value is dropped.
pub(crate) struct RunningMark {
    _locked: File,
}

impl RunningMark {
    pub(crate) fn new(plan_file: &Path) -> io::Result<RunningMark> {
        // Each start has a new file, so that the commands of the last one cannot miss its end.
        let path = RunningMark::path(plan_file);
        if path.exists() {
            std::fs::remove_file(&path)?;
        }

        let file = File::create(path)?;
        file.lock()?;
        Ok(RunningMark { _locked: file })
    }

    fn path(plan_file: &Path) -> PathBuf {
        plan_file.with_extension("running")
    }
}

/// Serves in a hidden mode if this process was started for that, and then returns its exit code.
pub(crate) fn serve_if_asked() -> Option<ExitCode> {
    #[cfg(target_os = "linux")]
    match std::env::args_os().nth(1)?.to_str()? {
        KEEPER => return Some(keeper::run()),
        ENTRY => return Some(entry::run()),
        VISIT => return Some(visit::join()),
        VISIT_INIT => return Some(visit::guard()),
        VISIT_COMMAND => return Some(visit::run_command()),
        BUILD => return Some(build_step::make_namespaces()),
        BUILD_INIT => return Some(build_step::run_command()),
        _ => {}
    }
    None
}

/// Makes one network as a test. The error says which step the system refuses.
pub(crate) fn check() -> Result<(), String> {
    let Err(why) = PrivateNetwork::create(&[vec![Ipv4Addr::new(172, 30, 0, 2)]]) else {
        return Ok(());
    };
    let why = format!("{why:#}");

    if std::fs::read_to_string(APPARMOR_SETTING).is_ok_and(|value| value.trim() == "1") {
        return Err(format!(
            "{why}, and the setting kernel.apparmor_restrict_unprivileged_userns is on"
        ));
    }
    Err(why)
}

/// Returns a command that runs its further arguments as a step of a build. `file` keeps the plan.
pub(crate) fn build_command(plan: &Plan, file: &Path) -> io::Result<Command> {
    std::fs::write(file, serde_json::to_vec(plan)?)?;
    let mut command = Command::new(OWN_EXECUTABLE);
    command.arg(BUILD).arg(file);
    Ok(command)
}

fn send_line(mut socket: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    socket.write_all(&[serde_json::to_vec(message)?, vec![b'\n']].concat())
}

/// Names a step in the debug log, and in its error.
#[cfg(target_os = "linux")]
fn step<T>(what: &str, result: Result<T, impl Into<io::Error>>) -> io::Result<T> {
    let named =
        result.map_err(|error| io::Error::other(format!("cannot {what}: {}", error.into())));

    match &named {
        Ok(_) => tracing::debug!("done: {what}"),
        Err(error) => tracing::debug!("{error}"),
    }
    named
}

/// `kind` is the name that people use for it.
#[cfg(target_os = "linux")]
fn make_namespace(kind: &str, flags: nix::sched::CloneFlags) -> io::Result<()> {
    let made = match nix::sched::unshare(flags) {
        // The usual text of this error blames the disk.
        Err(nix::errno::Errno::ENOSPC) => {
            let name = match kind {
                "mount" => "mnt".to_owned(),
                "network" => "net".to_owned(),
                other => other.to_lowercase(),
            };
            Err(io::Error::other(format!(
                "the setting user.max_{name}_namespaces allows no more"
            )))
        }
        made => made.map_err(io::Error::from),
    };
    step(&format!("make a {kind} namespace"), made)
}

/// Enters a new user namespace, in which the present user and group have the number `id`.
#[cfg(target_os = "linux")]
fn become_user(id: u32) -> io::Result<()> {
    let user = rustix::process::geteuid();
    let group = rustix::process::getegid();
    make_namespace("user", nix::sched::CloneFlags::CLONE_NEWUSER)?;

    for (name, text) in [
        ("setgroups", "deny".to_owned()),
        ("uid_map", format!("{id} {} 1", user.as_raw())),
        ("gid_map", format!("{id} {} 1", group.as_raw())),
    ] {
        let written = std::fs::write(format!("/proc/self/{name}"), text);
        step("set up a user namespace", written)?;
    }
    Ok(())
}
