//! `cluster grade` on correct and broken nodes.

use std::fs;
use std::io::Write;
use std::process::{Command, Output, Stdio};

use serde_json::Value;
use tempfile::TempDir;

use crate::support::{BINARY, assert_has_all, await_that, clean, signal};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const CHAPTER_NODE: &str = r#"HEARTBEAT=0.2 python3 -B "$NODES/chapter.py""#;

/// A student's working directory, and a temporary one.
struct Student {
    work: TempDir,
    temporary: TempDir,
}

/// A service does not inherit `NODES`.
fn raft_dockerfile() -> String {
    let nodes = format!("{ROOT}/tests/programs/students/nodes");
    format!("FROM python\nCMD python3 -B \"{nodes}/raft.py\"\n")
}

impl Student {
    fn new() -> Student {
        Student {
            work: TempDir::new().unwrap(),
            temporary: TempDir::new().unwrap(),
        }
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(BINARY);
        clean(&mut command, self.temporary.path());
        command.env("NODES", format!("{ROOT}/tests/programs/students/nodes"));
        command.current_dir(&self.work).arg("grade").args(arguments);
        command
    }

    /// Returns stdout and stderr.
    fn run(&self, arguments: &[&str], exit: i32) -> (String, String) {
        printed(self.command(arguments).output().unwrap(), exit)
    }

    /// Grades once more if the grader has measured that the machine stalled, and has no other doubt.
    fn grade(&self, arguments: &[&str], exit: i32) -> Value {
        let grade = || self.command(arguments).arg("--json").output().unwrap();
        let mut output = grade();
        let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let checks = report["checks"].as_array().into_iter().flatten();
        let unknown = Vec::from_iter(checks.filter(|it| it["verdict"] == "unknown"));
        if exit != 4 && !unknown.is_empty() && unknown.iter().all(|it| it["stalled"] == true) {
            // `eprintln!` would show this only if the test fails.
            let note = format!("the machine stalled, so this is graded again: {arguments:?}\n");
            std::io::stderr().write_all(note.as_bytes()).unwrap();
            let pages = report["checks"]
                .as_array()
                .unwrap()
                .iter()
                .filter_map(|it| it["page"].as_str());
            pages.for_each(|page| fs::remove_file(page).unwrap());
            output = grade();
        }
        serde_json::from_str(&printed(output, exit).0).unwrap()
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.work.path().join(file), text).unwrap();
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.work.path().join(file)).unwrap_or_default()
    }

    fn write_check(&self, id: &str, needs: &[&str], step: &str) {
        let table = format!("id = {id:?}\nlevel = 'chapter'\nneeds = {needs:?}\ntitle = 'mine'");
        self.write(
            &format!("{id}.toml"),
            &format!("name = 'mine'\n[check]\n{table}\n[[step]]\n{step}\n"),
        );
    }

    /// Copies the built-in checks to `mine`, with a shorter wait in `file`.
    fn shorten(&self, file: &str, seconds: u32) {
        self.run(&["--write-checks", "mine"], 0);
        let file = format!("mine/{file}");
        let text = self.read(&file);
        let lines: Vec<&str> = text
            .lines()
            .filter(|line| !line.starts_with("within"))
            .collect();
        self.write(
            &file,
            &format!("within = '{seconds}s'\n{}", lines.join("\n")),
        );
    }
}

fn printed(output: Output, exit: i32) -> (String, String) {
    let [stdout, stderr] =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert_eq!(output.status.code(), Some(exit), "{stdout}{stderr}");
    (stdout, stderr)
}

fn ids<'a>(report: &'a Value, verdict: &str) -> Vec<&'a str> {
    let checks = report["checks"].as_array().unwrap().iter();
    checks
        .filter(|check| check["verdict"] == verdict)
        .map(|check| check["id"].as_str().unwrap())
        .collect()
}

