//! Finds the shared memory that outlives a killed process, and tells the user of it.
//!
//! Nothing here removes any. The system does not record who created a file in `/dev/shm`, and PostgreSQL needs its old
//! System V segment to find and remove those files at its next start.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::as_owner_of;
use super::table::Entry;
use crate::base::shell::quote_path;
use crate::base::sync::Mutex;

/// What the killed nodes of all clusters in this process had mapped.
static OF_KILLED: Mutex<BTreeSet<Segment>> = Mutex::new(BTreeSet::new());

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Segment {
    SystemV(String),
    Posix(String),
}

/// Returns the segments that `processes` have mapped, and that their end would not free.
pub(super) fn mapped_by(processes: &[Entry]) -> BTreeSet<Segment> {
    let mut found = BTreeSet::new();
    for process in processes {
        let read = || fs::read(format!("/proc/{}/maps", process.pid));
        let maps = as_owner_of(process.pid, read).unwrap_or_default();
        let maps = String::from_utf8_lossy(&maps);
        found.extend(maps.lines().filter_map(Segment::parse));
    }
    found.retain(Segment::exists);
    found
}

impl Segment {
    /// Reads a line of `/proc/PID/maps`, where the id of a System V segment stands in place of the inode.
    fn parse(line: &str) -> Option<Segment> {
        let (columns, path) = line.split_at(line.find('/')?);
        if path.starts_with("/SYSV") {
            let id = columns.split_whitespace().nth(4)?;
            return Some(Segment::SystemV(id.to_owned()));
        }
        let name = path.strip_prefix("/dev/shm/")?;
        (!name.contains('/')).then(|| Segment::Posix(path.to_owned()))
    }

    pub(super) fn exists(&self) -> bool {
        match self {
            Segment::Posix(path) => Path::new(path).exists(),
            Segment::SystemV(id) => {
                let table = fs::read_to_string("/proc/sysvipc/shm").unwrap_or_default();
                table.lines().any(|row| {
                    let mut columns = row.split_whitespace().skip(1);
                    // SHM_DEST marks a segment that ends with its last user.
                    let stays =
                        |mode| u32::from_str_radix(mode, 8).is_ok_and(|mode| mode & 0o1000 == 0);
                    columns.next() == Some(id) && columns.next().is_some_and(stays)
                })
            }
        }
    }
}

pub(super) fn remember(segments: BTreeSet<Segment>) {
    OF_KILLED.lock().extend(segments);
}

/// Names the shared memory of killed nodes that still exists.
pub(crate) fn left_behind() -> Option<String> {
    let mut segments = OF_KILLED.lock();
    segments.retain(Segment::exists);
    let (mut ids, mut files) = (String::new(), String::new());
    for segment in segments.iter() {
        match segment {
            Segment::SystemV(id) => ids += &format!(" -m {id}"),
            Segment::Posix(path) => files += &format!(" {}", quote_path(Path::new(path))),
        }
    }
    let commands = [("ipcrm", ids), ("rm", files)].into_iter();
    let commands: Vec<String> = commands
        .filter(|(_, operands)| !operands.is_empty())
        .map(|(program, operands)| format!("{program}{operands}"))
        .collect();
    (!commands.is_empty()).then(|| {
        format!(
            "killed nodes left shared memory, which cluster does not remove; \
            once no program needs it, type: {}",
            commands.join("; ")
        )
    })
}
