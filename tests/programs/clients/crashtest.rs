//! `cluster crashtest` against real servers: one quick case of each fault, subject and finding.
//!
//! `crashes/cases.toml` has the series with real migration tools and queues.

use super::{PYTHON, file, json, run};
use crate::support::{Home, assert_has};

pub(super) const POSTGRES: &str = "--engine postgres --env DATABASE_URL";
pub(super) const REDIS: &str = "--engine redis --env REDIS_URL";

/// `r` runs a command of Redis, and `p` runs each of its arguments as a statement on one connection.
const CLIENTS: &str = r#"r() { redis-cli -u "$REDIS_URL" "$@"; }
p() { for sql; do set -- "$@" -c "$sql"; shift; done; psql -XqAt -v ON_ERROR_STOP=1 "$DATABASE_URL" "$@"; }; "#;

fn crashtest_in(
    home: &Home,
    flags: &str,
    before: &str,
    script: &str,
    exit: i32,
) -> (String, String) {
    let [before, script] = [before, script].map(|line| format!("{CLIENTS}{line}"));
    let flags = shlex::split(flags).unwrap();
    let mut words = vec!["crashtest", "--before", &before];
    words.extend(flags.iter().map(String::as_str));
    words.extend(["--", "sh", "-c", &script]);
    run(home, &words, exit)
}

pub(super) fn crashtest(flags: &str, before: &str, script: &str, exit: i32) -> (String, String) {
    crashtest_in(&Home::new(), flags, before, script, exit)
}

