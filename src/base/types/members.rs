//! The members of a cluster: voters, and learners that do not vote yet.

use serde::{Deserialize, Serialize};

use crate::base::types::NodeId;

/// The members of a cluster at one position of the log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// Members whose votes and copies count, in order of their ids.
    pub voters: Vec<NodeId>,
    /// Members that receive all entries but do not count yet (Ongaro's dissertation, §4.2.1), in order of their ids.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub learners: Vec<NodeId>,
}

impl Members {
    pub fn new(mut voters: Vec<NodeId>) -> Members {
        voters.sort();
        Members {
            voters,
            learners: Vec::new(),
        }
    }

    /// Returns how many voters form a majority.
    pub fn majority(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    #[inline]
    pub fn is_voter(&self, id: &NodeId) -> bool {
        self.voters.contains(id)
    }

    pub fn contains(&self, id: &NodeId) -> bool {
        self.is_voter(id) || self.learners.contains(id)
    }

    /// Returns all members, voters first.
    pub fn iter(&self) -> impl Iterator<Item = &NodeId> {
        self.voters.iter().chain(&self.learners)
    }

    /// Returns the members with `id` as a learner.
    pub fn with_learner(&self, id: &NodeId) -> Members {
        let mut members = self.without(id);
        members.learners.push(id.clone());
        members.learners.sort();
        members
    }

    /// Returns the members with `id` as a voter.
    pub(crate) fn with_voter(&self, id: &NodeId) -> Members {
        let mut members = self.without(id);
        members.voters.push(id.clone());
        members.voters.sort();
        members
    }

    pub fn without(&self, id: &NodeId) -> Members {
        let others = |ids: &[NodeId]| ids.iter().filter(|other| *other != id).cloned().collect();
        Members {
            voters: others(&self.voters),
            learners: others(&self.learners),
        }
    }

    /// Replaces a member known only by its address by its real `id`. If `id` is a member already, it was listed twice,
    /// and the address is removed.
    pub fn rename(&mut self, address: &NodeId, id: &NodeId) {
        if self.is_voter(address) {
            *self = match self.contains(id) {
                true => self.without(address),
                false => self.without(address).with_voter(id),
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn majority_is_more_than_half_of_the_voters_without_learners() {
        let members = Members::new((1..=4).map(NodeId::nth).collect());
        assert_eq!(members.majority(), 3);
        let members = members.with_learner(&NodeId::nth(5));
        assert_eq!(members.majority(), 3);
        assert_eq!(members.with_voter(&NodeId::nth(5)).majority(), 3);
        assert_eq!(members.without(&NodeId::nth(1)).majority(), 2);
    }
}
