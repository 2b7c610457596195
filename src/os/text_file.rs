//! Reads a file of settings, whichever editor has saved it.
//!
//! The file is UTF-8, or what its byte order mark says: PowerShell writes UTF-16. The text has no mark, and its lines
//! end with `\n`.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use encoding_rs::{Encoding, UTF_8};

const MAX_BYTES: u64 = 64 << 20;
const MAX_SMALL_BYTES: u64 = 256 << 10;

/// Reads a file that the user has named, which may be a pipe.
pub(crate) fn read(path: &Path) -> Result<String, String> {
    read_at_most(path, MAX_BYTES)
}

/// Reads a file of a project, which we may have found by ourselves. Opening a named pipe would wait for ever.
pub(crate) fn read_small(path: &Path) -> Result<String, String> {
    if path.exists() && !path.is_file() {
        return Err(cannot_read(path, "it is not a regular file"));
    }

    read_at_most(path, MAX_SMALL_BYTES)
}

pub(crate) fn read_at_most(path: &Path, max_bytes: u64) -> Result<String, String> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(max_bytes + 1).read_to_end(&mut bytes))
        .map_err(|error| cannot_read(path, &error.to_string()))?;

    if bytes.len() as u64 > max_bytes {
        let why = format!("it has more than {max_bytes} bytes");
        return Err(cannot_read(path, &why));
    }

    decode(&bytes).ok_or_else(|| cannot_read(path, "it is not UTF-8 text; save the file as UTF-8"))
}

fn decode(bytes: &[u8]) -> Option<String> {
    let encoding = Encoding::for_bom(bytes).map_or(UTF_8, |(encoding, _)| encoding);
    let text = encoding.decode_without_bom_handling_and_without_replacement(bytes)?;

    // UTF-16 without a mark can be valid UTF-8, with a NUL beside each letter.
    if text.contains('\0') {
        return None;
    }

    let text = text.trim_start_matches('\u{feff}');
    Some(text.replace("\r\n", "\n").replace('\r', "\n"))
}

fn cannot_read(path: &Path, why: &str) -> String {
    format!("cannot read {}: {why}", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf8_and_marked_utf16_give_the_same_text() {
        for bytes in [
            &b"\xc3\xa9\n"[..],
            b"\xef\xbb\xbf\xc3\xa9\r\n",
            b"\xff\xfe\xe9\0\r\0\n\0",
            b"\xfe\xff\0\xe9\0\r",
        ] {
            assert_eq!(decode(bytes).as_deref(), Some("é\n"), "{bytes:?}");
        }
    }

    #[test]
    fn other_encodings_and_damaged_text_are_refused() {
        for bytes in [
            &b"caf\xe9"[..],
            b"a\0=\0",
            b"\xff\xfe\0\0a\0\0\0",
            b"\xff\xfea\0\0\xd8",
            b"\xff\xfea\0b",
        ] {
            assert_eq!(decode(bytes), None, "{bytes:?}");
        }
    }
}
