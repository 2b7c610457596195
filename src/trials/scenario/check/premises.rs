//! Finds the responses on which a failure rests, and says what we took each for:
//!
//! ```text
//! PUT x = 1 at node-1 got 200 OK: {"status": "rejected"}; we took that for an acknowledgement, by the default of
//! `done` in [answers] (routes.toml); if it is a refusal, list it under `not-done`
//! ```

use crate::base::event::event_text::{Lang, say};
use crate::base::text::cut;
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::check::history::Call;
use crate::stores::responses::{LoggedRequest, Meaning, Method, Response, Rule};
use crate::trials::chaos::verdict::advise_on_not_done;
use crate::trials::harness::recorded_run::{RecordedOperation, RecordedRun};
use crate::trials::scenario::PlayedScenario;
use crate::trials::scenario::failure::Basis;

const MAX_VALUE_CHARACTERS: usize = 60;

/// A request with its response.
type Premise<'a> = (&'a LoggedRequest, &'a Response);

/// Returns one line for each distinct response. A value that a read has found needs no interpretation, and gets none.
pub(super) fn describe(
    basis: &Basis,
    played: &PlayedScenario,
    log: &[LoggedRequest],
    lang: Lang,
) -> Vec<String> {
    let positions = match basis {
        Basis::Nothing => Vec::new(),
        Basis::LastRequest { node, key } => of_step(node, key, log),
        Basis::LastReads(key) => last_reads(key, &played.run.nodes, log),
        Basis::Operations(invocations) => of_history(invocations, played, log),
    };

    let mut premises: Vec<Premise> = Vec::new();
    for request in positions.into_iter().map(|position| &log[position]) {
        if let Some(response) = &request.response
            && premises.iter().all(|(_, known)| *known != response)
        {
            premises.push((request, response));
        }
    }

    premises.sort_by_key(|(request, _)| request.sent_at);
    let lines = premises.into_iter();
    lines
        .filter_map(|premise| describe_premise(premise, lang))
        .collect()
}

/// Returns the position of the request of a step. If that has looked at the key, the writes before it follow.
fn of_step(node: &str, key: &Key, log: &[LoggedRequest]) -> Vec<usize> {
    let is_of_step = |request: &LoggedRequest| request.node.as_str() == node && request.key == *key;
    let Some(last) = log.iter().rposition(is_of_step) else {
        return Vec::new();
    };

    let mut positions = vec![last];
    if let Some(Meaning::Found(_) | Meaning::Absent) = meaning(&log[last]) {
        let is_acknowledged = |write: &LoggedRequest| {
            write.key == *key && meaning(write) == Some(&Meaning::Acknowledged)
        };
        positions.extend(log[..last].iter().rposition(is_acknowledged));
        positions.extend(refused_source(last, log));
    }
    positions
}

fn last_reads(key: &Key, nodes: &[NodeId], log: &[LoggedRequest]) -> Vec<usize> {
    let is_read = |request: &LoggedRequest| request.method == Method::Get && request.key == *key;
    let last_at = |node: &NodeId| {
        log.iter()
            .rposition(|request| is_read(request) && request.node == *node)
    };

    nodes.iter().filter_map(last_at).collect()
}

fn of_history(invocations: &[usize], played: &PlayedScenario, log: &[LoggedRequest]) -> Vec<usize> {
    let mut positions = Vec::new();

    for operation in &played.run.operations {
        let node = operation.asked.as_ref().filter(|_| !operation.is_final);
        if invocations.contains(&operation.invoked)
            && let Some(position) = find_request(operation, node, &played.run, log)
        {
            positions.push(position);
            positions.extend(refused_source(position, log));
        }
    }
    positions
}

/// Several requests may fit an operation, such as the attempts of a final read. The last attempt has decided it.
fn find_request(
    operation: &RecordedOperation,
    node: Option<&NodeId>,
    run: &RecordedRun,
    log: &[LoggedRequest],
) -> Option<usize> {
    let fits = |request: &LoggedRequest| {
        request.key.as_str() == run.keys[operation.key]
            && node.is_none_or(|node| request.node == *node)
            && is_same_call(&operation.call, request)
    };
    let decided_at = if operation.is_final {
        run.started_at + operation.returned_at
    } else {
        run.started_at + operation.invoked_at
    };

    let candidates = (0..log.len()).filter(|position| fits(&log[*position]));
    candidates.min_by_key(|position| log[*position].sent_at.abs_diff(decided_at))
}

fn is_same_call(call: &Call, request: &LoggedRequest) -> bool {
    match (call, &request.method) {
        (Call::Write(written), Method::Put(value)) => &**written == value.as_str(),
        (Call::Read, Method::Get) | (Call::Delete, Method::Delete) => true,
        // The history has a delete that finds no key as a read.
        (Call::Read, Method::Delete) => meaning(request) == Some(&Meaning::Absent),
        _ => false,
    }
}

