//! The sweep on ordinary projects: it misses no write, claims only what it saw, and puts the finding first.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use super::{PYTHON, file, json, run};
use crate::support::{BINARY, Home, assert_has, clean, signal};

const TABLES: &str = r#"psql -Xq "$DATABASE_URL" -c 'create table payment (cents int)' -c 'create procedure pay() language sql as $$ insert into payment values (5) $$'"#;

fn sweep(subject: &[&str], flags: &str, command: &[&str], exit: i32) -> (String, String) {
    let flags = Vec::from_iter(flags.split(' '));
    let words = [&["sweep"], subject, &flags, &["--"], command].concat();
    run(&Home::new(), &words, exit)
}

fn sweep_postgres(flags: &str, command: &[&str], exit: i32) -> (String, String) {
    let subject = [
        "--engine",
        "postgres",
        "--env",
        "DATABASE_URL",
        "--before",
        TABLES,
    ];
    sweep(&subject, flags, command, exit)
}

/// `work` gets a new connection in autocommit as `db`, and starts over after an error.
fn with_retries(work: &str) -> String {
    format!(
        "import os, psycopg
def connect(): return psycopg.connect(os.environ['DATABASE_URL'], autocommit=True)
for _ in range(3):
    try:
        db = connect(); {work}
        break
    except psycopg.OperationalError: pass
"
    )
}

#[test]
fn sync_that_commits_after_the_answer_is_a_point() {
    let script = with_retries(
        "pipe = db.pgconn; pipe.enter_pipeline_mode(); pipe.send_query_params(b'insert into payment values (5)', []); \
         pipe.send_flush_request(); pipe.flush(); pipe.get_result(); pipe.get_result(); \
         pipe.pipeline_sync(); pipe.flush(); pipe.get_result().status == 10 or db.execute('select')",
    ) + "assert connect().execute('select from payment').rowcount == 1";
    let flags = "--method SYNC --at applied --faults reset";
    assert_has(
        &sweep_postgres(flags, &[PYTHON, "-c", &script], 1).0,
        "request 3, SYNC after INSERT INTO payment …, took effect and its connection was reset; the client sent INSERT INTO payment again",
    );
}

#[test]
fn warning_names_a_hidden_write_and_spares_a_harmless_repeat() {
    let insert = "insert into payment values (5)";
    let savepoints =
        format!("begin|savepoint a|{insert}|release a|savepoint b|rollback to b|commit");
    for (statements, request, warning) in [
        (
            &*format!("with p as ({insert} returning cents) select from p"),
            2,
            "may have taken effect twice",
        ),
        ("call pay()", 2, "may have taken effect twice"),
        (&savepoints, 8, "took effect twice"),
        (
            &format!("begin|{insert}|commit; begin"),
            4,
            "took effect twice",
        ),
        (
            &format!("{insert} on conflict do nothing|update payment set cents = 5"),
            3,
            "took effect twice",
        ),
        ("call pay()|select 1", 3, "may have taken effect twice"),
        ("select count(*) from payment", 2, ""),
    ] {
        let retry =
            r#"for n in 1 2; do psql -Xq -v ON_ERROR_STOP=1 "$DATABASE_URL" "$@" && exit; done"#;
        let mut command = vec!["sh", "-c", retry, "sh"];
        command.extend(statements.split('|').flat_map(|sql| ["-c", sql]));
        let (text, _) = sweep_postgres(&format!("--point {request}:applied:reset"), &command, 0);
        assert_eq!(text.contains("Warning"), !warning.is_empty(), "{text}");
        assert_has(&text, warning);
    }
}

#[test]
fn same_value_again_needs_no_warning_but_an_increment_does() {
    let twice = r#"for n in 1 2; do redis-cli -u "$CLUSTER_URLS" "$@" && exit; done"#;
    let redis = ["--up", "--engine redis --nodes 1"];
    let warnings = |subject: &[&str], script, words: &[&str]| {
        let command = [&["sh", "-c", script, "sh"], words].concat();
        let (report, _) = sweep(subject, "--json --point 1:applied:reset", &command, 0);
        json(&report)["warnings"].as_array().unwrap().len()
    };
    assert_eq!(warnings(&redis, twice, &["set", "a", "1"]), 0);
    assert_eq!(warnings(&redis, twice, &["incr", "a"]), 1);
    let put = r#"for value; do curl -sf -X PUT -d $value "$CLUSTER_URLS/key/a" && exit; done"#;
    assert_eq!(warnings(&["--up", "--nodes 1"], put, &["1", "1"]), 0);
    assert_eq!(warnings(&["--up", "--nodes 1"], put, &["1", "2"]), 1);
}

#[test]
fn notification_is_a_point() {
    let script = "import os, psycopg
listener, sender = (psycopg.connect(os.environ['DATABASE_URL'], autocommit=True) for _ in 'ab')
listener.execute('listen news'); sender.execute('notify news'); next(listener.notifies())";
    let (report, _) = sweep_postgres(
        "--json --method MESSAGE --faults reset",
        &[PYTHON, "-c", script],
        1,
    );
    assert_has(
        &json(&report)["points"].to_string(),
        "MESSAGE news, left node-1 and its connection was reset",
    );
}

