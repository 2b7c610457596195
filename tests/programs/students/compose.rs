//! `up --compose` runs the services of a file as processes.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use predicates::str::contains;

use crate::support::{Home, Up, ask, await_that, cluster_in};

const SERVICES: &str = "
x-node: &node {build: ., expose: [4000]}
services:
  one: {<<: *node, environment: [NODE_ID=alpha, 'PEERS=http://two:4000']}
  two: {<<: *node, environment: [NODE_ID=beta, 'PEERS=http://one:4000']}
";

/// Writes a project without its program, and returns its directory.
fn project(home: &Home) -> String {
    let dockerfile = "FROM python\nWORKDIR /app\nCOPY . .\nRUN useradd me && cp Dockerfile built\nENV HEARTBEAT=0.1\nCMD python /app/chapter.py";
    let directory = home.path().join("Zoé's $project");
    fs::create_dir(&directory).unwrap();
    fs::write(directory.join("Dockerfile"), dockerfile).unwrap();
    fs::write(directory.join("compose.yml"), SERVICES).unwrap();
    directory.display().to_string()
}

#[test]
fn services_replicate_and_are_killed_by_name() {
    let home = Home::new();
    let project = project(&home);
    fs::write(
        format!("{project}/chapter.py"),
        include_str!("nodes/chapter.py"),
    )
    .unwrap();
    fs::write(
        format!("{project}/common.py"),
        include_str!("nodes/common.py"),
    )
    .unwrap();
    let up = Up::start(&["--compose", &project]);
    up.says(&["put", "name", "Alice"]);
    await_that("the copy on the second node", || {
        ask(&up.url(2), "GET", "/key/name", b"").0 == 200
    });
    assert!(up.says(&["kill", "one"]).contains("alpha"));
    await_that("a write on the second node", || {
        ask(&up.url(2), "PUT", "/key/age", b"30").0 == 200
    });
}

#[test]
fn failed_boot_prints_the_run_lines_and_does_not_run_them() {
    let home = Home::new();
    let project = project(&home);
    for flags in [&[][..], &["--detach"]] {
        cluster_in(
            home.path(),
            &[
                "up",
                "--port",
                "0",
                "--control-port",
                "0",
                "--compose",
                &project,
            ],
        )
        .args(flags)
        .assert()
        .code(1)
        .stderr(contains("  cp Dockerfile built\n").count(1))
        .stderr(contains("useradd").count(0))
        .stderr(contains("chapter.py"));
    }
    assert!(!fs::exists(format!("{project}/built")).unwrap());
}

#[test]
fn printed_lines_build_the_program_that_then_runs() {
    let home = Home::new();
    let project = project(&home);
    // This machine has a program of the same name, which must not run in its place.
    let dockerfile = "FROM x AS build\nWORKDIR /src\nCOPY . .\n\
        RUN apk add gcc && GOOS=linux install -m 755 /src/start /out/true && rm -rf /src\n\
        FROM y\nCOPY --from=build /out/true /true\nCOPY gossip.py /\nENTRYPOINT [\"/true\"]";
    for (name, text) in [
        ("Dockerfile", dockerfile),
        (
            "compose.yml",
            "services: {one: &node {build: .}, two: *node, three: *node}",
        ),
        ("start", "#!/bin/sh\nexec python3 gossip.py"),
        ("gossip.py", include_str!("nodes/gossip.py")),
    ] {
        fs::write(Path::new(&project).join(name), text).unwrap();
    }
    let grade = ["grade", "--check", "starts", "--compose", &project];
    cluster_in(home.path(), &grade)
        .assert()
        .code(1)
        .stdout(contains("install -m 755 ./start .cluster-build/"));
    let up = ["up", "--compose", &project, "--", "true"];
    let failed = cluster_in(home.path(), &up).assert().code(1);
    let said = String::from_utf8_lossy(&failed.get_output().stderr);
    assert!(said.contains("cannot start /true"), "{said}");
    let lines = Vec::from_iter(said.lines().filter(|line| line.starts_with("        ")));
    assert_eq!(lines.len(), 3, "{said}");
    let mut shell = std::process::Command::new("sh");
    let built = shell
        .args(["-ec", &lines.join("\n")])
        .current_dir(home.path());
    assert!(built.status().unwrap().success(), "{said}");
    cluster_in(home.path(), &up)
        .assert()
        .success()
        .stderr(contains("install").count(0));
}

