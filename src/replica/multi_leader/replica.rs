//! One node: its role, its writes, and its exchange with the other nodes.
//!
//! A change waits in `unsaved` until the host has stored it. Reads and pages show only `saved`. So no counter leaves a
//! node before it is on its disk, and a restarted node never gives one name to two writes.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::types::{NodeId, Time};
use crate::base::value::{Key, Value};
use crate::replica::multi_leader::context::{Context, Dot, MAX_CONTEXT, Writer};
use crate::replica::multi_leader::register::{Register, Registers, Version};
use crate::replica::multi_leader::topology::{Conflicts, Topology};

/// A write may leave a key with so many siblings, tombstones included.
pub(super) const MAX_SIBLINGS: usize = 100;

/// Once a peer has all changes, the next page waits so long for each key of the last one. Under load, several writes
/// to a key then travel as one; a single write does not wait.
const REST_PER_KEY: Duration = Duration::from_micros(100);
const MAX_REST: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, Copy)]
pub(crate) struct ReplicaConfig {
    pub(crate) topology: Topology,
    pub(crate) node: usize,
    pub(crate) heartbeat: Duration,
    /// A peer counts as dead after this silence, and a page without an answer as lost.
    pub(crate) timeout: Duration,
    /// A write may leave a key with so many bytes in all its values.
    pub(crate) sibling_bytes: usize,
    /// A page ends with the key that reaches this size.
    pub(crate) page_bytes: usize,
}

/// The time of a write in Unix microseconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stamp {
    pub(crate) own_clock: u64,
    pub(crate) true_clock: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Envelope {
    from: Writer,
    pub(crate) to: usize,
    leads: bool,
    message: Message,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Message {
    Heartbeat,
    /// The keys that have changed in a span.
    Page(Span, Vec<(Key, Arc<Register>)>),
    /// The page is on the disk of the sender.
    Stored(Span),
}

/// Some changes of a node, for one disk of a peer.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Span {
    /// A node numbers its changes anew after each start.
    start: u64,
    disk: u64,
    after: u64,
    last: u64,
}

impl Envelope {
    pub(crate) fn is_heartbeat(&self) -> bool {
        matches!(self.message, Message::Heartbeat)
    }

    pub(crate) fn is_page(&self) -> bool {
        matches!(self.message, Message::Page(..))
    }

    pub(crate) fn is_receipt(&self) -> bool {
        matches!(self.message, Message::Stored(_))
    }

    /// Returns the writes that the message carries. A key with siblings has several.
    pub(crate) fn writes(&self) -> impl Iterator<Item = (&Key, &Version)> {
        let registers = match &self.message {
            Message::Page(_, registers) => registers.as_slice(),
            Message::Heartbeat | Message::Stored(_) => &[],
        };

        registers
            .iter()
            .flat_map(|(key, register)| register.versions.iter().map(move |version| (key, version)))
    }
}

/// Why a write had no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    NotLeader,
    NoSuchKey,
    /// A delete that has seen nothing would remove nothing.
    NeedsContext,
    /// The context names a write that this node has never made.
    UnknownContext,
    TooManySiblings {
        count: usize,
        bytes: usize,
    },
}

/// A write of a client.
#[derive(Debug, Clone)]
pub(crate) struct Written {
    pub(super) key: Key,
    pub(crate) version: Version,
    /// The writes that it replaces on purpose.
    pub(super) replaced: Context,
}

impl Written {
    /// Returns what the writer has seen: its own write and what that replaced, but no other sibling.
    pub(crate) fn context(&self) -> Context {
        if self.replaced.bytes() < MAX_CONTEXT / 2 {
            self.replaced.with(self.version.dot)
        } else {
            Context::of([self.version.dot])
        }
    }
}

/// What the host must store in one piece before it answers the writes.
#[derive(Debug, Default)]
pub(crate) struct Save {
    pub(crate) registers: Registers,
    pub(super) writes: Vec<Written>,
    /// The disks that hold these states already.
    sources: BTreeMap<Key, Writer>,
    receipts: Vec<(usize, Span)>,
}

impl Save {
    /// Returns the writes of this node's own clients.
    pub(crate) fn own_writes(&self) -> impl Iterator<Item = (&Key, &Version)> {
        self.writes.iter().map(|write| (&write.key, &write.version))
    }

