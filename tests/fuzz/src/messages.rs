//! Draws messages to a node. Many of them fit the node's log, its term, and the requests it sent.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use cluster::internals::base::types::{EntryId, Index, LeaderTerm, NodeId, Term, Time, index_of};
use cluster::internals::replica::kv::SnapshotItem;
use cluster::internals::replica::protocol::message::{
    AppendOutcome, Data, SnapshotChunk, SnapshotProgress,
};
use cluster::internals::replica::protocol::{
    Body, Entry, Header, LeaderEpoch, Message, MessageKind, Node,
};

use super::draw::Draw;
use super::make::{self, some};

/// The state that drawn messages refer to.
pub struct Scene<'a> {
    pub node: &'a Node,
    pub now: Time,
    /// The node's latest messages, with their receivers.
    pub sent: &'a VecDeque<(NodeId, Message)>,
}

impl Scene<'_> {
    /// Returns a message and its sender.
    pub fn message(&self, draw: &mut Draw) -> (NodeId, Message) {
        if !self.sent.is_empty() && draw.byte() < 128 {
            let (to, request) = &self.sent[draw.below(self.sent.len())];
            if let Some(body) = self.answer(draw, request) {
                let header = Header {
                    seq: request.header.seq,
                    ..self.header(draw)
                };
                return (to.clone(), Message { header, body });
            }
        }
        let leader_term = self.leader_term(draw);
        let body = self.any(draw, &leader_term);
        let header = self.header(draw);
        let mut message = Message { header, body };
        let mut from = make::node(draw);
        if message.is_from_leader() {
            message.header.term = leader_term.term;
            message.header.leader = Some(leader_term.leader.clone());
            if draw.byte() < 230 {
                from = leader_term.leader;
            }
        }
        (from, message)
    }

    /// Returns the header of a node that usually follows this one.
    fn header(&self, draw: &mut Draw) -> Header {
        let own = self.node.status(self.now).id;
        Header {
            term: self.term(draw),
            leader: match draw.byte() {
                0..=159 => Some(own),
                160..=199 => None,
                200.. => Some(make::node(draw)),
            },
            incarnation: make::incarnation(draw),
            seq: draw.number(),
            data: some(draw, data),
            cluster: None,
            expects_data: draw.byte() < 8,
        }
    }

    fn term(&self, draw: &mut Draw) -> Term {
        let own = self.node.status(self.now).term;
        match draw.byte() {
            0..=119 => own,
            120..=199 => own + 1,
            200..=219 => own.saturating_sub(1),
            220..=239 => own + draw.number() % 2_000_000,
            240.. => draw.number(),
        }
    }

    fn leader_term(&self, draw: &mut Draw) -> LeaderTerm {
        let status = self.node.status(self.now);
        let leader = match (status.leader, draw.byte() < 128) {
            (Some(leader), true) if leader != status.id => leader,
            _ => make::node(draw),
        };
        let term = self.term(draw);
        LeaderTerm { term, leader }
    }

    /// Returns the id of an entry: from the node's log, similar to one, or arbitrary.
    fn entry_id(&self, draw: &mut Draw) -> Option<EntryId> {
        let log = self.node.log();
        match draw.byte() {
            0..=15 => None,
            16..=119 => log.last(),
            120..=199 => log.id_at(draw.number() % (log.last_index() + 1)),
            200..=239 => {
                let mut id = log.last().unwrap_or_else(|| make::id(draw));
                match draw.byte() % 4 {
                    0 => id.index = id.index.saturating_add(1),
                    1 => id.term = self.term(draw),
                    2 => id.incarnation = make::incarnation(draw),
                    _ => id.leader = make::node(draw),
                }
                Some(id)
            }
            240.. => Some(make::id(draw)),
        }
    }

    fn any(&self, draw: &mut Draw, leader_term: &LeaderTerm) -> Body {
        match draw.byte() % 20 {
            0 | 1 => Body::Heartbeat {
                commit: self.entry_id(draw),
            },
            2..=5 => self.append(draw, leader_term),
            6..=8 => self.install_snapshot(draw),
            9 => Body::Ping,
            10 => Body::PreVote {
                last: self.entry_id(draw),
            },
            11 | 12 => Body::RequestVote {
                last: self.entry_id(draw),
                transfer: draw.chance(),
            },
            13 => Body::TimeoutNow { handovers: 1 },
            14 => Body::ReadIndex,
            15 => self.read_index_response(draw),
            16 => Body::VotingRestored {
                incarnation: make::incarnation(draw),
                commit: self.entry_id(draw),
            },
            17 => Body::ChapterHeartbeat,
            18 => Body::ChapterMap {
                data: make::several(draw, 4, |draw| (make::key(draw), make::value(draw))).into(),
            },
            _ => self.any_answer(draw),
        }
    }

    fn append(&self, draw: &mut Draw, leader_term: &LeaderTerm) -> Body {
        let prev = self.entry_id(draw);
        let incarnation = make::incarnation(draw);
        let mut entries = make::entries(draw, index_of(prev.as_ref()));
        if draw.byte() < 200 {
            entries.iter_mut().for_each(|Entry { id, .. }| {
                (id.term, id.leader, id.incarnation) =
                    (leader_term.term, leader_term.leader.clone(), incarnation);
            });
        }
        Body::Append {
            prev,
            entries,
            commit: self.entry_id(draw),
        }
    }

    /// The history usually fits the last entry of the snapshot.
    fn install_snapshot(&self, draw: &mut Draw) -> Body {
        let last = self.entry_id(draw);
        let history = match draw.byte() {
            0..=219 => self.history_to(last.as_ref()),
            220.. => make::several(draw, 5, make::leader_epoch),
        };
        Body::InstallSnapshot(SnapshotChunk {
            last,
            history: Arc::new(history),
            members: some(draw, make::members).map(Box::new),
            log: None,
            after: some(draw, |draw| draw.number()),
            items: snapshot_items(draw),
            done: draw.chance(),
        })
    }

    fn history_to(&self, last: Option<&EntryId>) -> Vec<LeaderEpoch> {
        let Some(last) = last else {
            return Vec::new();
        };
        let mut history = self.node.log().history_upto(last.index).to_vec();
        let is_same_epoch = |epoch: &LeaderEpoch| {
            (epoch.term, &epoch.leader, epoch.incarnation)
                == (last.term, &last.leader, last.incarnation)
        };
        if !history.last().is_some_and(is_same_epoch) {
            history.retain(|epoch| epoch.first < last.index);
            history.push(LeaderEpoch {
                first: last.index,
                term: last.term,
                leader: last.leader.clone(),
                incarnation: last.incarnation,
            });
        }
        history
    }

    fn read_index_response(&self, draw: &mut Draw) -> Body {
        Body::ReadIndexResponse {
            commit: self.entry_id(draw),
        }
    }

    /// Returns a response to a message of the node, if that kind of message has one.
    fn answer(&self, draw: &mut Draw, request: &Message) -> Option<Body> {
        Some(match &request.body {
            Body::Heartbeat { .. } => self.heartbeat_ack(draw),
            Body::Append { prev, entries, .. } => {
                let upto = index_of(prev.as_ref()) + entries.len() as Index;
                self.append_ack(draw, upto)
            }
            Body::InstallSnapshot(chunk) => {
                let upto = chunk.items.last().map(SnapshotItem::place);
                self.snapshot_ack(draw, chunk.last.clone(), upto)
            }
            Body::Ping => self.pong(draw),
            Body::PreVote { .. } => self.vote_response(draw, request.header.term, true),
            Body::RequestVote { .. } => self.vote_response(draw, request.header.term, false),
            Body::ReadIndex => self.read_index_response(draw),
            Body::ChapterMap { .. } => Body::ChapterAck {
                to: MessageKind::ChapterMap,
            },
            _ => return None,
        })
    }

    fn any_answer(&self, draw: &mut Draw) -> Body {
        match draw.byte() % 7 {
            0 => self.heartbeat_ack(draw),
            1 => {
                let upto = draw.number();
                self.append_ack(draw, upto)
            }
            2 => {
                let (last, upto) = (self.entry_id(draw), Some(draw.number()));
                self.snapshot_ack(draw, last, upto)
            }
            3 => self.pong(draw),
            4 => {
                let (term, pre) = (self.term(draw), draw.chance());
                self.vote_response(draw, term, pre)
            }
            5 => Body::ChapterAck {
                to: MessageKind::Heartbeat,
            },
            _ => Body::ChapterAck {
                to: *draw.pick(&[
                    MessageKind::ChapterMap,
                    MessageKind::Append,
                    MessageKind::Ping,
                ]),
            },
        }
    }

    fn heartbeat_ack(&self, draw: &mut Draw) -> Body {
        Body::HeartbeatAck {
            last: self.entry_id(draw),
            applied: self.entry_id(draw),
        }
    }

    fn append_ack(&self, draw: &mut Draw, upto: Index) -> Body {
        Body::AppendAck(match draw.byte() {
            0..=159 => AppendOutcome::Stored(upto),
            160..=179 => AppendOutcome::Stored(draw.number()),
            180..=229 => AppendOutcome::Mismatch {
                last: self.entry_id(draw),
                applied: self.entry_id(draw),
            },
            230.. => AppendOutcome::Stale,
        })
    }

    fn snapshot_ack(&self, draw: &mut Draw, last: Option<EntryId>, upto: Option<u64>) -> Body {
        let progress = match draw.byte() {
            0..=99 => SnapshotProgress::Installed,
            100..=179 => SnapshotProgress::Upto(upto),
            180..=229 => SnapshotProgress::Upto(some(draw, |draw| draw.number())),
            230.. => SnapshotProgress::Stale,
        };
        Body::SnapshotAck { last, progress }
    }

    fn pong(&self, draw: &mut Draw) -> Body {
        Body::Pong {
            heard_ago: some(draw, ago),
            can_lead: draw.chance(),
        }
    }

    fn vote_response(&self, draw: &mut Draw, term: Term, pre: bool) -> Body {
        Body::VoteResponse {
            term,
            pre,
            granted: draw.byte() < 180,
            heard_ago: some(draw, ago),
        }
    }
}

/// Usually complete, as on nodes that never lost their disk.
fn data(draw: &mut Draw) -> Data {
    match draw.byte() {
        0..=194 => Data::Complete,
        195..=214 => Data::Restarted {
            term: u64::from(draw.byte()),
            index: u64::from(draw.byte()),
        },
        215..=234 => Data::Partial,
        235.. => Data::Empty,
    }
}

fn ago(draw: &mut Draw) -> Duration {
    Duration::from_millis(draw.number())
}

/// Returns items in ascending order of their places, with rare exceptions.
fn snapshot_items(draw: &mut Draw) -> Vec<SnapshotItem> {
    let mut items = make::several(draw, 4, make::snapshot_item);
    if draw.byte() < 230 {
        items.sort_by_key(SnapshotItem::place);
        items.dedup_by_key(|item| item.place());
    }
    items
}
