//! Which exit ends `up`, and which signal cancels `restart`.

use std::fs;

use super::{Lab, SHARED_UP};
use crate::support::{assert_has, await_that};

#[test]
fn first_exit_is_the_result_although_the_service_restarts() {
    let lab = Lab::new("\n  tester: {build: ., command: sh flaky.sh, restart: on-failure}");
    let mark = lab.home.path().join("tried");
    let script = format!("[ -e '{0}' ] && exit 0; : >'{0}'; exit 3", mark.display());
    lab.write("flaky.sh", &script);

    // A new process, a running one, and one that replaces the container.
    for flags in ["", "", " --force-recreate tester"] {
        lab.exits(
            3,
            &format!("compose --network shared up --exit-code-from tester{flags}"),
        );
        fs::remove_file(&mark).unwrap();
    }
    lab.run("compose down");
}

#[test]
fn exit_of_a_replaced_container_is_no_result() {
    let lab = Lab::new("\n  tester: {build: ., ports: ['@0:8000']}");
    lab.run(SHARED_UP);

    lab.fill("\n  tester: {build: ., command: sh -c 'exit 5', ports: ['@0:8000']}");
    lab.exits(5, "compose up --exit-code-from tester");
    lab.run("compose down");
}

#[test]
fn unattached_service_is_neither_shown_nor_watched() {
    let lab = Lab::new(
        "
  setup: {build: ., command: echo prepared, attach: false}
  tester:
    build: .
    command: sh -c 'echo tested; exit 4'
    depends_on: {setup: {condition: service_completed_successfully}}",
    );

    let of_up = lab.exits(4, "compose --network shared up --abort-on-container-exit");
    assert!(!of_up.contains("prepared"), "{of_up}");

    let logs = lab.run("compose logs");
    assert!(
        logs.contains("tested") && !logs.contains("prepared"),
        "{logs}"
    );
    assert_has(&lab.run("compose logs setup"), "prepared");
    lab.run("compose down");
}

#[test]
fn running_project_gives_the_same_result_as_a_new_one() {
    for (condition, code) in [
        ("service_started", 0),
        ("service_completed_successfully", 1),
    ] {
        let lab = Lab::new(&format!(
            "
  side: {{build: ., command: sh -c 'exit 3', attach: false}}
  tester: {{build: ., command: 'true', depends_on: {{side: {{condition: {condition}}}}}}}"
        ));

        for _ in 0..2 {
            lab.exits(
                code,
                "compose --network shared up --abort-on-container-exit",
            );
        }
        lab.run("compose down");
    }
}

#[test]
fn signal_cancels_restart_unless_the_service_has_another_stop_signal() {
    let service = "build: ., command: sh leave.sh";
    let lab = Lab::new(&format!(
        "
  always: {{{service}, restart: always}}
  other: {{{service}, restart: always, stop_signal: SIGUSR2}}
  paused: {{{service}, restart: always}}
  same: {{{service}, restart: always, stop_signal: SIGUSR1}}
  unless: {{{service}, restart: unless-stopped, stop_signal: SIGUSR2}}"
    ));
    lab.write(
        "leave.sh",
        "trap 'exit 0' USR1; echo ready; while :; do sleep 0.1; done",
    );
    let await_starts = |count: usize| {
        await_that("the handlers", || {
            lab.run("compose logs").matches("ready").count() == count
        });
    };

    lab.run(SHARED_UP);
    await_starts(5);
    lab.run("compose pause paused");
    lab.run("compose kill -s 10");

    await_starts(6);
    lab.await_states("always=exited other=running paused=exited same=exited unless=exited");
    lab.run("compose down");
}

#[test]
fn signal_ends_a_loop_of_restarts() {
    let lab = Lab::new("\n  a: {build: ., command: 'true', restart: always}");
    lab.run(SHARED_UP);

    lab.run("compose kill -s INT");
    lab.await_states("a=exited");
    lab.run("compose down");
}
