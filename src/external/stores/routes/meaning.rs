//! Decides by a user's routes what the answer to a read or a write means. In doubt, it means nothing.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use serde_json::json;

use super::answer::Answer;
use super::description::{Lined, Routes};
use super::pattern::Pattern;
use super::request::Values;
use crate::base::text::without_line_ending;
use crate::base::value::{Key, Value};
use crate::client::data::{RequestError, WriteOutcome};

/// A 2xx with one of these is no success, unless `done` says so.
const FAILURES: [(&str, &str); 5] = [
    ("/success", "false"),
    ("/ok", "false"),
    ("/status", "error"),
    ("/status", "fail"),
    ("/status", "timeout"),
];
/// Where JSON explains a failure.
const COMPLAINTS: [&str; 4] = ["/error", "/message", "/detail", "/reason"];

/// A longer answer is a page, which may differ from request to request.
const MAX_SUGGESTED_BYTES: usize = 80;

/// Returns `None` if the file has no such list.
fn matches(list: &Option<Lined<Vec<Pattern>>>, answer: &Answer, key: &Key) -> Option<bool> {
    let mut patterns = list.as_ref()?.it.iter();
    Some(patterns.any(|pattern| pattern.matches(answer, key.as_str())))
}

fn looks_successful(answer: &Answer) -> bool {
    let at = |pointer| answer.at(pointer, "");
    let has_error =
        at("/error").is_some_and(|it| !["null", "false", "\"\"", "0"].contains(&it.as_str()));
    let has =
        |(pointer, word)| at(pointer).is_some_and(|it| it.as_str().to_lowercase().contains(word));
    // A 202 promises only that the store will try.
    answer.status.is_success()
        && answer.status != 202
        && !has_error
        && !FAILURES.into_iter().any(has)
}

fn words(text: &str) -> BTreeSet<String> {
    let all = text.split(|c: char| !c.is_alphanumeric());
    // A word with a digit is an id, a time or a key.
    let plain = all.filter(|word| !word.is_empty() && word.chars().all(char::is_alphabetic));
    plain.map(str::to_lowercase).collect()
}

/// Returns the words in which an answer reports a failure.
fn complaint(answer: &Answer) -> BTreeSet<String> {
    if answer.at("", "").is_none() {
        return words(&answer.text);
    }
    let texts = COMPLAINTS.iter().filter_map(|it| answer.at(it, ""));
    let mut all = BTreeSet::from_iter(texts.flat_map(|it| words(it.as_str())));
    all.extend((!looks_successful(answer)).then(|| answer.status.as_str().to_owned()));
    all
}

impl Routes {
    pub(super) fn looks_absent(&self, answer: &Answer, key: &Key) -> bool {
        matches(&self.absent, answer, key).unwrap_or(answer.status == 404)
    }

    /// Returns an entry for `absent` that fits `answer`, unless the file has one, or nothing in it marks an absence.
    pub(super) fn suggest_absent(&self, answer: &Answer, key: &Key) -> Option<String> {
        if self.looks_absent(answer, key) {
            return None;
        }

        let status = answer.status.as_u16();
        if [204, 404, 410].contains(&status) {
            return Some(status.to_string());
        }

        // A string in JSON is also one in TOML.
        let is_json = answer.at("", "").is_some();
        if let Some(pointer) = &self.value
            && is_json
            && answer.status.is_success()
        {
            let place = json!(pointer.it);
            let found = answer.at(&pointer.it, key.as_str());
            return match found.as_ref().map(Value::as_str) {
                None | Some("null") => Some(format!("{{ status = {status}, missing = {place} }}")),
                Some(other) if other.starts_with('{') || other.contains(key.as_str()) => None,
                Some(other) => Some(format!("{{ status = {status}, {place} = {other} }}")),
            };
        }

        // The entry must fit each key.
        let parts = answer.text.split(key.as_str()).map(str::trim);
        let text = parts.max_by_key(|part| part.len())?;
        let is_usable = (1..=MAX_SUGGESTED_BYTES).contains(&text.len());
        is_usable.then(|| format!("{{ status = {status}, contains = {} }}", json!(text)))
    }

