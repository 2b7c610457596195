//! What probes learn about one member beyond its status: the term that it leads, and its number of keys.
//!
//! Both can take long, so tasks find them out, and a probe waits only briefly.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use serde_json::json;
use tokio::time::timeout;

use super::connection::{CALL_TIMEOUT, Call, Connection, within};
use super::failure::{Failure, Refusal};
use super::json::{Range, Status, encode};
use super::key_range::KeyRange;
use crate::base::sync::Mutex;
use crate::base::task;
use crate::base::types::{Role, Term};

/// How long a probe waits for such a task.
const PROBE_WAIT: Duration = Duration::from_millis(100);
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(3);
/// Up to this number of keys, each probe that sees a new revision counts them.
const FEW_KEYS: u64 = 10_000;
/// With more keys, a pause of this many times its duration follows each count.
const COUNT_PAUSE_FACTOR: u32 = 30;
const FAILED_COUNT_PAUSE: Duration = Duration::from_secs(1);
/// No member reaches this term.
const NO_TERM: Term = Term::MAX;

pub(super) struct Member {
    pub(super) connection: Connection,
    /// etcd's id, from the first status.
    pub(super) id: OnceLock<u64>,
    /// Whether the last status came from another cluster.
    pub(super) is_foreign: AtomicBool,
    /// The latest term that it is known to lead.
    confirmed_term: AtomicU64,
    /// Locked during a confirmation, so that probes share one.
    confirming: tokio::sync::Mutex<()>,
    keys: Mutex<KeyCount>,
}

#[derive(Default)]
struct KeyCount {
    /// The revision that was counted. `None` before the first count.
    revision: Option<u64>,
    total: u64,
    /// No count begins before this time.
    paused_until: Option<Instant>,
}

impl KeyCount {
    /// Returns whether the caller must count `revision` now.
    fn begin(&mut self, revision: u64, now: Instant) -> bool {
        let is_paused = self.paused_until.is_some_and(|end| now < end);
        if is_paused || self.revision == Some(revision) {
            return false;
        }

        // A count that may take long runs alone. Its end replaces this pause.
        if self.revision.is_none() || self.total > FEW_KEYS {
            self.paused_until = Some(now + CALL_TIMEOUT);
        }
        true
    }

    fn finish(&mut self, revision: u64, total: u64, began: Instant, now: Instant) {
        self.revision = Some(revision);
        self.total = total;
        self.paused_until = None;

        if total > FEW_KEYS {
            // A paused process may have held up this count, so assume at most a microsecond for each key.
            let cost = (now - began).min(Duration::from_micros(total));
            self.paused_until = Some(now + cost * COUNT_PAUSE_FACTOR);
        }
    }
}

impl Member {
    pub(super) fn new(connection: Connection) -> Arc<Member> {
        Arc::new(Member {
            connection,
            id: OnceLock::new(),
            is_foreign: AtomicBool::new(false),
            confirmed_term: AtomicU64::new(NO_TERM),
            confirming: tokio::sync::Mutex::default(),
            keys: Mutex::default(),
        })
    }

    /// Reports a new leader as a candidate until its term is confirmed.
    ///
    /// A status has the term of the last applied entry. Until the winner of an election applies an entry of its own, it
    /// claims its predecessor's term, which would look like two leaders in one term.
    pub(super) async fn role(self: &Arc<Self>, status: &Status) -> Role {
        if !status.leads() {
            return Role::Follower;
        }

        let term = status.term;
        if !self.is_confirmed(term) {
            let member = self.clone();
            let confirm =
                task::spawn(async move { within(CONFIRM_TIMEOUT, member.confirm(term)).await });
            let _ = timeout(PROBE_WAIT, confirm).await;
        }

        if self.is_confirmed(term) {
            Role::Leader
        } else {
            Role::Candidate
        }
    }

    fn is_confirmed(&self, term: Term) -> bool {
        self.confirmed_term.load(Ordering::Relaxed) == term
    }

    /// After a linearizable read, the member has applied an entry of the current term.
    pub(super) async fn confirm(&self, term: Term) -> Result<(), Failure> {
        let _alone = self.confirming.lock().await;
        if self.is_confirmed(term) {
            return Ok(());
        }

        let read = Call::new(
            "kv/range",
            json!({ "key": encode([0]), "count_only": true }),
        );
        match self.connection.call::<Range>(read.needs_leader()).await {
            // etcd checks the user only after it has caught up.
            Ok(_)
            | Err(Failure::Refused(
                Refusal::Denied | Refusal::NeedsToken | Refusal::WrongPassword,
                _,
            )) => {}
            Err(failure) => return Err(failure),
        }

        let status = self.connection.status().await?;
        if status.leads() && status.term == term {
            self.confirmed_term.store(term, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Returns the latest count. etcd visits every key to count it, so the count of a large store lags.
    pub(super) async fn total_keys(
        self: &Arc<Self>,
        revision: u64,
        readable: &Arc<[KeyRange]>,
    ) -> u64 {
        let must_count = self.keys.lock().begin(revision, Instant::now());
        if must_count {
            let member = self.clone();
            let readable = readable.clone();
            let count = task::spawn(async move { member.recount(revision, &readable).await });
            let _ = timeout(PROBE_WAIT, count).await;
        }
        self.keys.lock().total
    }

    pub(super) async fn recount(&self, revision: u64, readable: &[KeyRange]) {
        let began = Instant::now();
        let counted = self.count(readable).await;

        let mut keys = self.keys.lock();
        let now = Instant::now();
        match counted {
            Ok(total) => keys.finish(revision, total, began, now),
            Err(_) => keys.paused_until = Some(now + FAILED_COUNT_PAUSE),
        }
    }

    async fn count(&self, readable: &[KeyRange]) -> Result<u64, Failure> {
        let mut total = 0;
        for range in readable {
            let call = Call::new("kv/range", range.count_request());
            total += self.connection.call::<Range>(call).await?.count;
        }
        Ok(total)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_store_pauses_between_counts() {
        let began = Instant::now();
        let ended = began + Duration::from_millis(10);

        for (total, pause) in [(FEW_KEYS, 0), (FEW_KEYS + 1, 300)] {
            let mut keys = KeyCount::default();
            assert!(keys.begin(1, began));
            assert!(!keys.begin(2, began), "the first count runs alone");

            keys.finish(1, total, began, ended);
            let resumes = ended + Duration::from_millis(pause);
            assert_eq!(keys.paused_until.unwrap_or(ended), resumes);
            assert!(!keys.begin(1, resumes), "this revision has its count");
            assert!(keys.begin(2, resumes));
        }
    }
}
