//! Fits a chaos run to what a store offers: its reads, its faults and its timers.
//!
//! A run goes on without the faults that the store cannot have, and the report lists them. It is refused only if it
//! would be pointless: the store lacks the reads, or can have none of the faults that the user named.
//!
//! A fault typically lasts two to four failover times on an engine, and one to two on a user's own nodes. A failover
//! can hide state that a node has lost in a restart. So these stores also get immediate restarts, and staggered
//! restarts of all nodes.

use std::time::Duration;

use crate::base::text::{join, name_of};
use crate::model::faults::target::Target;
use crate::model::faults::{DiskDamage, Fault, LinkFault};
use crate::model::plan::{FaultKind, Plan};
use crate::model::wire::data::Consistency;
use crate::model::wire::store::StoreInfo;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::subject::Subject;
use crate::trials::chaos::duplicates::{self, Duplicates};
use crate::trials::chaos::plan_generator::ChaosOptions;

/// Each client of an engine holds one of the control server's connections, and commands and the page need some, too.
const MAX_ENGINE_CLIENTS: usize = 64;

/// The lengths of faults follow the failover time. Below this one, they would end before probes have seen their effect.
const MIN_FAILOVER: Duration = Duration::from_millis(300);

/// A run that is shorter than so many failovers gets a note.
const MIN_FAILOVERS_PER_RUN: u64 = 4;

/// What decides a plan besides [`ChaosOptions`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct StoreOptions<'a> {
    pub(crate) store: &'a StoreUnderTest,
    /// The level of all reads. `None`: the expectation decides.
    pub(crate) consistency: Option<Consistency>,
    /// Whether the user chose the faults, so that at least one of them must be possible.
    pub(crate) names_faults: bool,
}

#[derive(Debug)]
pub(crate) struct StorePlan {
    pub(crate) plan: Plan,
    pub(crate) left_out: Vec<LeftOut>,
    /// What else differs from the request, in sentences for the user.
    pub(crate) notes: Vec<String>,
}

/// A kind of fault that the store cannot have.
#[derive(Debug)]
pub(crate) struct LeftOut {
    pub(crate) kind: FaultKind,
    pub(crate) why: String,
}

impl LeftOut {
    pub(super) fn new(kind: FaultKind, why: &str) -> LeftOut {
        let why = why.to_owned();
        LeftOut { kind, why }
    }
}

/// Why the store cannot have the requested run.
#[derive(Debug)]
pub(crate) struct PlanRefusal {
    pub(crate) message: String,
    pub(crate) hint: String,
}

#[cfg(test)]
impl Default for StoreOptions<'_> {
    fn default() -> Self {
        StoreOptions {
            store: &StoreUnderTest::BuiltIn,
            consistency: None,
            names_faults: false,
        }
    }
}

