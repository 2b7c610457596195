//! `stop` leaves the options and the data of a cluster for `start`, and `down` leaves nothing.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use assert_cmd::assert::Assert;
use predicates::prelude::*;
use predicates::str::contains;
use rustix::process::Signal;
use serde_json::Value;

use crate::durability::copy_directory;
use crate::macos_ports::build_library;
use crate::support::{self, BINARY, Home, STEADY, await_that, cluster_in, quoted};

/// On a busy machine, a follower may suspect a leader that lives. The election can lose a write, by design. This flag
/// prevents it. The first leader still comes at once, except with Raft, whose votes may split.
pub const CALM: &str = "--election-timeout=60s";

/// For a cluster that must elect another leader.
pub const FAILOVER: &str = "--election-timeout=300ms";

/// Gives a command a signal at an exact moment: just before it writes a text to a file or a socket.
pub struct Interrupter {
    folder: String,
    library: String,
}

impl Interrupter {
    pub fn new(home: &Home) -> Interrupter {
        let library = build_library(home.path(), "signal-at-write");
        let folder = home.path().display().to_string();

        Interrupter { folder, library }
    }

    /// Returns the variables for a command that gets `signal` at its first write with `text`.
    pub fn at(&self, text: &str, signal: Signal) -> [(&'static str, String); 4] {
        [
            ("LD_LIBRARY_PATH", self.folder.clone()),
            ("LD_PRELOAD", self.library.clone()),
            ("SIGNAL_TEXT", text.to_owned()),
            ("SIGNAL_NUMBER", signal.as_raw().to_string()),
        ]
    }
}

/// A user whose clusters run in the background.
pub struct User(pub Home);

impl User {
    pub fn with_cluster(flags: &str) -> User {
        let user = User(Home::new());
        user.up(flags);
        user
    }

    pub fn up(&self, flags: &str) -> Assert {
        let needs_elections = flags.contains("--raft") || flags.contains(FAILOVER);
        let calm = format!("{CALM} {}", STEADY[0]);
        let timers = if needs_elections { "" } else { &calm };

        self.run(&format!("up -d --port 0 --control-port 0 {timers} {flags}"))
            .success()
    }

    /// Sets the key `a` in a cluster with these `flags`. A write that waits for followers can time out.
    fn put_a(&self, value: &str, flags: &str) {
        let is_waiting = flags.contains("--raft") || flags.contains("quorum");
        let retry = if is_waiting { "--retry" } else { "" };

        self.says(&format!("put a {value} {retry}"));
    }

    /// Runs `stop`, which gets SIGKILL just before it writes `text`.
    fn kill_stop_before(&self, text: &str) {
        let variables = Interrupter::new(&self.0).at(text, Signal::KILL);

        let mut stop = cluster_in(self.0.path(), &["stop"]);
        let status = stop.envs(variables).output().unwrap().status;
        assert_eq!(status.signal(), Some(Signal::KILL.as_raw()));
    }

    pub fn run(&self, line: &str) -> Assert {
        let words = shlex::split(line).expect("a command line");
        let arguments = Vec::from_iter(words.iter().map(String::as_str));
        let mut command = cluster_in(self.0.path(), &arguments);

        command.current_dir(self.0.path()).assert()
    }

    pub fn says(&self, line: &str) -> String {
        let output = self.run(line).success();
        String::from_utf8_lossy(&output.get_output().stdout)
            .trim()
            .to_owned()
    }

    /// Types a line of a hint into a shell.
    pub fn paste(&self, line: &str) -> Assert {
        let mut shell = Command::new("sh");
        support::clean(&mut shell, self.0.path());

        let script = format!("PATH=\"${{BINARY%/*}}:$PATH\"; {line}");
        shell.args(["-c", &script]).env("BINARY", BINARY);
        shell.current_dir(self.0.path());

        Assert::new(shell.output().unwrap()).append_context("line", line.to_owned())
    }

    fn spawn(&self, command: &str) -> Child {
        let mut process = Command::new(BINARY);
        support::clean(&mut process, self.0.path());

        process.arg(command).stdout(Stdio::null());
        process.stderr(Stdio::null()).spawn().unwrap()
    }

