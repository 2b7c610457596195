//! What faults do to a node that is added later, and what a refused `add` leaves.

use std::collections::BTreeSet;
use std::fs;
use std::net::TcpListener;
use std::process::Command;

use serde_json::{Value, json};

use super::{await_held, holds};
use crate::scenarios;
use crate::support::{
    BINARY, Home, PATIENT, STEADY, Up, assert_has, await_closed, await_that, clean,
};

fn led_by_node_1(flags: &[&str]) -> Up {
    let up = Up::steady(&[&["--raft"], flags].concat());

    up.play("transfer 1; put before 1");
    up.says(&["wait", "equal", PATIENT]);
    up
}

fn faults(up: &Up) -> Value {
    up.json(&["faults", "--json"])["faults"].clone()
}

fn refusal_of_add(up: &Up) -> String {
    let refused = up.run(&["add"]).assert().code(1);
    String::from_utf8_lossy(&refused.get_output().stderr).into_owned()
}

#[test]
fn all_includes_a_later_member() {
    let up = led_by_node_1(&["--nodes=4"]);
    up.play("link to 4 --only replicate --cut; add; transfer 5; put fruit plum");

    up.play("time stop; time step 500ms");
    assert!(holds(&up, 2, "fruit") && !holds(&up, 4, "fruit"));
    assert_has(&up.play("faults"), "all → node-4");

    up.play("heal; time run");
    await_held(&up, 4, "fruit");
}

#[test]
fn all_includes_a_later_member_in_the_simulator() {
    let home = Home::new();
    let scenario = r#"
        name = "a cut includes a later member"
        cluster = { nodes = 4, election = "raft", replication = "quorum" }
        step = [
            { after = { settled = true }, transfer = "node-1" },
            { link = { to = "node-4", only = ["append"], loss = "100%" } },
            { add = true },
            { transfer = "node-5" },
            { put = { key = "fruit", value = "plum" } },
            { always = { node = "node-4", key = "fruit", absent = true }, for = "1s" },
        ]
    "#;

    let file = scenarios::written(&home, scenario);
    scenarios::run(&home, &["--sim", &file]).assert().success();
}

#[test]
fn list_of_nodes_stays_as_it_is_and_is_no_longer_called_all() {
    let up = led_by_node_1(&[]);
    up.play("link 1,2,3 3 --one-way --delay 1ms");
    let links = faults(&up)[0]["links"].clone();

    up.play("add");

    assert_eq!(faults(&up)[0]["links"], links);
    assert_has(&up.play("faults"), "node-1, node-2, node-3 → node-3");
}

#[test]
fn hold_keeps_its_kind_and_its_healed_link_for_a_later_member() {
    let up = led_by_node_1(&[]);
    up.play("link to 3 --only reads --hold; heal 2 3");
    let before = up.play("faults --json");

    up.play("add");
    let fault = faults(&up)[0].clone();
    assert_has(&before, fault["what"].as_str().expect("a description"));
    assert_eq!(
        fault["links"],
        json!([{"from": "node-1", "to": "node-3"}, {"from": "node-4", "to": "node-3"}])
    );

    up.play("remove 4");
    assert_eq!(up.play("faults --json"), before);
}

#[test]
fn trigger_for_all_nodes_fires_at_a_later_member() {
    let up = led_by_node_1(&[]);
    up.play("trigger none --node all --key late; add; transfer 4; put late 1");

    await_that("the trigger", || {
        up.json(&["trigger", "--json"])["triggers"][0]["fired"]["node"] == "node-4"
    });
}

#[test]
fn refused_add_leaves_nothing_and_names_the_fault() {
    let data = Home::new();
    let up = led_by_node_1(&["--data-dir", data.path().to_str().unwrap()]);
    up.play("isolate 3");

    let stored = || {
        let names = fs::read_dir(data.path())
            .unwrap()
            .map(|entry| entry.unwrap().file_name());
        (
            BTreeSet::from_iter(names),
            fs::read(data.path().join("nodes.json")).unwrap(),
        )
    };
    let before = (stored(), faults(&up));

    // The leader refuses at once if it has not heard node-3 for an election timeout.
    up.play("time stop; time step 3s; time run");
    assert_has(&refusal_of_add(&up), "isolate-1 (node-3: cut off");
    assert_eq!((stored(), faults(&up)), before);

    up.play("heal; put after 1");
    up.fast_forward("leader equal");
    assert_has(&up.play("add"), "node-4 added");
}

#[test]
fn fault_of_a_refused_node_does_not_hit_the_next_one() {
    let up = led_by_node_1(&[]);
    up.play("kill 1 2");

    // Without a leader, the `add` waits for ten election timeouts, or until its client leaves.
    let mut add = Command::new(BINARY);
    clean(&mut add, up.home.path());
    let mut add = add.arg("add").spawn().unwrap();
    let state_of_node_4 = || up.json(&["status", "--json"])["nodes"][3]["state"].clone();

    await_that("node-4", || state_of_node_4() == "up");
    up.play("disk node-4 --full; trigger kill --node node-4 --at delivered");
    add.kill().unwrap();
    add.wait().unwrap();
    await_that("the end of node-4", || state_of_node_4().is_null());

    up.play("revive all");
    up.fast_forward("leader equal");
    assert_has(&up.play("add"), "node-5 added");
}

#[test]
fn refused_add_leaves_a_ring_as_it_was() {
    let up = led_by_node_1(&["--nodes=5"]);
    up.play("partition --ring; kill 3 4; time stop; time step 3s; time run");
    let before = faults(&up);

    assert_has(&refusal_of_add(&up), "a ring");
    assert_eq!(faults(&up), before);
}

#[test]
fn taken_port_fails_one_add_and_is_skipped_only_while_it_is_taken() {
    let up = Up::start_on_own_ports(&["--raft", STEADY[0], STEADY[1]]);
    let url = up.url(1);
    let (_, first) = url.rsplit_once(':').unwrap();
    let first: u16 = first.parse().unwrap();

    let take_port = |offset| TcpListener::bind(("127.0.0.1", first + offset)).unwrap();
    let [fourth, _fifth] = [3, 4].map(take_port);

    assert_has(&refusal_of_add(&up), "node-4: cannot be created");

    // A child of another test may hold the port until its `exec`.
    let fourth_url = format!("http://{}", fourth.local_addr().unwrap());
    drop(fourth);
    await_closed(&fourth_url);
    assert_has(&up.play("add"), "node-4 added");

    assert_has(&refusal_of_add(&up), "node-5: cannot be created");
    assert_has(&up.play("add"), "node-6 added");
}
