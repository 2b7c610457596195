//! Tests of the commands, with the real binary.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};

use crate::support::{self, BINARY, Home, Up, await_that, clean, cluster_in, shown_on_failure};

const COMMANDS: [&str; 33] = [
    "up",
    "node",
    "status",
    "wait",
    "put",
    "get",
    "delete",
    "keys",
    "kill",
    "revive",
    "partition",
    "isolate",
    "cut",
    "link",
    "client",
    "pause",
    "resume",
    "skew",
    "disk",
    "faults",
    "heal",
    "time",
    "add",
    "remove",
    "transfer",
    "check",
    "open",
    "save",
    "watch",
    "logs",
    "down",
    "ls",
    "completions",
];

#[test]
fn help_of_every_command_has_an_example() {
    let home = Home::new();
    for command in COMMANDS {
        let help = cluster_in(home.path(), &[command, "--help"])
            .assert()
            .success();
        let text = String::from_utf8(help.get_output().stdout.clone()).expect("text");
        assert!(
            text.contains("Examples:") && text.contains(&format!("cluster {command}")),
            "{command}: {text}"
        );
    }
    let help = cluster_in(home.path(), &["--help"])
        .assert()
        .success()
        .get_output()
        .stdout
        .clone();
    let help = String::from_utf8(help).expect("text");
    assert!(
        COMMANDS
            .iter()
            .all(|command| help.contains(&format!("  {command} "))),
        "{help}"
    );
    cluster_in(home.path(), &["--version"]).assert().success();
}

#[test]
fn values_are_json_if_they_parse_and_strings_if_not() {
    let up = Up::steady(&[]);
    let hundred = "9".repeat(100);
    for (value, shown) in [
        ("Alice", "Alice"),
        ("30", "30"),
        ("-5", "-5"),
        ("\"quoted\"", "quoted"),
        ("[1, 2]", "[1, 2]"),
        ("null", "null"),
        ("", ""),
        (&hundred, &hundred),
        ("a b é ☃", "a b é ☃"),
    ] {
        up.run(&["put", "k", value]).assert().success();
        assert_eq!(up.says(&["get", "k"]), shown);
    }
    up.run(&["put", "k", "30", "--string"]).assert().success();
    assert_eq!(up.json(&["get", "k", "--json"])["value"], "30");
    up.run(&["put", "k", "-"])
        .write_stdin("{\"a\":1}\n")
        .assert()
        .success();
    assert_eq!(up.says(&["get", "k"]), "{\"a\":1}");
    let answer = up.json(&["put", "k", "1", "--json"]);
    assert_eq!(
        (answer["success"].as_bool(), answer["leaderId"].as_str()),
        (Some(true), Some("node-1"))
    );
}

#[test]
fn keys_of_any_kind_are_put_listed_and_deleted() {
    let up = Up::steady(&[]);
    for key in ["a/b", "x/", "a b", "100%", "é☃", "...", "?q=1#f"] {
        up.run(&["put", key, "1"]).assert().success();
        assert_eq!(up.says(&["get", key]), "1", "{key}");
    }
    assert_eq!(up.says(&["keys", "a"]), "a/b\na b");
    assert_eq!(
        up.json(&["keys", "--json"]).as_array().map(Vec::len),
        Some(7)
    );
    assert_eq!(up.says(&["delete", "a/b"]), "a/b deleted  (node-1)");
    up.run(&["delete", "a/b"])
        .assert()
        .code(1)
        .stderr("cluster: node-1 has no key \"a/b\"\n");
    up.run(&["get", "a/b"])
        .assert()
        .code(1)
        .stdout("")
        .stderr("cluster: node-1 has no key \"a/b\"\n");
    up.run(&["put", "..", "1"]).assert().code(1);
    up.run(&["put", &"k".repeat(4096), "1"]).assert().code(1);
}

