//! What `up` and `start` check, return and say.

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use super::{Lab, SHARED_UP, TWO_NODES};
use crate::support::{BINARY, assert_has, clean, quoted};

const SERVER: &str = "\n  a: {build: ., ports: ['@0:8000']}";

#[test]
fn up_still_sees_an_edit_after_start_and_also_its_undoing() {
    let lab = Lab::new(TWO_NODES);
    lab.run(SHARED_UP);

    for (mode, saves) in [("", "saved"), ("fast", "nothing")] {
        lab.run("stop");
        lab.write(".env", "MODE=fast");
        assert_has(&lab.run("compose start"), "service n2 keeps its files");
        assert_has(&lab.run("compose restart n2"), "of compose.yaml");
        assert_eq!(lab.get(1, "/count"), "first 1 fast");

        lab.write(".env", &format!("MODE={mode}"));
        lab.run(SHARED_UP);
        assert_eq!(lab.get(1, "/count"), format!("first 1 {mode}").trim());
        assert_eq!(lab.get(1, "/saves"), saves);
    }
    lab.run("compose down");
}

#[test]
fn up_stops_nothing_for_a_port_that_it_cannot_get() {
    let lab = Lab::new(SERVER);
    lab.run(SHARED_UP);
    assert_eq!(lab.get(0, "/count"), "first 1");

    let holder = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = holder.local_addr().unwrap().port();
    for (port, code) in [(taken, 1), (lab.first_port, 2)] {
        lab.fill(&format!(
            "{SERVER}\n  late: {{build: ., ports: ['{port}:8000']}}"
        ));
        assert_has(&lab.exits(code, SHARED_UP), "late");
    }

    assert_eq!(lab.get(0, "/count"), "first 2");
    lab.run("compose down");
}

#[test]
fn job_with_a_published_port_takes_no_service_down() {
    let lab = Lab::new(
        "
  a: {build: ., ports: ['@0:8000'], depends_on: {job: {condition: service_completed_successfully}}}
  job: {build: ., ports: ['@1:8000'], command: 'true'}",
    );

    for line in [
        "compose --network shared up -d --services a,job",
        "compose start job",
    ] {
        lab.run(line);
        assert_eq!(lab.states(), "a=running job=exited");
    }
    lab.run("compose down");
}

#[test]
fn up_returns_the_exit_code_of_a_service() {
    let tester = "tester: {build: ., command: sh -c 'exit 4', depends_on: [a]}";
    let lab = Lab::new(&format!("{SERVER}\n  {tester}"));

    let refusal = lab.exits(2, "compose up --exit-code-from nobody");
    assert_eq!(refusal.lines().count(), 1, "{refusal}");
    assert!(!lab.folder.join(".cluster-build").exists());

    for (flag, code) in [
        ("--exit-code-from tester", 4),
        ("--abort-on-container-exit", 4),
        ("--exit-code-from a", 0),
    ] {
        lab.exits(code, &format!("compose --network shared up {flag}"));
        assert_eq!(lab.states(), "a=exited tester=exited");
    }
    lab.run("compose down");
}

#[test]
fn failed_start_names_the_file_the_service_and_the_shared_network() {
    let lab = Lab::new("\n  store: {build: ., ports: ['@0:8000'], environment: [NODE_ID=7]}");
    lab.write("node.py", "raise RuntimeError('no luck')");

    let error = lab.exits(1, SHARED_UP);
    assert_has(&error, "compose.yaml: store: ");
    assert_has(&error, "the shared network is a possible cause");
    assert!(!error.contains(".files/"), "{error}");
}

#[test]
fn start_warns_of_an_own_address_that_the_peers_do_not_get() {
    let lab = Lab::new(
        "
  a: {build: ., ports: ['@0:8000'], environment: ['SELF=a:8000']}
  b: {build: ., ports: ['@1:8000'], environment: ['PEERS=a:8000']}",
    );

    assert_has(
        &lab.run(SHARED_UP),
        "a: in the shared network, its own address",
    );
    lab.run("compose down");
}

#[test]
fn start_says_that_it_waits_for_a_port() {
    let command = "sh -c 'while [ -e gate ]; do sleep 0.05; done; exec python3 node.py'";
    let lab = Lab::new(&format!(
        "\n  a: {{build: ., ports: ['@0:8000'], command: \"{command}\"}}"
    ));
    lab.run(SHARED_UP);

    let container = ".cluster-build/projects/lab/data/node-1.files";
    let gate = lab.folder.join(container).join("app/gate");
    fs::write(&gate, "").unwrap();

    // `Lab::run` hides such notes.
    let mut restart = Command::new(BINARY);
    clean(&mut restart, lab.home.path());
    restart
        .args(["compose", "restart"])
        .stdout(Stdio::null())
        .current_dir(&lab.folder);

    let mut child = restart.stderr(Stdio::piped()).spawn().unwrap();
    let mut notes = BufReader::new(child.stderr.take().unwrap()).lines();
    let has_note = notes.any(|note| note.unwrap().contains("waiting for the services to start"));

    fs::remove_file(gate).unwrap();
    assert!(child.wait().unwrap().success());
    assert!(has_note);
    lab.run("compose down");
}

#[test]
fn start_does_not_warn_of_a_port_that_was_only_slow_to_open() {
    let lab = Lab::new("\n  a: {build: ., ports: ['@0:8000'], command: sh slow.sh}");
    // Several probes fail during this time.
    lab.write("slow.sh", "sleep 0.3; exec cluster node");
    lab.run(&format!("{SHARED_UP} --contract chapter"));

    for _ in 0..3 {
        assert_eq!(lab.run("compose restart a"), "a stopped\na revived\n");
    }
    lab.run("compose down");
}

#[test]
fn ps_lists_no_service_without_a_container() {
    let lab = Lab::new(TWO_NODES);
    lab.run(&format!("{SHARED_UP} n1"));

    let names = "docker compose ps -a --services; docker ps -a --format '{{.Names}}'";
    lab.shell(names).success().stdout("n1\nlab-n1-1\n");
    lab.run("compose down");
}

#[test]
fn program_whose_own_path_ends_in_docker_starts_a_project() {
    let lab = Lab::new(SERVER);

    // Linux resolves a symbolic link, and macOS does not.
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let docker = folder.path().join("docker");
    fs::hard_link(BINARY, &docker).unwrap();

    lab.shell(&format!("{} {SHARED_UP}", quoted(&docker)))
        .success();
    assert_eq!(lab.get(0, "/count"), "first 1");
    lab.run("compose down");
}

#[test]
fn flag_of_the_cluster_chooses_its_project() {
    let lab = Lab::new("\n  a: {build: ., command: 'true'}");
    lab.run("compose --network shared -p staging up -d");

    assert_has(
        &lab.run("--cluster staging compose down"),
        "cluster staging is down",
    );
}
