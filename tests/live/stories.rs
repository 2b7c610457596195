//! The eight steps and the first exercise of the course chapter, with the real binary.

use crate::support::{self, Up, await_that, get, shown_on_failure};

#[test]
fn killed_leader_is_replaced_and_returns_as_a_follower() {
    let up = Up::steady(&[]);
    assert_eq!(
        up.says(&["put", "name", "Alice"]),
        "name = \"Alice\"  (node-1)"
    );
    up.run(&["wait", "equal"]).assert().success();
    // Step 6: the leader fails.
    assert_eq!(
        up.says(&["kill", "node-1", "--wait"]),
        "node-1 killed\nnode-2 leads term 2"
    );
    let status = get(&format!("{}/status", up.url(2)));
    assert!(
        status.contains(r#""role":"leader","term":2,"leaderId":"node-2""#),
        "{status}"
    );
    // Step 7: write to the new leader.
    assert_eq!(
        up.says(&["put", "newleader", "node-2"]),
        "newleader = \"node-2\"  (node-2)"
    );
    // Step 8: the old leader returns as a follower.
    up.run(&["revive", "node-1", "--wait"]).assert().success();
    let status = get(&format!("{}/status", up.url(1)));
    let fields = r#"{"nodeId":"node-1","role":"follower","term":2,"leaderId":"node-2","totalKeys":2,"keys":["name","newleader"]"#;
    assert!(status.starts_with(fields), "{status}");
    assert_eq!(up.says(&["get", "newleader", "--from", "node-1"]), "node-2");
}

#[test]
fn cluster_accepts_writes_until_the_last_node_stops() {
    let up = Up::start(&[]);
    up.says(&["put", "a", "1"]);
    up.run(&["wait", "equal"]).assert().success();
    up.says(&["kill", "node-3"]);
    up.says(&["put", "b", "2"]);
    up.run(&["wait", "equal"]).assert().success();
    // Only one of three nodes is left. It leads, and `status` warns that it is no majority.
    up.says(&["kill", "node-1", "--wait"]);
    up.says(&["put", "c", "3"]);
    assert_eq!(up.says(&["keys"]), "a\nb\nc");
    let table = up.says(&["status"]);
    assert!(
        table.contains("1 of 3 up") && table.contains("no majority"),
        "{table}"
    );
    // All nodes are dead, and `status` still works.
    up.says(&["kill", "all"]);
    assert!(up.says(&["status"]).contains("no node leads, 0 of 3 up"));
    up.run(&["get", "a"]).assert().code(1);
    // The nodes have kept their disks, and the one with the newest log leads.
    up.run(&["revive", "all", "--wait"]).assert().success();
    up.run(&["wait", "leader", "equal"]).assert().success();
    let status = up.json(&["status", "--json"]);
    assert_eq!(
        (status["up"].as_u64(), status["lost"]["count"].as_u64()),
        (Some(3), Some(0)),
        "{status}"
    );
    assert_eq!(up.says(&["get", "c"]), "3");
}

#[test]
fn put_during_an_election_waits_for_the_new_leader() {
    let up = Up::steady(&[]);
    up.says(&["kill", "leader"]);
    assert_eq!(up.says(&["put", "k", "v"]), "k = \"v\"  (node-2)");
}

#[test]
fn node_processes_form_one_cluster() {
    let home = tempfile::TempDir::new().expect("a directory");
    let urls = support::free_urls(3);
    let mut nodes = Vec::new();
    for (at, url) in urls.iter().enumerate() {
        let others: Vec<&str> = urls
            .iter()
            .filter(|other| *other != url)
            .map(String::as_str)
            .collect();
        let mut process = std::process::Command::new(support::BINARY);
        support::clean(&mut process, home.path());
        process.stderr(shown_on_failure());
        process
            .arg("node")
            .env("NODE_ID", format!("node-{}", at + 1))
            .env("PORT", url.rsplit(':').next().expect("a port"))
            .env("PEERS", others.join(","))
            .stdout(std::process::Stdio::null());
        nodes.push(process.spawn().expect("the binary"));
    }
    let peers = urls.join(",");
    let run = |arguments: &[&str]| {
        let mut command = support::cluster_in(home.path(), arguments);
        command.args(["--peers", &peers]);
        command
    };
    await_that("a leader", || {
        run(&["wait", "leader", "--timeout", "5s"]).ok().is_ok()
    });
    run(&["put", "k", "v"]).assert().success();
    run(&["wait", "equal"]).assert().success();
    let table = run(&["status"])
        .assert()
        .success()
        .get_output()
        .stdout
        .clone();
    let table = String::from_utf8(table).expect("text");
    assert!(
        table.contains(" leads term ") && table.contains("3 of 3 up"),
        "{table}"
    );
    run(&["get", "k", "--from", "node-3"])
        .assert()
        .success()
        .stdout("v\n");
    run(&["keys"]).assert().success().stdout("k\n");
    run(&["delete", "k"]).assert().success();
    run(&["get", "k"]).assert().code(1);
    for mut node in nodes {
        support::signal(node.id(), "TERM");
        assert_eq!(node.wait().expect("our child").code(), Some(0));
    }
}

#[test]
fn follower_that_starts_late_answers_linearizable_reads() {
    let home = tempfile::TempDir::new().expect("a directory");
    let urls = support::free_urls(3);
    let start = |n| support::node(home.path(), &urls, n, &["--raft"]);
    let _others = [start(1), start(2)];
    let peers = urls.join(",");
    let run = |arguments: &[&str]| {
        support::cluster_in(home.path(), &[arguments, &["--peers", &peers]].concat())
    };
    await_that("a write", || {
        run(&["put", "k", "v", "--retry"]).ok().is_ok()
    });
    // The leader contacts node-3 first. node-3 must still find out how to send requests to the leader.
    let _late = start(3);
    let read = [
        "get",
        "k",
        "--consistency",
        "linearizable",
        "--from",
        "node-3",
    ];
    await_that("node-3 reaches the leader", || run(&read).ok().is_ok());
}
