//! What programs and their clients see of `kill`, `kill -s` and `network disconnect`.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;

use super::Lab;
use crate::support::{TIMEOUT, assert_has, await_that};

/// Chooses the network through `compose env`.
fn start(network: &str) -> Lab {
    let service =
        "\n  a: {build: ., command: python3 echo.py, ports: ['@0:8000'], restart: always}";
    let lab = Lab::new(service);
    lab.write("echo.py", include_str!("echo.py"));

    let line = lab.run(&format!("compose env --network {network}"));
    let started = lab
        .shell(&format!("{line}docker compose up -d 2>&1"))
        .success();
    let output = String::from_utf8_lossy(&started.get_output().stdout);
    assert_has(&output, &format!("network: {network}"));
    lab
}

fn dial(lab: &Lab) -> Result<TcpStream, ErrorKind> {
    TcpStream::connect(("127.0.0.1", lab.first_port)).map_err(|error| error.kind())
}

/// Returns once the service has read the first of `bytes`.
fn send(lab: &Lab, bytes: &[u8]) -> TcpStream {
    let mut stream = dial(lab).unwrap();
    stream.write_all(bytes).unwrap();
    assert_eq!(read(&stream), Ok(1));
    stream
}

fn read(mut stream: &TcpStream) -> Result<usize, ErrorKind> {
    // macOS refuses options once a connection has ended, and then no read waits.
    let _ = stream.set_read_timeout(Some(TIMEOUT));
    stream.read(&mut [0]).map_err(|error| error.kind())
}

fn kill_resets_only_unread_bytes(lab: &Lab) {
    let idle = send(lab, &[1]);
    let unread = send(lab, &[1, 2]);

    lab.run("compose kill a");
    assert_eq!(read(&idle), Ok(0));
    assert_eq!(read(&unread), Err(ErrorKind::ConnectionReset));

    lab.run("compose start a");
}

fn disconnect_closes_the_published_port(lab: &Lab) {
    let idle = send(lab, &[1]);

    lab.shell("docker network disconnect lab_default a")
        .success();
    assert_eq!(read(&idle), Ok(0));
    assert_eq!(dial(lab).err(), Some(ErrorKind::ConnectionRefused));

    lab.run("compose restart a");
    assert_eq!(dial(lab).err(), Some(ErrorKind::ConnectionRefused));

    lab.shell("docker network connect lab_default a").success();
    send(lab, &[1]);
}

fn signals_reach_the_program(lab: &Lab) {
    for (exit, words) in [(2, "NOPE a"), (2, "0 a"), (1, "TERM a nobody")] {
        let error = lab.exits(exit, &format!("compose kill -s {words}"));
        assert_eq!(error.lines().count(), 1, "{error}");
    }

    lab.run("compose kill -s usr1");
    await_that("the handler", || {
        lab.run("compose logs").contains("handled USR1")
    });

    lab.shell("docker kill --signal SIGTERM lab-a-1").success();
    lab.await_states("a=exited");
    lab.shell("docker kill -s 15 lab-a-1").code(1);
}

fn agrees_with_docker(network: &str) {
    let lab = start(network);
    kill_resets_only_unread_bytes(&lab);
    disconnect_closes_the_published_port(&lab);
    signals_reach_the_program(&lab);
    lab.run("compose down");
}

#[test]
fn shared_network_agrees_with_docker() {
    agrees_with_docker("shared");
}

#[test]
#[ignore = "needs user namespaces"]
fn private_networks_agree_with_docker() {
    agrees_with_docker("private");
}
