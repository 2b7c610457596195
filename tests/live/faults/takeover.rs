//! With `bully`, a command that waits for a leader waits for the one that stays.

use super::leader;
use crate::support::Up;

#[test]
fn wait_ends_after_the_highest_id_has_taken_over() {
    let up = Up::start(&["--election", "bully"]);
    for commands in [
        "kill node-3 --wait; revive node-3 --wait",
        "kill node-3 --wait; start node-3; wait leader",
        "kill node-3 --wipe --wait; start node-3 --wait",
        "pause node-3; wait node-2=leader; resume node-3 --wait",
        "restart node-3 --wait",
        "isolate node-3; wait node-2=leader; heal --wait",
        "link all --delay 10ms; kill node-3 --wait; revive node-3 --wait",
    ] {
        for command in commands.split("; ") {
            up.says(&Vec::from_iter(command.split(' ')));
        }
        assert_eq!(leader(&up), 3, "{commands}");
    }
}

#[test]
fn wait_does_not_need_a_higher_id_that_cannot_win() {
    let up = Up::start(&["--election", "bully"]);
    up.says(&["put", "k", "1"]);
    up.says(&["kill", "node-3", "--wipe", "--wait"]);
    up.says(&[
        "link",
        "to",
        "node-3",
        "--only",
        "replicate,snapshots",
        "--loss",
        "100%",
    ]);
    up.says(&["revive", "node-3"]);

    assert_eq!(up.json(&["wait", "leader", "--json"])["leader"], "node-2");
}

#[test]
fn wait_does_not_need_a_higher_id_whose_votes_are_held() {
    let up = Up::start(&["--election", "bully"]);
    up.play("kill node-3 --wait; link node-3 all --hold --only votes; revive node-3");

    assert_eq!(up.json(&["wait", "leader", "--json"])["leader"], "node-2");
}