#[test]
fn overlap_doubles_a_migration_that_a_crash_leaves_right() {
    let before = "p 'create table account (id serial, name text, balance int); create table applied (name text)' \
                  \"insert into account (name, balance) values ('ann', 1)\"";
    let script = "[ \"$(p 'select count(*) from applied')\" != 0 ] || \
                  p begin 'update account set balance = 100 * balance' \"insert into applied values ('cents')\" commit";
    let home = Home::new();
    let (text, _) = crashtest_in(
        &home,
        &format!("{POSTGRES} --junit out.xml"),
        before,
        script,
        1,
    );
    assert_has(
        &text,
        "FAILED: wrong data at 4 of 7 points (7 requests, 1 commit)",
    );
    assert_has(&text, "; both exited 0");
    assert_has(
        &text,
        r#"account (name = "ann"): balance is 10000, and 100 without faults"#,
    );
    assert_has(&text, r#"applied: 1 row there twice (name = "cents")"#);
    assert_has(&text, "add: --ignore account.balance --ignore applied");
    assert_has(&text, "compared roughly: account.id");
    assert!(!text.contains("killed"), "{text}");
    let junit = std::fs::read_to_string(home.path().join("out.xml")).unwrap();
    assert_has(&junit, r#"tests="7" failures="4" errors="0""#);
}

#[test]
fn write_inside_a_function_is_a_point_and_its_rerun_fails() {
    let before =
        "p \"create function build() returns void language sql as 'create table t (n int)'\"";
    let script =
        "[ \"$(p \"select to_regclass('done')\")\" ] || p 'select build()' 'create table done ()'";
    let (report, _) = crashtest(
        &format!("{POSTGRES} --faults crash --json"),
        before,
        script,
        1,
    );
    let report = json(&report);
    assert_eq!(
        (&report["commits"], &report["failures"][0]["kind"]),
        (&2.into(), &"rerun-fails".into())
    );
    assert_eq!(report["failures"][0]["points"], json(r#"["4:crash"]"#));
    assert_has(
        &report["failures"][0]["output"].to_string(),
        "already exists",
    );
}

#[test]
fn ids_tokens_and_times_raise_no_alarm_but_an_old_date_does() {
    let (schema, script) = (
        file("crashes/import-script/schema.sql"),
        file("crashes/import-script/load.py"),
    );
    let import = |variant: &str, exit| {
        let (before, script) = (
            format!("psql -Xq $DATABASE_URL -f {schema}"),
            format!("{PYTHON} {script} {variant}"),
        );
        crashtest(
            &format!("{POSTGRES} --faults crash"),
            &before,
            &script,
            exit,
        )
        .0
    };
    assert_has(
        &import("loose", 0),
        "compared roughly: audit.object_id, customer.created, customer.id, customer.token, invoice.id",
    );
    assert_has(&import("append", 4), "the command is not idempotent");
    assert_has(
        &import("due", 1),
        r#"plan (name = "gold"): due is "2020-04-01 00:00:00+00", and "2020-03-01"#,
    );
}

#[test]
fn gaps_in_sequences_expose_ids_and_hide_no_column() {
    let flags = format!("{POSTGRES} --faults crash");
    let before = "p 'create table t (id serial, cents int); insert into t (cents) values (1); create sequence s increment 50' 'create table u (id int, n int unique)'";
    let own_ids =
        "p begin \"insert into u values (nextval('s'), 1) on conflict do nothing\" commit";
    assert_has(
        &crashtest(&flags, before, own_ids, 0).0,
        "compared roughly: t.id, u.id",
    );
    let fixed_id = "p 'insert into t (cents) select 1 where 1 = (select count(*) from t)' \
                    'update t set cents = 100 * cents where id = 2 and not exists (select from u)' \
                    'insert into u values (1, 1) on conflict do nothing'";
    assert_has(
        &crashtest(&flags, before, fixed_id, 1).0,
        "cents is 10000, and 100 without faults",
    );
}

#[test]
fn no_run_sees_what_an_earlier_one_left_outside_the_data() {
    let slot = "[ \"$(p \"select to_regclass('t')\")\" ] || p \"create table t (); select pg_create_physical_replication_slot('s')\"";
    crashtest(&format!("{POSTGRES} --faults crash"), ":", slot, 0);
}

#[test]
fn random_value_of_a_rerun_is_noise_but_a_missing_consumer_group_is_not() {
    let flags = format!("{REDIS} --faults crash");
    crashtest(
        &format!("{flags} --allow-repeats"),
        ":",
        r#"r set done 1; [ "$(r set by first nx)" ] || r set by $$"#,
        0,
    );
    let stream = "[ $(r exists events) = 1 ] || { r xadd events '*' a 1; r xgroup create events workers 0; }";
    assert_has(
        &crashtest(&flags, ":", stream, 1).0,
        r#"events.groups: 1 value missing (group = "workers", pending = 0, undelivered = 1)"#,
    );
}

#[test]
fn job_after_a_commit_is_lost_unless_it_goes_through_an_outbox() {
    let script = format!("{PYTHON} {}", file("crashes/checkout/checkout.py"));
    let checkout = |way: &str, exit| {
        let flags = format!("{POSTGRES} {REDIS} --faults crash");
        crashtest(
            &flags,
            &format!("{script} setup"),
            &format!("{script} {way}"),
            exit,
        )
        .0
    };
    let text = checkout("direct", 1);
    assert_has(&text, r#"ship: 1 value missing (value = "A-1")"#);
    assert_has(
        &text,
        &format!("again: cluster crashtest {POSTGRES} {REDIS} --before"),
    );
    assert_has(&checkout("outbox", 0), "PASSED");
}

#[test]
fn worker_that_never_exits_is_stopped_and_its_popped_job_is_not_done() {
    let worker =
        r#"while :; do job=$(r lpop jobs); [ "$job" ] && r rpush done $job || sleep 0.1; done"#;
    let flags = format!("{REDIS} --stop-when-idle 1s --settle 100ms --point 1:crash");
    let (text, _) = crashtest(&flags, "r rpush jobs a", worker, 1);
    assert_has(
        &text,
        "LPOP jobs; the rerun succeeded, but work is not done after 100ms",
    );
    assert_has(&text, "raise --settle");
}

#[test]
fn settle_waits_for_a_lock_that_expires() {
    let script = r#"[ "$(r set lock 1 nx px $LEASE)" ] || exit 0; r sadd done a; r del lock"#;
    let flags = format!("{REDIS} --point 1:crash");
    let (text, _) = crashtest(&flags, ":", &format!("LEASE=600000; {script}"), 1);
    assert_has(&text, "add --settle");
    let (text, _) = crashtest(
        &format!("{flags} --settle 600ms"),
        ":",
        &format!("LEASE=500; {script}"),
        0,
    );
    assert_has(&text, "PASSED: right data at 1 of 1 point");
}

#[test]
fn rerun_that_waits_for_a_dead_owner_hangs() {
    let script = r#"until [ "$(r set lock 1 nx)" ]; do sleep 0.2; done; r sadd done a; r del lock"#;
    let (text, _) = crashtest(
        &format!("{REDIS} --point 1:crash --timeout 5s"),
        ":",
        script,
        1,
    );
    assert_has(&text, "in the rerun, the command did not end within 5s");
}

#[test]
fn timeout_of_the_client_is_not_blamed_on_the_overlap() {
    // The second copy outlasts the timeout, because it waits for the first. That one then counts again.
    let script = r#"if [ "$(r set owner 1 nx)" ]; then timeout 2 redis-cli -u $REDIS_URL incr n || r incr n; r set done 1
                    else until [ "$(r get done)" ]; do sleep 0.1; done; fi; sleep 1"#;
    let (text, _) = crashtest(&format!("{REDIS} --point 2:overlap"), ":", script, 4);
    assert_has(&text, "outlasted a timeout of the client");
}

#[test]
fn state_command_judges_any_store() {
    let flags =
        "--up '--nodes 1' --state 'curl -s $CLUSTER_URLS/key/a $CLUSTER_URLS/key/b' --faults crash";
    let script = "URL=$CLUSTER_URLS; curl -sf $URL/key/a || { curl -sf -X PUT -d 1 $URL/key/a && curl -sf -X PUT -d 2 $URL/key/b; }";
    let (text, _) = crashtest(flags, ":", script, 1);
    assert_has(&text, "FAILED: wrong data at 1 of 3 points (3 requests)");
    assert_has(&text, "after request 2, PUT a");
}

#[test]
fn crash_test_that_can_see_nothing_is_unknown() {
    let error = |flags: &str, script| crashtest(&format!("{REDIS} {flags}"), ":", script, 4).1;
    assert_has(&error("", "true"), "the command sent no request to redis");
    assert_has(
        &error("", "r set a:$$ 1 ex 60"),
        "changes nothing that is compared",
    );
    assert_has(
        &error("--ignore a", "r set a 1"),
        "changes nothing that is compared",
    );
    assert_has(
        &error("", "r set a 1; false"),
        "without any fault, the command exited 1",
    );
    let (text, _) = crashtest(&format!("{REDIS} --budget 1ms"), ":", "r set a 1", 4);
    assert_has(
        &text,
        "0 of 0 points (1 request, 1 commit); 2 points not tried",
    );
    // Only the first run sends the second request.
    let once = "r set a 1; if mkdir first; then r incrby b 1; else r set b 1; fi";
    assert_has(
        &crashtest(&format!("{REDIS} --point 2:crash"), ":", once, 4).0,
        "did not come again",
    );
}

#[test]
fn own_server_and_unreadable_store_are_refused() {
    let error = |flags| crashtest(flags, ":", "true", 2).1;
    for flags in ["--env DATABASE_URL", "--server redis://127.0.0.1:1"] {
        assert_has(&error(flags), "pg_dump --schema-only");
    }
    assert_has(&error("--engine etcd"), "--state");
    assert_has(
        &error("--engine postgres --engine redis --env REDIS_URL"),
        "each needs an --env",
    );
}
