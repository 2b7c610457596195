//! Finds out after a run whether the followers have copies of their own.
//!
//! A follower that keeps nothing and forwards each read returns the same values as one that has them. So the probe
//! reads at each follower twice: while the follower can reach no other node, and as usual. A cache of earlier reads
//! would pass that test, so the follower must also return a new key, which no client has asked it for. A shared file
//! would pass too, so a last value, which is written during a cut, must not arrive.
//!
//! | while it is cut off, the follower | result |
//! |---|---|
//! | returns the same values | [`OwnCopies::Seen`] |
//! | refuses, or does not respond | [`OwnCopies::Unseen`], as for a correct store with quorum reads |
//! | still returns other values after its time to catch up | [`OwnCopies::Doubted`] |

use std::slice;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::base::event::event_text::{Lang, say};
use crate::base::task::join_few;
use crate::base::text::cut;
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::client::control::ControlClient;
use crate::model::faults::{Direction, Fault};
use crate::model::wire::data::Consistency;
use crate::model::wire::store::StoreInfo;
use crate::trials::chaos::replication::{Cut, Doubt, KEY, Probe, ProbeFailed, carried, targets};
use crate::trials::harness::cluster_driver::{ClusterDriver, OperationKind, OperationResult};
use crate::trials::harness::live::LiveDriver;
use crate::trials::harness::recorded_run::RecordedRun;

/// The time that the contract gives a node to read its own replica.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A read of a new key may fill a cache, so each further look at a follower needs another one.
const FURTHER_LOOKS: u32 = 7;
/// A node that reads a shared file shows a new value at once.
const CROSSING_TIME: Duration = Duration::from_millis(50);
/// The probe reads the first keys of the run, all at once.
const MAX_KEYS: usize = 5;
const MAX_VALUE_CHARACTERS: usize = 60;

pub(crate) enum OwnCopies {
    Seen,
    Unseen,
    Doubted(Sign),
}

/// Why a follower seems to have no copy.
pub(crate) enum Sign {
    Differs(Difference),
    CrossedCut(Doubt),
    Exited(NodeId),
}

impl Sign {
    pub(crate) fn describe(&self, lang: Lang) -> String {
        match self {
            Sign::Differs(difference) => difference.describe(lang),
            Sign::CrossedCut(doubt) => doubt.describe(lang),
            Sign::Exited(node) => say!(
                lang,
                "{node} exited while we cut it off to read its own copy. A request to a peer can fail at any time, \
                and must not end the program",
                "{node} s'est arrêté pendant que nous l'isolions pour lire sa propre copie. Une requête à un pair \
                peut échouer à tout moment, et ne doit pas arrêter le programme"
            ),
        }
    }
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

    fn describe(&self, lang: Lang) -> String {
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
            is cut off, so its reads seem to be forwarded. Let each node store every write. If that answer is \
            only a refusal, give it a status such as 503, or correct `absent` in your routes",
            "l'essai ne montre aucune copie propre sur {node} : GET {key} y donne {connected}, mais {isolated} quand \
            le nœud est isolé, donc ses lectures semblent transmises à un autre. Faites enregistrer chaque écriture \
            par chaque nœud. Si cette réponse n'est qu'un refus, donnez-lui un statut comme 503, ou corrigez `absent` \
            dans vos routes"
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
            crossing_time: CROSSING_TIME,
        },
        keys: Vec::from_iter(run.keys.iter().take(MAX_KEYS).map(|key| Key::new(key))),
        lag,
    };
    probe.run().await.unwrap_or(OwnCopies::Unseen)
}

struct CopyProbe<'a> {
    probe: Probe<'a>,
    keys: Vec<Key>,
    lag: Duration,
}

/// What one look at a follower has shown.
enum Look {
    OwnCopy,
    /// Both reads agree, and lack the new key.
    LacksNewKey,
    Differs(Difference),
}

