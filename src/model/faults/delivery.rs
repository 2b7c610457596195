//! Rules that decide the delivery of each message when it is sent. Nothing is scheduled, so healing a fault only
//! removes its rule; messages already on their way are not affected. Only the messages in a hold wait for that moment.
//!
//! Several faults may affect one link: it can be slow by one and lossy by another, and each is healed alone. Each fault
//! draws from a random stream of its own, so that the same messages in the same order get the same deliveries.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::rng::{STEP, mix};
use crate::base::types::{NodeId, Time};
use crate::model::faults::{Cargo, Hold, LinkFault, MessageSelector, Permille};
use crate::replica::protocol::MessageKind;

/// Whether this build ignores faults on live nodes: messages, clocks, pauses and disks in memory. Benchmarks use such a
/// build to measure what the checks for faults cost.
pub(crate) const UNBREAKABLE: bool = cfg!(feature = "unbreakable");

/// What happens to one message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Delivery {
    Deliver {
        /// Added to the normal delay.
        #[serde(rename = "after")]
        delay: Duration,
        /// When a duplicate arrives too: its added delay.
        #[serde(rename = "copy")]
        duplicate_after: Option<Duration>,
    },
    /// The message is lost, and its sender gets no error.
    Drop,
}

impl Delivery {
    /// The delivery without any fault.
    pub(crate) const IMMEDIATE: Delivery = Delivery::Deliver {
        delay: Duration::ZERO,
        duplicate_after: None,
    };
}

/// A class of messages, with their responses. Faults can be limited to some classes.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum, Serialize, Deserialize,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum MessageClass {
    /// Log entries, and the course chapter's whole maps
    Replicate,
    /// Heartbeats of the leader
    Heartbeats,
    /// Elections and leadership transfers
    Votes,
    /// Snapshots of the whole store
    Snapshots,
    /// Read index requests, for linearizable reads
    Reads,
}

impl MessageClass {
    pub const ALL: [MessageClass; 5] = [
        MessageClass::Replicate,
        MessageClass::Heartbeats,
        MessageClass::Votes,
        MessageClass::Snapshots,
        MessageClass::Reads,
    ];

    /// Returns the class of `kind`. For a `ChapterAck` the class depends on the message it answers, so callers pass the
    /// kind of that message instead.
    pub fn of(kind: MessageKind) -> MessageClass {
        match kind {
            MessageKind::Append | MessageKind::AppendAck | MessageKind::ChapterMap => {
                MessageClass::Replicate
            }
            MessageKind::Heartbeat
            | MessageKind::HeartbeatAck
            | MessageKind::ChapterHeartbeat
            | MessageKind::ChapterAck => MessageClass::Heartbeats,
            MessageKind::Ping
            | MessageKind::Pong
            | MessageKind::PreVote
            | MessageKind::RequestVote
            | MessageKind::VoteResponse
            | MessageKind::TimeoutNow
            | MessageKind::VotingRestored => MessageClass::Votes,
            MessageKind::InstallSnapshot | MessageKind::SnapshotAck => MessageClass::Snapshots,
            MessageKind::ReadIndex | MessageKind::ReadIndexResponse => MessageClass::Reads,
        }
    }

    pub fn as_str(self) -> &'static str {
        match self {
            MessageClass::Replicate => "replicate",
            MessageClass::Heartbeats => "heartbeats",
            MessageClass::Votes => "votes",
            MessageClass::Snapshots => "snapshots",
            MessageClass::Reads => "reads",
        }
    }
}

/// The properties of a message that faults depend on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MessageMeta {
    pub traffic: MessageClass,
    pub bytes: usize,
    /// When the message is sent.
    pub now: Time,
}

/// What a fault can select a message by.
#[derive(Debug, Clone, Copy)]
pub struct Topic<'a> {
    pub(crate) class: Option<MessageClass>,
    /// Empty for anything but HTTP.
    pub(crate) path: &'a str,
}

impl<'a> Topic<'a> {
    pub fn of_class(class: Option<MessageClass>) -> Topic<'a> {
        Topic { class, path: "" }
    }

    pub(crate) fn of_path(path: &'a str) -> Topic<'a> {
        Topic {
            class: MessageClass::of_path(path),
            path,
        }
    }
}

/// What happens to the disk of a killed node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum DiskDamage {
    /// Everything written is kept, synced or not.
    #[default]
    #[serde(rename = "keep")]
    None,
    /// Data that was not synced is lost, as in a power failure.
    LoseUnsynced,
    /// The whole disk is lost.
    Wipe,
    /// The end of the log is torn, as by a power failure during a write. The fault `corrupt-tail` does this.
    #[serde(skip)]
    TearTail,
}

