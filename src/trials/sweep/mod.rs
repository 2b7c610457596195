//! Tries every fault at every request of a user's client.
//!
//! [`runner`] first runs the command without faults. Its requests give the [`point`]s. Then the command runs on a fresh
//! cluster for each point, and [`run`] says what that run shows. Of a long test, [`shapes`] chooses some points.

pub(crate) mod point;
mod reaction;
mod repeats;
pub(crate) mod run;
pub(crate) mod runner;
pub(crate) mod shapes;
pub(crate) mod traffic;
