//! A closed pipe or a full disk changes what the user sees, and never what happens.

use std::fs::File;
use std::io::Write;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use crate::support::{BINARY, Home, Up, await_that, clean, cluster_in};

fn run_with_stdout(up: &Up, arguments: &[&str], stdout: Stdio) -> Output {
    let mut process = Command::new(BINARY);
    clean(&mut process, up.home.path());

    process.args(arguments).stdout(stdout).output().unwrap()
}

fn closed_pipe() -> Stdio {
    let (_reader, writer) = std::io::pipe().unwrap();
    writer.into()
}

/// Each write fails, as on a full disk, because this socket has no destination.
fn full_disk() -> Stdio {
    OwnedFd::from(UnixDatagram::unbound().unwrap()).into()
}

fn running_nodes(up: &Up) -> u64 {
    up.json(&["status", "--json"])["up"].as_u64().unwrap()
}

#[test]
fn change_is_finished_when_the_pipe_is_closed() {
    let up = Up::steady(&["--nodes", "5"]);

    for (arguments, running) in [
        (&["kill", "all"][..], 0),
        (&["revive", "all", "--wait"], 5),
        (&["stop", "node-2", "node-3", "node-4"], 2),
        (&["restart", "--wait"], 5),
    ] {
        let output = run_with_stdout(&up, arguments, closed_pipe());

        assert!(output.status.success(), "{output:?}");
        assert_eq!(running_nodes(&up), running, "{arguments:?}");
    }
}

#[test]
fn change_is_finished_when_the_disk_is_full_and_the_error_follows() {
    let up = Up::steady(&["--nodes", "5"]);

    let output = run_with_stdout(&up, &["kill", "all"], full_disk());

    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr.contains("only its output is missing"), "{stderr}");
    assert_eq!(running_nodes(&up), 0);
}

#[test]
fn cluster_runs_on_when_its_log_cannot_be_written() {
    let home = Home::new();
    let mut process = Command::new(BINARY);
    clean(&mut process, home.path());
    process.args(["up", "--port", "0", "--control-port", "0"]);
    let child = process.stdout(full_disk()).stderr(full_disk()).spawn();
    let up = Up {
        home,
        child: child.unwrap(),
    };
    up.await_state();

    up.says(&["put", "a", "1"]);
    up.says(&["restart", "node-3", "--wait"]);

    assert_eq!(up.says(&["get", "a"]), "1");
}

#[test]
fn log_of_a_cluster_in_the_background_keeps_its_latest_lines() {
    let home = Home::new();
    let run = |arguments: &[&str]| cluster_in(home.path(), arguments).assert().success();
    run(&["up", "-d", "--port", "0", "--control-port", "0"]);

    let log: PathBuf = home.path().join("cluster/default.log");
    let mut file = File::options().append(true).open(&log).unwrap();
    let old_lines = "an old line\n".repeat(100_000);
    file.write_all(old_lines.as_bytes()).unwrap();
    let text = || std::fs::read_to_string(&log).unwrap();
    await_that("the log is short", || {
        text().starts_with("older lines were removed") && text().ends_with("an old line\n")
    });

    run(&["kill", "node-3"]);
    await_that("the log goes on", || text().contains("killed"));
    assert!(text().len() < 1 << 20);
    assert!(!text().contains('\0'));
}
