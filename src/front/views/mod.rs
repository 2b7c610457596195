//! Output for people: event lines, tables, stories of simulated runs, and web pages.

pub mod board;
pub mod chaos;
pub mod compare;
pub(crate) mod entries;
pub mod faults;
pub(crate) mod history;
pub mod intervals;
pub(crate) mod junit;
pub mod lanes;
pub mod lines;
pub(crate) mod log_lines;
pub mod lost;
pub(crate) mod pace;
pub mod page;
pub(crate) mod results;
pub mod spacetime;
pub(crate) mod step;
mod step_events;
pub mod story;
pub mod table;
pub(crate) mod time;
