//! Healthchecks, and what `up` says about a service that is not ready.

use super::{Lab, SHARED_UP};
use crate::support::{assert_has, assert_has_all, await_that};

const UP: &str = "compose --network private up -d";
const WAIT: &str = "compose --network private up --wait";
/// Passes while the service has the file `ready`.
const GATE: &str = "{test: 'cat ready || exit 7', interval: 50ms, retries: 2}";
const NEEDS_A: &str = "depends_on: {a: {condition: service_healthy}}";

fn server_with(healthcheck: &str) -> String {
    format!("\n  a: {{build: ., ports: ['@0:8000'], healthcheck: {healthcheck}}}")
}

impl Lab {
    /// Returns the health of each service that runs, such as `a=healthy b=`.
    fn health(&self) -> String {
        let lines = self.run("compose ps --format {{.Service}}={{.Health}}");
        Vec::from_iter(lines.lines()).join(" ")
    }

    fn await_health(&self, expected: &str) {
        await_that(expected, || self.health() == expected);
    }
}

#[test]
#[ignore = "needs user namespaces"]
fn health_follows_the_check_and_shows_its_last_output() {
    let lab = Lab::new(&server_with(GATE));

    let error = lab.exits(1, WAIT);
    assert_has_all(
        &error,
        &["lab-a-1 is unhealthy", "exited with 7", "cat: ready"],
    );
    assert_has_all(&lab.run("compose ps"), &["(unhealthy)", "cat: ready"]);

    lab.run("compose exec a touch ready");
    lab.await_health("a=healthy");
    lab.run(WAIT);
    assert_has(&lab.run("compose ps --filter health=healthy"), "(healthy)");

    lab.run("compose exec a rm ready");
    lab.await_health("a=unhealthy");
    lab.run("compose down");
}

#[test]
#[ignore = "needs user namespaces"]
fn changed_check_takes_effect_and_keeps_the_files() {
    let lab = Lab::new(&server_with("{test: [CMD, 'true'], interval: 1h}"));
    lab.run(UP);
    assert_has(&lab.run("compose ps"), "(health: starting)");
    lab.run("compose exec a touch ready");

    lab.fill(&server_with(GATE));
    lab.run(WAIT);
    assert_eq!(lab.health(), "a=healthy");

    lab.fill(&server_with(
        "{test: [CMD, sleep, '600'], interval: 50ms, timeout: 50ms, retries: 1}",
    ));
    assert_has(&lab.exits(1, WAIT), "timed out after");
    lab.run("compose down");
}

#[test]
#[ignore = "needs user namespaces"]
fn service_inherits_the_check_of_its_dockerfile() {
    let lab = Lab::new(
        "
  a: {build: ., environment: {MODE: fine}}
  b: {build: ., healthcheck: {start_period: 1ms, interval: 50ms}}
  c: {build: ., healthcheck: {disable: true}}
  d: {build: ., healthcheck: {test: [NONE]}}
  e: {build: ., healthcheck: {test: [CMD-SHELL, 'test $$HOSTNAME = e']}}
  f: {build: .}",
    );
    let check = "HEALTHCHECK --interval=1h --start-period=1h --start-interval=50ms --retries=1 \\\n CMD test \"$MODE\" = fine";
    lab.write("Dockerfile", &format!("{}\n{check}", super::DOCKERFILE));

    lab.run(UP);
    lab.await_health("a=healthy b=unhealthy c= d= e=healthy f=starting");
    lab.run("compose down");
}

