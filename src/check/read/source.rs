//! The position of a parser in the text of a history.

use crate::check::history::ParseError;

pub(super) const MAX_EVENT_BYTES: usize = 16 << 20;

pub(super) fn event_too_long(line: usize) -> ParseError {
    let message = format!(
        "an event has more than {MAX_EVENT_BYTES} bytes; record a hash in place of a large value"
    );
    ParseError::new(line, message)
}

pub(super) struct Source<'a> {
    pub(super) rest: &'a str,
    /// The line on which `rest` begins.
    pub(super) line: usize,
}

impl<'a> Source<'a> {
    pub(super) fn new(text: &'a str) -> Source<'a> {
        Source {
            rest: text,
            line: 1,
        }
    }

    /// Returns as much text as one event may take. A parser that sees no more needs bounded time and memory.
    pub(super) fn window(&self) -> &'a str {
        let ends = (0..=self.rest.len().min(MAX_EVENT_BYTES)).rev();
        let mut windows = ends.filter_map(|end| self.rest.get(..end));
        windows.next().unwrap_or_default()
    }

    pub(super) fn advance(&mut self, bytes: usize) {
        let (parsed, rest) = self.rest.split_at(bytes);
        self.line += parsed.matches('\n').count();
        self.rest = rest;
    }

    /// Returns the error for a parser that reached the end of its window within an event.
    pub(super) fn unfinished(&self) -> ParseError {
        if self.rest.len() > MAX_EVENT_BYTES {
            return event_too_long(self.line);
        }
        let message = "the text ends within an event or a list that is open here; complete it, or remove the last event";
        ParseError::new(self.line, message)
    }
}
