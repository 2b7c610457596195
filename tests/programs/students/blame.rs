//! A verdict and a hint blame only what the run has shown.

use super::volume_project::{Network, Project};
use crate::support::assert_has;

const AGAIN: &str = "runs again with private networks";
const DOUBT: &str = "connect() succeeded during a cut";
/// During the wait, the proxy counts the connections that the leader opens by itself.
const WRITE_IN_CUT: &str = r#"
[cluster]
write-timeout = "20s"
[[step]]
after = "leader"
put = { key = "a", value = 1, expect = "done" }
[[step]]
isolate = "node-1"
[[step]]
wait = "1s"
[[step]]
put = { key = "a", value = 2, node = "node-1", expect = "not-leader" }
"#;
/// The second write opens a connection to node-2, which is the first peer of the leader.
const READ_BEFORE_CUT: &str = r#"name = "a read before a cut"
promise = "linearizable"
[cluster]
write-timeout = "20s"
[[step]]
after = "leader"
put = { key = "a", value = 1, expect = "done" }
[[step]]
get = { key = "a" }
[[step]]
isolate = "node-2"
[[step]]
put = { key = "a", value = 2, expect = "done" }
[[step]]
wait = "1s"
"#;
/// A cut of the schedule ends at a fixed time. This one lasts until a connection has opened.
const FAIL_AFTER_OPENING: &str = r#"cluster isolate node-2
until cluster status --json | grep -q '"openedInCuts":[1-9]'; do sleep 0.1; done
cluster heal
exit 1"#;

/// Three nodes of `trusting.py`. `settings` are further entries of each service.
fn trusting(mistake: &str, settings: &str) -> Project {
    let project = Project::new(Network::Shared);
    let service = |(id, peers)| {
        let variables =
            format!("NODE_ID: {id}, PORT: 8000, PEERS: '{peers}', MISTAKE: '{mistake}'");
        format!("  {id}: {{build: ., environment: {{{variables}}}, {settings}}}\n")
    };
    let nodes = [
        ("node-1", "node-2:8000,node-3:8000"),
        ("node-2", "node-1:8000,node-3:8000"),
        ("node-3", "node-1:8000,node-2:8000"),
    ];
    let services = nodes.map(service).concat();

    project.write("compose.yaml", &format!("services:\n{services}"));
    project.write(
        "Dockerfile",
        "FROM python:3\nWORKDIR /app\nCOPY . .\nCMD [\"python3\", \"node.py\"]",
    );
    project.write("node.py", include_str!("nodes/trusting.py"));
    project.write(
        "cut.toml",
        &format!("name = 'a write in a cut'{WRITE_IN_CUT}"),
    );

    let check = "name = 'cut'\n[check]\nid = 'cut'\nlevel = 'chapter'\ntitle = 'A write in a cut'";
    project.write("checks/cut.toml", &format!("{check}{WRITE_IN_CUT}"));
    project
}

#[test]
fn failure_that_may_come_from_our_network_has_no_verdict() {
    let project = trusting("", "");
    for judge in ["run cut.toml", "grade --checks checks"] {
        let text = project.exits(4, &format!("{judge} --compose . --network shared"));
        assert_has(&text, DOUBT);
        assert_has(&text, "judge the project with --network private");
    }
}

#[test]
fn chaos_doubts_a_failure_unless_a_value_is_invented() {
    let chaos =
        "chaos --compose . --network shared --seed 3 --for 8s --faults partition --target follower";

    let project = trusting("", "");
    project.write("fail.sh", FAIL_AFTER_OPENING);
    let text = project.exits(4, &format!("{chaos} --clients 0 -- sh fail.sh"));
    assert_has(&text, DOUBT);

    let text = trusting("invents", "").exits(1, &format!("{chaos} --expect linearizable"));
    assert_has(&text, "could open during a cut");
}

#[test]
fn failure_that_cannot_come_from_our_network_stays_a_failure() {
    let project = trusting("invents", "");
    project.write("read.toml", READ_BEFORE_CUT);

    let text = project.exits(1, "run read.toml --compose . --network shared");
    assert_has(&text, "could open during a cut");
    assert_has(&text, "invented");
}

#[test]
fn answer_for_an_absent_key_gets_a_line_that_works() {
    let project = trusting("null", "");
    let routes = "[put]\nrequest = 'PUT /kv/{{key}}'\njson = '{{value}}'\n\
        [get]\nrequest = 'GET /kv/{{key}}'\nvalue = '/value'\n[answers]\nnot-done = [503]\n";
    let line = r#"absent = [{ status = 200, missing = "/value" }]"#;
    let up = "up --compose . --network shared --routes routes.toml -- true";

    project.write("routes.toml", routes);
    assert_has(&project.exits(1, up), line);

    project.write("routes.toml", &format!("{routes}{line}"));
    project.run(up);
}

