//! Invalid scenarios are rejected before anything runs, with the line, the key and the expected
//! value.

use cluster::internals::trials::scenario::Scenario;
use predicates::prelude::*;
use tempfile::TempDir;

use super::{folder, run, shipped, written};
use crate::support::cluster_in;

fn assert_rejected(text: &str, line: usize, expected: &[&str]) {
    let home = TempDir::new().expect("a directory");
    let file = written(&home, text);
    let checked = run(&home, &["--check", &file]).assert().code(2);
    let checked = checked.stderr(predicate::str::contains(format!("own.toml: line {line}")));
    expected.iter().fold(checked, |checked, word| {
        checked.stderr(predicate::str::contains((*word).to_owned()))
    });
}

fn step(step: &str) -> String {
    format!("name = \"x\"\n\n[[step]]\nafter = \"leader\"\n\n[[step]]\n{step}\n")
}

#[test]
fn every_shipped_scenario_is_valid() {
    let home = TempDir::new().expect("a directory");
    for name in shipped() {
        let file = folder().join(format!("{name}.toml"));
        run(&home, &["--check", file.to_str().expect("a path")])
            .assert()
            .success()
            .stdout(predicate::str::contains("steps"));
    }
}

#[test]
fn error_names_the_line_the_key_and_the_expected_value() {
    assert_rejected(
        "nodes = 3\n",
        1,
        &["nodes", "unknown field", "expected one of", "cluster"],
    );
    assert_rejected(
        "name = \"x\"\n[cluster]\nnodes = 12\n",
        3,
        &["nodes", "expected 1 to 9"],
    );
    assert_rejected(
        "name = \"x\"\n[cluster]\nelection = \"rafft\"\n",
        3,
        &["election", "rafft", "raft"],
    );
    assert_rejected(
        "name = \"x\"\n[cluster]\nheartbeat = \"2s\"\nelection-timeout = \"1s\"\n",
        4,
        &["election-timeout", "expected more than the heartbeat"],
    );
    assert_rejected(
        "name = \"x\"\n[cluster]\nheartbeat = \"0s\"\n",
        3,
        &["heartbeat", "expected more than 0s"],
    );
    assert_rejected(
        &step("skew = { node = \"leader\", rate = 1.0 }"),
        7,
        &["skew", "the normal speed"],
    );
    assert_rejected(
        &step("client = { node = \"leader\", cut = true, loss = \"10%\" }"),
        7,
        &["client", "or a delay, jitter or loss"],
    );
    assert_rejected(
        "name = \"x\"\nverdict = \"good\"\n",
        2,
        &["verdict", "kept"],
    );
    assert_rejected("name = \"x\"\n", 1, &["it has no steps", "[[step]]"]);
    assert_rejected(&step("at = 2"), 7, &["at", "a time, as in"]);
    assert_rejected(
        &step("kill = \"node-9\""),
        7,
        &["kill", "no node is called node-9", "node-3", "leader"],
    );
    assert_rejected(
        &step("kil = \"node-1\""),
        7,
        &["kil", "unknown field", "kill"],
    );
    assert_rejected(
        &step("isolate = { node = \"leader\", def = true }"),
        7,
        &["isolate", "def", "deaf"],
    );
    assert_rejected(&step("put = { key = \"a\" }"), 7, &["put", "value"]);
    assert_rejected(
        &step("put = { key = \"a\", value = 1, expect = \"ok\" }"),
        7,
        &["put", "\"done\"", "404"],
    );
    assert_rejected(
        &step("put = { key = \"a\", value = 1, node = \"all\" }"),
        7,
        &["put", "expected one node"],
    );
    assert_rejected(
        &step("kill = \"leader\"\nput = { key = \"a\", value = 1 }"),
        8,
        &["a step does one thing"],
    );
    assert_rejected(&step("within = \"1s\""), 6, &["this step does nothing"]);
    assert_rejected(
        &step("say-fr = \"Regardez.\"\nkill = \"leader\""),
        7,
        &["say-fr", "expected say, too"],
    );
    assert_rejected(
        &step("say = \"Look.\"\nat-least = \"1s\""),
        8,
        &["at-least", "expected an action"],
    );
    assert_rejected(
        &step("only-in = [\"paxos\"]\nkill = \"leader\""),
        7,
        &["only-in", "paxos is no mode", "raft + quorum"],
    );
    assert_rejected(
        &step("heal = \"cut\""),
        7,
        &["heal", "no fault is called cut"],
    );
    assert_rejected(
        &step("isolate = \"old-leader\""),
        7,
        &["isolate", "remember = true"],
    );
    assert_rejected(
        &step("eventually = { term = \"higher\" }"),
        7,
        &["eventually", "remember = true"],
    );
    assert_rejected(
        &step("eventually = { key = \"a\" }"),
        7,
        &["eventually", "a value, or absent"],
    );
    assert_rejected(
        &step("eventually = { leader = 1 }"),
        7,
        &["eventually", "leader", "leaders"],
    );
    assert_rejected(
        &step("eventually = \"peace\""),
        7,
        &["eventually", "no-leader"],
    );
    assert_rejected(&step("link = { loss = \"200%\" }"), 7, &["link", "10%"]);
    assert_rejected(
        &step("partition = \"node-1 / \""),
        7,
        &["partition", "a group is empty"],
    );
    assert_rejected(
        &step("partition = { ring = true }"),
        7,
        &["partition", "at least four"],
    );
    for (cut, said) in [
        ("[\"node-1\", \"node-1\"]", "no link from node-1 to itself"),
        ("[\"node-1\", \"\"]", "expected a node or role"),
    ] {
        assert_rejected(&step(&format!("cut = {cut}")), 7, &["cut", said]);
    }
    for (groups, said) in [
        ("all", "no node on the other side"),
        ("node-1 / node-1", "node-1 is named twice"),
        (
            "majority / majority",
            "the groups need 4 nodes, and the cluster has 3",
        ),
    ] {
        let partition = step(&format!("partition = \"{groups}\""));
        assert_rejected(&partition, 7, &["partition", said]);
    }
    assert_rejected(
        "name = \"x\"\n[cluster]\nnodes = 2\n[[step]]\nkill = \"minority\"\n",
        5,
        &["kill", "2 nodes have no minority"],
    );
    assert_rejected(
        &step("get = { key = \"a\", expect = [] }"),
        7,
        &["get", "the list is empty", "404"],
    );
    assert_rejected(&step("add = true"), 7, &["add", "expected raft"]);
    assert_rejected(
        &step("name = \"x\"\nkill = \"leader\""),
        7,
        &["name", "only a fault has a name"],
    );
}

