//! Asks Linux for its TCP sockets: through `sock_diag(7)`, or through the much slower tables in `/proc/net`.

use std::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::{fs, io};

use crate::base::sync::Mutex;
use crate::os::process::{as_owner_of, table};

pub(crate) const IPV4_TABLE: &str = "/proc/net/tcp";
const IPV6_TABLE: &str = "/proc/net/tcp6";

pub(crate) const ESTABLISHED: u8 = 1;
pub(crate) const LISTENING: u8 = 10;
/// `FIN_WAIT2` and `TIME_WAIT`.
pub(crate) const ENDED: [u8; 2] = [5, 6];

/// An IPv6 socket with IPv4-mapped addresses appears with the IPv4 addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Socket {
    pub(crate) local: SocketAddr,
    pub(crate) remote: SocketAddr,
    pub(crate) state: u8,
    /// 0 if no process holds the socket: it is closed, or not yet accepted.
    pub(crate) inode: u64,
    /// The user who has created the socket. It means nothing without an inode.
    pub(crate) uid: u32,
}

/// The sockets of the network namespace in which a `sock_diag` socket was opened.
pub(crate) struct Table(Mutex<OwnedFd>);

impl Table {
    pub(crate) fn new(kernel: impl Into<OwnedFd>) -> Table {
        Table(Mutex::new(kernel.into()))
    }

    pub(crate) fn listening(&self) -> io::Result<Vec<Socket>> {
        diag::all_in(&self.0.lock(), 1 << LISTENING)
    }

    /// Whether a socket would accept a connection to `address`. The kernel looks as it does for a SYN.
    pub(crate) fn has_listener(&self, address: SocketAddr) -> bool {
        let found = diag::one_in(&self.0.lock(), address, ([0; 4], 0).into());
        found.is_ok_and(|sockets| sockets.iter().any(|it| it.state == LISTENING))
    }
}

/// Returns the socket that is connected from `local` to `remote`, in any state.
pub(crate) fn connected(local: SocketAddr, remote: SocketAddr) -> Option<Socket> {
    // A server asks for each connection. The first question comes from its own nodes, long before it could run out of
    // descriptors.
    static OWN_NETWORK: LazyLock<Option<Table>> =
        LazyLock::new(|| diag::open().ok().map(Table::new));

    let ends = (canonical(local), canonical(remote));
    let find = |sockets: io::Result<Vec<Socket>>| {
        let mut sockets = sockets.ok()?.into_iter();
        sockets.find(|socket| (socket.local, socket.remote) == ends)
    };

    let Some(Table(kernel)) = &*OWN_NETWORK else {
        return find(from_proc());
    };
    let kernel = kernel.lock();

    // A kernel without sock_diag for TCP gives the same error as for a missing socket, so the whole table decides.
    find(diag::one_in(&kernel, ends.0, ends.1))
        .or_else(|| find(diag::all_in(&kernel, u32::MAX).or_else(|_| from_proc())))
}

/// Returns the inode of the socket that is connected from `local` to `remote`, if a process still holds it.
pub(crate) fn inode(local: SocketAddr, remote: SocketAddr) -> Option<u64> {
    let inode = connected(local, remote)?.inode;

    (inode != 0).then_some(inode)
}

fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

/// Returns at least the established and the listening sockets.
pub(crate) fn all() -> io::Result<Vec<Socket>> {
    diag::all(1 << ESTABLISHED | 1 << LISTENING).or_else(|_| from_proc())
}

/// Returns the listening sockets, which the kernel finds much faster than the connections.
pub(crate) fn listening() -> io::Result<Vec<Socket>> {
    let mut sockets = diag::all(1 << LISTENING).or_else(|_| from_proc())?;
    sockets.retain(|socket| socket.state == LISTENING);
    Ok(sockets)
}

/// Returns the sockets in all states, also those of connections that have ended.
pub(crate) fn in_any_state() -> io::Result<Vec<Socket>> {
    diag::all(u32::MAX).or_else(|_| from_proc())
}

/// Returns the process that listens on `port`, such as `python3 (pid 812)`, if the system reveals it.
pub(crate) fn listener_of(port: u16) -> Option<String> {
    let inode = listening()
        .ok()?
        .into_iter()
        .find(|it| it.local.port() == port)?
        .inode;
    let mut processes = table::all().ok()?.into_iter();
    let found = processes.find(|it| held_by(it.pid).any(|held| held == inode))?;
    Some(format!("{} (pid {})", found.name, found.pid))
}

