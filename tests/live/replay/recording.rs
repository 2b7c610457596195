//! Records a live cluster as `cluster up` does, and what its nodes did. Then replays the recorded inputs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use cluster::protocol::{Input, Node, Output};
use cluster::recording::{Content, EntryView, NodeView, Record, Recording, Segment, State};
use cluster::runtime::{StepObserver, StepRecord};
use cluster::types::{NodeId, Time};
use tokio::sync::Notify;

/// The most bytes of a recording. No test reaches it, so all inputs are kept.
const LIMIT: usize = 256 << 20;

/// The steps of one node from its start, or from a later copy, to the next copy or its end.
#[derive(Clone)]
pub struct NodeRun {
    pub start: Node,
    pub steps: Vec<StepRecord>,
}

/// Records the runs of all nodes of a cluster. Clones share the recording.
#[derive(Clone)]
pub struct Recorder {
    pub recording: cluster::recording::Recorder,
    observed: Arc<Mutex<Observed>>,
    /// Notified after each step of a node.
    stepped: Arc<Notify>,
}

/// The timeout for all conditions. It passes only if something is broken.
const TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Default)]
struct Observed {
    steps: BTreeMap<NodeId, Vec<StepRecord>>,
    /// The number of inputs and outputs of each kind.
    seen: BTreeMap<String, usize>,
    /// The node to block in its next step, and for how long.
    stall: Option<(NodeId, Duration)>,
}

impl Default for Recorder {
    fn default() -> Recorder {
        Recorder {
            recording: cluster::recording::Recorder::with_inputs(LIMIT, |_| String::new()),
            observed: Arc::default(),
            stepped: Arc::default(),
        }
    }
}

impl Recorder {
    pub fn observer(&self) -> StepObserver {
        let recorder = self.clone();
        StepObserver::new(move |node, step| recorder.record(node, step))
    }

    fn record(&self, node: &NodeId, step: StepRecord) {
        let mut observed = self.observed();
        let kinds = kinds(&step.output);
        for kind in kinds.chain([kind_of_input(&step.input)]) {
            *observed.seen.entry(kind).or_default() += 1;
        }
        observed.steps.entry(node.clone()).or_default().push(step);
        let stall = observed.stall.take_if(|(blocked, _)| blocked == node);
        drop(observed);
        self.stepped.notify_waiters();
        if let Some((_, time)) = stall {
            // Blocks the task of the node.
            std::thread::sleep(time);
        }
    }

    fn observed(&self) -> MutexGuard<'_, Observed> {
        self.observed.lock().expect("the recorder does not panic")
    }

    /// Completes with the next step of any node. The leader's heartbeats cause some in each heartbeat interval.
    pub fn next_step(&self) -> impl Future<Output = ()> {
        self.stepped.notified()
    }

    /// Waits until `holds` returns true, and calls it after each step of a node.
    pub async fn await_that(&self, what: &str, mut holds: impl AsyncFnMut() -> bool) {
        let wait = async {
            loop {
                // Created before the call, so that no step in between is missed.
                let next_step = self.next_step();
                if holds().await {
                    return;
                }
                next_step.await;
            }
        };
        let result = tokio::time::timeout(TIMEOUT, wait).await;
        result.unwrap_or_else(|_| panic!("never: {what}"));
    }

    /// Blocks the task of `node` for `time` in its next step.
    pub fn stall(&self, node: &NodeId, time: Duration) {
        self.observed().stall = Some((node.clone(), time));
    }

    /// Returns how often a kind of input (`in Append`) or output (`persist Append`) was recorded.
    pub fn seen(&self, kind: &str) -> usize {
        self.observed().seen.get(kind).copied().unwrap_or(0)
    }

    /// Returns what was recorded, with the observed output of each step.
    pub fn runs(&self) -> Vec<NodeRun> {
        let observed = self.observed();
        self.recording.read(|recording| {
            assert_eq!(recording.inputs_from(), Some(0), "all inputs are recorded");
            let runs = observed.steps.iter().flat_map(|(node, steps)| {
                let mut observed = steps.iter().cloned();
                let segments = recording.segments(node);
                let runs: Vec<_> = segments
                    .map(|one| NodeRun::new(one, &mut observed))
                    .collect();
                assert_eq!(observed.count(), 0, "{node}: all steps are recorded");
                runs
            });
            runs.collect()
        })
    }

    /// Replays all runs. Each must produce the same outputs, and the recording must contain all of `kinds`.
    pub fn assert_replay_is_identical(&self, kinds: &[&str]) {
        let runs = self.runs();
        for run in &runs {
            if let Err(difference) = run.replay() {
                panic!("{difference}");
            }
        }
        let seen = self.observed().seen.clone();
        let missing: Vec<_> = kinds.iter().filter(|kind| self.seen(kind) == 0).collect();
        assert!(missing.is_empty(), "never seen: {missing:?} in {seen:#?}");
        let empty = runs.iter().filter(|run| run.steps.is_empty()).count();
        assert!(empty < runs.len(), "nothing was recorded");
        self.recording.read(assert_views_are_identical);
    }
}