    /// Returns the writes that `saved` lacks.
    pub(crate) fn new_writes<'a>(
        &'a self,
        saved: &'a Registers,
    ) -> impl Iterator<Item = (&'a Key, &'a Version)> {
        self.registers.iter().flat_map(move |(key, register)| {
            let former = saved.get(key);
            let is_new =
                move |version: &&Version| former.is_none_or(|former| !former.holds(version.dot));

            register
                .versions
                .iter()
                .filter(is_new)
                .map(move |version| (key, version))
        })
    }

    /// Returns the node that sent the new state of `key`, if one node had all of it.
    pub(crate) fn sender(&self, key: &Key) -> Option<NodeId> {
        let Writer(position, _) = self.sources.get(key)?;
        Some(NodeId::nth(position.saturating_add(1)))
    }
}

#[derive(Debug, Clone, Default)]
struct Peer {
    heard_at: Option<Time>,
    leads: bool,
    disk: Option<u64>,
    /// This disk has stored all changes up to this number.
    cursor: u64,
    /// When the page without an answer was sent.
    in_flight: Option<Time>,
    rests_until: Option<Time>,
}

#[derive(Debug)]
pub(crate) struct Replica {
    config: ReplicaConfig,
    me: Writer,
    start: u64,
    started_at: Time,
    leader: Option<usize>,
    has_failed_disk: bool,
    next_heartbeat: Time,
    peers: Vec<Peer>,
    outbox: Vec<(usize, Message)>,
    unsaved: Save,
    saving: Option<Arc<Save>>,
    saved: Registers,
    live_keys: u64,
    /// The latest change of each saved key by its number, with the disk that it came from.
    changes: BTreeMap<u64, (Key, Arc<Register>, Option<Writer>)>,
    change_of: BTreeMap<Key, u64>,
}

impl Replica {
    /// `start` must differ from that of every earlier start of this node.
    pub(crate) fn new(
        config: ReplicaConfig,
        (disk, saved): (u64, Registers),
        start: u64,
        now: Time,
    ) -> Replica {
        let mut replica = Replica {
            config,
            me: Writer(config.node, disk),
            start,
            started_at: now,
            leader: None,
            has_failed_disk: false,
            next_heartbeat: now,
            peers: vec![Peer::default(); config.topology.nodes],
            outbox: Vec::new(),
            unsaved: Save::default(),
            saving: None,
            saved: Registers::new(),
            live_keys: 0,
            changes: BTreeMap::new(),
            change_of: BTreeMap::new(),
        };
        for (key, register) in &saved {
            replica.publish(key, register, None);
        }
        replica.choose_leader(now);
        replica
    }

    pub(crate) fn leader(&self) -> Option<usize> {
        self.leader
    }

    pub(crate) fn leads(&self) -> bool {
        self.leader == Some(self.config.node)
    }

    /// Tells this start of the node from all others.
    pub(crate) fn start(&self) -> u64 {
        self.start
    }

    pub(crate) fn saved(&self) -> &Registers {
        &self.saved
    }

    pub(crate) fn live_keys(&self) -> u64 {
        self.live_keys
    }

    /// A node whose disk fails sends nothing, so the next one in its site leads.
    pub(crate) fn set_disk_failed(&mut self, now: Time, has_failed: bool) {
        self.has_failed_disk = has_failed;
        self.choose_leader(now);
    }

