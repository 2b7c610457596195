//! Watches a store that reports nothing by itself: its roles come from probes, and its operations from our clients.
//!
//! A change of role is dated by the probe that shows it. So an event can be one interval late, and a role that lasts
//! less than an interval can be missed.

mod ledger;
mod losses;
mod roles;
mod watched_client;

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use std::time::{Duration, Instant, SystemTime};

use futures_util::future::join_all;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::base::event::Event;
use crate::base::sync::Mutex;
use crate::base::task;
use crate::base::types::{NodeId, Role, Term};
use crate::client::data::RequestError;
use crate::hosts::cluster::core::ClusterCore;
use crate::model::host::{DesiredState, HostError};
use crate::model::recording::ProbedView;
use crate::model::wire::control::LostTotals;
use crate::model::wire::data::NodeStatus;
use crate::model::wire::lost::{LostWrites, UncheckedWrites};
use crate::model::wire::store::ClientCapabilities;
use crate::model::wire::subject::Subject;
use crate::model::wire::triggers::{OF_CANDIDATE, OF_LEADER};
use crate::stores::{ProbeFailure, StoreClient, StoreClients};

use ledger::Ledger;
use losses::Findings;
use roles::Roles;
use watched_client::{Counters, WatchedClient};

const PROBE_INTERVAL: Duration = Duration::from_millis(100);

/// An attached cluster serves other people, and may be far away.
const ATTACHED_PROBE_INTERVAL: Duration = Duration::from_millis(500);

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Monitor {
    shared: Arc<Shared>,
    clients: StoreClients,
    started: Instant,
    _task: AbortOnDropHandle<()>,
}

struct Shared {
    core: Arc<ClusterCore>,
    observer: Arc<dyn StoreClient>,
    capabilities: ClientCapabilities,
    is_attached: bool,
    counters: Counters,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The number of the last event that `roles` knows.
    last_event: u64,
    roles: Roles,
    ledger: Ledger,
    findings: Findings,
    /// Why the latest probe of a running node failed.
    failing: BTreeMap<NodeId, ProbeFailure>,
    /// The number of the event at which each node last opened its port.
    opened_at: BTreeMap<NodeId, u64>,
}

impl Monitor {
    /// Starts to watch. The host of `core` must already describe its nodes and its store.
    pub(crate) fn start(core: Arc<ClusterCore>, clients: StoreClients) -> Arc<Monitor> {
        let subject = core.host().ok().map(|host| host.subject());
        let counters = core.ids().into_iter().map(|id| (id, Default::default()));
        let shared = Arc::new(Shared {
            counters: counters.collect(),
            core,
            observer: clients.observer.clone(),
            capabilities: clients.observer.capabilities(),
            // Without a description, the safe choice is to record no values.
            is_attached: subject.is_none_or(Subject::has_operator),
            state: Mutex::default(),
        });
        Arc::new(Monitor {
            started: Instant::now(),
            clients: StoreClients {
                client: WatchedClient::wrap(clients.client, &shared, true),
                observer: WatchedClient::wrap(clients.observer, &shared, false),
            },
            _task: AbortOnDropHandle::new(task::spawn(shared.clone().run())),
            shared,
        })
    }

    /// Returns clients whose operations the monitor sees.
    pub(crate) fn clients(&self) -> StoreClients {
        self.clients.clone()
    }

    /// Asks the running nodes, and returns the one that leads the highest term.
    pub(crate) async fn find_leader(&self) -> Option<NodeId> {
        leader_of(&self.shared.probe_all().await)
    }

    pub(crate) async fn term_of(&self, node: &NodeId) -> Option<Term> {
        let status = self.shared.probe(node).await?;
        Some(match (self.shared.capabilities.terms, status.role) {
            (true, _) => status.term,
            (false, Role::Follower) => 0,
            (false, Role::Leader) => OF_LEADER,
            (false, _) => OF_CANDIDATE,
        })
    }

    /// Transfers the leadership to `to`, or to the first follower. Returns once that node leads.
    pub(crate) async fn transfer(&self, to: Option<NodeId>) -> Result<NodeId, HostError> {
        if !self.shared.capabilities.transfer {
            let why = "the client of this store cannot transfer the leadership";
            return Err(HostError::Unsupported(why.to_owned()));
        }
        let answers = self.shared.probe_all().await;
        let no_leader = || HostError::Refused("no node leads at present".to_owned());
        let leader = leader_of(&answers).ok_or_else(no_leader)?;
        let to = self.successor(&answers, &leader, to)?;
        if to != leader {
            let result = timeout(TRANSFER_TIMEOUT, self.hand_over(&leader, &to)).await;
            result.map_err(|_| HostError::OutcomeUnknown(format!("{to} does not lead yet")))??;
        }
        Ok(to)
    }

    fn successor(
        &self,
        answers: &[NodeStatus],
        leader: &NodeId,
        to: Option<NodeId>,
    ) -> Result<NodeId, HostError> {
        let followers = answers
            .iter()
            .filter(|answer| answer.leader_id.as_ref() == Some(leader));
        let mut followers = followers.map(|answer| answer.node_id.clone());
        let Some(to) = to else {
            let alone = || HostError::Refused(format!("no node follows {leader}"));
            return followers.find(|id| id != leader).ok_or_else(alone);
        };
        match self.shared.nodes().iter().find(|node| node.id == to) {
            None => Err(HostError::UnknownNode(to.to_string())),
            Some(node) if !node.alive => Err(self.shared.core.node_is_dead(&to)),
            Some(_) if followers.any(|id| id == to) => Ok(to),
            Some(_) => Err(HostError::Refused(format!(
                "{to} does not follow {leader} at present"
            ))),
        }
    }

