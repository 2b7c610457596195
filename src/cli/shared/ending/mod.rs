//! The one way in which a checker ends.
//!
//! A checker hands a [`Summary`] to [`Ending::report`], or one for each of its input files. That function masks the
//! secrets, and prints the text or the JSON. An error takes the place of a summary, and is unknown. When the checker
//! returns, [`judge`] writes the JUnit file, prints the last line, and gives the exit code. All of these follow from
//! the records.

mod junit_file;

use std::cell::{Cell, RefCell};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anstyle::AnsiColor;
use clap::{Args, ValueHint};
use serde::Serialize;
use serde_json::{Value, json};

pub(crate) use junit_file::refuse;

use crate::base::event::event_text::Lang;
use crate::base::secrets::mask_passwords;
use crate::base::text::join;
use crate::cli::shared::files::Files;
use crate::cli::shared::report::{FAILED, INTERRUPTED, REPEAT, UNKNOWN};
use crate::cli::shared::{CliError, GlobalArgs, notices, out, output_file};
use crate::external::grade::overload;
use crate::external::launch::Launch;
use crate::front::views::junit::{self, TestCase};
use crate::model::wire::programs::Networking;
use crate::model::wire::subject::StoreUnderTest;
use crate::os::process;
use crate::trials::record::{Claim, Finding, Record, Verdict};

/// Exit code: the command line names something that the checker cannot use.
pub(crate) const USAGE: u8 = 2;
const INTERRUPTION: &str = "the command was interrupted";
/// An error that comes sooner is no timeout.
const MIN_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Args, Clone)]
pub(crate) struct JunitArg {
    /// Also write the results as JUnit XML
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    junit: Option<PathBuf>,
}

/// What all checkers have in common. Their own reports are in `text` and `json`.
pub(crate) struct Summary {
    pub(crate) name: String,
    pub(crate) record: Record,
    /// The report above its last line.
    pub(crate) text: String,
    pub(crate) json: Value,
    /// The values of the JSON field `verdict` for passed, failed and unknown.
    pub(crate) json_verdicts: [&'static str; 3],
    /// Names a JSON field that has the result as true, false or null.
    pub(crate) json_flag: Option<&'static str>,
    /// A busy machine can make the result unknown.
    pub(crate) is_real_time: bool,
    /// A limit that only a pass has to state.
    pub(crate) not_tried: Option<String>,
    /// What failed beside the verdict, such as a page that could not be written.
    pub(crate) errors: Vec<CliError>,
}

impl Summary {
    pub(crate) fn new(
        name: String,
        record: Record,
        text: String,
        json: &impl Serialize,
    ) -> Summary {
        Summary {
            name,
            record,
            text,
            json: json!(json),
            json_verdicts: ["passed", "failed", "unknown"],
            json_flag: None,
            is_real_time: false,
            not_tried: None,
            errors: Vec::new(),
        }
    }

    fn add_line(&mut self, line: &str) {
        if self.text.is_empty() {
            self.text = format!("  {line}");
            return;
        }

        let again = self.text.rfind(&format!("\n{REPEAT}"));
        let end = again.unwrap_or(self.text.len());
        self.text.insert_str(end, &format!("\n  {line}"));
    }

    /// Adds every field of the JSON that states the result.
    fn complete_json(&mut self) {
        let Summary { record, json, .. } = self;
        let verdict = record.verdict();

        json["result"] = json!(verdict);
        json["reason"] = json!(record.reason());
        json["verdict"] = json!(verdict.choose(self.json_verdicts));
        if let Some(name) = self.json_flag {
            json[name] = json!(verdict.choose([Some(true), Some(false), None]));
        }

        // `grade` has a field of this name for its own checks.
        if json.get("checks").is_none() {
            json["checks"] = record.to_json();
        }
    }
}

/// An input that has its verdict.
struct Judged {
    name: String,
    record: Record,
    text: String,
    last_line: String,
    took: Duration,
}

impl Judged {
    fn report(&self) -> String {
        let report = format!("{}\n{}", self.text, self.last_line);
        report.trim_start_matches('\n').to_owned()
    }
}

pub(crate) struct Ending<'a> {
    global: &'a GlobalArgs,
    /// Their secrets are masked.
    launches: RefCell<Vec<Launch>>,
    /// Which network a Compose project has, and the line that says so.
    network: RefCell<Option<(Networking, String)>>,
    suite: RefCell<String>,
    inputs: Cell<usize>,
    judged: RefCell<Vec<Judged>>,
    /// When the work for the next summary began.
    since: Cell<Instant>,
    /// The exit code of a wrong input or a missing cluster, which outranks every verdict.
    refusal: Cell<Option<u8>>,
}

