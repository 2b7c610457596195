//! From the bytes of a file to its text: compression, encodings, and files that are something else.
//!
//! A history is UTF-8, or what its byte order mark says: PowerShell redirects output as UTF-16.

use std::borrow::Cow;
use std::io::{self, Read};

use encoding_rs::{Encoding, UTF_8};
use flate2::read::MultiGzDecoder;

use super::Form;
use crate::check::history::ParseError;

/// The limit holds before and after decompression.
pub(crate) const MAX_FILE_BYTES: u64 = 1 << 30;

const UNPACK: &str = "unpack it first; only gzip is read";
const SAVE_AS_UTF_8: &str = "save the file as UTF-8";
const USE_EDN: &str = "give the history.edn of the same run";

/// The position and the bytes by which a form is known, its name, and what to do.
const OTHER_FORMS: [(usize, &[u8], &str, &str); 9] = [
    (257, b"ustar\0", "a tar archive", UNPACK),
    (257, b"ustar  \0", "a tar archive", UNPACK),
    (0, b"JEPSEN\0", "Jepsen's binary test.jepsen", USE_EDN),
    (0, b"\xc0\xed", "Jepsen's binary Fressian", USE_EDN),
    (0, b"PK\x03\x04", "a zip archive", UNPACK),
    (0, b"BZh", "compressed with bzip2", UNPACK),
    (0, b"\xfd7zXZ", "compressed with xz", UNPACK),
    (0, b"\x28\xb5\x2f\xfd", "compressed with zstd", UNPACK),
    (0, b"\x89PNG", "a PNG picture", USE_EDN),
];

/// With the `expected` length, the buffer need not grow, which would take up to three times its memory.
pub(crate) fn read_bounded(from: impl Read, expected: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    bytes.try_reserve_exact(expected)?;

    let mut limited = from.take(MAX_FILE_BYTES);
    limited.read_to_end(&mut bytes)?;
    match limited.into_inner().read(&mut [0])? {
        0 => Ok(bytes),
        _ => Err(io::Error::other(format!(
            "it has more than {MAX_FILE_BYTES} bytes; split it by key"
        ))),
    }
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, ParseError> {
    if !bytes.starts_with(b"\x1f\x8b") {
        return text(bytes);
    }
    let plain = read_bounded(MultiGzDecoder::new(bytes), 0)
        .map_err(|error| ParseError::new(1, format!("cannot unpack this gzip file: {error}")))?;
    text(&plain).map(|text| text.into_owned().into())
}

fn text(bytes: &[u8]) -> Result<Cow<'_, str>, ParseError> {
    let has = |at: usize, sign: &[u8]| bytes.get(at..at + sign.len()) == Some(sign);
    if let Some((.., name, advice)) = OTHER_FORMS.iter().find(|form| has(form.0, form.1)) {
        return Err(ParseError::new(1, format!("this is {name}; {advice}")));
    }

    let encoding = Encoding::for_bom(bytes).map_or(UTF_8, |(encoding, _)| encoding);
    let decoded = encoding.decode_without_bom_handling_and_without_replacement(bytes);
    let Some(text) = decoded.or_else(|| log_in_another_encoding(bytes)) else {
        return Err(damaged(bytes, encoding));
    };

    // UTF-16 without a mark can be valid UTF-8, with a NUL beside each letter. Further on, a log may have any byte.
    if text.chars().take(16).any(|character| character == '\0') {
        let message = format!("this is not UTF-8 text; {SAVE_AS_UTF_8}");
        return Err(ParseError::new(1, message));
    }
    Ok(text)
}

fn damaged(bytes: &[u8], encoding: &'static Encoding) -> ParseError {
    // The mark of UTF-16 is no valid UTF-8, so such a file gets the number 1.
    let valid = &bytes[..Encoding::utf8_valid_up_to(bytes)];
    let line = valid.split(|byte| *byte == b'\n').count();

    let message = format!("invalid {}; {SAVE_AS_UTF_8}", encoding.name());
    ParseError::new(line, message)
}

/// Java on Windows writes its log in the code page of the system. Each byte that is not UTF-8 becomes a private-use
/// character of its own, so that different values stay different.
fn log_in_another_encoding(bytes: &[u8]) -> Option<Cow<'_, str>> {
    let start = bytes.utf8_chunks().next()?.valid();
    if Form::of(start) != Form::Columns || !start.contains("jepsen.") {
        return None;
    }
    let private = |byte: &u8| char::from_u32(0xf700 + u32::from(*byte));
    let chunks = bytes.utf8_chunks();
    Some(
        chunks
            .flat_map(|chunk| {
                chunk
                    .valid()
                    .chars()
                    .chain(chunk.invalid().iter().filter_map(private))
            })
            .collect(),
    )
}
