//! Says how a run went otherwise than written: in sentences for the student, and in the words of the file for its author.

use serde_json::Value as Json;

use crate::base::event::event_text::Lang;
use crate::base::text::{cut, join};
use crate::front::words::{say, say_with};
use crate::trials::harness::cluster_driver::OperationResult;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::scenario::failure::{Concern, Mismatch};
use crate::trials::scenario::format::ExpectedReply;
use crate::trials::scenario::question::{Choice, Question};
use crate::trials::scenario::{Action, Reply};

const MAX_VALUE: usize = 60;

/// Returns two sentences: what the step expected, and what happened.
pub(super) fn of_step(
    mismatch: &Mismatch,
    action: &Action,
    reply: Option<&Reply>,
    lang: Lang,
) -> String {
    let (expected, seen) = match (action, reply) {
        (Action::Operation(operation), Some(reply)) if mismatch.concern == Concern::Answer => {
            let expected = operation
                .expected()
                .iter()
                .map(|one| for_student(one, lang));
            let expected = join(expected, &say(lang, ", or else "));
            let seen = for_student(&as_expected(&reply.result), lang);
            (
                say_with(lang, "The lesson expected {reply}.", expected),
                say_with(lang, "The client got {reply}.", seen),
            )
        }
        _ => (
            say_with(
                lang,
                "The lesson expected this: {state}.",
                mismatch.expected.text(lang),
            ),
            say_with(
                lang,
                "It found this instead: {state}.",
                mismatch.seen.text(lang),
            ),
        ),
    };

    format!("{expected} {seen}")
}

/// Tells the author of `question` what happened instead of its choices, and how to add that.
pub(super) fn of_question(
    question: &Question,
    reply: Option<&Reply>,
    observed: &ClusterObservation,
    lang: Lang,
) -> String {
    let text = "no choice describes what happened, for the question: {ask}";
    let mut lines = vec![say_with(lang, text, question.text().text(lang))];

    if question.choices.iter().any(Choice::depends_on_state) {
        lines.push(say_with(
            lang,
            "The cluster was in this state: {state}.",
            observed.describe(),
        ));
    }

    match reply.map(|reply| for_file(&as_expected(&reply.result))) {
        Some(reply) => lines.extend([
            say_with(lang, "The reply was {reply}.", &reply),
            say_with(
                lang,
                "Give a choice the line reply = {reply}, and run this command again.",
                &reply,
            ),
        ]),
        None => lines.push(say(
            lang,
            "This question has no operation, so give a choice a state that holds, \
            and run this command again.",
        )),
    }
    lines.join("\n  ")
}

/// Returns the expectation that `result` meets.
fn as_expected(result: &OperationResult) -> ExpectedReply {
    match result {
        OperationResult::Applied(_) => ExpectedReply::Applied,
        OperationResult::Value(None) | OperationResult::NotFound => ExpectedReply::NotFound,
        OperationResult::PreconditionFailed => ExpectedReply::PreconditionFailed,
        OperationResult::NotLeader(_) => ExpectedReply::NotLeader,
        OperationResult::Refused(_) | OperationResult::Rejected(_) => ExpectedReply::Refused,
        OperationResult::Unreachable => ExpectedReply::Unreachable,
        OperationResult::Unknown(_) => ExpectedReply::Unknown,
        OperationResult::Value(Some((value, _))) => {
            let json = serde_json::from_str(value.as_str());
            ExpectedReply::Value(json.unwrap_or_else(|_| Json::from(value.as_str())))
        }
    }
}

fn for_student(reply: &ExpectedReply, lang: Lang) -> String {
    let text = match reply {
        ExpectedReply::Applied => "an acknowledgement",
        ExpectedReply::NotFound => "the response that the key does not exist",
        ExpectedReply::PreconditionFailed => "the response that the key has another value",
        ExpectedReply::NotLeader => "the response that this node is not the leader",
        ExpectedReply::Refused => "a refusal",
        ExpectedReply::Unreachable => "a refused connection",
        ExpectedReply::Unknown => "an unknown outcome",
        ExpectedReply::Value(value) => {
            return say_with(lang, "the value {json}", cut(&value.to_string(), MAX_VALUE));
        }
    };

    say(lang, text)
}

/// Returns a reply as `reply` and `expect` accept it.
fn for_file(reply: &ExpectedReply) -> String {
    let word = match reply {
        ExpectedReply::Applied => "done",
        ExpectedReply::PreconditionFailed => "unmet",
        ExpectedReply::NotLeader => "not-leader",
        ExpectedReply::Refused => "refused",
        ExpectedReply::Unreachable => "unreachable",
        ExpectedReply::Unknown => "unknown",
        ExpectedReply::NotFound => return "404".to_owned(),
        ExpectedReply::Value(value) => return format!("{{ value = {} }}", as_toml(value)),
    };

    format!("\"{word}\"")
}

fn as_toml(json: &Json) -> String {
    match json {
        Json::Array(items) => format!("[{}]", join(items.iter().map(as_toml), ", ")),
        Json::Object(fields) => {
            let field = |(name, value): (&String, &Json)| {
                format!("{} = {}", Json::from(name.as_str()), as_toml(value))
            };
            format!("{{ {} }}", join(fields.iter().map(field), ", "))
        }
        Json::Null | Json::Bool(_) | Json::Number(_) | Json::String(_) => json.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::json;

    use super::*;
    use crate::trials::scenario::format::ExpectedReplies;

    #[test]
    fn advice_names_each_reply_as_a_file_reads_it() {
        for reply in [
            ExpectedReply::Applied,
            ExpectedReply::NotFound,
            ExpectedReply::PreconditionFailed,
            ExpectedReply::NotLeader,
            ExpectedReply::Refused,
            ExpectedReply::Unreachable,
            ExpectedReply::Unknown,
            ExpectedReply::Value(json!({"siblings": ["a \"b\"", 2]})),
        ] {
            let line = format!("reply = {}", for_file(&reply));
            let read: BTreeMap<String, ExpectedReplies> = toml::from_str(&line).expect(&line);

            assert_eq!(read["reply"].0, std::slice::from_ref(&reply));
            assert_ne!(for_student(&reply, Lang::Fr), for_student(&reply, Lang::En));
        }
    }
}