/// Returns the last refused write that would explain what the request at `position` has found.
fn refused_source(position: usize, log: &[LoggedRequest]) -> Option<usize> {
    let read = &log[position];
    let source = match meaning(read)? {
        Meaning::Found(value) => Method::Put(value.clone()),
        Meaning::Absent => Method::Delete,
        Meaning::Acknowledged | Meaning::Refused | Meaning::Unclear => return None,
    };

    // An attempt that a follower has refused explains nothing if a later one was acknowledged.
    let is_source = |write: &LoggedRequest| write.key == read.key && write.method == source;
    let last = log[..position].iter().rposition(is_source)?;
    (meaning(&log[last]) == Some(&Meaning::Refused)).then_some(last)
}

fn meaning(request: &LoggedRequest) -> Option<&Meaning> {
    Some(&request.response.as_ref()?.meaning)
}

fn describe_premise((request, response): Premise, lang: Lang) -> Option<String> {
    let is_read = request.method == Method::Get;
    let meaning = match response.meaning {
        Meaning::Found(_) => return None,
        Meaning::Acknowledged => say!(lang, "an acknowledgement", "une confirmation"),
        Meaning::Refused => say!(lang, "a refusal", "un refus"),
        Meaning::Absent => say!(lang, "an absent key", "une clé absente"),
        Meaning::Unclear if is_read => say!(lang, "a failed read", "une lecture en échec"),
        Meaning::Unclear => say!(lang, "an unknown outcome", "un résultat inconnu"),
    };

    let call = describe_call(request);
    let node = &request.node;
    let quoted = &response.quoted;
    let mut line = say!(
        lang,
        "{call} at {node} got {quoted}; we took that for {meaning}",
        "{call} sur {node} a reçu {quoted} ; nous l'avons interprété comme {meaning}"
    );

    // A read fails if no setting gives its response a meaning.
    let is_failed_read = is_read && response.meaning == Meaning::Unclear;
    if is_failed_read && response.rule != Rule::Contract {
        line += &say!(
            lang,
            ", because neither `value` in [get] nor `absent` in [answers] fits it",
            ", car ni `value` dans [get] ni `absent` dans [answers] ne lui correspond"
        );
    } else {
        let rule = describe_rule(&response.rule, lang);
        line += &say!(lang, ", by {rule}", ", selon {rule}");
    }

    if response.rule != Rule::Contract
        && !is_read
        && let Some(advice) = advise(&response.meaning, lang)
    {
        line += &say!(lang, "; {advice}", " ; {advice}");
    }
    Some(line)
}

fn describe_call(request: &LoggedRequest) -> String {
    let key = request.key.as_str();

    match &request.method {
        Method::Get => format!("GET {key}"),
        Method::Put(value) => format!("PUT {key} = {}", cut(value.as_str(), MAX_VALUE_CHARACTERS)),
        Method::Delete => format!("DELETE {key}"),
    }
}

fn describe_rule(rule: &Rule, lang: Lang) -> String {
    match rule {
        Rule::Contract => say!(
            lang,
            "the contract (cluster manual student)",
            "le contrat (cluster manual student)"
        ),
        Rule::Listed { list, place } => say!(
            lang,
            "`{list}` in [answers] ({place})",
            "`{list}` dans [answers] ({place})"
        ),
        Rule::Default { list, file } => say!(
            lang,
            "the default of `{list}` in [answers] ({file})",
            "la valeur par défaut de `{list}` dans [answers] ({file})"
        ),
    }
}

/// Says how to correct the routes if they have misread the response to a write.
fn advise(meaning: &Meaning, lang: Lang) -> Option<String> {
    match meaning {
        Meaning::Refused => Some(advise_on_not_done(lang)),
        Meaning::Acknowledged | Meaning::Unclear => Some(say!(
            lang,
            "if it is a refusal, list it under `not-done`",
            "si c'est un refus, ajoutez-le à `not-done`"
        )),
        Meaning::Absent | Meaning::Found(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::Meaning::{Absent, Acknowledged, Found, Refused};
    use super::*;
    use crate::base::value::Value;

    fn request(method: Method, meaning: Option<Meaning>) -> LoggedRequest {
        let response = meaning.map(|meaning| Response {
            quoted: String::new(),
            meaning,
            rule: Rule::Contract,
        });

        LoggedRequest {
            node: NodeId::nth(1),
            key: Key::new("k"),
            method,
            sent_at: 0,
            response,
        }
    }

    #[test]
    fn step_rests_on_its_response_and_on_the_writes_that_should_explain_it() {
        let put = |value, meaning| request(Method::Put(Value::string(value)), Some(meaning));
        let delete = |meaning| request(Method::Delete, Some(meaning));
        let get = |meaning| request(Method::Get, meaning);
        let found = |value| get(Some(Found(Value::string(value))));

        for (log, expected) in [
            (vec![put("a", Acknowledged), put("b", Refused)], vec![1]),
            (vec![put("a", Acknowledged), get(Some(Absent))], vec![1, 0]),
            (vec![put("a", Acknowledged), get(None)], vec![1]),
            (
                vec![put("a", Acknowledged), put("b", Refused), found("b")],
                vec![2, 0, 1],
            ),
            (
                vec![put("a", Refused), put("a", Acknowledged), found("a")],
                vec![2, 1],
            ),
            (
                vec![put("a", Acknowledged), delete(Refused), get(Some(Absent))],
                vec![2, 0, 1],
            ),
        ] {
            assert_eq!(of_step("node-1", &Key::new("k"), &log), expected, "{log:?}");
        }
    }
}
