//! `cargo run` builds quickly, because it leaves out the optimizer. A command whose speed matters says so.

use std::sync::Once;

use crate::cli::shared::{GlobalArgs, out};

const NOTE: &str =
    "note: this build has no optimization; `cargo run --release` is several times faster";

/// Prints the note at most once. With `--json`, a program reads standard error too.
pub(crate) fn note(global: &GlobalArgs) {
    static ONCE: Once = Once::new();

    if cfg!(unoptimized) && !global.json {
        ONCE.call_once(|| out::note(global, NOTE));
    }
}