/// Returns the inodes of a process's sockets. High descriptors come first, because they tend to be the new ones.
pub(crate) fn held_by(pid: u32) -> impl Iterator<Item = u64> {
    let directory = fs::read_dir(format!("/proc/{pid}/fd"));
    // Root without `CAP_DAC_READ_SEARCH` may not even list them.
    let directory =
        directory.or_else(|_| as_owner_of(pid, || fs::read_dir(format!("/proc/{pid}/fd"))));
    let descriptors: Vec<_> = directory.into_iter().flatten().flatten().collect();
    descriptors.into_iter().rev().filter_map(move |descriptor| {
        let target = read_link(pid, &descriptor.path()).ok()?;
        let inode = target.to_str()?.strip_prefix("socket:[")?;
        inode.strip_suffix(']')?.parse().ok()
    })
}

pub(crate) fn read_link(pid: u32, descriptor: &Path) -> io::Result<PathBuf> {
    match fs::read_link(descriptor) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            as_owner_of(pid, || fs::read_link(descriptor))
        }
        target => target,
    }
}

fn from_proc() -> io::Result<Vec<Socket>> {
    let ipv4 = std::fs::read_to_string(IPV4_TABLE)?;
    let ipv6 = std::fs::read_to_string(IPV6_TABLE).unwrap_or_default();
    Ok(ipv4
        .lines()
        .chain(ipv6.lines())
        .filter_map(parse_row)
        .collect())
}

fn parse_row(row: &str) -> Option<Socket> {
    let mut columns = row.split_whitespace().skip(1);
    Some(Socket {
        local: parse_address(columns.next()?)?,
        remote: parse_address(columns.next()?)?,
        state: u8::from_str_radix(columns.next()?, 16).ok()?,
        uid: columns.nth(3)?.parse().ok()?,
        inode: columns.nth(1)?.parse().ok()?,
    })
}

/// The kernel prints an address as 32-bit words in the byte order of the machine.
fn parse_address(text: &str) -> Option<SocketAddr> {
    let (words, port) = text.split_once(':')?;
    let mut octets = Vec::new();
    for start in (0..words.len()).step_by(8) {
        let word = u32::from_str_radix(words.get(start..start + 8)?, 16).ok()?;
        octets.extend(word.to_ne_bytes());
    }
    address(&octets, u16::from_str_radix(port, 16).ok()?)
}

fn address(octets: &[u8], port: u16) -> Option<SocketAddr> {
    let ip = match <[u8; 4]>::try_from(octets) {
        Ok(ipv4) => IpAddr::from(ipv4),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(octets).ok()?),
    };
    Some(SocketAddr::new(ip.to_canonical(), port))
}

#[cfg(target_os = "linux")]
mod diag {
    use rustix::net::{
        self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink,
    };

    use super::*;

    const AF_INET: u8 = 2;
    const AF_INET6: u8 = 10;
    const IPPROTO_TCP: u8 = 6;
    const NLMSG_DONE: u16 = 3;
    const SOCK_DIAG_BY_FAMILY: u16 = 20;
    const NLM_F_REQUEST: u16 = 1;
    const NLM_F_DUMP: u16 = 0x300;
    const HEADER_BYTES: usize = 16;
    /// Asked for this interface, the kernel finds the unbound sockets, and also those of `curl --interface lo`.
    const LOOPBACK_INTERFACE: u32 = 1;
    const REQUEST_BYTES: u32 = 72;
    const MAX_DATAGRAM_BYTES: usize = 32 << 10;
    const MAX_BYTES_OF_ONE_SOCKET: usize = 1 << 10;

    /// Both ports and both addresses, as `inet_diag_sockid` begins.
    type Ends = [u8; 36];

    pub(super) fn one_in(
        kernel: &OwnedFd,
        local: SocketAddr,
        remote: SocketAddr,
    ) -> io::Result<Vec<Socket>> {
        let mut ends = [0; 36];
        for (end, port_at, ip_at) in [(local, 0, 4), (remote, 2, 20)] {
            ends[port_at..][..2].copy_from_slice(&end.port().to_be_bytes());
            match end.ip() {
                IpAddr::V4(ip) => ends[ip_at..][..4].copy_from_slice(&ip.octets()),
                IpAddr::V6(ip) => ends[ip_at..][..16].copy_from_slice(&ip.octets()),
            }
        }
        let family = if local.is_ipv4() { AF_INET } else { AF_INET6 };
        query(kernel, family, Some(ends), u32::MAX)
    }

    /// `states` has one bit for each wanted state.
    pub(super) fn all(states: u32) -> io::Result<Vec<Socket>> {
        all_in(&open()?, states)
    }

    pub(super) fn all_in(kernel: &OwnedFd, states: u32) -> io::Result<Vec<Socket>> {
        Ok([
            query(kernel, AF_INET, None, states)?,
            query(kernel, AF_INET6, None, states)?,
        ]
        .concat())
    }

