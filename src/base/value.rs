//! Keys and values. A [`Value`] keeps the JSON text of the request, so that a number of a hundred digits or an object
//! with a repeated key is returned exactly as it was put.

use std::borrow::{Borrow, Cow};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

/// The longest key, in bytes after percent-decoding.
pub const MAX_KEY: usize = 4095;

/// The largest value that any cluster takes, in bytes of JSON.
pub(crate) const MAX_VALUE: usize = 32 << 20;

/// The deepest nesting of arrays and objects. Many JSON readers are recursive and would overflow their stack on more.
pub(crate) const MAX_DEPTH: usize = 128;

/// Any text, including the empty one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(with = "String", inline))]
pub struct Key {
    /// The first eight bytes, padded with zeros. They sort as the text does, so a search seldom has to read
    /// the text itself.
    prefix: u64,
    text: Arc<str>,
}

impl Key {
    /// Returns why no HTTP client can send `key`. Clients remove `.` and `..` from a path, even if they are encoded.
    pub(crate) fn check_for_url(key: &str) -> Result<(), String> {
        if matches!(key, "." | "..") {
            return Err(format!(
                "{key:?} cannot be a key: in a URL it means a directory"
            ));
        }
        Ok(())
    }

    pub fn new(text: &str) -> Key {
        let mut prefix = [0; 8];
        for (to, byte) in prefix.iter_mut().zip(text.bytes()) {
            *to = byte;
        }
        Key {
            prefix: u64::from_be_bytes(prefix),
            text: text.into(),
        }
    }

    pub fn as_str(&self) -> &str {
        &self.text
    }
}

/// `Borrow<str>` demands the hash of the text alone.
impl Hash for Key {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

impl Serialize for Key {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Key, D::Error> {
        deserialize_with(deserializer, |text| match text.len() {
            ..=MAX_KEY => Ok(Key::new(text)),
            _ => Err("a key of more than 4095 bytes"),
        })
    }
}

/// Reads a string with `parse`, without a copy in between.
pub(crate) fn deserialize_with<'de, D: Deserializer<'de>, T, E: fmt::Display>(
    deserializer: D,
    parse: fn(&str) -> Result<T, E>,
) -> Result<T, D::Error> {
    struct Parser<T, E>(fn(&str) -> Result<T, E>);

    impl<T, E: fmt::Display> serde::de::Visitor<'_> for Parser<T, E> {
        type Value = T;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a string")
        }

        fn visit_str<F: serde::de::Error>(self, text: &str) -> Result<T, F> {
            self.0(text).map_err(F::custom)
        }
    }

    deserializer.deserialize_str(Parser(parse))
}

impl Borrow<str> for Key {
    fn borrow(&self) -> &str {
        &self.text
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// A JSON value as text, without surrounding white space. Always valid JSON and UTF-8, nested at most [`MAX_DEPTH`]
/// deep, without lone surrogates.
#[derive(Clone)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(with = "serde_json::Value", inline))]
pub struct Value(Arc<RawValue>);

/// Why a text is not a [`Value`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidValue {
    /// Not JSON, or not UTF-8.
    #[error("it is not JSON: {0}")]
    Syntax(String),
    /// Nested more than [`MAX_DEPTH`] deep.
    #[error("it nests more than {MAX_DEPTH} arrays or objects")]
    TooDeep,
    /// A `\ud800` without its second half, which UTF-8 cannot represent.
    #[error("it holds half a surrogate pair")]
    LoneSurrogate,
}

impl Value {
    /// Reads a value from our own disk. It was checked when it was put, so only its syntax is checked here.
    pub fn stored(text: &str) -> Option<Value> {
        let raw = RawValue::from_string(text.to_owned()).ok()?;
        Some(Value(raw.into()))
    }

    /// Parses JSON text and removes surrounding white space.
    pub fn parse(text: &[u8]) -> Result<Value, InvalidValue> {
        let raw: Box<RawValue> = serde_json::from_slice(text)
            .map_err(|error| InvalidValue::Syntax(error.to_string()))?;
        Value::check(raw)
    }

    /// Returns `text` as a JSON string.
    pub fn string(text: &str) -> Value {
        let json = serde_json::value::to_raw_value(text).expect("a string is always JSON");
        Value(json.into())
    }

    /// Returns the JSON text.
    pub fn as_str(&self) -> &str {
        self.0.get()
    }

    fn check(raw: Box<RawValue>) -> Result<Value, InvalidValue> {
        scan(raw.get().as_bytes())?;
        Ok(Value(raw.into()))
    }
}

/// Removes the white space between the parts of JSON that is spread over several lines. Other JSON stays as it is.
pub(crate) fn on_one_line(json: &str) -> Cow<'_, str> {
    if !json.contains(['\n', '\r']) {
        return json.into();
    }

