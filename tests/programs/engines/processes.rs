//! The processes of an engine end with `up`, and `logs` shows what they print.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value as Json;

use crate::support::{
    BINARY, Home, Up, await_that, clean, descendants, process_state, shown_on_failure,
};

/// Wraps a server in a shell, which prints escapes and invalid UTF-8, and has a second child.
const WRAPPED: &str = r#"
name = "wrapped"
[[process]]
name = "shell"
ports = ["client"]
command = ["sh", "-c", '''trap '' HUP; printf 'hello \033[31m\377\n' >&2; sleep 300 & redis-server --bind 127.0.0.1 --port {{port.client}}; exit''']
"#;

/// Starts `up` as the leader of a process group.
fn start() -> Up {
    let home = Home::new();
    let recipe = home.path().join("wrapped.toml");
    fs::write(&recipe, WRAPPED).unwrap();
    let mut command = Command::new(BINARY);
    clean(&mut command, home.path());
    command.stderr(shown_on_failure());
    command
        .args(["up", "--port", "0", "--control-port", "0", "--engine"])
        .arg(recipe);
    let child = command
        .stdout(Stdio::null())
        .process_group(0)
        .spawn()
        .unwrap();
    let up = Up { home, child };
    up.await_state();
    up
}

fn has_data(up: &Up) -> bool {
    let mut entries = fs::read_dir(up.home.path()).unwrap().flatten();
    entries.any(|entry| entry.file_name().to_string_lossy().starts_with("cluster-"))
}

fn assert_leaves_nothing(kill: impl Fn(&Up)) {
    let up = start();
    up.says(&["pause", "node-2"]);
    let ours = descendants(up.child.id());
    let states = || ours.iter().filter_map(|pid| process_state(*pid));
    await_that("a paused shell and its two children", || {
        states().filter(|state| *state == 'T').count() == 3
    });
    assert!(has_data(&up));
    kill(&up);
    await_that("the end of all processes", || states().count() == 0);
    assert!(!has_data(&up));
}

#[test]
fn sigkill_of_up_with_a_paused_node_leaves_nothing() {
    assert_leaves_nothing(|up| up.signal("KILL"));
}

#[test]
fn sigkill_of_the_group_of_up_leaves_nothing() {
    assert_leaves_nothing(|up| {
        kill_process_group(Pid::from_child(&up.child), Signal::KILL).unwrap()
    });
}

#[test]
fn logs_merges_the_escaped_output_of_one_node_with_its_events() {
    let up = start();
    let file = up.home.path().join("followed");
    let mut command = Command::new(BINARY);
    clean(&mut command, up.home.path());
    command.stderr(shown_on_failure());
    command
        .args(["logs", "-f", "node-2"])
        .stdout(fs::File::create(&file).unwrap());
    let mut follower = command.spawn().unwrap();
    let followed = || fs::read_to_string(&file).unwrap();
    let starts = || {
        followed()
            .matches("[node-2] shell | hello \u{fffd}")
            .count()
    };
    await_that("the past output", || starts() == 1);
    up.says(&["kill", "node-2"]);
    up.says(&["revive", "node-2"]);
    await_that("the new output", || starts() == 2);

    let json = up.says(&["logs", "--json", "node-2"]);
    let records = json
        .lines()
        .map(|line| serde_json::from_str::<Json>(line).unwrap());
    let chosen = records.filter(|it| it["text"] == "hello \u{fffd}" || it["event"] == "killed");
    let kinds: Vec<Json> = chosen.map(|it| it["event"].clone()).collect();
    assert_eq!(kinds, ["output", "killed", "output"]);
    assert_eq!(up.says(&["logs", "--tail", "4"]).lines().count(), 4);
    assert!(!up.says(&["logs", "--events"]).contains("hello"));

    up.says(&["down"]);
    assert!(follower.wait().unwrap().success());
    assert!(!followed().contains('\u{1b}') && !followed().contains("[node-1]"));
}
