//! Summarizes several story events in one sentence.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::text::join_names;
use crate::front::views::story::digest::{About, Delivery, StoryEvent};
use crate::front::views::story::names::{capitalized, node, span};
use crate::front::views::story::operation_log::Operations;
use crate::model::plan::NodeIndex;

/// The largest number of operations that a summary names.
const NAMED: usize = 4;

#[derive(Default)]
struct Count {
    answered: BTreeSet<usize>,
    in_vain: BTreeSet<usize>,
    lost_elections: BTreeMap<NodeIndex, usize>,
    deliveries: BTreeMap<Delivery, usize>,
    faults: usize,
}

pub(super) fn fold(run: &[StoryEvent], operations: &Operations) -> String {
    let mut count = Count::default();
    for story_event in run {
        match &story_event.about {
            About::Operation { number, done: true } => {
                count.answered.insert(*number);
            }
            About::Operation { number, .. } => {
                count.in_vain.insert(*number);
            }
            About::LostElection(index) => *count.lost_elections.entry(*index).or_default() += 1,
            About::Message { delivery, .. } => *count.deliveries.entry(*delivery).or_default() += 1,
            About::Aside => count.faults += 1,
            About::Course | About::Nothing | About::Each(_) => {}
        }
    }
    // A later event may answer an operation that had no answer before.
    count
        .in_vain
        .retain(|number| !count.answered.contains(number));
    let clauses = count.clauses(operations);
    let lasts = run.last().map_or(0, |last| last.at - run[0].at);
    match (&clauses[..], lasts) {
        ([], _) => format!("{} pass.", span(lasts)),
        (_, 0) => format!("{}.", capitalized(&join_names(&clauses))),
        _ => format!("Over {}, {}.", span(lasts), join_names(&clauses)),
    }
}

impl Count {
    fn clauses(&self, operations: &Operations) -> Vec<String> {
        let mut clauses = Vec::new();
        let is_stale = |number: &&usize| {
            operations
                .get(**number)
                .is_some_and(|record| record.is_stale)
        };
        let stale = match self.answered.iter().filter(is_stale).count() {
            0 => String::new(),
            n => format!(" ({n} of these responses are stale)"),
        };
        let (answered, in_vain) = (self.answered.len(), self.in_vain.len());
        match answered {
            0 => {}
            n if n <= NAMED => {
                let requests = self.answered.iter().map(|n| operations.request(*n));
                let requests = join_names(&requests.collect::<Vec<String>>());
                clauses.push(format!("clients {requests}{stale}"));
            }
            n => clauses.push(format!("clients get {n} responses{stale}")),
        }
        match in_vain {
            0 => {}
            1 => clauses.push("1 request fails".to_owned()),
            n => clauses.push(format!("{n} requests fail")),
        }
        clauses.extend(self.lost_elections.iter().map(|(index, n)| match n {
            1 => format!("{} loses an election", node(*index)),
            n => format!("{} loses {n} elections", node(*index)),
        }));
        clauses.extend(
            self.deliveries
                .iter()
                .map(|(delivery, n)| messages(*delivery, *n)),
        );
        match self.faults {
            0 => {}
            1 => clauses.push("a fault that affects no leader begins or ends".to_owned()),
            n => clauses.push(format!("faults that affect no leader begin or end ({n})")),
        }
        clauses
    }
}

fn messages(delivery: Delivery, count: usize) -> String {
    match count {
        1 => format!("a message {}", delivery.singular()),
        n => format!("{n} messages {}", delivery.plural()),
    }
}
