//! A violation of a safety property in a repeatable run, as the log, a step, `status` and the recording have it.
//!
//! A violation is neither an event nor a fact, and has fields of its own in the JSON.

use serde::{Deserialize, Serialize};

use crate::base::event::event_text::{Lang, say};
use crate::base::text::clean;
use crate::base::types::{Index, NodeId, Term};

/// A violation of a safety property of the Raft paper.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct SafetyViolation {
    /// The node that was elected, or that has applied the entry.
    pub(crate) node: NodeId,
    /// The term of that node.
    pub(crate) term: Term,
    #[serde(flatten)]
    pub(crate) evidence: Evidence,
    /// The violation as a sentence, in the language of the cluster.
    pub(crate) text: String,
}

/// The violated property, and what shows it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(
    tag = "property",
    rename_all = "kebab-case",
    rename_all_fields = "camelCase"
)]
pub(crate) enum Evidence {
    /// The term has two leaders.
    ElectionSafety {
        /// The node that was elected in that term before.
        other_leader: NodeId,
    },
    /// The leader lacks an entry that was committed in an earlier term.
    LeaderCompleteness {
        /// The last write that it lacks, or else the last entry.
        committed: FirstCommit,
        /// Only if the leader has another entry with that index and term: the node whose election has created that one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        other_election: Option<NodeId>,
    },
    /// Two different entries were applied at one index.
    StateMachineSafety {
        /// The entry that the node has applied.
        applied: NamedEntry,
        /// The entry that was applied at that index before.
        committed: FirstCommit,
        /// Only if both entries have the same term: the node whose election has created the earlier one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        other_election: Option<NodeId>,
    },
}

/// An entry, and who has committed it first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct FirstCommit {
    /// The entry.
    pub(crate) entry: NamedEntry,
    /// The node that has committed and applied it.
    pub(crate) node: NodeId,
    /// The term of that node at that time.
    pub(crate) term: Term,
}

/// An entry of a log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct NamedEntry {
    /// Its position in the log, from 1.
    pub(crate) index: Index,
    /// The term of the leader that created it.
    pub(crate) term: Term,
    /// Its command in a few words, such as `x = 1`; null with `--record 0`, or if the entry was compacted at once.
    pub(crate) command: Option<String>,
}

impl SafetyViolation {
    pub(crate) fn new(node: NodeId, term: Term, evidence: Evidence, lang: Lang) -> SafetyViolation {
        let mut violation = SafetyViolation {
            node,
            term,
            evidence,
            text: String::new(),
        };

        violation.text = clean(&format!("{} {}", violation.node, violation.clause(lang)));
        violation
    }

    /// Returns the same violation without keys and values.
    pub(crate) fn without_commands(&self, lang: Lang) -> SafetyViolation {
        let mut evidence = self.evidence.clone();

        match &mut evidence {
            Evidence::ElectionSafety { .. } => {}
            Evidence::LeaderCompleteness { committed, .. } => committed.entry.command = None,
            Evidence::StateMachineSafety {
                applied, committed, ..
            } => {
                applied.command = None;
                committed.entry.command = None;
            }
        }
        SafetyViolation::new(self.node.clone(), self.term, evidence, lang)
    }

    /// Continues the name of the node, as the sentence of an event does.
    pub(crate) fn sentence(&self, lang: Lang) -> String {
        clean(&format!("✗ {}", self.clause(lang)))
    }

    /// The properties keep the names of the paper in French, too.
    fn clause(&self, lang: Lang) -> String {
        let term = self.term;

        match &self.evidence {
            Evidence::ElectionSafety { other_leader } => say!(
                lang,
                "violates Election Safety: it was elected in term {term}, and so was {other_leader}",
                "viole la propriété Election Safety : il a été élu au terme {term}, tout comme {other_leader}"
            ),
            Evidence::LeaderCompleteness {
                committed,
                other_election,
            } => {
                let entry = committed.entry.name(lang);
                let (committer, commit_term) = (&committed.node, committed.term);
                let own = other_election
                    .as_ref()
                    .map(|winner| committed.entry.namesake(winner, lang));
                let own = own.unwrap_or_default();
                say!(
                    lang,
                    "violates Leader Completeness: it was elected in term {term} without {entry}, which {committer} committed in term {commit_term}{own}",
                    "viole la propriété Leader Completeness : il a été élu au terme {term} sans {entry}, que {committer} a validée au terme {commit_term}{own}"
                )
            }
            Evidence::StateMachineSafety {
                applied,
                committed,
                other_election,
            } => {
                let entry = applied.name(lang);
                let other = committed
                    .entry
                    .name_with_election(other_election.as_ref(), lang);
                let committer = &committed.node;
                say!(
                    lang,
                    "violates State Machine Safety: it applies {entry}, but {committer} applied a different one, {other}",
                    "viole la propriété State Machine Safety : il applique {entry}, mais {committer} en a appliqué une autre, {other}"
                )
            }
        }
    }
}

impl NamedEntry {
    /// A term has two entries at one index only if it was won twice. Then only the `winner` tells them apart.
    fn name_with_election(&self, winner: Option<&NodeId>, lang: Lang) -> String {
        let name = self.name(lang);

        match winner {
            Some(winner) => format!("{name} {}", other_election(winner, lang)),
            None => name,
        }
    }

    /// Returns a clause about a leader that has another entry with this index and term.
    fn namesake(&self, winner: &NodeId, lang: Lang) -> String {
        let (index, term) = (self.index, self.term);
        let origin = other_election(winner, lang);

        say!(
            lang,
            "; its own entry {index} of term {term} is {origin}",
            " ; sa propre entrée {index} du terme {term} est {origin}"
        )
    }

    /// Returns `entry 2 of term 1 (x = 1)`.
    fn name(&self, lang: Lang) -> String {
        let (index, term) = (self.index, self.term);
        let position = say!(
            lang,
            "entry {index} of term {term}",
            "l'entrée {index} du terme {term}"
        );

        match &self.command {
            Some(command) => format!("{position} ({command})"),
            None => position,
        }
    }
}

fn other_election(winner: &NodeId, lang: Lang) -> String {
    say!(
        lang,
        "from another election, which {winner} won",
        "issue d'une autre élection, que {winner} a gagnée"
    )
}
