//! The nodes that get the traffic. A later cluster may take their ports, so they count only while their cluster runs.

use std::time::{Duration, Instant};

use crate::base::sync::Mutex;
use crate::base::types::NodeId;
use crate::client::control::ControlClient;
use crate::client::registry::{self, StateFile};
use crate::model::wire::control::NodeAddress;
use crate::model::wire::data::Consistency;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::subject::Subject;
use crate::model::wire::time::TimeState;

/// A cluster needs longer than this to start on the ports of another one, and to take writes.
const RECHECK_OF_RUNNING: Duration = Duration::from_millis(20);
const RECHECK_OF_ENDED: Duration = Duration::from_secs(1);

pub(crate) struct Destination {
    /// With the URLs that a data client needs.
    nodes: Vec<NodeAddress>,
    /// The weakest read, which shows the copy of one node.
    pub(super) reads: Consistency,
    pub(super) has_one_leader: bool,
    owner: Option<Mutex<Owner>>,
    /// Tells whether the time of the nodes runs.
    control: Option<ControlClient>,
}

struct Owner {
    state: StateFile,
    is_running: bool,
    next_check: Instant,
}

impl Owner {
    fn is_running(&mut self) -> bool {
        let now = Instant::now();

        if now >= self.next_check {
            self.is_running = registry::is_running(&self.state);
            let wait = if self.is_running {
                RECHECK_OF_RUNNING
            } else {
                RECHECK_OF_ENDED
            };
            self.next_check = now + wait;
        }
        self.is_running
    }
}

impl Destination {
    /// `store` is `None` for the built-in store. `owner` is the cluster of the nodes, if the traffic can outlive it.
    pub(crate) fn new(
        nodes: Vec<NodeAddress>,
        store: &StoreUnderTest,
        owner: Option<&StateFile>,
    ) -> Destination {
        let reads = store.offered_reads().first().copied();
        let built_in = owner.filter(|_| store.is_built_in());
        let control =
            built_in.and_then(|state| ControlClient::new(&state.control, &state.token).ok());
        let owner = owner.map(|state| Owner {
            state: state.clone(),
            is_running: false,
            next_check: Instant::now(),
        });

        Destination {
            nodes,
            reads: reads.unwrap_or(Consistency::Local),
            has_one_leader: store.subject() != Subject::Sites,
            owner: owner.map(Mutex::new),
            control,
        }
    }

    pub(crate) fn with_time_of(self, control: &ControlClient) -> Destination {
        let control = Some(control.clone());
        Destination { control, ..self }
    }

    pub(super) async fn time(&self) -> TimeState {
        match &self.control {
            Some(control) if !self.nodes().is_empty() => control.time_or_running().await,
            _ => TimeState::default(),
        }
    }

    /// Returns none after their cluster has ended.
    pub(super) fn nodes(&self) -> &[NodeAddress] {
        match &self.owner {
            Some(owner) if !owner.lock().is_running() => &[],
            _ => &self.nodes,
        }
    }

    /// Positions beyond the last node wrap around.
    pub(super) fn node(&self, position: usize) -> Option<&NodeAddress> {
        self.nodes().get(self.wrap(position))
    }

    pub(super) fn wrap(&self, position: usize) -> usize {
        position % self.nodes.len().max(1)
    }

    pub(super) fn position_of(&self, id: &NodeId) -> Option<usize> {
        self.nodes.iter().position(|node| node.id == *id)
    }
}
