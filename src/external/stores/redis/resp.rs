//! Finds where the values of Redis's protocol end, in its versions 2 and 3.
//!
//! A value begins with a line whose first byte is its type. `GET k` is an array of two strings:
//! `*2\r\n$3\r\nGET\r\n$1\r\nk\r\n`.

/// The bytes belong to another protocol.
pub(crate) struct Unreadable;

/// The first line of a value.
pub(crate) enum Head {
    /// So many bytes and a line end follow.
    Bytes(usize),
    /// So many values follow. None follow a value that fits its line.
    Values(usize),
}

/// Returns the length and the meaning of the first line; `None` if more bytes are needed.
pub(crate) fn parse_head(bytes: &[u8]) -> Result<Option<(usize, Head)>, Unreadable> {
    let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else {
        return Ok(None);
    };
    let (kind, rest) = bytes[..end]
        .trim_ascii_end()
        .split_first()
        .ok_or(Unreadable)?;

    let head = match kind {
        // The null of version 2
        b'$' | b'*' if rest == b"-1" => Head::Values(0),
        // Simple string, error, integer, null, boolean, double, big number
        b'+' | b'-' | b':' | b'_' | b'#' | b',' | b'(' => Head::Values(0),
        // Bulk string, bulk error, verbatim string
        b'$' | b'!' | b'=' => Head::Bytes(parse_count(rest)?),
        // Array, set, push
        b'*' | b'~' | b'>' => Head::Values(parse_count(rest)?),
        // A map counts its pairs.
        b'%' => Head::Values(2 * parse_count(rest)?),
        // Attributes are a map that stands before the value that it describes.
        b'|' => Head::Values(2 * parse_count(rest)? + 1),
        _ => return Err(Unreadable),
    };
    Ok(Some((end + 1, head)))
}

fn parse_count(digits: &[u8]) -> Result<usize, Unreadable> {
    let text = str::from_utf8(digits).or(Err(Unreadable))?;
    let count: u32 = text.parse().or(Err(Unreadable))?;
    Ok(count as usize)
}

/// Returns the name and the arguments of a command, or the leading strings of a reply.
pub(crate) fn words(command: &[u8]) -> impl Iterator<Item = &[u8]> {
    // The first line is that of the array.
    let mut rest = match parse_head(command) {
        Ok(Some((length, _))) => &command[length..],
        _ => &[],
    };

    std::iter::from_fn(move || {
        let (start, Head::Bytes(length)) = parse_head(rest).ok()?? else {
            return None;
        };
        let word = rest.get(start..start + length)?;
        rest = rest.get(start + length + "\r\n".len()..)?;
        Some(word)
    })
}
