//! `/api/output` and `/api/errors`: what the processes of the nodes have printed.
//!
//! A command that follows the output asks for it again and again. The cluster may stop between two of its requests, so
//! the server waits until each follower has the last line.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::extract::State;
use axum::response::Response;
use http::StatusCode;
use serde::Deserialize;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::front::control::Shared;
use crate::front::control::input::Query;
use crate::front::control::response::json;
use crate::hosts::cluster::host::NodeHost;

/// The most lines in one answer.
const PAGE: usize = 1000;

/// A follower that has not asked for this long has ended, or is stuck.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(5);

/// The latest request of each follower, by its process id.
#[derive(Default)]
pub(super) struct Followers(watch::Sender<BTreeMap<u64, Progress>>);

#[derive(Clone, Copy)]
struct Progress {
    /// The last line that the follower was sent.
    seq: u64,
    asked: Instant,
}

impl Followers {
    fn note(&self, follower: u64, seq: u64) {
        let asked = Instant::now();

        self.0.send_modify(|followers| {
            followers.retain(|_, progress| progress.asked + FOLLOWER_TIMEOUT > asked);
            followers.insert(follower, Progress { seq, asked });
        });
    }

    /// Returns once each follower has all output of `host`, or has timed out.
    pub(super) async fn catch_up(&self, host: &dyn NodeHost) {
        let Some(processes) = host.process_control() else {
            return;
        };

        let mut followers = self.0.subscribe();
        let last_request = followers.borrow().values().map(|it| it.asked).max();
        let Some(last_request) = last_request else {
            return;
        };

        let has_all = |progress: &Progress| processes.output_after(progress.seq, 1).is_empty();
        let caught_up = followers.wait_for(|followers| followers.values().all(has_all));

        if timeout_at(last_request + FOLLOWER_TIMEOUT, caught_up)
            .await
            .is_err()
        {
            tracing::debug!("a follower has missed the end of the output");
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OutputQuery {
    from: Option<u64>,
    follower: Option<u64>,
}

pub(super) async fn errors(State(shared): Shared) -> Response {
    let processes = shared.host.process_control();
    let errors = processes.map(|processes| processes.errors());

    json(StatusCode::OK, &errors.unwrap_or_default())
}

pub(super) async fn lines(State(shared): Shared, Query(query): Query<OutputQuery>) -> Response {
    let seq = query.from.unwrap_or(0);
    let processes = shared.host.process_control();
    let lines = processes.map(|processes| processes.output_after(seq, PAGE));
    let lines = lines.unwrap_or_default();

    if let Some(follower) = query.follower {
        let sent = lines.last().map_or(seq, |line| line.seq);
        shared.followers.note(follower, sent);
    }

    json(StatusCode::OK, &lines)
}
