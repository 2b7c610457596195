//! What a service needs besides its command and its files, if it runs in a private network.

use std::net::Ipv4Addr;
use std::path::PathBuf;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Isolation {
    pub(crate) hostname: String,
    /// All names and addresses under which other services know this one.
    pub(crate) hosts: Vec<String>,
    pub(crate) addresses: Vec<Ipv4Addr>,
    pub(crate) gateway: Ipv4Addr,
    /// The port for clients, if the files have one.
    pub(crate) port: Option<u16>,
    /// Otherwise that port may come from an outdated `EXPOSE`.
    pub(crate) is_port_certain: bool,
    pub(crate) borrowed: Vec<BorrowedVolume>,
    /// An installed server stands in for its image. As root, it would try to change its user.
    pub(crate) is_installed: bool,
}

/// A volume that lies among the files of another service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BorrowedVolume {
    /// The position of that service: first come the nodes, and then the services beside them.
    pub(crate) owner: usize,
    pub(crate) path_at_owner: PathBuf,
    pub(crate) target: PathBuf,
}
