//! What live and simulated clusters share. A `plan` says which operations and `faults` a run has, a `recording` says
//! what the nodes did, and `wire` is the JSON in which both travel. These are descriptions; `hosts` and `sim` carry
//! them out. This folder imports `replica`, `check` and `base`, and each module imports only those below it.
//!
//! | module | contents |
//! |---|---|
//! | `host` | what a host of nodes takes and returns: callers, results and errors of changes |
//! | `journal` | the inputs of a repeatable run, and the script that repeats them |
//! | `given_logs` | the logs with which the nodes of `up --logs` begin |
//! | `losses` | counts lost writes, and finds their causes |
//! | `recording` | what happened to the nodes, as people look at it, and its format |
//! | `stale_read` | the rule by which a read is stale |
//! | `safety` | the safety properties of Raft, and the functions that check them |
//! | `plan` | the operations and faults of a run; when its clients retry; what its history must satisfy |
//! | `wire` | the JSON of the data API, the control API, and the messages between nodes |
//! | `faults` | every `Fault` and its description; resolves targets such as `leader`; decides the fate of each message |

pub(crate) mod faults;
pub(crate) mod given_logs;
pub(crate) mod host;
pub(crate) mod journal;
pub(crate) mod losses;
pub(crate) mod plan;
pub(crate) mod recording;
pub(crate) mod safety;
pub(crate) mod stale_read;
pub(crate) mod wire;
