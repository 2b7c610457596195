//! A saved page is small enough to mail, and its user can find out what it holds.

use std::fs;
use std::process::Command;

use crate::support::{Home, Up, assert_has_all, cluster_in, saved_page};

const MANUAL: &str = include_str!("../../src/manual/commands.md");
const RECORDING: &str = include_str!("../browser/rare_cases.ndjson");

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn page_of_a_default_chaos_run_has_less_than_three_megabytes() {
    let home = Home::new();
    let file = home.path().join("run.html");

    let run = ["chaos", "--sim", "--up=--raft", "--seed=1", "--html"];
    cluster_in(home.path(), &run).arg(&file).assert().success();

    let size = fs::metadata(&file).expect("a page").len();
    assert!(size < 3_000_000, "{size} bytes");

    let messages = saved_page::recording(&file)
        .matches(r#""message":"#)
        .count();
    assert!(messages > 10_000, "{messages} messages");
}

#[test]
fn command_of_the_manual_shows_the_keys_and_values() {
    let up = Up::stopped(&[]);
    up.play("put visitor Zoë-42; time step --until equal");
    let file = up.home.path().join("run.html");
    up.run(&["save"]).arg(&file).assert().success();

    let command = MANUAL.lines().find(|line| line.contains("gunzip"));
    let mut shell = Command::new("sh");
    shell.args(["-c", command.expect("the command")]);
    let status = shell.current_dir(up.home.path()).status();
    assert!(status.expect("a shell").success());

    let unpacked = fs::read_to_string(up.home.path().join("run.txt")).expect("a file");
    assert_has_all(&unpacked, &["visitor", "Zoë-42"]);
}

#[test]
fn page_has_its_recording_byte_for_byte() {
    let home = Home::new();
    let file = home.path().join("run.html");

    fs::write(&file, cluster::internals::front::page::saved(RECORDING)).expect("a page");
    assert_eq!(saved_page::recording(&file), RECORDING);
}

#[test]
fn page_of_a_simulated_run_tells_that_a_killed_node_returns() {
    let home = Home::new();
    let scenario = home.path().join("restart.toml");
    let steps = "name = 'restart'\n[[step]]\nput = { key = 'k', value = 1 }\n\
        [[step]]\nkill = 'node-3'\n[[step]]\nrevive = 'node-3'\n";
    fs::write(&scenario, steps).expect("a file");

    let file = home.path().join("run.html");
    let mut run = cluster_in(home.path(), &["run", "--sim", "--seed=1", "--html"]);
    run.arg(&file).arg(&scenario).assert().success();

    let recording = saved_page::recording(&file);
    assert_eq!(recording.matches(r#""event":"revived""#).count(), 1);
}
