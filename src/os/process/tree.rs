//! Signals all descendants of this process, which is a supervisor.
//!
//! No system call signals a tree, so the supervisor lists its descendants, signals each, and lists them again. On a
//! system that does not list them, it signals the process group in which the program began.

use std::collections::BTreeSet;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, getpgrp, getpid, kill_process, kill_process_group, test_kill_process_group,
};

use super::table::{self, Entry};
use crate::os::platform::is_portable;

/// A process that gets no CPU time, or hangs in the kernel, takes a while to obey a signal.
pub(super) const SIGNAL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a pause waits for a thread that sleeps in the kernel.
const KERNEL_TIMEOUT: Duration = Duration::from_millis(250);
/// After so many listings with new processes, a pause no longer stops parents first.
const ORDERLY_ROUNDS: usize = 3;
const POLL_INTERVAL: Duration = Duration::from_micros(200);

/// The states of a thread that is stopped or has ended.
const STOPPED: &str = "TtZX";
/// A thread in an uninterruptible sleep stops before it runs any code of the program again. The parent of a `vfork`
/// sleeps so for as long as its child is stopped.
const STOPPED_OR_IN_KERNEL: &str = "TtZXD";

/// Returns the descendants, parents first. Zombies are among them.
pub(super) fn members() -> Vec<Entry> {
    if is_portable() {
        return Vec::new();
    }

    let own = std::process::id();
    let mut tree = table::take_trees(&mut table::all().unwrap_or_default(), &[own]);
    tree.retain(|member| member.pid != own);
    tree
}

/// Returns false if this user may not signal `member`. Spares a process that has got its id since the listing.
fn send(member: &Entry, signal: Signal) -> bool {
    let is_same = Entry::of(member.pid).is_some_and(|now| now.started == member.started);
    let pid = Pid::from_raw(member.pid as i32).filter(|_| is_same);
    pid.is_none_or(|pid| kill_process(pid, signal) != Err(Errno::PERM))
}

/// Returns the group that the supervisor has founded and left to the program. No other group can get that id.
fn group() -> Option<Pid> {
    Some(getpid()).filter(|own| *own != getpgrp())
}

pub(super) fn send_to_group(signal: Signal) {
    let _ = group().map(|group| kill_process_group(group, signal));
}

pub(super) fn has_group() -> bool {
    group().is_some_and(|group| test_kill_process_group(group).is_ok())
}

/// Signals children first, so that a parent that wakes up finds no stopped child. SIGTERM goes to parents first, because
/// a server takes the end of a child for a crash unless it is stopping itself.
pub(super) fn send_to_all(members: &[Entry], signal: Signal) {
    if members.is_empty() {
        send_to_group(signal);
    }
    let mut order: Vec<&Entry> = members.iter().collect();
    if signal != Signal::TERM {
        order.reverse();
    }
    for member in order {
        send(member, signal);
    }
}

/// Returns a process outside `group` that is `program`, or a child of a member. This is all that a system without
/// subreapers shows of an escape.
pub(super) fn outside_group(group: u32, program: Option<u32>) -> Option<u32> {
    let columns = ["-A", "-o", "pid=", "-o", "ppid=", "-o", "pgid="];
    let listed = Command::new("ps").args(columns).output().ok()?.stdout;
    let numbers: Vec<u32> = String::from_utf8_lossy(&listed)
        .split_whitespace()
        .filter_map(|word| word.parse().ok())
        .collect();
    let rows = numbers.as_chunks::<3>().0.iter();
    let (inside, outside): (Vec<&[u32; 3]>, Vec<_>) = rows.partition(|row| row[2] == group);
    let has_left = |row: &&[u32; 3]| {
        Some(row[0]) == program || inside.iter().any(|member| member[0] == row[1])
    };
    outside.into_iter().find(has_left).map(|row| row[0])
}

/// Stops each descendant that is newer than `members` the moment that it is listed. A process that forks and exits
/// again and again outruns a signal that waits for the end of the listing.
pub(super) fn stop_newcomers(members: &[Entry]) {
    if is_portable() {
        return;
    }

    let mut known: BTreeSet<u32> = members.iter().map(|member| member.pid).collect();
    known.insert(std::process::id());
    let began = Instant::now();
    let pids = table::pids().into_iter().flatten();
    for pid in pids.take_while(|_| began.elapsed() < SIGNAL_TIMEOUT) {
        if !known.contains(&pid)
            && let Some(entry) = Entry::of(pid).filter(|entry| known.contains(&entry.parent))
        {
            send(&entry, Signal::STOP);
            known.insert(pid);
        }
    }
}

/// Stops `members` first, so that none of them can react to the death of another.
pub(super) fn kill(members: &[Entry]) {
    for member in members {
        send(member, Signal::STOP);
    }
    send_to_all(members, Signal::KILL);
    send_to_group(Signal::KILL);
}

/// Stops all descendants, and returns the name of one that runs on. `reap` runs only between listings, so a process that
/// forks and exits during one shows at least as a new zombie.
pub(super) fn pause(mut reap: impl FnMut()) -> Option<String> {
    if !super::reaches_descendants() {
        send_to_group(Signal::STOP);
        return None;
    }
    let began = Instant::now();
    let has_stopped = |member: &Entry| {
        let is_late = began.elapsed() > KERNEL_TIMEOUT;
        member.has_only_threads_in(if is_late {
            STOPPED_OR_IN_KERNEL
        } else {
            STOPPED
        })
    };
    let (mut signalled, mut forbidden, mut growths) = (BTreeSet::new(), BTreeSet::new(), 0);
    let mut was_settled = false;
    loop {
        // A slow listing is no escape: only one that begins after the limit may end the pause.
        let is_last = began.elapsed() > SIGNAL_TIMEOUT;
        let members = members();
        if growths >= ORDERLY_ROUNDS {
            stop_newcomers(&members);
        }
        let parents: BTreeSet<u32> = members.iter().map(|member| member.parent).collect();
        let (known, mut is_settled) = (signalled.len(), true);
        for member in &members {
            let is_new = signalled.insert((member.pid, member.started));
            if !is_new && (forbidden.contains(&member.pid) || has_stopped(member)) {
                continue;
            }
            is_settled = false;
            if !send(member, Signal::STOP) {
                forbidden.insert(member.pid);
                continue;
            }
            // A shell with job control would take a stopped child for one that has ended.
            while parents.contains(&member.pid)
                && !has_stopped(member)
                && began.elapsed() < SIGNAL_TIMEOUT / 2
            {
                sleep(POLL_INTERVAL);
            }
        }
        let has_grown = signalled.len() > known;

        // A member may have finished a `fork` between the listing and its stop. Only the next listing has that child.
        let is_confirmed = was_settled && is_settled;
        was_settled = is_settled;

        if is_confirmed || is_last {
            let runs = |member: &&Entry| !member.has_only_threads_in(STOPPED_OR_IN_KERNEL);
            let running = members
                .iter()
                .find(runs)
                .or(members.last().filter(|_| has_grown));
            return running.map(|member| member.name.clone());
        }
        growths += usize::from(has_grown);
        reap();
        if !has_grown {
            sleep(POLL_INTERVAL.max(began.elapsed() / 20));
        }
    }
}
