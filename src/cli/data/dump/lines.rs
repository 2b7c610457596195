//! Reads the lines of an export in bounded memory. A bad line does not hide the lines after it.

use std::io::{self, BufRead, Read};

use super::flaw::{Flaw, TOO_LARGE};
use crate::base::text::format_number;
use crate::model::wire::dump::Entry;

/// Each of several joined files may begin with it.
pub(super) const BYTE_ORDER_MARK: char = '\u{feff}';
pub(super) const NOT_UTF_8: &str = "invalid UTF-8; save the file as UTF-8 text";

pub(super) struct Lines<R> {
    reader: R,
    max_bytes: usize,
    buffer: Vec<u8>,
    number: u64,
    has_stopped: bool,
}

pub(super) struct Line {
    pub(super) number: u64,
    pub(super) bytes: usize,
    pub(super) entry: Result<Entry, Flaw>,
}

impl<R: BufRead> Lines<R> {
    /// The first line that is longer than `max_bytes` is the last one.
    pub(super) fn new(reader: R, max_bytes: usize) -> Lines<R> {
        Lines {
            reader,
            max_bytes,
            buffer: Vec::new(),
            number: 0,
            has_stopped: false,
        }
    }

    /// Returns the next line that is not blank.
    pub(super) fn next(&mut self) -> io::Result<Option<Line>> {
        while !self.has_stopped && self.read_line()? {
            let entry = if self.buffer.len() > self.max_bytes {
                self.has_stopped = true;
                let limit = format_number(self.max_bytes as u64);
                Err(Flaw::with_advice(
                    format!("it is longer than {limit} bytes"),
                    TOO_LARGE,
                ))
            } else {
                match str::from_utf8(&self.buffer)
                    .map(|text| text.trim_start_matches(BYTE_ORDER_MARK).trim_end())
                {
                    Ok("") => continue,
                    Ok(text) => parse(text),
                    Err(_) => Err(NOT_UTF_8.to_owned().into()),
                }
            };
            return Ok(Some(Line {
                number: self.number,
                bytes: self.buffer.len(),
                entry,
            }));
        }
        Ok(None)
    }

    fn read_line(&mut self) -> io::Result<bool> {
        self.buffer.clear();
        self.number += 1;
        let mut limited = self.reader.by_ref().take(self.max_bytes as u64 + 1);
        Ok(limited.read_until(b'\n', &mut self.buffer)? > 0)
    }
}

pub(super) fn parse(line: &str) -> Result<Entry, Flaw> {
    if !line.trim_start().starts_with('{') {
        return Err("expected an object in JSON".to_owned().into());
    }

    serde_json::from_str(line).map_err(|error| Flaw::of_line(line, &error))
}
