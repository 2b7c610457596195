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
    /// Docker would start it again after a failure.
    pub(crate) restarts: bool,
    /// Each volume of another service: the position of that service, the path there, and the path here.
    pub(crate) borrowed: Vec<(usize, PathBuf, PathBuf)>,
    /// Each port of the machine, with the port of the service behind it.
    pub(crate) publications: Vec<(u16, u16)>,
    /// By their positions: first come the nodes, and then the services beside them.
    pub(crate) dependencies: Vec<(usize, Condition)>,
    /// An installed server stands in for its image. As root, it would try to change its user.
    pub(crate) is_installed: bool,
}

/// The `condition` of `depends_on`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Condition {
    Started,
    Healthy,
    Completed,
}
