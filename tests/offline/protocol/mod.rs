//! Tests of the protocol without sockets or a clock.

mod figures;
mod identity;
mod late_messages;
mod links;
mod properties;
mod restarts;
mod safety;
mod scripts;
mod world;
