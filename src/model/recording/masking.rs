//! Masks the [`hidden`](secrets::hidden) secrets in the lines of a recording.
//!
//! Every line passes [`mask`] when it is written for a reader. Messages and operations become text only then, so a write
//! to the store pays nothing. Inputs and the journal keep the real values, and a replay stays exact.
//!
//! Only the values of strings change, and not those that a reader takes as an id or as one of a fixed set of words. So
//! the lines stay readable whatever a secret looks like.

use crate::base::secrets::{self, Secrets};

/// The fields whose strings are ids of nodes or fixed words.
const FIXED_FIELDS: &str = "about asked askedNode call condition event fate faultKind from id kind leader level node op \
    outcome reason rejection role state to tone type vote votes without";

/// Takes lines of JSON.
pub(super) fn mask(lines: Vec<u8>) -> Vec<u8> {
    let secrets = secrets::hidden();
    if secrets.is_empty() {
        return lines;
    }

    let lines = String::from_utf8(lines).expect("JSON is UTF-8");
    mask_lines(&lines, &secrets).into_bytes()
}

fn mask_lines(lines: &str, secrets: &Secrets) -> String {
    let mut masked = String::with_capacity(lines.len());

    for line in lines.split_inclusive('\n') {
        if secrets.may_be_in(line) {
            mask_line(line, secrets, &mut masked);
        } else {
            masked.push_str(line);
        }
    }
    masked
}

/// Works on the text, because a parsed object would lose the order of its fields.
fn mask_line(line: &str, secrets: &Secrets, masked: &mut String) {
    let mut rest = line;
    let mut field = "";

    while let Some(start) = rest.find('"') {
        let (literal, after) = split_string(&rest[start..]);
        masked.push_str(&rest[..start]);
        rest = after;

        if after.starts_with(':') {
            field = literal.trim_matches('"');
            masked.push_str(literal);
        } else if secrets.may_be_in(literal) && !is_fixed(field) {
            masked.push_str(&mask_string(literal, secrets));
        } else {
            masked.push_str(literal);
        }
    }
    masked.push_str(rest);
}

fn is_fixed(field: &str) -> bool {
    FIXED_FIELDS.split(' ').any(|fixed| fixed == field)
}

/// Splits `text` after the string with which it begins.
fn split_string(text: &str) -> (&str, &str) {
    let bytes = text.as_bytes();

    let mut position = 1;
    while bytes[position] != b'"' {
        position += if bytes[position] == b'\\' { 2 } else { 1 };
    }
    text.split_at(position + 1)
}

fn mask_string(literal: &str, secrets: &Secrets) -> String {
    let text: String = serde_json::from_str(literal).expect("we have written this string");

    serde_json::Value::from(secrets.mask_known("", &text)).to_string()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn masked(secret: &str, record: &Value) -> Value {
        let mut secrets = Secrets::default();
        secrets.add(secret, &[]);

        serde_json::from_str(&mask_lines(&format!("{record}\n"), &secrets)).unwrap()
    }

    #[test]
    fn secret_is_masked_in_each_spelling_and_before_a_cut() {
        for (text, expected) in [
            ("GET /a?t=Zq81/m 7&é\"w92", "GET /a?t=***"),
            ("GET /a?t=Zq81%2Fm%207%26%C3%A9%22w92&b", "GET /a?t=***&b"),
            ("t=Zq81%2fm+7%26%c3%a9%22w92", "t=***"),
            (r#"{"a":"Zq81\/m 7\u0026\u00e9\"w92"}"#, r#"{"a":"***"}"#),
            ("xxxxZq81/… (3000 bytes)", "xxxx***… (3000 bytes)"),
            ("xxxxZq81%2Fm%207%2…", "xxxx***…"),
            ("Zq81 is another word", "Zq81 is another word"),
        ] {
            let record = json!({"t": 1, "values": ["a\\", text]});
            let expected = json!({"t": 1, "values": ["a\\", expected]});
            assert_eq!(masked("Zq81/m 7&é\"w92", &record), expected);
        }
    }

    #[test]
    fn ordinary_secret_leaves_names_numbers_and_fixed_words() {
        let record = json!({
            "t": 123456,
            "nodes": {"node-1": {"role": "follower", "votes": ["node-1"]}},
            "fate": "delivered",
            "text": "the leader sent a heartbeat to a follower",
        });

        for secret in "123456 node-1 follower leader delivered heartbeat text".split(' ') {
            assert_eq!(masked(secret, &record), record, "{secret}");
        }
    }
}
