//! Keeps the latest lost writes with their causes, and groups them for reports.

use std::collections::{BTreeMap, VecDeque};
use std::time::SystemTime;

use crate::base::text::rfc3339;
use crate::model::losses::cause::Evidence;
use crate::model::wire::lost::{Cause, CauseSummary, Discard, ExplainedLoss, LostWrites};

/// How many lost writes keep their evidence.
pub(crate) const MAX_EXPLAINED: usize = 10_000;

/// Returns the story of a lost write. Its prevention depends on what follows, so [`summarize`] adds that.
pub(super) fn explain(evidence: &Evidence) -> ExplainedLoss {
    let write = evidence.write;
    let cause = evidence.cause();
    let discarded = write.discarded.iter().map(|discard| Discard {
        node: discard.node.clone(),
        leader: discard.leader.clone(),
        at: rfc3339(discard.at.wall),
    });

    ExplainedLoss {
        key: write.key.clone(),
        value: write.value.as_ref().map(ToString::to_string),
        entry: evidence.entry.clone(),
        acknowledged_at: rfc3339(write.at.wall),
        discarded: discarded.collect(),
        because: cause.explanation(),
        cause,
        prevention: None,
    }
}

/// Groups lost writes by cause, of one key if `key` is given. Each comes with the time when it was found.
pub(crate) fn summarize(
    explained: &VecDeque<(ExplainedLoss, SystemTime)>,
    count: u64,
    key: Option<&str>,
    prevention: impl Fn(SystemTime) -> Option<&'static str>,
) -> LostWrites {
    let selected = explained.iter();
    let selected = selected.filter(|(write, _)| key.is_none_or(|key| write.key.as_str() == key));
    let mut causes: BTreeMap<&Cause, CauseSummary> = BTreeMap::new();
    let mut writes = Vec::new();
    for (write, at) in selected {
        let summary = causes.entry(&write.cause).or_insert_with(|| CauseSummary {
            cause: write.cause.clone(),
            because: write.because.clone(),
            count: 0,
            first: rfc3339(*at),
            last: String::new(),
        });
        summary.count += 1;
        summary.last = rfc3339(*at);
        writes.push(ExplainedLoss {
            prevention: prevention(*at).map(str::to_owned),
            ..write.clone()
        });
    }
    let mut causes: Vec<CauseSummary> = causes.into_values().collect();
    causes.sort_by_key(|cause| std::cmp::Reverse(cause.count));
    LostWrites {
        count: key.map_or(count, |_| writes.len() as u64),
        causes,
        writes,
    }
}