    pub fn status(&self) -> Value {
        serde_json::from_str(&self.says("status --json")).unwrap()
    }

    pub fn kept_directories(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.0.path()).unwrap().flatten();
        let kept = entries.filter(|entry| {
            entry
                .file_name()
                .to_string_lossy()
                .starts_with("cluster-data-")
        });

        kept.map(|entry| entry.path()).collect()
    }

    /// Kills the process of the running cluster.
    pub fn crash(&self) {
        let running: Value = serde_json::from_str(&self.says("ls --json")).unwrap();
        let pid = running[0]["pid"].as_u64().unwrap();
        support::kill(pid as u32);

        await_that("the end of the cluster", || self.says("ls --json") == "[]");
    }

    pub fn log_out(&self) {
        fs::remove_dir_all(self.0.path().join("cluster")).unwrap();
    }
}

pub fn printed(assert: &Assert) -> String {
    let output = assert.get_output();
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

/// Returns the line that follows `purpose` in the output.
pub fn hint(assert: &Assert, purpose: &str) -> String {
    let text = printed(assert);
    let (_, rest) = text.split_once(purpose).expect(&text);

    rest.split([';', '\n']).next().unwrap().trim().to_owned()
}

/// Returns a user whose stopped cluster has the key `a`, and the directory of that cluster.
fn stopped_with_key(flags: &str) -> (User, PathBuf) {
    let user = User::with_cluster(flags);
    user.put_a("1", flags);

    let stopped: Value = serde_json::from_str(&user.says("stop --json")).unwrap();
    let directory = PathBuf::from(stopped["dataDir"].as_str().unwrap());
    (user, directory)
}

#[test]
fn start_brings_back_the_options_the_members_and_the_keys() {
    let user = User::with_cluster("--raft -n 3 --max-value 100 --snapshot-every 4");
    for number in 0..11 {
        user.says(&format!("put k{number} {number} --retry"));
    }
    user.says("add");
    let keys = user.says("export");
    let version = user.says("get k3 --only-version");

    for _ in 0..2 {
        assert_eq!(user.says("stop"), "cluster default is stopped");
        user.run("get k1").code(3).stderr(contains("cluster start"));
        user.says("start");

        assert_eq!(user.says("export"), keys);
        assert_eq!(user.says("get k3 --only-version"), version);
        assert_eq!(user.status()["total"], 4);
        assert_eq!(user.kept_directories().len(), 1);
    }
    let large = format!("put large {}", "x".repeat(200));
    user.run(&large).code(1).stderr(contains("413"));

    let directory = user.kept_directories().remove(0);
    let removed = format!("removed its data in {}", quoted(&directory));
    user.run("down -q").success().stderr(contains(removed));
    user.run("start").code(3);
    assert!(user.kept_directories().is_empty());
    let state_files = fs::read_dir(user.0.path().join("cluster")).unwrap();
    assert_eq!(state_files.count(), 0);
}

#[test]
fn keys_survive_in_every_kind_of_cluster_also_with_a_dead_first_node() {
    for flags in [
        "",
        "--election bully --replication quorum",
        "--nodes 4 --leaders 2 --conflicts siblings",
        "--data-dir data",
    ] {
        let user = User::with_cluster(&format!("{flags} {FAILOVER}"));
        user.says("kill node-1 --wait");
        user.put_a("12e4567", flags);
        user.says("wait equal");

        user.says("stop");
        user.says("start --wait");
        user.says("wait equal");

        assert_eq!(user.says("get a --from node-1"), "12e4567", "{flags}");
    }
}

#[test]
fn start_works_from_another_folder_and_down_leaves_the_directory_of_the_user() {
    let user = User::with_cluster("--data-dir data --cluster second");
    user.says("put a 1");
    user.says("stop second");

    let mut start = cluster_in(user.0.path(), &["start", "second"]);
    start.current_dir("/").assert().success();
    assert_eq!(user.says("get a"), "1");

    user.says("stop");
    user.run("down").code(3);
    user.says("down second");
    user.run("start").code(3);
    assert!(user.0.path().join("data/node-1").is_dir());
}

#[test]
fn hint_of_up_leaves_nothing_behind() {
    let user = User(Home::new());

    user.paste(&hint(&user.up(""), "to end and remove it:"))
        .success();

    user.run("start").code(3);
    assert!(user.kept_directories().is_empty());
}

#[test]
fn hints_after_start_keep_the_data() {
    let (user, _) = stopped_with_key("");

    let start = user.run("start").success();
    let taken = user.run("up").code(1);
    assert_eq!(hint(&taken, "stop that one:"), "cluster stop default");

    user.paste(&hint(&start, "to stop it:")).success();
    user.says("start");
    assert_eq!(user.says("get a"), "1");
}

#[test]
fn up_begins_empty_and_renames_the_stopped_cluster() {
    for flags in ["--raft", "--data-dir data", "-n 4 --leaders 2"] {
        let (user, directory) = stopped_with_key(flags);

        let up = user.up("");
        assert_eq!(user.says("keys"), "");
        user.says("put new 2");
        user.says("stop");
        user.run("ls").stderr(contains("default-old is stopped"));

        // A command without a name still means the cluster that the user has stopped last.
        user.says("start");
        assert_eq!(user.says("keys"), "new");

        user.paste(&hint(&up, "to bring it back:")).success();
        assert_eq!(user.says("--cluster default-old get a"), "1");
        user.says("stop default-old");

        user.says("down default");
        assert!(directory.exists(), "{flags}");
        user.says("down default-old");
        assert!(user.kept_directories().is_empty());
        assert_eq!(directory.exists(), flags.contains("--data-dir"));
    }
}

#[test]
fn each_round_of_stop_and_up_leaves_a_cluster_that_only_its_name_removes() {
    let (user, _) = stopped_with_key("");
    user.up("");
    user.says("put a 2");
    user.says("stop");
    user.paste("cluster up --cluster default -- true").success();

    user.run("down").code(3);
    user.says("down default-old");
    user.run("down").code(3);
    assert_eq!(user.kept_directories().len(), 1);

    user.says("start default-old-2");
    assert_eq!(user.says("get a"), "2");
}

#[test]
fn renamed_cluster_starts_beside_the_one_that_has_its_ports() {
    let user = User(Home::new());
    let port = support::free_ports(2);
    let up = format!("up -d -n 1 --port {port} --control-port {}", port + 1);
    user.says(&up);
    user.says("put a 1");
    user.says("stop");
    user.says(&up);

    let start = user.run("start default-old").success();

    start.stderr(contains("clients need new ports"));
    assert_eq!(user.says("--cluster default-old get a"), "1");
}

#[test]
fn directory_that_returns_under_its_former_name_has_one_record() {
    let (user, _) = stopped_with_key("--data-dir first");

    for directory in ["second", "first", "second"] {
        user.up(&format!("--data-dir {directory}"));
        user.says("stop");
    }

    let listed = printed(&user.run("ls"));
    assert_eq!(listed.matches("is stopped").count(), 2, "{listed}");
    user.says("start default-old");
    assert_eq!(user.says("get a"), "1");
}

#[test]
fn start_does_not_pass_off_older_data_after_a_crash_of_a_later_cluster() {
    let (user, _) = stopped_with_key("");
    user.up("");
    user.says("put a 2");
    user.crash();

    let refusal = user.run("start").code(3);

    assert_eq!(hint(&refusal, "back:"), "cluster start default-old");
    user.says("start default-old");
    assert_eq!(user.says("get a"), "1");
}

#[test]
fn record_that_version_0_7_has_marked_as_replaced_gets_another_name() {
    let (user, directory) = stopped_with_key("");
    let path = user.0.path().join("cluster/default.stopped");
    let mut record: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    record["state"] = serde_json::json!({"replaced": {"directory": null}});
    record["ownsData"] = false.into();
    fs::write(&path, record.to_string()).unwrap();

    user.run("start").code(3);
    user.says("start default-old");
    assert_eq!(user.says("get a"), "1");

    // That version has told the user that no command removes the directory.
    user.says("down");
    assert!(directory.exists());
}

#[test]
fn stopped_cluster_is_still_known_after_a_logout() {
    let (user, _) = stopped_with_key("");

    user.log_out();
    user.says("start");
    assert_eq!(user.says("get a"), "1");

    user.says("down");
    let left = fs::read_dir(user.0.path()).unwrap().flatten();
    let left = Vec::from_iter(left.map(|entry| entry.file_name()));
    assert_eq!(left, ["cluster"]);
}

#[test]
fn directory_that_the_user_has_typed_is_never_removed() {
    let uses = [
        "cluster up -d --port 0 --control-port 0 --data-dir ./NAME && cluster down",
        "cluster up -d --port 0 --control-port 0 --data-dir NAME/ && cluster stop && cluster down",
        "cluster --cluster other up -d --port 0 --control-port 0 --data-dir NAME && cluster down default && cluster down",
        "ln -s NAME link && cluster up --data-dir link -- true && cluster start && cluster down",
        "cluster up --cluster default -- cluster down; true",
    ];

    for line in uses {
        let (user, directory) = stopped_with_key("");
        let name = directory.file_name().unwrap().to_str().unwrap();
        user.paste(&line.replace("NAME", name)).success();

        user.up(&format!("--data-dir {name}"));
        assert_eq!(user.says("get a"), "1", "{line}");
    }
}

#[test]
fn line_of_stop_opens_the_directory_from_any_folder() {
    for flags in ["--raft -n 5", "--data-dir data", "-n 4 --leaders 2"] {
        let user = User::with_cluster(flags);
        user.put_a("1", flags);
        let line = hint(&user.run("stop").success(), "that `down` keeps:");

        user.paste(&format!("cd / && {line}")).success();

        user.says("wait equal");
        assert_eq!(user.says("get a"), "1", "{flags}");
    }
}

#[test]
fn start_refuses_a_directory_that_has_less_than_stop_kept() {
    let cases = [
        ("--raft", "rm -r node-2 node-3", "node-2, node-3 is gone"),
        (
            "",
            "rm node-*/log-*",
            "node-1, node-2, node-3 has lost files",
        ),
        ("", "rm -r ./*", "and is gone"),
        ("-n 4 --leaders 2", "rm node-*.log", "node-4 is gone"),
    ];

    for (flags, damage, finding) in cases {
        let (user, directory) = stopped_with_key(flags);
        let line = format!("cd {} && {damage}", quoted(&directory));
        user.paste(&line).success();

        user.run("start").code(1).stderr(contains(finding));
    }
}

#[test]
fn files_that_vanish_after_a_start_are_noticed() {
    let (user, directory) = stopped_with_key("");
    user.says("start");
    user.says("wait equal");

    let cleaner = format!(
        "find {} -type f ! -name nodes.json -delete",
        quoted(&directory)
    );
    user.paste(&cleaner).success();

    user.run("stop").code(1).stderr(contains("are gone"));
    assert_eq!(user.says("get a"), "1");

    user.crash();
    user.run("start").code(1).stderr(contains("is gone"));
}

#[test]
fn up_that_fails_leaves_the_stopped_cluster_alone() {
    let (user, _) = stopped_with_key("--cluster x");

    user.paste("touch file; cluster up --cluster x --data-dir file/data -- true")
        .failure();

    user.says("start x");
    assert_eq!(user.says("get a"), "1");
}

#[test]
fn start_refuses_an_older_copy_and_accepts_an_equal_one() {
    let (user, _) = stopped_with_key("--data-dir data");
    user.paste("cp -R data backup && cluster start && cluster put a 2 && cluster stop")
        .success();

    user.paste("mv data newer && mv backup data").success();
    user.run("start").code(1).stderr(contains("has changed"));

    user.paste("rm -r data && cp -R newer data").success();
    user.says("start");
    assert_eq!(user.says("get a"), "2");
}

#[test]
fn start_runs_without_a_disk_whose_data_the_others_have() {
    for (flags, disk) in [
        ("", "node-1"),
        ("--raft", "node-3"),
        ("--election bully", "node-3"),
        ("-n 4 --leaders 2", "node-1.log"),
    ] {
        let user = User::with_cluster(&format!("{flags} {FAILOVER} --data-dir data"));
        user.put_a("1", flags);
        user.says("wait equal");
        user.paste(&format!("cluster stop && rm -r data/{disk}"))
            .success();

        user.run("start")
            .success()
            .stderr(contains("is gone; the other nodes"));

        user.says("wait leader equal");
        assert_eq!(user.says("get a"), "1", "{flags}");
    }
}

#[test]
fn start_refuses_if_the_only_disk_with_a_write_is_gone() {
    let user = User::with_cluster("--data-dir data");
    user.says("kill node-2 node-3");
    user.says("put a 1");
    user.paste("cluster stop && rm -r data/node-1").success();

    user.run("start").code(1).stderr(contains("node-1 is gone"));
}

#[test]
fn down_leaves_the_files_of_the_user_in_a_kept_directory() {
    let (user, directory) = stopped_with_key("");
    user.says("start");
    let files = ["./backup.jsonl", "./node-1.jsonl", "./node-2/log-keys"];
    for file in files {
        user.says(&format!("export {}", quoted(directory.join(file))));
    }

    user.run("down")
        .success()
        .stderr(contains("it holds other files"));

    let list = format!("cd {} && find . -type f | sort", quoted(&directory));
    user.paste(&list).stdout(files.join("\n") + "\n");
}

/// Starts a `stop` whose copy takes a while, and returns once that copy has begun.
fn slow_stop() -> (User, Child) {
    let user = User::with_cluster("--record 0");
    let line = |number| {
        format!(
            "{{\"key\":\"k{number}\",\"value\":\"{}\"}}\n",
            "x".repeat(900_000)
        )
    };
    fs::write(
        user.0.path().join("keys"),
        String::from_iter((0..5).map(line)),
    )
    .unwrap();
    user.says("import keys");

    let stop = user.spawn("stop");
    await_that("the copy", || !user.kept_directories().is_empty());
    (user, stop)
}

#[test]
fn stop_finishes_after_ctrl_c() {
    let (user, mut stop) = slow_stop();

    support::signal(stop.id(), "INT");
    assert!(stop.wait().unwrap().success());

    user.says("start");
    assert_eq!(user.says("keys").lines().count(), 5);
    user.says("down");
    assert!(user.kept_directories().is_empty());
}

#[test]
#[cfg_attr(not(target_env = "gnu"), ignore = "it preloads a library")]
fn start_revives_the_nodes_if_stop_was_killed_before_it_saved_its_record() {
    let user = User::with_cluster(FAILOVER);
    user.says("put a 1");
    user.says("wait equal");

    user.kill_stop_before("\"stopping\"");

    user.says("start --wait");
    assert_eq!(user.says("get a"), "1");
}

#[test]
#[cfg_attr(not(target_env = "gnu"), ignore = "it preloads a library")]
fn next_stop_replaces_the_copy_of_a_stop_that_was_killed() {
    let user = User::with_cluster(FAILOVER);
    user.says("put a 1");
    user.says("wait equal");
    user.kill_stop_before("POST /api/down");

    user.says("start --wait");
    user.says("put b 2");
    user.says("wait equal");

    let stop = user.run("stop").success();
    stop.stderr(contains("removed the older copy in"));
    assert_eq!(user.kept_directories().len(), 1);

    user.says("start");
    assert_eq!(user.says("keys"), "a\nb");
}

#[test]
#[cfg_attr(not(target_env = "gnu"), ignore = "it preloads a library")]
fn down_removes_the_copy_of_a_stop_that_was_killed_unless_the_user_has_typed_it() {
    for is_typed in [false, true] {
        let user = User::with_cluster("");
        user.kill_stop_before("POST /api/down");
        let copy = user.kept_directories().remove(0);

        if is_typed {
            user.up(&format!("--cluster other --data-dir {}", quoted(&copy)));
        }
        user.says("down default");

        assert_eq!(copy.exists(), is_typed);
    }
}

#[test]
#[cfg_attr(not(target_env = "gnu"), ignore = "it preloads a library")]
fn keys_are_back_if_stop_was_killed_after_the_end_of_the_cluster() {
    let killed_at_the_end = |flags| {
        let user = User::with_cluster(flags);
        user.says("put a 1");
        user.kill_stop_before("\"checksums\"");
        user
    };

    let user = killed_at_the_end("--data-dir data");
    user.says("start");
    assert_eq!(user.says("get a"), "1");

    // The record cannot show whether the nodes took writes after the copy, so the user decides.
    let user = killed_at_the_end("");
    let refusal = user.run("start").code(3);
    user.paste(&hint(&refusal, "what it kept:")).success();
    assert_eq!(user.says("get a"), "1");
    assert_eq!(user.kept_directories().len(), 1);
}

#[test]
fn two_stops_at_once_leave_one_copy() {
    let (user, mut first) = slow_stop();

    user.run("stop").code(3);
    assert!(first.wait().unwrap().success());

    assert_eq!(user.kept_directories().len(), 1);
}

#[test]
fn cluster_that_acac7868_has_stopped_starts_with_its_keys() {
    let user = User(Home::new());
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/offline/disk/directories/stopped-acac7868");
    let data = user.0.path().join("cluster-data-old");
    copy_directory(&fixture.join("data"), &data);

    let record = fs::read_to_string(fixture.join("default.stopped")).unwrap();
    let record = record.replace("DATA", data.to_str().unwrap());
    user.paste("mkdir -m 700 cluster").success();
    fs::write(user.0.path().join("cluster/default.stopped"), record).unwrap();

    user.says("start");
    assert_eq!(user.says("get name"), "Alice");
    assert_eq!(user.says("get age"), "30");

    user.says("down");
    assert!(!data.exists());
}

#[test]
fn record_with_the_flag_record_inputs_starts() {
    let (user, _) = stopped_with_key("");
    let path = user.0.path().join("cluster/default.stopped");
    let mut record: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    let flags = record["options"]["flags"].as_array_mut().unwrap();
    flags.push("--record-inputs".into());
    fs::write(&path, record.to_string()).unwrap();

    let started = user.run("start").success();

    started.stderr(contains("--record-inputs").not());
    assert_eq!(user.says("get a"), "1");
}

#[test]
fn other_number_of_nodes_gets_a_way_to_move_the_keys() {
    let (user, _) = stopped_with_key("--data-dir data");

    let refusal = user.run("up -d --port 0 --control-port 0 --data-dir data --nodes 1");
    refusal.stderr(contains("not of 1 node\n").and(contains("cluster export")));
}

#[test]
fn start_fails_if_the_data_is_gone() {
    let user = User::with_cluster("");
    user.says("stop");
    fs::remove_dir_all(&user.kept_directories()[0]).unwrap();

    let failure = user.run("start").code(1);
    failure.stderr(contains("is gone").and(contains("cluster down default")));

    user.says("down default");
}

#[test]
fn stop_that_cannot_keep_the_data_leaves_the_cluster_running() {
    let user = User(Home::new());
    let arguments = ["up", "-d", "--port", "0", "--control-port", "0"];
    let mut up = cluster_in(user.0.path(), &arguments);
    up.env("TMPDIR", user.0.path().join("missing"));
    up.assert().success();
    user.says("put a 1");

    user.run("stop").code(1).stderr(contains("was not stopped"));

    user.says("wait node-1=up node-2=up node-3=up leader");
    assert_eq!(user.says("get a"), "1");
}

#[test]
fn cluster_writes_its_removed_state_file_again() {
    let user = User::with_cluster("");
    let states = user.0.path().join("cluster");

    fs::rename(&states, user.0.path().join("gone")).unwrap();
    await_that("a new state file", || states.join("default.json").exists());

    assert_eq!(user.says("down"), "cluster default is down");
}

#[test]
fn stop_names_the_faults_that_end() {
    let user = User::with_cluster("");
    user.says("link all --only replicate --delay 100ms");

    user.run("stop")
        .success()
        .stderr(contains("`start` does not inject them again: delay-1"));
    user.says("start");
    assert_eq!(user.says("faults"), "no fault is active");

    user.run("stop").success().stderr(contains("faults").not());
}
