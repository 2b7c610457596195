//! `up --exec`: the contract, and what the user reads when a program breaks it.

use crate::support::{Home, Up, ask, await_that, cluster_in};

fn solo(quirk: &str) -> String {
    format!(
        "python3 '{}/tests/programs/students/nodes/solo.py' {quirk}",
        env!("CARGO_MANIFEST_DIR")
    )
}

fn error_of(mut command: crate::support::Command) -> String {
    String::from_utf8_lossy(&command.assert().failure().get_output().stderr).into_owned()
}

#[test]
fn own_raft_node_keeps_its_data_when_all_nodes_restart() {
    let up = Up::start(&[
        "--exec",
        "cluster node --raft --data-dir \"$DATA_DIR\"",
        "--contract",
        "raft",
    ]);
    up.says(&["put", "name", "Alice"]);
    up.says(&["kill", "all"]);
    up.says(&["revive", "all", "--wait"]);
    assert!(
        up.says(&["get", "name", "--consistency", "linearizable"])
            .contains("Alice")
    );
}

#[test]
fn plain_server_keeps_keys_as_written_and_returns_after_a_kill() {
    let up = Up::start(&["--nodes", "1", "--exec", &solo("none")]);
    up.says(&["kill", "node-1"]);
    up.says(&["revive", "node-1"]);
    for key in ["a b", "a%20b", "user:1/a.b", "é"] {
        up.says(&["put", key, r#"{"x":"é \" y"}"#]);
        let line = format!(r#"{{"key":"{key}","value":{{"x":"é \" y"}}}}"#);
        assert!(up.says(&["export"]).contains(&line), "{line}");
    }
    assert_eq!(ask(&up.url(1), "GET", "/key/user:1/a.b", b"").0, 200);
}

#[test]
fn timeout_of_the_user_limits_a_comparison() {
    let folder = env!("CARGO_MANIFEST_DIR");
    let slow = format!("python3 '{folder}/tests/programs/students/nodes/slow.py'");
    let up = Up::start(&["--nodes", "1", "--exec", &slow]);

    let error = error_of(up.run(&["wait", "equal", "--timeout", "1s"]));
    assert!(error.contains("before all keys were read"), "{error}");

    up.says(&["wait", "equal", "--timeout", "1m"]);
}

#[test]
fn only_the_raft_contract_makes_every_503_a_refusal() {
    for (contract, is_unknown) in [("chapter", true), ("raft", false)] {
        let up = Up::start(&[
            "--nodes",
            "1",
            "--exec",
            &solo("none"),
            "--contract",
            contract,
        ]);
        let error = error_of(up.run(&["put", "busy", "1", "--to", "node-1"]));
        assert!(error.contains("no majority"), "{error}");
        assert_eq!(error.contains("unknown"), is_unknown, "{error}");
    }
}

#[test]
fn failed_start_names_its_cause() {
    for (command, cause) in [
        (
            "echo \"$NODE_ID gives up\"; exit 3".to_owned(),
            "node-1 gives up",
        ),
        (
            "echo Address already in use; exit 1".to_owned(),
            "ignore PORT",
        ),
        (solo("html"), "HTML, not JSON"),
        (
            format!("NODE_ID=mine {}", solo("none")),
            "the value of NODE_ID",
        ),
    ] {
        let home = Home::new();
        let error = error_of(cluster_in(
            home.path(),
            &[
                "up",
                "-n1",
                "--port=0",
                "--control-port=0",
                "--contract=chapter",
                "--exec",
                &command,
            ],
        ));
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn status_explains_a_program_that_goes_wrong_later() {
    let up = Up::start(&[
        "--nodes",
        "1",
        "--exec",
        &format!("head -c 9000000 /dev/zero; {}", solo("none")),
    ]);
    up.says(&["put", "quirk", "html"]);
    await_that("both warnings", || {
        let status = String::from_utf8(up.run(&["status"]).output().unwrap().stdout).unwrap();
        status.contains("HTML, not JSON") && status.contains("floods its output")
    });
}

#[test]
fn cluster_without_a_leader_runs_and_explains_the_addresses() {
    let up = Up::spawn(
        Home::new(),
        &[
            "--nodes",
            "2",
            "--failover",
            "100ms",
            "--exec",
            &solo("follows"),
        ],
    );
    up.await_state();
    let status =
        || String::from_utf8(up.run(&["status", "--json"]).output().unwrap().stdout).unwrap();
    await_that("the hint", || status().contains("PEERS are opaque"));
    assert!(status().contains(r#""leaderId":"node-2""#), "{}", status());
}

#[test]
fn commands_accept_service_names_but_keys_stay_text() {
    let home = Home::new();
    let file = home.path().join("compose.yml");
    let service =
        "build: .\n    command: python3 solo.py none\n    environment: {NODE_ID: zeta, PORT: 4000}";
    std::fs::write(home.path().join("solo.py"), include_str!("nodes/solo.py")).unwrap();
    std::fs::write(&file, format!("services:\n  web:\n    {service}\n")).unwrap();
    std::fs::write(home.path().join("Dockerfile"), "FROM python\n").unwrap();
    let up = Up::start(&["--compose", file.to_str().unwrap()]);
    assert!(
        up.says(&["put", "web", "web", "--to", "web"])
            .starts_with("web = ")
    );
    assert!(up.says(&["kill", "web"]).contains("zeta killed"));
    up.says(&["wait", "web=killed"]);
}

#[test]
fn scenario_plays_on_a_program() {
    let file = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/scripts/scenarios/split-brain.toml"
    );
    // The scenario expects node-3 to lead. With the default timeout, node-4 takes over if a busy machine stalls node-3
    // for 200 ms.
    let node = "cluster node --election-timeout 3s";

    let home = Home::new();
    let played = cluster_in(home.path(), &["run", file, "--exec", node])
        .assert()
        .success();

    let result = String::from_utf8_lossy(&played.get_output().stdout);
    assert!(result.contains(&format!("--exec '{node}'")));
}

/// All nodes share one file, which no fault of links reaches, and node-1 leads. With the argument `rivals`, node-2 leads
/// the same term while node-1 is dead. The key `mute` makes node-3 fail its probes while node-2 is dead.
const SHARED_FILE: &str = r#"
import fcntl, http.server, json, os, sqlite3, sys
me, folder = os.environ["NODE_ID"], os.path.dirname(__file__)
db = sqlite3.connect(folder + "/db", isolation_level=None)
db.executescript("pragma synchronous = off; create table if not exists kv (k primary key, v)")
lock = open(f"{folder}/{me}", "w")
fcntl.flock(lock, fcntl.LOCK_EX)
def runs(node):
    try:
        with open(f"{folder}/{node}") as other:
            return fcntl.flock(other, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError:
        return True
def leader():
    return "node-1" if runs("node-1") else "node-2" if "rivals" in sys.argv else None
class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, status, **body):
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())
    def do_GET(self):
        data, key, leads = dict(db.execute("select * from kv")), self.path[5:].split("?")[0], leader()
        if self.path != "/status":
            return self.answer(200 if key in data else 404, value=json.loads(data.get(key, "0")))
        status = 500 if me == "node-3" and "mute" in data and not runs("node-2") else 200
        self.answer(status, nodeId=me, role="leader" if leads == me else "follower", term=1, leaderId=leads, keys=list(data))
    def do_PUT(self):
        db.execute("replace into kv values (?, ?)", (self.path[5:], self.rfile.read(int(self.headers["Content-Length"]))))
        self.answer(200)
    def do_DELETE(self):
        self.answer(200 if db.execute("delete from kv where k = ?", (self.path[5:],)).rowcount else 404)
http.server.HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
"#;

/// Runs a command beside [`SHARED_FILE`] and a check with `steps`, and asserts its exit code and a part of its report.
#[track_caller]
fn assert_verdict(line: &str, steps: &[&str], exit: i32, part: &str) {
    let home = Home::new();
    let check = "name = 'a'\nwithin = '5s'\ncheck = { id = 'a', level = 'chapter', title = 'a' }";
    let head = if line.starts_with("grade") {
        check
    } else {
        "name = 'a'"
    };
    let file = [&[head], steps].concat().join("\n[[step]]\n");
    std::fs::write(home.path().join("a.toml"), file).unwrap();
    std::fs::write(home.path().join("node.py"), SHARED_FILE).unwrap();
    let words = shlex::split(line).unwrap();
    cluster_in(home.path(), &[])
        .args(words)
        .current_dir(&*home)
        .assert()
        .code(exit)
        .stdout(predicates::str::contains(part));
}

#[test]
fn nodes_that_talk_past_the_proxy_get_no_verdict_under_faults_of_links() {
    let steps = [
        "after = 'leader'\nisolate = 'node-2'",
        "put = { key = 'a', value = 1 }",
    ];
    for line in [
        "run a.toml --exec 'python3 node.py'",
        "grade --checks . --exec 'python3 node.py'",
        "chaos --for 1s --faults partition --up \"--exec 'python3 node.py'\"",
    ] {
        assert_verdict(
            line,
            &steps,
            4,
            "no message between the nodes passed the proxy",
        );
    }
}

#[test]
fn chaos_finds_a_second_leader_of_the_first_term() {
    let up = "--exec 'python3 node.py rivals' --contract raft --failover 3s";
    let line =
        format!("chaos --for 4s --seed 1 --rate 10 --faults crash --target leader --up \"{up}\"");
    assert_verdict(&line, &[], 1, "node-1 and node-2 both lead term 1");
}

#[test]
fn node_without_a_status_neither_breaks_nor_fulfils_a_condition() {
    let mute = "after = 'leader'\nput = { key = 'mute', value = 1 }\n[[step]]\nkill = 'node-2'";
    let (run, grade) = (
        "run a.toml --exec 'python3 node.py'",
        "grade --checks . --exec 'python3 node.py'",
    );
    let hidden = "always = { not-leading = 'node-3' }\nfor = '100ms'";
    for (line, step, part) in [
        (
            run,
            "eventually = 'equal'\nwithin = '100ms'",
            "expected node-3 to give its status",
        ),
        (
            run,
            "always = { up = 2 }\nfor = '100ms'",
            "could not be observed",
        ),
        (
            run,
            "eventually = { not-leading = 'node-3' }\nwithin = '100ms'",
            "expected node-3 to give its status",
        ),
        (
            grade,
            hidden,
            "could not be observed: node-3 gives no status",
        ),
    ] {
        assert_verdict(line, &[mute, step], 4, part);
    }
    let seen = "always = { not-leading = 'node-1' }\nfor = '100ms'";
    assert_verdict(grade, &[mute, seen], 1, "node-1 leads term 1");

    // A wait before an action goes on, and the result says so.
    let wait = "after = { leaders = 1 }\nheal = true";
    assert_verdict(
        run,
        &[mute, wait],
        4,
        "node-3 gave no status, so only the other nodes",
    );

    // Silence cannot take away a leader.
    let none = "always = { leaders = 0 }\nfor = '100ms'";
    assert_verdict(run, &[mute, none], 1, "node-1 leads term 1");
}
