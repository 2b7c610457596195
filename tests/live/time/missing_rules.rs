//! `up --without`: each missing rule does its harm, and the cluster recovers from it.

use cluster::internals::base::rng::Rng;
use serde_json::json;

use super::{refusal, seeded};
use crate::support::{Home, ORDINARY, Up, assert_has, assert_has_all, cluster_in};

const RULES: [&str; 5] = [
    "persistent-vote",
    "persistent-log",
    "election-restriction",
    "commit-restriction",
    "no-op",
];

/// With these flags, nodes vote as in the paper.
const PLAIN_RAFT: &str = "--raft --no-pre-vote --no-check-quorum";

/// node-1 and node-2 commit `x` while node-3 is dead.
const COMMIT_WITHOUT_NODE_3: &str =
    "kill 3; time expire 1; time step 100ms; put x 1 --no-wait; time step 50ms";

fn without(rule: &str, flags: &str) -> Up {
    seeded(&format!("{PLAIN_RAFT} --without {rule} {flags}"), 1)
}

/// Ends all faults, and checks that the nodes accept a write and agree on all keys.
fn assert_recovers(up: &Up) {
    up.play("heal; revive all; time step 10s; time step --until leader; time step 100ms");

    let steps = up.play("put last 1 --no-wait; time step 500ms");
    assert_has(&steps, "acknowledges put last = 1");
    up.play("wait equal");

    let log = up.play("logs");
    assert!(!log.contains("crashed"), "{log}");
}

#[test]
fn forgotten_vote_elects_a_second_leader() {
    let up = without("persistent-vote", "");

    let steps = up.play("cut 1 3; time expire 1; time step 20ms");
    assert_has(&steps, "node-1 👑 leads term 1");
    let steps = up.play("restart 2; time expire 3; time step 20ms");
    assert_has(&steps, "node-3 ✗ violates Election Safety");

    assert_recovers(&up);
}

#[test]
fn node_without_its_log_keeps_its_vote_and_takes_part_at_once() {
    let up = without("persistent-log", "");
    up.play(COMMIT_WITHOUT_NODE_3);

    let steps = up.play("kill 1; restart 2; revive 3; time expire 3; time step 20ms");
    assert_has(&steps, "to node-3, because it has voted already");
    let steps = up.play("time expire 3; time step 20ms");
    assert_has(&steps, "node-3 👑 leads term 2");

    assert_has(
        &up.play("lost x"),
        "only node-1 and node-2 held it, and no log survives a restart",
    );
    assert_recovers(&up);
}

#[test]
fn node_without_its_log_still_knows_the_members() {
    let up = Up::led_by_node_1(&[
        "--raft",
        "--nodes=1",
        "--without=persistent-log",
        "--election-timeout=30s",
    ]);
    up.play("time run; put x 1; add; add; wait equal; time stop; kill all; revive 1");

    let steps = up.play("time expire 1; time step 100ms");
    assert!(!steps.contains("leads"), "{steps}");

    let steps = up.play("revive all; time expire 3; time step 100ms");
    assert_has(&steps, "node-3 👑 leads");
}

#[test]
fn stale_leader_replaces_applied_entries_and_they_are_reported() {
    let up = without("election-restriction", "");
    up.play(COMMIT_WITHOUT_NODE_3);

    up.play("kill 1; revive 3; time expire 3; time expire 3; time step 200ms");
    assert_has(&up.play("status"), "may be lost if another node leads");

    assert_recovers(&up);
    assert_has(
        &up.play("lost x"),
        "node-2 discarded it to match the log of node-3",
    );
}

#[test]
fn pre_votes_ignore_the_log_too() {
    let up = seeded("--raft --without election-restriction --logs 1/1/-", 1);

    assert_has(&up.play("time expire 3; time step 40ms"), "node-3 👑 leads");
}

#[test]
fn counted_entry_of_an_earlier_term_is_overwritten() {
    let up = without("commit-restriction", "--logs 12/12/12/1/13");

    up.play("link from 1 --only replicate --loss 100%; time expire 1; time step 50ms");
    assert_eq!(up.play("get x --from 1"), "i2t2");
    let steps = up.play("kill 1; time expire 5; time step 20ms");
    assert_has(&steps, "node-5 ✗ violates Leader Completeness");

    assert_recovers(&up);
    assert_eq!(up.play("get x --from 1"), "i2t3");
}

#[test]
fn leader_without_a_no_op_serves_a_stale_read() {
    let up = without("no-op", "");
    up.play("time expire 1; time step 100ms; put x 1 --no-wait; time step 50ms");

    let steps = up.play("put x 2 --no-wait; time step 20ms");
    assert_has(&steps, "acknowledges put x = 2");
    up.play("kill 1; time expire 2; time step 20ms");

    let steps = up.play("get x --from 2 --consistency linearizable --no-wait; time step 100ms");
    assert_has(&steps, "node-2 answers get x: 1");

    // The entry has arrived everywhere, and waits only for a write.
    let status = up.play("time step 10s; status --entries");
    assert!(!status.contains(" no-op ✓"), "{status}");
    assert!(!status.contains("do not reach"), "{status}");

    assert_recovers(&up);
    assert_eq!(up.play("get x"), "2");
}

#[test]
fn nothing_waits_for_a_no_op_that_never_comes() {
    let up = Up::led_by_node_1(&["--raft", "--without=no-op", "--election-timeout=30s"]);

    let steps = up.play("kill 2 --wipe; revive 2; time step 1s");
    assert_has(&steps, "node-2 has recovered");

    up.play("time run");
    assert_has(&refusal(&up, "add"), "write a key first");
    assert_has(&up.play("put x 1; add"), "node-4 added");
}