#[test]
fn aliases_work_and_wrong_commands_hint_at_the_right_ones() {
    let home = Home::new();
    let up = "up -n 2 -q --detach --port 0 --control-port 0 --cluster two";
    let up: Vec<&str> = up.split(' ').collect();
    let started = cluster_in(home.path(), &up).assert().success();
    started.stdout("").stderr("");
    let run = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        cluster_in(home.path(), &words).assert()
    };
    let says = |line: &str| {
        let printed = run(line).success().get_output().stdout.clone();
        String::from_utf8(printed).expect("text")
    };
    assert_eq!(says("set a 1"), "a = 1  (node-1)\n");
    assert_eq!(says("get a --from leader"), "1\n");
    says("wait equal");
    assert_eq!(says("get a --from follower"), "1\n");
    let refused = run("put a 2 --to follower").code(1);
    let printed = String::from_utf8_lossy(&refused.get_output().stderr).into_owned();
    assert!(printed.contains("node-2 is a follower"), "{printed}");
    assert_eq!(says("rm a"), "a deleted  (node-1)\n");
    assert!(says("ps").contains("two"));

    let large = "x".repeat(500_000);
    let put = cluster_in(home.path(), &["put", "large", "-"])
        .write_stdin(large)
        .assert()
        .success();
    let printed = String::from_utf8_lossy(&put.get_output().stdout).into_owned();
    assert!(
        printed.len() < 300 && printed.contains("500,002 bytes"),
        "{printed}"
    );

    // This causes the last events, so all later calls of `logs` see the same ones.
    run("kill node-2").success();
    let all = says("logs");
    let lines: Vec<&str> = all.lines().collect();
    let last = lines[lines.len() - 2..].join("\n") + "\n";
    assert_eq!(says("logs --tail 2"), last);
    assert_eq!(says("logs --since 1h"), all);
    let at = |line: &str| humantime::parse_rfc3339(&format!("2026-01-01T{}", &line[..13]));
    assert!(lines.iter().all(|line| at(line).is_ok()), "{all}");
    assert!(last.contains("killed"), "{last}");

    for (line, code, hint) in [
        ("link all --loss 101", 2, "between 0% and 100%"),
        ("down node-1", 3, "cluster kill node-1"),
        ("rm node-1", 1, "cluster remove node-1"),
        ("get a --from boss", 1, "leader, follower"),
    ] {
        let refused = run(line).code(code);
        let printed = String::from_utf8_lossy(&refused.get_output().stderr).into_owned();
        assert!(printed.contains(hint), "{line}: {printed}");
    }
    assert_eq!(says("stop two"), "cluster two is stopped\n");
}

#[test]
fn write_to_a_chosen_follower_reports_its_refusal() {
    let up = Up::steady(&[]);
    let refused = up
        .run(&["put", "k", "v", "--to", "node-2"])
        .assert()
        .code(1);
    let printed = String::from_utf8_lossy(&refused.get_output().stderr).into_owned();
    assert!(
        printed.contains("not written: node-2 is a follower; node-1 leads"),
        "{printed}"
    );
    up.says(&["kill", "node-2"]);
    up.run(&["put", "k", "v", "--to", "node-2"])
        .assert()
        .code(1);
    up.run(&["get", "k", "--from", "node-9"]).assert().code(1);
    up.run(&["delete", "k", "--to", "node-9"]).assert().code(1);
}

