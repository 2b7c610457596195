//! Ports under the rules of macOS. On Linux, two preloaded libraries imitate these rules. The C compiler that builds
//! them is the one with which Rust links.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

use assert_cmd::assert::Assert;
use predicates::str::contains;
use socket2::{Domain, Socket, Type};

use crate::support::{self, Home, cluster_in, free_ports};

struct Mac {
    home: Home,
    preloaded: String,
}

impl Mac {
    /// `rules` are the names of C files in `tests/support`.
    fn new(rules: &[&str]) -> Mac {
        let home = Home::new();
        let mut libraries = Vec::new();

        for rule in rules.iter().filter(|_| cfg!(target_os = "linux")) {
            libraries.push(build_library(home.path(), rule));
        }

        let preloaded = libraries.join(":");
        Mac { home, preloaded }
    }

    fn run(&self, line: &str) -> Assert {
        let words = Vec::from_iter(line.split(' '));
        let mut command = cluster_in(self.home.path(), &words);
        command.env("LD_LIBRARY_PATH", self.home.path());
        command.env("LD_PRELOAD", &self.preloaded).assert()
    }
}

/// Compiles a C file of `tests/support` into `folder`, and returns the value for `LD_PRELOAD`.
///
/// That variable has no way to quote a space. So the value is only a name, and `LD_LIBRARY_PATH` must have the folder.
pub fn build_library(folder: &Path, name: &str) -> String {
    let library = format!("{name}.so");
    let source = format!("tests/support/{name}.c");

    let mut compiler = assert_cmd::Command::new("cc");
    compiler.args(["-shared", "-fPIC", &source, "-o"]);
    compiler.arg(folder.join(&library));
    compiler.assert().success();
    library
}

fn loopback(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

/// Returns a listener beside which the system lets `cluster` bind.
fn other_program(port: u16) -> Socket {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.set_reuse_address(true).unwrap();

    if cfg!(target_os = "linux") {
        socket.set_reuse_port(true).unwrap();
        socket.bind(&loopback(port).into()).unwrap();
    } else {
        let wildcard = SocketAddr::from(([0, 0, 0, 0], port));
        socket.bind(&wildcard.into()).unwrap();
    }

    socket.listen(16).unwrap();
    socket
}

#[test]
#[cfg_attr(target_env = "musl", ignore = "a static program preloads nothing")]
fn killed_node_refuses_even_where_a_bound_port_is_silent() {
    let mac = Mac::new(&["bound-port-is-silent"]);
    let port = free_ports(3);
    mac.run(&format!("up -d --raft --port {port} --control-port 0"))
        .success();

    mac.run("kill node-1 --wait").success();

    mac.run("wait node-1=killed").success();
    let refused = TcpStream::connect_timeout(&loopback(port), support::TIMEOUT);
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::ConnectionRefused);
    mac.run("revive all").stdout("node-1 revived\n");
    mac.run("wait node-1=up leader").success();
}

#[test]
#[cfg_attr(target_env = "musl", ignore = "a static program preloads nothing")]
fn port_is_taken_if_another_program_answers_there() {
    let mac = Mac::new(&["address-is-shared"]);
    let port = free_ports(1);
    let _other = other_program(port);

    for flags in [
        format!("--port {port} --control-port 0"),
        format!("--port 0 --control-port {port}"),
        format!("--port {port} --control-port 0 --exec true"),
    ] {
        let refused = mac.run(&format!("up -d --nodes 1 {flags}")).code(1);
        refused
            .stderr(contains(format!("port {port}")))
            .stderr(contains("is taken"));
    }
}

#[test]
#[cfg_attr(target_env = "musl", ignore = "a static program preloads nothing")]
fn node_returns_beside_its_old_connections_but_not_beside_another_program() {
    let mac = Mac::new(&["address-is-shared", "bound-port-is-silent"]);
    let port = free_ports(1);
    mac.run(&format!("up -d --nodes 1 --port {port} --control-port 0"))
        .success();

    // The node closes this connection first, so its port stays in state TIME_WAIT.
    let url = format!("http://{}", loopback(port));
    assert_eq!(support::ask(&url, "GET", "/status", b"").0, 200);
    mac.run("restart node-1 --wait").success();

    mac.run("kill node-1").success();
    let other = other_program(port);
    mac.run("revive node-1")
        .code(1)
        .stderr(contains(format!("port {port}")));

    drop(other);
    support::await_closed(&url);
    mac.run("revive node-1 --wait").success();
}

/// Under WSL's mirrored networking, a closed port is silent. Here, a listener that never answers stands for that.
#[test]
#[cfg_attr(target_env = "musl", ignore = "a static program preloads nothing")]
fn step_does_not_connect_to_a_killed_node() {
    let mac = Mac::new(&["address-is-shared", "bound-port-is-silent"]);
    let port = free_ports(3);
    mac.run(&format!(
        "up -d --time stopped --port {port} --control-port 0"
    ))
    .success();
    mac.run("time step --until leader equal").success();
    mac.run("kill 3").success();
    mac.run("put name Alice").success();

    let silent = other_program(port + 2);
    mac.run("time step 100ms")
        .success()
        .stdout(contains("node-3 was killed"));

    silent.set_nonblocking(true).unwrap();
    assert_eq!(silent.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}
