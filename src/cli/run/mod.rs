//! The commands that start, show, change and stop a cluster.

pub(super) mod attach;
mod background_log;
mod copies;
pub(super) mod detach;
pub(super) mod down;
pub(super) mod engines;
pub(super) mod ls;
pub(super) mod members;
pub(super) mod node;
pub(super) mod open;
mod owner;
pub(super) mod restart;
pub(super) mod save;
pub(super) mod start;
pub(super) mod started;
pub(super) mod status;
pub(super) mod stop;
pub(super) mod turn;
pub(super) mod up;
pub(super) mod up_command;
mod up_log;
pub(super) mod wait;
pub(super) mod watch;
