//! All judges end in one way: an exit code, a `result` in the JSON, and a JUnit file that is never an old one.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::{BINARY, Home, TIMEOUT, clean, cluster_in, signal};

const GREEN: &str = r#"<testsuite tests="1" failures="0" errors="0"/>"#;
const PUT: &str =
    "name = 'own'\n[[step]]\nafter = 'leader'\nput = { key = 'a', value = 1 }\n[[step]]";
const WRITE: &str = "{:process 0, :type :invoke, :f :write, :value 1}
{:process 0, :type :ok, :f :write, :value 1}
{:process 0, :type :invoke, :f :read, :value nil}
{:process 0, :type :ok, :f :read, :value";

/// Each judge has the words for a pass, a failure, and an error before its first run.
const JUDGES: [(&str, [&str; 3]); 8] = [
    (
        "chaos --seed 1",
        [
            "--sim --up --raft --for 10s",
            "--sim --up '' --expect linearizable",
            "--up '--nodes 0'",
        ],
    ),
    (
        "chaos --hunt --seed 1",
        [
            "--up --raft --for 8s",
            "--up '' --expect linearizable",
            "--up '--nodes 0'",
        ],
    ),
    ("run", ["right.toml", "wrong.toml", "missing.toml"]),
    (
        "grade",
        [
            "--exec 'cluster node' --check starts",
            "--exec 'exit 1' --check starts",
            "--compose missing.yml",
        ],
    ),
    (
        "sweep --engine redis --env R --faults reset --at applied",
        [
            "-- sh -c 'until redis-cli -u $R set a 1; do :; done'",
            "-- sh -c 'redis-cli -u $R set a 1'",
            "-- ./missing",
        ],
    ),
    (
        "crashtest --engine redis --env R --faults crash",
        [
            "-- sh -c 'redis-cli -u $R set a 1'",
            "-- sh -c '[ $(redis-cli -u $R setnx a 1) = 0 ] || redis-cli -u $R set b 1'",
            "-- ./missing",
        ],
    ),
    ("check", ["right.edn", "wrong.edn", "missing.edn"]),
    (
        "sim",
        [
            "--raft --seeds 2",
            "--expect linearizable --seeds 8 --time 15s",
            "--no-such-flag",
        ],
    ),
];

fn project() -> Home {
    let home = Home::new();
    let write = |file: &str, text: &str| std::fs::write(home.path().join(file), text).unwrap();
    for (name, value) in [("right", 1), ("wrong", 2)] {
        let read = format!("get = {{ key = 'a', expect = {{ value = {value} }} }}");
        write(&format!("{name}.toml"), &format!("{PUT}\n{read}"));
        write(&format!("{name}.edn"), &format!("{WRITE} {value}}}"));
    }
    write("j.xml", GREEN);
    home
}

fn junit(home: &Home) -> String {
    std::fs::read_to_string(home.path().join("j.xml")).unwrap()
}

/// Returns the exit code, the JSON and the JUnit file.
fn judge(command: &str, rest: &str) -> (i32, Value, String) {
    let (home, line) = (project(), format!("{command} --json --junit j.xml {rest}"));
    let words = shlex::split(&line).unwrap();
    let words = Vec::from_iter(words.iter().map(String::as_str));
    let mut command = cluster_in(home.path(), &words);
    let output = command
        .current_dir(home.path())
        .timeout(5 * TIMEOUT)
        .output()
        .unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    let json = serde_json::from_slice(&output.stdout)
        .or_else(|_| serde_json::from_str(errors.lines().last().unwrap_or_default()))
        .unwrap_or_else(|_| panic!("{line}: {errors}"));
    (output.status.code().unwrap(), json, junit(&home))
}

#[test]
fn each_judge_reports_a_pass_a_failure_and_an_error() {
    check_judges(|command, result| !command.contains("--hunt") || result != "failed");
}

#[test]
#[ignore = "takes two minutes"]
fn hunt_reports_a_failure_at_length() {
    check_judges(|command, result| command.contains("--hunt") && result == "failed");
}

fn check_judges(is_chosen: fn(&str, &str) -> bool) {
    let results = [
        (&[0][..], "passed", (false, false)),
        (&[1], "failed", (true, false)),
        (&[2, 4], "unknown", (false, true)),
    ];
    for (command, lines) in JUDGES {
        for (rest, (exits, result, marks)) in lines
            .into_iter()
            .zip(results)
            .filter(|(_, it)| is_chosen(command, it.1))
        {
            let (exit, json, xml) = judge(command, rest);
            let context = format!("{command} {rest}: exit {exit}\n{json}\n{xml}");
            assert!(exits.contains(&exit), "{context}");
            assert_eq!(json["result"], result, "{context}");
            assert!(xml.contains("<testcase"), "{context}");
            let found = (xml.contains("<failure"), xml.contains("<error"));
            assert_eq!(found, marks, "{context}");
        }
    }
}

#[test]
fn search_that_ends_early_is_unknown() {
    let (exit, json, xml) = judge("sim", "--exhaustive --raft --most-states 50");
    assert_eq!((exit, &json["result"]), (4, &"unknown".into()));
    assert!(xml.contains("<error"), "{xml}");
}

#[test]
fn pass_on_a_process_says_that_no_power_failure_was_tried() {
    let exec = "--exec 'cluster node --raft --data-dir $DATA_DIR' --contract raft";
    let (_, json, xml) = judge("chaos --seed 1 --faults crash --for 6s --rate 50", exec);
    let limit = json["notTried"]
        .as_str()
        .unwrap_or_else(|| panic!("{json}"));
    assert!(
        limit.contains("power failure") && xml.contains(limit),
        "{xml}"
    );
}

#[test]
fn old_result_survives_no_signal() {
    for name in ["INT", "KILL"] {
        let (home, mut command) = (project(), Command::new(BINARY));
        clean(&mut command, home.path());
        let words = "chaos --up --raft --for 1m --junit j.xml".split(' ');
        let command = command.args(words).current_dir(home.path());
        let mut child = (command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn()).unwrap();
        let mut notes = BufReader::new(child.stderr.take().unwrap()).lines();
        assert!(notes.next().is_some(), "the run begins with a note");
        signal(child.id(), name);
        child.wait().unwrap();
        assert!(junit(&home).contains("<error"), "{}", junit(&home));
    }
}

#[test]
fn junit_file_never_replaces_an_input() {
    let home = project();
    for words in [
        &["run", "--junit", "right.toml"][..],
        &["check", "--junit", "right.edn", "right.edn"],
    ] {
        let file = home.path().join(words[2]);
        let before = std::fs::read(&file).unwrap();
        let mut command = cluster_in(home.path(), words);
        command.current_dir(home.path()).assert().code(2);
        assert_eq!(std::fs::read(&file).unwrap(), before);
    }
}

#[test]
fn no_output_replaces_a_file_that_the_judge_reads() {
    let home = project();
    let path = |file: &str| home.path().join(file);
    std::fs::create_dir(path("app")).unwrap();
    for file in [
        "in",
        "my.toml",
        "app/compose.yaml",
        "app/Dockerfile",
        "app/history.edn",
    ] {
        std::fs::write(path(file), "mine").unwrap();
    }
    std::fs::hard_link(path("in"), path("link")).unwrap();
    std::fs::write(
        path("own.toml"),
        "name = 'x'\n[cluster]\nengine = 'my.toml'\n[[step]]\nafter = 'leader'",
    )
    .unwrap();

    for (line, output, file) in [
        ("chaos --compose app --routes in", "--junit", "in"),
        (
            "chaos --up '--compose app --routes in'",
            "--history",
            "link",
        ),
        ("chaos --hunt --engine my.toml", "--scenario", "./my.toml"),
        ("chaos --compose app", "--html", "app/compose.yaml"),
        (
            "grade --compose app/compose.yaml",
            "--junit",
            "app/Dockerfile",
        ),
        ("grade --exec 'sh in'", "--junit", "in"),
        ("grade --exec true --checks .", "--junit", "my.toml"),
        ("run right.toml", "--html", "right.toml"),
        ("run own.toml", "--junit", "my.toml"),
        ("check right.edn", "--html", "right.edn"),
        ("check app", "--junit", "app/history.edn"),
        ("sim --replay in", "--keep", "in"),
        ("sim --resume in", "--html", "in"),
        (
            "sweep --engine redis --env R --env-file in -- true",
            "--junit",
            "in",
        ),
        (
            "sweep --engine redis --env R --before 'sh in' -- true",
            "--junit",
            "in",
        ),
        ("crashtest --engine redis --env R -- sh in", "--junit", "in"),
    ] {
        let words = shlex::split(line).unwrap();
        let mut words = Vec::from_iter(words.iter().map(String::as_str));
        words.splice(1..1, [output, file]);
        let before = std::fs::read(path(file)).unwrap();

        let mut command = cluster_in(home.path(), &words);
        let ended = command.current_dir(home.path()).output().unwrap();
        let errors = String::from_utf8_lossy(&ended.stderr);

        assert_eq!(ended.status.code(), Some(2), "{line}: {errors}");
        assert!(
            errors.contains(&format!("{output} would overwrite the input")),
            "{line}: {errors}"
        );
        assert_eq!(std::fs::read(path(file)).unwrap(), before, "{line}");
    }
}

#[test]
fn earlier_outputs_among_the_inputs_are_replaced() {
    let home = project();
    let outputs = [
        "--junit",
        "j.xml",
        "--html",
        "page",
        "--history",
        "history.jsonl",
    ];
    let chaos = [
        &[
            "chaos", "--sim", "--up", "--raft", "--for", "10s", "--seed", "1",
        ],
        &outputs[..],
    ]
    .concat();
    cluster_in(home.path(), &chaos)
        .current_dir(home.path())
        .assert()
        .code(0);

    // The folder has no Compose file, and that is the first mistake.
    let again = [&["chaos", "--compose", "."], &outputs[..]].concat();
    let ended = cluster_in(home.path(), &again)
        .current_dir(home.path())
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&ended.stderr);
    assert!(errors.contains("has no compose.yaml"), "{errors}");
}

#[test]
fn failed_build_is_unknown_in_each_judge() {
    let app = tempfile::tempdir().unwrap();
    let service = "{build: ., environment: [PORT=8000]}";
    let compose = format!("services:\n  a: {service}\n  b: {service}\n  c: {service}\n");
    let dockerfile = "FROM python:3\nWORKDIR /app\nCOPY . .\nRUN sh missing.sh\nCMD [\"python3\", \"node.py\"]\n";
    std::fs::write(app.path().join("compose.yaml"), compose).unwrap();
    std::fs::write(app.path().join("Dockerfile"), dockerfile).unwrap();

    let flags = format!("--compose '{}' --build", app.path().display());
    for command in ["run right.toml", "chaos", "grade"] {
        let (exit, json, _) = judge(command, &flags);
        assert_eq!(
            (exit, &json["result"]),
            (4, &"unknown".into()),
            "{command}: {json}"
        );
    }
}
