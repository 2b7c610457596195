//! The built-in store, without sockets or clocks. A node is a state machine: `protocol` takes the time and an input,
//! applies committed entries to `kv`, and returns what to store and to send. A host or the simulator carries that out
//! in the order of `driver`, and stores it on a `disk`. So live and simulated nodes run the same code. This folder
//! imports only `base`, and each module imports only those below it.
//!
//! | module | contents |
//! |---|---|
//! | `driver` | the order in which a host carries out an `Output`: persist first, then send and reply |
//! | `disk` | write-ahead log and snapshots, in files or in memory |
//! | `multi_leader` | several leaders, timestamps and siblings as a pure state machine: `Replica` |
//! | `protocol` | elections and replication as a pure state machine: `Node::step(now, Input) -> Output` |
//! | `kv` | the deterministic key-value state machine |

pub(crate) mod disk;
pub(crate) mod driver;
pub(crate) mod kv;
pub(crate) mod multi_leader;
pub(crate) mod protocol;
