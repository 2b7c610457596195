//! `cluster init`, and the nodes that it writes.

use std::fs;
use std::process::Output;

use serde_json::{Value, json};

use crate::support::{Home, Up, ask, await_that, cluster_in, curl};

fn init(home: &Home, arguments: &[&str]) -> Output {
    let mut command = cluster_in(home.path(), &["init"]);
    command.current_dir(home.path()).args(arguments);
    command.output().expect("the binary")
}

/// Writes a node, replaces some of its text as a student would, and returns the command that runs it.
pub(super) fn edited_node(home: &Home, language: &str, edits: &[(&str, &str)]) -> String {
    let directory = home.path().join("Zoé's course/a node");
    let directory = directory.to_str().expect("text");
    let output = init(home, &[language, directory, "--json"]);
    let written: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let file = written["file"].as_str().expect("a path");
    let mut source = fs::read_to_string(file).expect("the node");
    for (old, new) in edits {
        assert!(source.contains(old), "{old}");
        source = source.replace(old, new);
    }
    fs::write(file, source).expect("the node");
    written["exec"].as_str().expect("a command").to_owned()
}

#[test]
fn init_says_what_to_type_next() {
    let home = Home::new();
    let printed = String::from_utf8(init(&home, &["python"]).stdout).expect("text");
    let next = "cluster grade --exec 'python3 node.py'";
    assert!(printed.contains(next), "{printed}");
    assert!(home.path().join("node.py").is_file());
}

#[test]
fn each_todo_names_checks_that_exist() {
    let home = Home::new();
    let list = cluster_in(home.path(), &["grade", "--list", "--level", "votes"]).output();
    let list = String::from_utf8(list.expect("the binary").stdout).expect("text");
    let todo =
        regex_lite::Regex::new(r"(?:#|//) TODO (\w+) \(checks? ([^)]+)\)").expect("a pattern");

    for (language, file) in [("python", "node.py"), ("javascript", "node.mjs")] {
        init(&home, &[language]);
        let source = fs::read_to_string(home.path().join(file)).expect("the node");

        let mut numbers = Vec::new();
        for found in todo.captures_iter(&source) {
            numbers.push(found[1].to_owned());
            for check in found[2].split(", ") {
                assert!(list.split_whitespace().any(|word| word == check), "{check}");
            }
        }
        numbers.sort();
        assert_eq!(numbers.join(" "), "1 2 3 4 5 6 7a 7b 8a 8b");
    }
}

#[test]
fn init_typescript_writes_nothing_and_names_a_command_that_runs_the_file() {
    let home = Home::new();
    let printed = init(&home, &["typescript", "my store", "--json"]).stdout;
    let printed: Value = serde_json::from_slice(&printed).expect("JSON");
    assert!(!home.path().join("my store").exists());

    let source = home.path().join("my store/src");
    fs::create_dir_all(&source).expect("a directory");
    let program = "import http from 'http';\nconst port: number = http.METHODS.length;\nprocess.exit(port && 7);";
    fs::write(source.join("node.ts"), program).expect("a file");

    let mut shell = std::process::Command::new("sh");
    shell.current_dir(home.path()).arg("-c");
    let status = shell
        .arg(printed["exec"].as_str().expect("a command"))
        .status();
    assert_eq!(status.expect("sh").code(), Some(7));
}

#[test]
fn init_overwrites_nothing() {
    let home = Home::new();
    let path = |name| home.path().join(name);
    fs::write(path("node.py"), "mine").expect("a file");
    std::os::unix::fs::symlink("missing", path("node.mjs")).expect("a link");
    for arguments in [&["python"][..], &["javascript"], &["python", "node.py"]] {
        let output = init(&home, arguments);
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{error}");
        assert!(error.contains("already exists"), "{error}");
    }
    assert_eq!(fs::read(path("node.py")).expect("the file"), b"mine");
    assert!(!path("missing").exists());
}

/// Makes node-1 lead as soon as both peers answer a GET and a POST, and then tries the API.
fn calls_peers_and_serves_the_api(language: &str, election: (&str, &str)) {
    let home = Home::new();
    let exec = edited_node(&home, language, &[election]);
    let up = Up::spawn(home, &["--exec", &exec]);
    up.await_state();
    await_that("a leader", || leads(&up));
    let request = |node, method, body: &str| {
        let (status, _, body) = ask(&up.url(node), method, "/key/a%20b?x=1", body.as_bytes());
        (status, serde_json::from_str::<Value>(&body).expect("JSON"))
    };
    assert_eq!(request(2, "PUT", "1").0, 503);
    assert_eq!(request(1, "PUT", "{").0, 400);
    assert_eq!(request(1, "PUT", r#"["é"]"#).0, 200);
    let found = json!({ "key": "a b", "value": ["é"], "nodeRole": "leader" });
    assert_eq!(request(1, "GET", ""), (200, found));
    assert_eq!(request(1, "DELETE", "").0, 200);
    assert_eq!(request(1, "GET", "").0, 404);
}

fn leads(up: &Up) -> bool {
    curl(&[&format!("{}/status", up.url(1))]).contains(r#""leader""#)
}

#[test]
fn python_node_calls_peers_and_serves_the_api() {
    let election = r#"answers = call_peers("/status") + call_peers("/internal/heartbeat", {})
        if NODE_ID == "node-1" and len(answers) == 4: self.role = "leader" #"#;
    calls_peers_and_serves_the_api("python", ("# TODO 1", election));
}

#[test]
fn javascript_node_calls_peers_and_serves_the_api() {
    let election = r#"const answers = [...await callPeers("/status"), ...await callPeers("/internal/heartbeat", {})];
        if (NODE_ID === "node-1" && answers.length === 4) node.role = "leader"; //"#;
    calls_peers_and_serves_the_api("javascript", ("// TODO 1", election));
}

#[test]
fn unedited_nodes_pass_the_first_check() {
    for language in ["python", "javascript"] {
        let home = Home::new();
        let exec = edited_node(&home, language, &[]);
        let grade = ["grade", "--exec", &exec, "--check", "starts"];
        cluster_in(home.path(), &grade).assert().success();
    }
}
