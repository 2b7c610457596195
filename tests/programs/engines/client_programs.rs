//! Client programs: the example for NATS, and a program that breaks the protocol.

use predicates::str::contains;

use super::redis::error_of;
use crate::support::{Home, Up, await_that, cluster_in};

const NATS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/engines/nats.toml");

const RECIPE: &str = r#"
name = "faulty"
[[process]]
name = "server"
ports = ["client"]
command = ["redis-server", "--bind", "127.0.0.1", "--port", "{{port.client}}"]
[client]
kind = "program"
command = ["python3", "client.py"]
reads = ["local"]
compare-and-set = true
"#;

/// Runs each key as a Python statement, which may change the response.
const PROGRAM: &str = r#"
import json, sys
for line in sys.stdin:
    request = json.loads(line)
    response = {"id": request["id"], "type": "ok"}
    exec(request.get("key", ""))
    print(json.dumps(response), flush=True)
"#;

/// Returns a directory with the recipe and `program`, and the path of the recipe.
fn save(program: &str) -> (Home, String) {
    let home = Home::new();
    let recipe = home.path().join("recipe.toml");
    std::fs::write(&recipe, RECIPE).unwrap();
    std::fs::write(home.path().join("client.py"), program).unwrap();
    (home, recipe.display().to_string())
}

#[test]
fn program_that_cannot_run_fails_the_boot_with_its_last_line() {
    let (home, recipe) = save("import missing_driver");
    cluster_in(
        home.path(),
        &[
            "up",
            "--port",
            "0",
            "--control-port",
            "0",
            "--engine",
            &recipe,
        ],
    )
    .assert()
    .failure()
    .stderr(contains("No module named 'missing_driver'"));
}

#[test]
fn nats_keeps_its_promise_through_a_python_client() {
    let up = Up::start(&["--engine", NATS]);
    let (key, value) = ("a.b > é", r#"{"z":1.50,"a":18446744073709551616}"#);
    up.says(&["put", key, value, "--to", "follower"]);
    assert_eq!(up.says(&["get", key]), value);
    up.says(&["delete", key]);
    up.run(&["get", key]).assert().code(1);
    let verdict = up.says(&[
        "chaos", "--for", "6s", "--seed", "1", "--rate", "50", "--faults", "crash", "--target",
        "follower",
    ]);
    assert!(verdict.contains("PASSED: "), "{verdict}");
}

#[test]
fn faulty_program_gives_unknown_outcomes_with_their_reasons() {
    let (home, recipe) = save(PROGRAM);
    let up = Up::spawn(home, &["--engine", &recipe, "--nodes", "1"]);
    up.await_state();
    for (statement, reason) in [
        ("sys.exit('no driver')", "exited with code 1"),
        ("print('hello')", "printed `hello`"),
        ("response['id'] -= 1", "the request has the id"),
        ("response['type'] = 'okay'", "unknown variant"),
        ("response['version'] = 'a b'", "a version has"),
        ("response['error'] = 'timeout'", "has an \"error\""),
        (
            "response.update(type='info', error='not-leader')",
            "not-leader",
        ),
        ("print('x' * 17_000_000)", "more than 16777216 bytes"),
        ("sys.stdin.read()", "printed no line within 4 s"),
    ] {
        let (code, message) = error_of(&up, &["put", statement, "1"]);
        assert!(
            code == "outcome-unknown" && message.contains(reason),
            "{code}: {message}"
        );
        // Requests are refused while the next program starts.
        await_that("a new program", || {
            up.run(&["put", "pass", "1"]).ok().is_ok()
        });
    }
    assert!(
        error_of(&up, &["get", "pass"])
            .1
            .contains("without \"value\"")
    );

    let compare = "if request['expected'] != '7': response.update(type='fail', error='conflict')";
    up.says(&["put", compare, "1", "--if-version", "7"]);
    assert_eq!(
        error_of(&up, &["put", compare, "1", "--if-absent"]).0,
        "precondition-failed"
    );
}
