//! `up --owner`: a cluster that ends with another process, and leaves nothing behind.
//!
//! The owner is a shell that plays a test. All that it starts inherits a pipe, whose end shows that no process remains.

use std::io::{BufRead, BufReader, Read};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;
use std::{fs, thread};

use cluster::internals::base::rng::Rng;
use predicates::str::contains;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use serde_json::Value;

use crate::stop_and_start::{CALM, User};
use crate::support::{
    BINARY, Home, PORTABLE, STEADY, assert_has, await_that, clean, free_ports, quoted,
    shown_on_failure,
};

/// A test that starts a cluster, and then waits until it is killed.
struct Test {
    shell: Child,
    output: BufReader<ChildStdout>,
}

impl Test {
    fn start(home: &Path, flags: &str) -> Test {
        Test::start_with(home, flags, &[])
    }

    fn start_with(home: &Path, flags: &str, variables: &[(&str, &str)]) -> Test {
        // A background process keeps the descriptor that a variable names.
        let script = format!("WITNESS_FD=3 \"$0\" up --owner $$ {flags} 3>&1; read -r _");

        let mut shell = Command::new("sh");
        clean(&mut shell, home);
        shell.args(["-c", &script, BINARY]).current_dir(home);
        shell.envs(variables.iter().copied()).process_group(0);
        shell.stdin(Stdio::piped()).stdout(Stdio::piped());

        let mut shell = shell.stderr(shown_on_failure()).spawn().expect("sh");
        let output = BufReader::new(shell.stdout.take().expect("its output"));
        Test { shell, output }
    }

    fn read_json(&mut self) -> Value {
        let mut line = String::new();
        self.output.read_line(&mut line).expect("a line");

        serde_json::from_str(&line).expect("JSON")
    }

    fn kill(mut self) {
        self.shell.kill().expect("our child");
        self.await_end_of_all();
    }

    /// Also kills `up --detach`, as a test runner does after its timeout.
    fn kill_group(self) {
        kill_process_group(Pid::from_child(&self.shell), Signal::KILL).expect("our child");
        self.await_end_of_all();
    }

    /// The shell stays a zombie meanwhile, which must count as ended.
    fn await_end_of_all(mut self) {
        let reader = thread::spawn(move || self.output.read_to_end(&mut Vec::new()));
        await_that("the end of all processes", || reader.is_finished());

        self.shell.wait().expect("our child");
    }
}

/// Returns all in `home`, except an empty directory for state files.
fn leftovers(home: &Path) -> Vec<PathBuf> {
    let states = home.join("cluster");
    let entries = [home, &states].map(|directory| fs::read_dir(directory).into_iter().flatten());

    let paths = entries
        .into_iter()
        .flatten()
        .map(|entry| entry.unwrap().path());
    paths.filter(|path| *path != states).collect()
}

fn own_nodes() -> String {
    let node = format!("{} node", quoted(BINARY));

    format!("--nodes 1 --exec {}", quoted(node))
}

/// Kills twenty tests, which each start a cluster: most of them around the boot, and the others after it.
fn kill_twenty_tests(seed: u64, variables: &[(&str, &str)]) {
    let home = Home::new();
    let kinds = [
        "--raft --nodes 1".to_owned(),
        format!("--nodes 2 --leaders 2 {CALM}"),
        own_nodes(),
    ];
    let mut rng = Rng::new(seed);

    thread::scope(|scope| {
        for number in 0..20 {
            let flags = format!("--detach --json {}", kinds[number % kinds.len()]);
            // The range doubles from 1 ms to half a second, because a boot has short steps and long ones.
            let delay = Duration::from_micros(rng.below(1000 << (number / 2)));
            let home = home.path();

            scope.spawn(move || {
                let mut test = Test::start_with(home, &flags, variables);
                if number % 5 == 4 {
                    test.read_json();
                }
                thread::sleep(delay);

                if number % 2 == 0 {
                    test.kill();
                } else {
                    test.kill_group();
                }
            });
        }
    });

    // A guardian of temporary directories may have no part in the pipe.
    await_that("no file remains", || leftovers(home.path()).is_empty());
}

#[test]
fn twenty_killed_tests_leave_nothing() {
    kill_twenty_tests(1, &[]);
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "a small Linux has no ps")]
fn twenty_killed_tests_leave_nothing_without_pidfds() {
    kill_twenty_tests(2, &[(PORTABLE, "1")]);
}

