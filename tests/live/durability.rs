//! Data directories: what survives a crash, which directories are refused, and what a lost disk costs.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};
use tempfile::TempDir;

use crate::faults;
use crate::support::{self, ORDINARY, Up, ask_with, await_that, cluster_in, quoted};

/// Does for a request what `--no-wait` does for `put`.
const NO_WAIT: &str = "x-cluster-no-wait: yes\r\n";

fn directory() -> (TempDir, String) {
    let directory = TempDir::new().expect("a directory");
    let path = directory.path().join("data").to_string_lossy().into_owned();
    (directory, path)
}

/// Returns the content of every file below `directory`.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory).expect("a directory").flatten() {
        let path = entry.path();
        if path.is_dir() {
            files.extend(contents(&path));
        } else {
            files.insert(path.clone(), fs::read(&path).expect("a file"));
        }
    }
    files
}

/// Runs `up` on `data`, which it must refuse without changing a file. Returns its error.
fn refused(data: &str, flags: &[&str]) -> String {
    let home = TempDir::new().expect("a directory");
    let before = contents(Path::new(data));
    let base = [
        "up",
        "--port",
        "0",
        "--control-port",
        "0",
        "--data-dir",
        data,
    ];
    let failed = cluster_in(home.path(), &[&base[..], flags].concat()).assert();
    let message = String::from_utf8_lossy(&failed.code(1).get_output().stderr).into_owned();
    assert!(contents(Path::new(data)) == before, "nothing was touched");
    message
}

/// Returns the path of the latest log of a node.
fn log_of(data: &str, node: &str) -> PathBuf {
    let files = contents(&Path::new(data).join(node));
    let is_log = |path: &&PathBuf| {
        path.file_name()
            .is_some_and(|name| name.to_string_lossy().starts_with("log-"))
    };
    files.keys().rfind(is_log).expect("a log").clone()
}

/// Steps until all running nodes follow one leader, and have applied its log.
fn settle(up: &Up) {
    up.play("time step 100ms; time step --until leader equal; time step 200ms");
}

/// Writes each number to a key that ends in it. The time of the cluster must be stopped.
fn put_keys(up: &Up, prefix: &str, numbers: Range<usize>) {
    let leader = faults::leader(up);

    for number in numbers {
        let path = format!("/key/{prefix}{number}");
        let value = number.to_string();

        let (status, _, body) = ask_with(&up.url(leader), "PUT", &path, NO_WAIT, value.as_bytes());
        assert!((200..300).contains(&status), "{body}");
    }

    settle(up);
}

