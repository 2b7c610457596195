//! Puts a run into another language than that of its cluster.
//!
//! The recording has each sentence in one language, beside the types that it was made from. This makes the sentences
//! again. What only a sentence has is left out, such as the cause of a loss, or that a hold keeps only requests.

use http::StatusCode;

use crate::base::event::Event;
use crate::base::event::event_text::{Lang, with_sign};
use crate::base::text::{clean, join};
use crate::base::types::Election;
use crate::front::sequence::run::{Operation, RecordedEvent, Run};
use crate::model::faults::description::describe;
use crate::model::recording::CallKind;
use crate::model::recording::outcome_text::{Route, reason_text, response_text};
use crate::model::wire::outcome::Outcome;

pub(super) fn translate(run: &mut Run, lang: Lang) {
    if run.lang == lang {
        return;
    }
    run.lang = lang;

    for message in &mut run.messages {
        if let Some(name) = &message.arrow.name {
            message.arrow.caption = name.text(lang);
        }
    }
    for operation in &mut run.operations {
        translate_response(operation, lang);
    }
    translate_reasons(run);

    let texts = Vec::from_iter(run.events.iter().map(|event| event_text(run, event)));
    for (event, text) in run.events.iter_mut().zip(texts) {
        event.text = text;
    }
}

fn translate_response(operation: &mut Operation, lang: Lang) {
    // The values of other stores are only in the sentence.
    let lacks_value = operation.value.is_none() && operation.values.is_empty();
    let is_ok = operation.outcome == Outcome::Done && operation.status != Some(404);
    let is_delete = operation.call == Some(CallKind::Delete);
    if operation.response.is_none() || (is_ok && lacks_value && !is_delete) {
        return;
    }

    let key = operation.key.clone().unwrap_or_default();
    let content = match &operation.value {
        _ if is_delete => format!("DELETE {key}"),
        _ if !operation.values.is_empty() => format!("{key} = {}", join(&operation.values, " | ")),
        Some(value) => format!("{key} = {value}"),
        None => key,
    };

    let status = operation
        .status
        .and_then(|code| StatusCode::from_u16(code).ok());
    operation.response = Some(response_text(status, &clean(&content), lang));
}

fn translate_reasons(run: &mut Run) {
    let numbered = run.numbered_messages();

    for line in run.lines.iter_mut().flat_map(|line| &mut line.message) {
        let (Some(reason), Some(position)) = (&line.reason, numbered.get(&line.number)) else {
            continue;
        };

        let message = &run.messages[*position];
        let route = Route {
            from: &message.from,
            to: &message.to,
            hold: line.hold.as_deref(),
        };
        line.why = reason_text(reason, route, run.lang);
    }
}

fn event_text(run: &Run, recorded: &RecordedEvent) -> String {
    let lang = run.lang;
    let description = fault_description(run, recorded);

    let mut event = recorded.event.clone();
    match (&mut event, &description) {
        (Event::FaultInjected { what, .. }, Some(description)) => what.clone_from(description),
        (Event::Lost(loss), _) => loss.because = None,
        _ => {}
    }

    let is_bully = run.election == Some(Election::Bully);
    let words = |event: &Event| {
        let of_bully = lang.bully_sentence(event).filter(|_| is_bully);
        with_sign(
            event,
            &of_bully.unwrap_or_else(|| lang.recorded_sentence(event)),
        )
    };
    let text = lang.with_virtual_duration(&event, recorded.for_us, &words);

    // The French sentence has only the name of the fault.
    match description {
        Some(description) if lang == Lang::Fr => format!("{text} ({description})"),
        _ => text,
    }
}

fn fault_description(run: &Run, recorded: &RecordedEvent) -> Option<String> {
    let Event::FaultInjected { name, .. } = &recorded.event else {
        return None;
    };

    // A fault that follows a role changes its nodes. The recording has each form shortly after its event.
    let forms = run.faults.get(name)?;
    let later = forms.iter().find(|form| Some(form.at) >= recorded.at);
    let form = later.or(forms.last())?;

    Some(clean(&describe(run.lang, &form.fault, form.nodes)))
}
