//! Fits a chaos run to what a store offers: its reads, its faults and its timers.

use std::time::Duration;

use crate::base::text::name_of;
use crate::model::faults::target::Target;
use crate::model::faults::{DiskDamage, Fault, LinkExtras, LinkFault};
use crate::model::plan::{FaultKind, Plan};
use crate::model::wire::data::Consistency;
use crate::model::wire::store::StoreInfo;
use crate::model::wire::subject::Subject;
use crate::trials::chaos::duplicates::{self, Duplicates};
use crate::trials::chaos::plan_generator::ChaosOptions;

/// Each client of an engine holds one of the control server's connections, and commands and the page need some, too.
const MAX_ENGINE_CLIENTS: usize = 64;

/// What decides a plan besides [`ChaosOptions`].
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct StoreOptions<'a> {
    /// `None`: the built-in store.
    pub(crate) store: Option<&'a StoreInfo>,
    /// The level of all reads. `None`: the expectation decides.
    pub(crate) consistency: Option<Consistency>,
    /// Whether the user chose the faults, so that at least one of them must be possible.
    pub(crate) names_faults: bool,
}

#[derive(Debug)]
pub(crate) struct StorePlan {
    pub(crate) plan: Plan,
    /// The kinds of faults that the store cannot have, each with the reason.
    pub(crate) left_out: Vec<(FaultKind, String)>,
    /// What else differs from the request, in sentences for the user.
    pub(crate) notes: Vec<String>,
}

/// Why the store cannot have the requested run.
#[derive(Debug)]
pub(crate) struct PlanRefusal {
    pub(crate) message: String,
    pub(crate) hint: String,
}

