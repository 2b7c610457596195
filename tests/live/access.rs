//! Which web pages and host names the nodes serve.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use crate::support::{self, ORDINARY, Up, ask, ask_with, assert_has, await_that, raw};

const SITE: &str = "https://site.test";

fn put_from(origin: &str, url: &str) -> (u16, String, String) {
    let header = format!("Origin: {origin}\r\n");

    ask_with(url, "PUT", "/key/name", &header, b"\"page\"")
}

fn status_line_for_host(host: &str, url: &str) -> String {
    let request = format!("GET /keys HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
    let response = raw(url, request.as_bytes());

    response.lines().next().expect("a response").to_owned()
}

fn assert_serves_only_local_pages(url: &str) {
    let origin = format!("Origin: {SITE}\r\n");
    for request in [
        "GET /status",
        "GET /keys",
        "GET /key/name",
        "PUT /key/name",
        "OPTIONS /key/name",
        "POST /internal/replicate",
    ] {
        let (method, path) = request.split_once(' ').expect("two words");
        let (status, head, body) = ask_with(url, method, path, &origin, b"1");

        assert_eq!(status, 403, "{request}");
        assert!(!head.contains("access-control"), "{head}");
        assert_has(&body, &format!("--allow-origin {SITE}"));
    }
    assert_eq!(put_from("null", url).0, 403);
    assert_has(&status_line_for_host("site.test:4001", url), "403");
    assert_eq!(ask(url, "GET", "/key/name", b"").0, 404);

    assert_has(&status_line_for_host("node-1:4001", url), "200");
    assert_has(&raw(url, b"GET /keys HTTP/1.0\r\n\r\n"), " 200 ");

    let (status, head, _) = put_from("http://localhost:3000", url);
    assert_eq!(status, 200);
    assert_has(&head, "access-control-allow-origin: *");
}

#[test]
fn foreign_page_is_refused_and_the_log_says_so_once() {
    for up in [Up::stopped(&[]), Up::steady(&["--leaders=2"])] {
        assert_serves_only_local_pages(&up.url(1));
        assert_eq!(put_from("http://other.test", &up.url(2)).0, 403);

        let log = up.play("logs");
        assert_has(&log, &format!("--allow-origin {SITE}"));
        assert_eq!(log.matches("--allow-origin").count(), 1, "{log}");
    }
}

#[test]
fn node_in_its_own_process_refuses_a_foreign_page() {
    let home = tempfile::tempdir().expect("a directory");
    let urls = support::free_urls(1);
    let node = support::node(home.path(), &urls, 1, &[]);
    await_that("a leader", || node.printed().contains("leads"));

    assert_serves_only_local_pages(&urls[0]);
    await_that("the log", || node.printed().contains("--allow-origin"));
}

#[test]
fn allowed_origin_and_its_host_are_served_after_going_back_and_after_a_stop() {
    let up = Up::stopped(&[ORDINARY, "--allow-origin=https://Site.test/"]);
    let assert_admits_one_site = || {
        let url = up.url(1);

        assert_has(&status_line_for_host("site.test:4001", &url), "200");
        assert_eq!(put_from(SITE, &url).0, 200);
        assert_eq!(put_from("http://site.test", &url).0, 403);
        assert_has(&status_line_for_host("www.site.test", &url), "403");
    };

    assert_admits_one_site();

    up.play("time back");
    assert_admits_one_site();

    up.play("stop; start; wait 1=leader");
    assert_admits_one_site();
}

#[test]
fn command_says_that_a_node_refuses_it() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let server = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("the command");
        let head = BufReader::new(&stream).lines().map_while(Result::ok);
        head.take_while(|line| !line.is_empty()).for_each(drop);

        let body = r#"{"error":"Not yours","hint":"ask its owner"}"#;
        write!(stream, "HTTP/1.0 403 Forbidden\r\n\r\n{body}").expect("to respond");
    });

    let home = tempfile::tempdir().expect("a directory");
    let mut status = support::cluster_in(home.path(), &["status", "--peers", &url]);
    let ended = status.assert().code(1);
    server.join().expect("the server");

    let error = String::from_utf8_lossy(&ended.get_output().stderr);
    assert_has(&error, "403: Not yours\n  ask its owner");
}

#[test]
fn star_admits_every_page() {
    let up = Up::stopped(&["--allow-origin=*"]);

    assert_eq!(put_from("null", &up.url(1)).0, 200);
    assert_has(&status_line_for_host("site.test", &up.url(1)), "200");
}

#[test]
fn only_a_browser_is_told_that_the_response_depends_on_the_origin() {
    let up = Up::stopped(&[]);
    let head = |headers| ask_with(&up.url(1), "GET", "/status", headers, b"").1;

    assert_has(&head("Sec-Fetch-Mode: no-cors\r\n"), "vary: origin");
    assert!(!head("").contains("vary"));
}

#[test]
fn address_of_a_page_is_refused_as_an_origin() {
    let home = tempfile::tempdir().expect("a directory");
    let arguments = ["up", "--allow-origin=https://site.test/app"];
    let ended = support::cluster_in(home.path(), &arguments)
        .assert()
        .failure();

    let error = String::from_utf8_lossy(&ended.get_output().stderr);
    assert_has(&error, &format!("write {SITE}"));
}
