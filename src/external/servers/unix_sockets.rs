//! Tells whether a text has the path of a Unix socket of a server, without connecting to either.
//!
//! A path does not tell its server. But Linux shows which process listens on the server's port, and which Unix sockets
//! that process holds. It hides the descriptors of another user, such as `redis`, so there the owner of the file decides.

use std::collections::BTreeSet;
use std::fs::{self, Metadata};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;

use super::written::{Form, Written};
use crate::os::process::table;
use crate::os::sockets::{self, Socket};

const UNIX_TABLE: &str = "/proc/net/unix";
const ROOT: u32 = 0;

impl Written {
    pub(in crate::external) fn has_socket_in(&self, text: &str) -> bool {
        let files = sockets_in(text);
        files.iter().any(|file| self.has_socket(file))
    }

    fn has_socket(&self, file: &Metadata) -> bool {
        if self.form == Form::Socket {
            return is_same_file(&Path::new("/").join(&self.database), file);
        }

        let ports = self.local_ports();
        let mut listeners = sockets::listening().unwrap_or_default();
        listeners.retain(|listener| ports.contains(&listener.local.port()));
        listeners.iter().any(|listener| is_beside(listener, file))
    }
}

/// Returns the sockets whose path is all of `text`, or a part as in `unix:///run/redis.sock?db=1`.
fn sockets_in(text: &str) -> Vec<Metadata> {
    let decoded = percent_decode_str(text).decode_utf8_lossy();
    let is_separator = |c: char| c.is_whitespace() || "\"'()[]{}=:,;?&@\\".contains(c);
    let words = decoded.split(is_separator);
    let paths = words.filter(|word| word.contains(['/', '.']));

    paths
        .chain([text.trim()])
        .filter_map(|path| fs::metadata(path).ok())
        .filter(|file| file.file_type().is_socket())
        .collect()
}

/// Whether the process of `listener` also serves the socket `file`.
fn is_beside(listener: &Socket, file: &Metadata) -> bool {
    let mut is_visible = false;
    for process in table::all().unwrap_or_default() {
        let held = BTreeSet::from_iter(sockets::held_by(process.pid));
        if !held.contains(&listener.inode) {
            continue;
        }

        is_visible = true;
        let paths = bound_paths(process.pid, &held);
        if paths.iter().any(|path| is_same_file(path, file)) {
            return true;
        }
    }

    // Root owns the sockets of many services.
    !is_visible && listener.uid != ROOT && listener.uid == file.uid()
}

/// Returns the paths of the Unix sockets among `inodes`, which the process `pid` holds.
fn bound_paths(pid: u32, inodes: &BTreeSet<u64>) -> Vec<PathBuf> {
    let table = fs::read(UNIX_TABLE).unwrap_or_default();
    let directory = PathBuf::from(format!("/proc/{pid}/cwd"));

    let path_of = |row: &str| {
        let mut columns = row.split_whitespace().skip(6);
        let inode = columns.next()?.parse().ok()?;
        let path = Vec::from_iter(columns).join(" ");
        inodes.contains(&inode).then(|| directory.join(path))
    };
    let rows = String::from_utf8_lossy(&table);
    rows.lines().filter_map(path_of).collect()
}

fn is_same_file(path: &Path, file: &Metadata) -> bool {
    fs::metadata(path).is_ok_and(|other| other.dev() == file.dev() && other.ino() == file.ino())
}
