//! Injects and heals the faults of a running cluster, and keeps a registry of the active ones.

mod links;
pub(in crate::hosts) mod members;
pub(in crate::hosts) mod nodes;
mod triggers;

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use crate::base::event::Event;
use crate::base::sync::Mutex;
use crate::base::task;
use crate::base::text::rfc3339;
use crate::base::types::NodeId;
use crate::base::types::Time;
use crate::hosts::cluster::core::ClusterCore;
use crate::hosts::cluster::journal::Outcome;
use crate::hosts::cluster::time::as_micros;
use crate::hosts::cluster::unrepeatable::Unrepeatable;
use crate::model::faults::prediction::Prediction;
use crate::model::faults::target::{ResolvedRole, Resolver, Target};
use crate::model::faults::{Fault, Link, fault_text};
use crate::model::host::{Caller, DesiredState, HostError};
use crate::model::journal::{Injection, Input};
use crate::model::recording::TimedEvent;
use crate::model::wire::faults::{ActiveFault, FaultRequest, HealRequest, Healed, NO_PATHS};
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::time::Period;

/// The active faults, each with a unique name.
#[derive(Debug, Default)]
pub(in crate::hosts) struct FaultRegistry {
    state: Mutex<RegistryState>,
    /// Held while faults are injected or healed.
    pub(in crate::hosts) change_lock: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct RegistryState {
    /// The number of faults of each kind so far, for their names.
    counts: BTreeMap<&'static str, u32>,
    last: u32,
    faults: Vec<RegisteredFault>,
}

#[derive(Debug, Clone)]
struct RegisteredFault {
    /// Identifies the fault in the network.
    number: u32,
    /// The requested fault with node ids in place of roles, but with `all` at the ends of its links. Determines what
    /// the fault does to nodes that are added later.
    fault: Fault,
    seed: u64,
    /// What `heal` has changed since the injection, oldest first.
    amendments: Vec<Amendment>,
    /// The nodes for which the fault was last computed.
    known_nodes: Vec<NodeId>,
    active: ActiveFault,
    /// When the fault began, and when it heals by itself, in the time of the cluster.
    began: Time,
    ends: Option<Time>,
}

#[derive(Debug, Clone, PartialEq)]
enum Amendment {
    /// The links between these two nodes are healed.
    Exempt(NodeId, NodeId),
    /// A hold keeps its messages, and lets later ones pass.
    LetPass,
}

impl RegisteredFault {
    fn describe(&self) -> String {
        let mut text = fault_text::describe(&self.active.fault, self.known_nodes.len());

        for amendment in &self.amendments {
            match amendment {
                Amendment::Exempt(a, b) => text += &format!(", but not between {a} and {b}"),
                Amendment::LetPass => text += "; later messages pass",
            }
        }
        text
    }

    fn amend(&mut self, amendment: Amendment) {
        self.amendments.push(amendment);
        self.active.description = self.describe();
    }

    fn lets_pass(&self) -> bool {
        self.amendments.contains(&Amendment::LetPass)
    }

    fn is_exempt(&self, link: &Link) -> bool {
        let ends = [(&link.from, &link.to), (&link.to, &link.from)];
        let exempts = |amendment: &Amendment| matches!(amendment, Amendment::Exempt(a, b) if ends.contains(&(a, b)));

        self.amendments.iter().any(exempts)
    }
}

/// A fault that is to be registered.
struct NewFault {
    fault: Fault,
    affected_nodes: Vec<NodeId>,
    links: Vec<Link>,
}

/// What all faults of one request share.
struct FaultContext {
    /// The fault with its roles.
    requested: Fault,
    store: StoreUnderTest,
    /// Only the built-in store has one.
    prediction: Prediction,
    roles: Vec<ResolvedRole>,
    began: Time,
    duration: Option<Duration>,
    by: String,
    seed: u64,
    nodes: Vec<NodeId>,
}

impl FaultContext {
    fn expected_effect(&self, fault: &Fault) -> String {
        let StoreUnderTest::Other(store) = &self.store else {
            return self.prediction.to_string();
        };

        if let Some(effect) = fault_text::effect_on_any_store(fault) {
            effect.to_owned()
        } else if store.subject().has_sites() {
            fault_text::expected_site_effect(fault, store.promise.siblings).to_owned()
        } else {
            let keeps_writes = store.promise.no_lost_acks;
            fault_text::expected_engine_effect(fault, self.store.carries_http(), keeps_writes)
        }
    }
}

impl FaultRegistry {
    pub(super) fn list(&self) -> Vec<ActiveFault> {
        let state = self.state.lock();
        state
            .faults
            .iter()
            .map(|registered| registered.active.clone())
            .collect()
    }

