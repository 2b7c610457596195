//! What Linux and macOS do in different ways. `scripts/test` runs these tests again with `CLUSTER_PORTABLE=1`.

use std::fs;
use std::io::Write;

use portable_pty::{CommandBuilder, PtySize, native_pty_system};

use crate::support::{BINARY, Home, ORDINARY, STEADY, Up, await_that, signal};

#[test]
fn down_and_stop_do_not_wait_for_the_parent_of_the_cluster() {
    for command in ["down", "stop"] {
        let mut up = Up::steady(&[ORDINARY, "--nodes=1"]);

        up.says(&[command]);

        let status = up.child.try_wait().expect("our child");
        assert!(status.is_some_and(|status| status.success()), "{command}");
    }
}

/// Notes each signal in a file. It ends by itself if the test fails and removes that file.
const NOTES_SIGNALS: &str =
    "trap 'echo INT >>signals' INT; trap 'echo USR1 >>signals' USR1; trap 'exit 0' TERM
    echo ready >signals; while [ -e signals ]; do sleep 1 & wait $!; done";

#[test]
fn command_in_a_terminal_gets_ctrl_c_and_a_sent_interrupt_once_each() {
    let home = Home::new();
    let terminal = native_pty_system().openpty(PtySize::default()).unwrap();
    let mut keyboard = terminal.master.take_writer().unwrap();

    // On macOS, the last process of a terminal cannot exit before its output is read.
    let mut screen = terminal.master.try_clone_reader().unwrap();
    std::thread::spawn(move || std::io::copy(&mut screen, &mut std::io::sink()));

    let mut command = CommandBuilder::new(BINARY);
    command.args(["up", "--nodes=1"]);
    command.args(STEADY);
    command.args(["--", "sh", "-c", NOTES_SIGNALS]);
    command.cwd(home.path());
    command.env("XDG_RUNTIME_DIR", home.path());
    let mut up = terminal.slave.spawn_command(command).unwrap();
    let pid = up.process_id().unwrap();

    let noted = || fs::read_to_string(home.path().join("signals")).unwrap_or_default();
    let await_last = |line: &str| await_that(line, || noted().lines().last() == Some(line));
    await_last("ready");

    // Two pending signals of one kind merge. So `up` sleeps until the command has handled that of the terminal.
    signal(pid, "STOP");
    keyboard.write_all(b"\x03").unwrap();
    await_last("INT");
    signal(pid, "CONT");

    signal(pid, "USR1");
    await_last("USR1");
    signal(pid, "INT");
    await_last("INT");
    signal(pid, "TERM");

    assert!(up.wait().unwrap().success());
    assert_eq!(noted(), "ready\nINT\nUSR1\nINT\n");
}

#[test]
fn embedded_scripts_have_no_carriage_return() {
    let home = Home::new();

    for shell in ["bash", "zsh", "fish"] {
        let mut command = crate::support::cluster_in(home.path(), &["completions", shell]);
        let script = command.assert().success().get_output().stdout.clone();

        assert!(
            script.contains(&b'\n') && !script.contains(&b'\r'),
            "{shell}"
        );
    }
}
