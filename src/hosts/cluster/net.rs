//! The network between nodes, and between clients and nodes. It is reliable until faults are injected.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, RwLock};
use std::time::Duration;

use tokio::sync::Notify;

use crate::base::secrets::Secrets;
use crate::base::types::{NodeId, Time};
use crate::hosts::cluster::carried::Carried;
use crate::hosts::cluster::holds::Holds;
use crate::hosts::cluster::journal::Journal;
use crate::hosts::cluster::peer_connection::PeerPool;
use crate::hosts::cluster::probed_roles::ProbedRoles;
use crate::hosts::cluster::requests::RequestWatch;
use crate::hosts::cluster::time::{Blocker, ClusterTime, Envelope, Ticket};
use crate::model::faults::{
    Delivery, DeliveryRules, MessageClass, MessageMeta, Topic, UNBREAKABLE,
};
use crate::model::wire::messages::{MessageCounts, Traffic, is_heartbeat};
use crate::replica::protocol::MessageKind;

/// Stands for all clients in the faults of links. No node has this name: node names cannot contain `/`, because they
/// are also directory names.
const CLIENTS: &str = "clients/";

#[derive(Debug, Clone)]
pub struct Network(Arc<NetworkState>);

#[derive(Debug)]
struct NetworkState {
    /// Whether there is any fault. If there is none, `faults` need not be read.
    is_faulty: AtomicBool,
    changes: AtomicU64,
    changed: Notify,
    faults: RwLock<DeliveryRules>,
    time: ClusterTime,
    journal: Journal,
    clients: NodeId,
    requests: Arc<RequestWatch>,
    holds: Holds,
    peer_pool: PeerPool,
    roles: ProbedRoles,
    secrets: OnceLock<Secrets>,
    /// How many messages the nodes sent: heartbeats with their responses, and others.
    heartbeats: AtomicU64,
    other_messages: AtomicU64,
    /// Connections between nodes that the proxy carries as bytes.
    streams: AtomicU64,
    /// The attempts to connect that a cut has stopped in a private network.
    dropped_syns: AtomicU64,
    carried: Carried,
}

/// What happens to a message on a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Transmission {
    /// How long a narrow link is busy before this message can leave. Later messages wait, too.
    pub(crate) queue_time: Duration,
    pub(crate) delivery: Delivery,
}

impl Transmission {
    const IMMEDIATE: Transmission = Transmission {
        queue_time: Duration::ZERO,
        delivery: Delivery::IMMEDIATE,
    };
}

impl Default for Network {
    fn default() -> Network {
        Network(Arc::new(NetworkState {
            is_faulty: AtomicBool::new(false),
            changes: AtomicU64::new(0),
            changed: Notify::new(),
            faults: RwLock::default(),
            time: ClusterTime::default(),
            journal: Journal::default(),
            clients: NodeId::new(CLIENTS).expect("a name without white space, commas or controls"),
            requests: Arc::default(),
            holds: Holds::default(),
            peer_pool: PeerPool::default(),
            roles: ProbedRoles::default(),
            secrets: OnceLock::new(),
            heartbeats: AtomicU64::new(0),
            other_messages: AtomicU64::new(0),
            streams: AtomicU64::new(0),
            dropped_syns: AtomicU64::new(0),
            carried: Carried::default(),
        }))
    }
}

impl Network {
    /// Changes the faults of links. Delayed messages still arrive.
    pub fn change(&self, change: impl FnOnce(&mut DeliveryRules)) {
        let faults = &self.0.faults;
        let mut faults = faults.write().unwrap_or_else(PoisonError::into_inner);
        change(&mut faults);
        self.0.changes.fetch_add(1, Ordering::Relaxed);
        self.0.is_faulty.store(!faults.is_empty(), Ordering::SeqCst);
        self.0.time.unblock(&faults);
        drop(faults);
        self.0.changed.notify_waiters();
    }

    /// Waits until `condition`, which depends only on the faults, holds.
    pub(crate) async fn until(&self, condition: impl Fn() -> bool) {
        loop {
            let changed = self.0.changed.notified();
            if condition() {
                return;
            }
            changed.await;
        }
    }

    /// Returns the pool that limits the connections between the built-in nodes.
    pub(in crate::hosts) fn peer_pool(&self) -> &PeerPool {
        &self.0.peer_pool
    }

    pub(in crate::hosts) fn count_message(&self, kind: MessageKind) {
        self.count(is_heartbeat(kind));
    }

