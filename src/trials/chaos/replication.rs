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
//! A value crosses a cut only outside the network. So the probe never doubts a store that replicates through the proxy,
//! whatever its protocol is. A probe that cannot write or read shows nothing, and raises no doubt.
//!
//! Neither rule applies if the nodes use a service beside them, which no fault reaches. If the cluster does not answer
//! the first request for its traffic, the run is in doubt; a later failure only ends the probe.

use std::slice;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::base::debug_log::OrLog;
use crate::base::event::event_text::{Lang, say};
use crate::base::order::Sort;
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
const KEY: &str = "trialprobe";
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the marked value may take to pass the proxy.
const MARK_TIME: Duration = Duration::from_millis(600);
/// A node may look into a shared folder only from time to time.
const CROSSING_TIME: Duration = Duration::from_millis(1500);
/// The faults of the probe end by themselves, in case this process is killed.
const FAULT_MICROS: u64 = 120_000_000;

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
    let state = &run.final_state;
    let may_pass = store.bypasses.is_empty()
        && !state.is_interrupted
        && state.not_converged.is_none()
        && state.not_observed.is_none();
    if !may_pass || run.nodes.len() < 2 || store.client().is_none() {
        return None;
    }

    let Ok(traffic) = control.traffic().await else {
        return Some(Doubt::Unobserved);
    };

    // Only a user's programs have this count.
    let carried = traffic?.carried?;

    // No fault reaches a service beside the nodes, so a value may cross a cut through it.
    if carried.uses_services {
        return None;
    }

    let first_write = run.operations.iter().find(|write| write.is_acknowledged());
    let since = run.started_at + first_write.map_or(0, |write| write.invoked_at);
    if carried.last_at < since {
        return Some(Doubt::Silence);
    }

    let driver = LiveDriver::connect(control.clone(), "probe", ANSWER_TIMEOUT).await;
    let probe = Probe {
        driver: driver.ok()?,
        control,
        store,
        number: run.started_at,
    };
    probe.run(&carried).await
}

/// Notes the doubt in `store`, where it keeps the judge from a pass.
pub(crate) async fn examine(control: &ControlClient, store: &mut StoreInfo, run: &RecordedRun) {
    let doubt = find_doubt(control, store, run).await;
    store.replication_doubt = doubt.map(|doubt| doubt.describe(Lang::En));
}

/// Returns `None` if the request fails.
async fn carried(control: &ControlClient) -> Option<CarriedTraffic> {
    control.traffic().await.ok()??.carried
}

struct Probe<'a> {
    driver: LiveDriver,
    control: &'a ControlClient,
    store: &'a StoreInfo,
    /// Makes the values differ from those of an earlier probe.
    number: u64,
}

