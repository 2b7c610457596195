//! The trial of a pair, on a live cluster or in virtual time: reads right after writes, leaders
//! killed during writes, and nodes killed one by one.

use crate::base::types::{Mode, NodeId};
use crate::base::value::{Key, Value};
use crate::model::faults::target::Target;
use crate::model::faults::{DiskDamage, Fault, LinkFault, MessageClass};
use crate::model::plan::Micros;
use crate::model::wire::data::Consistency;
use crate::trials::compare::REPLICATION_DELAY;
use crate::trials::compare::findings::{Availability, Findings};
use crate::trials::harness::cluster_driver::{
    ClusterDriver, FaultHandle, OperationKind, OperationResult,
};
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::settle::{SETTLE_TIMEOUT, settle};
use crate::trials::scenario::Setup;
use crate::trials::serial_writes::SerialWrites;

const POLL_INTERVAL: Micros = 5_000;

/// A write that is not acknowledged within this time after a leader's death counts as never
/// acknowledged.
pub(crate) const FAILOVER_TIMEOUT: Micros = 2_000_000;

/// Number of writes before the leader is killed.
pub(crate) const WRITES: usize = 5;

/// Number of reads right after a write.
const READS: usize = 8;

/// Attempts for each kind of operation while nodes are dead.
const TRIES: usize = 2;

/// Number of operations that are timed without load.
const CALLS: usize = 20;

pub(super) struct Trial<D> {
    driver: D,
    mode: Mode,
    nodes: usize,
    written: usize,
}

impl<D: ClusterDriver> Trial<D> {
    pub(super) fn new(driver: D, setup: &Setup) -> Trial<D> {
        Trial {
            driver,
            mode: setup.mode,
            nodes: setup.nodes,
            written: 0,
        }
    }

    /// Runs the whole trial, in which `deaths` leaders die.
    pub(super) async fn play(
        mut self,
        deaths: usize,
        findings: &mut Findings,
    ) -> Result<(), String> {
        self.read_at_once(findings).await?;
        for _ in 0..deaths {
            self.kill_the_leader(findings).await?;
        }
        self.kill_one_by_one(findings).await?;
        match self.driver.violation() {
            None => Ok(()),
            Some((invariant, what)) => Err(format!("{invariant} does not hold: {what}")),
        }
    }

    /// Measures the response times of writes and reads without load.
    pub(super) async fn time_calls(&mut self, findings: &mut Findings) -> Result<(), String> {
        let leader = self.settle().await?;
        let (mut puts, mut gets) = (Vec::new(), Vec::new());
        for _ in 0..CALLS {
            let started = self.driver.now();
            let key = self.put(&leader).await;
            let written = self.driver.now();
            let key = key.ok_or("a write without load was not acknowledged")?;
            let operation = OperationKind::Read(Consistency::Local);
            self.driver.execute(&leader, &key, &operation).await;
            puts.push(written - started);
            gets.push(self.driver.now() - written);
        }
        findings.put.add(puts);
        findings.get.add(gets);
        Ok(())
    }

    /// Reads each write at once, from a follower and with the strongest consistency of the pair.
    async fn read_at_once(&mut self, findings: &mut Findings) -> Result<(), String> {
        let leader = self.settle().await?;
        let delay_fault = self.delay_replication(&leader).await?;
        let observed = self.driver.observe().await?;
        let others = observed.nodes.iter().map(|node| &node.id);
        let followers: Vec<&NodeId> = others.filter(|id| **id != leader).collect();
        let key = Key::new("read-at-once");
        let mut writes = SerialWrites::default();
        for n in 0..READS {
            let value = Value::string(&n.to_string());
            let write = OperationKind::Put(value.clone(), None);
            let result = self.driver.execute(&leader, &key, &write).await;
            writes.add(Some(value.as_str()), result.outcome());
            if !matches!(result, OperationResult::Applied(_)) {
                continue;
            }
            let follower = followers[n % followers.len()];
            let is_stale = |result: &OperationResult| {
                let read_value = match result {
                    OperationResult::Value(value) => value.as_ref().map(|(value, _)| value),
                    OperationResult::NotFound => None,
                    _ => return None,
                };
                Some(writes.is_stale(read_value.map(Value::as_str)))
            };
            let copy = OperationKind::Read(Consistency::Local);
            if let Some(stale) = is_stale(&self.driver.execute(follower, &key, &copy).await) {
                findings.stale.reads += 1;
                findings.stale.stale += usize::from(stale);
            }
            let (strongest, at) = self.strongest(&leader, follower);
            if let Some(stale) = is_stale(&self.driver.execute(&at, &key, &strongest).await) {
                findings.stale.strongest_reads += 1;
                findings.stale.strongest_stale += usize::from(stale);
            }
        }
        self.driver.heal(&delay_fault.names).await
    }

