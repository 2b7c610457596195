//! Records a simulated run in the format of running clusters, in virtual time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::base::event::Event;
use crate::base::order::CollectMap;
use crate::base::sync::Mutex;
use crate::base::types::{NodeId, Time};
use crate::base::value::Key;
use crate::model::faults::{self, Fault, fault_text};
use crate::model::plan::{NodeIndex, Plan, node_id};
use crate::model::recording::{
    ClusterView, NodeEntry, NodeSample, NodeView, RecordedMessage, Recording, SentMessage,
};
use crate::model::wire::control::{ClusterInfo, EventRecord, ModeInfo, NodeAddress, NodeState};
use crate::model::wire::faults::ActiveFault;
use crate::model::wire::messages::DeliveryStatus;
use crate::replica::protocol::Message;
use crate::sim::runner::run_world;
use crate::sim::trace::{Arrival, FOR_EVER, TraceEvent, TraceEventKind};
use crate::sim::verdict::STEPS;
use crate::sim::world::World;

/// The most bytes of a recording. Its oldest part is dropped beyond that.
const LIMIT: usize = 128 << 20;

/// Holds the data of the node whose view is the next event. The event itself is public, so it cannot gain a field.
pub(crate) type DataSlot = Arc<Mutex<Option<NodeSample>>>;

/// Plays a plan, and returns the text of its recording, with the messages between nodes if it `has_messages`. `words`
/// puts events into words.
pub fn record(plan: &Arc<Plan>, words: fn(&Event) -> String, has_messages: bool) -> String {
    let recorder = RunRecorder {
        has_messages,
        ..RunRecorder::new(plan, words)
    };
    let data_slot = recorder.data_slot();
    let recorder = Arc::new(Mutex::new(recorder));
    let sink = recorder.clone();
    let sink = move |event| {
        let mut recorder = sink.lock();
        recorder.take(event);
    };
    let mut world = World::new(plan.clone(), Some(Box::new(sink)));
    world.traces_views = true;
    world.data_slot = Some(data_slot);
    run_world(world, STEPS);
    let recorder = recorder.lock();
    recorder.text()
}

/// Returns the recording of a cluster that recorded nothing.
pub fn without_views(plan: &Arc<Plan>) -> String {
    let mut recorder = RunRecorder::new(plan, |_| String::new());
    recorder
        .recording
        .set_cluster(Time::ZERO, recorder.cluster());
    recorder.text()
}

/// Describes the cluster of a plan as a running cluster describes itself.
fn info(plan: &Plan) -> ClusterInfo {
    let nodes = (0..plan.nodes as NodeIndex).map(|node| NodeAddress {
        id: node_id(node),
        url: String::new(),
    });
    ClusterInfo {
        program: env!("CARGO_PKG_VERSION").to_owned(),
        name: format!("seed {}", plan.seed),
        pid: 0,
        nonce: String::new(),
        started_at: String::new(),
        mode: ModeInfo::of(plan.mode),
        storage: "simulated".to_owned(),
        heartbeat_ms: plan.scale.heartbeat / 1000,
        election_timeout_ms: plan.scale.election_timeout / 1000,
        course: false,
        lang: "en".to_owned(),
        nodes: nodes.collect(),
    }
}

/// A message under way.
#[derive(Debug)]
struct InFlight {
    sent: Arc<SentMessage>,
    /// Whether the network has duplicated the message, and no copy has arrived yet.
    arrives_again: bool,
    is_copy: bool,
}

/// Turns the events of a simulated run into a recording. It needs the views of nodes among them.
#[derive(Debug)]
pub(crate) struct RunRecorder {
    plan: Arc<Plan>,
    recording: Recording,
    data_slot: DataSlot,
    words: fn(&Event) -> String,
    states: BTreeMap<NodeIndex, NodeState>,
    faults: Vec<(u32, ActiveFault)>,
    /// How many faults of each kind there were, for their names.
    counts: BTreeMap<&'static str, u32>,
    lost: u64,
    has_messages: bool,
    /// The messages under way, by sender, receiver and number. A duplicated message arrives twice.
    in_flight: BTreeMap<(NodeIndex, NodeIndex, u32), InFlight>,
    /// The number of the last event.
    seq: u64,
    end: Time,
}

impl RunRecorder {
    pub(crate) fn new(plan: &Arc<Plan>, words: fn(&Event) -> String) -> RunRecorder {
        let nodes = 0..plan.nodes as NodeIndex;
        RunRecorder {
            plan: plan.clone(),
            recording: Recording::new(LIMIT),
            data_slot: DataSlot::default(),
            words,
            states: nodes.map(|node| (node, NodeState::Up)).collect_map(),
            faults: Vec::new(),
            counts: BTreeMap::new(),
            lost: 0,
            has_messages: true,
            in_flight: BTreeMap::new(),
            seq: 0,
            end: Time::ZERO,
        }
    }

