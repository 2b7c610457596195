//! The one way in which a judge ends.
//!
//! [`judge`] first replaces the JUnit file by one with an error, so that no earlier result outlives a run that is killed.
//! The judge then hands a [`Summary`] to [`Ending::report`], or one for each of its input files. That function masks
//! the secrets, and prints the text or the JSON. When the judge returns, with or without an error, [`judge`] writes the
//! JUnit file and gives the exit code. That code follows from the result, except in the cases of `sim` that
//! `manual/verdicts.md` lists.

use std::cell::RefCell;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args, ValueHint};
use serde::Serialize;
use serde_json::{Value, json};

use crate::base::event::event_text::Lang;
use crate::base::secrets::mask_passwords;
use crate::base::text::join;
use crate::cli::shared::files::{Files, Output};
use crate::cli::shared::report::{BROKEN, INTERRUPTED, REPEAT, UNKNOWN};
use crate::cli::shared::{CliError, GlobalArgs, notices, out, output_file};
use crate::external::launch::Launch;
pub(crate) use crate::external::sweep::result::Verdict;
use crate::front::views::junit::{self, Outcome, TestCase};
use crate::model::wire::programs::Networking;
use crate::model::wire::subject::StoreUnderTest;
use crate::os::process;
use crate::trials::record::{Conclusion, Record};

/// Exit code: the command line names something that the judge cannot use.
pub(crate) const USAGE: u8 = 2;
const INTERRUPTION: &str = "the command was interrupted";
const UNFINISHED: &str =
    "the command has no result: it still runs, or it was interrupted or killed";

#[derive(Args, Clone)]
pub(crate) struct JunitArg {
    /// Also write the results as JUnit XML
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    junit: Option<PathBuf>,
}

/// What all judges have in common. Their own reports are in `text` and `json`.
pub(crate) struct Summary {
    pub(crate) verdict: Verdict,
    pub(crate) is_interrupted: bool,
    /// Only `sim` sets this, for a code that does not follow from its result.
    pub(crate) own_exit: Option<u8>,
    /// Names the only test case of a summary without `cases`.
    pub(crate) name: String,
    /// Begins with the verdict.
    pub(crate) text: String,
    pub(crate) json: Value,
    pub(crate) cases: Vec<TestCase>,
    /// A limit that only a pass has to state.
    pub(crate) not_tried: Option<String>,
    /// What failed beside the verdict, such as a page that could not be written.
    pub(crate) errors: Vec<CliError>,
}

impl Summary {
    pub(crate) fn new(
        verdict: Verdict,
        is_interrupted: bool,
        text: String,
        json: &impl Serialize,
    ) -> Summary {
        Summary {
            verdict,
            is_interrupted,
            own_exit: None,
            name: "all points".to_owned(),
            text,
            json: json!(json),
            cases: Vec::new(),
            not_tried: None,
            errors: Vec::new(),
        }
    }

    /// Returns the summary of a run that has a record, which alone decides its result.
    pub(crate) fn of_record(record: &Record, text: String, json: &impl Serialize) -> Summary {
        let verdict = result_of(record);
        let mut summary = Summary::new(verdict, record.is_interrupted(), text, json);

        summary.json["checks"] = record.to_json();
        summary
    }

    fn exit(&self) -> u8 {
        self.own_exit.unwrap_or(match self.verdict {
            Verdict::Passed => 0,
            Verdict::Failed => BROKEN,
            Verdict::Unknown if self.is_interrupted => INTERRUPTED,
            Verdict::Unknown => UNKNOWN,
        })
    }

    fn add_line(&mut self, line: &str) {
        let end = self
            .text
            .rfind(&format!("\n{REPEAT}"))
            .unwrap_or(self.text.len());
        self.text.insert_str(end, &format!("\n  {line}"));
    }

    /// Returns the cases, with one more if a CI service would otherwise read another verdict from them.
    fn take_cases(&mut self, took: Duration) -> Vec<TestCase> {
        let (mut cases, outcome) = (std::mem::take(&mut self.cases), outcome_of(self.verdict));
        if cases.iter().all(|case| case.outcome != outcome) {
            cases.push(TestCase {
                name: self.name.clone(),
                took: if cases.is_empty() {
                    took
                } else {
                    Duration::ZERO
                },
                outcome,
                message: self.text.lines().next().unwrap_or_default().to_owned(),
                details: self.text.clone(),
            });
        }
        cases
    }
}

