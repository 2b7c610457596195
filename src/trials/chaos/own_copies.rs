//! Finds out after a run whether the followers have copies of their own.
//!
//! A follower that keeps nothing and forwards each read returns the same values as one that has them. So the probe
//! reads at each follower twice: while the follower can reach no other node, and as usual. A cache of earlier reads
//! would pass that test, so the follower must also return a new value, which no client has read there.
//!
//! | while it is cut off, the follower | result |
//! |---|---|
//! | returns the same values | [`OwnCopies::Seen`] |
//! | refuses, or does not respond | [`OwnCopies::Unseen`], as for a correct store with quorum reads |
//! | still returns other values after its time to catch up | [`OwnCopies::Differ`] |

use std::slice;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::base::event::event_text::{Lang, say};
use crate::base::task::join_few;
use crate::base::text::cut;
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::client::control::ControlClient;
use crate::model::faults::{Direction, Fault};
use crate::model::wire::data::Consistency;
use crate::model::wire::store::StoreInfo;
use crate::trials::chaos::replication::{KEY, Probe, ProbeFailed, carried, targets};
use crate::trials::harness::cluster_driver::{ClusterDriver, OperationKind, OperationResult};
use crate::trials::harness::live::LiveDriver;
use crate::trials::harness::recorded_run::RecordedRun;

/// The time that the contract gives a node to read its own replica.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The probe reads the first keys of the run, all at once.
const MAX_KEYS: usize = 5;
const MAX_VALUE_CHARACTERS: usize = 60;

pub(crate) enum OwnCopies {
    Seen,
    Unseen,
    Differ(Difference),
}

/// A key for which a node returns something else while it is cut off. `None` is an absent key.
pub(crate) struct Difference {
    node: NodeId,
    key: Key,
    connected: Option<Value>,
    isolated: Option<Value>,
}

impl Difference {
    fn find(
        node: &NodeId,
        keys: &[Key],
        connected: &[Option<Value>],
        isolated: &[Option<Value>],
    ) -> Option<Difference> {
        let index = (0..keys.len()).find(|index| connected[*index] != isolated[*index])?;

        Some(Difference {
            node: node.clone(),
            key: keys[index].clone(),
            connected: connected[index].clone(),
            isolated: isolated[index].clone(),
        })
    }

    pub(crate) fn describe(&self, lang: Lang) -> String {
        let describe = |found: &Option<Value>| match found {
            Some(value) => cut(value.as_str(), MAX_VALUE_CHARACTERS),
            None => say!(lang, "no such key", "clé absente"),
        };
        let node = &self.node;
        let key = self.key.as_str();
        let connected = describe(&self.connected);
        let isolated = describe(&self.isolated);

        say!(
            lang,
            "the run shows no own copy at {node}: GET {key} gives {connected} there, but {isolated} while the node \
            is cut off, so its reads seem to be forwarded. Let each node store every write",
            "l'essai ne montre aucune copie propre sur {node} : GET {key} y donne {connected}, mais {isolated} quand \
            le nœud est isolé, donc ses lectures semblent transmises à un autre. Faites enregistrer chaque écriture \
            par chaque nœud"
        )
    }
}

/// Examines a cluster that still runs. It gets a write and short partitions, and a follower may lag for `lag`.
pub(crate) async fn examine(
    control: &ControlClient,
    store: &StoreInfo,
    run: &RecordedRun,
    lag: Duration,
) -> OwnCopies {
    let Ok(driver) = LiveDriver::connect(control.clone(), "probe", ANSWER_TIMEOUT).await else {
        return OwnCopies::Unseen;
    };

    let probe = CopyProbe {
        probe: Probe {
            driver,
            control,
            store,
            // The probe for replication has used the start of the run.
            number: run.started_at + 1,
        },
        keys: Vec::from_iter(run.keys.iter().take(MAX_KEYS).map(|key| Key::new(key))),
        deadline: Instant::now() + lag,
    };
    probe.run().await.unwrap_or(OwnCopies::Unseen)
}

