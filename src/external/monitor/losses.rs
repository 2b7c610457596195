//! Reads the acknowledged writes back after a change of leader, and decides which of them are evidently lost.
//!
//! The check begins when the running nodes agree on a leader. The latest acknowledged write of a key is lost if:
//!
//! 1. All nodes run, and on each the key is absent or has the value of an earlier write.
//! 2. No concurrent write, and no write with an unknown outcome, explains that state (`ledger`).
//! 3. No later leader can have received the write: a fault blocked the link, that leader already led when the write
//!    began, or it began to lead with a wiped disk.
//!
//! The third condition is needed because we do not see other clients, and one of them may have deleted the key. Without
//! it, the key counts only as changed. While the node that acknowledged the write is dead, the write counts as missing.
//!
//! If another client deletes a key after such a fault, we wrongly report it as lost. The ledger holds about 40,000
//! writes. Imports and the writes to an attached cluster are not checked.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, SystemTime};

use futures_util::{StreamExt, stream};
use tokio::time::{sleep, timeout};

use crate::base::event::{Event, KEYS_NAMED, Loss, LostWrite};
use crate::base::text::rfc3339;
use crate::base::types::{EntryId, NodeId};
use crate::base::value::Key;
use crate::external::monitor::ledger::{Comparison, Write, digest};
use crate::external::monitor::roles::{LeaderPeriod, Roles};
use crate::external::monitor::{PROBE_INTERVAL, PROBE_TIMEOUT, Shared, State};
use crate::model::losses::explained::{MAX_EXPLAINED, summarize};
use crate::model::losses::push_latest;
use crate::model::wire::control::{LostTotals, MissingWrites};
use crate::model::wire::data::Consistency;
use crate::model::wire::lost::{Cause, ExplainedLoss, LostWrites, UncheckedWrites};

/// Few enough to leave the store to its clients.
const CONCURRENT_READS: usize = 4;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct Findings {
    count: u64,
    /// The latest lost writes, and when each was found.
    explained: VecDeque<(ExplainedLoss, SystemTime)>,
    missing: Option<MissingWrites>,
    changed: u64,
    changed_keys: VecDeque<Key>,
    /// The change of leader that `waiting` belongs to.
    leader_change: Option<SystemTime>,
    /// The writes from before that change which are not checked yet.
    waiting: Vec<Write>,
}

/// The running nodes while they agree on a leader.
struct Settled {
    leader: NodeId,
    running: Vec<NodeId>,
    dead: Vec<NodeId>,
    changes: u64,
}

enum Finding {
    Kept,
    /// The key differs, and another client may have changed it.
    Changed,
    Gone(Cause),
}

pub(super) async fn watch(shared: &Shared) {
    // The state of the roles in which another check would find nothing new.
    let mut checked = None;
    while shared.tracks_losses() {
        sleep(PROBE_INTERVAL).await;
        let Some(settled) = shared.settled().filter(|now| checked != Some(now.changes)) else {
            continue;
        };
        if shared.check(&settled).await {
            checked = Some(settled.changes);
        } else {
            sleep(RETRY_INTERVAL).await;
        }
    }
}

impl Shared {
    fn settled(&self) -> Option<Settled> {
        let nodes = self.nodes();
        let ids = |dead| {
            let selected = nodes.iter().filter(|node| node.is_dead() == dead);
            selected.map(|node| node.id.clone()).collect::<Vec<_>>()
        };
        let (running, roles) = (ids(false), &self.state().roles);
        let leader = roles.agreed_leader(&running)?;
        let settled = Settled {
            leader,
            running,
            dead: ids(true),
            changes: roles.changes,
        };
        nodes.iter().all(|node| !node.paused).then_some(settled)
    }

    /// Checks the waiting writes. Returns whether the nodes gave a clear answer for each.
    async fn check(&self, settled: &Settled) -> bool {
        let writes = self.state().waiting().to_vec();
        let checks = stream::iter(writes).map(|write| async move {
            let finding = self.check_write(&write, settled).await;
            (write, finding)
        });
        let results: Vec<_> = checks.buffered(CONCURRENT_READS).collect().await;
        let is_complete = results.iter().all(|(_, finding)| finding.is_some());
        let mut state = self.state();
        if state.roles.changes != settled.changes {
            return false;
        }
        for ((node, _), loss) in state.conclude(results, settled) {
            self.core.events.add_checked(node, Event::Lost(loss));
        }
        is_complete
    }

    /// Returns `None` if a node does not answer, or differs from the leader.
    async fn check_write(&self, write: &Write, settled: &Settled) -> Option<Finding> {
        if self.state().roles.changes != settled.changes {
            return None;
        }
        let reads = &self.capabilities.reads;
        let stored = self
            .read(&settled.leader, &write.key, *reads.last()?)
            .await?;
        match self.state().ledger.compare(write, stored) {
            Comparison::Kept => return Some(Finding::Kept),
            Comparison::Foreign => return Some(Finding::Changed),
            Comparison::RolledBack => {}
        }
        if reads.contains(&Consistency::Local) {
            for node in &settled.running {
                let own = self.read(node, &write.key, Consistency::Local).await;
                own.filter(|own| *own == stored)?;
            }
        }
        let cause = self.cause(write, &self.state().roles);
        Some(cause.map_or(Finding::Changed, Finding::Gone))
    }

    /// Returns the digest of the value, if the node answers.
    async fn read(&self, node: &NodeId, key: &Key, level: Consistency) -> Option<Option<u64>> {
        let answer = timeout(PROBE_TIMEOUT, self.observer.get(node, key, level)).await;
        Some(answer.ok()?.ok()?.map(|(value, _)| digest(&value)))
    }

