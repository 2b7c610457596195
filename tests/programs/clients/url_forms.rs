//! Each command gets the URL of a new PostgreSQL server in a form that it accepts.

use std::os::unix::net::UnixListener;

use crate::support::{Home, TIMEOUT, assert_has, cluster_in};

const CRASHTEST: &str = "crashtest --engine postgres --env DATABASE_URL --faults crash --jobs 1";
const SWEEP: &str = "sweep --engine postgres --env DATABASE_URL --point 1:before:reset";
const PRISMA: &str = "postgresql://app@localhost/shop?schema=app";
const ASYNCPG: &str = "postgresql+asyncpg://app@localhost/shop";

const CREATE: &str = "-Xqc 'create table item as select false as done'";
const UPDATE: &str = "-Xqc 'update item set done = true'";

/// Runs `cluster`, and returns all its output. A socket of the test is the default server of `psql`, and must stay unused.
fn run(url: &str, flags: &str, helpers: &[&str], script: &str, exit: i32) -> String {
    let home = Home::new();
    let default_server = UnixListener::bind(home.path().join(".s.PGSQL.5432")).unwrap();
    default_server.set_nonblocking(true).unwrap();

    let mut words = Vec::from_iter(flags.split(' '));
    words.extend(["--keep-env", "PGHOST"]);
    words.extend(helpers);
    words.extend(["--", "sh", "-c", script]);
    let output = cluster_in(home.path(), &words)
        .env("DATABASE_URL", url)
        .env("PGHOST", home.path())
        .env("PGPORT", "5432")
        .env("PGCONNECT_TIMEOUT", "10")
        .current_dir(home.path())
        .timeout(5 * TIMEOUT)
        .output()
        .unwrap();

    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(default_server.accept().is_err(), "{text}");
    assert_eq!(output.status.code(), Some(exit), "{text}");
    text
}

fn psql(arguments: &str) -> String {
    format!("psql $DATABASE_URL {arguments}")
}

/// Stands for a driver that works only if its URL has `part`.
fn needing(part: &str, arguments: &str) -> String {
    format!("case $DATABASE_URL in *{part}*) psql $CLUSTER_URLS {arguments};; *) exit 9;; esac")
}

#[test]
fn psql_prepares_and_reads_the_data_of_a_command_that_needs_the_users_form() {
    let state = psql("-XAtc 'table item' | sort");
    let helpers = ["--before", &psql(CREATE), "--state", &state];
    let url = "postgresql://app@localhost/shop?schema=public";

    let text = run(url, CRASHTEST, &helpers, &needing("=public", UPDATE), 0);
    assert!(!text.contains("begin again"), "{text}");
}

#[test]
fn helper_that_needs_the_users_form_gets_it_on_a_new_server() {
    let before = format!("psql $CLUSTER_URLS {CREATE} && {}", needing("+asyncpg", ""));

    run(ASYNCPG, CRASHTEST, &["--before", &before], &psql(UPDATE), 0);
}

#[test]
fn schema_of_the_user_comes_first_and_psql_then_gets_the_plain_url() {
    let check = psql("-XAtc 'table item' | grep t");
    let helpers = ["--before", &psql(CREATE), "--check", &check];

    let text = run(PRISMA, CRASHTEST, &helpers, &needing("=app", UPDATE), 0);
    assert_has(&text, "another form of its URL");
}

#[test]
fn sweep_finds_the_forms_too() {
    let helpers = ["--before", &psql(CREATE)];
    let retrying = format!("{0} || {0}", psql(UPDATE));

    run(PRISMA, SWEEP, &helpers, &retrying, 0);
}

#[test]
fn broken_helper_shows_its_own_error_and_keeps_the_default_server_for_its_own_use() {
    let broken = psql("-Xc 'table missing'");
    let before = format!("[ -S $PGHOST/.s.PGSQL.$PGPORT ] && {broken}");

    let text = run(ASYNCPG, CRASHTEST, &["--before", &before], "true", 4);
    assert_has(&text, "relation \"missing\" does not exist");
    assert_has(&text, "with your form of the URL instead");
}

#[test]
fn only_a_driver_that_requires_tls_is_told_to_do_without() {
    let before = format!("[ $DATABASE_URL = $CLUSTER_URLS ] && {}", psql(CREATE));
    let like_lib_pq = format!(
        "case $DATABASE_URL in *sslmode=disable) {};; *) echo 'pq: SSL is not enabled on the server'; exit 2;; esac",
        psql(UPDATE)
    );

    run("", CRASHTEST, &["--before", &before], &like_lib_pq, 0);
}

#[test]
fn command_of_up_runs_again_only_if_it_has_failed_without_a_connection() {
    const AGAIN: &str = "runs again, with the plain URL";
    let up = "up --engine postgres --env DATABASE_URL";

    assert_has(&run(ASYNCPG, up, &[], &psql(CREATE), 0), AGAIN);

    let failing = needing("+asyncpg", "-Xc 'table missing'");
    let text = run(ASYNCPG, up, &[], &failing, 1);
    assert!(!text.contains(AGAIN), "{text}");
}

#[test]
fn command_of_chaos_gets_the_plain_url_too() {
    let chaos = "chaos --engine postgres --env DATABASE_URL --clients 0 --for 1s";
    // A fault could break a connection, so this command opens none, and gets no verdict.
    let script = "[ $DATABASE_URL = $CLUSTER_URLS ] && echo plain | tr a-z A-Z";

    assert_has(&run(PRISMA, chaos, &[], script, 4), "PLAIN");
}

#[test]
fn check_that_hides_the_refusal_of_psql_still_finds_the_bug() {
    let check = format!("test -z \"$({})\"", psql("-XAtc 'table item offset 2'"));
    let helpers = [
        "--before",
        &format!("{} | cat", psql(CREATE)),
        "--check",
        &check,
    ];
    let insert = needing("=app", "-Xqc 'insert into item values (true)'");

    run(PRISMA, CRASHTEST, &helpers, &insert, 1);
}