impl StoreOptions<'_> {
    pub(crate) fn duplicates(&self) -> Duplicates {
        Duplicates::of(self.store, self.names_faults)
    }

    /// Returns the offered reads, from the weakest to the strongest.
    pub(super) fn reads(&self, options: &ChaosOptions) -> &[Consistency] {
        use Consistency::{Leader, Linearizable, Local};
        match self.store {
            StoreUnderTest::Other(store) => store.client().map_or(&[], |client| &client.reads),
            StoreUnderTest::BuiltIn if options.mode.is_linearizable() => {
                &[Local, Leader, Linearizable]
            }
            StoreUnderTest::BuiltIn => &[Local, Leader],
        }
    }

    /// Refuses clients or reads that the store cannot have.
    pub(super) fn check_workload(&self, options: &ChaosOptions) -> Result<(), PlanRefusal> {
        let subject = self.store.subject();
        let reads = self.reads(options);
        let name = match self.store {
            StoreUnderTest::Other(store) => store.engine.clone(),
            StoreUnderTest::BuiltIn => options.mode.to_string(),
        };

        if reads.is_empty() && options.clients > 0 {
            let hint = "name a client in the recipe; \
                or let your command check the result: --clients 0 -- COMMAND";
            return Err(PlanRefusal {
                message: format!(
                    "{name} has no store client that reads, so chaos has nothing to judge"
                ),
                hint: hint.to_owned(),
            });
        }

        if let Some(level) = self.consistency
            && !reads.contains(&level)
        {
            let offered = join(reads.iter().map(|level| level.as_str()), " or ");
            let mut hint = format!("give --consistency {offered}");
            if level == Consistency::Linearizable && subject.is_users_program() {
                hint += ", or start the nodes with --contract raft";
            }
            let message = format!("{name} offers no {} reads", level.as_str());
            return Err(PlanRefusal { message, hint });
        }

        // Each node gets one more client, which only reads.
        let most = MAX_ENGINE_CLIENTS.saturating_sub(options.nodes);
        let clients = options.clients;
        if subject.is_behind_gateway() && clients > most {
            return Err(PlanRefusal {
                message: format!("chaos on {name} supports at most {most} clients, not {clients}"),
                hint: "give a lower --clients".to_owned(),
            });
        }
        Ok(())
    }

    /// Refuses a run if the store can have none of the faults that the user named.
    pub(super) fn check_faults(&self, options: &ChaosOptions) -> Result<(), PlanRefusal> {
        // A cluster that is only too small gets the verdict that no fault took effect.
        let store_takes = |kind: &FaultKind| self.refusal_of_store(*kind).is_none();
        if !self.names_faults || options.faults.iter().any(store_takes) {
            return Ok(());
        }
        // `--faults none` leaves nothing out.
        let Some(LeftOut { kind, why }) = self.left_out(options).into_iter().next() else {
            return Ok(());
        };

        let mut possible = FaultKind::ALL.to_vec();
        possible.retain(|kind| self.refusal(*kind, options).is_none());
        let hint = if possible.is_empty() {
            "this store takes no fault; for other stores, see: cluster engines".to_owned()
        } else {
            let names = join(possible.into_iter().map(name_of), ",");
            format!("choose among --faults {names}")
        };

        let message = format!("none of these faults is possible; {}: {why}", name_of(kind));
        Err(PlanRefusal { message, hint })
    }

    /// Returns the requested kinds of faults that this cluster cannot have.
    pub(super) fn left_out(&self, options: &ChaosOptions) -> Vec<LeftOut> {
        let refused = |kind: &FaultKind| Some(LeftOut::new(*kind, self.refusal(*kind, options)?));
        options.faults.iter().filter_map(refused).collect()
    }

    /// Returns why this cluster cannot have faults of `kind`.
    fn refusal(&self, kind: FaultKind, options: &ChaosOptions) -> Option<&str> {
        use FaultKind::{Delay, Drop, Duplicate, Membership, Partition, Reorder};
        if let Some(why) = self.refusal_of_store(kind) {
            return Some(why);
        }

        // The faults of a user's server hit the connections of its clients, so one server is enough.
        let needs_peer = matches!(
            kind,
            Partition | Delay | Drop | Duplicate | Reorder | Membership
        ) && !self.store.subject().faults_only_connections();
        if needs_peer && options.nodes == 1 && !self.can_grow(options) {
            return Some("the cluster has only one node");
        }
        None
    }

    /// Returns why no cluster of this store can have faults of `kind`, whatever its size.
    fn refusal_of_store(&self, kind: FaultKind) -> Option<&str> {
        let StoreUnderTest::Other(store) = self.store else {
            return None;
        };
        if let Some(why) = refusal_of_kind(store, kind) {
            return Some(why);
        }

        let needs_leader =
            kind == FaultKind::Duplicate && self.duplicates() == Duplicates::FromLeader;
        if needs_leader && !reports_leaders(store) {
            return Some(duplicates::NO_ROLES);
        }
        None
    }

    /// Only the built-in store can get more nodes during a run.
    fn can_grow(&self, options: &ChaosOptions) -> bool {
        self.store.is_built_in() && options.faults.contains(&FaultKind::Membership)
    }

    /// Removes the targets that no node of this cluster can be. If none remains, returns why no fault is possible.
    pub(super) fn remove_absent_roles(&self, options: &mut ChaosOptions) -> Option<String> {
        if self.can_grow(options) {
            return None;
        }

        let first = options.targets.first()?.clone();
        let leaders = self.store.sites().len().max(1);
        options.targets.retain(|target| match target {
            Target::Follower => options.nodes > leaders,
            Target::Minority => options.nodes >= 3,
            _ => true,
        });

        if options.targets.is_empty() {
            return Some(format!("the cluster has no {first}; give --target random"));
        }
        None
    }
}

/// Returns the operations a second. The programs of users may send their whole store with each write, on one thread.
pub(crate) fn default_rate(subject: Subject) -> u64 {
    if subject.is_users_program() { 50 } else { 200 }
}

/// Adapts a fault to the store. In front of a user's server, each cut is an outage.
pub(super) fn adapt_fault(fault: &mut Fault, store: StoreOptions) {
    match fault {
        Fault::Links { fault, .. } if fault.duplicate > 0 => {
            fault.spares_leader = store.duplicates() == Duplicates::FromLeader;
        }
        Fault::Client { fault, .. } if fault.cut => {
            fault.outage = store.store.subject().faults_only_connections();
        }
        _ => {}
    }
}