impl Probe<'_> {
    async fn run(&self, before: &CarriedTraffic) -> Option<Doubt> {
        let mut others = self.running_nodes().await?;
        let position = self.write_mark(&others).await?;
        let writer = others.remove(position);

        let mut doubt = None;
        if let Some(unreached) = self.await_marks(&others, before).await {
            doubt = self.write_across_cut(&writer, unreached, &others).await;
        }

        // A key that stays does no harm.
        self.send(&writer, &OperationKind::Delete).await;
        doubt
    }

    async fn send(&self, node: &NodeId, operation: &OperationKind) -> OperationResult {
        self.driver.execute(node, &Key::new(KEY), operation).await
    }

    /// Returns at least two nodes, with the leader first.
    async fn running_nodes(&self) -> Option<Vec<NodeId>> {
        let mut observed = self.driver.observe().await.ok()?;
        // A check may end with dead nodes.
        if observed.up().count() < 2 {
            let settled = timeout(2 * self.store.failover(), settle(&self.driver)).await;
            observed = settled.ok()?.ok()?;
        }

        let mut nodes = Vec::from_iter(observed.up());
        nodes.order_by_key(|node| !node.is_leader);
        Some(nodes.iter().map(|node| node.id.clone()).collect())
    }

    /// Returns the position of the node that has taken the write.
    async fn write_mark(&self, nodes: &[NodeId]) -> Option<usize> {
        let value = Value::string(&format!("{MARK}{}", self.number));
        let write = OperationKind::Put(value, None);
        for (position, node) in nodes.iter().enumerate() {
            if let OperationResult::Applied(_) = self.send(node, &write).await {
                return Some(position);
            }
        }
        None
    }

    /// Returns one of `nodes` to which the proxy has not carried the mark in time.
    async fn await_marks<'n>(
        &self,
        nodes: &'n [NodeId],
        before: &CarriedTraffic,
    ) -> Option<&'n NodeId> {
        let began = Instant::now();
        loop {
            let now = carried(self.control).await?;
            let lacks_mark = |node: &&NodeId| now.marks.get(*node) == before.marks.get(*node);
            let unreached = nodes.iter().rfind(lacks_mark)?;
            if began.elapsed() > MARK_TIME {
                return Some(unreached);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn write_across_cut(
        &self,
        writer: &NodeId,
        unreached: &NodeId,
        others: &[NodeId],
    ) -> Option<Doubt> {
        // If followers answer no read, another node shows its copy only as the next leader.
        let (isolated, readers) = if self.has_local_reads() {
            (unreached, slice::from_ref(unreached))
        } else if self.store.client()?.leaders && !self.store.has_fixed_leader() {
            (writer, others)
        } else {
            return None;
        };
        let isolation = Fault::Isolate {
            nodes: targets(slice::from_ref(isolated)),
            direction: Direction::Both,
        };

        let cut = self.inject(&isolation).await?;
        let reader = self.write_and_read(writer, readers, others).await;
        self.heal(cut).await;

        Some(Doubt::CrossedCut {
            writer: writer.clone(),
            reader: reader?,
        })
    }

    /// Returns the one of `readers` that has got a new value from `writer`.
    ///
    /// The store client follows redirects, and would carry the value across the cut itself. So clients reach only one
    /// side at a time.
    async fn write_and_read(
        &self,
        writer: &NodeId,
        readers: &[NodeId],
        others: &[NodeId],
    ) -> Option<NodeId> {
        let value = Value::string(&format!("across{}", self.number));
        let write = OperationKind::Put(value.clone(), None);
        let cut = self.cut_clients_from(readers).await?;
        // Even a write without an answer may take effect.
        self.send(writer, &write).await;
        self.heal(cut).await;

        let mut writing_side = vec![writer.clone()];
        writing_side.extend_from_slice(others);
        writing_side.retain(|node| !readers.contains(node));
        let cut = self.cut_clients_from(&writing_side).await?;
        let reader = self.find_reader(readers, &value).await;
        self.heal(cut).await;
        reader
    }

    async fn find_reader(&self, readers: &[NodeId], wanted: &Value) -> Option<NodeId> {
        let (level, limit) = if self.has_local_reads() {
            (Consistency::Local, CROSSING_TIME)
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
                    // The next leader lacks the value.
                    OperationResult::Value(_) if began.elapsed() > CROSSING_TIME => return None,
                    _ => {}
                }
            }
            sleep(5 * POLL_INTERVAL).await;
        }
        None
    }

    fn has_local_reads(&self) -> bool {
        self.store.offered_reads().contains(&Consistency::Local)
    }

    async fn cut_clients_from(&self, nodes: &[NodeId]) -> Option<FaultHandle> {
        let cut = Fault::Client {
            nodes: targets(nodes),
            fault: LinkFault {
                cut: true,
                ..LinkFault::default()
            },
        };
        self.inject(&cut).await
    }

    async fn inject(&self, fault: &Fault) -> Option<FaultHandle> {
        self.driver.inject(fault, 0, Some(FAULT_MICROS)).await.ok()
    }

    async fn heal(&self, fault: FaultHandle) {
        // After an error, the fault ends by itself.
        self.driver
            .heal(&fault.names)
            .await
            .or_log("heal the cut of the probe");
    }
}

fn targets(nodes: &[NodeId]) -> Vec<Target> {
    nodes.iter().cloned().map(Target::from).collect()
}
