//! A node that receives arbitrary messages. It must not panic, lose promised data, or send messages that its peers
//! would reject.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use cluster::internals::base::event::Event;
use cluster::internals::base::types::{
    Config, DiskId, NodeId, RaftOptions, Role, TERM_LIMIT, Time,
};
use cluster::internals::model::wire::peer::is_valid;
use cluster::internals::model::wire::peer::{self, Received};
use cluster::internals::replica::disk::memory::MemoryDisk;
use cluster::internals::replica::driver::{self, Host};
use cluster::internals::replica::protocol::{
    Input, MemberChange, Message, Node, Reply, RequestId, WriteOp,
};

use super::draw::Draw;
use super::make;
use super::messages::Scene;
use super::peer::mode;

/// The longest time without an input.
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

struct Stage {
    node: Node,
    disk: MemoryDisk,
    now: Time,
    seed: u64,
    sent: VecDeque<(NodeId, Message)>,
    requests: u64,
    /// How many replies each request got.
    replies: BTreeMap<RequestId, usize>,
    /// Whether a peer known by its address got an id, which the log may not contain.
    renamed: bool,
}

/// The most inputs in a run: enough for several elections, snapshots and restarts.
const STEPS: usize = 300;

pub fn run(data: &[u8]) {
    let mut draw = Draw::new(data);
    let mut stage = Stage::new(&mut draw);
    for _ in 0..STEPS {
        if draw.is_empty() {
            break;
        }
        stage.step_randomly(&mut draw);
    }
    stage.restart();
}

fn config(draw: &mut Draw) -> Config {
    let (mode, nodes) = (mode(draw.below(9)), draw.below(5) + 1);
    let own = draw.below(nodes) + 1;
    let mut members: Vec<NodeId> = (1..=nodes).map(NodeId::nth).collect();
    let switches = draw.byte();
    if switches & 1 == 1 {
        members.push(NodeId::new("http://127.0.0.1:4001").expect("an id"));
    }
    Config {
        mode,
        raft_options: RaftOptions {
            random_timeout: switches & 2 == 0,
            pre_vote: switches & 4 == 0,
            check_quorum: switches & 8 == 0,
            ..RaftOptions::default()
        },
        log_window: usize::from(switches >> 4),
        snapshot_every: (switches & 64 == 64).then_some(2),
        ..Config::new(NodeId::nth(own), members)
    }
}

impl Stage {
    fn new(draw: &mut Draw) -> Stage {
        let config = config(draw);
        let mut disk = MemoryDisk::new(DiskId(1));
        if draw.byte() >= 200 {
            disk.persist(&[cluster::internals::replica::protocol::WalOp::Recovering(
                true,
            )]);
        }
        let seed = u64::from(draw.byte());
        Stage {
            node: Node::new(config, disk.durable_state(), seed),
            disk,
            now: Time::ZERO,
            seed,
            sent: VecDeque::new(),
            requests: 0,
            replies: BTreeMap::new(),
            renamed: false,
        }
    }

    fn step_randomly(&mut self, draw: &mut Draw) {
        match draw.byte() {
            0..=9 => self.step(Input::Start {
                new_cluster: draw.chance(),
            }),
            10..=49 => self.wait(Duration::from_millis(draw.number())),
            50..=79 => self.wait_until_due(),
            80..=84 => self.step(Input::Suspended),
            85..=89 => self.restart(),
            90..=94 => self.learn_peer_id(draw),
            95..=99 => self.refuse_connection(draw),
            100..=129 => {
                let input = self.request(draw);
                self.step(input);
            }
            130.. => self.receive(draw),
        }
    }

    /// Delivers a message under the same conditions as the runtime: it is valid, and not from the node itself.
    fn receive(&mut self, draw: &mut Draw) {
        let scene = Scene {
            node: &self.node,
            now: self.now,
            sent: &self.sent,
        };
        let (from, message) = scene.message(draw);
        let is_own = from == self.node.config().id && !message.is_answer();
        if is_valid(&message) && !is_own {
            self.step(Input::Message { from, message });
        }
    }

    fn learn_peer_id(&mut self, draw: &mut Draw) {
        let address = NodeId::new("http://127.0.0.1:4001").expect("an id");
        let id = make::node(draw);
        if !id.is_address() {
            self.renamed = true;
            self.step(Input::PeerIdLearned { address, id });
        }
    }

    fn refuse_connection(&mut self, draw: &mut Draw) {
        if !self.sent.is_empty() {
            let (peer, message) = &self.sent[draw.below(self.sent.len())];
            let (peer, message) = (peer.clone(), message.kind());
            self.step(Input::ConnectionRefused { peer, message });
        }
    }

