//! Cases from the Raft paper, and tables of appends and votes.

use std::time::Duration;

use cluster::internals::base::event::Event;
use cluster::internals::base::types::{
    Election, EntryId, Index, LeaderTerm, Mode, NodeId, Replication, Term,
};
use cluster::internals::base::value::{Key, Value};
use cluster::internals::replica::kv::Command;
use cluster::internals::replica::protocol::message::{AppendOutcome, Data};
use cluster::internals::replica::protocol::{Body, Entry, HardState, Header, Message, WalOp};

use super::world::{Envelope, World};

/// Returns a log with these terms. Entries with the same term and index are equal in all logs.
fn log(terms: &[Term]) -> Vec<Entry> {
    let entry = |(at, term): (usize, &Term)| {
        let index = at as Index + 1;
        let key = Key::new(&format!("k{index}"));
        Entry {
            id: EntryId {
                index,
                term: *term,
                leader: NodeId::nth(*term as usize),
                incarnation: 1,
            },
            command: Command::put(key, Value::string(&term.to_string())),
        }
    };
    terms.iter().enumerate().map(entry).collect()
}

#[test]
fn figure_7_divergent_logs_converge_on_the_leaders() {
    let mut world = World::new(7, |config| config.mode = Mode::RAFT);
    let logs: [&[Term]; 7] = [
        &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6],
        // (a) and (b) lack entries, (c) and (d) have more, (e) and (f) do both.
        &[1, 1, 1, 4, 4, 5, 5, 6, 6],
        &[1, 1, 1, 4],
        &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6],
        &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7],
        &[1, 1, 1, 4, 4, 4, 4],
        &[1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3],
    ];
    for (member, terms) in world.members.values_mut().zip(logs) {
        // All nodes have seen term 7, in which (d) wrote entries.
        let (term, vote) = (7, None);
        let hard_state = HardState { term, vote };
        member
            .disk
            .persist(&[WalOp::HardState(hard_state), WalOp::Append(log(terms))]);
    }
    world.start_all();
    world.advance(Duration::from_secs(2));
    let (_, leader) = world.alive().next().expect("node-1");
    let wanted = leader.status(world.now);
    assert_eq!(
        wanted.leader,
        Some(NodeId::nth(1)),
        "it stands first, and five of seven may vote for it"
    );
    assert_eq!(
        wanted.last.as_ref().map(|id| id.index),
        Some(11),
        "its ten entries, and one of its own term"
    );
    assert_eq!(wanted.commit, 11);
    for (id, node) in world.alive() {
        let status = node.status(world.now);
        assert_eq!((&status.last, status.commit), (&wanted.last, 11), "{id}");
        assert_eq!(node.store(), leader.store(), "{id}");
    }
    let discarded = |entries: u64| {
        let is = |(_, event): &&(NodeId, Event)| matches!(event, Event::TailTruncated { entries: n, .. } if *n == entries);
        world.events.iter().filter(is).count()
    };
    // Uncommitted entries are truncated, not lost: 1 of (c), 2 of (d), 2 of (e), and 8 of (f).
    assert!(
        discarded(1) + discarded(2) + discarded(3) + discarded(8) >= 4,
        "{:?}",
        world.events
    );
    let lost = |(_, event): &(NodeId, Event)| matches!(event, Event::Lost(_));
    assert!(!world.events.iter().any(lost));
}

/// A follower's log, the leader's log, how many of the leader's entries are before the append, and how many it
/// contains. Then the index in the acknowledgement, if the append succeeds, and the follower's log afterwards.
type Case = (
    &'static [Term],
    &'static [Term],
    usize,
    usize,
    Option<Index>,
    &'static [Term],
);

/// Sends an append from the leader of term 3 to a follower with the log `own`. The append contains `entries` of the
/// leader's entries, behind the first `prev`.
fn appended(
    own: &[Term],
    leaders: &[Term],
    prev: usize,
    entries: usize,
) -> (AppendOutcome, Vec<Term>) {
    let mut world = World::new(3, |config| config.mode = Mode::RAFT);
    let (two, three) = (NodeId::nth(2), NodeId::nth(3));
    let hard_state = WalOp::HardState(HardState {
        term: 2,
        vote: None,
    });
    let member = world.members.get_mut(&two).expect("node-2");
    member.disk.persist(&[hard_state, WalOp::Append(log(own))]);
    world.start(&two, false);
    let all = log(leaders);
    world.holding = true;
    world.deliver(Envelope {
        from: three.clone(),
        to: two.clone(),
        message: Message {
            header: LeaderTerm {
                term: 3,
                leader: three,
            }
            .into(),
            body: Body::Append {
                prev: prev.checked_sub(1).map(|at| all[at].id.clone()),
                entries: all[prev..prev + entries].to_vec(),
                commit: None,
            },
        },
    });
    let answer = world
        .wire
        .iter()
        .find_map(|envelope| match &envelope.message.body {
            Body::AppendAck(outcome) => Some(outcome.clone()),
            _ => None,
        });
    let (_, node) = world.alive().next().expect("node-2");
    let terms = node.log().iter().map(|entry| entry.id.term).collect();
    (answer.expect("an answer"), terms)
}

