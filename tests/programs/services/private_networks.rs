//! Services in private networks, and `docker` in scripts. These tests need a system that allows user namespaces.

use std::path::Path;
use std::process::Command;

use predicates::str::ends_with;

use super::{Lab, obeys_restart, replaces_only_what_has_changed, runs_any_service};
use crate::support::{BINARY, TIMEOUT, assert_has, await_that, clean};

const UP: &str = "compose up -d";
/// The replica publishes no port, so only the condition makes `up` wait until it listens.
const WITH_GATEWAY: &str = "
  primary:
    build: .
    ports: ['@0:8000']
    environment: {REPLICA: 'replica:8000'}
    depends_on: {replica: {condition: service_healthy}}
  replica: {build: ., environment: {PORT: ':8000'}}
  gateway:
    build: .
    command: python3 ./node.py
    container_name: front
    ports: ['@1:8000']
    environment: {UPSTREAMS: 'primary:8000,replica:8000'}";

impl Lab {
    /// Runs `script` in a shell that has typed the line of `compose env`.
    pub(super) fn shell(&self, script: &str) -> assert_cmd::assert::Assert {
        let mut command = Command::new("bash");
        clean(&mut command, self.home.path());
        command.args([
            "-ec",
            &format!("eval \"$(\"$0\" compose env)\"; {script}"),
            BINARY,
        ]);
        command.current_dir(&self.folder);

        assert_cmd::Command::from_std(command)
            .timeout(5 * TIMEOUT)
            .assert()
    }
}

#[test]
#[ignore = "needs user namespaces"]
fn failover_script_needs_only_docker_and_curl() {
    let lab = Lab::new(WITH_GATEWAY);
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/programs/services/failover.sh");
    let (primary, gateway) = (lab.first_port, lab.first_port + 1);

    let line = format!("bash '{}' {primary} {gateway}", script.display());
    lab.shell(&line).success().stdout(ends_with("passed\n"));
}

#[test]
#[ignore = "needs user namespaces"]
fn only_docker_starts_the_nodes_that_a_service_depends_on() {
    let lab = Lab::new(WITH_GATEWAY);
    lab.run("compose up -d primary");
    assert_eq!(
        lab.states(),
        "primary=running replica=created gateway=created"
    );

    lab.shell("docker compose up -d primary").success();
    assert_eq!(
        lab.states(),
        "primary=running replica=running gateway=created"
    );
    lab.run("compose down");
}

#[test]
#[ignore = "needs user namespaces"]
fn faults_reach_a_service_that_is_no_node() {
    let lab = Lab::new(WITH_GATEWAY);
    lab.run(UP);

    for (fault, answer) in [
        ("cut gateway primary", "nothing from replica:8000"),
        (
            "partition front,replica / primary",
            "nothing from replica:8000",
        ),
        ("isolate primary", "nothing from replica:8000"),
        ("partition primary / replica", "nothing from primary:8000"),
    ] {
        lab.run(fault);
        assert_eq!(lab.get(1, "/value"), answer, "{fault}");
        lab.run("status --links");
        lab.run("heal");
    }

    lab.run("link front primary --delay 1h");
    lab.run("heal gateway primary");
    assert_has(&lab.run("faults"), "no fault");

    lab.run("pause front");
    assert_eq!(
        lab.states(),
        "primary=running replica=running gateway=paused"
    );
    lab.run("resume all");
    lab.run("stop front");
    assert_eq!(lab.get(1, "/value"), "");
    lab.run("revive gateway");
    assert_eq!(lab.get(1, "/value"), "nothing from primary:8000");
    lab.run("compose down");
}

#[test]
#[ignore = "needs user namespaces"]
fn flags_of_up_give_the_nodes_roles() {
    let lab = Lab::new(
        "
  leader: {build: ., command: cluster node, ports: ['@0:8000'], environment: {NODE_ID: a}}
  other: {build: ., command: sleep 600}",
    );
    lab.run("compose up -d --contract none");
    lab.exits(1, "put a 1");

    lab.run("compose up --wait --services leader --contract chapter");
    lab.run("put a 1");
    assert_has(
        &lab.run("compose ps --format {{.Service}}"),
        "leader\nother",
    );
    assert_has(&lab.run("compose ps"), "ROLE");
    assert_has(&lab.run("compose stop leader"), "a stopped");
    lab.run("compose down");
}

