//! Errors of the command line: each has a clear message and the right exit code, and leaves no files behind.

use std::net::TcpListener;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::support::{self, Home, ORDINARY, Up, await_that, cluster_in};

fn home() -> Home {
    Home::new()
}

/// Runs a command that must fail with `code`, and returns its error.
fn fails(arguments: &[&str], code: i32) -> String {
    let failed = cluster_in(home().path(), arguments)
        .assert()
        .code(code)
        .stdout("");
    String::from_utf8_lossy(&failed.get_output().stderr).into_owned()
}

#[test]
fn option_without_effect_is_refused_with_its_name() {
    let free_ports = "--port 0 --control-port 0";
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let server = listener.local_addr().expect("an address");
    let peers = format!("--peers http://{server}");

    for (line, option) in [
        ("kill node-1 --timeout 1s", "--wait"),
        ("revive all --timeout 1s", "--wait"),
        ("isolate node-1 --timeout 1s", "--wait"),
        ("heal hold-1 --keep-held --timeout 1s", "--timeout"),
        ("compare --only multi-leader --nodes 5", "--nodes"),
        ("compare --only multi-leader --seeds 2", "--seeds"),
        ("stop --wait", "--wait"),
        ("down one --cluster two", "--cluster two"),
        (&format!("get a {peers} --cluster two"), "--cluster"),
        (&format!("status {peers} --links"), "--links"),
        (
            &format!("node --port 0 {peers} --peer-ids a,b"),
            "--peer-ids",
        ),
        (&format!("up {free_ports} --html run.html"), "--html"),
        (&format!("up {free_ports} --keep-env A"), "--keep-env"),
        (
            &format!("up {free_ports} --exec true --network private"),
            "--network",
        ),
        (
            &format!("up {free_ports} --engine etcd --services a"),
            "--services",
        ),
        (
            &format!("up {free_ports} --server {server} --set a=1"),
            "--set",
        ),
    ] {
        let error = fails(&Vec::from_iter(line.split(' ')), 2);
        assert!(error.contains(option), "{line}: {error}");
    }
}

#[test]
fn taken_port_error_names_the_process_and_the_option() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = taken.local_addr().expect("an address").port().to_string();
    let printed = fails(
        &["up", "--nodes", "1", "--port", &port, "--control-port", "0"],
        1,
    );
    assert!(
        printed.contains(&format!("port {port}, for node-1, is taken"))
            && printed.contains("--port"),
        "{printed}"
    );
    if cfg!(target_os = "linux") {
        assert!(
            printed.contains(&format!("(pid {})", std::process::id())),
            "{printed}"
        );
    }
    let printed = fails(
        &["up", "--nodes", "1", "--port", "0", "--control-port", &port],
        1,
    );
    assert!(
        printed.contains("the control server") && printed.contains("--control-port"),
        "{printed}"
    );
}

#[test]
fn impossible_arguments_are_usage_errors() {
    for arguments in [
        &["up", "--nodes", "0"][..],
        &["up", "--nodes", "1001"],
        &["up", "--port", "65536"],
        &["up", "--nodes", "10", "--port", "65530"],
        &["up", "--port", "4000", "--control-port", "4001"],
        &["up", "--heartbeat", "soon"],
        &["up", "--heartbeat", "0s"],
        &["up", "--heartbeat", "100ms", "--election-timeout", "100ms"],
        &["up", "--host", "nowhere"],
        &["up", "--max-value", "lots"],
        &["put", "k"],
        &["kill"],
        &["frobnicate"],
        &["status", "--cluster", "no spaces please"],
        &["node", "--peers", "ftp://x"],
    ] {
        let printed = fails(arguments, 2);
        assert!(!printed.is_empty(), "{arguments:?}");
    }
    let printed = fails(&["up", "--nodes", "10", "--port", "65530"], 2);
    assert!(
        printed.contains("65539") && printed.contains("65535"),
        "{printed}"
    );
}

#[test]
fn errors_are_one_object_with_json() {
    for (arguments, code, name) in [
        (&["status", "--json"][..], 3, "no-cluster"),
        (&["up", "--nodes", "0", "--json"], 2, "usage"),
        (
            &["get", "k", "--peers", "http://127.0.0.1:1", "--json"],
            1,
            "no-node",
        ),
    ] {
        let error: serde_json::Value = serde_json::from_str(&fails(arguments, code)).expect("JSON");
        assert_eq!(error["error"]["code"], name);
        assert!(error["error"]["message"].is_string());
    }
}