    fn has_any(&self, predicate: impl Fn(&ActiveFault) -> bool) -> bool {
        let state = self.state.lock();
        state
            .faults
            .iter()
            .any(|registered| predicate(&registered.active))
    }

    fn next_number(&self) -> u32 {
        let mut state = self.state.lock();
        state.last += 1;
        state.last
    }

    /// Registers a fault under a new name. Does not keep a fault that happens only once.
    fn add(&self, number: u32, entry: NewFault, context: &FaultContext) -> ActiveFault {
        let mut state = self.state.lock();
        let prefix = fault_text::name_prefix(&entry.fault);
        let count = state.counts.entry(prefix).or_default();
        *count += 1;
        let name = format!("{prefix}-{count}");
        let now = SystemTime::now();
        let active = ActiveFault {
            roles: context.roles.clone(),
            since: rfc3339(now),
            until: match (entry.fault.lasts(), context.duration) {
                (true, Some(time)) => Some(rfc3339(now + time)),
                _ => None,
            },
            by: context.by.clone(),
            expect: context.expected_effect(&entry.fault),
            ..ActiveFault::new(
                name,
                &entry.fault,
                entry.affected_nodes,
                entry.links,
                &context.nodes,
            )
        };
        if active.lasts {
            state.faults.push(RegisteredFault {
                number,
                fault: entry.fault.with_open_ends_of(&context.requested),
                seed: context.seed,
                amendments: Vec::new(),
                known_nodes: context.nodes.clone(),
                active: active.clone(),
                began: context.began,
                ends: context.duration.map(|time| context.began + time),
            });
        }
        active
    }

    fn all(&self) -> Vec<RegisteredFault> {
        self.state.lock().faults.clone()
    }

    fn find(&self, name: &str) -> Option<RegisteredFault> {
        let state = self.state.lock();
        let mut faults = state.faults.iter();
        faults.find(|known| known.active.name == name).cloned()
    }

    fn remove(&self, name: &str) {
        let mut state = self.state.lock();
        state
            .faults
            .retain(|registered| registered.active.name != name);
    }

    fn update(&self, registered: &RegisteredFault) {
        let mut state = self.state.lock();
        let mut known = state.faults.iter_mut();
        if let Some(known) = known.find(|known| known.number == registered.number) {
            *known = registered.clone();
        }
    }
}

/// The longest duration of a fault, in milliseconds: a day.
const MAX_DURATION_MS: u64 = 86_400_000;

/// The pause between two attempts to heal a fault whose duration has passed.
const HEAL_RETRY_PAUSE: Duration = Duration::from_secs(1);

fn check_duration(for_ms: Option<u64>) -> Result<(), HostError> {
    let why = match for_ms {
        Some(0) => "a fault that lasts no time has no effect",
        Some(time) if time > MAX_DURATION_MS => {
            "a fault lasts at most a day, or until it is healed"
        }
        _ => return Ok(()),
    };
    Err(HostError::InvalidRequest(why.to_owned()))
}

impl ClusterCore {
    /// Returns the active faults, oldest first.
    pub(crate) fn faults(&self) -> Vec<ActiveFault> {
        let time = self.net.time();
        if !time.was_stopped() {
            return self.fault_registry.list();
        }

        // Each stop moves the end of a fault to a later time of day.
        let with_end = |registered: RegisteredFault| ActiveFault {
            until: registered.ends.map(|end| rfc3339(time.wall_clock(end))),
            ..registered.active
        };
        self.fault_registry
            .all()
            .into_iter()
            .map(with_end)
            .collect()
    }

    /// Returns the age of each active fault, and what is left of its duration, in the time of the cluster.
    pub(in crate::hosts) fn fault_periods(
        &self,
        now: Time,
    ) -> impl Iterator<Item = (String, Period)> {
        self.fault_registry
            .all()
            .into_iter()
            .map(move |registered| {
                let period = Period {
                    age_us: as_micros(now - registered.began),
                    left_us: registered.ends.map(|end| as_micros(end - now)),
                };
                (registered.active.name, period)
            })
    }

