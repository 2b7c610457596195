//! Finds the addresses on which the processes of a node listen, and a port of the node on which another process does.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use super::{Groups, Proxy, processes};
use crate::base::types::NodeId;
use crate::os::sockets::{self, Socket};

/// A scan misses a socket that passes to a new child meanwhile, so a finding counts only if later scans repeat it.
const CONFIRMATIONS: usize = 3;
const CONFIRMATION_DELAY: Duration = Duration::from_millis(20);

impl Proxy {
    /// Returns none on a system that does not reveal them.
    pub(crate) async fn listeners(&self, node: &NodeId) -> Vec<SocketAddr> {
        let node = node.clone();
        self.inspect(move |groups| find(groups, &node).unwrap_or_default())
            .await
    }

    /// Whether a process outside `node` provably listens at `address`.
    pub(crate) async fn has_foreign_listener(&self, node: &NodeId, address: SocketAddr) -> bool {
        for _ in 0..CONFIRMATIONS {
            let node = node.clone();
            let look = move |groups: &Groups| is_foreign(groups, &node, address).unwrap_or(false);
            if !self.inspect(look).await {
                return false;
            }
            tokio::time::sleep(CONFIRMATION_DELAY).await;
        }
        true
    }
}

fn is_foreign(groups: &Groups, node: &NodeId, address: SocketAddr) -> io::Result<bool> {
    let mut unexplained = receivers(address)?;
    if unexplained.is_empty() {
        return Ok(false);
    }

    let mut explains_all = |pid| {
        for inode in processes::sockets(pid) {
            unexplained.remove(&inode);
        }
        unexplained.is_empty()
    };
    // The program itself usually listens, which spares the list of all processes.
    let mut likely = groups.get(node).into_iter().flatten();
    if likely.any(|pid| explains_all(*pid)) {
        return Ok(false);
    }
    let own = of_node(groups, node)?;
    Ok(!own
        .iter()
        .any(|process| explains_all(process.pid) || process.is_hidden()))
}

/// Returns the inodes of the sockets that get the connections to `address`. The kernel prefers the most specific ones.
fn receivers(address: SocketAddr) -> io::Result<BTreeSet<u64>> {
    let mut sockets = sockets::listening()?;
    sockets.retain(|Socket { local, .. }| {
        *local == address || (local.port() == address.port() && local.ip().is_unspecified())
    });
    let rank =
        |Socket { local, .. }: &Socket| (*local == address, local.is_ipv4() == address.is_ipv4());
    let best = sockets.iter().map(rank).max();
    let chosen = sockets.iter().filter(|socket| Some(rank(socket)) == best);
    Ok(chosen.map(|socket| socket.inode).collect())
}

fn of_node(groups: &Groups, node: &NodeId) -> io::Result<Vec<processes::Process>> {
    let mut own = processes::list(groups)?;
    own.retain(|process| process.node.as_ref() == Some(node));
    Ok(own)
}

fn find(groups: &Groups, node: &NodeId) -> io::Result<Vec<SocketAddr>> {
    let held: BTreeSet<u64> = of_node(groups, node)?
        .iter()
        .flat_map(|process| processes::sockets(process.pid))
        .collect();
    let mut sockets = sockets::listening()?;
    sockets.retain(|socket| held.contains(&socket.inode));
    Ok(sockets.iter().map(|socket| socket.local).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs the table of sockets")]
    fn port_without_a_listener_is_not_foreign_after_the_node_has_exited() {
        // Nothing can listen on port 0.
        let address = SocketAddr::from(([127, 0, 0, 1], 0));

        assert!(!is_foreign(&Groups::default(), &NodeId::nth(1), address).unwrap());
    }
}
