//! HTTP requests to an engine: conditional writes through the control server, and those of web pages.

use crate::support::{Up, ask_with, assert_has, raw};

#[test]
fn if_match_takes_a_star_and_a_list() {
    for engine in ["etcd", "redis"] {
        let mut up = Up::start(&["--engine", engine, "--nodes", "1"]);
        let state = up.state();
        let url = state["control"].as_str().unwrap();
        let token = state["token"].as_str().unwrap();
        let write = |method, tags: &str| {
            let headers = format!("Authorization: Bearer {token}\r\nIf-Match: {tags}\r\n");
            let body: &[u8] = if method == "PUT" { b"2" } else { b"" };
            ask_with(url, method, "/api/nodes/node-1/key/k", &headers, body).0
        };

        assert_eq!(write("PUT", "*"), 412, "{engine}");
        up.says(&["put", "k", "1"]);
        assert_eq!(write("PUT", "*"), 200, "{engine}");

        let version = up.says(&["get", "k", "--only-version"]);
        assert_eq!(
            write("PUT", &format!(r#""*", W/"{version}""#)),
            412,
            "{engine}"
        );
        assert_eq!(
            write("PUT", &format!(r#""old", "{version}""#)),
            200,
            "{engine}"
        );
        assert_eq!(write("DELETE", "*"), 200, "{engine}");

        up.says(&["down"]);
        up.ended();
    }
}

#[test]
fn etcd_shows_no_key_to_a_foreign_page() {
    let mut up = Up::start(&["--engine", "etcd", "--nodes", "1"]);
    let url = up.url(1);

    let origin = "Origin: https://site.test\r\n";
    let (status, head, _) = ask_with(&url, "POST", "/v3/kv/range", origin, br#"{"key":"aw=="}"#);
    assert_eq!(status, 200);
    assert!(!head.contains("access-control-allow-origin"), "{head}");

    let rebound = b"POST /v3/kv/range HTTP/1.1\r\nHost: site.test\r\nConnection: close\r\n\r\n";
    assert_has(&raw(&url, rebound), " 421 ");

    up.says(&["down"]);
    up.ended();
}
