//! One sentence for what has become of a message, or of a timer. A step prints it, and the recording keeps it.
//! A request has a few words.

use http::StatusCode;

use crate::base::event::event_text::{Lang, say};
use crate::base::event::message_outcome::{MessageOutcome, Reason};
use crate::base::text::clean;
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::model::recording::shorten;
use crate::model::wire::outcome::Outcome;
use crate::model::wire::time::TravellingMessage;
use crate::model::wire::waiting::CallSummary;

pub(crate) fn outcome_text(
    message: &TravellingMessage,
    reason: &Reason,
    is_verbose: bool,
    lang: Lang,
) -> String {
    let TravellingMessage {
        number, from, to, ..
    } = message;
    let text = message.content(is_verbose);

    let outcome = match reason.outcome() {
        MessageOutcome::Delivered => arrival_text(message, is_verbose, lang),
        MessageOutcome::Rejected => say!(
            lang,
            "{to} rejects {text} from {from}",
            "{to} rejette {text} de {from}"
        ),
        MessageOutcome::Ignored => say!(
            lang,
            "{to} ignores {text} from {from}",
            "{to} ignore {text} de {from}"
        ),
        MessageOutcome::Resent => say!(
            lang,
            "{from} resends {text} to {to}",
            "{from} renvoie {text} à {to}"
        ),
        MessageOutcome::Lost => say!(
            lang,
            "{text} from {from} to {to} is lost",
            "{text} de {from} à {to} se perd"
        ),
        MessageOutcome::Held => say!(
            lang,
            "{text} from {from} to {to} is held",
            "{text} de {from} à {to} attend"
        ),
    };

    match reason_text(reason, Route::of(message), lang) {
        Some(why) => say!(
            lang,
            "{outcome} (message {number}): {why}",
            "{outcome} (message {number}) : {why}"
        ),
        None => format!("{outcome} (message {number})"),
    }
}

pub(crate) fn arrival_text(message: &TravellingMessage, is_verbose: bool, lang: Lang) -> String {
    let TravellingMessage { from, to, .. } = message;
    let text = message.content(is_verbose);

    say!(
        lang,
        "{to} gets {text} from {from}",
        "{to} reçoit de {from} {text}"
    )
}

/// What the reason for an outcome may name of its message.
#[derive(Clone, Copy)]
pub(crate) struct Route<'a> {
    pub(crate) from: &'a str,
    pub(crate) to: &'a str,
    pub(crate) hold: Option<&'a str>,
}

impl Route<'_> {
    pub(super) fn of(message: &TravellingMessage) -> Route<'_> {
        Route {
            from: message.from.as_str(),
            to: message.to.as_str(),
            hold: message.hold.as_deref(),
        }
    }
}

