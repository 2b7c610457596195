//! Redis with Sentinel, through the commands and through `redis-cli`.

use std::process::Command;

use predicates::str::contains;

use crate::support::{Up, await_that};

fn redis_cli(up: &Up, node: usize, arguments: &[&str]) -> String {
    let output = Command::new("redis-cli")
        .args(["-u", &up.url(node)])
        .args(arguments)
        .output()
        .unwrap();
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn single_node(arguments: &[&str]) -> Up {
    Up::start(&[&["--engine", "redis", "--nodes", "1"], arguments].concat())
}

/// Returns the code and the message of a command that must fail.
pub fn error_of(up: &Up, arguments: &[&str]) -> (String, String) {
    let failure = up.run(arguments).arg("--json").assert().failure();
    let stderr = String::from_utf8_lossy(&failure.get_output().stderr);
    let error: serde_json::Value = serde_json::from_str(stderr.lines().last().unwrap()).unwrap();
    let field = |name| error["error"][name].as_str().unwrap().to_owned();
    (field("code"), field("message"))
}

#[test]
fn failover_loses_the_write_of_the_isolated_master() {
    let up = Up::start(&["--engine", "redis"]);
    up.says(&["put", "name", "Alice"]);
    for node in [2, 3] {
        await_that("the copy", || {
            redis_cli(&up, node, &["GET", "name"]) == "Alice"
        });
    }
    for refused in [
        ["put", "name", "Bob", "--to", "node-2"].as_slice(),
        &["put", "name", "Bob", "--to", "node-2", "--if-absent"],
        &["get", "name", "--from", "node-2", "--consistency", "leader"],
    ] {
        up.run(refused)
            .assert()
            .failure()
            .stderr(contains("node-1"));
    }

    up.says(&["isolate", "node-1"]);
    up.says(&["put", "name", "Bob", "--to", "node-1"]);
    await_that("a new epoch", || {
        up.json(&["status", "--json"])["term"].as_u64() > Some(0)
    });
    assert_eq!(redis_cli(&up, 1, &["GET", "name"]), "Bob");

    // Two nodes lead, and `--from leader` takes the old one if the new one answers late.
    let status = up.json(&["status", "--json"]);
    let leader = status["leader"].as_str().unwrap();
    assert_eq!(up.says(&["get", "name", "--from", leader]), "Alice");

    // A master that returns as a replica of node-1, which replicates from it, would leave no master at all.
    up.says(&["kill", leader, "--wipe"]);
    up.says(&["revive", leader]);
    let number = leader["node-".len()..].parse().unwrap();
    assert!(redis_cli(&up, number, &["ROLE"]).starts_with("master"));
    assert_eq!(redis_cli(&up, number, &["DBSIZE"]), "0");
}

#[test]
fn refusals_and_closed_connections_leave_no_outcome_unknown() {
    let up = single_node(&["--set", "min-replicas-to-write 1"]);
    let put = ["put", "k", "1", "--to", "node-1"];
    let assert_refused = |reason| {
        for condition in [[].as_slice(), &["--if-absent"]] {
            let (code, message) = error_of(&up, &[&put, condition].concat());
            assert!(
                code != "outcome-unknown" && message.contains(reason),
                "{code}: {message}"
            );
        }
    };
    assert_refused("NOREPLICAS");
    redis_cli(&up, 1, &["CONFIG", "SET", "min-replicas-to-write", "0"]);
    redis_cli(&up, 1, &["CONFIG", "SET", "maxmemory", "1"]);
    assert_refused("OOM");
    redis_cli(&up, 1, &["CONFIG", "SET", "maxmemory", "0"]);
    up.says(&put);
    redis_cli(&up, 1, &["CLIENT", "KILL", "TYPE", "normal"]);
    up.says(&put);
}

#[test]
fn late_reply_reaches_no_other_request() {
    let up = single_node(&[]);
    up.says(&["put", "a", "1"]);
    redis_cli(&up, 1, &["CLIENT", "PAUSE", "60000", "WRITE"]);
    let (code, _) = error_of(&up, &["put", "b", "2", "--to", "node-1", "--timeout", "1s"]);
    assert_eq!(code, "outcome-unknown");
    redis_cli(&up, 1, &["CLIENT", "UNPAUSE"]);
    assert_eq!(up.says(&["get", "a"]), "1");
}

#[test]
fn one_of_several_conditional_writes_wins() {
    let up = single_node(&[]);
    up.says(&["put", "k", "0", "--if-absent"]);
    up.run(&["put", "k", "9", "--if-absent"]).assert().failure();
    let version = up.says(&["get", "k", "--only-version"]);
    let put = |value| {
        up.run(&["put", "k", value, "--if-version", &version])
            .ok()
            .map(|_| value)
            .ok()
    };
    let winners: Vec<_> = std::thread::scope(|scope| {
        let writers = ["1", "2", "3", "4"].map(|value| scope.spawn(move || put(value)));
        writers
            .into_iter()
            .filter_map(|writer| writer.join().unwrap())
            .collect()
    });
    assert_eq!(winners, [up.says(&["get", "k"])]);
    up.run(&["delete", "k", "--if-version", &version])
        .assert()
        .failure();
    up.says(&[
        "delete",
        "k",
        "--if-version",
        &up.says(&["get", "k", "--only-version"]),
    ]);
    assert_eq!(redis_cli(&up, 1, &["DBSIZE"]), "0");
}

#[test]
fn scan_takes_a_prefix_as_text_and_refuses_other_types_by_name() {
    let up = single_node(&[]);
    let fill = "for n = 1, 3000 do redis.call('SET', 'a' .. n, string.rep('x', n % 500 == 0 and 900000 or 1)) end";
    redis_cli(&up, 1, &["EVAL", fill, "0"]);
    up.says(&["put", "a*[", "1"]);
    assert_eq!(up.says(&["keys", "a*"]), "a*[");
    assert_eq!(up.says(&["export"]).lines().count(), 3001);
    redis_cli(&up, 1, &["LPUSH", "queue", "job"]);
    assert_eq!(up.says(&["keys", "q"]), "queue");
    let (_, error) = error_of(&up, &["get", "queue"]);
    assert!(error.contains("\"queue\" holds a list"));
}

#[test]
fn nodes_are_compared_in_all_types_and_databases_whatever_their_encoding() {
    let up = Up::start(&["--engine", "redis", "--nodes", "2"]);
    let run = |node, line: &str| redis_cli(&up, node, &line.split(' ').collect::<Vec<_>>());
    for setting in [
        "replica-read-only no",
        "hash-max-ziplist-entries 0",
        "set-max-intset-entries 0",
        "zset-max-ziplist-entries 0",
    ] {
        assert_eq!(run(2, &format!("CONFIG SET {setting}")), "OK");
    }
    let fill = "for n = 50, 1, -1 do
        redis.call('HSET', 'hash', 'f' .. n, n); redis.call('SADD', 'set', n); redis.call('ZADD', 'zset', n / 7, n)
        redis.call('RPUSH', 'list', n); redis.call('XADD', 'stream', 51 - n, 'n', n); redis.call('PFADD', 'hll', n)
    end
    for n = 1, 600 do redis.call('SET', '\\255' .. n, '\\0\\254', 'EX', 3600) end
    redis.call('SELECT', 3); redis.call('SET', 'far', 1)";
    assert_eq!(redis_cli(&up, 1, &["EVAL", fill, "0"]), "");
    up.says(&["wait", "equal"]);
    assert_ne!(
        run(1, "OBJECT ENCODING hash"),
        run(2, "OBJECT ENCODING hash")
    );
    let is_equal = || up.run(&["wait", "equal", "--timeout", "1ms"]).ok().is_ok();
    for (change, undo) in [
        ("HSET hash f1 2", "HSET hash f1 1"),
        ("SADD set 0", "SREM set 0"),
        ("ZADD zset 9 7", "ZADD zset 1 7"),
        ("RPOPLPUSH list list", "LMOVE list list LEFT RIGHT"),
        ("XADD stream 99 n 0", "XDEL stream 99"),
        ("EXPIRE set 3600", "PERSIST set"),
        ("-n 3 SET far 2", "-n 3 SET far 1"),
        ("-n 5 SET new 1", "-n 5 DEL new"),
    ] {
        run(2, change);
        assert!(!is_equal(), "{change}");
        run(2, undo);
        up.says(&["wait", "equal"]);
    }
    run(2, "PFCOUNT hll");
    up.says(&["wait", "equal"]);
    up.says(&["put", "far", "here"]);
    assert_eq!(run(1, "GET far"), "here");

    run(2, "ACL SETUSER default -scan");
    let (_, message) = error_of(&up, &["wait", "equal", "--timeout", "1ms"]);
    assert!(
        message.contains("unknown: the keys of node-2 cannot be read: it answered NOPERM"),
        "{message}"
    );
    run(2, "ACL SETUSER default -info");
    for condition in ["equal", "leader"] {
        let (_, message) = error_of(&up, &["wait", condition, "--timeout", "1ms"]);
        assert!(
            message.contains("unknown because node-2 gives no status"),
            "{message}"
        );
    }
}
