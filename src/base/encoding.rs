//! The encoding of JSON from a client. JSON is UTF-8 (RFC 8259, §8.1), but programs on Windows often add a byte order
//! mark, or write another encoding. We skip the mark, and recognize the other encodings only to explain a refusal.

pub(crate) fn without_byte_order_mark(text: &[u8]) -> &[u8] {
    text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text)
}

/// Returns the probable encoding of `json`, unless it is UTF-8.
pub(crate) fn foreign_encoding(json: &[u8]) -> Option<&'static str> {
    // JSON begins with an ASCII character. So without a mark, the zeros around that character show its width.
    match json {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Some("UTF-32"),
        [1..=0x7f, 0, 0, 0, ..] | [0, 0, 0, 1..=0x7f, ..] => Some("UTF-32"),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Some("UTF-16"),
        [1..=0x7f, 0, ..] | [0, 1..=0x7f, ..] => Some("UTF-16"),
        _ if str::from_utf8(json).is_err() => Some("Latin-1 or another encoding"),
        _ => None,
    }
}
