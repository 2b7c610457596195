//! The commands that give a verdict. The folder `trials` decides it, and they print it.

pub(super) mod chaos;
pub(super) mod check;
pub(super) mod compare;
pub(super) mod crashtest;
pub(super) mod lost;
pub(super) mod run;
pub(super) mod sim;
pub(super) mod sweep;