    pub(crate) fn count(&self, is_heartbeat: bool) {
        let counter = match is_heartbeat {
            true => &self.0.heartbeats,
            false => &self.0.other_messages,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn message_counts(&self) -> MessageCounts {
        MessageCounts {
            heartbeats: self.0.heartbeats.load(Ordering::Relaxed),
            others: self.0.other_messages.load(Ordering::Relaxed),
        }
    }

    pub(crate) fn count_stream(&self) {
        self.0.streams.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn streams(&self) -> u64 {
        self.0.streams.load(Ordering::Relaxed)
    }

    pub(crate) fn count_dropped_syn(&self) {
        self.0.dropped_syns.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn carried(&self) -> &Carried {
        &self.0.carried
    }

    pub(crate) fn traffic(&self) -> Traffic {
        let MessageCounts { heartbeats, others } = self.message_counts();
        let dropped_syns = self.0.dropped_syns.load(Ordering::Relaxed);
        Traffic {
            of_nodes: heartbeats + others + self.streams() + dropped_syns,
            of_clients: self.0.requests.contacts(),
            connections: self.0.requests.connections(),
            carried: self.0.carried.traffic(),
        }
    }

    /// Counts the changes of faults.
    pub(crate) fn fault_version(&self) -> u64 {
        self.0.changes.load(Ordering::Relaxed)
    }

    pub(crate) fn is_fault_free(&self) -> bool {
        UNBREAKABLE || !self.0.is_faulty.load(Ordering::Relaxed)
    }

    /// Decides what happens to a message.
    pub(crate) fn transmission(
        &self,
        from: &NodeId,
        to: &NodeId,
        kind: MessageKind,
        bytes: usize,
    ) -> Transmission {
        self.transmit(
            from,
            to,
            Topic::of_class(Some(MessageClass::of(kind))),
            bytes,
        )
    }

    /// Decides what happens to an HTTP request for `path`, or to its response.
    pub(crate) fn http_transmission(
        &self,
        from: &NodeId,
        to: &NodeId,
        path: &str,
        bytes: usize,
    ) -> Transmission {
        self.transmit(from, to, Topic::of_path(path), bytes)
    }

    pub(crate) fn may_lose(&self, from: &NodeId, to: &NodeId, path: &str) -> bool {
        self.with_faults(|faults| faults.may_lose(from, to, Topic::of_path(path)))
    }

    pub(crate) fn duplicates_for_any_role(&self, from: &NodeId, to: &NodeId, path: &str) -> bool {
        self.with_faults(|faults| faults.duplicates_for_any_role(from, to, Topic::of_path(path)))
    }

    pub(crate) fn transmit(
        &self,
        from: &NodeId,
        to: &NodeId,
        topic: Topic,
        bytes: usize,
    ) -> Transmission {
        if self.is_fault_free() {
            return Transmission::IMMEDIATE;
        }
        let meta = MessageMeta {
            // Traffic without a class shares the bandwidth with large messages.
            traffic: topic.class.unwrap_or(MessageClass::Replicate),
            bytes,
            now: self.now(),
        };
        self.with_faults(
            |faults| match faults.delivery(from, to, topic, Some(meta.now)) {
                Delivery::Drop => Transmission {
                    queue_time: Duration::ZERO,
                    delivery: Delivery::Drop,
                },
                delivery => Transmission {
                    queue_time: faults.bandwidth_delay(from, to, topic, meta),
                    delivery,
                },
            },
        )
    }

    /// Enqueues a message that `blocker` keeps back.
    pub(in crate::hosts) fn enqueue_blocked(
        &self,
        envelope: Envelope,
        delay: Duration,
        blocker: Blocker,
    ) -> Ticket {
        self.with_faults(|rules| self.0.time.enqueue_blocked(envelope, delay, blocker, rules))
    }

    /// Whether no message gets from `from` to `to`.
    pub(crate) fn is_cut(&self, from: &NodeId, to: &NodeId) -> bool {
        !self.is_fault_free() && self.with_faults(|faults| faults.is_cut(from, to))
    }

    /// Whether the bandwidth of the link is limited.
    pub(crate) fn is_narrow(&self, from: &NodeId, to: &NodeId) -> bool {
        !self.is_fault_free() && self.with_faults(|faults| faults.has_bandwidth_limit(from, to))
    }

    /// Whether a message from `from` to `to` would arrive without any delay.
    pub(crate) fn is_clear(&self, from: &NodeId, to: &NodeId) -> bool {
        self.is_fault_free() || self.with_faults(|faults| !faults.affects(from, to))
    }

    /// Decides what happens to a client's request to `node`.
    pub(in crate::hosts) fn request_delivery(&self, node: &NodeId) -> Delivery {
        self.with_faults(|faults| {
            faults.delivery(&self.0.clients, node, Topic::of_class(None), None)
        })
    }

    /// Decides what happens to the response of `node` to a client.
    pub(in crate::hosts) fn response_delivery(&self, node: &NodeId) -> Delivery {
        self.with_faults(|faults| {
            faults.delivery(node, &self.0.clients, Topic::of_class(None), None)
        })
    }

    /// Returns the name that stands for all clients in the faults of links.
    pub(crate) fn clients(&self) -> &NodeId {
        &self.0.clients
    }

    pub(crate) fn requests(&self) -> &Arc<RequestWatch> {
        &self.0.requests
    }

    /// Keeps `secrets` out of the requests and the triggers, so that no report or recording can have them.
    pub(crate) fn hide(&self, secrets: Secrets) {
        let _ = self.0.secrets.set(secrets);
    }

    /// Returns a path or a key without the secrets.
    pub(crate) fn mask(&self, path: &str) -> String {
        let secrets = self.0.secrets.get();
        secrets.map_or_else(|| path.to_owned(), |it| it.mask_known("", path))
    }

    pub(crate) fn roles(&self) -> &ProbedRoles {
        &self.0.roles
    }

    pub(super) fn holds(&self) -> &Holds {
        &self.0.holds
    }

    pub(super) fn now(&self) -> Time {
        self.0.time.now()
    }

    pub(crate) fn time(&self) -> &ClusterTime {
        &self.0.time
    }

    pub(crate) fn journal(&self) -> &Journal {
        &self.0.journal
    }

    pub(super) fn with_faults<T>(&self, look: impl FnOnce(&DeliveryRules) -> T) -> T {
        let faults = &self.0.faults;
        look(&faults.read().unwrap_or_else(PoisonError::into_inner))
    }
}
