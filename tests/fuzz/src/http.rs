//! Parsers of the data API: keys in paths, values in bodies, preconditions in headers.

use cluster::internals::base::types::EntryId;
use cluster::internals::base::value::{InvalidValue, Key, MAX_KEY, Value};
use cluster::internals::hosts::tasks::http::preconditions::{
    self, IDEMPOTENCY_KEY, InvalidPreconditions,
};
use cluster::internals::model::wire::data::ReadResponse;
use cluster::internals::model::wire::key::{self, InvalidKey};
use cluster::internals::replica::kv::{Condition, Preconditions};
use http::header::{self, HeaderMap, HeaderName, HeaderValue};

pub fn run(data: &[u8]) {
    let Some((kind, rest)) = data.split_first() else {
        return;
    };
    match kind % 3 {
        0 => check_key(rest),
        1 => check_value(rest),
        _ => check_preconditions(rest),
    }
}

fn check_key(path: &[u8]) {
    let Ok(path) = std::str::from_utf8(path) else {
        return;
    };
    let path = format!("/key/{path}");
    match key::decode(&path) {
        Ok(key) => {
            assert!(key.as_str().len() <= MAX_KEY);
            assert_eq!(key::decode(&encoded(&key)), Ok(key));
        }
        Err(InvalidKey::TooLong) => assert!(path.len() > MAX_KEY),
        Err(InvalidKey::Encoding) => assert!(path.contains('%')),
    }
}

/// Returns the path of `key` with every byte written as `%XX`.
fn encoded(key: &Key) -> String {
    let bytes = key.as_str().bytes().map(|byte| format!("%{byte:02x}"));
    format!("/key/{}", bytes.collect::<String>())
}

fn check_value(body: &[u8]) {
    // `serde_json` rejects numbers that do not fit a double, and allows one level of nesting less. Otherwise both must
    // agree.
    let reference = serde_json::from_slice::<serde_json::Value>(body);
    match Value::parse(body) {
        Ok(value) => {
            let text = value.as_str();
            assert_eq!(text, text.trim_matches([' ', '\t', '\n', '\r']));
            assert_eq!(Value::parse(text.as_bytes()), Ok(value.clone()));
            assert_eq!(Value::stored(text), Some(value.clone()));
            if let Err(error) = &reference {
                let why = error.to_string();
                let is_known = ["number out of range", "recursion limit"];
                assert!(
                    is_known.iter().any(|known| why.contains(known)),
                    "{text}: {why}"
                );
            }
            let answer = serde_json::to_vec(&(&value, [&value])).expect("JSON");
            let read: (Value, [Value; 1]) = serde_json::from_slice(&answer).expect("valid JSON");
            assert_eq!(read, (value.clone(), [value.clone()]));
            let found: ReadResponse =
                serde_json::from_str(&format!("{{\"key\":\"k\",\"value\":{text}}}"))
                    .expect("a valid response");
            assert_eq!(found.value, value);
        }
        // The only limit that is stricter here.
        Err(InvalidValue::TooDeep) => assert!(body.len() > 128),
        Err(_) => assert!(reference.is_err(), "{body:?}"),
    }
}

const NAMES: [HeaderName; 4] = [
    header::IF_MATCH,
    header::IF_NONE_MATCH,
    IDEMPOTENCY_KEY,
    header::CONTENT_TYPE,
];

/// Each line is a header: a byte that selects the name, and the value.
fn check_preconditions(lines: &[u8]) {
    let mut headers = HeaderMap::new();
    for line in lines.split(|byte| *byte == b'\n') {
        if let Some((name, value)) = line.split_first()
            && let Ok(value) = HeaderValue::from_bytes(value)
        {
            headers.append(&NAMES[usize::from(*name) % NAMES.len()], value);
        }
    }
    let texts = headers.values().filter_map(|value| value.to_str().ok());
    for tag in texts.flat_map(|text| text.split(['"', ',', ' '])) {
        if let Some(version) = EntryId::from_etag(tag) {
            assert_eq!(version.etag(), tag);
        }
    }
    if let Ok(Some(parsed)) = preconditions::parse_preconditions(&headers) {
        let again = preconditions::parse_preconditions(&headers_of(&parsed));
        // With quotes around each version, a list may now exceed the limit.
        assert!(
            matches!(again, Err(InvalidPreconditions::TooLarge(..))) || again == Ok(Some(parsed))
        );
    }
}

/// Returns the headers that express `preconditions`.
fn headers_of(preconditions: &Preconditions) -> HeaderMap {
    let mut headers = HeaderMap::new();
    let mut add = |name, value: &str| {
        headers.append(name, value.parse().expect("ASCII"));
    };
    match &preconditions.condition {
        None => {}
        Some(Condition::Absent) => add(header::IF_NONE_MATCH, "*"),
        Some(Condition::Present) => add(header::IF_MATCH, "*"),
        Some(Condition::VersionIn(versions)) => add(header::IF_MATCH, &tags(versions)),
        Some(Condition::VersionNotIn(versions)) => add(header::IF_NONE_MATCH, &tags(versions)),
    }
    if let Some(idempotency_key) = &preconditions.idempotency_key {
        add(
            IDEMPOTENCY_KEY,
            &format!("\"{}\"", idempotency_key.as_str()),
        );
    }
    headers
}

fn tags(versions: &[EntryId]) -> String {
    let tags = versions
        .iter()
        .map(|version| format!("\"{}\"", version.etag()));
    tags.collect::<Vec<String>>().join(", ")
}
