//! Reads a status by a user's routes.
//!
//! Programs name their leader by an id, a number or an address of their own. So the client learns each name from the
//! leader itself. Where a follower names none that is known, it counts as following the only node that claims to lead.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::RoutesClient;
use super::answer::Answer;
use super::description::Lined;
use crate::base::sync::Mutex;
use crate::base::types::{NodeId, Role};
use crate::client::data::RequestError;
use crate::model::wire::data::NodeStatus;

const LEADER_WORDS: [&str; 5] = ["leader", "master", "primary", "stateleader", "true"];
const NO_LEADER: [&str; 7] = ["", "0", "-1", "false", "none", "null", "unknown"];
/// A dead node withdraws no claim.
const CLAIM_TIME: Duration = Duration::from_secs(1);

/// For each node: the name under which it last led, and when it claimed to lead, if it still does.
#[derive(Default)]
pub(super) struct Roles(Mutex<BTreeMap<NodeId, Claim>>);

#[derive(Default)]
struct Claim {
    name: Option<String>,
    at: Option<Instant>,
}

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

/// Returns a string without its quotes, and any other JSON as it is. The empty pointer also takes a body of plain text.
fn word(answer: &Answer, pointer: &Lined<String>) -> Option<String> {
    match answer.at(&pointer.it, "") {
        Some(found) => {
            Some(serde_json::from_str(found.as_str()).unwrap_or_else(|_| found.as_str().to_owned()))
        }
        None => pointer.it.is_empty().then(|| answer.text.trim().to_owned()),
    }
}

impl RoutesClient {
    pub(super) fn read_status(
        &self,
        node: &NodeId,
        answer: &Answer,
    ) -> Result<NodeStatus, RequestError> {
        let routes = &self.routes;
        let unexpected = |defect: String| {
            RequestError::UnexpectedResponse(answer.answered(&answer.quoted()) + &defect)
        };
        let lacks = |what: &str, pointer: &Lined<String>| {
            unexpected(format!(
                ", with no {what} at {} ({})",
                pointer.it,
                routes.place(pointer.line)
            ))
        };
        // A follower may answer a check of its health with an error, and still tell its role.
        let role = routes
            .role
            .as_ref()
            .map(|it| word(answer, it).ok_or_else(|| lacks("role", it)))
            .transpose()?;
        if role.is_none() && !answer.status.is_success() {
            return Err(unexpected(String::new()));
        }
        let term = |pointer| {
            let term = word(answer, pointer).and_then(|it| it.parse().ok());
            term.ok_or_else(|| lacks("whole number", pointer))
        };
        let term = routes.term.as_ref().map(term).transpose()?.unwrap_or(0);
        let name = routes
            .leader
            .as_ref()
            .map(|it| word(answer, it).unwrap_or_default());
        let role = match (&role, &name) {
            (Some(word), _) => self.role(word),
            (None, Some(name)) if self.transport.named(name).as_ref() == Some(node) => Role::Leader,
            (None, _) => Role::Follower,
        };
        Ok(NodeStatus {
            role,
            term,
            leader_id: self.leader(node, role, name),
            ..without_role(node)
        })
    }

    fn role(&self, word: &str) -> Role {
        let is_word = |other: &str| other.eq_ignore_ascii_case(word);
        let leads = match &self.routes.leads {
            Some(words) => words.iter().any(|it| is_word(it)),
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

    /// `name` is that of the leader in the status of `node`; `None` if the routes do not say where that is.
    fn leader(&self, node: &NodeId, role: Role, name: Option<String>) -> Option<NodeId> {
        let mut claims = self.roles.0.lock();
        let is_none = |name: &str| NO_LEADER.contains(&&*name.to_lowercase());
        let own = claims.entry(node.clone()).or_default();
        own.at = (role == Role::Leader).then(Instant::now);
        if role == Role::Leader {
            // The number 0 may be an id.
            own.name = name.filter(|name| name == "0" || !is_none(name));
            return Some(node.clone());
        }
        if let Some(name) = &name {
            let mut learned = claims
                .iter()
                .filter(|(_, it)| it.name.as_ref() == Some(name));
            let learned = learned.next().filter(|_| learned.next().is_none());
            let known = self
                .transport
                .named(name)
                .or(learned.map(|(id, _)| id.clone()));
            if known.is_some() || is_none(name) {
                return known;
            }
        }
        let mut leaders = claims
            .iter()
            .filter(|(_, it)| it.at.is_some_and(|at| at.elapsed() < CLAIM_TIME));
        let only = leaders
            .next()
            .filter(|_| leaders.next().is_none() && role == Role::Follower);
        only.map(|(id, _)| id.clone())
    }
}
