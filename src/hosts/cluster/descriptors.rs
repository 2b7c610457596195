//! Limits of file descriptors. A process that runs out of them hangs rather than fails, so the limit is checked before
//! a node starts.

use rlimit::Resource;

/// For the standard streams, the runtime, and the connections of the control server to the nodes.
const PROCESS_OVERHEAD: u64 = 64;
/// For pings between nodes: both ends of each connection.
const PROBES: u64 = 128;
/// For clients of all nodes and of the control server.
const CLIENTS: u64 = 1000;
/// With fewer than these, a cluster does not start.
const MIN_CLIENTS: u64 = 2 * CONTROL_CLIENTS;
/// The part of `CLIENTS` that is reserved for the control server.
pub const CONTROL_CLIENTS: u64 = 100;
/// Files that a node opens in its data directory: the lock, the log, and the files of a new snapshot.
const DISK: u64 = 6;

#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{nodes} nodes need {needed} file descriptors, and this process may open only {allowed}")]
pub struct TooFewDescriptors {
    pub nodes: usize,
    pub needed: u64,
    pub allowed: u64,
}

/// Returns how many descriptors `nodes` nodes need, without those for clients: a port each, both ends of two
/// connections from the leader to each follower, and their files if they are `on_disk`.
fn needed_without_clients(nodes: usize, on_disk: bool) -> u64 {
    let nodes = nodes as u64;
    let disks = if on_disk { DISK * nodes } else { 0 };
    nodes + 4 * nodes.saturating_sub(1) + disks + PROBES + PROCESS_OVERHEAD
}

/// Returns how many descriptors clients get if this process may open `limit`; `None` if these are too few.
fn clients_within(limit: u64, nodes: usize, on_disk: bool) -> Option<u64> {
    let left = limit.checked_sub(needed_without_clients(nodes, on_disk))?;
    (left >= MIN_CLIENTS).then_some(left.min(CLIENTS))
}

/// How many connections a process may accept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClientLimit {
    /// What the ports of all nodes may accept together. The other descriptors are for disks and for connections between
    /// nodes, and clients cannot use them up.
    pub connections: usize,
    /// The limit of file descriptors, if clients get fewer connections because of it.
    pub reduced_by: Option<u64>,
}

/// Raises the soft limit if necessary. If the hard limit is low, clients get fewer connections. Fails if too few
/// remain.
pub fn reserve(nodes: usize, on_disk: bool) -> Result<ClientLimit, TooFewDescriptors> {
    let needed = needed_without_clients(nodes, on_disk) + CLIENTS;
    // If the limit is unknown, assume that it is high enough.
    let (soft, hard) = Resource::NOFILE.get().unwrap_or((needed, needed));
    let is_raised = |limit| Resource::NOFILE.set(limit, hard).is_ok();
    let allowed = match soft >= needed {
        true => soft,
        false if is_raised(hard) => hard,
        false if is_raised(needed.min(hard)) => needed.min(hard),
        false => soft,
    };
    let clients = clients_within(allowed, nodes, on_disk).ok_or(TooFewDescriptors {
        nodes,
        needed,
        allowed,
    })?;
    let from_leader = 2 * (nodes as u64).saturating_sub(1);
    Ok(ClientLimit {
        connections: (clients - CONTROL_CLIENTS + from_leader + PROBES / 2) as usize,
        reduced_by: (clients < CLIENTS).then_some(allowed),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn low_limit_reduces_the_connections_of_clients_only() {
        assert_eq!(clients_within(1 << 20, 3, false), Some(CLIENTS));
        assert_eq!(clients_within(1203, 3, false), Some(CLIENTS));
        assert_eq!(clients_within(1024, 3, false), Some(821));
        assert_eq!(clients_within(403, 3, false), Some(MIN_CLIENTS));
        assert_eq!(clients_within(402, 3, false), None);
        assert_eq!(clients_within(10, 3, false), None);
    }
}
