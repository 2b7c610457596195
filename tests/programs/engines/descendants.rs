//! A node is all of its processes, and so is a command: faults and the clean-up reach those that daemonize.
#![cfg(target_os = "linux")]

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};

use predicates::str::contains;

use crate::support::{BINARY, Home, Up, await_that, clean, cluster_in, process_state, signal};

const SERVER: &str = "redis-server --bind 127.0.0.1 --port {{port.client}} --save '' --pidfile pid";
/// Leaves a daemon behind, whose id is in the file `daemon`.
const DAEMON: &str = "setsid -f sh -c 'echo $$ >new; mv new daemon; exec sleep 100' >/dev/null 2>&1; \
    until [ -e daemon ]; do sleep 0.01; done";

/// Starts one node that runs `script`. Its directory is `data/node-1` in the home.
fn start(script: &str) -> Up {
    let home = Home::new();
    let (recipe, data) = (home.path().join("r.toml"), home.path().join("data"));
    let text = format!(
        "name = 'r'\n[[process]]\nname = 'db'\nports = ['client']\ncommand = ['sh', '-c', '''{script} ''']"
    );
    fs::write(&recipe, text).unwrap();
    let [recipe, data] = [&recipe, &data].map(|path| path.to_str().unwrap());
    Up::spawn(home, &["-n", "1", "--engine", recipe, "--data-dir", data])
}

fn number_in(file: &Path) -> u32 {
    let read = || fs::read_to_string(file).ok()?.trim().parse().ok();
    await_that(file.display(), || read().is_some());
    read().unwrap()
}

fn of_node(up: &Up, file: &str) -> u32 {
    number_in(&up.home.path().join("data/node-1").join(file))
}

fn await_crash(up: &Up) -> String {
    let crash = || up.json(&["status", "--json"])["nodes"][0]["crash"].clone();
    await_that("a crash", || crash().is_string());
    crash().to_string()
}

#[test]
fn daemon_takes_the_place_of_its_program_and_meets_each_fault() {
    let up = start(&format!("{SERVER} --daemonize yes"));
    up.await_state();
    let daemon = of_node(&up, "pid");
    up.says(&["pause", "node-1"]);
    assert_eq!(process_state(daemon), Some('T'));
    up.says(&["resume", "node-1"]);
    assert_ne!(process_state(daemon), Some('T'));
    up.says(&["kill", "node-1", "--wipe"]);
    assert_eq!(process_state(daemon), None);

    up.says(&["revive", "node-1"]);
    signal(of_node(&up, "pid"), "KILL");
    assert!(await_crash(&up).contains("db was killed by SIGKILL"));
}

#[test]
fn server_that_shuts_down_takes_its_daemon_along() {
    let up = start(&format!("{DAEMON}; {SERVER}"));
    up.await_state();
    signal(of_node(&up, "pid"), "TERM");
    assert!(await_crash(&up).contains("db exited with code 0"));
    let daemon = of_node(&up, "daemon");
    await_that("the end of the daemon", || process_state(daemon).is_none());
}

#[test]
fn down_asks_a_paused_server_below_a_wrapper_to_stop() {
    let up = start(&format!("timeout 100 {SERVER} --logfile log; exit"));
    up.await_state();
    up.says(&["pause", "node-1"]);
    up.says(&["down"]);
    let log = fs::read_to_string(up.home.path().join("data/node-1/log")).unwrap();
    assert!(log.contains("Received SIGTERM"), "{log}");
}

#[test]
fn own_program_below_a_wrapper_passes_the_failover_check() {
    let exec = format!("timeout 70 {BINARY} node");
    let arguments = ["grade", "--exec", &exec, "--check", "failover"];
    cluster_in(Home::new().path(), &arguments)
        .assert()
        .success();
}

#[test]
fn port_held_by_another_process_fails_the_boot() {
    let mut up = start("echo {{port.client}} >port; sleep 100");
    let port = of_node(&up, "port") as u16;
    let _foreign = TcpListener::bind(("127.0.0.1", port)).unwrap();
    assert_eq!(up.ended(), Some(1));
    let error = fs::read_to_string(up.home.path().join("up.err")).unwrap();
    let expected = format!(
        "(pid {}), which is not a process of this node",
        std::process::id()
    );
    assert!(error.contains(&expected), "{error}");
}

#[test]
fn port_held_by_another_process_fails_a_revive() {
    let up = start(&format!(
        "[ -e port ] && exec sleep 100; echo {{{{port.client}}}} >port; {SERVER}"
    ));
    up.await_state();
    up.says(&["kill", "node-1"]);
    let _foreign = TcpListener::bind(("127.0.0.1", of_node(&up, "port") as u16)).unwrap();
    let revived = up.run(&["revive", "node-1"]).assert();
    revived
        .failure()
        .stderr(contains("not a process of this node"));
    assert!(TcpStream::connect(up.url(1).trim_start_matches("tcp://")).is_err());
}

#[test]
fn killed_supervisor_is_named_as_an_escape() {
    let up = start(&format!("echo $PPID >supervisor; {SERVER}"));
    up.await_state();
    signal(of_node(&up, "supervisor"), "KILL");
    await_that("the warning", || {
        up.says(&["status"])
            .contains("db on node-1: its supervisor was killed")
    });
}

#[test]
fn node_starts_after_the_executable_was_deleted() {
    let home = Home::new();
    let copy = home.path().join("copy");
    // A copy by this process could still be open in the child of another test, and then would not start.
    assert!(
        Command::new("cp")
            .arg(BINARY)
            .arg(&copy)
            .status()
            .unwrap()
            .success()
    );
    let script = format!(
        "rm {} && {BINARY} kill node-1 && {BINARY} revive node-1",
        copy.display()
    );
    let mut command = Command::new(copy);
    clean(&mut command, home.path());
    command.args([
        "up", "-n", "1", "--engine", "etcd", "--", "sh", "-c", &script,
    ]);
    assert_cmd::Command::from_std(command).assert().success();
}

/// Starts `cluster ARGUMENTS -- SCRIPT` with a daemon, and returns the id of that too.
fn with_command(arguments: &[&str], then: &str) -> (Up, u32) {
    let home = Home::new();
    let mut command = Command::new(BINARY);
    clean(&mut command, home.path());
    command.args(arguments).current_dir(home.path());
    command.args(["--", "sh", "-c", &format!("{DAEMON}; {then}")]);
    let child = command
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let up = Up { home, child };
    let daemon = number_in(&up.home.path().join("daemon"));
    (up, daemon)
}

#[test]
fn daemon_of_a_command_ends_with_a_signal_or_a_timeout() {
    for (arguments, signal) in [
        (&["up"][..], Some("TERM")),
        (&["up"], Some("KILL")),
        (&["chaos", "--up", "--raft"], Some("KILL")),
        (&["sweep", "--timeout", "2s"], None),
    ] {
        let (mut up, daemon) = with_command(arguments, "sleep 100");
        signal.inspect(|signal| up.signal(signal));
        up.ended();
        await_that("the end of the daemon", || process_state(daemon).is_none());
    }
}

#[test]
fn daemon_of_a_command_that_succeeds_runs_on() {
    let (mut up, daemon) = with_command(&["up"], "true");
    assert_eq!(up.ended(), Some(0));
    assert!(process_state(daemon).is_some());
    signal(daemon, "KILL");
}
