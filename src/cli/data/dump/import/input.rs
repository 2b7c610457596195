//! Opens the input of `import` as UTF-8 without a byte order mark, and reads its beginning ahead to tell its format.
//!
//! The readers of JSON and CSV would collect a value of any size. So the input fails when a [`Budget`] of bytes is
//! spent, and each key renews the budget.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::Path;
use std::rc::Rc;

use crate::base::text::format_number;
use crate::cli::data::dump::is_standard_stream;
use crate::cli::data::dump::lines::BYTE_ORDER_MARK;

const BEGINNING_BYTES: usize = 64 << 10;

pub(super) struct Input {
    /// The first bytes of `text`.
    pub(super) beginning: Vec<u8>,
    pub(super) text: BufReader<Box<dyn Read>>,
    pub(super) budget: Budget,
    /// The file, if it can be read again as it is. It shares its position with `text`.
    pub(super) file: Option<File>,
}

/// The import has not read from this input yet.
pub(super) struct Source {
    bytes: Box<dyn Read>,
    regular_file: Option<File>,
}

pub(super) fn open(path: &Path) -> io::Result<Source> {
    if is_standard_stream(path) {
        return Ok(Source {
            bytes: Box::new(io::stdin()),
            regular_file: None,
        });
    }

    let file = File::open(path)?;
    Ok(Source {
        bytes: Box::new(file.try_clone()?),
        regular_file: file.metadata()?.is_file().then_some(file),
    })
}

impl Input {
    pub(super) fn new(opened: Source, max_entry_bytes: usize) -> io::Result<Input> {
        let mut source = opened.bytes;
        let mut beginning = read_beginning(&mut source)?;
        let byte_order = ByteOrder::of(&beginning);
        if let Some(order) = byte_order {
            source = Box::new(Utf16 {
                source: BufReader::new(Cursor::new(beginning).chain(source)),
                order,
                decoded: Cursor::default(),
            });
            beginning = read_beginning(&mut source)?;
        }

        let mark = BYTE_ORDER_MARK.to_string();
        while beginning.starts_with(mark.as_bytes()) {
            beginning.drain(..mark.len());
        }

        let budget = Budget {
            spent: Rc::default(),
            limit: max_entry_bytes,
        };
        let bounded = Bounded {
            source: Cursor::new(beginning.clone()).chain(source),
            budget: budget.clone(),
        };
        Ok(Input {
            beginning,
            text: BufReader::new(Box::new(bounded)),
            budget,
            file: opened.regular_file.filter(|_| byte_order.is_none()),
        })
    }
}

fn read_beginning(source: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut beginning = Vec::new();
    source
        .take(BEGINNING_BYTES as u64)
        .read_to_end(&mut beginning)?;
    Ok(beginning)
}

/// Counts the bytes that were read since the last key.
#[derive(Clone)]
pub(super) struct Budget {
    spent: Rc<Cell<usize>>,
    limit: usize,
}

impl Budget {
    pub(super) fn renew(&self) {
        self.spent.set(0);
    }

    fn spend(&self, bytes: usize) -> io::Result<()> {
        self.spent.set(self.spent.get() + bytes);
        // The readers fill their buffers ahead.
        if self.spent.get() <= self.limit + BEGINNING_BYTES {
            return Ok(());
        }

        let limit = format_number(self.limit as u64);
        let message = format!("a key and its value are longer than {limit} bytes");
        Err(io::Error::new(io::ErrorKind::InvalidData, message))
    }
}

struct Bounded<R> {
    source: R,
    budget: Budget,
}

impl<R: Read> Read for Bounded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.source.read(buffer)?;
        self.budget.spend(length)?;
        Ok(length)
    }
}

#[derive(Clone, Copy)]
enum ByteOrder {
    Little,
    Big,
}

impl ByteOrder {
    /// Recognises UTF-16 by its byte order mark, or by two characters of ASCII.
    fn of(beginning: &[u8]) -> Option<ByteOrder> {
        match beginning {
            [0xff, 0xfe, ..] | [1..=127, 0, 1..=127, 0, ..] => Some(ByteOrder::Little),
            [0xfe, 0xff, ..] | [0, 1..=127, 0, 1..=127, ..] => Some(ByteOrder::Big),
            _ => None,
        }
    }
}

/// Decodes UTF-16, which PowerShell and Excel write. Damaged text is an error, because a substitute for a character
/// would change a value.
struct Utf16<R> {
    source: R,
    order: ByteOrder,
    decoded: Cursor<Vec<u8>>,
}

impl<R: BufRead> Utf16<R> {
    fn next_unit(&mut self) -> io::Result<Option<u16>> {
        if self.source.fill_buf()?.is_empty() {
            return Ok(None);
        }

        let mut bytes = [0; 2];
        self.source.read_exact(&mut bytes).map_err(damaged)?;
        Ok(Some(match self.order {
            ByteOrder::Little => u16::from_le_bytes(bytes),
            ByteOrder::Big => u16::from_be_bytes(bytes),
        }))
    }

    fn decode_more(&mut self) -> io::Result<String> {
        const UNITS: usize = 4096;
        let mut units = Vec::new();
        while let Some(unit) = self.next_unit()? {
            units.push(unit);
            let begins_pair = (0xD800..0xDC00).contains(&unit);
            if units.len() >= UNITS + usize::from(begins_pair) {
                break;
            }
        }

        String::from_utf16(&units).map_err(damaged)
    }
}

impl<R: BufRead> Read for Utf16<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.decoded.fill_buf()?.is_empty() {
            self.decoded = Cursor::new(self.decode_more()?.into_bytes());
        }
        self.decoded.read(buffer)
    }
}

fn damaged(error: impl std::fmt::Display) -> io::Error {
    let message = format!("its UTF-16 is damaged ({error})");
    io::Error::new(io::ErrorKind::InvalidData, message)
}
