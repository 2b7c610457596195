//! Tells how much memory the data of a command may take. Rust aborts a program whose allocation fails, so a command
//! that reads a large input compares an estimate with this limit first.

use rustix::process::{Resource, getrlimit};

/// Returns `None` without `ulimit -v`. A third of the addresses stays free for the program and for lists that grow.
pub(crate) fn limit() -> Option<u64> {
    let addresses = getrlimit(Resource::As).current?;
    Some(addresses / 3 * 2)
}
