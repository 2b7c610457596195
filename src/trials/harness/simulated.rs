//! Drives a cluster in virtual time, by driving the simulator step by step.

use std::cell::{RefCell, RefMut};
use std::sync::Arc;
use std::task::Poll;

use crate::base::event::Event;
use crate::base::rules::MissingRules;
use crate::base::sync::Mutex;
use crate::base::types::{EntryId, NodeId, Role, Time};
use crate::base::value::{Key, Value};
use crate::model::faults::{DiskDamage, Fault, fault_text, of_links};
use crate::model::losses::recent::AcknowledgedWrite;
use crate::model::plan::Plan;
use crate::model::plan::{AdminOperation, Micros, NodeIndex, node_id, node_index, node_indexes};
use crate::model::wire::data::Consistency;
use crate::replica::kv::Condition;
use crate::replica::protocol::{Node, Rejection, Reply, WriteOp};
use crate::sim::losses::{CountedEvent, SimulatedLosses};
use crate::sim::recording::RunRecorder;
use crate::sim::stepper::{ManualRequest, ManualResponse, Stepper};
use crate::sim::{TraceEvent, TraceEventKind};
use crate::trials::harness::cluster_driver::{
    ClusterDriver, FaultHandle, OperationKind, OperationResult, Precondition,
};
use crate::trials::harness::cluster_observation::{
    ClusterObservation, Liveness, LogEnd, NodeObservation,
};
use crate::trials::harness::node_log::NodeLog;
use crate::trials::harness::recorded_run::TimedEvent;

/// Time after which a membership change without a response is tried again, and the number of
/// attempts.
const OPERATOR_TIMEOUT: Micros = 5_000_000;
const TRIES: usize = 20;

/// How often the caller of a waiting request gets a turn.
const TURN_INTERVAL: Micros = 5_000;

/// The events that the simulator has reported so far.
#[derive(Debug, Default)]
struct SimulationLog {
    events: Vec<TimedEvent>,
    operator_reply: Option<Reply>,
    losses: SimulatedLosses,
    views: Option<RunRecorder>,
}

impl SimulationLog {
    fn record(&mut self, trace_event: TraceEvent) {
        self.events
            .extend(TimedEvent::from_trace(&trace_event, &mut self.losses));
        if let TraceEventKind::OperatorAnswered { reply } = &trace_event.what {
            self.operator_reply = Some(reply.clone());
        }
        if let Some(views) = &mut self.views {
            views.take(trace_event);
        }
    }

    fn acknowledge(&mut self, at: Time, write: AcknowledgedWrite) {
        if let Some(views) = &mut self.views {
            views.acknowledge(at, write.clone());
        }

        self.losses.acknowledge(at, write);
        let counted = self.losses.take_events().into_iter();
        self.events.extend(counted.map(TimedEvent::from_counted));
    }
}

pub(crate) struct SimulatedDriver {
    stepper: RefCell<Stepper>,
    log: Arc<Mutex<SimulationLog>>,
    timeout: Micros,
    missing_rules: MissingRules,
}

impl SimulatedDriver {
    pub(crate) fn new(plan: &Arc<Plan>) -> SimulatedDriver {
        SimulatedDriver::with_views(plan, None)
    }

    /// Returns a driver that also records what people see in the nodes. `words` puts events into words.
    pub(crate) fn recorded(plan: &Arc<Plan>, words: fn(&Event) -> String) -> SimulatedDriver {
        SimulatedDriver::with_views(plan, Some(RunRecorder::new(plan, words)))
    }

    fn with_views(plan: &Arc<Plan>, views: Option<RunRecorder>) -> SimulatedDriver {
        let is_recorded = views.is_some();
        let log = SimulationLog {
            losses: SimulatedLosses::new(plan),
            views,
            ..SimulationLog::default()
        };
        let log = Arc::new(Mutex::new(log));
        let sink = log.clone();
        let sink = Box::new(move |moment| sink.lock().record(moment));
        let stepper = if is_recorded {
            Stepper::recorded(plan, sink)
        } else {
            Stepper::new(plan, Some(sink))
        };

        SimulatedDriver {
            stepper: RefCell::new(stepper),
            log,
            timeout: plan.scale.write_timeout + 2_000_000,
            missing_rules: plan.raft_options.missing_rules,
        }
    }

    /// Returns the text of the recording, if the driver makes one.
    pub(crate) fn recording(&self) -> Option<String> {
        self.log.lock().views.as_ref().map(RunRecorder::text)
    }