#[test]
fn nodes_are_killed_by_name_and_by_role() {
    let up = Up::steady(&["--nodes", "5"]);
    assert_eq!(up.says(&["kill", "node-5"]), "node-5 killed");
    assert_eq!(up.says(&["kill", "node-5"]), "node-5 was killed already");
    assert_eq!(up.json(&["kill", "node-5", "--json"])[0]["changed"], false);
    assert_eq!(
        up.says(&["kill", "leader", "--wait"]),
        "node-1 killed\nnode-2 leads term 2"
    );
    let killed = up.says(&["kill", "follower"]);
    assert!(
        ["node-3 killed", "node-4 killed"].contains(&killed.as_str()),
        "{killed}"
    );
    assert!(up.says(&["kill", "random"]).ends_with(" killed"));
    assert!(up.says(&["kill", "all"]).ends_with(" killed"));
    assert_eq!(up.says(&["revive", "node-1"]), "node-1 revived");
    assert_eq!(up.says(&["revive", "node-1"]), "node-1 was up already");
    let unknown = up.run(&["kill", "node-9"]).assert().code(1);
    let printed = String::from_utf8_lossy(&unknown.get_output().stderr).into_owned();
    assert!(
        printed.contains("unknown node \"node-9\" (nodes: node-1, node-2, node-3, node-4, node-5)"),
        "{printed}"
    );
}

#[test]
fn kill_all_also_kills_paused_nodes() {
    let up = Up::steady(&[]);
    up.says(&["pause", "node-2"]);
    let killed = up.says(&["kill", "all"]);
    assert_eq!(killed, "node-1 killed\nnode-2 killed\nnode-3 killed");
    let status = up.json(&["status", "--json"]);
    let states = status["nodes"].as_array().expect("nodes").iter();
    let states: Vec<&str> = states.filter_map(|node| node["state"].as_str()).collect();
    assert_eq!(states, ["killed"; 3]);
    assert_eq!(up.says(&["kill", "all"]), "no node is up");
    // Dead nodes still have disks.
    let wiped = up.says(&["kill", "all", "--wipe"]);
    let wiped: Vec<&str> = wiped.lines().collect();
    assert_eq!(
        wiped,
        ["node-1", "node-2", "node-3"].map(|node| format!("{node} killed, and its disk destroyed"))
    );
}

/// Runs a command in a terminal, and returns what it prints.
fn in_terminal(up: &Up, arguments: &[&str]) -> String {
    use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
    let master = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).expect("a terminal");
    grantpt(&master)
        .and_then(|()| unlockpt(&master))
        .expect("its other end");
    let name = ptsname(&master, Vec::new())
        .expect("its name")
        .into_string();
    let slave = std::fs::File::options()
        .read(true)
        .write(true)
        .open(name.expect("text"));
    let mut process = Command::new(BINARY);
    clean(&mut process, up.home.path());
    process.stderr(shown_on_failure());
    let child = process
        .args(arguments)
        .stdout(slave.expect("a terminal"))
        .spawn();
    // `process` keeps its end of the terminal open until it is dropped. Until then, reading would not end.
    drop(process);
    let mut printed = Vec::new();
    // When the other end is closed, the system reports an error after the last byte.
    let _ = std::fs::File::from(master).read_to_end(&mut printed);
    assert!(
        child
            .expect("the binary")
            .wait()
            .expect("our child")
            .success()
    );
    String::from_utf8(printed)
        .expect("text")
        .replace("\r\n", "\n")
}

#[test]
fn control_characters_are_escaped_on_a_terminal_but_not_in_a_pipe() {
    let up = Up::steady(&[]);
    let control_characters = "a\u{1b}]0;owned\u{7}\u{9b}2J\tb\nc\u{1b}[31m";
    up.run(&["put", control_characters, control_characters, "--string"])
        .assert()
        .success();
    let exact = format!("{control_characters}\n");
    up.run(&["get", control_characters])
        .assert()
        .success()
        .stdout(exact.clone());
    up.run(&["keys"]).assert().success().stdout(exact);
    assert_eq!(
        up.json(&["get", control_characters, "--json"])["value"],
        control_characters
    );
    assert_eq!(
        in_terminal(&up, &["get", control_characters]),
        "a\\u{1b}]0;owned\\u{7}\\u{9b}2J\tb\nc\\u{1b}[31m\n"
    );
    let json = in_terminal(&up, &["get", control_characters, "--json"]);
    let json: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(json["value"], control_characters);
    for command in [
        &["keys"][..],
        &["keys", "--json"],
        &["put", control_characters, control_characters],
    ] {
        let printed = in_terminal(&up, command);
        let is_control = |c: char| c.is_control() && c != '\n';
        assert!(!printed.contains(is_control), "{command:?}: {printed:?}");
        assert_eq!(printed.lines().count(), 1, "{command:?}: {printed:?}");
    }
}