#[test]
#[ignore = "needs user namespaces"]
fn dependent_starts_only_after_its_dependency_is_healthy() {
    // The third probe passes, and `b` ends at once unless that has happened.
    let counting = "{test: 'echo >> /state/probes; test $$(wc -l < /state/probes) -ge 3', interval: 50ms, retries: 9}";
    let services = |check: &str| {
        format!(
            "
  a: {{build: ., volumes: ['state:/state'], command: sh a.sh, healthcheck: {check}}}
  b: {{build: ., volumes: ['state:/state'], command: sh b.sh, {NEEDS_A}}}"
        )
    };
    let lab = Lab::new(&services(counting));
    lab.write("a.sh", "exec python3 node.py");
    lab.write(
        "b.sh",
        "test $(wc -l < /state/probes) -ge 3 && exec python3 node.py",
    );
    lab.run(WAIT);

    // A running cluster takes another way to start them.
    lab.run("compose stop");
    let probes = ".cluster-build/projects/lab/volumes/state/probes";
    std::fs::remove_file(lab.folder.join(probes)).unwrap();
    lab.run(WAIT);

    lab.run("compose stop");
    lab.fill(&services(GATE));
    assert_has_all(&lab.exits(1, UP), &["b did not start", "cat: ready"]);
    assert_eq!(lab.states(), "a=running b=exited");
    lab.run("compose up -d --no-deps b");

    lab.run("compose down");
    assert_has_all(&lab.exits(1, UP), &["b did not start", "cat: ready"]);
}

#[test]
#[ignore = "needs user namespaces"]
fn judge_waits_for_a_check_without_its_interval() {
    let check = "{test: 'curl localhost:8000/count', interval: 1h}";
    let lab = Lab::new(&format!(
        "
  a: {{build: ., healthcheck: {check}}}
  b: {{build: ., command: sh b.sh, {NEEDS_A}}}"
    ));
    // `b` ends at once unless the check has sent the first request.
    lab.write(
        "b.sh",
        "curl a:8000/count | grep 'first 2' && exec python3 node.py",
    );

    lab.run("up -d --compose . --services a,b --contract none --network private --port 0 --control-port 0");
    lab.run("down");
}

#[test]
#[ignore = "needs user namespaces"]
fn check_that_cannot_run_here_gives_way_to_the_port() {
    let lab = Lab::new(&format!(
        "
  a: {{build: ., healthcheck: {{test: [CMD, no-such-one]}}}}
  b: {{build: ., healthcheck: {{test: 'no-such-two 2>/dev/null || exit 1'}}, {NEEDS_A}}}
  c: {{build: ., healthcheck: {{test: 'echo | no-such-three || exit 1', interval: 50ms}}}}
  d: {{build: ., healthcheck: {{test: 'pgrep python3'}}}}"
    ));

    let names = [
        "no-such-one",
        "no-such-two",
        "no-such-three",
        "pgrep cannot",
    ];
    assert_has_all(&lab.run(WAIT), &names);
    assert_eq!(lab.health(), "a= b= c= d=");
    lab.run("compose down");
}

#[test]
fn shared_network_says_that_it_runs_no_check() {
    let lab = Lab::new(&server_with(GATE));

    assert_has(
        &lab.run(&format!("{SHARED_UP} --wait")),
        "no healthcheck runs",
    );
    assert_eq!(lab.health(), "a=");
    lab.run("compose down");
}

#[test]
fn mistake_in_a_check_is_refused() {
    let lab = Lab::new(&server_with("{}"));
    lab.write(
        "Dockerfile",
        "FROM python\nHEALTHCHECK curl localhost\nCMD true",
    );
    assert_has(
        &lab.exits(2, SHARED_UP),
        "Dockerfile, line 2: HEALTHCHECK needs",
    );

    for (check, why) in [
        ("'true'", "needs a map"),
        ("{test: [curl, localhost]}", "begin the list with CMD"),
        ("{test: [CMD]}", "needs a command"),
        ("{test: 'true', interval: 10}", "`interval` is \"10\""),
        ("{test: 'true', retries: -1}", "`retries` is \"-1\""),
    ] {
        lab.fill(&server_with(check));
        assert_has(&lab.exits(2, SHARED_UP), why);
    }
}

#[test]
#[ignore = "needs user namespaces, and waits 30 s for the ports"]
fn up_names_each_closed_port_at_length() {
    let lab = Lab::new(
        "
  a: {build: ., ports: ['@0:8000'], command: sleep 600}
  b: {build: ., ports: ['@1:8000'], command: sleep 600, depends_on: [a]}
  worker: {build: ., command: sleep 600}",
    );

    for said in [lab.run(UP), lab.exits(1, WAIT)] {
        assert_has_all(&said, &["the port of a is", "the port of b is"]);
        assert!(!said.contains("the port of worker"), "{said}");
    }
    lab.run("compose down");
}
