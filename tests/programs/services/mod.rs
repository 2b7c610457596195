//! `cluster compose` runs services as Docker does, whatever they are.
//!
//! The tests in this file use a shared network, so that they run on any system. `private_networks` has the others.

mod exits;
mod health;
mod merging;
mod private_networks;
mod signals_and_sockets;
mod starts;

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::{
    BINARY, Home, assert_has, await_that, clean, cluster_in, curl, free_ports, shown_on_failure,
};

const DOCKERFILE: &str =
    "FROM python\nWORKDIR /app\nCOPY . .\nENV PORT=8000\nCMD [\"python3\", \"node.py\"]";

/// A project in the folder `lab`. In its services, `@0` and `@1` stand for free ports.
struct Lab {
    home: Home,
    folder: PathBuf,
    first_port: u16,
}

impl Lab {
    fn new(services: &str) -> Lab {
        let home = Home::new();
        let folder = home.path().join("lab");
        let lab = Lab {
            home,
            folder,
            first_port: free_ports(2),
        };
        lab.fill(services);
        lab
    }

    fn fill(&self, services: &str) {
        let ports = [0, 1].map(|offset| (self.first_port + offset).to_string());
        let services = services.replace("@0", &ports[0]).replace("@1", &ports[1]);

        fs::create_dir_all(&self.folder).unwrap();
        let file = format!("volumes: {{db: , state: }}\nservices:{services}");
        self.write("compose.yaml", &file);
        self.write("Dockerfile", DOCKERFILE);
        self.write("node.py", include_str!("node.py"));
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.folder.join(name), text).unwrap();
    }

    /// Returns all output.
    fn exits(&self, exit: i32, line: &str) -> String {
        let words = Vec::from_iter(line.split(' '));
        let mut command = cluster_in(self.home.path(), &words);
        let output = command.current_dir(&self.folder).output().unwrap();

        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(exit), "{line}: {text}");
        text
    }

    fn run(&self, line: &str) -> String {
        self.exits(0, line)
    }

    fn get(&self, offset: u16, path: &str) -> String {
        let url = format!("http://127.0.0.1:{}{path}", self.first_port + offset);
        curl(&["-s", &url])
    }

    /// Returns the state of each service, such as `a=running b=exited`.
    fn states(&self) -> String {
        let json: Value = serde_json::from_str(&self.run("--json compose ps")).unwrap();
        let rows = json["services"].as_array().unwrap().iter();
        let state = |row: &Value| format!("{}={}", row["service"], row["state"]).replace('"', "");
        Vec::from_iter(rows.map(state)).join(" ")
    }

    fn await_states(&self, expected: &str) {
        await_that(expected, || self.states() == expected);
    }
}

const SHARED_UP: &str = "compose --network shared up -d";
const TWO_NODES: &str = "
  n1: {build: ., ports: ['@0:8000']}
  n2: {build: ., ports: ['@1:8000'], environment: {MODE: '${MODE:-}'}}";

/// Checks services that no judge could use: without a port, with another protocol, with a prompt, and with an end.
fn runs_any_service(up: &str) {
    let lab = Lab::new(
        "
  console: {build: ., command: python3 console.py, stdin_open: true}
  fragile: {build: ., command: python3 fragile.py, ports: ['@0:8000']}
  job: {build: ., command: 'true'}
  worker: {build: ., command: sleep 600}",
    );
    lab.write("console.py", "input()");
    lab.write(
        "fragile.py",
        "import os, socket\nsocket.create_server(('127.0.0.1', int(os.environ['PORT']))).accept()",
    );

    let started = lab.run(up);
    assert!(
        !started.contains("API") && !started.contains("/status"),
        "{started}"
    );
    lab.await_states("console=running fragile=running job=exited worker=running");

    for line in ["kill leader", "put a 1", "pause leader", "wait leader"] {
        assert_has(&lab.exits(1, line), "does not know the API");
    }
    assert_has(&lab.run("status"), "--contract chapter");
    lab.run("compose up --wait console");
    lab.run("compose down");
}

#[test]
fn service_needs_no_port_and_no_protocol() {
    runs_any_service(SHARED_UP);
}

#[test]
fn shared_network_runs_a_plain_image_only_alone_or_on_request() {
    let web =
        "\n  web: {image: 'python:3', command: python3 -m http.server 8000, ports: ['@0:8000']}";
    let lab = Lab::new(web);

    lab.run(&format!("{SHARED_UP} --wait"));
    assert_has(&lab.get(0, "/"), "Directory listing");
    lab.run("compose down");

    lab.fill(&format!(
        "{web}\n  worker: {{build: ., command: sleep 600}}"
    ));
    let started = lab.run(SHARED_UP);
    assert_has(&started, "only Docker runs their images: web");
    assert_has(&started, "up --services NAMES");
    lab.run("compose down");

    lab.fill(&format!("{web}\n  db: {{image: 'postgres:16'}}"));
    assert_has(&lab.exits(2, SHARED_UP), "only Docker runs images");

    lab.run(&format!("{SHARED_UP} --services web"));
    lab.await_states("web=running");
    lab.run("compose down");
}