#[test]
fn commands_without_a_cluster_hint_how_to_start_one() {
    for arguments in [
        &["status"][..],
        &["put", "k", "v"],
        &["get", "k"],
        &["delete", "k"],
        &["keys"],
        &["kill", "all"],
        &["revive", "all"],
        &["watch"],
        &["logs"],
        &["down"],
        &["wait"],
    ] {
        let printed = fails(arguments, 3);
        assert!(
            printed.contains("no cluster is running") && printed.contains("cluster up"),
            "{printed}"
        );
    }
    assert!(fails(&["status", "--cluster", "x"], 3).contains("cluster up --cluster x"));
}

#[test]
fn key_that_no_node_accepts_is_refused_before_it_is_sent() {
    let key = "k".repeat(5000);
    for arguments in [&["put", &key, "v"][..], &["get", &key], &["rm", &key]] {
        let printed = fails(arguments, 1);
        assert!(printed.contains("at most 4095"), "{printed}");
        assert!(printed.len() < 300, "{printed}");
    }
}

/// Runs `cluster up --nodes 3` with at most `descriptors` open files. Returns the exit code and what it prints.
fn up_with_descriptors(descriptors: u32, flags: &str, home: &Path) -> (Option<i32>, String) {
    let script = format!(
        "ulimit -n {descriptors} && exec {} up --nodes 3 --port 0 --control-port 0 {flags}",
        support::quoted(support::BINARY)
    );
    let mut process = std::process::Command::new("bash");
    support::clean(&mut process, home);
    let output = process.args(["-c", &script]).output().expect("bash");
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    (output.status.code(), printed)
}

#[test]
fn up_with_few_descriptors_gives_clients_fewer_connections() {
    let home = home();
    let (code, printed) = up_with_descriptors(1024, "--detach", home.path());
    assert_eq!(code, Some(0), "{printed}");
    support::cluster_in(home.path(), &["down"])
        .assert()
        .success();
    assert!(
        printed.contains("only 1024 files, so clients get"),
        "{printed}"
    );
}

#[test]
fn up_with_too_few_descriptors_names_the_required_number() {
    let (code, printed) = up_with_descriptors(300, "", home().path());
    assert_eq!(code, Some(1), "{printed}");
    assert!(
        printed.contains("file descriptors") && printed.contains("ulimit -n 1203"),
        "{printed}"
    );
}

#[test]
fn cluster_name_is_unique_and_required_if_several_run() {
    let first = Up::steady(&[ORDINARY]);
    let same = first
        .run(&["up", "--port", "0", "--control-port", "0"])
        .assert()
        .code(1);
    let printed = String::from_utf8_lossy(&same.get_output().stderr).into_owned();
    assert!(
        printed.contains(&format!("running already (pid {})", first.child.id())),
        "{printed}"
    );
    let second = [
        "up",
        "--detach",
        "--port",
        "0",
        "--control-port",
        "0",
        "--cluster",
        "second",
    ];
    first.run(&second).assert().success();
    let both = first.run(&["status"]).assert().code(3);
    let printed = String::from_utf8_lossy(&both.get_output().stderr).into_owned();
    assert!(
        printed.contains("default, second") && printed.contains("--cluster default"),
        "{printed}"
    );
    first
        .run(&["put", "k", "v"])
        .env("CLUSTER_NAME", "second")
        .assert()
        .success();
    first
        .run(&["get", "k", "--cluster", "default"])
        .assert()
        .code(1);
    first
        .run(&["down", "--cluster", "second"])
        .assert()
        .success();
}

#[test]
fn sigterm_stops_the_cluster_and_leaves_nothing() {
    let mut up = Up::start_on_own_ports(&[]);
    let url = up.url(1);
    up.signal("TERM");
    let signalled = Instant::now();
    assert_eq!(up.ended(), Some(0));
    // It takes less than a second, but the machine may be busy with other tests.
    assert!(signalled.elapsed() < Duration::from_secs(10));
    assert_eq!(up.state_files(), Vec::<String>::new());
    TcpListener::bind(url.trim_start_matches("http://")).expect("the port is free");
}

#[test]
fn sigterm_during_boot_leaves_no_state_file() {
    for _ in 0..5 {
        let mut up = Up::spawn(home(), &["--nodes", "50"]);
        up.signal("TERM");
        up.ended();
        assert!(!up.state_files().iter().any(|name| name.ends_with(".json")));
    }
}

#[test]
fn killed_cluster_is_no_longer_found() {
    let mut up = Up::steady(&[]);
    up.signal("KILL");
    up.ended();
    assert!(up.state_files().contains(&"default.json".to_owned()));
    up.run(&["status"]).assert().code(3);
    assert_eq!(up.state_files(), Vec::<String>::new());
}

