//! Drives the reader of PostgreSQL's protocol with any bytes in both directions. It must make progress, and end each
//! request at most once.

use std::collections::BTreeSet;

use cluster::internals::external::stores::postgres::protocol::session::Session;
use cluster::internals::external::stores::postgres::protocol::statement::Statement;

const STARTUP: &[u8] = b"\0\0\0\x08\0\x03\0\0";

/// Each line is a message. It begins with `>` for the client or `<` for the server, and gets its length from here.
/// After `)` or `(`, the bytes pass as they are.
pub fn run(data: &[u8]) {
    Statement::parse(data);
    let (mut session, mut begun, mut ended) = (Session::default(), 0, Vec::new());
    let start = (!data.starts_with(b")")).then(|| (true, STARTUP.to_vec()));
    let lines = data.split(|byte| *byte == b'\n');
    'all: for (is_client, bytes) in start.into_iter().chain(lines.filter_map(message)) {
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let read = match is_client {
                true => session.read_client(rest, |_| {
                    begun += 1;
                    begun
                }),
                false => session.read_server(rest, &mut ended),
            };
            let Ok(length) = read else { break 'all };
            assert!((1..=rest.len()).contains(&length));
            rest = &rest[length..];
        }
    }
    let handles: BTreeSet<usize> = ended.iter().map(|ended| ended.handle).collect();
    assert_eq!(handles.len(), ended.len());
}

fn message(line: &[u8]) -> Option<(bool, Vec<u8>)> {
    match line {
        [side @ (b'>' | b'<'), letter, body @ ..] => {
            let length = (body.len() as u32 + 4).to_be_bytes();
            Some((*side == b'>', [&[*letter], &length[..], body].concat()))
        }
        [side @ (b')' | b'('), bytes @ ..] => Some((*side == b')', bytes.to_vec())),
        _ => None,
    }
}