    /// Returns the strongest read of the mode and the node to send it to. Linearizable reads work
    /// on any node.
    fn strongest(&self, leader: &NodeId, follower: &NodeId) -> (OperationKind, NodeId) {
        match self.mode.is_linearizable() {
            true => (
                OperationKind::Read(Consistency::Linearizable),
                follower.clone(),
            ),
            false => (OperationKind::Read(Consistency::Leader), leader.clone()),
        }
    }

    /// Kills a leader while its replication is delayed, and measures the time until another leader
    /// acknowledges a write. Then revives it and counts the acknowledged writes that were lost.
    async fn kill_the_leader(&mut self, findings: &mut Findings) -> Result<(), String> {
        let leader = self.settle().await?;
        let delay_fault = self.delay_replication(&leader).await?;
        let mut acknowledged = Vec::new();
        for _ in 0..WRITES {
            acknowledged.extend(self.put(&leader).await);
        }
        let died_at = self.driver.now();
        self.driver.kill(&leader, DiskDamage::None).await?;
        self.driver.heal(&delay_fault.names).await?;
        let first_write = self.put_somewhere(died_at + FAILOVER_TIMEOUT).await?;
        let failover_time = first_write.as_ref().map(|_| self.driver.now() - died_at);
        let failover_time =
            failover_time.filter(|failover_time| *failover_time <= FAILOVER_TIMEOUT);
        acknowledged.extend(first_write);
        findings.failover.add(failover_time);
        self.driver.revive(&leader, false).await?;
        let leader = self.settle().await?;
        findings.deaths.deaths += 1;
        findings.deaths.acknowledged += acknowledged.len();
        for key in acknowledged {
            findings.deaths.lost += usize::from(!self.has(&leader, &key).await?);
        }
        Ok(())
    }

    /// Kills nodes one by one, the leader first, and tests which operations still succeed.
    async fn kill_one_by_one(&mut self, findings: &mut Findings) -> Result<(), String> {
        self.settle().await?;
        let mut dead = Vec::new();
        while dead.len() <= self.nodes / 2 {
            let observed = self.driver.observe().await?;
            let victim = observed.leader().or(observed.up().next());
            let victim = victim.ok_or("there is no node left to kill")?.id.clone();
            self.driver.kill(&victim, DiskDamage::None).await?;
            dead.push(victim);
            self.await_leader(dead.len()).await?;
            if dead.len() == 1 {
                self.try_all(&mut findings.one_gone).await?;
            }
        }
        self.try_all(&mut findings.majority_gone).await?;
        for node in &dead {
            self.driver.revive(node, false).await?;
        }
        self.settle().await.map(drop)
    }

    /// Tries writes and reads of each kind on the remaining nodes.
    async fn try_all(&mut self, availability: &mut Availability) -> Result<(), String> {
        let key = Key::new("read-at-once");
        for _ in 0..TRIES {
            availability.writes_tried += 1;
            let written = self.put_somewhere(self.driver.now()).await?;
            availability.writes += usize::from(written.is_some());
            let observed = self.driver.observe().await?;
            let up = leaders_first(&observed);
            let strongest = match self.mode.is_linearizable() {
                true => Consistency::Linearizable,
                false => Consistency::Leader,
            };
            availability.reads_tried += 1;
            availability.reads += usize::from(self.is_read(&up, &key, strongest).await);
            availability.copies_tried += 1;
            availability.copies += usize::from(self.is_read(&up, &key, Consistency::Local).await);
        }
        Ok(())
    }