pub(crate) fn result_of(record: &Record) -> Verdict {
    match record.conclusion() {
        Conclusion::Passed => Verdict::Passed,
        Conclusion::Failed(..) => Verdict::Failed,
        Conclusion::Unknown(_) => Verdict::Unknown,
    }
}

pub(crate) fn outcome_of(verdict: Verdict) -> Outcome {
    match verdict {
        Verdict::Passed => Outcome::Passed,
        Verdict::Failed => Outcome::Failure,
        Verdict::Unknown => Outcome::Error,
    }
}

pub(crate) struct Ending<'a> {
    global: &'a GlobalArgs,
    /// Their secrets are masked.
    launches: RefCell<Vec<Launch>>,
    /// Which network a Compose project has, and the line that says so.
    network: RefCell<Option<(Networking, String)>>,
    results: RefCell<Results>,
}

struct Results {
    suite: String,
    cases: Vec<TestCase>,
    /// The texts of all summaries.
    text: String,
    exits: Vec<u8>,
    /// When the work for the next summary began.
    since: Instant,
}

/// Runs the judge called `name`, unless one of its `files` would replace another.
pub(crate) fn judge(
    name: &str,
    JunitArg { junit }: &JunitArg,
    files: &Files,
    global: &GlobalArgs,
    work: impl FnOnce(&Ending) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let suite = format!("cluster {name}");
    let begun = junit.as_ref().map(|file| begin(file, &suite, files));
    let junit = junit.as_ref().filter(|_| matches!(begun, Some(Ok(()))));
    let ready = begun.unwrap_or(Ok(())).and_then(|()| files.check());
    let ending = Ending {
        global,
        launches: RefCell::default(),
        network: RefCell::default(),
        results: RefCell::new(Results {
            suite,
            cases: Vec::new(),
            text: String::new(),
            exits: Vec::new(),
            since: Instant::now(),
        }),
    };
    if let Err(error) = ready.and_then(|()| work(&ending)) {
        ending.fail(error);
    }
    process::left_behind().into_iter().for_each(notices::notify);
    let written = junit.map(|file| output_file::write(file, &ending.junit()));
    CliError::after_verdict(ending.exit(), global.json, written)
}

fn begin(file: &Path, suite: &str, files: &Files) -> Result<(), CliError> {
    files.check_one(Output::JUNIT, file)?;
    output_file::check_writable(Some(&file.to_owned()))?;

    // The final result could not replace the early one there.
    if output_file::is_stream(file) {
        return Ok(());
    }
    write_early_error(file, suite, UNFINISHED)
}

/// An earlier result must not stay, even on a full disk: CI would show it as the result of this run.
fn write_early_error(file: &Path, suite: &str, message: &str) -> Result<(), CliError> {
    let document = only_error(suite, message);

    output_file::write(file, &document)
        .or_else(|error| output_file::write_in_place(file, &document).map_err(|_| error))
}

fn only_error(suite: &str, message: &str) -> String {
    let case = TestCase::error("run", message.to_owned());
    junit::document(suite, &[case], "", "")
}

