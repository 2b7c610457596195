//! Finds where the values of Redis's protocol end, in its versions 2 and 3.

use tokio::io::AsyncRead;

use crate::hosts::proxy::http::framing::{Parsed, Reader, Stop};

/// The first line of a value.
enum Head {
    /// So many bytes and a line end follow.
    Bytes(usize),
    /// So many values follow.
    Values(usize),
}

fn parse_head(bytes: &[u8]) -> Parsed<Head> {
    let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else {
        return Ok(None);
    };
    let (kind, rest) = bytes[..end]
        .trim_ascii_end()
        .split_first()
        .ok_or(Stop::Opaque)?;
    let count = || {
        let count = str::from_utf8(rest)
            .ok()
            .and_then(|text| text.parse::<u32>().ok());
        count.map(|count| count as usize).ok_or(Stop::Opaque)
    };
    let head = match kind {
        b'$' | b'*' if rest == b"-1" => Head::Values(0),
        b'+' | b'-' | b':' | b'_' | b'#' | b',' | b'(' => Head::Values(0),
        b'$' | b'!' | b'=' => Head::Bytes(count()?),
        b'*' | b'~' | b'>' => Head::Values(count()?),
        b'%' => Head::Values(2 * count()?),
        // Attributes stand before the value that they describe.
        b'|' => Head::Values(2 * count()? + 1),
        _ => return Err(Stop::Opaque),
    };
    Ok(Some((end + 1, head)))
}

pub(super) async fn read_value(reader: &mut Reader<impl AsyncRead + Unpin>) -> Result<(), Stop> {
    let mut missing = 1_usize;
    while missing > 0 {
        missing -= 1;
        match reader.parse(parse_head).await? {
            Head::Bytes(length) => reader.content(length + 2).await?,
            Head::Values(count) => missing = missing.saturating_add(count),
        }
    }
    Ok(())
}

/// Returns the name and the arguments of a command, or the leading strings of a reply.
pub(super) fn words(command: &[u8]) -> impl Iterator<Item = &[u8]> {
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::sync::Semaphore;

    use super::*;

    #[tokio::test]
    async fn pipelined_values_of_each_kind_end_where_they_should() {
        let values = [
            "*2\r\n$4\r\nINCR\r\n$3\r\na\r\n\r\n",
            "$-1\r\n",
            "*-1\r\n",
            "*0\r\n",
            "$0\r\n\r\n",
            "-READONLY no\r\n",
            "%1\r\n+a\r\n~2\r\n#t\r\n,1.5\r\n",
            "|1\r\n+ttl\r\n:3\r\n=7\r\ntxt:a\nb\r\n",
            ">2\r\n_\r\n(12\r\n",
        ];
        let (all, memory) = (values.concat(), Arc::new(Semaphore::new(1 << 20)));
        let mut reader = Reader::new(all.as_bytes(), &memory);
        for value in values {
            assert_eq!(read_value(&mut reader).await, Ok(()));
            assert_eq!(reader.take().bytes, value.as_bytes());
        }
        assert_eq!(read_value(&mut reader).await, Err(Stop::Closed));
        assert_eq!(
            words(values[0].as_bytes()).collect::<Vec<_>>(),
            [&b"INCR"[..], b"a\r\n"]
        );
    }
}