    /// Puts `value`, or deletes the key without one. With last-write-wins, the context has no effect.
    pub(crate) fn write(
        &mut self,
        stamp: Stamp,
        key: &Key,
        value: Option<Value>,
        context: Context,
    ) -> Result<Written, Refusal> {
        if !self.leads() {
            return Err(Refusal::NotLeader);
        }
        let (held, conflicts) = (self.latest(key), self.config.topology.conflicts);
        let counter = held.seen.last_of(self.me);
        if context.last_of(self.me) > counter {
            return Err(Refusal::UnknownContext);
        }
        let replaced = match conflicts {
            Conflicts::LastWriteWins => held.dots(),
            Conflicts::Siblings => context,
        };
        // A context that is ahead of this node lets a delete remove values that are still on their way.
        let removes_nothing =
            |state: &Register| !state.has_value() && state.seen.union(&replaced) == state.seen;
        // A refusal does not wait for the disk, so it must not rest on a tombstone that a crash could still undo.
        let has_saved_value = self.saved.get(key).is_some_and(|saved| saved.has_value());
        if value.is_none() && removes_nothing(&held) && !has_saved_value {
            return Err(Refusal::NoSuchKey);
        }
        if value.is_none() && replaced.is_empty() {
            return Err(Refusal::NeedsContext);
        }
        let version = Version {
            dot: Dot(self.me, counter + 1),
            timestamp: stamp.own_clock,
            written_at: stamp.true_clock,
            value,
        };
        let change = Register {
            seen: replaced.with(version.dot),
            versions: vec![version.clone()],
        };
        let joined = held.join(&change, conflicts);
        let (count, bytes) = (MAX_SIBLINGS, self.config.sibling_bytes);
        if joined.versions.len() > count || joined.value_bytes() > bytes {
            return Err(Refusal::TooManySiblings { count, bytes });
        }
        let written = Written {
            key: key.clone(),
            // A write with an early timestamp loses at once, and replaces nothing.
            replaced: if joined.holds(version.dot) {
                replaced
            } else {
                Context::default()
            },
            version,
        };
        self.unsaved.writes.push(written.clone());
        self.stage(key.clone(), Arc::new(joined), None);
        Ok(written)
    }

    /// Returns the state of a key with its unsaved changes.
    pub(super) fn latest(&self, key: &Key) -> Arc<Register> {
        let saving = || self.saving.as_ref()?.registers.get(key);
        let found = self.unsaved.registers.get(key).or_else(saving);
        found
            .or_else(|| self.saved.get(key))
            .cloned()
            .unwrap_or_default()
    }

    fn stage(&mut self, key: Key, register: Arc<Register>, source: Option<Writer>) {
        match source {
            Some(source) => self.unsaved.sources.insert(key.clone(), source),
            None => self.unsaved.sources.remove(&key),
        };
        self.unsaved.registers.insert(key, register);
    }

    /// Returns the changes since the last save. The host calls [`Replica::finish_save`] before it asks again.
    pub(crate) fn begin_save(&mut self) -> Option<Arc<Save>> {
        assert!(self.saving.is_none(), "one save at a time");
        if !self.unsaved.registers.is_empty() || !self.unsaved.receipts.is_empty() {
            self.saving = Some(Arc::new(mem::take(&mut self.unsaved)));
        }
        self.saving.clone()
    }

    pub(crate) fn finish_save(&mut self) {
        let save = self.saving.take().expect("a save has begun");
        for (key, register) in &save.registers {
            self.publish(key, register, save.sources.get(key).copied());
        }
        for (peer, span) in &save.receipts {
            self.outbox.push((*peer, Message::Stored(*span)));
        }
    }

    fn publish(&mut self, key: &Key, register: &Arc<Register>, source: Option<Writer>) {
        let former = self.saved.insert(key.clone(), register.clone());
        self.live_keys += u64::from(register.has_value());
        self.live_keys -= u64::from(former.is_some_and(|former| former.has_value()));
        let number = self
            .changes
            .last_key_value()
            .map_or(1, |(last, _)| last + 1);
        self.changes
            .insert(number, (key.clone(), register.clone(), source));
        if let Some(former) = self.change_of.insert(key.clone(), number) {
            self.changes.remove(&former);
        }
    }

    /// Returns false if the message is not from a peer to this node.
    pub(crate) fn receive(&mut self, now: Time, envelope: Envelope) -> bool {
        let Writer(from, disk) = envelope.from;
        if envelope.to != self.config.node || from == envelope.to || from >= self.peers.len() {
            return false;
        }
        let peer = &mut self.peers[from];
        (peer.heard_at, peer.leads) = (Some(now), envelope.leads);
        if peer.disk.replace(disk) != Some(disk) {
            (peer.cursor, peer.in_flight) = (0, None);
        }
        match envelope.message {
            // A cursor moves only over pages without a gap, which this very disk has stored.
            Message::Stored(span)
                if (span.start, span.disk) == (self.start, disk)
                    && (span.after..span.last).contains(&peer.cursor) =>
            {
                (peer.cursor, peer.in_flight) = (span.last, None);
            }
            Message::Page(span, registers) if !self.has_failed_disk => {
                for (key, register) in registers {
                    self.merge(key, register, envelope.from);
                }
                self.unsaved.receipts.push((from, span));
            }
            Message::Heartbeat | Message::Stored(_) | Message::Page(..) => {}
        }
        true
    }

