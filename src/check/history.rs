//! Recorded histories: which operations clients invoked, how these completed, and when.
//!
//! A history is a file of JSON lines, one event each, in the order in which they were observed:
//!
//! ```json
//! {"process":3,"type":"invoke","f":"write","key":"r","value":4,"time":6000}
//! {"process":3,"type":"ok","f":"write","key":"r","value":4,"time":9000}
//! ```
//!
//! If the times contradict the order of the lines, the times decide. So the files of several clients can be joined.
//!
//! Jepsen's EDN is accepted, too. A process is a client; it runs one operation at a time. The operation completes with
//! one of three events:
//!
//! - `ok`: it took effect.
//! - `fail`: it did not take effect. A failed `cas` observed that the key did not have the expected value, unless the
//!   event names an `error`: then its outcome counts as unknown.
//! - `info`: the outcome is unknown. The operation may take effect at any later time, or never. The same holds for an
//!   operation without a completion.
//!
//! The reader rejects values if different ones could compare equal: floating-point numbers from 2^53 on, which are
//! rounded to integers, and objects with a duplicate key, where only the last value would count. Fractions are compared
//! as 64-bit floating-point numbers.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value as Json};

use crate::check::edn;

/// A value as canonical JSON text; `null` if the key is absent.
pub type JsonText = Arc<str>;

/// What a client asked the store to do with a key.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Call {
    Read,
    Write(JsonText),
    Delete,
    /// Appends to a text. An absent key counts as the empty text.
    Append(JsonText),
    /// Replaces the first value by the second, and fails if the key has another value.
    Cas(JsonText, JsonText),
    /// Adds an element to a set. An absent key counts as the empty set.
    Add(JsonText),
}

impl Call {
    /// Returns the name that an event has in its field `f`.
    fn function(&self) -> &'static str {
        match self {
            Call::Read => "read",
            Call::Write(_) => "write",
            Call::Delete => "delete",
            Call::Append(_) => "append",
            Call::Cas(..) => "cas",
            Call::Add(_) => "add",
        }
    }
}

/// How an operation completed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Completion {
    /// The operation took effect; a read returned this value.
    Ok(Option<JsonText>),
    /// The operation did not take effect.
    Fail,
    /// The operation may take effect at any time after its invocation, or never.
    Unknown,
}

/// An operation of a client: its invocation and its completion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation {
    pub process: String,
    /// The index in [`History::keys`].
    pub key: usize,
    pub call: Call,
    pub completion: Completion,
    /// The position of the invocation among all events of the history.
    pub invoked: usize,
    /// The position of the completion; `None` if the outcome is unknown.
    pub returned: Option<usize>,
    /// The time of the invocation in nanoseconds, if the history records times.
    pub invoked_at: Option<u64>,
    pub returned_at: Option<u64>,
}

impl Operation {
    pub fn is_unknown(&self) -> bool {
        self.completion == Completion::Unknown
    }

    /// Whether the operation changed the key, or may have changed it.
    pub(super) fn may_change(&self) -> bool {
        self.call != Call::Read && self.completion != Completion::Fail
    }

    /// Returns the value that a completed read observed.
    pub(super) fn read_value(&self) -> Option<&JsonText> {
        match &self.completion {
            Completion::Ok(Some(value)) => Some(value),
            _ => None,
        }
    }
}

/// The operations that clients invoked on a store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct History {
    pub keys: Vec<String>,
    /// In the order of their invocations.
    pub operations: Vec<Operation>,
}

/// An error in a history file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {message}")]
pub struct ParseError {
    /// The first line has number 1.
    pub line: usize,
    pub message: String,
}

impl History {
    /// Parses the content of a file: UTF-8 with JSON lines or Jepsen's EDN.
    pub fn from_bytes(bytes: &[u8]) -> Result<History, ParseError> {
        let text = std::str::from_utf8(bytes).map_err(|error| {
            let valid = &bytes[..error.valid_up_to()];
            ParseError {
                line: valid.iter().filter(|byte| **byte == b'\n').count() + 1,
                message: "invalid UTF-8; expected a text file".to_owned(),
            }
        })?;
        History::read(text)
    }

    /// Parses JSON lines or Jepsen's EDN.
    pub fn read(text: &str) -> Result<History, ParseError> {
        let text = text.trim_start_matches('\u{feff}');
        match edn::is_edn(text) {
            true => edn::parse(text),
            false => History::from_json_lines(text),
        }
    }

