//! What exercises say besides their scenarios, in English and French.

use crate::base::event::event_text::Lang;

/// Texts may contain placeholders such as `{n}`.
pub(super) struct Words {
    /// The menu, and the chapter's questions with answers.
    pub(super) menu: &'static str,
    pub(super) choose: &'static str,
    /// Explains the English words that commands print. Empty in the English texts.
    pub(super) glossary: &'static str,
    pub(super) enter: &'static str,
    pub(super) only_cluster: &'static str,
    pub(super) not_here: &'static str,
    pub(super) open_quote: &'static str,
    pub(super) after: &'static str,
    pub(super) compared: &'static str,
    pub(super) outcome: &'static str,
    pub(super) sites_outcome: &'static str,
    pub(super) no_leader: &'static str,
    pub(super) unexpected: &'static str,
    pub(super) done: &'static str,
    pub(super) next: &'static str,
    pub(super) last: &'static str,
    pub(super) own_done: &'static str,
}

impl Words {
    pub(super) fn of(lang: Lang) -> Words {
        let text = |english, french| match lang {
            Lang::En => english,
            Lang::Fr => french,
        };
        Words {
            menu: text(include_str!("menu.en.txt"), include_str!("menu.fr.txt")),
            choose: text(
                "[type 1, 2, 3 or 4 to begin, or press Enter to leave]",
                "[1, 2, 3 ou 4 pour commencer ; Entrée pour finir]",
            ),
            glossary: text(
                "",
                "Les commandes répondent en anglais : up (en marche), killed (arrêté), leader et follower (leader \
                et suiveur), candidate (candidat), term (terme), vote (le nœud qui a reçu le vote), log et commit \
                (entrées du journal, et celles qui sont validées), lag (retard), since (depuis), lost (perdu).",
            ),
            enter: text(
                "[press Enter to continue, or type a command: cluster status]",
                "[Entrée pour continuer ; ou tapez une commande : cluster status]",
            ),
            only_cluster: text(
                "you can type only cluster commands here, such as: cluster get name",
                "seules les commandes cluster sont possibles ici, par exemple : cluster get name",
            ),
            not_here: text(
                "not here: this command starts or stops a cluster, or runs for ever; use another terminal",
                "pas ici : cela démarrerait ou arrêterait un cluster, \
                ou ne finirait jamais ; utilisez un autre terminal",
            ),
            open_quote: text("a closing quote is missing", "un guillemet n'est pas fermé"),
            after: text("(after {ms} ms)", "(après {ms} ms)"),
            compared: text("Compared:", "Côte à côte :"),
            outcome: text(
                "acknowledged writes lost: {lost}; leader: {leader}, term {from} -> {to}",
                "écritures confirmées perdues : {lost} ; leader : {leader}, terme {from} -> {to}",
            ),
            sites_outcome: text(
                "acknowledged writes lost: {lost}",
                "écritures confirmées perdues : {lost}",
            ),
            no_leader: text("none", "aucun"),
            unexpected: text(
                "this is not the expected result:",
                "ce n'est pas ce qui était attendu ; observé :",
            ),
            done: text(
                "All results are as the chapter says.",
                "Tout s'est passé comme le dit le chapitre.",
            ),
            next: text(
                "Next: cluster exercise {n}",
                "Et ensuite : cluster exercise {n} --lang fr",
            ),
            last: text(
                "Next: the chapter's questions, with cluster exercise",
                "Et ensuite, les questions du chapitre : cluster exercise --lang fr",
            ),
            own_done: text(
                "All results are as expected.",
                "Tout s'est passé comme prévu.",
            ),
        }
    }
}