impl CopyProbe<'_> {
    async fn run(&self) -> Result<OwnCopies, ProbeFailed> {
        let observed = self.probe.driver.observe().await.map_err(|_| ProbeFailed)?;
        if !observed.silent.is_empty() {
            return Ok(OwnCopies::Unseen);
        }

        let leader = observed.leader().map(|leader| &leader.id);
        let mut running = Vec::from_iter(observed.up().map(|node| node.id.clone()));
        running.sort_by_key(|node| Some(node) != leader);
        let followers = &running[usize::from(leader.is_some())..];

        // Followers that serve no reads at all need no write and no cut.
        self.read(followers.first().ok_or(ProbeFailed)?, &self.keys)
            .await?;
        let writer = self.write_first_key(&running).await?;

        match self.look_at_all(followers, writer, &running).await? {
            OwnCopies::Seen => self.rule_out_shared_file(writer, &running).await,
            OwnCopies::Unseen => Ok(match self.find_exited(followers).await {
                Some(node) => OwnCopies::Doubted(Sign::Exited(node)),
                None => OwnCopies::Unseen,
            }),
            doubted => Ok(doubted),
        }
    }

    /// Returns the node that has taken the write, once the proxy has carried it to the others or has had time for that.
    async fn write_first_key<'n>(&self, running: &'n [NodeId]) -> Result<&'n NodeId, ProbeFailed> {
        let before = carried(self.probe.control).await?;

        for writer in running {
            if self.write(writer, 0).await.is_ok() {
                self.probe
                    .await_marks(&without(writer, running), &before)
                    .await?;
                return Ok(writer);
            }
        }
        Err(ProbeFailed)
    }

    async fn write(&self, writer: &NodeId, look: u32) -> Result<(), ProbeFailed> {
        let write = OperationKind::Put(self.probe.mark(), None);

        match self
            .probe
            .driver
            .execute(writer, &new_key(look), &write)
            .await
        {
            OperationResult::Applied(_) => Ok(()),
            _ => Err(ProbeFailed),
        }
    }

    /// Looks again at the followers that may only be behind, after waits that double and add up to the allowed lag.
    async fn look_at_all(
        &self,
        followers: &[NodeId],
        writer: &NodeId,
        running: &[NodeId],
    ) -> Result<OwnCopies, ProbeFailed> {
        let mut copies = OwnCopies::Seen;
        let mut lagging = followers.to_vec();
        let mut wait = self.lag / (2_u32.pow(FURTHER_LOOKS) - 1);

        for look in 0..=FURTHER_LOOKS {
            for node in std::mem::take(&mut lagging) {
                match self.look(&node, running, look).await {
                    Ok(Look::OwnCopy) => {}
                    Ok(_) if look < FURTHER_LOOKS => lagging.push(node),
                    Ok(Look::LacksNewKey) | Err(ProbeFailed) => copies = OwnCopies::Unseen,
                    Ok(Look::Differs(difference)) => {
                        return Ok(OwnCopies::Doubted(Sign::Differs(difference)));
                    }
                }
            }
            if lagging.is_empty() {
                break;
            }

            // All further keys are written now, so that the last one has the whole lag to arrive.
            if look == 0 {
                for further in 1..=FURTHER_LOOKS {
                    self.write(writer, further).await?;
                }
            }
            sleep(wait).await;
            wait *= 2;
        }
        Ok(copies)
    }

    async fn look(
        &self,
        node: &NodeId,
        running: &[NodeId],
        look: u32,
    ) -> Result<Look, ProbeFailed> {
        let mut keys = self.keys.clone();
        keys.push(new_key(look));

        let isolated = self.read_in_isolation(node, running, &keys).await?;
        let connected = self.read(node, &keys).await?;
        let has_new_key = isolated.last() == Some(&Some(self.probe.mark()));

        Ok(match Difference::find(node, &keys, &connected, &isolated) {
            Some(difference) => Look::Differs(difference),
            None if has_new_key => Look::OwnCopy,
            None => Look::LacksNewKey,
        })
    }

    /// The host notices an exit a moment later than a client does. So this waits for it if a node no longer answers.
    async fn find_exited(&self, followers: &[NodeId]) -> Option<NodeId> {
        for node in followers {
            if self.read(node, &self.keys).await.is_ok() {
                continue;
            }

            if timeout(ANSWER_TIMEOUT, self.until_exited(node))
                .await
                .is_ok()
            {
                return Some(node.clone());
            }
        }
        None
    }

    async fn until_exited(&self, node: &NodeId) {
        loop {
            if let Ok(observed) = self.probe.driver.observe().await
                && !observed.silent.contains(node)
                && observed.up().all(|up| up.id != *node)
            {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn rule_out_shared_file(
        &self,
        writer: &NodeId,
        running: &[NodeId],
    ) -> Result<OwnCopies, ProbeFailed> {
        let others = without(writer, running);
        let cut = Cut::around_reader(others.last().ok_or(ProbeFailed)?, writer, &others);

        let Some(reader) = self.probe.write_across(&cut, writer).await? else {
            return Ok(OwnCopies::Seen);
        };
        let writer = writer.clone();
        Ok(OwnCopies::Doubted(Sign::CrossedCut(Doubt::CrossedCut {
            writer,
            reader,
        })))
    }

    async fn read_in_isolation(
        &self,
        node: &NodeId,
        running: &[NodeId],
        keys: &[Key],
    ) -> Result<Vec<Option<Value>>, ProbeFailed> {
        // The store client follows redirects, and would fetch the value from another node itself.
        let client_fault = self.probe.cut_clients_from(&without(node, running)).await?;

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

fn new_key(look: u32) -> Key {
    Key::new(&format!("{KEY}{look}"))
}

fn without(node: &NodeId, nodes: &[NodeId]) -> Vec<NodeId> {
    Vec::from_iter(nodes.iter().filter(|other| *other != node).cloned())
}
