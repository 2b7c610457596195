//! The sweep and triggers on traffic of every kind: turns, answers with any status, and subscriptions.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::Command;

use serde_json::{Value, json};

use super::{PYTHON, file, run};
use crate::support::{Home, Up, assert_has, connect};

const REDIS: &str = "--engine redis --nodes 1";

/// Writes a recipe for `till.py`, and returns its path.
fn till(home: &Home, protocol: &str, scheme: &str) -> String {
    let (recipe, key) = (home.path().join("till.toml"), home.path().join("key.pem"));
    let command = json!([
        PYTHON,
        file("till.py"),
        "serve",
        protocol,
        "{{port.client}}",
        key
    ]);
    let text = format!(
        "name = 'till'\nscheme = '{scheme}'\n[[process]]\nname = 'till'\nports = ['client']\ncommand = {command}"
    );
    std::fs::write(&recipe, text).unwrap();
    recipe.display().to_string()
}

fn start_till(protocol: &str, scheme: &str) -> Up {
    let home = Home::new();
    let recipe = till(&home, protocol, scheme);
    let up = Up::spawn(home, &["--nodes", "1", "--engine", &recipe]);
    up.await_state();
    up
}

fn sweep(home: &Home, up: &str, flags: &str, command: &[&str], exit: i32) -> Value {
    let flags: Vec<&str> = flags.split(' ').collect();
    let arguments = [
        &["sweep", "--json", "--up", up],
        &flags[..],
        &["--"],
        command,
    ]
    .concat();
    super::json(&run(home, &arguments, exit).0)
}

/// `client` has the protocol and the options.
fn sweep_till(home: &Home, flags: &str, client: &[&str], exit: i32) -> Value {
    let up = format!("--nodes 1 --engine {}", till(home, client[0], "tcp"));
    sweep(
        home,
        &up,
        flags,
        &[&[PYTHON, &file("till.py"), "pay"], client].concat(),
        exit,
    )
}

fn sweep_redis(flags: &str, script: &str, exit: i32) -> Value {
    let start = "import os, redis, redis.retry, redis.backoff
r = redis.from_url(os.environ['CLUSTER_URLS'], retry=redis.retry.Retry(redis.backoff.NoBackoff(), 3), retry_on_error=[redis.ConnectionError])\n";
    sweep(
        &Home::new(),
        REDIS,
        flags,
        &[PYTHON, "-c", &format!("{start}{script}")],
        exit,
    )
}

fn first_failure(report: &Value) -> &str {
    report["failures"][0]["what"].as_str().unwrap()
}

fn each(report: &Value, field: &str) -> String {
    let points = report["points"].as_array().unwrap().iter();
    points
        .map(|point| format!("{}\n", point[field].as_str().unwrap()))
        .collect()
}

#[test]
fn turns_find_a_double_payment_where_the_server_speaks_first() {
    let home = Home::new();
    let report = sweep_till(&home, "--faults reset", &["lines"], 1);
    assert_eq!(
        first_failure(&report),
        "request 1, turn 1 of connection 1 (TCP), reached node-1 and its connection was reset; \
        the client went on with turn 1 of connection 2 (TCP); the command exited 1"
    );
    assert_eq!(each(&report, "id"), "1:before:reset\n1:answered:reset\n");
    assert_eq!(
        (&report["connections"], &report["protocols"]),
        (&json!(1), &json!({"tcp": 1}))
    );
    sweep_till(&home, "--faults reset", &["lines", "id", "random"], 0);
}

#[test]
fn turns_find_a_double_payment_inside_tls() {
    let home = Home::new();
    let arguments = "req -x509 -newkey ed25519 -nodes -subj /CN=till -keyout key.pem -out key.pem";
    let made = Command::new("openssl")
        .args(arguments.split(' '))
        .current_dir(home.path())
        .output();
    assert!(made.unwrap().status.success());
    let report = sweep_till(&home, "--faults reset --at answered", &["tls"], 1);
    assert_has(
        first_failure(&report),
        "turn 3 of connection 1 (TLS), reached node-1",
    );
    sweep_till(&home, "--faults reset --at answered", &["tls", "id"], 0);
}

#[test]
fn answer_that_begins_before_the_effect_is_also_lost_after_it() {
    let report = sweep_till(
        &Home::new(),
        "--faults reset --at answered",
        &["lines", "slowly"],
        1,
    );
    assert_has(
        &report["failures"].to_string(),
        "request 2, a message after turn 1 of connection 1 (TCP), left node-1",
    );
    sweep_till(
        &Home::new(),
        "--point 2:applied:reset",
        &["http", "slowly"],
        1,
    );
}

#[test]
fn point_behind_other_turns_than_without_faults_is_not_reached() {
    let report = sweep_till(
        &Home::new(),
        "--point 1:answered:reset",
        &["lines", "shifts"],
        4,
    );
    assert_has(
        &each(&report, "what"),
        "the sequence of turns before the fault differed",
    );
}

