//! Facts in words. Each sentence continues the name of the node, as the sentence of an event does.

use crate::base::event::event_text::{Lang, say};
use crate::base::event::fact::{
    ConditionKind, Fact, NoEffect, PassReason, Refusal, SomeNodes, WriteFact, WriteStage,
};
use crate::base::text::{format_number, join};
use crate::base::types::{NodeId, Term};

impl Fact {
    /// Returns the fact in words. Keys and values are not escaped.
    pub(crate) fn sentence(&self, lang: Lang) -> String {
        match self {
            Fact::Write(write) => write.sentence(lang),
            Fact::Writes { stage, from, count } => {
                stage.sentence(lang, &count_writes(lang, *count), from.as_ref())
            }
            Fact::Ping { nodes } => ping(lang, nodes),
            Fact::PassedOver { lower, reason } => passed_over(lang, lower.as_ref(), *reason),
            Fact::Request { term, pre: true } => say!(
                lang,
                "hears no leader, and asks for pre-votes for term {term}",
                "n'entend aucun leader, et demande des pré-votes pour le terme {term}"
            ),
            Fact::Request { term, pre: false } => say!(
                lang,
                "asks for votes for term {term}",
                "demande des votes pour le terme {term}"
            ),
            Fact::Vote {
                candidate,
                term,
                pre,
                refusal,
            } => vote(lang, candidate, *term, *pre, *refusal),
            Fact::Majority { votes, of } => say!(
                lang,
                "has {votes} of {of} votes, a majority",
                "a {votes} voix sur {of}, une majorité"
            ),
        }
    }
}

impl WriteStage {
    /// Says that the writes `what` reach this stage.
    pub(crate) fn sentence(self, lang: Lang, what: &str, from: Option<&NodeId>) -> String {
        match (self, from) {
            (WriteStage::Proposed, _) => say!(lang, "proposes {what}", "propose {what}"),
            (WriteStage::Stored | WriteStage::Copied, None) => {
                say!(lang, "stores {what}", "stocke {what}")
            }
            (WriteStage::Stored | WriteStage::Copied, Some(from)) => {
                say!(lang, "stores {what} from {from}", "stocke {what} de {from}")
            }
            (WriteStage::Committed, _) => say!(lang, "commits {what}", "valide {what}"),
            (WriteStage::Applied, _) => say!(lang, "applies {what}", "applique {what}"),
            (WriteStage::Acknowledged, _) => say!(lang, "acknowledges {what}", "confirme {what}"),
            (WriteStage::Unknown, _) => say!(
                lang,
                "cannot acknowledge {what}: the outcome is unknown",
                "ne peut pas confirmer {what} : le résultat est inconnu"
            ),
        }
    }
}

impl WriteFact {
    fn sentence(&self, lang: Lang) -> String {
        let key = if self.key.is_empty() {
            "\"\""
        } else {
            &self.key
        };

        if let Some(reason) = self.no_effect {
            let reason = no_effect(lang, reason);
            return say!(
                lang,
                "does not change {key}, because {reason}",
                "ne modifie pas {key}, car {reason}"
            );
        }

        let what = match &self.value {
            Some(value) => format!("{key} = {value}"),
            None => say!(lang, "the deletion of {key}", "la suppression de {key}"),
        };
        let sentence = self.stage.sentence(lang, &what, self.from.as_ref());

        match self.condition {
            Some(kind) => format!("{sentence} ({})", condition(lang, kind)),
            None => sentence,
        }
    }
}

impl SomeNodes {
    /// Returns `node-1 and node-2`, or `7 nodes`.
    pub(crate) fn names(&self, lang: Lang) -> String {
        let count = self.count;

        match self.ids.as_slice() {
            [] => say!(lang, "{count} nodes", "{count} nœuds", count),
            [only] => only.to_string(),
            [first @ .., last] => {
                let first = join(first, ", ");
                say!(lang, "{first} and {last}", "{first} et {last}")
            }
        }
    }
}

fn count_writes(lang: Lang, count: u64) -> String {
    if count == 1 {
        return say!(lang, "1 write", "1 écriture");
    }

    let number = format_number(count);
    say!(lang, "{number} writes", "{count} écritures", count)
}

