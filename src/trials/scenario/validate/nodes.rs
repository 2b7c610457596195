//! Checks that targets, faults and conditions name nodes that exist.
//!
//! Roles such as `leader` get their nodes only during the run. So this module rejects only what no run could fulfil,
//! such as the minority of two nodes.

use std::collections::BTreeSet;

use crate::base::pasted;
use crate::base::text::join;
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::model::faults::Fault;
use crate::model::faults::target::Target;
use crate::trials::scenario::format::{Condition, ExpectedTerm};
use crate::trials::scenario::log_condition::LogCondition;
use crate::trials::scenario::selectors::OLD_LEADER;

/// The names that a step may use for nodes.
pub(super) struct KnownNodes {
    count: usize,
    /// Empty if the nodes are node-1, node-2 and so on.
    ids: Vec<NodeId>,
    /// The names from `bind`, and the labels of awaited triggers.
    bound: BTreeSet<String>,
    has_remembered_leader: bool,
}

impl KnownNodes {
    pub(super) fn new(count: usize, ids: &[NodeId]) -> KnownNodes {
        KnownNodes {
            count,
            ids: ids.to_vec(),
            bound: BTreeSet::new(),
            has_remembered_leader: false,
        }
    }

    pub(super) fn add_node(&mut self) {
        self.count += 1;
    }

    pub(super) fn remember_leader(&mut self) {
        self.has_remembered_leader = true;
    }

    pub(super) fn bind(&mut self, name: &str) -> Result<(), String> {
        check_free_name(name)?;
        self.bound.insert(name.to_owned());
        Ok(())
    }

    pub(super) fn is_bound(&self, name: &str) -> bool {
        self.bound.contains(name)
    }

    /// Checks targets that may be groups.
    pub(super) fn check_all(&self, targets: &[Target]) -> Result<(), String> {
        let count = self.count;

        for target in targets {
            if *target == Target::Minority && count < 3 {
                return Err(format!(
                    "{count} nodes have no minority: expected at least three nodes"
                ));
            }
            if !target.is_group() {
                self.check_one(target)?;
            }
        }
        Ok(())
    }

    /// Checks a target that must be a single node.
    pub(super) fn check_one(&self, target: &Target) -> Result<(), String> {
        match target {
            Target::Node(id) => self.check_name(id),
            role if role.is_group() => {
                Err(format!("{role} matches several nodes: expected one node"))
            }
            _ => Ok(()),
        }
    }

    fn check_name(&self, name: &NodeId) -> Result<(), String> {
        if name.as_str() == OLD_LEADER {
            if !self.has_remembered_leader {
                let why = "no leader was remembered: expected remember = true in an earlier step";
                return Err(why.to_owned());
            }
        } else if !self.has_id(name) && !self.is_bound(name.as_str()) {
            let mistake =
                pasted::odd_space(name.as_str()).or_else(|| pasted::odd_dash(name.as_str()));
            let remark = mistake.map(|mistake| format!("; the name has {mistake}"));

            return Err(format!(
                "no node is called {name}: expected {}{}",
                self.list_names(),
                remark.unwrap_or_default()
            ));
        }
        Ok(())
    }

    fn has_id(&self, id: &NodeId) -> bool {
        if self.ids.is_empty() {
            id.number()
                .is_some_and(|number| (1..=self.count).contains(&number))
        } else {
            self.ids.contains(id)
        }
    }

    fn list_names(&self) -> String {
        let ids = if self.ids.is_empty() {
            format!("node-1 to node-{}", self.count)
        } else {
            join(&self.ids, ", ")
        };
        let bound: String = self.bound.iter().map(|name| format!("{name}, ")).collect();
        let roles = join(Target::ROLES, ", ");

        format!("{ids}, {bound}{OLD_LEADER}, or {roles}")
    }

    pub(super) fn check_fault(&self, fault: &Fault) -> Result<(), String> {
        match fault {
            Fault::Links { from, to, .. } => self.check_link(from, to),
            Fault::Partition { groups, .. } => {
                for group in groups {
                    self.check_all(group)?;
                }
                check_groups(groups, self.count)
            }
            Fault::Bridge { node: Some(node) } => self.check_one(node),
            Fault::Ring if self.count < 4 => Err("a ring needs at least four nodes".to_owned()),
            Fault::Split { .. } if self.count < 3 => {
                Err("random needs at least three nodes".to_owned())
            }
            Fault::Split { .. } | Fault::Bridge { .. } | Fault::Ring => Ok(()),
            Fault::Isolate { nodes, .. }
            | Fault::Client { nodes, .. }
            | Fault::Pause { nodes }
            | Fault::ClockSkew { nodes, .. }
            | Fault::ClockJump { nodes, .. }
            | Fault::Kill { nodes, .. }
            | Fault::SlowDisk { nodes, .. }
            | Fault::FullDisk { nodes }
            | Fault::FailSync { nodes }
            | Fault::CorruptTail { nodes } => self.check_all(nodes),
        }
    }