struct CopyProbe<'a> {
    probe: Probe<'a>,
    keys: Vec<Key>,
    deadline: Instant,
}

impl CopyProbe<'_> {
    async fn run(&self) -> Result<OwnCopies, ProbeFailed> {
        let observed = self.probe.driver.observe().await.map_err(|_| ProbeFailed)?;
        let running = Vec::from_iter(observed.up().map(|node| node.id.clone()));
        if !observed.silent.is_empty() {
            return Ok(OwnCopies::Unseen);
        }

        let leader = observed.leader().map(|leader| &leader.id);
        let followers = Vec::from_iter(running.iter().filter(|node| Some(*node) != leader));
        let first = followers.first().ok_or(ProbeFailed)?;

        // Followers that serve no reads at all need no write and no cut.
        self.read(first, &self.keys).await?;
        self.write_new_value(leader, &running).await?;

        for node in followers {
            let copies = self.await_copy(node, &running).await?;
            if !matches!(copies, OwnCopies::Seen) {
                return Ok(copies);
            }
        }
        Ok(OwnCopies::Seen)
    }

    /// Returns once the proxy has carried the value to the other nodes, or has had time for that.
    async fn write_new_value(
        &self,
        leader: Option<&NodeId>,
        running: &[NodeId],
    ) -> Result<(), ProbeFailed> {
        let before = carried(self.probe.control).await?;
        let mut others = running.to_vec();
        others.sort_by_key(|node| Some(node) != leader);

        let writer = self.probe.write_mark(&others).await.ok_or(ProbeFailed)?;
        others.remove(writer);

        self.probe.await_marks(&others, &before).await?;
        Ok(())
    }

    async fn await_copy(
        &self,
        node: &NodeId,
        running: &[NodeId],
    ) -> Result<OwnCopies, ProbeFailed> {
        let mut keys = self.keys.clone();
        keys.push(Key::new(KEY));
        let new_value = Some(self.probe.mark());

        loop {
            let is_late = Instant::now() >= self.deadline;
            let isolated = self.read_in_isolation(node, running, &keys).await?;
            let has_new_value = isolated.last() == Some(&new_value);

            // A usual read of the new value would put it into a cache, so that read comes last.
            if has_new_value || is_late {
                let connected = self.read(node, &keys).await?;

                match Difference::find(node, &keys, &connected, &isolated) {
                    None if has_new_value => return Ok(OwnCopies::Seen),
                    None => return Ok(OwnCopies::Unseen),
                    Some(difference) if is_late => return Ok(OwnCopies::Differ(difference)),
                    Some(_) => {}
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn read_in_isolation(
        &self,
        node: &NodeId,
        running: &[NodeId],
        keys: &[Key],
    ) -> Result<Vec<Option<Value>>, ProbeFailed> {
        // The store client follows redirects, and would fetch the value from another node itself.
        let others = Vec::from_iter(running.iter().filter(|other| *other != node).cloned());
        let client_fault = self.probe.cut_clients_from(&others).await?;

        // The node still hears the others, so it misses no write and starts no election.
        let isolation = Fault::Isolate {
            nodes: targets(slice::from_ref(node)),
            direction: Direction::Out,
        };
        let partition = self.probe.inject(&isolation).await?;

        let found = self.read(node, keys).await;
        self.probe.heal(partition).await;
        self.probe.heal(client_fault).await;
        found
    }

    /// Fails unless the node answers each read. `None` is an absent key.
    async fn read(&self, node: &NodeId, keys: &[Key]) -> Result<Vec<Option<Value>>, ProbeFailed> {
        let read = OperationKind::Read(Consistency::Local);
        let driver = &self.probe.driver;
        let results = join_few(keys.iter().map(|key| driver.execute(node, key, &read))).await;

        let value_of = |result| match result {
            OperationResult::Value(found) => Ok(found.map(|(value, _)| value)),
            _ => Err(ProbeFailed),
        };
        results.into_iter().map(value_of).collect()
    }
}