#[test]
#[ignore = "needs user namespaces"]
fn service_needs_no_port_and_no_protocol() {
    runs_any_service(UP);
}

#[test]
#[ignore = "needs user namespaces"]
fn up_replaces_only_what_has_changed() {
    replaces_only_what_has_changed(UP);
}

#[test]
#[ignore = "needs user namespaces"]
fn restart_follows_a_crash_but_no_stop() {
    obeys_restart(UP);
}

#[test]
#[ignore = "needs user namespaces"]
fn failed_start_names_its_true_cause() {
    let dead_dependency = "
  a: {build: ., restart: always, depends_on: {cache: {condition: service_healthy}}}
  cache: {image: redis, command: redis-server --no-such-option yes}";
    // `up` waits only 2 s for the end of a service that publishes no port.
    let left_out = "
  a: {build: ., ports: ['@0:8000'], command: [sh, -c, 'echo cannot reach db; false'], depends_on: [db]}
  db: {image: postgres}";
    let command = |line: &str| {
        format!("\n  a: {{build: ., ports: ['@0:8000'], command: \"sh -xc '{line}'\"}}")
    };

    for (services, cause) in [
        (dead_dependency.to_owned(), "the health of cache"),
        (left_out.to_owned(), "depends on db, which is left out"),
        (
            command("chown root . && python3 missing.py"),
            "exited with code 2",
        ),
        (command("chown 1234 ."), "only one user exists"),
        (
            command("echo EAI_AGAIN && false && npm install"),
            "no route to the outside",
        ),
    ] {
        let lab = Lab::new(&services);
        assert_has(&lab.exits(1, UP), cause);
        assert_has(&lab.run("compose ps"), "does not run");
    }
}

#[test]
#[ignore = "needs user namespaces"]
fn server_that_needs_dns_gets_a_warning() {
    let lab = Lab::new("\n  a: {image: redis, volumes: ['./proxy.conf:/etc/proxy.conf:ro']}");
    lab.write("proxy.conf", "resolver 127.0.0.11;");

    assert_has(&lab.run(UP), "a asks Docker's DNS server");
    lab.run("compose down");
}

#[test]
#[ignore = "needs user namespaces, and waits for 30 s"]
fn slow_service_is_not_ended_at_length() {
    let command = "sh -c 'until test -e go; do sleep 0.1; done; exec python3 node.py'";
    let lab = Lab::new(&format!(
        "\n  a: {{build: ., ports: ['@0:8000'], command: {command}}}"
    ));
    assert_has(&lab.run(UP), "did not listen");

    lab.run("compose exec a touch go");
    await_that("the late port", || lab.get(0, "/value") == "nothing");
    lab.run("compose down");
}

#[test]
fn debug_log_tells_the_start_and_keeps_secrets() {
    let lab = Lab::new(
        "
  n1: {build: ., ports: ['@0:8000'], command: python3 node.py --key sesame-in-argument, environment: {PIN: sesame-in-file}}",
    );

    let started = lab
        .shell("CLUSTER_LOG=debug docker compose up -d")
        .success();
    let log = String::from_utf8_lossy(&started.get_output().stderr).into_owned();
    // These come from the command, the cluster, the keeper and the container.
    for part in [
        "the cluster starts in the background",
        "a program starts",
        "done: make a veth pair",
        "done: mount /usr",
    ] {
        assert_has(&log, part);
    }
    assert!(!log.contains("sesame"), "{log}");

    let output = lab.run("compose logs");
    assert!(!output.contains("cluster-debug"), "{output}");
    lab.run("compose down");
}

#[test]
#[ignore = "needs user namespaces"]
fn docker_builds_a_service_before_its_first_start() {
    let lab = Lab::new(
        "
  a: {build: .}
  b: {build: {context: ., args: {NAME: b}}}
  c: {build: {context: ., args: {NAME: c}}}",
    );
    let dockerfile = "FROM busybox\nARG NAME\nRUN touch /made-$NAME\nCMD [\"sleep\", \"600\"]";
    lab.write("Dockerfile", dockerfile);
    lab.run("compose --network private up -d a");

    lab.shell("docker start lab-b-1; docker restart lab-c-1")
        .success();
    lab.run("compose exec b cat /made-b");
    lab.run("compose exec c cat /made-c");
}