/// The active faults between nodes.
#[derive(Debug)]
pub struct DeliveryRules<N = NodeId> {
    seed: u64,
    rules: Vec<Rule<N>>,
}

impl<N> Default for DeliveryRules<N> {
    fn default() -> DeliveryRules<N> {
        DeliveryRules::seeded(0)
    }
}

impl<N> DeliveryRules<N> {
    /// Returns a network without faults. `seed` decides all probabilities of faults injected later.
    pub fn seeded(seed: u64) -> DeliveryRules<N> {
        DeliveryRules {
            seed,
            rules: Vec::new(),
        }
    }
}

impl<N: PartialEq + Clone> DeliveryRules<N> {
    /// Decides the delivery of a message from `from` to `to`. Called once, when the message is sent.
    /// A growing delay needs the time `now`.
    pub fn delivery(&self, from: &N, to: &N, topic: Topic, now: Option<Time>) -> Delivery {
        // Without faults this loop is empty. It runs for every message, so it must cost nothing.
        let mut delivery = Delivery::IMMEDIATE;
        for rule in &self.rules {
            if rule.applies_to(from, to, topic) {
                delivery = rule.apply(delivery, now);
            }
        }
        delivery
    }

    /// Returns how long a message waits until it and the messages before it have passed the links with limited
    /// bandwidth. Called once for each message, when it is sent; the sender waits that long before it sends the next
    /// one.
    pub(crate) fn bandwidth_delay(
        &self,
        from: &N,
        to: &N,
        topic: Topic,
        meta: MessageMeta,
    ) -> Duration {
        let limited = self.rules.iter().filter(|rule| rule.has_bandwidth_limit());
        limited
            .filter(|rule| rule.applies_to(from, to, topic))
            .map(|rule| rule.bandwidth_delay(from, to, meta))
            .sum()
    }

    pub(crate) fn may_lose(&self, from: &N, to: &N, topic: Topic) -> bool {
        let mut lossy = self
            .rules
            .iter()
            .filter(|rule| rule.fault.cut || rule.fault.loss > 0);
        lossy.any(|rule| rule.applies_to(from, to, topic))
    }

    /// Whether a fault duplicates such a message, whatever the roles of its nodes.
    pub(crate) fn duplicates_for_any_role(&self, from: &N, to: &N, topic: Topic) -> bool {
        self.rules.iter().any(|rule| {
            rule.fault.duplicate > 0
                && !rule.fault.spares_leader
                && rule.applies_to(from, to, topic)
        })
    }

    /// Sets the time from which the delay of the fault `number` grows.
    pub(crate) fn begin_at(&mut self, number: u32, began: Time) {
        for rule in self.rules.iter_mut().filter(|rule| rule.number == number) {
            rule.since = began.elapsed_nanos();
        }
    }

    /// Returns the oldest hold that catches such a message, with its number.
    pub(crate) fn holder(
        &self,
        from: &N,
        to: &N,
        topic: Topic,
        cargo: Cargo,
    ) -> Option<(u32, Hold)> {
        self.rules.iter().find_map(|rule| {
            let hold = rule.fault.hold.filter(|hold| hold.catches(cargo))?;
            rule.applies_to(from, to, topic)
                .then_some((rule.number, hold))
        })
    }

    /// Lets later messages pass the hold `number`. Its rule stays, and so do the messages that it has caught.
    pub(crate) fn let_pass(&mut self, number: u32) {
        for rule in self.rules.iter_mut().filter(|rule| rule.number == number) {
            rule.fault.hold = None;
        }
    }

    pub(crate) fn is_active_on(&self, number: u32, from: &N, to: &N) -> bool {
        let mut rules = self.rules.iter();
        rules.any(|rule| rule.number == number && rule.is_on(from, to))
    }

    /// Whether the link has any fault.
    pub(crate) fn affects(&self, from: &N, to: &N) -> bool {
        self.rules.iter().any(|rule| rule.is_on(from, to))
    }

    pub(crate) fn has_bandwidth_limit(&self, from: &N, to: &N) -> bool {
        let mut rules = self.rules.iter();
        rules.any(|rule| rule.has_bandwidth_limit() && rule.is_on(from, to))
    }