    /// Returns the time until the first active fault ends by itself.
    pub(in crate::hosts) fn next_end_of_fault(&self) -> Option<Duration> {
        let faults = self.fault_registry.all().into_iter();
        let end = faults.filter_map(|registered| registered.ends).min()?;

        Some(end - self.net.now())
    }

    /// Refuses a fault that the store cannot have.
    pub(in crate::hosts) fn check_supported(&self, fault: &Fault) -> Result<(), HostError> {
        let StoreUnderTest::Other(store) = self.host()?.store() else {
            return Ok(());
        };
        match store.refusal(fault) {
            Some(why) => Err(HostError::Unsupported(format!(
                "{} cannot have this fault: {why}",
                store.engine
            ))),
            None => Ok(()),
        }
    }

    /// Predicts the effects of `fault`, unless another fault is active.
    async fn predict(
        &self,
        fault: &Fault,
        duration: Option<Duration>,
    ) -> Result<Prediction, HostError> {
        if self.fault_registry.has_any(|_| true) {
            return Ok(Prediction::default());
        }

        let baseline = self.host()?.baseline().await;
        let prediction = baseline.map(|baseline| baseline.predict(fault, duration));
        Ok(prediction.unwrap_or_default())
    }

    /// Returns the nodes that targets select now.
    async fn resolver(&self, seed: u64) -> Result<Resolver, HostError> {
        self.resolver_with(self.host()?.find_leader().await, seed)
    }

    fn resolver_with(&self, leader: Option<NodeId>, seed: u64) -> Result<Resolver, HostError> {
        let host = self.host()?;
        let desired = host.desired_states();
        let is_running =
            |node: &&DesiredState| node.alive && node.crash.is_none() && !self.is_paused(&node.id);
        let running = desired.iter().filter(is_running);
        let resolver = Resolver::new(
            desired.iter().map(|node| node.id.clone()).collect(),
            running.map(|node| node.id.clone()).collect(),
            leader,
            seed,
        );

        let services = host.service_control().map(|control| control.services());
        let services = services.unwrap_or_default().into_iter();
        let beside = services.filter(|service| !service.is_node);
        Ok(resolver.with_services(beside.map(|service| service.id).collect()))
    }

    /// Returns the nodes, and those services beside them that `fault` concerns.
    fn ids_for(&self, fault: &Fault, store: &StoreUnderTest) -> Vec<NodeId> {
        let mut ids = self.ids();

        let mut fault = fault.clone();
        let is_isolation = matches!(fault, Fault::Isolate { .. });
        let targets = fault.targets_mut();
        let is_named = |id: &NodeId| targets.iter().any(|target| target.node() == Some(id));

        // A judge isolates a node only from the other nodes.
        let concerns_all =
            is_isolation && (store.only_runs() || store.beside().iter().any(is_named));
        let concerned = store
            .beside()
            .iter()
            .filter(|id| concerns_all || is_named(id));
        ids.extend(concerned.cloned());
        ids
    }

    /// Checks that the store can have `fault`, and sets the fields that follow from others.
    fn check_request(&self, fault: &mut Fault, store: &StoreUnderTest) -> Result<(), HostError> {
        if let Fault::Client { fault, .. } = fault {
            fault.cut |= fault.outage;
        }

        self.check_supported(fault)?;
        fault.check().map_err(nodes::invalid_request)?;
        fault.hold().map_or(Ok(()), |hold| self.check_hold(hold))?;

        if fault.is_outage() && !store.subject().faults_only_connections() {
            let why = "an outage is for a server that cluster does not run (--server, --env); kill the node instead";
            return Err(HostError::Unsupported(why.to_owned()));
        }
        if fault.selects_paths() && !store.carries_http() {
            return Err(HostError::InvalidRequest(NO_PATHS.to_owned()));
        }

        // Our own nodes forward no write over their links.
        if let Fault::Links { fault, .. } = fault {
            fault.spares_leader &= store.duplicates_are_requests();
        }
        Ok(())
    }

