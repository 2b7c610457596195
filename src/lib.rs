//! A replicated key-value store for your tests, which boots in milliseconds and which you can break.
//!
//! [`TestCluster`] runs its nodes in the process of the test, each on a free port. Point your client at
//! [`urls`](TestCluster::urls), kill a node or cut the network, and see what the client does:
//!
//! ```
//! use cluster::TestCluster;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = TestCluster::builder().nodes(3).raft().start().await?;
//! let http = reqwest::Client::builder().no_proxy().build()?;
//! let key_at = |node: &str| format!("{}/key/name", cluster.url(node).unwrap());
//!
//! let first = cluster.leader().await?;
//! http.put(key_at(&first)).json("Alice").send().await?.error_for_status()?;
//!
//! cluster.kill(&first).await?;
//! let second = cluster.leader().await?;
//! cluster.revive(&first).await?;
//! cluster.wait("leader,equal").await?;
//!
//! let read: serde_json::Value = http.get(key_at(&second)).send().await?.json().await?;
//! assert_eq!(read["value"], "Alice");
//! # Ok(())
//! # }
//! ```
//!
//! Each node describes its HTTP API at `/openapi.json`. To try every fault at every request of a test, in any language,
//! run it under the program: `cluster sweep -- COMMAND`.
//!
//! The other modules are the parts of that program. They are public, but left out of these pages; `src/lib.rs` has a map.

// # Modules
//
// A module may import from its own layer and from lower ones, but no two modules import each other.
// `tests/architecture.rs` reads this table and checks that.
//
// | layer | module | contents |
// |---|---|---|
// | 0 | `types` | node ids, terms, log positions, modes, configuration |
// | 0 | `value` | keys and values |
// | 0 | `rng` | a seeded random generator |
// | 0 | `text` | escapes text for terminals; formats numbers and lists |
// | 0 | `shell` | builds the commands that hints suggest, and quotes them |
// | 0 | `task` | starts Tokio tasks |
// | 0 | `own_connections` | tells the connections of this process from those of other programs |
// | 0 | `check` | the checker of histories; it imports no other module, so it shares no bug with the store |
// | 0 | `mutants` | deliberate bugs for testing the tests |
// | 1 | `store` | the deterministic key-value state machine |
// | 1 | `event` | events that nodes and clusters report, and their description |
// | 2 | `protocol` | elections and replication as a pure state machine: `Node::step(now, Input) -> Output` |
// | 2 | `multi_leader` | several leaders, timestamps and siblings as a pure state machine: `Replica` |
// | 3 | `faults` | every `Fault` and its description; resolves targets such as `leader`; decides which messages are delayed, dropped or duplicated |
// | 3 | `storage` | write-ahead log and snapshots, in files or in memory |
// | 4 | `wire` | the JSON of the data API, the control API, and the messages between nodes |
// | 4 | `plan` | the operations and faults of a run, live or simulated; when its clients retry; what its history must satisfy |
// | 4 | `driver` | the order in which a host carries out an `Output`: persist first, then send and reply |
// | 4 | `engine` | the trait through which the control server uses a cluster |
// | 4 | `recording` | what happened to the nodes, as people look at it: its format, and the web page that shows it |
// | 4 | `process` | child processes that never outlive this one, and their output |
// | 4 | `registry` | state files, by which commands find a running cluster |
// | 4 | `server` | HTTP connections and their limits |
// | 5 | `runtime` | live nodes: Tokio tasks, each with a port and a disk |
// | 5 | `proxy` | carries the TCP connections of other programs' nodes, and applies the faults of links to their bytes |
// | 5 | `sim` | the same nodes in virtual time, and the model checker |
// | 5 | `client` | typed HTTP clients |
// | 5 | `monitor` | watches an engine: roles from probes, operations, lost writes |
// | 6 | `control` | the control server |
// | 6 | `engines` | other stores as processes, from recipes, or attached |
// | 6 | `sites` | multi-leader nodes: Tokio tasks, each with a port and a disk |
// | 6 | `harness` | runs a cluster through one interface, live or simulated, and records what happens |
// | 7 | `chaos` | injects random faults under load, and judges the history |
// | 7 | `scenario` | plays faults and expectations from a file |
// | 7 | `grade` | plays checks on a student's node side by side, and explains their failures |
// | 7 | `sweep` | the points at which a user's client meets a fault, and what each run shows |
// | 7 | `testing` | `TestCluster`, the library for tests in Rust |
// | 7 | `compare` | measures all modes side by side |
// | 8 | `views` | tables, event lines, explanations, web pages, and the board of `cluster watch` |
// | 9 | `cli` | one file for each command or family of commands; no other module imports it |
//
// # The course chapter
//
// Comments often mention *the course chapter*. The program keeps the HTTP API and the defaults of the key-value store
// in that chapter, and its nodes understand the chapter's programs: see `src/cli/exercise/README.md`.
//
// # Two paths through the code
//
// **A PUT.**
//
// 1. `cli/kv.rs` finds the leader and sends the request with `client/data.rs`.
// 2. The leader's HTTP server (`runtime/http/writes.rs`) passes it to the node's task (`runtime/node_task.rs`).
// 3. The task collects waiting inputs in a batch and steps the protocol with each. `protocol/writes.rs` adds an entry
//    to the log. The batch ends with a tick, in which `send_missing` in `protocol/leader.rs` makes the messages to the
//    followers.
// 4. The task carries out the `Output` of the batch in the order that `driver.rs` defines: it writes the entry to the
//    disk, and then sends messages and replies. With `async`, the client gets its reply now. With `--raft`, the
//    messages leave while the disk writes.
// 5. `runtime/transport.rs` queues the message for each follower, and `runtime/peer_sender.rs` posts it. There,
//    `runtime/http/internal.rs` passes it to the follower's task, and `protocol/follower.rs` appends the entry. The
//    follower writes it to its disk, and then answers on the same connection.
// 6. The answer is a new input of the leader's task (`on_ack` in `protocol/leader.rs`). With `quorum` and `sync`, the
//    protocol returns the reply once enough followers have answered (`acknowledge_writes` in `protocol/writes.rs`).
//
// **A kill.**
//
// 1. `cli/kill.rs` asks the control server (`control/mod.rs`), which knows the cluster only as an `Engine`
//    (`engine.rs`). `runtime/hosted.rs` passes the call to the host of the nodes (`runtime/task_host.rs`).
// 2. `kill_node` in `runtime/lifecycle.rs` ends the node's tasks, and keeps its disk and port in its slot
//    (`runtime/slot.rs`).
// 3. The other nodes hear no heartbeats. When the election timeout of one has passed, `tick` in `protocol/node.rs`
//    starts an election (`protocol/election/mod.rs`).
// 4. The winner runs `become_leader` in `protocol/leader.rs`, and its heartbeats make the others follow it
//    (`accept_leader` in `protocol/node.rs`).
//
// `protocol/README.md` ends with a table from questions, such as why a leader steps down, to functions.
//
// # Where to add things
//
// - **A fault**: see `Fault` in `faults/fault.rs`.
// - **A column of `cluster status`**: the protocol reports it in `Status`, or the host in the
//   node's view (`runtime/view.rs`). `runtime/http/reads.rs` copies it to `NodeDetail`, the
//   JSON of `GET /status`; its field needs `#[serde(default)]`, because older nodes do not send it.
//   `client/cluster_status.rs` joins the answers to rows and derives values such as `lag`. `views/table.rs` has the
//   columns, and `runtime/http/README.md` describes the JSON.
// - **A command**: a file in `cli`, a variant of `Command` in `cli/mod.rs`, its group in `cli/help.rs`, and a row in
//   the main README.

