//! Disks that are slow, full, damaged, or fail to sync.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::{active_faults, await_held, holds, status_of, time_to_put};
use crate::support::{PATIENT, Up, ask, await_that};

fn on_disk(home: &Path) -> Up {
    let data = home.join("data");
    Up::steady(&["--raft", "--data-dir", &data.to_string_lossy()])
}

/// Runs a write that must fail, and returns its error.
fn fails_to_put(up: &Up) -> String {
    let put = up
        .run(&["put", "k", "1", "--timeout", "5s"])
        .assert()
        .code(1);
    String::from_utf8_lossy(&put.get_output().stderr).into_owned()
}

#[test]
fn slow_disk_delays_acknowledgements_in_memory_and_in_files() {
    let home = tempfile::TempDir::new().expect("a directory");
    let data = home.path().join("data");
    // A leader that waits for its disk repeats its heartbeats only for a limited time. The long timeout prevents an
    // election.
    let long_timeout = ["--election-timeout", "10s"];
    let in_files = ["--data-dir", data.to_str().expect("a path")];
    for flags in [&[][..], &in_files] {
        let up = Up::steady(&[&long_timeout, flags].concat());
        let output = up.says(&["disk", "leader", "--slow", "300ms"]);
        assert!(
            output.contains("each synced write takes 300ms longer"),
            "{output}"
        );
        let took = time_to_put(&up, 1, "k", "1");
        assert!(took >= Duration::from_millis(300), "{took:?}");
        up.says(&["heal", "disk-1"]);
        await_held(&up, 2, "k");
    }
}

#[test]
fn node_with_a_full_disk_returns_when_there_is_space() {
    let home = tempfile::TempDir::new().expect("a directory");
    let up = on_disk(home.path());
    up.says(&["put", "before", "1"]);
    let output = up.says(&["disk", "leader", "--full"]);
    assert!(output.contains("no space left"), "{output}");
    let output = fails_to_put(&up);
    assert!(output.contains("No space left on device"), "{output}");
    let shown = up.says(&["status"]);
    assert!(
        shown.contains("no disk") && shown.contains("it takes no part"),
        "{shown}"
    );
    // The other nodes elect a leader and continue.
    up.fast_forward("leader");
    up.run(&["put", "meanwhile", "2", PATIENT])
        .assert()
        .success();
    up.run(&["heal", "--wait"]).assert().success();
    assert!(active_faults(&up).is_empty());
    for n in 1..=3 {
        await_held(&up, n, "meanwhile");
        await_held(&up, n, "before");
    }
}

#[test]
fn healed_disk_logs_a_restart_and_no_kill() {
    for fault in ["--full", "--fail-fsync"] {
        let up = Up::start(&["--nodes", "1"]);
        up.says(&["disk", "node-1", fault]);
        fails_to_put(&up);

        up.says(&["heal", "--wait"]);

        let log = up.says(&["logs"]);
        assert!(log.contains("restarts with the synced data"), "{log}");
        assert!(!log.contains("killed") && !log.contains("revived"), "{log}");
    }
}

#[test]
fn node_with_a_failed_sync_works_again_after_a_restart() {
    let home = tempfile::TempDir::new().expect("a directory");
    let memory = Up::steady(&[]);
    for up in [&memory, &on_disk(home.path())] {
        up.says(&["disk", "leader", "--fail-fsync"]);
        let output = fails_to_put(up);
        assert!(output.contains("Input/output error"), "{output}");
        up.play("heal");
        up.fast_forward("leader equal");
        up.says(&["put", "k", "2"]);
        assert_eq!(up.says(&["get", "k"]), "2");
    }
}

#[test]
fn node_returns_by_itself_after_a_short_disk_failure() {
    let home = tempfile::TempDir::new().expect("a directory");
    let data = home.path().join("data");

    // With the default timers, the others elect a leader before the node tries its disk again.
    let memory = Up::start(&["--raft"]);
    let files = Up::start(&["--raft", "--data-dir", &data.to_string_lossy()]);

    for up in [&memory, &files] {
        up.says(&["put", "before", "1"]);
        up.says(&["disk", "leader", "--fail-fsync"]);
        fails_to_put(up);
        up.run(&["put", "meanwhile", "2", PATIENT])
            .assert()
            .success();
        await_that("the disk works again", || {
            up.says(&["logs"]).contains("its disk works again")
        });
        await_that("the fault is over", || active_faults(up).is_empty());
        for n in 1..=3 {
            await_held(up, n, "before");
            await_held(up, n, "meanwhile");
        }
        await_that("the status shows no failure", || {
            !up.says(&["status"]).contains("no disk")
        });
    }
}

