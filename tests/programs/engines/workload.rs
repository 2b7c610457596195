//! What the clients of chaos do to an engine, and what they leave behind.

use std::process::{Command, Stdio};

use crate::support::{BINARY, Up, await_that, clean, shown_on_failure, signal};

#[test]
fn interrupted_run_removes_its_keys_and_no_others() {
    let up = Up::start(&["--engine", "etcd"]);
    up.says(&["put", "mine", "1"]);
    let mut command = Command::new(BINARY);
    clean(&mut command, up.home.path());
    command.stderr(shown_on_failure());
    command.args(["chaos", "-q", "--for", "1m", "--seed", "7"]);
    let mut chaos = command.stdout(Stdio::null()).spawn().unwrap();
    await_that("keys are written once", || {
        let listed = up.run(&["keys"]).output().unwrap().stdout;
        String::from_utf8_lossy(&listed).matches("-once-").count() > 20
    });
    signal(chaos.id(), "INT");
    assert_eq!(chaos.wait().unwrap().code(), Some(130));
    assert_eq!(up.says(&["keys"]), "mine");
}
