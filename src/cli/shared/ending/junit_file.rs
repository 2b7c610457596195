//! The file of `--junit`.
//!
//! Before the run, it gets an error, so that no earlier result outlives a run that is killed. Afterwards it gets a test
//! case for each point or check of a record, and one for the whole record if these do not show its verdict.

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use crate::base::secrets::mask_passwords;
use crate::cli::shared::ending::Judged;
use crate::cli::shared::files::{Files, Output};
use crate::cli::shared::{CliError, output_file};
use crate::front::views::junit::{self, Outcome, TestCase};
use crate::trials::record::{Entry, Finding, Role};

const UNFINISHED: &str =
    "the command has no result: it still runs, or it was interrupted or killed";

pub(super) fn cases(judged: &Judged) -> Vec<TestCase> {
    let record = &judged.record;
    let mut cases = Vec::from_iter(record.entries().iter().filter_map(case_of));

    let outcomes = [Outcome::Passed, Outcome::Failure, Outcome::Error];
    let outcome = record.verdict().choose(outcomes);
    if cases.iter().any(|case| case.outcome == outcome) {
        return cases;
    }

    let took = if cases.is_empty() {
        judged.took
    } else {
        Duration::ZERO
    };
    cases.push(TestCase {
        name: judged.name.clone(),
        took,
        outcome,
        message: judged.last_line.clone(),
        details: judged.report(),
    });
    cases
}

fn case_of(entry: &Entry) -> Option<TestCase> {
    let case = entry.case.as_ref()?;
    let (outcome, message) = match (&entry.finding, entry.role) {
        (Finding::Held(_), _) => (Outcome::Passed, ""),
        (Finding::Violated(witness), _) => (Outcome::Failure, witness.description.as_str()),
        (Finding::NotChecked { why, .. }, Role::Required) => (Outcome::Error, why.as_str()),
        (Finding::NotChecked { why, .. }, _) => (Outcome::Skipped, why.as_str()),
    };

    Some(TestCase {
        name: case.name.clone(),
        took: case.took,
        outcome,
        message: message.to_owned(),
        details: case.details.clone(),
    })
}

pub(super) fn begin(file: &Path, suite: &str, files: &Files) -> Result<(), CliError> {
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
    let case = TestCase {
        name: "run".to_owned(),
        took: Duration::ZERO,
        outcome: Outcome::Error,
        message: message.lines().next().unwrap_or_default().to_owned(),
        details: message.to_owned(),
    };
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
