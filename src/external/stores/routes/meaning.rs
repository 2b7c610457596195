//! Decides by a user's routes what the answer to a read or a write means. In doubt, a read has failed, and the outcome
//! of a write is unknown. Neither can make the checker report a bug that the store does not have.
//!
//! An absent key needs extra care. Under faults, a store may answer `404 leader not found`, which fits `absent = [404]`
//! as well as `404 key not found` does. So the trial records the [`Wording`] of answers for keys that are known to be
//! absent, and afterwards only such a wording counts. An answer without any words, such as `{"value":null}`, gives no
//! other reason, so `absent` alone decides on it.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use reqwest::StatusCode;
use serde_json::json;

use super::answer::Answer;
use super::description::{Pointer, Routes, Wording};
use super::request::Values;
use crate::base::text::without_line_ending;
use crate::base::value::{Key, Value};
use crate::client::data::{RequestError, WriteOutcome};
use crate::stores::WriteResult;

/// Pairs of a pointer and a word. A 2xx that has the word there is no success, unless `done` says so.
const SIGNS_OF_FAILURE: [(&str, &str); 5] = [
    ("/success", "false"),
    ("/ok", "false"),
    ("/status", "error"),
    ("/status", "fail"),
    ("/status", "timeout"),
];
/// What programs put at `/error` if there is none.
const NO_ERROR: [&str; 4] = ["null", "false", "\"\"", "0"];
/// Where JSON explains a failure. Other fields, such as the name of a node, differ between two true absences.
const EXPLANATIONS: [&str; 8] = [
    "/error", "/errors", "/err", "/message", "/msg", "/detail", "/reason", "/title",
];

/// These statuses alone mark an absent key well enough.
const ABSENCE_STATUSES: [u16; 3] = [204, 404, 410];
/// A longer answer is a page, which may differ from request to request.
const MAX_SUGGESTED_BYTES: usize = 80;

impl Routes {
    pub(super) fn write_outcome(&self, answer: &Answer, key: &Key) -> WriteResult {
        if self.is_not_done(answer, key) {
            return Err(RequestError::Unavailable(answer.summary()));
        }

        let is_done = match &self.done {
            Some(done) => done.matches(answer, key),
            None => looks_successful(answer),
        };
        if !is_done {
            return Err(RequestError::OutcomeUnknown(answer.summary()));
        }

        Ok(WriteOutcome::Applied {
            body: String::new(),
            version: None,
        })
    }

    /// Like [`write_outcome`](Self::write_outcome), but an error may also say that the key does not exist.
    pub(super) fn delete_outcome(&self, answer: &Answer, key: &Key) -> WriteResult {
        match self.write_outcome(answer, key) {
            Err(RequestError::OutcomeUnknown(_))
                if !answer.status.is_success() && self.is_absent(answer, key) =>
            {
                Ok(WriteOutcome::NoSuchKey)
            }
            outcome => outcome,
        }
    }

    pub(super) fn is_not_done(&self, answer: &Answer, key: &Key) -> bool {
        let not_done = self.not_done.as_ref();
        not_done.is_some_and(|list| list.matches(answer, key))
    }

    /// Reads the answer to a read. `Ok(None)` is an absent key.
    pub(super) fn value(&self, answer: &Answer, key: &Key) -> Result<Option<Value>, RequestError> {
        if self.refuses_read(answer, key) {
            return Err(failed_read(answer, ""));
        }

        if self.is_absent(answer, key) {
            return Ok(None);
        }
        if self.looks_absent(answer, key) {
            let defect = ", in other words than for an absent key at its start";
            return Err(failed_read(answer, defect));
        }

        if !answer.status.is_success() {
            return Err(failed_read(answer, ""));
        }
        if !looks_successful(answer) {
            return Err(failed_read(answer, ", which looks like a failure"));
        }

        self.extract_value(answer, key).map(Some)
    }

    /// `not-done` also applies to reads, except for a bare 404. A user lists that for a follower without a route for
    /// writes, but for a read it means an absent key.
    pub(super) fn refuses_read(&self, answer: &Answer, key: &Key) -> bool {
        let mut patterns = self.not_done.iter().flat_map(|list| &list.patterns);
        patterns.any(|pattern| {
            !pattern.is_only(StatusCode::NOT_FOUND) && pattern.matches(answer, key.as_str())
        })
    }

    fn extract_value(&self, answer: &Answer, key: &Key) -> Result<Value, RequestError> {
        let Some(pointer) = &self.value else {
            return self.decode_text(without_line_ending(&answer.text), answer, key);
        };

        let json = answer
            .at_key(&pointer.path, key.as_str())
            .filter(|json| json.as_str() != "null")
            .ok_or_else(|| failed_read(answer, &format!(", with nothing at {}", pointer.path)))?;

        match serde_json::from_str::<String>(json.as_str()) {
            Ok(text) if !self.stores_json() => self.decode_text(&text, answer, key),
            _ => Ok(json),
        }
    }

    /// Whether the store gets each value as JSON, and so returns the same JSON. One that gets the number 7 inside a
    /// text returns the string "7".
    fn stores_json(&self) -> bool {
        self.values == Values::Json && self.around.is_none() && self.put.sends_json()
    }