    /// Injects `fault` on all links from one of `from` to one of `to`. `number` identifies it for
    /// [`remove`](DeliveryRules::remove).
    /// It affects `only` these messages, or all if that is empty.
    pub fn inject(
        &mut self,
        number: u32,
        from: &[N],
        to: &[N],
        fault: LinkFault,
        only: &[MessageSelector],
    ) {
        let seed = mix(self.seed ^ mix(u64::from(number)));
        self.inject_seeded(number, seed, from, to, fault, only);
    }

    /// Injects a fault whose random stream starts with `seed`.
    pub(crate) fn inject_seeded(
        &mut self,
        number: u32,
        seed: u64,
        from: &[N],
        to: &[N],
        fault: LinkFault,
        only: &[MessageSelector],
    ) {
        self.rules
            .push(Rule::new(number, from, to, fault, only, seed));
    }

    /// Drops every message from `from` to `to`, but not the other way.
    pub fn cut(&mut self, from: &N, to: &N) {
        let (from, to) = (std::slice::from_ref(from), std::slice::from_ref(to));
        self.inject(0, from, to, LinkFault::CUT, &[]);
    }

    /// Removes a fault. Returns whether it was active.
    pub fn remove(&mut self, number: u32) -> bool {
        let before = self.rules.len();
        self.rules.retain(|rule| rule.number != number);
        self.rules.len() < before
    }

    /// Exempts one link from the fault `number`. Returns whether the fault affected it.
    pub(crate) fn exempt_link(&mut self, number: u32, from: &N, to: &N) -> bool {
        let affects = |rule: &Rule<N>| rule.number == number && rule.is_on(from, to);
        let rules = std::mem::take(&mut self.rules);
        let before = rules.len();
        let (affected, others) = rules.into_iter().partition::<Vec<_>, _>(affects);
        let was_affected = others.len() < before;
        self.rules = others;
        for rule in affected {
            self.rules.extend(rule.without(from, to));
        }
        was_affected
    }

    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    pub fn heal(&mut self) {
        self.rules.clear();
    }

    /// Whether all messages from `from` to `to` are lost.
    pub(crate) fn is_cut(&self, from: &N, to: &N) -> bool {
        let cuts = |rule: &Rule<N>| rule.is_on(from, to) && rule.cuts();
        self.rules.iter().any(cuts)
    }
}

/// The longest time for which a reordered message is held back.
const MAX_REORDER_DELAY: Duration = Duration::from_millis(20);

/// An active fault on some links, with its state.
#[derive(Debug)]
struct Rule<N> {
    number: u32,
    from: Vec<N>,
    to: Vec<N>,
    fault: LinkFault,
    /// The affected messages; empty: all.
    only: Vec<MessageSelector>,
    /// When the fault began, in nanoseconds.
    since: u64,
    /// The state of its random stream.
    stream: AtomicU64,
    /// Whether the last message was lost.
    lost_last: AtomicBool,
    /// With limited bandwidth: when each link is free again, in nanoseconds, for small messages and for large ones.
    free_at: Vec<AtomicU64>,
}

impl<N: PartialEq + Clone> Rule<N> {
    fn new(
        number: u32,
        from: &[N],
        to: &[N],
        fault: LinkFault,
        only: &[MessageSelector],
        seed: u64,
    ) -> Rule<N> {
        let links = match fault.bandwidth {
            0 => 0,
            _ => 2 * from.len() * to.len(),
        };
        Rule {
            number,
            from: from.to_vec(),
            to: to.to_vec(),
            fault,
            only: only.to_vec(),
            since: 0,
            stream: AtomicU64::new(seed),
            lost_last: AtomicBool::new(false),
            free_at: (0..links).map(|_| AtomicU64::new(0)).collect(),
        }
    }

    fn is_on(&self, from: &N, to: &N) -> bool {
        self.from.contains(from) && self.to.contains(to)
    }

    fn has_bandwidth_limit(&self) -> bool {
        self.fault.bandwidth > 0
    }

    /// Whether all messages on its links are lost.
    fn cuts(&self) -> bool {
        self.fault.cut && self.only.is_empty()
    }

    fn applies_to(&self, from: &N, to: &N, topic: Topic) -> bool {
        self.is_on(from, to) && MessageSelector::covers(&self.only, topic)
    }

