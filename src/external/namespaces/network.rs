//! A private network, as the process of the cluster sees it.
//!
//! This process stays in the network of the machine. It starts the keeper, and asks that for sockets which belong to a
//! private network. A program joins its network by the id of the keeper and the keeper's descriptor of that network.

use std::io::{self, BufRead, BufReader, IoSliceMut};
use std::mem::MaybeUninit;
use std::net::{Ipv4Addr, Shutdown, SocketAddr};
use std::os::fd::{OwnedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::Arc;

use anyhow::{Context, bail};
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};
use socket2::Socket;
use tokio::net::{TcpSocket, TcpStream};
use tokio::process::Command;
use tracing::debug;

use super::{
    BATCH, ENTRY, KEEPER, Kind, Networks, OWN_EXECUTABLE, Plan, SocketRequest, VISIT, send_line,
};
use crate::base::debug_log::{self, OrLog};
use crate::base::sync::Mutex;
use crate::base::task;

/// The network of one program, with its front. It outlives the program.
pub(crate) struct PrivateNetwork {
    keeper: Arc<Keeper>,
    position: usize,
    /// The keeper's descriptor of the namespace.
    descriptor: RawFd,
    /// Sockets that the keeper has opened in advance.
    spare_dialers: Mutex<Vec<Socket>>,
    spare_local_dialers: Mutex<Vec<Socket>>,
}

impl PrivateNetwork {
    /// Makes one network for each list of addresses. This blocks for some milliseconds for each.
    pub(crate) fn create(addresses: &[Vec<Ipv4Addr>]) -> anyhow::Result<Vec<Arc<PrivateNetwork>>> {
        if !cfg!(target_os = "linux") {
            bail!("only Linux has network namespaces");
        }

        let keeper = Arc::new(Keeper::start().context("cannot start their keeper")?);
        let answer = keeper
            .make_networks(addresses)
            .context("cannot start their keeper")?;
        let descriptors = answer.map_err(anyhow::Error::msg)?;

        let network = |(position, descriptor)| PrivateNetwork {
            keeper: keeper.clone(),
            position,
            descriptor,
            spare_dialers: Mutex::default(),
            spare_local_dialers: Mutex::default(),
        };
        let networks = descriptors.into_iter().enumerate().map(network);
        Ok(networks.map(Arc::new).collect())
    }

    /// Returns at least one socket. None of them blocks, apart from a [`Kind::Table`].
    async fn sockets(&self, kind: Kind) -> io::Result<Vec<Socket>> {
        let keeper = self.keeper.clone();
        let request = SocketRequest {
            position: self.position,
            kind,
        };

        task::run_blocking(move || keeper.open_sockets(&request)).await?
    }

    pub(crate) async fn socket(&self, kind: Kind) -> io::Result<Socket> {
        Ok(self.sockets(kind).await?.remove(0))
    }

    /// Connects to the program, which sees `source` as the sender, unless `to` is its loopback address.
    pub(crate) async fn connect(&self, source: Ipv4Addr, to: SocketAddr) -> io::Result<TcpStream> {
        if to.ip().is_loopback() {
            let spare = &self.spare_local_dialers;
            let socket = self.take_dialer(Kind::LocalDialer, spare).await?;
            return socket.connect(to).await;
        }

        let socket = self.take_dialer(Kind::Dialer, &self.spare_dialers).await?;
        socket.bind((source, 0).into())?;
        socket.connect(to).await
    }

    async fn take_dialer(&self, kind: Kind, spare: &Mutex<Vec<Socket>>) -> io::Result<TcpSocket> {
        loop {
            if let Some(socket) = spare.lock().pop() {
                return Ok(TcpSocket::from_std_stream(socket.into()));
            }

            let more = self.sockets(kind).await?;
            spare.lock().extend(more);
        }
    }

    /// Returns a command that runs its further arguments in this network. `file` keeps the plan.
    pub(crate) fn command(&self, plan: &Plan, file: &Path) -> io::Result<Command> {
        std::fs::write(file, serde_json::to_vec(plan)?)?;

        let mut command = Command::new(OWN_EXECUTABLE);
        command.arg(ENTRY);
        command.arg(self.keeper.id.to_string());
        command.arg(self.descriptor.to_string());
        command.arg(file);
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

const KEEPER_VARIABLES: [&str; 2] = ["CLUSTER_LOG", "LD_LIBRARY_PATH"];

/// The process that holds the networks of one cluster. Dropping this value ends it.
struct Keeper {
    id: u32,
    child: Option<Child>,
    /// The other end is its standard input.
    socket: Mutex<UnixStream>,
}

impl Keeper {
    fn start() -> io::Result<Keeper> {
        let (socket, other_end) = UnixStream::pair()?;
        let stderr = if debug_log::is_on() {
            Stdio::inherit()
        } else {
            Stdio::null()
        };

        let child = std::process::Command::new(OWN_EXECUTABLE)
            .arg(KEEPER)
            // It shares its user namespace with the services, so they could read its variables in `/proc`.
            .env_clear()
            .envs(
                std::env::vars_os()
                    .filter(|(name, _)| KEEPER_VARIABLES.iter().any(|own| name == own)),
            )
            .stdin(OwnedFd::from(other_end))
            .stdout(Stdio::null())
            .stderr(stderr)
            // The nodes need their networks while they stop after Ctrl-C.
            .process_group(0)
            .spawn()?;
        debug!(process = child.id(), "the keeper of the networks starts");

        Ok(Keeper {
            id: child.id(),
            child: Some(child),
            socket: Mutex::new(socket),
        })
    }

    fn make_networks(&self, addresses: &[Vec<Ipv4Addr>]) -> io::Result<Networks> {
        let socket = self.socket.lock();
        send_line(&socket, &addresses)?;

        let mut answer = String::new();
        BufReader::new(&*socket).read_line(&mut answer)?;
        Ok(serde_json::from_str(&answer)?)
    }

    fn open_sockets(&self, request: &SocketRequest) -> io::Result<Vec<Socket>> {
        let socket = self.socket.lock();
        send_line(&socket, request)?;

        let sockets = receive_sockets(&socket)?;
        if sockets.is_empty() {
            return Err(io::Error::other("its network gives no more sockets"));
        }
        Ok(sockets)
    }
}

impl Drop for Keeper {
    fn drop(&mut self) {
        let socket = self.socket.lock();
        socket.shutdown(Shutdown::Both).or_log("end the keeper");

        // The kernel takes a while to remove the networks, and no start should wait for that.
        if let Some(mut child) = self.child.take() {
            let waiting = std::thread::Builder::new().spawn(move || child.wait());
            waiting.or_log("wait for the keeper");
        }
    }
}

/// Reads one byte, with which the kernel passes the descriptors of the sockets.
fn receive_sockets(socket: &UnixStream) -> io::Result<Vec<Socket>> {
    #[cfg(target_os = "linux")]
    let flags = RecvFlags::CMSG_CLOEXEC;
    #[cfg(not(target_os = "linux"))]
    let flags = RecvFlags::empty();

    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(BATCH))];
    let mut rights = RecvAncillaryBuffer::new(&mut space);
    let mut byte = [0];
    rustix::io::retry_on_intr(|| {
        recvmsg(
            socket,
            &mut [IoSliceMut::new(&mut byte)],
            &mut rights,
            flags,
        )
    })?;

    let sockets = match rights.drain().next() {
        Some(RecvAncillaryMessage::ScmRights(descriptors)) => {
            descriptors.map(Socket::from).collect()
        }
        _ => Vec::new(),
    };
    Ok(sockets)
}
