//! A node ignores unknown parameters, as the course chapter's do. All other input is honoured, or refused with its name.

use crate::support::{Up, ask_with};

const DATE: &str = "Thu, 01 Jan 2015 00:00:00 GMT";

/// Returns the status and the body. `header` may be empty.
fn send(up: &Up, request: &str, header: &str) -> (u16, String) {
    let (method, path) = request.split_once(' ').expect("a method and a path");
    let headers = String::from_iter(header.lines().map(|line| format!("{line}\r\n")));
    let body: &[u8] = if method == "PUT" { b"1" } else { b"" };

    let (status, _, body) = ask_with(&up.url(1), method, path, &headers, body);
    (status, body)
}

fn check_input(up: &Up) {
    let unmodified = format!("If-Unmodified-Since: {DATE}");
    let modified = format!("If-Modified-Since: {DATE}");

    let refused = [
        ("GET /status?keys=maybe", "", "keys"),
        ("GET /status?keys", "", "keys"),
        ("GET /key/k?consistency", "", "consistency"),
        ("GET /key/k?consistency=some", "", "consistency"),
        (
            "GET /key/k?consistency=local&consistency=leader",
            "",
            "consistency",
        ),
        ("GET /keys?consistency=some", "", "consistency"),
        ("GET /keys?limit=1&limit=2", "", "limit"),
        ("GET /key/k", "If-Match: *", "If-Match"),
        ("GET /key/k", "If-None-Match: *", "If-None-Match"),
        ("PUT /key/k", &unmodified, "If-Unmodified-Since"),
        ("PUT /key/k", "If-None-Match:", "If-None-Match"),
        ("PUT /key/k", "If-None-Match: \"*\"", "If-None-Match"),
        ("PUT /key/k", "If-None-Match: W/*", "If-None-Match"),
        ("PUT /key/k", "If-None-Match: garbage", "If-None-Match"),
        ("PUT /key/k", "If-None-Match: 1.1.a.n;", "If-None-Match"),
        ("PUT /key/k", "If-None-Match: \" *\"", "If-None-Match"),
        ("PUT /key/k", "If-None-Match: \"a\" \"b\"", "If-None-Match"),
        ("PUT /key/k", "Content-Range: bytes 0-0/7", "Content-Range"),
        ("PUT /key/k", "If-None-Match: *, \"a\"", "If-None-Match"),
        ("GET /key/k", "X-Cluster-Context: a", "X-Cluster-Context"),
        ("PUT /key/k", "X-Cluster-Context: a", "X-Cluster-Context"),
        ("PUT /key/k", &modified, "If-Modified-Since"),
        (
            "PUT /key/k",
            "Idempotency-Key: a\nIdempotency-Key: b",
            "Idempotency-Key",
        ),
        ("DELETE /key/k", &unmodified, "If-Unmodified-Since"),
    ];
    for (request, header, name) in refused {
        let (status, body) = send(up, request, header);
        assert!(
            status == 400 && body.contains(name),
            "{request} {header}: {status} {body}"
        );
    }

    let answered = [
        ("GET /key/k", "", 404),
        ("PUT /key/k?_=1", "", 200),
        ("GET /key/k?_=1&_=2", "", 200),
        ("GET /key/k?consistency=local&consistency=local", "", 200),
        ("GET /status?keys=yes", "", 200),
        ("GET /key/k", "If-None-Match: \"cached\"", 200),
        ("GET /key/k", &modified, 200),
        ("GET /other?keys", "If-Match: *", 404),
    ];
    for (request, header, expected) in answered {
        let (status, body) = send(up, request, header);
        assert_eq!(status, expected, "{request} {header}: {body}");
    }
}

#[test]
fn node_with_one_leader_refuses_input_without_effect() {
    check_input(&Up::steady(&["--nodes", "1"]));
}

#[test]
fn node_of_a_site_refuses_input_without_effect() {
    check_input(&Up::steady(&["--nodes", "2", "--leaders", "2"]));
}