#[test]
fn unordered_steps_and_repeated_values_are_rejected() {
    let two =
        |one: &str, other: &str| format!("name = \"x\"\n[[step]]\n{one}\n[[step]]\n{other}\n");
    assert_rejected(
        &two("at = \"2s\"", "at = \"1s\""),
        5,
        &["at", "expected times in order"],
    );
    let put = "put = { key = \"a\", value = 1 }";
    assert_rejected(&two(put, put), 5, &["put", "expected another value"]);
    let cut = "name = \"cut\"\ncut = [\"node-1\", \"node-2\"]";
    assert_rejected(&two(cut, cut), 6, &["name", "is already called cut"]);
}

#[test]
fn operations_that_no_node_could_answer_as_written_are_refused() {
    for (text, cause) in [
        ("put = { key = '..', value = 1 }", "cannot be a key"),
        ("after = { key = '.', absent = true }", "cannot be a key"),
        (
            "put = { key = 'a', value = 1, expect = { value = 1 } }",
            "a write returns no value",
        ),
    ] {
        let text = step(text);
        assert_rejected(&text, text.lines().count(), &[cause]);
    }
}

#[test]
fn missing_file_is_named() {
    let home = TempDir::new().expect("a directory");
    run(&home, &["nowhere.toml"])
        .assert()
        .code(2)
        .stderr(predicate::str::contains("cannot read nowhere.toml"));
}

