//! The `cluster` binary.

use std::process::ExitCode;

/// A fifth of the CPU time of a PUT is spent in the allocator, and this one is faster.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[cfg(not(feature = "simulator-only"))]
fn main() -> ExitCode {
    cluster::main()
}

#[cfg(feature = "simulator-only")]
fn main() -> ExitCode {
    eprintln!(
        "cluster: this build has the feature simulator-only, and no commands; build it without that feature"
    );
    ExitCode::FAILURE
}
