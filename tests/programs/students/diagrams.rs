//! The sequence diagram of a user's own nodes.

use super::errors::{failing, spawn};
use crate::support::{Up, assert_has, await_that, curl};

fn diagram(up: &Up, options: &[&str]) -> String {
    let file = up.home.path().join("run.mmd");
    up.says(&[&["save", file.to_str().unwrap()], options].concat());

    std::fs::read_to_string(file).unwrap()
}

pub(super) fn await_in_diagram(up: &Up, part: &str) {
    await_that(part, || diagram(up, &[]).contains(part));
}

#[test]
fn repeats_fold_and_keep_the_values_that_they_share() {
    let up = spawn(&failing("none"));

    await_in_diagram(&up, "N1->>N2: /beat id=node-1 term=1 at=… ×");
    await_in_diagram(&up, "N2-->>N1: /beat ok=true ×");
    assert!(!diagram(&up, &[]).contains("not drawn"));
    assert_has(&diagram(&up, &["--key", "a"]), "not drawn");

    up.says(&["kill", "node-3"]);
    await_in_diagram(&up, "was killed<br/>requests to it are refused");
}

#[test]
fn missing_response_is_drawn_as_lost() {
    let up = spawn(&failing("field"));

    await_that("the lost response", || {
        let text = diagram(&up, &["--last", "4"]);
        text.contains("N2-xN1: /beat<br/>no response")
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs MSG_MORE")]
fn sender_that_closes_only_its_side_gets_the_response() {
    let up = spawn(&failing("none"));
    curl(&[&format!("{}/half-close", up.url(1))]);

    await_in_diagram(&up, "N2-->>N1: /slow ok=true");
}

#[test]
fn diagram_says_that_it_cannot_draw_another_protocol() {
    let up = spawn(&failing("raw"));

    await_in_diagram(&up, "not drawn unless they use HTTP/1");
}
