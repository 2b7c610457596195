//! Reads the table of processes from `/proc`.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use signal_hook::consts::{SIGTTIN, SIGTTOU};

/// A process or a thread, as its `stat` file shows it.
pub(crate) struct Entry {
    pub(crate) pid: u32,
    pub(crate) name: String,
    /// False for a process that is exiting, and for a thread of the kernel.
    pub(crate) has_memory: bool,
    pub(super) parent: u32,
    /// Tells this process from a later one with the same id.
    pub(super) started: u64,
    pub(super) state: char,
    /// The signal that has stopped it, until its parent asks for that.
    stopped_by: Option<i32>,
}

pub(crate) fn all() -> io::Result<Vec<Entry>> {
    Ok(pids()?.filter_map(Entry::of).collect())
}

/// Lists the ids in ascending order. The list also gets those of processes that start while the caller reads it.
pub(super) fn pids() -> io::Result<impl Iterator<Item = u32>> {
    let entries = fs::read_dir("/proc")?;
    Ok(entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()))
}

/// Removes `roots` and their descendants from `table`, and returns them, parents first.
pub(crate) fn take_trees(table: &mut Vec<Entry>, roots: &[u32]) -> Vec<Entry> {
    let (mut found, mut children) = (Vec::new(), BTreeMap::<u32, Vec<Entry>>::new());
    for entry in table.drain(..) {
        if roots.contains(&entry.pid) {
            found.push(entry);
        } else {
            children.entry(entry.parent).or_default().push(entry);
        }
    }
    let mut next = 0;
    while let Some(parent) = found.get(next) {
        found.extend(children.remove(&parent.pid).unwrap_or_default());
        next += 1;
    }
    table.extend(children.into_values().flatten());
    found
}

impl Entry {
    pub(crate) fn of(pid: u32) -> Option<Entry> {
        Entry::read(format!("/proc/{pid}/stat").as_ref())
    }

    fn read(path: &Path) -> Option<Entry> {
        let bytes = fs::read(path).ok()?;
        let text = String::from_utf8_lossy(&bytes);
        let (pid, rest) = text.split_once(" (")?;
        let (name, rest) = rest.rsplit_once(')')?;
        let mut fields = rest.split_whitespace();
        Some(Entry {
            pid: pid.parse().ok()?,
            name: name.to_owned(),
            state: fields.next()?.parse().ok()?,
            parent: fields.next()?.parse().ok()?,
            started: fields.nth(17)?.parse().ok()?,
            has_memory: fields.next()? != "0",
            stopped_by: fields.nth(28).and_then(|code| code.parse().ok()),
        })
    }

    /// Whether it has tried to use the terminal from the background.
    pub(super) fn waits_for_terminal(&self) -> bool {
        self.state == 'T' && matches!(self.stopped_by, Some(SIGTTIN | SIGTTOU))
    }

    /// Whether each thread now has one of `states`, which are letters as `ps` prints them.
    pub(super) fn has_only_threads_in(&self, states: &str) -> bool {
        let threads = fs::read_dir(format!("/proc/{}/task", self.pid));
        let threads = threads.into_iter().flatten().flatten();
        threads
            .filter_map(|thread| Entry::read(&thread.path().join("stat")))
            .all(|thread| states.contains(thread.state))
    }
}
