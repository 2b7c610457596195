//! Runs a user's command many times, with one fault in each run. This module gives no verdict.
//!
//! 1. The [`runner`] first runs the command without faults, which gives the [`baseline`]. Meanwhile [`urls`] finds the
//!    form of the server's URL that each command accepts.
//! 2. The requests of the baseline give the [`point`]s. [`selection`] chooses among them, in the order of [`priority`].
//! 3. The [`schedule`] tries those within the budget. For each, [`attempt`] repeats the run until the fault hits the
//!    right request.
//! 4. [`errors`] finds in the output of a failed run the line that states its error, and [`login`] explains a wrong
//!    password.
//!
//! [`data`] says whether a run starts with fresh data, or with what the last one left. [`further_runs`] limits the
//! runs without faults that confirm a failure.

pub(crate) mod attempt;
pub(crate) mod baseline;
pub(crate) mod command;
pub(crate) mod data;
pub(crate) mod errors;
pub(crate) mod further_runs;
pub(crate) mod login;
pub(crate) mod point;
mod priority;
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
