//! Elections and reads on slow links and slow disks, in virtual time.

use cluster::internals::trials::scenario::{Scenario, play_simulated};

/// Plays `steps` on three nodes with an election timeout of 300 ms, with a few seeds each.
fn assert_plays(mode: &str, steps: &str) {
    let head = format!(
        "name = \"slow\"\n[cluster]\nnodes = 3\n{mode}\nheartbeat = \"50ms\"\nelection-timeout = \"300ms\"\n"
    );
    let scenario = Scenario::read(&format!("{head}{steps}")).expect("a scenario");
    for seed in 1..=5 {
        let played = play_simulated(&scenario, seed, &|_| {});
        let steps: Vec<String> = played.steps.iter().map(|step| step.what.clone()).collect();
        assert_eq!(played.failed(), None, "{mode}, seed {seed}: {steps:#?}");
    }
}

const LEADER_DIES: &str = r#"
[[step]]
eventually = { settled = true }
within = "10s"

[[step]]
remember = true
kill = "leader"

[[step]]
eventually = { leaders = 1, not-leading = "old-leader" }
within = "6s"
"#;

/// The round trip is half the election timeout, or three heartbeats.
const SLOW_LINKS: &str = r#"
[[step]]
link = { from = "all", delay = "75ms" }
"#;

#[test]
fn leader_is_elected_if_a_round_trip_takes_half_the_election_timeout() {
    for mode in ["lowest-id", "bully", "raft"] {
        assert_plays(
            &format!("election = \"{mode}\""),
            &format!("{SLOW_LINKS}{LEADER_DIES}"),
        );
    }
}

#[test]
fn leader_is_elected_if_each_sync_takes_as_long_as_the_election_timeout() {
    let disks = r#"
[[step]]
disk = { node = "all", slow = "300ms" }
"#;
    for mode in ["bully", "raft"] {
        let mode = format!("election = \"{mode}\"\nreplication = \"quorum\"");
        assert_plays(&mode, &format!("{disks}{LEADER_DIES}"));
    }
}

#[test]
fn follower_serves_linearizable_reads_over_slow_links() {
    let reads = r#"
[[step]]
put = { key = "name", value = "Alice" }

[[step]]
get = { key = "name", node = "follower", consistency = "linearizable", expect = { value = "Alice" } }
"#;
    let mode = "election = \"raft\"\nreplication = \"quorum\"";
    assert_plays(mode, &format!("{SLOW_LINKS}{reads}"));
}
