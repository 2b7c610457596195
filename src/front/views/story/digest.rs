//! Turns story events into sentences. Leaves out what does not matter for the end, and summarizes repetitions. A longer
//! story is summarized more.

use crate::base::text::join_names;
use crate::front::views::story::folds::fold;
use crate::front::views::story::names::{node, nodes, times};
use crate::front::views::story::operation_log::Operations;
use crate::front::views::story::{Sentence, SentenceKind};
use crate::model::plan::NodeIndex;

/// The largest number of operations that get a sentence each.
const MANY: usize = 16;

/// With more sentences than this, the story gets less detail.
const ENOUGH: usize = 48;

/// The number of consecutive writes that are summarized.
const IN_A_ROW: usize = 4;

/// What the network does to a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Delivery {
    Duplicated,
    Delayed,
    Lost,
}

impl Delivery {
    pub(super) fn singular(self) -> &'static str {
        match self {
            Delivery::Duplicated => "arrives twice",
            Delivery::Delayed => "is delayed",
            Delivery::Lost => "is lost",
        }
    }

    pub(super) fn plural(self) -> &'static str {
        match self {
            Delivery::Duplicated => "arrive twice",
            Delivery::Delayed => "are delayed",
            Delivery::Lost => "are lost",
        }
    }
}

/// The subject of a story event. It decides whether the event can be left out or summarized.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum About {
    /// An event that always gets a sentence.
    Course,
    /// A fault that does not affect a leader, or its end.
    Aside,
    /// An event that turned out to have no effect.
    Nothing,
    /// An election that the node did not win.
    LostElection(NodeIndex),
    /// An operation, and whether it was acknowledged.
    Operation { number: usize, done: bool },
    /// The delivery of a message. `kind` describes messages that can be summarized together.
    Message { kind: String, delivery: Delivery },
    /// An action that several nodes may take.
    Each(NodeAction),
}

/// An action of a node, in words for one node and for several.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NodeAction {
    pub(super) index: NodeIndex,
    pub(super) one: String,
    pub(super) many: String,
    /// The result of the action.
    pub(super) tail: String,
    /// Whether the node finds a leader, and follows it.
    pub(super) finds_leader: bool,
}

impl NodeAction {
    pub(super) fn new(index: NodeIndex, one: &str, many: &str) -> NodeAction {
        NodeAction {
            index,
            one: one.to_owned(),
            many: many.to_owned(),
            tail: String::new(),
            finds_leader: false,
        }
    }

    pub(super) fn text(&self) -> String {
        format!("{} {}{}.", node(self.index), self.one, self.tail)
    }
}

/// A sentence that may still be left out.
#[derive(Debug, Clone)]
pub(super) struct StoryEvent {
    pub(super) moment: usize,
    pub(super) at: u64,
    pub(super) tone: SentenceKind,
    pub(super) about: About,
    pub(super) text: String,
}

impl StoryEvent {
    fn sentence(self) -> Sentence {
        Sentence {
            moment: self.moment,
            at: self.at,
            tone: self.tone,
            text: self.text,
        }
    }
}

/// The level of detail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Detail {
    All,
    /// Without single messages, and without operations that do not matter for the end.
    Course,
    /// Only leaders, faults of leaders, and losses.
    Gist,
}

struct Digest<'a> {
    culprits: &'a [usize],
    operations: &'a Operations,
    detail: Detail,
}

/// Returns the sentences of a story. `culprits` are the operations that the end is about.
pub(super) fn digest(
    mut story_events: Vec<StoryEvent>,
    culprits: &[usize],
    operations: &Operations,
) -> Vec<Sentence> {
    story_events.retain(|story_event| match story_event.about {
        About::Nothing => false,
        About::Operation { number, .. } => operations.matters(number, culprits),
        _ => true,
    });
    let all = (operations.count() <= MANY).then_some(Detail::All);
    let mut sentences = Vec::new();
    for detail in all.into_iter().chain([Detail::Course, Detail::Gist]) {
        let digest = Digest {
            culprits,
            operations,
            detail,
        };
        sentences = digest.tell(story_events.clone());
        if sentences.len() <= ENOUGH {
            return sentences;
        }
    }
    without_the_middle(sentences)
}

/// Keeps the beginning and the end of a long story.
fn without_the_middle(mut sentences: Vec<Sentence>) -> Vec<Sentence> {
    let (first, last) = (ENOUGH / 2, ENOUGH);
    if sentences.len() <= first + last + 1 {
        return sentences;
    }
    let rest = sentences.split_off(sentences.len() - last);
    let middle = sentences.split_off(first);
    let count = |tone| middle.iter().filter(|s| s.tone == tone).count();
    let losses = match count(SentenceKind::Loss) {
        0 => String::new(),
        n => format!(", and acknowledged writes are lost {}", times(n)),
    };
    sentences.push(Sentence {
        text: format!(
            "… {} sentences are omitted here: nodes change roles {}{losses}.",
            middle.len(),
            times(count(SentenceKind::Lead))
        ),
        tone: SentenceKind::Setting,
        ..middle[0]
    });
    sentences.extend(rest);
    sentences
}

