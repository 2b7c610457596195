//! Activates the deliberate bugs, one after another.

use cluster::internals::base::mutants::{Mutant, VERSION, activate, active, is_active};
use cluster::internals::base::types::{Config, Members, Mode, NodeId, Time};
use cluster::internals::replica::protocol::{
    Body, DurableState, Header, Input, Message, Node, WalOp,
};

#[test]
fn one_bug_is_active_at_a_time_and_the_version_says_so() {
    let _alone = crate::ACTIVE_BUG.lock();
    for bug in Mutant::ALL {
        activate(Some(*bug));
        assert_eq!(active(), Some(*bug));
        let all: Vec<&Mutant> = Mutant::ALL.iter().filter(|bug| is_active(**bug)).collect();
        assert_eq!(all, [bug]);
    }
    assert!(VERSION.contains("planted"));
    second_vote_needs_its_bug();
    majority_and_sync_need_their_bugs();
}

/// Returns the invariant that `cluster sim --exhaustive` finds violated, and the length of the path.
fn exhaustive(bug: Mutant, flags: &[&str]) -> (String, usize) {
    let mut command = assert_cmd::Command::cargo_bin("cluster").expect("the binary");
    command.env("PLANTED", bug.name());
    let always = ["sim", "--exhaustive", "--json", "-q"];
    let found = command.args(always).args(flags).assert().code(1);
    let json: serde_json::Value = serde_json::from_slice(&found.get_output().stdout).expect("JSON");
    let violation = &json["violations"][0];
    let invariant = violation["invariant"].as_str().expect("a name");
    let path = violation["story"].as_array().expect("a story");
    (invariant.to_owned(), path.len())
}

#[test]
fn exhaustive_search_finds_election_bugs_on_a_shortest_path() {
    let election = ["--raft", "--writes", "0", "--invariant", "election-safety"];
    let no_crashes = [&election[..], &["--crashes", "0"]].concat();
    let safety = "election safety".to_owned();
    for (bug, flags, steps) in [
        (Mutant::TwoVotesInATerm, &no_crashes, 10),
        (Mutant::PreVoteCountsAsVote, &no_crashes, 10),
        (Mutant::VoteNotPersisted, &election.to_vec(), 11),
    ] {
        let (invariant, path) = exhaustive(bug, flags);
        assert_eq!((invariant, path), (safety.clone(), steps), "{}", bug.name());
    }
    let no_crashes = [
        "--raft",
        "--crashes",
        "0",
        "--invariant",
        "leader-completeness",
    ];
    let (invariant, steps) = exhaustive(Mutant::SentCountsAsStored, &no_crashes);
    assert_eq!((invariant.as_str(), steps), ("leader completeness", 13));
    // The wrong disk is found before it has any consequences.
    let (invariant, steps) = exhaustive(Mutant::VoteNotPersisted, &["--raft"]);
    assert_eq!((invariant.as_str(), steps), ("durability", 3));
}

/// Returns how many of two candidates in one term get the vote of `node-1`.
fn votes_in_a_term() -> usize {
    let ids: Vec<NodeId> = (1..=3).map(NodeId::nth).collect();
    let mut config = Config::new(ids[0].clone(), ids.clone());
    config.mode = Mode::RAFT;
    let mut node = Node::new(config, DurableState::default(), 1);
    let mut ask = |from: &NodeId| {
        let (last, transfer) = (None, false);
        let message = Message {
            header: Header {
                term: 5,
                ..Header::default()
            },
            body: Body::RequestVote { last, transfer },
        };
        let from = from.clone();
        node.step(Time::ZERO, Input::Message { from, message })
    };
    let outputs = [ask(&ids[1]), ask(&ids[2])];
    let sent = outputs.iter().flat_map(|output| &output.messages);
    sent.filter(|(_, message)| matches!(message.body, Body::VoteResponse { granted: true, .. }))
        .count()
}

fn second_vote_needs_its_bug() {
    activate(Some(Mutant::VersionRestarts));
    assert_eq!(votes_in_a_term(), 1);
    activate(Some(Mutant::TwoVotesInATerm));
    assert_eq!(votes_in_a_term(), 2);
}

fn majority_and_sync_need_their_bugs() {
    let four = Members::new((1..=4).map(NodeId::nth).collect());
    let append = WalOp::Append(Vec::new());
    activate(Some(Mutant::HalfIsMajority));
    assert_eq!((four.majority(), append.needs_sync()), (2, true));
    activate(Some(Mutant::AppendUnsynced));
    assert_eq!((four.majority(), append.needs_sync()), (3, false));
}
