//! Names what a check has passed without seeing. A correct and a wrong program look the same there, so the verdict
//! stays.

use crate::base::event::event_text::{Lang, say};
use crate::model::wire::store::StoreInfo;
use crate::trials::chaos::replication::Unprobed;
use crate::trials::scenario::{PlayedScenario, Scenario};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Limit {
    /// The check has read at other nodes, and one of them showed nothing while it was cut off.
    NoOwnCopy,
    /// The check would read at other nodes, and the routes say that only a leader answers.
    NoFollowerReads,
    Unprobed(Unprobed),
    /// A condition counted as met although a node that gave no status might have broken it.
    SilentNode,
    /// A step failed after a change of leader, and its section began again.
    RepeatedSection,
    /// A step demands one leader per term, and the routes name no term.
    NoTerms,
    /// The routes have no `[delete]`, so the steps on deleted keys were left out.
    NoDelete,
}

impl Limit {
    /// Returns the exemptions that the player has used.
    pub(super) fn of_steps(
        scenario: &Scenario,
        played: &PlayedScenario,
        store: &StoreInfo,
    ) -> Vec<Limit> {
        let has_hidden_polls = played.polls.values().any(|polls| polls.hidden > 0);
        let has_terms = store.client().is_some_and(|client| client.terms);
        let needs_terms = scenario.steps.iter().any(|step| step.one_leader_per_term);

        let mut limits = Vec::new();
        if has_hidden_polls || !played.hidden_waits.is_empty() {
            limits.push(Limit::SilentNode);
        }
        if played.has_excused_failure {
            limits.push(Limit::RepeatedSection);
        }
        if needs_terms && !has_terms {
            limits.push(Limit::NoTerms);
        }
        limits
    }

    pub(crate) fn is_about_copies(self) -> bool {
        matches!(self, Limit::NoOwnCopy | Limit::NoFollowerReads)
    }

    /// Says what was not seen, and how to lift the limit.
    pub(crate) fn describe(self, lang: Lang) -> String {
        match self {
            Limit::NoOwnCopy => say!(
                lang,
                "the reads may have been forwarded, so no own copy was seen \
                (to show one, let a node that is cut off answer reads from its own replica)",
                "les lectures ont pu être transmises à un autre nœud, donc aucune copie propre n'a été vue \
                (pour en montrer une, laissez un nœud isolé répondre aux lectures avec sa propre copie)"
            ),
            Limit::NoFollowerReads => say!(
                lang,
                "only leaders answer reads, so no copy at a follower was seen (point [get] at a local read, if there is one)",
                "seuls les leaders répondent aux lectures, donc aucune copie n'a été vue sur un follower \
                (faites pointer [get] vers une lecture locale, s'il en existe une)"
            ),
            Limit::Unprobed(unprobed) => {
                format!("{} ({})", unprobed.describe(lang), advise(unprobed, lang))
            }
            Limit::SilentNode => say!(
                lang,
                "a node did not respond at times, so only the others were seen to meet a condition \
                (answer status requests and reads without waiting for a peer)",
                "un nœud n'a pas toujours répondu, donc une condition n'a été constatée que sur les autres \
                (répondez aux requêtes de statut et aux lectures sans attendre un pair)"
            ),
            Limit::RepeatedSection => say!(
                lang,
                "a step failed after a change of leader, and passed in a later attempt (-v shows it)",
                "une étape a échoué après un changement de leader, et a réussi à un autre essai (voir -v)"
            ),
            Limit::NoTerms => say!(
                lang,
                "two leaders of one term would not have shown (give [status] a `term`)",
                "deux leaders d'un même terme seraient passés inaperçus (donnez un `term` à [status])"
            ),
            Limit::NoDelete => say!(
                lang,
                "the steps on deleted keys were left out (add [delete] to the routes)",
                "les étapes sur les clés supprimées ont été omises (ajoutez [delete] aux routes)"
            ),
        }
    }
}

fn advise(unprobed: Unprobed, lang: Lang) -> String {
    match unprobed {
        Unprobed::UsesServices => say!(
            lang,
            "grade the nodes without that service",
            "évaluez les nœuds sans ce service"
        ),
        Unprobed::Failed => say!(
            lang,
            "on a busy machine, try --jobs 1",
            "sur une machine chargée, essayez --jobs 1"
        ),
    }
}
