//! What `cluster crashtest` compares, and the options for real applications: one quick case of each.

use super::crashtest::{POSTGRES, REDIS, crashtest};
use super::{PYTHON, file, json, run};
use crate::support::{Home, assert_has};

/// Returns a script that records `step` as done before it does it.
fn after_its_guard(step: &str) -> String {
    format!(
        "[ -z \"$(p 'insert into done values (1) on conflict do nothing returning 1')\" ] || p {step}"
    )
}

#[test]
fn lost_steps_show_in_the_schema_the_sequences_and_varying_values() {
    let before = "p 'create role app; create table done (n int unique); create table t (id serial, hash text, at timestamp default now())' \
                  'insert into t values (1)' 'create function fee() returns int language sql return 1'";
    let step = "'grant select on t to app' \"alter role app login password 'hunter22'\" \"alter database postgres set lock_timeout = '50s'\" \
                'create or replace function fee() returns int language sql return 2' \"select setval('t_id_seq', 1)\" \
                'update t set hash = md5(random()::text), at = now()'";
    let (report, _) = crashtest(
        &format!("{POSTGRES} --point 2:crash --json"),
        before,
        &after_its_guard(step),
        1,
    );
    let report = json(&report);
    let differences = report["failures"][0]["differences"].to_string();
    for part in [
        "hash is null",
        "; at is",
        "GRANT SELECT",
        "sequence of t",
        "LOGIN",
    ] {
        assert_has(&differences, part);
    }
    assert!(!differences.contains("SCRAM"), "{differences}");
    assert_eq!(report["notCompared"], json("[]"));
    assert_eq!(
        (&report["compared"]["tables"], &report["compared"]["rows"]),
        (&2.into(), &2.into())
    );
}

#[test]
fn id_that_is_appended_twice_fails_beside_a_slug_of_any_length() {
    let before = "p 'create table orders (charges uuid[], slug text, paid bool)' \"insert into orders values ('{}', '', false)\"";
    let script = "p 'update orders set charges = charges || gen_random_uuid(), slug = left(md5(random()::text), 8 + (random() * 24)::int) where not paid' \
                  'update orders set paid = true'";
    let (text, _) = crashtest(&format!("{POSTGRES} --point 2:crash"), before, script, 1);

    assert_has(
        &text,
        "orders.charges: the number of elements in a value is 2, and 1 without faults",
    );
    assert_has(&text, "add: --ignore orders.charges\n");
}

/// Replaces the key `token` by a random text that is 32 characters longer, as an encryption would.
const ENCRYPT: &str =
    r#"r set token "x$(r get token)$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n' | cut -c2-)""#;

#[test]
fn token_that_is_encrypted_twice_does_not_pass() {
    let flags = format!("{REDIS} --faults crash");
    let before = "r set token alpha";

    let guarded = format!(r#"[ "$(r get done)" ] || {{ {ENCRYPT}; r set done 1; }}"#);
    let (text, _) = crashtest(&flags, before, &guarded, 1);
    assert_has(
        &text,
        "token: the length of a value is 69, and 37 without faults",
    );

    let (text, _) = crashtest(&flags, before, ENCRYPT, 4);
    assert_has(&text, "add --allow-repeats");
    crashtest(&format!("{flags} --allow-repeats"), before, ENCRYPT, 0);
}

#[test]
fn size_that_differs_by_chance_raises_no_alarm() {
    // The file `runs` counts the slugs. The first two come from runs without faults, and the third from the fault. After
    // that, the even ones come from runs without faults, and the odd ones from the fault.
    for long_slugs in ["3", "3|5|7|9|11|13", "3|5|7|9|11|13|14|15"] {
        let script = format!(
            r#"[ "$(r get slug)" ] && exit 0; echo >> runs; n=$(($(wc -l < runs)))
            case $n in {long_slugs}) r set slug "slug-$n and-more-$n";; *) r set slug slug-$n;; esac"#
        );
        crashtest(
            &format!("{REDIS} --jobs 1 --point 2:crash"),
            ":",
            &script,
            0,
        );
    }
}

