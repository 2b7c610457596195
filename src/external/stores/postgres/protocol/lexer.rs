//! Splits a text of SQL into tokens, by PostgreSQL's manual, section 4.1.
//!
//! A token keeps nothing of a value, so that no value reaches a report. Where the end of a string is in doubt, the
//! string takes the whole rest of the text. The text may also be cut off at any byte.

/// The server ignores the rest of a name.
const MAX_NAME_BYTES: usize = 63;
const VERTICAL_TAB: u8 = 0x0b;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Token<'a> {
    /// A key word or an identifier, with its quotes.
    Word(&'a [u8]),
    /// A constant, or a parameter such as `$1`.
    Value,
    Sign(u8),
}

impl Token<'_> {
    /// Whether it is this key word, in any case.
    pub(super) fn is(self, word: &str) -> bool {
        matches!(self, Token::Word(own) if own.eq_ignore_ascii_case(word.as_bytes()))
    }

    pub(super) fn is_any(self, words: &[&str]) -> bool {
        words.iter().any(|word| self.is(word))
    }

    pub(super) fn is_word(self) -> bool {
        matches!(self, Token::Word(_))
    }

    pub(super) fn text(self) -> String {
        match self {
            Token::Word(word) => {
                String::from_utf8_lossy(&word[..word.len().min(MAX_NAME_BYTES)]).into_owned()
            }
            Token::Value => "?".to_owned(),
            Token::Sign(sign) => char::from(sign).to_string(),
        }
    }
}

/// Returns the tokens without comments. A list of values counts as one value, and a list of such rows as one row. So
/// `(1, 'a'), (2, 'b')` becomes `(?)`, and batches of different sizes look the same.
pub(super) fn tokens(mut sql: &[u8]) -> Vec<Token<'_>> {
    use Token::{Sign, Value};
    const ROW: [Token; 3] = [Sign(b'('), Value, Sign(b')')];

    let mut tokens = Vec::new();
    while !sql.is_empty() {
        let length = match ignored_length(sql) {
            Some(length) => length,
            None => {
                let (token, length) = next_token(sql);
                tokens.push(token);
                drop_repetition(&mut tokens, &[Value]);
                drop_repetition(&mut tokens, &ROW);
                length
            }
        };
        sql = &sql[length.min(sql.len())..];
    }
    tokens
}

/// If `tokens` end with `item, item`, drops the comma and the second `item`.
fn drop_repetition<'a>(tokens: &mut Vec<Token<'a>>, item: &[Token<'a>]) {
    if let Some([before @ .., Token::Sign(b',')]) = tokens.strip_suffix(item)
        && before.ends_with(item)
    {
        let length = before.len();
        tokens.truncate(length);
    }
}

/// Returns the length of the white space or the comment at the start of `sql`, if it has one.
fn ignored_length(sql: &[u8]) -> Option<usize> {
    match sql {
        [byte, ..] if byte.is_ascii_whitespace() || *byte == VERTICAL_TAB => Some(1),
        [b'-', b'-', ..] => Some(length_while(sql, |byte| !b"\r\n".contains(&byte))),
        [b'/', b'*', ..] => Some(block_comment_length(sql)),
        _ => None,
    }
}

/// Returns the token at the start of `sql`, which is not empty, and its length.
fn next_token(sql: &[u8]) -> (Token<'_>, usize) {
    match sql {
        [b'\'', ..] => (Token::Value, string_length(sql, Backslash::Ambiguous)),
        [b'e' | b'E', b'\'', ..] => {
            let length = 1 + string_length(&sql[1..], Backslash::Escapes);
            (Token::Value, length)
        }
        // A number such as `0x1f` or `-1.5`, or a parameter.
        [b'0'..=b'9', ..] | [b'$' | b'.' | b'-', b'0'..=b'9', ..] => {
            let length = length_while(sql, |byte| is_in_word(byte) || byte == b'.');
            (Token::Value, length)
        }
        [b'$', ..] => (Token::Value, dollar_string_length(sql)),

        [b'"', ..] => {
            let length = sql.len().min(length_while(sql, |byte| byte != b'"') + 1);
            (Token::Word(&sql[..length]), length)
        }
        [byte, ..] if is_in_word(*byte) => {
            let length = length_while(sql, |byte| is_in_word(byte) || byte == b'$');
            let word = Token::Word(&sql[..length]);

            if word.is_any(&["TRUE", "FALSE", "NULL"]) {
                (Token::Value, length)
            } else {
                (word, length)
            }
        }

        _ => (Token::Sign(sql[0]), 1),
    }
}

/// Counts the first byte of `sql`, and the following ones as long as they belong to it.
fn length_while(sql: &[u8], belongs: impl Fn(u8) -> bool) -> usize {
    1 + sql[1..].iter().take_while(|byte| belongs(**byte)).count()
}

fn is_in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

/// Such comments nest.
fn block_comment_length(sql: &[u8]) -> usize {
    let mut depth = 1;
    let mut length = "/*".len();

    while depth > 0 && length < sql.len() {
        match sql[length..] {
            [b'/', b'*', ..] => {
                depth += 1;
                length += 2;
            }
            [b'*', b'/', ..] => {
                depth -= 1;
                length += 2;
            }
            _ => length += 1,
        }
    }
    length
}

/// What a backslash before a quote does.
#[derive(Clone, Copy, PartialEq)]
enum Backslash {
    /// In `E'…'`, the quote is part of the string.
    Escapes,
    /// Otherwise a setting of the server, or an `E` on an earlier line, decides whether the quote ends the string.
    Ambiguous,
}

fn string_length(sql: &[u8], backslash: Backslash) -> usize {
    let mut length = 1;

    loop {
        length += match sql[length..] {
            [b'\'', b'\'', ..] | [b'\\', b'\\', ..] => 2,
            [b'\\', b'\'', ..] if backslash == Backslash::Escapes => 2,
            [] | [b'\\', b'\'', ..] => return sql.len(),
            [b'\'', ..] => return length + 1,
            _ => 1,
        };
    }
}

/// Measures a string such as `$body$ … $body$`, which ends with the same delimiter with which it begins.
fn dollar_string_length(sql: &[u8]) -> usize {
    let (delimiter, rest) = sql.split_at(sql.len().min(length_while(sql, is_in_word) + 1));

    let mut windows = rest.windows(delimiter.len());
    match windows.position(|window| window == delimiter) {
        Some(content) => content + 2 * delimiter.len(),
        None => sql.len(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_and_their_lists_become_one_token() {
        for (sql, expected) in [
            ("a = -1.5 /* b /* c */ */ -- d\n\"e f\"", "a = ? \"e f\""),
            ("in ($1, null, E'\\'')", "in ( ? )"),
            ("values (1, 2), (3, 4), (a)", "values ( ? ) , ( a )"),
            ("$x$ $$ $x$ a", "? a"),
            ("'a\\' b", "?"),
        ] {
            let texts = Vec::from_iter(tokens(sql.as_bytes()).into_iter().map(Token::text));

            assert_eq!(texts.join(" "), expected);
        }
    }
}