#[test]
fn watch_fails_if_the_cluster_crashes() {
    let mut up = Up::steady(&[]);
    let mut process = Command::new(BINARY);
    clean(&mut process, up.home.path());
    let watch = process
        .arg("watch")
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut watch = watch.spawn().expect("the binary");
    let mut lines = BufReader::new(watch.stdout.take().expect("a pipe")).lines();
    lines.next().expect("the state").expect("text");
    up.signal("KILL");
    up.ended();
    lines.for_each(drop);
    let output = watch.wait_with_output().expect("our child");
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{printed}");
    assert!(printed.contains("crashed, or was killed"), "{printed}");
}

#[test]
fn watch_and_logs_end_when_stdout_is_closed() {
    let up = Up::steady(&[]);
    for command in ["watch", "logs -f"] {
        let mut process = Command::new(BINARY);
        clean(&mut process, up.home.path());
        process.stderr(shown_on_failure());
        process.args(command.split(' ')).stdout(Stdio::piped());
        let mut child = process.spawn().expect("the binary");

        let mut stdout = child.stdout.take().expect("a pipe");
        stdout.read_exact(&mut [0]).expect("some output");
        drop(stdout);

        assert_eq!(support::exit_code(&mut child), Some(0), "{command}");
    }
}

#[test]
fn empty_cluster_name_is_ignored() {
    let up = Up::steady(&[]);
    up.run(&["status"])
        .env("CLUSTER_NAME", "")
        .assert()
        .success();
}

#[test]
fn hints_after_up_name_the_started_cluster() {
    let home = Home::new();
    let port = support::free_ports(1);
    let up = format!("up --nodes 1 --detach --port {port} --control-port 0 --cluster two");
    let up: Vec<&str> = up.split(' ').collect();
    let started = cluster_in(home.path(), &up).assert().success();
    let printed = String::from_utf8_lossy(&started.get_output().stdout).into_owned();
    assert!(
        printed.contains("to end and remove it: cluster --cluster two down"),
        "{printed}"
    );
    let (_, address) = printed.split_once("http://").expect(&printed);
    let address = address.lines().next().expect("an address").to_owned();
    support::connect(&address);
    // This also happens when a test fails, so no background cluster outlives its test.
    drop(home);
    support::await_closed(&address);
}

#[test]
fn interrupted_start_in_the_background_leaves_no_cluster() {
    // A node that starts by itself waits a whole election timeout, so this cluster gets no leader.
    let node = "cluster node --raft --election-timeout 10m";
    let mut up = Up::spawn(
        Home::new(),
        &["--detach", "--exec", node, "--failover", "10m"],
    );
    up.await_state();
    up.signal("INT");
    assert_eq!(up.ended(), Some(130));
    assert!(!up.state_files().iter().any(|name| name.ends_with(".json")));
    let errors = std::fs::read_to_string(up.home.path().join("up.err")).expect("a file");
    assert!(errors.contains("the cluster was stopped"), "{errors}");
}

#[test]
fn wait_shows_the_status_after_its_timeout() {
    let up = Up::steady(&[]);
    up.run(&["wait", "node-2=follower", "equal"])
        .assert()
        .success();
    let late = up
        .run(&["wait", "node-2=leader", "--timeout", "50ms"])
        .assert()
        .code(1);
    let printed = String::from_utf8_lossy(&late.get_output().stderr).into_owned();
    assert!(
        printed.contains("did not hold within 50ms") && printed.contains("node-1 leads"),
        "{printed}"
    );
    up.run(&["wait", "node-9=up"]).assert().code(1);
    up.run(&["wait", "happiness"]).assert().code(2);
}