#[test]
fn cancelled_index_stays_invalid_unless_the_rerun_drops_it() {
    let (flags, before) = (
        format!("{POSTGRES} --faults cancel"),
        "p 'create table t (n int)'",
    );
    let create = "'create index concurrently if not exists t_n on t (n)'";
    let (text, _) = crashtest(&flags, before, &format!("p {create}"), 1);
    assert_has(&text, "we cancelled request 2, CREATE INDEX CONCURRENTLY");
    assert_has(&text, "INVALID");
    crashtest(
        &flags,
        before,
        &format!("p 'drop index concurrently if exists t_n' {create}"),
        0,
    );
}

#[test]
fn repeated_work_is_unknown_until_the_user_decides() {
    let with = |flags: &str, exit| {
        crashtest(
            &format!("{REDIS} --faults crash {flags}"),
            "r set n 0",
            "r incrby n 100",
            exit,
        )
        .0
    };
    let text = with("", 4);
    assert_has(&text, "n: value is 200, and 100 without faults");
    assert_has(&text, "add --allow-repeats");
    assert!(!text.contains("--ignore"), "{text}");
    with("--allow-repeats", 0);
    assert_has(
        &with("--check '[ $(redis-cli -u $REDIS_URL get n) = 100 ]'", 1),
        "but the check fails",
    );
    with("--check '[ $(redis-cli -u $REDIS_URL get n) -ge 100 ]'", 0);
}

#[test]
fn log_of_runs_gets_the_option_that_leaves_it_out() {
    let flags = format!("{POSTGRES} --point 3:crash");
    let before = "p 'create table item (done bool); insert into item values (false)'";
    let script = "p 'create table if not exists job_run (id serial, at timestamptz default now())' \
                  'insert into job_run default values' 'update item set done = true'";

    let (text, _) = crashtest(&flags, before, script, 4);
    assert_has(&text, "add --ignore job_run");
    crashtest(&format!("{flags} --ignore job_run"), before, script, 0);
}

#[test]
fn lost_expiry_fails_but_a_lock_that_remains_does_not() {
    let flags = format!("{REDIS} --faults crash");
    let (text, _) = crashtest(
        &flags,
        ":",
        r#"[ -z "$(r set token a nx)" ] || r expire token 3600"#,
        1,
    );
    assert_has(&text, "token: the key never expires");
    let (text, _) = crashtest(
        &flags,
        ":",
        "r set lock:$$ 1 ex 3600; r sadd done a; r del lock:$$",
        0,
    );
    assert_has(&text, "not compared: lock:* (expires)");
}