/// Runs the checker called `name`, unless one of its `files` would replace another.
pub(crate) fn judge(
    name: &str,
    JunitArg { junit }: &JunitArg,
    files: &Files,
    global: &GlobalArgs,
    work: impl FnOnce(&Ending) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let suite = format!("cluster {name}");
    let begun = junit
        .as_ref()
        .map(|file| junit_file::begin(file, &suite, files));
    let junit = junit.as_ref().filter(|_| matches!(begun, Some(Ok(()))));
    let ready = begun.unwrap_or(Ok(())).and_then(|()| files.check());

    let ending = Ending {
        global,
        launches: RefCell::default(),
        network: RefCell::default(),
        suite: RefCell::new(suite),
        inputs: Cell::new(1),
        judged: RefCell::default(),
        since: Cell::new(Instant::now()),
        refusal: Cell::new(None),
    };
    if let Err(error) = ready.and_then(|()| work(&ending)) {
        ending.fail("run", error);
    }
    process::left_behind().into_iter().for_each(notices::notify);

    // `run --check` only reads its files.
    if ending.judged.borrow().is_empty() {
        return Ok(());
    }

    let mut total = ending.total();
    if let Some(file) = junit {
        ending.note_output(output_file::write(file, &ending.junit()), &mut total);
    }
    if ending.refusal.get().is_none() || ending.inputs.get() > 1 {
        ending.note_output(ending.print_verdict(&total), &mut total);
    }

    match ending.refusal.get().unwrap_or(exit_code(&total)) {
        0 => Ok(()),
        exit => Err(CliError::silent(exit)),
    }
}

fn exit_code(record: &Record) -> u8 {
    match record.verdict() {
        Verdict::Passed => 0,
        Verdict::Failed => FAILED,
        Verdict::Unknown if record.is_interrupted() => INTERRUPTED,
        Verdict::Unknown => UNKNOWN,
    }
}

/// Adds to the reason of an unknown result that the machine is busy, if it is.
fn note_busy_machine(record: &mut Record) {
    if !overload::is_busy_now() {
        return;
    }

    let reason = record.reason();
    let cause = "the machine was busy, which may be the cause";
    record.explain(Verdict::Unknown, format!("{cause}: {reason}"));
}

