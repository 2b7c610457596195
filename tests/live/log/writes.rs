use super::{assert_in_order, log_with, node_lines};
use crate::stop_and_start::CALM;
use crate::support::{Home, Up, ask, await_that, cluster_in};

#[test]
fn up_and_logs_show_a_write_at_the_leader_and_then_at_each_follower() {
    let up = Up::steady(&[CALM]);
    up.play("put name Alice; delete name; wait equal; kill node-3");

    let log = up.says(&["logs"]);
    for what in [r#"name = "Alice""#, "the deletion of name"] {
        for follower in ["node-2", "node-3"] {
            let copy = format!("[{follower}] stores {what} from node-1");
            assert_in_order(
                &log,
                &[&format!("[node-1] stores {what}"), &copy, "was killed"],
            );
        }
    }

    await_that("the kill in the terminal", || {
        up.printed().ends_with("refuses connections\n")
    });
    assert_eq!(node_lines(&up.printed()), node_lines(&log));
}

#[test]
fn copies_stand_before_the_kill_in_each_form_of_the_log() {
    for (flag, copy) in [
        ("--record=0", "stores"),
        ("--course", "Replicated"),
        ("--record=1MiB", "stores"),
    ] {
        let up = Up::steady(&[CALM, flag]);
        up.play("put a 1; put b 1; put c 1; wait equal; kill node-1");

        let log = up.says(&["logs"]);
        let (before, after) = log.split_once("was killed").expect("the kill");
        assert!(before.contains(copy) && !after.contains(copy), "{log}");

        let json = up.says(&["logs", "--json"]);
        let events = json
            .lines()
            .map(|line| serde_json::from_str::<serde_json::Value>(line).expect("JSON"));
        let earlier = events.take_while(|event| event["event"] != "killed");
        assert_eq!(
            earlier
                .filter_map(|event| event["entries"].as_u64())
                .sum::<u64>(),
            6,
            "{json}"
        );
        assert!(!json.contains("\"fact\""), "{json}");
    }
}

#[test]
fn write_whose_condition_fails_is_not_shown_as_committed() {
    let up = Up::steady(&[CALM, "--replication=quorum"]);
    up.play("put lock Ann");
    up.run(&["put", "lock", "Eve", "--if-absent"])
        .assert()
        .failure();

    let log = up.says(&["logs"]);
    let expected = [
        r#"proposes lock = "Ann""#,
        r#"stores lock = "Ann" from"#,
        r#"commits lock = "Ann""#,
        r#"proposes lock = "Eve" (only if the key is absent)"#,
        "does not change lock, because the condition of the write fails",
    ];
    assert_in_order(&log, &expected);
    assert!(
        !log.contains(r#"commits lock = "Eve""#) && !log.contains("applies"),
        "{log}"
    );
    assert!(up.says(&["logs", "-v"]).contains(r#"applies lock = "Ann""#));
}

#[test]
fn each_write_of_a_flood_is_named_or_counted_on_its_side_of_a_kill() {
    let up = Up::steady(&[CALM]);
    let leader = up.url(1);
    let flood =
        |count| (0..count).for_each(|_| assert_eq!(ask(&leader, "PUT", "/key/k", b"1").0, 200));
    flood(300);
    up.play("wait equal; kill node-3");
    flood(100);

    let log = up.says(&["logs"]);
    let (before, after) = log.split_once("was killed").expect("the kill");
    for node in ["node-1", "node-2", "node-3"] {
        assert_eq!(stored_writes(before, node), 300, "{log}");
    }
    assert_eq!(stored_writes(after, "node-1"), 100, "{log}");
    assert!(log.contains(" writes from node-1"), "{log}");
}

fn stored_writes(log: &str, node: &str) -> u64 {
    let start = format!("[{node}] stores ");
    let lines = node_lines(log).into_iter();
    let first_words = lines.filter_map(|line| line.strip_prefix(&start)?.split(' ').next());

    first_words.map(|word| word.parse().unwrap_or(1)).sum()
}

#[test]
fn keys_and_values_are_cut_and_cannot_control_the_terminal() {
    let up = Up::steady(&[CALM]);
    up.says(&[
        "put",
        "a\x1b[31m\r\n",
        &format!("\u{9b}\u{202e}{}", "x".repeat(500)),
    ]);
    up.says(&["put", "", "1"]);

    let log = up.says(&["logs", "--color", "always", "node-1"]);
    let line = format!(
        r#"stores a\u{{1b}}[31m\r\n = "\u{{9b}}\u{{202e}}{}…"#,
        "x".repeat(37)
    );
    assert_in_order(&log, &[&line, r#"stores "" = 1"#]);
}

#[test]
fn cluster_without_a_recording_names_no_write() {
    let up = Up::steady(&[CALM, "--record=0"]);
    up.play("put password secret");

    let log = log_with(&up, "stores 1 entry from node-1") + &up.printed();
    assert!(
        !log.contains("password") && !log.contains("secret"),
        "{log}"
    );
}

#[test]
fn file_of_a_background_cluster_names_no_write_but_logs_does() {
    let home = Home::new();
    let run = |arguments: &[&str]| cluster_in(home.path(), arguments).assert().success();
    run(&["up", "-d", "--port=0", "--control-port=0", CALM]);
    run(&["put", "password", "secret"]);

    let file = || std::fs::read_to_string(home.path().join("cluster/default.log")).expect("a log");
    await_that("the copy in the file", || file().contains("stores 1 entry"));
    assert!(
        !file().contains("password") && !file().contains("secret"),
        "{}",
        file()
    );
    run(&["logs"]).stdout(predicates::str::contains(r#"password = "secret""#));
}

#[test]
fn write_reaches_the_other_site_in_french() {
    let up = Up::steady(&[CALM, "--nodes=4", "--leaders=2", "--lang=fr"]);
    up.play("put ville Lyon --to node-1");

    let copy = r#"[node-4] stocke ville = "Lyon" de node-"#;
    assert_in_order(
        &log_with(&up, copy),
        &[r#"[node-1] stocke ville = "Lyon""#, copy],
    );
}

#[test]
fn old_leader_discards_its_entry_before_it_stores_the_next() {
    // Without this check, the leader takes the write however late it comes.
    let up = Up::led_by_node_1(&["--raft", "--no-check-quorum", "--write-timeout=200ms"]);
    up.play("time step 50ms; isolate node-1; put old 1 --to node-1 --no-wait; time step 1s");

    up.play("put new 1 --no-wait; time step 50ms; heal; time step --until leader equal");

    let copy = "[node-1] stores new = 1";
    assert_in_order(
        &log_with(&up, copy),
        &["cannot acknowledge old = 1", "replaces 1 entry", copy],
    );
}
