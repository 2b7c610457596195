//! The words of Docker Compose, as the course chapter types them: on the built-in store, and on a project.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::{
    BINARY, Home, STEADY, assert_has, await_that, clean, cluster_in, curl, free_urls,
    shown_on_failure, signal,
};

/// A terminal in the folder `Shop`.
struct Shell(Home);

impl Shell {
    fn new() -> Shell {
        let shell = Shell(Home::new());
        fs::create_dir(shell.path("")).unwrap();
        shell
    }

    fn path(&self, file: &str) -> std::path::PathBuf {
        self.0.path().join("Shop").join(file)
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).unwrap();
    }

    /// Returns all output.
    fn exits(&self, exit: i32, line: &str) -> String {
        self.streams(exit, line).concat()
    }

    /// Returns standard output and standard error.
    fn streams(&self, exit: i32, line: &str) -> [String; 2] {
        let words = shlex::split(line).unwrap();
        let words = Vec::from_iter(words.iter().map(String::as_str));
        let mut command = cluster_in(self.0.path(), &words);
        let output = command.current_dir(self.path("")).output().unwrap();
        let streams = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(
            output.status.code(),
            Some(exit),
            "{line}: {}",
            streams.concat()
        );
        streams
    }

    fn says(&self, line: &str, part: &str) {
        assert_has(&self.exits(0, line), part);
    }

    fn urls(&self) -> Vec<String> {
        let all: Value = serde_json::from_str(&self.exits(0, "ps --json")).unwrap();
        let nodes = all[0]["nodes"].as_array().unwrap().iter();
        Vec::from_iter(nodes.map(|it| it["url"].as_str().unwrap().to_owned()))
    }

    /// Writes a project with `count` services. The build makes its program from `script`.
    fn project(&self, count: usize, script: &str, settings: &str) {
        let mut file = "services:\n".to_owned();
        for (n, url) in (1..).zip(free_urls(count)) {
            let peers = (1..=count).filter(|it| *it != n);
            let peers = Vec::from_iter(peers.map(|it| format!("http://node{it}:4000"))).join(",");
            let port = url.rsplit(':').next().unwrap();
            file += &format!(
                "  node{n}:\n    build: .\n    ports: ['{port}:4000']\n    {settings}
    environment: ['NODE_ID=node-{n}', 'PORT=4000', 'PEERS={peers}']\n"
            );
        }
        file += "volumes: {kept: }\n";
        self.write("docker-compose.yml", &file);
        self.write("source.txt", script);
        let build = "RUN cp source.txt start.sh";
        self.write(
            "Dockerfile",
            &format!("FROM alpine\nWORKDIR /app\nCOPY . .\n{build}\nCMD [\"sh\", \"start.sh\"]"),
        );
    }
}

