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

const PROBE_WAIT: Duration = Duration::from_millis(100);
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(3);
/// Up to this number of keys, each probe that sees a new revision counts them.
const FEW_KEYS: u64 = 10_000;
/// With more keys, a pause of this many times its duration follows each count.
const COUNT_PAUSE_FACTOR: u32 = 30;
const FAILED_COUNT_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Member {
    pub(super) connection: Connection,
    /// etcd's id, from the first status.
    pub(super) id: OnceLock<u64>,
    /// Whether the last status came from another cluster.
    pub(super) is_foreign: AtomicBool,
    confirmed_term: AtomicU64,
    confirming: tokio::sync::Mutex<()>,
    keys: Mutex<KeyCount>,
}

#[derive(Default)]
struct KeyCount {
    /// `None` before the first count.
    revision: Option<u64>,
    total: u64,
    paused_until: Option<Instant>,
}

impl Member {
    pub(super) fn new(connection: Connection) -> Arc<Member> {
        Arc::new(Member {
            connection,
            id: OnceLock::new(),
            is_foreign: AtomicBool::new(false),
            confirmed_term: AtomicU64::new(u64::MAX),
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
        let (member, term) = (self.clone(), status.term);
        if !self.is_confirmed(term) {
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
        if self.begins_count(revision) {
            let (member, readable) = (self.clone(), readable.clone());
            let count = task::spawn(async move { member.recount(revision, &readable).await });
            let _ = timeout(PROBE_WAIT, count).await;
        }
        self.keys.lock().total
    }

    fn begins_count(&self, revision: u64) -> bool {
        let (mut keys, now) = (self.keys.lock(), Instant::now());
        let is_due =
            keys.revision != Some(revision) && keys.paused_until.is_none_or(|end| end <= now);
        if is_due && (keys.revision.is_none() || keys.total > FEW_KEYS) {
            keys.paused_until = Some(now + CALL_TIMEOUT);
        }
        is_due
    }

    pub(super) async fn recount(&self, revision: u64, readable: &[KeyRange]) {
        let start = Instant::now();
        let counted = self.count(readable).await;
        let (mut keys, now) = (self.keys.lock(), Instant::now());
        let Ok(total) = counted else {
            keys.paused_until = Some(now + FAILED_COUNT_PAUSE);
            return;
        };
        // A count that a paused process has held up says nothing about the cost of the next one.
        let cost = (now - start).min(Duration::from_micros(total));
        let paused_until = (total > FEW_KEYS).then(|| now + cost * COUNT_PAUSE_FACTOR);
        *keys = KeyCount {
            revision: Some(revision),
            total,
            paused_until,
        };
    }

    async fn count(&self, readable: &[KeyRange]) -> Result<u64, Failure> {
        let mut total = 0;
        for range in readable {
            let mut request = range.request();
            request["count_only"] = true.into();
            total += self
                .connection
                .call::<Range>(Call::new("kv/range", request))
                .await?
                .count;
        }
        Ok(total)
    }
}
