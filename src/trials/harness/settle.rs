//! The end of a run: revives dead nodes, waits until the cluster has settled, and reads every key.
//!
//! Nothing revives a node that has crashed or has failed to start, so such a node ends the wait at once.

use crate::base::event::Event;
use crate::base::rules::Rule;
use crate::base::task::join_few;
use crate::base::text::{clean, clean_lines, cut};
use crate::base::types::Mode;
use crate::base::value::{Key, Value};
use crate::model::faults::DiskDamage;
use crate::model::plan::Micros;
use crate::model::wire::data::Consistency;
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::harness::cluster_driver::{
    ClusterDriver, OperationKind, OperationResult, Precondition,
};
use crate::trials::harness::cluster_observation::{ClusterObservation, Liveness, NodeObservation};
use crate::trials::harness::differing_reads::read_each_node;
use crate::trials::harness::final_reads::{
    CONCURRENT_READS, read_all, readable_keys, strongest_read,
};
use crate::trials::harness::recorder::OperationRecorder;

/// A healthy cluster settles, and answers a read, much faster.
pub(crate) const SETTLE_TIMEOUT: Micros = 60_000_000;

pub(super) fn settle_timeout(driver: &impl ClusterDriver) -> Micros {
    driver.store().timers().map_or(SETTLE_TIMEOUT, |timers| {
        timers.settle_ms.saturating_mul(1000)
    })
}

/// Each poll of an engine probes all its processes.
pub(super) fn poll_interval(driver: &impl ClusterDriver) -> Micros {
    if driver.store().is_built_in() {
        5_000
    } else {
        50_000
    }
}

/// Why the final state of a run is not as it should be.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SettleError {
    /// The cluster can be observed, but has not settled.
    #[error("{0}")]
    NotConverged(String),
    /// The state of the cluster is unknown, which may not be its fault.
    #[error("{0}")]
    NotObserved(String),
}

/// Revives dead nodes, and waits until the cluster has converged, and the nodes return the same values for `keys`. All
/// faults must be healed.
pub(crate) async fn settle<D: ClusterDriver>(
    driver: &D,
    mut keys: &[String],
) -> Result<ClusterObservation, SettleError> {
    let lacks_no_op = driver.missing_rules().await.contains(Rule::NoOp);
    let end = driver.now() + settle_timeout(driver);
    loop {
        if let Some((name, description)) = driver.violation() {
            return Err(SettleError::NotConverged(format!("{name}: {description}")));
        }
        let uncompared = keys.len();
        let error = match observe(driver).await {
            Ok(observed) => {
                restart_all(driver, &observed).await?;
                if lacks_no_op {
                    commit_earlier_terms(driver, &observed).await;
                }
                match check(driver, &observed, &mut keys).await {
                    Ok(()) => return Ok(observed),
                    Err(error) => error,
                }
            }
            Err(error) => error,
        };
        if driver.is_gone() {
            let why = "the cluster was taken down during the run".to_owned();
            return Err(SettleError::NotObserved(why));
        }
        // The time that the comparison of many keys takes does not count against the cluster.
        if driver.now() >= end && keys.len() == uncompared {
            return Err(error);
        }
        driver.advance(poll_interval(driver)).await;
    }
}

/// Without its no-op, a leader commits the entries of earlier terms only with the next write. So if it has such
/// entries, this writes a key that does not exist, and deletes it again.
async fn commit_earlier_terms<D: ClusterDriver>(driver: &D, observed: &ClusterObservation) {
    let Some(leader) = observed.settled_leader() else {
        return;
    };
    if leader.log_end.as_ref().is_none_or(|end| end.is_applied) {
        return;
    }

    let key = Key::new("cluster-no-op");
    let put = OperationKind::Put(Value::string(""), Some(Precondition::Absent));
    if let OperationResult::Applied(_) = driver.execute(&leader.id, &key, &put).await {
        driver
            .execute(&leader.id, &key, &OperationKind::Delete)
            .await;
    }
}

