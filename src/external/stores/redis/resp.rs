//! Finds where the values of Redis's protocol end, in its versions 2 and 3.

/// The bytes belong to another protocol.
pub(crate) struct Unreadable;

/// The first line of a value.
pub(crate) enum Head {
    /// So many bytes and a line end follow.
    Bytes(usize),
    /// So many values follow.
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
    let count = || {
        let count = str::from_utf8(rest)
            .ok()
            .and_then(|text| text.parse::<u32>().ok());
        count.map(|count| count as usize).ok_or(Unreadable)
    };
    let head = match kind {
        b'$' | b'*' if rest == b"-1" => Head::Values(0),
        b'+' | b'-' | b':' | b'_' | b'#' | b',' | b'(' => Head::Values(0),
        b'$' | b'!' | b'=' => Head::Bytes(count()?),
        b'*' | b'~' | b'>' => Head::Values(count()?),
        b'%' => Head::Values(2 * count()?),
        // Attributes stand before the value that they describe.
        b'|' => Head::Values(2 * count()? + 1),
        _ => return Err(Unreadable),
    };
    Ok(Some((end + 1, head)))
}

/// Returns the name and the arguments of a command, or the leading strings of a reply.
pub(crate) fn words(command: &[u8]) -> impl Iterator<Item = &[u8]> {
    let start = parse_head(command).ok().flatten().map(|(length, _)| length);
    let mut rest = &command[start.unwrap_or(command.len())..];
    std::iter::from_fn(move || {
        let (start, Head::Bytes(length)) = parse_head(rest).ok()?? else {
            return None;
        };
        let word = rest.get(start..start + length)?;
        rest = rest.get(start + length + 2..)?;
        Some(word)
    })
}