    fn request(&mut self, draw: &mut Draw) -> Input {
        self.requests += 1;
        let request = RequestId(self.requests);
        match draw.byte() % 16 {
            0..=7 => Input::Write {
                request,
                key: make::key(draw),
                change: match draw.byte() % 8 {
                    0 => WriteOp::Invalid,
                    1 | 2 => WriteOp::Delete,
                    _ => WriteOp::Put(make::value(draw)),
                },
                preconditions: make::preconditions(draw),
            },
            8..=10 => Input::Read { request },
            11 => Input::ChangeMembership {
                request,
                change: MemberChange::Add(make::node(draw)),
            },
            12 => Input::ChangeMembership {
                request,
                change: MemberChange::Remove(make::node(draw)),
            },
            13 | 14 => Input::TransferLeadership {
                request,
                to: make::some(draw, make::node),
            },
            _ => Input::ForceVoter {
                members: std::sync::Arc::new(self.node.members().clone()),
            },
        }
    }

    fn wait(&mut self, time: Duration) {
        // Without this limit the clock could overflow.
        self.now = self.now + time.min(YEAR);
        self.tick();
    }

    fn wait_until_due(&mut self) {
        if let Some(due) = self.node.next_deadline() {
            self.now = self.now.max(due);
            self.tick();
        }
    }

    /// Ticks until no deadline is due. Messages must not make a node set deadlines that are always due.
    fn tick(&mut self) {
        for _ in 0..50 {
            if self.node.next_deadline().is_none_or(|due| due > self.now) {
                return;
            }
            self.step(Input::Tick);
        }
        panic!("its deadlines are always due: {:?}", self.node);
    }

    fn step(&mut self, input: Input) {
        let before = self.node.status(self.now);
        let epoch = self.node.store_epoch();
        let output = self.node.step(self.now, input);
        let (records, effects) = driver::begin(output, self);
        self.disk.persist(&records);
        effects.release(self);
        let after = self.node.status(self.now);
        assert!(before.term <= after.term && after.term < TERM_LIMIT);
        if before.term == after.term && before.vote.is_some() {
            assert_eq!(before.vote, after.vote, "two votes in one term");
        }
        let last = self.node.log().last_index();
        assert!(after.compacted <= after.applied);
        assert!(after.applied <= after.commit && after.commit <= last);
        if epoch == self.node.store_epoch() {
            assert!(before.applied <= after.applied && before.commit <= after.commit);
        }
        if after.role == Role::Leader {
            assert_eq!(after.leader.as_ref(), Some(&after.id));
        }
    }

    /// Checks that a node which starts from the disk has the same state.
    fn restart(&mut self) {
        let config = self.node.config().clone();
        let node = Node::new(config, self.disk.durable_state(), self.seed);
        let (before, after) = (self.node.status(self.now), node.status(self.now));
        assert_eq!(before.last, after.last);
        assert_eq!((before.term, before.vote), (after.term, after.vote));
        assert_eq!(
            (before.commit, before.applied),
            (after.commit, after.applied)
        );
        assert_eq!(before.recovering, after.recovering);
        assert!(self.node.store() == node.store(), "the stores differ");
        assert_eq!(self.node.store().bytes(), node.store().bytes());
        assert_eq!(self.node.log().history(), node.log().history());
        if !self.renamed {
            assert_eq!(before.members, after.members);
        }
        self.node = node;
        self.sent.clear();
    }
}

impl Host for Stage {
    fn reply(&mut self, request: RequestId, _: Reply) {
        assert!(request.0 <= self.requests, "a reply without a request");
        let count = self.replies.entry(request).or_default();
        *count += 1;
        assert_eq!(*count, 1, "two replies to one request");
    }

    /// Checks that the receiver decodes exactly this message.
    fn send(&mut self, to: NodeId, message: Message) {
        let Config { id, mode, .. } = self.node.config();
        assert!(is_valid(&message), "{message:?}");
        match message.is_answer() {
            true => {
                let body = peer::encode_response(id, Some(message.clone()));
                let read = peer::decode_response(message.kind(), &body);
                assert_eq!(read, Some((Some(id.clone()), message)));
            }
            false => {
                assert_ne!(to, *id, "a message to itself: {message:?}");
                let body = peer::encode(id, *mode, &message, 1);
                let read = peer::decode(peer::route(message.kind()), *mode, &body);
                let (from, message) = (id.clone(), message);
                let expected = Received {
                    from,
                    message: message.clone(),
                };
                assert_eq!(read, Ok(expected));
                self.sent.push_front((to, message));
                self.sent.truncate(16);
            }
        }
    }

    fn report(&mut self, event: Event) {
        let _ = serde_json::to_string(&event).expect("JSON");
    }
}
