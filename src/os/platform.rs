//! Chooses between a mechanism of Linux and the portable one that macOS uses.
//!
//! Linux compiles both. `CLUSTER_PORTABLE=1` selects the portable ones there, so that the tests can run them.
//!
//! | job | Linux | portable |
//! |---|---|---|
//! | notice the end of a process | a pidfd | `ps` |
//! | tell an owner from a later process with its id | a pidfd | its start time in `ps` |
//! | notice a suspended process | `/proc` | `ps` |
//! | start a supervisor | `/proc/self/exe` | the path of this executable |
//! | signal a program's descendants | a subreaper and `/proc` | its process group |
//!
//! The switch leaves the features that only Linux has: namespaces, and the table of sockets.

use std::sync::LazyLock;

pub(super) const SWITCH: &str = "CLUSTER_PORTABLE";

pub(super) fn is_portable() -> bool {
    static IS_SWITCHED_ON: LazyLock<bool> =
        LazyLock::new(|| std::env::var_os(SWITCH).is_some_and(|value| value == "1"));

    !cfg!(target_os = "linux") || *IS_SWITCHED_ON
}
