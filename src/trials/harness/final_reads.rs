//! Reads every key at the end of a run.

use std::ops::Range;

use crate::base::task::join_few;
use crate::base::types::{Mode, NodeId};
use crate::base::value::{Key, MAX_KEY};
use crate::check::history::Call;
use crate::model::plan::{NodeIndex, ReadConsistency};
use crate::model::wire::data::Consistency;
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::harness::cluster_driver::{ClusterDriver, OperationKind, OperationResult};
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::recorded_run::RecordedOperation;
use crate::trials::harness::recorder::OperationRecorder;
use crate::trials::harness::settle::{FinalReader, SettleError, poll_interval, settle_timeout};

/// So many keys of an engine are read at once. A run on the built-in store has few keys, and reads them in turn.
pub(super) const CONCURRENT_READS: usize = 8;

/// `mode` counts only for the built-in store.
pub(crate) fn strongest_read(store: &StoreUnderTest, mode: Mode) -> Consistency {
    match store {
        StoreUnderTest::Other(_) => store.offered_reads().last().copied().unwrap_or_default(),
        StoreUnderTest::BuiltIn if mode.is_linearizable() => Consistency::Linearizable,
        StoreUnderTest::BuiltIn => Consistency::Leader,
    }
}

/// `node` counts only for a local read.
pub(super) fn reading_of(consistency: Consistency, node: NodeIndex) -> ReadConsistency {
    match consistency {
        Consistency::Local => ReadConsistency::Local(node),
        Consistency::Leader => ReadConsistency::Leader,
        Consistency::Linearizable => ReadConsistency::Linearizable(0),
    }
}

/// A real node refuses each request for a longer key, and that says nothing about its data.
fn is_readable(driver: &impl ClusterDriver, key: &str) -> bool {
    driver.live().is_none() || key.len() <= MAX_KEY
}

pub(crate) fn readable_keys(
    driver: &impl ClusterDriver,
    recorder: &OperationRecorder,
) -> Vec<String> {
    let keys = recorder.run.keys.iter();
    keys.filter(|key| is_readable(driver, key))
        .cloned()
        .collect()
}

/// Reads every key with the strongest consistency of the store. Stops at the first read that fails.
pub(super) async fn read_all<D: ClusterDriver>(
    driver: &D,
    recorder: &mut OperationRecorder,
    observed: &ClusterObservation,
    mode: Mode,
    reader: FinalReader,
) -> Result<(), SettleError> {
    let strongest = strongest_read(driver.store(), mode);
    let width = if driver.store().is_built_in() {
        1
    } else {
        CONCURRENT_READS
    };
    let count = recorder.run.keys.len();
    let server = observed
        .leader()
        .or(observed.up().next())
        .map(|node| node.id.clone());
    let nodes = if reader.reads_every_node {
        &observed.nodes[..]
    } else {
        &[]
    };
    let mut reads = Reads {
        driver,
        recorder,
        server,
    };
    for first in (0..count).step_by(width) {
        let keys = first..count.min(first + width);
        reads
            .read(keys.clone(), reader.process, strongest, None)
            .await?;
        for (index, node) in nodes.iter().enumerate() {
            let process = reader.process + (1 + index) * width;
            let node = Some((index as NodeIndex, &node.id));
            reads
                .read(keys.clone(), process, Consistency::Local, node)
                .await?;
        }
    }
    Ok(())
}

struct Reads<'a, D> {
    driver: &'a D,
    recorder: &'a mut OperationRecorder,
    /// Gets the strongest reads for as long as it answers them.
    server: Option<NodeId>,
}

/// A read without an answer: its number in the run, and its key.
type OpenRead = (usize, Key);

impl<D: ClusterDriver> Reads<'_, D> {
    /// Reads keys at the same time, from `node` or from the server, until each has an answer.
    async fn read(
        &mut self,
        keys: Range<usize>,
        first_process: usize,
        consistency: Consistency,
        node: Option<(NodeIndex, &NodeId)>,
    ) -> Result<(), SettleError> {
        let reading = reading_of(consistency, node.map_or(0, |(index, _)| index));
        let keys = Vec::from_iter(
            keys.filter(|key| is_readable(self.driver, &self.recorder.run.keys[*key])),
        );

        let invoke = |(key, process)| self.invoke(process, key, reading);
        let mut open: Vec<OpenRead> = keys.into_iter().zip(first_process..).map(invoke).collect();
        let driver = self.driver;
        let end = driver.now() + settle_timeout(driver);
        loop {
            if let Some(node) = node.map(|(_, id)| id).or(self.server.as_ref()).cloned() {
                open = self.attempt(open, &node, consistency).await;
            }
            let Some((_, key)) = open.first() else {
                return Ok(());
            };
            driver.advance(poll_interval(driver)).await;
            let observed = driver.observe().await;
            if driver.now() >= end || driver.is_gone() {
                let why = format!("no node answered a read of {}", key.as_str());
                return Err(match observed {
                    Ok(_) if !driver.subject().is_behind_gateway() => {
                        SettleError::NotConverged(why)
                    }
                    // The store client may be at fault.
                    Ok(_) => SettleError::NotObserved(why),
                    Err(_) => SettleError::NotObserved(format!(
                        "{why}, and the control server does not answer"
                    )),
                });
            }
            self.server = observed
                .ok()
                .and_then(|observed| self.next_server(&observed));
        }
    }

    fn invoke(&mut self, process: usize, key: usize, reading: ReadConsistency) -> OpenRead {
        let number = self.recorder.invoke(RecordedOperation {
            is_final: true,
            ..RecordedOperation::new(process, key, Call::Read, Some(reading), self.driver.now())
        });
        (number, Key::new(&self.recorder.run.keys[key]))
    }

    /// Sends each read once. Returns those that are still open.
    async fn attempt(
        &mut self,
        open: Vec<OpenRead>,
        node: &NodeId,
        consistency: Consistency,
    ) -> Vec<OpenRead> {
        let (driver, read) = (self.driver, OperationKind::Read(consistency));
        let results = join_few(open.iter().map(|(_, key)| driver.execute(node, key, &read))).await;
        let mut still_open = Vec::new();
        for ((number, key), result) in open.into_iter().zip(results) {
            match result {
                OperationResult::Value(_) => {
                    self.recorder.complete_with(number, &result, driver.now());

                    let read = &mut self.recorder.run.operations[number];
                    read.asked = Some(node.clone());
                    if !driver.subject().shows_logs() {
                        read.set_answered_by(node.clone());
                    }
                }
                _ => still_open.push((number, key)),
            }
        }
        still_open
    }

    /// Returns the leader, or without one the running nodes in turn.
    fn next_server(&self, observed: &ClusterObservation) -> Option<NodeId> {
        let mut from_server = observed
            .up()
            .skip_while(|node| Some(&node.id) != self.server.as_ref());
        let next = observed
            .leader()
            .or(from_server.nth(1))
            .or(observed.up().next());
        next.map(|node| node.id.clone())
    }
}