fn replaces_only_what_has_changed(up: &str) {
    let lab = Lab::new(TWO_NODES);
    lab.run(up);
    assert_eq!(
        [lab.get(0, "/count"), lab.get(1, "/count")],
        ["first 1", "first 1"]
    );

    lab.write(
        "node.py",
        &include_str!("node.py").replace("first", "second"),
    );
    lab.run("compose up -d --build n2");
    assert_eq!(
        [lab.get(0, "/count"), lab.get(1, "/count")],
        ["first 2", "second 1"]
    );

    lab.write(".env", "MODE=fast");
    lab.run("compose up -d");
    lab.run("compose up -d");
    assert_eq!(
        [lab.get(0, "/count"), lab.get(1, "/count")],
        ["first 3", "second 1 fast"]
    );

    // A stopped service keeps its files until `rm`.
    lab.run("compose restart n2");
    assert_eq!(lab.get(1, "/saves"), "saved");
    lab.exits(1, "compose rm -s n2");
    lab.run("compose rm -sf n2");
    assert_eq!(lab.states(), "n1=running n2=removed");
    lab.run("compose up -d");
    assert_eq!(
        [lab.get(0, "/count"), lab.get(1, "/saves")],
        ["first 4", "nothing"]
    );

    lab.fill(&format!(
        "{TWO_NODES}\n  n3: {{build: ., command: sleep 600}}"
    ));
    assert_has(&lab.run("compose up -d n3"), "all services start again");
    lab.run("compose down");
}

#[test]
fn up_replaces_only_what_has_changed() {
    replaces_only_what_has_changed(SHARED_UP);
}

fn obeys_restart(up: &str) {
    let lab = Lab::new(
        "
  always: {build: ., ports: ['@0:8000'], restart: always}
  never: {build: ., ports: ['@1:8000']}
  twice: {build: ., command: 'sh -c \"echo attempt; exit 4\"', restart: 'on-failure:2'}",
    );
    lab.run(up);
    lab.await_states("always=running never=running twice=exited");
    assert_eq!(
        lab.run("compose logs twice").matches("| attempt").count(),
        3
    );

    assert_eq!(lab.get(0, "/count"), "first 1");
    lab.get(0, "/crash");
    lab.get(1, "/crash");
    await_that("the restart", || lab.get(0, "/count") == "first 1");
    lab.await_states("always=running never=exited twice=exited");
    assert_has(&lab.run("compose ps -a never"), "Exited (3)");

    for line in ["compose kill always", "compose stop always"] {
        lab.run(line);
        // This takes longer than the pause before a restart.
        lab.run("compose restart never");
        assert_eq!(lab.states(), "always=exited never=running twice=exited");
        lab.run("compose start always");
    }
    lab.run("compose down");
}

#[test]
fn restart_follows_a_crash_but_no_stop() {
    obeys_restart(SHARED_UP);
}

#[test]
fn down_gives_a_service_its_time() {
    let service = |settings: &str| {
        format!("\n  a: {{build: ., ports: ['@0:8000'], volumes: ['state:/data'], {settings}}}")
    };
    // Other clusters give their processes 2 s.
    let lab = Lab::new(&service(
        "environment: {DATA_DIR: /data, SAVE_SECONDS: 2.5}",
    ));
    for (down, saves) in [("compose down -t 0", "nothing"), ("compose down", "saved")] {
        lab.run(SHARED_UP);
        lab.run(down);
        lab.run(SHARED_UP);
        assert_eq!(lab.get(0, "/saves"), saves);
    }
    lab.run("compose down -v -t 0");

    lab.fill(&service(
        "environment: {DATA_DIR: /data, SAVE_SECONDS: 5}, stop_grace_period: 100ms",
    ));
    lab.run(SHARED_UP);
    lab.run("compose restart");
    assert_eq!(lab.get(0, "/saves"), "nothing");
    lab.run("compose down -v");
}

