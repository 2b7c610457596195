//! What `stop` and the judges say about a store that may not recover from a restart.

use std::fs;

use predicates::str::contains;

use crate::support::{Home, ORDINARY, Up, cluster_in};

/// The argument says what the node does at its second start: it `fails`, or it `follows` and never leads again.
const NODE: &str = r#"
import json, os, sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

is_first = not os.path.exists("started")
open("started", "w").close()
if not is_first and sys.argv[1] == "fails":
    print("loading\nstate.json is empty", file=sys.stderr)
    sys.exit(7)

data = {"/role": json.dumps({"leads": is_first}).encode()}

class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = data.get(self.path, b"")
        self.send_response_only(200 if body else 404)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_PUT(self):
        data[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        self.do_GET()

ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Handler).serve_forever()
"#;

const ROUTES: &str = "put = { request = 'PUT /kv/{{key}}', json = '{{value}}' }
get = { request = 'GET /kv/{{key}}' }
status = { request = 'GET /role', role = '/leads' }";

const SCENARIO: &str = "name = 'kill'\nstep = [{ after = 'leader', kill = 'leader' }]
[cluster]\nengine = 'own.toml'\nnodes = 1";

const CHAOS: &str = "chaos -q --engine own.toml --faults crash --for 1s --seed 1 --rate 10";

fn output(words: &str, second_start: &str, settle: &str, exit: i32) -> String {
    let home = Home::new();
    let recipe = format!(
        "name = 'own'\nnodes = 1\npromise = {{ converges = true }}
client = {{ kind = 'routes', file = 'routes.toml' }}
timers = {{ failover = '300ms', settle = '{settle}' }}
[[process]]\nname = 'node'\nports = ['client']
command = ['python3', '{{{{recipe-dir}}}}/node.py', '{second_start}', '{{{{port.client}}}}']"
    );
    for (name, text) in [
        ("node.py", NODE),
        ("routes.toml", ROUTES),
        ("own.toml", &recipe),
        ("kill.toml", SCENARIO),
    ] {
        fs::write(home.path().join(name), text).unwrap();
    }
    let mut command = cluster_in(home.path(), &Vec::from_iter(words.split(' ')));
    let command = command.current_dir(home.path());
    let ended = command.timeout(crate::support::TIMEOUT).assert().code(exit);
    String::from_utf8_lossy(&ended.get_output().stdout).into_owned()
}

#[test]
fn node_that_cannot_start_again_ends_the_wait_with_its_exit_code_and_last_lines() {
    for words in [CHAOS, "run kill.toml"] {
        let text = output(words, "fails", "1h", 4);
        for part in [
            "node-1 cannot start again: node exited with code 7",
            "state.json is empty",
        ] {
            assert!(text.contains(part), "{text}");
        }
    }
}

#[test]
fn report_shows_each_role_if_no_node_leads_at_the_end() {
    let text = output(CHAOS, "follows", "2s", 1);
    let roles = "no node leads: node-1 is a follower without a leader";
    assert!(text.contains(roles), "{text}");
}

#[test]
fn stop_warns_if_it_cannot_read_a_node_of_redis_and_down_removes_all_files() {
    let mut up = Up::start(&[ORDINARY, "--engine", "redis"]);
    let status = up.json(&["status", "--json"]);
    up.says(&["kill", "node-1", "--wipe"]);

    let stop = up.run(&["stop"]).assert().success();
    stop.stderr(contains("node-1 did not respond"))
        .stderr(contains("to back up each replica"));
    assert_eq!(up.ended(), Some(0));

    up.says(&["down"]);
    assert!(!fs::exists(status["storage"].as_str().unwrap()).unwrap());
}
