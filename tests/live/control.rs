//! The HTTP API of the control server.

use crate::support::{self, PATIENT, Up, await_that, raw, saved_page};

fn control(up: &Up) -> (String, String) {
    let state = up.state();
    let text = |name: &str| state[name].as_str().expect("text").to_owned();
    (text("control"), text("token"))
}

fn request(up: &Up, method: &str, path: &str, headers: &str) -> (u16, String) {
    let (url, _) = control(up);
    let host = url.trim_start_matches("http://");
    let answer = raw(
        &url,
        format!("{method} {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n{headers}\r\n")
            .as_bytes(),
    );
    let status = answer
        .split(' ')
        .nth(1)
        .and_then(|status| status.parse().ok())
        .unwrap_or(0);
    (status, answer)
}

#[test]
fn changes_need_the_token_and_reads_do_not() {
    let up = Up::steady(&[]);
    let bearer = format!("Authorization: Bearer {}\r\n", control(&up).1);
    for path in [
        "/api/nodes/node-1/kill",
        "/api/nodes/node-1/revive",
        "/api/down",
    ] {
        assert_eq!(request(&up, "POST", path, "").0, 401, "{path}");
        assert_eq!(
            request(&up, "POST", path, "Authorization: Bearer x\r\n").0,
            401,
            "{path}"
        );
    }
    let (status, killed) = request(&up, "POST", "/api/nodes/node-3/kill", &bearer);
    assert_eq!(status, 200);
    assert!(
        killed.contains(r#"{"node":"node-3","changed":true,"state":"killed"}"#),
        "{killed}"
    );
    let (_, again) = request(&up, "POST", "/api/nodes/node-3/kill", &bearer);
    assert!(again.contains(r#""changed":false"#), "{again}");
    let (status, unknown) = request(&up, "POST", "/api/nodes/node-9/kill", &bearer);
    assert_eq!(status, 404);
    assert!(
        unknown.contains("unknown-node") && unknown.contains("node-1, node-2, node-3"),
        "{unknown}"
    );
    for path in ["/api/info", "/api/status", "/api/events?follow=no"] {
        let (status, answer) = request(&up, "GET", path, "");
        assert_eq!(status, 200, "{path}");
        assert!(answer.contains("x-cluster-version"), "{answer}");
    }
    assert_eq!(request(&up, "GET", "/api/nothing", "").0, 404);
}

#[test]
fn refusals_name_the_allowed_methods_and_the_scheme() {
    let up = Up::steady(&[]);
    for (method, path, status, header) in [
        ("GET", "/api/down", 405, "allow: POST"),
        ("DELETE", "/api/faults", 405, "allow: GET,HEAD,POST"),
        ("POST", "/api/down", 401, "www-authenticate: Bearer"),
        ("POST", "/api/session", 401, "www-authenticate: Bearer"),
    ] {
        let answer = request(&up, method, path, "");
        assert!(
            answer.0 == status && answer.1.contains(header),
            "{answer:?}"
        );
    }
}

/// Sends a request with the token, checks the status, and returns the body.
fn call(up: &Up, method: &str, path: &str, status: u16) -> serde_json::Value {
    let bearer = format!("Authorization: bearer {}\r\n", control(up).1);
    let (given, answer) = request(up, method, path, &bearer);
    assert_eq!(given, status, "{path}: {answer}");
    serde_json::from_str(answer.split_once("\r\n\r\n").expect("a body").1).expect("JSON")
}

#[test]
fn routes_of_nodes_take_roles() {
    let up = Up::steady(&[]);
    let node =
        |path, status| call(&up, "POST", &format!("/api/nodes/{path}"), status)["node"].take();
    node("all/kill", 400);
    node("all/pause", 400);
    node("random/revive", 409);
    node("leader/resume", 409);
    let paused = node("follower/pause", 200);
    assert_ne!(paused, "node-1");
    assert_eq!(node("follower/resume", 200), paused);
    assert_eq!(node("leader/kill", 200), "node-1");
    node("leader/revive", 400);
    assert_eq!(node("random/revive", 200), "node-1");
}

#[test]
fn changes_of_members_take_roles() {
    let up = Up::steady(&["--raft", "--nodes", "5"]);
    let leader = || {
        up.says(&["put", "k", "1", "--retry", PATIENT]);
        up.json(&["wait", "leader", "equal", "--json", PATIENT])["leader"].take()
    };
    let assert_other = |leader: serde_json::Value, node: &serde_json::Value| {
        assert_ne!(leader, node.as_str().expect("a node"));
    };

    assert_other(
        leader(),
        &up.json(&["transfer", "follower", "--json"])["leader"],
    );
    assert_other(
        leader(),
        &call(&up, "POST", "/api/transfer?to=follower", 200)["leader"],
    );
    assert_eq!(leader(), up.json(&["remove", "leader", "--json"])["node"]);
    assert_other(
        leader(),
        &call(&up, "POST", "/api/members/follower/remove", 200)["node"],
    );
    assert_eq!(
        up.json(&["get", "k", "--from", "random", "--json"])["value"],
        1
    );
}

#[test]
fn messages_are_listed_by_number_from_a_restart_until_its_end() {
    let up = Up::steady(&["--replication", "sync"]);
    let list = |from: u64| call(&up, "GET", &format!("/api/messages?from={from}"), 200);
    let appends = |label: &str| {
        let noted = list(0)["noted"].as_array().expect("a list").clone();
        noted
            .iter()
            .filter(|one| one["kind"] == "append" && one["label"] == label)
            .count()
    };
    up.says(&["put", "old", "1"]);
    await_that("the first write is listed", || appends("old=1") >= 2);
    call(&up, "POST", "/api/messages", 400);
    assert_eq!(
        call(&up, "POST", "/api/messages?seconds=600", 200)["seconds"],
        600
    );
    up.says(&["put", "new", "2"]);
    await_that("the second write is listed", || appends("new=2") >= 2);
    assert_eq!(appends("old=1"), 0);
    let all = list(0);
    assert_eq!(all["noted"][0]["number"], 0);
    assert_eq!(all["noted"][1], list(1)["noted"][0]);
    assert_eq!(all["forgotten"], 0);
    assert!(all["counted"]["others"].as_u64() >= Some(4));
    assert_eq!(list(u64::MAX)["noted"], serde_json::json!([]));
    call(&up, "POST", "/api/messages?seconds=0", 200);
    up.says(&["put", "late", "3"]);
    assert_eq!(list(0)["noted"], serde_json::json!([]));
}

#[test]
fn foreign_host_header_is_refused() {
    let up = Up::steady(&[]);
    let answer = raw(
        &control(&up).0,
        b"GET /api/status HTTP/1.1\r\nHost: evil.example\r\nConnection: close\r\n\r\n",
    );
    assert!(
        answer.contains(" 403 ") && answer.contains("foreign-host"),
        "{answer}"
    );
}

#[test]
fn events_are_numbered_and_resumable() {
    let up = Up::steady(&[]);
    let ids = |answer: &str| -> Vec<u64> {
        answer
            .lines()
            .filter_map(|line| line.strip_prefix("id: ")?.parse().ok())
            .collect()
    };
    let (_, all) = request(&up, "GET", "/api/events?from=0&follow=no", "");
    let all = ids(&all);
    assert_eq!(all, (1..=all.len() as u64).collect::<Vec<u64>>());
    let (_, rest) = request(&up, "GET", "/api/events?from=3&follow=no", "");
    assert_eq!(ids(&rest).first(), Some(&4));
    let (_, rest) = request(&up, "GET", "/api/events?follow=no", "Last-Event-ID: 4\r\n");
    assert_eq!(ids(&rest).first(), Some(&5));
}

#[test]
fn status_works_when_all_nodes_are_dead() {
    let up = Up::steady(&[]);
    up.says(&["kill", "all"]);
    let status = up.json(&["status", "--json"]);
    assert_eq!(
        (
            status["version"].as_u64(),
            status["up"].as_u64(),
            status["total"].as_u64()
        ),
        (Some(1), Some(0), Some(3))
    );
    assert!(status["leader"].is_null());
    for row in status["nodes"].as_array().expect("rows") {
        assert_eq!(
            (row["state"].as_str(), row["answer"].is_null()),
            (Some("killed"), true)
        );
    }
}

#[test]
fn messages_are_counted() {
    let up = Up::start(&[]);
    up.says(&["put", "k", "1"]);
    let counted = request(&up, "GET", "/api/messages", "").1;
    assert!(
        counted.contains(r#""heartbeats":"#) && !counted.contains(r#""others":0"#),
        "{counted}"
    );
}

#[cfg_attr(not(target_os = "linux"), ignore = "only Linux has 127.0.0.2")]
#[test]
fn control_server_stays_on_loopback_when_the_nodes_are_open_to_a_network() {
    let up = Up::steady(&["--host", "0.0.0.0"]);
    let url = control(&up).0;
    let port = url.strip_prefix("http://127.0.0.1:").expect("loopback");
    let node = up.url(1).replace("0.0.0.0", "127.0.0.2");
    assert_eq!(support::ask(&node, "GET", "/status", b"").0, 200);
    assert!(!support::has_listener(format!("127.0.0.2:{port}")));
    let stderr = std::fs::read_to_string(up.home.path().join("up.err")).expect("its errors");
    assert!(
        stderr.contains("warning") && stderr.contains("/internal"),
        "{stderr}"
    );
    let open = Up::steady(&["--control-host", "0.0.0.0"]);
    // A machine without a network has no address to name.
    let has_network = std::net::UdpSocket::bind("0.0.0.0:0")
        .and_then(|socket| socket.connect("192.0.2.1:9"))
        .is_ok();
    let stderr = std::fs::read_to_string(open.home.path().join("up.err")).expect("its errors");
    let named = "listens on 0.0.0.0, which other machines reach as ";
    assert_eq!(stderr.contains(named), has_network, "{stderr}");
    let url = control(&open).0.replace("127.0.0.1", "127.0.0.2");
    let host = url.trim_start_matches("http://");
    for (host, status) in [(host, " 200 "), ("evil.example", " 403 ")] {
        let request =
            format!("GET /api/info HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
        assert!(raw(&url, request.as_bytes()).contains(status), "{host}");
    }
}

#[test]
fn page_runs_only_its_own_script() {
    let up = Up::steady(&[]);
    let (status, page) = request(&up, "GET", "/", "");
    assert_eq!(status, 200);
    let policy = page
        .lines()
        .find_map(|line| line.strip_prefix("content-security-policy: "))
        .expect("a policy");
    assert!(
        policy.contains("default-src 'none'; script-src 'sha256-"),
        "{policy}"
    );
    assert!(!policy.contains("unsafe"), "{policy}");
    // The secret comes with the address, never with the page.
    assert!(!page.contains(&control(&up).1));
}

/// Returns the records of the cluster that a page with this query gets.
fn records(up: &Up, query: &str) -> Vec<serde_json::Value> {
    let (status, answer) = request(up, "GET", &format!("/api/recording?follow=no{query}"), "");
    assert_eq!(status, 200, "{answer}");
    let lines = answer.lines().filter(|line| line.starts_with('{'));
    lines
        .map(|line| serde_json::from_str(line).expect("JSON"))
        .collect()
}

#[test]
fn recording_shows_writes_and_kills_and_can_be_continued() {
    let up = Up::steady(&[]);
    up.says(&["put", "</script>", "<b>"]);
    up.says(&["kill", "node-3"]);
    // The recorder samples the counts of writes and the states of the nodes later than it gets the event.
    await_that("the write and the kill are recorded", || {
        let records = records(&up, "");
        let has = |pointer: &str, value: serde_json::Value| {
            let mut values = records.iter().filter_map(|record| record.pointer(pointer));
            values.any(|found| *found == value)
        };
        has("/event/event", "killed".into())
            && has("/cluster/nodes/2/state", "killed".into())
            && has("/writes/acknowledged", 1.into())
    });
    let views = |query: &str| {
        let mut records = records(&up, query);
        records.retain(|record| record["message"].is_null() && record["operation"].is_null());
        records
    };
    let all = views("");
    assert_eq!(all[0]["format"], 1);
    let status = up.says(&["status", "-v"]);
    let layers = ["with operations for ", "messages for "];
    assert!(
        layers.iter().all(|layer| status.contains(layer)),
        "{status}"
    );
    assert!(all[1]["state"].is_object(), "{}", all[1]);
    let written = all.iter().flat_map(|record| {
        let entries = record["view"]["changes"]["log"]["entries"].as_array();
        entries.cloned().unwrap_or_default()
    });
    let mut written = written.filter(|entry| entry["op"] == "put");
    assert!(written.any(|entry| entry["key"] == "</script>" && entry["value"] == "\"<b>\""));
    let acknowledged = all
        .iter()
        .filter_map(|record| record["writes"]["acknowledged"].as_u64());
    assert_eq!(acknowledged.sum::<u64>(), 1);
    let killed = |record: &serde_json::Value| record["cluster"]["nodes"][2]["state"] == "killed";
    assert!(all.iter().any(killed));
    let known = &all[all.len() / 2]["t"];
    let rest = views(&format!("&after={known}"));
    assert_eq!(rest[1], all[all.len() / 2 + 1]);
}

#[test]
fn recording_shows_that_a_node_with_a_full_disk_takes_no_part() {
    let up = Up::steady(&[]);
    up.says(&["disk", "node-1", "--full"]);
    // The leader notices when it writes.
    let _ = up.run(&["put", "k", "v", "--timeout", "2s"]).output();
    await_that("the node is recorded as down", || {
        let records = records(&up, "");
        let mut nodes = records.iter().map(|record| &record["cluster"]["nodes"][0]);
        nodes.any(|node| node["state"] == "down")
    });
}

#[test]
fn saved_page_has_each_operation_and_message() {
    const KEY: &str = "</script>";
    let up = Up::steady(&["--nodes", "3"]);
    up.says(&["put", KEY, "old"]);
    let read = || up.run(&["get", KEY, "--from", "node-3"]).output();
    await_that("node-3 has the first value", || {
        read().is_ok_and(|output| output.stdout == b"old\n")
    });
    up.says(&[
        "link",
        "node-1",
        "node-3",
        "--only",
        "replicate",
        "--loss",
        "100%",
    ]);
    up.says(&["put", KEY, "new"]);
    assert_eq!(up.says(&["get", KEY, "--from", "node-3"]), "old");
    let file = up.home.path().join("run.html");
    await_that("the lost message is saved", || {
        up.says(&["save", file.to_str().expect("a name")]);
        let saved = saved_page::recording(&file);
        let records = saved
            .lines()
            .map(|line| serde_json::from_str(line).expect("JSON"));
        let records: Vec<serde_json::Value> = records.collect();
        let has_operation = |node: &str, text: &str| {
            let mut operations = records.iter().map(|record| &record["operation"]);
            operations.any(|one| one["node"] == node && one["text"] == text)
        };
        // The write is entry 2 of term 1, and the stale read returns entry 1.
        assert!(
            has_operation("node-1", r#"put </script>="new" ✓, version 2@1:node-1"#)
                && has_operation("node-3", r#"get </script> → "old", version 1@1:node-1"#),
            "{saved}"
        );
        let mut messages = records.iter().map(|record| &record["message"]);
        messages.any(|one| {
            let text = one["text"].as_str().unwrap_or_default();
            (&one["kind"], &one["fate"], &one["to"])
                == (&"entries".into(), &"lost".into(), &"node-3".into())
                && text.contains(r#"</script>="new""#)
        })
    });
}

#[test]
fn saved_page_has_the_recording_and_no_secret() {
    let up = Up::steady(&[]);
    up.says(&["put", "k", "</script><!--"]);
    let file = up.home.path().join("run.html");
    let name = file.to_str().expect("a name");
    await_that("the write is saved", || {
        up.says(&["save", name]);
        let page = saved_page::read(&file);
        assert!(!page.contains(&control(&up).1));
        page.contains("</script><!--")
    });
}

#[test]
fn cluster_without_a_recording_says_how_to_get_one() {
    let up = Up::steady(&["--record", "0"]);
    let (status, answer) = request(&up, "GET", "/api/recording", "");
    assert_eq!(status, 404);
    assert!(
        answer.contains("no-recording") && answer.contains("--record"),
        "{answer}"
    );
}

#[test]
fn address_that_open_prints_gives_the_token_once() {
    let up = Up::steady(&[]);
    let address = up.says(&["open", "--print"]);
    let ticket = address.trim().rsplit_once("/#ticket=").expect("a ticket").1;
    let redeem = || {
        let head = format!("Content-Length: {}\r\n\r\n{ticket}", ticket.len());
        request(&up, "POST", "/api/session", &head)
    };
    let (status, answer) = redeem();
    assert!(
        status == 200 && answer.contains(&control(&up).1),
        "{answer}"
    );
    assert_eq!(redeem().0, 401);
    assert_eq!(request(&up, "POST", "/api/tickets", "").0, 401);
}
