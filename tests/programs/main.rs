//! Tests that need other programs: databases, Python and curl.
//!
//! `cargo test` leaves them out. `scripts/test` installs those programs, and runs these tests. After that, one file runs
//! with: `cargo test --test programs engines::redis::`.

#[path = "../support/docker_differences.rs"]
mod docker_differences;
#[path = "../support/docker_model/mod.rs"]
mod docker_model;
#[path = "../support/mod.rs"]
mod support;

mod chapter;
mod clients;
mod docker;
mod endings;
mod engines;
mod other_users;
mod readme;
mod schemas;
mod services;
mod shells;
mod students;
mod verdicts;
