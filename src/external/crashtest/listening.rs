//! Notices that a command has opened a port, for `--stop-when-listening`.
//!
//! We look before each request passes, and so no request of the serving application reaches the data.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::execution::Passages;
use crate::base::task;
use crate::external::points::command::Running;
use crate::hosts::cluster::requests::Passage;
use crate::os::process::table;
use crate::os::sockets;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How systems and frameworks word `EADDRINUSE`, in small letters.
const PORT_IS_TAKEN: [&str; 3] = ["address already in use", "address in use", "addrinuse"];

pub(super) struct Listening {
    pub(super) has_begun: CancellationToken,
    _watch: AbortOnDropHandle<()>,
}

/// Returns the ids of the command and of all its descendants.
pub(super) fn processes(running: &Running) -> Vec<u32> {
    let mut all = table::all().unwrap_or_default();
    let own = table::take_trees(&mut all, &running.process.ids());
    own.into_iter().map(|it| it.pid).collect()
}

pub(super) fn says_port_is_taken(line: &str) -> bool {
    let line = line.to_lowercase();
    let names_port = line.split(' ').any(|it| it == "port");
    PORT_IS_TAKEN.iter().any(|it| line.contains(it))
        || (names_port && line.contains("already in use"))
}

impl Listening {
    /// Returns the passages from before the command listens.
    pub(super) fn watch(running: Arc<Running>, passages: Passages) -> (Listening, Passages) {
        let ((sender, receiver), has_begun) = (unbounded_channel(), CancellationToken::new());
        let watch = task::spawn(watch(running, passages, sender, has_begun.clone()));
        let _watch = AbortOnDropHandle::new(watch);
        (Listening { has_begun, _watch }, receiver)
    }
}

async fn watch(
    running: Arc<Running>,
    mut passages: Passages,
    next: UnboundedSender<Passage>,
    has_begun: CancellationToken,
) {
    let mut known = HashSet::new();
    loop {
        let passage = match timeout(POLL_INTERVAL, passages.recv()).await {
            Ok(None) => return,
            passage => passage.ok().flatten(),
        };
        let open = sockets::listening().unwrap_or_default().into_iter();
        // The list of processes is slow to read, so only a new socket makes us read it.
        let new = Vec::from_iter(open.map(|it| it.inode).filter(|it| known.insert(*it)));
        let held = || processes(&running).into_iter().flat_map(sockets::held_by);
        if !new.is_empty() && held().any(|it| new.contains(&it)) {
            has_begun.cancel();
            // The request stays in the gate until the command is killed.
            return std::future::pending().await;
        }
        passage.into_iter().for_each(|it| drop(next.send(it)));
    }
}
