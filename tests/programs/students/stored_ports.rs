//! A project stores its ports, and other programs use the machine while it is down.

use std::fs;
use std::net::TcpListener;

use assert_cmd::assert::Assert;
use predicates::str::contains;
use serde_json::Value;

use super::volume_project::{Network, Project};
use crate::support::stored_ports::own_range;
use crate::support::{Home, cluster_in, free_ports};

const SERVER: &str = "python3 -m http.server --bind 127.0.0.1 $PORT";
const MANIFEST: &str = ".cluster-build/projects/shop/data/engine.json";

/// Starts and ends one node with a data directory.
fn start_with_range(home: &Home, range: &str) -> Assert {
    cluster_in(
        home.path(),
        &["up", "--nodes=1", "--port=0", "--data-dir=data"],
    )
    .args(["--exec", SERVER, "--", "true"])
    .env("CLUSTER_STORED_PORTS", range)
    .current_dir(home.path())
    .assert()
}

/// Returns the front port and the private port of the first node.
fn ports_in(manifest: &str) -> [u16; 2] {
    let manifest: Value = serde_json::from_str(manifest).unwrap();
    let pair = &manifest["nodes"][0]["client"];

    ["front", "private"].map(|side| pair[side].as_u64().unwrap() as u16)
}

fn stored_ports(home: &Home) -> [u16; 2] {
    ports_in(&fs::read_to_string(home.path().join("data/engine.json")).unwrap())
}

#[test]
fn new_data_directory_takes_its_ports_from_the_named_range() {
    let home = Home::new();
    let range = own_range().unwrap();

    start_with_range(&home, &range).success();

    let (first, last) = range.split_once('-').unwrap();
    let allowed = first.parse::<u16>().unwrap()..=last.parse().unwrap();
    for port in stored_ports(&home) {
        assert!(allowed.contains(&port), "{port} is not in {range}");
    }
}

#[test]
fn full_range_does_not_stop_a_start() {
    let home = Home::new();
    let claimed = free_ports(1);

    start_with_range(&home, &format!("{claimed}-{claimed}")).success();

    for port in stored_ports(&home) {
        assert!(port >= 20_000, "{port}");
    }
}

#[test]
fn range_may_contain_the_ports_of_the_clients() {
    let home = Home::new();
    let own = own_range().unwrap();
    let (first, _) = own.split_once('-').unwrap();
    let last = first.parse::<u16>().unwrap() + 2;

    cluster_in(home.path(), &["up", "--nodes=3", "--data-dir=data"])
        .args(["--port", first])
        .args(["--exec", SERVER, "--", "true"])
        .env("CLUSTER_STORED_PORTS", format!("{first}-{last}"))
        .current_dir(home.path())
        .assert()
        .success();

    let [front, private] = stored_ports(&home);
    assert_eq!(front.to_string(), first);
    assert!(private > last, "{private}");
}

#[test]
fn wrong_range_gets_an_example() {
    let home = Home::new();

    for range in ["15000", "15199-15000", "0-9", "9999-10199", "15000-70000"] {
        start_with_range(&home, range)
            .code(2)
            .stderr(contains("15000-15199"));
    }
}

mod private_networks {
    use super::*;

    #[test]
    #[ignore = "needs user namespaces"]
    fn project_starts_again_when_a_port_that_it_does_not_publish_is_taken() {
        let project = Project::new(Network::Private);
        project.define(&[project.service("a", "first:/data", "")]);
        project.up("");
        project.put("a", "/data/name", "Alice");
        project.run("compose down");

        let [_, private] = ports_in(&project.read(MANIFEST));
        let _other_program = TcpListener::bind(("127.0.0.1", private)).unwrap();

        project.up("");
        assert_eq!(project.get("a", "/data/name"), "Alice");
    }
}
