//! Tells a recorded run of any store. It needs no log entries and no messages, and says only what was reported.

use std::collections::BTreeSet;

use crate::base::event::Event;
use crate::base::event::event_text::Lang;
use crate::base::text::cut;
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::check::history::Completion;
use crate::front::views::intervals::describe_call;
use crate::front::views::story::operation_log::{FINAL_READER, OperationRecord, Operations};
use crate::front::views::story::{Narration, Sentence, SentenceKind};
use crate::model::plan::{Micros, ReadConsistency, node_id};
use crate::trials::chaos::clients::PROCESS_STRIDE;
use crate::trials::harness::recorded_run::{RecordedOperation, RecordedRun};

/// The story tells at most this many operations.
const MAX_TOLD: usize = 20;

/// The longest sentence about an event, in characters.
const MAX_TEXT: usize = 160;

impl Narration {
    /// Tells a recorded run. `marked` has the operations in question by [`RecordedOperation::invoked`].
    pub(in crate::front::views) fn of_run(
        run: &RecordedRun,
        marked: &BTreeSet<usize>,
    ) -> Narration {
        let mut operations = Operations::default();
        for (number, operation) in run.operations.iter().enumerate() {
            operations.add(number, record(run, operation));
        }
        Narration {
            sentences: sentences(run, marked),
            operations,
        }
    }
}

fn record(run: &RecordedRun, operation: &RecordedOperation) -> OperationRecord {
    let client = match operation.is_final {
        true => FINAL_READER,
        false => (operation.process % PROCESS_STRIDE) as u16,
    };
    let key = Key::new(&run.keys[operation.key]);
    let invoked = (operation.invoked, operation.invoked_at * 1000);
    let ended = operation.returned.zip(Some(operation.returned_at * 1000));

    OperationRecord {
        asked_node: asked_node(run, operation),
        version: operation.entry.clone().filter(|entry| entry.index > 0),
        reading: operation.reading,
        ended,
        end: (ended.is_some() && !operation.is_rejected).then(|| operation.end.clone()),
        ..OperationRecord::new(client, key, operation.call.clone(), invoked)
    }
}

fn asked_node(run: &RecordedRun, operation: &RecordedOperation) -> Option<NodeId> {
    // An entry with the index 0 only names the node of an engine that answered.
    if let Some(entry) = &operation.entry
        && (entry.index == 0 || operation.is_write())
    {
        return Some(entry.leader.clone());
    }

    let index = match operation.reading? {
        ReadConsistency::Local(index) | ReadConsistency::Linearizable(index) => index,
        ReadConsistency::Leader => return None,
    };
    Some(node_id(index)).filter(|node| operation.asked_one_node && run.nodes.contains(node))
}

fn sentences(run: &RecordedRun, marked: &BTreeSet<usize>) -> Vec<Sentence> {
    let mut all: Vec<(Micros, SentenceKind, String)> = Vec::new();
    let faults = run.faults.iter();
    for fault in faults.filter(|fault| fault.skip_reason.is_none()) {
        let what = &fault.description;
        all.push((fault.from, SentenceKind::Fault, format!("Fault: {what}.")));
        if let Some(until) = fault.until {
            all.push((until, SentenceKind::Mend, format!("Over: {what}.")));
        }
    }
    for event in &run.events {
        let tone = match event.event {
            Event::Leader { .. } => SentenceKind::Lead,
            Event::Lost(_) => SentenceKind::Loss,
            Event::Killed | Event::Crashed { .. } | Event::DiskFailed { .. } => SentenceKind::Fault,
            _ => continue,
        };
        if let Some(node) = &event.node {
            // A loss can list a hundred writes.
            let text = format!("{node} {}", Lang::En.sentence(&event.event));
            let text = cut(&text, MAX_TEXT);
            all.push((event.at, tone, format!("{text}.")));
        }
    }
    let operations = run.operations.iter();
    let in_question = operations.filter(|operation| marked.contains(&operation.invoked));
    for operation in in_question.take(MAX_TOLD) {
        let text = format!("In question: {}.", describe_operation(run, operation));
        all.push((operation.returned_at, SentenceKind::Broken, text));
    }
    all.sort_by_key(|(at, ..)| *at);
    let sentence = |(at, tone, text)| Sentence {
        moment: 0,
        at: at * 1000,
        tone,
        text,
    };
    all.into_iter().map(sentence).collect()
}

/// Describes an operation with its client, times, key and result.
fn describe_operation(run: &RecordedRun, operation: &RecordedOperation) -> String {
    let call = describe_call(&operation.call);
    let result = match &operation.end {
        Completion::Ok(Some(value)) => format!(" → {value}"),
        Completion::Ok(None) => ": done".to_owned(),
        Completion::Fail => ": not done".to_owned(),
        Completion::Unknown => ": no response".to_owned(),
    };
    format!(
        "client {} at {:.3} s, key {}: {call}{result} ({:.3} s)",
        operation.process,
        operation.invoked_at as f64 / 1e6,
        run.keys[operation.key],
        operation.returned_at as f64 / 1e6
    )
}
