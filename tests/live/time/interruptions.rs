//! Other commands during a replay, and Ctrl-C.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use super::{present, stopped};
use crate::support::{BINARY, Up, ask, assert_has, await_that, clean, exit_code, signal};

fn start(up: &Up, line: &str) -> Child {
    let mut command = Command::new(BINARY);
    clean(&mut command, up.home.path());
    command.current_dir(up.home.path()).args(line.split(' '));

    let command = command.stdout(Stdio::null()).stderr(Stdio::piped());
    command.spawn().expect("the binary")
}

fn is_replaying(up: &Up) -> bool {
    let state_file = up.state();
    let control = state_file["control"].as_str().expect("a URL");

    ask(control, "GET", "/api/info", b"")
        .2
        .contains("replaying")
}

/// Returns what an interrupted command has printed.
fn interrupt(command: Child) -> String {
    signal(command.id(), "INT");
    let output = command.wait_with_output().expect("our child");

    assert_eq!(output.status.code(), Some(130), "{output:?}");
    String::from_utf8(output.stderr).expect("text")
}

/// Returns a cluster whose second last action takes a second or more to replay.
fn with_long_step() -> Up {
    let up = Up::stopped(&["--heartbeat=10ms"]);
    let span = if cfg!(unoptimized) { "8s" } else { "1m" };

    up.play(&format!("time step {span}; put name Alice"));
    up
}

fn assert_commands_name_the_replay(up: &Up, why: &str) {
    let lines = [
        "get name",
        "put name Bob",
        "keys",
        "kill 1",
        "save a.sh",
        "ls",
    ];

    for mut command in lines.map(|line| start(up, line)) {
        let mut first_line = String::new();
        let stderr = command.stderr.take().expect("a pipe");
        BufReader::new(stderr)
            .read_line(&mut first_line)
            .expect("text");

        command.kill().expect("our child");
        command.wait().expect("our child");
        assert_has(&first_line, why);
    }
}

#[test]
#[cfg_attr(unoptimized, ignore = "keeps a core busy for seconds")]
fn replay_goes_on_after_ctrl_c_and_each_command_says_so() {
    let up = with_long_step();
    let last = present(&up);

    let back = start(&up, "time back");
    await_that("the replay", || is_replaying(&up));
    assert_commands_name_the_replay(&up, "is going back in time");
    let said = interrupt(back);
    assert_has(&said, "but the undo goes on");
    assert_has(&said, "cluster time forward 1");
    await_that("its end", || !is_replaying(&up));
    assert_eq!(present(&up), last - 1);

    up.play("time back");
    let forward = start(&up, "time forward 2");
    await_that("the replay", || is_replaying(&up));
    assert_commands_name_the_replay(&up, "is going forward in time");
    let said = interrupt(forward);
    assert_has(&said, "but the redo goes on");
    assert_has(&said, "cluster time back 2");
    await_that("its end", || !is_replaying(&up));
    assert_eq!(up.play("get name --from 1"), "Alice");
}

#[test]
fn reader_of_the_log_sees_no_crash_if_down_follows_going_back() {
    let up = stopped(&[]);
    let files = ["out", "err"].map(|name| up.home.path().join(name));
    let [stdout, stderr] = files
        .each_ref()
        .map(|path| File::create(path).expect("a file"));
    let has_text = |index: usize| fs::metadata(&files[index]).expect("a file").len() > 0;

    let mut follow = Command::new(BINARY);
    clean(&mut follow, up.home.path());
    follow.args(["logs", "-f"]).stdout(stdout).stderr(stderr);
    let mut reader = follow.spawn().expect("the binary");
    await_that("the log", || has_text(0));

    up.play("time back");
    await_that("a note", || has_text(1));
    up.play("down");

    assert_eq!(exit_code(&mut reader), Some(0));
}
