//! Sends the messages of a node. Each peer has up to three senders, so that large appends do not delay heartbeats or
//! votes. A sender is a task that ends when it is idle. Its queue is bounded and messages may be lost, because the
//! protocol repeats what matters. So a dead or slow peer does not affect the others.
//!
//! While the time stands still, no such task takes part: each message enters the queue of that time as the node sends it.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLockReadGuard};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::base::task;
use crate::base::types::{Config, Index, NodeId, Term, index_of};
use crate::hosts::cluster::peer_connection::PeerConnection;
use crate::hosts::tasks::peer_sender::{Departure, PeerSender, SenderContext};
use crate::hosts::tasks::setup::{NodeContext, PeerUrls};
use crate::hosts::tasks::task_input::TaskInput;
use crate::replica::protocol::{Body, Message, MessageKind};

/// The most small messages that wait for a peer. More would only be repetitions of the same heartbeat.
const URGENT_QUEUE: usize = 4;

/// The most appends and snapshot chunks that wait for a peer. The leader limits their bytes to what the link can take.
const BULK_QUEUE: usize = 32;

/// The timeout of a large message at first …
const MIN_BULK_TIMEOUT: Duration = Duration::from_secs(1);

/// … and at most, after it has doubled several times.
const MAX_BULK_TIMEOUT: Duration = Duration::from_secs(300);

pub(crate) struct Transport {
    context: Arc<SenderContext>,
    /// The configured base URLs.
    peers: PeerUrls,
    /// The base URLs of peers that were configured by URL and have reported their ids since.
    learned_urls: BTreeMap<NodeId, String>,
    /// Peers that were configured by URL and have not reported their ids yet.
    unidentified: BTreeMap<NodeId, String>,
    /// Asks the unidentified peers for their ids.
    identification: Option<JoinHandle<()>>,
    /// Created on demand: most nodes of a large cluster only respond.
    senders: BTreeMap<NodeId, PeerSenders>,
    urgent_timeout: Duration,
    /// The latest heartbeat to each follower.
    heartbeats: BTreeMap<NodeId, Message>,
}

#[derive(Default)]
struct PeerSenders {
    urgent: Option<mpsc::Sender<Departure>>,
    votes: Option<mpsc::Sender<Departure>>,
    bulk: Option<mpsc::Sender<Departure>>,
    stepped: Option<Box<PeerSender>>,
    /// The latest term in which the peer was sent entries, and the highest of them.
    last_entry: (Term, Index),
    /// The same for chunks of snapshots: the term, the end of the snapshot, and the item before the chunk.
    last_chunk: Option<(Term, Index, Option<u64>)>,
}

impl PeerSenders {
    /// Remembers how far `message` reaches. Returns whether the peer was sent its beginning before.
    fn note_sent(&mut self, message: &Message) -> bool {
        let term = message.header.term;

        match &message.body {
            Body::Append { prev, entries, .. } if !entries.is_empty() => {
                let before = self.last_entry;
                let prev_index = index_of(prev.as_ref());
                self.last_entry = before.max((term, prev_index + entries.len() as Index));
                (term, prev_index) < before
            }
            Body::InstallSnapshot(chunk) if chunk.done || !chunk.items.is_empty() => {
                let before = self.last_chunk;
                let position = Some((term, index_of(chunk.last.as_ref()), chunk.after));
                self.last_chunk = before.max(position);
                position <= before
            }
            _ => false,
        }
    }

    fn get_mut(&mut self, kind: SenderKind) -> &mut Option<mpsc::Sender<Departure>> {
        match kind {
            SenderKind::Urgent => &mut self.urgent,
            SenderKind::Votes => &mut self.votes,
            SenderKind::Bulk => &mut self.bulk,
        }
    }
}

/// Which of a peer's three senders posts a message.
#[derive(Clone, Copy)]
enum SenderKind {
    /// Heartbeats and other small messages.
    Urgent,
    Votes,
    /// Appends and snapshots, which may be large and slow.
    Bulk,
}