#[test]
fn node_that_lacks_its_mounted_files_gets_no_verdict() {
    let project = trusting("", "volumes: ['./data:/app/data']");
    let grade = "grade --compose . --network shared --check starts";
    project.write("data/seed.json", "{}");

    project.write("node.py", "open('data/seed.json')");
    assert_has(&project.exits(4, grade), "/app/data started empty");

    project.write("node.py", "def broken(:");
    assert!(!project.exits(1, grade).contains("started empty"));
}

#[test]
fn version_of_python_is_named_only_if_the_output_shows_it() {
    let project = trusting("", "");
    for (tag, code, is_named) in [
        ("2.7-slim", "import BaseHTTPServer", true),
        ("2.7-slim", "print 'hello'", true),
        ("2.7-slim", "open('no-such-file')", false),
        ("3.99", "def broken(:", false),
        ("3.99", "import flask_of_nobody", false),
        ("3.99", "exit('x requires a different Python')", true),
        ("3.1", "from collections import Mapping", true),
        ("3", "from collections import Mapping", false),
    ] {
        let dockerfile = format!("FROM python:{tag}\nWORKDIR /app\nCOPY . .\nCMD python3 node.py");
        project.write("Dockerfile", &dockerfile);
        project.write("node.py", code);

        let text = project.exits(1, "up --compose . --network shared -- true");
        assert_eq!(text.contains("FROM asks for"), is_named, "{code}: {text}");
    }
}

/// `scripts/test` leaves out the tests of a module with this name if the system forbids user namespaces.
mod private_networks {
    use std::fs::File;

    use super::*;
    use crate::support::await_that;

    #[test]
    #[ignore = "needs user namespaces"]
    fn correct_node_passes_in_the_second_run() {
        let project = trusting("", "");

        let text = project.run("run cut.toml --compose .");
        assert_has(&text, AGAIN);
        assert_has(&text, "network: private");

        let text = project.run("grade --checks checks --compose .");
        assert_has(&text, "This result comes from private networks");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn wrong_node_fails_in_the_second_run() {
        let text = trusting("never-refuses", "").exits(1, "run cut.toml --compose .");
        assert_has(&text, AGAIN);
        assert_has(&text, "FAILED: ");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn failed_build_names_a_missing_compiler_and_not_python() {
        let project = trusting("", "");
        for (output, hint) in [
            (
                "error: command 'x86_64-linux-gnu-gcc' failed: No such file or directory",
                Some("a C compiler"),
            ),
            ("/bin/sh: 1: g++: not found", Some("a C compiler")),
            (
                "fatal error: Python.h: No such file or directory",
                Some("the C headers"),
            ),
            ("No matching distribution found for flaks", None),
        ] {
            project.write("output", output);
            project.write("Dockerfile", "FROM python:3.1\nCOPY output .\nRUN cat output && false && pip install x\nCMD true");

            let text = project.exits(1, "compose up -d --build");
            assert!(!text.contains("FROM asks for"), "{text}");
            assert_eq!(text.contains("it needs"), hint.is_some(), "{text}");
            assert_has(&text, hint.unwrap_or(output));
        }
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn process_of_exec_lives_as_long_as_its_service() {
        let project = Project::new(Network::Private);
        let service = project.service("a", "./out:/out", "");
        project.define(&[service]);
        project.write(
            "out/start.sh",
            "exec 9>/out/lock; flock 9; sleep 600 >/dev/null 2>&1 &",
        );
        let is_running = || {
            File::open(project.path("out/lock"))
                .unwrap()
                .try_lock()
                .is_err()
        };

        for end in ["restart", "kill", "stop", "up -d --force-recreate", "down"] {
            project.up("");
            project.run("compose exec -T a sh /out/start.sh");
            project.run("compose exec -T a true");
            assert!(is_running(), "before {end}");

            project.run(&format!("compose {end}"));
            await_that(format!("the process ends with {end}"), || !is_running());
        }
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn exec_fails_when_its_service_is_killed() {
        let project = Project::new(Network::Private);
        project.define(&[project.service("a", "./out:/out", "")]);
        project.write("out/wait.sh", "touch /out/begun; sleep 600");
        project.up("");

        std::thread::scope(|scope| {
            scope.spawn(|| project.exits(137, "compose exec -T a sh /out/wait.sh"));
            await_that("the command begins", || project.path("out/begun").exists());
            project.run("compose kill");
        });
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn projects_without_ports_run_together() {
        let project = Project::new(Network::Private);
        project.write(
            "compose.yaml",
            "services:\n  app: {image: 'python:3', command: sleep 600}",
        );

        project.run("compose -p a up -d");
        project.run("compose -p a stop");
        project.run("compose -p b up -d");
        project.run("compose -p a up -d");
        assert_has(&project.run("compose -p a ps"), "Up");
        assert_has(&project.run("compose -p b ps"), "Up");
    }
}
