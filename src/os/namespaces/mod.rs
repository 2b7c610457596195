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
//! `visit` does it for `exec`, beside a program that runs.
//!
//! The kernel of a front has no route to the program, so it never refuses a connection or answers a datagram by itself.
//! Only our sockets reach the program, because they are bound to the veth.

#[cfg(target_os = "linux")]
mod build_step;
#[cfg(target_os = "linux")]
mod entry;
#[cfg(target_os = "linux")]
mod keeper;
#[cfg(target_os = "linux")]
mod netlink;
mod root;
#[cfg(target_os = "linux")]
mod visit;

use std::io::{self, BufRead, BufReader, IoSliceMut, Write};
use std::mem::MaybeUninit;
use std::net::{Ipv4Addr, Shutdown, SocketAddr};
use std::os::fd::{OwnedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitCode, Stdio};
use std::sync::Arc;

use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};
use serde::{Deserialize, Serialize};
use socket2::Socket;
use tokio::net::{TcpSocket, TcpStream};
use tokio::process::Command;

use crate::base::sync::Mutex;
pub(crate) use root::{make_mount_point, resolve_in};

const OWN_EXECUTABLE: &str = "/proc/self/exe";
/// The first arguments that select the hidden modes.
const KEEPER: &str = "(networks)";
const ENTRY: &str = "(container)";
const VISIT: &str = "(exec)";
#[cfg(target_os = "linux")]
const VISIT_INIT: &str = "(exec-init)";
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

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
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

/// What a program finds around it.
#[derive(Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) root: PathBuf,
    /// Each path of the machine that appears under `root` at the same place, read-only.
    pub(crate) shown: Vec<PathBuf>,
    /// An outer one comes before those inside it.
    pub(crate) mounts: Vec<Bind>,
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

struct Keeper {
    id: u32,
    child: Option<Child>,
    socket: Mutex<UnixStream>,
}

impl Drop for Keeper {
    fn drop(&mut self) {
        let _ = self.socket.lock().shutdown(Shutdown::Both);
        // The kernel takes a while to remove the networks, and no start should wait for that.
        if let Some(mut child) = self.child.take() {
            let _ = std::thread::Builder::new().spawn(move || child.wait());
        }
    }
}

/// The network of one program, with its front. It outlives the program.
pub(crate) struct PrivateNetwork {
    keeper: Arc<Keeper>,
    position: usize,
    /// The keeper's descriptor of the namespace.
    descriptor: RawFd,
    dialers: Mutex<Vec<Socket>>,
    local_dialers: Mutex<Vec<Socket>>,
}

