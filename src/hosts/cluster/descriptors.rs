//! Divides the file descriptors of this process. A process that runs out of them hangs rather than fails, so the limit
//! is checked before a node starts.
//!
//! | for | descriptors | what keeps them within that number |
//! |---|---|---|
//! | the process, ports and disks | a fixed number for each node | |
//! | clients | 200 to 1,000 | [`Connections`](crate::base::server::Connections) closes idle connections |
//! | connections between nodes | two each, because both ends are in this process | `connection_pool.rs` |
//!
//! The connections of a leader to its followers come first, and clients second. The rest is for elections, in which each
//! node may ask every other one. If that rest is small, the nodes take turns.

use rlimit::Resource;

/// For the standard streams, the runtime, connections that are being closed, and those of the control server to the
/// first [`SMALL_CLUSTER`] nodes.
const PROCESS_OVERHEAD: u64 = 64;
const SMALL_CLUSTER: u64 = 16;
/// The connections that elections get at least …
const MIN_ELECTION_CONNECTIONS: u64 = 64;
/// … and at most, because each also takes memory.
const MAX_ELECTION_CONNECTIONS: u64 = 4096;
/// A node has three senders for each peer. Each opens a second connection for messages that a fault delays.
const CONNECTIONS_PER_LINK: u64 = 6;
/// For clients of all nodes and of the control server.
const CLIENTS: u64 = 1000;
/// With fewer than these, a cluster does not start.
const MIN_CLIENTS: u64 = 2 * CONTROL_CLIENTS;
/// The part of `CLIENTS` that is reserved for the control server.
pub(crate) const CONTROL_CLIENTS: u64 = 100;
/// Files that a node opens in its data directory: the lock, the log, and the files of a new snapshot.
const DISK: u64 = 6;

#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{nodes} nodes need {needed} file descriptors, and this process may open only {allowed}")]
pub struct TooFewDescriptors {
    pub nodes: usize,
    pub needed: u64,
    pub allowed: u64,
}

/// How many connections a process may accept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClientLimit {
    /// What the ports of all nodes may accept together. The other descriptors are for disks and for connections between
    /// nodes, and clients cannot use them up.
    pub connections: usize,
    /// The limit of file descriptors, if clients get fewer connections because of it.
    pub reduced_by: Option<u64>,
}

/// Raises the soft limit if necessary. If the hard limit is low, clients get fewer connections. Fails if too few
/// remain.
pub(crate) fn reserve(nodes: usize, on_disk: bool) -> Result<ClientLimit, TooFewDescriptors> {
    let budget = Budget::reserve(nodes, on_disk)?;
    Ok(ClientLimit {
        connections: budget.accepted_connections(),
        reduced_by: budget.reduced_by,
    })
}

/// How many connections of each kind fit into the limit together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Budget {
    /// Of clients to the nodes and to the control server.
    clients: u64,
    pub(crate) peer_connections: usize,
    /// The limit of file descriptors, if clients get fewer connections because of it.
    reduced_by: Option<u64>,
}

impl Budget {
    /// Like [`reserve`], for nodes with one leader. It has two connections to each follower.
    pub(crate) fn reserve(nodes: usize, on_disk: bool) -> Result<Budget, TooFewDescriptors> {
        Demand::with_one_leader(nodes as u64, on_disk).reserve()
    }

    /// Like [`reserve`], for nodes with several leaders. Each has one connection to every other node.
    pub(crate) fn reserve_for_sites(
        nodes: usize,
        on_disk: bool,
    ) -> Result<Budget, TooFewDescriptors> {
        Demand::with_sites(nodes as u64, on_disk).reserve()
    }

    /// Returns how many connections the ports of all nodes may accept together.
    pub(crate) fn accepted_connections(&self) -> usize {
        (self.clients - CONTROL_CLIENTS) as usize + self.peer_connections
    }
}

/// What the nodes of a cluster ask for.
struct Demand {
    nodes: u64,
    on_disk: bool,
    /// The connections between nodes that count before those of clients.
    usual_connections: u64,
    /// The connections between nodes that the cluster can use.
    most_connections: u64,
}

impl Demand {
    fn with_one_leader(nodes: u64, on_disk: bool) -> Demand {
        let followers = nodes.saturating_sub(1);
        let between_all = CONNECTIONS_PER_LINK * nodes * followers;
        let for_elections = between_all.clamp(MIN_ELECTION_CONNECTIONS, MAX_ELECTION_CONNECTIONS);
        Demand {
            nodes,
            on_disk,
            usual_connections: 2 * followers + MIN_ELECTION_CONNECTIONS,
            most_connections: 2 * followers + for_elections,
        }
    }

