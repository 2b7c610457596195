//! Finds a text where a URL, a form or JSON has escaped some of its characters. Each encoder escapes other ones, so the
//! comparison goes character by character.

/// Returns how many bytes at the start of `plain` begin `written` in any spelling, and what follows them in `written`.
pub(super) fn strip_common_prefix<'a>(plain: &str, written: &'a str) -> (usize, &'a str) {
    let mut rest = written;

    for (position, character) in plain.char_indices() {
        match strip_character(character, rest) {
            Some(after) => rest = after,
            None if position == 0 => return (0, written),
            None => return (position, strip_cut_escape(rest)),
        }
    }
    (plain.len(), rest)
}

fn strip_character(character: char, text: &str) -> Option<&str> {
    let escaped = match text.as_bytes().first()? {
        b'%' => strip_percent_escapes(character, text),
        b'+' if character == ' ' => Some(&text[1..]),
        b'\\' if character == '/' => text.strip_prefix("\\/"),
        b'\\' => strip_unicode_escapes(character, text),
        _ => None,
    };

    escaped.or_else(|| text.strip_prefix(character))
}

fn strip_percent_escapes(character: char, text: &str) -> Option<&str> {
    let mut buffer = [0; 4];
    let mut bytes = character.encode_utf8(&mut buffer).bytes();

    bytes.try_fold(text, |rest, byte| {
        strip_number(rest.strip_prefix('%')?, 2, byte.into())
    })
}

fn strip_unicode_escapes(character: char, text: &str) -> Option<&str> {
    let mut buffer = [0; 2];
    let mut units = character.encode_utf16(&mut buffer).iter();

    units.try_fold(text, |rest, unit| {
        strip_number(rest.strip_prefix("\\u")?, 4, *unit)
    })
}

/// Strips `number`, written with so many hexadecimal `digits`.
fn strip_number(text: &str, digits: usize, number: u16) -> Option<&str> {
    let (written, rest) = text.split_at_checked(digits)?;

    (u16::from_str_radix(written, 16) == Ok(number)).then_some(rest)
}

/// Strips what a cut has left of an escape, as in `%2…`.
fn strip_cut_escape(text: &str) -> &str {
    let rest = text.trim_start_matches(|c: char| c.is_ascii_hexdigit() || "%\\u".contains(c));

    if text.starts_with(['%', '\\']) && rest.starts_with('…') {
        rest
    } else {
        text
    }
}

/// Whether `text` ends as `%20` or `\n` do, whose last character is no part of a word.
pub(super) fn ends_with_escape(text: &str) -> bool {
    match text.as_bytes() {
        [.., b'%', high, low] => high.is_ascii_hexdigit() && low.is_ascii_hexdigit(),
        [.., b'\\', b'n' | b'r' | b't'] => true,
        _ => false,
    }
}