/// Restores the nodes at each recorded view, and compares.
fn assert_views_are_identical(recording: &Recording) {
    let mut state = State::default();
    let mut replays = BTreeMap::new();
    let mut compared = 0;
    for line in recording.from(0).into_lines().split(|byte| *byte == b'\n') {
        let Ok(record) = serde_json::from_slice::<Record>(line) else {
            continue;
        };
        state.apply(&record.content);
        let Content::View { node, .. } = record.content else {
            continue;
        };
        if only_adds_used_key(line) {
            continue;
        }

        let (replay, later) = replays.entry(node.clone()).or_insert_with(|| {
            let mut segments = recording.segments(&node).cloned().peekable();
            let first = segments.next().expect("the node was copied at its start");
            (first.replay(), segments)
        });
        while let Some(next) = later.next_if(|next| next.at <= record.t) {
            *replay = next.replay();
        }
        while replay.step(record.t).is_some() {}
        assert_eq!(as_read(&node, replay.view()), state.views[&node]);
        compared += 1;
    }
    assert!(compared > 5, "only {compared} views");
}

/// Such a record adds to the last view of a node, which may have taken further steps since.
fn only_adds_used_key(line: &[u8]) -> bool {
    let record: serde_json::Value = serde_json::from_slice(line).expect("JSON");
    let changes = record["view"]["changes"].as_object().expect("a view");

    changes.keys().eq(["used"])
}

/// Returns what a reader gets of a view.
fn as_read(node: &NodeId, view: NodeView) -> NodeView<EntryView> {
    let mut recording = Recording::new(1 << 20);
    recording.add_view(Time::ZERO, node, view);
    let mut state = State::default();
    let line = recording.from(0).into_lines();
    let line = line.split(|byte| *byte == b'\n').next();
    let record: Record = serde_json::from_slice(line.expect("a line")).expect("a record");
    state.apply(&record.content);
    state.views.remove(node).expect("its view")
}

impl NodeRun {
    fn new(segment: &Segment, observed: &mut impl Iterator<Item = StepRecord>) -> NodeRun {
        let steps = segment.batches.iter().flat_map(|batch| &batch.steps);
        let steps = steps.map(|step| StepRecord {
            now: step.now,
            input: step.input.clone(),
            ..observed.next().expect("each step was observed")
        });
        NodeRun {
            start: segment.node.clone(),
            steps: steps.collect(),
        }
    }

    /// Returns whether the run begins with the start of the node.
    pub fn is_start(&self) -> bool {
        self.start.next_deadline().is_none()
    }

    /// Replays the run. Returns the first difference as an error.
    pub fn replay(&self) -> Result<(), String> {
        let mut node = self.start.clone();
        for (index, step) in self.steps.iter().enumerate() {
            let output = node.step(step.now, step.input.clone());
            let (expected, actual) = ((&step.output, step.due), (&output, node.next_deadline()));
            if expected != actual {
                let (node, all) = (&node.config().id, self.steps.len());
                let input = format!("at {:?}: {:?}", step.now, step.input);
                return Err(format!(
                    "{node}, step {index} of {all}, {input}\nrecorded {expected:#?}\nreplayed {actual:#?}"
                ));
            }
        }
        Ok(())
    }
}

/// Returns the kind of an input, such as `in Append`.
fn kind_of_input(input: &Input) -> String {
    match input {
        Input::Message { message, .. } => format!("in {:?}", message.kind()),
        other => format!("in {}", variant_name(other)),
    }
}

/// Returns the kind of each part of an output, such as `persist Append`.
fn kinds(output: &Output) -> impl Iterator<Item = String> {
    let lost = output.lost.iter().map(|_| "report Lost".to_owned());
    let persist = output.persist.iter();
    let messages = output.messages.iter();
    let replies = output.replies.iter();
    let events = output.events.iter();
    lost.chain(persist.map(|record| format!("persist {}", variant_name(record))))
        .chain(messages.map(|(_, message)| format!("send {:?}", message.kind())))
        .chain(replies.map(|(_, reply)| format!("reply {}", variant_name(reply))))
        .chain(events.map(|event| format!("report {}", variant_name(event))))
}

/// Returns the name of an enum variant.
fn variant_name(variant: &impl std::fmt::Debug) -> String {
    let debug = format!("{variant:?}");
    debug.chars().take_while(|c| c.is_alphanumeric()).collect()
}