    /// Applies the fault to a message for which the other faults decided `delivery`.
    fn apply(&self, delivery: Delivery, now: Option<Time>) -> Delivery {
        let Delivery::Deliver {
            mut delay,
            mut duplicate_after,
        } = delivery
        else {
            return Delivery::Drop;
        };
        let fault = &self.fault;
        if fault.cut || self.loses() {
            return Delivery::Drop;
        }
        delay += match self.fault.grow.zip(now) {
            Some((grow, now)) => {
                let age = Duration::from_nanos(now.elapsed_nanos().saturating_sub(self.since));
                fault.delay.mul_f64(age.div_duration_f64(grow).min(1.0))
            }
            None => fault.delay,
        };
        if fault.jitter > Duration::ZERO {
            delay += self.random_delay(fault.jitter);
        }
        if self.happens(fault.reorder) {
            delay += self.random_delay(MAX_REORDER_DELAY);
        }
        if self.happens(fault.duplicate) {
            duplicate_after = Some(self.random_delay(MAX_REORDER_DELAY));
        }
        Delivery::Deliver {
            delay,
            duplicate_after,
        }
    }

    /// Returns how long a message waits until it and the messages before it have passed the link.
    fn bandwidth_delay(&self, from: &N, to: &N, meta: MessageMeta) -> Duration {
        let row = self.from.iter().position(|node| node == from);
        let column = self.to.iter().position(|node| node == to);
        let (Some(row), Some(column)) = (row, column) else {
            return Duration::ZERO;
        };
        let now = meta.now.elapsed_nanos();
        let transfer = u128::from(meta.bytes as u64) * 1_000_000_000;
        let transfer = (transfer / u128::from(self.fault.bandwidth)).min(u64::MAX.into()) as u64;
        let after_transfer = |free_at: u64| Some(free_at.max(now).saturating_add(transfer));
        // Small messages do not wait for large ones, as if each had a TCP connection.
        let is_bulk = matches!(
            meta.traffic,
            MessageClass::Replicate | MessageClass::Snapshots
        );
        let link = &self.free_at[2 * (row * self.to.len() + column) + usize::from(is_bulk)];
        let before = link.try_update(Ordering::Relaxed, Ordering::Relaxed, after_transfer);
        let free_at = before.unwrap_or_else(|same| same).max(now);
        Duration::from_nanos(free_at.saturating_add(transfer) - now)
    }

    /// Splits the rule into rules that affect the same links except the one from `from` to `to`.
    fn without(self, from: &N, to: &N) -> Vec<Rule<N>> {
        let except = |nodes: &[N], node: &N| -> Vec<N> {
            nodes.iter().filter(|n| *n != node).cloned().collect()
        };
        let seed = self.stream.load(Ordering::Relaxed);
        let rule = |from: &[N], to: &[N], salt: u64| Rule {
            since: self.since,
            ..Rule::new(
                self.number,
                from,
                to,
                self.fault,
                &self.only,
                mix(seed ^ salt),
            )
        };
        let other_senders = rule(&except(&self.from, from), &self.to, 1);
        let same_sender = rule(std::slice::from_ref(from), &except(&self.to, to), 2);
        let has_links = |rule: &Rule<N>| !rule.from.is_empty() && !rule.to.is_empty();
        [other_senders, same_sender]
            .into_iter()
            .filter(has_links)
            .collect()
    }

    fn loses(&self) -> bool {
        if self.fault.loss == 0 {
            return false;
        }
        let chance = match self.lost_last.load(Ordering::Relaxed) {
            true => self.fault.loss.max(self.fault.burst),
            false => self.fault.loss,
        };
        let is_lost = self.happens(chance);
        self.lost_last.store(is_lost, Ordering::Relaxed);
        is_lost
    }

    fn draw(&self) -> u64 {
        mix(self
            .stream
            .fetch_add(STEP, Ordering::Relaxed)
            .wrapping_add(STEP))
    }

    fn happens(&self, chance: Permille) -> bool {
        chance > 0 && self.draw() % 1000 < u64::from(chance)
    }