#[test]
fn unsafe_cluster_says_so_and_stores_nothing() {
    let up = without("no-op,persistent-vote", ORDINARY);

    assert_has(
        &up.play("status"),
        "this cluster is unsafe: without persistent-vote, a restarted node has forgotten its vote; without no-op,",
    );
    let status = up.json(&["status", "--json"]);
    assert_eq!(status["without"], json!(["persistent-vote", "no-op"]));

    assert_has_all(&refusal(&up, "stop"), &["cluster save", "cluster down"]);
    assert_has(&up.play("time"), "the time is stopped");
}

#[test]
fn other_modes_and_a_data_directory_are_refused() {
    let home = Home::new();

    for (flags, advice) in [
        ("", "add --raft"),
        (
            "--election=raft --replication=async",
            "give --raft in place",
        ),
        (
            "--election=bully --replication=sync",
            "give --raft in place",
        ),
        ("--raft --data-dir=data", "leave out --data-dir"),
    ] {
        let command = format!("up --port=0 --control-port=0 --without=no-op {flags}");
        let mut command = cluster_in(home.path(), &Vec::from_iter(command.split_whitespace()));

        let assertion = command.current_dir(home.path()).assert().code(2);
        assert_has(
            &String::from_utf8_lossy(&assertion.get_output().stderr),
            advice,
        );
    }
    assert!(!home.path().join("data").exists());
}

/// `N` and `M` stand for nodes, and `V` for a new value.
const MOVES: &[&str] = &[
    "time expire N; time step 20ms",
    "time expire N; time step 20ms",
    "time expire N; time expire M; time step 10ms",
    "time expire N; time step 80ms",
    "put x V --to N --no-wait; time step 10ms",
    "put x V --no-wait; time step 20ms",
    "put kV 1 --no-wait; time step 50ms",
    "get x --from N --consistency linearizable --no-wait",
    "time step 10ms",
    "time step 700ms",
    "restart N",
    "restart N",
    "kill N",
    "revive all",
    "isolate N",
    "cut N M",
    "link from N --only replicate --hold",
    "link to N --delay 30ms --duplicate 30%",
    "heal",
];

const MOVES_PER_RUN: u64 = 30;

/// Plays random moves on a cluster without `rule`, and then lets it recover. Returns whether it has violated a property.
fn recovers_after_random_moves(rule: &str, seed: u64) -> bool {
    let mut rng = Rng::new(seed);
    let nodes = [3, 3, 5][rng.below(3) as usize];
    let flags = [
        PLAIN_RAFT,
        PLAIN_RAFT,
        "--raft",
        "--raft --no-pre-vote --no-check-quorum --snapshot-every 2",
        "--election raft --replication sync --no-pre-vote --no-check-quorum",
    ][rng.below(5) as usize];

    println!("--without {rule} --seed {seed} --nodes {nodes} {flags}");
    let up = seeded(&format!("{flags} --nodes {nodes} --without {rule}"), seed);

    play_random_moves(&up, nodes, &mut rng);
    assert_recovers(&up);
    up.play("logs").contains("violates")
}

fn play_random_moves(up: &Up, nodes: u64, rng: &mut Rng) {
    for value in 0..MOVES_PER_RUN {
        let commands = MOVES[rng.below(MOVES.len() as u64) as usize]
            .replace('N', &(1 + rng.below(nodes)).to_string())
            .replace('M', &(1 + rng.below(nodes)).to_string())
            .replace('V', &value.to_string());

        // A move may be refused, for example at a dead node.
        for command in commands.split("; ") {
            let words = Vec::from_iter(command.split(' ').chain(["--quiet"]));
            let output = up.run(&words).output().expect("the binary");
            println!("$ {command}: {}", output.status);
        }
    }
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn cluster_recovers_after_random_moves() {
    for (seed, rule) in (1..).zip(RULES) {
        recovers_after_random_moves(rule, seed);
    }
}

#[test]
#[ignore = "takes minutes"]
fn cluster_recovers_after_random_moves_at_length() {
    let all = RULES.join(",");

    for rule in RULES.into_iter().chain([all.as_str()]) {
        let violating = (100..200).filter(|seed| recovers_after_random_moves(rule, *seed));
        let count = violating.count();
        println!("without {rule}, {count} of 100 runs violate a property");

        // The three properties need no no-op. The next test stages the harm of the other two rules.
        match rule {
            "no-op" => assert_eq!(count, 0),
            "persistent-log" | "election-restriction" => assert!(count > 0),
            _ => {}
        }
    }
}

#[test]
#[ignore = "takes minutes"]
fn cluster_recovers_after_a_rare_violation_and_random_moves_at_length() {
    let two_leaders = "cut 1 3; time expire 1; time step 20ms; restart 2; time expire 3";
    let figure_8 = "link from 1 --only replicate --loss 100%; time expire 1; time step 50ms; kill 1; time expire 5";

    for seed in 100..200 {
        for (rule, flags, nodes, commands) in [
            ("persistent-vote", "", 3, two_leaders),
            ("commit-restriction", "--logs 12/12/12/1/13", 5, figure_8),
        ] {
            println!("--without {rule}, moves of seed {seed}");
            let up = without(rule, flags);
            up.play(commands);
            assert_has(&up.play("time step 20ms"), "violates");

            play_random_moves(&up, nodes, &mut Rng::new(seed));
            assert_recovers(&up);
        }
    }
}