    /// Returns an `nlmsghdr` and an `inet_diag_req_v2`.
    fn request(family: u8, ends: Option<Ends>, states: u32) -> Vec<u8> {
        let flags = match ends {
            Some(_) => NLM_F_REQUEST,
            None => NLM_F_REQUEST | NLM_F_DUMP,
        };
        let (sequence_and_port, no_cookie) = ([0; 8], [0xff; 8]);
        [
            &REQUEST_BYTES.to_ne_bytes()[..],
            &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
            &flags.to_ne_bytes(),
            &sequence_and_port,
            &[family, IPPROTO_TCP, 0, 0],
            &states.to_ne_bytes(),
            &ends.unwrap_or([0; 36]),
            &LOOPBACK_INTERFACE.to_ne_bytes(),
            &no_cookie,
        ]
        .concat()
    }

    pub(super) fn open() -> io::Result<OwnedFd> {
        let (family, protocol) = (AddressFamily::NETLINK, Some(netlink::SOCK_DIAG));
        Ok(net::socket_with(
            family,
            SocketType::DGRAM,
            SocketFlags::CLOEXEC,
            protocol,
        )?)
    }

    fn query(
        kernel: &OwnedFd,
        family: u8,
        ends: Option<Ends>,
        states: u32,
    ) -> io::Result<Vec<Socket>> {
        net::send(kernel, &request(family, ends, states), SendFlags::empty())?;

        let bytes = ends.map_or(MAX_DATAGRAM_BYTES, |_| MAX_BYTES_OF_ONE_SOCKET);
        let mut datagram = vec![0; bytes];
        let mut sockets = Vec::new();
        loop {
            let (length, _) = net::recv(kernel, &mut datagram[..], RecvFlags::empty())?;
            let is_done = parse_datagram(&datagram[..length], &mut sockets)
                .ok_or(io::ErrorKind::InvalidData)?;
            if is_done || ends.is_some() {
                return Ok(sockets);
            }
        }
    }

    /// Returns whether the datagram ends a list; `None` if it reports an error.
    fn parse_datagram(mut rest: &[u8], sockets: &mut Vec<Socket>) -> Option<bool> {
        while !rest.is_empty() {
            let length = u32::from_ne_bytes(field(rest, 0)?) as usize;
            let body = rest.get(HEADER_BYTES..length)?;
            match u16::from_ne_bytes(field(rest, 4)?) {
                SOCK_DIAG_BY_FAMILY => sockets.push(parse_socket(body)?),
                NLMSG_DONE if field(body, 0)? == [0; 4] => return Some(true),
                _ => return None,
            }
            rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
        }
        Some(false)
    }

    /// Reads an `inet_diag_msg`.
    fn parse_socket(body: &[u8]) -> Option<Socket> {
        let [family, state] = field(body, 0)?;
        let ip_bytes = if family == AF_INET { 4 } else { 16 };
        let end = |port_at, ip_at: usize| {
            address(
                body.get(ip_at..ip_at + ip_bytes)?,
                u16::from_be_bytes(field(body, port_at)?),
            )
        };
        Some(Socket {
            local: end(4, 8)?,
            remote: end(6, 24)?,
            state,
            uid: u32::from_ne_bytes(field(body, 64)?),
            inode: u32::from_ne_bytes(field(body, 68)?).into(),
        })
    }

    fn field<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
        bytes.get(at..)?.first_chunk().copied()
    }
}

#[cfg(not(target_os = "linux"))]
mod diag {
    use super::*;

    pub(super) fn open() -> io::Result<OwnedFd> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn all(_states: u32) -> io::Result<Vec<Socket>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn one_in(_: &OwnedFd, _: SocketAddr, _: SocketAddr) -> io::Result<Vec<Socket>> {
        all(u32::MAX)
    }

    pub(super) fn all_in(_: &OwnedFd, states: u32) -> io::Result<Vec<Socket>> {
        all(states)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn both_sources_find_the_inode_of_a_connection() {
        for (listen, dial) in [
            ("127.0.0.1", "127.0.0.1"),
            ("127.0.0.1", "::ffff:127.0.0.1"),
            ("::1", "::1"),
        ] {
            if dial.contains(':') && TcpListener::bind("[::1]:0").is_err() {
                // The test harness would hide the output of `eprintln!`.
                writeln!(std::io::stderr(), "not tested, for lack of IPv6: {dial}").unwrap();
                continue;
            }
            let listener = TcpListener::bind((listen, 0)).unwrap();
            let remote = listener.local_addr().unwrap();
            let client = TcpStream::connect((dial, remote.port())).unwrap();
            let (_server, local) = listener.accept().unwrap();
            let inode = rustix::fs::fstat(&client).unwrap().st_ino;
            let expected = Socket {
                local,
                remote,
                state: ESTABLISHED,
                inode,
                uid: rustix::process::geteuid().as_raw(),
            };
            let kernel = diag::open().unwrap();
            assert_eq!(diag::one_in(&kernel, local, remote).unwrap(), [expected]);
            assert!(diag::all(1 << ESTABLISHED).unwrap().contains(&expected));
            assert!(from_proc().unwrap().contains(&expected));
        }
    }
}
