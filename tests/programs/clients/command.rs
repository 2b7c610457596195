//! `up -- COMMAND` and `chaos -- COMMAND`.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use super::{files_below, json, run};
use crate::support::{BINARY, GENTLE, Home, STEADY, assert_has, clean, shown_on_failure, signal};

#[test]
fn command_gets_the_cluster_and_owns_the_output_and_the_exit_code() {
    let home = Home::new();
    let script = r#"cluster put a 1 >&2 && curl -sf "${CLUSTER_URLS##*,}/status" | cut -d '"' -f 4 &&
        curl -sf -X POST -H "Authorization: Bearer $CLUSTER_TOKEN" "$CLUSTER_CONTROL_URL/api/heal" && exit 7"#;
    let (stdout, _) = run(
        &home,
        &[
            "up", "--raft", "--html", "run.html", "--", "sh", "-c", script,
        ],
        7,
    );
    assert_eq!(stdout, "node-3\n{\"undone\":[]}");
    let page = home.path().join("run.html");
    assert!(
        std::fs::read_to_string(&page)
            .unwrap()
            .starts_with("<!doctype html>")
    );
    assert_eq!(files_below(home.path()), [page.display().to_string()]);
}

#[test]
fn twenty_commands_have_their_own_clusters_at_once() {
    let home = Home::new();
    let script = "touch up-$CLUSTER_NAME; until [ $(ls up-* | wc -l) = 20 ]; do sleep 0.1; done; echo $CLUSTER_URLS";
    let urls: BTreeSet<String> = std::thread::scope(|scope| {
        let start = |_| scope.spawn(|| run(&home, &["up", "--", "sh", "-c", script], 0).0);
        let threads: Vec<_> = (0..20).map(start).collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap())
            .collect()
    });
    assert_eq!(urls.len(), 20);
}

#[test]
fn signals_reach_the_command() {
    let waits = "echo ready; while :; do sleep 0.05; done";
    for (name, trap, exit) in [
        ("INT", "trap 'exit 9' INT", 9),
        ("USR1", "trap 'exit 8' USR1", 8),
        ("TERM", ":", 143),
    ] {
        let (home, mut up) = (Home::new(), Command::new(BINARY));
        clean(&mut up, home.path());
        up.stderr(shown_on_failure());
        let up = up.args(["up", "--", "sh", "-c", &format!("{trap}; {waits}")]);
        let mut up = up.stdout(Stdio::piped()).spawn().unwrap();
        BufReader::new(up.stdout.take().unwrap())
            .read_line(&mut String::new())
            .unwrap();
        signal(up.id(), name);
        assert_eq!(up.wait().unwrap().code(), Some(exit), "{name}");
        assert_eq!(files_below(home.path()), [""; 0]);
    }
}

#[test]
fn engine_gives_its_further_addresses_and_leaves_no_file() {
    let home = Home::new();
    let script = r#"redis-cli -u "${CLUSTER_URLS%%,*}" incr n; redis-cli -u "${CLUSTER_SENTINEL_URLS%%,*}" ping"#;
    assert_eq!(
        run(
            &home,
            &["up", "--engine", "redis", "--", "sh", "-c", script],
            0
        )
        .0,
        "1\nPONG\n"
    );
    assert_eq!(files_below(home.path()), [""; 0]);
}

#[test]
fn wrong_command_lines_say_what_to_do() {
    let home = Home::new();
    run(&home, &["up", "--", &super::file("mistakes.toml")], 126);
    assert_has(
        &run(&home, &["up", "--", "pytest tests/"], 127).1,
        "leave out the quotes",
    );
    assert_has(
        &run(&home, &["up", "--detach", "--", "true"], 2).1,
        "--detach",
    );
    assert_has(
        &run(&home, &["chaos", "--up", "--raft", "--clients", "0"], 2).1,
        "add -- COMMAND",
    );
    assert_has(
        &run(&home, &["sweep", "--up", "--data-dir d", "--", "true"], 2).1,
        "fresh cluster",
    );
}

#[test]
fn chaos_without_clients_is_decided_by_the_command() {
    let home = Home::new();
    let chaos = |script: &str, exit| {
        let flags = [
            "chaos",
            "--json",
            "--up",
            "--raft",
            "--clients",
            "0",
            "--faults",
            "crash",
            "--seed",
            "1",
            "--",
            "sh",
            "-c",
        ];
        json(&run(&home, &[&flags[..], &[script]].concat(), exit).0)
    };
    let survives =
        "until cluster logs | grep -q killed; do sleep 0.1; done; cluster put --retry k0 1";
    let idle = chaos(survives.rsplit_once(';').unwrap().0, 4);
    assert_has(&idle.to_string(), "never contacted the cluster");
    assert_eq!(chaos(survives, 0)["commandExitCode"], 0);
    let failed = chaos(&format!("{survives}; exit 3"), 1);
    assert_eq!(failed["broken"]["what"], "it exited with code 3");
    let flags = [
        "chaos",
        "--up",
        "--raft",
        "--clients",
        "0",
        "--faults",
        "none",
        "--",
        "cluster",
        "put",
        "a",
        "1",
    ];
    assert_has(&run(&home, &flags, 4).0, "no fault took effect");
}

#[test]
fn chaos_heals_and_waits_for_a_command_that_outlasts_it() {
    let home = Home::new();
    let script = "until grep -q 'until the command ends' notes; do sleep 0.1; done; cluster put --retry k0 foreign";
    let timers = STEADY.join(" ");
    let load = GENTLE.join(" ");
    let line = format!(
        "{BINARY} chaos --up '--raft {timers}' {load} --for 6s --seed 1 --faults crash --target follower -- sh -c \"$0\" 2> notes"
    );
    let mut shell = Command::new("sh");
    clean(&mut shell, home.path());
    let output = shell
        .args(["-c", &line, script])
        .current_dir(home.path())
        .output()
        .unwrap();
    let report = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(0), "{report}");
    assert_has(&report, "the command exited with code 0");
    assert!(!report.contains("another client"), "{report}");
}

#[test]
fn descendant_of_a_failed_command_may_finish_its_output() {
    let script = "(while kill -0 $$; do :; done; while cluster -q status; do :; done; echo last words) 2>&- & exit 3";
    let (text, _) = run(&Home::new(), &["up", "--", "sh", "-c", script], 3);
    assert_has(&text, "last words");
}