fn reports_leaders(store: &StoreInfo) -> bool {
    store.client().is_some_and(|client| client.leaders)
}

fn refusal_of_kind(store: &StoreInfo, kind: FaultKind) -> Option<&str> {
    let subject = store.subject();
    if subject.faults_only_connections() {
        return match kind {
            FaultKind::Crash | FaultKind::Delay | FaultKind::Drop => None,
            _ => Some("cluster does not run that server, and can break only the connections to it"),
        };
    }

    let can_transfer = store.client().is_some_and(|client| client.transfer);
    if kind == FaultKind::Membership && !can_transfer && !subject.has_operator() {
        return Some(
            "the members of this store are fixed, and its client cannot transfer the leadership",
        );
    }
    store.refusal(&sample_fault(kind))
}

/// Returns a fault that a store refuses exactly if it refuses `kind`. Its targets and amounts do not matter.
fn sample_fault(kind: FaultKind) -> Fault {
    let nodes = Vec::new();
    let by = Duration::ZERO;

    match kind {
        // Only an attached cluster refuses a pause, and it takes no transfer of leadership either.
        FaultKind::Pause | FaultKind::Membership => Fault::Pause { nodes },
        FaultKind::Crash => Fault::Kill {
            nodes,
            disk: DiskDamage::None,
        },
        FaultKind::Partition => Fault::Split { one_way: false },
        FaultKind::Skew => Fault::ClockJump { nodes, by },
        FaultKind::Disk => Fault::SlowDisk { nodes, by },
        FaultKind::Delay | FaultKind::Drop | FaultKind::Duplicate | FaultKind::Reorder => {
            let link = LinkFault {
                loss: (kind == FaultKind::Drop).into(),
                duplicate: (kind == FaultKind::Duplicate).into(),
                reorder: (kind == FaultKind::Reorder).into(),
                ..LinkFault::default()
            };
            Fault::links(nodes, Vec::new(), link, true)
        }
    }
}

