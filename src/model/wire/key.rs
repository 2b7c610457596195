//! The key in a path: everything after `/key/`, percent-decoded once.

use std::borrow::Cow;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::base::value::{Key, MAX_KEY};

/// Dots are encoded too, because clients resolve `..` in paths.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'~');

#[derive(Debug, PartialEq, Eq)]
pub enum InvalidKey {
    /// A `%` without two hexadecimal digits, or bytes that are not UTF-8.
    Encoding,
    /// Longer than [`MAX_KEY`].
    TooLong,
}

/// Returns the key in `path`, which is everything after `/key/`.
pub fn decode(path: &str) -> Result<Key, InvalidKey> {
    let raw = path.strip_prefix("/key/").unwrap_or_default();
    if !raw.contains('%') {
        return sized(raw);
    }
    sized(&percent_decode(raw)?)
}

/// Decodes the value of a query parameter, in which `+` stands for a space.
pub(crate) fn decode_parameter(raw: &str) -> Result<String, InvalidKey> {
    percent_decode(&raw.replace('+', " ")).map(Cow::into_owned)
}

/// Percent-encodes `key` for a path.
pub(crate) fn encode_key(key: &Key) -> String {
    utf8_percent_encode(key.as_str(), ENCODED).to_string()
}

fn percent_decode(raw: &str) -> Result<Cow<'_, str>, InvalidKey> {
    // The library would keep a `%` that begins no escape.
    let mut escapes = raw.split('%').skip(1);
    if !escapes.all(begins_with_hex_pair) {
        return Err(InvalidKey::Encoding);
    }

    let decoded = percent_decode_str(raw).decode_utf8();
    decoded.map_err(|_| InvalidKey::Encoding)
}

fn begins_with_hex_pair(text: &str) -> bool {
    let pair = text.as_bytes().get(..2);
    pair.is_some_and(|pair| pair.iter().all(u8::is_ascii_hexdigit))
}

fn sized(key: &str) -> Result<Key, InvalidKey> {
    if key.len() <= MAX_KEY {
        Ok(Key::new(key))
    } else {
        Err(InvalidKey::TooLong)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_everything_after_the_prefix_decoded_once() {
        for (path, key) in [
            ("/key/", ""),
            ("/key/a/b", "a/b"),
            ("/key/x/", "x/"),
            ("/key/../y", "../y"),
            ("/key/a%20b", "a b"),
            ("/key/%2525", "%25"),
            ("/key/%C3%A9%e2%98%83", "é☃"),
            ("/key/a+b", "a+b"),
        ] {
            assert_eq!(decode(path), Ok(Key::new(key)), "{path}");
        }
    }

    #[test]
    fn encoded_key_has_no_character_that_a_client_interprets() {
        let key = Key::new("a-_~1/../é %");
        assert_eq!(encode_key(&key), "a-_~1%2F%2E%2E%2F%C3%A9%20%25");
    }

    #[test]
    fn bad_encodings_and_long_keys_are_refused() {
        for path in ["/key/%", "/key/%2", "/key/%zz", "/key/%ff", "/key/%+1"] {
            assert_eq!(decode(path), Err(InvalidKey::Encoding), "{path}");
        }
        assert!(decode(&format!("/key/{}", "x".repeat(4095))).is_ok());
        assert!(decode(&format!("/key/{}", "%20".repeat(4095))).is_ok());
        assert_eq!(
            decode(&format!("/key/{}", "x".repeat(4096))),
            Err(InvalidKey::TooLong)
        );
    }
}