pub(crate) fn reason_text(reason: &Reason, route: Route, lang: Lang) -> Option<String> {
    let Route { from, to, hold } = route;

    Some(match reason {
        Reason::Arrived => return None,
        Reason::SentBeforeCut => say!(
            lang,
            "it was sent before the link was cut",
            "envoyé avant la coupure du lien"
        ),
        Reason::SentBeforeKill => say!(
            lang,
            "it was sent before {from} was killed",
            "envoyé avant que {from} soit tué"
        ),
        Reason::ConfirmsRead => say!(
            lang,
            "it confirms a linearizable read",
            "cela confirme une lecture linéarisable"
        ),

        Reason::StaleLeader { term, current_term }
        | Reason::StaleResponse { term, current_term } => say!(
            lang,
            "term {term} is stale, {to} is in term {current_term}",
            "le terme {term} est périmé, {to} est au terme {current_term}"
        ),
        Reason::NotAcceptedAsLeader => say!(
            lang,
            "it does not accept {from} as its leader",
            "il n'accepte pas {from} comme leader"
        ),
        Reason::LogMismatch {
            prev_index,
            last_index,
            ..
        } if last_index < prev_index => say!(
            lang,
            "it lacks entry {prev_index}, its log ends at {last_index}",
            "il lui manque l'entrée {prev_index}, son journal finit à {last_index}"
        ),
        Reason::LogMismatch {
            prev_index,
            prev_term,
            ..
        } => say!(
            lang,
            "its entry {prev_index} does not match the leader's, of term {prev_term}",
            "son entrée {prev_index} diffère de celle du leader, du terme {prev_term}"
        ),
        Reason::ConflictsWithApplied { index } => say!(
            lang,
            "it has applied another entry {index}",
            "il a appliqué une autre entrée {index}"
        ),
        Reason::MissingChunk => say!(
            lang,
            "it lacks an earlier chunk",
            "il lui manque un morceau précédent"
        ),
        Reason::DiskFailed => say!(lang, "its disk has failed", "son disque est en panne"),

        Reason::AlreadyStored => say!(
            lang,
            "it already has these entries",
            "il a déjà ces entrées"
        ),
        Reason::AlreadyMatched { match_index } => say!(
            lang,
            "matchIndex is already {match_index}",
            "matchIndex vaut déjà {match_index}"
        ),
        Reason::NotLeader => say!(lang, "it is not the leader", "il n'est pas le leader"),
        Reason::NotFromFollower => say!(lang, "{from} does not follow it", "{from} ne le suit pas"),
        Reason::NotCandidate => say!(
            lang,
            "it is no longer a candidate",
            "il n'est plus candidat"
        ),
        Reason::RepeatedVote => say!(
            lang,
            "it has already counted this vote",
            "il a déjà compté ce vote"
        ),
        Reason::EarlierIncarnation => say!(
            lang,
            "the request is older than a restart of {from}",
            "la demande précède un redémarrage de {from}"
        ),
        Reason::NotAwaited => say!(
            lang,
            "it no longer waits for this response",
            "il n'attend plus cette réponse"
        ),

        Reason::Unacknowledged => say!(
            lang,
            "it has no valid acknowledgement",
            "il n'a pas d'accusé de réception valable"
        ),

        Reason::LinkFault => say!(
            lang,
            "a fault of this link drops it",
            "une panne de ce lien le supprime"
        ),
        Reason::DroppedByUser => say!(lang, "you dropped it", "vous l'avez supprimé"),
        Reason::ReceiverDown => say!(lang, "{to} was killed", "{to} a été tué"),
        Reason::SenderDown => say!(
            lang,
            "{from} was killed before it had the bandwidth",
            "{from} a été tué avant d'avoir la bande passante"
        ),
        Reason::ReceiverPaused => say!(
            lang,
            "{to} was paused for an election timeout",
            "{to} est resté en pause tout un délai d'élection"
        ),
        Reason::QueueFull => say!(
            lang,
            "too many messages are queued",
            "trop de messages attendent"
        ),
        Reason::RealTimeout => say!(
            lang,
            "a real timeout or I/O error has ended the request, so another run may differ",
            "un délai réel ou une erreur d'E/S a arrêté la requête, donc une autre exécution peut différer"
        ),

        Reason::Hold { is_duplicate } => {
            let hold = hold?;
            if *is_duplicate {
                say!(
                    lang,
                    "{hold} keeps this duplicate, and the original passes",
                    "{hold} retient ce doublon, et l'original passe"
                )
            } else {
                say!(lang, "{hold} keeps it", "{hold} le retient")
            }
        }
    })
}

pub(crate) fn timer_text(node: &NodeId, lang: Lang) -> String {
    say!(
        lang,
        "a timer of {node} expires",
        "un délai de {node} expire"
    )
}

pub(crate) fn request_text(call: &CallSummary, lang: Lang) -> String {
    clean(&match call {
        CallSummary::Write { key, value } => write_text(key, value.as_deref()),
        CallSummary::Read { key } => read_text(key.as_ref(), lang),
    })
}

pub(crate) fn write_text(key: &Key, value: Option<&str>) -> String {
    let key = shorten(key.as_str());

    match value {
        Some(value) => format!("put {key} = {value}"),
        None => format!("delete {key}"),
    }
}

pub(crate) fn read_text(key: Option<&Key>, lang: Lang) -> String {
    match key {
        Some(key) => format!("get {}", shorten(key.as_str())),
        None => say!(lang, "a linearizable read", "une lecture linéarisable"),
    }
}

/// Returns the label of the response to a client. `content` is the key, with its value.
pub(crate) fn response_text(status: Option<StatusCode>, content: &str, lang: Lang) -> String {
    let Some(status) = status else {
        return say!(lang, "no response: {content}", "pas de réponse : {content}");
    };
    let code = status.as_u16();

    match Outcome::of_status(status) {
        Outcome::Done => say!(lang, "OK: {content}", "OK : {content}"),
        Outcome::Unknown => say!(
            lang,
            "unknown outcome: {content}",
            "résultat inconnu : {content}"
        ),
        Outcome::NotDone if status == StatusCode::NOT_FOUND => {
            say!(lang, "not found: {content}", "clé absente : {content}")
        }
        Outcome::NotDone => say!(
            lang,
            "refused ({code}): {content}",
            "refusé ({code}) : {content}"
        ),
    }
}
