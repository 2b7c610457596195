//! Records a simulated run in the format of running clusters, in virtual time.
//!
//! A `RunRecorder` receives each event of the run's trace, and adds what it means to a [`Recording`]: the view of a
//! node after each of its turns, a message when it arrives or is lost, and the state of the cluster when a node or a
//! fault changes. Of the facts that a node notes, only its refused votes are recorded, so that the page can tell why.
//! The lost writes come from [`SimulatedLosses`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::base::event::Event;
use crate::base::event::fact::Fact;
use crate::base::rules::Rule;
use crate::base::sync::Mutex;
use crate::base::types::{NodeId, Time};
use crate::base::value::Key;
use crate::model::losses::recent::AcknowledgedWrite;
use crate::model::plan::{NodeIndex, Plan, node_id};
use crate::model::recording::fields::TimedFact;
use crate::model::recording::{
    ClusterView, NodeEntry, NodeSample, NodeView, RecordedMessage, Recording, SentMessage,
    TimedEvent,
};
use crate::model::wire::control::{ClusterInfo, ModeInfo, NodeAddress, NodeState};
use crate::model::wire::lost::{CauseSummary, ExplainedLoss};
use crate::model::wire::messages::DeliveryStatus;
use crate::replica::protocol::notes::Note;
use crate::replica::protocol::{Message, Node};
use crate::sim::losses::{CountedEvent, SimulatedLosses};
use crate::sim::network::MessageId;
use crate::sim::runner::run_world;
use crate::sim::trace::{Arrival, TraceEvent, TraceEventKind};
use crate::sim::verdict::STEPS;
use crate::sim::world::World;

/// The most bytes of a recording. Its oldest part is dropped beyond that.
const LIMIT: usize = 128 << 20;

/// Samples `node` with its `view`, and takes the notes of its turn.
pub(super) fn take_sample(node: &mut Node, view: NodeView, now: Time) -> NodeSample {
    let notes = node.take_notes();
    let commits = Vec::from_iter(notes.iter().filter_map(Note::commit));

    let refused_votes = notes.into_iter().filter_map(refused_vote);
    let facts = refused_votes.map(|vote| TimedFact::simulated(now, vote));

    let mut sample = NodeSample::new(view, node.store(), facts.collect());
    sample.commits = commits;
    sample
}

fn refused_vote(note: Note) -> Option<Fact> {
    match note {
        Note::Fact(
            fact @ Fact::Vote {
                refusal: Some(_), ..
            },
        ) => Some(fact),
        _ => None,
    }
}

/// Plays a plan, and returns the text of its recording, with the messages between nodes if it `has_messages`. `words`
/// puts events into words.
pub(crate) fn record(plan: &Arc<Plan>, words: fn(&Event) -> String, has_messages: bool) -> String {
    let recorder = RunRecorder {
        has_messages,
        ..RunRecorder::new(plan, words)
    };
    let recorder = Arc::new(Mutex::new(recorder));

    let shared = recorder.clone();
    let sink = move |event| shared.lock().take(event);
    let mut world = World::new(plan, Some(Box::new(sink)));
    world.traces_views = true;
    run_world(world, STEPS);

    recorder.lock().text()
}

/// Returns the recording of a cluster that recorded nothing.
pub(crate) fn without_views(plan: &Arc<Plan>) -> String {
    let mut recorder = RunRecorder::new(plan, |_| String::new());
    recorder.record_cluster(Time::ZERO);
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
        options: None,
        replays: None,
        replaying: None,
    }
}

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
    words: fn(&Event) -> String,
    states: BTreeMap<NodeIndex, NodeState>,
    losses: SimulatedLosses,
    /// The count and the causes of the losses that the recording has so far.
    lost: u64,
    causes: Vec<CauseSummary>,
    has_messages: bool,
    in_flight: BTreeMap<MessageId, InFlight>,
    /// The number of the last event.
    seq: u64,
    end: Time,
}

impl RunRecorder {
    pub(crate) fn new(plan: &Arc<Plan>, words: fn(&Event) -> String) -> RunRecorder {
        let nodes = 0..plan.nodes as NodeIndex;
        let mut recording = Recording::new(LIMIT);
        recording.set_missing_rules(plan.raft_options.missing_rules);

        RunRecorder {
            plan: plan.clone(),
            recording,
            words,
            states: nodes.map(|node| (node, NodeState::Up)).collect(),
            losses: SimulatedLosses::new(plan),
            lost: 0,
            causes: Vec::new(),
            has_messages: true,
            in_flight: BTreeMap::new(),
            seq: 0,
            end: Time::ZERO,
        }
    }

