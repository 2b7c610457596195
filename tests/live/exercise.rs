//! The guided exercises: each shows what the course chapter says, in both languages.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use assert_cmd::assert::Assert;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{
    BINARY, Home, Up, ask, ask_with, await_that, clean, cluster_in, saved_page, shown_on_failure,
    signal,
};

fn start_exercise(home: &Path, arguments: &[&str], typed: &str) -> Assert {
    let mut command = cluster_in(home, &["exercise"]);
    command.args(arguments).write_stdin(typed);
    command.assert()
}

/// Runs an exercise that must end with this code and leave no files, and returns what it prints.
fn run_exercise(arguments: &[&str], typed: &str, code: i32) -> String {
    let home = TempDir::new().expect("a directory");
    let assert = start_exercise(home.path(), arguments, typed).code(code);
    let output = assert.get_output();
    let printed = [output.stdout.clone(), output.stderr.clone()].concat();
    assert!(leftovers(home.path()).is_empty());
    String::from_utf8(printed).expect("text")
}

fn leftovers(home: &Path) -> Vec<String> {
    let files = std::fs::read_dir(home.join("cluster"));
    let names = files.into_iter().flatten().flatten();
    names
        .map(|file| file.file_name().to_string_lossy().into_owned())
        .collect()
}

/// Checks that the text contains these lines in this order.
fn in_order(printed: &str, lines: &[&str]) {
    let mut rest = printed;
    for line in lines {
        let at = rest.find(line);
        let at = at.unwrap_or_else(|| panic!("{line:?} is missing from:\n{rest}\n\nof\n{printed}"));
        rest = &rest[at + line.len()..];
    }
}

