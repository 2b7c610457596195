//! Encodes and decodes the few messages that our own connections need (PostgreSQL's manual, "Message Formats").
//!
//! A message is a letter, a length that includes itself, and a body. Strings end with a zero. All values are text.

use super::protocol::framing;
use super::protocol::letters::client;
use crate::base::text::cut;

pub(super) const LENGTH_BYTES: usize = 4;
const MAX_FIELD_CHARACTERS: usize = 200;

const VERSION_3_0: [u8; 4] = [0, 3, 0, 0];
const PASSWORD_MESSAGE: u8 = b'p';
/// The empty name of a statement or a portal, which the next one replaces.
const UNNAMED: &[u8] = b"\0";
/// A list of types or formats without entries. The server then infers the types, and uses text.
const EMPTY_LIST: &[u8] = &[0; 2];
const NO_ROW_LIMIT: &[u8] = &[0; 4];

/// The text of a boolean that is true.
pub(super) const TRUE: &str = "t";

/// The columns as text; `None` for null.
pub(super) type Row = Vec<Option<String>>;

/// Returns the first message of a connection, which has no letter.
pub(super) fn startup(settings: &[(&str, &str)]) -> Vec<u8> {
    let mut body = VERSION_3_0.to_vec();
    for (name, value) in settings {
        body.extend(format!("{name}\0{value}\0").bytes());
    }
    body.push(0);

    with_length(&body)
}

pub(super) fn password(password: &str) -> Vec<u8> {
    message(PASSWORD_MESSAGE, &[password.as_bytes(), b"\0"].concat())
}

/// Returns the messages that run one statement in autocommit.
pub(super) fn query(sql: &str, parameters: &[&[u8]]) -> Vec<u8> {
    let parse = [UNNAMED, sql.as_bytes(), b"\0", EMPTY_LIST].concat();
    let bind = [UNNAMED, UNNAMED, EMPTY_LIST, &list(parameters), EMPTY_LIST].concat();
    let execute = [UNNAMED, NO_ROW_LIMIT].concat();

    let messages = [
        message(client::PARSE, &parse),
        message(client::BIND, &bind),
        message(client::EXECUTE, &execute),
        message(client::SYNC, &[]),
    ];
    messages.concat()
}

fn list(values: &[&[u8]]) -> Vec<u8> {
    let mut bytes = (values.len() as u16).to_be_bytes().to_vec();
    for value in values {
        bytes.extend((value.len() as u32).to_be_bytes());
        bytes.extend(*value);
    }
    bytes
}

fn message(letter: u8, body: &[u8]) -> Vec<u8> {
    [vec![letter], with_length(body)].concat()
}

fn with_length(body: &[u8]) -> Vec<u8> {
    let length = (LENGTH_BYTES + body.len()) as u32;
    [&length.to_be_bytes(), body].concat()
}

/// Returns the beginning of a field of an error or a notice.
pub(super) fn field(body: &[u8], letter: u8) -> String {
    cut(&framing::field(body, letter), MAX_FIELD_CHARACTERS)
}

/// Reads the body of a DataRow: the number of columns, and then each with its length. Null has the length -1.
pub(super) fn row(body: &[u8]) -> Option<Row> {
    let mut rest = body.get(size_of::<u16>()..)?;
    let mut row = Row::new();

    while let Some((length, after)) = rest.split_first_chunk() {
        rest = after;
        let Ok(length) = usize::try_from(i32::from_be_bytes(*length)) else {
            row.push(None);
            continue;
        };

        let text = rest.split_off(..length)?;
        row.push(Some(String::from_utf8_lossy(text).into_owned()));
    }
    Some(row)
}