    pub(crate) fn ignore_invariants(&self) {
        self.stepper().ignore_invariants();
    }

    /// Does the same as [`ClusterDriver::execute`], and calls `meanwhile` from time to time while the request waits.
    pub(crate) fn execute_beside(
        &self,
        node: &NodeId,
        key: &Key,
        operation: &OperationKind,
        meanwhile: &dyn Fn(),
    ) -> OperationResult {
        let Ok(index) = self.index_of(node.as_str()) else {
            return OperationResult::Unreachable;
        };
        let request = match operation {
            OperationKind::Read(Consistency::Local) => ManualRequest::Local,
            OperationKind::Read(Consistency::Leader) => ManualRequest::AtLeader,
            OperationKind::Read(Consistency::Linearizable) => ManualRequest::Linearizable,
            OperationKind::Put(value, condition) => ManualRequest::Write(
                WriteOp::Put(value.clone()),
                condition.as_ref().map(to_condition),
            ),
            OperationKind::Delete => ManualRequest::Write(WriteOp::Delete, None),
        };

        let now = Time::after_nanos(self.now() * 1000);
        if let Some(views) = &mut self.log.lock().views {
            views.use_key(now, key);
        }

        let is_read = matches!(operation, OperationKind::Read(_));
        match self.ask(index, key, request, meanwhile) {
            Some(response) => {
                if let ManualResponse::Reply(Reply::Applied { version, .. }) = &response {
                    self.acknowledge(key, operation, version);
                }
                to_operation_result(response, is_read)
            }
            None => OperationResult::Unknown("no answer came in time".to_owned()),
        }
    }

    fn acknowledge(&self, key: &Key, operation: &OperationKind, entry: &EntryId) {
        let value = match operation {
            OperationKind::Put(value, _) => Some(AcknowledgedWrite::preview(value)),
            OperationKind::Delete | OperationKind::Read(_) => None,
        };
        let write = AcknowledgedWrite {
            entry: entry.clone(),
            key: key.clone(),
            value,
        };

        let now = Time::after_nanos(self.now() * 1000);
        self.log.lock().acknowledge(now, write);
    }

    fn ask(
        &self,
        node: NodeIndex,
        key: &Key,
        request: ManualRequest,
        meanwhile: &dyn Fn(),
    ) -> Option<ManualResponse> {
        let mut pending = self.stepper().send(node, key, request, self.timeout);

        loop {
            let polled = self.stepper().wait(&mut pending, TURN_INTERVAL);
            match polled {
                Poll::Ready(response) => return response,
                Poll::Pending => meanwhile(),
            }
        }
    }

    /// The same for [`ClusterDriver::operate`].
    pub(crate) fn operate_beside(
        &self,
        operation: AdminOperation,
        target: Option<&NodeId>,
        meanwhile: &dyn Fn(),
    ) -> Result<(), String> {
        let index = target.map(|node| self.index_of(node.as_str()));
        self.request_operation(operation, index.transpose()?, meanwhile)
    }

    fn stepper(&self) -> RefMut<'_, Stepper> {
        self.stepper.borrow_mut()
    }

    fn index_of(&self, name: &str) -> Result<NodeIndex, String> {
        let index = NodeId::new(name).ok().and_then(|id| node_index(&id));
        let index = index.filter(|index| self.stepper().present_nodes().contains(index));
        index.ok_or_else(|| format!("there is no {name}"))
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.stepper()
            .present_nodes()
            .into_iter()
            .map(node_id)
            .collect()
    }

    fn inject_fault(&self, fault: &Fault) -> Result<Vec<u32>, String> {
        Ok(match fault {
            Fault::Client { nodes, fault } => {
                let indexes = node_indexes(nodes);
                vec![self.stepper().inject_for_clients(&indexes, *fault)]
            }
            // The next step may revive the nodes, so they die at once and not in their next write.
            Fault::CorruptTail { nodes } => {
                for index in node_indexes(nodes) {
                    self.stepper().kill(index, DiskDamage::TearTail);
                }
                Vec::new()
            }
            fault @ (Fault::Pause { .. }
            | Fault::ClockSkew { .. }
            | Fault::ClockJump { .. }
            | Fault::SlowDisk { .. }
            | Fault::FullDisk { .. }
            | Fault::FailSync { .. }
            | Fault::Kill { .. }
            | of_links!()) => vec![self.stepper().inject(fault)?],
        })
    }

    /// Asks the leader for a change until it is made or certainly refused.
    fn request_operation(
        &self,
        operation: AdminOperation,
        target: Option<NodeIndex>,
        meanwhile: &dyn Fn(),
    ) -> Result<(), String> {
        let mut why = "there is no leader".to_owned();
        for _ in 0..TRIES {
            self.log.lock().operator_reply = None;
            self.stepper().operate(operation, target);
            let end = self.stepper().now() + OPERATOR_TIMEOUT;
            while self.stepper().now() < end && self.log.lock().operator_reply.is_none() {
                self.stepper().advance(1_000);
                meanwhile();
            }
            match self.log.lock().operator_reply.take() {
                Some(Reply::Completed) => return Ok(()),
                Some(Reply::Rejected {
                    rejection: Rejection::Denied,
                    reason,
                }) => return Err(reason),
                Some(Reply::Rejected { reason, .. }) => why = reason,
                Some(Reply::TimedOut { reason }) => return Err(reason),
                // The node may already have been added. Trying again could add a second one.
                Some(Reply::Unknown { reason }) if operation == AdminOperation::Add => {
                    return Err(reason);
                }
                None if operation == AdminOperation::Add => {
                    return Err("no answer came in time".to_owned());
                }
                Some(_) | None => {}
            }
            self.stepper().advance(100_000);
        }
        Err(why)
    }
}

