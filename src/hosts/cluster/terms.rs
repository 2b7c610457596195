//! Fires the triggers that wait for a new term.
//!
//! No node tells us when it begins a term, so we ask. A task asks the selected nodes at short intervals. Where links
//! carry messages, each message of such a node also waits for that question, and for the fault that the answer fires.
//! So the fault is in place before the first message of the new term leaves.
//!
//! The task asks every 25 ms. On an engine, nothing else detects a new term, so its trigger can fire that much later.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::base::task::{self, join_few};
use crate::base::types::NodeId;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::requests::RequestWatch;
use crate::model::wire::triggers::{ClientRequest, Moment};

const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// A node may answer no question until its own request has an answer.
const PROBE_TIMEOUT: Duration = Duration::from_millis(250);

impl RequestWatch {
    /// Asks `nodes` for their terms for as long as the trigger `name` waits.
    pub(super) fn follow_terms(
        self: &Arc<Self>,
        name: String,
        nodes: Vec<NodeId>,
        host: Weak<dyn NodeHost>,
    ) {
        self.term_watches.fetch_add(1, Ordering::SeqCst);
        let watch = self.clone();
        task::spawn(async move {
            while watch.waits(&name) && host.strong_count() > 0 {
                sleep(POLL_INTERVAL).await;
                join_few(nodes.iter().map(|node| watch.before_message(node))).await;
            }
            drop(watch.firing.lock().await);
            watch.term_watches.fetch_sub(1, Ordering::SeqCst);
        });
    }

    pub(in crate::hosts) fn awaits_term(&self) -> bool {
        self.term_watches.load(Ordering::Relaxed) > 0
    }

    /// Returns when a message of `node` may leave.
    pub(crate) async fn before_message(self: &Arc<Self>, node: &NodeId) {
        if self.awaits_term() {
            // Boxed, so that the futures of all messages stay small.
            Box::pin(self.ask_for_term(node)).await;
        }
    }

    async fn ask_for_term(self: &Arc<Self>, node: &NodeId) {
        let term = match self.host_that_awaits_term(node) {
            Some(host) => timeout(PROBE_TIMEOUT, host.term_of(node))
                .await
                .ok()
                .flatten(),
            None => None,
        };
        let _firing = self.firing.lock().await;
        if let Some(term) = term {
            self.pass_event(Moment::Term, &ClientRequest::of_term(node, term))
                .await;
        }
    }
}
