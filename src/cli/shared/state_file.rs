//! Describes a cluster of this process in the state file by which other commands find it.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use crate::hosts::cluster::boot::random_seed;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::engines::StartError;
use crate::hosts::registry::{StateFile, StateFileLock};

pub(crate) fn state_file(
    cluster: &dyn NodeHost,
    listener: &tokio::net::TcpListener,
) -> Result<StateFile, StartError> {
    let address = listener
        .local_addr()
        .map_err(|error| StartError::system("cannot serve", &error))?;
    let info = cluster.info();
    Ok(StateFile {
        name: info.name.clone(),
        pid: info.pid,
        version: info.program.clone(),
        control: format!("http://{}", reachable(address)),
        token: format!("{:016x}{:016x}", random_seed()?, random_seed()?),
        nonce: info.nonce.clone(),
        started_at: info.started_at.clone(),
        nodes: info.nodes.clone(),
        log: None,
    })
}

/// Returns the address at which a client on this machine reaches a server that listens on `address`.
fn reachable(address: SocketAddr) -> SocketAddr {
    let ip = match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, address.port())
}

/// Returns a function that rewrites the state file with the current nodes.
pub(crate) fn republish(
    cluster: &Arc<dyn NodeHost>,
    name_lock: &Arc<StateFileLock>,
    state: &StateFile,
) -> Box<dyn Fn() + Send + Sync> {
    // A weak reference: once the lock is released, the state file must not come back.
    let (cluster, name_lock, state) = (cluster.clone(), Arc::downgrade(name_lock), state.clone());
    Box::new(move || {
        let nodes = cluster.info().nodes;
        let Some(name_lock) = name_lock.upgrade() else {
            return;
        };
        let state = StateFile {
            nodes,
            ..state.clone()
        };
        if let Err(error) =
            name_lock.publish_with(&state, cluster.store().map(|store| store.engine))
        {
            eprintln!("cluster: cannot write the new list of nodes to the state file: {error}");
        }
    })
}