    fn check_link(&self, from: &[Target], to: &[Target]) -> Result<(), String> {
        self.check_all(from)?;
        self.check_all(to)?;

        // `random` may be another node at each end, and a group has links among its nodes.
        if let ([one], [other]) = (from, to)
            && one == other
            && *one != Target::Random
            && !one.is_group()
        {
            return Err(format!(
                "there is no link from {one} to itself: expected two nodes"
            ));
        }
        Ok(())
    }

    pub(super) fn check_condition(&self, condition: &Condition) -> Result<(), String> {
        if let Some(key) = &condition.key {
            Key::check_for_url(key)?;
        }

        if *condition == Condition::default() {
            let why =
                "the condition is empty: expected leaders, leads, term, up, equal, lost, key …";
            return Err(why.to_owned());
        }
        self.check_all(&Vec::from_iter(condition.targets().cloned()))?;

        let is_relative = matches!(
            condition.term,
            Some(ExpectedTerm::Same | ExpectedTerm::Above(_))
        );
        if is_relative && !self.has_remembered_leader {
            let why = "no term was remembered: expected remember = true in an earlier step";
            return Err(why.to_owned());
        }

        match &condition.log {
            Some(log) => check_log(condition, log)?,
            None => check_key_and_value(condition)?,
        }
        Ok(())
    }
}

/// Checks that a step can give this name to nodes.
pub(super) fn check_free_name(name: &str) -> Result<(), String> {
    let is_plain_word = matches!(name.parse(), Ok(Target::Node(id)) if id.number().is_none());
    if !is_plain_word || name == OLD_LEADER {
        return Err(format!(
            "expected a word that names no node or role, not {name}"
        ));
    }
    Ok(())
}

fn check_log(condition: &Condition, log: &LogCondition) -> Result<(), &'static str> {
    if condition.key.is_some() || condition.value.is_some() || condition.absent.is_some() {
        return Err("log has its own key and value: check key, value and absent in another step");
    }
    if !log.fits_recording() {
        return Err("log takes a key and a value of at most 40 characters, as JSON");
    }
    Ok(())
}

fn check_key_and_value(condition: &Condition) -> Result<(), &'static str> {
    let has_value = condition.value.is_some();

    if condition.key.is_none() {
        if has_value || condition.absent.is_some() || condition.node.is_some() {
            return Err("expected a key beside node, value and absent");
        }
    } else if has_value && condition.absent == Some(true) {
        return Err("expected a value, or absent = true, not both");
    } else if !has_value && condition.absent.is_none() {
        return Err("a key needs a value, or absent = true");
    }
    Ok(())
}

/// Checks that `groups` can be a partition of a cluster with this many nodes.
fn check_groups(groups: &[Vec<Target>], nodes: usize) -> Result<(), String> {
    let mut named = BTreeSet::new();
    for target in groups.iter().flatten() {
        if *target == Target::All {
            return Err("all leaves no node on the other side: expected fewer nodes".to_owned());
        }
        // Each use of a drawn role, such as `random`, chooses another node.
        if !target.is_drawn() && !named.insert(target) {
            return Err(format!(
                "{target} is named twice: expected each node in one group"
            ));
        }
    }

    let targets = groups.iter().flatten();
    let needed: usize = targets.map(|target| nodes_needed(target, nodes)).sum();
    if needed > nodes {
        return Err(format!(
            "the groups need {needed} nodes, and the cluster has {nodes}"
        ));
    }

    // A single group is cut off from the rest, so there must be a rest.
    if needed == nodes && groups.len() == 1 {
        return Err("these are all nodes: expected some on the other side".to_owned());
    }
    Ok(())
}

/// Returns how many of the cluster's `nodes` a target certainly takes away from the other targets of a partition.
fn nodes_needed(target: &Target, nodes: usize) -> usize {
    match target {
        Target::Minority => nodes.saturating_sub(1) / 2,
        Target::Majority => nodes / 2 + 1,
        // The leader may also be one of the named nodes, so it does not count as another node.
        Target::Leader => 0,
        // So may a node that a step has named, and such a name may stand for no node.
        Target::Node(id) if id.number().is_none() => 0,
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::faults::target::parse_targets;

    fn check(text: &str, nodes: usize) -> Result<(), String> {
        let group = |group: &str| parse_targets(group).expect("names");
        let groups: Vec<Vec<Target>> = text.split('/').map(group).collect();
        check_groups(&groups, nodes)
    }

    #[test]
    fn groups_that_no_nodes_can_fill_are_rejected() {
        for (text, why) in [
            ("all", "no node on the other side"),
            ("node-1 / node-1", "node-1 is named twice"),
            ("leader / leader", "leader is named twice"),
            (
                "majority / majority",
                "the groups need 4 nodes, and the cluster has 3",
            ),
            ("node-1,node-2,node-3", "these are all nodes"),
        ] {
            let error = check(text, 3).expect_err(text);
            assert!(error.contains(why), "{text}: {error}");
        }
        for text in [
            "minority / majority",
            "random / random / random",
            "leader / minority",
            "node-1 / leader",
        ] {
            assert_eq!(check(text, 3), Ok(()), "{text}");
        }
    }
}
