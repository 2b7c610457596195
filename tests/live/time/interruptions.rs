//! Other commands during a replay, and Ctrl-C.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use super::{present, state, stopped};
use crate::support::{
    BINARY, Up, ask, ask_with, assert_has, await_that, clean, exit_code, get, signal,
};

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

fn post_to_control(up: &Up, path: &str, headers: &str) -> u16 {
    let state_file = up.state();
    let control = state_file["control"].as_str().expect("a URL");
    let token = state_file["token"].as_str().expect("a token");

    let headers = format!("Authorization: Bearer {token}\r\n{headers}");
    ask_with(control, "POST", path, &headers, b"").0
}

#[test]
#[cfg_attr(unoptimized, ignore = "keeps a core busy for seconds")]
fn replay_refuses_changes_and_lets_reads_wait() {
    let up = with_long_step();
    up.play("put city Paris");
    let url = up.url(1);

    let mut back = start(&up, "time back");
    await_that("the nodes of the replay", || {
        let control = up.state()["control"].as_str().expect("a URL").to_owned();
        let info = ask(&control, "GET", "/api/info", b"").2;
        info.contains(r#""replays":1"#)
    });

    assert_eq!(ask(&url, "PUT", "/key/late", b"1").0, 503);
    assert_eq!(post_to_control(&up, "/api/nodes/node-2/kill", ""), 409);
    std::thread::scope(|scope| {
        for path in ["/keys", "/status", "/key/name"] {
            let url = &url;
            scope.spawn(move || assert_has(&ask(url, "GET", path, b"").2, r#""name""#));
        }
    });

    assert_eq!(exit_code(&mut back), Some(0));
    assert_has(&up.play("time forward"), "put city Paris");
}

#[test]
fn restored_run_refuses_a_client_of_an_earlier_run() {
    let up = stopped(&[]);
    up.play("kill 3; time back");
    let url = up.url(1);

    let earlier = "x-cluster-replays: 0\r\n";
    assert_eq!(ask_with(&url, "PUT", "/key/k", earlier, b"1").0, 503);
    assert_eq!(ask_with(&url, "GET", "/keys", earlier, b"").0, 503);
    assert_eq!(post_to_control(&up, "/api/nodes/node-2/kill", earlier), 409);

    assert_has(&up.play("time forward"), "node-3 killed");
}

#[test]
fn command_that_runs_while_the_cluster_goes_back_leaves_the_undone_actions() {
    for (line, code) in [("chaos --for 50s --seed 2", 4), ("load --rate 50", 1)] {
        let up = stopped(&[]);
        let back = format!("time back --to {}", present(&up));
        let before = state(&up);
        up.play("kill 3; revive 3; time run");

        let mut command = start(&up, line);
        await_that("its first write", || {
            let keys = get(&format!("{}/keys", up.url(1)));
            keys.contains("chaos-") || keys.contains("load")
        });
        up.play(&back);

        assert_eq!(exit_code(&mut command), Some(code), "{line}");
        assert_eq!(state(&up), before, "{line}");
        assert_has(&up.play("time forward"), "node-3 killed");
    }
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
