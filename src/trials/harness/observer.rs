//! Follows a live cluster from outside: its nodes, their leaders, and the events that they report.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::base::event::Event;
use crate::base::sync::Mutex;
use crate::base::types::{LeaderTerm, NodeId, Role};
use crate::client::control::{ControlClient, ControlError};
use crate::model::faults::target::Resolver;
use crate::model::plan::Micros;
use crate::model::wire::control::{ClusterStatus, EventRecord, NodeAddress, NodeState};
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::recorded_run::TimedEvent;

/// Pause before reconnecting to an event stream that broke.
const RECONNECT_PAUSE: Duration = Duration::from_millis(200);

/// The control server listens as long as the cluster runs. After this many refused connections in a
/// row, the cluster is gone.
const MAX_REFUSALS: u32 = 5;

/// The start of a run, by the monotonic and by the wall clock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RunClock {
    started: Instant,
    started_at: SystemTime,
}

impl RunClock {
    fn start() -> RunClock {
        RunClock {
            started: Instant::now(),
            started_at: SystemTime::now(),
        }
    }

    /// Returns the time since the start of the run.
    pub(crate) fn now(&self) -> Micros {
        self.started.elapsed().as_micros() as Micros
    }

    /// Sleeps until `at`, or returns at once if that time has passed.
    pub(crate) async fn until(&self, at: Micros) {
        tokio::time::sleep_until((self.started + Duration::from_micros(at)).into()).await;
    }

    /// Returns the start of the run in microseconds since 1970.
    pub(crate) fn started_at(&self) -> u64 {
        let since = self.started_at.duration_since(UNIX_EPOCH);
        since.unwrap_or_default().as_micros() as u64
    }

    /// Returns when an event happened, to the millisecond. An event without a readable time counts
    /// as happening now.
    fn of(&self, record: &EventRecord) -> Micros {
        let at = humantime::parse_rfc3339(&record.time).ok();
        at.map_or_else(
            || self.now(),
            |at| {
                at.duration_since(self.started_at)
                    .unwrap_or_default()
                    .as_micros() as Micros
            },
        )
    }
}

/// The state of the cluster according to its events.
#[derive(Debug, Default)]
struct KnownState {
    nodes: Vec<NodeAddress>,
    /// The nodes that lead or believe that they do.
    leaders: BTreeMap<NodeId, LeaderTerm>,
    /// Dead and paused nodes.
    unavailable: BTreeSet<NodeId>,
    /// Nodes that lost their disk and have not caught up since.
    lost_disks: BTreeSet<NodeId>,
    /// Nodes whose disk is being wiped, until the event that reports it arrives.
    wiping: BTreeSet<NodeId>,
    events: Vec<TimedEvent>,
    /// The sequence number of the last event.
    seq: u64,
}

pub(crate) struct ClusterObserver {
    pub(crate) control: ControlClient,
    pub(crate) clock: RunClock,
    known: Mutex<KnownState>,
    /// Cancelled when the cluster has been taken down.
    pub(crate) gone: CancellationToken,
}

impl ClusterObserver {
    /// Connects to a cluster. The time of the run starts now.
    pub(crate) async fn connect(control: ControlClient) -> Result<ClusterObserver, ControlError> {
        let status = control.status().await?;
        Ok(ClusterObserver {
            control,
            clock: RunClock::start(),
            known: Mutex::new(KnownState::of(&status)),
            gone: CancellationToken::new(),
        })
    }

    pub(crate) fn nodes(&self) -> Vec<NodeAddress> {
        self.known.lock().nodes.clone()
    }

    /// Returns the node at an index. Indexes beyond the last node wrap around.
    pub(crate) fn node(&self, index: usize) -> Option<NodeAddress> {
        let known = self.known.lock();
        let wrapped = index.checked_rem(known.nodes.len())?;
        Some(known.nodes[wrapped].clone())
    }

    pub(crate) fn index_of(&self, id: &str) -> Option<usize> {
        let known = self.known.lock();
        known.nodes.iter().position(|node| node.id.as_str() == id)
    }

    /// Returns the leader with the highest term, without dead and paused nodes.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.known.lock().leader()
    }

    /// Returns the nodes that targets select now.
    pub(crate) fn resolver(&self, seed: u64) -> Resolver {
        let known = self.known.lock();
        let ids = || known.nodes.iter().map(|node| node.id.clone());
        let running = ids().filter(|id| !known.unavailable.contains(id));
        Resolver::new(ids().collect(), running.collect(), known.leader(), seed)
    }

    /// Records that a node is paused or resumed, because no event reports it.
    pub(crate) fn set_paused(&self, id: &NodeId, is_paused: bool) {
        let mut known = self.known.lock();
        match is_paused {
            true => known.unavailable.insert(id.clone()),
            false => known.unavailable.remove(id),
        };
    }

    /// Reserves the right to wipe a node's disk, because a cluster survives the loss of a minority
    /// only. Returns `false` if there are fewer than three nodes, or while another node has not
    /// recovered from the loss of its disk. The reservation counts before an event reports the loss.
    pub(crate) fn reserve_wipe(&self, id: &NodeId) -> bool {
        self.known.lock().reserve_wipe(id)
    }

    /// Releases the reservation of a disk that was not wiped.
    pub(crate) fn cancel_wipe(&self, id: &NodeId) {
        self.known.lock().wiping.remove(id);
    }

    pub(crate) fn add_node(&self, node: NodeAddress) {
        let mut known = self.known.lock();
        if known.nodes.iter().all(|other| other.id != node.id) {
            known.nodes.push(node);
        }
    }

    pub(crate) fn events(&self) -> Vec<TimedEvent> {
        self.known.lock().events.clone()
    }

    /// Returns the sequence number of the last event received.
    pub(crate) fn last_event(&self) -> u64 {
        self.known.lock().seq
    }

    /// Receives the cluster's events, until `stop`.
    pub(crate) async fn follow(&self, stop: CancellationToken) {
        let mut refusals = 0;
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                read = self.read_events() => match read {
                    Err(ControlError::Unreachable) => refusals += 1,
                    Ok(()) | Err(_) => refusals = 0,
                }
            }
            if refusals >= MAX_REFUSALS {
                return self.gone.cancel();
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = sleep(RECONNECT_PAUSE) => {}
            }
        }
    }

    async fn read_events(&self) -> Result<(), ControlError> {
        let from = self.known.lock().seq;
        let mut events = self.control.events(from, true).await?;
        while let Some(record) = events.next().await {
            let at = self.clock.of(&record);
            self.known.lock().apply(record, at);
        }
        Ok(())
    }
}

