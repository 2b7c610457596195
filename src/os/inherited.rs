//! Closes the file descriptors that this process has inherited, apart from its three standard streams.
//!
//! Rust opens every descriptor with `FD_CLOEXEC`, and an inherited one cannot have that flag.

use std::fs;
use std::os::fd::RawFd;

use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use tracing::debug;

use crate::base::debug_log::OrLog;

const FIRST_AFTER_STDERR: RawFd = 3;

/// Call this before another thread opens a socket, because macOS sets the flag in a second step.
pub(crate) fn close_descriptors() {
    let Ok(entries) = fs::read_dir("/dev/fd").or_else(|_| fs::read_dir("/proc/self/fd")) else {
        return debug!("this system does not list the descriptors of a process");
    };
    let names = entries.flatten().map(|entry| entry.file_name());
    let descriptors = Vec::from_iter(names.filter_map(|name| name.to_str()?.parse().ok()));

    for descriptor in descriptors {
        if descriptor >= FIRST_AFTER_STDERR && is_inherited(descriptor) {
            nix::unistd::close(descriptor).or_log("close an inherited descriptor");
        }
    }
}

fn is_inherited(descriptor: RawFd) -> bool {
    let flags = fcntl(descriptor, FcntlArg::F_GETFD).map(FdFlag::from_bits_truncate);
    flags.is_ok_and(|flags| !flags.contains(FdFlag::FD_CLOEXEC))
}