    pub fn from_json_lines(text: &str) -> Result<History, ParseError> {
        let mut builder = HistoryBuilder::default();
        for (index, line) in text.lines().enumerate() {
            if line.trim().is_empty() {
                continue;
            }
            let error = |message: String| ParseError {
                line: index + 1,
                message,
            };
            let event = parse_event(line).map_err(error)?;
            builder.add(event).map_err(error)?;
        }
        Ok(builder.finish())
    }
}

/// The type of an event in Jepsen's histories.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum EventType {
    Invoke,
    Ok,
    Fail,
    Info,
}

/// An event of a history, from either file format.
#[derive(Debug, Clone)]
pub(super) struct Event {
    pub(super) process: String,
    pub(super) event_type: EventType,
    pub(super) function: String,
    /// A completion without a key belongs to the key of its invocation.
    pub(super) key: Option<String>,
    pub(super) value: Json,
    pub(super) time: Option<u64>,
    /// Whether the event names the error of a failed operation.
    pub(super) has_error: bool,
}

/// The key of events that name none.
pub(super) const DEFAULT_KEY: &str = "";

#[derive(serde::Deserialize)]
struct JsonEvent {
    process: StrictJson,
    #[serde(rename = "type")]
    event_type: EventType,
    f: String,
    #[serde(default)]
    key: Option<StrictJson>,
    #[serde(default)]
    value: StrictJson,
    #[serde(default)]
    time: Option<u64>,
    #[serde(default)]
    error: Option<serde::de::IgnoredAny>,
}

fn parse_event(line: &str) -> Result<Event, String> {
    let event: JsonEvent = serde_json::from_str(line).map_err(|error| {
        format!(
            "not an event ({}); expected {{\"process\":…,\"type\":\"invoke|ok|fail|info\",\"f\":…,\"key\":…,\"value\":…}}",
            without_line(&error)
        )
    })?;
    let key = event.key.map_or(DEFAULT_KEY.into(), |StrictJson(key)| key);
    for json in [&event.process.0, &key, &event.value.0] {
        check_numbers(json)?;
    }
    Ok(Event {
        process: name(&event.process.0),
        event_type: event.event_type,
        function: event.f,
        key: Some(name(&key)),
        value: event.value.0,
        time: event.time,
        has_error: event.error.is_some(),
    })
}

/// Formats an error of `serde_json` without its line number, which counts from the start of the event.
fn without_line(error: &serde_json::Error) -> String {
    let (line, column) = (error.line(), error.column());
    let text = error.to_string();
    let message = text.strip_suffix(&format!(" at line {line} column {column}"));
    format!("{}, in column {column}", message.unwrap_or(&text))
}