    let mut line = String::new();
    let mut is_in_string = false;
    let mut is_escaped = false;
    for character in json.chars() {
        is_in_string ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        if is_in_string || !character.is_ascii_whitespace() {
            line.push(character);
        }
    }
    line.into()
}

/// Rejects valid JSON that is nested too deep or has lone surrogates. Iterative, so that deep nesting cannot overflow
/// the stack.
fn scan(json: &[u8]) -> Result<(), InvalidValue> {
    let may_be_deep = json.len() > 2 * MAX_DEPTH && json[0] != b'"';
    if !may_be_deep && !json.contains(&b'\\') {
        return Ok(());
    }
    let mut depth = 0;
    let mut at = 0;
    while at < json.len() {
        match json[at] {
            b'[' | b'{' => {
                depth += 1;
                if depth > MAX_DEPTH {
                    return Err(InvalidValue::TooDeep);
                }
            }
            b']' | b'}' => depth -= 1,
            b'"' => at = scan_string(json, at + 1)?,
            _ => {}
        }
        at += 1;
    }
    Ok(())
}

/// Scans a string from its first byte and returns the position of the closing quote.
fn scan_string(json: &[u8], mut at: usize) -> Result<usize, InvalidValue> {
    while json[at] != b'"' {
        if json[at] != b'\\' {
            at += 1;
            continue;
        }
        match surrogate(json, at) {
            Some(0xD800..=0xDBFF) => match surrogate(json, at + 6) {
                Some(0xDC00..=0xDFFF) => at += 12,
                _ => return Err(InvalidValue::LoneSurrogate),
            },
            Some(0xDC00..=0xDFFF) => return Err(InvalidValue::LoneSurrogate),
            _ => at += 2,
        }
    }
    Ok(at)
}

/// Returns the code unit of a `\uXXXX` at position `at`, if there is one.
fn surrogate(json: &[u8], at: usize) -> Option<u32> {
    let escape = json.get(at..at + 6)?.strip_prefix(b"\\u")?;
    u32::from_str_radix(std::str::from_utf8(escape).ok()?, 16).ok()
}

impl PartialEq for Value {
    /// Compares the text: `1.0` and `1` are different values, as they are for the client that reads them.
    fn eq(&self, other: &Value) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.as_str() == other.as_str()
    }
}

impl Eq for Value {}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Serialize for Value {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
        let raw = Box::<RawValue>::deserialize(deserializer)?;
        Value::check(raw).map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parsed_value_keeps_its_text_without_outer_space() {
        let long = "9".repeat(100);
        for text in [
            "null",
            "false",
            "0",
            "\"\"",
            "18446744073709551615",
            &long,
            "1e999",
            r#"{"a":1,"a" : 2}"#,
        ] {
            let padded = format!(" \n{text}\t ");
            assert_eq!(Value::parse(padded.as_bytes()).unwrap().as_str(), text);
        }
    }

    #[test]
    fn keys_sort_as_their_text() {
        let texts = [
            "",
            "\0",
            "a",
            "a\0",
            "a\0b",
            "abcdefgh",
            "abcdefgh\0",
            "abcdefghi",
            "b",
            "é",
        ];
        for a in texts {
            for b in texts {
                assert_eq!(Key::new(a).cmp(&Key::new(b)), a.cmp(b), "{a:?} {b:?}");
            }
        }
    }

    #[test]
    fn text_that_is_not_json_is_rejected() {
        for text in [
            &b""[..],
            b" ",
            b"{",
            b"nul",
            b"1 2",
            b"\"\xff\"",
            b"'a'",
            b"NaN",
        ] {
            assert!(
                matches!(Value::parse(text), Err(InvalidValue::Syntax(_))),
                "{text:?}"
            );
        }
    }

    #[test]
    fn a_hundred_thousand_brackets_are_rejected_without_a_stack_overflow() {
        let deep = "[".repeat(100_000) + &"]".repeat(100_000);
        assert_eq!(Value::parse(deep.as_bytes()), Err(InvalidValue::TooDeep));
        let allowed = "[".repeat(128) + &"]".repeat(128);
        assert!(Value::parse(allowed.as_bytes()).is_ok());
        let shortest = format!("[{allowed}]");
        assert_eq!(
            Value::parse(shortest.as_bytes()),
            Err(InvalidValue::TooDeep)
        );
    }

    #[test]
    fn lone_surrogates_are_rejected_and_pairs_accepted() {
        for bad in [
            r#""\ud800""#,
            r#""\udc00""#,
            r#""\ud800\n""#,
            r#""\ud800\ud800""#,
            r#"{"\ud800":1}"#,
        ] {
            assert_eq!(
                Value::parse(bad.as_bytes()),
                Err(InvalidValue::LoneSurrogate),
                "{bad}"
            );
        }
        for good in [r#""\ud83d\ude00""#, r#""\\ud800""#, r#""é☃""#, r#""[\"]""#] {
            assert!(Value::parse(good.as_bytes()).is_ok(), "{good}");
        }
    }
}
