//! One sentence for what has become of a message, or of a write whose client does not wait.

use crate::base::event::event_text::{Lang, say};
use crate::base::text::clean;
use crate::front::words::say_reason;
use crate::model::recording::outcome_text::outcome_text;
use crate::model::recording::shorten;
use crate::model::wire::time::{EventSubject, WriteAnswer, WriteResult};

pub(super) fn event_text(subject: &EventSubject, is_verbose: bool, lang: Lang) -> String {
    match subject {
        EventSubject::Answer(answer) => answer_text(answer, lang),
        EventSubject::Message {
            message, reason, ..
        } => outcome_text(message, reason, is_verbose, lang),
    }
}

fn answer_text(answer: &WriteAnswer, lang: Lang) -> String {
    let node = &answer.node;
    let why = say_reason(lang, &answer.why);
    let key = shorten(answer.key.as_str());
    let write = clean(&match &answer.value {
        Some(value) => format!("put {key} = {value}"),
        None => format!("delete {key}"),
    });

    match answer.outcome {
        WriteResult::Acknowledged => say!(
            lang,
            "client: {node} acknowledges {write}",
            "client : {node} confirme {write}"
        ),
        WriteResult::Refused => say!(
            lang,
            "client: {node} refuses {write}: {why}",
            "client : {node} refuse {write} : {why}"
        ),
        WriteResult::Unknown => say!(
            lang,
            "client: the outcome of {write} at {node} is unknown: {why}",
            "client : le résultat de {write} sur {node} est inconnu : {why}"
        ),
    }
}