#[test]
fn suspended_cluster_error_says_how_to_continue_it() {
    let up = Up::steady(&[]);
    up.signal("STOP");
    let failed = up.run(&["status"]).assert().code(1);
    up.signal("CONT");
    let printed = String::from_utf8_lossy(&failed.get_output().stderr).into_owned();
    let pid = up.child.id();
    assert!(
        printed.contains("is suspended") && printed.contains(&format!("kill -CONT {pid}")),
        "{printed}"
    );
    up.run(&["wait", "leader"]).assert().success();
}

#[test]
fn write_without_an_answer_has_unknown_outcome() {
    let up = Up::steady(&[]);
    up.signal("STOP");
    let failed = up
        .run(&["put", "k", "v", "--to", "node-1", "--timeout", "300ms"])
        .assert()
        .code(1);
    up.signal("CONT");
    let printed = String::from_utf8_lossy(&failed.get_output().stderr).into_owned();
    assert!(
        printed.contains("outcome unknown") && printed.contains("cluster get k"),
        "{printed}"
    );
}

#[test]
fn commands_without_a_leader_hint_at_revive_and_get_reads_the_latest_data() {
    let up = Up::steady(&["--raft"]);
    let fails = |arguments: &[&str]| {
        let failed = up.run(arguments).assert().code(1);
        String::from_utf8_lossy(&failed.get_output().stderr).into_owned()
    };
    up.says(&["put", "k", "v"]);
    up.run(&["wait", "equal"]).assert().success();
    up.says(&["kill", "all"]);
    for command in [
        &["put", "k", "w", "--timeout", "100ms"][..],
        &["get", "k"],
        &["wait", "leader", "--timeout", "100ms"],
    ] {
        let printed = fails(command);
        assert!(printed.contains("cluster revive all"), "{printed}");
    }
    // node-1 has lost its disk, so only node-3 can vote, and there is no leader.
    up.says(&["kill", "node-1", "--wipe"]);
    up.says(&["revive", "node-1"]);
    up.says(&["revive", "node-3"]);
    let read = up.run(&["get", "k"]).assert().success().stdout("v\n");
    let printed = String::from_utf8_lossy(&read.get_output().stderr).into_owned();
    assert!(
        printed.contains("node-3") && printed.contains("may be stale"),
        "{printed}"
    );
}

#[test]
fn up_stops_cleanly_when_stdout_is_closed() {
    let home = home();
    let script = format!(
        "{} up --port 0 --control-port 0 | head -1",
        support::quoted(support::BINARY)
    );
    let mut process = std::process::Command::new("bash");
    support::clean(&mut process, home.path());
    let output = process
        .args(["-o", "pipefail", "-c", &script])
        .output()
        .expect("bash");
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    await_that("its state file is removed", || {
        cluster_in(home.path(), &["ls"])
            .output()
            .is_ok_and(|o| o.stdout.is_empty())
    });
}

#[test]
fn state_files_are_in_the_temporary_directory_without_a_runtime_directory() {
    let home = home();
    let file = home.path().join("a-file");
    std::fs::write(&file, "").expect("a file");
    let mut up = cluster_in(
        home.path(),
        &["up", "--detach", "--port", "0", "--control-port", "0"],
    );
    up.env("XDG_RUNTIME_DIR", &file).assert().success();
    let mut down = cluster_in(home.path(), &["down"]);
    down.env("XDG_RUNTIME_DIR", &file).assert().success();
    let mut nowhere = cluster_in(home.path(), &["up", "--port", "0", "--control-port", "0"]);
    let failed = nowhere
        .env("XDG_RUNTIME_DIR", &file)
        .env("TMPDIR", &file)
        .assert()
        .code(1);
    let printed = String::from_utf8_lossy(&failed.get_output().stderr).into_owned();
    assert!(
        printed.contains("no directory for state files") && printed.contains("XDG_RUNTIME_DIR"),
        "{printed}"
    );
}

/// Returns the directory of state files without XDG_RUNTIME_DIR.
fn temporary(home: &Home) -> std::path::PathBuf {
    let user = rustix::process::geteuid().as_raw();
    home.path().join(format!("cluster-{user}"))
}

#[test]
fn state_directory_that_other_users_can_change_is_refused() {
    use std::os::unix::fs::{PermissionsExt, symlink};
    let running = Up::steady(&[]);
    let up = ["up", "--detach", "--port", "0", "--control-port", "0"];
    let refused = |home: &Home, reason: &str, advice: &str| {
        for command in [
            &up[..],
            &["status"],
            &["put", "password", "secret"],
            &["ls"],
        ] {
            let mut command = cluster_in(home.path(), command);
            let refused = command.env_remove("XDG_RUNTIME_DIR").assert().code(1);
            let printed = String::from_utf8_lossy(&refused.get_output().stderr).into_owned();
            assert!(
                printed.contains(reason) && printed.contains(advice),
                "{printed}"
            );
        }
        std::fs::read_dir(temporary(home))
            .expect("a directory")
            .count()
    };
    // The name is a link to a directory with a running cluster, which could belong to another user.
    let home = home();
    symlink(running.home.path().join("cluster"), temporary(&home)).expect("a link");
    refused(&home, "it is a symbolic link", "export XDG_RUNTIME_DIR=");
    assert_eq!(running.says(&["keys"]), "");

    let home = Home::new();
    std::fs::create_dir(temporary(&home)).expect("a directory");
    let mode = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(temporary(&home), mode).expect("its mode");
    assert_eq!(refused(&home, "mode 755", "chmod 700 "), 0);
}