    async fn is_read(&mut self, nodes: &[NodeId], key: &Key, consistency: Consistency) -> bool {
        for node in nodes {
            let operation = OperationKind::Read(consistency);
            let result = self.driver.execute(node, key, &operation).await;
            if matches!(
                result,
                OperationResult::Value(_) | OperationResult::NotFound
            ) {
                return true;
            }
        }
        false
    }

    /// Writes a new key. Returns it if the write was acknowledged.
    async fn put(&mut self, node: &NodeId) -> Option<Key> {
        self.written += 1;
        let key = Key::new(&format!("write-{}", self.written));
        let write = OperationKind::Put(Value::string("it is there"), None);
        let result = self.driver.execute(node, &key, &write).await;
        matches!(result, OperationResult::Applied(_)).then_some(key)
    }

    /// Writes new keys to the running nodes until one is acknowledged or `until` has passed. Tries
    /// every node at least once.
    async fn put_somewhere(&mut self, until: Micros) -> Result<Option<Key>, String> {
        loop {
            let observed = self.driver.observe().await?;
            for node in leaders_first(&observed) {
                if let Some(key) = self.put(&node).await {
                    return Ok(Some(key));
                }
            }
            if self.driver.now() >= until {
                return Ok(None);
            }
            self.driver.advance(POLL_INTERVAL).await;
        }
    }

    async fn has(&mut self, node: &NodeId, key: &Key) -> Result<bool, String> {
        let operation = OperationKind::Read(Consistency::Leader);
        match self.driver.execute(node, key, &operation).await {
            OperationResult::Value(value) => Ok(value.is_some()),
            OperationResult::NotFound => Ok(false),
            other => Err(format!("{node} led, and answered a read {other:?}")),
        }
    }

    /// Delays the replication messages of a leader.
    async fn delay_replication(&mut self, leader: &NodeId) -> Result<FaultHandle, String> {
        let observed = self.driver.observe().await?;
        let ids = observed.nodes.iter().map(|node| node.id.clone());
        let fault = Fault::Links {
            from: vec![leader.clone().into()],
            to: ids.filter(|id| id != leader).map(Target::Node).collect(),
            fault: LinkFault {
                delay: REPLICATION_DELAY,
                ..LinkFault::default()
            },
            only: vec![MessageClass::Replicate.into()],
            one_way: true,
        };
        self.driver.inject(&fault, 1, None).await
    }

    /// Waits until the cluster has settled, and returns the leader.
    async fn settle(&mut self) -> Result<NodeId, String> {
        let observed = settle(&self.driver, &[]).await;
        let observed = observed.map_err(|why| format!("the cluster does not settle: {why}"))?;
        let leader = observed.leader().ok_or("there is no leader")?;
        Ok(leader.id.clone())
    }

    /// Gives the remaining nodes time to elect a leader: more if they are a majority, because then
    /// they must succeed.
    async fn await_leader(&mut self, dead: usize) -> Result<(), String> {
        let timeout = match 2 * dead < self.nodes {
            true => SETTLE_TIMEOUT,
            false => FAILOVER_TIMEOUT,
        };
        let end = self.driver.now() + timeout;
        while self.driver.now() < end && self.driver.observe().await?.settled_leader().is_none() {
            self.driver.advance(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

/// Returns the running nodes, leaders first.
fn leaders_first(observed: &ClusterObservation) -> Vec<NodeId> {
    let mut up: Vec<_> = observed.up().collect();
    up.sort_by_key(|node| !node.is_leader);
    up.into_iter().map(|node| node.id.clone()).collect()
}
