//! Reads from `/proc` which processes belong to which node, and which sockets they hold.

use std::io;

use super::Groups;
use crate::base::types::NodeId;
use crate::os::process::table::{self, Entry};
pub(super) use crate::os::sockets::held_by as sockets;
use crate::os::sockets::read_link;

pub(super) struct Process {
    pub(super) pid: u32,
    pub(super) name: String,
    pub(super) node: Option<NodeId>,
}

/// Lists the running processes. One belongs to a node if `groups` lists it or an ancestor.
pub(super) fn list(groups: &Groups) -> io::Result<Vec<Process>> {
    let (mut rest, mut processes) = (table::all()?, Vec::new());
    let mut add = |entries: Vec<Entry>, node: Option<&NodeId>| {
        let running = entries.into_iter().filter(|entry| entry.has_memory);
        processes.extend(running.map(|Entry { pid, name, .. }| Process {
            pid,
            name,
            node: node.cloned(),
        }));
    };
    for (node, roots) in groups {
        add(table::take_trees(&mut rest, roots), Some(node));
    }
    add(rest, None);
    Ok(processes)
}

impl Process {
    /// Whether the system hides the sockets of this process from us, as it does for a setuid program.
    pub(super) fn is_hidden(&self) -> bool {
        let descriptor = read_link(self.pid, format!("/proc/{}/fd/1", self.pid).as_ref());
        descriptor.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
            && Entry::of(self.pid).is_some_and(|entry| entry.has_memory)
    }
}
