//! Judges the end of a run, after all faults were healed: whether the nodes converge, and whether a write is lost.
//!
//! Both need an end that was observed. Otherwise a write that only some nodes have may yet be lost or kept.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::base::event::Event;
use crate::base::text::format_number;
use crate::base::types::Replication;
use crate::check::{Property, witness};
use crate::model::plan::Expect;
use crate::model::wire::data::Consistency;
use crate::model::wire::store::Promise;
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::chaos::losses::{Losses, final_history};
use crate::trials::chaos::run_facts::{describe_write, has_lost_disks};
use crate::trials::chaos::siblings;
use crate::trials::chaos::verdict::Judge;
use crate::trials::harness::recorded_run::{RecordedOperation, RecordedRun};
use crate::trials::record::{Claim, Evidence, Finding, Record, Role, Witness};

pub(super) const NO_WRITE: &str = "no write was acknowledged";
pub(super) const UNSETTLED: &str = "the cluster was not seen to settle";

impl Judge<'_> {
    pub(super) fn assess_ending(
        &self,
        promise: &Promise,
        run: &RecordedRun,
        losses: &Losses,
        record: &mut Record,
    ) {
        let must_converge = self.demands_convergence(promise);
        self.assess_final_state(run, must_converge, record);

        // A loss says more than a difference between the nodes, so it comes first.
        self.assess_losses(promise, run, losses, record);
        if !must_converge {
            return;
        }

        let finding = self.convergence(run);
        match self.plan.expect {
            Expect::Promised | Expect::Eventual => {
                self.add_part(promise, Claim::Convergence, finding, record);
            }
            _ => record.add(Claim::Convergence, Role::Invariant, finding),
        }
    }

    /// Without a history nothing else can be checked, so the nodes must converge whatever the plan expects.
    pub(super) fn assess_convergence_alone(&self, run: &RecordedRun, record: &mut Record) {
        let must_converge = true;
        self.assess_final_state(run, must_converge, record);

        let finding = match self.divergence(run) {
            Some(witness) => Finding::Violated(witness),
            None if self.subject().is_judged_by_command() => return,
            None => self
                .why_not_compared(run)
                .unwrap_or_else(|| agreeing_nodes(run)),
        };
        record.add(Claim::Convergence, Role::Optional, finding);
    }

    pub(super) fn demands_convergence(&self, promise: &Promise) -> bool {
        match self.plan.expect {
            Expect::Promised => promise.converges,
            Expect::Eventual => true,
            _ => self.subject().shows_logs(),
        }
    }

    fn assess_final_state(&self, run: &RecordedRun, must_converge: bool, record: &mut Record) {
        let finding = if let Some(why) = &run.final_state.not_observed {
            Finding::unobserved(format!("the final state is unknown: {why}"))
        } else if !must_converge && let Some(divergence) = self.divergence(run) {
            // It is no violation, but no pass either.
            Finding::unobserved(divergence.description)
        } else {
            let nodes = Evidence::of(count_members(run), "node", "nodes");
            Finding::held_if(nodes, "the run has seen no node")
        };
        record.require(Claim::FinalState, finding);
    }

    /// Returns `None` if the nodes agree, or may differ because of faults that are still active.
    fn divergence(&self, run: &RecordedRun) -> Option<Witness> {
        if run.final_state.not_observed.is_some() || self.subject().has_operator() {
            return None;
        }

        let why = run.final_state.not_converged.as_ref()?;
        let description = format!("after all faults were healed: {why}");
        Some(Witness::new("convergence", description))
    }

    fn convergence(&self, run: &RecordedRun) -> Finding {
        if let Some(witness) = self.divergence(run) {
            return Finding::Violated(witness);
        }
        if let Some(not_checked) = self.why_not_compared(run) {
            return not_checked;
        }
        if self.plan.expect != Expect::Eventual {
            return agreeing_nodes(run);
        }

        // A write with an unknown outcome can make the replicas differ too.
        let mut operations = run.scheduled();
        if !operations.any(|write| write.is_acknowledged() || write.is_ambiguous()) {
            Finding::untested(NO_WRITE)
        } else if count_members(run) < 2 {
            Finding::untested("one node has no other to be compared with")
        } else {
            agreeing_nodes(run)
        }
    }

    fn why_not_compared(&self, run: &RecordedRun) -> Option<Finding> {
        if let StoreUnderTest::Other(store) = self.store
            && !store.offered_reads().contains(&Consistency::Local)
        {
            let why = "the store client cannot read a single node's data";
            return Some(Finding::unsupported(why));
        }

        if self.subject().has_operator() {
            if self.plan.nodes < 2 {
                let why = "one endpoint has no other to be compared with";
                return Some(Finding::unsupported(why));
            }
            if let Some(why) = &run.final_state.not_converged {
                return Some(Finding::unobserved(why));
            }
        }

        let is_unobserved = run.final_state.not_observed.is_some();
        is_unobserved.then(|| Finding::unobserved(UNSETTLED))
    }

    /// Only the promise and `no-lost-acks` forbid a loss as such. Under another expectation, a loss counts only if it
    /// makes the history fail, in which the final reads take part.
    fn assess_losses(
        &self,
        promise: &Promise,
        run: &RecordedRun,
        losses: &Losses,
        record: &mut Record,
    ) {
        let is_forbidden = match self.plan.expect {
            Expect::Promised => promise.no_lost_acks || promise.linearizable,
            expect => expect == Expect::NoLostAcks,
        };

        if is_forbidden {
            let finding = self.absence_of_losses(run, &losses.lost);
            self.add_part(promise, Claim::LostWrites, finding, record);
        } else if let Some(why) = self.why_losses_unobserved(run) {
            // The report counts the losses all the same, and must not claim 0.
            record.add(Claim::LostWrites, Role::Optional, Finding::unobserved(why));
        } else if !self.is_named() {
            self.assess_allowed_losses(run, losses, record);
        }

        if promise.siblings
            && let Some(why) = why_overwrites_unchecked(run)
        {
            let finding = Finding::unobserved(why);
            record.add(Claim::OverwrittenWrites, Role::Optional, finding);
        }
    }

    /// Where the promise allows losses, our own nodes must have reported them.
    fn assess_allowed_losses(&self, run: &RecordedRun, losses: &Losses, record: &mut Record) {
        if self.store.is_built_in()
            && self.plan.mode.replication == Replication::Sync
            && has_lost_disks(run)
        {
            let why = "after the loss of a disk, sync no longer promises to keep them";
            record.note_untested(Claim::LostWrites, why);
        }

        let finding = self.absence_of_losses(run, &losses.unreported);
        if finding.is_violated() || (finding.is_held() && self.subject().shows_logs()) {
            record.add(Claim::ReportedLosses, Role::Optional, finding);
        }
    }

    /// `forbidden` has the lost writes that count as a violation.
    fn absence_of_losses(&self, run: &RecordedRun, forbidden: &[usize]) -> Finding {
        if self.has_final_reads(run)
            && let Some(witness) = self.explain_losses(run, forbidden)
        {
            return Finding::Violated(witness);
        }
        if let Some(why) = self.why_losses_unobserved(run) {
            return Finding::unobserved(why);
        }

        let acknowledged = run.scheduled().filter(|write| write.is_acknowledged());
        let evidence = Evidence::of(acknowledged.count(), "write", "writes");
        Finding::held_if(evidence, NO_WRITE).leaving_out(self.overwritten_key(run))
    }

    /// The keys of other stores are read back even if their nodes differ.
    fn has_final_reads(&self, run: &RecordedRun) -> bool {
        let end = &run.final_state;
        end.not_observed.is_none()
            && (end.not_converged.is_none() || !self.subject().is_in_process())
    }

    fn why_losses_unobserved(&self, run: &RecordedRun) -> Option<String> {
        if !self.store.is_built_in()
            && let Some(why) = describe_unread_keys(run)
        {
            return Some(why);
        }
        (!self.has_final_reads(run)).then(|| UNSETTLED.to_owned())
    }

    fn explain_losses(&self, run: &RecordedRun, lost: &[usize]) -> Option<Witness> {
        let mut writes = Vec::from_iter(lost.iter().map(|index| &run.operations[*index]));
        let mut broken = describe_losses(run, &writes)?;

        // Our own nodes also lose writes in ways that the checker cannot explain, such as a conflict between sites.
        if !self.subject().is_in_process() {
            // Among equally short cases, this prefers the key that the description names.
            writes.sort_by_key(|write| Reverse(write.returned));
            let keys = writes.iter().map(|write| write.key);
            let history = final_history(&self.with_single_values(run));
            broken.explanation = witness::shortest_case(&history, keys);
        }
        Some(broken)
    }

    /// Names a key of a scenario on which a later write can hide a loss from the final read. Our own nodes report such
    /// a loss, and the clients of `chaos` also write keys only once.
    pub(crate) fn overwritten_key(&self, run: &RecordedRun) -> Option<String> {
        if self.scenario.is_none() || self.subject().is_in_process() {
            return None;
        }

        let mut acknowledged = run.scheduled().filter(|write| write.is_acknowledged());
        let mut written = BTreeSet::new();
        let second_write = acknowledged.find(|write| !written.insert(write.key))?;

        let key = &run.keys[second_write.key];
        Some(format!(
            "the final read of {key} shows only its last write; to check all, write each key once"
        ))
    }
}

