//! The commands that inject and heal faults.

mod catch_up;
pub(super) mod inject;
pub(super) mod kill;
mod node_choice;
mod selection;
pub(super) mod settle;
pub(super) mod time;
pub(super) mod trigger;