impl StoreOptions<'_> {
    pub(crate) fn duplicates(&self) -> Duplicates {
        Duplicates::of(self.store, self.names_faults)
    }

    fn refusal(&self, kind: FaultKind, options: &ChaosOptions) -> Option<&str> {
        use FaultKind::{Delay, Drop, Duplicate, Membership, Partition, Reorder};
        let needs_peer = matches!(
            kind,
            Partition | Delay | Drop | Duplicate | Reorder | Membership
        );
        let is_alone =
            self.most_nodes(options) == 1 && !Subject::of(self.store).faults_only_connections();
        self.refusal_of_store(kind)
            .or((needs_peer && is_alone).then_some("the cluster has only one node"))
    }

    /// Only the built-in store can get more nodes during a run.
    fn most_nodes(&self, options: &ChaosOptions) -> usize {
        match self.store.is_none() && options.faults.contains(&FaultKind::Membership) {
            true => usize::MAX,
            false => options.nodes,
        }
    }

    /// Removes the targets that no node of this cluster can be. If none remains, returns why no fault is possible.
    pub(super) fn remove_absent_roles(&self, options: &mut ChaosOptions) -> Option<String> {
        let nodes = self.most_nodes(options);
        let leaders = self.store.map_or(1, |store| store.sites.len().max(1));
        let is_absent = |target: &Target| match target {
            Target::Follower => nodes <= leaders,
            Target::Minority => nodes < 3,
            _ => false,
        };
        let (absent, present): (Vec<_>, _) = options.targets.drain(..).partition(is_absent);
        options.targets = present;
        let role = absent.first().filter(|_| options.targets.is_empty())?;
        Some(format!("the cluster has no {role}; give --target random"))
    }

    fn refusal_of_store(&self, kind: FaultKind) -> Option<&str> {
        let store = self.store?;
        let needs_roles =
            kind == FaultKind::Duplicate && self.duplicates() == Duplicates::FromLeader;
        let has_roles = store.client().is_some_and(|client| client.leaders);
        refusal(store, kind).or((needs_roles && !has_roles).then_some(duplicates::NO_ROLES))
    }

    /// Returns the offered reads, from the weakest to the strongest.
    pub(super) fn reads(&self, options: &ChaosOptions) -> &[Consistency] {
        use Consistency::{Leader, Linearizable, Local};
        match self.store.map(StoreInfo::client) {
            Some(Some(client)) => &client.reads,
            Some(None) => &[],
            None if options.mode.is_linearizable() => &[Local, Leader, Linearizable],
            None => &[Local, Leader],
        }
    }

    pub(super) fn check_workload(&self, options: &ChaosOptions) -> Result<(), PlanRefusal> {
        let name = self
            .store
            .map_or_else(|| options.mode.to_string(), |store| store.engine.clone());
        let reads = self.reads(options);
        if reads.is_empty() && options.clients > 0 {
            return Err(PlanRefusal {
                message: format!(
                    "{name} has no store client that reads, so chaos has nothing to judge"
                ),
                hint:
                    "name a client in the recipe; or let your command check the result: --clients 0 -- COMMAND"
                        .to_owned(),
            });
        }
        if let Some(level) = self.consistency.filter(|level| !reads.contains(level)) {
            let other = if level == Consistency::Linearizable
                && Subject::of(self.store).is_users_program()
            {
                ", or start the nodes with --contract raft"
            } else {
                ""
            };
            let offered: Vec<&str> = reads.iter().map(|level| level.as_str()).collect();
            return Err(PlanRefusal {
                message: format!("{name} offers no {} reads", level.as_str()),
                hint: format!("give --consistency {}{other}", offered.join(" or ")),
            });
        }
        let most = MAX_ENGINE_CLIENTS.saturating_sub(options.nodes);
        if Subject::of(self.store).is_behind_gateway() && options.clients > most {
            return Err(PlanRefusal {
                message: format!(
                    "chaos on {name} supports at most {most} clients, not {}",
                    options.clients
                ),
                hint: "give a lower --clients".to_owned(),
            });
        }
        Ok(())
    }

    /// Returns the requested kinds of faults that the store cannot have, each with the reason.
    pub(super) fn left_out(
        &self,
        options: &ChaosOptions,
    ) -> Result<Vec<(FaultKind, String)>, PlanRefusal> {
        let refusal = |kind| self.refusal(kind, options);
        let refused = |kind: &FaultKind| Some((*kind, refusal(*kind)?.to_owned()));
        let left_out: Vec<_> = options.faults.iter().filter_map(refused).collect();
        // A cluster that is only too small gets the verdict that no fault took effect.
        let is_impossible = |kind: &FaultKind| self.refusal_of_store(*kind).is_some();
        let is_refused = self.names_faults && options.faults.iter().all(is_impossible);
        let Some((kind, reason)) = left_out.first().filter(|_| is_refused) else {
            return Ok(left_out);
        };
        let possible = FaultKind::ALL
            .into_iter()
            .filter(|kind| refusal(*kind).is_none());
        let possible: Vec<String> = possible.map(name_of).collect();
        Err(PlanRefusal {
            message: format!(
                "none of these faults is possible; {}: {reason}",
                name_of(*kind)
            ),
            hint: match possible.as_slice() {
                [] => {
                    "this store takes no fault; for other stores, see: cluster engines".to_owned()
                }
                possible => format!("choose among --faults {}", possible.join(",")),
            },
        })
    }
}

/// Returns the operations a second. The chapter's programs send their whole store with each write, often on one thread.
pub(crate) fn default_rate(subject: Subject) -> u64 {
    if subject.is_users_program() { 50 } else { 200 }
}

/// A plan has no room for extras. In front of a user's server, each of its cuts is an outage.
pub(crate) fn extras_of(subject: Subject, duplicates: Duplicates, fault: &Fault) -> LinkExtras {
    LinkExtras {
        spares_leader: duplicates == Duplicates::FromLeader && fault.duplicates(),
        outage: subject.faults_only_connections()
            && matches!(fault, Fault::Client { fault, .. } if fault.cut),
        ..LinkExtras::default()
    }
}

/// Returns why the store cannot have a typical fault of this kind.
fn refusal(store: &StoreInfo, kind: FaultKind) -> Option<&str> {
    if store.subject().faults_only_connections() {
        let is_possible = matches!(kind, FaultKind::Crash | FaultKind::Delay | FaultKind::Drop);
        return (!is_possible).then_some(
            "cluster does not run that server, and can break only the connections to it",
        );
    }
    let (nodes, by) = (Vec::new(), Duration::ZERO);
    let can_transfer = store.client().is_some_and(|client| client.transfer);
    let link = LinkFault {
        loss: (kind == FaultKind::Drop).into(),
        duplicate: (kind == FaultKind::Duplicate).into(),
        reorder: (kind == FaultKind::Reorder).into(),
        ..LinkFault::default()
    };
    store.refusal(&match kind {
        FaultKind::Membership if !can_transfer && !store.subject().has_operator() => {
            return Some(
                "the members of this store are fixed, and its client cannot transfer the leadership",
            );
        }
        FaultKind::Pause | FaultKind::Membership => Fault::Pause { nodes },
        FaultKind::Crash => Fault::Kill {
            nodes,
            disk: DiskDamage::None,
        },
        FaultKind::Partition => Fault::Split { one_way: false },
        FaultKind::Skew => Fault::ClockJump { nodes, by },
        FaultKind::Disk => Fault::SlowDisk { nodes, by },
        FaultKind::Delay | FaultKind::Drop | FaultKind::Duplicate | FaultKind::Reorder => {
            Fault::links(nodes, Vec::new(), link, true)
        }
    })
}

