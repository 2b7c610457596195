//! The first pass of `import`. The reader of a format hands each key to a [`Check`], which collects what is wrong.
//!
//! The second pass always reads the lines of an export: the file itself if it has such lines, and otherwise a
//! temporary file that this pass writes. In that copy, each key stands on the line that has its number in the input.

use std::fmt;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, Take, Write};

use super::format::{self, Format};
use super::guesses::Guesses;
use super::input::{Budget, Input};
use super::repeats::{Repeats, SeenKeys};
use super::sink::Sink;
use super::{Import, etcd, json, sheet};
use crate::base::error_code::ErrorCode;
use crate::base::text::format_count;
use crate::cli::data::dump::flaw::Flaw;
use crate::cli::data::dump::lines::Lines;
use crate::cli::data::dump::progress_of;
use crate::cli::shared::progress::ProgressLine;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::model::wire::dump::{Entry, MAX_ENTRY_BYTES};

/// The check ends after this many bad keys.
const MAX_PROBLEMS: usize = 10;

/// What the numbers of an input count, from 1.
#[derive(Clone, Copy)]
pub(super) enum Unit {
    Line,
    Item,
}

impl fmt::Display for Unit {
    fn fmt(&self, to: &mut fmt::Formatter) -> fmt::Result {
        to.write_str(match self {
            Unit::Line => "line",
            Unit::Item => "item",
        })
    }
}

/// Why the check ends before the input does.
pub(super) enum Stop {
    TooManyProblems,
    /// The input as a whole is wrong or ambiguous.
    Refusal {
        cause: String,
        next_step: &'static str,
    },
    Unreadable(io::Error),
    NoCopy(io::Error),
}

impl Stop {
    pub(super) fn refusal(cause: impl Into<String>, next_step: &'static str) -> Stop {
        Stop::Refusal {
            cause: cause.into(),
            next_step,
        }
    }
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Stop {
        if error.kind() == io::ErrorKind::InvalidData {
            let next_step = "look for a quote that is not closed, or for a damaged part of the file; a large value needs a cluster with a larger --max-value";
            return Stop::refusal(error.to_string(), next_step);
        }
        Stop::Unreadable(error)
    }
}

/// Keys in which the check has found no mistake.
pub(super) struct Checked {
    file: File,
    /// Lines that another program appends to the file after the check are left out.
    length: u64,
    pub(super) unit: Unit,
    pub(super) repeats: Repeats,
    pub(super) guessed_cells: u64,
}

impl Checked {
    /// Reads the keys from the beginning.
    pub(super) fn lines(&self) -> io::Result<Lines<BufReader<Take<&File>>>> {
        let mut file = &self.file;
        file.rewind()?;

        // In the copy, an escape takes up to six bytes for one.
        let reader = BufReader::new(file.take(self.length));
        Ok(Lines::new(reader, 7 * MAX_ENTRY_BYTES))
    }
}

enum SecondPass {
    SameFile(File),
    Copy(BufWriter<File>),
}

pub(super) struct Check<'a> {
    sink: &'a Sink,
    global: &'a GlobalArgs,
    progress: ProgressLine<'a>,
    budget: Budget,
    second_pass: SecondPass,
    unit: Unit,
    total: u64,
    /// The number of the latest key.
    number: u64,
    seen: SeenKeys,
    pub(super) guesses: Guesses,
    problems: Problems,
}

#[derive(Default)]
struct Problems {
    rows: Vec<String>,
    /// The first advice that one of them has.
    advice: Option<&'static str>,
}

/// Reads all of `input`.
pub(super) fn run(
    input: Input,
    name: &str,
    args: &Import,
    sink: &Sink,
    global: &GlobalArgs,
) -> Result<Checked, CliError> {
    let beginning = &input.beginning;
    let format = args.format.unwrap_or_else(|| Format::of(beginning));
    let is_indented = format::is_indented(beginning);
    let failure = |problems, stop| failure(name, format, problems, stop);

    if args.string && format != Format::Csv && !beginning.trim_ascii().is_empty() {
        return Err(no_cells(name));
    }

    let unit = match format {
        Format::Lines if !is_indented => Unit::Line,
        Format::Csv => Unit::Line,
        _ => Unit::Item,
    };
    let second_pass = match input.file {
        Some(file) if format == Format::Lines && !is_indented => SecondPass::SameFile(file),
        _ => SecondPass::Copy(BufWriter::new(tempfile::tempfile().map_err(no_copy)?)),
    };
    let mut check = Check {
        sink,
        global,
        progress: progress_of(global),
        budget: input.budget,
        second_pass,
        unit,
        total: 0,
        number: 0,
        seen: SeenKeys::default(),
        guesses: Guesses::default(),
        problems: Problems::default(),
    };

    let is_chosen = args.format.is_some();
    let read = format::check_is_text(beginning).and_then(|()| match format {
        Format::Lines if is_indented => json::read_entries(input.text, &mut check),
        Format::Lines => read_lines(input.text, &mut check),
        Format::Array => json::read_array(input.text, &mut check),
        Format::Object => json::read_object(input.text, is_chosen, &mut check),
        Format::Etcd => etcd::read(input.text, beginning, is_chosen, &mut check),
        Format::Csv => sheet::read(input.text, beginning, args.string, &mut check),
    });
    if read.is_err() || !check.problems.rows.is_empty() {
        return Err(failure(check.problems, read.err()));
    }

    check
        .finish()
        .map_err(|stop| failure(Problems::default(), Some(stop)))
}