/// Neighbouring events of the same sort are summarized together.
#[derive(Debug, PartialEq, Eq)]
enum Sort<'a> {
    Single,
    Write,
    Message,
    Each(&'a str),
    /// Summarized with all neighbours of this sort, whatever they are about.
    Folded,
}

impl Digest<'_> {
    fn tell(&self, mut story_events: Vec<StoryEvent>) -> Vec<Sentence> {
        if self.detail != Detail::All {
            self.keep_answers(&mut story_events);
        }
        let alike = |a: &StoryEvent, b: &StoryEvent| match (self.sort(a), self.sort(b)) {
            (Sort::Single, _) | (_, Sort::Single) => false,
            (a, b) => a == b,
        };
        let runs = story_events.chunk_by(alike);
        runs.flat_map(|run| self.together(run)).collect()
    }

    /// Removes all events of an operation except the last one, so that a summary counts each operation once.
    fn keep_answers(&self, story_events: &mut Vec<StoryEvent>) {
        let mut after = std::collections::BTreeSet::new();
        let mut kept = Vec::new();
        for story_event in story_events.drain(..).rev() {
            let is_first = match &story_event.about {
                About::Operation { number, .. } if !self.culprits.contains(number) => {
                    after.insert(*number)
                }
                _ => true,
            };
            kept.extend(is_first.then_some(story_event));
        }
        kept.reverse();
        *story_events = kept;
    }

    fn sort<'b>(&self, story_event: &'b StoryEvent) -> Sort<'b> {
        let is_gist = self.detail == Detail::Gist;
        match &story_event.about {
            About::Course | About::Nothing => Sort::Single,
            About::Operation { number, .. } if self.culprits.contains(number) => Sort::Single,
            About::Aside if is_gist => Sort::Folded,
            About::Aside => Sort::Single,
            About::Each(_) if is_gist && story_event.tone != SentenceKind::Loss => Sort::Folded,
            About::Each(action) => Sort::Each(&action.one),
            About::LostElection(_) | About::Operation { done: false, .. } => Sort::Folded,
            About::Operation { .. } | About::Message { .. } if self.detail != Detail::All => {
                Sort::Folded
            }
            About::Operation { .. } => Sort::Write,
            About::Message { .. } => Sort::Message,
        }
    }

    fn together(&self, run: &[StoryEvent]) -> Vec<Sentence> {
        let text = match self.sort(&run[0]) {
            Sort::Folded if run.len() > 2 => fold(run, self.operations),
            Sort::Write if run.len() >= IN_A_ROW => fold(run, self.operations),
            Sort::Message if run.len() > 1 => summarize_messages(run),
            Sort::Each(_) if run.len() > 1 => summarize_action(run),
            _ => return run.iter().cloned().map(StoryEvent::sentence).collect(),
        };
        let first = run[0].clone();
        vec![StoryEvent { text, ..first }.sentence()]
    }
}

/// Summarizes the same action of several nodes.
fn summarize_action(run: &[StoryEvent]) -> String {
    let action = |story_event: &StoryEvent| match &story_event.about {
        About::Each(action) => Some(action.clone()),
        _ => None,
    };
    let actions: Vec<NodeAction> = run.iter().filter_map(action).collect();
    let mut indices: Vec<NodeIndex> = actions.iter().map(|action| action.index).collect();
    indices.sort_unstable();
    indices.dedup();
    match actions.last() {
        Some(last) if indices.len() > 1 => {
            format!("{} {}{}.", nodes(&indices), last.many, last.tail)
        }
        Some(last) => last.text(),
        None => String::new(),
    }
}

fn summarize_messages(run: &[StoryEvent]) -> String {
    let mut counts: Vec<(&String, Delivery, usize)> = Vec::new();
    for story_event in run {
        let About::Message { kind, delivery } = &story_event.about else {
            continue;
        };
        match counts
            .iter_mut()
            .find(|(k, f, _)| (*k, *f) == (kind, *delivery))
        {
            Some((_, _, count)) => *count += 1,
            None => counts.push((kind, *delivery, 1)),
        }
    }
    let clause = |(kind, delivery, count): &(&String, Delivery, usize)| match count {
        1 => format!("{kind} {}", delivery.singular()),
        n => format!("{kind} {} ({})", delivery.singular(), times(*n)),
    };
    format!(
        "{}.",
        join_names(&counts.iter().map(clause).collect::<Vec<String>>())
    )
}