impl ClusterDriver for SimulatedDriver {
    fn simulated(&self) -> Option<&SimulatedDriver> {
        Some(self)
    }

    async fn missing_rules(&self) -> MissingRules {
        self.missing_rules
    }

    fn now(&self) -> Micros {
        self.stepper().now()
    }

    async fn advance(&self, by: Micros) {
        self.stepper().advance(by);
    }

    async fn observe(&self) -> Result<ClusterObservation, String> {
        let indexes = self.stepper().present_nodes();
        let is_candidate = |index: &NodeIndex| {
            self.stepper().node(*index).0.map(Node::role) == Some(Role::Candidate)
        };
        let candidates = indexes.iter().copied().filter(is_candidate);
        Ok(ClusterObservation {
            candidates: candidates.map(node_id).collect(),
            nodes: indexes
                .into_iter()
                .map(|index| observe_node(&self.stepper(), index))
                .collect(),
            lost: self.log.lock().losses.count(),
            ..ClusterObservation::default()
        })
    }

    fn is_gone(&self) -> bool {
        false
    }

    async fn read_local(&self, node: &NodeId, key: &Key) -> Result<Option<Value>, ()> {
        let index = self.index_of(node.as_str()).map_err(drop)?;
        self.stepper().held(index, key).ok_or(())
    }

    async fn read_log(&self, node: &NodeId) -> Option<NodeLog> {
        let index = self.index_of(node.as_str()).ok()?;
        let stepper = self.stepper();
        let (running, is_paused, _) = stepper.node(index);
        running.filter(|_| !is_paused).map(NodeLog::of_node)
    }

    async fn inject(
        &self,
        fault: &Fault,
        _seed: u64,
        duration: Option<Micros>,
    ) -> Result<FaultHandle, String> {
        let (names, all) = (self.inject_fault(fault)?, self.nodes());
        for number in names.iter().copied() {
            if let Some(time) = duration {
                self.stepper().heal_fault_after(number, time);
            }
        }
        Ok(FaultHandle {
            names: names.iter().map(ToString::to_string).collect(),
            description: fault_text::describe(&fault.with_members(&all), all.len()),
        })
    }

    async fn heal(&self, names: &[String]) -> Result<(), String> {
        for number in names.iter().filter_map(|name| name.parse().ok()) {
            self.stepper().heal_fault(number);
        }
        Ok(())
    }

    async fn heal_all(&self) -> Result<(), String> {
        self.stepper().heal();
        Ok(())
    }

    async fn kill(&self, node: &NodeId, damage: DiskDamage) -> Result<bool, String> {
        let index = self.index_of(node.as_str())?;
        let was_alive = self.stepper().node(index).0.is_some();
        self.stepper().kill(index, damage);
        Ok(was_alive)
    }

    async fn revive(&self, node: &NodeId, force_voter: bool) -> Result<(), String> {
        if force_voter {
            return Err("bootstrap does not work in virtual time".to_owned());
        }
        let index = self.index_of(node.as_str())?;
        self.stepper().revive(index);
        Ok(())
    }

    async fn operate(
        &self,
        operation: AdminOperation,
        target: Option<&NodeId>,
    ) -> Result<Option<NodeId>, String> {
        self.operate_beside(operation, target, &|| {})?;
        Ok(target.cloned())
    }

