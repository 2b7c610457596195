//! Reads and changes the few fields of an IPv4 packet that the switch needs.
//!
//! A veth leaves checksums unfinished, so each packet that we send gets a new one. The kernel adds that of the IP header.

use std::net::{Ipv4Addr, SocketAddrV4};

use crate::external::namespaces::ADMITTED;

pub(super) const ICMP: u8 = 1;
pub(super) const TCP: u8 = 6;
pub(super) const UDP: u8 = 17;
/// The shortest header of IP, and also that of TCP.
const HEADER_BYTES: usize = 20;
/// The header of UDP, and also that of ICMP.
const DATAGRAM_HEADER_BYTES: usize = 8;

// Where the fields begin in the header of IP.
const PROTOCOL: usize = 9;
const SOURCE: usize = 12;
const DESTINATION: usize = 16;

// Where the fields begin in the header that follows it.
const SOURCE_PORT: usize = 0;
const DESTINATION_PORT: usize = 2;
const TCP_SEQUENCE: usize = 4;
const TCP_CHECKSUM: usize = 16;
const TCP_URGENT_POINTER: usize = 18;
const UDP_CHECKSUM: usize = 6;

const RESET_AND_ACK: u8 = 0x14;

#[derive(Clone)]
pub(super) struct Packet {
    pub(super) bytes: Vec<u8>,
    /// Where the IP header ends.
    start: usize,
}

impl Packet {
    /// Returns `None` for a fragment, and for a packet without a whole header of its protocol.
    pub(super) fn read(bytes: &[u8]) -> Option<Packet> {
        let header = bytes.first_chunk::<HEADER_BYTES>()?;
        let start = usize::from(header[0] & 0xf) * 4;
        let is_fragment = header[6] & 0x3f != 0 || header[7] != 0;
        let next_header_bytes = if header[PROTOCOL] == TCP {
            HEADER_BYTES
        } else {
            DATAGRAM_HEADER_BYTES
        };

        let is_whole = start >= HEADER_BYTES && bytes.len() >= start + next_header_bytes;
        if is_fragment || !is_whole {
            return None;
        }

        let bytes = bytes.to_vec();
        Some(Packet { bytes, start })
    }

    pub(super) fn protocol(&self) -> u8 {
        self.bytes[PROTOCOL]
    }

    fn field<const N: usize>(&self, at: usize) -> [u8; N] {
        std::array::from_fn(|offset| self.bytes[at + offset])
    }

    fn set(&mut self, at: usize, value: &[u8]) {
        self.bytes[at..][..value.len()].copy_from_slice(value);
    }

    /// The port means nothing for ICMP.
    pub(super) fn destination(&self) -> SocketAddrV4 {
        let port = u16::from_be_bytes(self.field(self.start + DESTINATION_PORT));
        SocketAddrV4::new(self.field(DESTINATION).into(), port)
    }

    /// Whether both packets have the same addresses and ports.
    pub(super) fn has_ends_of(&self, other: &Packet) -> bool {
        let addresses = |packet: &Packet| packet.field::<8>(SOURCE);
        let ports = |packet: &Packet| packet.field::<4>(packet.start);
        addresses(self) == addresses(other) && ports(self) == ports(other)
    }

    /// Returns this SYN as the listener of a front takes it.
    pub(super) fn admitted(mut self) -> Packet {
        self.set(self.start + TCP_URGENT_POINTER, &ADMITTED.to_be_bytes());
        self.with_tcp_checksum()
    }

    /// Returns the answer of a closed port to this SYN.
    pub(super) fn refusal(&self) -> Packet {
        // Version 4, a length of 40 bytes, and 64 hops to live. The addresses change places.
        let ip_header = [
            &[0x45, 0, 0, 40, 0, 0, 0, 0, 64, TCP, 0, 0][..],
            &self.field::<4>(DESTINATION),
            &self.field::<4>(SOURCE),
        ]
        .concat();

        // The ports change places too. The sender accepts a reset only if it acknowledges the SYN.
        let sequence = u32::from_be_bytes(self.field(self.start + TCP_SEQUENCE));
        let acknowledged = sequence.wrapping_add(1);
        let tcp_header = [
            &self.field::<2>(self.start + DESTINATION_PORT)[..],
            &self.field::<2>(self.start + SOURCE_PORT),
            &[0; 4],
            &acknowledged.to_be_bytes(),
            &[0x50, RESET_AND_ACK, 0, 0, 0, 0, 0, 0],
        ]
        .concat();

        let packet = Packet {
            bytes: [ip_header, tcp_header].concat(),
            start: HEADER_BYTES,
        };
        packet.with_tcp_checksum()
    }

    /// Returns this datagram, ready for its receiver. A broadcast gets the address that every subnet takes.
    pub(super) fn forwarded(mut self, is_broadcast: bool) -> Packet {
        if is_broadcast {
            self.set(DESTINATION, &Ipv4Addr::BROADCAST.octets());
        }
        if self.protocol() == UDP {
            // For UDP, this means that there is no checksum.
            self.set(self.start + UDP_CHECKSUM, &[0, 0]);
        }
        self
    }

    /// RFC 9293, §3.1 defines this sum. It also covers the addresses, the protocol and the length.
    fn with_tcp_checksum(mut self) -> Packet {
        self.set(self.start + TCP_CHECKSUM, &[0, 0]);

        let addresses = &self.bytes[SOURCE..HEADER_BYTES];
        let segment = &self.bytes[self.start..];
        let word = |pair: &[u8]| u32::from(pair[0]) << 8 | u32::from(*pair.get(1).unwrap_or(&0));
        let words = addresses.chunks(2).chain(segment.chunks(2)).map(word);

        let mut sum = words.sum::<u32>() + u32::from(TCP) + segment.len() as u32;
        while sum > 0xffff {
            sum = (sum & 0xffff) + (sum >> 16);
        }

        self.set(self.start + TCP_CHECKSUM, &(!(sum as u16)).to_be_bytes());
        self
    }
}
