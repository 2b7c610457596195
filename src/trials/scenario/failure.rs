//! Why a step failed: what it expected and what it saw, in English and French.
//!
//! A [`Mismatch`] is the difference between the two. Its flags say how far it counts against the nodes: the player may
//! retry, and the verdict may be unknown. A [`Failure`] is the mismatch that has ended a run, with its context.

use crate::base::event::event_text::{Lang, say};
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::model::plan::Micros;
use crate::trials::harness::cluster_driver::OperationResult;
use crate::trials::harness::cluster_observation::{ClusterObservation, Liveness, NodeObservation};
use crate::trials::scenario::format::ExpectedReply;
use crate::trials::scenario::narration::Narration;

#[derive(Debug, Clone)]
pub(crate) struct Failure {
    /// The line of the step, or 0 if the history is wrong.
    pub(crate) line: usize,
    /// What the steps of the section said, up to the one that failed.
    pub(crate) done: Vec<Narration>,
    pub(crate) hint: Option<Narration>,
    pub(crate) mismatch: Mismatch,
    /// When the last fault or operation began, since the start of the run.
    pub(crate) since: Micros,
    /// No late message can have caused it, such as two leaders of one term.
    pub(crate) is_final: bool,
}

/// The texts quote what nodes answered, and are not escaped.
#[derive(Debug, Clone)]
pub(crate) struct Mismatch {
    pub(crate) concern: Concern,
    pub(crate) expected: Narration,
    pub(crate) seen: Narration,
    /// Both in one English line.
    pub(crate) what: String,
    /// What was expected may only have been late.
    pub(crate) is_timeout: bool,
    /// The nodes were not in the state that `given` names, so the step could show nothing.
    pub(super) is_missed: bool,
    /// A status or a read failed, so what was expected may be true. Only a check demands those answers.
    pub(super) is_unobserved: bool,
    /// The node that gave no value for the key of a condition.
    pub(super) unread: Option<NodeId>,
    /// A cause that the roles show, and that the hint of the step would miss.
    pub(crate) cause: Option<RoleCause>,
    pub(super) basis: Basis,
    /// What the nodes did, if this mismatch takes the blame off them because the machine was overloaded.
    pub(crate) excused: Option<Box<Mismatch>>,
}

/// A common mistake in a student's election that the terms show.
#[derive(Debug, Clone)]
pub(crate) enum RoleCause {
    /// No node has left term 0.
    NoElection,
    FollowerAhead {
        follower: NodeId,
        leader: NodeId,
    },
}

/// The reads and writes whose responses a mismatch rests on.
#[derive(Debug, Clone)]
pub(super) enum Basis {
    Nothing,
    /// The last request for this key at this node.
    LastRequest {
        node: String,
        key: Key,
    },
    /// The last read of this key at each node.
    LastReads(Key),
    /// Operations of the history, by the numbers of their invocations.
    Operations(Vec<usize>),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Concern {
    /// Roles, terms, or the number of running nodes.
    Roles,
    /// A node has the wrong value of a key, or has a key that should be `absent`.
    Key {
        node: NodeId,
        key: String,
        absent: bool,
    },
    /// The answer to a request.
    Answer,
    /// The program of this node ended by itself.
    Crash(NodeId),
    /// What the clients saw over the whole run.
    History,
    /// The player could not do the step, which says nothing about the nodes.
    Harness,
}

impl From<String> for Mismatch {
    fn from(why: String) -> Mismatch {
        Mismatch::of_harness(Narration::untranslated(&why))
    }
}

impl Mismatch {
    pub(super) fn new(concern: Concern, expected: Narration, seen: Narration) -> Mismatch {
        Mismatch {
            what: format!("expected {}, but {}", expected.english, seen.english),
            concern,
            is_timeout: false,
            is_missed: false,
            is_unobserved: false,
            unread: None,
            cause: None,
            basis: Basis::Nothing,
            excused: None,
            expected,
            seen,
        }
    }

    /// Returns a failure of the player, which says nothing about the nodes.
    pub(super) fn of_harness(why: Narration) -> Mismatch {
        let expected = Narration::new(|lang| {
            say!(
                lang,
                "a step that can be run",
                "une étape qui peut être jouée"
            )
        });
        Mismatch::new(Concern::Harness, expected, why.clone()).worded(why.english)
    }

    /// Returns the mismatch in one line. In French, that line has only what was seen.
    pub(super) fn summary(&self, lang: Lang) -> String {
        match lang {
            Lang::En => self.what.clone(),
            Lang::Fr => self.seen.text(lang).to_owned(),
        }
    }

    /// Replaces the English line.
    pub(super) fn worded(self, what: String) -> Mismatch {
        Mismatch { what, ..self }
    }

    /// Says that the mismatch rests on the last response of `node` about `key`.
    pub(super) fn of_request(self, node: &str, key: &Key) -> Mismatch {
        let basis = Basis::LastRequest {
            node: node.to_owned(),
            key: key.clone(),
        };
        Mismatch { basis, ..self }
    }

    pub(super) fn unobserved(self) -> Mismatch {
        Mismatch {
            is_unobserved: true,
            ..self
        }
    }