    /// Injects the requested faults, and schedules their end if they have a duration.
    pub(crate) async fn inject_faults(
        &self,
        caller: &Caller,
        mut request: FaultRequest,
    ) -> Result<Vec<ActiveFault>, HostError> {
        let _change_lock = caller
            .wait_for(self.fault_registry.change_lock.lock())
            .await?;
        check_duration(request.for_ms)?;
        if request.for_ms.is_some() && !request.fault.lasts() {
            let why = "a kill, a torn log and a jump of a clock happen once, and have no duration; leave out --for (forMs)";
            return Err(nodes::invalid_request(why));
        }

        let store = self.host()?.store();
        self.check_request(&mut request.fault, &store)?;

        let seed = request
            .seed
            .unwrap_or_else(|| self.seed_for(&request.fault));
        let as_requested = request.clone();
        // The search for the leader asks all nodes, while a trigger may hold up a message.
        let is_named = |target: &&mut Target| matches!(target, Target::Node(_) | Target::All);
        let resolver = match matches!(request.fault, Fault::Links { .. })
            && request.fault.targets_mut().iter().all(is_named)
        {
            true => self.resolver_with(None, seed)?,
            false => self.resolver(seed).await?,
        };
        let (fault, roles) = resolver.fault(request.fault)?;
        let duration = request.for_ms.map(Duration::from_millis);
        let context = FaultContext {
            requested: as_requested.fault.clone(),
            nodes: self.ids_for(&fault, &store),
            store,
            prediction: self.predict(&fault, duration).await?,
            roles,
            began: self.net.now(),
            duration,
            by: request.by,
            seed,
        };

        let resolved = fault.clone();
        let _change = self.events.begin_fault_change();
        let injected = if fault.affects_links() {
            if !self.is_urgent() {
                self.host()?.check_links().await?;
            }
            vec![self.inject_on_links(fault, &context)?]
        } else {
            self.inject_on_nodes(fault, &context).await?
        };
        for fault in &injected {
            self.report_injected(fault);
        }
        if let Some(time) = context.duration {
            let lasting = injected.iter().filter(|fault| fault.lasts);
            self.heal_after(time, lasting.map(|fault| fault.name.clone()).collect());
        }

        self.note_injection(Injection {
            request: as_requested,
            resolved,
        });
        Ok(injected)
    }

    /// Returns the seed of the next fault, and does not use it up. A refused request is in no journal, so it must not
    /// change the later faults of a run.
    fn next_seed(&self) -> u64 {
        self.seeds().clone().draw()
    }

    /// A script repeats a kill with `cluster kill`, which uses up no seed. So a kill of a random node must not either.
    fn seed_for(&self, fault: &Fault) -> u64 {
        if !fault.kills() {
            return self.next_seed();
        }

        let kills = self.injected_kills.load(Ordering::Relaxed);
        self.next_seed().wrapping_add(kills)
    }

    /// Uses up the seed of an injected fault, and adds the fault to the journal.
    fn note_injection(&self, injection: Injection) {
        if injection.resolved.kills() {
            self.injected_kills.fetch_add(1, Ordering::Relaxed);
        } else {
            self.seeds().draw();
        }

        let journal = self.net.journal();
        match Unrepeatable::of_fault(&injection.resolved) {
            Some(why) => journal.end(why),
            None => journal.add(Input::Inject(Box::new(injection)), Outcome::CHANGED),
        }
    }

    /// Whether messages wait for faults, in a hold or before a trigger. A search for bypasses can take longer than their
    /// senders wait, and there was one when that hold or that trigger began.
    fn is_urgent(&self) -> bool {
        self.net.requests().awaits_term()
            || self
                .fault_registry
                .has_any(|fault| fault.fault.hold().is_some())
    }

    fn report_injected(&self, fault: &ActiveFault) {
        self.events.record_fault(fault);

        let (name, what, by) = (
            fault.name.clone(),
            fault.description.clone(),
            fault.by.clone(),
        );
        let until = fault.until.clone();
        let event = Event::FaultInjected {
            name,
            what,
            until,
            by,
        };

        let time = self.net.time();
        let end = self
            .fault_registry
            .find(&fault.name)
            .and_then(|registered| registered.ends);
        let virtual_end = end.filter(|_| time.stands_still());
        self.events.add_timed(TimedEvent {
            for_us: virtual_end.map(|end| as_micros(end - time.now())),
            fault: Some(Box::new(fault.fault.clone())),
            ..TimedEvent::new(None, event)
        });
    }

