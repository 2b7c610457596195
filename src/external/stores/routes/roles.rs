//! Reads a node's status by a user's routes: its role, its term, and the node that it follows.
//!
//! The last is the hard part, because a program may call its leader by any name. The first rule that applies decides:
//!
//! 1. A leader follows itself.
//! 2. The name is the id, the service or an address of a node, such as `127.0.0.1:7001`.
//! 3. Exactly one node has used the name for itself as the leader. If node-2 has reported the role `leader` with the
//!    leader `f3a9`, then `f3a9` means node-2.
//! 4. The name is a word such as `none`, so the node knows no leader.
//! 5. A follower follows the only node that has lately claimed to lead.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::answer::Answer;
use super::description::Pointer;
use super::{Routes, RoutesClient};
use crate::base::types::{NodeId, Role, Term};
use crate::client::data::RequestError;
use crate::model::wire::data::NodeStatus;

/// The roles that mean "leader", unless the routes list others in `leads`.
const LEADER_WORDS: [&str; 5] = ["leader", "master", "primary", "stateleader", "true"];
/// What programs report in place of a leader's name if they know none.
const NO_LEADER_WORDS: [&str; 7] = ["", "0", "-1", "false", "none", "null", "unknown"];
/// A claim to lead expires after this time, because a dead node cannot withdraw it.
const CLAIM_LIFETIME: Duration = Duration::from_secs(1);

/// Returns the status of a node about which the routes tell nothing.
pub(super) fn without_role(node: &NodeId) -> NodeStatus {
    NodeStatus {
        node_id: node.clone(),
        role: Role::Follower,
        term: 0,
        leader_id: None,
        total_keys: 0,
        keys: None,
        detail: None,
    }
}

impl RoutesClient {
    pub(super) fn read_status(
        &self,
        node: &NodeId,
        answer: &Answer,
    ) -> Result<NodeStatus, RequestError> {
        let stated_role = self.routes.read_role(answer)?;
        let term = self.routes.read_term(answer)?;
        let name = self.read_leader_name(answer);

        // Without a role in its status, a node leads if it names itself as the leader.
        let named_node = name.as_ref().and_then(|name| name.node.as_ref());
        let role = match stated_role {
            Some(role) => role,
            None if named_node == Some(node) => Role::Leader,
            None => Role::Follower,
        };

        let mut leaders = self.leaders.lock();
        Ok(NodeStatus {
            role,
            term,
            leader_id: leaders.observe(node, role, name, Instant::now()),
            ..without_role(node)
        })
    }

    /// Returns `None` if the routes have no `leader`. An answer that omits the field has an empty name.
    fn read_leader_name(&self, answer: &Answer) -> Option<LeaderName> {
        let text = text_at(answer, self.routes.leader.as_ref()?).unwrap_or_default();
        let node = self.transport.named(&text);
        Some(LeaderName { text, node })
    }
}

impl Routes {
    /// Returns `None` if the routes have no `role`.
    fn read_role(&self, answer: &Answer) -> Result<Option<Role>, RequestError> {
        match &self.role {
            // A follower may answer a health check with an error, and still tell its role.
            Some(pointer) => match text_at(answer, pointer) {
                Some(word) => Ok(Some(self.role_of(&word))),
                None => Err(self.missing_field(answer, "role", pointer)),
            },
            None if answer.status.is_success() => Ok(None),
            None => Err(RequestError::UnexpectedResponse(answer.summary())),
        }
    }

    fn role_of(&self, word: &str) -> Role {
        let is_word = |other: &str| other.eq_ignore_ascii_case(word);
        let leads = match &self.leads {
            Some(words) => words.iter().map(String::as_str).any(is_word),
            None => LEADER_WORDS.into_iter().any(is_word),
        };

        if leads {
            Role::Leader
        } else if word.to_lowercase().contains("candidate") {
            Role::Candidate
        } else {
            Role::Follower
        }
    }

    /// Returns 0 if the routes have no `term`.
    fn read_term(&self, answer: &Answer) -> Result<Term, RequestError> {
        let Some(pointer) = &self.term else {
            return Ok(0);
        };

        let term = text_at(answer, pointer).and_then(|text| text.parse().ok());
        term.ok_or_else(|| self.missing_field(answer, "whole number", pointer))
    }

    fn missing_field(&self, answer: &Answer, expected: &str, pointer: &Pointer) -> RequestError {
        RequestError::UnexpectedResponse(format!(
            "{}, with no {expected} at {} ({})",
            answer.summary(),
            pointer.path,
            self.place(pointer.line)
        ))
    }
}

