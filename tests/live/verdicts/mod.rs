//! A promise is held only with evidence, in `run`, `chaos` and `sim`.

mod evidence;
mod modes;
mod mutations;
mod steps;
mod summaries;

use serde_json::Value as Json;
use tempfile::TempDir;

use crate::support;

const PASSED: i32 = 0;
const FAILED: i32 = 1;
const UNKNOWN: i32 = 4;

const RAFT: &str = "cluster = { election = 'raft', replication = 'quorum' }";

/// The exit code of a command, and its standard output.
struct Outcome {
    code: i32,
    text: String,
}

impl Outcome {
    #[track_caller]
    fn assert(&self, code: i32, parts: &[&str]) {
        assert_eq!(self.code, code, "{}", self.text);
        support::assert_has_all(&self.text, parts);
    }

    fn json(&self) -> Json {
        serde_json::from_str(&self.text).unwrap_or_else(|error| panic!("{error}: {}", self.text))
    }
}

/// Runs `cluster -q` with the words of `line`. A quoted part is one word.
fn cluster_at(home: &TempDir, line: &str) -> Outcome {
    let mut words = vec!["-q"];
    for (position, part) in line.split('\'').enumerate() {
        match position % 2 {
            0 => words.extend(part.split_whitespace()),
            _ => words.push(part),
        }
    }

    let mut command = support::cluster_in(home.path(), &words);
    let output = command
        .current_dir(home.path())
        .output()
        .expect("the binary");
    let code = output.status.code().expect("an exit code");
    assert_ne!(code, 2, "{}", String::from_utf8_lossy(&output.stderr));

    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    Outcome { code, text }
}

fn cluster(line: &str) -> Outcome {
    cluster_at(&TempDir::new().expect("a directory"), line)
}

fn run_file(text: &str, flags: &str) -> Outcome {
    let home = TempDir::new().expect("a directory");
    std::fs::write(home.path().join("own.toml"), text).expect("a file");

    cluster_at(&home, &format!("run own.toml --seed 1 {flags}"))
}

/// Runs a scenario with the keys of `head`. If that is one line, the first step is in line 4.
fn run(head: &str, steps: &[&str], flags: &str) -> Outcome {
    let steps = Vec::from_iter(steps.iter().map(|step| format!("  {{ {step} }},\n")));
    let text = format!("name = 'own'\n{head}\nstep = [\n{}]\n", steps.concat());

    run_file(&text, flags)
}

fn simulate(head: &str, steps: &[&str]) -> Outcome {
    run(head, steps, "--sim")
}