#[test]
fn second_cluster_with_the_same_name_does_not_change_the_first_log() {
    let home = home();
    let up = "up --nodes 1 --detach --port 0 --control-port 0";
    let up: Vec<&str> = up.split(' ').collect();
    cluster_in(home.path(), &up).assert().success();
    let files = || {
        let files = std::fs::read_dir(home.path().join("cluster")).expect("a directory");
        let files = files.map(|file| file.expect("a file").file_name());
        let mut names: Vec<_> = files.collect();
        names.sort();
        names
    };
    let (log, files_before) = (home.path().join("cluster/default.log"), files());
    let log_before = std::fs::read_to_string(&log).expect("a log");
    let second = cluster_in(home.path(), &up).assert().code(1);
    let refused = String::from_utf8_lossy(&second.get_output().stderr).into_owned();
    let (log_after, files_after) = (std::fs::read_to_string(&log).expect("a log"), files());
    cluster_in(home.path(), &["down"]).assert().success();
    assert!(refused.contains("running already (pid "), "{refused}");
    assert!(
        !log_before.is_empty() && log_after.starts_with(&log_before),
        "{log_after}"
    );
    assert_eq!(files_after, files_before);
}

#[test]
fn hints_for_separate_nodes_repeat_their_addresses() {
    let up = Up::steady(&["--raft"]);
    let peers = up.url(1);
    up.says(&["kill", "node-1"]);
    let failed = up.run(&["get", "k", "--peers", &peers]).assert().code(1);
    let message = String::from_utf8_lossy(&failed.get_output().stderr).into_owned();
    assert!(
        message.contains(&format!("cluster status --peers {peers}")),
        "{message}"
    );
}

#[test]
fn runtime_directory_hides_the_clusters_of_the_temporary_directory() {
    let home = home();
    let shared = |arguments: &[&str]| {
        let mut command = cluster_in(home.path(), arguments);
        command.env_remove("XDG_RUNTIME_DIR").assert().success();
    };
    shared(&["up", "--detach", "--port", "0", "--control-port", "0"]);
    for private in [home.path().to_owned(), home.path().join("missing")] {
        let mut down = cluster_in(home.path(), &["down"]);
        down.env("XDG_RUNTIME_DIR", private).assert().code(3);
    }
    shared(&["down"]);
}

#[test]
fn timeout_names_the_conditions_that_do_not_hold() {
    let up = Up::steady(&["--cluster", "two"]);
    let error = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        let failed = up
            .run(&words)
            .args(["--timeout", "1s", "--cluster", "two"])
            .assert()
            .code(1);
        String::from_utf8_lossy(&failed.get_output().stderr).into_owned()
    };
    let printed = error("wait node-1=up node-2=killed node-3=leader");
    assert!(
        printed.contains("1s: node-2=killed and node-3=leader;"),
        "{printed}"
    );
    up.says(&["isolate", "node-3"]);
    up.says(&["wait", "node-3=leader"]);
    let printed = error("kill node-2 --wait");
    for part in [
        "1s: all running nodes follow one leader;",
        "cluster --cluster two heal isolate-1",
        "faults: cluster --cluster two heal",
    ] {
        assert!(printed.contains(part), "{printed}");
    }
    let printed = error("pause node-2 --wait");
    assert!(
        printed.contains("cluster --cluster two revive node-2"),
        "{printed}"
    );
}

#[test]
fn hint_for_a_dead_node_fits_the_way_it_was_reached() {
    let up = Up::steady(&["--cluster", "two"]);
    up.says(&["kill", "node-2"]);
    let peers = format!("node-2={}", up.url(2));
    for (target, hint) in [
        (["--cluster", "two"], "cluster --cluster two revive node-2"),
        (["--peers", &peers], "repeat its command"),
    ] {
        let failed = up
            .run(&["get", "k", "--from", "node-2"])
            .args(target)
            .assert()
            .code(1);
        let printed = String::from_utf8_lossy(&failed.get_output().stderr);
        assert!(printed.contains(hint), "{printed}");
    }
}
