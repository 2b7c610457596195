//! The keeper: makes the networks of one cluster, and then opens sockets in them.
//!
//! Its standard input is a socket, on which requests travel as lines of JSON. The first one has the addresses, and each
//! later one asks for a kind of socket. A socket belongs for good to the network in which it was opened.

use std::fs::File;
use std::io::{self, BufRead, IoSlice};
use std::mem::MaybeUninit;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::net::UnixStream;
use std::process::ExitCode;

use nix::libc::{ETH_P_IP, IPPROTO_RAW, IPPROTO_TCP, NETLINK_SOCK_DIAG};
use nix::sched::{CloneFlags, setns};
use nix::sys::socket::{setsockopt, sockopt::IpBindAddressNoPort};
use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};
use socket2::{Domain, SockFilter, Socket, Type};
use tracing::debug;

use super::netlink::{self, FRONT_DEVICE};
use super::{
    ADMITTED, BATCH, Kind, Networks, SocketRequest, become_user, entry, make_namespace, send_line,
    step,
};
use crate::base::debug_log::OrLog;
use crate::os::sockets::Table;

/// These settings belong to the new namespace, and not to the machine.
const PROGRAM_SETTINGS: [(&str, &str); 4] = [
    ("conf/all/rp_filter", "0"),
    ("conf/default/rp_filter", "0"),
    ("ip_unprivileged_port_start", "0"),
    // A restarted container has a new network, in which no old connection blocks its port.
    ("tcp_max_tw_buckets", "0"),
];
const FRONT_SETTINGS: [(&str, &str); 3] = [
    // The filter would drop all packets, because the front has no route to their source.
    ("conf/all/rp_filter", "0"),
    ("conf/default/rp_filter", "0"),
    // The proxy opens a connection for each request, and would run out of ports.
    ("tcp_tw_reuse", "1"),
];
/// Linux reduces this to its own limit.
const PACKET_BUFFER_BYTES: usize = 4 << 20;

// The instructions of classic BPF that the two filters use. A jump has the distances for true and for false.
const LOAD_BYTE: u16 = 0x30;
const LOAD_IP_HEADER_LENGTH: u16 = 0xb1;
const LOAD_BYTE_AFTER: u16 = 0x50;
const LOAD_HALF_AFTER: u16 = 0x48;
const AND: u16 = 0x54;
const JUMP_IF_EQUAL: u16 = 0x15;
const RETURN: u16 = 0x06;
const PASS: SockFilter = SockFilter::new(RETURN, 0, 0, u32::MAX);
const DROP: SockFilter = SockFilter::new(RETURN, 0, 0, 0);

// Where the headers of IP and of TCP have their fields, and two flags of TCP.
const IP_PROTOCOL: u32 = 9;
const TCP_FLAGS: u32 = 13;
const TCP_URGENT_POINTER: u32 = 18;
const SYN: u32 = 0x02;
const ACK: u32 = 0x10;

/// Passes each packet that is not TCP, and of TCP only a SYN that the switch has not admitted yet.
fn packet_filter() -> Vec<SockFilter> {
    let mut filter = vec![
        SockFilter::new(LOAD_BYTE, 0, 0, IP_PROTOCOL),
        SockFilter::new(JUMP_IF_EQUAL, 1, 0, IPPROTO_TCP as u32),
        PASS,
        SockFilter::new(LOAD_IP_HEADER_LENGTH, 0, 0, 0),
    ];
    filter.extend(on_new_syn(PASS, DROP));
    filter
}

/// Ends a filter. It goes on with `if_new` for a SYN that is not admitted, and otherwise with `or_else`.
fn on_new_syn(if_new: SockFilter, or_else: SockFilter) -> [SockFilter; 7] {
    [
        SockFilter::new(LOAD_BYTE_AFTER, 0, 0, TCP_FLAGS),
        SockFilter::new(AND, 0, 0, SYN | ACK),
        SockFilter::new(JUMP_IF_EQUAL, 0, 3, SYN),
        SockFilter::new(LOAD_HALF_AFTER, 0, 0, TCP_URGENT_POINTER),
        SockFilter::new(JUMP_IF_EQUAL, 1, 0, ADMITTED.into()),
        if_new,
        or_else,
    ]
}

/// The two network namespaces of one program.
struct Pair {
    program: File,
    front: File,
    /// The sockets of [`Pair::try_sockets`]. Closing one would delay the start.
    tried: Vec<Socket>,
}

pub(super) fn run() -> ExitCode {
    // The system calls this process "exe".
    std::fs::write("/proc/self/comm", super::KEEPER).or_log("name the keeper");
    rlimit::increase_nofile_limit(1 << 12).or_log("raise the limit of open files");

    if let Err(error) = serve() {
        debug!("the keeper has failed: {error}");
        return ExitCode::FAILURE;
    }

    debug!("the keeper ends with its cluster");
    ExitCode::SUCCESS
}

fn serve() -> io::Result<()> {
    let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let mut requests = io::stdin().lock().lines();

    let first_request = requests.next().transpose()?.unwrap_or_default();
    let addresses: Vec<Vec<Ipv4Addr>> = serde_json::from_str(&first_request)?;
    let made = make_all(&addresses);

    let answer: Networks = match &made {
        Ok(pairs) => Ok(pairs.iter().map(|pair| pair.program.as_raw_fd()).collect()),
        Err(error) => Err(error.to_string()),
    };
    send_line(&socket, &answer)?;
    let pairs = made?;

    for line in requests {
        let request: SocketRequest = serde_json::from_str(&line?)?;
        let opened = pairs[request.position].open_batch(request.kind);
        send_sockets(&socket, &opened)?;
    }
    Ok(())
}