#[test]
fn folders_with_one_name_are_two_projects() {
    let mut lab = Lab::new(TWO_NODES);
    lab.run(SHARED_UP);
    let first = lab.folder.canonicalize().unwrap();
    let name = first.to_str().unwrap();

    lab.folder = lab.home.path().join("second/lab");
    lab.fill(TWO_NODES);
    assert_has(&lab.exits(1, SHARED_UP), name);
    assert_has(&lab.exits(3, "compose kill"), name);
    for line in ["compose stop", "compose ps", "compose down -v"] {
        assert_has(&lab.run(line), name);
    }

    lab.folder = first.clone();
    assert_eq!(lab.states(), "n1=running n2=running");
    lab.run("compose down");
}

#[test]
fn up_with_build_says_that_it_does_not_run_the_project() {
    let lab = Lab::new(TWO_NODES);
    let text = lab.run("up -d --build --port 0 --control-port 0");
    assert_has(&text, "cluster compose up --build");
    lab.run("down");
}

#[test]
fn commands_reach_a_project_whose_start_is_under_way() {
    let lab = Lab::new(
        "\n  a: {build: ., ports: ['@0:8000'], command: \"sh -c 'echo waiting; sleep 600'\"}",
    );
    let mut command = Command::new(BINARY);
    clean(&mut command, lab.home.path());
    command.stderr(shown_on_failure());
    command.args(["compose", "--network", "shared", "up"]);
    let mut up = command
        .current_dir(&lab.folder)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();

    let mut lines = BufReader::new(up.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().ends_with("| waiting")));
    assert_eq!(lab.states(), "a=starting");

    lab.run("compose down --rmi all");
    assert!(up.wait().unwrap().success());
}

#[test]
fn replacement_keeps_a_volume_inside_the_data_directory() {
    let settings = "environment: {DATA_DIR: /data}, volumes: ['db:/data/db']";
    let command = "sh -c 'echo x >> $$DATA_DIR/db/starts; echo starts $$(cat $$DATA_DIR/db/starts); exec python3 node.py'";
    let lab = Lab::new(&format!(
        "\n  a: {{build: ., ports: ['@0:8000'], {settings}, command: \"{command}\"}}"
    ));

    for line in [
        SHARED_UP,
        "compose up -d --build --force-recreate a",
        "compose rm -sf a",
        SHARED_UP,
    ] {
        lab.run(line);
    }
    assert_has(&lab.run("compose logs"), "starts x x x");
    lab.run("compose down -v");
}

#[test]
fn kill_does_not_wait_for_a_stop() {
    let command =
        "sh -c 'trap \\\"echo ignored\\\" TERM; echo trapped; while :; do sleep 0.1; done'";
    let lab = Lab::new(&format!(
        "\n  leader: {{build: ., stop_grace_period: 1h, command: \"{command}\"}}"
    ));
    lab.run(SHARED_UP);
    await_that("the trap", || lab.run("compose logs").contains("trapped"));

    std::thread::scope(|scope| {
        scope.spawn(|| lab.run("compose stop"));
        await_that("SIGTERM", || lab.run("compose logs").contains("ignored"));
        // Without roles, this word means the service.
        lab.run("kill leader");
    });
    assert_eq!(lab.states(), "leader=exited");
    lab.run("compose down");
}

#[test]
fn each_start_waits_for_its_job_but_not_for_an_optional_one() {
    let lab = Lab::new(
        "
  app:
    build: .
    command: sleep 600
    depends_on:
      broken: {condition: service_completed_successfully, required: false}
      job: {condition: service_completed_successfully}
  broken: {build: ., command: 'false'}
  job: {build: ., command: sleep 2.5}",
    );
    lab.run(SHARED_UP);
    assert_eq!(lab.states(), "app=running broken=exited job=exited");

    lab.run("compose stop");
    lab.run("compose start job app");
    assert_eq!(lab.states(), "app=running broken=exited job=exited");
    lab.run("compose down");
}

#[test]
fn foreground_up_shows_the_last_line_of_a_service_and_calls_its_end_a_stop() {
    let script = "trap \\\"echo bye; exit 0\\\" TERM; echo ready; while :; do sleep 0.05; done";
    let lab = Lab::new(&format!(
        "\n  a: {{build: ., command: [sh, -c, \"{script}\"]}}"
    ));

    let mut command = Command::new(BINARY);
    clean(&mut command, lab.home.path());
    command.stderr(shown_on_failure());
    command.args(["compose", "--network", "shared", "up"]);
    command.current_dir(&lab.folder).stdout(Stdio::piped());
    let mut up = command.spawn().unwrap();

    let mut lines = BufReader::new(up.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().ends_with("ready")));
    lab.run("compose down");

    let rest = Vec::from_iter(lines.map(Result::unwrap)).join("\n");
    assert!(up.wait().unwrap().success());
    assert_has(&rest, "bye");
    assert_has(&rest, "stopped, with exit code 0");
    assert!(!rest.contains("killed"), "{rest}");
}