    async fn hand_over(&self, leader: &NodeId, to: &NodeId) -> Result<(), HostError> {
        let result = self.shared.observer.transfer(leader, to).await;
        result.map_err(|error| match error {
            RequestError::ConnectionRefused => {
                HostError::Refused(format!("the port of {leader} refuses connections"))
            }
            RequestError::Unavailable(why) => HostError::Refused(why),
            RequestError::OutcomeUnknown(why) | RequestError::UnexpectedResponse(why) => {
                HostError::OutcomeUnknown(why)
            }
        })?;
        while self.find_leader().await.as_ref() != Some(to) {
            sleep(PROBE_INTERVAL).await;
        }
        Ok(())
    }

    pub(crate) fn failing_probes(&self) -> BTreeMap<NodeId, ProbeFailure> {
        let mut failing = self.shared.state().failing.clone();
        for node in self
            .shared
            .nodes()
            .iter()
            .filter(|node| node.paused || node.is_dead())
        {
            failing.remove(&node.id);
        }
        failing
    }

    /// Whether no node has ever led, although `time` has passed.
    pub(crate) fn has_found_no_leader_for(&self, time: Duration) -> bool {
        self.started.elapsed() > time && self.shared.state().roles.periods.is_empty()
    }

    pub(crate) fn lost_writes(&self) -> LostTotals {
        self.shared.state().findings.totals()
    }

    pub(crate) fn explain_losses(&self, key: Option<&str>) -> LostWrites {
        self.shared.state().findings.explain(key)
    }

    pub(crate) fn unchecked_writes(&self) -> UncheckedWrites {
        self.shared.state().unchecked_writes()
    }
}

fn leader_of(answers: &[NodeStatus]) -> Option<NodeId> {
    let terms = answers.iter().filter_map(NodeStatus::leader_term);
    terms.max().map(|term| term.leader)
}

impl Shared {
    async fn run(self: Arc<Self>) {
        // Each node has its own loop, so that a silent node delays no other.
        let nodes = self.counters.keys().map(|node| self.watch(node));
        tokio::join!(join_all(nodes), losses::watch(&self));
    }

    async fn watch(&self, node: &NodeId) {
        let interval = if self.is_attached {
            ATTACHED_PROBE_INTERVAL
        } else {
            PROBE_INTERVAL
        };
        loop {
            self.probe(node).await;
            if let (Some(recorder), Some(counts)) =
                (&self.core.recorder, self.counters[node].take())
            {
                recorder.add_writes(node, counts);
            }
            sleep(interval).await;
        }
    }

    fn nodes(&self) -> Vec<DesiredState> {
        let host = self.core.host();
        host.map(|host| host.desired_states()).unwrap_or_default()
    }

    async fn probe_all(&self) -> Vec<NodeStatus> {
        let answers = join_all(self.counters.keys().map(|node| self.probe(node))).await;
        answers.into_iter().flatten().collect()
    }

    async fn probe(&self, id: &NodeId) -> Option<NodeStatus> {
        let node = self.nodes().into_iter().find(|node| node.id == *id)?;
        if node.paused || node.is_dead() {
            self.state().failing.remove(id);
        }
        if node.paused {
            return None;
        }
        let began = Instant::now();
        let answer = if node.is_dead() {
            None
        } else {
            self.ask(id).await
        };
        self.publish(id, began, answer.as_ref());
        answer
    }

    /// Probes a running node, and remembers why that fails.
    async fn ask(&self, id: &NodeId) -> Option<NodeStatus> {
        let began_at = self.state().last_event;
        let why = match timeout(PROBE_TIMEOUT, self.observer.probe(id)).await {
            Ok(Ok(status)) => {
                self.state().failing.remove(id);
                return Some(status);
            }
            Err(_) => ProbeFailure::Silent(PROBE_TIMEOUT),
            Ok(Err(error)) => error.into(),
        };

        // A probe says nothing about a node that has opened its port since.
        let mut state = self.state();
        if state
            .opened_at
            .get(id)
            .is_none_or(|opened_at| *opened_at <= began_at)
        {
            state.failing.insert(id.clone(), why);
        }
        None
    }

    /// Turns the answer to a probe into events and a view.
    fn publish(&self, node: &NodeId, began: Instant, answer: Option<&NodeStatus>) {
        let mut state = self.state();
        if !state.roles.accept_probe(node, began) {
            return;
        }
        let role = answer.map(|answer| answer.role);
        self.core.net.roles().report(node, began, role);
        if let Some(recorder) = &self.core.recorder {
            recorder.add_probed_view(node, ProbedView::of(answer, &self.capabilities));
        }
        let now = SystemTime::now();
        for event in state
            .roles
            .apply_probe(node, answer, self.capabilities.terms, now)
        {
            self.core.report(Some(node.clone()), event);
        }
    }

    /// Locks the state, and tells it of the nodes that stopped. A node may stop and return between two probes.
    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        for record in self.core.events.after(state.last_event, usize::MAX) {
            state.last_event = record.seq;
            if let (Some(node), Event::Listening { .. }) = (&record.node, &record.event) {
                state.failing.remove(node);
                state.opened_at.insert(node.clone(), record.seq);
            }
            if let (Some(node), Ok(at)) = (&record.node, humantime::parse_rfc3339(&record.time)) {
                state.roles.apply_event(node, &record.event, at);
            }
        }
        state
    }

    fn tracks_losses(&self) -> bool {
        self.capabilities.leaders && !self.is_attached
    }
}