#[test]
fn health_check_over_http_does_not_hide_a_double_write_over_grpc() {
    let script = r#"until etcdctl --endpoints $CLUSTER_URLS put n 1; do :; done
        curl -s --retry 3 --retry-all-errors -d '{"key":"bg=="}' $CLUSTER_URLS/v3/kv/range | grep '"version":"1"'"#;
    let sweep = |flags, exit| {
        sweep(
            &Home::new(),
            "--engine etcd --nodes 1",
            flags,
            &["sh", "-c", script],
            exit,
        )
    };
    let report = sweep("--point 1:answered:reset", 1);
    assert_has(first_failure(&report), "turn 1 of connection 1 (HTTP/2)");
    assert_eq!(report["protocols"], json!({"http1": 1, "http2": 1}));
    let report = sweep("--faults reset --at applied", 4);
    assert_has(&report["doubts"].to_string(), "add the moment answered");
    assert_has(&each(&report, "what"), "POST /v3/kv/range n, was executed");
}

#[test]
fn answer_with_any_status_can_be_lost_also_after_100_continue() {
    for (status, point, fate) in [
        ("201", "2:applied:reset", "took effect"),
        ("303", "2:answered:reset", "was answered with 303"),
        ("503", "2:answered:reset", "was answered with 503"),
    ] {
        let report = sweep_till(
            &Home::new(),
            &format!("--point {point}"),
            &["http", status],
            1,
        );
        assert_has(
            first_failure(&report),
            &format!(
                "POST /{status}, {fate} and its connection was reset; the client sent POST /{status} again"
            ),
        );
    }
}

#[test]
fn selection_that_leaves_out_the_redirect_after_a_write_cannot_pass() {
    let report = sweep_till(
        &Home::new(),
        "--faults reset --at applied",
        &["http", "303"],
        4,
    );
    assert_has(&report["doubts"].to_string(), "such as that to POST /303");
}

#[test]
fn client_that_gives_up_learns_how_long_the_node_was_away() {
    let report = sweep_till(
        &Home::new(),
        "--point 1:before:kill --for 1m",
        &["lines", "id"],
        1,
    );
    let sentence = first_failure(&report);
    assert_has(
        sentence,
        "the command exited 1 when node-1 had been away for ",
    );
    assert!(sentence.starts_with("request 1"), "{sentence}");
}

#[test]
fn node_that_cannot_return_is_named_before_the_client() {
    let home = Home::new();
    let recipe = till(&home, "lines", "tcp");
    let once = r#"command = ["sh", "-c", 'mkdir once && exec "$@"', "sh", "#;
    std::fs::write(
        &recipe,
        std::fs::read_to_string(&recipe)
            .unwrap()
            .replace("command = [", once),
    )
    .unwrap();
    let script =
        r#""$@" && exit; until cluster status | grep -q 'exited with code'; do :; done; false"#;
    let client = [
        "sh",
        "-c",
        script,
        "sh",
        PYTHON,
        &file("till.py"),
        "pay",
        "lines",
    ];
    let up = format!("--nodes 1 --engine {recipe}");
    let report = sweep(&home, &up, "--point 1:before:kill --for 1ms", &client, 1);
    assert!(
        first_failure(&report).starts_with("the store failed, because node-1 crashed"),
        "{report}"
    );
}

#[test]
fn store_that_may_lose_writes_excuses_no_client_without_a_loss() {
    let script =
        r#"url=${CLUSTER_URLS%%,*}; curl -f -X PUT -d 1 $url/key/n && curl -f -m 1 $url/key/n"#;
    let flags = "--point 2:before:pause --for 5s";
    let report = sweep(&Home::new(), "--nodes 3", flags, &["sh", "-c", script], 1);

    assert!(first_failure(&report).starts_with("request 2"), "{report}");
}

#[test]
fn one_node_is_never_isolated() {
    let script = "curl -s $CLUSTER_URLS/status; true";
    let report = sweep(
        &Home::new(),
        "--nodes 1",
        "--faults isolate,reset --at before",
        &["sh", "-c", script],
        0,
    );
    assert_eq!(each(&report, "id"), "1:before:reset\n");
}

#[test]
fn error_of_a_script_can_follow_an_effect() {
    let script =
        "try: r.eval(\"-- counts\\nredis.call('incr', 'n') return redis.error_reply('NO')\", 0)
except redis.ResponseError: assert r.get('n') == b'1'";
    assert_has(
        first_failure(&sweep_redis("--faults reset --at answered", script, 1)),
        "EVAL redis.call('incr', 'n') return redis.error_reply('NO'), was answered with an error",
    );
}

