//! All that we know of outside stores, with one folder for each.
//!
//! A folder has a `StoreClient`, which executes operations on the nodes and probes them. A database may also have a
//! recipe that starts it, its [`contents`] for a crash test, and a reader of its protocol. `known` lists those.

pub(crate) mod contents;
pub(crate) mod etcd;
pub(crate) mod known;
pub(crate) mod postgres;
pub(crate) mod program;
pub(crate) mod redis;
pub(crate) mod routes;
