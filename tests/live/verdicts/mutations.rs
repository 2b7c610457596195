//! Each `expect` of the shipped scenarios can fail: with a result that did not occur, the run does not pass.

use std::ops::Range;
use std::path::{Path, PathBuf};

use toml::de::{DeTable, DeValue};

use super::{PASSED, run_file};
use crate::scenarios::folder;

const OPERATIONS: [&str; 4] = ["put", "get", "delete", "cas"];

/// The `expect` of one step.
struct Expectation {
    /// Its place in the file.
    span: Range<usize>,
    /// The line in which its step begins.
    line: usize,
    is_read: bool,
}

fn files() -> Vec<PathBuf> {
    let mut files = Vec::new();
    for directory in [folder(), folder().join("lessons")] {
        let entries = std::fs::read_dir(directory).expect("the scenarios");
        files.extend(entries.map(|entry| entry.expect("a file").path()));
    }

    files.retain(|file| file.extension().is_some_and(|it| it == "toml"));
    files
}

/// The simulator cannot run such a scenario.
fn has_sites(text: &str) -> bool {
    let file = DeTable::parse(text).expect("TOML");
    let cluster = file.get_ref().get("cluster");
    cluster.is_some_and(|cluster| cluster.get_ref().get("leaders").is_some())
}

/// The simulator refuses such a scenario, and a live run takes seconds.
fn controls_time(file: &Path) -> bool {
    std::fs::read_to_string(file)
        .expect("a scenario")
        .contains("\ntime = ")
}

fn expectations(text: &str) -> Vec<Expectation> {
    let file = DeTable::parse(text).expect("TOML");
    let steps = file.get_ref().get("step").expect("steps");

    let mut found = Vec::new();
    for step in steps.get_ref().as_array().expect("a list") {
        for name in OPERATIONS {
            let operation = step.get_ref().get(name).map(toml::Spanned::get_ref);
            if let Some(expect) = operation.and_then(|it: &DeValue| it.get("expect")) {
                found.push(Expectation {
                    span: expect.span(),
                    line: text[..step.span().start].matches('\n').count() + 1,
                    is_read: name == "get",
                });
            }
        }
    }
    found
}

/// Returns results that the operation can have, and that its `expect` does not accept.
fn other_results(expectation: &Expectation, text: &str) -> Vec<&'static str> {
    let mut results = if expectation.is_read {
        vec![
            "{ value = \"never written\" }",
            "404",
            "\"refused\"",
            "\"unreachable\"",
        ]
    } else {
        vec![
            "\"done\"",
            "\"unknown\"",
            "\"not-leader\"",
            "\"refused\"",
            "\"unreachable\"",
        ]
    };

    let accepted = &text[expectation.span.clone()];
    results.retain(|result| !accepted.contains(result));
    results
}

/// Tries the first `most` other results of each `expect`, and returns how many runs that took.
fn assert_each_can_fail(files: &[PathBuf], flags: &str, most: usize) -> usize {
    let mut runs = 0;

    for file in files {
        let text = std::fs::read_to_string(file).expect("a scenario");
        if has_sites(&text) {
            continue;
        }

        let report = run_file(&text, &format!("{flags} --json")).json();
        assert_eq!(report["result"], "passed", "{}", file.display());
        let steps = report["steps"].as_array().expect("a list");

        for expectation in expectations(&text) {
            let line = expectation.line;
            let is_played = steps.iter().any(|step| step["line"] == line);

            for result in other_results(&expectation, &text).into_iter().take(most) {
                let mut changed = text.clone();
                changed.replace_range(expectation.span.clone(), result);
                let place = format!("{}:{line} with {result}", file.display());

                if !is_played {
                    assert_is_skipped(&report, line, &place);
                    break;
                }
                assert_ne!(run_file(&changed, flags).code, PASSED, "{place}");
                runs += 1;
            }
        }
    }
    runs
}

/// A step that `only-in` skips cannot fail, so the result must name it.
fn assert_is_skipped(report: &serde_json::Value, line: usize, place: &str) {
    let mut checks = report["checks"].as_array().expect("a list").iter();
    let is_named = checks.any(|check| check["line"] == line && check["result"] == "not-shown");
    assert!(is_named, "{place}");
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn each_expect_fails_with_a_result_that_did_not_occur() {
    let simulated = Vec::from_iter(files().into_iter().filter(|file| !controls_time(file)));

    let runs = assert_each_can_fail(&simulated, "--sim", 1);
    assert!(runs >= 50, "{runs}");
}

#[test]
#[ignore = "takes long"]
fn each_expect_fails_with_every_other_result_at_length() {
    let (live, simulated): (Vec<_>, Vec<_>) =
        files().into_iter().partition(|file| controls_time(file));

    let runs = assert_each_can_fail(&simulated, "--sim", usize::MAX)
        + assert_each_can_fail(&live, "--seed 1", 1);
    assert!(runs >= 150, "{runs}");
}
