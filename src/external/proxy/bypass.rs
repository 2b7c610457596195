//! Finds connections between nodes that do not pass the proxy, and that no fault would reach.
//!
//! A scan joins the table of TCP sockets with the sockets that each process holds. It reports each established
//! connection whose ends belong to two different nodes. The host scans at its start, before it injects a fault of a
//! link, and at regular intervals.
//!
//! A scan misses UDP, Unix sockets, and connections that have ended. Two other checks cover a part of that: `leaks`
//! follows a private port that a node has told others, and `trials/chaos/reach.rs` allows no verdict if a run had
//! faults of links but no message between the nodes passed the proxy.

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use super::{Groups, processes};
use crate::base::types::NodeId;
use crate::os::sockets::{self, ESTABLISHED, LISTENING, Socket};

/// A scan is not atomic, and a new child shares our sockets until the end of `exec`. So a finding counts only if a
/// second scan repeats it after this time.
const CONFIRMATION_DELAY: Duration = Duration::from_millis(20);

/// The node and the name of the process that holds each socket, by inode.
type Holders<'a> = HashMap<u64, (&'a NodeId, &'a str)>;

pub(super) fn find(groups: &Groups) -> Vec<String> {
    let findings = || {
        scan(groups).unwrap_or_else(|error| {
            [format!(
                "the proxy cannot list the connections of the nodes: {error}"
            )]
            .into()
        })
    };
    let first = findings();
    if first.is_empty() {
        return Vec::new();
    }
    std::thread::sleep(CONFIRMATION_DELAY);
    first.intersection(&findings()).cloned().collect()
}

fn scan(groups: &Groups) -> io::Result<BTreeSet<String>> {
    let (sockets, processes) = (sockets::all()?, processes::list(groups)?);
    let (mut holders, mut findings) = (Holders::new(), BTreeSet::new());
    for process in &processes {
        let Some(node) = &process.node else { continue };
        let name = process.name.as_str();
        holders.extend(processes::sockets(process.pid).map(|inode| (inode, (node, name))));
        if process.is_hidden() {
            findings.insert(format!("{name} of {node} runs with other privileges, so the proxy cannot see its connections"));
        }
    }
    for inode in processes::sockets(std::process::id()) {
        holders.remove(&inode);
    }
    findings.extend(direct_connections(&sockets, &holders));
    Ok(findings)
}

fn direct_connections(sockets: &[Socket], holders: &Holders) -> Vec<String> {
    let in_state = |state| sockets.iter().filter(move |socket| socket.state == state);
    let inodes: HashMap<_, _> = in_state(ESTABLISHED)
        .map(|socket| ((socket.local, socket.remote), socket.inode))
        .collect();
    let listener = |address: SocketAddr| {
        in_state(LISTENING)
            .filter(|socket| socket.local.port() == address.port())
            .filter(|socket| {
                socket.local.ip() == address.ip() || socket.local.ip().is_unspecified()
            })
            .find_map(|socket| holders.get(&socket.inode))
    };
    let describe = |socket: &Socket| {
        let (from, program) = holders.get(&socket.inode)?;
        let (to, _) = match inodes.get(&(socket.remote, socket.local))? {
            0 => listener(socket.remote)?,
            accepted => holders.get(accepted)?,
        };
        let is_accepting_end =
            listener(socket.local).is_some() && listener(socket.remote).is_none();
        (from != to && !is_accepting_end).then(|| {
            format!(
                "{program} of {from} is connected straight to {to} at {}, not through the proxy",
                socket.remote
            )
        })
    };
    in_state(ESTABLISHED).filter_map(describe).collect()
}
