//! Evaluates the entries of a condition that need only an observation: those about roles, terms and counts.
//!
//! A *silent* node runs but gives no status, so it may have any role and any term. An entry is true or false only if
//! that does not depend on the silent nodes:
//!
//! | entry | visible leaders | silent nodes | truth |
//! |---|---|---|---|
//! | `leaders = 1` | 1 | 1 | unobserved |
//! | `leaders = 1` | 2 | 1 | false |
//! | `max-leaders = 1` | 0 | 1 | true |
//!
//! A node that is dead or paused does not run, and so does not lead.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use crate::base::event::event_text::say;
use crate::base::types::{NodeId, Term};
use crate::model::faults::target::Target;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::scenario::failure::Mismatch;
use crate::trials::scenario::format::{Condition, ExpectedTerm};
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::selectors::Selectors;
use crate::trials::scenario::truth::Truth;

pub(super) const ONLY_SOME_LOSSES: &str =
    "cluster sees only some losses while an external store runs";

/// All that a condition is evaluated on, apart from the data of the nodes.
#[derive(Clone, Copy)]
pub(super) struct State<'a> {
    pub(super) observed: &'a ClusterObservation,
    pub(super) selectors: &'a Selectors,
    /// Otherwise the number of lost writes is a lower bound.
    pub(super) sees_all_losses: bool,
}

