//! Commands and nodes say what became of a request.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::thread;

use crate::support::{Home, PATIENT, Up, ask, await_that, cluster_in, free_ports};

/// Runs a command that ends with `exit`, and returns its standard error.
fn stderr(command: &mut crate::support::Command, exit: i32) -> String {
    String::from_utf8_lossy(&command.assert().code(exit).get_output().stderr).into_owned()
}

#[test]
fn retried_write_stays_unknown_and_its_idempotency_key_resolves_it() {
    let up = Up::steady(&[
        "--election",
        "raft",
        "--replication",
        "sync",
        "--write-timeout",
        "100ms",
    ]);
    up.says(&["kill", "follower"]);
    let put = ["put", "pay", "100", "--if-absent"];
    let error = stderr(up.run(&put).args(["--retry", "--timeout", "3s"]), 1);
    assert!(error.starts_with("cluster: outcome unknown"), "{error}");
    let (_, key) = error
        .trim()
        .split_once("--idempotency-key ")
        .expect("a key");
    up.says(&["revive", "all", "--wait"]);

    // Even with all nodes up, an attempt can take longer than the write timeout.
    up.run(&put)
        .args(["--idempotency-key", key, "--retry", PATIENT])
        .assert()
        .success();

    // Without the key, it is another write, which must never succeed.
    await_that("a refusal", || {
        stderr(&mut up.run(&put), 1).contains("not written")
    });
}

/// Starts a node that answers DELETEs with these statuses, and then closes its port. Returns its URL.
fn scripted_node(statuses: Vec<u16>) -> String {
    let listener = TcpListener::bind(("127.0.0.1", free_ports(1))).expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let serve = move |status| {
        let (mut stream, _) = listener.accept().expect("a client");
        let lines = BufReader::new(&stream).lines().map_while(Result::ok);
        let head: String = lines.take_while(|line| !line.is_empty()).collect();
        let body = r#"{"error":"Not the leader","currentRole":"follower","leaderId":"Unknown"}"#;
        let _ = write!(
            stream,
            "HTTP/1.1 {status} X\r\nConnection: close\r\n\r\n{body}"
        );
        head.starts_with("DELETE")
    };
    thread::spawn(move || {
        for status in statuses {
            while !serve(status) {}
        }
    });
    url
}

#[test]
fn no_refusal_resolves_an_unknown_outcome() {
    let home = Home::new();
    for refusal in [404, 412, 422, 503] {
        let url = scripted_node(vec![504, refusal]);
        let mut delete = cluster_in(home.path(), &["delete", "--retry", "--timeout", "3s"]);
        let error = stderr(delete.args(["--peers", &url, "--", "-a b$(echo hi)"]), 1);
        assert!(error.starts_with("cluster: outcome unknown"), "{error}");
        let get = format!("cluster get --peers {url} -- '-a b$(echo hi)'\n");
        assert!(error.contains(&get), "{error}");
    }
}

#[test]
fn refused_or_unsent_write_is_not_unknown() {
    let up = Up::steady(&[]);
    let large = vec![b'1'; 10_000_000];
    // This client reads only after it has sent everything.
    for (n, path, status) in [(1, "/key/a", 413), (2, "/key/a", 503), (1, "/key/%ff", 400)] {
        assert_eq!(ask(&up.url(n), "PUT", path, &large).0, status);
    }
    let error = stderr(up.run(&["put", "a", "-"]).write_stdin(large), 1);
    assert!(
        error.contains("not written") && error.contains("1048576"),
        "{error}"
    );
    for flag in ["--idempotency-key", "--if-version"] {
        let error = stderr(&mut up.run(&["put", "a", "1", flag, "a\nb"]), 1);
        assert!(error.contains(&format!("not written: {flag}")), "{error}");
    }
}

#[test]
fn doubtful_input_is_accepted_with_a_warning() {
    let up = Up::steady(&[]);
    let deep = "[".repeat(200) + &"]".repeat(200);
    for value in [&deep, r#""\ud800""#] {
        assert!(stderr(&mut up.run(&["put", "a", value]), 0).contains("as a string"));
        assert_eq!(up.json(&["get", "a", "--json"])["value"], value);
        assert_eq!(stderr(&mut up.run(&["put", "a", value, "--string"]), 0), "");
    }
    for (query, warns) in [
        ("consistancy=linearizable", true),
        ("consistency=local&", false),
    ] {
        let (status, head, body) = ask(&up.url(1), "GET", &format!("/key/a?{query}"), b"");
        let body: serde_json::Value = serde_json::from_str(&body).expect("JSON");
        assert_eq!(
            (status, body["warning"].is_string()),
            (200, warns),
            "{query}"
        );
        assert_eq!(head.contains("x-cluster-warning"), warns, "{query}");
    }

    for (number, loss) in [("10", 10.0), ("0.1", 0.1)] {
        let note = stderr(&mut up.run(&["link", "all", "--loss", number]), 0);
        let expected = format!("note: {number} has no unit, and is read as {number}%\n");

        assert_eq!(note, expected);
        assert_eq!(up.json(&["faults", "--json"])["faults"][0]["loss"], loss);
        up.says(&["heal"]);
    }
}
