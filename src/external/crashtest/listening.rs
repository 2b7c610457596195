//! Notices that a command has opened a port, for `--stop-when-listening`.
//!
//! A server that migrates its data at startup opens its port when it is done. A task stands between the gate and the
//! crash test, and looks at the sockets of the command before it passes on each request. So no request of the serving
//! application reaches the data.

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
/// How systems and frameworks word `EADDRINUSE`, in lower case.
const PORT_IS_TAKEN: [&str; 3] = ["address already in use", "address in use", "addrinuse"];

pub(super) struct Listening {
    /// Is cancelled when the command has opened a port.
    pub(super) has_begun: CancellationToken,
    _task: AbortOnDropHandle<()>,
}

impl Listening {
    /// Starts to watch the command. The returned passages are those from before it listens.
    pub(super) fn watch(running: Arc<Running>, passages: Passages) -> (Listening, Passages) {
        let (sender, receiver) = unbounded_channel();
        let has_begun = CancellationToken::new();
        let forwarding = forward_until_listening(running, passages, sender, has_begun.clone());

        let listening = Listening {
            has_begun,
            _task: AbortOnDropHandle::new(task::spawn(forwarding)),
        };
        (listening, receiver)
    }
}

async fn forward_until_listening(
    running: Arc<Running>,
    mut passages: Passages,
    next: UnboundedSender<Passage>,
    has_begun: CancellationToken,
) {
    let mut known_sockets = HashSet::new();

    loop {
        // The command may also open its port without a further request.
        let passage = match timeout(POLL_INTERVAL, passages.recv()).await {
            Ok(Some(passage)) => Some(passage),
            Ok(None) => return,
            Err(_elapsed) => None,
        };

        if has_new_port(&running, &mut known_sockets) {
            has_begun.cancel();
            // The request stays in the gate until the command is killed.
            return std::future::pending().await;
        }

        if let Some(passage) = passage {
            // Without a receiver, the passage is dropped, which lets it pass.
            let _ = next.send(passage);
        }
    }
}

/// Whether the command holds a listening socket whose inode is not yet among the `known` ones. Adds all new inodes.
fn has_new_port(running: &Running, known: &mut HashSet<u64>) -> bool {
    let mut new = Vec::new();
    for socket in sockets::listening().unwrap_or_default() {
        if known.insert(socket.inode) {
            new.push(socket.inode);
        }
    }

    // The list of processes is slow to read, so only a new socket makes us read it.
    if new.is_empty() {
        return false;
    }
    let mut held = processes(running).into_iter().flat_map(sockets::held_by);
    held.any(|inode| new.contains(&inode))
}

/// Returns the ids of the command and of all its descendants.
pub(super) fn processes(running: &Running) -> Vec<u32> {
    let mut all = table::all().unwrap_or_default();
    let own = table::take_trees(&mut all, &running.process.ids());
    own.into_iter().map(|process| process.pid).collect()
}

/// Whether a line of output reports `EADDRINUSE`, also in words such as `Port 8080 was already in use`.
pub(super) fn says_port_is_taken(line: &str) -> bool {
    let line = line.to_lowercase();
    let names_port = line.split(' ').any(|word| word == "port");

    PORT_IS_TAKEN.iter().any(|wording| line.contains(wording))
        || (names_port && line.contains("already in use"))
}