    /// Returns a mismatch that lists the role of each node as what was seen.
    pub(super) fn roles(expected: Narration, observed: &ClusterObservation) -> Mismatch {
        let what = format!("expected {}, but {}", expected.english, observed.describe());
        let roles: Vec<Narration> = observed
            .nodes
            .iter()
            .map(|node| Narration::new(|lang| describe_role(node, observed, lang)))
            .collect();
        Mismatch {
            cause: cause_in_terms(observed),
            ..Mismatch::new(Concern::Roles, expected, Narration::join(&roles, ", ")).worded(what)
        }
    }

    /// Returns the mismatch of a target that selects no node.
    pub(super) fn unresolved(why: String, observed: &ClusterObservation) -> Mismatch {
        let expected = Narration::new(|lang| {
            say!(
                lang,
                "a node in each role that the step names",
                "un nœud pour chaque rôle que l'étape nomme"
            )
        });
        Mismatch::roles(expected, observed).worded(why)
    }

    pub(super) fn after_waiting(self, within: Micros) -> Mismatch {
        let within = within as f64 / 1e6;
        let limit =
            Narration::new(|lang| say!(lang, "within {within} s", "en {within} s au plus", within));
        Mismatch {
            is_timeout: true,
            what: format!("not within {within} s: {}", self.what),
            expected: Narration::join(&[self.expected, limit], ", "),
            ..self
        }
    }
}

fn cause_in_terms(observed: &ClusterObservation) -> Option<RoleCause> {
    if observed.lacks_terms {
        return None;
    }

    match observed.leader() {
        Some(leader) => follower_is_ahead(observed, leader),
        None => no_election_began(observed).then_some(RoleCause::NoElection),
    }
}

fn no_election_began(observed: &ClusterObservation) -> bool {
    let is_idle = |node: &NodeObservation| {
        node.state == Liveness::Up && node.term == 0 && node.leader.is_none()
    };

    observed.nodes.iter().all(is_idle)
}

fn follower_is_ahead(observed: &ClusterObservation, leader: &NodeObservation) -> Option<RoleCause> {
    let is_ahead = |node: &&NodeObservation| {
        node.leader.as_ref() == Some(&leader.id) && node.term > leader.term
    };

    Some(RoleCause::FollowerAhead {
        follower: observed.up().find(is_ahead)?.id.clone(),
        leader: leader.id.clone(),
    })
}

fn describe_role(node: &NodeObservation, observed: &ClusterObservation, lang: Lang) -> String {
    let NodeObservation { id, term, .. } = node;
    match node.state {
        Liveness::Dead => return say!(lang, "{id} is killed", "{id} a été tué"),
        Liveness::Crashed => return say!(lang, "{id} is down", "{id} est en panne"),
        Liveness::Unresponsive => {
            return say!(lang, "{id} gives no status", "{id} ne donne pas son statut");
        }
        Liveness::Up => {}
    }

    let role = match &node.leader {
        _ if node.is_leader => say!(lang, "{id} leads", "{id} est leader"),
        Some(leader) => say!(lang, "{id} follows {leader}", "{id} suit {leader}"),
        None => say!(lang, "{id} has no leader", "{id} n'a pas de leader"),
    };
    if observed.lacks_terms {
        role
    } else if node.is_leader {
        say!(lang, "{role} term {term}", "{role} du terme {term}")
    } else {
        say!(lang, "{role} in term {term}", "{role} au terme {term}")
    }
}

pub(super) fn describe_result(result: &OperationResult) -> Narration {
    Narration::new(|lang| match result {
        OperationResult::Value(Some((value, _))) => value.as_str().to_owned(),
        OperationResult::Value(None) | OperationResult::NotFound => {
            say!(lang, "404, no such key", "404, clé absente")
        }
        OperationResult::Applied(_) => say!(lang, "done", "confirmé"),
        OperationResult::PreconditionFailed => say!(
            lang,
            "unmet, the key has another value",
            "la clé a une autre valeur"
        ),
        OperationResult::NotLeader(_) => say!(lang, "not the leader", "pas le leader"),
        OperationResult::Refused(why) | OperationResult::Rejected(why) => {
            say!(lang, "refused, {why}", "refusé, {why}")
        }
        OperationResult::Unreachable => say!(lang, "unreachable", "injoignable"),
        OperationResult::Unknown(why) => {
            say!(lang, "outcome unknown, {why}", "résultat inconnu, {why}")
        }
    })
}

/// Returns a text such as `done or refused`.
pub(super) fn describe_expected(replies: &[ExpectedReply]) -> Narration {
    Narration::new(|lang| {
        let alternatives = Vec::from_iter(replies.iter().map(|reply| describe_reply(reply, lang)));
        alternatives.join(&say!(lang, " or ", " ou "))
    })
}

fn describe_reply(reply: &ExpectedReply, lang: Lang) -> String {
    match reply {
        ExpectedReply::Applied => say!(lang, "done", "confirmé"),
        ExpectedReply::NotFound => "404".to_owned(),
        ExpectedReply::PreconditionFailed => say!(lang, "unmet", "condition non remplie"),
        ExpectedReply::NotLeader => say!(lang, "not-leader", "pas le leader"),
        ExpectedReply::Refused => say!(lang, "refused", "refusé"),
        ExpectedReply::Unreachable => say!(lang, "unreachable", "injoignable"),
        ExpectedReply::Unknown => say!(lang, "unknown", "résultat inconnu"),
        ExpectedReply::Value(value) => value.to_string(),
    }
}