    fn merge(&mut self, key: Key, theirs: Arc<Register>, from: Writer) {
        let held = self.latest(&key);
        let joined = held.join(&theirs, self.config.topology.conflicts);
        if joined == *held {
            return;
        }
        if joined == *theirs {
            self.stage(key, theirs, Some(from));
        } else {
            self.stage(key, Arc::new(joined), None);
        }
    }

    /// Returns the messages that are due. The host calls it after every change, and at [`Replica::next_tick`].
    pub(crate) fn tick(&mut self, now: Time) -> Vec<Envelope> {
        self.choose_leader(now);
        let is_due = now >= self.next_heartbeat;
        if is_due {
            self.next_heartbeat = now + self.config.heartbeat;
        }
        let (from, leads) = (self.me, self.leads());
        for peer in (0..self.peers.len()).filter(|peer| *peer != from.0) {
            if is_due {
                self.outbox.push((peer, Message::Heartbeat));
            }
            self.peers[peer].rests_until.take_if(|until| *until <= now);
            if self.peers[peer].rests_until.is_none() && self.replicates_to(now, peer) {
                self.send_page(now, peer);
            }
        }
        let messages = self.outbox.drain(..).filter(|_| !self.has_failed_disk);
        messages
            .map(|(to, message)| Envelope {
                from,
                to,
                leads,
                message,
            })
            .collect()
    }

    pub(crate) fn next_tick(&self) -> Time {
        let rests = self.peers.iter().filter_map(|peer| peer.rests_until);
        rests.fold(self.next_heartbeat, Time::min)
    }

    fn is_recent(&self, now: Time, then: Option<Time>) -> bool {
        then.is_some_and(|then| now < then + self.config.timeout)
    }

    /// The lowest living id of the site leads. After its start, a node gives the others time to speak.
    fn choose_leader(&mut self, now: Time) {
        let lives = |node: &usize| {
            if *node == self.config.node {
                return !self.has_failed_disk;
            }
            self.is_recent(now, self.peers[*node].heard_at.or(Some(self.started_at)))
        };
        self.leader = self.config.topology.site_of(self.config.node).find(lives);
    }

    /// A follower sends to its leader. A leader sends to its own site and to the other leaders; if it hears no leader
    /// of a site, it sends to the followers there, which pass the changes on.
    fn replicates_to(&self, now: Time, peer: usize) -> bool {
        if !self.leads() {
            return self.leader == Some(peer);
        }
        let is_heard = |node: usize| self.is_recent(now, self.peers[node].heard_at);
        let is_leader = |node: usize| is_heard(node) && self.peers[node].leads;
        let mut site = self.config.topology.site_of(peer);
        site.contains(&self.config.node)
            || is_leader(peer)
            || (is_heard(peer) && !site.any(is_leader))
    }

    fn send_page(&mut self, now: Time, to: usize) {
        let Peer {
            cursor,
            disk,
            in_flight,
            ..
        } = self.peers[to];
        let Some(disk) = disk.filter(|_| !self.is_recent(now, in_flight)) else {
            return;
        };
        let (mut registers, mut bytes, mut last) = (Vec::new(), 0, cursor);
        for (number, (key, register, source)) in self.changes.range(cursor + 1..) {
            last = *number;
            if *source != Some(Writer(to, disk)) {
                bytes += key.as_str().len() + register.bytes();
                registers.push((key.clone(), register.clone()));
            }
            if bytes >= self.config.page_bytes {
                break;
            }
        }
        if registers.is_empty() {
            self.peers[to].cursor = last;
            return;
        }
        let rest = MAX_REST.min(REST_PER_KEY * registers.len() as u32);
        self.peers[to].rests_until = (bytes < self.config.page_bytes).then(|| now + rest);
        self.peers[to].in_flight = Some(now);
        let span = Span {
            start: self.start,
            disk,
            after: cursor,
            last,
        };
        self.outbox.push((to, Message::Page(span, registers)));
    }
}