/// Plays steps 2 to 8. `docker` stands in place of `docker-compose`.
fn play_chapter(shell: &Shell, docker: &str) {
    let urls = shell.urls();
    let get = |n: usize, path: &str| curl(&["-s", &format!("{}{path}", urls[n - 1])]);
    let put = |n: usize, key: &str, value: &str| {
        let url = format!("{}/key/{key}", urls[n - 1]);
        curl(&[
            "-s",
            "-X",
            "PUT",
            &url,
            "-H",
            "Content-Type: application/json",
            "-d",
            value,
        ])
    };
    let shows = |n: usize, path: &str, part: &str| {
        let what = format!("{part} in {path} of node-{n}");
        await_that(what, || get(n, path).contains(part));
    };
    shows(1, "/status", r#""role":"leader""#);
    shows(2, "/status", r#""leaderId":"node-1""#);
    assert_has(&put(1, "name", r#""Alice""#), r#""success":true"#);
    shows(2, "/key/name", r#""value":"Alice""#);
    assert_has(&put(2, "test", r#""should fail""#), "Not the leader");

    // A node that starts late is recovering for a few heartbeats, and would let node-3 lead.
    shows(2, "/status", r#""recovering":false"#);
    let stop = shell.streams(0, &format!("{docker} stop node1"));
    assert_eq!(stop, ["node-1 stopped\n", ""]);
    shell.says(&format!("{docker} ps"), "killed");
    shows(2, "/status", r#""role":"leader""#);
    assert_has(&put(2, "newleader", r#""node-2""#), r#""success":true"#);
    let [result, notes] = shell.streams(0, &format!("{docker} start node1"));
    assert_eq!(result, "node-1 revived\n");

    // On a busy machine, the built-in store may say that the node is still catching up.
    let is_expected = |note: &str| docker.is_empty() && note.contains("--wait");
    assert!(notes.lines().all(is_expected), "{notes}");
    shows(
        1,
        "/key/newleader",
        r#""value":"node-2","nodeRole":"follower""#,
    );
}

const UP: &str = "up -d --build --port 0 --control-port 0";

#[test]
fn chapter_runs_on_the_built_in_store() {
    let shell = Shell::new();
    shell.exits(0, &format!("{UP} {}", STEADY.join(" ")));
    play_chapter(&shell, "");
    shell.says("stop", "cluster default is stopped");
}

#[test]
fn built_project_comes_back_after_stop_and_start() {
    let shell = Shell::new();
    shell.project(1, "exec cluster node", "");
    shell.exits(0, "compose up -d --build");

    shell.says("stop", "cluster shop is stopped");
    shell.exits(0, "start --wait");

    shell.says("status", "1 of 1 up");
    shell.exits(0, "compose down -v");
}

/// With lowest-id, a node that starts late counts as dead, and the next one leads in its place. So node-2 waits until
/// its first peer, node-1, leads, and node-3 never becomes a candidate.
const NODES_THAT_LEAD_IN_ORDER: &str = r#"
echo my own line
timeout=4s
case $NODE_ID in
node-2) until curl -s "${PEERS%%,*}/status" | grep -q '"role":"leader"'; do sleep 0.1; done ;;
node-3) timeout=10m ;;
esac
exec cluster node --heartbeat 250ms --election-timeout $timeout
"#;

#[test]
fn chapter_runs_on_a_project_and_ctrl_c_stops_it() {
    let (shell, mut command) = (Shell::new(), Command::new(BINARY));
    shell.project(3, NODES_THAT_LEAD_IN_ORDER, "");
    clean(&mut command, shell.0.path());
    command.stderr(shown_on_failure());
    let command = command
        .args(["compose", "up", "--build"])
        .current_dir(shell.path(""));
    let mut up = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(up.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains("my own line")));
    let reader = std::thread::spawn(|| lines.map(Result::unwrap).last());
    play_chapter(&shell, "compose");
    shell.says("status", "shop: node-2 leads");
    shell.says("compose logs --tail all node1 node2", "my own line");
    signal(up.id(), "INT");
    assert!(up.wait().unwrap().success());
    assert_eq!(reader.join().unwrap().unwrap(), "cluster shop is down");
}

#[test]
fn habits_work_or_name_the_right_line() {
    let shell = Shell::new();
    shell.exits(0, UP);
    for (line, part) in [
        ("put a 1", "a = 1"),
        ("wait equal", ""),
        ("get a --from all", "node-1  1\nnode-2  1\nnode-3  1"),
        ("keys '*'", "takes a prefix"),
        ("del a", "deleted"),
        ("pause node3", "node-3"),
        ("revive node3", "cluster resume node-3"),
        ("unpause node3", "node-3 resumed"),
        ("restart node2 --wait", "node-2 stopped\nnode-2 revived"),
        ("partition node1 / node2,node3", "node-1"),
        ("heal all", "is undone"),
        ("status", "\nwhat to expect: "),
        ("status -v", "\nrecorded: "),
        (
            "chaos --sim --raft --nodes 5 --time 2s --faults kill",
            "raft + quorum, 5 nodes",
        ),
        ("sim --raft --seeds 1 --for 1s", ""),
    ] {
        shell.says(line, part);
    }
    let text = shell.exits(2, "chaos --raft --for 2s --heartbeat 20ms");
    assert_has(
        &text,
        "cluster chaos --up '--raft --heartbeat 20ms' --for 2s",
    );
    shell.exits(3, "stop node9");
    shell.says("stop default", "is stopped");
    shell.says(
        "chaos --sim --for 2s --faults crash",
        "lowest-id + async, 3 nodes",
    );
    shell.write(
        "a.toml",
        "name = 'own'\n[[step]]\nafter = 'leader'\nput = { key = 'a', value = 1 }",
    );
    let text = shell.exits(2, "run --sim a.toml missing.toml a.toml --json");
    assert_eq!(text.matches(r#""result":"passed""#).count(), 2, "{text}");
}

#[test]
fn log_shows_a_write_with_the_nodes_that_have_it() {
    let shell = Shell::new();
    shell.exits(0, UP);
    let shows = |part: &str| await_that(part, || shell.exits(0, "logs -v").contains(part));
    shell.exits(0, "link node1 node3 --hold");
    shell.exits(0, "put name Alice --to node1");
    shows(r#"[node-2] stores name = "Alice" from node-1"#);
    assert!(!shell.exits(0, "logs node3").contains("Alice"));
}

#[test]
fn short_help_of_up_fits_one_screen() {
    let text = Shell::new().exits(0, "up -h");
    assert!(
        text.lines().count() < 24 && text.lines().all(|it| it.chars().count() <= 80),
        "{text}"
    );
}

#[test]
fn stop_sends_sigterm_and_only_named_volumes_survive_down() {
    let shell = Shell::new();
    let script = r#"echo "saw $(cat saved/a) and $(cat b)."; trap 'echo x >>saved/a; echo y >>b; exit' TERM
cluster node & wait"#;
    shell.project(1, script, "volumes: ['kept:/app/saved']");
    let starts_with = |line: &str, seen: &str| {
        shell.exits(0, line);
        await_that(seen, || shell.exits(0, "compose logs").contains(seen));
    };
    starts_with("compose up -d --build", "saw  and .");
    starts_with("compose restart", "saw x and y.");
    shell.exits(0, "compose kill");
    shell.says("compose down", "its volumes stay");
    starts_with("compose up --wait", "saw x and .");
    // A volume outlasts a start without it, and a further service.
    shell.exits(0, "compose down");
    shell.project(2, script, "");
    shell.exits(0, "compose up -d --build node2");
    shell.says("compose ps", "1 of 2 up");
    starts_with("compose up -d node1", "saw  and .");
    shell.exits(0, "compose down");
    shell.project(1, script, "volumes: ['kept:/app/saved']");
    starts_with("compose up -d", "saw x");
    shell.exits(0, "compose down -v");
    starts_with("compose up -d", "saw  and .");
}

#[test]
fn other_words_of_compose_get_one_line() {
    let shell = Shell::new();
    assert_has(
        &shell.exits(2, "compose ps"),
        "change to your project's directory",
    );
    shell.project(1, "", "");
    for (line, nearest) in [
        ("pull", "compose build"),
        ("run node1 sh", "compose exec"),
        ("up --scale node1=2", "one service for each node"),
        ("--profile a up", "COMPOSE_PROFILES"),
        ("up -f a.yml", "before the command"),
    ] {
        let text = shell.exits(2, &format!("compose {line}"));
        assert!(
            text.contains(nearest) && text.lines().count() == 1,
            "{text}"
        );
    }
    shell.says("compose down", "shop does not run");
    shell.says("compose -p other ps", "other does not run");
}
