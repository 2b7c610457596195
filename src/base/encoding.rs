//! The encoding of JSON from a client. JSON is UTF-8 (RFC 8259, §8.1), but programs on Windows often add a byte order
//! mark, or write another encoding. We skip the mark of UTF-8, and explain the refusal of the rest.

use encoding_rs::{Encoding, UTF_8};

pub(crate) fn without_byte_order_mark(text: &[u8]) -> &[u8] {
    text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text)
}

/// Returns `None` for UTF-8. Any other encoding has a name only if a byte order mark gives it.
pub(crate) fn foreign_encoding(json: &[u8]) -> Option<&'static str> {
    let encoding = Encoding::for_bom(json).map_or(UTF_8, |(encoding, _)| encoding);
    if encoding != UTF_8 {
        return Some(encoding.name());
    }

    // UTF-16 without a mark can be valid UTF-8, with a NUL beside each letter.
    let is_utf8 = str::from_utf8(json).is_ok_and(|text| !text.contains('\0'));
    (!is_utf8).then_some("another encoding")
}
