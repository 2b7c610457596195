//! Tests what users need to test their own clients: a cluster for a command, triggers, the sweep, and the interfaces.

mod command;
mod crashtest;
mod crashtest_claims;
mod crashtest_rules;
mod findings;
mod guard;
mod interfaces;
mod library;
mod protocols;
mod servers;
mod sweep;
mod sweep_claims;
mod triggers;
mod url_forms;
mod variables;

use std::path::Path;

use crate::support::{self, Home, cluster_in};

/// Debian's Python, which has the packages that `scripts/test` installs.
const PYTHON: &str = "/usr/bin/python3";

fn file(name: &str) -> String {
    format!(
        "{}/tests/programs/clients/{name}",
        env!("CARGO_MANIFEST_DIR")
    )
}

/// Runs `cluster` in `home`, and returns its standard output and standard error.
fn run(home: &Home, arguments: &[&str], exit: i32) -> (String, String) {
    let mut command = cluster_in(home.path(), arguments);
    let output = command
        .timeout(5 * support::TIMEOUT)
        .current_dir(home.path())
        .output()
        .unwrap();
    let [stdout, stderr] =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert_eq!(output.status.code(), Some(exit), "{stdout}{stderr}");
    (stdout, stderr)
}

fn json(text: &str) -> serde_json::Value {
    serde_json::from_str(text).expect(text)
}

fn files_below(directory: &Path) -> Vec<String> {
    let paths = std::fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    paths
        .flat_map(|path| {
            if path.is_dir() {
                files_below(&path)
            } else {
                vec![path.display().to_string()]
            }
        })
        .collect()
}
