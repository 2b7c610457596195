//! Puts a cluster through something, and gives a verdict. The `harness` drives a live or a simulated cluster and
//! records the run; the other modules decide what happens in it, and judge it. They print nothing. This folder imports
//! `hosts`, `sim` and the folders below them, and each module imports only those below it.
//!
//! | module | contents |
//! |---|---|
//! | `hunt` | plays short schedules until one violates the promise, and writes it as a scenario |
//! | `compare` | measures all modes side by side |
//! | `scenario` | plays faults and expectations from a file |
//! | `chaos` | injects random faults under load, and judges the history |
//! | `load` | sends steady traffic and counts its answers, without a verdict |
//! | `serial_writes` | tells a client with one write at a time whether its read is stale |
//! | `harness` | runs a cluster through one interface, live or simulated, and records what happens |
//! | `record` | holds what a run of any checker has shown, and decides its verdict |

pub(crate) mod chaos;
pub(crate) mod compare;
pub(crate) mod harness;
pub(crate) mod hunt;
pub(crate) mod load;
pub(crate) mod record;
pub(crate) mod scenario;
pub(crate) mod serial_writes;
