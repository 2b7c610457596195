//! Describes a run in sentences: faults, elections, operations and losses, and at the end the violated invariant and
//! why it matters. The space-time diagram draws from the same state.
//!
//! `cluster_model` follows the state of the nodes, `operation_log` that of the operations. `faults`, `elections`,
//! `operations`, `losses` and `message_faults` each describe one kind of event. Then `ending` explains the violation,
//! and `digest` leaves out what does not matter for it and summarizes repetitions.
//!
//! Those explanations need the disks and messages in the simulator's trace. `recorded` tells a run of any store from
//! what its clients and nodes reported.
//!
//! Caveat: "has heard no leader for 300 ms" is measured in true time, not with the node's clock.

mod cluster_model;
mod digest;
mod elections;
mod ending;
mod faults;
mod folds;
mod losses;
mod meanings;
mod message_faults;
pub(super) mod names;
pub(super) mod operation_log;
mod operations;
mod recorded;
mod violation;

use crate::base::event::Event;
use crate::base::types::{Election, EntryId, Mode, Replication, Term};
use crate::base::wrap::{fill, split};
use crate::model::plan::{NodeIndex, Plan};
use crate::sim::{TraceEvent, TraceEventKind};
use cluster_model::ClusterModel;
use digest::{About, NodeAction, StoryEvent};
use elections::Elections;
use faults::FaultState;
use losses::Losses;
use message_faults::MessageFaults;
use operation_log::Operations;

/// What a sentence is about. Pages and terminals choose its colour by this.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SentenceKind {
    /// The rules and the initial state.
    Setting,
    Fault,
    /// The end of a fault.
    Mend,
    /// A change of leaders.
    Lead,
    /// An operation of a client.
    Client,
    /// The loss of written data.
    Loss,
    Broken,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sentence {
    /// The index of the trace event.
    pub moment: usize,
    /// Nanoseconds of virtual time.
    pub at: u64,
    pub tone: SentenceKind,
    pub text: String,
}

/// Returns the story in lines of at most `width` columns. Each sentence begins with its time. The last sentences explain
/// the violation.
pub fn story(plan: &Plan, trace: &[TraceEvent], width: usize) -> Vec<String> {
    let sentences = tell(plan, trace);
    let stamps: Vec<String> = sentences.iter().map(|s| stamp(s.at)).collect();
    let widest = stamps.iter().map(|stamp| stamp.len()).max().unwrap_or(0);

    let lines = |(stamp, sentence): (&String, &Sentence)| {
        let start = format!("{stamp:>widest$}  ");
        fill(&start, start.len(), &split(&sentence.text), width.min(LINE))
    };
    stamps.iter().zip(&sentences).flat_map(lines).collect()
}

const LINE: usize = 112;

/// Formats a time in milliseconds.
pub(super) fn stamp(at: u64) -> String {
    let micros = at / 1000;
    format!("{}.{} ms", micros / 1000, micros % 1000 / 100)
}

/// Returns the story as sentences.
pub fn tell(plan: &Plan, trace: &[TraceEvent]) -> Vec<Sentence> {
    Narration::of_trace(plan, trace, |_, _| {}).sentences
}

/// The sentences and the operations of a run, live or simulated.
pub(super) struct Narration {
    pub(super) sentences: Vec<Sentence>,
    pub(super) operations: Operations,
}

impl Narration {
    /// Tells a simulated run. `observe` gets each event with the state after it.
    pub(super) fn of_trace(
        plan: &Plan,
        trace: &[TraceEvent],
        mut observe: impl FnMut(&TraceEvent, &Narrator),
    ) -> Narration {
        let mut narrator = Narrator::new(plan);
        for (number, event) in trace.iter().enumerate() {
            narrator.take(number, event);
            observe(event, &narrator);
        }
        let culprits = narrator.end();
        Narration {
            sentences: digest::digest(narrator.story_events, &culprits, &narrator.operations),
            operations: narrator.operations,
        }
    }
}

