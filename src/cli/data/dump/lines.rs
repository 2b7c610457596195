//! Reads the lines of an export in bounded memory, and more than once.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek};
use std::path::Path;

use super::is_standard_stream;
use crate::base::text::{cut, format_number};
use crate::cli::shared::CliError;
use crate::model::wire::dump::{Entry, MAX_ENTRY_BYTES};

const BYTE_ORDER_MARK: &str = "\u{feff}";

pub(super) struct Lines {
    pub(super) name: String,
    reader: BufReader<Box<dyn Read>>,
    /// What `again` reads: the file itself, or the copy of a pipe.
    file: File,
    buffer: Vec<u8>,
    number: u64,
    has_stopped: bool,
}

pub(super) struct Line {
    pub(super) number: u64,
    pub(super) bytes: usize,
    pub(super) entry: Result<Entry, String>,
}

/// Copies what it reads.
struct Tee<R>(R, File);

impl<R: Read> Read for Tee<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read(buffer)?;
        io::Write::write_all(&mut self.1, &buffer[..length]).map_err(no_copy)?;
        Ok(length)
    }
}

fn no_copy(error: io::Error) -> io::Error {
    io::Error::other(format!("cannot keep a copy in TMPDIR: {error}"))
}

fn with_copy(pipe: impl Read + 'static) -> io::Result<(Box<dyn Read>, File)> {
    let copy = tempfile::tempfile().map_err(no_copy)?;
    Ok((Box::new(Tee(pipe, copy.try_clone()?)), copy))
}

fn open_twice(path: &Path) -> io::Result<(Box<dyn Read>, File)> {
    if is_standard_stream(path) {
        return with_copy(io::stdin());
    }
    let file = File::open(path)?;
    if !file.metadata()?.is_file() {
        return with_copy(file);
    }
    Ok((Box::new(file.try_clone()?), file))
}

impl Lines {
    pub(super) fn open(path: &Path) -> Result<Lines, CliError> {
        let name = if is_standard_stream(path) {
            "stdin".to_owned()
        } else {
            path.display().to_string()
        };
        let (reader, file) = open_twice(path)
            .map_err(|error| CliError::usage(format!("cannot read {name}: {error}")))?;
        Ok(Lines {
            name,
            reader: BufReader::new(reader),
            file,
            buffer: Vec::new(),
            number: 0,
            has_stopped: false,
        })
    }

    /// Starts over. Lines that another program appends to the file from now on are left out.
    pub(super) fn again(&mut self) -> Result<(), CliError> {
        let read_part = self.file.try_clone().and_then(|mut file| {
            let length = file.stream_position()?;
            file.rewind()?;
            Ok(file.take(length))
        });
        self.reader = BufReader::new(Box::new(
            read_part.map_err(|error| self.unreadable(&error))?,
        ));
        self.number = 0;
        Ok(())
    }

    /// Returns the next line that is not blank.
    pub(super) fn next(&mut self) -> Result<Option<Line>, CliError> {
        while !self.has_stopped && self.read_line()? {
            let entry = if let Some(why) = self.reason_to_stop() {
                self.has_stopped = true;
                Err(why)
            } else {
                match str::from_utf8(&self.buffer)
                    .map(|text| text.trim_start_matches(BYTE_ORDER_MARK).trim_end())
                {
                    Ok("") => continue,
                    Ok(text) => parse(text),
                    Err(_) => Err("invalid UTF-8; save the file as UTF-8 text".to_owned()),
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

    fn read_line(&mut self) -> Result<bool, CliError> {
        self.buffer.clear();
        self.number += 1;
        let mut limited = self.reader.by_ref().take(MAX_ENTRY_BYTES as u64 + 1);
        let length = limited.read_until(b'\n', &mut self.buffer);
        Ok(length.map_err(|error| self.unreadable(&error))? > 0)
    }

    /// Returns why neither this line nor the following ones can be read.
    fn reason_to_stop(&self) -> Option<String> {
        Some(match self.buffer[..] {
            [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => {
                "the text is UTF-16; save the file as UTF-8".to_owned()
            }
            [0x1f, 0x8b, ..] => {
                "the data is compressed; use: zcat FILE | cluster import".to_owned()
            }
            _ if self.buffer.len() > MAX_ENTRY_BYTES => format!(
                "it is longer than {} bytes",
                format_number(MAX_ENTRY_BYTES as u64)
            ),
            _ => return None,
        })
    }

    fn unreadable(&self, error: &io::Error) -> CliError {
        CliError::system(&format!("cannot read {}", self.name), error)
    }
}

fn parse(line: &str) -> Result<Entry, String> {
    match line.trim_start().chars().next() {
        Some('{') => {}
        Some('[') => {
            return Err("expected an object; to split an array into lines: jq -c '.[]'".to_owned());
        }
        _ => return Err("expected a JSON object".to_owned()),
    }
    serde_json::from_str(line).map_err(|error| {
        if line.contains("}\r{") {
            return "its objects end with CR alone; save the file with LF or CRLF".to_owned();
        }
        if error.is_eof() {
            return "the line ends within its object".to_owned();
        }
        cut(
            &error
                .to_string()
                .replace(" at line 1 column ", " at column "),
            400,
        )
    })
}