    /// Returns why no later leader can have had the write. Without such a cause, an unseen delete explains it too.
    fn cause(&self, write: &Write, roles: &Roles) -> Option<Cause> {
        let present = roles
            .periods
            .iter()
            .rfind(|period| period.until.is_none())?;
        if present.wiped.is_some_and(|at| at > write.began) {
            return Some(Cause::StaleLeader {
                leader: present.node.clone(),
            });
        }
        let own = roles.period_at(&write.node, write.began)?;
        let end = own.until.filter(|_| present.node != own.node)?;
        let is_later = |other: &&LeaderPeriod| {
            other.node != own.node && other.until.is_none_or(|until| until > end)
        };
        let later = roles.periods.iter().filter(is_later);
        let causes: Option<Vec<Cause>> =
            later.map(|next| self.obstacle(write, end, next)).collect();
        causes?.into_iter().next()
    }

    /// Returns what kept the write from `next`. The node that acknowledged it led until `end`.
    fn obstacle(&self, write: &Write, end: SystemTime, next: &LeaderPeriod) -> Option<Cause> {
        let link = [&write.node, &next.node];
        let fault = |sent, until| self.core.events.blocking_fault(link, sent, until);
        if write.began < next.since {
            return fault(write.began, next.since.min(end));
        }
        // A leader copies nothing from another one, but a node that has just stepped down may pass a write on.
        let not_copied = Cause::NotCopied {
            leader: next.node.clone(),
        };
        (!self.capabilities.forwards_writes)
            .then(|| fault(next.since, next.since).unwrap_or(not_copied))
    }
}

impl State {
    /// Returns the writes that need a check. Each change of leader puts all earlier writes at risk again.
    fn waiting(&mut self) -> &[Write] {
        let change = self.roles.last_leader_change();
        if self.findings.leader_change != change {
            let earlier = self
                .ledger
                .latest()
                .filter(|write| Some(write.began) <= change);
            self.findings.waiting = earlier.cloned().collect();
            self.findings.waiting.sort_by_key(|write| write.number);
            self.findings.leader_change = change;
        }
        &self.findings.waiting
    }

    /// Records the results of a check. Returns the new losses by the node that acknowledged them and their cause.
    fn conclude(
        &mut self,
        results: Vec<(Write, Option<Finding>)>,
        settled: &Settled,
    ) -> BTreeMap<(NodeId, String), Loss> {
        let mut losses: BTreeMap<_, Loss> = BTreeMap::new();
        (self.findings.waiting, self.findings.missing) = (Vec::new(), None);
        for (write, finding) in results {
            match finding {
                Some(Finding::Kept) => {}
                Some(Finding::Changed) => {
                    self.ledger.close(&write.key, write.number);
                    self.findings.changed += 1;
                    push_latest(&mut self.findings.changed_keys, write.key, KEYS_NAMED);
                }
                Some(Finding::Gone(cause)) if settled.dead.is_empty() => {
                    let lost = self.add_loss(write, cause);
                    let loss = losses
                        .entry((lost.entry.leader.clone(), lost.because.clone()))
                        .or_default();
                    loss.count += 1;
                    loss.writes
                        .extend((loss.writes.len() < KEYS_NAMED).then(|| named(&lost)));
                    (loss.to, loss.because) = (Some(settled.leader.clone()), Some(lost.because));
                }
                Some(Finding::Gone(_)) if settled.dead.contains(&write.node) => {
                    self.findings.add_missing(write)
                }
                Some(Finding::Gone(_)) | None => self.findings.waiting.push(write),
            }
        }
        losses
    }

    fn add_loss(&mut self, write: Write, cause: Cause) -> ExplainedLoss {
        self.ledger.close(&write.key, write.number);
        let period = self.roles.period_at(&write.node, write.began);
        let lost = ExplainedLoss {
            entry: EntryId {
                index: 0,
                term: period.map_or(0, |period| period.term),
                leader: write.node,
                incarnation: 0,
            },
            key: write.key,
            value: write.preview,
            acknowledged_at: rfc3339(write.acknowledged.map_or(write.began, |(_, at)| at)),
            discarded: Vec::new(),
            because: match &cause {
                Cause::StaleLeader { leader } => {
                    format!("{leader} led with a wiped disk, and the other nodes copied its data")
                }
                cause => cause.to_string(),
            },
            cause,
            prevention: None,
        };
        self.findings.count += 1;
        push_latest(
            &mut self.findings.explained,
            (lost.clone(), SystemTime::now()),
            MAX_EXPLAINED,
        );
        lost
    }

    pub(super) fn unchecked_writes(&mut self) -> UncheckedWrites {
        UncheckedWrites {
            waiting: self.waiting().len() as u64,
            changed: self.findings.changed,
            changed_keys: self.findings.changed_keys.iter().cloned().collect(),
            forgotten: self.ledger.forgotten,
        }
    }
}

fn named(lost: &ExplainedLoss) -> LostWrite {
    LostWrite {
        key: lost.key.clone(),
        entry: None,
    }
}

impl Findings {
    /// Adds a write that its dead leader may still bring back.
    fn add_missing(&mut self, write: Write) {
        let missing = self.missing.get_or_insert_default();
        missing.count += 1;
        if !missing.nodes.contains(&write.node) {
            missing.nodes.push(write.node.clone());
        }
        self.waiting.push(write);
    }

    pub(super) fn totals(&self) -> LostTotals {
        let latest = self
            .explained
            .range(self.explained.len().saturating_sub(KEYS_NAMED)..);
        LostTotals {
            count: self.count,
            writes: latest.map(|(lost, _)| named(lost)).collect(),
            missing: self.missing.clone(),
            gone: None,
        }
    }

    pub(super) fn explain(&self, key: Option<&str>) -> LostWrites {
        summarize(&self.explained, self.count, key, |_| None)
    }
}