#[test]
fn append_needs_a_matching_previous_entry_and_truncates_only_conflicts() {
    use AppendOutcome::{Mismatch, Stored};
    // (own, the leader's, how many before it, how many in it): what is answered, and the log then (§3.5).
    let cases: [Case; 9] = [
        (&[1, 1, 2], &[1, 1, 2, 3], 3, 1, Some(4), &[1, 1, 2, 3]),
        // The entry before the append differs or is missing.
        (&[1, 1, 2], &[1, 1, 3, 3], 3, 1, None, &[1, 1, 2]),
        (&[1, 1, 2], &[1, 1, 3, 3], 3, 0, None, &[1, 1, 2]),
        (&[1, 1], &[1, 1, 2, 3], 3, 1, None, &[1, 1]),
        (&[], &[1, 1], 1, 1, None, &[]),
        // A conflicting entry is removed, with all that follow it.
        (&[1, 1, 2, 2], &[1, 1, 3], 2, 1, Some(3), &[1, 1, 3]),
        (&[2, 2], &[1, 3], 0, 2, Some(2), &[1, 3]),
        // A late or repeated append truncates nothing.
        (&[1, 1, 2], &[1, 1, 2], 0, 2, Some(2), &[1, 1, 2]),
        (&[1, 1, 2], &[1, 1, 2], 2, 0, Some(2), &[1, 1, 2]),
    ];
    for (own, leaders, prev, entries, stored, left) in cases {
        let (outcome, terms) = appended(own, leaders, prev, entries);
        match (&outcome, stored) {
            (Stored(upto), Some(index)) => assert_eq!(*upto, index, "{own:?} {leaders:?}"),
            (Mismatch { .. }, None) => {}
            _ => panic!("{own:?} {leaders:?} {prev} {entries}: {outcome:?}"),
        }
        assert_eq!(terms, left, "{own:?} {leaders:?} {prev} {entries}");
    }
}

/// Returns whether node-2 grants its vote to the `bully` candidate `from`, whose log is as new. `own` and `last` are
/// the term and vote on its disk, and the last entry's term and leader.
fn grants_vote(own: HardState, last: Option<(Term, usize)>, from: usize, term: Term) -> bool {
    let mut world = World::new(3, |config| {
        config.mode = Mode {
            election: Election::Bully,
            replication: Replication::Quorum,
        }
    });
    let (two, from) = (NodeId::nth(2), NodeId::nth(from));
    let member = world.members.get_mut(&two).expect("node-2");
    member.disk.persist(&[WalOp::HardState(own)]);
    if let Some((term, leader)) = last {
        let mut entries = log(&[term]);
        entries[0].id.leader = NodeId::nth(leader);
        member.disk.persist(&[WalOp::Append(entries)]);
    }
    world.start(&two, false);
    world.holding = true;
    world.wire.clear();
    world.deliver(Envelope {
        from,
        to: two,
        message: Message {
            header: Header {
                term,
                data: Some(Data::Restarted {
                    term: last.map_or(0, |(term, _)| term),
                    index: last.map_or(0, |_| 1),
                }),
                ..Header::default()
            },
            body: Body::RequestVote {
                last: None,
                transfer: false,
            },
        },
    });
    let answer = world
        .wire
        .iter()
        .find_map(|envelope| match &envelope.message.body {
            Body::VoteResponse { granted, .. } => Some(*granted),
            _ => None,
        });
    answer.expect("an answer")
}

#[test]
fn bully_votes_once_a_term_and_never_for_a_node_that_led_it_already() {
    let none = HardState {
        term: 3,
        vote: None,
    };
    let voted = |id| HardState {
        term: 3,
        vote: Some(NodeId::nth(id)),
    };
    // Term and vote of node-2, the last entry's term and leader, the candidate, its term, and whether it gets the
    // vote.
    type Case = (HardState, Option<(Term, usize)>, usize, Term, bool);
    let cases: [Case; 9] = [
        (none.clone(), None, 3, 4, true),
        // The candidate's term is known already. node-2 has not voted, has voted for the candidate, or for another
        // node.
        (none.clone(), None, 3, 3, true),
        (voted(3), None, 3, 3, true),
        (voted(1), None, 3, 3, false),
        // The candidate has the same id or a lower one.
        (none.clone(), None, 2, 4, false),
        (none.clone(), None, 1, 4, false),
        // The candidate wrote an entry in this term, so it has led it already, and lost its disk since.
        (none.clone(), Some((3, 3)), 3, 3, false),
        (none.clone(), Some((3, 1)), 3, 3, true),
        (none, Some((2, 3)), 3, 3, true),
    ];
    for (own, last, from, term, granted) in cases {
        let case = format!("{own:?} {last:?} node-{from} for {term}");
        assert_eq!(grants_vote(own, last, from, term), granted, "{case}");
    }
}
