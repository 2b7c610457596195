//! Signals all descendants of this process, which is a supervisor.
//!
//! No system call signals a tree, so the supervisor lists its descendants, signals each, and lists them again. On a
//! system that does not list them, it signals the process group in which the program began.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, getpgrp, getpid, kill_process, kill_process_group, test_kill_process_group,
};

use super::table::{self, Entry};

/// A process that gets no CPU time, or hangs in the kernel, takes a while to obey a signal.
pub(super) const SIGNAL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a pause waits for a parent before it stops the children, and for a thread that sleeps in the kernel.
const PARENT_TIMEOUT: Duration = Duration::from_millis(250);
const POLL_INTERVAL: Duration = Duration::from_micros(200);

/// The states of a thread that is stopped or has ended.
const STOPPED: &str = "TtZX";
/// A thread in an uninterruptible sleep stops before it runs any code of the program again. The parent of a `vfork`
/// sleeps so for as long as its child is stopped.
const STOPPED_OR_IN_KERNEL: &str = "TtZXD";

/// Returns the descendants, parents first. Zombies are among them.
pub(super) fn members() -> Vec<Entry> {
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

/// Stops each descendant that is newer than `members` the moment that it is listed. A process that forks and exits
/// again and again outruns a signal that waits for the end of the listing.
pub(super) fn stop_newcomers(members: &[Entry]) {
    let mut known: BTreeSet<u32> = members.iter().map(|member| member.pid).collect();
    known.insert(std::process::id());
    let began = Instant::now();
    let pids = table::pids().into_iter().flatten();
    for pid in pids.take_while(|_| began.elapsed() < PARENT_TIMEOUT) {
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

/// Stops all descendants, and returns the name of one that runs on. The caller must not reap meanwhile: the zombies reveal a
/// process that forks and exits faster than a listing.
pub(super) fn pause() -> Option<String> {
    if !super::reaches_descendants() {
        send_to_group(Signal::STOP);
        return None;
    }
    let began = Instant::now();
    let (mut signalled, mut forbidden) = (BTreeSet::new(), BTreeSet::new());
    loop {
        let members = members();
        let parents: BTreeSet<u32> = members.iter().map(|member| member.parent).collect();
        let is_late = || began.elapsed() > PARENT_TIMEOUT;
        let states = if is_late() {
            stop_newcomers(&members);
            STOPPED_OR_IN_KERNEL
        } else {
            STOPPED
        };
        let mut is_settled = true;
        for member in &members {
            let is_new = signalled.insert((member.pid, member.started));
            if !is_new && (forbidden.contains(&member.pid) || member.has_only_threads_in(states)) {
                continue;
            }
            is_settled = false;
            if !send(member, Signal::STOP) {
                forbidden.insert(member.pid);
            }
            // A shell with job control would take a stopped child for one that has ended.
            while parents.contains(&member.pid)
                && !is_late()
                && !member.has_only_threads_in(STOPPED)
            {
                sleep(POLL_INTERVAL);
            }
        }
        if is_settled || began.elapsed() > SIGNAL_TIMEOUT {
            let runs = |member: &Entry| !member.has_only_threads_in(STOPPED_OR_IN_KERNEL);
            let running = members.iter().find(|member| runs(member));
            return running
                .or(members.last().filter(|_| !is_settled))
                .map(|member| member.name.clone());
        }
        sleep(POLL_INTERVAL.max(began.elapsed() / 20));
    }
}
