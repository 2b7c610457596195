//! A bare number means the node whose name ends in it, unless it is the name of a cluster.

use predicates::str::contains;

use crate::support::{Home, Up, cluster_in};

#[test]
fn number_finds_its_node_in_every_command() {
    let up = Up::steady(&["--raft"]);

    for (line, expected) in [
        ("kill 2", "node-2 killed"),
        ("wait 2=killed", ""),
        ("revive 2", "node-2 revived"),
        ("stop 2", "node-2 stopped"),
        ("start 2", "node-2 revived"),
        ("restart 3 --wait", "node-3 revived"),
        ("pause 2", "node-2"),
        ("resume 2", "node-2"),
        ("isolate 3", "node-3"),
        ("partition 1 / 2,3", "node-1"),
        ("cut 1 2", "node-2"),
        ("link to 3 --delay 1ms", "node-3"),
        ("heal 1 2", "node-2"),
        ("heal --wait", ""),
        ("logs 2", "node-2"),
        // A key and a value stay as they are.
        ("put 1 2 --retry", ""),
        ("wait equal", ""),
        ("keys --from 3", "1"),
        ("add", "node-4"),
        ("remove 4", "node-4 removed"),
        ("trigger kill --node 3", "node-3"),
    ] {
        let said = up.says(&Vec::from_iter(line.split(' ')));
        assert!(said.contains(expected), "{line}: {said}");
    }

    up.says(&["heal"]);
    assert_eq!(up.says(&["get", "1", "--from", "2"]), "2");
    let unknown = up.run(&["kill", "7"]).assert().code(1);
    unknown.stderr(contains("unknown node \"7\""));

    let with_peers = up
        .run(&["get", "1", "--from", "2", "--peers", &up.url(2)])
        .assert();
    with_peers.code(1).stderr(contains("write node-2"));
}

#[test]
fn cluster_whose_name_is_a_number_comes_before_the_node() {
    let home = Home::new();
    let run = |line: &str| cluster_in(home.path(), &Vec::from_iter(line.split(' '))).assert();
    run("up -d --port 0 --control-port 0 --cluster 2").success();
    run("put name Alice").success();

    run("stop 2").success();
    run("status --cluster 2").code(3);

    // The second `stop` and the `start` must not reach node-2 of the cluster that runs now.
    run("up -d --port 0 --control-port 0").success();
    run("stop 2");
    run("start 2").success();

    run("get name --cluster 2")
        .success()
        .stdout(contains("Alice"));
    run("wait node-1=up node-2=up node-3=up --cluster default").success();
    run("kill 2 --cluster 2").stdout("node-2 killed\n");
}
