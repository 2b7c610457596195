//! Opens the input of `import` as UTF-8 without a byte order mark, and reads its beginning ahead to tell its format.
//!
//! The input is UTF-8, or what its mark says: PowerShell and Excel write UTF-16. UTF-8 passes as it is, so that the reader
//! of each format can name the line that is damaged.
//!
//! The readers of JSON and CSV would collect a value of any size. So the input fails when a [`Budget`] of bytes is
//! spent, and each key renews the budget.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::Path;
use std::rc::Rc;

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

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

        let encoding = Encoding::for_bom(&beginning).map_or(UTF_8, |(encoding, _)| encoding);
        if encoding != UTF_8 {
            let whole = BufReader::new(Cursor::new(beginning).chain(source));
            source = Box::new(Decoded::new(whole, encoding));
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
            file: opened.regular_file.filter(|_| encoding == UTF_8),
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

/// Converts a stream to UTF-8. Damaged text is an error, because a substitute for a character would change a value.
struct Decoded<R> {
    source: R,
    decoder: Decoder,
    unread: Cursor<String>,
    has_ended: bool,
}

impl<R: BufRead> Decoded<R> {
    fn new(source: R, encoding: &'static Encoding) -> Decoded<R> {
        Decoded {
            source,
            decoder: encoding.new_decoder_without_bom_handling(),
            unread: Cursor::default(),
            has_ended: false,
        }
    }

    fn decode_more(&mut self) -> io::Result<String> {
        let bytes = self.source.fill_buf()?;
        self.has_ended = bytes.is_empty();

        let mut text = String::with_capacity(BEGINNING_BYTES);
        let decoder = &mut self.decoder;
        let (result, length) =
            decoder.decode_to_string_without_replacement(bytes, &mut text, self.has_ended);
        self.source.consume(length);

        if let DecoderResult::Malformed(..) = result {
            let message = "its UTF-16 is damaged; save the file as UTF-8";
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        Ok(text)
    }
}

impl<R: BufRead> Read for Decoded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // A pipe may deliver less than one character.
        while self.unread.fill_buf()?.is_empty() && !self.has_ended {
            self.unread = Cursor::new(self.decode_more()?);
        }
        self.unread.read(buffer)
    }
}