#[test]
fn check_before_a_lock_is_found_and_a_copy_that_polls_passes() {
    let flags = format!("{REDIS} --faults overlap");
    let (check, work) = (
        r#"[ "$(r get done)" ] && exit 0"#,
        "r incr n; r set done 1; r del lock",
    );
    let script = format!(r#"{check}; r ping; [ "$(r set lock 1 nx)" ] || exit 0; {work}"#);
    assert_has(
        &crashtest(&flags, ":", &script, 1).0,
        "after request 1, GET done",
    );
    let script = format!(
        r#"until [ "$(r set lock 1 nx)" ]; do sleep 0.1; done; [ "$(r get done)" ] || {{ {work}; }}; r del lock"#
    );
    let (text, _) = crashtest(&format!("{REDIS} --point 1:overlap"), ":", &script, 0);
    assert_has(&text, "not covered: races inside one request");
}

#[test]
fn second_copy_that_neither_ends_nor_waits_leaves_the_point_unknown() {
    let script = "if mkdir lock 2>/dev/null; then r set a 1; rmdir lock; else while [ -d lock ]; do sleep 0.1; done; fi";
    let (text, _) = crashtest(
        &format!("{REDIS} --jobs 1 --timeout 4s --point 1:overlap"),
        ":",
        script,
        4,
    );
    assert_has(&text, "neither ended nor showed that it waits");
}

#[test]
fn every_copy_fails_a_copy_that_is_otherwise_a_note() {
    let script = r#"[ "$(r get done)" ] && exit 0; [ "$(r set done 1 nx)" ] || { echo 'Error: taken'; exit 3; }"#;
    let with = |flag: &str, exit| {
        crashtest(
            &format!("{REDIS} --point 1:overlap {flag}"),
            ":",
            script,
            exit,
        )
        .0
    };
    assert_has(&with("", 0), "but a copy failed");
    assert_has(
        &with("--every-copy", 1),
        "in one copy, the command exited 3",
    );
}

#[test]
fn statement_that_works_is_not_idle() {
    let script = "p 'select pg_sleep(2)' 'create table if not exists t ()'; exec sleep 600";
    let (text, _) = crashtest(
        &format!("{POSTGRES} --stop-when-idle 600ms --point 3:crash"),
        ":",
        script,
        0,
    );
    assert_has(&text, "(3 requests, 1 commit)");
}

#[test]
fn server_ends_when_it_listens_and_its_later_requests_do_not_count() {
    let serve = "import os, socket; port = socket.create_server(('127.0.0.1', 0)); os.system('redis-cli -u $REDIS_URL incr served'); port.accept()";
    let script = format!(
        "r set migrated 1; exec {PYTHON} -c \"{}\"",
        serve.replace('$', "\\$")
    );
    let (text, _) = crashtest(&format!("{REDIS} --stop-when-listening"), ":", &script, 0);
    assert_has(&text, "compared: 1 key or field");
    assert_has(&text, "1 commit)");
}

#[test]
fn one_cause_is_one_entry_and_shards_and_accept_split_it() {
    let script = r#"for key in a b c; do [ "$(r sadd done $key)" = 0 ] || r set $key 1; done"#;
    let with = |flags: &str, exit| {
        json(
            &crashtest(
                &format!("{REDIS} --json --faults crash {flags}"),
                ":",
                script,
                exit,
            )
            .0,
        )
    };
    let all = with("", 1);
    assert_eq!(all["failures"].as_array().unwrap().len(), 1);
    assert_eq!(all["failures"][0]["alsoIn"], json(r#"["b", "c"]"#));
    assert_eq!(
        with("--shard 1/2", 1)["failures"][0]["points"],
        all["failures"][0]["points"]
    );
    assert_eq!(
        with("--shard 2/2", 0)["points"].as_array().unwrap().len(),
        3
    );
    assert_eq!(with("--accept 'a: 1 value'", 1)["accepted"], 1);
    assert_has(
        &with("--accept missing", 0)["notes"][0].to_string(),
        "at 3 points",
    );
}

#[test]
#[ignore = "takes a minute"]
fn large_value_is_compared_at_length() {
    let script =
        "p \"create table if not exists file as select repeat('x', 17000000)::bytea as body\"";
    crashtest(&format!("{POSTGRES} --faults crash"), ":", script, 0);
}

#[test]
#[ignore = "takes a minute"]
fn each_small_program_gets_its_verdict_at_length() {
    let programs = file("crashes/small_programs.py");
    let list = std::process::Command::new(PYTHON)
        .arg(&programs)
        .output()
        .unwrap();
    let list = String::from_utf8(list.stdout).unwrap();
    assert_eq!(list.lines().count(), 52);
    for line in list.lines() {
        let (name, flags) = line.split_once(' ').unwrap();
        let exit = match name {
            "w_one_commit" | "w_guard_typo" | "c_batch_limit" | "c_batch_number" => 4,
            "w_list_order" | "w_commit_in_one_request" | "w_where_not_exists" => 0,
            _ => i32::from(name.starts_with("w_")),
        };
        let before = format!("{PYTHON} {programs} {name} setup");
        let mut words = vec!["crashtest", "--before", &before];
        words.extend(
            flags
                .split_whitespace()
                .chain(["--", PYTHON, &programs, name, "run"]),
        );
        run(&Home::new(), &words, exit);
    }
}
