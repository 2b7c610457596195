//! Projects with several Compose files. `scripts/bench merge` compares many more of them with Docker Compose.

use serde_json::Value;

use super::{Lab, SHARED_UP};
use crate::support::{assert_has, assert_has_all, await_that};

const SERVER: &str = "\n  a: {build: ., ports: ['@0:8000'], environment: {MODE: base}}";
const OVERRIDE: &str = "compose.override.yaml";

impl Lab {
    fn write_mode(&self, file: &str, mode: &str) {
        let text = format!("services: {{a: {{environment: [MODE={mode}]}}}}");
        self.write(file, &text);
    }

    fn mode(&self) -> String {
        let answer = self.get(0, "/count");
        answer.rsplit(' ').next().unwrap().to_owned()
    }
}

#[test]
fn override_counts_unless_the_user_names_files() {
    let lab = Lab::new(SERVER);
    lab.run(SHARED_UP);

    lab.write_mode("docker-compose.override.yml", "usual");
    lab.write_mode("one.yaml", "one");
    lab.write_mode("two.yaml", "two");

    for (flags, mode) in [
        ("", "usual"),
        (" -f compose.yaml", "base"),
        (" -f compose.yaml -f two.yaml -f one.yaml", "one"),
    ] {
        lab.run(&format!("compose{flags} up -d"));
        assert_eq!(lab.mode(), mode);
    }

    lab.write(".env", "COMPOSE_FILE=compose.yaml:one.yaml:two.yaml");
    lab.run("compose up -d");
    assert_eq!(lab.mode(), "two");
    lab.run("compose down");
}

#[test]
fn cluster_keeps_its_files_for_a_replacement_and_for_a_later_start() {
    let lab = Lab::new(SERVER);
    lab.write_mode(OVERRIDE, "first");
    lab.run(SHARED_UP);

    lab.write_mode(OVERRIDE, "second");
    let replaced = lab.run(SHARED_UP);
    assert!(!replaced.contains("all services start again"), "{replaced}");
    assert_eq!(lab.mode(), "second");

    lab.run("stop");
    lab.run("start");
    assert_eq!(lab.mode(), "second");

    lab.write(OVERRIDE, "[");
    assert_has(&lab.run("compose down"), "cluster lab is down");
}

#[test]
fn flag_of_up_merges_a_folder_or_several_files() {
    let lab = Lab::new(SERVER);
    lab.write_mode(OVERRIDE, "usual");
    lab.write_mode("one.yaml", "one");

    for (paths, mode, has_note) in [
        (".", "usual", false),
        ("compose.yaml", "base", true),
        ("compose.yaml --compose one.yaml", "one", false),
    ] {
        let flags = "--contract none --network shared --control-port 0";
        let started = lab.run(&format!("up -d {flags} --compose {paths}"));

        assert_eq!(lab.mode(), mode);
        assert_eq!(started.contains("does not count"), has_note, "{started}");
        lab.run("down");
    }

    // The tag must not change how a number is read.
    lab.write(
        "one.yaml",
        "services: {a: {environment: {MODE: !override 010}}}",
    );
    lab.write(".env", "COMPOSE_FILE=compose.yaml:one.yaml");
    lab.run("up -d --contract none --network shared --control-port 0 --compose .");
    assert_eq!(lab.mode(), "8");
    lab.run("down");
}

#[test]
fn each_kind_of_setting_follows_its_rule() {
    let lab = Lab::new(
        "
  a:
    build: .
    command: [sleep, '600']
    environment: [KEPT=1, CHANGED=1, DROPPED=1, 'PRICE=$$5']
    ports: ['@0:8000']
    volumes: ['db:/data']
    depends_on: [b]
  b: {build: ., command: sleep 600, ports: ['@1:8000']}
  gone: {build: missing}",
    );
    let script = "echo seen $KEPT $CHANGED ${DROPPED:-none} $PRICE $MODE; exec python3 node.py";
    lab.write("show.sh", script);

    let port = lab.first_port;
    let text = format!(
        "
x-common: &common {{environment: {{CHANGED: 2, DROPPED: !reset null, MODE: true}}}}
services:
  a:
    <<: *common
    command: [sh, show.sh]
    ports: [{{target: 8000, published: {port}}}]
    volumes: ['state:${{UNSET:-/data}}/']
    depends_on: {{c: {{condition: service_completed_successfully}}}}
  b:
    ports: !override []
  c: {{build: ., command: 'true'}}
  gone: !reset
"
    );
    lab.write(OVERRIDE, &text);

    let started = lab.run(SHARED_UP);
    assert!(!started.contains("warning: `volumes`"), "{started}");
    await_that("the line of the script", || {
        lab.run("compose logs a").contains("seen 1 2 none $5 true")
    });

    let status: Value = serde_json::from_str(&lab.run("--json compose ps")).unwrap();
    let rows = status["services"].as_array().unwrap();
    let counts =
        |field: &str| Vec::from_iter(rows.iter().map(|row| row[field].as_array().unwrap().len()));
    assert_eq!(counts("ports"), [1, 0, 0]);
    assert_eq!(counts("dependencies"), [2, 0, 0]);

    let removed = lab.run("compose down -v");
    assert!(
        removed.contains("state") && !removed.contains("volume db"),
        "{removed}"
    );
}

#[test]
fn error_names_the_file_that_has_the_mistake() {
    let lab = Lab::new(SERVER);

    for (text, why) in [
        ("services:\n  a: {tty: true}\n  b: ]", "line 3"),
        ("services: {a: {restart: often}}", "service a: `restart`"),
        ("services: {a: [tty]}", "`services.a` needs a map"),
        ("services:\n  a:\n    ports: [!reset '80']", "line 3"),
    ] {
        lab.write(OVERRIDE, text);

        let error = lab.exits(2, SHARED_UP);
        assert_has_all(&error, &["compose.override.yaml: ", why]);
        assert!(!error.contains("compose.yaml"), "{error}");
    }

    lab.fill("\n  a: {build: ., restart: often}");
    lab.write_mode(OVERRIDE, "usual");
    assert_has(
        &lab.exits(2, SHARED_UP),
        "compose.yaml: service a: `restart`",
    );

    assert_has(
        &lab.exits(2, "compose -f compose.yaml -f typo.yaml up"),
        "typo.yaml",
    );
}