impl KnownState {
    fn of(status: &ClusterStatus) -> KnownState {
        let address = |row: &crate::model::wire::control::NodeRow| NodeAddress {
            id: row.id.clone(),
            url: row.url.clone(),
        };
        let leader_term = |row: &crate::model::wire::control::NodeRow| {
            let answer = row.answer.as_ref()?;
            let (term, leader) = (answer.term, row.id.clone());
            (answer.role == Role::Leader).then(|| (leader.clone(), LeaderTerm { term, leader }))
        };
        let is_unavailable =
            |row: &&crate::model::wire::control::NodeRow| row.state != NodeState::Up;
        let unavailable = status.nodes.iter().filter(is_unavailable);
        // No event reports the term of an engine's first leader, which a later one must not claim.
        let observed = ClusterObservation::from(status);
        let first = observed
            .settled_leader()
            .filter(|_| status.info.mode.is_none());
        let first = first.map(|leader| TimedEvent {
            at: 0,
            node: Some(leader.id.clone()),
            event: Event::Leader { term: leader.term },
        });
        KnownState {
            nodes: status.nodes.iter().map(address).collect(),
            leaders: status.nodes.iter().filter_map(leader_term).collect(),
            unavailable: unavailable.map(|row| row.id.clone()).collect(),
            wiping: BTreeSet::new(),
            lost_disks: BTreeSet::new(),
            events: first.into_iter().collect(),
            seq: status.last_event,
        }
    }

    fn reserve_wipe(&mut self, id: &NodeId) -> bool {
        let is_allowed =
            self.nodes.len() >= 3 && self.lost_disks.is_empty() && self.wiping.is_empty();
        is_allowed && self.wiping.insert(id.clone())
    }

    fn leader(&self) -> Option<NodeId> {
        let leader_terms = self.leaders.values();
        let available =
            leader_terms.filter(|leader_term| !self.unavailable.contains(&leader_term.leader));
        available
            .max()
            .map(|leader_term| leader_term.leader.clone())
    }

    fn apply(&mut self, record: EventRecord, at: Micros) {
        self.seq = record.seq;
        if let Some(node) = &record.node {
            match &record.event {
                Event::Leader { term } => {
                    let (term, leader) = (*term, node.clone());
                    self.leaders
                        .insert(leader.clone(), LeaderTerm { term, leader });
                }
                Event::SteppedDown { .. } | Event::NoQuorum { .. } | Event::Following { .. } => {
                    self.leaders.remove(node);
                }
                Event::Killed | Event::Crashed { .. } => {
                    self.leaders.remove(node);
                    self.unavailable.insert(node.clone());
                }
                Event::DiskFailed { .. } => {
                    self.leaders.remove(node);
                    self.unavailable.insert(node.clone());
                }
                Event::Wiped => {
                    self.wiping.remove(node);
                    self.lost_disks.insert(node.clone());
                }
                Event::VotingRestored { .. } => {
                    self.lost_disks.remove(node);
                }
                Event::DiskRecovered => {
                    self.unavailable.remove(node);
                }
                Event::Revived => {
                    self.unavailable.remove(node);
                }
                Event::Removed => {
                    self.nodes.retain(|other| other.id != *node);
                    self.leaders.remove(node);
                    self.unavailable.remove(node);
                    self.lost_disks.remove(node);
                    self.wiping.remove(node);
                }
                _ => {}
            }
        }
        self.events.push(TimedEvent {
            at,
            node: record.node,
            event: record.event,
        });
    }
}

pub(crate) fn describe_error(error: ControlError) -> String {
    match error {
        ControlError::Rejected(detail) => detail.message,
        ControlError::Unreachable => "the control server is gone".to_owned(),
        ControlError::TimedOut => "the control server does not answer".to_owned(),
        ControlError::UnexpectedResponse(response) => response.chars().take(80).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(known: &mut KnownState, node: usize, event: Event) {
        let record = EventRecord {
            seq: known.seq + 1,
            time: String::new(),
            node: Some(NodeId::nth(node)),
            event,
        };
        known.apply(record, 0);
    }

    #[test]
    fn second_disk_is_not_wiped_before_the_first_node_has_caught_up() {
        let address = |n| NodeAddress {
            id: NodeId::nth(n),
            url: String::new(),
        };
        let mut known = KnownState {
            nodes: (1..=3).map(address).collect(),
            ..KnownState::default()
        };
        let (first, second) = (NodeId::nth(1), NodeId::nth(2));
        assert!(known.reserve_wipe(&first));
        assert!(!known.reserve_wipe(&second));
        report(&mut known, 1, Event::Killed);
        report(&mut known, 1, Event::Wiped);
        assert!(!known.reserve_wipe(&second));
        report(&mut known, 1, Event::Revived);
        assert!(!known.reserve_wipe(&second));
        report(&mut known, 1, Event::VotingRestored { by: None });
        assert!(known.reserve_wipe(&second));
    }
}
