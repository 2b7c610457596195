//! Writes test results as JUnit XML, which CI services read.

use std::collections::HashSet;
use std::time::Duration;

use crate::base::text::join;
use crate::front::views::lanes;

pub(crate) struct TestCase {
    pub(crate) name: String,
    pub(crate) took: Duration,
    pub(crate) outcome: Outcome,
    /// Why the case did not pass, in one line.
    pub(crate) message: String,
    pub(crate) details: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Passed,
    Failure,
    /// The case reached no verdict.
    Error,
    Skipped,
}

/// Returns a document with one suite. It is well-formed whatever the texts contain.
pub(crate) fn document(suite: &str, cases: &[TestCase], report: &str, warnings: &str) -> String {
    let count = |outcome| cases.iter().filter(|case| case.outcome == outcome).count();
    let suite = escape(suite);
    let totals = format!(
        r#"name="{suite}" tests="{}" failures="{}" errors="{}" time="{:.3}""#,
        cases.len(),
        count(Outcome::Failure),
        count(Outcome::Error),
        cases
            .iter()
            .map(|case| case.took)
            .sum::<Duration>()
            .as_secs_f64(),
    );
    let skipped = count(Outcome::Skipped);
    let named = cases.iter().zip(unique_names(cases));
    let cases = String::from_iter(named.map(|(case, name)| element(&suite, &name, case)));
    let (out, err) = (output("system-out", report), output("system-err", warnings));
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {totals}>\n  \
        <testsuite {totals} skipped=\"{skipped}\">\n{cases}{out}{err}  </testsuite>\n</testsuites>\n"
    )
}

/// Of several cases with one name, GitLab keeps only the first. So the later ones get a number.
fn unique_names(cases: &[TestCase]) -> Vec<String> {
    let mut taken = HashSet::new();
    let mut names = Vec::new();

    for case in cases {
        let mut name = case.name.clone();
        let mut number = 1;
        while !taken.insert(name.clone()) {
            number += 1;
            name = format!("{} ({number})", case.name);
        }
        names.push(name);
    }
    names
}

fn element(suite: &str, name: &str, case: &TestCase) -> String {
    let (name, time) = (escape(name), case.took.as_secs_f64());
    let start = format!(r#"    <testcase classname="{suite}" name="{name}" time="{time:.3}""#);
    let tag = match case.outcome {
        Outcome::Passed if case.details.is_empty() => return format!("{start}/>\n"),
        Outcome::Passed => {
            let out = output("system-out", &case.details);
            return format!("{start}>\n  {out}    </testcase>\n");
        }
        Outcome::Failure => "failure",
        Outcome::Error => "error",
        Outcome::Skipped => "skipped",
    };
    let message = escape(&case.message);
    let details = join(case.details.lines().map(escape), "\n");
    format!("{start}>\n      <{tag} message=\"{message}\">{details}</{tag}>\n    </testcase>\n")
}

fn output(tag: &str, text: &str) -> String {
    match text.trim() {
        "" => String::new(),
        _ => format!(
            "    <{tag}>{}</{tag}>\n",
            join(text.lines().map(escape), "\n")
        ),
    }
}

/// XML forbids two characters that HTML tolerates.
fn escape(line: &str) -> String {
    lanes::escape(&line.replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}"))
}
