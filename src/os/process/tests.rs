use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt};
use tokio::process::{ChildStdout, Command};

use super::output::{MAX_LINE_BYTES, MAX_NODE_BYTES};
use super::*;
use crate::base::types::NodeId;
use crate::os::platform::SWITCH;

/// The other tests start this executable as their supervisor, and it has no other entry.
#[test]
#[ignore = "an entry point"]
fn supervisor() {
    supervise_if_asked();
}

/// Runs the calling test in a process that uses the mechanisms of Linux.
async fn run_without_the_switch() {
    assert!(std::env::var_os(SWITCH).is_some(), "this test needs Linux");

    let mut test = Command::new(std::env::current_exe().unwrap());
    test.args(["--exact", std::thread::current().name().unwrap()]);
    let output = test.env_remove(SWITCH).output().await.unwrap();

    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("ok. 1 passed"), "{report}");
}

fn start(guardian: &Arc<Guardian>, script: &str) -> Process {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", script]);
    guardian.spawn(command).unwrap()
}

/// Starts a program with a child, which on Linux is a daemon. The pipe ends only when both are gone.
async fn family(guardian: &Arc<Guardian>, then: &str) -> (Process, ChildStdout) {
    let wrapper = if reaches_descendants() { "setsid" } else { "" };
    let child = format!("({wrapper} sh -c 'echo; exec sleep 100' &)");
    let mut process = start(guardian, &format!("trap '' HUP TERM; {child}; {then}"));
    let mut pipe = process.stdout.take().unwrap();
    pipe.read_u8().await.unwrap();
    (process, pipe)
}

async fn assert_ends(mut pipe: ChildStdout) {
    let read = tokio::time::timeout(Duration::from_secs(20), pipe.read_u8()).await;
    assert!(read.expect("a process still holds the pipe").is_err());
}

fn node() -> NodeId {
    "node-1".parse().unwrap()
}

async fn print(log: &OutputLog, name: &str, script: &str, last: &str) {
    let mut process = start(&Guardian::start().unwrap(), script);
    log.capture(&node(), name, &mut process);
    process.exited().await;
    for _ in 0..100 {
        if log.last_lines(&node(), name, 1).await == [last] {
            return;
        }
    }
    panic!("{name} did not end with {last}");
}

#[tokio::test]
async fn kill_drop_and_exit_end_the_children_of_a_program() {
    let guardian = Guardian::start().unwrap();
    let (process, pipe) = family(&guardian, "read -r _").await;
    process.pause().await;
    process.kill().await;
    assert_eq!(
        describe_exit(process.exit_status().unwrap()),
        "was killed by SIGKILL"
    );
    assert_ends(pipe).await;

    let (process, pipe) = family(&guardian, "read -r _").await;
    drop(process);
    assert_ends(pipe).await;

    let (mut process, pipe) = family(&guardian, "read -r _; exit 3").await;
    process.stdin = None;
    assert_eq!(describe_exit(process.exited().await), "exited with code 3");
    assert_ends(pipe).await;
}

#[tokio::test]
async fn abandoned_guardian_ends_paused_processes_and_removes_only_its_directories() {
    let parent = tempfile::Builder::new()
        .prefix("a b'\"$(x)*\n")
        .tempdir()
        .unwrap();
    let other = parent.path().join("cluster-other");
    std::fs::create_dir(&other).unwrap();
    let guardian = Guardian::start_in(parent.path().into()).unwrap();
    let directory = guardian.temporary_directory().unwrap();
    assert_eq!(
        directory.metadata().unwrap().permissions().mode() & 0o777,
        0o700
    );
    let (paused, first) = family(&guardian, "read -r _").await;
    let (forgotten, _) = family(&guardian, "read -r _").await;
    let (_running, last) = family(&guardian, "read -r _").await;
    paused.pause().await;
    forgotten.kill().await;
    guardian.abandon();
    assert_ends(first).await;
    assert_ends(last).await;
    assert!(!directory.exists() && other.exists());
}

#[tokio::test]
async fn stop_and_drop_clean_up_before_they_return() {
    let guardian = Guardian::start().unwrap();
    let directory = guardian.temporary_directory().unwrap();
    assert!(
        guardian
            .spawn(Command::new(directory.join("missing")))
            .is_err()
    );
    let (process, _pipe) = family(&guardian, "read -r _").await;
    guardian.stop().await;
    assert!(process.exit_status().is_some() && !directory.exists());
    assert!(guardian.spawn(Command::new("true")).is_err());

    let directory = Guardian::start().unwrap().temporary_directory().unwrap();
    assert!(!directory.exists());
}

#[tokio::test]
async fn flood_is_bounded_and_leaves_the_lines_of_other_processes() {
    let log = OutputLog::default();
    print(&log, "quiet", "echo kept >&2", "kept").await;
    print(&log, "loud", "yes '' 2>&- | head -n 20000; echo end", "end").await;
    let lines = log.after(0, usize::MAX);
    assert!(lines.len() < MAX_NODE_BYTES / 32);
    assert_eq!(
        (&*lines[0].text, lines.last().unwrap().seq),
        ("kept", 20_002)
    );
    assert_eq!(log.after(1, 2), lines[1..3]);
}

