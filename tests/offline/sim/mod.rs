//! The simulator. Equal seeds give equal runs on every machine. Each mode keeps its promises, and its admitted
//! weaknesses are found.

mod command;
mod exhaustive;
mod guarantees;
mod known_violations;
mod slow;
mod support;
mod traces;