#[test]
fn exercise_1_shows_that_a_single_node_accepts_writes_in_lowest_id_but_not_in_raft() {
    let lines = [
        "$ cluster kill leader",
        "node-2 leads term 2",
        "Alice",
        "$ cluster kill leader",
        "node-3 leads term 3",
        "city = \"NYC-1\"  (node-3",
        "--raft",
        "no node leads, 1 of 3 up",
        "not written: no leader within 4 s",
        "$ cluster revive all",
    ];
    let printed = run_exercise(&["1"], "", 0);
    in_order(&printed, &lines);
    let frame = [
        "cluster exercise 1 --open",
        "? What does the read of name return?",
        "What happened: Alice",
        "What it means:",
        "available",
        "cluster exercise 1 --open",
    ];
    in_order(&printed, &frame);
    assert!(!printed.contains("Expected:"), "{printed}");
    assert!(!printed.contains("time is stopped"), "{printed}");
    assert!(!printed.contains("--cluster exercise status"), "{printed}");

    let printed = run_exercise(&["1", "--lang", "fr"], "", 0);
    in_order(&printed, &lines);
    in_order(&printed, &["Ce que cela signifie :", "disponible"]);
    assert!(
        printed.contains("cluster exercise 2 --lang fr"),
        "{printed}"
    );
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn exercise_1_runs_in_any_mode() {
    let printed = run_exercise(&["1", "--mode", "lowest-id+sync"], "", 0);
    in_order(&printed, &["lowest-id + sync", "outcome unknown", "blocks"]);
    let printed = run_exercise(&["1", "--mode", "raft"], "", 0);
    assert_eq!(printed.matches("$ cluster up").count(), 1, "{printed}");
    let printed = run_exercise(&["1", "--mode", "bully+quorum"], "", 0);
    in_order(&printed, &["bully + quorum", "not written: no leader"]);
    // The highest id takes over when it returns, and the lesson waits for that.
    in_order(&printed, &["$ cluster revive all", "\"Paris\"  (node-3"]);
}

#[test]
fn exercise_2_shows_a_stale_read_only_with_async_replication() {
    let lines = [
        "$ cluster link from leader --only replicate --delay 100ms",
        "$ cluster time stop",
        "$ cluster put fruit apple",
        "mango",
        "$ cluster time step 100ms",
        "apple",
        "--only replicate --loss 100%",
        "$ cluster put fruit kiwi",
        "get fruit --from node-",
        "apple",
        "--replication sync",
        "--raft",
        "--consistency linearizable",
        "kiwi",
        "--consistency linearizable",
        "mango",
    ];
    let printed = run_exercise(&["2", "--step"], &"\n".repeat(100), 0);
    in_order(&printed, &lines);
    in_order(&printed, &["apple", "eventual", "kiwi", "(after "]);
    in_order(&printed, &["as expected", "cluster exercise 3 --step"]);
    assert_eq!(printed.matches("$ cluster time stop").count(), 1);

    let frame = [
        "The rule of lowest-id + async: The leader acknowledges a write",
        "Compared:",
        "acknowledged write)\n        lowest-id + async: fruit",
    ];
    in_order(&printed, &frame);

    let printed = run_exercise(&["2", "--lang", "fr"], "", 0);
    in_order(&printed, &lines);
    in_order(&printed, &["apple", "événementielle", "kiwi", "(après "]);
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn exercise_3_shows_each_improvement_with_the_same_fault() {
    let lines = [
        "--fixed-timeout",
        "no node leads, 2 of 3 up",
        "--only votes",
        "2 nodes claim to lead",
        "lost: 1 acknowledged write: balance",
        "--raft",
        "outcome unknown",
        "--no-pre-vote",
        "$ cluster isolate node-3",
    ];
    let printed = run_exercise(&["3"], "", 0);
    in_order(&printed, &lines);
    let compared = [
        "Compared:\n      raft + quorum without random timeouts or pre-vote\n",
        "lowest-id + async\n        acknowledged writes lost: 1",
        "raft + quorum\n        acknowledged writes lost: 0",
    ];
    in_order(&printed, &compared);
    let waits = [
        "three terms have passed",
        "until there is a new leader",
        "until the majority has a leader",
        "until node-3 has incremented its term",
        "about as long as before",
        "Next: cluster exercise 4",
    ];
    in_order(&printed, &waits);
    let printed = run_exercise(&["3", "--lang", "fr"], "", 0);
    // Three terms without a leader take more than a second.
    let has_thousands = |line: &str| line.contains("(après ") && line.contains('\u{202f}');
    assert!(printed.lines().any(has_thousands), "{printed}");
    in_order(&printed, &lines);
    in_order(&printed, &["Côte à côte :", "pré-vote"]);
}

/// An exercise of a teacher, which waits for the student.
const OWN: &str = r#"
name = "your turn"

[[step]]
after = "leader"
say = """
# Your turn

Stop a node. Type: cluster kill node-3
"""
say-fr = """
# À vous

Arrêtez un nœud. Tapez : cluster kill node-3
"""

[[step]]
say = "(waiting until two nodes are left)"
eventually = { up = 2 }
within = "2s"

[[step]]
say = "Well done."
"#;

#[test]
fn exercise_of_a_teacher_waits_until_the_student_has_acted() {
    let home = TempDir::new().expect("a directory");
    let file = home.path().join("own.toml");
    std::fs::write(&file, OWN).expect("a file");
    let file = file.to_str().expect("a path");
    let play = |typed: &str, code: i32| {
        let assert = start_exercise(home.path(), &[file, "--lang", "fr", "--step"], typed);
        let output = assert.code(code).get_output().clone();
        String::from_utf8([output.stdout, output.stderr].concat()).expect("text")
    };
    // A text without a translation appears in English.
    let lines = [
        "== À vous",
        "node-3 killed",
        "(waiting until",
        "2 of 3 up",
        "Well done.",
    ];
    in_order(&play("cluster kill node-3\n\n\n", 0), &lines);
    let lines = [
        "== À vous",
        "ce n'est pas ce qui était attendu",
        "2 nodes up",
    ];
    in_order(&play("\n\n", 1), &lines);
}

#[test]
fn prompt_runs_cluster_commands_and_refuses_others() {
    let typed = "cluster get none && cluster put fruit x\ncluster keys && cluster get fruit\nls\ncluster down\ncluster get 'x\n7\n3\n\n2\n";
    let printed = run_exercise(&["2", "--step"], typed, 0);
    let lines = [
        "? What does the follower return?",
        "3. It waits for replication",
        "[press Enter to continue",
        "has no key \"none\"",
        "    fruit\n    mango\n",
        "only cluster commands",
        "not here",
        "a closing quote is missing",
        "the choices are 1 to 3",
        "$ cluster put fruit apple",
        "✗ You predicted: It waits for replication",
        "What happened: mango, the old value",
        "== 100 ms later",
        "✓ You were right: apple, the new value",
    ];
    in_order(&printed, &lines);
}

#[test]
fn own_write_does_not_end_the_exercise_and_the_part_can_begin_again() {
    let typed = format!("cluster put name Bob\n\nagain\n{}", "\n".repeat(20));
    let printed = run_exercise(&["1", "--mode", "raft", "--step"], &typed, 0);

    let lines = [
        "name = \"Bob\"",
        "You have changed the cluster yourself",
        "put name Bob",
        "type again",
        "$ cluster up",
        "What happened: Alice",
        "Next: cluster exercise 2",
    ];
    in_order(&printed, &lines);
}

#[test]
fn lesson_goes_on_after_the_student_has_stopped_the_time() {
    let home = TempDir::new().expect("a directory");
    let file = home.path().join("own.toml");
    let steps = "[{ say = 'Go.' }, { kill = 'leader' }, { eventually = { leaders = 1 } }]";
    std::fs::write(&file, format!("name = 'x'\nstep = {steps}")).expect("a file");

    let typed = format!("cluster time stop{}", "\n".repeat(30));
    for lesson in ["1", file.to_str().expect("a path")] {
        let printed = run_exercise(&[lesson, "--step"], &typed, 0);
        in_order(&printed, &["the time is stopped", "2 of 3 up"]);
    }
}

#[test]
fn tour_that_is_left_lets_the_time_run() {
    let up = Up::steady(&[]);
    let state = up.state();
    let control = state["control"].as_str().expect("a URL");
    let token = state["token"].as_str().expect("a token");
    let headers = format!("Authorization: Bearer {token}\r\nContent-Type: application/json\r\n");
    let send = |method: &str, body: &str| {
        ask_with(control, method, "/api/lesson", &headers, body.as_bytes()).2
    };

    up.says(&["time", "stop"]);
    send("POST", r#"{"do":"begin","lesson":"stale-read"}"#);
    await_that("the first question", || {
        send("GET", "").contains(r#""awaits":"action""#)
    });

    up.says(&["time", "stop"]);
    send("POST", r#"{"do":"leave"}"#);
    await_that("the time runs", || {
        up.json(&["time", "--json"])["pace"] == "running"
    });
}

#[test]
fn saved_log_lesson_has_the_time_and_the_refused_vote_of_node_3() {
    let ask = "ask = \"Which node becomes leader?\"";
    let lesson = include_str!("../../scripts/scenarios/lessons/log-commit.toml");
    let lesson = lesson.replace(ask, &format!("{ask}\ndecides = \"refused-vote\""));

    let (saved, _) = save_lesson(&lesson);
    let card = &cards(&saved)[3];
    assert_eq!(card["recorded"]["decides"], "refused-vote");

    let recording = saved["recordings"][0].as_str().expect("a recording");
    assert!(recording.contains(r#""pace":"stopped""#));

    let records = recording
        .lines()
        .map(|line| line.parse::<Value>().expect("JSON"));
    let messages = records.map(|record| record["message"].clone());
    let mut of_card = messages.filter(|message| message["sent"].as_u64() > card["began"].as_u64());
    let is_vote = |message: &Value| message["kind"] == "elections" && message["from"] == "node-2";
    let answer = of_card.find(is_vote).expect("an answer of node-2");

    assert_eq!(answer["to"], "node-3");
    assert!(answer["text"].to_string().contains("refused"), "{answer}");
}

#[test]
fn write_that_was_never_sent_makes_no_choice_right() {
    let typed = "cluster kill node-1 node-2 node-3\n\n";
    let printed = run_exercise(&["lost-write", "--step"], typed, 0);

    assert!(printed.contains("None of the choices"), "{printed}");
}

#[test]
fn write_to_another_key_excuses_no_wrong_answer() {
    let home = TempDir::new().expect("a directory");
    let file = home.path().join("own.toml");
    let steps = "[[step]]\nsay = 'Wait.'\n[[step]]\nget = { key = 'k', expect = { value = 1 } }";
    std::fs::write(&file, format!("name = 'wrong'\n{steps}")).expect("a file");
    let arguments = [file.to_str().expect("a path"), "--step"];

    start_exercise(home.path(), &arguments, "cluster put other 2\n\n\n").code(1);
    start_exercise(home.path(), &arguments, "cluster put k 2\n\n\n").code(0);
}

#[test]
fn choice_with_a_state_that_cannot_be_checked_is_refused() {
    let home = TempDir::new().expect("a directory");
    let file = home.path().join("own.toml");
    let choice = "[[step.question.choice]]\ntext = 'a'\nwhy = 'b'\nstate = { leads = 'node-9' }\n";
    let question = format!("[step.question]\nask = 'Who?'\n{choice}{choice}");
    std::fs::write(
        &file,
        format!("name = 'x'\n[[step]]\nkill = 'leader'\n{question}"),
    )
    .expect("a file");

    let printed = run_exercise(&[file.to_str().expect("a path")], "", 2);
    assert!(printed.contains("node-9"), "{printed}");
}

#[test]
fn question_without_a_right_choice_fails_and_is_not_saved() {
    let home = TempDir::new().expect("a directory");
    let file = home.path().join("own.toml");
    let page = home.path().join("own.html");
    let choice = "[[step.question.choice]]\ntext = 'a'\nwhy = 'b'\nreply = { value = 'Red' }\n";
    let question = format!("[step.question]\nask = 'What?'\n{choice}{choice}");
    std::fs::write(
        &file,
        format!("name = 'x'\n[[step]]\nput = {{ key = 'k', value = 1 }}\n{question}"),
    )
    .expect("a file");

    let mut command = cluster_in(home.path(), &["exercise"]);
    let done = command.arg(&file).arg("--html").arg(&page).assert().code(1);

    let printed = String::from_utf8_lossy(&done.get_output().stderr).into_owned();
    in_order(
        &printed,
        &["no choice describes", "What?", "reply = \"done\""],
    );
    assert!(!page.exists());
}

/// Saves a teacher's lesson, and returns the lesson in the page and what the command has printed.
fn save_lesson(lesson: &str) -> (Value, String) {
    let folder = TempDir::new().expect("a directory");
    let (file, page) = (
        folder.path().join("own.toml"),
        folder.path().join("own.html"),
    );
    std::fs::write(&file, lesson).expect("a file");

    let [file, path] = [&file, &page].map(|path| path.to_str().expect("a path"));
    let printed = run_exercise(&[file, "--html", path], "", 0);

    (saved_page::lesson(&page), printed)
}

fn cards(saved: &Value) -> &[Value] {
    saved["cards"].as_array().expect("cards")
}

fn last_table(saved: &Value) -> &[Value] {
    let last = cards(saved).last().expect("a card");
    last["table"]["rows"].as_array().expect("rows")
}

/// Its question does not foresee an unknown outcome, which is what a Raft leader answers if no copy arrives.
const ISOLATED_LEADER: &str = r#"
name = "a leader alone"

[cluster]
election-timeout = "1s"

[[step]]
after = "leader"
remember = true

[[step]]
say = "The leader can send no copy."
link = { from = "leader", only = ["replicate"], loss = "100%" }

[step.question]
ask = "Is the ticket sold?"
choice = [
    { text = "Yes", reply = "done", why = "It waits for no copy." },
    { text = "No", reply = "unreachable", why = "A dead node sells nothing." },
]

[[step]]
put = { key = "ticket", value = "Zoe", node = "old-leader" }

[[step]]
say = "Now it hears no other node."
isolate = "old-leader"

[[step]]
eventually = { leaders = 2 }
"#;

#[test]
fn repeat_under_raft_says_what_differs_and_warns_of_a_missing_choice() {
    let (saved, printed) = save_lesson(ISOLATED_LEADER);

    let warning = [
        "under Raft",
        "Is the ticket sold?",
        "reply = \"unknown\"",
        "saved in",
    ];
    for words in warning {
        assert!(printed.contains(words), "{printed}");
    }

    let ruled = cards(&saved).iter().filter(|card| card["rule"].is_string());
    let ruled = Vec::from_iter(ruled.map(|card| json!([card["part"], card["place"]])));
    assert_eq!(ruled, [json!([0, "1/2"]), json!([1, "1/2"])]);

    let surprise = cards(&saved)[2]["surprise"].to_string();
    in_order(
        &surprise,
        &["expected an acknowledgement", "got an unknown outcome"],
    );

    let row = |label: &str| last_table(&saved).iter().find(|row| row[0] == label);
    assert_eq!(
        row("Leader at the end").expect("a row")[1],
        "node-1, node-2"
    );
    assert_eq!(
        row("Writes with an unknown outcome").expect("a row")[1],
        "none"
    );
    assert_eq!(row("Refused writes"), None);
}

#[test]
fn long_quiet_wait_saves_few_records_and_no_table() {
    let lesson = r#"
name = "nothing happens"
cluster = { election = "raft", replication = "quorum", election-timeout = "10s", write-timeout = "10s", heartbeat = "100ms" }

[[step]]
after = "leader"
put = { key = "lamp", value = "on" }

[[step]]
say = "We only watch."
always = { key = "lamp", value = "on" }
for = "10s"
"#;
    let (saved, _) = save_lesson(lesson);
    assert!(last_table(&saved).is_empty());

    // Heartbeats stay within a second of a change or a step. A stall can delay the last change by five seconds.
    let began = cards(&saved)[0]["began"].as_u64().expect("a time");
    let quiet = began + 7_500_000..began + 8_500_000;
    let recording = saved["recordings"][0].as_str().expect("a recording");
    let records = recording
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let sent = Vec::from_iter(records.filter_map(|record| record["message"]["sent"].as_u64()));

    assert!(sent.iter().any(|time| *time > began));
    assert!(!sent.iter().any(|time| quiet.contains(time)));
}

#[test]
fn terminal_prints_the_rule_of_the_mode_before_the_first_question() {
    let printed = run_exercise(&["1", "--mode", "bully+sync", "--step"], "", 0);
    let printed = Vec::from_iter(printed.split_whitespace()).join(" ");

    let words = [
        "The rule of bully + sync:",
        "highest id",
        "all replicas have it",
        "? ",
    ];
    in_order(&printed, &words);
}

#[test]
fn commands_name_the_exercise_while_another_cluster_runs() {
    let up = Up::steady(&[]);
    let mut exercise = up.run(&["exercise", "stale-read", "--step"]);
    let done = exercise.write_stdin("\n").assert().success();

    let printed = String::from_utf8_lossy(&done.get_output().stdout).into_owned();
    in_order(
        &printed,
        &[
            "watch --cluster exercise",
            "cluster --cluster exercise put demo-fruit kiwi",
        ],
    );
    assert_eq!(
        up.json(&["keys", "--json"]).to_string().find("demo-fruit"),
        None
    );
}

#[test]
fn lesson_needs_the_token_and_refuses_a_late_click() {
    let (mut up, _) = Up::exercise(Home::new(), &["2"]);
    let state = up.state();
    let control = state["control"].as_str().expect("a URL");
    let token = state["token"].as_str().expect("a token");
    let send = |method: &str, token: &str, body: &str| {
        let headers =
            format!("Authorization: Bearer {token}\r\nContent-Type: application/json\r\n");
        let (status, _, body) = ask_with(control, method, "/api/lesson", &headers, body.as_bytes());
        (status, body)
    };

    assert_eq!(send("GET", "wrong", "").0, 401);
    assert_eq!(send("POST", "wrong", r#"{"do":"leave"}"#).0, 401);

    await_that("the first question", || {
        send("GET", token, "").1.contains(r#""awaits":"action""#)
    });
    assert!(send("GET", token, "").1.contains(r#""answer":null"#));
    assert_eq!(
        send("POST", token, r#"{"do":"act","card":1,"prediction":3}"#).0,
        409
    );
    assert_eq!(
        send("POST", token, r#"{"do":"act","card":1,"prediction":1}"#).0,
        200
    );
    assert_eq!(
        send("POST", token, r#"{"do":"act","card":1,"prediction":1}"#).0,
        409
    );

    // An order that comes while a cluster starts must leave no second one behind.
    for request in [
        r#"{"do":"begin","lesson":"1"}"#,
        r#"{"do":"leave"}"#,
        r#"{"do":"begin","lesson":"4"}"#,
    ] {
        await_that(request, || send("POST", token, request).0 == 200);
    }
    await_that("exercise 4", || {
        send("GET", token, "").1.contains(r#""awaits":"action""#)
    });
    for _ in 0..8 {
        assert!(ask(control, "GET", "/api/status", b"").2.contains("node-4"));
    }

    up.signal("INT");
    assert_eq!(up.ended(), Some(130));
    assert!(leftovers(up.home.path()).is_empty());
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn longest_saved_lesson_has_at_most_two_megabytes() {
    let home = TempDir::new().expect("a directory");
    let file = home.path().join("lesson.html");
    let path = file.to_str().expect("a path");

    start_exercise(home.path(), &["3", "--lang", "fr", "--html", path], "").success();

    let size = std::fs::metadata(&file).expect("a file").len();
    assert!((100_000..=2_000_000).contains(&size), "{size}");
}

#[test]
fn end_of_input_or_ctrl_c_ends_an_exercise_and_leaves_nothing() {
    let printed = run_exercise(&["2", "--step"], "\n\n", 0);
    assert!(printed.contains("== 100 ms later"), "{printed}");
    assert!(!printed.contains("All results"), "{printed}");
    let home = TempDir::new().expect("a directory");
    let mut process = Command::new(BINARY);
    clean(&mut process, home.path());
    process.stderr(shown_on_failure());
    process.args(["exercise", "1", "--step"]);
    let child = process.stdin(Stdio::piped()).stdout(Stdio::null()).spawn();
    let mut child = child.expect("the binary");
    await_that("its cluster is up", || {
        leftovers(home.path()).contains(&"exercise.json".to_owned())
    });
    cluster_in(home.path(), &["wait", "leader"])
        .assert()
        .success();
    signal(child.id(), "INT");
    assert_eq!(child.wait().expect("our child").code(), Some(130));
    assert!(leftovers(home.path()).is_empty());
}

#[test]
fn exercise_without_a_number_shows_the_menu_and_five_questions() {
    let printed = run_exercise(&[], "", 0);
    in_order(
        &printed,
        &["cluster exercise 3", "Why do we replicate", "  5. "],
    );
    let printed = run_exercise(&["--lang", "fr"], "", 0);
    in_order(
        &printed,
        &[
            "cluster exercise 3 --step --lang fr",
            "Pourquoi répliquons-nous",
        ],
    );
    in_order(&printed, &["  5. ", "synchrone"]);
    let printed = run_exercise(&["questions"], "", 0);
    in_order(&printed, &["  1. Why", "[exercise 1", "  5. "]);
    assert!(!printed.contains("cluster exercise 3"), "{printed}");
    let printed = run_exercise(&["5"], "", 2);
    assert!(printed.contains("5"), "{printed}");
    let printed = run_exercise(&["3", "--mode", "raft"], "", 2);
    assert!(printed.contains("--mode is for exercise 1"), "{printed}");
}

#[test]
fn other_terminals_can_change_and_stop_the_cluster_of_an_exercise() {
    let home = TempDir::new().expect("a directory");
    let mut process = Command::new(BINARY);
    clean(&mut process, home.path());
    process.stderr(shown_on_failure());
    process.args(["exercise", "1", "--mode", "raft", "--step"]);
    let child = process.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut child = child.expect("the binary");
    let stdout = BufReader::new(child.stdout.take().expect("piped"));
    let mut lines = stdout.lines().map_while(Result::ok);
    assert!(lines.any(|line| line.contains("[press Enter to continue")));
    for words in [
        &["add"][..],
        &["wait", "equal"],
        &["kill", "node-4"],
        &["down"],
    ] {
        cluster_in(home.path(), words).assert().success();
    }
    assert_eq!(child.wait().expect("our child").code(), Some(130));
    assert!(leftovers(home.path()).is_empty());
}

#[test]
fn exercise_refuses_json() {
    let home = TempDir::new().expect("a directory");
    let assert = start_exercise(home.path(), &["1", "--json"], "").code(2);
    let printed = String::from_utf8_lossy(&assert.get_output().stderr).into_owned();
    assert!(printed.contains("for people"), "{printed}");
    assert!(printed.contains("cluster chaos"), "{printed}");
}

#[test]
fn lesson_is_saved_while_another_one_runs() {
    let (up, _) = Up::exercise(Home::new(), &[]);
    let directory = TempDir::new().expect("a directory");
    let file = directory.path().join("lesson.html");

    let mut saving = up.run(&["exercise", "stale-read", "--html"]);
    saving.arg(&file).assert().success();

    assert!(file.exists());
    up.says(&["status", "--cluster", "exercise"]);
}
