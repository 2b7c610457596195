//! Tests without a live cluster: the protocol, the simulator, the checker, disks, and the rules of the code.
//!
//! They keep a core busy, so they are a program of their own, and do not delay the timers of the tests in `live`. To
//! run one folder: `cargo test --test offline sim::`.

#[path = "../support/docker_differences.rs"]
mod docker_differences;
#[path = "../support/docker_model/mod.rs"]
mod docker_model;
#[path = "../support/saved_page.rs"]
mod saved_page;

mod architecture;
mod check;
mod compose_plan;
mod corpus;
mod disk;
mod protocol;
mod sim;
mod story;
mod unused_flags;
