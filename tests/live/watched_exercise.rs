//! `cluster watch` follows an exercise through all its clusters.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::support::{BINARY, Home, await_that, clean, cluster_in, shown_on_failure};

/// Exercise 4, which has three clusters. It waits at its first prompt.
pub(crate) struct WaitingExercise(Child);

impl WaitingExercise {
    pub(crate) fn start(home: &Path) -> WaitingExercise {
        let mut command = Command::new(BINARY);
        clean(&mut command, home);
        command.stderr(shown_on_failure());
        command.args(["exercise", "4", "--step"]);
        let child = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn();
        let exercise = WaitingExercise(child.expect("the binary"));

        await_that("the first cluster is up", || {
            let status = cluster_in(home, &["status"]).output();
            status.is_ok_and(|output| output.status.success())
        });
        exercise
    }

    /// Presses Enter at each prompt.
    pub(crate) fn finish(mut self) {
        let keyboard = self.0.stdin.as_mut().expect("its input");
        keyboard.write_all(&[b'\n'; 100]).expect("to type");
        assert!(self.0.wait().expect("our child").success());
    }
}

impl Drop for WaitingExercise {
    fn drop(&mut self) {
        // The process has ended already, unless the test has failed.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn lines_go_on_in_the_next_cluster_and_end_with_the_exercise() {
    let home = Home::new();
    let exercise = WaitingExercise::start(home.path());

    let mut command = Command::new(BINARY);
    clean(&mut command, home.path());
    command.stderr(shown_on_failure());
    command.args(["watch", "--json"]).stdout(Stdio::piped());
    let mut watch = command.spawn().expect("the binary");
    let output = BufReader::new(watch.stdout.take().expect("its output"));
    let lines = output.lines().map(|line| line.expect("text"));
    let mut lines = lines.map(|line| line.parse::<Value>().expect("JSON"));
    assert_eq!(lines.next().expect("the status")["name"], "exercise");

    exercise.finish();
    let events: Vec<Value> = lines.collect();
    assert_eq!(watch.wait().expect("our child").code(), Some(0));

    let count = |name: &str| events.iter().filter(|line| line["event"] == name).count();
    assert_eq!(count("stopping"), 3, "{events:?}");
    assert!(events.iter().all(|line| line["event"].is_string()));
}