fn read_lines(text: impl BufRead, check: &mut Check) -> Result<(), Stop> {
    let mut lines = Lines::new(text, check.sink.max_entry_bytes());
    while let Some(line) = lines.next()? {
        check.add(line.number, line.entry)?;
    }
    Ok(())
}

impl Check<'_> {
    /// Takes the next key, or the reason why it cannot be read.
    pub(super) fn add(&mut self, number: u64, entry: Result<Entry, Flaw>) -> Result<(), Stop> {
        self.budget.renew();
        self.total += 1;
        self.progress
            .show(|| format!("checked {} so far", format_count(self.total, "key", "keys")));

        match entry.and_then(|entry| self.sink.check(&entry).map(|()| entry)) {
            Ok(entry) => self.keep(number, &entry).map_err(Stop::NoCopy),
            Err(_) if self.problems.rows.len() == MAX_PROBLEMS => Err(Stop::TooManyProblems),
            Err(flaw) => {
                let row = format!("{} {number}: {}", self.unit, flaw.why);
                self.problems.rows.push(row);
                self.problems.advice = self.problems.advice.or(flaw.advice);
                Ok(())
            }
        }
    }

    /// Takes the next key of an input that has no lines to count.
    pub(super) fn add_item(&mut self, entry: Result<Entry, Flaw>) -> Result<(), Stop> {
        self.add(self.total + 1, entry)
    }

    pub(super) fn note(&self, text: &str) {
        out::note(self.global, text);
    }

    fn keep(&mut self, number: u64, entry: &Entry) -> io::Result<()> {
        // Two rows share a line if a sheet mixes CR and LF, but each key needs a number of its own.
        let skipped_lines = number.saturating_sub(self.number + 1);
        self.number += skipped_lines + 1;
        self.seen.add(&entry.key, self.number);

        let SecondPass::Copy(copy) = &mut self.second_pass else {
            return Ok(());
        };
        for _ in 0..skipped_lines {
            copy.write_all(b"\n")?;
        }
        serde_json::to_writer(&mut *copy, entry)?;
        copy.write_all(b"\n")
    }

    fn finish(self) -> Result<Checked, Stop> {
        let mut file = match self.second_pass {
            SecondPass::SameFile(file) => file,
            SecondPass::Copy(copy) => copy
                .into_inner()
                .map_err(|error| Stop::NoCopy(error.into_error()))?,
        };
        let checked = Checked {
            length: file.stream_position()?,
            file,
            unit: self.unit,
            repeats: self.seen.into_repeats(),
            guessed_cells: self.guesses.count,
        };

        // This clears the line of the terminal for the notes.
        drop(self.progress);
        let repeats = checked.repeats.note(checked.lines()?, self.unit)?;
        for note in [repeats, self.guesses.note()].into_iter().flatten() {
            out::note(self.global, &note);
        }
        Ok(checked)
    }
}

fn no_cells(name: &str) -> CliError {
    let message = format!(
        "nothing was imported from {name}: --string is for the cells of a sheet, and this is JSON"
    );
    CliError::usage(message).hint("leave out --string; in JSON, a value in quotes is a string")
}

fn no_copy(error: io::Error) -> CliError {
    CliError::system("cannot keep a copy in TMPDIR", &error)
        .hint("set TMPDIR to a directory that has room")
}

fn failure(name: &str, format: Format, problems: Problems, stop: Option<Stop>) -> CliError {
    let mut hint = problems.advice.unwrap_or(advice(format));
    let mut problems = problems.rows;
    match stop {
        None => {}
        Some(Stop::TooManyProblems) => problems.push("and more".to_owned()),
        Some(Stop::Refusal { cause, next_step }) => {
            problems.push(cause);
            hint = next_step;
        }
        Some(Stop::Unreadable(error)) => {
            return CliError::system(&format!("cannot read {name}"), &error);
        }
        Some(Stop::NoCopy(error)) => return no_copy(error),
    }

    let problems = problems.join("\n  ");
    let message = format!("nothing was imported from {name}:\n  {problems}");
    CliError::new(ErrorCode::InvalidInput, message).hint(hint)
}

fn advice(format: Format) -> &'static str {
    match format {
        Format::Lines => {
            r#"correct or remove these lines; a line looks like {"key":"name","value":"Alice"}"#
        }
        Format::Array => {
            r#"correct or remove these items; an item looks like {"key":"name","value":"Alice"}"#
        }
        Format::Object => "correct or remove these fields",
        Format::Etcd => "read etcd again without these keys, or import into a cluster of etcd",
        Format::Csv => "correct or remove these rows",
    }
}