impl Ending<'_> {
    /// Masks the secrets of `launch` in all later output.
    pub(crate) fn hide_secrets_of(&self, launch: &Launch) {
        self.launches.borrow_mut().push(launch.clone());
    }

    /// Lets all later results name the network of `store`.
    pub(crate) fn name_network(&self, store: &StoreUnderTest, lang: Lang) {
        self.network
            .replace(store.network().zip(store.describe_network(lang)));
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        let judged = self.judged.borrow();
        judged.iter().any(|judged| judged.record.is_interrupted())
    }

    /// With several, each input gets a line with its verdict, before the last line sums them up.
    pub(crate) fn expect_inputs(&self, count: usize) {
        self.inputs.set(count);
    }

    pub(crate) fn name_suite(&self, name: String) {
        self.suite.replace(name);
    }

    /// A command that repeats a run was masked word by word, so that it still names its files.
    pub(crate) fn mask(&self, text: &str) -> String {
        let launches = self.launches.borrow();
        let mask = |line: &str| match line.starts_with(REPEAT) {
            true => line.to_owned(),
            false => (launches.iter()).fold(mask_passwords(line), |line, it| it.mask(&line)),
        };
        join(text.split('\n').map(mask), "\n")
    }

    fn mask_json(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.mask(text),
            Value::Array(values) => values.iter_mut().for_each(|it| self.mask_json(it)),
            Value::Object(fields) => (fields.iter_mut())
                .filter(|(name, _)| !["again", "repeat"].contains(&name.as_str()))
                .for_each(|(_, it)| self.mask_json(it)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    /// Prints `summary`, and keeps its record.
    pub(crate) fn report(&self, mut summary: Summary) {
        let mut errors = std::mem::take(&mut summary.errors);
        errors.retain(|error| !error.is_broken_pipe());
        for error in &errors {
            self.note_error(error, &mut summary.record);
        }

        if summary.is_real_time && summary.record.may_lack_time() {
            note_busy_machine(&mut summary.record);
        }
        if let Some((network, line)) = &*self.network.borrow() {
            summary.add_line(line);
            summary.json["network"] = json!(network);
        }
        if let Some(limit) = summary.not_tried.take()
            && summary.record.has_passed()
        {
            summary.add_line(&limit);
            summary.json["notTried"] = json!(limit);
        }

        let printed = self.print(&mut summary);
        for error in errors {
            self.prepare(error).print(self.global.json);
        }
        self.note_output(printed, &mut summary.record);
        self.keep(summary.name, summary.record, summary.text);
    }

    fn print(&self, summary: &mut Summary) -> Result<(), CliError> {
        if self.global.json {
            summary.complete_json();
            self.mask_json(&mut summary.json);
            return out::print_json(&summary.json);
        }

        if !summary.text.is_empty() {
            out::print(&self.mask(&summary.text))?;
        }
        if self.inputs.get() > 1 {
            self.print_verdict(&summary.record)?;
        }
        Ok(())
    }

    fn print_verdict(&self, record: &Record) -> Result<(), CliError> {
        if self.global.json {
            return Ok(());
        }

        let colours = [AnsiColor::Green, AnsiColor::Red, AnsiColor::Yellow];
        out::print_in(record.verdict().choose(colours), &self.last_line(record))
    }

    /// A secret must be masked before the line is cut.
    fn last_line(&self, record: &Record) -> String {
        record.verdict().line(&self.mask(&record.reason()))
    }

    /// Prints an error of the input `name`, and keeps it like a summary. The checker may go on with its next input.
    pub(crate) fn fail(&self, name: &str, error: CliError) {
        let error = self.prepare(error);
        error.print(self.global.json);

        let mut record = Record::default();
        self.note_error(&error, &mut record);
        if error.exit() == FAILED && self.since.get().elapsed() > MIN_TIMEOUT {
            note_busy_machine(&mut record);
        }
        self.keep(name.to_owned(), record, error.line());
    }

    fn prepare(&self, error: CliError) -> CliError {
        let is_interrupted = error.exit() == INTERRUPTED;
        let error = error.for_target(self.global, &[]).of_judge();

        error.map_message(|text| match text {
            // A person sees the last line, but a program needs an object.
            "" if self.global.json && is_interrupted => INTERRUPTION.to_owned(),
            text => self.mask(text),
        })
    }

    /// An error never has the exit code of a failed verdict.
    fn note_error(&self, error: &CliError, record: &mut Record) {
        match error.exit() {
            INTERRUPTED => return record.interrupt(INTERRUPTION),
            FAILED | UNKNOWN => {}
            refusal => self.refusal.set(Some(refusal)),
        }
        record.require(Claim::Execution, Finding::unobserved(error.line()));
    }

    /// If a part of the output is missing, the command as a whole has not passed.
    fn note_output(&self, written: Result<(), CliError>, record: &mut Record) {
        if let Err(error) = CliError::ignore_broken_pipe(written) {
            record.require(Claim::Execution, Finding::unobserved(error.line()));
            self.prepare(error).print(self.global.json);
        }
    }

    fn keep(&self, name: String, record: Record, text: String) {
        let took = self.since.replace(Instant::now()).elapsed();
        self.judged.borrow_mut().push(Judged {
            name,
            last_line: self.last_line(&record),
            record,
            text,
            took,
        });
    }

    /// Returns the record of all inputs together.
    fn total(&self) -> Record {
        let all = self.judged.borrow();
        let files = self.inputs.get();
        if let ([only], 1) = (&all[..], files) {
            return only.record.clone();
        }

        let mut total = Record::default();
        for Judged { name, record, .. } in all.iter() {
            let why = match record.reason() {
                reason if reason.starts_with(name) => reason,
                reason => format!("{name}: {reason}"),
            };
            total.require(Claim::Part, Finding::of_part(record.verdict(), why));
        }
        if self.is_interrupted() {
            total.interrupt(INTERRUPTION);
        }

        let verdict = total.verdict();
        let first = total.reason();
        let [failed, unknown] = [Verdict::Failed, Verdict::Unknown].map(|wanted| {
            let alike = all.iter().filter(|input| input.record.verdict() == wanted);
            alike.count()
        });

        let reason = match (verdict, unknown) {
            (Verdict::Passed, _) => format!("all {files} files passed"),
            (Verdict::Failed, 0) => format!("{failed} of {files} files failed; {first}"),
            (Verdict::Failed, _) => {
                format!("{failed} of {files} files failed, and {unknown} got no verdict; {first}")
            }
            (Verdict::Unknown, _) => format!("no verdict for {unknown} of {files} files; {first}"),
        };
        total.explain(verdict, reason);
        total
    }

    fn junit(&self) -> String {
        let all = self.judged.borrow();
        let masked = |case: TestCase| TestCase {
            name: self.mask(&case.name),
            message: self.mask(&case.message),
            details: self.mask(&case.details),
            ..case
        };
        let cases = Vec::from_iter(all.iter().flat_map(junit_file::cases).map(masked));

        let report = self.mask(&join(all.iter().map(Judged::report), "\n"));
        let warnings = self.mask(&notices::all().join("\n"));
        junit::document(&self.suite.borrow(), &cases, &report, &warnings)
    }
}