fn is_empty(directory: &TempDir) -> bool {
    fs::read_dir(directory).unwrap().next().is_none()
}

#[test]
fn correct_nodes_pass_the_chapter_and_leave_nothing() {
    let all = "starts election api follower-refuses replication delete failover rejoin";
    for program in [CHAPTER_NODE, "cluster node"] {
        let student = Student::new();
        let report = student.grade(&["--exec", program], 0);
        assert_eq!(ids(&report, "passed").join(" "), all);
        assert!(is_empty(&student.work) && is_empty(&student.temporary));
    }
}

#[test]
fn mistake_fails_at_its_check_and_the_printed_command_repeats_it() {
    let student = Student::new();
    let program = format!("MISTAKE='follower-accepts-writes' {CHAPTER_NODE}");
    let report = student.grade(&["--exec", &program], 1);
    assert_eq!(ids(&report, "failed")[0], "follower-refuses");
    let words = shlex::split(report["checks"][3]["repeat"].as_str().unwrap()).unwrap();
    let words: Vec<&str> = words.iter().skip(2).map(String::as_str).collect();
    let again = student.grade(&words, 1);
    assert_eq!(ids(&again, "failed"), ["follower-refuses"]);
    assert!(again["checks"][1].is_null());
    let pages =
        [&report["checks"][3], &again["checks"][0]].map(|check| check["page"].as_str().unwrap());
    assert_ne!(pages[0], pages[1]);
    assert!(
        pages
            .iter()
            .all(|page| student.read(page).starts_with("<!doctype html>"))
    );
    assert!(is_empty(&student.work));
}

#[test]
fn key_that_survives_a_delete_is_explained_by_the_messages() {
    let student = Student::new();
    student.shorten("06-delete.toml", 4);
    let program = format!("MISTAKE=merges-data {CHAPTER_NODE}");
    let (text, _) = student.run(
        &[
            "--exec",
            &program,
            "--checks=mine",
            "--check=delete",
            "--lang=fr",
        ],
        1,
    );
    assert_has_all(
        &text,
        &[
            "fait :",
            "attendu :",
            "observé :",
            "conseil :",
            "--checks mine --check delete --lang fr",
        ],
    );
    assert_has_all(&text, &["a encore la clé", "POST /internal/replicate ×"]);
}

#[test]
fn crash_at_boot_fails_starts_and_any_output_gives_valid_xml() {
    let student = Student::new();
    let program = r#"printf 'oops <a b="&"> ]]> \001\033[2J\377\357\277\277\n'; exit 3"#;
    let report = student.grade(&["--exec", program, "--junit=out.xml", "--lang=fr"], 1);
    assert_eq!(
        (ids(&report, "failed"), ids(&report, "skipped").len()),
        (vec!["starts"], 7)
    );
    let parse =
        "import xml.etree.ElementTree as E; print(E.parse('out.xml').find('.//failure').text)";
    let parsed = Command::new("python3")
        .args(["-Xutf8", "-c", parse])
        .current_dir(&student.work)
        .output();
    let (text, _) = printed(parsed.unwrap(), 0);
    assert_has_all(
        &text,
        &[
            "le programme s'est terminé avec le code 3",
            r#"oops <a b="&"> ]]>"#,
        ],
    );
}

#[test]
fn missing_temporary_directory_is_not_the_fault_of_the_program() {
    let student = Student::new();
    fs::remove_dir(&student.temporary).unwrap();
    assert_eq!(
        ids(&student.grade(&["--exec", CHAPTER_NODE], 4), "unknown"),
        ["starts"]
    );
}