pub(super) struct Narrator<'a> {
    plan: &'a Plan,
    pub(super) cluster: ClusterModel<'a>,
    story_events: Vec<StoryEvent>,
    /// The index and time of the current trace event.
    now: (usize, u64),
    faults: FaultState,
    elections: Elections,
    pub(super) operations: Operations,
    message_faults: MessageFaults,
    losses: Losses,
    /// The violated invariant, and the details of the violation.
    broken: Option<(&'static str, &'a str)>,
}

impl<'a> Narrator<'a> {
    fn new(plan: &'a Plan) -> Narrator<'a> {
        let mut narrator = Narrator {
            plan,
            cluster: ClusterModel::new(plan),
            story_events: Vec::new(),
            now: (0, 0),
            faults: FaultState::default(),
            elections: Elections::default(),
            operations: Operations::default(),
            message_faults: MessageFaults::of(plan),
            losses: Losses::default(),
            broken: None,
        };
        narrator.say(SentenceKind::Setting, About::Course, setting(plan));
        for rule in plan.raft_options.missing_rules.iter() {
            let text = format!("Without {rule}, {}.", rule.consequence());
            narrator.say(SentenceKind::Setting, About::Course, text);
        }
        narrator
    }

    /// Adds a story event and returns its index.
    fn say(&mut self, tone: SentenceKind, about: About, text: String) -> usize {
        let (moment, at) = self.now;
        self.story_events.push(StoryEvent {
            moment,
            at,
            tone,
            about,
            text,
        });
        self.story_events.len() - 1
    }

    fn say_action(&mut self, tone: SentenceKind, action: NodeAction) {
        let text = action.text();
        self.say(tone, About::Each(action), text);
    }

    fn take(&mut self, number: usize, moment: &'a TraceEvent) {
        self.now = (number, moment.at);
        let index = moment.node;
        // These two need the leaders before this event.
        self.tell_fault(index, &moment.what);
        self.tell_election(index, &moment.what);
        self.cluster.apply(moment);
        match &moment.what {
            TraceEventKind::Persisted(records) => self.tell_persisted(index, records),
            TraceEventKind::Reported(Event::Lost(loss)) => self.losses.report(index, loss),
            TraceEventKind::Reported(Event::Leader { term }) => self.tell_leader(index, *term),
            TraceEventKind::Died { .. } => self
                .cluster
                .forget(index, self.plan.raft_options.missing_rules),
            TraceEventKind::Violated { invariant, what } => self.broken = Some((invariant, what)),
            _ => {}
        }
        self.tell_message_fault(index, &moment.what);
        self.tell_operation(index, &moment.what);
    }

    /// Returns the acknowledged writes that a node's disk lacks, with the numbers of their operations.
    fn missing_at(&self, index: NodeIndex) -> Vec<&(usize, EntryId)> {
        let done = self.operations.done.iter();
        done.filter(|(_, entry)| !self.cluster.holds(index, entry))
            .collect()
    }

    /// Says, as a clause, which other node leads while `index` leads `term`.
    fn rivals(&self, index: NodeIndex, term: Term) -> Option<String> {
        let leading = self.cluster.leading();
        let (other, theirs) = leading.iter().find(|(other, _)| *other != index)?;
        Some(match *theirs == term {
            true => format!("{} leads that term too", names::node(*other)),
            false => format!("{} still leads term {theirs}", names::node(*other)),
        })
    }
}

/// Explains the rules of the mode.
fn setting(plan: &Plan) -> String {
    let Mode {
        election,
        replication,
    } = plan.mode;
    let leads = match election {
        Election::LowestId => "the live node with the lowest id leads",
        Election::Bully => "the live node with the highest id leads, once a majority votes for it",
        Election::Raft => "the node that a majority votes for leads",
    };
    let answers = match replication {
        Replication::Async => "before it is replicated",
        Replication::Quorum => "once a majority has it on disk",
        Replication::Sync => "once every node has it on disk",
    };
    format!(
        "{} nodes, {}: {leads}, and a write is acknowledged {answers}.",
        plan.nodes, plan.mode
    )
}