    pub(crate) fn data_slot(&self) -> DataSlot {
        self.data_slot.clone()
    }

    /// Returns the text of the recording.
    pub(crate) fn text(&self) -> String {
        self.recording.text(&info(&self.plan), 0, self.end)
    }

    pub(crate) fn take(&mut self, event: TraceEvent) {
        let TraceEvent { at, node, what } = event;
        let time = Time::after_nanos(at);
        self.end = time;
        match what {
            TraceEventKind::Viewed(view) => return self.add_view(time, &node_id(node), *view),
            TraceEventKind::Invoked { key, .. } => return self.use_key(time, &key),
            TraceEventKind::DiskLost => return self.recording.clear_data(time, &node_id(node)),
            TraceEventKind::Sent {
                to,
                nth,
                message,
                arrival,
            } => return self.send(time, (node, to, nth), &message, arrival),
            TraceEventKind::Arrived { from, nth } => return self.receive(time, (from, node, nth)),
            TraceEventKind::Started => self.set_state(node, NodeState::Up),
            TraceEventKind::Died { .. } => {
                self.set_state(node, NodeState::Killed);
                self.report(time, node, Event::Killed);
            }
            TraceEventKind::DiskFailed => self.set_state(node, NodeState::Down),
            TraceEventKind::Paused => self.set_state(node, NodeState::Paused),
            TraceEventKind::Resumed => self.set_state(node, NodeState::Up),
            TraceEventKind::FaultInjected { number, fault } => self.inject(number, node, fault),
            TraceEventKind::FaultHealed { number } => {
                self.faults.retain(|(other, _)| *other != number);
            }
            TraceEventKind::Healed { quorum } => {
                self.faults
                    .retain(|(number, _)| !quorum.is_empty() && *number >= FOR_EVER);
            }
            // Views show replicated entries, and there are many such events.
            TraceEventKind::Reported(Event::Replicated { .. }) => return,
            TraceEventKind::Reported(event) => {
                if let Event::Lost(loss) = &event {
                    self.lost += loss.count;
                    self.recording.set_cluster(time, self.cluster());
                }
                self.report(time, node, event);
            }
            _ => return,
        }
        self.recording.set_cluster(time, self.cluster());
    }

    fn add_view(&mut self, at: Time, node: &NodeId, view: NodeView) {
        let Some(sample) = self.data_slot.lock().take() else {
            return self.recording.add_view(at, node, view);
        };

        self.recording.add_sampled_view(at, node, view, sample, &[]);
    }

    pub(crate) fn use_key(&mut self, at: Time, key: &Key) {
        self.recording.use_key(at, key);
    }

    fn send(
        &mut self,
        at: Time,
        number: (NodeIndex, NodeIndex, u32),
        message: &Message,
        arrival: Arrival,
    ) {
        if !self.has_messages {
            return;
        }
        let (from, to) = (node_id(number.0), node_id(number.1));
        let sent = Arc::new(SentMessage::new([&from, &to], message, at));
        if arrival.arrives.is_some() {
            let message = InFlight {
                sent,
                arrives_again: arrival.again.is_some(),
                is_copy: false,
            };
            self.in_flight.insert(number, message);
        } else {
            self.recording.add_message(RecordedMessage {
                sent,
                is_copy: false,
                arrives: at + Duration::from_micros(self.plan.scale.latency),
                status: DeliveryStatus::Dropped,
            });
        }
    }

    fn receive(&mut self, at: Time, number: (NodeIndex, NodeIndex, u32)) {
        let Some(message) = self.in_flight.remove(&number) else {
            return;
        };
        let is_dead = self.states.get(&number.1) == Some(&NodeState::Killed);
        self.recording.add_message(RecordedMessage {
            sent: message.sent.clone(),
            is_copy: message.is_copy,
            arrives: at,
            status: match is_dead {
                true => DeliveryStatus::Unreachable,
                false => DeliveryStatus::Delivered,
            },
        });
        if message.arrives_again {
            let copy = InFlight {
                arrives_again: false,
                is_copy: true,
                ..message
            };
            self.in_flight.insert(number, copy);
        }
    }

    fn set_state(&mut self, node: NodeIndex, state: NodeState) {
        self.states.insert(node, state);
    }

    fn report(&mut self, at: Time, node: NodeIndex, event: Event) {
        self.seq += 1;
        let text = (self.words)(&event);
        let record = EventRecord {
            seq: self.seq,
            time: String::new(),
            node: Some(node_id(node)),
            event,
        };
        self.recording.add_event(at, &record, text);
    }

