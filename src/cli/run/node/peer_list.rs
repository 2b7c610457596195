//! The list of `--peers`. Majorities are counted from it, so each node must count once, however its URL is spelled.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use tokio::net::lookup_host;
use tokio::time::timeout;

use crate::base::server::is_own_address;
use crate::base::task::join_few;
use crate::base::types::NodeId;
use crate::cli::shared::{CliError, target};
use crate::hosts::cluster::origin::host_of;
use crate::hosts::tasks::transport::authority;

/// A peer that starts later may have no address yet, and must not hold up this node.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

struct Peer {
    /// The URL, if no name was given.
    id: NodeId,
    url: String,
    /// Empty if the host name does not resolve.
    addresses: BTreeSet<SocketAddr>,
}

impl Peer {
    async fn resolve(id: NodeId, url: String) -> Peer {
        let found = timeout(LOOKUP_TIMEOUT, lookup_host(authority(&url))).await;
        let found = found.ok().and_then(Result::ok).into_iter().flatten();
        let addresses = found.map(destination).collect();
        Peer { id, url, addresses }
    }

    fn shares_address(&self, other: &Peer) -> bool {
        self.url.eq_ignore_ascii_case(&other.url) || !self.addresses.is_disjoint(&other.addresses)
    }
}

pub(super) struct PeerList {
    own_id: NodeId,
    listener: SocketAddr,
    /// Peers with names come first, so that a name wins over a bare URL of the same node.
    peers: Vec<Peer>,
}

impl PeerList {
    pub(super) async fn resolve(
        own_id: NodeId,
        listener: SocketAddr,
        given: &[String],
    ) -> Result<PeerList, CliError> {
        let given = given.iter().filter(|peer| !peer.trim().is_empty());
        let given: Vec<_> = given
            .map(|peer| target::peer(peer))
            .collect::<Result<_, _>>()?;
        let lookups = given
            .into_iter()
            .map(|peer| Peer::resolve(peer.id, peer.url));
        let mut peers = join_few(lookups).await;
        peers.sort_by_key(|peer| peer.id.is_address());
        Ok(PeerList {
            own_id,
            listener,
            peers,
        })
    }

    /// Returns the URLs of the other nodes by id, each node once.
    pub(super) fn others(&self) -> Result<BTreeMap<NodeId, String>, CliError> {
        let mut others = BTreeMap::new();
        for (at, peer) in self.peers.iter().enumerate() {
            match self.peers[..at]
                .iter()
                .find(|first| first.shares_address(peer))
            {
                Some(first) if !peer.id.is_address() && first.id != peer.id => {
                    return Err(two_names(first, peer));
                }
                None if !self.is_own(peer) => {
                    drop(others.insert(peer.id.clone(), peer.url.clone()))
                }
                _ => {}
            }
        }
        Ok(others)
    }

    /// Returns the host of each URL, also that of this node if the list has it.
    pub(super) fn hosts(&self) -> Vec<String> {
        let authorities = self.peers.iter().map(|peer| authority(&peer.url));

        authorities.filter_map(host_of).map(str::to_owned).collect()
    }

    fn is_own(&self, peer: &Peer) -> bool {
        peer.id == self.own_id || peer.addresses.iter().any(|to| reaches(*to, self.listener))
    }

    /// Returns whether `stored` is this list with a member for each spelling, as directories of earlier versions have it.
    pub(super) fn is_spelled_as(&self, stored: &[NodeId]) -> bool {
        let own_url = format!("http://{}", self.listener);
        let others = self.peers.iter().filter(|peer| peer.url != own_url);
        let ids: BTreeSet<&NodeId> = others.map(|peer| &peer.id).chain([&self.own_id]).collect();
        ids == stored.iter().collect()
    }