/// Restarts the dead nodes. Fails if a node will not return.
async fn restart_all<D: ClusterDriver>(
    driver: &D,
    observed: &ClusterObservation,
) -> Result<(), SettleError> {
    if driver.subject().has_operator() {
        return Ok(());
    }
    // One node may wait for another. If a start fails, the next poll shows whether the node is the cause.
    let started = join_few(observed.nodes.iter().map(|node| restart(driver, node))).await;
    for (node, started) in observed.nodes.iter().zip(started) {
        let has_crashed = node.state == Liveness::Crashed;
        let failure = observed.failures.get(&node.id);
        let Some(failure) = failure.filter(|_| has_crashed || started.is_err()) else {
            continue;
        };
        let what = match has_crashed && was_running(driver, node).await {
            true => "has crashed",
            false => "cannot start again",
        };
        let why = format!("{} {what}: {}", node.id, clean_lines(failure));
        // A process may end for reasons of the machine. A crash of our own node is a bug.
        return Err(match has_crashed && !driver.subject().is_behind_gateway() {
            true => SettleError::NotConverged(why),
            false => SettleError::NotObserved(why),
        });
    }
    Ok(())
}

/// Whether a crashed node was running before its crash, and not trying to start.
async fn was_running<D: ClusterDriver>(driver: &D, node: &NodeObservation) -> bool {
    let events = driver.events().await;
    let own = events
        .iter()
        .filter(|it| it.node.as_ref() == Some(&node.id));
    let mut runs = own.filter_map(|timed| match timed.event {
        Event::Revived => Some(true),
        Event::Killed | Event::Crashed { .. } => Some(false),
        _ => None,
    });
    runs.nth_back(1).unwrap_or(true)
}

/// Checks that the cluster has settled. Removes from `keys` those on which the nodes agree.
async fn check<D: ClusterDriver>(
    driver: &D,
    observed: &ClusterObservation,
    keys: &mut &[String],
) -> Result<(), SettleError> {
    if !driver.subject().has_operator() {
        // A live node may fail to answer for reasons of the machine.
        let is_excused = driver.live().is_some();
        if let Some(why) = observed.why_incomplete().filter(|_| is_excused) {
            return Err(SettleError::NotObserved(why));
        }
        if let Some(why) = observed.why_not_converged() {
            return Err(SettleError::NotConverged(why));
        }
    }
    for batch in keys.chunks(CONCURRENT_READS) {
        let compared = join_few(batch.iter().map(|key| compare(driver, observed, key))).await;
        compared.into_iter().collect::<Result<(), _>>()?;
        *keys = &keys[batch.len()..];
    }
    Ok(())
}

async fn observe<D: ClusterDriver>(driver: &D) -> Result<ClusterObservation, SettleError> {
    let silent = |_| SettleError::NotObserved("the control server does not answer".to_owned());
    driver.observe().await.map_err(silent)
}

/// Checks that all running nodes hold the same value of `key`.
pub(crate) async fn compare<D: ClusterDriver>(
    driver: &D,
    observed: &ClusterObservation,
    key: &str,
) -> Result<(), SettleError> {
    let mut first = None;
    for node in observed.up() {
        let id = &node.id;
        let Ok(value) = driver.read_local(id, &Key::new(key)).await else {
            return Err(SettleError::NotObserved(format!(
                "{id} does not answer a read of {key}"
            )));
        };
        let (other, expected) = first.get_or_insert((id, value.clone()));
        if *expected != value {
            let [first, second] = [&*expected, &value]
                .map(|value| describe_value(value.as_ref().map_or("null", Value::as_str)));
            return Err(SettleError::NotConverged(format!(
                "{other} and {id} hold different values of {key}: {other} has {first}, and {id} has {second}"
            )));
        }
    }
    Ok(())
}

/// Describes a value of a history, in which `null` stands for an absent key.
pub(crate) fn describe_value(value: &str) -> String {
    match value {
        "null" => "no value".to_owned(),
        value => clean(&cut(value, 40)),
    }
}

/// Restarts a node that is dead or whose disk failed.
pub(crate) async fn restart<D: ClusterDriver>(
    driver: &D,
    node: &NodeObservation,
) -> Result<(), String> {
    if node.has_failed {
        driver.kill(&node.id, DiskDamage::None).await?;
    }
    match node.has_failed || node.state == Liveness::Dead {
        true => driver.revive(&node.id, false).await,
        false => Ok(()),
    }
}