impl SenderKind {
    fn of(message: MessageKind) -> SenderKind {
        match message {
            MessageKind::Heartbeat
            | MessageKind::ChapterHeartbeat
            | MessageKind::Ping
            | MessageKind::PreVote
            | MessageKind::TimeoutNow
            | MessageKind::ReadIndex
            | MessageKind::ReadIndexResponse
            | MessageKind::VotingRestored => SenderKind::Urgent,
            MessageKind::RequestVote => SenderKind::Votes,
            _ => SenderKind::Bulk,
        }
    }

    /// Returns the first and the longest timeout of a request.
    fn timeouts(self, urgent: Duration) -> [Duration; 2] {
        match self {
            SenderKind::Urgent => [urgent, urgent],
            // A voter responds once the vote is on its disk. Candidates wait longer after each failed election, so this
            // timeout may grow, too.
            SenderKind::Votes => [urgent, urgent * 8],
            SenderKind::Bulk => [urgent.max(MIN_BULK_TIMEOUT), urgent.max(MAX_BULK_TIMEOUT)],
        }
    }

    fn queue_capacity(self) -> usize {
        match self {
            SenderKind::Urgent | SenderKind::Votes => URGENT_QUEUE,
            SenderKind::Bulk => BULK_QUEUE,
        }
    }
}

impl Transport {
    /// Creates the transport of the node of `config`. All its tasks end with `stop`.
    pub(super) fn new(
        config: &Config,
        peers: PeerUrls,
        context: &NodeContext,
        inbox: mpsc::Sender<TaskInput>,
        stop: CancellationToken,
    ) -> Transport {
        let known = peers.read().unwrap_or_else(PoisonError::into_inner);
        let by_url = known.iter().filter(|(id, _)| id.is_address());
        let unidentified = by_url.map(|(id, url)| (id.clone(), url.clone())).collect();
        drop(known);
        Transport {
            unidentified,
            identification: None,
            context: Arc::new(SenderContext {
                from: config.id.clone(),
                mode: config.mode,
                net: context.net.clone(),
                pause_gate: context.pause.network.clone(),
                inbox,
                stop,
                recorder: context.recorder.clone(),
            }),
            peers,
            learned_urls: BTreeMap::new(),
            senders: BTreeMap::new(),
            urgent_timeout: config.election_timeout,
            heartbeats: BTreeMap::new(),
        }
    }

    /// Cancels all messages that are in flight.
    pub(super) fn abort(&mut self) {
        self.context.stop.cancel();
        self.context.net.time().disconnect(&self.context.from);
        self.senders.clear();
    }

    /// Whether all senders have ended, so that no response can arrive any more.
    pub(super) fn has_ended(&self) -> bool {
        // Each task that can still deliver a response holds a reference to the context.
        self.context.stop.is_cancelled() && Arc::strong_count(&self.context) == 1
    }

    /// Starts again for a restarted node. All new tasks end with `stop`.
    pub(super) fn restart(&mut self, stop: CancellationToken) {
        self.context = Arc::new(SenderContext {
            stop,
            ..SenderContext::clone(&self.context)
        });
        self.senders.clear();
        self.heartbeats.clear();
    }

    /// Sends `message`, or drops it if the queue is full.
    pub(crate) fn send(&mut self, to: &NodeId, message: Message) {
        // Without a URL, the message is lost. Ask for the URL, so that the protocol's next attempt arrives.
        let Some(url) = self.url(to) else {
            return self.identify(to);
        };
        self.remember_heartbeat(to, &message);

        let net = &self.context.net;
        let new_sender = |kind: SenderKind| {
            let timeouts = kind.timeouts(self.urgent_timeout);
            PeerSender::new(self.context.clone(), to, authority(&url), timeouts)
        };
        let senders = self.senders.entry(to.clone()).or_default();
        let departure = Departure {
            is_resent: senders.note_sent(&message),
            message,
            _step_waits: net.time().begin_departure([&self.context.from, to]),
        };

        // Only a task can wait for a trigger that must fire before this message.
        if net.time().stands_still() && !net.requests().awaits_term() {
            let sender = senders
                .stepped
                .get_or_insert_with(|| Box::new(new_sender(SenderKind::Bulk)));
            return sender.enqueue(&departure);
        }
        senders.stepped = None;

        // The first message of a kind starts its sender.
        let kind = SenderKind::of(departure.message.kind());
        let spawn = || new_sender(kind).spawn(kind.queue_capacity());
        let sender = senders.get_mut(kind).get_or_insert_with(spawn);

        // An idle sender has closed its queue. The message starts another one.
        if let Err(mpsc::error::TrySendError::Closed(departure)) = sender.try_send(departure) {
            *sender = spawn();
            let _ = sender.try_send(departure);
        }
    }

