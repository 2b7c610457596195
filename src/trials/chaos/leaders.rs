//! Checks that a cluster had only one leader.
//!
//! | check | violation | applies to |
//! |---|---|---|
//! | terms | two nodes lead the same term | a store that promises this, and `--expect one-leader` |
//! | overlap | two nodes lead at the same time for long | `--expect one-leader` on the built-in store |
//! | writes | a replaced leader still acknowledges a write | the same |
//!
//! Of another store we see only what probes report. Their times are not exact, so only its terms can be judged. Its
//! promise counts only if the user expects nothing else, and [`why_terms_prove_nothing`] has two more exceptions.

use std::collections::BTreeMap;

use crate::base::event::Event;
use crate::base::types::{LeaderTerm, NodeId, Term};
use crate::model::plan::{Expect, Plan};
use crate::model::wire::store::{Promise, StoreInfo};
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::chaos::final_log::leader_term;
use crate::trials::chaos::node_states::{self, Overlap};
use crate::trials::chaos::run_facts::{
    describe_write, has_lost_disks, seconds, unless_disturbed_by_others,
};
use crate::trials::chaos::verdict::Judge;
use crate::trials::harness::recorded_run::{RecordedOperation, RecordedRun};
use crate::trials::record::{Claim, Evidence, Finding, Record, Role, Witness};

const ONE_LEADER: &str = "one leader";

impl Judge<'_> {
    pub(super) fn assess_leaders(&self, promise: &Promise, run: &RecordedRun, record: &mut Record) {
        if self.demands_one_leader(promise) {
            self.add_part(promise, Claim::OneLeader, self.one_leader(run), record);
        } else if self.store.is_built_in() && promise.one_leader_per_term {
            record.add(Claim::OneLeader, Role::Invariant, self.one_leader(run));
        }
    }

    fn one_leader(&self, run: &RecordedRun) -> Finding {
        if let StoreUnderTest::Other(store) = self.store
            && let Some(not_checked) = why_terms_prove_nothing(store, run)
        {
            return not_checked;
        }
        if let Some(witness) = check_terms(run) {
            return Finding::Violated(witness);
        }

        let count = count_leaders(run);
        let finding = match (
            Evidence::of(count, "leader", "successive leaders"),
            self.store,
        ) {
            (Some(evidence), _) => Finding::Held(evidence),
            (None, StoreUnderTest::Other(_)) => Finding::unobserved("no probe saw a leader"),
            (None, StoreUnderTest::BuiltIn) => Finding::untested("no node ever led"),
        };

        if self.plan.expect == Expect::OneLeader {
            self.one_leader_at_a_time(run, finding)
        } else {
            finding
        }
    }

    /// `by_terms` is the finding on the terms, which stands unless two leaders overlap.
    fn one_leader_at_a_time(&self, run: &RecordedRun, by_terms: Finding) -> Finding {
        let timed = self.in_node_time(run);
        let overlap = check_overlap(self.plan, &timed);

        if !self.store.is_built_in() {
            return match overlap {
                Some(overlap) => Finding::unobserved(format!(
                    "it seems that {}, but a node that fails its probes keeps its last role",
                    overlap.description
                )),
                None => by_terms,
            };
        }

        if let Some(overlap) = overlap {
            // The leader may have been paused.
            return unless_disturbed_by_others(run, overlap);
        }
        match check_acknowledging_leaders(run) {
            Some(witness) => Finding::Violated(witness),
            None => by_terms.leaving_out(describe_brief_overlap(&timed)),
        }
    }

    pub(super) fn demands_one_leader(&self, promise: &Promise) -> bool {
        match self.plan.expect {
            Expect::Promised => promise.one_leader_per_term,
            expect => expect == Expect::OneLeader,
        }
    }
}

/// Returns why the leaders that probes saw say nothing about the safety of elections, if that is so.
pub(super) fn why_terms_prove_nothing(store: &StoreInfo, run: &RecordedRun) -> Option<Finding> {
    let reports_terms = store
        .client()
        .is_some_and(|client| client.leaders && client.terms);

    if !reports_terms {
        let why = "the store client does not report both leaders and terms";
        Some(Finding::unsupported(why))
    } else if has_lost_disks(run) {
        let why = "a node that lost its disk may vote twice in one term";
        Some(Finding::unobserved(why))
    } else {
        None
    }
}

/// The events may or may not begin with the election of the first leader.
fn count_leaders(run: &RecordedRun) -> usize {
    let events = run.events.iter();
    let elections = events.filter(|timed| matches!(timed.event, Event::Leader { .. }));

    let mut leaders = Vec::from_iter(&run.first_leader);
    leaders.extend(elections.filter_map(|timed| timed.node.as_ref()));
    leaders.dedup();
    leaders.len()
}

fn check_terms(run: &RecordedRun) -> Option<Witness> {
    let mut leaders: BTreeMap<Term, &NodeId> = BTreeMap::new();

    for timed in &run.events {
        let (Event::Leader { term }, Some(node)) = (&timed.event, &timed.node) else {
            continue;
        };
        let first = *leaders.entry(*term).or_insert(node);
        if first != node {
            let description = format!("{first} and {node} both lead term {term}");
            return Some(Witness::new("election safety", description));
        }
    }
    None
}