#[test]
fn node_with_a_failed_disk_does_not_wait_for_its_delayed_messages() {
    let up = Up::steady(&["--raft"]);
    let status = up.json(&["status", "--json"]);
    let leader = status["leader"].as_str().expect("a leader");
    // The disk comes first. After the election that the delay causes, the node may never write again.
    up.says(&["disk", leader, "--fail-fsync"]);
    up.says(&["link", "from", leader, "--delay", "1h"]);
    // The node writes to its disk, whether it still leads or follows the next leader.
    let _ = up.run(&["put", "k", "1", "--timeout", "5s"]).output();

    let log = up.play("time stop; time step 10s; logs");
    assert!(log.contains("its disk works again"), "{log}");
}

#[test]
fn leader_sends_heartbeats_while_it_waits_for_its_disk() {
    let up = Up::start(&[
        "--raft",
        "--election-timeout",
        "1s",
        "--write-timeout",
        "20s",
    ]);
    let leader_and_term = || {
        let status = up.json(&["status", "--json"]);
        (status["leader"].clone(), status["term"].clone())
    };
    up.says(&["put", "k", "1"]);
    let before = leader_and_term();
    assert!(before.0.is_string() && before.1.is_u64(), "{before:?}");
    up.says(&["disk", "leader", "--slow", "2500ms"]);
    up.says(&["put", "k", "2", "--timeout", "20s"]);
    assert_eq!(leader_and_term(), before);
}

/// Returns the path and the length of the log of the n-th node.
fn log(home: &Path, n: usize) -> (PathBuf, u64) {
    let files = std::fs::read_dir(home.join(format!("data/node-{n}"))).expect("its files");
    let paths = files.flatten().map(|file| file.path());
    let is_log = |path: &PathBuf| path.to_string_lossy().contains("/log-");
    let path = paths.filter(is_log).max().expect("a log");
    let length = path.metadata().expect("its length").len();
    (path, length)
}

#[test]
fn torn_log_is_truncated_without_losing_acknowledged_writes() {
    let home = tempfile::TempDir::new().expect("a directory");
    let up = on_disk(home.path());
    up.says(&["put", "k", "1"]);
    up.run(&["wait", "equal"]).assert().success();
    let output = up.says(&["disk", "node-2", "--corrupt-tail"]);
    assert!(output.contains("undo:   cluster revive node-2"), "{output}");
    let (path, torn) = log(home.path(), 2);
    let status = up.says(&["status"]);
    assert!(
        status.contains("killed") && active_faults(&up).is_empty(),
        "{status}"
    );
    // The log ends in the middle of a frame.
    let bytes = std::fs::read(&path).expect("the log");
    up.run(&["revive", "node-2", "--wait"]).assert().success();
    await_held(&up, 2, "k");
    let after = std::fs::read(&path).expect("the log");
    let intact = bytes.iter().zip(&after).take_while(|(a, b)| a == b).count() as u64;
    assert!(intact < torn, "{intact} of {torn} bytes were kept");
}

#[test]
fn log_in_memory_cannot_be_corrupted() {
    let up = Up::stopped(&[]);
    let refused = up
        .run(&["disk", "node-2", "--corrupt-tail"])
        .assert()
        .code(1);
    let output = String::from_utf8_lossy(&refused.get_output().stderr).into_owned();
    assert!(output.contains("--data-dir"), "{output}");
    assert!(up.says(&["status"]).contains("3 of 3 up"));
}

#[test]
fn waiting_ends_when_a_slow_disk_is_healed_or_its_node_is_killed() {
    // A leader that waits for its disk repeats its heartbeats only for a limited time. The long timeout prevents an
    // election.
    let up = Up::steady(&["--election-timeout", "10s"]);
    let put = || {
        let url = up.url(1);
        std::thread::spawn(move || ask(&url, "PUT", "/key/k", b"1").0)
    };
    up.says(&["disk", "node-1", "--slow", "10m"]);
    let written = put();
    up.says(&["heal", "disk-1"]);
    assert!(written.join().is_ok_and(|status| status == 200));
    up.says(&["disk", "node-1", "--slow", "10m"]);
    drop(put());
    up.says(&["kill", "node-1"]);
    up.says(&["down"]);
}

