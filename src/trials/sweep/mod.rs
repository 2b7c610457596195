//! The points of a sweep, and what its runs show. `cli/sweep` runs the clusters and the command.
#![doc = include_str!("README.md")]

pub(crate) mod point;
mod reaction;
pub(crate) mod run;
pub(crate) mod traffic;
