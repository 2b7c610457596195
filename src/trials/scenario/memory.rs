//! Refuses a scenario whose reading would exhaust the memory.
//!
//! The size of the file says little: a long string or comment costs about its length, but a step of 20 bytes costs
//! thousands. So this module estimates the memory from the tokens, before the parser allocates anything.

use toml_parser::Source;
use toml_parser::lexer::TokenKind;

use crate::os::memory;
use crate::trials::scenario::Step;
use crate::trials::scenario::parse_error::{ParseError, line_at};

/// The estimate adds up all stages of reading, so the real peak is lower.
const MAX_BYTES: u64 = 3 << 30;

/// The parser keeps a list of all tokens, and one of their events.
const TOKEN_BYTES: usize = 64;
/// One value in an array or in an inline table.
const ITEM_BYTES: usize = 96;
/// The first allocation of an array.
const ARRAY_BYTES: usize = 256;
/// One node of a B-tree.
const TABLE_BYTES: usize = 1280;
/// The list of the steps doubles as it grows, and is then copied once.
const STEP_BYTES: usize = 3 * size_of::<Step>();

pub(super) fn check(text: &str) -> Result<(), ParseError> {
    let limit = memory::limit().map_or(MAX_BYTES, |limit| limit.min(MAX_BYTES));
    let mut estimate = Estimate::default();

    for token in Source::new(text).lex() {
        estimate.add(token.kind());
        if estimate.bytes > limit {
            return Err(too_large(line_at(text, token.span().start()), limit));
        }
    }
    Ok(())
}

fn too_large(line: usize, limit: u64) -> ParseError {
    let mebibytes = limit >> 20;
    let message = format!(
        "the scenario is too large: its steps and values exceed the limit \
        of {mebibytes} MiB of memory; split it into several scenarios"
    );
    ParseError {
        line,
        key: None,
        message,
    }
}

#[derive(Default)]
struct Estimate {
    bytes: u64,
    /// The number of open brackets and braces.
    depth: usize,
    /// Whether the tokens follow a `=`. Otherwise, a bracket begins the header of a table.
    is_in_value: bool,
    /// Whether the outermost value is an array, as in `step = [{…}]`.
    is_in_list: bool,
    /// The dots of the latest word in a value. Each makes a table if the word is a key, and none if it is a number.
    dots: usize,
}

impl Estimate {
    fn add(&mut self, token: TokenKind) {
        self.bytes += (TOKEN_BYTES + self.cost(token)) as u64;

        if self.depth == 0 {
            self.is_in_list = token == TokenKind::LeftSquareBracket;
        }
        match token {
            TokenKind::LeftSquareBracket | TokenKind::LeftCurlyBracket => self.depth += 1,
            TokenKind::RightSquareBracket | TokenKind::RightCurlyBracket => {
                self.depth = self.depth.saturating_sub(1);
            }
            TokenKind::Dot if self.is_in_value => self.dots += 1,
            TokenKind::Comma => self.dots = 0,
            TokenKind::Equals => {
                self.is_in_value = true;
                self.dots = 0;
            }
            TokenKind::Newline if self.depth == 0 => {
                self.is_in_value = false;
                self.dots = 0;
            }
            _ => {}
        }
    }

    /// Returns the size of what `token` begins.
    fn cost(&self, token: TokenKind) -> usize {
        match token {
            TokenKind::LeftSquareBracket if self.is_in_value => ARRAY_BYTES,
            TokenKind::LeftSquareBracket if self.depth == 0 => TABLE_BYTES,
            // The second bracket of `[[step]]`.
            TokenKind::LeftSquareBracket => STEP_BYTES,
            TokenKind::LeftCurlyBracket if self.is_in_list && self.depth == 1 => {
                TABLE_BYTES + STEP_BYTES
            }
            TokenKind::LeftCurlyBracket => TABLE_BYTES,
            TokenKind::Dot if !self.is_in_value => TABLE_BYTES,
            TokenKind::Equals => self.dots * TABLE_BYTES,
            TokenKind::Comma => ITEM_BYTES,
            _ => 0,
        }
    }
}