    /// Keeps the latest heartbeat to `to`, which a leader repeats while it waits for its disk.
    fn remember_heartbeat(&mut self, to: &NodeId, message: &Message) {
        match message.kind() {
            MessageKind::Heartbeat => {
                self.heartbeats.insert(to.clone(), message.clone());
            }
            // The leader does not hear this node, which must not hear old heartbeats either.
            MessageKind::Ping => {
                self.heartbeats.remove(to);
            }
            _ => {}
        }
    }

    /// Repeats the latest heartbeats of `term`.
    pub(super) fn repeat_heartbeats(&mut self, term: Term) {
        let heartbeats = self.heartbeats.clone();
        for (to, message) in heartbeats {
            if message.header.term == term {
                self.send(&to, message);
            }
        }
    }

    /// Finds the URL of `peer`, if some peers are known only by URL. A message contains the id of its sender, but not
    /// the URL, and a node that only responds never learns which URL belongs to this id. So this method asks all
    /// unidentified peers for their ids.
    pub(super) fn identify(&mut self, peer: &NodeId) {
        let is_asking = |task: &JoinHandle<()>| !task.is_finished();
        if self.unidentified.is_empty()
            || self.identification.as_ref().is_some_and(is_asking)
            || self.url(peer).is_some()
        {
            return;
        }
        let (peers, context, pause) = (
            self.unidentified.clone(),
            self.context.clone(),
            self.urgent_timeout,
        );
        let ask = |(address, url): (NodeId, String)| {
            let inbox = context.inbox.clone();
            let pool = context.net.peer_pool();
            let mut connection = PeerConnection::new(pool, authority(&url).into(), [pause; 2]);
            async move {
                let status = connection.status().await;
                drop(connection);
                if let Some(id) = status
                    .map(|status| status.node_id)
                    .filter(|id| !id.is_address())
                {
                    // Sending fails only if the node has stopped.
                    let _ = inbox.send(TaskInput::PeerIdLearned { address, id }).await;
                }
            }
        };
        let all_ids = join_all(peers.into_iter().map(ask));
        let (stop, pause_gate) = (context.stop.clone(), context.pause_gate.clone());
        self.identification = Some(task::spawn(async move {
            let all = async {
                all_ids.await;
                // Limits the rate of questions if an unknown node keeps sending messages.
                sleep(pause).await;
            };
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = pause_gate.run(all) => {}
            }
            // Released last, so that `has_ended` stays false until this task has ended.
            drop(context);
        }));
    }

    fn url(&self, id: &NodeId) -> Option<String> {
        let known = self.learned_urls.get(id).cloned();
        known.or_else(|| self.peers().get(id).cloned())
    }

    fn peers(&self) -> RwLockReadGuard<'_, BTreeMap<NodeId, String>> {
        self.peers.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that the peer at `address` has this id.
    pub(crate) fn set_peer_id(&mut self, address: &NodeId, id: &NodeId) {
        // The existing senders use the address as the name of the peer.
        self.senders.remove(address);
        self.unidentified.remove(address);
        let url = self.peers().get(address).cloned();
        if let Some(url) = url {
            self.learned_urls.insert(id.clone(), url);
        }
    }
}

/// Returns `host:port` of a base URL.
pub(crate) fn authority(url: &str) -> &str {
    url.strip_prefix("http://")
        .unwrap_or(url)
        .trim_end_matches('/')
}
