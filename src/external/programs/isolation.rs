//! The command, the variables and the addresses of a service in a private network.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Isolation {
    /// The program and its arguments. This is never empty.
    pub(crate) command: Vec<String>,
    /// This always has `PATH`.
    pub(crate) env: BTreeMap<String, String>,
    pub(crate) hostname: String,
    /// All names and addresses under which other services know this one.
    pub(crate) hosts: Vec<String>,
    pub(crate) addresses: Vec<Ipv4Addr>,
    pub(crate) gateway: Ipv4Addr,
    /// The port for clients, if the files have one.
    pub(crate) port: Option<u16>,
    /// `ports` or `PORT` names that port. If only `EXPOSE` does, the program may listen on another one.
    pub(crate) is_port_certain: bool,
    pub(crate) borrowed: Vec<BorrowedVolume>,
    /// An installed server stands in for its image. As root, it would try to change its user.
    pub(crate) is_installed: bool,
}

impl Isolation {
    /// Whether `other` has the same names, addresses and volumes, so that it can run in the network of this service.
    pub(crate) fn has_same_place(&self, other: &Isolation) -> bool {
        self.hostname == other.hostname
            && self.hosts == other.hosts
            && self.addresses == other.addresses
            && self.gateway == other.gateway
            && self.borrowed == other.borrowed
            && self.is_installed == other.is_installed
    }
}

/// A volume that lies among the files of another service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BorrowedVolume {
    /// The position of that service: first come the nodes, and then the services beside them.
    pub(crate) owner: usize,
    pub(crate) path_at_owner: PathBuf,
    pub(crate) target: PathBuf,
}