    /// Returns the text of the recording.
    pub(crate) fn text(&self) -> String {
        self.recording.text(&info(&self.plan), 0, self.end)
    }

    /// Records the next event of the run.
    pub(crate) fn take(&mut self, event: TraceEvent) {
        self.losses.take(&event);

        // The view of a node ends its turn. A loss must not come before the log that shows it.
        let is_within_turn = matches!(
            event.what,
            TraceEventKind::Persisted(_)
                | TraceEventKind::Reported(_)
                | TraceEventKind::Sent { .. }
                | TraceEventKind::Replied { .. }
        );

        self.record_event(event);
        if !is_within_turn {
            self.record_losses();
        }
    }

    /// Adds a write that no client of the plan has made.
    pub(crate) fn acknowledge(&mut self, at: Time, write: AcknowledgedWrite) {
        self.losses.acknowledge(at, write);
        self.record_losses();
    }

    fn record_event(&mut self, event: TraceEvent) {
        let TraceEvent { at, node, what } = event;
        let at = Time::after_nanos(at);
        self.end = at;

        match what {
            TraceEventKind::Viewed(sample) => {
                self.recording.add_sample(at, &node_id(node), *sample);
            }
            TraceEventKind::Invoked { key, .. } => self.use_key(at, &key),
            TraceEventKind::DiskWiped | TraceEventKind::DiskLost => {
                self.recording.clear_data(at, &node_id(node))
            }

            TraceEventKind::Sent {
                to,
                nth,
                message,
                arrival,
            } => {
                let id = MessageId {
                    from: node,
                    to,
                    nth,
                };
                self.send(at, id, &message, arrival);
            }
            TraceEventKind::Arrived { from, nth } => {
                let id = MessageId {
                    from,
                    to: node,
                    nth,
                };
                self.receive(at, id);
            }

            TraceEventKind::Started => {
                let was_killed = self.states.get(&node) == Some(&NodeState::Killed);
                self.set_state(at, node, NodeState::Up);

                if was_killed {
                    self.add_event(at, node_id(node), Event::Revived, &[]);
                }
            }
            TraceEventKind::Resumed => self.set_state(at, node, NodeState::Up),
            TraceEventKind::Paused => self.set_state(at, node, NodeState::Paused),
            TraceEventKind::DiskFailed => self.set_state(at, node, NodeState::Down),
            TraceEventKind::Died { .. } => {
                if self
                    .plan
                    .raft_options
                    .missing_rules
                    .contains(Rule::PersistentLog)
                {
                    self.recording.clear_data(at, &node_id(node));
                }
                self.add_event(at, node_id(node), Event::Killed, &[]);
                self.set_state(at, node, NodeState::Killed);
            }

            TraceEventKind::FaultInjected { .. }
            | TraceEventKind::FaultHealed { .. }
            | TraceEventKind::Healed { .. } => self.record_cluster(at),

            // What one node discards is not lost while another one holds it.
            TraceEventKind::Reported(Event::Lost(_)) => {}
            // Views show replicated entries, and there are many such events.
            TraceEventKind::Reported(Event::Replicated { .. }) => {}
            TraceEventKind::Reported(event) => self.report(at, node, event),
            _ => {}
        }
    }

    pub(crate) fn use_key(&mut self, at: Time, key: &Key) {
        self.recording.use_key(at, key);
    }

    /// Records a lost message at once, and keeps any other until it arrives.
    fn send(&mut self, at: Time, id: MessageId, message: &Message, arrival: Arrival) {
        if !self.has_messages {
            return;
        }

        let ends = [&node_id(id.from), &node_id(id.to)];
        let sent = Arc::new(SentMessage::new(ends, message, at));
        if arrival.arrives.is_some() {
            let message = InFlight {
                sent,
                arrives_again: arrival.again.is_some(),
                is_copy: false,
            };
            self.in_flight.insert(id, message);
        } else {
            self.recording.add_message(RecordedMessage {
                sent,
                is_copy: false,
                arrives: at + Duration::from_micros(self.plan.scale.latency),
                status: DeliveryStatus::Dropped,
            });
        }
    }

    fn receive(&mut self, at: Time, id: MessageId) {
        let Some(message) = self.in_flight.remove(&id) else {
            return;
        };

        let status = match self.states.get(&id.to) {
            Some(NodeState::Killed) => DeliveryStatus::Unreachable,
            _ => DeliveryStatus::Delivered,
        };
        self.recording.add_message(RecordedMessage {
            sent: message.sent.clone(),
            is_copy: message.is_copy,
            arrives: at,
            status,
        });

        if message.arrives_again {
            let copy = InFlight {
                arrives_again: false,
                is_copy: true,
                ..message
            };
            self.in_flight.insert(id, copy);
        }
    }

