//! A recording has no secret of the shell or of the nodes.

use crate::support::{Home, assert_has, await_that, cluster_in, saved_page};

/// Sends its secrets to its peers: in a path, in a query, in JSON, and across the end of the recorded part of a body.
const NODE: &str = r#"
import json, os, threading, time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import quote
from urllib.request import ProxyHandler, build_opener

class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers["Content-Length"] or 0))
        role = "leader" if os.environ["NODE_ID"] == "node-1" else "follower"
        status = {"nodeId": os.environ["NODE_ID"], "role": role, "term": 1, "leaderId": "node-1", "totalKeys": 0}
        body = json.dumps(status).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
    do_POST = do_GET

def gossip():
    token, password = os.environ["API_TOKEN"], os.environ["DB_PASSWORD"]
    messages = {
        f"/hook/{token}": "",
        f"/query?t={quote(token, safe='')}": json.dumps({"p": password}),
        "/base": os.environ.get("SECRET_KEY_BASE", ""),
        "/greeting": "",
        "/long": "x" * 2042 + password,
    }
    while True:
        for peer in os.environ["PEERS"].split(","):
            for path, body in messages.items():
                try: build_opener(ProxyHandler({})).open(peer + path, body.encode(), timeout=1).read()
                except OSError: pass
        time.sleep(0.1)

threading.Thread(target=gossip, daemon=True).start()
ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
"#;

const COMPOSE: &str = r#"
services:
  node-1:
    build: .
    env_file: secrets.env
    environment: {NODE_ID: node-1, PORT: 4000, PEERS: "http://node-2:4000", API_TOKEN: Zq81Lm/7Xw92Rt}
  node-2:
    build: .
    env_file: secrets.env
    environment: {NODE_ID: node-2, PORT: 4000, PEERS: "http://node-1:4000", API_TOKEN: Zq81Lm/7Xw92Rt}
"#;

const DOCKERFILE: &str = r#"FROM python:3
WORKDIR /app
COPY node.py .
CMD ["python3", "node.py"]
"#;

fn assert_page_is_masked(flags: &[&str], shell: &[(&str, &str)]) {
    let home = Home::new();
    let project = tempfile::tempdir().unwrap();
    for (name, text) in [
        ("node.py", NODE),
        ("compose.yml", COMPOSE),
        ("Dockerfile", DOCKERFILE),
        ("secrets.env", "DB_PASSWORD=Jk38Vb61Ty05Qs"),
    ] {
        std::fs::write(project.path().join(name), text).unwrap();
    }
    let run = |words: &[&str]| {
        let mut command = cluster_in(home.path(), words);
        command.current_dir(&project).envs(shell.iter().copied());
        command.assert().success();
    };

    run(&[&["up", "-d", "--port=0", "--control-port=0"], flags].concat());
    let mut page = String::new();
    await_that("the last message", || {
        run(&["save", "run.html"]);
        page = saved_page::read(project.path().join("run.html"));
        page.contains("POST /long")
    });
    run(&["down"]);

    assert_has(&page, "/query?t=***");
    assert_has(&page, "POST /greeting");
    for piece in ["Zq81", "7Xw92Rt", "Jk38", "Hn57"] {
        assert!(!page.contains(piece), "{piece}");
    }
}

#[test]
fn page_has_no_secret_of_the_shell_or_of_the_command() {
    let flags = ["--exec", "DB_PASSWORD=Jk38Vb61Ty05Qs python3 node.py"];
    let shell = [
        ("API_TOKEN", "Zq81Lm/7Xw92Rt"),
        ("SECRET_KEY_BASE", "Hn57Pc20Wd"),
        ("SORT_KEY", "greeting"),
    ];
    assert_page_is_masked(&flags, &shell);
}

#[test]
fn page_has_no_secret_of_a_compose_file() {
    assert_page_is_masked(&["--compose", "compose.yml"], &[]);
}