    fn random_delay(&self, max: Duration) -> Duration {
        let micros = max.as_micros().min(u64::MAX.into()) as u64;
        Duration::from_micros(self.draw() % micros.max(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const ANY: Topic = Topic {
        class: None,
        path: "",
    };

    #[test]
    fn cut_drops_messages_in_one_direction_until_healed() {
        let (a, b) = (NodeId::nth(1), NodeId::nth(2));
        let mut faults = DeliveryRules::default();
        faults.cut(&a, &b);
        assert_eq!(faults.delivery(&a, &b, ANY, None), Delivery::Drop);
        assert_eq!(faults.delivery(&b, &a, ANY, None), Delivery::IMMEDIATE);
        faults.heal();
        assert_eq!(faults.delivery(&a, &b, ANY, None), Delivery::IMMEDIATE);
    }

    #[test]
    fn faults_add_up_and_are_removed_one_by_one() {
        let mut faults = DeliveryRules::seeded(1);
        let slow = LinkFault {
            delay: 10 * MS,
            ..LinkFault::default()
        };
        faults.inject(1, &[1, 2], &[3], slow, &[]);
        faults.inject(2, &[2], &[1, 3], slow, &[]);
        let after = |delay| Delivery::Deliver {
            delay,
            duplicate_after: None,
        };
        assert_eq!(faults.delivery(&1, &3, ANY, None), after(10 * MS));
        assert_eq!(faults.delivery(&2, &3, ANY, None), after(20 * MS));
        assert_eq!(faults.delivery(&3, &2, ANY, None), Delivery::IMMEDIATE);
        assert!(faults.remove(1) && !faults.remove(1));
        assert_eq!(faults.delivery(&2, &3, ANY, None), after(10 * MS));
    }

    #[test]
    fn messages_queue_on_a_link_with_limited_bandwidth() {
        let mut faults = DeliveryRules::seeded(1);
        let limited = LinkFault {
            bandwidth: 1000,
            ..LinkFault::default()
        };
        faults.inject(1, &[1, 2], &[3, 4], limited, &[]);
        let wait = |from, to, class, bytes, now| {
            let now = Time::after(now);
            let meta = MessageMeta {
                traffic: class,
                bytes,
                now,
            };
            faults.bandwidth_delay(from, to, ANY, meta)
        };
        let bulk = MessageClass::Replicate;
        assert_eq!(wait(&1, &3, bulk, 100, MS), 100 * MS);
        assert_eq!(wait(&1, &3, bulk, 50, 11 * MS), 140 * MS);
        assert_eq!(wait(&1, &4, bulk, 50, 11 * MS), 50 * MS);
        assert_eq!(wait(&2, &3, bulk, 50, 11 * MS), 50 * MS);
        assert_eq!(wait(&1, &3, MessageClass::Votes, 1, 11 * MS), MS);
        assert_eq!(wait(&1, &3, bulk, 1, 500 * MS), MS);
        assert_eq!(wait(&3, &1, bulk, 50, 11 * MS), Duration::ZERO);
    }

    #[test]
    fn fault_for_one_class_of_messages_leaves_the_others_alone() {
        let mut faults = DeliveryRules::seeded(1);
        faults.inject(
            1,
            &[1],
            &[2],
            LinkFault::CUT,
            &[MessageClass::Replicate.into()],
        );
        let delivery = |class| faults.delivery(&1, &2, Topic::of_class(Some(class)), None);
        assert_eq!(delivery(MessageClass::Replicate), Delivery::Drop);
        assert_eq!(delivery(MessageClass::Heartbeats), Delivery::IMMEDIATE);
    }

    #[test]
    fn exempted_link_works_while_the_others_stay_cut() {
        let mut faults = DeliveryRules::seeded(1);
        faults.inject(1, &[1, 2], &[3, 4], LinkFault::CUT, &[]);
        assert!(faults.exempt_link(1, &1, &3) && !faults.exempt_link(1, &1, &3));
        let cut = |from, to| faults.is_cut(from, to);
        assert!(!cut(&1, &3));
        assert!(cut(&1, &4) && cut(&2, &3) && cut(&2, &4));
    }

    #[test]
    fn losses_match_their_probability_and_depend_only_on_the_seed() {
        let losses = |seed, burst| {
            let mut faults = DeliveryRules::seeded(seed);
            let fault = LinkFault {
                loss: 100,
                burst,
                ..LinkFault::default()
            };
            faults.inject(1, &[1], &[2], fault, &[]);
            let lost = |_| faults.delivery(&1, &2, ANY, None) == Delivery::Drop;
            (0..10_000).map(lost).collect::<Vec<bool>>()
        };
        let count = |losses: &[bool]| losses.iter().filter(|lost| **lost).count();
        let pairs = |losses: &[bool]| losses.windows(2).filter(|pair| pair[0] && pair[1]).count();
        assert!((800..1200).contains(&count(&losses(7, 0))));
        assert!(pairs(&losses(7, 0)) < 200 && pairs(&losses(7, 800)) > 1000);
        assert_eq!(losses(7, 0), losses(7, 0));
        assert_ne!(losses(7, 0), losses(8, 0));
    }
}
