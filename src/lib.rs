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
//! Each node describes its HTTP API at `/openapi.json`. To try faults at the requests of a test, in any language,
//! run it under the program: `cluster sweep -- COMMAND`.
//!
//! The rest of the crate is that program. To change the code, start with the map in `src/README.md`.

#![cfg_attr(feature = "simulator-only", allow(unused))]
#![cfg_attr(not(feature = "simulator-only"), warn(unreachable_pub))]
#![allow(
    rustdoc::private_intra_doc_links,
    reason = "what `internals` exports is read in the source"
)]

#[cfg(windows)]
compile_error!(
    "cluster runs on Linux and macOS: it kills nodes by resetting \
    their sockets, which Windows does differently. Use WSL."
);

// With this feature, `base`, `replica` and `sim` come from a copy that has the deliberate bugs (`scripts/build.rs`).
#[cfg(feature = "planted")]
include!(concat!(env!("OUT_DIR"), "/planted.rs"));

#[cfg(not(feature = "planted"))]
mod base;
mod check;
#[cfg(not(feature = "simulator-only"))]
mod cli;
#[cfg(not(feature = "simulator-only"))]
mod client;
#[cfg(not(feature = "simulator-only"))]
mod external;
#[cfg(not(feature = "simulator-only"))]
mod front;
#[cfg(not(feature = "simulator-only"))]
mod hosts;
#[doc(hidden)]
pub mod internals;
mod model;
#[cfg(not(feature = "simulator-only"))]
mod os;
#[cfg(not(feature = "planted"))]
mod replica;
#[cfg(not(feature = "planted"))]
mod sim;
#[cfg(not(feature = "simulator-only"))]
mod stores;
#[cfg(not(feature = "simulator-only"))]
mod trials;

#[cfg(not(feature = "simulator-only"))]
#[doc(hidden)]
pub use cli::main;
#[cfg(not(feature = "simulator-only"))]
pub use front::testing::{
    TestCluster, TestClusterBuilder, TestClusterError, TestClusterErrorKind, TestEntry, TestMessage,
};
