//! Finds out after a run whether the traffic between a user's nodes can have carried their writes.
//!
//! Nodes that only share a folder return the same values, and no partition harms them. So a run passes only if the
//! nodes have sent each other something since the first write. Heartbeats would meet that rule, so a probe follows:
//!
//! ```text
//! write a marked value ─▶ does the proxy see it on its way to each other node? ── yes ──▶ no doubt
//!                              └── no: the bytes may be compressed, encrypted or late
//!                                   └─▶ isolate a node, and write again ─▶ does the value cross the cut? ── yes ──▶ doubt
//! ```
//!
//! If each node can read its own copy, the probe isolates the node that lacks the mark, and reads there. If only a leader
//! answers reads, it isolates the writer instead, and reads at the other nodes once they have elected a new leader.
//!
//! A value crosses a cut only outside the network. So the probe never doubts a store that replicates through the proxy,
//! whatever its protocol is.
//!
//! Neither rule applies if the nodes use a service beside them, which no fault reaches. That raises no doubt, and
//! neither does a probe that cannot write or read. The result names both. If the cluster does not answer the first
//! request for its traffic, the run is in doubt.

use std::slice;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::base::debug_log::OrLog;
use crate::base::event::event_text::{Lang, say};
use crate::base::task::join_few;
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::client::control::ControlClient;
use crate::model::faults::target::Target;
use crate::model::faults::{Direction, Fault, LinkFault};
use crate::model::wire::data::Consistency;
use crate::model::wire::messages::{CarriedTraffic, MARK};
use crate::model::wire::store::StoreInfo;
use crate::trials::harness::cluster_driver::{
    ClusterDriver, FaultHandle, OperationKind, OperationResult,
};
use crate::trials::harness::live::LiveDriver;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::harness::settle::settle;

/// The key that the probe writes. It has the prefix of the keys with which `cluster` tries a user's routes.
pub(super) const KEY: &str = "trialprobe";
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const READ_INTERVAL: Duration = Duration::from_millis(100);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the marked value may take to pass the proxy.
const MARK_TIME: Duration = Duration::from_millis(600);
/// A node may look into a shared folder only from time to time.
const CROSSING_TIME: Duration = Duration::from_millis(1500);
/// The faults of the probe end by themselves, in case this process is killed.
const FAULT_MICROS: u64 = 120_000_000;

/// Why the probe shows nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Unprobed {
    UsesServices,
    Failed,
}

impl Unprobed {
    pub(crate) fn describe(self, lang: Lang) -> String {
        match self {
            Unprobed::UsesServices => say!(
                lang,
                "the nodes use a service that no fault reaches, so their writes may bypass each partition",
                "les nœuds utilisent un service qu'aucune panne n'atteint, donc leurs écritures peuvent contourner chaque partition"
            ),
            Unprobed::Failed => say!(
                lang,
                "a test write after the run could not be followed from node to node over the network",
                "une écriture de test après l'essai n'a pas pu être suivie d'un nœud à l'autre sur le réseau"
            ),
        }
    }
}

/// Why a run shows no replication.
pub(crate) enum Doubt {
    /// The control server has not said what the proxy carried.
    Unobserved,
    Silence,
    CrossedCut {
        writer: NodeId,
        reader: NodeId,
    },
}