#[test]
fn values_that_json_lacks_are_refused_wherever_they_are() {
    for value in [
        "2024-01-01",
        "07:32:00",
        "1979-05-27T07:32:00Z",
        "nan",
        "-inf",
    ] {
        let quoted = format!("write \"{value}\"");

        for place in [
            "put = { key = 'a', value = VALUE }",
            "cas = { key = 'a', from = [1, { at = VALUE }], value = 1 }",
            "get = { key = 'a', expect = [404, { value = VALUE }] }",
            "eventually.log = { key = 'a', value = VALUE, is = 'absent' }",
            "http = { request = 'GET /status', status = 200, json.at = VALUE }",
        ] {
            let error = Scenario::read(&step(&place.replace("VALUE", value))).expect_err(place);

            assert_eq!(error.line, 7, "{error}");
            assert!(error.message.contains(&quoted), "{error}");
        }
    }
}

#[test]
fn keys_that_would_have_no_effect_are_refused() {
    let jump = "skew = { node = 'leader', jump = '1s' }";

    for (text, key) in [
        (step("within = '1s'\nalways = 'leader'"), "within"),
        (step("within = '1s'\nkill = 'leader'"), "within"),
        (step("scaled = true\nkill = 'leader'"), "scaled"),
        (step(&format!("for = '1s'\n{jump}")), "for"),
        (step(&format!("name = 'n'\n{jump}")), "name"),
        (
            step("for = '1s'\ndisk = { node = 'leader', corrupt-tail = true }"),
            "for",
        ),
        (
            step("background = true\nget = { key = 'a', expect = 404 }"),
            "background",
        ),
        (
            step("get = { key = 'a', expect = { value = 1, version = 2 } }"),
            "get",
        ),
        (
            step("eventually = { up = 3, absent = false }"),
            "eventually",
        ),
        (
            step("clients = { count = 1, operations = 10001 }"),
            "clients",
        ),
        (step("clients = { count = 0, node = 'leader' }"), "clients"),
        (
            step("only-in = ['raft']\nsection.rounds = 2\nkill = 'leader'"),
            "only-in",
        ),
        (
            "name = 'x'\n[[step]]\nkill = 'leader'\n\n\n[cluster]\npre-vote = false".to_owned(),
            "pre-vote",
        ),
    ] {
        let error = Scenario::read(&text).expect_err(&text);

        assert_eq!(
            (error.line, error.key.as_deref()),
            (7, Some(key)),
            "{error}"
        );
    }
}

#[test]
fn own_program_refuses_the_settings_of_an_engine() {
    let home = TempDir::new().expect("a directory");
    let file = written(
        &home,
        "name = 'x'\ncluster.settings = ['a=1']\n[[step]]\nkill = 'node-1'",
    );

    let refused = run(&home, &["--check", "--exec", "true", &file])
        .assert()
        .code(2);
    refused.stderr(predicate::str::contains("line 2, settings"));
}

#[test]
fn check_refuses_the_keys_of_other_stores() {
    let home = TempDir::new().expect("a directory");
    let check = "check = { id = 'a', level = 'chapter', title = 'a' }";

    for (key, value) in [("election", "'raft'"), ("leaders", "2"), ("settings", "[]")] {
        written(
            &home,
            &format!("name = 'x'\ncluster.{key} = {value}\n{check}\n[[step]]\nafter = 'leader'"),
        );
        let folder = home.path().to_str().expect("a path");

        let mut grade = cluster_in(home.path(), &["grade", "--list", "--checks", folder]);
        grade
            .assert()
            .code(2)
            .stderr(predicate::str::contains(format!("line 2, {key}")));
    }
}

#[test]
fn options_that_would_have_no_effect_are_refused() {
    let home = TempDir::new().expect("a directory");

    for (command, option) in [
        ("run own.toml", "--build"),
        ("run own.toml --exec true", "--network=private"),
        ("run own.toml --engine redis", "--services=a"),
        ("run own.toml --sim", "--routes=routes.toml"),
        ("run own.toml --sim", "--failover=1s"),
        ("grade --exec true", "--build"),
        ("grade --exec true", "--network=private"),
        ("grade --list", "--exec=true"),
        ("grade --list", "--jobs=2"),
        ("exercise 1", "--cluster=mine"),
        ("grade --write-checks mine", "--seed=2"),
    ] {
        let words = Vec::from_iter(command.split(' ').chain([option]));
        let name = option.split('=').next().expect("a name");

        let refused = cluster_in(home.path(), &words).assert().code(2);
        refused.stderr(predicate::str::contains(name));
    }
}
