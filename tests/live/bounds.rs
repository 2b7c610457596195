//! A cluster stays within its file descriptors and its address space, and says so if it is too large.

use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::{Command, Output};

use crate::support::{self, Home, Up};

/// Runs `cluster up --detach` with at most `descriptors` open files.
fn up_within(descriptors: u32, flags: &str, home: &Home) -> Output {
    let script = format!(
        "ulimit -n {descriptors} && exec {} up --detach {} {flags}",
        support::quoted(support::BINARY),
        support::owned()
    );
    let mut process = Command::new("bash");
    support::clean(&mut process, home.path());
    process.current_dir(home.path()).args(["-c", &script]);
    process.output().expect("bash")
}

fn says(home: &Home, arguments: &[&str]) -> String {
    let ended = support::cluster_in(home.path(), arguments)
        .assert()
        .success();
    String::from_utf8_lossy(&ended.get_output().stdout).into_owned()
}

/// In `bully`, all 19 followers become candidates at once, and ask each other. That would take 684
/// descriptors, and the limit is the lowest one with which 20 nodes start.
#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn election_between_all_nodes_leaves_descriptors_for_disks_and_commands() {
    let home = Home::new();
    let flags = "--election bully --nodes 20 --data-dir data --election-timeout 1s";
    let started = up_within(608, flags, &home);
    assert!(started.status.success(), "{started:?}");

    says(&home, &["kill", "leader", "--wait"]);
    says(&home, &["put", "name", "Alice", "--retry"]);

    let events = says(&home, &["logs", "--json"]);
    assert!(!events.contains("disk-failed"), "{events}");
}

/// A terminal of macOS has this limit. The clusters of the other tests inherit a higher one.
#[test]
fn cluster_raises_a_soft_limit_of_256_files() {
    let home = Home::new();
    let script = r#"ulimit -S -n 256 && exec "$0" up -- "$0" status"#;
    let mut shell = Command::new("bash");
    support::clean(&mut shell, home.path());
    shell.args(["-c", script, support::BINARY]);

    let output = shell.output().expect("bash");

    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("3 of 3 up"), "{output:?}");
}

#[test]
fn member_that_does_not_fit_is_refused() {
    let home = Home::new();
    let started = up_within(408, "--raft", &home);
    assert!(started.status.success(), "{started:?}");
    says(&home, &["add"]);

    let refused = support::cluster_in(home.path(), &["add"]).assert().code(1);

    let printed = String::from_utf8_lossy(&refused.get_output().stderr);
    assert!(
        printed.contains("5 nodes need 1213 file descriptors"),
        "{printed}"
    );
    assert!(printed.contains("ulimit -n 1213"), "{printed}");
}

#[test]
fn large_raft_cluster_gets_a_warning_unless_it_has_time() {
    // The limit is too low, so that no node starts.
    let home = Home::new();
    let printed = |flags: &str| {
        let script = format!(
            "ulimit -n 256 && exec {} up --port 0 --control-port 0 {flags}",
            support::quoted(support::BINARY)
        );
        let mut process = Command::new("bash");
        support::clean(&mut process, home.path());
        let output = process.args(["-c", &script]).output().expect("bash");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };

    let warned = printed("--raft --nodes 100");
    assert!(warned.contains("--election-timeout 2s"), "{warned}");

    for flags in [
        "--raft --nodes 100 --election-timeout 2s",
        "--raft --nodes 50",
        "--nodes 100",
    ] {
        let quiet = printed(flags);
        assert!(
            quiet.contains("file descriptors") && !quiet.contains("warning"),
            "{quiet}"
        );
    }
}

#[test]
fn broken_connection_does_not_mean_that_the_cluster_has_stopped() {
    let up = Up::start(&["--nodes", "1"]);
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let mut state = up.state();
    state["control"] = format!("http://{}", listener.local_addr().expect("an address")).into();
    // A command sends further requests to a cluster that has just started.
    state["startedAt"] = "2020-01-01T00:00:00Z".into();
    let file = up.home.path().join("cluster/default.json");
    std::fs::write(file, state.to_string()).expect("a state file");

    // The command asks twice, and then checks whether the port is open.
    let server = std::thread::spawn(move || {
        for stream in listener.incoming().take(3) {
            let mut reader = BufReader::new(stream.expect("a connection"));
            reader
                .read_line(&mut String::new())
                .expect("a request or its end");
        }
    });
    let broken = up.run(&["status"]).assert().code(1);
    let printed = String::from_utf8_lossy(&broken.get_output().stderr);
    assert!(
        printed.contains("runs, but closed the connection"),
        "{printed}"
    );
    server.join().expect("the server");

    let refused = up.run(&["status"]).assert().code(3);
    let printed = String::from_utf8_lossy(&refused.get_output().stderr);
    assert!(
        printed.contains("cannot reach it at http://127.0.0.1:"),
        "{printed}"
    );
}

/// Runs `cluster` with at most `kibibytes` of address space.
#[cfg(target_os = "linux")]
fn run_within(kibibytes: u32, arguments: &str, home: &Home) -> Output {
    let script = format!("ulimit -c 0 -v {kibibytes} && exec \"$0\" {arguments}");
    let mut shell = Command::new("bash");
    support::clean(&mut shell, home.path());

    shell.current_dir(home.path());
    shell.args(["-c", &script, support::BINARY]);
    shell.output().expect("bash")
}

/// Each node reads its disk on a thread of its own.
#[test]
#[cfg(target_os = "linux")]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn fifty_nodes_start_in_two_gigabytes_of_address_space() {
    let up = "up --raft --nodes 50 --time stopped -- \"$0\" status";

    let output = run_within(2_000_000, up, &Home::new());

    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("50 of 50 up"), "{output:?}");
}

#[test]
#[cfg(target_os = "linux")]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn history_that_exceeds_the_address_space_is_refused() {
    let home = Home::new();
    let write = "{:process 1 :type :invoke :f :write :value 1}\n{:process 1 :type :ok :f :write}\n";
    std::fs::write(home.path().join("long.edn"), write.repeat(60_000)).unwrap();

    // The file itself fits, and only its operations do not. On a busy machine, the default budget could end first.
    let output = run_within(200_000, "check long.edn --budget 1h", &home);

    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(printed.contains("`ulimit -v`"), "{output:?}");
    assert_eq!(output.status.code(), Some(2));
}