/// Who reads at the end of a run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FinalReader {
    /// The process in the history. Reads of single nodes have the numbers after it.
    pub(crate) process: usize,
    /// Whether to read every key also from every node.
    pub(crate) reads_every_node: bool,
}

/// Waits until the cluster has settled, reads every key, and records the final state.
pub(crate) async fn record_final_state<D: ClusterDriver>(
    driver: &D,
    recorder: &mut OperationRecorder,
    mode: Mode,
    reader: FinalReader,
) {
    let result = settle_and_read(driver, recorder, mode, reader).await;
    let final_state = &mut recorder.run.final_state;
    match result {
        Ok(()) => {}
        Err(SettleError::NotConverged(why)) => final_state.not_converged = Some(why),
        Err(SettleError::NotObserved(why)) => final_state.not_observed = Some(why),
    }
}

async fn settle_and_read<D: ClusterDriver>(
    driver: &D,
    recorder: &mut OperationRecorder,
    mode: Mode,
    mut reader: FinalReader,
) -> Result<(), SettleError> {
    let offers = |level| match driver.store() {
        StoreUnderTest::BuiltIn => None,
        StoreUnderTest::Other(store) => Some(store.offered_reads().contains(&level)),
    };
    // An engine shows no logs, so its nodes must return equal values instead.
    let compared = match offers(Consistency::Local) {
        Some(true) => readable_keys(driver, recorder),
        _ => Vec::new(),
    };
    let (observed, unsettled) = match settle(driver, &compared).await {
        Ok(observed) => {
            let missing = observed.why_incomplete();
            (observed, missing)
        }
        // The operator's faults may last, and linearizable reads are right even then.
        Err(error)
            if driver.subject().has_operator()
                && offers(Consistency::Linearizable) == Some(true) =>
        {
            (observe(driver).await?, Some(error.to_string()))
        }
        Err(error @ SettleError::NotConverged(_))
            if offers(Consistency::Local) == Some(true)
                && !driver.subject().has_operator()
                && !driver.subject().is_in_process() =>
        {
            let strongest = strongest_read(driver.store(), mode);
            read_each_node(driver, recorder, reader.process, strongest).await;
            return Err(error);
        }
        Err(error) => return Err(error),
    };
    reader.reads_every_node &= unsettled.is_none() && offers(Consistency::Local) != Some(false);
    let leader_log = observed.leader().and_then(|leader| leader.log_end.as_ref());
    recorder.run.final_state.last_entry = leader_log.and_then(|log| log.last_entry.clone());
    recorder.run.final_state.not_converged = unsettled;
    read_all(driver, recorder, &observed, mode, reader).await
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use futures_util::FutureExt;

    use super::*;
    use crate::base::types::NodeId;
    use crate::model::faults::Fault;
    use crate::model::plan::AdminOperation;
    use crate::trials::harness::cluster_driver::{FaultHandle, OperationKind, OperationResult};
    use crate::trials::harness::cluster_observation::LogEnd;
    use crate::trials::harness::recorded_run::TimedEvent;

    /// A cluster that can be observed or not, and whose nodes can only be revived.
    struct StaticDriver {
        observed: RefCell<Result<ClusterObservation, String>>,
        now: Cell<Micros>,
        is_gone: bool,
    }

    impl StaticDriver {
        fn new(observed: Result<ClusterObservation, String>, is_gone: bool) -> StaticDriver {
            StaticDriver {
                observed: RefCell::new(observed),
                now: Cell::new(0),
                is_gone,
            }
        }

        fn settle(&self) -> Result<ClusterObservation, SettleError> {
            settle(self, &[])
                .now_or_never()
                .expect("it waits for nothing")
        }
    }

    impl ClusterDriver for StaticDriver {
        fn now(&self) -> Micros {
            self.now.get()
        }

        async fn advance(&self, by: Micros) {
            self.now.set(self.now.get() + by);
        }

        async fn observe(&self) -> Result<ClusterObservation, String> {
            self.observed.borrow().clone()
        }

        fn is_gone(&self) -> bool {
            self.is_gone
        }

        async fn revive(&self, id: &NodeId, _: bool) -> Result<(), String> {
            if let Ok(observed) = &mut *self.observed.borrow_mut() {
                let mut nodes = observed.nodes.iter_mut();
                let node = nodes.find(|node| node.id == *id).expect("a node");
                node.state = Liveness::Up;
            }
            Ok(())
        }

        fn violation(&self) -> Option<(String, String)> {
            None
        }

        async fn read_local(&self, _: &NodeId, _: &Key) -> Result<Option<Value>, ()> {
            unreachable!()
        }

        async fn inject(
            &self,
            _: &Fault,
            _: u64,
            _: Option<Micros>,
        ) -> Result<FaultHandle, String> {
            unreachable!()
        }

        async fn heal(&self, _: &[String]) -> Result<(), String> {
            unreachable!()
        }

        async fn heal_all(&self) -> Result<(), String> {
            unreachable!()
        }

        async fn kill(&self, _: &NodeId, _: DiskDamage) -> Result<bool, String> {
            unreachable!()
        }

        async fn operate(
            &self,
            _: AdminOperation,
            _: Option<&NodeId>,
        ) -> Result<Option<NodeId>, String> {
            unreachable!()
        }

        async fn execute(&self, _: &NodeId, _: &Key, _: &OperationKind) -> OperationResult {
            unreachable!()
        }

        async fn events(&self) -> Vec<TimedEvent> {
            Vec::new()
        }
    }

    /// Returns a leader and a follower in this state.
    fn observed(state: Liveness) -> ClusterObservation {
        let node = |n, state| NodeObservation {
            id: NodeId::nth(n),
            state,
            is_leader: n == 1,
            term: 1,
            leader: Some(NodeId::nth(1)),
            log_end: Some(LogEnd {
                last_entry: None,
                is_applied: true,
            }),
            is_recovering: false,
            has_failed: false,
        };
        ClusterObservation {
            nodes: vec![node(1, Liveness::Up), node(2, state)],
            ..ClusterObservation::default()
        }
    }

    #[test]
    fn killed_node_is_revived_and_crashed_node_is_not() {
        let settled = StaticDriver::new(Ok(observed(Liveness::Dead)), false).settle();
        assert_eq!(settled.expect("it settles"), observed(Liveness::Up));
        let mut crashed = observed(Liveness::Crashed);
        crashed.failures.insert(NodeId::nth(2), "a bug".to_owned());
        let driver = StaticDriver::new(Ok(crashed), false);
        let error = driver.settle().expect_err("a node is missing");
        assert!(
            matches!(error, SettleError::NotConverged(why) if why == "node-2 has crashed: a bug")
        );
        assert_eq!(driver.now(), 0);
    }

    #[test]
    fn cluster_without_a_leader_shows_each_role() {
        let mut observed = observed(Liveness::Up);
        (observed.nodes[0].is_leader, observed.candidates) = (false, vec![NodeId::nth(1)]);
        let error = StaticDriver::new(Ok(observed), false).settle();
        assert_eq!(
            error.expect_err("no node leads").to_string(),
            "no node leads: node-1 is a candidate in term 1, node-2 follows node-1 in term 1"
        );
    }

    #[test]
    fn cluster_that_does_not_answer_is_not_observed() {
        let silent = || Err("the control server does not answer".to_owned());
        for (is_gone, ends_at) in [(false, SETTLE_TIMEOUT), (true, 0)] {
            let driver = StaticDriver::new(silent(), is_gone);
            let error = driver.settle().expect_err("it does not answer");
            assert!(matches!(error, SettleError::NotObserved(_)), "{error}");
            assert_eq!(driver.now(), ends_at);
        }
    }

    #[test]
    fn node_with_a_failed_disk_does_not_hide_the_leader() {
        let mut observed = observed(Liveness::Up);
        (observed.nodes[1].has_failed, observed.nodes[1].leader) = (true, None);
        let leader = observed.settled_leader().map(|leader| leader.id.clone());
        assert_eq!(leader, Some(NodeId::nth(1)));
        let why = observed.why_not_converged().expect("it must be restarted");
        assert!(why.contains("disk of node-2"), "{why}");
    }
}
