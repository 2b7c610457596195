//! What a sweep may claim: on the user's own data, after a connection error, and after a retry.

use super::run;
use crate::support::{BINARY, Home, assert_has};

/// `r` runs a command of Redis, and `retry` runs it again after an error.
const CLIENT: &str = r#"r() { redis-cli -u "$REDIS_URL" "$@"; }; retry() { r "$@" || r "$@"; }; "#;
const RESET: &str = r#"--before 'redis-cli -u "$REDIS_URL" flushall'"#;

/// Sweeps `script` on a Redis that is the user's own to the sweep. `exports` sets further variables.
fn sweep_with(exports: &str, flags: &str, script: &str, exit: i32) -> String {
    let sweep = format!(
        r#"{exports} exec "$0" sweep -q --env REDIS_URL --faults reset {flags} -- sh -c "$1""#
    );
    let script = format!("{CLIENT}{script}");

    let up = "up -q --engine redis --nodes 1 --env REDIS_URL -- sh -c";
    let mut words = Vec::from_iter(up.split(' '));
    words.extend([&sweep, BINARY, &script]);
    run(&Home::new(), &words, exit).0
}

fn sweep(flags: &str, script: &str, exit: i32) -> String {
    sweep_with("", flags, script, exit)
}

#[test]
fn pass_says_that_an_earlier_run_can_hide_a_lost_write() {
    let loses_its_write = r#"r set city Lyon; [ "$(retry get city)" = Lyon ]"#;

    let text = sweep("", loses_its_write, 0);
    assert_has(&text, "note:  the data was not reset between the runs");

    let text = sweep(RESET, loses_its_write, 1);
    assert!(!text.contains("not reset"), "{text}");
}

#[test]
fn writes_of_only_the_first_run_are_named_and_need_another_write_for_a_pass() {
    let pays_once =
        r#"[ "$(retry exists paid)" = 1 ] || { retry incr charged; retry set paid 1; }"#;

    let text = sweep("", pays_once, 4);
    assert_has(
        &text,
        "no write was tried, because only the first run wrote (INCR charged, SET paid)",
    );

    let text = sweep("", &format!("retry set seen 1; {pays_once}"), 0);
    assert_has(
        &text,
        "only the first run made them (INCR charged, SET paid)",
    );
}

#[test]
fn failure_that_a_run_without_faults_shows_too_is_unknown() {
    // The two runs without faults take the whole stock.
    let takes_stock = r#"n=$(retry get taken); retry set taken $((n + 1))
        [ $((n)) -lt 2 ] || { echo the stock is empty; exit 1; }"#;

    let text = sweep("", takes_stock, 4);
    assert_has(
        &text,
        r#"without any fault, the command exited 1 after "the stock is empty" too"#,
    );
    assert_has(&text, "? request 2, SET taken");

    sweep(RESET, takes_stock, 0);
}

#[test]
fn doubled_write_fails_although_it_spoils_the_later_runs() {
    let counts = r#"retry incr n; [ "$(retry get n)" = 1 ] && retry del n"#;

    let text = sweep("--method INCR --at applied", counts, 1);
    assert_has(&text, "the client sent INCR n again");
}

#[test]
fn run_that_failed_before_its_fault_is_named_after_a_pass() {
    let fails_once =
        r#"echo >> runs; [ $(wc -l < runs) != 3 ] || { echo no luck; exit 1; }; retry set a 1"#;

    let text = sweep(&format!("{RESET} --at before"), fails_once, 0);
    assert_has(
        &text,
        r#"we repeated 1 run that failed before the fault (the command exited 1 after "no luck")"#,
    );
}

#[test]
fn silent_check_after_a_logged_error_is_no_giving_up() {
    let flags = format!("{RESET} --allow-giving-up --at before");
    let check = r#"[ "$(retry scard orders)" = 1 ]"#;

    let text = sweep(&flags, &format!("r sadd orders ann; {check}"), 4);
    assert_has(&text, "the command went on after a connection error");
    assert_has(&text, "? request 1, SADD orders");

    let text = sweep(&flags, &format!("r sadd orders ann || exit; {check}"), 0);
    assert_has(
        &text,
        "at 1 point, a connection error may hide another failure",
    );
}

