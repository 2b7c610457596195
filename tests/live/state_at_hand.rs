//! `status`, `lost` and `lost KEY` agree with each other, and describe the present state.

use predicates::prelude::*;
use predicates::str::{contains, is_match};

use crate::differing_copies::split_brain;
use crate::stop_and_start::{FAILOVER, User, hint};

fn assert_all_say(user: &User, text: &str) {
    for command in ["status", "lost", "lost x"] {
        user.run(command)
            .success()
            .stdout(contains(text).and(contains("✓").not()));
    }
}

#[test]
fn all_three_commands_follow_a_write_until_it_is_lost() {
    let user = split_brain("");
    assert_all_say(&user, "3 nodes claim to lead");
    user.run("status").stdout(contains("(began "));

    user.says("kill node-1");
    assert_all_say(&user, "1 acknowledged write is only on node-1");

    user.says("kill node-1 --wipe");
    assert_all_say(&user, "✗");

    user.says("put x 2 --to node-3");
    let values = "node-2 leads and has no such key; node-3 leads and has 2";
    user.run("lost x").stdout(contains(values));
}

#[test]
fn leader_that_acknowledges_nothing_is_not_said_to_lose_writes() {
    let user = User::with_cluster(&format!("{FAILOVER} --replication sync -n 2"));
    user.says("isolate node-1");
    user.says("wait node-1=leader node-2=leader");

    assert_all_say(&user, "none of them acknowledges writes");
}

#[test]
fn last_node_has_the_only_copy_and_brings_it_back() {
    let user = User::with_cluster("");
    user.says("kill node-2 node-3");
    user.run("status")
        .stdout(contains("no quorum is required; writes are not replicated"));

    user.says("put x 1");
    user.says("kill node-1");
    let status = user.run("status").stdout(contains("election").not());

    user.paste(&hint(&status, "to get it back:")).success();
    assert_eq!(user.says("get x --from node-1"), "1");
}

#[test]
fn status_says_when_the_election_is_due() {
    let user = User::with_cluster("");
    user.says("kill node-1");

    user.run("status")
        .stdout(is_match(r"an election is due within about \d+[ms]").unwrap());
}

#[test]
fn status_of_raft_names_the_linearizable_reads_and_promises_a_minority_no_election() {
    let user = User::with_cluster("--raft");
    user.says("kill all");
    user.says("revive node-1");

    let status = user
        .run("status")
        .stdout(contains("--consistency linearizable"));
    status.stdout(contains("an election").not());
}
