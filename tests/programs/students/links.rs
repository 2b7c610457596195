//! Faults and records of the HTTP messages between a user's nodes. `cluster node` plays the user's program.

use serde_json::Value;

use crate::support::{Up, ask, await_that, curl, saved_page};

fn start() -> Up {
    let program = shlex::try_quote(env!("CARGO_BIN_EXE_cluster")).unwrap();
    let up = Up::start(&["--exec", &format!("{program} node --raft")]);
    up.says(&["heal", "--wait"]);
    up
}

fn get(up: &Up, path: &str) -> Value {
    let state = up.state();
    let body = curl(&[&format!("{}{path}", state["control"].as_str().unwrap())]);
    serde_json::from_str(&body).expect(&body)
}

#[test]
fn nodes_converge_after_lost_and_repeated_messages_of_one_path() {
    let up = start();
    up.says(&["link", "all", "--duplicate", "100%", "--reorder", "50%"]);
    let said = up.says(&[
        "link",
        "to",
        "follower",
        "--loss",
        "100%",
        "--only",
        "snapshots,/internal/append",
    ]);
    assert!(
        said.contains("only snapshots and /internal/append"),
        "{said}"
    );
    up.says(&["put", "k", "</script><b>bold"]);
    await_that("an append is lost", || {
        let all = get(&up, "/api/messages/http");
        let lost: Vec<_> = all
            .as_array()
            .unwrap()
            .iter()
            .filter(|one| one["wasDropped"] == true)
            .collect();
        assert!(lost.iter().all(|one| one["path"] == "/internal/append"));
        !lost.is_empty()
    });
    up.says(&["heal", "--wait"]);
    for node in 1..=3 {
        await_that("each node has the key", || {
            ask(&up.url(node), "GET", "/key/k", b"").0 == 200
        });
    }
    await_that("a duplicate is listed", || {
        let list = get(&up, "/api/messages?from=0");
        let mut noted = list["noted"].as_array().unwrap().iter();
        list["heartbeats"] != 0 && noted.any(|one| one["isCopy"] == true && one["kind"] == "http")
    });

    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("run.html");
    up.says(&["save", file.to_str().unwrap()]);
    let page = saved_page::recording(&file);
    assert!(
        page.lines()
            .any(|line| line.contains("POST /internal/append") && line.contains("b>bold"))
    );

    let markup = std::fs::read_to_string(file).unwrap();
    assert!(!markup.contains("<b>bold"));
}

#[test]
fn built_in_store_refuses_a_path() {
    let up = Up::start(&[]);
    up.run(&["link", "all", "--loss", "9%", "--only", "/internal/append"])
        .assert()
        .code(2)
        .stderr(predicates::str::contains("name a kind such as replicate"));
}