#[test]
fn repeat_outranks_a_connection_error_only_if_it_doubled_something() {
    let flags = format!("{RESET} --allow-giving-up --at applied");
    let then_gives_up = |write: &str| format!("r {write} || {{ r {write} > /dev/null; exit 1; }}");

    assert_has(
        &sweep(&flags, &then_gives_up("set a 1"), 4),
        "the command went on",
    );
    assert_has(
        &sweep(&flags, &then_gives_up("incr a"), 1),
        "repeated a request that had taken effect",
    );
}

#[test]
fn ways_past_the_proxy_are_named() {
    let flags = format!("{RESET} --at before");
    let exports = r#"export REDIS_HOST=localhost REDIS_PORT=${REDIS_URL##*:};"#;

    let text = sweep_with(exports, &flags, "retry set a 1", 0);
    assert_has(&text, "add --env REDIS_HOST --env REDIS_PORT");
    assert!(!text.contains("directly"), "{text}");

    let from_a_file = "redis-cli -u $(cat address) incr n; retry set a 1";
    let text = sweep_with("echo $REDIS_URL > address;", &flags, from_a_file, 0);
    assert_has(&text, "1 connection reached the server directly");
}

#[test]
fn repeated_update_gets_a_note_or_a_warning() {
    let table = r#"psql -Xq "$DATABASE_URL" -c "create table doc as select '' as body""#;
    let twice = r#"for n in 1 2; do psql -Xq "$DATABASE_URL" -c "$0" && exit; done"#;

    for (length, expected) in [
        (
            1,
            "sent a write again that looks idempotent, such as UPDATE doc",
        ),
        // The proxy does not read the end of this statement.
        (20_000, "took effect twice"),
    ] {
        let update = format!("update doc set body = '{}'", "x".repeat(length));
        let flags = "sweep --engine postgres --env DATABASE_URL --point 2:applied:reset --before";

        let mut words = Vec::from_iter(flags.split(' '));
        words.extend([table, "--", "sh", "-c", twice, &update]);
        assert_has(&run(&Home::new(), &words, 0).0, expected);
    }
}

const REPEAT_WARNING: &str = "taken effect twice";

#[test]
fn redis_tells_which_repeated_commands_are_reads() {
    let reads = "retry geodist places a b; retry zunion 1 a; retry object encoding a; retry time";
    let text = sweep("--at applied", reads, 0);
    assert!(!text.contains(REPEAT_WARNING), "{text}");

    // Only its subcommands have flags.
    let write = "retry xgroup createconsumer jobs workers ann";
    let script = format!("r xgroup create jobs workers 0 mkstream; {write}");
    let text = sweep(
        &format!("{RESET} --at applied --key createconsumer"),
        &script,
        0,
    );
    assert_has(&text, REPEAT_WARNING);
}

/// Sweeps a repeated read by a user that has these `rights`, on a server that demands a login.
fn sweep_as_user(rights: &str) -> String {
    let admin = r#"redis-cli -u "$REDIS_URL" acl setuser"#;
    let locks = format!("{admin} shop on '>letmein' '~*' {rights}; {admin} default off;");
    let read = "retry --user shop --pass letmein geodist places a b";

    sweep_with(&locks, "--at applied --method GEODIST", read, 0)
}

#[test]
fn question_to_redis_uses_the_login_of_the_client() {
    let text = sweep_as_user("+@all");

    assert!(!text.contains(REPEAT_WARNING), "{text}");
    assert!(!text.contains("COMMAND INFO"), "{text}");
}

#[test]
fn redis_that_refuses_to_describe_its_commands_is_named() {
    assert_has(&sweep_as_user("+@all -command"), "allows COMMAND INFO");
}