    /// Returns a warning if the peers probably look for this node at an address on which it does not listen.
    pub(super) fn host_warning(&self) -> Option<String> {
        let host = self.listener.ip();
        // A user who chose another loopback address gives each node one of its own.
        let is_chosen = host != Ipv4Addr::LOCALHOST;
        let is_near = |to: &SocketAddr| to.ip() == host || (is_chosen && to.ip().is_loopback());
        let far = self
            .peers
            .iter()
            .find(|peer| !peer.addresses.iter().any(is_near))?;
        host.is_loopback().then(|| {
            format!(
                "warning: this node listens only on {host}, but PEERS names {}; \
                nodes that look for it at another address cannot reach it: \
                set CLUSTER_HOST or --host to that address, or to 0.0.0.0",
                far.url
            )
        })
    }
}

fn two_names(first: &Peer, second: &Peer) -> CliError {
    let message = format!(
        "PEERS gives one address to two nodes: {}={} and {}={}",
        first.id, first.url, second.id, second.url
    );
    CliError::usage(message).hint("list each node once, with its own host and port")
}

/// Returns where a connection to `address` arrives.
fn destination(address: SocketAddr) -> SocketAddr {
    let ip = match address.ip().to_canonical() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, address.port())
}

fn reaches(to: SocketAddr, listener: SocketAddr) -> bool {
    let host = listener.ip().to_canonical();
    let accepts_all = host.is_unspecified() && (host.is_ipv6() || to.is_ipv4());
    to.port() == listener.port() && (to.ip() == host || (accepts_all && is_own_address(to.ip())))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn list(listener: &str, peers: &str) -> PeerList {
        let given: Vec<String> = peers.split(',').map(str::to_owned).collect();
        let list = PeerList::resolve(NodeId::nth(1), listener.parse().unwrap(), &given);
        list.await.unwrap()
    }

    #[tokio::test]
    async fn each_node_counts_once_in_any_spelling() {
        for (listener, peers, expected) in [
            ("127.0.0.1:1", "http://localhost:1,http://LOCALHOST:01/", ""),
            (
                "127.0.0.1:1",
                "http://0.0.0.0:1,http://[::ffff:127.0.0.1]:1",
                "",
            ),
            ("0.0.0.0:1", "http://127.0.0.2:1,http://localhost:1", ""),
            (
                "127.0.0.1:1",
                "http://localhost:9,node-1=http://127.0.0.1:9",
                "",
            ),
            ("127.0.0.1:1", "http://127.0.0.2:1", "http://127.0.0.2:1"),
            (
                "0.0.0.0:1",
                "http://localhost:2,http://127.0.0.1:2",
                "http://localhost:2",
            ),
            (
                "127.0.0.1:1",
                "http://localhost:2,b=http://127.0.0.1:2",
                "b",
            ),
        ] {
            let others = list(listener, peers).await.others().unwrap();
            let ids: Vec<&str> = others.keys().map(NodeId::as_str).collect();
            assert_eq!(ids.join(","), expected, "{peers}");
        }
    }

    #[tokio::test]
    async fn two_names_for_one_address_are_refused() {
        let list = list("127.0.0.1:1", "a=http://localhost:2,b=http://127.0.0.1:2").await;
        assert!(list.others().is_err());
    }

    #[tokio::test]
    async fn stored_members_may_repeat_a_node_only_as_the_list_does() {
        let list = list("127.0.0.1:1", "http://localhost:1").await;
        let stored = |url: &str| [NodeId::nth(1), url.parse().unwrap()];
        assert!(list.is_spelled_as(&stored("http://localhost:1")));
        assert!(!list.is_spelled_as(&stored("http://localhost:2")));
    }

    #[tokio::test]
    async fn default_host_with_peers_elsewhere_causes_a_warning() {
        for (listener, peers, warns) in [
            ("127.0.0.1:1", "http://localhost:2", false),
            ("127.0.0.1:1", "http://127.0.0.3:2", true),
            ("127.0.0.2:1", "http://127.0.0.3:2", false),
            ("0.0.0.0:1", "http://127.0.0.3:2", false),
        ] {
            let warning = list(listener, peers).await.host_warning();
            assert_eq!(warning.is_some(), warns, "{listener}, {peers}");
        }
    }
}
