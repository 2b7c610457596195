//! The HTTP API of a node: the exact responses, and how the server treats slow, broken and malicious clients.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::Stdio;

use crate::support::{self, Up, ask, ask_with, await_that, connect, raw, shown_on_failure};

#[test]
fn responses_have_the_fields_of_the_chapter_in_its_order() {
    let up = Up::steady(&[]);
    let (leader, follower) = (up.url(1), up.url(2));
    let refusal = format!(
        r#"{{"error":"Not the leader","currentRole":"follower","leaderId":"node-1","leaderUrl":"{leader}"}}"#
    );
    for (url, method, path, body, status, answer) in [
        (
            &leader,
            "PUT",
            "/key/a",
            " 30 ",
            200,
            r#"{"success":true,"key":"a","value":30,"leaderId":"node-1"}"#,
        ),
        (
            &leader,
            "GET",
            "/key/a",
            "",
            200,
            r#"{"key":"a","value":30,"nodeRole":"leader"}"#,
        ),
        (
            &leader,
            "GET",
            "/key/b",
            "",
            404,
            r#"{"error":"Key not found","key":"b"}"#,
        ),
        (
            &leader,
            "PUT",
            "/key/a",
            "{",
            400,
            r#"{"error":"Invalid JSON"}"#,
        ),
        (
            &leader,
            "PUT",
            "/key/a",
            "",
            400,
            r#"{"error":"Invalid JSON"}"#,
        ),
        (
            &leader,
            "DELETE",
            "/key/a",
            "",
            200,
            r#"{"success":true,"key":"a","leaderId":"node-1"}"#,
        ),
        (
            &leader,
            "DELETE",
            "/key/a",
            "",
            404,
            r#"{"error":"Key not found","key":"a"}"#,
        ),
        // The node checks its role before it parses the body.
        (&follower, "PUT", "/key/a", "{", 503, &refusal),
        (&follower, "DELETE", "/key/a", "", 503, &refusal),
        (&leader, "GET", "/", "", 404, r#"{"error":"Not found"}"#),
        (
            &leader,
            "POST",
            "/key/a",
            "1",
            404,
            r#"{"error":"Not found"}"#,
        ),
        (
            &leader,
            "PUT",
            "/status",
            "1",
            404,
            r#"{"error":"Not found"}"#,
        ),
        (
            &leader,
            "GET",
            "/internal/heartbeat",
            "",
            404,
            r#"{"error":"Not found"}"#,
        ),
        (&leader, "OPTIONS", "/key/a", "", 200, ""),
    ] {
        let (code, head, body) = ask(url, method, path, body.as_bytes());
        assert_eq!((code, body.as_str()), (status, answer), "{method} {path}");
        for header in [
            "access-control-allow-origin: *",
            "access-control-allow-methods: get, post, put, delete, options",
            "access-control-allow-headers: content-type",
        ] {
            assert!(head.contains(header), "{method} {path}: {head}");
        }
    }
}

#[test]
fn connection_can_be_used_again_after_a_refusal() {
    let up = Up::steady(&[]);
    let mut stream = connect(&up.url(2));
    let mut answer = [0; 4096];
    for request in ["PUT /key/a", "DELETE /key/a", "POST /nowhere", "PUT /key/a"] {
        let text = format!("{request} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n1");
        stream.write_all(text.as_bytes()).expect("to send");
        let n = stream.read(&mut answer).expect("an answer");
        let body = String::from_utf8_lossy(&answer[..n]);
        assert!(
            body.contains(" 503 ") || body.contains(" 404 "),
            "{request}: {body}"
        );
    }
}

#[test]
fn head_is_get_without_a_body() {
    let up = Up::steady(&[]);
    let url = up.url(1);
    let (_, _, body) = ask(&url, "GET", "/status?keys=no", b"");
    let (code, head, nothing) = ask(&url, "HEAD", "/key/none", b"");
    assert_eq!((code, nothing.as_str()), (404, ""));
    assert!(head.contains("content-length: 38"), "{head}");
    assert!(!body.contains("\"keys\""), "{body}");
}

#[test]
fn key_is_everything_after_the_prefix() {
    let up = Up::steady(&[]);
    let url = up.url(1);
    for (path, key) in [
        ("/key/", ""),
        ("/key/a/b", "a/b"),
        ("/key/x/", "x/"),
        ("/key/../y", "../y"),
        ("/key/a%20b", "a b"),
        ("/key/%25", "%"),
        ("/key/é", "é"),
        ("/key/%E2%98%83", "☃"),
        ("/key/q?x=1", "q"),
    ] {
        let (code, _, body) = ask(&url, "PUT", path, b"1");
        assert_eq!(code, 200, "{path}: {body}");
        assert!(
            body.contains(&format!("\"key\":\"{key}\"")),
            "{path}: {body}"
        );
    }
    let longest = format!("/key/{}", "k".repeat(4095));
    assert_eq!(ask(&url, "PUT", &longest, b"1").0, 200);
    assert_eq!(ask(&url, "GET", &(longest + "k"), b"").0, 414);
    for path in ["/key/%", "/key/%zz", "/key/%ff"] {
        let (code, _, body) = ask(&url, "GET", path, b"");
        assert_eq!(
            (code, body.as_str()),
            (400, r#"{"error":"Invalid key"}"#),
            "{path}"
        );
    }
}

#[test]
fn value_is_returned_exactly_as_it_was_written() {
    let up = Up::steady(&[]);
    let (url, follower) = (up.url(1), up.url(3));
    let (long, mebibyte) = (
        "7".repeat(100),
        format!("\"{}\"", "x".repeat((1 << 20) - 2)),
    );
    for value in [
        "null",
        "false",
        "0",
        "\"\"",
        "18446744073709551615",
        "-9223372036854775808",
        &long,
        "1e999",
        "1.0",
        r#"{"a":1,"a":2}"#,
        "[ 1,  2 ]",
        "\"é☃\\u0041\"",
        &mebibyte,
    ] {
        let (code, _, body) = ask(&url, "PUT", "/key/v", value.as_bytes());
        assert_eq!(code, 200);
        assert!(
            body.contains(&format!("\"value\":{value},")),
            "{}",
            &body[..80.min(body.len())]
        );
        let expected = format!(r#"{{"key":"v","value":{value},"nodeRole":"follower"}}"#);
        await_that("the follower has the value", || {
            ask(&follower, "GET", "/key/v", b"").2 == expected
        });
    }
}

#[test]
fn invalid_and_too_large_values_are_refused() {
    let up = Up::steady(&[]);
    let url = up.url(1);
    let too_large = format!("\"{}\"", "x".repeat(1 << 20));
    let deep = "[".repeat(100_000) + &"]".repeat(100_000);
    for (body, status) in [
        (too_large.as_bytes(), 413),
        (deep.as_bytes(), 400),
        (b"\"\xff\"", 400),
        (b"\"\\ud800\"", 400),
        (b"1 2", 400),
    ] {
        assert_eq!(ask(&url, "PUT", "/key/v", body).0, status);
    }
    assert_eq!(ask(&url, "GET", "/key/v", b"").0, 404, "nothing was stored");
    // A chunked body does not declare its length.
    let chunks = format!("{:x}\r\n{too_large}\r\n0\r\n\r\n", too_large.len());
    let head = "PUT /key/v HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n";
    assert!(raw(&url, (head.to_owned() + &chunks).as_bytes()).contains(" 413 "));
}

#[test]
fn half_open_clients_do_not_block_others() {
    let up = Up::steady(&[]);
    let url = up.url(1);

    // macOS queues only 128 connections. An answer shows that the node has accepted all earlier ones.
    let mut open = Vec::new();
    for _ in 0..8 {
        open.extend((0..100).map(|_| connect(&url)));
        assert_eq!(ask(&url, "GET", "/status", b"").0, 200);
    }

    for (index, stream) in open.iter_mut().enumerate() {
        let part: &[u8] = match index % 2 {
            0 => b"PUT /key/slow HTT",
            _ => b"PUT /key/slow HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n\"never",
        };
        stream.write_all(part).expect("to send");
    }
    for _ in 0..20 {
        assert_eq!(ask(&url, "PUT", "/key/k", b"1").0, 200);
    }
    assert_eq!(ask(&url, "GET", "/key/slow", b"").0, 404);
}

#[test]
fn kill_resets_connections_and_the_port_refuses() {
    let up = Up::steady(&[]);
    let url = up.url(1);
    let mut idle = connect(&url);
    let mut busy = connect(&url);
    busy.write_all(b"PUT /key/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n\"ha")
        .expect("to send");
    up.says(&["kill", "node-1"]);
    for stream in [&mut idle, &mut busy] {
        let error = stream
            .read(&mut [0; 9])
            .expect_err("the connection is reset");
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
    }
    let address = url.trim_start_matches("http://");
    let refused = support::connect_within(address, support::TIMEOUT).expect_err("the port refuses");
    assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
    up.says(&["revive", "node-1"]);
    assert_eq!(ask(&url, "GET", "/status", b"").0, 200);
}

#[test]
fn web_page_cannot_send_messages_of_a_leader() {
    let up = Up::steady(&[]);
    let body = br#"{"type":"heartbeat","leaderId":"evil","term":9}"#;
    let page = ask_with(
        &up.url(2),
        "POST",
        "/internal/heartbeat",
        "Origin: http://localhost:3000\r\n",
        body,
    );
    assert_eq!(page.0, 403);
    assert!(
        ask(&up.url(2), "GET", "/status", b"")
            .2
            .contains(r#""term":1,"leaderId":"node-1""#)
    );
}

/// A connection on which requests can be sent in pieces and responses are read one by one.
struct Connection(BufReader<TcpStream>);

impl Connection {
    fn with(url: &str) -> Connection {
        let stream = connect(url);
        stream.set_nodelay(true).expect("a socket");
        Connection(BufReader::new(stream))
    }

    fn send(&mut self, text: &str) {
        self.0
            .get_mut()
            .write_all(text.as_bytes())
            .expect("to send");
    }

    /// Reads the status and the body of the next response. `has_body` is false after HEAD.
    fn response(&mut self, has_body: bool) -> (u16, String) {
        let (mut status, mut length) = (0, 0);
        loop {
            let mut line = String::new();
            self.0.read_line(&mut line).expect("a response in time");
            let line = line.trim_end().to_ascii_lowercase();
            if let Some(rest) = line.strip_prefix("http/1.") {
                status = rest[2..5].parse().expect("a status");
            } else if let Some(rest) = line.strip_prefix("content-length: ") {
                length = rest.parse().expect("a number");
            } else if line.is_empty() {
                break;
            }
        }
        let mut body = vec![0; if has_body { length } else { 0 }];
        self.0.read_exact(&mut body).expect("a body");
        (status, String::from_utf8(body).expect("text"))
    }
}

fn put(key: &str, value: &str) -> String {
    let length = value.len();
    format!("PUT /key/{key} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n{value}")
}

#[test]
fn request_is_answered_before_the_next_one_is_complete() {
    let up = Up::steady(&[]);
    let url = up.url(1);
    let get = "GET /key/a HTTP/1.1\r\nHost: localhost\r\n\r\n";
    // The first response arrives before `rest` is sent.
    for (behind, rest) in [
        ("\n", ""),
        ("\r\n", ""),
        ("\r\n\r\n", ""),
        ("GET /key/a HT", "TP/1.1\r\nHost: localhost\r\n\r\n"),
        ("\r\nGET /key/a HTTP/1.1\r\n", "Host: localhost\r\n\r\n"),
    ] {
        let mut connection = Connection::with(&url);
        connection.send(&(put("a", "1") + behind));
        assert_eq!(connection.response(true).0, 200, "{behind:?}");
        connection.send(if rest.is_empty() { get } else { rest });
        let (status, body) = connection.response(true);
        assert!(status == 200 && body.contains("\"value\":1"), "{body}");
    }
    let mut connection = Connection::with(&url);
    connection.send(&(put("a", "2") + get + &get.replace("GET", "HEAD") + &put("a", "3") + get));
    let statuses = [true, true, false, true, true].map(|has_body| connection.response(has_body));
    assert!(
        statuses.iter().all(|(status, _)| *status == 200),
        "{statuses:?}"
    );
    assert!(statuses[1].1.contains("\"value\":2") && statuses[4].1.contains("\"value\":3"));
    // An invalid request gets its own response after the one before it.
    connection.send(&(put("a", "4") + "nonsense\r\n\r\n"));
    assert_eq!(
        (connection.response(true).0, connection.response(true).0),
        (200, 400)
    );
}

#[test]
fn request_is_understood_in_any_pieces_and_encodings() {
    let up = Up::steady(&[]);
    let url = up.url(1);
    let whole = put("pieces", "[1, 2]") + "\r\n";
    let mut connection = Connection::with(&url);
    for index in 1..whole.len() {
        connection.send(&whole[..index]);
        connection.send(&whole[index..]);
        assert_eq!(connection.response(true).0, 200, "split at {index}");
    }
    let chunked = "PUT /key/c HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n";
    connection.send(&format!("{chunked}1\r\n4\r\n1\r\n2\r\n0\r\n\r\n\r\n"));
    assert!(connection.response(true).1.contains("\"value\":42"));
    connection.send(
        "PUT /key/e HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n",
    );
    assert_eq!(connection.response(true).0, 100);
    connection.send("5");
    assert!(connection.response(true).1.contains("\"value\":5"));
    let old = raw(&url, b"PUT /key/o HTTP/1.0\r\nContent-Length: 1\r\n\r\n6\n");
    assert!(
        old.starts_with("HTTP/1.0 200") && old.contains("\"value\":6"),
        "{old}"
    );
}

#[test]
fn client_that_closes_its_sending_side_still_gets_the_response() {
    let up = Up::steady(&["--raft"]);
    let state = up.json(&["status", "--json"]);
    let mut rows = state["nodes"].as_array().expect("rows").iter();
    let leader = rows.find(|row| row["id"] == state["leader"]);
    let url = leader.expect("a leader")["url"].as_str().expect("a URL");
    for _ in 0..50 {
        let mut connection = Connection::with(url);
        connection.send(&put("half", "1"));
        let half = connection.0.get_mut().shutdown(std::net::Shutdown::Write);
        half.expect("a socket");
        assert_eq!(connection.response(true).0, 200);
    }
}

/// The node learns that a client has left from a reset, which only Linux delivers before `send` returns. Elsewhere such
/// a write may happen. That breaks no promise, because a request without an answer has an unknown outcome.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the loopback of Linux")]
fn request_is_not_executed_if_its_client_has_left() {
    let up = Up::steady(&[crate::stop_and_start::CALM]);
    let (url, state) = (up.url(1), up.state());
    let control = state["control"].as_str().expect("a URL");
    let token = state["token"].as_str().expect("a token");

    // The node finds out in another way for a connection that has had responses.
    let mut used = Connection::with(&url);
    for _ in 0..3 {
        used.send(&put("kept", "1"));
        assert_eq!(used.response(true).0, 200);
    }
    up.says(&["put", "kept", "1"]);

    up.signal("STOP");
    used.send(&put("late-and-second", "1"));
    drop(used);
    let host = control.trim_start_matches("http://");
    let kill = format!(
        "POST /api/nodes/node-3/kill HTTP/1.1\r\nHost: {host}\r\nAuthorization: Bearer {token}\r\nContent-Length: 0\r\n\r\n"
    );
    for n in 0..20 {
        Connection::with(&url).send(&put(&format!("late-{n}"), "1"));
    }
    // Unread bytes after the request do not hide that the client has left.
    Connection::with(&url).send(&(put("late-and-more", "1") + "\r\n"));
    Connection::with(&url).send("DELETE /key/kept HTTP/1.1\r\nHost: localhost\r\n\r\n");
    Connection::with(control).send(&kill);
    // The commands detect the suspended process and send nothing that could take effect later.
    for command in [
        &["put", "command", "1", "--timeout", "1s"][..],
        &["kill", "node-2"],
    ] {
        let failed = up.run(command).assert().code(1);
        let body = String::from_utf8_lossy(&failed.get_output().stderr).into_owned();
        assert!(
            body.contains("suspended") && body.contains("kill -CONT"),
            "{body}"
        );
    }
    up.signal("CONT");
    up.run(&["wait", "leader", "equal"]).assert().success();
    // These requests came later to the same ports, so all earlier ones have been processed.
    for _ in 0..5 {
        assert_eq!(ask(&url, "GET", "/status", b"").0, 200);
        assert_eq!(up.json(&["status", "--json"])["up"], 3);
    }
    assert_eq!(up.says(&["keys"]), "kept");
}

#[test]
fn long_headers_of_a_write_are_refused() {
    let up = Up::steady(&[]);
    let url = up.url(1);
    let tags = |bytes: usize| "\"1.1.1.n\",".repeat(bytes / 10);
    for (header, limit) in [
        (format!("If-None-Match: {}", tags(77_000)), 4096),
        (format!("If-Match: {}", tags(1000)), 64),
        (format!("Idempotency-Key: {}", "k".repeat(129)), 128),
    ] {
        let (status, _, body) = ask_with(&url, "PUT", "/key/h", &(header + "\r\n"), b"1");
        assert_eq!(status, 431, "{body}");
        assert!(body.contains(&format!("\"limit\":{limit}")), "{body}");
    }
    assert_eq!(ask(&url, "GET", "/key/h", b"").0, 404);
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn half_open_clients_exhaust_neither_connections_nor_disk_files() {
    let home = tempfile::TempDir::new().expect("a directory");
    let script = format!(
        "ulimit -n 1300 && exec {} up --port 0 --control-port 0 --raft {} --data-dir \"$XDG_RUNTIME_DIR/data\"",
        support::quoted(support::BINARY),
        support::STEADY.join(" ")
    );
    let mut process = std::process::Command::new("bash");
    support::clean(&mut process, home.path());
    process.stderr(shown_on_failure());
    process.args(["-c", &script]).stdout(Stdio::null());
    let child = process.spawn().expect("bash");
    let up = Up {
        home: home.into(),
        child,
    };
    up.await_state();
    up.says(&["wait", "leader", support::PATIENT]);
    let control = up.state()["control"].as_str().expect("a URL").to_owned();
    let mut open = Vec::new();
    for url in [up.url(1), up.url(2), control] {
        for index in 0..1600 {
            let mut stream = connect(&url);
            let part: &[u8] = match index % 2 {
                0 => b"PUT /key/slow HTT",
                _ => {
                    b"PUT /key/slow HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n\"never"
                }
            };
            // The server may have closed this connection to make room for another one.
            let _ = stream.write_all(part);
            open.push(stream);

            // A command waits behind all connections that the server has not accepted yet. On a busy machine, some
            // hundreds of them take longer than its timeout.
            if index % 100 == 99 {
                // On a busy machine, the leader may change meanwhile.
                up.says(&["put", "k", "1", "--retry", support::PATIENT]);
            }
        }
        // This test itself may open only so many connections at once.
        open.drain(..open.len() - 800);
    }
    up.says(&["kill", "node-3"]);
    up.says(&["revive", "node-3"]);
    up.says(&["wait", "leader", "equal", support::PATIENT]);
    let status = up.json(&["status", "--json"]);
    let rows = status["nodes"].as_array().expect("rows");
    assert!(
        rows.iter().all(|row| row["answer"]["disk"].is_null()),
        "{status}"
    );
    assert_eq!(status["up"], 3);
}