fn condition(lang: Lang, kind: ConditionKind) -> String {
    match kind {
        ConditionKind::Absent => say!(
            lang,
            "only if the key is absent",
            "seulement si la clé est absente"
        ),
        ConditionKind::Present => {
            say!(lang, "only if the key exists", "seulement si la clé existe")
        }
        ConditionKind::Version => say!(
            lang,
            "only if the version matches",
            "seulement si la version correspond"
        ),
        ConditionKind::OtherVersion => say!(
            lang,
            "only if the version differs",
            "seulement si la version diffère"
        ),
    }
}

fn no_effect(lang: Lang, reason: NoEffect) -> String {
    match reason {
        NoEffect::ConditionFailed => say!(
            lang,
            "the condition of the write fails",
            "la condition de l'écriture échoue"
        ),
        NoEffect::NoSuchKey => say!(
            lang,
            "there is no such key to delete",
            "la clé à supprimer n'existe pas"
        ),
        NoEffect::Repeated => say!(
            lang,
            "an earlier write had the same idempotency key",
            "une écriture précédente avait la même clé d'idempotence"
        ),
    }
}

fn ping(lang: Lang, nodes: &SomeNodes) -> String {
    let names = nodes.names(lang);

    if nodes.count == 1 {
        say!(
            lang,
            "asks whether {names} is alive",
            "demande si {names} est en vie"
        )
    } else {
        say!(
            lang,
            "asks whether {names} are alive",
            "demande si {names} sont en vie"
        )
    }
}

fn passed_over(lang: Lang, lower: Option<&NodeId>, reason: PassReason) -> String {
    let reason = match reason {
        PassReason::Silent => say!(lang, "does not answer", "ne répond pas"),
        PassReason::OlderLog => say!(
            lang,
            "has an older log: after a restart, the newest log leads",
            "a un journal plus ancien : après un redémarrage, le plus récent l'emporte"
        ),
        PassReason::NotCaughtUp => say!(
            lang,
            "may be behind: it has met no leader since a restart",
            "est peut-être en retard : il n'a vu aucun leader depuis un redémarrage"
        ),
        PassReason::LostDisk => say!(lang, "has lost its disk", "a perdu son disque"),
        PassReason::CannotLead => say!(lang, "cannot lead", "ne peut pas être leader"),
    };

    match lower {
        Some(lower) => say!(
            lang,
            "passes over {lower}, because {lower} {reason}",
            "écarte {lower}, car {lower} {reason}"
        ),
        None => say!(
            lang,
            "lets a higher id lead, because it {reason}",
            "cède la place à un id plus grand, car il {reason}"
        ),
    }
}

fn vote(lang: Lang, candidate: &NodeId, term: Term, pre: bool, refusal: Option<Refusal>) -> String {
    let vote = if pre {
        say!(lang, "pre-vote", "pré-vote")
    } else {
        "vote".to_owned()
    };
    let what = say!(
        lang,
        "its {vote} for term {term} to {candidate}",
        "son {vote} pour le terme {term} à {candidate}"
    );

    match refusal.map(|refusal| refusal_reason(lang, refusal, candidate)) {
        Some(reason) => say!(
            lang,
            "refuses {what}, because {reason}",
            "refuse {what}, car {reason}"
        ),
        None => say!(lang, "gives {what}", "donne {what}"),
    }
}

pub(crate) fn refusal_reason(lang: Lang, refusal: Refusal, candidate: &NodeId) -> String {
    match refusal {
        Refusal::Leads => say!(lang, "it is the leader itself", "il est lui-même leader"),
        Refusal::HearsLeader => say!(
            lang,
            "it has heard a leader lately",
            "il a entendu un leader récemment"
        ),
        Refusal::OldTerm => say!(lang, "that term is not new", "ce terme n'est pas nouveau"),
        Refusal::HasVoted => say!(lang, "it has voted already", "il a déjà voté"),
        Refusal::OlderLog => say!(
            lang,
            "the log of {candidate} is behind",
            "le journal de {candidate} est en retard"
        ),
        Refusal::LostDisk => say!(
            lang,
            "its own disk was lost",
            "son propre disque a été perdu"
        ),
        Refusal::HigherId => say!(lang, "its own id is higher", "son propre id est plus grand"),
        Refusal::LessData => say!(
            lang,
            "{candidate} may lack data after a restart",
            "{candidate} peut manquer de données après un redémarrage"
        ),
    }
}
