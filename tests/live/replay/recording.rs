//! Records a live cluster as `cluster up` does, and what its nodes did. Then replays the recorded inputs.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use cluster::internals::base::types::{Index, NodeId, Role, Term};
use cluster::internals::hosts::cluster::{StepObserver, StepRecord};
use cluster::internals::model::recording::{Content, NodeView, Record, Recording, State};
use cluster::internals::replica::protocol::{Input, Node, Output};
use tokio::sync::Notify;

/// The most bytes of a recording. No test reaches it, so all views are kept.
const LIMIT: usize = 256 << 20;

/// The steps of one node from its start to its end.
#[derive(Clone)]
pub struct NodeRun {
    pub start: Node,
    pub steps: Vec<StepRecord>,
}

/// Records the runs of all nodes of a cluster. Clones share the recording.
#[derive(Clone)]
pub struct Recorder {
    pub recording: cluster::internals::model::recording::Recorder,
    observed: Arc<Mutex<Observed>>,
    /// Notified after each step of a node.
    stepped: Arc<Notify>,
}

/// The timeout for all conditions. It passes only if something is broken.
const TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Default)]
struct Observed {
    runs: BTreeMap<NodeId, Vec<NodeRun>>,
    /// The number of inputs and outputs of each kind.
    seen: BTreeMap<String, usize>,
    /// The node to block in its next step, and for how long.
    stall: Option<(NodeId, Duration)>,
}

impl Default for Recorder {
    fn default() -> Recorder {
        Recorder {
            recording: cluster::internals::model::recording::Recorder::new(LIMIT, |_| {
                String::new()
            }),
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

    fn record(&self, node: &NodeId, mut step: StepRecord) {
        let mut observed = self.observed();
        let kinds = kinds(&step.output);
        for kind in kinds.chain([kind_of_input(&step.input)]) {
            *observed.seen.entry(kind).or_default() += 1;
        }

        let runs = observed.runs.entry(node.clone()).or_default();
        if let Some(start) = step.start.take() {
            runs.push(NodeRun {
                start: *start,
                steps: Vec::new(),
            });
        }
        runs.last_mut()
            .expect("the node has started")
            .steps
            .push(step);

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

    /// Returns the runs of all nodes. Those of one node are in order.
    pub fn runs(&self) -> Vec<NodeRun> {
        let observed = self.observed();
        observed.runs.values().flatten().cloned().collect()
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
        assert!(!runs.is_empty(), "nothing was recorded");
        self.recording
            .read(|recording| assert_views_are_replayed(recording, &runs));
    }
}

/// The parts of a view that a reader gets unchanged.
#[derive(Debug, PartialEq)]
struct Outline {
    role: Role,
    term: Term,
    vote: Option<NodeId>,
    leader: Option<NodeId>,
    commit: Index,
    applied: Index,
    last_index: Index,
}

impl Outline {
    fn of<E>(view: &NodeView<E>) -> Outline {
        Outline {
            role: view.role,
            term: view.term,
            vote: view.vote.clone(),
            leader: view.leader.clone(),
            commit: view.commit,
            applied: view.applied,
            last_index: view.log.last_index(),
        }
    }
}

/// Each recorded view must be one that its node has in the replay, and in the same order.
fn assert_views_are_replayed(recording: &Recording, runs: &[NodeRun]) {
    let mut replayed: BTreeMap<&NodeId, VecDeque<Outline>> = BTreeMap::new();
    for run in runs {
        let node = &run.start.config().id;
        replayed.entry(node).or_default().extend(run.outlines());
    }

    let mut state = State::default();
    let mut compared = 0;
    for line in recording.from(0).into_lines().split(|byte| *byte == b'\n') {
        let Ok(record) = serde_json::from_slice::<Record>(line) else {
            continue;
        };
        state.apply(&record.content);
        let Content::View { node, .. } = record.content else {
            continue;
        };

        let recorded = Outline::of(&state.views[&node]);
        let later = replayed.get_mut(&node).expect("the node has run");
        let position = later.iter().position(|outline| *outline == recorded);
        let position = position.unwrap_or_else(|| panic!("{node} never shows {recorded:?}"));

        later.drain(..position);
        compared += 1;
    }
    assert!(compared > 5, "only {compared} views");
}

impl NodeRun {
    /// Replays the run, and returns what the node shows at its start and after each step.
    fn outlines(&self) -> Vec<Outline> {
        let mut node = self.start.clone();
        let mut outlines = vec![Outline::of(&NodeView::of(&node))];

        for step in &self.steps {
            node.step(step.now, step.input.clone());
            outlines.push(Outline::of(&NodeView::of(&node)));
        }
        outlines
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