/// Adapts the timers and the targets to an engine. Returns what the user should know about that.
pub(super) fn adapt(options: &mut ChaosOptions, store: &StoreInfo) -> Vec<String> {
    options.election_timeout = store.failover().max(MIN_FAILOVER);
    if options.faults.is_empty() {
        return Vec::new();
    }

    let engine = &store.engine;
    let can_fail_over = !store.subject().faults_only_connections();
    let mut notes = Vec::new();

    let is_role = |target: &Target| matches!(target, Target::Leader | Target::Follower);
    if !reports_leaders(store) && options.targets.iter().any(is_role) {
        options.targets.retain(|target| !is_role(target));
        options.targets.push(Target::Random);
        if can_fail_over {
            notes.push(format!(
                "{engine} reports no leader, so faults hit random nodes instead"
            ));
        }
    }

    if options.faults.contains(&FaultKind::Membership) {
        let note = "the members of this store are fixed: only the leadership is handed over";
        notes.push(note.to_owned());
    }

    let needed_seconds = store
        .timers
        .failover_ms
        .saturating_mul(MIN_FAILOVERS_PER_RUN)
        .div_ceil(1000);
    let is_short = Duration::from_micros(options.time).as_secs() < needed_seconds;
    if is_short && can_fail_over && !store.has_fixed_leader() {
        notes.push(format!(
            "the faults may end before {engine} fails over; give --for {needed_seconds}s or more"
        ));
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::plan::{ClientCall, PlanStep, ReadConsistency};
    use crate::model::wire::store::Capabilities;
    use crate::model::wire::store::{ClientCapabilities, LinkControl, Timers};
    use crate::trials::chaos::plan_generator::tests::{faults, options};
    use crate::trials::chaos::plan_generator::{for_store, generate};

    fn plain_store() -> StoreInfo {
        let client = ClientCapabilities {
            reads: vec![Consistency::Local, Consistency::Leader],
            leaders: true,
            ..ClientCapabilities::default()
        };
        StoreInfo {
            engine: "plain".to_owned(),
            capabilities: Capabilities {
                client: Some(client),
                links: LinkControl::Bytes,
                ..Capabilities::default()
            },
            promise: Default::default(),
            timers: Timers {
                failover_ms: 2_000,
                settle_ms: 20_000,
            },
            ..StoreInfo::default()
        }
    }

    fn on(store: &StoreInfo) -> StoreOptions<'static> {
        StoreOptions {
            store: Box::leak(Box::new(store.clone().into())),
            ..StoreOptions::default()
        }
    }

    fn calls(plan: &Plan) -> impl Iterator<Item = (u16, ClientCall)> {
        plan.steps.iter().filter_map(|timed| match timed.step {
            PlanStep::Invoke { client, call } => Some((client, call)),
            _ => None,
        })
    }

    #[test]
    fn plan_asks_only_for_what_the_store_offers() {
        use FaultKind::{Disk, Drop, Duplicate, Membership, Reorder, Skew};
        let (store, options) = (plain_store(), options(&FaultKind::ALL, &Target::ROLES));
        for seed in 0..20 {
            let StorePlan { plan, left_out, .. } = for_store(&options, seed, on(&store)).unwrap();
            let kinds: Vec<_> = left_out.iter().map(|left_out| left_out.kind).collect();
            assert_eq!(kinds, [Drop, Duplicate, Reorder, Skew, Disk, Membership]);
            assert_eq!(faults(&plan)[0].nodes(), Some(&[Target::Leader][..]));
            for fault in faults(&plan) {
                assert_eq!(store.refusal(fault), None);
            }
            for (client, call) in calls(&plan) {
                assert!(!call.has_idempotency_key() && !matches!(call, ClientCall::Swap { .. }));
                match call.reading() {
                    Some(reading) => assert_eq!(reading, ReadConsistency::Leader),
                    None => assert!(usize::from(client) < options.clients),
                }
            }
        }
    }

    #[derive(Debug)]
    struct Kill {
        target: Target,
        from: u64,
        until: u64,
    }

    fn kills(plan: &Plan) -> Vec<Kill> {
        let end = |number| {
            plan.steps
                .iter()
                .find(|timed| timed.step == PlanStep::Heal(number))
        };
        let kills = plan.steps.iter().filter_map(|timed| match &timed.step {
            PlanStep::Fault {
                number,
                fault: Fault::Kill { nodes, .. },
                ..
            } => Some(Kill {
                target: nodes[0].clone(),
                from: timed.at,
                until: end(*number)?.at,
            }),
            _ => None,
        });
        kills.collect()
    }

    const DEFAULT_TARGETS: [Target; 3] = [Target::Leader, Target::Follower, Target::Random];

    #[test]
    fn first_crash_restarts_the_leader_at_once_and_a_long_kill_follows() {
        let store = plain_store();
        for faults in [&[FaultKind::Crash][..], &FaultKind::ALL] {
            for (targets, seed) in [&DEFAULT_TARGETS[..], &[Target::Leader]]
                .into_iter()
                .flat_map(|targets| (0..100).map(move |seed| (targets, seed)))
            {
                let options = ChaosOptions {
                    time: 60_000_000,
                    rate: 1,
                    ..options(faults, targets)
                };
                let kills = kills(&for_store(&options, seed, on(&store)).unwrap().plan);
                assert_eq!(kills[0].target, Target::Leader);
                assert_eq!(kills[0].from, kills[0].until);
                assert!(kills[1].until - kills[1].from >= 4_000_000, "{kills:?}");
                assert!(
                    targets.len() > 1 || kills.iter().all(|kill| kill.target == Target::Leader)
                );
            }
        }
    }

    #[test]
    fn second_crash_lets_a_minority_return_only_after_the_next_leader_is_killed() {
        let options = ChaosOptions {
            time: 60_000_000,
            rate: 1,
            ..options(&[FaultKind::Crash], &DEFAULT_TARGETS)
        };
        for seed in 0..100 {
            let kills = kills(&for_store(&options, seed, on(&plain_store())).unwrap().plan);
            let [_, before, late, early, last, ..] = &kills[..] else {
                panic!("{kills:?}");
            };
            let targets = [&late.target, &early.target, &last.target].map(Target::as_str);
            assert_eq!(targets, ["minority", "majority", "leader"]);
            let times = [
                before.until,
                late.from,
                early.from,
                early.until,
                last.from,
                late.until,
                last.until,
            ];
            assert!(times.is_sorted_by(|a, b| a < b), "{kills:?}");
        }
    }

    #[test]
    fn short_run_keeps_its_long_kill_and_says_what_it_lacks() {
        let options = ChaosOptions {
            time: 8_000_000,
            ..options(&[FaultKind::Crash], &[Target::Leader])
        };
        let StorePlan { plan, notes, .. } = for_store(&options, 1, on(&plain_store())).unwrap();
        assert!(kills(&plan)[0].until >= 5_000_000);
        assert!(notes[0].contains("no time to restart"), "{notes:?}");
    }

    #[test]
    fn no_fault_aims_at_a_role_or_a_link_that_does_not_exist() {
        let (plain, mut leaderless, mut sites) = (plain_store(), plain_store(), plain_store());
        leaderless.capabilities.client.as_mut().unwrap().leaders = false;
        sites.sites = vec![Vec::new(); 3];
        for (store, nodes, absent) in [
            (None, 1, &["follower", "minority"][..]),
            (Some(&plain), 1, &["follower", "minority"]),
            (Some(&plain), 2, &["minority"]),
            (Some(&leaderless), 3, &["leader", "follower"]),
            (Some(&sites), 3, &["follower"]),
        ] {
            let options = ChaosOptions {
                nodes,
                rate: 1,
                ..options(&FaultKind::ALL[..9], &Target::ROLES)
            };
            let store = store.map_or_else(StoreOptions::default, on);
            for seed in 0..50 {
                for fault in faults(&for_store(&options, seed, store).unwrap().plan) {
                    let text = serde_json::to_string(fault).unwrap();
                    assert!(!absent.iter().any(|role| text.contains(role)), "{text}");
                    let is_on_links = matches!(
                        fault,
                        Fault::Links { .. } | Fault::Isolate { .. } | Fault::Partition { .. }
                    );
                    assert!(nodes > 1 || !is_on_links, "{text}");
                }
            }
        }
        let options = ChaosOptions {
            nodes: 1,
            ..options(&[FaultKind::Crash], &[Target::Follower])
        };
        let StorePlan { plan, left_out, .. } = for_store(&options, 1, on(&plain)).unwrap();
        assert!(faults(&plan).is_empty() && left_out[0].why.contains("has no follower"));
    }

    #[test]
    fn default_faults_duplicate_only_requests_of_a_known_leader() {
        let options = options(&[FaultKind::Duplicate], &Target::ROLES);
        for (leaders, names_faults, spares) in [
            (true, false, Some(true)),
            (true, true, Some(false)),
            (false, false, None),
            (false, true, Some(false)),
        ] {
            let mut store = plain_store();
            store.capabilities.links = LinkControl::Messages;
            store.capabilities.client.as_mut().unwrap().leaders = leaders;
            let chosen = StoreOptions {
                names_faults,
                ..on(&store)
            };
            let StorePlan { plan, left_out, .. } = for_store(&options, 1, chosen).unwrap();
            let spares_leader = |fault: &&Fault| fault.effect_on_links().0.spares_leader;
            assert_eq!(faults(&plan).first().map(spares_leader), spares);
            assert_eq!(left_out.is_empty(), spares.is_some());
        }
    }

    #[test]
    fn long_run_writes_a_bounded_number_of_keys_once() {
        let options = ChaosOptions {
            time: 600_000_000,
            ..options(&[], &[])
        };
        let plan = for_store(&options, 1, on(&plain_store())).unwrap().plan;
        let once = calls(&plan).filter(|(_, call)| usize::from(call.key()) == options.keys);
        assert!((1_500..=2_000).contains(&once.count()));
    }

    #[test]
    fn attached_cluster_gets_no_faults_and_refuses_named_ones() {
        let (mut store, options) = (plain_store(), options(&FaultKind::ALL, &[Target::Leader]));
        store.capabilities.attached = true;
        let plan = for_store(&options, 1, on(&store)).unwrap().plan;
        assert_eq!(calls(&plan).count(), plan.steps.len());
        let named = StoreOptions {
            names_faults: true,
            ..on(&store)
        };
        assert_eq!(
            for_store(&options, 1, named).unwrap_err().hint,
            "this store takes no fault; for other stores, see: cluster engines"
        );
    }

    #[test]
    fn consistency_chooses_the_reads_if_the_store_offers_it() {
        let options = options(&FaultKind::ALL, &[Target::Leader]);
        let with = |store, level| {
            let consistency = Some(level);
            for_store(
                &options,
                1,
                StoreOptions {
                    consistency,
                    ..store
                },
            )
        };
        let plan = with(StoreOptions::default(), Consistency::Local)
            .unwrap()
            .plan;
        let built_in = generate(&options, 1, StoreOptions::default());
        assert_eq!(faults(&plan), faults(&built_in));
        let mut reads = calls(&plan).filter_map(|(_, call)| call.reading());
        assert!(reads.all(|read| matches!(read, ReadConsistency::Local(_))));
        let store = plain_store();
        let refusal = with(on(&store), Consistency::Linearizable).unwrap_err();
        assert_eq!(refusal.hint, "give --consistency local or leader");
    }
}