/// Serves in a hidden mode if this process was started for that, and then returns its exit code.
pub(crate) fn serve_if_asked() -> Option<ExitCode> {
    #[cfg(target_os = "linux")]
    match std::env::args_os().nth(1)?.to_str()? {
        KEEPER => return Some(keeper::run().map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)),
        ENTRY => return Some(entry::run()),
        VISIT => return Some(visit::join()),
        VISIT_INIT => return Some(visit::run_command()),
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

impl PrivateNetwork {
    /// Makes one network for each list of addresses. This blocks for some milliseconds for each.
    pub(crate) fn create(addresses: &[Vec<Ipv4Addr>]) -> Result<Vec<Arc<PrivateNetwork>>, String> {
        if !cfg!(target_os = "linux") {
            return Err("only Linux has network namespaces".to_owned());
        }
        let start = || -> io::Result<(Keeper, Result<Vec<RawFd>, String>)> {
            let (socket, other_end) = UnixStream::pair()?;
            let child = std::process::Command::new(OWN_EXECUTABLE)
                .arg(KEEPER)
                .stdin(OwnedFd::from(other_end))
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                // The nodes need their networks while they stop after Ctrl-C.
                .process_group(0)
                .spawn()?;
            let socket = Mutex::new(socket);
            let (keeper, mut line) = (
                Keeper {
                    id: child.id(),
                    child: Some(child),
                    socket,
                },
                String::new(),
            );
            send_line(&keeper.socket.lock(), &addresses)?;
            BufReader::new(&*keeper.socket.lock()).read_line(&mut line)?;
            Ok((keeper, serde_json::from_str(&line)?))
        };
        let (keeper, descriptors) =
            start().map_err(|error| format!("cannot start their keeper: {error}"))?;
        let keeper = Arc::new(keeper);
        let network = |(position, descriptor)| PrivateNetwork {
            keeper: keeper.clone(),
            position,
            descriptor,
            dialers: Mutex::default(),
            local_dialers: Mutex::default(),
        };
        let networks = descriptors?.into_iter().enumerate().map(network);
        Ok(networks.map(Arc::new).collect())
    }

    /// Returns at least one socket. None of them blocks, apart from a [`Kind::Table`].
    async fn sockets(&self, kind: Kind) -> io::Result<Vec<Socket>> {
        let (keeper, position) = (self.keeper.clone(), self.position);
        let ask = move || {
            let socket = keeper.socket.lock();
            send_line(&socket, &(position, kind))?;
            let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(BATCH))];
            let mut rights = RecvAncillaryBuffer::new(&mut space);
            #[cfg(target_os = "linux")]
            let flags = RecvFlags::CMSG_CLOEXEC;
            #[cfg(not(target_os = "linux"))]
            let flags = RecvFlags::empty();
            let mut receive = || {
                recvmsg(
                    &*socket,
                    &mut [IoSliceMut::new(&mut [0])],
                    &mut rights,
                    flags,
                )
            };
            rustix::io::retry_on_intr(&mut receive)?;
            let sockets = match rights.drain().next() {
                Some(RecvAncillaryMessage::ScmRights(all)) => Vec::from_iter(all.map(Socket::from)),
                _ => Vec::new(),
            };
            match sockets.is_empty() {
                true => Err(io::Error::other("its network gives no more sockets")),
                false => Ok(sockets),
            }
        };
        tokio::task::spawn_blocking(ask).await?
    }

    pub(crate) async fn socket(&self, kind: Kind) -> io::Result<Socket> {
        Ok(self.sockets(kind).await?.remove(0))
    }

    /// Connects to the program, which sees `source` as the sender, unless `to` is its loopback address.
    pub(crate) async fn connect(&self, source: Ipv4Addr, to: SocketAddr) -> io::Result<TcpStream> {
        let (kind, spare) = match to.ip().is_loopback() {
            true => (Kind::LocalDialer, &self.local_dialers),
            false => (Kind::Dialer, &self.dialers),
        };
        let socket = loop {
            if let Some(socket) = spare.lock().pop() {
                break socket;
            }
            let more = self.sockets(kind).await?;
            spare.lock().extend(more);
        };
        let socket = TcpSocket::from_std_stream(socket.into());
        if kind == Kind::Dialer {
            socket.bind((source, 0).into())?;
        }
        socket.connect(to).await
    }

    /// Returns a command that runs its further arguments in this network. `file` keeps the plan.
    pub(crate) fn command(&self, plan: &Plan, file: &Path) -> io::Result<Command> {
        std::fs::write(file, serde_json::to_vec(plan)?)?;
        let mut command = Command::new(OWN_EXECUTABLE);
        let ids = [self.keeper.id.to_string(), self.descriptor.to_string()];
        command.arg(ENTRY).args(ids).arg(file);
        Ok(command)
    }

    /// Returns the first arguments with which this program runs a command beside the program of the plan in `file`.
    /// The working directory and the command must follow them.
    pub(crate) fn visit_arguments(&self, file: &Path) -> Vec<String> {
        vec![
            VISIT.to_owned(),
            self.keeper.id.to_string(),
            self.descriptor.to_string(),
            file.display().to_string(),
        ]
    }
}

/// Names the step in its error.
#[cfg(target_os = "linux")]
fn step<T>(what: &str, result: Result<T, impl Into<io::Error>>) -> io::Result<T> {
    result.map_err(|error| io::Error::other(format!("cannot {what}: {}", error.into())))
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
    let (user, group) = (rustix::process::geteuid(), rustix::process::getegid());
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
