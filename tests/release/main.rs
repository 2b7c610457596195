//! Tests that need a release build, so `cargo test` leaves them out: `cargo test --release --test release`.
//! `scripts/test --long` is quicker: it compiles only the simulator that way, and reuses the dependencies of the other tests.
//!
//! The model checker takes minutes without optimization. The traces must be those of the debug build.

mod exhaustive;
#[path = "../offline/sim/support.rs"]
#[expect(dead_code, reason = "other tests use the rest of it")]
mod support;
#[path = "../offline/sim/traces.rs"]
mod traces;