    fn inject(&mut self, number: u32, node: NodeIndex, fault: Fault) {
        if !fault.lasts() {
            return;
        }
        let nodes: Vec<NodeId> = self.states.keys().map(|node| node_id(*node)).collect();
        let links = match fault.affects_links() {
            true => fault.blocks(&nodes).map_or_else(
                |_| Vec::new(),
                |(blocks, ..)| faults::list_links(&blocks).into_iter().collect(),
            ),
            false => Vec::new(),
        };
        let affected = match links.is_empty() {
            true => vec![node_id(node)],
            false => faults::endpoints(&links),
        };
        let prefix = fault_text::name_prefix(&fault);
        let count = self.counts.entry(prefix).or_default();
        *count += 1;
        let name = format!("{prefix}-{count}");
        let active = ActiveFault {
            expect: String::new(),
            ..ActiveFault::new(name, &fault, affected, links, &nodes)
        };
        self.faults.push((number, active));
    }

    fn cluster(&self) -> ClusterView {
        let entry = |(node, state): (&NodeIndex, &NodeState)| NodeEntry {
            id: node_id(*node),
            url: String::new(),
            state: *state,
            why: None,
        };
        ClusterView {
            nodes: self.states.iter().map(entry).collect(),
            faults: self.faults.iter().map(|(_, fault)| fault.clone()).collect(),
            lost: self.lost,
            ..ClusterView::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::base::rng::Rng;
    use crate::base::types::RaftOptions;
    use crate::model::plan::{Expect, FaultKind};
    use crate::model::recording::tests::read;
    use crate::model::recording::{Record, State};
    use crate::sim::{Options, generate_plan};

    fn plan(mode: &str, seed: u64) -> Arc<Plan> {
        let options = Options {
            nodes: None,
            mode: mode.parse().expect("a mode"),
            raft_options: RaftOptions::default(),
            faults: FaultKind::ALL.to_vec(),
            time: 8_000_000,
            clients: None,
            rate: None,
            expect: Expect::default(),
        };
        Arc::new(generate_plan(&options, seed))
    }

    #[test]
    fn recording_has_the_messages_with_their_fates() {
        let fates = ["arrived", "lost", "unheard"].map(|fate| format!(r#""fate":"{fate}""#));
        let mut missing = Vec::from(fates);
        missing.push(" (a duplicate)".to_owned());

        for seed in 1..6 {
            let plan = plan("raft + quorum", seed);
            let text = record(&plan, |event| format!("{event:?}"), true);

            missing.retain(|part| !text.contains(part));
            if missing.is_empty() {
                return;
            }
        }

        panic!("no run has {missing:?}");
    }

    #[test]
    fn recording_shows_what_the_simulated_nodes_show() {
        let mut rng = Rng::new(7);
        let (mut moments, mut terms) = (0, BTreeSet::new());
        for mode in ["raft + quorum", "lowest-id + async", "bully + sync"] {
            let plan = plan(mode, rng.below(1000));
            let text = record(&plan, |event| format!("{event:?}"), false);
            let lines = text.lines().skip(1);
            let records: Vec<Record> = lines
                .map(|line| serde_json::from_str(line).expect("JSON"))
                .collect();
            let time = |at: usize| records[at].t;
            // Records at one moment have slightly different times, so the next one must be later.
            let is_end = |at: &usize| time(*at) > time(at - 1) + 1 && time(*at) < plan.until;
            let ends: Vec<usize> = (1..records.len()).filter(is_end).collect();
            let mut chosen: Vec<usize> = (0..20)
                .map(|_| ends[rng.below(ends.len() as u64) as usize])
                .collect();
            chosen.sort_unstable();
            let (mut state, mut applied) = (State::default(), 0);
            let mut world = World::new(plan.clone(), None);
            for node in world.node_indices() {
                world.start(node, true);
            }
            for end in chosen {
                for record in &records[applied..end] {
                    state.apply(&record.content);
                }
                applied = end;
                world.play_until(time(end) * 1000 - 1);
                for node in world.node_indices() {
                    let Some(view) = world.view(node) else {
                        continue;
                    };
                    let id = node_id(node);
                    assert_eq!(state.views[&id], read(&view), "{mode}, {}", time(end));
                    let mut nodes = state.cluster.nodes.iter();
                    let entry = nodes.find(|entry| entry.id == id);
                    assert!(entry.is_some_and(|entry| entry.state != NodeState::Killed));
                    terms.insert((mode, view.term));
                }
                moments += 1;
            }
        }
        assert!(moments >= 50 && terms.len() > 5, "{moments}, {terms:?}");
    }
}