/// Sends one byte, with which the kernel passes the descriptors of the sockets.
fn send_sockets(socket: &UnixStream, sockets: &[Socket]) -> io::Result<()> {
    let descriptors = Vec::from_iter(sockets.iter().map(AsFd::as_fd));
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(BATCH))];
    let mut rights = SendAncillaryBuffer::new(&mut space);
    rights.push(SendAncillaryMessage::ScmRights(&descriptors));

    let byte = [IoSlice::new(&[0])];
    sendmsg(socket, &byte, &mut rights, SendFlags::empty())?;
    Ok(())
}

/// Also tries what the programs and the proxy will need, so that a system that lacks it refuses now.
fn make_all(addresses: &[Vec<Ipv4Addr>]) -> io::Result<Vec<Pair>> {
    become_user(0)?;
    entry::own_mounts()?;

    let mut pairs = Vec::new();
    for own_addresses in addresses {
        pairs.push(Pair::make(own_addresses)?);
    }

    if let Some(first) = pairs.first_mut() {
        first.try_sockets()?;
    }
    Ok(pairs)
}

/// Moves this process into a new network namespace, and returns a file that keeps that namespace alive.
fn new_network(settings: &[(&str, &str)]) -> io::Result<File> {
    make_namespace("network", CloneFlags::CLONE_NEWNET)?;
    for (name, value) in settings {
        let written = std::fs::write(format!("/proc/sys/net/ipv4/{name}"), value);
        step("set up a network namespace", written)?;
    }
    File::open("/proc/self/ns/net")
}

impl Pair {
    fn make(addresses: &[Ipv4Addr]) -> io::Result<Pair> {
        let program = new_network(&PROGRAM_SETTINGS)?;
        let front = new_network(&FRONT_SETTINGS)?;

        // This process is now in the front, and makes both ends of the veth from there.
        step(
            "make a veth pair",
            netlink::set_up_front(addresses, &program),
        )?;

        setns(&program, CloneFlags::CLONE_NEWNET)?;
        step("set up a veth pair", netlink::set_up_program(addresses))?;
        Ok(Pair {
            program,
            front,
            tried: Vec::new(),
        })
    }

    fn try_sockets(&mut self) -> io::Result<()> {
        for kind in [Kind::Listener, Kind::Packets, Kind::Inward] {
            let socket = step("open a socket in a network namespace", self.open(kind))?;
            // It must not collect packets for good.
            socket.attach_filter(&[DROP]).or_log("silence a socket");
            self.tried.push(socket);
        }

        let table = self.open(Kind::Table).map(Table::new);
        let listed = table.and_then(|table| table.listening());
        step("list the sockets of a network namespace", listed)?;
        Ok(())
    }

    /// After an error, the result has fewer sockets, or none.
    fn open_batch(&self, kind: Kind) -> Vec<Socket> {
        let is_dialer = matches!(kind, Kind::Dialer | Kind::LocalDialer);
        let count = if is_dialer { BATCH } else { 1 };

        let mut sockets = Vec::new();
        while sockets.len() < count {
            match self.open(kind) {
                Ok(socket) => sockets.push(socket),
                Err(error) => {
                    debug!(?kind, "cannot open a socket: {error}");
                    break;
                }
            }
        }
        sockets
    }

    fn open(&self, kind: Kind) -> io::Result<Socket> {
        let is_in_front = !matches!(kind, Kind::LocalDialer | Kind::Outward | Kind::Table);
        let network = if is_in_front {
            &self.front
        } else {
            &self.program
        };
        setns(network, CloneFlags::CLONE_NEWNET)?;

        let (domain, style, protocol) = match kind {
            Kind::Dialer | Kind::LocalDialer | Kind::Listener => {
                (Domain::IPV4, Type::STREAM, IPPROTO_TCP)
            }
            Kind::Packets => (
                Domain::PACKET,
                Type::DGRAM,
                (ETH_P_IP as u16).to_be().into(),
            ),
            Kind::Inward | Kind::Outward => (Domain::IPV4, Type::RAW, IPPROTO_RAW),
            Kind::Table => (nix::libc::AF_NETLINK.into(), Type::DGRAM, NETLINK_SOCK_DIAG),
        };
        let socket = Socket::new(domain, style, Some(protocol.into()))?;
        socket.set_nonblocking(kind != Kind::Table)?;

        if is_in_front && kind != Kind::Packets {
            socket.bind_device(Some(FRONT_DEVICE.as_bytes()))?;
            // A listener may need the port that a dialer has got.
            socket.set_reuse_address(true)?;
        }

        match kind {
            Kind::Dialer => setsockopt(&socket, IpBindAddressNoPort, &true)?,
            // This filter gets a packet without its IP header.
            Kind::Listener => socket.attach_filter(&on_new_syn(DROP, PASS))?,
            Kind::Packets => {
                socket.attach_filter(&packet_filter())?;
                socket.set_recv_buffer_size(PACKET_BUFFER_BYTES)?;
            }
            Kind::LocalDialer | Kind::Inward | Kind::Outward | Kind::Table => {}
        }
        Ok(socket)
    }
}
