//! What a crash test may claim: about chance, repeated runs, and workers that it stops and starts.

use super::crashtest::{POSTGRES, REDIS, crashtest};
use super::{PYTHON, json};
use crate::support::assert_has;

fn crash_on_redis(flags: &str, before: &str, script: &str, exit: i32) -> String {
    let flags = format!("{REDIS} --faults crash {flags}");
    crashtest(&flags, before, script, exit).0
}

#[test]
fn half_of_a_repeated_job_does_not_pass() {
    let before = "r rpush vouchers a b c d";
    let redeem = "r lpop vouchers; r incrby balance 10";

    let text = crash_on_redis("--allow-repeats", before, redeem, 4);
    assert_has(&text, "right data at 1 of 2 points");
    assert_has(&text, "no number of whole runs leaves this state");
}

#[test]
fn skipped_id_passes_whichever_counter_gave_it() {
    let store = "r eval \"redis.call('set', KEYS[1], 'tea', unpack(ARGV)); redis.call('set', 'done', 1)\" 1";

    for (next_id, options) in [
        ("r hincrby ids order 1", ""),
        ("r -n 1 incr next", ""),
        ("r eval \"return redis.call('incr', 'next')\" 0", ""),
        ("r incr next", "ex 86400"),
    ] {
        let import = format!(r#"[ "$(r get done)" ] || {store} order:$({next_id}) {options}"#);

        let text = crash_on_redis("--only 'order:*'", ":", &import, 0);
        assert_has(&text, "the name of order:*");
    }
}

#[test]
fn second_order_fails_although_it_expires() {
    let import =
        r#"[ "$(r get done)" ] || { r set order:$(r incr next) tea ex 86400; r set done 1; }"#;

    let text = crash_on_redis("", ":", import, 1);
    assert_has(&text, "order:*: 1 value there twice");
}

#[test]
fn key_that_expires_soon_is_compared_if_both_runs_have_it() {
    for count in ["'incr', 'quota'", "'hincrby', 'quota', 'ann', 1"] {
        let charge =
            format!(r#"r eval "redis.call({count}); redis.call('expire', 'quota', 60)" 0"#);
        let script = format!(r#"[ "$(r get done)" ] || {{ {charge}; r set done 1; }}"#);

        assert_has(&crash_on_redis("", ":", &script, 1), "quota");
    }
}

#[test]
fn hash_that_has_lost_a_short_expiry_fails() {
    let script = r#"[ "$(r hsetnx cart ann tea)" = 0 ] || r expire cart 60"#;

    assert_has(
        &crash_on_redis("", ":", script, 1),
        "cart: the key never expires",
    );
}

#[test]
fn key_that_may_have_expired_is_named_and_no_finding() {
    let script = r#"[ -z "$(r set done 1 nx)" ] || r set cache 1 ex 60"#;

    assert_has(&crash_on_redis("", ":", script, 0), "cache (expires)");
}

#[test]
fn missing_key_fails_if_the_command_writes_only_keys_that_expire() {
    let script = r#"[ -z "$(r set done 1 nx ex 90)" ] || r set result 1 ex 90"#;

    assert_has(&crash_on_redis("", ":", script, 1), "result");
}

#[test]
fn position_of_a_consumer_group_is_compared() {
    let before = "r xadd jobs '*' a 1; r xgroup create jobs workers 0";
    let consume = "r xreadgroup group workers me noack streams jobs '>'";
    let script = format!(r#"[ -z "$(r set done 1 nx)" ] || {consume}"#);

    assert_has(&crash_on_redis("", before, &script, 1), "undelivered");
}

#[test]
fn cached_count_of_a_hyperloglog_is_not_compared() {
    let counts = r#"[ "$(r pfadd visitors ann)" = 0 ] || r pfcount visitors"#;
    let adds = r#"[ "$(r pfadd visitors ann)" = 0 ] || r pfadd visitors bob"#;

    crash_on_redis("", ":", counts, 0);
    crash_on_redis("", ":", adds, 1);
}

#[test]
fn failure_names_a_counter_that_other_values_follow() {
    let import = r#"[ "$(r get order)" ] || r set order $(r incr next)"#;

    let text = crash_on_redis("", ":", import, 1);
    assert_has(&text, "a gap in the counter next changes other values");
}

/// Sets `draw` to `rare` in the third and the eighth run that does the work, and otherwise to `usual`. The third is that
/// of the fault, and the eighth is the fifth further run without faults.
fn draw(usual: &str, rare: &str) -> String {
    format!("echo >> runs; case $(($(wc -l < runs))) in 3|8) draw={rare};; *) draw={usual};; esac")
}

#[test]
fn random_choice_of_a_key_is_no_finding() {
    let script = format!(
        r#"[ "$(r keys '*')" ] && exit; {}; r sadd group:$draw ann"#,
        draw("a", "b")
    );

    let (text, _) = crashtest(
        &format!("{REDIS} --jobs 1 --point 1:crash"),
        ":",
        &script,
        0,
    );
    assert_has(&text, "compared roughly: the name of group:*");
}

#[test]
fn random_first_word_of_a_line_is_no_finding() {
    let state = r#"--state 'redis-cli -u $REDIS_URL get order'"#;
    let script = format!(
        r#"[ "$(r get order)" ] && exit; {}; r set order "$draw-$$ ann 30""#,
        draw("7", "f")
    );

    let flags = format!("{REDIS} --jobs 1 --point 2:crash {state}");
    assert_has(&crashtest(&flags, ":", &script, 0).0, "compared: 1 line");
}

#[test]
fn rerun_that_refuses_finished_work_is_unknown_and_one_that_refuses_half_fails() {
    let import =
        r#"[ "$(r set a 1 nx)" ] || { echo 'Error: already imported'; exit 1; }; r set b 1"#;

    let report = json(&crash_on_redis("--json", ":", import, 1));
    assert_eq!(report["points"][0]["verdict"], "failed");
    assert_eq!(report["points"][1]["verdict"], "unknown");
}

#[test]
fn work_that_needs_one_more_start_is_unknown() {
    let requeue = "r rpoplpush doing todo";
    let work = r#"job=$(r rpoplpush todo doing); [ -z "$job" ] || r lmove doing done left left"#;
    let worker = |steps: [&str; 2], point: u32, exit| {
        let flags = format!("{REDIS} --stop-when-idle 800ms --point {point}:crash");
        let script = format!("{}; exec sleep 600", steps.join("; "));
        crashtest(&flags, "r rpush todo mail", &script, exit).0
    };

    assert_has(
        &worker([work, requeue], 1, 4),
        "right only after one more start",
    );
    assert_has(
        &worker([requeue, work], 2, 0),
        "we stopped the command whenever it was idle for 800ms",
    );
}

/// Takes a job, and then a lock that it never releases.
const LOCKING_WORKER: &str = "
import os, time, psycopg
db = psycopg.connect(os.environ['DATABASE_URL'])
while job := db.execute('select id from job where not done limit 1 for update skip locked').fetchone():
    db.execute('select pg_advisory_lock(1)')
    db.execute('update job set done = true where id = %s', job)
    db.commit()
db.commit()
time.sleep(600)
";

#[test]
fn worker_that_waits_for_a_lock_with_its_job_is_not_idle() {
    let flags = format!("{POSTGRES} --stop-when-idle 800ms --point 4:overlap");
    let before = "p 'create table job as select generate_series(1, 2) as id, false as done'";
    let worker = format!("exec {PYTHON} -c \"{LOCKING_WORKER}\"");

    assert_has(
        &crashtest(&flags, before, &worker, 4).0,
        "a copy waited for a lock until we stopped",
    );
}

#[test]
fn standby_that_waits_for_a_lock_passes_with_a_note() {
    let flags = format!("{POSTGRES} --stop-when-idle 800ms --point 2:overlap");
    let worker = r#"{ echo 'select pg_advisory_lock(1); create table if not exists done ();'; sleep 600; } | psql -Xq $DATABASE_URL"#;

    assert_has(
        &crashtest(&flags, ":", worker, 0).0,
        "a copy still waited for a lock when we stopped it",
    );
}

#[test]
fn data_that_is_never_read_is_named() {
    let before = r#"p 'select lo_create(0)' 'create table a (x int, y int, primary key (x, y))' \
            'create table b (x int, y int, foreign key (x, y) references a)' 'insert into b values (1, null)'
        r function load "$(printf '#!lua name=shop\nredis.register_function("one", function() return 1 end)')""#;
    let script = "p 'create table if not exists t ()'; r set a 1";

    let flags = format!("{POSTGRES} {REDIS} --point 2:crash");
    assert_has(
        &crashtest(&flags, before, script, 0).0,
        "not compared: b.x+y (where partly null), functions of Redis, large objects\n",
    );
}

#[test]
fn amount_at_the_start_of_a_line_is_no_id() {
    let state = r#"--state 'echo "$(redis-cli -u $REDIS_URL get charged) cents charged"'"#;
    let pays = r#"[ "$(r get paid)" ] || { r incrby charged 30; r set paid 1; }"#;

    assert_has(&crash_on_redis(state, ":", pays, 1), "60 cents charged");
}

#[test]
fn heartbeat_that_a_crash_leaves_is_not_taken_for_a_lasting_key() {
    let script = "r set worker-$$ alive ex 3600; r set invoice-1 paid ex 86400; r del worker-$$";

    assert_has(&crash_on_redis("", ":", script, 0), "(expires)");
}

#[test]
fn failure_that_a_later_run_without_faults_shows_is_withdrawn() {
    // The first three runs are those without faults. Each point then has a killed run and a rerun, and the first also
    // has nine further runs. The fifth run is the first rerun, and the fifteenth begins the second point.
    let script = "echo >> runs; case $(($(wc -l < runs))) in 5|15) echo 'Error: flaky'; exit 1;; esac; r set a 1; r set b 1";

    let text = crash_on_redis("--jobs 1", ":", script, 4);
    assert_has(&text, "a run without any fault failed like this too");
    assert_has(&text, "we repeated a run that failed before its fault");
}

#[test]
fn work_that_only_our_signal_finishes_is_unknown() {
    let take = "r lmove todo busy left left";
    let finish = "r lmove busy done left left";
    let worker =
        format!(r#"trap '{finish}; exit' TERM; [ -z "$({take})" ] || {finish}; sleep 600 & wait"#);

    let flags = format!("{REDIS} --stop-when-idle 800ms --point 1:crash");
    let (text, _) = crashtest(&flags, "r rpush todo mail", &worker, 4);
    assert_has(&text, "only after we began to stop the idle worker");
}