#[test]
fn teachers_checks_follow_their_needs() {
    let student = Student::new();
    let passes = "eventually = { leaders = 1 }";
    student.write_check("a", &[], passes);
    student.write_check("b", &["c"], passes);
    student.write_check("c", &["a"], passes);
    // No busy machine excuses a wrong verdict. After another failure, the grader may repeat the check alone, and would
    // wait for d.
    let fails = format!("verdict = 'broken'\n{}", student.read("c.toml"));
    student.write("c.toml", &fails);
    student.write_check("d", &["b"], "eventually = { leaders = 3 }\nwithin = '10m'");
    student.write_check("e", &["a"], passes);
    student.write("._a.toml", "\0");
    let arguments = ["--exec", "cluster node", "--checks", "."];
    let report = student.grade(&arguments, 1);
    let verdicts = ["passed", "failed", "skipped"].map(|verdict| ids(&report, verdict).concat());
    assert_eq!(verdicts, ["ae", "c", "bd"]);
    for (need, error) in [
        ("e", "form a cycle"),
        ("z", "a.toml: it needs the unknown check"),
    ] {
        student.write_check("a", &[need], passes);
        assert_has_all(&student.run(&arguments, 2).1, &[error]);
    }
}

#[test]
fn all_built_in_checks_are_written_out_and_overwrite_nothing() {
    let student = Student::new();
    student.run(&["--write-checks", "."], 0);
    for file in fs::read_dir(format!("{ROOT}/src/external/grade/checks"))
        .unwrap()
        .flatten()
    {
        let name = file.file_name().into_string().unwrap();
        assert!(
            !name.ends_with(".toml") || !student.read(&name).is_empty(),
            "{name} is not built in"
        );
    }
    student.write("02-election.toml", "mine");
    student.run(&["--write-checks", "."], 1);
    assert_eq!(student.read("02-election.toml"), "mine");
}

#[test]
fn interrupt_leaves_no_process_and_no_directory() {
    for (program, started) in [("sleep 60", 3), ("cluster node", 9)] {
        let student = Student::new();
        let program = format!("echo $$ >> pids; exec {program}");
        let grading = student
            .command(&["--exec", &program, "-q"])
            .stdout(Stdio::piped())
            .stderr(crate::support::shown_on_failure())
            .spawn()
            .unwrap();
        await_that("the nodes run", || {
            student.read("pids").lines().count() >= started
        });
        signal(grading.id(), "INT");
        assert_has_all(
            &printed(grading.wait_with_output().unwrap(), 130).0,
            &["UNKNOWN"],
        );
        await_that("the directories are gone", || is_empty(&student.temporary));
        for pid in student.read("pids").lines() {
            await_that("the node has ended", || {
                let state = Command::new("ps")
                    .args(["-o", "stat=", "-p", pid])
                    .output()
                    .unwrap()
                    .stdout;
                state.is_empty() || state.contains(&b'Z')
            });
        }
    }
}

#[test]
#[ignore = "needs the course chapter, in the file that COURSE_CHAPTER names"]
fn python_program_of_the_course_chapter_fails_first_at_election() {
    let chapter = fs::read_to_string(std::env::var("COURSE_CHAPTER").unwrap()).unwrap();
    let (_, rest) = chapter.split_once("```python").unwrap();
    let student = Student::new();
    let (program, _) = rest.split_once("\n```").unwrap();
    student.write("node.py", &program.replace("('', ", "('127.0.0.1', "));
    // Longer than its election timeout.
    student.shorten("02-election.toml", 8);
    let report = student.grade(
        &["--exec", "python3 node.py", "--checks=mine", "--jobs=1"],
        1,
    );
    assert_eq!(
        [ids(&report, "passed"), ids(&report, "failed")],
        [["starts"], ["election"]]
    );
    assert_has_all(report["checks"][1]["hint"].as_str().unwrap(), &["PEER_IDS"]);
}

