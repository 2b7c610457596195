//! Ports that listen late or only on some nodes, and nodes that need each other to start.

use std::fs;
use std::net::TcpStream;

use predicates::str::contains;

use crate::support::{Home, Up, await_that, cluster_in};

/// Returns a `[[process]]` that runs Python, in which `serve(PORT)` listens and `reach(PORT)` waits for a listener.
fn process(name: &str, fields: &str, script: &str) -> String {
    format!(
        r#"
[[process]]
name = "{name}"
{fields}
command = ["python3", "-ISc", '''
import os, signal, socket, time
held = []
def serve(port): held.append(socket.create_server(("127.0.0.1", port)))
def reach(port):
    while socket.socket().connect_ex(("127.0.0.1", port)): time.sleep(0.01)
{script}
signal.pause()
''']
"#
    )
}

fn save(home: &Home, head: &str, processes: &[String]) -> String {
    let path = home.path().join("recipe.toml");
    fs::write(&path, format!("name = 'r'\n{head}\n{}", processes.concat())).unwrap();
    path.display().to_string()
}

fn start(head: &str, processes: &[String]) -> Up {
    let home = Home::new();
    let recipe = save(&home, head, processes);
    let up = Up::spawn(home, &["-n", "2", "--engine", &recipe]);
    up.await_state();
    up
}

fn accepts(url: &str) -> bool {
    TcpStream::connect(url.trim_start_matches("tcp://")).is_ok()
}

#[test]
fn standby_that_needs_the_front_of_its_primary_boots() {
    let script = "if {{number}} == 2: reach({{primary}})\nserve({{port.client}})";
    let up = start(
        "lists.primary = { each = '{{front.client}}', of = 'first' }",
        &[process("db", "ports = ['client']", script)],
    );
    assert!(accepts(&up.url(2)));
}

#[test]
fn port_of_the_leader_does_not_block_the_boot_and_opens_when_it_listens() {
    let script = "serve({{port.client}})
while {{number}} == 2 and not os.path.exists('{{recipe-dir}}/elected'): time.sleep(0.01)
serve({{port.quorum}})";
    let up = start(
        "show-ports = ['quorum']",
        &[process("db", "ports = ['quorum', 'client']", script)],
    );
    let notice = fs::read_to_string(up.home.path().join("up.err")).unwrap();
    assert!(
        notice.contains("the port quorum does not listen on node-2"),
        "{notice}"
    );
    let fronts = || -> Vec<String> {
        let banner = up.printed();
        let urls = banner
            .lines()
            .filter_map(|line| line.split_once("quorum: "));
        urls.map(|(_, url)| url.to_owned()).collect()
    };
    await_that("the banner", || fronts().len() == 2);
    assert!(accepts(&fronts()[0]) && !accepts(&fronts()[1]));
    fs::write(up.home.path().join("elected"), "").unwrap();
    await_that("the second front", || accepts(&fronts()[1]));
}

#[test]
fn port_that_never_listens_is_named_unless_the_recipe_calls_it_late() {
    let home = Home::new();
    let boot = |limit: &str, fields: &str, script: &str| {
        let head = format!("timers.start = '{limit}'");
        let recipe = save(&home, &head, &[process("db", fields, script)]);
        let flags = [
            "up",
            "-n",
            "2",
            "--port",
            "0",
            "--control-port",
            "0",
            "--detach",
        ];
        cluster_in(home.path(), &flags)
            .args(["--engine", &recipe])
            .assert()
    };
    let (ports, client) = ("ports = ['peer', 'client']", "serve({{port.client}})");
    boot("500ms", ports, client)
        .failure()
        .stderr(contains("db did not listen on its port peer (127.0.0.1:"));
    boot(
        "500ms",
        "ports = ['client']",
        &format!("if {{{{number}}}} == 1: {client}"),
    )
    .failure()
    .stderr(contains("db did not listen on its port client"));
    boot("50s", &format!("{ports}\nlate-ports = ['pear']"), client)
        .code(2)
        .stderr(contains("\"pear\""));
    boot("50s", &format!("{ports}\nlate-ports = ['peer']"), client).success();
    cluster_in(home.path(), &["down"]).assert().success();
}

#[test]
fn nodes_that_need_each_other_return_together_and_one_by_one() {
    let up = start(
        "lists.other = { each = '{{front.store}}', of = 'others' }",
        &[
            process("store", "ports = ['store']", "serve({{port.store}})"),
            process(
                "db",
                "ports = ['client']",
                "reach({{other}})\nserve({{port.client}})",
            ),
        ],
    );
    up.says(&["kill", "all"]);
    assert_eq!(
        up.says(&["revive", "all"]),
        "node-1 revived\nnode-2 revived"
    );
    assert!(accepts(&up.url(1)) && accepts(&up.url(2)));

    up.says(&["kill", "all"]);
    let said = up.says(&["revive", "node-1"]);
    assert!(said.contains("may need other nodes"), "{said}");
    assert!(!accepts(&up.url(1)));
    up.says(&["revive", "node-2"]);
    await_that("the front of node-1", || accepts(&up.url(1)));
}

#[test]
fn redis_starts_although_the_locale_is_not_installed() {
    let home = Home::new();
    let line = "up -q --engine redis --nodes 1 -- true";
    let mut up = cluster_in(home.path(), &Vec::from_iter(line.split(' ')));

    up.env("LC_ALL", "xx_XX.UTF-8").assert().success();
}