/// Returns a string without its quotes, and any other JSON as it is. The empty pointer also takes a body of plain text.
fn text_at(answer: &Answer, pointer: &Pointer) -> Option<String> {
    match answer.at(&pointer.path) {
        Some(json) => {
            let string = serde_json::from_str(json.as_str());
            Some(string.unwrap_or_else(|_| json.as_str().to_owned()))
        }
        None if pointer.path.is_empty() => Some(answer.text.trim().to_owned()),
        None => None,
    }
}

/// What a status calls the leader.
struct LeaderName {
    text: String,
    /// The node that has this id, service or address.
    node: Option<NodeId>,
}

impl LeaderName {
    fn means_no_leader(&self) -> bool {
        NO_LEADER_WORDS.contains(&self.text.to_lowercase().as_str())
    }
}

/// What the client remembers of the nodes that have reported themselves as leaders.
#[derive(Default)]
pub(super) struct Leaders {
    /// What each node called itself when it last led.
    own_names: BTreeMap<NodeId, String>,
    /// The time of each node's latest status, if it led in that status.
    claims: BTreeMap<NodeId, Instant>,
}

impl Leaders {
    /// Takes the status of `node`, and returns its leader by the rules at the top of this file.
    fn observe(
        &mut self,
        node: &NodeId,
        role: Role,
        name: Option<LeaderName>,
        now: Instant,
    ) -> Option<NodeId> {
        if role == Role::Leader {
            self.note_claim(node, name, now);
            return Some(node.clone());
        }
        self.claims.remove(node);

        if let Some(name) = &name {
            if let Some(leader) = name.node.as_ref().or(self.owner_of(&name.text)) {
                return Some(leader.clone());
            }
            if name.means_no_leader() {
                return None;
            }
        }

        if role != Role::Follower {
            return None;
        }
        self.sole_claimant(now).cloned()
    }

    fn note_claim(&mut self, node: &NodeId, name: Option<LeaderName>, now: Instant) {
        self.claims.insert(node.clone(), now);

        // A leader that calls itself 0 shows that this program counts its nodes from 0.
        match name.filter(|name| name.text == "0" || !name.means_no_leader()) {
            Some(name) => self.own_names.insert(node.clone(), name.text),
            None => self.own_names.remove(node),
        };
    }

    fn owner_of(&self, name: &str) -> Option<&NodeId> {
        let owners = self.own_names.iter().filter(|(_, own)| *own == name);
        exactly_one(owners.map(|(node, _)| node))
    }

    fn sole_claimant(&self, now: Instant) -> Option<&NodeId> {
        let recent = self
            .claims
            .iter()
            .filter(|(_, claimed_at)| now - **claimed_at < CLAIM_LIFETIME);
        exactly_one(recent.map(|(node, _)| node))
    }
}

fn exactly_one<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    match (items.next(), items.next()) {
        (Some(only), None) => Some(only),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Role::{Candidate, Follower, Leader};

    fn name(text: &str) -> Option<LeaderName> {
        let node = (text == "node-2").then(|| NodeId::nth(2));
        let text = text.to_owned();
        Some(LeaderName { text, node })
    }

    #[test]
    fn first_rule_that_applies_names_the_leader() {
        let mut leaders = Leaders::default();
        let start = Instant::now();

        // Each row is a status at a time in seconds, and the leader that it must get.
        for (second, node, role, text, leader) in [
            (0, 3, Follower, "node-2", Some(2)),
            (0, 3, Follower, "0", None),
            (0, 1, Leader, "0", Some(1)),
            (0, 3, Candidate, "0", Some(1)),
            (0, 3, Follower, "None", None),
            (0, 3, Follower, "f3a9", Some(1)),
            (0, 3, Candidate, "f3a9", None),
            // A claim expires, but a name stays.
            (1, 3, Follower, "f3a9", None),
            (1, 3, Follower, "0", Some(1)),
            // Two nodes claim to lead under one name, until one of them steps down.
            (1, 1, Leader, "me", Some(1)),
            (1, 2, Leader, "me", Some(2)),
            (1, 3, Follower, "me", None),
            (1, 1, Follower, "me", Some(2)),
        ] {
            let now = start + Duration::from_secs(second);
            let found = leaders.observe(&NodeId::nth(node), role, name(text), now);

            assert_eq!(found, leader.map(NodeId::nth), "{role} names {text}");
        }
    }
}
