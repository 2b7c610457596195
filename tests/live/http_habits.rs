//! What ordinary HTTP clients do: they keep connections, forward ports, reconnect, and use other encodings.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use crate::support::{Up, ask, ask_with, connect, raw};

const STORES: [&[&str]; 2] = [&["--nodes", "1"], &["--nodes", "2", "--leaders", "2"]];

fn control_url(up: &Up) -> String {
    up.state()["control"].as_str().unwrap().to_owned()
}

fn is_answered(mut connection: &TcpStream) -> bool {
    let request = b"HEAD /status HTTP/1.1\r\nHost: localhost\r\n\r\n";
    connection.write_all(request).unwrap();

    let mut lines = BufReader::new(connection).lines();
    lines.any(|line| line.unwrap().is_empty())
}

#[test]
fn idle_connection_outlives_a_slow_head() {
    let up = Up::start(&["--nodes", "1"]);
    let idle = [connect(&up.url(1)), connect(&control_url(&up))];
    assert!(idle.iter().all(is_answered));

    let mut slow = connect(&up.url(1));
    slow.write_all(b"GET /sta").unwrap();
    slow.read_to_end(&mut Vec::new())
        .expect("the node closes the connection");

    assert!(idle.iter().all(is_answered));
}

#[test]
fn forwarded_port_takes_only_addresses_and_loopback_names_and_a_change_needs_the_token() {
    let up = Up::start(&["--nodes", "1"]);
    let status = |request: &str, host: &str| {
        let head = format!("{request} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
        let answer = raw(&control_url(&up), head.as_bytes());
        answer.split(' ').nth(1).unwrap().to_owned()
    };

    for host in [
        "localhost:8000",
        "127.0.0.1:8000",
        "[::1]:8000",
        "localhost",
        "[::1]",
        "192.0.2.1:8000",
    ] {
        assert_eq!(status("GET /metrics", host), "200", "{host}");
        assert_eq!(status("POST /api/down", host), "401", "{host}");
    }
    for host in ["a.example:8000", "localhost.example", "localhost:x"] {
        assert_eq!(status("GET /metrics", host), "403", "{host}");
    }
}

#[test]
fn event_id_of_an_earlier_process_gives_all_events() {
    let up = Up::steady(&[]);

    // This process has an event 2 too, but has not sent it.
    for id in [2, 1_000_000] {
        let header = format!("Last-Event-ID: {id}\r\n");
        let (_, _, events) = ask_with(
            &control_url(&up),
            "GET",
            "/api/events?follow=no",
            &header,
            b"",
        );
        assert!(events.contains("id: 1\n"), "{events}");
    }
}

#[test]
fn byte_order_mark_is_skipped_and_other_encodings_are_refused() {
    for flags in STORES {
        let up = Up::steady(flags);
        let put = |body: &[u8]| ask(&up.url(1), "PUT", "/key/k", body);

        assert_eq!(put("\u{feff}\"é\"".as_bytes()).0, 200);
        assert_eq!(up.says(&["get", "k", "--from", "node-1"]), "é");

        for (body, encoding) in [
            (&b"\xff\xfe1\0"[..], "UTF-16"),
            (b"\0[\0]", "another encoding"),
            (b"1\0\0\0", "another encoding"),
            (b"\"\xe9\"", "another encoding"),
        ] {
            let (status, _, answer) = put(body);
            assert_eq!(status, 400);
            assert!(
                answer.starts_with(r#"{"error":"Invalid JSON","hint":"#),
                "{answer}"
            );
            assert!(answer.contains(encoding), "{answer}");
        }
    }
}

#[test]
fn page_may_send_any_header_to_a_node() {
    for flags in STORES {
        let up = Up::steady(flags);
        let (_, head, _) = ask(&up.url(1), "OPTIONS", "/key/k", b"");

        assert!(head.contains("cache-control, authorization, *"), "{head}");
    }
}
