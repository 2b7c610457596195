//! What another user of the machine gets from the nodes and the control server. Only root can act as such a user.

use std::os::unix::process::CommandExt;
use std::process::Command;

use crate::support::{self, Home, Up, ask, assert_has, await_that, clean};

const OTHER_USER: u32 = 54321;

fn run_as_other(program: &str, arguments: &[&str]) -> String {
    let mut command = Command::new(program);
    command.args(arguments).current_dir("/").env_clear();

    let output = command.uid(OTHER_USER).gid(OTHER_USER).output();
    let output = output.expect("the right to change the user");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// Returns the body and the status code.
fn curl_as_other(arguments: &[&str]) -> String {
    let options = ["-s", "--max-time", "30", "-w", " %{http_code}"];

    run_as_other("curl", &[&options, arguments].concat())
}

fn state_field(up: &Up, name: &str) -> String {
    up.state()[name].as_str().expect("text").to_owned()
}

/// Returns a URL of a node, and one of the control server.
fn urls(up: &Up) -> [String; 2] {
    let control = state_field(up, "control");

    [up.url(1) + "/keys", control + "/api/status"]
}

#[track_caller]
fn assert_refused(response: &str) {
    assert!(response.ends_with(" 403"), "{response}");
    assert_has(response, "--allow-other-users");
}

#[track_caller]
fn assert_served(response: &str) {
    assert!(response.ends_with(" 200"), "{response}");
}

#[test]
#[ignore = "needs root"]
fn another_user_needs_the_token() {
    for up in [Up::stopped(&[]), Up::steady(&["--leaders=2"])] {
        let token = format!("Authorization: Bearer {}", state_field(&up, "token"));

        for url in urls(&up) {
            assert_refused(&curl_as_other(&[&url]));
            assert_refused(&curl_as_other(&[&url, "--interface", "lo"]));
            assert_refused(&curl_as_other(&[&url, "-H", "Authorization: Bearer 0"]));
            assert_served(&curl_as_other(&[&url, "-H", &token]));
        }
    }
}

#[test]
#[ignore = "needs root"]
fn node_in_its_own_process_refuses_another_user() {
    let home = Home::new();
    let urls = support::free_urls(1);
    let node = support::node(home.path(), &urls, 1, &[]);
    await_that("a leader", || node.printed().contains("leads"));

    assert_refused(&curl_as_other(&[&format!("{}/keys", urls[0])]));
}

#[test]
#[ignore = "needs root"]
fn option_admits_another_user() {
    let up = Up::stopped(&["--allow-other-users"]);

    for url in urls(&up) {
        assert_served(&curl_as_other(&[&url]));
    }
}

#[test]
#[ignore = "needs root"]
fn caller_of_sudo_is_not_another_user() {
    let home = Home::new();
    let mut up = Command::new(support::BINARY);
    clean(&mut up, home.path());

    let curl = format!(
        "setpriv --reuid={OTHER_USER} curl -s -w ' %{{http_code}}' $CLUSTER_CONTROL_URL/api/info"
    );
    up.env("SUDO_UID", OTHER_USER.to_string());
    let output = up.args(["up", "--", "sh", "-c", &curl]).output();

    let output = output.expect("the binary");
    assert_served(&String::from_utf8_lossy(&output.stdout));
}

/// Linux lists a closed socket as root's, and one that was reset not at all.
#[test]
#[ignore = "needs root"]
fn closed_socket_does_not_hide_another_user() {
    const SEND_AND_CLOSE: &str = r#"
import socket, struct, sys
body = b'{"type":"replicate","leaderId":"other","term":99,"data":{"name":"Eve"}}'
for resets in 0, 1:
    client = socket.create_connection(("127.0.0.1", int(sys.argv[1])))
    client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", resets, 0))
    client.sendall(b"POST /internal/replicate HTTP/1.1\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
    client.close()
"#;
    let up = Up::stopped(&[]);
    let url = up.url(2);
    let port = url.rsplit(':').next().expect("a port");

    // A paused node accepts these connections only after their client has closed them.
    up.play("pause 2");
    run_as_other("/usr/bin/python3", &["-c", SEND_AND_CLOSE, port]);
    up.play("resume 2; time step 10ms");

    assert_eq!(ask(&url, "GET", "/key/name", b"").0, 404);
}