/// Serves only its status. `GET /call` posts to a peer, `/crash` ends it, and `/bypass` connects past the proxy.
const PUPPET: &str = r#"
import http.client, http.server, json, os, pathlib, socket
me, port, held = os.environ["NODE_ID"], os.environ["PORT"], []
pathlib.Path(me).write_text(port)
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/call":
            peer = http.client.HTTPConnection(os.environ["PEERS"].split(",")[0][7:])
            peer.request("POST", "/vote", "")
            peer.getresponse().read()
        if self.path == "/bypass":
            held.append(socket.create_connection(("127.0.0.1", int(open("node-2").read()))))
        if self.path == "/crash":
            print("KeyError: term")
            os._exit(7)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"nodeId": me, "role": "follower", "term": 0}).encode())
http.server.ThreadingHTTPServer(("127.0.0.1", int(port)), Handler).serve_forever()
"#;

/// Sends `GET path` to node-1, plays the step `then`, and returns the report.
fn grade_puppet(path: &str, then: &str, exit: i32) -> String {
    let student = Student::new();
    student.write("node.py", PUPPET);
    let request = format!("http = {{ node = 'node-1', request = 'GET {path}', status = 200 }}");
    student.write_check("a", &[], &format!("{request}\n[[step]]\n{then}"));
    student
        .run(&["--exec", "python3 node.py", "--checks=."], exit)
        .0
}

#[test]
fn failure_names_error_answers_and_silent_nodes() {
    let text = grade_puppet("/call", "eventually = 'leader'\nwithin = '300ms'", 1);
    assert_has_all(
        &text,
        &[
            "POST /vote: node-1→node-2 ×1",
            "POST /vote to node-2 ×1: status 501",
            "no request came from node-2, node-3",
        ],
    );
}

#[test]
fn failure_quotes_a_node_that_crashes_later() {
    assert_has_all(
        &grade_puppet("/crash", "eventually = 'leader'", 1),
        &["KeyError: term"],
    );
}

#[test]
#[cfg(target_os = "linux")]
fn bypass_gives_no_verdict() {
    assert_has_all(
        &grade_puppet("/bypass", "isolate = 'node-1'", 4),
        &["faults cannot reach", "is connected straight to"],
    );
}

#[test]
fn correct_raft_node_passes_majority_write_with_three_services() {
    let student = Student::new();
    let service = |own: usize| {
        let peers: Vec<String> = (1..=3)
            .filter(|n| *n != own)
            .map(|n| format!("http://node{n}:4000"))
            .collect();
        format!(
            "  node{own}:\n    build: .\n    environment: [NODE_ID=node-{own}, PORT=4000, 'PEERS={}']\n",
            peers.join(",")
        )
    };
    student.write(
        "compose.yml",
        &format!("services:\n{}", (1..=3).map(service).collect::<String>()),
    );
    student.write("Dockerfile", &raft_dockerfile());
    let report = student.grade(
        &[
            "--compose=compose.yml",
            "--level=raft",
            "--check=majority-write",
        ],
        0,
    );
    assert_eq!(ids(&report, "passed"), ["majority-write"]);
    // The mistake that this check looks for cannot show among three nodes.
    let report = student.grade(&["--compose=compose.yml", "--check=old-match"], 4);
    assert_eq!(ids(&report, "skipped"), ["old-match"]);
    let reason = report["checks"][0]["seen"].as_str().unwrap();
    assert_has_all(reason, &["at least 5 nodes"]);
}

#[test]
fn schedule_revives_a_service_whose_name_the_check_has_bound() {
    let student = Student::new();
    let services = "services:
  a: {build: ., environment: [NODE_ID=a, PORT=4000, 'PEERS=http://b:4000,http://c:4000']}
  b: {build: ., environment: [NODE_ID=b, PORT=4000, 'PEERS=http://a:4000,http://c:4000']}
  c: {build: ., environment: [NODE_ID=c, PORT=4000, 'PEERS=http://a:4000,http://b:4000']}";
    student.write("compose.yml", services);
    student.write("Dockerfile", &raft_dockerfile());

    // Whichever node leads, its name then stands for other nodes.
    let step = "section = { schedule = true }
        after = 'leader'
        bind = { old = 'leader', a = 'followers', b = 'followers', c = 'followers' }
        kill = 'old'";
    student.write_check("mine", &[], step);

    let report = student.grade(&["--compose=compose.yml", "--checks=."], 0);
    assert_eq!(ids(&report, "passed"), ["mine"]);
}