/// Writes a project of two services that run `nodes/gossip.py`. `@` in `settings` stands for the service, and `%` for the
/// other one.
fn gossip_project(home: &Home, settings: &str) -> String {
    let service = |own: &str, other: &str| {
        let settings = settings.replace('@', own).replace('%', other);
        format!("  {own}: {{build: ., expose: [4000], {settings}}}\n")
    };
    let services = format!(
        "services:\n{}{}",
        service("one", "two"),
        service("two", "one")
    );
    let dockerfile = "FROM python\nWORKDIR /app\nCOPY . .\nCMD [\"python\", \"gossip.py\"]";
    for (name, text) in [
        ("compose.yml", &*services),
        ("Dockerfile", dockerfile),
        ("gossip.py", include_str!("nodes/gossip.py")),
    ] {
        fs::write(home.path().join(name), text).unwrap();
    }
    home.path().display().to_string()
}

/// Returns what the node has in a file of its working directory, or `None`.
fn file_of(up: &Up, node: usize, name: &str) -> Option<String> {
    let (status, _, body) = ask(&up.url(node), "GET", &format!("/file/{name}"), b"");
    (status == 200).then_some(body)
}

#[test]
fn node_changes_only_its_own_copy_which_lasts_until_a_wipe() {
    let (home, outside) = (Home::new(), Home::new());
    let script = "sed s/ID/$$NODE_ID/ conf > new; mv new conf; echo x >> node_modules/m; echo x >> /app/mounted; \
        echo x >> linked/m; rm -f gone; test -f port || echo $$PORT > port; PORT=$$(cat port) python gossip.py";
    let settings = format!("volumes: ['./conf:/app/mounted'], command: [sh, -c, '{script}']");
    let project = gossip_project(&home, &settings);
    let path = |name: &str| Path::new(&project).join(name);
    fs::create_dir(path("node_modules")).unwrap();
    symlink(outside.path(), path("linked")).unwrap();
    let originals = [
        ("conf", "ID\n"),
        ("node_modules/m", ""),
        ("linked/m", ""),
        ("gone", ""),
    ];
    for (name, text) in originals {
        fs::write(path(name), text).unwrap();
    }
    let up = Up::start(&["--compose", &project]);
    assert_eq!(file_of(&up, 1, "conf").unwrap(), "one\n");
    assert_eq!(file_of(&up, 2, "conf").unwrap(), "two\n");
    assert_eq!(file_of(&up, 2, "gone"), None);
    for (kill, lines) in [
        (&["kill", "two"][..], "x\nx\n"),
        (&["kill", "two", "--wipe"], "x\n"),
        (&["kill", "two"], "x\nx\n"),
    ] {
        up.says(kill);
        up.says(&["revive", "two"]);
        assert_eq!(file_of(&up, 2, "node_modules/m").unwrap(), lines);
    }
    for (name, text) in originals {
        assert_eq!(fs::read_to_string(path(name)).unwrap(), text);
    }
    assert!(!path("port").exists());
}

#[test]
fn data_directory_keeps_what_nodes_wrote_and_gets_the_changes_of_the_project() {
    let (home, data) = (Home::new(), Home::new());
    let settings = "environment: [STATE_FILE=/var/lib/state], \
        command: [sh, -c, 'echo x >> \"$$STATE_FILE\"; cp \"$$STATE_FILE\" seen; python gossip.py']";
    let project = gossip_project(&home, settings);
    let run = |version: &str| {
        fs::write(home.path().join("version"), version).unwrap();
        let mut up = Up::start(&[
            "--compose",
            &project,
            "--data-dir",
            data.path().to_str().unwrap(),
        ]);
        assert_eq!(file_of(&up, 1, "version").unwrap(), version);
        let seen = file_of(&up, 1, "seen").unwrap();
        up.says(&["down"]);
        up.ended();
        seen
    };
    assert_eq!([run("1"), run("2")], ["x\n", "x\nx\n"]);
    // A data directory without copies holds the file itself.
    fs::remove_dir_all(data.path().join("node-1.files")).unwrap();
    fs::write(data.path().join("node-1/state"), "old\n").unwrap();
    assert_eq!(run("3"), "old\nx\n");
}

#[test]
fn new_tmpfs_removes_no_file_of_a_data_directory() {
    let (home, data) = (Home::new(), Home::new());
    let run = |mounts: &str| {
        let write = "echo x >> $$DATA_DIR/value; cp $$DATA_DIR/value seen; python gossip.py";
        let settings =
            format!("{mounts}, environment: [DATA_DIR=/data], command: [sh, -c, '{write}']");
        let project = gossip_project(&home, &settings);
        let directory = data.path().to_str().unwrap();

        let mut up = Up::start(&["--compose", &project, "--data-dir", directory]);
        let seen = file_of(&up, 1, "seen").unwrap();
        up.says(&["down"]);
        up.ended();
        seen
    };

    assert_eq!(run("volumes: [/data]"), "x\n");
    assert_eq!(run("tmpfs: [/data]"), "x\n");
    assert_eq!(run("tmpfs: [/data]"), "x\n");

    let moved = data.path().join("node-1.before-tmpfs-1/data/value");
    assert_eq!(fs::read_to_string(moved).unwrap(), "x\n");
    assert!(!data.path().join("node-1.before-tmpfs-2").exists());
}