fn crash(mut up: Up) {
    up.signal("KILL");
    up.ended();
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn acknowledged_writes_survive_a_crash_in_every_mode() {
    for flags in [
        &[][..],
        &["--raft"],
        &["--raft", "--snapshot-every", "7"],
        &["--election", "bully", "--replication", "quorum"],
        &["--replication", "sync"],
    ] {
        let (_directory, data) = directory();
        let start = |nodes: &[&str]| Up::steady(&[flags, &["--data-dir", &data], nodes].concat());
        let up = start(&["--nodes", "3"]);
        for n in 0..30 {
            up.says(&["put", &format!("k{}", n % 10), &n.to_string()]);
        }
        up.says(&["delete", "k3"]);
        crash(up);
        // `--nodes` is not needed again.
        let up = start(&[]);
        assert_eq!(up.json(&["status", "--json"])["total"], 3);
        up.run(&["wait", "equal"]).assert().success();
        for n in 1..=3 {
            let from = format!("node-{n}");
            assert_eq!(up.says(&["get", "k9", "--from", &from]), "29", "{flags:?}");
        }
        assert_eq!(up.says(&["keys"]).lines().count(), 9);
        up.says(&["put", "k3", "back"]);
    }
}

#[test]
fn directory_accepts_one_process_and_only_its_own_members() {
    let (_directory, data) = directory();
    let up = Up::steady(&["--raft", "--data-dir", &data]);
    up.says(&["put", "k", "v"]);
    let home = TempDir::new().expect("a directory");
    let second = [
        "up",
        "--port",
        "0",
        "--control-port",
        "0",
        "--data-dir",
        &data,
    ];
    let failed = cluster_in(home.path(), &second).assert();
    let message = String::from_utf8_lossy(&failed.code(1).get_output().stderr).into_owned();
    assert!(
        message.contains("in use") && message.contains("--data-dir"),
        "{message}"
    );
    assert_eq!(up.says(&["get", "k"]), "v");
    crash(up);
    let message = refused(&data, &["--nodes", "5"]);
    assert!(
        message.contains("node-1, node-2, node-3") && message.contains("leave --nodes out"),
        "{message}"
    );
    // Without flags, the directory keeps its mode.
    let up = Up::restarted(&["--data-dir", &data]);
    let table = up.says(&["status"]);
    assert!(table.contains("raft + quorum"), "{table}");
    crash(up);
    // Another mode is allowed, and an event reports it.
    let up = Up::restarted(&["--data-dir", &data, "--election", "lowest-id"]);
    assert!(
        up.says(&["logs"])
            .contains("runs in lowest-id + async; its disk was last used in raft + quorum"),
        "{}",
        up.says(&["logs"])
    );
    assert_eq!(up.says(&["get", "k"]), "v");
}

#[test]
fn directory_of_a_newer_version_is_refused() {
    let (_directory, data) = directory();
    crash(Up::stopped(&["--data-dir", &data]));
    let meta = Path::new(&data).join("node-2/meta.json");
    let text = fs::read_to_string(&meta).expect("text");
    // Another version may have a checksum in a different format, or none.
    let (content, _) = text.split_once(",\n  \"checksum\"").expect("a checksum");
    let newer = format!("{content}\n}}").replace("\"format\": 2", "\"format\": 99");
    assert!(newer.contains("99"), "{newer}");
    fs::write(&meta, newer).expect("to write");
    let message = refused(&data, &[]);
    assert!(
        message.contains("99") && message.contains("nothing was changed"),
        "{message}"
    );
}

#[test]
fn torn_log_is_truncated_and_a_damaged_log_stops_only_its_own_node() {
    // In the default mode, the lowest id leads. If its disk is empty, it must not make the others discard their data.
    for mode in [&["--raft"][..], &[]] {
        let (_directory, data) = directory();
        let flags = [&["--data-dir", &data], mode].concat();
        let up = Up::stopped(&flags);
        put_keys(&up, "k", 0..20);
        crash(up);
        let log = log_of(&data, "node-1");
        let intact = fs::read(&log).expect("a log");
        // A crash can leave half a record at the end.
        fs::write(&log, [&intact[..], &intact[..20]].concat()).expect("to write");
        let up = Up::stopped(&flags);
        settle(&up);
        assert_eq!(up.says(&["get", "k19", "--from", "node-1"]), "19");
        crash(up);
        // Flips a bit in the middle.
        let log = log_of(&data, "node-1");
        let mut damaged = fs::read(&log).expect("a log");
        let middle = damaged.len() / 3;
        damaged[middle] ^= 4;
        fs::write(&log, &damaged).expect("to write");
        let up = Up::stopped(&flags);
        settle(&up);
        assert_eq!(up.says(&["get", "k19"]), "19");
        let status = up.says(&["status"]);
        let moved = format!("move {data}/node-1 away");
        let named = log.to_string_lossy();
        for part in ["node-1 cannot start", "damaged", "byte", &named, &moved] {
            assert!(status.contains(part), "no {part:?} in {status}");
        }
        assert!(!status.contains("port refuses"), "a symptom: {status}");
        let logs = || up.says(&["logs", "node-1"]);
        assert!(logs().contains("✗ cannot start: "), "{}", logs());
        up.run(&["revive", "node-1"]).assert().code(1);
        assert!(
            fs::read(&log).is_ok_and(|is| is == damaged),
            "the damaged log is kept"
        );
        // Follows the advice of the message. No write is lost.
        let aside = Path::new(&data).join("aside");
        fs::rename(Path::new(&data).join("node-1"), aside).expect("to move");
        up.play("revive node-1");
        settle(&up);
        assert!(logs().contains("it is empty now"), "{}", logs());
        assert_eq!(up.says(&["get", "k19", "--from", "node-1"]), "19");
        crash(up);
        // The same while the cluster is down.
        fs::remove_dir_all(Path::new(&data).join("node-1")).expect("to remove");
        let up = Up::stopped(&flags);
        settle(&up);
        assert!(up.says(&["logs", "node-1"]).contains("has recovered"));
        assert_eq!(up.says(&["get", "k19", "--from", "node-1"]), "19");
        assert_eq!(up.json(&["status", "--json"])["lost"]["count"], 0);
    }
}

#[test]
fn members_survive_a_restart() {
    let (_directory, data) = directory();
    let up = Up::steady(&["--raft", "--data-dir", &data]);
    up.says(&["put", "k", "v"]);
    up.says(&["add"]);
    up.says(&["remove", "node-1"]);
    crash(up);
    let up = Up::restarted(&["--raft", "--data-dir", &data]);
    let names: Vec<String> = up.json(&["ls", "--json"])[0]["nodes"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|node| node["id"].as_str().unwrap_or_default().to_owned())
        .collect();
    assert_eq!(names, ["node-2", "node-3", "node-4"]);
    assert_eq!(up.says(&["get", "k"]), "v");
    assert_eq!(up.json(&["add", "--json"])["id"], "node-5");
    crash(up);
    // The disk of an added node is gone. The cluster knows that the node had one, so it does not vote before it has
    // caught up.
    fs::remove_dir_all(Path::new(&data).join("node-5")).expect("to remove");
    let up = Up::restarted(&["--raft", "--data-dir", &data]);
    assert!(up.says(&["logs", "node-5"]).contains("lost its disk"));
    up.run(&["wait", "equal"]).assert().success();
    await_that("it votes again", || {
        up.says(&["logs", "node-5"]).contains("has recovered")
    });
    assert_eq!(up.says(&["get", "k", "--from", "node-5"]), "v");
    assert_eq!(up.json(&["add", "--json"])["id"], "node-6");
}

#[test]
fn nodes_with_different_histories_converge_when_the_mode_changes_to_raft() {
    let (_directory, data) = directory();
    let flags = ["--data-dir", &data, "--snapshot-every", "10"];
    let up = Up::stopped(&[&flags[..], &["--election", "lowest-id"]].concat());

    // Creates two histories. Node-1 has the longer one, which the others do not know.
    put_keys(&up, "shared", 0..5);
    up.play("kill node-2 node-3");
    put_keys(&up, "alone", 0..20);
    up.play("kill node-1; revive node-2 node-3; time step --until leader");
    put_keys(&up, "others", 0..12);
    crash(up);
    let up = Up::restarted(&["--data-dir", &data, "--raft"]);
    up.run(&["wait", "equal"]).assert().success();
    let from = |node: &str| {
        let key = "others11";
        let read = ["get", key, "--from", node, "--consistency", "linearizable"];
        up.says(&read)
    };
    // Writes that are not in the winning history are lost and reported.
    let lost = up.json(&["status", "--json"])["lost"]["count"].as_u64();
    assert!(lost >= Some(12), "{lost:?}");
    // All nodes have the same history, whichever has won.
    let keys: Vec<String> = ["node-1", "node-2", "node-3"]
        .iter()
        .map(|node| up.says(&["keys", "--from", node]))
        .collect();
    assert!(keys.iter().all(|list| *list == keys[0]), "{keys:?}");
    if keys[0].contains("others11") {
        assert_eq!(from("node-1"), "11");
    } else {
        assert!(keys[0].contains("alone19"), "{keys:?}");
    }
}

#[test]
fn acknowledged_writes_survive_a_power_failure_in_raft() {
    let (_directory, data) = directory();
    let on_disk: &[&str] = &["--raft", "--data-dir", &data];
    for flags in [on_disk, &["--raft"]] {
        let up = Up::stopped(flags);
        put_keys(&up, "k", 0..19);

        // The power fails at the moment of the last acknowledgement.
        let step = up.play("put k19 19 --no-wait; time step 20ms");
        assert!(step.contains("acknowledges put k19"), "{step}");
        up.play("kill all --lose-unsynced; revive all");
        settle(&up);

        let expected = Value::from_iter((0..20).map(|number| (format!("k{number}"), number)));
        for node in ["node-1", "node-2", "node-3"] {
            assert_eq!(data_of(&up, node), expected, "{node}");
        }
        assert_eq!(up.json(&["status", "--json"])["lost"]["count"], 0);
    }
}

#[test]
fn writes_that_only_a_destroyed_disk_held_are_reported_as_lost() {
    let up = Up::stopped(&[]);
    up.play("put shared 1; time step --until equal; kill node-2 node-3; put only-here 2; time step 50ms");

    assert_eq!(
        up.says(&["kill", "node-1", "--wipe"]),
        "node-1 killed, and its disk destroyed"
    );
    let status = up.says(&["status"]);
    assert!(
        status.contains("✗ lost: 1 acknowledged write: only-here"),
        "{status}"
    );
    // Another node leads now, with the data that was replicated.
    up.play("revive node-2; time step --until leader; revive all; time step --until leader equal");
    assert_eq!(up.says(&["keys"]), "shared");
}

#[test]
fn directory_deleted_while_the_cluster_runs_counts_as_a_lost_disk() {
    let (_directory, data) = directory();
    let up = Up::steady(&["--data-dir", &data]);
    let lost = |count: u64| {
        let reported = || up.json(&["status", "--json"])["lost"]["count"] == count;
        await_that("the loss is reported", reported);
    };
    up.says(&["put", "shared", "1"]);
    up.run(&["wait", "equal"]).assert().success();
    up.says(&["kill", "node-2"]);
    up.says(&["kill", "node-3"]);
    up.says(&["put", "only-here", "2"]);
    let missing = up.says(&["status"]);
    assert!(!missing.contains("missing"), "{missing}");
    fs::remove_dir_all(Path::new(&data).join("node-1")).expect("its directory");
    // The node notices the loss at its next write, and does not acknowledge it.
    let (code, _, message) = support::ask(&up.url(1), "PUT", "/key/later", br#"{"value":"3"}"#);
    assert_eq!(code, 504, "{message}");
    lost(1);
    let status = up.says(&["status"]);
    assert!(
        status.contains("✗ lost: 1 acknowledged write: only-here"),
        "{status}"
    );
    assert!(
        status.contains("! missing: 1 acknowledged write is only on node-2, node-3"),
        "{status}"
    );
    up.play("revive all");
    up.fast_forward("leader equal");
    assert_eq!(up.says(&["keys"]), "shared");

    // The loss of a dead node's directory is noticed when the node is revived.
    up.says(&["kill", "node-1"]);
    up.says(&["kill", "node-3"]);
    up.fast_forward("node-2=leader");
    up.says(&["put", "only-there", "4"]);
    up.says(&["kill", "node-2"]);
    fs::remove_dir_all(Path::new(&data).join("node-2")).expect("its directory");
    up.says(&["revive", "node-2"]);
    lost(2);
    up.play("revive all");
    up.fast_forward("leader equal");
    assert_eq!(up.says(&["keys"]), "shared");
}

#[test]
fn wiped_voter_does_not_vote_before_it_has_caught_up() {
    let up = Up::led_by_node_1(&["--raft"]);
    up.play("put k v --no-wait; time step 100ms; kill node-2 --wipe; revive node-2");
    settle(&up);
    assert!(up.says(&["logs"]).contains("has recovered"));

    // Two of three disks are lost. The node with data cannot lead alone, and the others do not vote.
    let step = up.play("kill node-2 node-3 --wipe; revive all; put k w --no-wait; time step 3s");
    assert!(!step.contains("acknowledges put"), "{step}");

    let status = up.says(&["status"]);
    assert!(
        status.contains("recovering") && status.contains("lost its disk: it does not vote"),
        "{status}"
    );
    let hint = "--bootstrap lets this one vote";
    assert_eq!(status.matches(hint).count(), 1, "{status}");
    // The user takes the risk. Two nodes without data could elect each other, so only one of them may vote.
    up.play("revive node-2 node-3 --bootstrap");
    settle(&up);
    let log = up.says(&["logs"]);
    assert_eq!(log.matches("an operator allowed it").count(), 1, "{log}");
    // The value is `v`, or `w` if the unacknowledged write has happened.
    assert!(["v", "w"].contains(&up.says(&["get", "k"]).as_str()));

    let step = up.play("put k x --no-wait; time step 50ms");
    assert!(step.contains("acknowledges put k"), "{step}");
}

#[test]
fn node_without_its_disk_outvotes_no_data_in_a_cluster_that_grew() {
    let (_directory, data) = directory();
    let flags = ["--raft", "--data-dir", &data];
    let up = Up::steady(&[&flags[..], &["--nodes", "1"]].concat());
    up.says(&["add"]);
    up.says(&["add"]);
    up.run(&["wait", "equal"]).assert().success();
    up.says(&["put", "k", "v"]);
    crash(up);
    // A node that began alone may vote only after a majority has confirmed that it has caught up.
    fs::remove_dir_all(Path::new(&data).join("node-1")).expect("to remove");
    let up = Up::stopped(&flags);
    settle(&up);
    assert!(up.says(&["logs", "node-1"]).contains("has recovered"));

    // Two disks are lost. The node that may vote again must know all members, or it would elect itself.
    up.play("kill node-1 node-2 --wipe; revive node-1 --bootstrap");
    settle(&up);
    assert_eq!(up.json(&["status", "--json"])["leader"], "node-3");
    assert_eq!(up.says(&["get", "k"]), "v");
}

#[test]
fn full_disk_stops_only_its_own_node() {
    let home = TempDir::new().expect("a directory");
    let urls = support::free_urls(3);
    let data = home.path().join("data").to_string_lossy().into_owned();
    let flags = ["--raft", "--data-dir", &data];
    let mut nodes = vec![support::node(home.path(), &urls, 1, &flags)];
    nodes.push(support::node(home.path(), &urls, 2, &flags));
    // A limit on the size of files simulates a full disk: the write fails.
    nodes.push(support::node_below(
        home.path(),
        &urls,
        3,
        &flags,
        "ulimit -f 64",
    ));
    let peers = urls.join(",");
    let run =
        |arguments: &[&str]| cluster_in(home.path(), &[arguments, &["--peers", &peers]].concat());
    await_that("a leader", || {
        run(&["wait", "leader", "--timeout", "5s"]).ok().is_ok()
    });
    let value = "x".repeat(16_000);
    for n in 0..10 {
        // If node-3 leads at this moment, the outcome is unknown, and `--retry` repeats the write with its idempotency
        // key.
        let key = format!("k{n}");
        run(&["put", &key, &value, "--retry"]).assert().success();
    }
    let mut table = String::new();
    await_that("the failure is shown", || {
        table = String::from_utf8_lossy(&run(&["status"]).output().expect("status").stdout)
            .into_owned();
        table.contains("node-3: its disk failed, it takes no part")
    });
    assert!(
        table.contains("no disk") && table.contains("3 of 3 up"),
        "{table}"
    );
    assert!(
        nodes[2].printed().contains("✗ cannot use its disk"),
        "{}",
        nodes[2].printed()
    );
    assert!(
        nodes[2].child.try_wait().expect("our child").is_none(),
        "the process is running"
    );
    run(&["put", "after", "1", "--retry"]).assert().success();
    run(&["get", "k9"]).assert().success();
}

#[test]
fn all_acknowledged_writes_are_reported_when_all_disks_are_destroyed() {
    let (_folder, data) = directory();
    let up = Up::stopped(&["--raft", "--data-dir", &data]);
    put_keys(&up, "k", 0..3);

    up.says(&["kill", "all", "--wipe"]);
    // No disk records that the last write is committed, but it was acknowledged.
    assert_eq!(up.json(&["status", "--json"])["lost"]["count"], 3);
}

#[test]
fn write_with_unknown_outcome_is_not_lost_after_a_restart_in_sync_mode() {
    let (_folder, data) = directory();
    let up = Up::stopped(&[
        "--replication=sync",
        "--write-timeout=200ms",
        "--data-dir",
        &data,
    ]);
    up.play("put a 1 --no-wait; time step 100ms; kill node-1; time step --until leader");

    let step = up.play("put u 1 --no-wait; time step 250ms");
    assert!(step.contains("is unknown"), "{step}");
    end(up, false);

    let up = Up::stopped(&["--data-dir", &data]);
    settle(&up);
    assert_eq!(up.json(&["status", "--json"])["lost"]["count"], 0);
}

#[test]
fn write_in_flight_when_its_leader_loses_its_disk_is_not_lost() {
    let up = Up::stopped(&[]);
    up.play("link from leader --delay 100ms; put k v; kill leader --wipe");

    // The write arrives before the election, after which the followers would refuse it.
    assert_eq!(up.play("time step 150ms; keys --from node-2"), "k");

    let status = up.says(&["status"]);
    assert!(!status.contains("lost:"), "{status}");
    let log = up.says(&["logs"]);
    assert!(
        log.contains("LOST 1 acknowledged write: k (only this disk held it)"),
        "{log}"
    );
    assert!(log.contains("still in flight: k"), "{log}");
}

#[test]
fn writes_on_deleted_directories_are_lost_by_name() {
    let (_directory, data) = directory();
    let up = Up::stopped(&["--data-dir", &data]);
    up.play("put one 1; put two 2; time step --until equal; kill all");

    for n in 1..=3 {
        let path = Path::new(&data).join(format!("node-{n}"));
        fs::remove_dir_all(path).expect("its directory");
    }
    up.play("revive all; time step --until leader");
    let status = up.says(&["status"]);
    let lost = "✗ lost: 2 acknowledged writes: two, one";
    assert!(status.contains(lost), "{status}");
}

#[test]
fn missing_write_is_lost_if_its_node_returns_to_a_leader_without_it() {
    let up = Up::stopped(&[]);
    up.play("kill node-2 node-3; put k v; time step 50ms; kill node-1");
    up.play("revive node-2; time step --until leader");

    let status = up.says(&["status"]);
    let missing = "! missing: 1 acknowledged write is only on node-1, which is down; \
        it may be lost if another node leads when node-1 returns";
    assert!(status.contains(missing), "{status}");

    up.play("revive node-1; time step --until leader equal");
    let status = up.says(&["status"]);
    let lost = "✗ lost: 1 acknowledged write: k";
    assert!(
        status.contains(lost) && !status.contains("missing"),
        "{status}"
    );
}

#[test]
fn revive_does_not_wait_for_data_that_no_disk_has() {
    let up = Up::steady(&[]);
    up.says(&["put", "k", "v"]);
    up.says(&["kill", "all", "--wipe"]);
    up.run(&["revive", "node-2", "--wait"]).assert().success();
    up.run(&["revive", "all", "--wait"]).assert().success();
}

#[test]
fn node_with_the_directory_of_another_cluster_is_refused() {
    let home = TempDir::new().expect("a directory");
    let urls = support::free_urls(3);
    let peers = urls.join(",");
    let run =
        |arguments: &[&str]| cluster_in(home.path(), &[arguments, &["--peers", &peers]].concat());
    let start = |data: [&str; 3]| -> Vec<support::NodeProcess> {
        let node = |(at, name): (usize, &&str)| {
            let data = home.path().join(name).to_string_lossy().into_owned();
            support::node(home.path(), &urls, at + 1, &["--data-dir", &data])
        };
        data.iter().enumerate().map(node).collect()
    };
    for (name, writes) in [("ours", 1), ("theirs", 5)] {
        let nodes = start([name; 3]);
        for _ in 0..writes {
            await_that("a write", || {
                run(&["put", name, "v", "--retry"]).ok().is_ok()
            });
        }
        run(&["wait", "equal"]).assert().success();
        // A follower may get the data one heartbeat before the identity. Without it, it joins any cluster.
        for url in &urls {
            await_that(format!("the identity at {url}"), || {
                let status = support::ask(url, "GET", "/status", b"").2;
                serde_json::from_str::<serde_json::Value>(&status)
                    .is_ok_and(|status| status["cluster"].is_u64())
            });
        }
        drop(nodes);
    }
    let nodes = start(["ours", "ours", "theirs"]);
    let refuses = |at: usize, what: &str| {
        await_that(what, || {
            let printed = nodes[at].printed();
            printed.contains(what) && printed.contains("the data of another cluster")
        });
    };
    refuses(0, "refuses node-3");
    refuses(2, "refuses node-1");
    assert!(nodes[2].printed().contains("theirs/node-3"));
    let status = run(&["status"]).output().expect("status").stdout;
    let status = String::from_utf8_lossy(&status);
    assert!(status.contains("refuse each other"), "{status}");
    for (node, name) in [("node-1", "ours"), ("node-2", "ours"), ("node-3", "theirs")] {
        let keys = run(&["keys", "--from", node]).assert().success();
        keys.stdout(format!("{name}\n"));
    }
}

#[test]
fn directory_of_another_cluster_stops_only_its_own_node() {
    let (_directory, data) = directory();
    let (_other_directory, other) = directory();
    for (data, key) in [(&data, "ours"), (&other, "theirs")] {
        let up = Up::steady(&["--data-dir", data]);
        up.says(&["put", key, "v"]);
        up.run(&["wait", "equal"]).assert().success();
        crash(up);
    }
    let place = |data: &str| Path::new(data).join("node-1");
    fs::rename(place(&data), Path::new(&data).join("aside")).expect("to move");
    fs::remove_file(Path::new(&data).join("node-1.synced")).expect("to remove");
    fs::rename(place(&other), place(&data)).expect("to move");
    let up = Up::restarted(&["--data-dir", &data]);
    let status = up.says(&["status"]);
    assert!(
        status.contains("holds the data of another cluster"),
        "{status}"
    );
    assert_eq!(up.says(&["keys"]), "ours");
    // Follows the advice of the message.
    fs::rename(place(&data), place(&other)).expect("to move");
    up.run(&["revive", "node-1", "--wait"]).assert().success();
    assert_eq!(up.says(&["keys", "--from", "node-1"]), "ours");
}

/// Flips a bit in the middle of the latest log of `node`.
fn damage(data: &str, node: &str) {
    let log = log_of(data, node);
    let mut bytes = fs::read(&log).expect("a log");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&log, bytes).expect("to write");
}

#[test]
fn user_learns_what_is_gone_with_a_majority_of_the_logs_and_can_go_back_to_a_kept_one() {
    let (directory, data) = directory();
    let mut up = Up::steady(&["--raft", "--data-dir", &data]);
    let put = |up: &Up, keys: Range<usize>| {
        up.play("time stop; time step --until leader");
        put_keys(up, "k", keys);
        up.play("time run");
    };
    put(&up, 0..10);
    up.says(&["kill", "node-3"]);
    put(&up, 10..20);
    up.says(&["down"]);
    assert_eq!(up.ended(), Some(0));
    damage(&data, "node-1");
    damage(&data, "node-2");
    // Follows each advice that the program gives.
    let start = |data: &str| {
        // There is no leader to wait for.
        let up = Up::spawn(support::Home::new(), &["--data-dir", data]);
        up.await_state();
        up
    };
    let mut up = start(&data);
    let place = |node: &str| Path::new(&data).join(node);
    let kept = directory.path().join("kept");
    for (node, to) in [
        ("node-1", kept.clone()),
        ("node-2", directory.path().join("other")),
    ] {
        let advice = format!("move {} away and keep it", place(node).display());
        let status = up.says(&["status"]);
        assert!(status.contains(&advice), "{status}");
        fs::rename(place(node), to).expect("to move");
        up.says(&["revive", node]);
    }
    let bootstrap = ["revive", "node-1", "--bootstrap", "--wait"];
    assert!(
        up.says(&["status"])
            .contains("cluster revive node-1 --bootstrap")
    );
    let output = up.run(&bootstrap).assert().success();
    let printed = String::from_utf8_lossy(&output.get_output().stderr).into_owned();
    let lost = "which may hold acknowledged writes: only the lost disks of node-1, node-2";
    assert!(
        printed.contains("✗ lost: log positions ") && printed.contains(lost),
        "{printed}"
    );
    put(&up, 30..60);
    let status = up.says(&["status"]);
    assert!(
        status.contains(lost) && status.contains("mv DIR old/NODE"),
        "{status}"
    );
    // The directory that was kept is an old copy now. The error says how to use it all the same.
    up.says(&["kill", "node-1"]);
    fs::rename(place("node-1"), directory.path().join("newer")).expect("to move");
    fs::rename(&kept, place("node-1")).expect("to move");
    let refused = up.run(&["revive", "node-1"]).assert().code(1);
    let refused = String::from_utf8_lossy(&refused.get_output().stderr).into_owned();
    let alone = format!("{data}-node-1");
    let advice = format!(
        "mkdir {0} && mv {1} {0}",
        quoted(&alone),
        quoted(place("node-1"))
    );
    assert!(refused.contains(&advice), "{refused}");
    up.says(&["down"]);
    assert_eq!(up.ended(), Some(0));
    fs::create_dir(&alone).expect("a directory");
    fs::rename(place("node-1"), Path::new(&alone).join("node-1")).expect("to move");
    let up = start(&alone);
    let status = up.says(&["status"]);
    let (_, cut) = status.split_once("truncate -s ").expect("an advice");
    let (cut, _) = cut.split_once(';').expect("the next command");
    let words = shlex::split(cut).expect("arguments");
    let [length, log] = words.try_into().expect("a length and a file");
    let log = fs::File::options().write(true).open(log).expect("the log");
    log.set_len(length.parse().expect("a number"))
        .expect("to truncate");
    up.says(&["revive", "node-1"]);
    up.run(&["revive", "node-2", "--bootstrap", "--wait"])
        .assert()
        .success();
    assert_eq!(up.says(&["get", "k0"]), "0");
    up.run(&["get", "k30"]).assert().code(1);
}

/// Runs the commands that the program or a README tells the user to type. The last one is `cluster up`.
fn type_commands(up: &Up, directory: &Path, commands: &str) {
    let binary = Path::new(env!("CARGO_BIN_EXE_cluster"));
    let found = format!(
        "{}:{}",
        binary.parent().expect("a directory").display(),
        std::env::var("PATH").expect("a path")
    );
    let mut shell = std::process::Command::new("bash");
    support::clean(&mut shell, up.home.path());
    let script = format!("{} --port 0 --control-port 0 --detach", commands.trim_end());
    let shell = shell
        .args(["-ec", &script])
        .env("PATH", found)
        .current_dir(directory);
    let output = shell.output().expect("bash");
    assert!(output.status.success(), "{script}: {output:?}");
}

#[test]
fn kept_directory_of_any_node_can_be_started_alone_in_every_mode() {
    let readme = include_str!("../../src/manual/data.md");
    let (_, commands) = readme.split_once("```sh\n").expect("commands");
    let (commands, _) = commands.split_once("```").expect("their end");
    for (flags, node) in [
        (&["--raft"][..], "node-1"),
        (&["--raft"], "node-2"),
        (&[], "node-3"),
        (&["--election", "bully"], "node-1"),
    ] {
        let (directory, data) = directory();
        let place = Path::new(&data).join(node);
        let kept = directory.path().join("kept");
        let up = Up::steady(&[&[ORDINARY, "--data-dir", &data], flags].concat());
        let mode = up.json(&["status", "--json"])["mode"].clone();
        let is_old = |up: &Up| {
            await_that("all nodes vote", || {
                up.fast_forward("leader equal");
                !up.says(&["status"]).contains("recovering")
            });
            assert_eq!(up.says(&["keys"]), "old", "{node} {flags:?}");
            assert_eq!(up.json(&["status", "--json"])["mode"], mode);
        };
        up.says(&["put", "old", "v"]);
        up.run(&["wait", "equal"]).assert().success();
        up.says(&["kill", node]);
        fs::rename(&place, &kept).expect("to move");
        up.says(&["revive", node]);
        up.fast_forward("leader equal");
        up.says(&["put", "new", "v", "--retry"]);
        up.run(&["wait", "equal"]).assert().success();
        // Follows the README.
        let commands = commands.replace("KEPT", "kept").replace("NODE", node);
        type_commands(&up, directory.path(), &commands);
        is_old(&up);
        // Follows the error that a node reports if its directory is replaced by an old copy.
        let place = directory.path().join("old").join(node);
        up.says(&["kill", node]);
        fs::rename(&place, &kept).expect("to move");
        up.says(&["revive", node]);
        up.fast_forward("leader equal");
        up.says(&["put", "new", "v", "--retry"]);
        up.says(&["kill", node]);
        fs::rename(&place, directory.path().join("newer")).expect("to move");
        fs::rename(&kept, &place).expect("to move");
        let refused = up.run(&["revive", node]).assert().code(1);
        let refused = String::from_utf8_lossy(&refused.get_output().stderr).into_owned();
        let (_, advice) = refused
            .split_once("give up what was written since: ")
            .expect("an advice");
        let advice = advice.lines().next().expect("a line");
        type_commands(&up, directory.path(), advice);
        is_old(&up);
        up.says(&["down"]);
    }
}

#[test]
fn kept_directory_under_the_name_of_another_node_starts_no_new_cluster() {
    let (_directory, data) = directory();
    let up = Up::steady(&["--data-dir", &data]);
    up.says(&["put", "k", "v"]);
    crash(up);
    let (_other_directory, old) = directory();
    fs::create_dir(&old).expect("a directory");
    let [wrong, right] = ["node-1", "node-2"].map(|node| Path::new(&old).join(node));
    fs::rename(Path::new(&data).join("node-2"), &wrong).expect("to move");
    let message = refused(&old, &[]);
    let advice = format!("mv {} {}", quoted(wrong), quoted(right));
    assert!(message.contains(&advice), "{message}");
}

/// Ends a cluster with `down` or with `kill -9`.
fn end(mut up: Up, is_crash: bool) {
    if is_crash {
        return crash(up);
    }
    up.says(&["down"]);
    assert_eq!(up.ended(), Some(0));
}

#[test]
fn mode_in_which_a_write_was_made_decides_whether_it_is_lost() {
    for (before, after, lost) in [("async", "sync", 1), ("quorum", "async", 0)] {
        for is_crash in [false, true] {
            let (_directory, data) = directory();
            let up = Up::stopped(&["--replication", before, "--data-dir", &data]);

            // Only `async` acknowledges this write.
            up.play("kill node-2 node-3; put alone 1 --no-wait; time step 50ms; kill node-1");
            up.play("revive node-2 node-3; time step --until leader");
            up.play("put later 1 --no-wait; time step 100ms");
            end(up, is_crash);

            let up = Up::stopped(&["--replication", after, "--data-dir", &data]);
            settle(&up);
            assert_eq!(up.says(&["keys"]), "later");
            let count = &up.json(&["lost", "--json"])["count"];
            assert_eq!(count, lost, "{before} to {after}, crash: {is_crash}");
        }
    }
}

#[test]
fn writes_on_disks_that_vanish_with_their_marks_between_two_runs_are_reported() {
    for (is_crash, report) in [
        (false, "✗ 2 acknowledged writes are lost"),
        (true, "! perhaps lost"),
    ] {
        let (_directory, data) = directory();
        let up = Up::led_by_node_1(&["--raft", "--data-dir", &data]);
        up.play("time step 100ms; kill node-3");
        put_keys(&up, "k", 0..2);
        end(up, is_crash);
        for node in ["node-1", "node-2"] {
            fs::remove_dir_all(format!("{data}/{node}")).expect("a directory");
            fs::remove_file(format!("{data}/{node}.synced")).expect("a mark");
        }
        let up = Up::spawn(support::Home::new(), &["--data-dir", &data]);
        up.await_state();
        let lost = up.says(&["lost"]);
        assert!(lost.contains(report), "{lost}");
    }
}

#[test]
fn older_copy_of_one_raft_node_and_its_mark_costs_no_write_at_the_next_start() {
    let (_directory, data) = directory();
    let up = Up::steady(&["--raft", "--data-dir", &data]);
    up.says(&["put", "old", "1", "--retry"]);
    up.says(&["wait", "equal"]);
    up.says(&["kill", "node-1", "node-2"]);
    let mut copy = contents(Path::new(&data));
    copy.retain(|path, _| path.to_string_lossy().contains("/node-2"));
    up.says(&["revive", "node-2"]);
    up.fast_forward("leader equal");
    up.says(&["transfer", "node-3"]);
    up.says(&["put", "new", "1", "--retry"]);
    crash(up);
    for (path, content) in copy {
        fs::write(path, content).expect("to restore");
    }
    let up = Up::steady(&["--data-dir", &data, "--election-timeout", "10s"]);
    up.says(&["wait", "node-2=follower"]);
    assert_eq!(
        up.says(&["get", "new", "--consistency", "linearizable"]),
        "1"
    );
}

#[test]
fn members_that_raft_added_count_in_the_other_elections() {
    for election in ["lowest-id", "bully"] {
        let (_directory, data) = directory();
        let up = Up::steady(&["--raft", "--nodes", "1", "--data-dir", &data]);
        up.play("add; add; kill node-1");
        up.fast_forward("leader");
        up.play("put a 1 --retry");
        end(up, false);
        let up = Up::restarted(&[
            "--data-dir",
            &data,
            "--election",
            election,
            "--replication",
            "sync",
        ]);
        up.play("wait equal; get a; kill all; kill node-1 --wipe; revive node-1");
        up.run(&["put", "alone", "1", "--timeout", "1s"])
            .assert()
            .code(1);
        up.play("revive all");
        up.fast_forward("leader equal");
        up.play("get a");
    }
}

#[test]
fn kept_directory_can_be_started_alone_after_the_members_have_changed() {
    let (directory, data) = directory();
    let up = Up::steady(&["--raft", "--data-dir", &data]);
    up.play("put a 1 --retry; add; add; wait equal; remove node-1; remove node-2; wait equal");
    end(up, false);
    for node in ["node-1", "node-3", "node-5"] {
        let files = fs::read_dir(&data).expect("a directory").flatten();
        let mut disks = files.filter(|file| file.path().is_dir());
        let kept = disks.find(|disk| disk.file_name().to_string_lossy().starts_with(node));
        let old = directory.path().join(node);
        fs::create_dir(&old).expect("a directory");
        fs::rename(kept.expect("its disk").path(), old.join(node)).expect("to move");
        let old = old.to_str().expect("text");
        if node == "node-3" {
            let up = Up::restarted(&["--election", "bully", "--data-dir", old]);
            await_that("all nodes have recovered", || {
                !up.says(&["status"]).contains("recovering")
            });
            end(up, false);
        }
        let up = Up::restarted(&["--raft", "--data-dir", old]);
        up.play("put b 1 --retry; wait equal; get a");
    }
}

#[test]
fn cluster_whose_first_members_were_removed_can_start_again_without_any_disk() {
    let up = Up::steady(&["--raft"]);
    up.play("add; add; remove node-1; remove node-2; kill all --wipe; revive all --bootstrap");
    up.fast_forward("leader");
    up.play("put a 1 --retry; wait equal");
}

#[test]
fn disk_that_missed_a_change_of_mode_does_not_undo_it() {
    let (_directory, data) = directory();
    end(Up::steady(&["--data-dir", &data]), false);
    let meta = Path::new(&data).join("node-1/meta.json");
    let old = fs::read(&meta).expect("a file");
    end(Up::restarted(&["--raft", "--data-dir", &data]), false);
    fs::write(&meta, old).expect("to restore");
    let up = Up::restarted(&["--data-dir", &data]);
    assert_eq!(up.json(&["status", "--json"])["mode"]["election"], "raft");
}

#[test]
fn lost_disk_with_a_shorter_but_different_log_is_reported() {
    for (is_crash, report) in [(false, "✗ 1 acknowledged write"), (true, "! perhaps lost")] {
        let (_directory, data) = directory();
        let up = Up::stopped(&["--data-dir", &data]);
        up.play("partition node-1; time step --until 2=leader");
        up.play("put a 1 --to node-1; put b 1; put c 1; time step 50ms");
        end(up, is_crash);
        fs::remove_dir_all(format!("{data}/node-1")).expect("a directory");
        let lost = Up::stopped(&["--data-dir", &data]).says(&["lost"]);
        assert!(lost.contains(report), "{lost}");
    }
}

#[test]
fn node_that_led_terms_alone_and_missed_the_change_to_raft_erases_no_committed_write() {
    let (_directory, data) = directory();
    let up = Up::stopped(&["--data-dir", &data]);
    up.says(&["kill", "node-2", "node-3"]);
    for _ in 0..4 {
        up.play("kill node-1; revive node-1; time step --until leader; put alone 1");
    }
    end(up, false);
    let mut copy = contents(Path::new(&data));
    copy.retain(|path, _| path.to_string_lossy().contains("/node-1"));
    let place = Path::new(&data).join("node-1");
    fs::remove_file(place.join("meta.json")).expect("a file");
    assert!(refused(&data, &["--raft"]).contains("cannot change the mode"));
    fs::remove_dir_all(&place).expect("a directory");
    let up = Up::restarted(&["--raft", "--data-dir", &data]);
    up.says(&["put", "committed", "1", "--retry"]);
    end(up, false);
    for (path, content) in copy {
        fs::write(path, content).expect("to restore");
    }
    let up = Up::restarted(&["--data-dir", &data]);
    up.play("wait node-1=follower equal; get committed --consistency linearizable");
}

#[test]
fn lost_disk_without_an_acknowledged_write_of_its_own_is_no_loss() {
    let (_directory, data) = directory();
    let up = Up::steady(&[
        "--replication=quorum",
        "--write-timeout=100ms",
        "--data-dir",
        &data,
    ]);
    up.says(&["kill", "node-2", "node-3"]);
    up.run(&["put", "unknown", "1"]).assert().code(1);
    end(up, false);
    fs::remove_dir_all(format!("{data}/node-1")).expect("a directory");
    let lost = Up::restarted(&["--data-dir", &data]).says(&["lost"]);
    assert!(lost.starts_with('✓'), "{lost}");
}

#[test]
fn cluster_that_lost_all_directories_keeps_its_nodes_and_mode_and_reports_the_loss() {
    let (_directory, data) = directory();
    let up = Up::steady(&["--raft", "--nodes", "2", "--data-dir", &data]);
    up.says(&["put", "a", "1", "--retry"]);
    crash(up);
    for node in ["node-1", "node-2"] {
        fs::remove_dir_all(format!("{data}/{node}")).expect("a directory");
    }
    let up = Up::spawn(support::Home::new(), &["--data-dir", &data]);
    up.await_state();
    up.play("revive all --bootstrap --wait; put b 1 --retry");
    let status = up.says(&["status"]);
    assert!(
        status.contains("2 of 2 up, raft") && status.contains("✗ lost"),
        "{status}"
    );
}

pub fn copy_directory(from: &Path, to: &Path) {
    for (path, content) in contents(from) {
        let path = to.join(path.strip_prefix(from).expect("a file below it"));
        fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
        fs::write(path, content).expect("a file");
    }
}

#[test]
fn restored_copy_with_lost_disk_does_not_vote_until_it_has_caught_up() {
    let home = TempDir::new().expect("a directory");
    let (home, urls) = (home.path(), support::free_urls(3));
    let peers = urls.join(",");
    let start = |n, data: &str, flags: &[&str]| {
        let data = home.join(data).to_string_lossy().into_owned();
        let node = support::node(
            home,
            &urls,
            n,
            &[&["--raft", "--data-dir", &data], flags].concat(),
        );
        await_that("a start", || node.printed().contains("listens on"));
        node
    };
    let succeed = |arguments: &[&str]| {
        let arguments = [arguments, &["--peers", &peers]].concat();
        await_that(arguments.join(" "), || {
            cluster_in(home, &arguments).ok().is_ok()
        });
    };
    let is_recovering = || {
        support::ask(&urls[2], "GET", "/status", b"")
            .2
            .contains(r#""recovering":true"#)
    };
    let nodes = [1, 2, 3].map(|n| start(n, "data", &[]));
    succeed(&["put", "old", "v"]);
    succeed(&["get", "old", "--from", "node-2"]);
    succeed(&["get", "old", "--from", "node-3"]);
    drop(nodes);
    copy_directory(&home.join("data"), &home.join("copy"));
    let nodes = [1, 3].map(|n| start(n, "data", &[]));
    succeed(&["put", "new", "v"]);
    drop(nodes);
    // The node remembers the option.
    drop(start(3, "copy", &["--lost-disk"]));
    let _third = start(3, "copy", &[]);
    assert!(is_recovering());
    let second = start(2, "data", &[]);
    await_that("a failed election", || {
        second.printed().matches("starts an election").count() > 1
    });
    let _first = start(1, "data", &[]);
    for node in ["node-1", "node-2", "node-3"] {
        succeed(&["get", "new", "--from", node]);
    }
    await_that("the end of the recovery", || !is_recovering());
}

/// The commit in each name wrote that directory with `up --raft --snapshot-every 5`: 15 writes of `n` to the key
/// `k{n % 6}`, a JSON value, a delete of `k3`, then `kill -9`. Commits 2c5fb04 and e5d3875 introduced the formats.
#[test]
fn data_directory_of_each_format_opens_whole() {
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/offline/disk/directories");
    for name in [
        "format-1-2c5fb04",
        "format-1-82d3a1d",
        "format-2-e5d3875",
        "format-2-4438376",
    ] {
        let (_directory, data) = directory();
        copy_directory(&fixtures.join(name), Path::new(&data));
        // The second start reads what this version has made of the directory.
        for k0 in [12, 99] {
            let up = Up::stopped(&["--data-dir", &data]);
            settle(&up);
            let status = up.says(&["status"]);
            assert!(
                status.contains("3 of 3 up, raft + quorum") && !status.contains("lost:"),
                "{name}: {status}"
            );

            let expected = json!({
                "k0": k0, "k1": 13, "k2": 14, "k4": 10, "k5": 11, "clé": {"a": [1, null]},
            });
            for node in ["node-1", "node-2", "node-3"] {
                assert_eq!(data_of(&up, node), expected, "{name}, {node}");
            }

            let step = up.play("put k0 99 --no-wait; time step 50ms");
            assert!(step.contains("acknowledges put k0"), "{step}");
            crash(up);
        }
    }
}

/// Returns the keys and values of a node as one object.
fn data_of(up: &Up, node: &str) -> Value {
    let mut data = Map::new();

    for line in up.says(&["export", "--from", node]).lines() {
        let mut entry: Value = line.parse().expect("JSON");
        let key = entry["key"].as_str().expect("a key").to_owned();

        data.insert(key, entry["value"].take());
    }

    data.into()
}