/// Adapts the timers and the targets to an engine. Returns what the user should know about that.
pub(super) fn adapt(options: &mut ChaosOptions, store: &StoreInfo) -> Vec<String> {
    let (engine, failover_ms) = (&store.engine, store.timers.failover_ms);
    // Shorter faults would end before probes have seen their effect.
    options.election_timeout = Duration::from_millis(failover_ms.max(300));
    let mut notes = Vec::new();
    if options.faults.is_empty() {
        return notes;
    }
    let has_leaders = store.client().is_some_and(|client| client.leaders);
    let can_fail_over = !store.subject().faults_only_connections();
    let is_role = |target: &Target| matches!(target, Target::Leader | Target::Follower);
    if !has_leaders && options.targets.iter().any(is_role) {
        options.targets.retain(|target| !is_role(target));
        options.targets.push(Target::Random);
        if can_fail_over {
            notes.push(format!(
                "{engine} reports no leader, so faults hit random nodes instead"
            ));
        }
    }
    if options.faults.contains(&FaultKind::Membership) {
        notes.push(
            "the members of this store are fixed: only the leadership is handed over".to_owned(),
        );
    }
    let enough = failover_ms.saturating_mul(4).div_ceil(1000);
    if options.time / 1_000_000 < enough && can_fail_over && !store.has_fixed_leader() {
        notes.push(format!(
            "the faults may end before {engine} fails over; give --for {enough}s or more"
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

    fn on(store: &StoreInfo) -> StoreOptions<'_> {
        StoreOptions {
            store: Some(store),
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
            let kinds: Vec<_> = left_out.iter().map(|(kind, _)| *kind).collect();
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

    /// Returns the target, the start and the end of each kill.
    fn kills(plan: &Plan) -> Vec<(Target, u64, u64)> {
        let end = |number| {
            plan.steps
                .iter()
                .find(|it| it.step == PlanStep::Heal(number))
        };
        let kills = plan.steps.iter().filter_map(|timed| match &timed.step {
            PlanStep::Fault {
                number,
                fault: Fault::Kill { nodes, .. },
                ..
            } => Some((nodes[0].clone(), timed.at, end(*number)?.at)),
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
                assert_eq!(kills[0], (Target::Leader, kills[0].1, kills[0].1));
                assert!(kills[1].2 - kills[1].1 >= 4_000_000, "{kills:?}");
                assert!(targets.len() > 1 || kills.iter().all(|it| it.0 == Target::Leader));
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
            let targets = [&late.0, &early.0, &last.0].map(Target::as_str);
            assert_eq!(targets, ["minority", "majority", "leader"]);
            let times = [before.2, late.1, early.1, early.2, last.1, late.2, last.2];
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
        assert!(kills(&plan)[0].2 >= 5_000_000);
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
            let store = StoreOptions {
                store,
                ..StoreOptions::default()
            };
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
        assert!(faults(&plan).is_empty() && left_out[0].1.contains("has no follower"));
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
            let extras = |fault: &&Fault| extras_of(store.subject(), chosen.duplicates(), fault);
            let first = faults(&plan).first().map(extras);
            assert_eq!(first.map(|extras| extras.spares_leader), spares);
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
        assert_eq!(faults(&plan), faults(&generate(&options, 1)));
        let mut reads = calls(&plan).filter_map(|(_, call)| call.reading());
        assert!(reads.all(|read| matches!(read, ReadConsistency::Local(_))));
        let store = plain_store();
        let refusal = with(on(&store), Consistency::Linearizable).unwrap_err();
        assert_eq!(refusal.hint, "give --consistency local or leader");
    }
}