#[test]
fn node_has_its_own_home_environment_and_directories_but_the_tools_of_the_user() {
    let (home, user) = (Home::new(), Home::new());
    let script = "(cd; rm victim; echo x > made); sh venv/bin/pip; git rev-parse --git-dir > seen; \
        cat ~/made $$PYENV_ROOT/version ../node_modules/m >> seen; ls -d logs/old $$DATA_DIR/wal > /dev/null && python gossip.py";
    let project = gossip_project(&home, &format!("command: [sh, -c, '{script}']"));
    let top = Path::new(&project).canonicalize().unwrap();
    let context = top.join("server");
    let pip = format!("rm '{}/venv/pyvenv.cfg'", context.display());
    let dockerfile = "FROM python\nWORKDIR /app\nENV DATA_DIR=/data\nCOPY . .\nRUN mkdir -p $DATA_DIR/wal logs && cd logs && mkdir old";
    for (path, text) in [
        (user.path().join("victim"), ""),
        (user.path().join(".pyenv/version"), "3\n"),
        (top.join("node_modules/m"), "m\n"),
        (top.join(".git/HEAD"), "ref: refs/heads/main\n"),
        (top.join(".git/objects/none"), ""),
        (top.join(".git/refs/none"), ""),
        (context.join("venv/pyvenv.cfg"), ""),
        (context.join("venv/bin/pip"), &pip),
        (context.join("Dockerfile"), dockerfile),
    ] {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    for name in ["compose.yml", "gossip.py"] {
        fs::rename(top.join(name), context.join(name)).unwrap();
    }
    let run = |arguments: &[&str]| {
        let mut command = cluster_in(home.path(), arguments);
        command
            .current_dir(&context)
            .env("HOME", user.path())
            .env_remove("PYENV_ROOT");
        command.assert().success();
    };
    run(&[
        "up",
        "--detach",
        "--port",
        "0",
        "--control-port",
        "0",
        "--compose",
        ".",
        "--data-dir",
        "../state",
    ]);
    run(&["down"]);
    let copy = top.join("state/node-1.files/app");
    assert_eq!(fs::read_to_string(copy.join("seen")).unwrap(), "x\n3\nm\n");
    assert!(user.path().join("victim").exists());
    assert!(context.join("venv/pyvenv.cfg").exists() && !copy.join("venv/pyvenv.cfg").exists());
}

#[cfg(target_os = "linux")]
mod further_port {
    use super::*;

    /// Writes a project whose nodes run `first` before they open their port for clients.
    fn project(home: &Home, settings: &str, first: &str) -> String {
        let project = gossip_project(home, settings);
        let gossip = include_str!("nodes/gossip.py");
        let program = format!("import os, socket, sys, time\n{first}\n{gossip}");
        fs::write(home.path().join("gossip.py"), program).unwrap();
        project
    }

    #[test]
    fn node_that_hangs_after_its_raft_port_is_not_said_to_ignore_port() {
        let home = Home::new();
        let settings = "command: python gossip.py --raft 7900, environment: ['RAFT_PEERS=%:7900']";
        let first = "raft = socket.create_server(('127.0.0.1', int(sys.argv[2])))\n\
            if os.path.exists('was-here'): time.sleep(99)\nopen('was-here', 'w').close()";
        let up = Up::start(&["--compose", &project(&home, settings, first)]);
        up.says(&["kill", "two"]);
        up.run(&["revive", "two", "--wait"])
            .assert()
            .failure()
            .stderr(contains(
                "(7900 in the Compose file), but not its port for clients",
            ));
    }

    #[test]
    fn advertised_port_may_be_bound_or_unused_but_not_fixed() {
        let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let bind = |port: &str| format!("raft = socket.create_server(('127.0.0.1', {port}))");
        let settings = "environment: ['ADVERTISE_ADDR=@:7900', 'PEERS=http://%:4000']";
        let up = |first: &str| {
            let home = Home::new();
            let project = project(&home, settings, first);
            let line = [
                "up",
                "--compose",
                &project,
                "--network=shared",
                "--",
                "true",
            ];
            cluster_in(home.path(), &line).assert()
        };
        up("").success();
        up(&bind("int(os.environ['ADVERTISE_ADDR'].split(':')[1])")).success();
        up(&bind(&taken.local_addr().unwrap().port().to_string()))
            .failure()
            .stderr(contains("its port 7900 from variables or arguments"));
    }
}

#[cfg(target_os = "linux")]
mod own_address {
    use super::*;

    const TOLD: &str = "gave other nodes its private port";

    fn start(home: &Home, variables: &str) -> Up {
        let project = gossip_project(home, &format!("environment: [{variables}]"));

        // Private networks have no bypass, so a change to them would hide what these tests are about.
        Up::start(&["--compose", &project, "--network", "shared"])
    }

    /// Makes the first node ask its peer for an address and call that. Returns that address, or "lost".
    fn call(up: &Up) -> String {
        ask(&up.url(1), "GET", "/call", b"").2
    }

    fn assert_cut_stops_calls(up: &Up) {
        assert_ne!(call(up), "lost");
        up.says(&["cut", "one", "two"]);
        assert_eq!(ask(&up.url(1), "GET", "/call?hurry", b"").2, "lost");
        up.says(&["heal"]);
        assert_ne!(call(up), "lost");
    }

    #[test]
    fn told_address_is_the_one_in_peers_and_meets_the_faults() {
        let home = Home::new();
        let up = start(&home, "'SELF=http://@:4000', 'PEERS=http://%:4000'");
        assert_eq!(call(&up), ask(&up.url(1), "GET", "/peers", b"").2);
        up.says(&["kill", "two"]);
        up.says(&["revive", "two"]);
        assert_cut_stops_calls(&up);
    }

    #[test]
    fn program_that_binds_its_address_runs_and_meets_the_faults() {
        let home = Home::new();
        let up = start(&home, "'BIND=@:4000', 'PEERS=http://%:4000'");
        up.says(&["kill", "two"]);
        up.says(&["revive", "two"]);
        assert_cut_stops_calls(&up);
    }

    #[test]
    fn one_short_connection_to_a_bound_address_is_a_bypass() {
        let home = Home::new();
        let up = start(
            &home,
            "'BIND=@:4000', 'SELF=http://@:4000', 'PEERS=http://%:4000'",
        );
        let called = call(&up);
        assert!(called.starts_with("http://"), "{called}");
        assert_ne!(called, ask(&up.url(1), "GET", "/peers", b"").2);

        await_that("the bypass", || up.says(&["status"]).contains(TOLD));
        up.run(&["isolate", "one"])
            .assert()
            .failure()
            .stderr(contains(TOLD));
    }

    fn exec(home: &Home, variables: &str) -> Up {
        let program = format!("{}/gossip.py", gossip_project(home, ""));
        Up::start(&["--exec", &format!("{variables} python3 '{program}'")])
    }

    #[test]
    fn private_port_is_a_bypass_only_once_a_node_uses_it() {
        let home = Home::new();
        let up = exec(&home, "SELF=http://127.0.0.1:$PORT");
        for _ in 0..2 {
            ask(&up.url(1), "GET", "/learn", b"");
            up.says(&["status"]);
        }
        up.says(&["isolate", "node-3"]);
        call(&up);
        await_that("the bypass", || up.says(&["status"]).contains(TOLD));
    }

    #[test]
    fn node_may_call_its_own_entry_in_a_list() {
        let home = Home::new();
        let project = gossip_project(&home, "");
        let service = |name, port| {
            format!(
                "  {name}: {{build: ., environment: [PORT={port}, 'PEERS=http://one:4001,http://two:4002']}}\n"
            )
        };
        let services = format!(
            "services:\n{}{}",
            service("one", 4001),
            service("two", 4002)
        );
        fs::write(home.path().join("compose.yml"), services).unwrap();
        let up = Up::start(&["--compose", &project]);
        for node in [1, 2, 1, 2] {
            assert_eq!(ask(&up.url(node), "GET", "/everyone", b"").0, 200);
        }
        up.says(&["isolate", "one"]);
    }

    #[test]
    fn client_that_is_sent_to_a_link_stays_a_client_and_to_a_private_port_is_a_bypass() {
        let home = Home::new();
        let up = exec(&home, "SELF=http://127.0.0.1:$PORT");
        let peers = ask(&up.url(1), "GET", "/peers", b"").2;
        up.says(&["cut", "node-1", "node-2"]);
        assert_eq!(
            ask(peers.split(',').next().unwrap(), "GET", "/peers", b"").0,
            200
        );
        ask(
            &ask(&up.url(1), "GET", "/self", b"").2,
            "GET",
            "/peers",
            b"",
        );
        up.says(&["kill", "node-1"]);
        up.says(&["revive", "node-1"]);
        await_that("the bypass", || up.says(&["status"]).contains(TOLD));
    }

    #[test]
    fn node_that_uses_the_link_of_another_meets_its_own_faults() {
        let home = Home::new();
        // node-1 learns from node-2 the address of the link from node-2 to node-3.
        let up = exec(&home, "SELF=${PEERS#*,}");
        assert_ne!(call(&up), "lost");
        up.says(&["cut", "node-2", "node-3"]);
        assert_ne!(call(&up), "lost");
        up.says(&["heal"]);
        up.says(&["cut", "node-1", "node-3"]);
        assert_eq!(ask(&up.url(1), "GET", "/call?hurry", b"").2, "lost");
    }
}
