//! Each hint of the everyday commands works as printed, and `down` then leaves nothing behind.

use crate::stop_and_start::{User, printed};
use crate::support::{Home, advice, assert_has};

const UP: &str = "up -d --port 0 --control-port 0 --time stopped --seed 7";

/// These run until the user ends them, or start a browser.
const ENDLESS: [&str; 3] = ["logs -f", "watch", "open"];

/// Plays the commands of `script` for a new user, and returns what the last one prints.
fn reach(script: &str) -> (User, String) {
    let user = User(Home::new());

    let mut output = String::new();
    for line in script.split("; ") {
        output = printed(&user.run(line));
    }
    (user, output)
}

/// Types each hint of the last command of `script`, each time in a new run of that script.
fn follow_hints(script: &str, expected: &[&str]) {
    let mut reached = Some(reach(script));
    let output = reached.as_ref().unwrap().1.clone();

    let hints = advice::commands_in(&output);
    let lines = Vec::from_iter(hints.iter().map(|words| words.join(" ")));
    assert_eq!(lines, expected, "{output}");

    for (words, line) in hints.iter().zip(&lines) {
        if ENDLESS.contains(&line.as_str()) {
            continue;
        }
        let (user, _) = reached.take().unwrap_or_else(|| reach(script));

        let mut typed = shlex::try_join(words.iter().map(String::as_str)).unwrap();
        if words[0] == "up" {
            typed += " -d --port 0 --control-port 0";
        }
        user.run(&typed).success();

        // The student begins again, and ends for the day.
        user.run(UP);
        user.run("down").success();
        assert_eq!(user.says("ls --json"), "[]", "{typed}");
        assert!(user.kept_directories().is_empty(), "{typed}");
    }
}

#[test]
fn hints_about_the_cluster_work() {
    follow_hints("status", &["up --nodes 3"]);
    follow_hints("stop node1", &["up --nodes 3"]);
    follow_hints(&format!("{UP}; {UP}"), &["down default", "start"]);
    follow_hints(UP, &["logs -f", "down", "time step --until leader"]);
}

#[test]
fn hints_beside_a_second_cluster_work() {
    let (user, output) = reach(&format!("{UP}; {UP} --cluster default-2; {UP}"));

    assert_has(&output, "--cluster default-3 ");
    user.run(&advice::commands_in(&output)[1].join(" "))
        .success();
}

#[test]
fn hints_about_nodes_and_faults_work() {
    let led = format!("{UP}; time step 100ms");

    follow_hints(&format!("{led}; kill leader"), &["kill node-1 --wipe"]);
    follow_hints(&format!("{led}; kill all; get a"), &["revive all"]);
    follow_hints(&format!("{led}; isolate 1"), &["heal isolate-1"]);
    follow_hints(&format!("{led}; status"), &["time step", "time run"]);
}

#[test]
fn hint_about_a_lost_write_names_its_key() {
    let write = "time step 100ms; isolate 1; put 'my key' 1";
    let heal = "time step 1s; heal; time step 1s";

    follow_hints(&format!("{UP}; {write}; {heal}; lost"), &["lost my key"]);
}

#[test]
fn hints_about_a_wrong_line_work() {
    follow_hints(&format!("{UP}; time 50ms"), &["time step 50ms"]);
    follow_hints(&format!("{UP}; save a.md --since 3"), &["save --help"]);
    follow_hints(&format!("{UP}; save a.md --from 3"), &["time history"]);
}

#[test]
fn hint_of_chaos_hunts_on_the_same_kind_of_cluster() {
    let chaos = "chaos --sim --for 2s --seed 7";

    for (script, flags) in [
        (
            format!("{chaos} --up '--raft --nodes 4'"),
            "--raft --nodes 4",
        ),
        (format!("{UP} --raft; {chaos}"), "--raft --nodes 3"),
        (
            format!("{chaos} --up '--raft --snapshot-every 5'"),
            "--raft --nodes 3",
        ),
    ] {
        let (_, output) = reach(&script);

        assert_eq!(
            advice::commands_in(&output)[0],
            ["chaos", "--hunt", "--up", flags],
            "{output}"
        );
    }
}
