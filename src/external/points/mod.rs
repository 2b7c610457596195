//! Runs a user's command many times, with one fault in each run. This module gives no verdict.
//!
//! The [`runner`] first runs the command without faults. Its requests give the [`point`]s, and [`selection`] puts them
//! in order. The [`schedule`] tries those within the budget. For each, `attempt` repeats the run until the fault meets the
//! right request. [`data`] says whether a run starts with fresh data, or with what the last one left.
//! [`errors`] finds in the output of a failed run the line that states its error. [`urls`] finds the form of the
//! server's URL that each command accepts.

pub(crate) mod attempt;
pub(crate) mod command;
pub(crate) mod data;
pub(crate) mod errors;
pub(crate) mod point;
pub(crate) mod run;
pub(crate) mod runner;
pub(crate) mod schedule;
pub(crate) mod selection;
mod set_up;
mod shapes;
#[cfg(test)]
pub(crate) mod test_log;
pub(crate) mod traffic;
pub(crate) mod urls;
