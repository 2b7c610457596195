//! Tests that need a release build, so `cargo test` leaves them out: `cargo test --release --test release`.
//!
//! The model checker takes minutes without optimization. The traces must be those of the debug build.

mod exhaustive;
#[path = "../offline/sim/support.rs"]
#[expect(dead_code, reason = "other tests use the rest of it")]
mod support;
#[path = "../offline/sim/traces.rs"]
mod traces;