    /// Heals each of these faults after `time`, independently of the client and of each other.
    fn heal_after(&self, time: Duration, names: Vec<String>) {
        for name in names {
            let cluster = self.host.clone();
            let clock = self.net.time().clone();
            let mut end = clock.schedule_end_of_fault(time);

            task::spawn(async move {
                end.due().await;
                // The fault may be healed already. Healing fails if it has to restart a node that cannot start yet.
                while let Some(cluster) = cluster.upgrade()
                    && let Err(error) = cluster.core().heal_fault(&name, "its time is over").await
                    && !matches!(error, HostError::Stopping)
                {
                    drop(cluster);
                    end = clock.schedule_end_of_fault(HEAL_RETRY_PAUSE);
                    end.due().await;
                }
            });
        }
    }

    /// Heals the requested faults. Fails without healing any if one of the names is unknown. If a fault cannot be
    /// healed, heals the others and returns the first error.
    pub(in crate::hosts) async fn heal_faults(
        &self,
        caller: &Caller,
        request: HealRequest,
    ) -> Result<Healed, HostError> {
        // If the client leaves before its turn, nothing is healed. After that, each fault takes the lock for itself.
        drop(
            caller
                .wait_for(self.fault_registry.change_lock.lock())
                .await?,
        );
        if let Some((a, b)) = &request.between {
            return self.heal_between(a, b, &request.by).await;
        }
        if request.names.is_none() {
            self.net.requests().remove_waiting();
            // A new term may just have fired a trigger, whose fault would otherwise outlast this call.
            drop(self.net.requests().firing.lock().await);
        }
        let active: Vec<String> = self
            .fault_registry
            .list()
            .into_iter()
            .map(|fault| fault.name)
            .collect();
        let names = request.names.unwrap_or_else(|| active.clone());
        let is_unknown = |name: &&String| !active.contains(name);
        let unknown: Vec<String> = names.iter().filter(is_unknown).cloned().collect();
        if !unknown.is_empty() {
            return Err(HostError::UnknownFaults {
                names: unknown,
                active,
            });
        }
        let (mut healed, mut failed): (Vec<ActiveFault>, _) = (Vec::new(), None);
        for name in names {
            match self.heal_fault(&name, &request.by).await {
                // `None` means that the fault ended by itself a moment ago.
                Ok(fault) => healed.extend(fault),
                Err(error) => failed = failed.or(Some(error)),
            }
        }
        match failed {
            None => Ok(Healed {
                healed,
                reduced: Vec::new(),
            }),
            Some(source) => Err(HostError::PartlyHealed {
                undone: healed.into_iter().map(|fault| fault.name).collect(),
                source: Box::new(source),
            }),
        }
    }

    async fn heal_fault(&self, name: &str, by: &str) -> Result<Option<ActiveFault>, HostError> {
        let _change_lock = self.fault_registry.change_lock.lock().await;
        self.heal_fault_locked(name, by).await
    }

    /// The caller holds `change_lock`.
    async fn heal_fault_locked(
        &self,
        name: &str,
        by: &str,
    ) -> Result<Option<ActiveFault>, HostError> {
        let Some(registered) = self.fault_registry.find(name) else {
            return Ok(None);
        };

        let _change = self.events.begin_fault_change();
        if registered.active.fault.affects_links() {
            self.net.change(|faults| {
                faults.remove(registered.number);
            })
        } else {
            self.heal_on_nodes(&registered.active, registered.number)
                .await?;
        }
        // If healing restarted a node, that may have removed and reported the fault already.
        if self.fault_registry.find(name).is_some() {
            self.fault_registry.remove(name);
            self.report_healed(&registered.active, by);
        }
        Ok(Some(registered.active))
    }

    fn report_healed(&self, fault: &ActiveFault, by: &str) {
        let (name, what, by) = (fault.name.clone(), fault.description.clone(), by.to_owned());

        self.events.add_timed(TimedEvent {
            fault: Some(Box::new(fault.fault.clone())),
            ..TimedEvent::new(None, Event::FaultHealed { name, what, by })
        });
    }
}