#[test]
fn follower_with_a_higher_term_is_named_as_the_cause_and_no_write_is_claimed() {
    let student = Student::new();
    student.shorten("08-rejoin.toml", 1);
    student.write(
        "node.py",
        r#"
import http.server, json, os
own = os.environ["NODE_ID"]
leads = own == "node-1"
status = {"nodeId": own, "role": "leader" if leads else "follower", "term": 1 if leads else 6, "leaderId": "node-1"}
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(status).encode())
http.server.HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
"#,
    );
    let report = student.grade(
        &["--exec=python3 node.py", "--checks=mine", "--check=rejoin"],
        1,
    );
    let check = &report["checks"][0];
    assert_has_all(
        check["hint"].as_str().unwrap(),
        &["has a higher term than its leader node-1"],
    );
    assert_eq!(check["done"], serde_json::json!([]));
}

/// `late-append` kills the leader during a cut, right after a write. If that kill hits a new connection to the isolated
/// node before its request, the verdict is unknown. A blocking sender opens none: it still waits for an earlier answer.
const ALWAYS_TRUNCATES: &str = "VARIANT=blocking MISTAKE=always-truncates";

fn grade_replica(settings: &str, check: &str, exit: i32) -> Value {
    let program = format!(r#"{settings} python3 -B "$NODES/replica.py""#);
    Student::new().grade(
        &["--exec", &program, "--level=raft", "--check", check],
        exit,
    )["checks"][0]
        .clone()
}

/// Grades a node that reports no terms, and reads only at the leader.
fn grade_through_routes(settings: &str, level: &str, check: &str, exit: i32) -> Value {
    let program = format!(r#"{settings} python3 -B "$NODES/replica.py""#);
    let routes = format!("--routes={ROOT}/tests/programs/students/nodes/replica.toml");
    let arguments = [
        "--exec", &program, &routes, "--level", level, "--check", check,
    ];
    Student::new().grade(&arguments, exit)["checks"][0].clone()
}

#[test]
fn write_goes_to_the_leader_of_the_majority_without_terms() {
    let check = grade_through_routes("", "raft", "majority-write", 0);
    assert_eq!(check["verdict"], "passed");
}

#[test]
fn failover_reads_at_the_leader_if_followers_answer_no_read() {
    let check = grade_through_routes("", "chapter", "failover", 0);
    assert_eq!(check["verdict"], "passed");
}

#[test]
fn mistake_in_the_log_fails_without_terms() {
    let check = grade_through_routes(ALWAYS_TRUNCATES, "raft", "late-append", 1);
    assert_has_all(check["seen"].as_str().unwrap(), &["was acknowledged"]);
}

#[test]
fn timeout_that_does_not_repeat_is_unknown() {
    let student = Student::new();
    // The node leads from its second start on.
    let node = PUPPET.replace(r#""role": "follower""#, r#""role": role"#);
    let start = "import os\nrole = 'leader' if os.path.exists('again') else 'follower'\n";
    student.write("node.py", &format!("{start}open('again', 'w')\n{node}"));
    // A term above 0 shows that elections have begun, so the roles give no cause of their own.
    student.write(
        "node.py",
        &student
            .read("node.py")
            .replace(r#""term": 0"#, r#""term": 1"#),
    );
    student.write_check("a", &[], "eventually = { leaders = 1 }\nwithin = '1s'");
    student.write(
        "a.toml",
        &(student.read("a.toml") + "[cluster]\nnodes = 1\n"),
    );
    let (text, _) = student.run(&["--exec", "python3 node.py", "--checks=."], 4);
    assert_has_all(&text, &["! a", "the machine was too busy"]);
}

#[test]
fn heavy_load_makes_a_timeout_and_the_pass_of_a_given_unknown() {
    let student = Student::new();
    student.write("node.py", &PUPPET.replace(r#""term": 0"#, r#""term": 1"#));
    student.write_check("a", &[], "given = { leaders = 0 }");
    student.write_check("b", &[], "eventually = 'leader'\nwithin = '2s'");
    let mut command = student.command(&["--exec", "python3 node.py", "--checks=.", "--json"]);
    let output = command.env("CLUSTER_MAX_LOAD", "0").output().unwrap();
    let report = serde_json::from_str(&printed(output, 4).0).unwrap();
    assert_eq!(ids(&report, "unknown"), ["a", "b"]);

    for (index, first_run) in ["The first passed", "The first failed"].iter().enumerate() {
        let note = report["checks"][index]["notes"][0].as_str().unwrap();
        assert_has_all(note, &["a second run", first_run]);
    }
}

#[test]
fn store_with_routes_fails_a_check_beyond_raft_only_on_request() {
    let student = Student::new();
    student.write_check("a", &[], "always = { leaders = 3 }\nfor = '100ms'");
    student.write(
        "a.toml",
        &student
            .read("a.toml")
            .replace("[check]", "[check]\nbeyond-raft = true"),
    );
    let routes = format!("--routes={ROOT}/tests/programs/students/nodes/replica.toml");
    let arguments = [
        "--exec",
        r#"python3 -B "$NODES/replica.py""#,
        &routes,
        "--checks=.",
    ];
    let (text, _) = student.run(&arguments, 4);
    assert_has_all(
        &text,
        &["- a  skipped", "The run failed. Expected: 3 leading"],
    );
    student.grade(&[&arguments[..], &["--check=a"]].concat(), 1);
}

#[test]
fn check_whose_situation_never_happens_is_unknown() {
    let step = "section = { attempts = 2 }\ngiven = { leads = 'node-1' }";
    assert_has_all(&grade_puppet("/", step, 4), &["expected node-1 to lead"]);
}

#[test]
fn late_append_that_cuts_the_log_is_shown_with_its_schedule_and_its_nodes() {
    let failed = grade_replica(ALWAYS_TRUNCATES, "late-append", 1);
    assert_eq!(failed["done"].as_array().unwrap().len(), 1);
    assert_has_all(
        failed["done"][0].as_str().unwrap(),
        &["An append reached a follower again"],
    );
    assert_has_all(
        failed["seen"].as_str().unwrap(),
        &["PUT ", "(node-", "was acknowledged", "found no key"],
    );
}

#[test]
fn correct_node_passes_with_the_schedule_that_came_about() {
    let passed = grade_replica("VARIANT=blocking", "late-append", 0);
    assert_has_all(
        passed["schedules"][0].as_str().unwrap(),
        &["An append reached a follower again"],
    );
}

#[test]
fn node_that_closes_its_connections_early_passes_with_a_note() {
    let passed = grade_replica("VARIANT=short", "late-confirmation", 0);
    assert_eq!(passed["schedules"], serde_json::json!([]));
    assert_has_all(
        passed["notes"][0].as_str().unwrap(),
        &["always closed the connection"],
    );
}

#[test]
fn cause_of_a_failed_boot_gives_one_verdict_in_both_languages() {
    let student = Student::new();
    let service = |name| format!("  {name}: {{build: ., environment: [PORT=4000]}}\n");
    let services = ["a", "b", "c"].map(service).concat();
    student.write("compose.yml", &format!("services:\n{services}"));
    student.write("Dockerfile", "FROM scratch\nCMD [\"no-such-program\"]\n");
    for (arguments, english, french) in [
        (
            ["--exec", "kill -9 $$"],
            "the program was killed by SIGKILL, and printed nothing",
            "le programme a été tué par SIGKILL, sans rien afficher",
        ),
        (
            ["--exec", "echo the program: address already in use; exit 1"],
            "the program seems to ignore PORT=",
            "ses dernières lignes :\n    the program: address already in use",
        ),
        (
            ["--exec", "exec python3 -m http.server -b 127.0.0.1 $PORT"],
            "fails at GET /status: it answered 404 Not Found with HTML",
            "échoue sur GET /status : il a répondu 404 Not Found avec du HTML",
        ),
        (
            ["--compose", "compose.yml"],
            "cannot start no-such-program",
            "impossible de lancer no-such-program",
        ),
    ] {
        for (lang, cause) in [("--lang=en", english), ("--lang=fr", french)] {
            let report = student.grade(&[&arguments[..], &["--check=starts", lang]].concat(), 1);
            assert_has_all(report["checks"][0]["seen"].as_str().unwrap(), &[cause]);
        }
    }
}

#[test]
fn boot_that_fails_because_of_the_machine_is_unknown() {
    let student = Student::new();
    let mut command = student.command(&["--exec", CHAPTER_NODE, "--check=starts", "--json"]);
    command.env("TMPDIR", student.work.path().join("missing"));
    let report = serde_json::from_str(&printed(command.output().unwrap(), 4).0).unwrap();
    assert_eq!(ids(&report, "unknown"), ["starts"]);
}

/// Plays `steps` on one node of `scripted.py`, and returns the result and the log.
fn grade_scripted(words: &str, steps: &str, has_routes: bool, exit: i32) -> (Value, String) {
    let student = Student::new();
    student.write_check("a", &[], &format!("{steps}\n[cluster]\nnodes = 1"));
    let program = format!(r#"python3 -B "$NODES/scripted.py" {words}"#);
    let routes = "[put]\nrequest = 'PUT /key/{{key}}'\njson = '{{value}}'
        [get]\nrequest = 'GET /key/{{key}}'\nvalue = '/value'
        [delete]\nrequest = 'DELETE /key/{{key}}'
        [status]\nrequest = 'GET /status'\nrole = '/role'\nelections = true";
    student.write("routes", routes);
    let mut arguments = vec!["--exec", &program, "--checks=.", "--json", "-v"];
    arguments.extend(has_routes.then_some("--routes=routes"));
    let (report, log) = student.run(&arguments, exit);
    let report: Value = serde_json::from_str(&report).unwrap();
    (report["checks"][0].clone(), log)
}

const OPERATIONS: &str = "put = { key = 'basket', value = [] }
    [[step]]\neventually = { key = 'basket', value = [] }
    [[step]]\ndelete = { key = 'basket' }";
const READ: &str = "get = { key = 'basket', expect = 404 }";

#[test]
fn wrong_answer_fails_without_a_second_request_or_run() {
    for (words, steps) in [
        ("PUT 400", OPERATIONS),
        ("PUT 422", OPERATIONS),
        ("PUT 200", OPERATIONS),
        ("GET 405", OPERATIONS),
        ("DELETE 501", OPERATIONS),
        ("GET 200", READ),
    ] {
        // A second request would succeed.
        let (check, log) = grade_scripted(&format!("{words} 1"), steps, false, 1);
        let status = &words[words.len() - 3..];
        assert_has_all(
            check["seen"].as_str().unwrap(),
            &[&format!("it answered {status}")],
        );
        assert!(!log.contains("runs again"), "{log}");
    }
}

#[test]
fn lasting_wrong_answer_behind_routes_fails_before_the_step_ends() {
    let steps = format!("{READ}\nwithin = '10m'");
    let (check, log) = grade_scripted("GET 422", &steps, true, 1);
    assert_has_all(check["seen"].as_str().unwrap(), &["it answered 422"]);
    assert!(!log.contains("runs again"), "{log}");
}

#[test]
fn answer_that_can_mean_no_leader_is_no_failure() {
    for (words, has_routes) in [
        ("PUT 503 6", false),
        ("GET 307 6", false),
        ("PUT 400 1", true),
    ] {
        grade_scripted(words, OPERATIONS, has_routes, 0);
    }
}

#[test]
fn delete_that_finds_no_key_is_done_only_after_an_unanswered_attempt() {
    grade_scripted("hangs-up", OPERATIONS, true, 0);

    let (check, _) = grade_scripted("", "delete = { key = 'basket' }", true, 1);
    assert_has_all(
        check["assumed"][0].as_str().unwrap(),
        &["404 Not Found", "an absent key", "`absent`"],
    );
}

#[test]
fn example_of_the_manual_finds_the_bug_that_it_names() {
    let manual = include_str!("../../../src/manual/grade.md");
    let example = manual
        .split_once("empty-list.toml -->\n```toml\n")
        .unwrap()
        .1;
    let student = Student::new();
    student.write("a.toml", example.split_once("```").unwrap().0);
    let program = r#"python3 -B "$NODES/scripted.py" hides"#;
    let (text, _) = student.run(&["--exec", program, "--checks=."], 1);
    assert_has_all(&text, &["404, no such key", "compare with None"]);
}

#[test]
fn lost_writes_are_shown_with_the_read_that_misses_one() {
    let student = Student::new();
    let puts = (0..9).map(|n| format!("put = {{ key = 'k{n}', value = {n} }}\n[[step]]\n"));
    let restart = "kill = 'all'\n[[step]]\nrevive = 'all'\n[cluster]\nnodes = 1";
    student.write_check("a", &[], &(puts.collect::<String>() + restart));
    student.write(
        "a.toml",
        &format!("promise = 'no-lost-acks'\n{}", student.read("a.toml")),
    );
    let report = student.grade(
        &["--exec", r#"python3 -B "$NODES/scripted.py""#, "--checks=."],
        1,
    );
    assert_has_all(
        report["checks"][0]["seen"].as_str().unwrap(),
        &[
            "9 acknowledged writes are lost",
            "PUT k8 = 8",
            "in the end, GET k8",
            "found no key",
        ],
    );
}

#[test]
fn checks_are_listed_without_a_program_and_chosen_by_several_names() {
    let student = Student::new();
    let listed = |arguments: &[&str]| student.run(&[&["--list"], arguments].concat(), 0).0;
    assert!(listed(&[]).contains("rejoin") && !listed(&[]).contains("kept-writes"));
    assert_has_all(
        &listed(&["--level=raft", "--lang=fr"]),
        &["kept-writes", "Seule une requête"],
    );
    for id in ["a", "b", "c"] {
        student.write_check(id, &[], "eventually = { up = 3 }");
    }
    let chosen = [
        "--checks=.",
        "--check=c",
        "--check=a",
        "--exec=cluster node",
    ];
    let list = student.grade(&["--checks=.", "--check=c", "--check=a", "--list"], 0);
    assert_eq!(
        [&list["checks"][0]["id"], &list["checks"][1]["id"]],
        ["a", "c"]
    );
    assert_eq!(ids(&student.grade(&chosen, 0), "passed"), ["a", "c"]);
    let (_, error) = student.run(&[&chosen[..], &["--check=z"]].concat(), 2);
    assert_has_all(&error, &["unknown check \"z\""]);
}

#[test]
fn late_confirmation_happens_behind_routes_with_another_path() {
    let student = Student::new();
    let moved = |file: &str| {
        let text = fs::read_to_string(format!("{ROOT}/tests/programs/students/nodes/{file}"));
        student.write(file, &text.unwrap().replace("/key/", "/box/"));
    };
    ["replica.py", "replica.toml"].into_iter().for_each(moved);
    let program = "--exec=python3 -B replica.py";
    student.run(
        &[
            program,
            "--routes=replica.toml",
            "--level=raft",
            "--check=late-confirmation",
        ],
        0,
    );
}