    fn with_sites(nodes: u64, on_disk: bool) -> Demand {
        let between_all = nodes * nodes.saturating_sub(1);
        Demand {
            nodes,
            on_disk,
            usual_connections: between_all,
            most_connections: between_all,
        }
    }

    /// Returns the descriptors for the process, the ports and the disks.
    fn fixed(&self) -> u64 {
        let disks = if self.on_disk { DISK * self.nodes } else { 0 };
        PROCESS_OVERHEAD + self.nodes + disks
    }

    /// Returns the descriptors with which the control server asks further nodes for their status.
    fn for_status(&self) -> u64 {
        self.nodes.saturating_sub(SMALL_CLUSTER)
    }

    /// Returns the limit at which clients get all their connections, if the nodes have `peer_connections`.
    fn limit_for(&self, peer_connections: u64) -> u64 {
        self.fixed() + self.for_status() + 2 * peer_connections + CLIENTS
    }

    fn reserve(&self) -> Result<Budget, TooFewDescriptors> {
        let allowed = raise_limit(self.limit_for(self.most_connections));
        self.within(allowed).ok_or(TooFewDescriptors {
            nodes: self.nodes as usize,
            needed: self.limit_for(self.usual_connections),
            allowed,
        })
    }

    /// Divides `limit` descriptors. Returns `None` if too few remain for clients.
    fn within(&self, limit: u64) -> Option<Budget> {
        let usual = 2 * self.usual_connections;
        if limit < self.fixed() + usual + MIN_CLIENTS {
            return None;
        }

        let for_connections = limit - self.fixed() - self.for_status();
        let clients = for_connections
            .saturating_sub(usual)
            .clamp(MIN_CLIENTS, CLIENTS);
        let peer_connections = (for_connections - clients) / 2;
        Some(Budget {
            clients,
            peer_connections: peer_connections.min(self.most_connections) as usize,
            reduced_by: (clients < CLIENTS).then_some(limit),
        })
    }
}

/// Raises the soft limit if it is below `wanted`, as far as the system allows. Returns the limit.
fn raise_limit(wanted: u64) -> u64 {
    // If the limit is unknown, assume that it is high enough.
    let (soft, hard) = Resource::NOFILE.get().unwrap_or((wanted, wanted));
    if soft >= wanted {
        return soft;
    }

    // macOS reports no hard limit, but refuses more than it has.
    let is_raised = |limit: &u64| Resource::NOFILE.set(*limit, hard).is_ok();
    let raised = Some(hard).filter(is_raised);
    raised.unwrap_or_else(|| rlimit::increase_nofile_limit(wanted).unwrap_or(soft))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn low_limit_reduces_the_connections_of_clients_only() {
        let demand = Demand::with_one_leader(3, false);
        let clients = |limit| demand.within(limit).map(|budget| budget.clients);

        assert_eq!(clients(1 << 20), Some(CLIENTS));
        assert_eq!(clients(1203), Some(CLIENTS));
        assert_eq!(clients(1024), Some(821));
        assert_eq!(clients(403), Some(MIN_CLIENTS));
        assert_eq!(clients(402), None);
        assert_eq!(clients(10), None);
    }

    #[test]
    fn all_connections_together_stay_within_the_limit() {
        for nodes in [1, 3, 30, 100, 127, 1000] {
            for on_disk in [false, true] {
                let demand = Demand::with_one_leader(nodes, on_disk);
                let least = demand.fixed() + 2 * demand.usual_connections + MIN_CLIENTS;
                for limit in least..least + 20_000 {
                    let budget = demand.within(limit).expect("a budget");
                    let opened = budget.peer_connections as u64 + demand.for_status();
                    let accepted = budget.accepted_connections() as u64 + CONTROL_CLIENTS;

                    assert!(demand.fixed() + opened + accepted <= limit, "{budget:?}");
                    assert!(budget.peer_connections as u64 > nodes, "{budget:?}");
                }
            }
        }
    }

    #[test]
    fn elections_get_what_clients_leave() {
        let demand = Demand::with_one_leader(30, true);
        let connections = |limit| demand.within(limit).map(|budget| budget.peer_connections);

        assert_eq!(connections(1024), Some(122));
        assert_eq!(connections(4096), Some(1404));
        assert_eq!(connections(1 << 20), Some(4154));
    }
}
