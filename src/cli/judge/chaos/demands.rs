//! Says in plain words what a run demands of a user's program, whose author does not know our names of promises.
//!
//! A run that has kept its promise claims only what it has checked, and names the usual demands that it did not make.

use crate::base::text::join_names;
use crate::model::plan::Expect;
use crate::model::wire::store::Promise;
use crate::trials::record::Claim;

#[derive(Clone, Copy)]
enum Tense {
    Present,
    Past,
}

/// One thing that a run demands. [`Demand::words`] says what each means.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Demand {
    Agreement,
    NoLoss,
    FreshReads,
    OneOrder,
    OwnWrites,
    NoOlderReads,
    OneLeader,
    Writable,
    /// A share of the operations, in percent.
    Answers(f64),
    Command,
}

impl Demand {
    pub(super) fn of(expect: Expect, promise: &Promise) -> Vec<Demand> {
        match expect {
            Expect::Promised => [
                (promise.converges, Demand::Agreement),
                (promise.no_lost_acks || promise.linearizable, Demand::NoLoss),
                (promise.linearizable, Demand::FreshReads),
                (promise.one_leader_per_term, Demand::OneLeader),
            ]
            .into_iter()
            .filter_map(|(is_promised, demand)| is_promised.then_some(demand))
            .collect(),
            Expect::Linearizable => vec![Demand::NoLoss, Demand::FreshReads],
            Expect::Sequential => vec![Demand::OneOrder],
            Expect::ReadYourWrites => vec![Demand::OwnWrites],
            Expect::MonotonicReads => vec![Demand::NoOlderReads],
            Expect::Eventual => vec![Demand::Agreement],
            Expect::NoLostAcks => vec![Demand::NoLoss],
            Expect::OneLeader => vec![Demand::OneLeader],
            Expect::Available => vec![Demand::Writable],
        }
    }

    /// Whether a run that has not checked `gap` says nothing about this demand.
    fn needs(self, gap: Claim) -> bool {
        matches!(
            (self, gap),
            (Demand::Agreement, Claim::Convergence)
                | (Demand::NoLoss, Claim::LostWrites)
                | (Demand::FreshReads, Claim::LinearizableReads)
                | (Demand::OneLeader, Claim::OneLeader)
        )
    }

    fn words(self, tense: Tense) -> String {
        let [is, are, agree, fit, succeed, succeeds] = match tense {
            Tense::Present => ["is", "are", "agree", "fit", "succeed", "succeeds"],
            Tense::Past => ["was", "were", "agreed", "fitted", "succeeded", "succeeded"],
        };

        match self {
            Demand::Agreement => format!("the nodes {agree} at the end"),
            Demand::NoLoss => format!("no acknowledged write {is} lost"),
            Demand::FreshReads => format!("no read {is} stale (linearizable)"),
            Demand::OneOrder => {
                format!("all operations {fit} into one order that keeps the order of each client")
            }
            Demand::OwnWrites => format!("no read {is} older than a write of the same client"),
            Demand::NoOlderReads => {
                format!("no read {is} older than an earlier read of the same client")
            }
            Demand::OneLeader => format!("there {is} at most one leader in each term"),
            Demand::Writable => {
                format!("writes {succeed} while most nodes {are} alive and connected")
            }
            Demand::Answers(share) => {
                format!("at least {share} % of the operations {are} answered")
            }
            Demand::Command => format!("the command {succeeds}"),
        }
    }
}

/// Describes the demands of a run that has not met them, or may not have.
pub(super) fn describe_open(demands: &[Demand]) -> String {
    if demands.is_empty() {
        return "nothing was demanded".to_owned();
    }

    let words = Vec::from_iter(demands.iter().map(|demand| demand.words(Tense::Present)));
    format!("the demand was that {}", join_names(&words))
}

/// Describes the demands of a run that has met them, apart from its `gaps`.
pub(super) fn describe_met(demands: &[Demand], gaps: &[Claim]) -> String {
    let is_checked = |demand: &&Demand| !gaps.iter().any(|gap| demand.needs(*gap));
    let checked = demands.iter().filter(is_checked);
    let met = Vec::from_iter(checked.map(|demand| demand.words(Tense::Past)));
    let text = if met.is_empty() {
        "no violation was found".to_owned()
    } else {
        join_names(&met)
    };

    // A reader would take these two for granted.
    let mut omitted = Vec::new();
    if !demands.contains(&Demand::NoLoss) {
        omitted.push("lost writes".to_owned());
    }
    if !demands.contains(&Demand::FreshReads) {
        omitted.push("stale reads".to_owned());
    }

    if omitted.is_empty() {
        return text;
    }
    format!("{text}; {} were not demanded", join_names(&omitted))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kept_run_names_what_it_checked_and_what_it_did_not_demand() {
        let mut promise = Promise {
            converges: true,
            ..Promise::default()
        };
        assert_eq!(
            describe_met(&Demand::of(Expect::Promised, &promise), &[]),
            "the nodes agreed at the end; lost writes and stale reads were not demanded"
        );

        promise.linearizable = true;
        promise.one_leader_per_term = true;
        let gaps = [Claim::LinearizableReads, Claim::OneLeader];
        assert_eq!(
            describe_met(&Demand::of(Expect::Promised, &promise), &gaps),
            "the nodes agreed at the end and no acknowledged write was lost"
        );
    }
}