/// Puts `message` into the JUnit file of a judge whose command line is wrong. The word after `--junit` may then be
/// meant as an input, so any other kind of file stays as it is.
pub(crate) fn refuse(name: &str, words: &[OsString], message: &str) {
    let own = words.split(|word| word == "--").next().unwrap_or_default();
    let files = own.iter().enumerate().filter_map(|(at, word)| match word {
        _ if word == "--junit" => own.get(at + 1).map(Path::new),
        _ => word.to_str()?.strip_prefix("--junit=").map(Path::new),
    });
    let is_junit = |text: String| text.is_empty() || text.contains("<testsuite");
    for file in files.filter(|file| !output_file::is_stream(file)) {
        let is_new = !file.exists() && file.extension().is_some_and(|it| it == "xml");
        if is_new || file.is_file() && std::fs::read_to_string(file).is_ok_and(is_junit) {
            // The wrong command line is the error to report.
            let suite = format!("cluster {name}");
            let _ = write_early_error(file, &suite, &mask_passwords(message));
        }
    }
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
        self.results.borrow().exits.contains(&INTERRUPTED)
    }

    pub(crate) fn name_suite(&self, name: String) {
        self.results.borrow_mut().suite = name;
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

    /// Prints `summary`, and keeps it for the JUnit file and the exit code.
    pub(crate) fn report(&self, mut summary: Summary) {
        let mut errors = std::mem::take(&mut summary.errors);
        errors.retain(|error| !error.is_broken_pipe());
        let is_passed = summary.verdict == Verdict::Passed;
        if let Some((network, line)) = &*self.network.borrow() {
            summary.add_line(line);
            summary.json["network"] = json!(network);
        }
        if let Some(limit) = summary.not_tried.take().filter(|_| is_passed) {
            summary.add_line(&limit);
            summary.json["notTried"] = json!(limit);
        }
        // A part of the output is missing, so the command as a whole has not passed.
        summary.json["result"] = match is_passed && !errors.is_empty() {
            true => json!(Verdict::Unknown),
            false => json!(summary.verdict),
        };
        let printed = if self.global.json {
            self.mask_json(&mut summary.json);
            out::print_json(&summary.json)
        } else if summary.text.is_empty() {
            Ok(())
        } else {
            out::print(&self.mask(&summary.text))
        };
        errors.extend(CliError::ignore_broken_pipe(printed).err());
        let exit = match summary.exit() {
            0 if !errors.is_empty() => UNKNOWN,
            exit => exit,
        };
        let mut results = self.results.borrow_mut();
        let took = std::mem::replace(&mut results.since, Instant::now()).elapsed();
        results.cases.extend(summary.take_cases(took));
        results.text += &format!("{}\n", summary.text);
        results.exits.push(exit);
        drop(results);

        for error in errors {
            let exit = if error.exit() == USAGE { USAGE } else { exit };
            self.fail_with_own_exit(error.with_exit(exit));
        }
    }

    /// Prints an error, and keeps it like a summary. The judge may go on with its next input.
    ///
    /// The result of an error is unknown, so it never has the exit code of a failed verdict.
    pub(crate) fn fail(&self, error: CliError) {
        let exit = match error.exit() {
            BROKEN => UNKNOWN,
            exit => exit,
        };
        self.fail_with_own_exit(error.with_exit(exit));
    }

    /// Like [`fail`](Ending::fail), for `sim`, whose errors have exit code 1.
    pub(crate) fn fail_with_own_exit(&self, error: CliError) {
        let is_interrupted = error.exit() == INTERRUPTED;
        let error = error.for_target(self.global, &[]).of_judge();
        let error = error.map_message(|text| match text {
            // A person has seen the Ctrl-C, but a program needs a result.
            "" if self.global.json && is_interrupted => INTERRUPTION.to_owned(),
            text => self.mask(text),
        });
        let message = match error.exit() {
            INTERRUPTED if error.line().is_empty() => INTERRUPTION.to_owned(),
            _ => error.line(),
        };
        let mut results = self.results.borrow_mut();
        results.cases.push(TestCase::error("run", message));
        results.exits.push(error.exit());
        error.print(self.global.json);
    }

    /// Of several inputs, a wrong one counts most, and then one that failed.
    fn exit(&self) -> u8 {
        let rank = |exit: &u8| {
            [0, UNKNOWN, INTERRUPTED, BROKEN]
                .iter()
                .position(|it| it == exit)
        };
        let exits = &self.results.borrow().exits;
        let worst = exits.iter().max_by_key(|it| rank(it).unwrap_or(usize::MAX));
        worst.copied().unwrap_or(0)
    }

    fn junit(&self) -> String {
        let results = self.results.borrow();
        let masked = |case: &TestCase| TestCase {
            name: self.mask(&case.name),
            message: self.mask(&case.message),
            details: self.mask(&case.details),
            ..*case
        };
        let cases = Vec::from_iter(results.cases.iter().map(masked));
        let warnings = self.mask(&notices::all().join("\n"));
        junit::document(&results.suite, &cases, &self.mask(&results.text), &warnings)
    }
}
