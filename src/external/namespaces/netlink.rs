//! Sets up the two ends of a veth pair through `rtnetlink(7)`, as the program `ip` would.
//!
//! Each function works on the network namespace of the calling thread. Both ends have one hardware address and use no
//! ARP, so a packet needs no answer from the front's kernel to find its way.

use std::fs::File;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;

use nix::libc::{
    AF_INET, IFA_ADDRESS, IFA_BROADCAST, IFA_LOCAL, IFF_NOARP, IFF_UP, IFLA_ADDRESS,
    IFLA_GSO_MAX_SEGS, IFLA_IFNAME, IFLA_INFO_DATA, IFLA_INFO_KIND, IFLA_LINKINFO, IFLA_MTU,
    IFLA_NET_NS_FD, NLM_F_ACK, NLM_F_CREATE, NLM_F_REQUEST, RT_SCOPE_HOST, RT_SCOPE_LINK,
    RT_SCOPE_UNIVERSE, RT_TABLE_LOCAL, RT_TABLE_MAIN, RTA_DST, RTA_OIF, RTM_NEWADDR, RTM_NEWLINK,
    RTM_NEWROUTE, RTN_LOCAL, RTN_UNICAST, RTN_UNREACHABLE, RTPROT_BOOT,
};
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketType};

pub(super) const FRONT_DEVICE: &str = "front";
// The numbers of the devices. Some kernels put tunnels at the low ones.
const LOOPBACK: u32 = 1;
const FRONT: u32 = 101;
const ETH0: u32 = 102;
const VETH_INFO_PEER: u16 = 1;
const PREFIX_BITS: u8 = 24;
/// With the largest size, no datagram is split.
const MTU: u32 = 65_535;

pub(super) fn set_up_front(addresses: &[Ipv4Addr], other_network: &File) -> io::Result<()> {
    let device = |index, name: &str| {
        [
            link(index, IFF_NOARP),
            attribute(IFLA_IFNAME, format!("{name}\0").as_bytes()),
            attribute(
                IFLA_ADDRESS,
                &[&[0x02, 0x42], &addresses[0].octets()[..]].concat(),
            ),
            attribute(IFLA_MTU, &MTU.to_ne_bytes()),
            // Otherwise several datagrams of one system call would arrive as one.
            attribute(IFLA_GSO_MAX_SEGS, &1u32.to_ne_bytes()),
        ]
        .concat()
    };

    let place = attribute(IFLA_NET_NS_FD, &other_network.as_raw_fd().to_ne_bytes());
    let peer = attribute(VETH_INFO_PEER, &[device(ETH0, "eth0"), place].concat());
    let veth = [
        attribute(IFLA_INFO_KIND, b"veth"),
        attribute(IFLA_INFO_DATA, &peer),
    ];
    request(
        RTM_NEWLINK,
        &[
            device(FRONT, FRONT_DEVICE),
            attribute(IFLA_LINKINFO, &veth.concat()),
        ],
    )?;
    bring_up(FRONT)?;

    // The front takes packets for every address as its own, so that our sockets can stand for any other service.
    let all = route(0, RT_TABLE_LOCAL, RT_SCOPE_HOST, RTN_LOCAL);
    request(
        RTM_NEWROUTE,
        &[all, attribute(RTA_OIF, &LOOPBACK.to_ne_bytes())],
    )?;

    // It has no route to the addresses of the program, so its kernel sends nothing there by itself.
    addresses.iter().try_for_each(|address| {
        let one = route(32, RT_TABLE_LOCAL, RT_SCOPE_UNIVERSE, RTN_UNREACHABLE);
        request(RTM_NEWROUTE, &[one, attribute(RTA_DST, &address.octets())])
    })
}

pub(super) fn set_up_program(addresses: &[Ipv4Addr]) -> io::Result<()> {
    bring_up(ETH0)?;
    for address in addresses {
        let header = [[AF_INET as u8, PREFIX_BITS, 0, 0], ETH0.to_ne_bytes()];
        let broadcast = *address | Ipv4Addr::from(u32::MAX >> PREFIX_BITS);
        let parts = [
            header.concat(),
            attribute(IFA_LOCAL, &address.octets()),
            attribute(IFA_ADDRESS, &address.octets()),
            attribute(IFA_BROADCAST, &broadcast.octets()),
        ];
        request(RTM_NEWADDR, &parts)?;
    }

    // Many programs find their own address by asking for the route to 8.8.8.8. This route ends in the front, too.
    let default = route(0, RT_TABLE_MAIN, RT_SCOPE_LINK, RTN_UNICAST);
    request(
        RTM_NEWROUTE,
        &[default, attribute(RTA_OIF, &ETH0.to_ne_bytes())],
    )
}

fn bring_up(index: u32) -> io::Result<()> {
    request(RTM_NEWLINK, &[link(LOOPBACK, IFF_UP)])?;
    request(RTM_NEWLINK, &[link(index, IFF_UP)])
}

/// Returns an `ifinfomsg` that sets `flags`.
fn link(index: u32, flags: i32) -> Vec<u8> {
    [
        [0; 4],
        index.to_ne_bytes(),
        flags.to_ne_bytes(),
        flags.to_ne_bytes(),
    ]
    .concat()
}

/// Returns an `rtmsg`.
fn route(prefix_bits: u8, table: u8, scope: u8, kind: u8) -> Vec<u8> {
    [
        [AF_INET as u8, prefix_bits, 0, 0],
        [table, RTPROT_BOOT, scope, kind],
        [0; 4],
    ]
    .concat()
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = 4 + value.len();
    let mut bytes = [&(length as u16).to_ne_bytes(), &kind.to_ne_bytes(), value].concat();
    bytes.resize(length.next_multiple_of(4), 0);
    bytes
}

fn request(kind: u16, parts: &[Vec<u8>]) -> io::Result<()> {
    let body = parts.concat();
    let flags = (NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE) as u16;
    let length = (16 + body.len() as u32).to_ne_bytes();
    let message = [
        &length[..],
        &kind.to_ne_bytes(),
        &flags.to_ne_bytes(),
        &[0; 8],
        &body,
    ];

    let kernel = net::socket(AddressFamily::NETLINK, SocketType::DGRAM, None)?;
    net::send(&kernel, &message.concat(), SendFlags::empty())?;

    // After its header, the answer has 0 or a negated error number.
    let mut answer = [0; 20];
    net::recv(&kernel, &mut answer, RecvFlags::empty())?;
    match i32::from_ne_bytes([answer[16], answer[17], answer[18], answer[19]]) {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(-error)),
    }
}