/// Formats a process or a key, which may be a string or any other JSON value.
pub(super) fn name(json: &Json) -> String {
    match json {
        Json::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Combines invocations and completions into operations.
#[derive(Default)]
pub(super) struct HistoryBuilder {
    history: History,
    keys: HashMap<String, usize>,
    /// The operation that each process has invoked and not completed.
    pending: HashMap<String, usize>,
    /// Lets equal values share their text.
    texts: HashMap<String, JsonText>,
    events: usize,
    /// The time of the last event of each process, and the latest of all.
    times: HashMap<String, u64>,
    latest: u64,
    is_unsorted: bool,
    lacks_time: bool,
}

impl HistoryBuilder {
    pub(super) fn add(&mut self, event: Event) -> Result<(), String> {
        let position = self.events;
        self.events += 1;
        self.check_time(&event)?;
        match event.event_type {
            EventType::Invoke => self.invoke(position, event),
            EventType::Ok | EventType::Fail | EventType::Info => self.complete(position, event),
        }
    }

    fn invoke(&mut self, position: usize, event: Event) -> Result<(), String> {
        if self.pending.contains_key(&event.process) {
            return Err(format!(
                "process {} has an operation open already; it can have one at a time",
                event.process
            ));
        }
        let call = self.call(&event)?;
        let next_key = self.keys.len();
        let name = event.key.unwrap_or_default();
        let key = *self.keys.entry(name.clone()).or_insert(next_key);
        if key == next_key {
            self.history.keys.push(name);
        }
        self.pending
            .insert(event.process.clone(), self.history.operations.len());
        self.history.operations.push(Operation {
            process: event.process,
            key,
            call,
            completion: Completion::Unknown,
            invoked: position,
            returned: None,
            invoked_at: event.time,
            returned_at: None,
        });
        Ok(())
    }

    fn complete(&mut self, position: usize, event: Event) -> Result<(), String> {
        let Some(pending) = self.pending.remove(&event.process) else {
            return Err(format!(
                "process {} completes an operation that it did not invoke; expected an invoke event before",
                event.process
            ));
        };
        let is_read = self.history.operations[pending].call == Call::Read;
        let read_value = is_read.then(|| self.text(&event.value));
        let operation = &mut self.history.operations[pending];
        let invoked = operation.call.function();
        let invoked_key = &self.history.keys[operation.key];
        let key = event.key.as_ref().unwrap_or(invoked_key);
        // A write of null is a delete, and its completion still calls it a write.
        let is_same =
            invoked == event.function || (invoked == "delete" && event.function == "write");
        if !is_same || key != invoked_key {
            return Err(format!(
                "process {} completes a {} of {key:?}, but it invoked a {invoked} of {invoked_key:?}",
                event.process, event.function
            ));
        }
        operation.completion = match event.event_type {
            EventType::Ok => Completion::Ok(read_value),
            // The store may not have compared the values at all.
            EventType::Fail if event.has_error && invoked == "cas" => return Ok(()),
            EventType::Fail => Completion::Fail,
            EventType::Info | EventType::Invoke => return Ok(()),
        };
        operation.returned = Some(position);
        operation.returned_at = event.time;
        Ok(())
    }

    /// Notices events that are not in the order of their times, and checks that their times can order them.
    fn check_time(&mut self, event: &Event) -> Result<(), String> {
        match event.time {
            // An operation with an unknown outcome never ends, so this time orders nothing.
            _ if event.event_type == EventType::Info => {}
            None => self.lacks_time = true,
            Some(time) => {
                let before = self.times.insert(event.process.clone(), time);
                if let Some(before) = before.filter(|before| *before > time) {
                    return Err(format!(
                        "the time of process {} goes back from {before} to {time}; sort the events by time",
                        event.process
                    ));
                }
                self.is_unsorted |= time < self.latest;
                self.latest = self.latest.max(time);
            }
        }
        if self.is_unsorted && self.lacks_time {
            let message = "the events are not in the order of their times, and some have no time; \
                give each event a time, or none";
            return Err(message.to_owned());
        }
        Ok(())
    }

    fn call(&mut self, event: &Event) -> Result<Call, String> {
        Ok(match event.function.as_str() {
            "read" => Call::Read,
            "write" if event.value.is_null() => Call::Delete,
            "write" => Call::Write(self.text(&event.value)),
            "delete" => Call::Delete,
            "append" if event.value.is_string() => Call::Append(self.text(&event.value)),
            "append" => return Err("append takes a string".to_owned()),
            "add" => Call::Add(self.text(&event.value)),
            "cas" => match &event.value {
                Json::Array(pair) if pair.len() == 2 => {
                    Call::Cas(self.text(&pair[0]), self.text(&pair[1]))
                }
                _ => return Err("cas takes [expected, new]".to_owned()),
            },
            other => {
                return Err(format!(
                    "unknown operation {other:?}; expected read, write, delete, append, cas or add"
                ));
            }
        })
    }

    fn text(&mut self, value: &Json) -> JsonText {
        let json = value.to_string();
        if let Some(text) = self.texts.get(&json) {
            return text.clone();
        }
        let text: JsonText = json.as_str().into();
        self.texts.insert(json, text.clone());
        text
    }

    pub(super) fn finish(mut self) -> History {
        if self.is_unsorted {
            sort_by_time(&mut self.history.operations);
        }
        self.history
    }
}

/// Gives all events the positions that their times demand. At equal times invocations come first, which makes the
/// operations concurrent; but the events of one process keep their order.
fn sort_by_time(operations: &mut [Operation]) {
    // The time, the turn among events at this time, whether the event is a completion, and the operation.
    let mut events: Vec<(Option<u64>, usize, bool, usize)> = Vec::new();
    // For each process: where its last completion is in `events`, and the turn of that operation.
    let mut completed: HashMap<&str, (usize, usize)> = HashMap::new();
    for (index, operation) in operations.iter().enumerate() {
        let (invoked, returned) = (operation.invoked_at, operation.returned_at);
        let mut turn = 0;
        if let Some(&(last, its_turn)) = completed.get(operation.process.as_str())
            && events[last].0 == invoked
        {
            // This completion cannot wait for all invocations at its time, because one of them must follow it.
            events[last].1 = its_turn;
            turn = its_turn + 1;
        }
        events.push((invoked, turn, false, index));
        if operation.returned.is_some() {
            let turn = if returned == invoked { turn } else { 0 };
            completed.insert(&operation.process, (events.len(), turn));
            events.push((returned, usize::MAX, true, index));
        }
    }
    events.sort_unstable();
    for (position, (_, _, is_completion, index)) in events.into_iter().enumerate() {
        match is_completion {
            true => operations[index].returned = Some(position),
            false => operations[index].invoked = position,
        }
    }
    operations.sort_by_key(|operation| operation.invoked);
}

/// A JSON value in which no object has a duplicate key. `serde_json` would silently keep the last one.
#[derive(Default)]
struct StrictJson(Json);

impl<'de> Deserialize<'de> for StrictJson {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<StrictJson, D::Error> {
        deserializer.deserialize_any(StrictVisitor).map(StrictJson)
    }
}

struct StrictVisitor;

impl<'de> Visitor<'de> for StrictVisitor {
    type Value = Json;

    fn expecting(&self, to: &mut fmt::Formatter) -> fmt::Result {
        to.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Json, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Json, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Json, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Json, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Json, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Json, A::Error> {
        let mut list = Vec::new();
        while let Some(StrictJson(item)) = items.next_element()? {
            list.push(item);
        }
        Ok(list.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut pairs: A) -> Result<Json, A::Error> {
        let mut map = Map::new();
        while let Some((key, StrictJson(value))) = pairs.next_entry::<String, StrictJson>()? {
            if map.contains_key(&key) {
                return Err(A::Error::custom(format!("duplicate key {key:?}")));
            }
            map.insert(key, value);
        }
        Ok(map.into())
    }
}

/// From 2^53 on, a 64-bit floating-point number cannot represent every integer.
const FIRST_INEXACT: f64 = 9_007_199_254_740_992.0;

/// Rejects numbers that may have been rounded when they were parsed, because different ones could compare equal.
pub(super) fn check_numbers(json: &Json) -> Result<(), String> {
    match json {
        Json::Number(number) if number.is_f64() => match number.as_f64() {
            Some(number) if number.abs() >= FIRST_INEXACT => Err(format!(
                "a number near {number:e} is too large to be represented exactly; write it as a string"
            )),
            _ => Ok(()),
        },
        Json::Array(list) => list.iter().try_for_each(check_numbers),
        Json::Object(map) => map.values().try_for_each(check_numbers),
        Json::Null | Json::Bool(_) | Json::Number(_) | Json::String(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(text: &str) -> String {
        History::from_json_lines(text).unwrap_err().to_string()
    }

    const INVOKE: &str = r#"{"process":1,"type":"invoke","f":"write","key":"k","value":1}"#;

    #[test]
    fn events_become_operations_and_an_operation_without_completion_has_an_unknown_outcome() {
        let text = [
            INVOKE,
            r#"{"process":2,"type":"invoke","f":"read","key":"k","value":null,"time":5}"#,
            r#"{"process":2,"type":"ok","f":"read","key":"k","value":1,"time":9}"#,
        ];
        let history = History::from_json_lines(&text.join("\n")).unwrap();
        assert_eq!(history.keys, ["k"]);
        let [write, read] = &history.operations[..] else {
            panic!("{history:?}");
        };
        assert!(write.is_unknown() && write.returned.is_none());
        assert_eq!(read.completion, Completion::Ok(Some("1".into())));
        assert_eq!((read.invoked_at, read.returned_at), (Some(5), Some(9)));
    }

    #[test]
    fn errors_name_the_line_and_what_was_expected() {
        assert!(error("{}").contains("line 1") && error("{}").contains("expected"));
        let twice = [INVOKE, INVOKE].join("\n\n");
        assert!(error(&twice).contains("line 3: process 1 has an operation open"));
        let completion = INVOKE.replace("invoke", "ok");
        assert!(error(&completion).contains("did not invoke"));
        let other = [INVOKE, &completion.replace("write", "read")].join("\n");
        assert!(
            error(&other).contains("completes a read"),
            "{}",
            error(&other)
        );
        assert!(error(&INVOKE.replace("write", "jump")).contains("\"jump\""));
        assert!(error(&INVOKE.replace("write", "cas")).contains("[expected, new]"));
    }

    /// Returns the lines of reads, each given by its process and the times of its invocation and completion.
    fn reads(reads: &[(u32, u32, u32)]) -> String {
        let lines = reads.iter().flat_map(|(process, invoked, completed)| {
            [("invoke", invoked), ("ok", completed)].map(|(event_type, time)| {
                format!(r#"{{"process":{process},"type":"{event_type}","f":"read","time":{time}}}"#)
            })
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn times_order_the_events_of_joined_files() {
        let order = |operations: &[(u32, u32, u32)]| -> Vec<String> {
            let history = History::from_json_lines(&reads(operations)).unwrap();
            let span =
                |o: &Operation| format!("{}: {}-{}", o.process, o.invoked, o.returned.unwrap());
            history.operations.iter().map(span).collect()
        };
        assert_eq!(order(&[(1, 30, 40), (2, 10, 20)]), ["2: 0-1", "1: 2-3"]);
        assert_eq!(order(&[(1, 10, 40), (2, 20, 30)]), ["1: 0-3", "2: 1-2"]);
        // Equal times order the operations of one process only.
        assert_eq!(order(&[(1, 20, 30), (2, 10, 20)]), ["2: 0-2", "1: 1-3"]);
        let chained = order(&[(1, 10, 20), (2, 5, 20), (2, 20, 30)]);
        assert_eq!(chained, ["2: 0-2", "1: 1-4", "2: 3-5"]);
        let instant = order(&[(1, 20, 20), (1, 20, 20), (2, 5, 9)]);
        assert_eq!(instant, ["2: 0-1", "1: 2-3", "1: 4-5"]);
    }

    #[test]
    fn times_that_cannot_order_the_events_are_rejected() {
        let backwards = error(&reads(&[(1, 30, 40), (1, 10, 20)]));
        assert!(backwards.contains("line 3: the time of process 1 goes back"));
        let incomplete = [&reads(&[(1, 30, 40), (2, 10, 20)]), INVOKE].join("\n");
        assert!(error(&incomplete).contains("some have no time"));
    }

    #[test]
    fn numbers_that_cannot_be_represented_exactly_are_rejected() {
        for (number, is_exact) in [
            ("18446744073709551615", true),
            ("-9223372036854775808", true),
            ("0.5", true),
            ("18446744073709551616", false),
            ("-9223372036854775809", false),
            ("1e300", false),
        ] {
            let value = format!(
                r#"{{"process":1,"type":"invoke","f":"write","key":"k","value":[{{"a":{number}}}]}}"#
            );
            let key = format!(r#"{{"process":1,"type":"invoke","f":"read","key":{number}}}"#);
            let edn = format!("{{:process 0 :type :invoke :f :write :value {number}}}");
            for text in [value, key, edn] {
                let parsed = History::read(&text);
                assert_eq!(parsed.is_ok(), is_exact, "{text}: {parsed:?}");
                assert!(
                    parsed
                        .err()
                        .is_none_or(|error| error.message.contains("as a string"))
                );
            }
        }
    }

    #[test]
    fn an_object_with_a_duplicate_key_is_rejected() {
        let json = r#"{"process":1,"type":"invoke","f":"write","key":"k","value":[{"a":1,"a":2}]}"#;
        let edn = "{:process 0 :type :invoke :f :write :value {:a 1 :a 2}}";
        for text in [json, edn] {
            let message = History::read(text).unwrap_err().message;
            assert!(message.contains("duplicate key \"a\""), "{message}");
            let distinct = text
                .replacen("a\":2", "b\":2", 1)
                .replacen(":a 2", ":b 2", 1);
            assert!(History::read(&distinct).is_ok(), "{distinct}");
        }
    }

    #[test]
    fn maps_with_different_keys_are_different_values() {
        let operations = |key: &str| {
            let text = format!("{{:process 0 :type :invoke :f :write :value {{{key} 1}}}}");
            History::read(&text).unwrap().operations
        };
        assert_ne!(operations("2"), operations("3"));
        assert_eq!(operations("2"), operations("2"));
    }
}
