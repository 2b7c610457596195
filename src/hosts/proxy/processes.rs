//! Reads from `/proc` which processes belong to which node, and which sockets they hold.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::Groups;
use crate::base::types::NodeId;
use crate::hosts::process::as_owner_of;
use crate::hosts::process::table::{self, Entry};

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

/// Returns the inodes of a process's sockets. High descriptors come first, because they tend to be the new ones.
pub(super) fn sockets(pid: u32) -> impl Iterator<Item = u64> {
    let directory = fs::read_dir(format!("/proc/{pid}/fd"));
    // Root without `CAP_DAC_READ_SEARCH` may not even list them.
    let directory =
        directory.or_else(|_| as_owner_of(pid, || fs::read_dir(format!("/proc/{pid}/fd"))));
    let descriptors: Vec<_> = directory.into_iter().flatten().flatten().collect();
    descriptors.into_iter().rev().filter_map(move |descriptor| {
        let target = read_link(pid, &descriptor.path()).ok()?;
        let inode = target.to_str()?.strip_prefix("socket:[")?;
        inode.strip_suffix(']')?.parse().ok()
    })
}

fn read_link(pid: u32, descriptor: &Path) -> io::Result<PathBuf> {
    match fs::read_link(descriptor) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            as_owner_of(pid, || fs::read_link(descriptor))
        }
        target => target,
    }
}

impl Process {
    /// Whether the system hides the sockets of this process from us, as it does for a setuid program.
    pub(super) fn is_hidden(&self) -> bool {
        let descriptor = read_link(self.pid, format!("/proc/{}/fd/1", self.pid).as_ref());
        descriptor.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
            && Entry::of(self.pid).is_some_and(|entry| entry.has_memory)
    }
}