impl State<'_> {
    pub(super) fn evaluate(&self, condition: &Condition) -> Truth {
        let mut entries = Vec::new();
        entries.extend(condition.settled.map(|is| self.settled(is)));
        entries.extend(condition.leaders.map(|count| self.leaders(count)));
        entries.extend(condition.max_leaders.map(|max| self.max_leaders(max)));

        for (names, must_lead) in [(&condition.leads, true), (&condition.not_leading, false)] {
            entries.extend(names.iter().map(|names| self.roles(&names.0, must_lead)));
        }

        entries.extend(condition.term.map(|term| self.term(term)));
        entries.extend(condition.up.map(|count| self.up(count)));
        entries.extend(condition.lost.map(|count| self.lost(count)));
        entries.extend(condition.min_lost.map(|min| self.min_lost(min)));
        entries.into_iter().collect()
    }

    /// Returns the nodes that an entry names, or else the truth of that entry. An empty set fulfils none.
    pub(super) fn nodes(&self, targets: &[Target]) -> Result<Vec<NodeId>, Truth> {
        let observed = self.observed;

        match self.selectors.resolve_all(targets, observed) {
            Ok(nodes) if nodes.is_empty() => {
                let why = "the condition names no node".to_owned();
                Err(Truth::is_not(Mismatch::unresolved(why, observed)))
            }
            Ok(nodes) => Ok(nodes),
            // A silent node may have the role that is missing.
            Err(why) => {
                let mismatch = Mismatch::unresolved(why, observed);
                Err(Truth::false_unless_any_is_silent(mismatch, observed))
            }
        }
    }

    /// Returns the truth of the opposite of an entry about all running nodes. Without any, neither holds.
    pub(super) fn opposite(&self, truth: Truth, expected: Narration) -> Truth {
        let mismatch = || self.mismatch(expected);

        if self.observed.up().next().is_none() {
            return Truth::false_unless_any_is_silent(mismatch(), self.observed);
        }
        truth.negated(mismatch)
    }

    fn mismatch(&self, expected: Narration) -> Mismatch {
        Mismatch::roles(expected, self.observed)
    }

    fn settled(&self, is_expected: bool) -> Truth {
        let truth = self.follow_one_leader(self.mismatch(Narration::new(|lang| {
            say!(
                lang,
                "one leader that all nodes follow",
                "un seul leader, que tous les nœuds suivent"
            )
        })));
        if is_expected {
            return truth;
        }

        let expected = Narration::new(|lang| {
            say!(
                lang,
                "running nodes that do not all follow one leader",
                "des nœuds en marche qui ne suivent pas tous le même leader"
            )
        });
        self.opposite(truth, expected)
    }

    /// Whether all running nodes follow one leader. `mismatch` describes the opposite.
    pub(super) fn follow_one_leader(&self, mismatch: Mismatch) -> Truth {
        let observed = self.observed;
        if observed.settled_leader().is_some() {
            return Truth::unless_any_is_silent(observed);
        }

        let able = observed.up().filter(|node| !node.has_failed);
        let followed = BTreeSet::from_iter(able.map(|node| node.leader.as_ref()));
        let disagree = followed.len() > 1 || followed.contains(&None);

        if observed.sites.is_empty() && (disagree || observed.leaders().len() > 1) {
            Truth::is_not(mismatch)
        } else {
            Truth::false_unless_any_is_silent(mismatch, observed)
        }
    }

    fn leaders(&self, count: usize) -> Truth {
        let expected = Narration::new(|lang| say!(lang, "{count} leading", "{count} leader(s)"));
        self.count(self.observed.leaders().len(), count..=count, expected)
    }

    fn max_leaders(&self, max: usize) -> Truth {
        let expected =
            Narration::new(|lang| say!(lang, "at most {max} leading", "au plus {max} leader(s)"));
        self.count(self.observed.leaders().len(), 0..=max, expected)
    }

    /// `up` counts the nodes that respond, so silence cannot contradict it.
    fn up(&self, count: usize) -> Truth {
        let visible = self.observed.up().count();
        if visible == count {
            return Truth::True;
        }

        let expected =
            Narration::new(|lang| say!(lang, "{count} nodes up", "{count} nœuds en marche"));
        self.count(visible, count..=count, expected)
    }

    /// Evaluates a number of nodes, to which each silent one may add.
    fn count(&self, visible: usize, allowed: RangeInclusive<usize>, expected: Narration) -> Truth {
        let most = visible + self.observed.silent.len();

        if allowed.contains(&visible) && allowed.contains(&most) {
            Truth::True
        } else if visible > *allowed.end() || most < *allowed.start() {
            Truth::is_not(self.mismatch(expected))
        } else {
            Truth::unless_any_is_silent(self.observed)
        }
    }

    fn roles(&self, targets: &[Target], must_lead: bool) -> Truth {
        match self.nodes(targets) {
            Ok(nodes) => Truth::from_iter(nodes.iter().map(|node| self.role(node, must_lead))),
            Err(truth) => truth,
        }
    }

    fn role(&self, node: &NodeId, must_lead: bool) -> Truth {
        if self.observed.silent.contains(node) {
            return Truth::hidden_by(node, self.observed);
        }

        let leaders = self.observed.leaders();
        if leaders.iter().any(|leader| leader.id == *node) == must_lead {
            return Truth::True;
        }

        Truth::is_not(self.mismatch(Narration::new(|lang| {
            if must_lead {
                say!(lang, "{node} to lead", "{node} est leader")
            } else {
                say!(lang, "{node} not to lead", "{node} n'est pas leader")
            }
        })))
    }

    /// The entry is about the highest term, which a silent node can only raise.
    fn term(&self, expected: ExpectedTerm) -> Truth {
        let observed = self.observed;
        let remembered = self.selectors.remembered_leader.as_ref();
        let before = remembered.map_or(0, |(_, term)| *term);

        let allowed = match expected {
            ExpectedTerm::Number(term) => term..=term,
            ExpectedTerm::Same => before..=before,
            ExpectedTerm::Above(rise) => before.saturating_add(rise)..=Term::MAX,
        };
        let mismatch = || self.mismatch(describe_term(expected, *allowed.start()));

        let term = observed.term();
        if term < *allowed.start() || observed.up().next().is_none() {
            Truth::false_unless_any_is_silent(mismatch(), observed)
        } else if term > *allowed.end() {
            Truth::is_not(mismatch())
        } else if *allowed.end() == Term::MAX {
            Truth::True
        } else {
            Truth::unless_any_is_silent(observed)
        }
    }

    /// On an external store, the right number is not certain either. The steps go on, and the record says so.
    fn lost(&self, count: u64) -> Truth {
        let expected = Narration::new(|lang| {
            say!(lang, "{count} lost", "{count} écriture(s) perdue(s)", count)
        });

        if self.observed.lost > count {
            return Truth::is_not(self.mismatch(expected));
        }
        self.lost_at_least(count, expected)
    }

    fn min_lost(&self, min: u64) -> Truth {
        let expected = Narration::new(|lang| {
            say!(
                lang,
                "at least {min} lost",
                "au moins {min} écriture(s) perdue(s)",
                min
            )
        });
        self.lost_at_least(min, expected)
    }

    fn lost_at_least(&self, min: u64, expected: Narration) -> Truth {
        if self.observed.lost >= min {
            return Truth::True;
        }

        let mismatch = self.mismatch(expected);
        if self.sees_all_losses {
            return Truth::is_not(mismatch);
        }
        let what = format!("{}; {ONLY_SOME_LOSSES}", mismatch.what);
        Truth::unobserved(mismatch.worded(what))
    }
}

/// `least` is the lowest term that fulfils `expected`.
fn describe_term(expected: ExpectedTerm, least: Term) -> Narration {
    Narration::new(|lang| match expected {
        ExpectedTerm::Number(_) => say!(lang, "term {least}", "le terme {least}"),
        ExpectedTerm::Same => say!(
            lang,
            "term {least} as before",
            "le terme {least}, comme avant"
        ),
        ExpectedTerm::Above(_) => {
            say!(lang, "term {least} or higher", "au moins le terme {least}")
        }
    })
}