fn agreeing_nodes(run: &RecordedRun) -> Finding {
    let nodes = Evidence::of(count_members(run), "node", "nodes");
    Finding::held_if(nodes, "the run has seen no node")
}

/// Returns the number of members at the end.
fn count_members(run: &RecordedRun) -> usize {
    let mut latest_first = run.events.iter().rev();
    let changed = latest_first.find_map(|timed| match &timed.event {
        Event::MembersChanged { voters } => Some(voters.len()),
        _ => None,
    });
    changed.unwrap_or(run.nodes.len())
}

fn describe_unread_keys(run: &RecordedRun) -> Option<String> {
    let final_reads = run
        .operations
        .iter()
        .filter(|read| read.is_final && read.is_answered());
    let keys_read: BTreeSet<usize> = final_reads.map(|read| read.key).collect();

    let keys = run.keys.len();
    match keys - keys_read.len() {
        0 => None,
        unread => Some(format!("{unread} of {keys} keys were not read back")),
    }
}

fn why_overwrites_unchecked(run: &RecordedRun) -> Option<String> {
    match siblings::count_overwritten(run) {
        0 => None,
        count => Some(format!(
            "{count} are gone, and the history does not show \
            whether the later writes of their keys had seen them"
        )),
    }
}

/// Returns `None` if no write is lost.
fn describe_losses(run: &RecordedRun, lost: &[&RecordedOperation]) -> Option<Witness> {
    // The example of the report shows the last lost write, too.
    let last = lost.iter().max_by_key(|write| write.returned)?;

    let node = last.answered_by().or(last.asked.as_ref());
    let by = node.map(|node| format!(" by {node}")).unwrap_or_default();

    let write = describe_write(run, last);
    let mut description = format!("{write} was acknowledged{by} and is gone");
    if lost.len() > 1 {
        description += &format!(", and so are {} more", format_number(lost.len() as u64 - 1));
    }

    Some(Witness {
        events: lost.iter().map(|write| write.invoked).collect(),
        ..Witness::new(Property::NoLostAcks.invariant(), description)
    })
}
