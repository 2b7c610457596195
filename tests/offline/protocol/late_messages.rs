//! Messages that arrive much later than expected.

use std::time::Duration;

use cluster::internals::base::types::{Mode, NodeId};
use cluster::internals::replica::protocol::{Body, Header, Input, Message, Reply, RequestId};

use super::world::{Envelope, World};

fn raft() -> World {
    let mut world = World::new(3, |config| config.mode = Mode::RAFT);
    world.start_all();
    world.advance(Duration::from_secs(2));
    world
}

/// Returns the next message from node-1 to node-2, without delivering it.
fn held_back(world: &mut World) -> Envelope {
    world.holding = true;
    world.advance(Duration::from_millis(60));
    world.holding = false;
    let mut wire = std::mem::take(&mut world.wire).into_iter();
    let late = wire.find(|envelope| envelope.to == NodeId::nth(2));
    late.expect("a heartbeat")
}

#[test]
fn response_to_an_earlier_term_confirms_no_read() {
    let mut world = raft();
    let (one, two, three) = (NodeId::nth(1), NodeId::nth(2), NodeId::nth(3));
    let late = held_back(&mut world);
    for (from, to) in [(&one, &three), (&three, &one)] {
        let to = Some(to.clone());
        world.ask(from, |request| Input::TransferLeadership { request, to });
        world.advance(Duration::from_millis(60));
    }
    // node-1 leads again, has sent few messages in this term, and is isolated. node-2 now gets a message from two
    // terms ago.
    world.faults.cut(&one, &two);
    world.faults.cut(&one, &three);
    world.deliver(late);
    world.settle();
    world.ask(&one, |request| Input::Read { request });
    let readable = |(_, reply): &(_, Reply)| matches!(reply, Reply::ReadReady);
    assert!(
        !world.replies.iter().any(readable),
        "{:?}",
        world.trace.last()
    );
    world.advance(Duration::from_secs(3));
    assert!(!world.replies.iter().any(readable));
}

#[test]
fn recovered_node_does_not_vote_again_in_the_term_of_its_leader() {
    let mut world = World::new(3, |config| {
        config.mode = Mode::RAFT;
        config.raft_options.check_quorum = false;
    });
    world.start_all();
    world.advance(Duration::from_secs(2));
    let (two, three) = (NodeId::nth(2), NodeId::nth(3));
    world.kill(&two);
    world.wipe(&two);
    world.start(&two, false);
    world.advance(Duration::from_secs(2));
    let status = world.members[&two]
        .node
        .as_ref()
        .expect("it lives")
        .status(world.now);
    assert!(!status.recovering, "node-1 lets it vote again");
    let term = status.term;
    // The disk has forgotten the vote in this term. The request of another candidate of this term arrives late.
    let message = Message {
        header: Header {
            term,
            ..Header::default()
        },
        body: Body::RequestVote {
            last: status.last.clone(),
            transfer: false,
        },
    };
    world.holding = true;
    world.deliver(Envelope {
        from: three.clone(),
        to: two.clone(),
        message,
    });
    let answer = |envelope: &Envelope| match &envelope.message.body {
        Body::VoteResponse { granted, .. } if envelope.to == three => Some(*granted),
        _ => None,
    };
    assert_eq!(world.wire.iter().find_map(answer), Some(false));
}

/// Sends one read more than may wait to node `id`. Returns the immediate replies.
fn refused(world: &mut World, id: &NodeId) -> Vec<(RequestId, Reply)> {
    let now = world.now;
    let node = world.members.get_mut(id).and_then(|m| m.node.as_mut());
    let node = node.expect("it lives");
    let mut replies = Vec::new();
    for request in (1..=100_001).map(RequestId) {
        replies.extend(node.step(now, Input::Read { request }).replies);
    }
    replies
}

#[test]
fn reads_beyond_the_limit_are_refused() {
    let mut world = raft();
    let all = [1, 2, 3].map(NodeId::nth);
    for a in &all {
        for b in &all {
            world.faults.cut(a, b);
        }
    }
    for id in &all {
        let refused = refused(&mut world, id);
        let [(request, Reply::Unavailable { reason })] = &refused[..] else {
            panic!("{id}: {refused:?}");
        };
        assert_eq!(*request, RequestId(100_001));
        assert!(reason.contains("too many reads"), "{reason}");
    }
}