/// A replaced leader needs some time to notice, so a short overlap is allowed.
fn check_overlap(plan: &Plan, run: &RecordedRun) -> Option<Witness> {
    let allowed = 2 * plan.scale.election_timeout;
    let Overlap { first, second, at } = node_states::two_leaders(run, allowed)?;

    let description = format!(
        "{first} and {second} both lead at {:.3} s, each for more than two election timeouts",
        seconds(at)
    );
    Some(Witness::new(ONE_LEADER, description))
}

/// Names an overlap that `check_overlap` has allowed.
fn describe_brief_overlap(run: &RecordedRun) -> Option<String> {
    let Overlap { first, second, at } = node_states::two_leaders(run, 0)?;

    Some(format!(
        "{first} and {second} both led at {:.3} s, which is allowed for two election timeouts",
        seconds(at)
    ))
}

/// An acknowledged write, and the leader that its response named.
struct LeaderWrite<'a> {
    operation: &'a RecordedOperation,
    by: LeaderTerm,
}

impl LeaderWrite<'_> {
    fn of(operation: &RecordedOperation) -> Option<LeaderWrite<'_>> {
        if !operation.is_acknowledged() {
            return None;
        }

        let by = leader_term(operation.entry.as_ref()?);
        Some(LeaderWrite { operation, by })
    }
}

/// Finds a write that an old leader acknowledged, although it began after a later leader had acknowledged one:
///
/// ```text
/// node-2, term 2   [── write ──]
/// node-1, term 1                  [── write ──]
/// ```
fn check_acknowledging_leaders(run: &RecordedRun) -> Option<Witness> {
    let mut by_completion = Vec::from_iter(run.operations.iter().filter_map(LeaderWrite::of));
    by_completion.sort_by_key(|write| write.operation.returned);
    let mut by_invocation = Vec::from_iter(&by_completion);
    by_invocation.sort_by_key(|write| write.operation.invoked);

    // One pass through both lists. Of the writes that completed before `write` began, `newest` has the latest leader.
    let mut completions = by_completion.iter().peekable();
    let mut newest: Option<&LeaderWrite> = None;
    for write in by_invocation {
        let began = Some(write.operation.invoked);
        while let Some(earlier) = completions.next_if(|other| other.operation.returned < began) {
            if newest.is_none_or(|newest| newest.by < earlier.by) {
                newest = Some(earlier);
            }
        }

        if let Some(newest) = newest
            && newest.by > write.by
        {
            return Some(describe_stale_leader(run, write, newest));
        }
    }
    None
}

fn describe_stale_leader(run: &RecordedRun, stale: &LeaderWrite, newer: &LeaderWrite) -> Witness {
    let description = format!(
        "{} was acknowledged by {}, though {}, a later leader, had acknowledged {} before it was \
        invoked",
        describe_write(run, stale.operation),
        stale.by.leader,
        newer.by.leader,
        describe_write(run, newer.operation)
    );

    Witness {
        events: vec![newer.operation.invoked, stale.operation.invoked],
        ..Witness::new(ONE_LEADER, description)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::EntryId;
    use crate::check::history::{Call, Completion};
    use crate::trials::chaos::verdict::tests::plan;
    use crate::trials::record::Cause;

    fn write(term: Term, invoked: usize, returned: usize) -> RecordedOperation {
        RecordedOperation {
            end: Completion::Ok(None),
            invoked,
            returned: Some(returned),
            entry: Some(EntryId {
                index: 1,
                term,
                leader: NodeId::nth(term as usize),
                incarnation: 1,
            }),
            ..RecordedOperation::new(0, 0, Call::Delete, None, 0)
        }
    }

    #[test]
    fn run_without_a_leader_does_not_test_that_there_is_only_one() {
        let plan = Plan {
            expect: Expect::OneLeader,
            ..plan()
        };
        let judge = Judge::new(&plan, &StoreUnderTest::BuiltIn);

        let mut run = RecordedRun::default();
        assert_eq!(judge.one_leader(&run).cause(), Some(Cause::Untested));

        run.first_leader = Some(NodeId::nth(1));
        assert!(judge.one_leader(&run).is_held());
    }

    #[test]
    fn old_leader_may_acknowledge_only_a_write_that_began_before_its_successor_acknowledged_one() {
        for (operations, cited) in [
            ([write(1, 0, 1), write(2, 2, 3)], None),
            ([write(2, 0, 2), write(1, 1, 3)], None),
            ([write(2, 0, 1), write(1, 2, 3)], Some(vec![0, 2])),
        ] {
            let run = RecordedRun {
                keys: vec!["k".to_owned()],
                operations: operations.to_vec(),
                ..RecordedRun::default()
            };
            let broken = check_acknowledging_leaders(&run);
            assert_eq!(broken.map(|broken| broken.events), cited);
        }
    }
}
