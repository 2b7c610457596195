//! Chooses the advice for a failure. What the run has shown comes first, and the usual cause from the check file last.

use crate::base::event::event_text::{Lang, say};
use crate::external::grade::finding::paragraph;
use crate::hosts::cluster::warnings::describe_opaque_peers;
use crate::model::wire::program_errors::ProgramErrors;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::scenario::failure::{Concern, Failure, RoleCause};

/// `has_talked` tells whether any node has sent anything to a peer.
pub(super) fn of_failure(
    failure: &Failure,
    run: &RecordedRun,
    errors: &ProgramErrors,
    has_talked: bool,
    lang: Lang,
) -> Option<String> {
    let mismatch = &failure.mismatch;
    let mut hints = Vec::new();

    if !run.faults.is_empty() {
        hints.extend(errors.is_blocked().then(|| after_blocked_request(lang)));
    } else if let Some(advice) = errors.advice(lang) {
        // Any further advice would be a guess, and most likely a wrong one.
        return Some(advice);
    }

    match (&mismatch.concern, &mismatch.cause) {
        (Concern::Crash(_), _) if !mismatch.is_timeout => hints.push(after_crash(lang)),
        (_, Some(RoleCause::NoElection)) if !errors.stderr.is_empty() => {
            hints.push(after_printed_error(lang));
        }
        (_, Some(cause)) => hints.push(describe_cause(cause, has_talked, lang)),
        (Concern::Roles, None) if !has_talked && errors.stderr.is_empty() => {
            hints.push(format!(
                "<chapter>{}</chapter>",
                describe_opaque_peers(lang)
            ));
        }
        _ => {}
    }

    hints.extend(failure.hint.as_ref().map(|hint| paragraph(hint, lang)));
    (!hints.is_empty()).then(|| hints.join("\n"))
}

/// After a fault, a correct node may also have to wait for a peer.
fn after_blocked_request(lang: Lang) -> String {
    say!(
        lang,
        "If the late responses above do not depend on a peer, their node may hold a lock while it calls one.",
        "Si les réponses tardives ci-dessus ne dépendent d'aucun pair, leur nœud garde peut-être un verrou pendant qu'il en appelle un."
    )
}

fn after_crash(lang: Lang) -> String {
    say!(
        lang,
        "Correct the error above. Nothing may end the program, not even a request to a peer that fails.",
        "Corrigez l'erreur ci-dessus. Rien ne doit arrêter le programme, pas même l'échec d'une requête à un pair."
    )
}

fn after_printed_error(lang: Lang) -> String {
    say!(
        lang,
        "All nodes are still in term 0. If standard error shows an exception, it may have ended the timer.",
        "Tous les nœuds sont encore au terme 0. Si la sortie d'erreur montre une exception, elle a pu arrêter le timer."
    )
}

fn describe_cause(cause: &RoleCause, has_talked: bool, lang: Lang) -> String {
    match cause {
        RoleCause::NoElection if has_talked => say!(
            lang,
            "The nodes exchange messages, but all are still in term 0. \
            Compare the fields in the last messages with those that your code reads.",
            "Les nœuds échangent des messages, mais tous sont encore au terme 0. \
            Comparez les champs des derniers messages à ceux que lit votre code."
        ),
        RoleCause::NoElection => say!(
            lang,
            "All nodes are still in term 0. First let a node begin an election \
            when it has heard no leader for a while.",
            "Tous les nœuds sont encore au terme 0. Faites d'abord lancer une élection \
            par un nœud qui n'entend plus de leader."
        ),
        RoleCause::FollowerAhead { follower, leader } => say!(
            lang,
            "{follower} has a higher term than its leader {leader}, and probably ignores \
            its heartbeats. Raise the term only to become leader, or let a leader that \
            learns of a higher term take it over.",
            "{follower} a un terme plus élevé que son leader {leader}, et ignore sans doute \
            ses heartbeats. N'augmentez le terme que pour devenir leader, ou faites adopter \
            au leader tout terme plus élevé qu'il apprend."
        ),
    }
}