fn sweep_counter(flags: &str, calls: &[&str], exit: i32) -> String {
    let serve = format!("exec {PYTHON} {} serve", file("rpc.py"));
    let subject = ["--exec", &serve, "--contract", "none"];
    sweep(
        &subject,
        flags,
        &[&[PYTHON, &file("rpc.py")], calls].concat(),
        exit,
    )
    .0
}

#[test]
fn only_write_behind_one_route_gets_its_fault_with_or_without_a_name() {
    for (field, name) in [("method", "POST /rpc (add)"), ("unknown", "POST /rpc")] {
        let calls = [field, "get", "add", "get", "get", "get"];
        let text = sweep_counter("--faults reset --at applied", &calls, 1);
        assert_has(
            &text,
            "At 1 point, a request that may have taken effect was sent again",
        );
        assert_has(
            &text,
            &format!("✗ request 2, {name}, may have taken effect"),
        );
    }
    let text = sweep_counter(
        "--faults reset --at applied",
        &["query", "query Total { n }"],
        0,
    );
    assert!(!text.contains("Warning"), "{text}");
}

#[test]
fn budget_that_ends_before_a_write_gives_no_pass() {
    let text = sweep_counter("--budget 1ms --faults reset", &["method", "add"], 4);
    assert_has(
        &text,
        "gap:   2 points were not tried: the time of 1ms ran out",
    );
}

#[test]
fn assertion_comes_before_the_errors_of_connections_which_may_pass() {
    let pytest = [
        PYTHON,
        "-B",
        "-m",
        "pytest",
        "-qp",
        "no:cacheprovider",
        &file("lost_payment.py"),
    ];
    let (text, notes) = sweep_postgres("--faults reset --at before --method COMMIT", &pytest, 1);
    let (found, folded) = text
        .split_once("At 1 point, the command gave up")
        .expect(&text);
    assert_has(found, "At 1 point, an assertion failed");
    assert_has(found, "AssertionError: the payment is lost");
    assert_has(folded, "1 × psycopg.OperationalError");
    assert_has(&notes, "found at 8:before:reset");

    let allowed =
        |flags: &str, exit| sweep_postgres(&format!("--allow-giving-up {flags}"), &pytest, exit).0;
    assert_has(
        &allowed("--point 8:before:reset", 1),
        "failed at 1 of 1 point, and gave up at 0",
    );
    assert_has(
        &allowed("--point 4:before:reset", 4),
        "gave up at every point",
    );
    assert_has(
        &allowed("--method COMMIT --at applied --faults reset", 0),
        "PASSED: the command succeeded at 1 of 2 points, and gave up at 1",
    );
}

#[test]
fn error_that_is_not_recognized_never_passes() {
    let script = r#"curl -sS "$CLUSTER_URLS/status" || { echo the till is empty; exit 1; }"#;
    let flags = "--allow-giving-up --point 1:before:reset";
    let (text, _) = sweep(&["--up", "--nodes 1"], flags, &["sh", "-c", script], 1);
    assert_has(&text, "the command failed with another error");
}

/// Runs `line` in the Django project, with a PostgreSQL that is the user's own to it.
fn in_django(home: &Home, line: &str) -> Command {
    let line = line.replace("python", &format!("{PYTHON} -B"));
    let mut command = Command::new(BINARY);
    clean(&mut command, home.path());
    command.args("up -q --engine postgres --env DATABASE_URL --".split(' '));
    command.arg(BINARY).args(line.split(' ').skip(1));
    command.current_dir(file("django")).stdin(Stdio::null());
    command
}

#[test]
fn recipe_for_django_finds_the_bug_first() {
    let page = include_str!("../../../src/manual/sweep.md");
    let recipe = page
        .lines()
        .find(|line| line.contains("manage.py test"))
        .unwrap();
    let home = Home::new();
    let mut command = in_django(&home, recipe);
    let mut sweep = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut notes = BufReader::new(sweep.stderr.take().unwrap()).lines();
    let first = notes.find(|line| line.as_ref().unwrap().starts_with("found at"));
    signal(sweep.id(), "INT");
    let report = String::from_utf8(sweep.wait_with_output().unwrap().stdout).unwrap();
    assert_has(
        &first.expect(&report).unwrap(),
        "COMMIT after INSERT INTO auth_group",
    );
    assert_has(&report, "opened twice");
}

#[test]
fn database_that_a_failed_run_leaves_shows_in_the_words_of_the_command() {
    let line = "cluster sweep --env DATABASE_URL --all --method CREATE --faults reset -- python manage.py test shop";
    let output = in_django(&Home::new(), line).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert_has(&text, r#"test_postgres\" already exists"#);
}

#[test]
fn set_up_of_a_test_database_gets_no_fault_by_default() {
    let sweep =
        "cluster sweep --env DATABASE_URL --method CREATE -- python manage.py test --noinput shop";
    let output = in_django(&Home::new(), sweep).output().unwrap();

    assert_has(&String::from_utf8_lossy(&output.stderr), "add --all");
    assert_ne!(output.status.code(), Some(1));
}