    async fn execute(
        &self,
        node: &NodeId,
        key: &Key,
        operation: &OperationKind,
    ) -> OperationResult {
        self.execute_beside(node, key, operation, &|| {})
    }

    async fn events(&self) -> Vec<TimedEvent> {
        std::mem::take(&mut self.log.lock().events)
    }

    fn violation(&self) -> Option<(String, String)> {
        let stepper = self.stepper();
        let violation = stepper.violation()?;
        Some((violation.invariant.to_owned(), violation.what.clone()))
    }
}

fn to_condition(precondition: &Precondition) -> Condition {
    match precondition {
        Precondition::Absent => Condition::Absent,
        Precondition::Version(version) => {
            Condition::VersionIn(EntryId::from_etag(version).into_iter().collect())
        }
    }
}

fn to_operation_result(response: ManualResponse, is_read: bool) -> OperationResult {
    match response {
        ManualResponse::Found(found) => {
            OperationResult::Value(found.map(|(value, version)| (value, Some(version.etag()))))
        }
        ManualResponse::NotLeader => OperationResult::Refused("it does not lead".to_owned()),
        ManualResponse::Unreachable => OperationResult::Unreachable,
        ManualResponse::Broken => {
            OperationResult::Unknown("the connection broke before an answer came".to_owned())
        }
        ManualResponse::Reply(reply) => match reply {
            Reply::Applied { version, .. } => OperationResult::Applied(Some(version.etag())),
            Reply::NoSuchKey => OperationResult::NotFound,
            Reply::PreconditionFailed { .. } => OperationResult::PreconditionFailed,
            Reply::NotLeader { leader, .. } if !is_read => OperationResult::NotLeader(leader),
            Reply::NotLeader { .. } => OperationResult::Refused("it does not lead".to_owned()),
            Reply::Unknown { reason } | Reply::TimedOut { reason } => {
                OperationResult::Unknown(reason)
            }
            Reply::Unavailable { reason } | Reply::Rejected { reason, .. } => {
                OperationResult::Refused(reason)
            }
            Reply::IdempotencyKeyReused
            | Reply::InvalidValue
            | Reply::ReadReady
            | Reply::Completed => OperationResult::Refused("unexpected reply".to_owned()),
            Reply::Unsupported => {
                OperationResult::Rejected("the mode does not support it".to_owned())
            }
        },
    }
}

fn observe_node(stepper: &Stepper, index: NodeIndex) -> NodeObservation {
    let (node, is_paused, has_failed) = stepper.node(index);
    let state = match node {
        None => Liveness::Dead,
        Some(_) if is_paused => Liveness::Unresponsive,
        Some(_) => Liveness::Up,
    };
    let node = node.filter(|_| !is_paused);
    NodeObservation {
        id: node_id(index),
        state,
        is_leader: node.is_some_and(Node::is_leader) && !has_failed,
        term: node.map_or(0, Node::term),
        leader: node.and_then(Node::leader).cloned(),
        log_end: node.map(|node| LogEnd {
            last_entry: node.log().last(),
            is_applied: node.applied_index() == node.log().last_index(),
        }),
        is_recovering: node.is_some_and(Node::is_recovering),
        has_failed,
    }
}

impl TimedEvent {
    /// Returns what a live cluster would report about an event of the simulator. `losses` must get all events this way.
    pub(crate) fn from_trace(
        trace_event: &TraceEvent,
        losses: &mut SimulatedLosses,
    ) -> Vec<TimedEvent> {
        let event = match &trace_event.what {
            // A live cluster reports only the losses that it has counted.
            TraceEventKind::Reported(Event::Lost(_)) => None,
            TraceEventKind::Reported(event) => Some(event.clone()),
            TraceEventKind::Died { .. } => Some(Event::Killed),
            TraceEventKind::Started if trace_event.at > 0 => Some(Event::Revived),
            TraceEventKind::DiskLost => Some(Event::Wiped),
            _ => None,
        };
        let own = event.map(|event| TimedEvent {
            at: trace_event.at / 1000,
            node: Some(node_id(trace_event.node)),
            event,
        });

        losses.take(trace_event);
        let counted = losses.take_events().into_iter();
        own.into_iter()
            .chain(counted.map(TimedEvent::from_counted))
            .collect()
    }

    fn from_counted(counted: CountedEvent) -> TimedEvent {
        TimedEvent {
            at: counted.at.elapsed_nanos() / 1000,
            node: Some(counted.node),
            event: counted.event,
        }
    }
}