#[test]
fn watch_shows_status_and_every_event_until_the_cluster_stops() {
    let mut up = Up::steady(&[]);
    let mut process = Command::new(BINARY);
    clean(&mut process, up.home.path());
    process.stderr(shown_on_failure());
    let mut watch = process
        .args(["watch", "--json"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("the binary");
    let mut lines = BufReader::new(watch.stdout.take().expect("a pipe")).lines();
    let status = lines.next().expect("a line").expect("text");
    let status: serde_json::Value = serde_json::from_str(&status).expect("JSON");
    assert_eq!(status["leader"], "node-1");
    let mut seq = status["lastEvent"].as_u64().expect("a number");
    up.says(&["kill", "node-1", "--wait"]);
    up.says(&["down"]);
    let mut seen = Vec::new();
    for line in lines {
        let event: serde_json::Value = serde_json::from_str(&line.expect("text")).expect("JSON");
        seq += 1;
        assert_eq!(event["seq"].as_u64(), Some(seq), "no event is lost");
        seen.push(event["event"].as_str().expect("a name").to_owned());
    }
    assert_eq!(watch.wait().expect("our child").code(), Some(0));
    assert!(
        seen.contains(&"killed".to_owned()) && seen.contains(&"leader".to_owned()),
        "{seen:?}"
    );
    assert_eq!(seen.last().map(String::as_str), Some("stopping"));
    assert_eq!(up.ended(), Some(0));
}

#[test]
fn logs_show_events_of_a_background_cluster() {
    let home = Home::new();
    let up = [
        "up",
        "--detach",
        "--port",
        "0",
        "--control-port",
        "0",
        "--cluster",
        "bg",
    ];
    let started = cluster_in(home.path(), &up).assert().success();
    let printed = String::from_utf8_lossy(&started.get_output().stdout).into_owned();
    assert!(
        printed.contains("cluster bg runs in the background") && printed.contains("node-1 leads"),
        "{printed}"
    );
    let logs = cluster_in(home.path(), &["logs", "node-1"])
        .assert()
        .success()
        .get_output()
        .stdout
        .clone();
    let logs = String::from_utf8(logs).expect("text");
    assert!(
        logs.contains("leads term 1") && !logs.contains("[node-2]"),
        "{logs}"
    );
    let list = cluster_in(home.path(), &["ls", "--json"])
        .assert()
        .success()
        .get_output()
        .stdout
        .clone();
    let list: serde_json::Value = serde_json::from_slice(&list).expect("JSON");
    assert_eq!(
        (list[0]["name"].as_str(), list[0]["leader"].as_str()),
        (Some("bg"), Some("node-1"))
    );
    assert_eq!(list[0]["nodes"].as_array().map(Vec::len), Some(3));
    cluster_in(home.path(), &["down"])
        .assert()
        .success()
        .stdout("cluster bg is down\n");
    let pid = list[0]["pid"].as_u64().expect("a pid");
    await_that("the process is gone", || {
        support::process_state(pid.try_into().expect("a pid")).is_none()
    });
    cluster_in(home.path(), &["status"]).assert().code(3);
}

#[test]
fn ls_lists_the_nodes_under_their_own_header() {
    let up = Up::steady(&[]);
    up.says(&["kill", "node-3"]);

    let shown = up.says(&["ls"]);
    let (_, nodes) = shown.split_once("\n\n").expect("two tables");
    let rows: Vec<Vec<&str>> = nodes
        .lines()
        .map(|line| line.split_whitespace().collect())
        .collect();

    assert_eq!(rows.len(), 4, "{shown}");
    assert_eq!(rows[0], ["cluster", "node", "url", "state"], "{shown}");
    assert_eq!([rows[3][1], rows[3][3]], ["node-3", "killed"], "{shown}");
    assert!(rows[3][2].starts_with("http://"), "{shown}");
    assert_eq!(rows[1].len(), 3, "{shown}");
    assert!(nodes.contains("\ndefault  node-1  http://"), "{shown}");
}

#[test]
fn status_of_raft_says_once_which_reads_are_linearizable() {
    let shown = Up::steady(&["--raft"]).says(&["status"]);

    let mentions = shown.matches("--consistency linearizable").count();
    assert_eq!(mentions, 1, "{shown}");
}

#[test]
fn up_prints_events_as_json_lines() {
    let up = Up::steady(&["--json"]);
    await_that("a leader's event", || {
        up.printed().contains("\"event\":\"leader\"")
    });
    for (at, line) in up.printed().lines().enumerate() {
        let event: serde_json::Value = serde_json::from_str(line).expect("JSON");
        assert_eq!(event["seq"].as_u64(), Some(at as u64 + 1));
    }
}

#[test]
fn colours_are_not_printed_to_a_pipe_unless_requested() {
    let up = Up::steady(&[]);
    assert!(!up.says(&["logs"]).contains('\x1b'));
    assert!(up.says(&["logs", "--color", "always"]).contains('\x1b'));
    assert!(!up.says(&["logs", "--color", "never"]).contains('\x1b'));
}

#[test]
fn shells_complete_the_names_of_running_nodes() {
    let up = Up::steady(&[]);
    for shell in ["bash", "zsh", "fish"] {
        assert!(
            up.says(&["completions", shell]).contains("COMPLETE"),
            "{shell}"
        );
    }
    up.run(&["completions", "tcsh"]).assert().code(2);
    let mut complete = up.run(&["--", "cluster", "kill", ""]);
    complete
        .env("COMPLETE", "bash")
        .env("_CLAP_COMPLETE_INDEX", "2")
        .env("_CLAP_IFS", "\n");
    let printed = complete.assert().success().get_output().stdout.clone();
    let printed = String::from_utf8(printed).expect("text");
    assert!(
        printed.contains("node-1") && printed.contains("node-3"),
        "{printed}"
    );
}

#[test]
fn server_under_nohup_outlives_its_terminal() {
    let home = Home::new();
    let urls = support::free_urls(1);
    let mut node = support::node_below(home.path(), &urls, 1, &[], "trap '' HUP");
    let answers = || support::get(&format!("{}/status", urls[0])).contains("node-1");
    await_that("the node answers", answers);
    support::signal(node.child.id(), "HUP");
    // If the signal stopped the server, its port would refuse connections within milliseconds.
    assert!((0..50).all(|_| answers()));
    support::signal(node.child.id(), "TERM");
    assert!(node.child.wait().expect("our child").success());
}

#[test]
fn down_returns_once_the_process_has_ended() {
    let mut up = Up::steady(&[]);
    up.says(&["down"]);
    let ended = up.child.try_wait().expect("our child");
    assert!(ended.is_some(), "it still runs");
}

#[test]
fn logs_and_wait_take_roles() {
    let up = Up::steady(&[]);
    assert_eq!(
        up.json(&["logs", "leader", "--tail", "1", "--json"])["node"],
        "node-1"
    );
    up.says(&["wait", "leader=leader", "follower=follower"]);
}

#[test]
fn only_a_build_without_optimization_advises_release() {
    let home = tempfile::TempDir::new().expect("a directory");
    let search = ["sim", "--raft", "--seeds", "1", "--for", "1s"];
    let output = cluster_in(home.path(), &search)
        .output()
        .expect("the binary");

    let notes = String::from_utf8_lossy(&output.stderr);
    assert_eq!(
        notes.matches("--release").count(),
        usize::from(cfg!(unoptimized)),
        "{notes}"
    );
}