    /// Undoes `around` and `values` in a `text` of the answer.
    fn decode_text(&self, text: &str, answer: &Answer, key: &Key) -> Result<Value, RequestError> {
        let inner = match &self.around {
            Some(around) => around
                .strip(text, key)
                .ok_or_else(|| failed_read(answer, ", which does not fit `around`"))?,
            None => text,
        };

        let value = self.values.value(inner);
        value.ok_or_else(|| failed_read(answer, ", whose value is no text in base64"))
    }

    /// Whether the answer fits `absent`, whatever its wording.
    pub(super) fn looks_absent(&self, answer: &Answer, key: &Key) -> bool {
        match &self.absent {
            Some(absent) => absent.matches(answer, key),
            None => answer.status == StatusCode::NOT_FOUND,
        }
    }

    /// Records the wording of an answer for a key that is known to be absent.
    pub(super) fn learn_absence(&self, answer: &Answer) {
        self.absences.lock().insert(wording(answer));
    }

    fn is_absent(&self, answer: &Answer, key: &Key) -> bool {
        if !self.looks_absent(answer, key) {
            return false;
        }

        // The trial runs without faults, and has yet to learn the wordings.
        !self.is_tried.load(Ordering::Relaxed) || self.is_worded_like_absence(answer, key)
    }

    fn is_worded_like_absence(&self, answer: &Answer, key: &Key) -> bool {
        let wording = wording(answer);
        if wording.is_empty() {
            return true;
        }

        // An answer may quote the key, so the words of the key may differ.
        let key_words = words(key.as_str());
        self.absences.lock().iter().any(|known| {
            let mut differences = known.symmetric_difference(&wording);
            differences.all(|word| key_words.contains(word))
        })
    }

    /// Returns an entry for `absent` that fits `answer`, unless the file has one, or nothing in it marks an absence.
    pub(super) fn suggest_absent(&self, answer: &Answer, key: &Key) -> Option<String> {
        if self.looks_absent(answer, key) {
            return None;
        }

        let status = answer.status.as_u16();
        if ABSENCE_STATUSES.contains(&status) {
            return Some(status.to_string());
        }

        let condition = match &self.value {
            Some(pointer) if answer.is_json() && answer.status.is_success() => {
                condition_on_value(answer, pointer, key)?
            }
            _ => condition_on_text(answer, key)?,
        };
        Some(format!("{{ status = {status}, {condition} }}"))
    }
}

/// Returns a condition such as `missing = "/value"` or `"/value" = false`.
fn condition_on_value(answer: &Answer, pointer: &Pointer, key: &Key) -> Option<String> {
    // A string in JSON is also one in TOML.
    let place = json!(pointer.path);
    let found = answer.at_key(&pointer.path, key.as_str());

    match found.as_ref().map(Value::as_str) {
        None | Some("null") => Some(format!("missing = {place}")),
        Some(other) if other.starts_with('{') || other.contains(key.as_str()) => None,
        Some(other) => Some(format!("{place} = {other}")),
    }
}

/// Returns a condition such as `contains = "not found"`. It must fit each key, so it takes the longest text without
/// one.
fn condition_on_text(answer: &Answer, key: &Key) -> Option<String> {
    let parts = answer.text.split(key.as_str()).map(str::trim);
    let text = parts.max_by_key(|part| part.len())?;

    if text.is_empty() || text.len() > MAX_SUGGESTED_BYTES {
        return None;
    }
    Some(format!("contains = {}", json!(text)))
}

fn failed_read(answer: &Answer, defect: &str) -> RequestError {
    RequestError::Unavailable(answer.summary() + defect)
}

/// Whether the answer is a 2xx that reports no failure in its JSON.
fn looks_successful(answer: &Answer) -> bool {
    // A 202 promises only that the store will try.
    if !answer.status.is_success() || answer.status == StatusCode::ACCEPTED {
        return false;
    }

    let error = answer.at("/error");
    if error.is_some_and(|error| !NO_ERROR.contains(&error.as_str())) {
        return false;
    }

    !SIGNS_OF_FAILURE.into_iter().any(|(pointer, word)| {
        let json = answer.at(pointer);
        json.is_some_and(|json| json.as_str().to_lowercase().contains(word))
    })
}

/// Returns the words of a plain text. Of JSON, returns those of its explanations, and the status of a failure.
fn wording(answer: &Answer) -> Wording {
    if !answer.is_json() {
        return words(&answer.text);
    }

    let mut wording = Wording::new();
    for explanation in EXPLANATIONS.iter().filter_map(|pointer| answer.at(pointer)) {
        wording.extend(words(explanation.as_str()));
    }
    if !looks_successful(answer) {
        wording.insert(answer.status.as_str().to_owned());
    }
    wording
}

fn words(text: &str) -> BTreeSet<String> {
    let all = text.split(|character: char| !character.is_alphanumeric());
    // A word with a digit is an id, a time or a key.
    let plain = all.filter(|word| !word.is_empty() && word.chars().all(char::is_alphabetic));
    plain.map(str::to_lowercase).collect()
}