#[test]
fn leader_that_waits_too_long_for_its_disk_does_not_claim_to_lead() {
    let up = Up::steady(&["--raft", "--nodes", "5"]);
    up.says(&["transfer", "node-1"]);
    up.says(&["disk", "node-1", "--slow", "10m"]);
    let url = up.url(1);
    let written = std::thread::spawn(move || ask(&url, "PUT", "/key/k", b"1").0);
    let leaders = || (1..=5).filter(|n| status_of(&up, *n)["role"] == "leader");
    await_that("only another node claims to lead", || {
        let leaders: Vec<usize> = leaders().collect();
        leaders.len() == 1 && leaders != [1]
    });
    // The node takes part again when its disk has answered.
    up.says(&["heal", "disk-1"]);
    written.join().expect("a response");
    up.says(&["wait", "node-1=follower", "equal"]);
}

#[test]
fn heal_can_be_repeated_if_the_node_could_not_start() {
    let home = tempfile::TempDir::new().expect("a directory");
    let up = on_disk(home.path());
    up.says(&["transfer", "node-1"]);
    for n in 0..5 {
        up.says(&["put", &format!("k{n}"), "1"]);
    }
    up.run(&["wait", "equal"]).assert().success();
    up.says(&["disk", "node-2", "--full"]);
    up.says(&["put", "k", "1"]);
    await_that("its disk failed", || {
        up.says(&["status"]).contains("no disk")
    });
    let (path, length) = log(home.path(), 2);
    let intact = std::fs::read(&path).expect("the log");
    let mut damaged = intact.clone();
    damaged[length as usize / 4] ^= 0xff;
    std::fs::write(&path, damaged).expect("to damage it");
    for _ in 0..2 {
        let healed = up.run(&["heal"]).assert().code(1);
        let output = String::from_utf8_lossy(&healed.get_output().stderr).into_owned();
        assert!(output.contains("node-2: cannot start again"), "{output}");
        assert_eq!(active_faults(&up), ["disk-1"]);
    }
    assert!(up.says(&["logs"]).contains("[node-2] ✗ cannot start"));

    std::fs::write(&path, intact).expect("to repair it");
    up.run(&["heal", "--wait"]).assert().success();
    assert!(active_faults(&up).is_empty());
    await_held(&up, 2, "k");
}

#[test]
fn fault_that_cannot_be_healed_does_not_block_others() {
    let home = tempfile::TempDir::new().expect("a directory");
    let up = on_disk(home.path());
    up.says(&["transfer", "node-3"]);
    up.says(&["put", "k", "1"]);
    up.run(&["wait", "equal"]).assert().success();
    up.says(&["disk", "node-1", "node-2", "--full", "--for", "6s"]);
    // No majority can acknowledge this write before the disks have space again.
    let _ = up.run(&["put", "k", "2", "--timeout", "1s"]).output();
    await_that("their disks failed", || {
        up.says(&["status"]).matches("no disk").count() == 2
    });
    let (path, length) = log(home.path(), 1);
    let intact = std::fs::read(&path).expect("the log");
    let mut damaged = intact.clone();
    damaged[length as usize / 4] ^= 0xff;
    std::fs::write(&path, damaged).expect("to damage it");
    await_that("the fault of node-2 is healed", || {
        active_faults(&up) == ["disk-1"]
    });
    await_held(&up, 2, "k");
    await_that("the fault is overdue", || {
        up.says(&["faults"]).contains("overdue")
    });
    up.says(&["pause", "node-3"]);
    let healed = up.run(&["heal"]).assert().code(1);
    let output = String::from_utf8_lossy(&healed.get_output().stderr).into_owned();
    assert!(
        output.contains("node-1: cannot start again") && output.contains("; pause-1 is undone"),
        "{output}"
    );
    std::fs::write(&path, intact).expect("to repair it");
    await_that("the fault ends by itself", || active_faults(&up).is_empty());
    await_held(&up, 1, "k");
}

#[test]
fn fault_of_a_disk_does_not_prevent_its_damage() {
    let home = tempfile::tempdir().expect("a directory");
    let data = home.path().join("data");
    let up = Up::led_by_node_1(&["--raft", "--data-dir", &data.to_string_lossy()]);
    up.play("put k 1 --no-wait; time step 100ms");

    for fault in ["--full", "--fail-fsync"] {
        for damage in [
            "kill node-2 --wipe",
            "kill node-2 --lose-unsynced",
            "disk node-2 --corrupt-tail",
        ] {
            up.play(&format!("disk node-2 {fault}; {damage}"));
            if fault == "--full" {
                assert_eq!(active_faults(&up).len(), 1, "{damage}");
            }

            up.play("heal; revive node-2; time step --until leader equal");
            assert!(holds(&up, 2, "k"), "{fault}, {damage}");
        }
    }
}