impl Doubt {
    pub(crate) fn describe(&self, lang: Lang) -> String {
        let seen = match self {
            Doubt::Unobserved => {
                return say!(
                    lang,
                    "the traffic between the nodes could not be read after the run; try again",
                    "le trafic entre les nœuds n'a pas pu être lu après l'essai ; réessayez"
                );
            }
            Doubt::Silence => say!(
                lang,
                "no node sent anything to another one through the proxy after the first write",
                "aucun nœud n'a rien envoyé à un autre par le proxy après la première écriture"
            ),
            Doubt::CrossedCut { writer, reader } => say!(
                lang,
                "a write at {writer} reached {reader} although the network between them was cut",
                "une écriture sur {writer} a atteint {reader} alors que le réseau entre eux était coupé"
            ),
        };
        say!(
            lang,
            "the run shows no replication: {seen}. The nodes may share a file or a server, or \
            use UDP. Keep the files of each node in its own DATA_DIR, and send each write to its \
            peers; or run a Compose file with --network private",
            "l'essai ne montre aucune réplication : {seen}. Les nœuds partagent peut-être un \
            fichier ou un serveur, ou utilisent UDP. Gardez les fichiers de chaque nœud dans son \
            propre DATA_DIR, et envoyez chaque écriture à ses pairs ; ou lancez un fichier \
            Compose avec --network private"
        )
    }
}

/// Returns the doubt about a run that has ended. The cluster must still run, and may get a write and a short partition.
pub(crate) async fn find_doubt(
    control: &ControlClient,
    store: &StoreInfo,
    run: &RecordedRun,
) -> Option<Doubt> {
    look_for_doubt(control, store, run).await.unwrap_or(None)
}

/// Like [`find_doubt`], but an error says why the probe shows nothing.
pub(crate) async fn look_for_doubt(
    control: &ControlClient,
    store: &StoreInfo,
    run: &RecordedRun,
) -> Result<Option<Doubt>, Unprobed> {
    if !needs_evidence(store, run) {
        return Ok(None);
    }

    let Ok(traffic) = control.traffic().await else {
        return Ok(Some(Doubt::Unobserved));
    };

    // Only a user's programs have this count.
    let Some(carried) = traffic.and_then(|traffic| traffic.carried) else {
        return Ok(None);
    };
    if carried.uses_services {
        return Err(Unprobed::UsesServices);
    }

    let mut operations = run.operations.iter();
    let first_write = operations.find(|operation| operation.is_acknowledged());
    let since = run.started_at + first_write.map_or(0, |write| write.invoked_at);
    if carried.last_at < since {
        return Ok(Some(Doubt::Silence));
    }

    let driver = LiveDriver::connect(control.clone(), "probe", ANSWER_TIMEOUT).await;
    let probe = Probe {
        driver: driver.map_err(|_| Unprobed::Failed)?,
        control,
        store,
        number: run.started_at,
        crossing_time: CROSSING_TIME,
    };
    probe.run(&carried).await.map_err(|_| Unprobed::Failed)
}

/// A doubt only keeps a run from a pass, so a run that cannot pass needs no evidence. A single node has nothing to
/// replicate, and a store without a client has had no writes of ours.
fn needs_evidence(store: &StoreInfo, run: &RecordedRun) -> bool {
    let state = &run.final_state;
    let may_pass = store.bypasses.is_empty()
        && !state.is_interrupted
        && state.not_converged.is_none()
        && state.not_observed.is_none();

    may_pass && run.nodes.len() >= 2 && store.client().is_some()
}

/// Notes the doubt in `store`, where it keeps the judge from a pass.
pub(crate) async fn examine(control: &ControlClient, store: &mut StoreInfo, run: &RecordedRun) {
    match look_for_doubt(control, store, run).await {
        Ok(doubt) => store.replication_doubt = doubt.map(|doubt| doubt.describe(Lang::En)),
        Err(why) => store.replication_unprobed = Some(why.describe(Lang::En)),
    }
}

pub(super) async fn carried(control: &ControlClient) -> Result<CarriedTraffic, ProbeFailed> {
    let traffic = control.traffic().await.map_err(|_| ProbeFailed)?;
    traffic
        .and_then(|traffic| traffic.carried)
        .ok_or(ProbeFailed)
}

/// A request of the probe has failed, or the store offers no read that could show a crossing.
pub(super) struct ProbeFailed;

/// The two sides of the probe's partition. One of them consists of the isolated node.
pub(super) struct Cut {
    isolated: NodeId,
    writing_side: Vec<NodeId>,
    readers: Vec<NodeId>,
}