#[test]
fn json_has_a_name_and_ports_of_its_own() {
    let user = User(Home::new());
    let flags = format!("--detach --json --nodes 1 {CALM}");
    let mut tests = [(); 2].map(|()| Test::start(user.0.path(), &flags));
    let [first, second] = tests.each_mut().map(|test| test.read_json()[0].take());

    for field in ["cluster", "port", "control"] {
        assert_ne!(first[field], second[field]);
    }
    assert_eq!(first["url"], format!("http://127.0.0.1:{}", first["port"]));

    let name = first["cluster"].as_str().unwrap();
    user.says(&format!("put a 1 --cluster {name}"));
    let owner = format!("process {}", tests[0].shell.id());
    assert_has(&user.says("ls"), &owner);

    let [ending, lasting] = tests;
    ending.kill();
    let listed: Value = serde_json::from_str(&user.says("ls --json")).unwrap();
    assert_eq!(listed.as_array().unwrap().len(), 1);
    assert_eq!(listed[0]["name"], second["cluster"]);
    lasting.kill();
}

#[test]
fn given_name_ports_and_directory_are_used_and_the_data_stays() {
    let user = User(Home::new());
    let control = free_ports(2);
    let ports = format!("--port {} --control-port {control}", control + 1);
    let flags = format!("-d --json -n 1 --cluster mine {ports} --data-dir data");

    let mut test = Test::start(user.0.path(), &flags);
    let node = test.read_json()[0].take();
    assert_eq!(
        (&node["cluster"], &node["port"]),
        (&"mine".into(), &(control + 1).into())
    );
    assert_eq!(node["control"], format!("http://127.0.0.1:{control}"));
    user.says("put name Alice --cluster mine");
    test.kill();

    assert_eq!(leftovers(user.0.path()), [user.0.path().join("data")]);
    user.up("--data-dir data");
    assert_eq!(user.says("get name"), "Alice");
}

#[test]
fn variable_gives_the_name_unless_its_cluster_runs() {
    let home = Home::new();
    let start = || Test::start_with(home.path(), "-d --json -n 1", &[("CLUSTER_NAME", "outer")]);

    let mut outer = start();
    assert_eq!(outer.read_json()[0]["cluster"], "outer");
    let mut inner = start();
    assert_ne!(inner.read_json()[0]["cluster"], "outer");

    inner.kill();
    outer.kill();
}

#[test]
fn cluster_in_the_foreground_ends_with_its_owner() {
    let home = Home::new();
    let mut test = Test::start(home.path(), "--json -n 1");
    assert!(test.read_json()["cluster"].is_string());

    test.kill();

    assert_eq!(leftovers(home.path()), [""; 0].map(PathBuf::from));
}

#[test]
fn boot_that_would_never_finish_ends_with_its_owner() {
    let (home, signs) = (Home::new(), Home::new());
    let sign = signs.path().join("started");
    let node = format!("trap '' TERM; touch {}; sleep 600", quoted(&sign));

    let flags = format!("--detach -n 1 --failover 10m --exec {}", quoted(node));
    let test = Test::start(home.path(), &flags);
    await_that("the node runs", || sign.exists());
    test.kill();

    await_that("no file remains", || leftovers(home.path()).is_empty());
}

#[test]
fn owner_that_does_not_run_is_refused() {
    let user = User(Home::new());
    let refuses = |flags: &str, reason: &str| {
        let refusal = user.run(&format!("up -d {flags}"));
        refusal.code(2).stderr(contains(reason));
    };

    let mut child = Command::new("sh").args(["-c", ":"]).spawn().expect("sh");
    let leave_zombie = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
    let await_exit = || waitid(WaitId::Pid(Pid::from_child(&child)), leave_zombie);
    rustix::io::retry_on_intr(await_exit).expect("our child");
    refuses(&format!("--owner {}", child.id()), "no such process");
    child.wait().expect("our child");

    refuses(&format!("--owner {}", i32::MAX), "no such process");
    refuses("--owner 0", "invalid value '0'");
    user.run("up --owner 1 -- true").code(2);
    user.run("chaos --up '--owner 1'").code(2);

    let mut shell = Command::new("sh");
    clean(&mut shell, user.0.path());
    shell.args(["-c", "exec \"$0\" up -d --owner $$", BINARY]);
    let output = shell.output().expect("sh");
    assert_has(
        &String::from_utf8_lossy(&output.stderr),
        "this command itself",
    );

    assert_eq!(leftovers(user.0.path()), [""; 0].map(PathBuf::from));
}

/// In a container, the test may be process 1. Elsewhere, that process belongs to another user.
#[test]
fn first_process_can_be_the_owner_and_down_ends_the_cluster_earlier() {
    let user = User(Home::new());
    let started = user.says(&format!(
        "up -d -n 1 --owner 1 --cluster mine {}",
        STEADY[0]
    ));
    assert_has(&started, "until process 1 ends");

    let refusal = user.run("stop mine").code(1);
    refusal.stderr(contains("cluster --cluster mine stop all"));
    user.says("--cluster mine stop all");
    user.says("--cluster mine start");
    user.says("down mine");

    assert_eq!(leftovers(user.0.path()), [""; 0].map(PathBuf::from));
}