    fn set_state(&mut self, at: Time, node: NodeIndex, state: NodeState) {
        self.states.insert(node, state);
        self.record_cluster(at);
    }

    /// Records an event that a node reports.
    fn report(&mut self, at: Time, node: NodeIndex, event: Event) {
        self.add_event(at, node_id(node), event, &[]);
        self.record_cluster(at);
    }

    /// Records the writes that were lost or found since the last call.
    fn record_losses(&mut self) {
        let events = self.losses.take_events();
        if events.is_empty() {
            return;
        }

        // A page that jumps to a loss must show it as counted.
        let lost = self.losses.explain();
        self.lost = lost.count;
        self.causes = lost.recorded_causes();
        self.record_cluster(self.end);

        for CountedEvent { node, event, .. } in events {
            let explained = match &event {
                Event::Lost(loss) => lost.recorded_writes(loss),
                _ => Vec::new(),
            };
            self.add_event(self.end, node, event, &explained);
        }
    }

    fn add_event(&mut self, at: Time, node: NodeId, event: Event, explained: &[ExplainedLoss]) {
        self.seq += 1;
        let text = (self.words)(&event);
        let timed = TimedEvent {
            seq: self.seq,
            ..TimedEvent::new(Some(node), event)
        };
        self.recording.add_event(at, &timed, text, explained);
    }

    /// Records the state of the cluster, if it has changed.
    fn record_cluster(&mut self, at: Time) {
        self.recording.set_cluster(at, self.cluster());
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
            faults: self.losses.faults().cloned().collect(),
            lost: self.lost,
            missing: self.losses.missing(),
            causes: self.causes.clone(),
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
    fn recording_has_no_facts_but_refused_votes() {
        let plan = plan("raft + quorum", 1);
        let text = record(&plan, |event| format!("{event:?}"), false);

        let mut facts = Vec::new();
        for line in text.lines() {
            let record: serde_json::Value = serde_json::from_str(line).expect("JSON");
            let recorded = record["view"]["facts"].as_array();
            facts.extend(recorded.into_iter().flatten().cloned());
        }

        assert!(!facts.is_empty());
        for fact in facts {
            assert_eq!(fact["fact"], "vote");
            assert!(
                fact["refusal"].is_string() && fact["nowUs"].is_u64(),
                "{fact}"
            );
        }
    }

    #[test]
    fn recording_shows_what_the_simulated_nodes_show() {
        let mut rng = Rng::new(7);
        let mut terms = BTreeSet::new();

        for mode in ["raft + quorum", "lowest-id + async", "bully + sync"] {
            let plan = plan(mode, rng.below(1000));
            let text = record(&plan, |event| format!("{event:?}"), false);
            let parse = |line| serde_json::from_str(line).expect("JSON");
            let records: Vec<Record> = text.lines().skip(1).map(parse).collect();

            // A second run of the same plan stops at some moments, and is compared with the records before each.
            let mut world = World::new(&plan, None);
            for node in world.node_indices() {
                world.start(node, true);
            }

            let mut state = State::default();
            let mut applied = 0;
            for end in random_moments(&records, plan.until, &mut rng) {
                for record in &records[applied..end] {
                    state.apply(&record.content);
                }
                applied = end;
                world.play_until(records[end].t * 1000 - 1);

                for node in world.node_indices() {
                    let Some(view) = world.view(node) else {
                        continue;
                    };
                    let id = node_id(node);
                    assert_eq!(state.views[&id], read(&view), "{mode}, {}", records[end].t);

                    let entry = state.cluster.nodes.iter().find(|entry| entry.id == id);
                    assert!(entry.is_some_and(|entry| entry.state != NodeState::Killed));
                    terms.insert((mode, view.term));
                }
            }
        }

        assert!(terms.len() > 5, "{terms:?}");
    }

    /// Returns the positions of 20 records that each begin a new moment before `until`, in order.
    fn random_moments(records: &[Record], until: u64, rng: &mut Rng) -> Vec<usize> {
        // The records of one moment have consecutive times.
        let begins_moment =
            |at: &usize| records[*at].t > records[at - 1].t + 1 && records[*at].t < until;
        let all: Vec<usize> = (1..records.len()).filter(begins_moment).collect();

        let mut chosen = Vec::from_iter((0..20).map(|_| all[rng.below(all.len() as u64) as usize]));
        chosen.sort_unstable();
        chosen
    }
}