#[cfg(windows)]
compile_error!(
    "cluster runs on Linux and macOS: it kills nodes by resetting \
    their sockets, which Windows does differently. Use WSL."
);

#[doc(hidden)]
pub mod chaos;
#[doc(hidden)]
pub mod check;
#[doc(hidden)]
pub mod cli;
#[doc(hidden)]
pub mod client;
#[doc(hidden)]
pub mod compare;
#[doc(hidden)]
pub mod control;
#[doc(hidden)]
pub mod driver;
#[doc(hidden)]
pub mod engine;
mod engines;
#[doc(hidden)]
pub mod event;
#[doc(hidden)]
pub mod faults;
mod grade;
#[doc(hidden)]
pub mod harness;
mod monitor;
mod multi_leader;
#[doc(hidden)]
pub mod mutants;
mod own_connections;
#[doc(hidden)]
pub mod plan;
mod process;
#[doc(hidden)]
pub mod protocol;
mod proxy;
#[doc(hidden)]
pub mod recording;
#[doc(hidden)]
pub mod registry;
#[doc(hidden)]
pub mod rng;
#[doc(hidden)]
pub mod runtime;
#[doc(hidden)]
pub mod scenario;
#[doc(hidden)]
pub mod server;
mod shell;
#[doc(hidden)]
pub mod sim;
mod sites;
#[doc(hidden)]
pub mod storage;
#[doc(hidden)]
pub mod store;
mod sweep;
#[doc(hidden)]
pub mod task;
mod testing;
#[doc(hidden)]
pub mod text;
#[doc(hidden)]
pub mod types;
#[doc(hidden)]
pub mod value;
#[doc(hidden)]
pub mod views;
#[doc(hidden)]
pub mod wire;

pub use testing::{TestCluster, TestClusterBuilder, TestClusterError};