#[tokio::test]
async fn last_lines_are_short_valid_text_of_the_latest_start() {
    let log = OutputLog::default();
    print(&log, "server", "echo old", "old").await;
    let script = r"head -c 1000000 /dev/zero | LC_ALL=C tr '\0' '\377'; printf '\na\377\r\nend'";
    print(&log, "server", script, "end").await;
    let lines = log.last_lines(&node(), "server", 9).await;
    assert!(lines[0].len() <= MAX_LINE_BYTES && lines[0].ends_with("\u{fffd}…"));
    assert_eq!(lines[1..], ["a\u{fffd}", "end"]);
}

#[test]
fn only_executable_files_are_programs() {
    assert!(find_program("sh").unwrap().is_absolute());
    for name in ["", "/bin", "./Cargo.toml", "no-such-program"] {
        assert_eq!(find_program(name), None, "{name}");
    }
}

#[tokio::test]
async fn stop_wakes_a_paused_program_for_sigterm_and_kills_one_that_ignores_it() {
    let guardian = Guardian::start().unwrap();
    // The shell must not block: if the signal came just before `read`, its trap would wait for input.
    let script = "trap 'exit 7' TERM; echo; while :; do :; done";
    let mut process = start(&guardian, script);
    process.stdout.take().unwrap().read_u8().await.unwrap();
    process.pause().await;
    process.stop(Duration::from_secs(60)).await;
    assert_eq!(process.exit_status().unwrap().code(), Some(7));

    let (process, pipe) = family(&guardian, "read -r _").await;
    process.stop(Duration::from_millis(50)).await;
    assert_eq!(process.exit_status().unwrap().signal(), Some(9));
    assert_ends(pipe).await;
}

#[cfg_attr(not(target_os = "linux"), ignore = "needs the processes of Linux")]
#[tokio::test]
async fn binary_that_fails_to_start_exits_with_the_reason() {
    let mut command = Command::new("/bin/sh");
    command.arg("x".repeat(1 << 18));
    let mut process = Guardian::start().unwrap().spawn(command).unwrap();
    assert_eq!(process.exited().await.code(), Some(126));
    let (mut pipe, mut reason) = (process.stderr.take().unwrap(), String::new());
    pipe.read_to_string(&mut reason).await.unwrap();
    assert!(reason.starts_with("cannot start /bin/sh: Argument list too long"));
    assert_eq!(process.escapes(), [""; 0]);
}

#[tokio::test]
async fn killed_supervisor_is_an_escape_and_takes_the_group_along() {
    let mut process = start(
        &Guardian::start().unwrap(),
        "read -r _; kill -9 $PPID; sleep 100",
    );
    process.stdin = None;
    process.exited().await;
    assert!(process.escapes()[0].contains("supervisor was killed"));
    assert_ends(process.stdout.take().unwrap()).await;
}

#[cfg_attr(not(target_os = "linux"), ignore = "needs the processes of Linux")]
#[tokio::test]
async fn pause_stops_processes_that_fork_and_daemonize_meanwhile() {
    if is_portable() {
        return run_without_the_switch().await;
    }

    // A shell with 50 MB takes so long to fork that a pause often arrives meanwhile.
    let grow = r#"ballast=$(head -c 50000000 /dev/zero | tr "\0" x)"#;
    let fork = "while :; do (setsid sleep 0.05 &); done";
    let script = format!("for n in 1 2; do setsid sh -c '{grow}; echo; {fork}' & done; wait");
    let mut process = start(&Guardian::start().unwrap(), &script);
    let mut pipe = process.stdout.take().unwrap();
    pipe.read_u16().await.unwrap();
    for _ in 0..40 {
        process.pause().await;
        let tree = table::take_trees(&mut table::all().unwrap(), &process.ids()[1..]);
        assert!(tree.len() > 3);
        for member in &tree[1..] {
            // X is the state of a zombie while the supervisor reaps it.
            assert!(member.has_only_threads_in("TZXD"), "{} runs", member.name);
        }
        process.resume().await;
    }
    process.kill().await;
    assert_eq!(process.escapes(), [""; 0]);
    assert_ends(pipe).await;
}

#[cfg_attr(not(target_os = "linux"), ignore = "needs the processes of Linux")]
#[tokio::test]
async fn shell_with_job_control_does_not_notice_a_pause() {
    if is_portable() {
        return run_without_the_switch().await;
    }

    let script = r#"exec bash -c 'set -m; sh -c "echo; read -r _; exit 5"; exit $?'"#;
    let mut process = start(&Guardian::start().unwrap(), script);
    process.stdout.take().unwrap().read_u8().await.unwrap();
    process.pause().await;
    process.resume().await;
    process.stdin = None;
    assert_eq!(process.exited().await.code(), Some(5));
}

#[tokio::test]
#[ignore = "needs ps"]
async fn listing_without_proc_finds_a_child_that_has_left_the_group() {
    let guardian = Guardian::start().unwrap();
    let leaves = "perl -e 'setpgrp; print qq(\\n); close STDOUT; sleep 100' & wait";
    for (script, has_left) in [("echo; sleep 100 & wait", false), (leaves, true)] {
        let mut process = start(&guardian, &format!("ps -o pgid= -p $$; {script}"));
        let mut lines = tokio::io::BufReader::new(process.stdout.take().unwrap()).lines();
        let group = lines.next_line().await.unwrap().unwrap();
        lines.next_line().await.unwrap();
        let found = tree::outside_group(group.trim().parse().unwrap(), None);
        assert_eq!(found.is_some(), has_left, "{script}");
        process.kill().await;
    }
}
