//! The commands that inject and heal faults.

mod catch_up;
mod history;
pub(super) mod inject;
pub(super) mod kill;
mod node_choice;
mod selection;
pub(super) mod settle;
pub(super) mod time;
pub(super) mod trigger;
