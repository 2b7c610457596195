//! `status` in a narrow terminal.

use crate::stop_and_start::CALM;
use crate::support::{Up, await_that};

/// Returns a status in which all running nodes have answered. Each has only one second for that.
fn status(up: &Up, width: usize) -> String {
    let mut shown = String::new();
    await_that("an answer of each running node", || {
        shown = present_status(up, width);
        !shown.contains("SILENT")
    });
    shown
}

fn present_status(up: &Up, width: usize) -> String {
    let mut command = up.run(&["status", "--links", "--color", "never"]);
    let shown = command
        .env("CLUSTER_COLUMNS", width.to_string())
        .assert()
        .success();
    String::from_utf8(shown.get_output().stdout.clone()).unwrap()
}

#[test]
fn each_node_has_one_line_with_its_state_and_role_at_any_width() {
    for flags in [&["--nodes", "4"][..], &["--nodes", "4", "--leaders", "2"]] {
        let up = Up::steady(&[flags, &[CALM]].concat());
        up.says(&["kill", "node-4"]);

        for width in (30..=54).step_by(3).chain([40, 80]) {
            let shown = status(&up, width);
            let (_, table) = shown.split_once("\n\n").unwrap();
            let rows = table
                .lines()
                .take(5)
                .map(|line| line.trim_start_matches([' ', '*']));
            let rows =
                Vec::from_iter(rows.map(|row| Vec::from_iter(row.split_whitespace().take(3))));

            assert_eq!(rows[0], ["node", "state", "role"], "{shown}");
            assert_eq!(rows[1], ["node-1", "up", "leader"], "{shown}");
            assert_eq!(rows[2], ["node-2", "up", "follower"], "{shown}");
            assert_eq!(rows[4], ["node-4", "killed", "-"], "{shown}");

            // A command stays on one line, so that the user can copy it.
            let mut lines = shown.lines().filter(|line| !line.contains("cluster "));
            assert!(lines.all(|line| line.chars().count() <= width), "{shown}");
        }
    }
}

#[test]
fn links_become_a_list_if_their_matrix_is_too_wide() {
    let up = Up::steady(&["--nodes", "5", CALM]);
    assert!(status(&up, 40).ends_with("\nall links are healthy\n"));

    up.says(&["cut", "node-2", "node-3,node-4", "--one-way"]);

    let list = "\nnode-2 → node-3, node-4: cut\nno other link has a fault\n";
    assert!(status(&up, 40).ends_with(list));
    assert!(status(&up, 80).contains("from \\ to"));
}
