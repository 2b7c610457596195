//! The commands that read and write keys.

pub(super) mod dump;
mod election_wait;
pub(super) mod kv;
mod leader_finder;
pub(super) mod load;
mod put_input;
pub(super) mod reads;
pub(super) mod request;
