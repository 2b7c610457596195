//! Output for people: event lines, tables, stories of simulated runs, and web pages.

pub(crate) mod board;
pub(crate) mod chaos;
pub(crate) mod compare;
pub(crate) mod entries;
pub(crate) mod faults;
pub(crate) mod history;
pub(crate) mod intervals;
pub(crate) mod junit;
pub(crate) mod lanes;
pub(crate) mod lines;
pub(crate) mod log_lines;
pub(crate) mod lost;
pub(crate) mod pace;
pub(crate) mod page;
pub(crate) mod results;
pub(crate) mod spacetime;
pub(crate) mod step;
mod step_events;
pub(crate) mod story;
pub(crate) mod table;
pub(crate) mod time;