#[test]
fn sentences_tell_a_refusal_and_a_repeat_after_a_handshake() {
    let script = "r.connection_pool.connection_kwargs['client_name'] = 'shop'
for _ in 1, 2: r.set('lock', 1, nx=True)
for n in 1, 2, 3: assert r.incr('n') == n";
    let sentences = each(
        &sweep_redis("--faults reset --at applied", script, 1),
        "what",
    );
    assert_has(&sentences, "request 2, SET lock, took effect");
    assert_has(&sentences, "request 3, SET lock, changed nothing");
    assert_has(
        &sentences,
        "request 4, INCRBY n, took effect and its connection was reset; the client sent INCRBY n again",
    );
}

#[test]
fn subscriber_meets_faults_at_its_subscription_and_its_messages() {
    let script = "s = redis.from_url(os.environ['CLUSTER_URLS']).pubsub()
s.subscribe('a', 'b'); s.get_message(timeout=30); s.get_message(timeout=30)
r.publish('a', 'x'); assert s.get_message(timeout=30)['data'] == b'x'";
    let report = sweep_redis("--faults reset --at answered", script, 1);
    let sentences = each(&report, "what");
    assert_has(&sentences, "request 1, SUBSCRIBE a, was confirmed");
    assert_has(&sentences, "request 3, MESSAGE a, left node-1");
    assert_eq!(each(&report, "verdict"), "failed\nfailed\n");
}

#[test]
fn proxy_reads_on_after_a_subscription_and_takes_turns_after_an_inline_command() {
    let up = Up::start(&["--engine", "redis", "--nodes", "1"]);
    let command = |line: &str| {
        let words: Vec<String> = line
            .split(' ')
            .map(|word| format!("${}\r\n{word}\r\n", word.len()))
            .collect();
        format!("*{}\r\n{}", words.len(), words.concat())
    };
    let commands = |lines: &[&str]| lines.iter().map(|line| command(line)).collect::<String>();
    for (trigger, sent, fired) in [
        (
            "--method INCR",
            commands(&["HELLO 3", "SUBSCRIBE a b", "INCR n"]),
            "INCR n took effect",
        ),
        (
            "--method INCR",
            commands(&["SUBSCRIBE a b", "PING", "UNSUBSCRIBE", "INCR m"]),
            "INCR m took effect",
        ),
        (
            "--at answered",
            command("PING") + "INCR k\r\n",
            "(TCP) reached node-1",
        ),
    ] {
        up.says(&[vec!["trigger", "reset"], trigger.split(' ').collect()].concat());
        let mut client = connect(up.url(1).trim_start_matches("redis://"));
        client.write_all(sent.as_bytes()).unwrap();
        assert!(client.read_to_end(&mut Vec::new()).is_err());
        assert_has(up.says(&["trigger"]).lines().last().unwrap(), fired);
    }
}

#[test]
fn key_matches_a_path_and_pipelined_requests_get_their_own_answers() {
    let up = start_till("http", "http");
    up.says(&["trigger", "reset", "--at", "answered", "--key", "/500"]);
    let post = |status| format!("POST /{status} HTTP/1.1\r\nContent-Length: 1\r\n\r\n\n");
    let mut client = connect(&up.url(1));
    client
        .write_all([post(201), post(303), post(500)].concat().as_bytes())
        .unwrap();
    assert!(client.read_to_end(&mut Vec::new()).is_err());
    assert_has(
        &up.says(&["trigger"]),
        "fired: POST /500 was answered with 500",
    );
    for never in [
        &["reset", "--method", "INCR"][..],
        &["isolate"],
        &["reset", "--method", "POST /201"],
    ] {
        up.run(&[&["trigger"], never].concat()).assert().code(2);
    }
}

#[test]
fn trigger_fires_at_a_turn_and_one_that_cannot_is_refused_or_says_so() {
    let up = start_till("lines", "smtp");
    for never in [&["reset"][..], &["reset", "--at", "before", "--key", "n"]] {
        up.run(&[&["trigger"], never].concat()).assert().code(2);
    }
    let up = start_till("lines", "tcp");
    up.says(&["trigger", "kill"]);
    up.says(&["trigger", "reset", "--at", "answered", "--nth", "2"]);
    let mut client = BufReader::new(connect(up.url(1).trim_start_matches("tcp://")));
    for _ in 0..2 {
        client.read_line(&mut String::new()).unwrap();
        client.get_mut().write_all(b"pay\n").unwrap();
    }
    assert!(client.read_line(&mut String::new()).is_err());
    let triggers = up.says(&["trigger"]);
    assert_has(
        &triggers,
        "the latest request, turn 2 of connection 1 (TCP), passed the moment answered (a turn matches only",
    );
    assert_has(
        &triggers,
        "trigger-2 fired: turn 2 of connection 1 (TCP) reached node-1",
    );
}
