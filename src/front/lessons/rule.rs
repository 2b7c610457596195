//! Puts the mode of a part into words: its name, and the rule from which a student can reason.
//!
//! The rule is one sentence of up to three clauses: who may lead, when a write is acknowledged, and what is special. In a
//! lesson without elections, it speaks only of writes and reads.

use crate::base::event::event_text::Lang;
use crate::base::types::{Election, Mode, RaftOptions, Replication};
use crate::front::lessons::catalog::Part;
use crate::front::words::{say, say_with};
use crate::replica::multi_leader::Conflicts;

/// Returns the name of the mode, with the safeguards that it lacks.
pub(crate) fn mode_name(part: &Part, lang: Lang) -> String {
    if let Some(sites) = part.sites {
        return sites.conflicts.to_string();
    }

    let setup = &part.scenario.setup;
    match describe_missing(setup.safeguards, lang) {
        Some(without) => format!("{} {without}", setup.mode),
        None => setup.mode.to_string(),
    }
}

/// `safeguards` is `None` if they are not known, as on a user's own cluster. The rule then holds with any of them.
pub(super) fn of_part(part: &Part, safeguards: Option<RaftOptions>, lang: Lang) -> String {
    match part.sites {
        Some(sites) => of_sites(sites.conflicts, lang),
        None if part.needs_election_rule => of_mode(part.scenario.setup.mode, safeguards, lang),
        None => of_replication(part.scenario.setup.mode.replication, lang),
    }
}

fn of_replication(replication: Replication, lang: Lang) -> String {
    let rule = "The leader {acknowledges}, and each node serves local reads from its own replica.";
    say_with(lang, rule, acknowledgement(replication, lang))
}

fn of_sites(conflicts: Conflicts, lang: Lang) -> String {
    let leading = say(lang, "Each site has its own leader");
    let acknowledging = acknowledgement(Replication::Async, lang);
    let resolving = match conflicts {
        Conflicts::LastWriteWins => {
            "; if two writes conflict, the later timestamp wins (last-write-wins)"
        }
        Conflicts::Siblings => "; if two writes conflict, both values are kept as siblings",
    };

    let acknowledging = say_with(lang, ", which {acknowledges}", acknowledging);
    format!("{leading}{acknowledging}{}.", say(lang, resolving))
}

fn of_mode(mode: Mode, safeguards: Option<RaftOptions>, lang: Lang) -> String {
    let leading = match mode.election {
        Election::LowestId => {
            "Among nodes that cannot reach a leader, the lowest id becomes leader without a vote"
        }
        Election::Bully => {
            "The node with the highest id that wins a majority of votes becomes leader"
        }
        Election::Raft => "A node needs a majority of votes to become leader",
    };
    let leading = say(lang, leading);

    let acknowledging = acknowledgement(mode.replication, lang);
    let acknowledging = say_with(lang, ", and {acknowledges}", acknowledging);

    let safeguards = safeguards.filter(|_| mode.election == Election::Raft);
    let special = safeguards.map(|safeguards| difference_from_raft(safeguards, lang));

    format!("{leading}{acknowledging}{}.", special.unwrap_or_default())
}

fn acknowledgement(replication: Replication, lang: Lang) -> String {
    let clause = match replication {
        Replication::Async => "acknowledges a write without waiting for replication",
        Replication::Quorum => "acknowledges a write once a majority (quorum) has it",
        Replication::Sync => "acknowledges a write once all replicas have it",
    };

    say(lang, clause)
}

fn difference_from_raft(safeguards: RaftOptions, lang: Lang) -> String {
    match describe_missing(safeguards, lang) {
        Some(without) => say_with(lang, "; here, Raft runs {without}", without),
        None => say(
            lang,
            "; with check-quorum (a Raft extension), a leader without a quorum steps down",
        ),
    }
}

/// Returns a text such as `without random timeouts or pre-vote`, unless all safeguards are on.
fn describe_missing(safeguards: RaftOptions, lang: Lang) -> Option<String> {
    let all = [
        (safeguards.random_timeout, "random timeouts"),
        (safeguards.pre_vote, "pre-vote"),
        (safeguards.check_quorum, "check-quorum"),
    ];
    let missing = all.iter().filter(|(is_on, _)| !is_on);
    let mut names = missing.map(|(_, name)| say(lang, name));

    let mut text = say_with(lang, "without {safeguard}", names.next()?);
    for name in names {
        text.push_str(&say_with(lang, " or {safeguard}", name));
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const MAX_WORDS: usize = 32;

    #[test]
    fn each_mode_has_a_short_sentence_of_its_own_in_both_languages() {
        let weakest = RaftOptions {
            random_timeout: false,
            pre_vote: false,
            check_quorum: false,
            ..RaftOptions::default()
        };
        let rules = |lang| {
            let modes = Mode::all().map(|mode| of_mode(mode, Some(RaftOptions::default()), lang));
            let others = [
                of_mode(Mode::RAFT, Some(weakest), lang),
                of_mode(Mode::RAFT, None, lang),
                of_sites(Conflicts::LastWriteWins, lang),
                of_sites(Conflicts::Siblings, lang),
            ];
            BTreeSet::from_iter(modes.chain(others))
        };

        let (english, french) = (rules(Lang::En), rules(Lang::Fr));
        assert_eq!(english.union(&french).count(), 2 * 13);

        for rule in english {
            assert!(rule.split(' ').count() <= MAX_WORDS, "{rule}");
            assert_eq!(rule.matches('.').count(), 1, "{rule}");
        }
    }
}
