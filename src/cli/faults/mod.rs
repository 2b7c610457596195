//! The commands that inject and heal faults.

pub(super) mod inject;
pub(super) mod kill;
pub(super) mod trigger;