    /// Notes how the store speaks of a key that is known to be absent.
    pub(super) fn learn_absence(&self, answer: &Answer) {
        self.absences.lock().insert(complaint(answer));
    }

    /// Under faults, a failure such as "leader not found" may look like an absent key, but it has other words.
    fn is_absent(&self, answer: &Answer, key: &Key) -> bool {
        let is_known = || {
            let (said, of_key) = (complaint(answer), words(key.as_str()));
            let is_same = |known: &BTreeSet<_>| {
                known
                    .symmetric_difference(&said)
                    .all(|it| of_key.contains(it))
            };
            said.is_empty() || self.absences.lock().iter().any(is_same)
        };
        self.looks_absent(answer, key) && (!self.is_tried.load(Ordering::Relaxed) || is_known())
    }

    pub(super) fn is_not_done(&self, answer: &Answer, key: &Key) -> bool {
        matches(&self.not_done, answer, key) == Some(true)
    }

    pub(super) fn outcome(
        &self,
        answer: &Answer,
        key: &Key,
        is_delete: bool,
    ) -> Result<WriteOutcome, RequestError> {
        let why = || answer.answered(&answer.quoted());
        if self.is_not_done(answer, key) {
            Err(RequestError::Unavailable(why()))
        } else if matches(&self.done, answer, key).unwrap_or_else(|| looks_successful(answer)) {
            Ok(WriteOutcome::Applied {
                body: String::new(),
                version: None,
            })
        } else if is_delete && !answer.status.is_success() && self.is_absent(answer, key) {
            Ok(WriteOutcome::NoSuchKey)
        } else {
            Err(RequestError::OutcomeUnknown(why()))
        }
    }

    pub(super) fn value(&self, answer: &Answer, key: &Key) -> Result<Option<Value>, RequestError> {
        let refused =
            |defect: &str| RequestError::Unavailable(answer.answered(&answer.quoted()) + defect);
        // A bare 404 in `not-done` means a follower that has no route for writes.
        let refusals = self.not_done.iter().flat_map(|list| &list.it);
        let mut refusals = refusals.filter(|pattern| !pattern.is_only(404));
        if refusals.any(|pattern| pattern.matches(answer, key.as_str())) {
            return Err(refused(""));
        } else if self.is_absent(answer, key) {
            return Ok(None);
        } else if self.looks_absent(answer, key) {
            return Err(refused(
                ", in other words than for an absent key at its start",
            ));
        } else if !looks_successful(answer) {
            let is_unclear = answer.status.is_success();
            return Err(refused(if is_unclear {
                ", which looks like a failure"
            } else {
                ""
            }));
        }
        let text = match &self.value {
            None => without_line_ending(&answer.text).to_owned(),
            Some(pointer) => {
                let found = answer.at(&pointer.it, key.as_str());
                let found = found.filter(|it| it.as_str() != "null");
                let found =
                    found.ok_or_else(|| refused(&format!(", with nothing at {}", pointer.it)))?;
                let is_json =
                    self.values == Values::Json && self.around.is_none() && self.put.sends_json();
                match serde_json::from_str(found.as_str()) {
                    Ok(text) if !is_json => text,
                    _ => return Ok(Some(found)),
                }
            }
        };
        let inner = match &self.around {
            None => Some(text.as_str()),
            Some((before, after)) => {
                let [before, after] = [before, after].map(|it| it.replace("{{key}}", key.as_str()));
                text.strip_prefix(&before)
                    .and_then(|rest| rest.strip_suffix(&after))
            }
        };
        let inner = inner.ok_or_else(|| refused(", which does not fit `around`"))?;
        let value = self.values.value(inner);
        value
            .map(Some)
            .ok_or_else(|| refused(", whose value is no text in base64"))
    }
}