impl Cut {
    pub(super) fn around_reader(reader: &NodeId, writer: &NodeId, others: &[NodeId]) -> Cut {
        let mut writing_side = vec![writer.clone()];
        writing_side.extend_from_slice(others);
        writing_side.retain(|node| node != reader);

        Cut {
            isolated: reader.clone(),
            writing_side,
            readers: vec![reader.clone()],
        }
    }

    fn around_writer(writer: &NodeId, others: &[NodeId]) -> Cut {
        Cut {
            isolated: writer.clone(),
            writing_side: vec![writer.clone()],
            readers: others.to_vec(),
        }
    }
}

pub(super) struct Probe<'a> {
    pub(super) driver: LiveDriver,
    pub(super) control: &'a ControlClient,
    pub(super) store: &'a StoreInfo,
    /// Makes the values differ from those of an earlier probe.
    pub(super) number: u64,
    /// How long a value gets to appear across a cut.
    pub(super) crossing_time: Duration,
}

impl Probe<'_> {
    async fn run(&self, before: &CarriedTraffic) -> Result<Option<Doubt>, ProbeFailed> {
        let mut others = self.running_nodes().await.ok_or(ProbeFailed)?;
        let position = self.write_mark(&others).await.ok_or(ProbeFailed)?;
        let writer = others.remove(position);

        let doubt = self.follow_mark(&writer, &others, before).await;

        // A key that stays does no harm.
        self.send(&writer, &OperationKind::Delete).await;
        doubt
    }

    async fn follow_mark(
        &self,
        writer: &NodeId,
        others: &[NodeId],
        before: &CarriedTraffic,
    ) -> Result<Option<Doubt>, ProbeFailed> {
        let Some(unreached) = self.await_marks(others, before).await? else {
            return Ok(None);
        };

        let cut = if self.has_local_reads() {
            Cut::around_reader(unreached, writer, others)
        } else if self.elects_leaders() {
            Cut::around_writer(writer, others)
        } else {
            return Err(ProbeFailed);
        };

        let reader = self.write_across(&cut, writer).await?;
        Ok(reader.map(|reader| Doubt::CrossedCut {
            writer: writer.clone(),
            reader,
        }))
    }

    async fn send(&self, node: &NodeId, operation: &OperationKind) -> OperationResult {
        self.driver.execute(node, &Key::new(KEY), operation).await
    }

    /// Returns the running nodes, with the leader first.
    async fn running_nodes(&self) -> Option<Vec<NodeId>> {
        let mut observed = self.driver.observe().await.ok()?;
        // A check may end with dead nodes.
        if observed.up().count() < 2 {
            let settled = timeout(2 * self.store.failover(), settle(&self.driver, &[])).await;
            observed = settled.ok()?.ok()?;
        }

        let mut nodes = Vec::from_iter(observed.up());
        nodes.sort_by_key(|node| !node.is_leader);
        Some(nodes.iter().map(|node| node.id.clone()).collect())
    }

    pub(super) fn mark(&self) -> Value {
        Value::string(&format!("{MARK}{}", self.number))
    }

    /// Returns the position of the node that has taken the write.
    async fn write_mark(&self, nodes: &[NodeId]) -> Option<usize> {
        let write = OperationKind::Put(self.mark(), None);
        for (position, node) in nodes.iter().enumerate() {
            if let OperationResult::Applied(_) = self.send(node, &write).await {
                return Some(position);
            }
        }
        None
    }

    /// Returns one of `nodes` to which the proxy has not carried the mark in time, or `None` if all have got it.
    pub(super) async fn await_marks<'n>(
        &self,
        nodes: &'n [NodeId],
        before: &CarriedTraffic,
    ) -> Result<Option<&'n NodeId>, ProbeFailed> {
        let began = Instant::now();
        loop {
            let now = carried(self.control).await?;
            let lacks_mark = |node: &&NodeId| now.marks.get(*node) == before.marks.get(*node);
            let unreached = nodes.iter().rfind(lacks_mark);

            if unreached.is_none() || began.elapsed() > MARK_TIME {
                return Ok(unreached);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the reader that has got a new value from `writer` despite the cut, or `None` if the cut has held.
    pub(super) async fn write_across(
        &self,
        cut: &Cut,
        writer: &NodeId,
    ) -> Result<Option<NodeId>, ProbeFailed> {
        let isolation = Fault::Isolate {
            nodes: targets(slice::from_ref(&cut.isolated)),
            direction: Direction::Both,
        };

        let partition = self.inject(&isolation).await?;
        let reader = self.write_and_read(cut, writer).await;
        self.heal(partition).await;
        reader
    }

    /// The store client follows redirects, and would carry the value across the cut itself. So clients reach only one
    /// side at a time.
    async fn write_and_read(
        &self,
        cut: &Cut,
        writer: &NodeId,
    ) -> Result<Option<NodeId>, ProbeFailed> {
        let value = Value::string(&format!("across{}", self.number));
        let write = OperationKind::Put(value.clone(), None);

        // Even a write without an answer may take effect, so its result does not matter.
        let client_fault = self.cut_clients_from(&cut.readers).await?;
        self.send(writer, &write).await;
        self.heal(client_fault).await;

        let client_fault = self.cut_clients_from(&cut.writing_side).await?;
        let reader = self.find_reader(&cut.readers, &value).await;
        self.heal(client_fault).await;
        Ok(reader)
    }

    /// Returns the first of `readers` that shows `wanted`.
    ///
    /// The value gets `crossing_time` to appear. If only a leader answers, the first answer may come later, after an
    /// election. So the reads then go on for up to a failover, and end at the first answer after `crossing_time`.
    async fn find_reader(&self, readers: &[NodeId], wanted: &Value) -> Option<NodeId> {
        let (level, limit) = if self.has_local_reads() {
            (Consistency::Local, self.crossing_time)
        } else {
            (Consistency::Leader, self.store.failover())
        };
        let read = OperationKind::Read(level);

        let began = Instant::now();
        while began.elapsed() < limit {
            let results = join_few(readers.iter().map(|node| self.send(node, &read))).await;
            for (node, result) in readers.iter().zip(results) {
                match result {
                    OperationResult::Value(Some((value, _))) if value == *wanted => {
                        return Some(node.clone());
                    }
                    OperationResult::Value(_) if began.elapsed() > self.crossing_time => {
                        return None;
                    }
                    _ => {}
                }
            }
            sleep(READ_INTERVAL).await;
        }
        None
    }

    fn has_local_reads(&self) -> bool {
        self.store.offered_reads().contains(&Consistency::Local)
    }

    fn elects_leaders(&self) -> bool {
        let has_leaders = self.store.client().is_some_and(|client| client.leaders);
        has_leaders && !self.store.has_fixed_leader()
    }

    pub(super) async fn cut_clients_from(
        &self,
        nodes: &[NodeId],
    ) -> Result<FaultHandle, ProbeFailed> {
        let cut = Fault::Client {
            nodes: targets(nodes),
            fault: LinkFault {
                cut: true,
                ..LinkFault::default()
            },
        };
        self.inject(&cut).await
    }

    pub(super) async fn inject(&self, fault: &Fault) -> Result<FaultHandle, ProbeFailed> {
        let injected = self.driver.inject(fault, 0, Some(FAULT_MICROS)).await;
        injected.map_err(|_| ProbeFailed)
    }

    pub(super) async fn heal(&self, fault: FaultHandle) {
        // After an error, the fault ends by itself.
        self.driver
            .heal(&fault.names)
            .await
            .or_log("heal the cut of the probe");
    }
}

pub(super) fn targets(nodes: &[NodeId]) -> Vec<Target> {
    nodes.iter().cloned().map(Target::from).collect()
}
