//! Faults of links, and their rules in the network.

use crate::base::rng::mix;
use crate::base::types::NodeId;
use crate::hosts::cluster::core::ClusterCore;
use crate::hosts::cluster::faults::nodes::check_burst;
use crate::hosts::cluster::faults::{Amendment, FaultContext, NewFault};
use crate::hosts::cluster::journal::Outcome;
use crate::model::faults::partitions::BlockedLinks;
use crate::model::faults::target::Target;
use crate::model::faults::{self, DeliveryRules, Fault, Hold, Link, LinkFault, of_nodes};
use crate::model::host::HostError;
use crate::model::journal::Input;
use crate::model::wire::faults::{ActiveFault, Healed, HoldState};
use crate::model::wire::subject::StoreUnderTest;

/// Groups `links` by sender, for one rule each. A fault with bursts gets a rule for each link, because each link has
/// its own bursts.
fn group_links(links: &[Link], fault: LinkFault) -> Vec<BlockedLinks<NodeId>> {
    let shares_rule = |a: &Link, b: &Link| fault.burst == 0 && a.from == b.from;
    let block = |links: &[Link]| {
        let to = links.iter().map(|link| link.to.clone());
        (vec![links[0].from.clone()], to.collect())
    };
    links.chunk_by(shares_rule).map(block).collect()
}

/// Adds the rules that let `fault`, which has this `number`, affect `links`.
pub(super) fn add_rules(
    rules: &mut DeliveryRules,
    number: u32,
    fault: &Fault,
    links: &[Link],
    seed: u64,
) {
    let (effect, only) = fault.effect_on_links();

    for (position, (from, to)) in group_links(links, effect).iter().enumerate() {
        let seed = mix(seed ^ mix(position as u64));
        rules.inject_seeded(number, seed, from, to, effect, only);
    }
}

impl ClusterCore {
    pub(super) fn inject_on_links(
        &self,
        fault: Fault,
        context: &FaultContext,
    ) -> Result<ActiveFault, HostError> {
        let (effect, _) = fault.effect_on_links();
        let blocks = fault
            .blocks(&context.nodes)
            .map_err(HostError::InvalidRequest)?;
        let links: Vec<Link> = faults::list_links(&blocks).into_iter().collect();
        if links.is_empty() {
            let why = match fault {
                Fault::Partition { .. } => {
                    "a partition needs two groups: leave some nodes out, or name more groups"
                }
                Fault::Links { .. }
                | Fault::Split { .. }
                | Fault::Bridge { .. }
                | Fault::Ring
                | Fault::Isolate { .. }
                | of_nodes!() => "there is no link between these nodes",
            };
            return Err(HostError::InvalidRequest(why.to_owned()));
        }
        if effect == LinkFault::default() {
            return Err(HostError::InvalidRequest(
                "no fault given: set cut, delay, jitter, loss, …".to_owned(),
            ));
        }
        check_burst(&effect)?;
        let number = self.fault_registry.next_number();
        self.net.change(|faults| {
            add_rules(faults, number, &fault, &links, context.seed);
            faults.begin_at(number, self.net.now());
        });
        let entry = NewFault {
            fault,
            affected_nodes: faults::endpoints(&links),
            links,
        };
        let active = self.fault_registry.add(number, entry, context);
        if effect.hold.is_some() {
            let numbers: Vec<u32> = self
                .fault_registry
                .all()
                .iter()
                .map(|it| it.number)
                .collect();
            self.net.holds().add(number, &active.name, &numbers);
        }
        Ok(active)
    }

    pub(super) fn check_hold(&self, hold: Hold) -> Result<(), HostError> {
        if let StoreUnderTest::Other(store) = self.host()?.store()
            && let Some(why) = store.hold_refusal(hold)
        {
            let why = format!("{} cannot have this fault: {why}", store.engine);
            return Err(HostError::Unsupported(why));
        }
        Ok(())
    }

    pub(crate) fn holds(&self) -> Vec<HoldState> {
        self.net.holds().list()
    }

    /// Lets later messages pass the hold `name`, which keeps those that it has.
    pub(crate) async fn let_pass(&self, name: &str) -> Result<HoldState, HostError> {
        let _change_lock = self.fault_registry.change_lock.lock().await;
        let registered = self.fault_registry.find(name);
        let Some(((number, state), mut registered)) =
            registered.and_then(|it| Some((self.net.holds().open(name)?, it)))
        else {
            let faults = self.command("faults");
            return Err(HostError::InvalidRequest(format!(
                "no active hold is called {name}; see: {faults}"
            )));
        };
        self.net.change(|faults| faults.let_pass(number));
        if !registered.lets_pass() {
            registered.amend(Amendment::LetPass);
            self.fault_registry.update(&registered);
            self.report_injected(&registered.active);
            self.net
                .journal()
                .add(Input::LetPass(name.to_owned()), Outcome::CHANGED);
        }
        Ok(state)
    }

    /// Heals all faults of the links between two nodes. Faults that also affect other links remain there.
    pub(super) async fn heal_between(
        &self,
        a: &Target,
        b: &Target,
        by: &str,
    ) -> Result<Healed, HostError> {
        let resolver = self.resolver(self.next_seed()).await?;
        let (a, b) = (resolver.clone().node(a)?, resolver.node(b)?);
        if a == b {
            return Err(HostError::InvalidRequest(format!(
                "there is no link between {a} and itself"
            )));
        }
        let (mut healed, mut reduced) = (Vec::new(), Vec::new());
        let is_between =
            |link: &Link| (link.from == a && link.to == b) || (link.from == b && link.to == a);
        // Held until the end. If two callers heal parts of the same fault, the second one must see what the first one
        // has left.
        let _change_lock = self.fault_registry.change_lock.lock().await;
        for mut registered in self.fault_registry.all() {
            if !registered.active.links.iter().any(is_between) {
                continue;
            }
            if registered.active.links.iter().all(is_between) {
                healed.extend(self.heal_fault_locked(&registered.active.name, by).await?);
                continue;
            }

            let _change = self.events.begin_fault_change();
            self.net.change(|faults| {
                faults.exempt_link(registered.number, &a, &b);
                faults.exempt_link(registered.number, &b, &a);
            });
            registered.active.links.retain(|link| !is_between(link));
            registered.active.affected_nodes = faults::endpoints(&registered.active.links);
            registered.amend(Amendment::Exempt(a.clone(), b.clone()));
            self.fault_registry.update(&registered);
            self.report_injected(&registered.active);
            reduced.push(registered.active);
        }
        Ok(Healed { healed, reduced })
    }
}
