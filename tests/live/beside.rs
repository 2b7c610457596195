//! The cluster of a lesson, a checker or a test is never in the way of the user's own.

use predicates::str::contains;
use serde_json::Value;

use crate::stop_and_start::{CALM, User};
use crate::support::{BINARY, Home, assert_has, quoted};
use crate::watched_exercise::WaitingExercise;

fn start_for_test(user: &User, flags: &str) {
    let owner = std::process::id();

    user.says(&format!("up -d -n 1 --owner {owner} {CALM} {flags}"));
}

fn meant_cluster(user: &User) -> String {
    let status: Value = serde_json::from_str(&user.says("status --json")).unwrap();

    status["name"].as_str().unwrap().to_owned()
}

#[test]
fn command_without_a_name_means_the_own_cluster_then_the_lesson_and_never_a_test() {
    let user = User(Home::new());
    let lesson = WaitingExercise::start(user.0.path());
    start_for_test(&user, "--cluster of-test");
    assert_eq!(meant_cluster(&user), "exercise");

    // Its name does not make it the cluster of a checker.
    user.up("-n 1 --cluster run-0123456789ab");
    assert_eq!(meant_cluster(&user), "run-0123456789ab");

    user.up("-n 1");
    let refusal = user.run("put a 1").code(3);
    refusal.stderr(contains("are running: default, run-0123456789ab\n"));

    user.says("down run-0123456789ab");
    user.says("put name Alice");
    assert_eq!(user.says("down"), "cluster default is down");
    drop(lesson);

    for line in ["down", "stop", "kill leader"] {
        user.run(line).code(3).stderr(contains("--cluster of-test"));
    }
    assert_eq!(user.says("keys --cluster of-test"), "");
}

#[test]
fn stopped_cluster_starts_beside_a_lesson_and_a_test() {
    let user = User::with_cluster("-n 1");
    user.says("put name Alice");
    user.says("stop");
    start_for_test(&user, "");
    let _lesson = WaitingExercise::start(user.0.path());

    user.says("start");

    assert_eq!(user.says("get name"), "Alice");
}

#[test]
fn down_of_a_lesson_spares_a_stopped_cluster() {
    let user = User::with_cluster("-n 1");
    user.says("stop");
    let _lesson = WaitingExercise::start(user.0.path());

    assert_eq!(user.says("down"), "cluster exercise is down");

    user.says("start");
}

#[test]
fn own_cluster_is_meant_beside_that_of_a_command_or_a_checker() {
    let user = User::with_cluster("-n 1");
    let cluster = quoted(BINARY);

    for (runner, key) in [("up -n 1", "up"), ("chaos -n 1 --for 1s", "chaos")] {
        let script =
            format!("unset CLUSTER_NAME; {cluster} put {key} 1 && {cluster} ls --json > {key}");
        let _ = user.run(&format!("{runner} -- sh -c {}", quoted(script)));

        assert_eq!(user.says(&format!("get {key}")), "1");
    }

    let listed = |file| std::fs::read_to_string(user.0.path().join(file)).unwrap();
    assert_has(&listed("up"), r#""purpose":{"kind":"command"}"#);
    assert_has(&listed("chaos"), r#""purpose":{"kind":"checker"}"#);
}

#[test]
fn state_file_without_a_purpose_is_that_of_an_ordinary_cluster() {
    let user = User::with_cluster("-n 1 --cluster older");
    start_for_test(&user, "");

    let path = user.0.path().join("cluster/older.json");
    let mut state: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    state.as_object_mut().unwrap().remove("purpose").unwrap();
    std::fs::write(&path, state.to_string()).unwrap();

    assert_eq!(meant_cluster(&user), "older");
}
