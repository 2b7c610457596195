//! Why a step failed: what it expected and what it saw, in English and French.

use std::collections::BTreeMap;

use crate::base::event::event_text::{Lang, say};
use crate::base::types::NodeId;
use crate::check::history::{Call, Completion};
use crate::model::plan::Micros;
use crate::trials::chaos::verdict::BrokenPromise;
use crate::trials::harness::cluster_driver::OperationResult;
use crate::trials::harness::cluster_observation::{ClusterObservation, Liveness, NodeObservation};
use crate::trials::harness::recorded_run::{RecordedOperation, RecordedRun};
use crate::trials::scenario::format::ExpectedReply;
use crate::trials::scenario::script::Narration;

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
    pub(crate) cause: Option<Narration>,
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

fn cause_in_terms(observed: &ClusterObservation) -> Option<Narration> {
    if observed.lacks_terms {
        return None;
    }
    let Some(leader) = observed.leader() else {
        let is_idle = |node: &NodeObservation| {
            node.state == Liveness::Up && node.term == 0 && node.leader.is_none()
        };
        return observed.nodes.iter().all(is_idle).then(|| {
            Narration::new(|lang| say!(lang, "All nodes are still in term 0. First let a node begin an election when it has heard no leader for a while.", "Tous les nœuds sont encore au terme 0. Faites d'abord lancer une élection par un nœud qui n'entend plus de leader."))
        });
    };
    let is_ahead = |node: &&NodeObservation| {
        node.leader.as_ref() == Some(&leader.id) && node.term > leader.term
    };
    let (follower, leader) = (&observed.up().find(is_ahead)?.id, &leader.id);
    Some(Narration::new(|lang| {
        say!(
            lang,
            "{follower} has a higher term than its leader {leader}, and probably ignores its heartbeats. Raise the term only \
        to become leader, or let a leader that learns of a higher term take it over.",
            "{follower} a un terme plus élevé que son leader {leader}, et ignore sans doute ses heartbeats. N'augmentez le terme \
        que pour devenir leader, ou faites adopter au leader tout terme plus élevé qu'il apprend."
        )
    }))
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
            expected,
            seen,
        }
    }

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

    pub(super) fn worded(self, what: String) -> Mismatch {
        Mismatch { what, ..self }
    }

    pub(super) fn unobserved(self) -> Mismatch {
        Mismatch {
            is_unobserved: true,
            ..self
        }
    }

    pub(super) fn roles(expected: Narration, observed: &ClusterObservation) -> Mismatch {
        let what = format!("expected {}, but {}", expected.english, observed.describe());
        let roles: Vec<Narration> = (observed.nodes.iter())
            .map(|node| role(node, observed.lacks_terms))
            .collect();
        Mismatch {
            cause: cause_in_terms(observed),
            ..Mismatch::new(Concern::Roles, expected, Narration::join(&roles, ", ")).worded(what)
        }
    }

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
        let limit = Narration::new(|lang| say!(lang, "within {within} s", "en {within} s au plus"));
        Mismatch {
            is_timeout: true,
            what: format!("not within {within} s: {}", self.what),
            expected: Narration::join(&[self.expected, limit], ", "),
            ..self
        }
    }

    /// Lists the operations that show a violation, if there are any.
    pub(super) fn history(
        run: &RecordedRun,
        broken: &BrokenPromise,
        asked: &BTreeMap<usize, NodeId>,
    ) -> Option<Mismatch> {
        let all = || run.operations.iter();
        let mut cited: Vec<_> = all()
            .filter(|it| broken.events.contains(&it.invoked))
            .collect();
        if cited.is_empty() {
            let has_value = |it: &&RecordedOperation| matches!(&it.end, Completion::Ok(Some(value)) if &**value != "null");
            cited.push(
                all()
                    .filter(has_value)
                    .find(|read| all().all(|it| it.is_rejected || !is_source(it, read)))?,
            );
        }
        let lost = cited.len();
        // The last lost write is nearest to the fault. Only the final read of its key shows the loss.
        if broken.is_loss() {
            let write = *cited.iter().max_by_key(|it| it.returned)?;
            let read = all().find(|it| it.is_final && it.key == write.key && it.is_answered());
            cited = [write].into_iter().chain(read).collect();
        }
        // The history leaves refused writes out, although one of them may be the source of a value.
        let shown = all().filter(|it| {
            cited
                .iter()
                .any(|other| other.invoked == it.invoked || is_source(it, other))
        });
        let mut shown: Vec<Narration> = shown
            .map(|it| match operation(run, it, asked.get(&it.invoked)) {
                text if it.is_final => Narration::join(
                    &[
                        Narration::new(|lang| say!(lang, "in the end,", "à la fin,")),
                        text,
                    ],
                    " ",
                ),
                text => text,
            })
            .collect();
        // The wrong answer comes last.
        shown.drain(..shown.len().saturating_sub(8));
        if matches!(cited[..], [only] if matches!(only.call, Call::Write(_) | Call::Delete)) {
            shown.push(Narration::new(|lang| {
                say!(
                    lang,
                    "in the end, that is undone",
                    "à la fin, cela est annulé"
                )
            }));
        }
        let mut seen = Narration::join(&shown, "; ");
        if broken.is_loss() && lost > 1 {
            let count = Narration::new(|lang| {
                say!(
                    lang,
                    "{lost} acknowledged writes are lost. For example:",
                    "{lost} écritures confirmées sont perdues. Par exemple :"
                )
            });
            seen = Narration::join(&[count, seen], " ");
        }
        let expected = Narration::new(|lang| {
            say!(
                lang,
                "each read to return the latest acknowledged write, and never a refused one",
                "chaque lecture renvoie la dernière écriture confirmée, et jamais une écriture refusée"
            )
        });
        Some(Mismatch::new(Concern::History, expected, seen))
    }
}

fn is_source(write: &RecordedOperation, read: &RecordedOperation) -> bool {
    write.key == read.key
        && matches!((&write.call, &read.end), (Call::Write(written), Completion::Ok(Some(seen))) if written == seen)
}

fn role(node: &NodeObservation, lacks_terms: bool) -> Narration {
    let NodeObservation { id, term, .. } = node;
    match (node.state, &node.leader) {
        (Liveness::Dead | Liveness::Crashed, _) => {
            Narration::new(|lang| say!(lang, "{id} is dead", "{id} est arrêté"))
        }
        (Liveness::Unresponsive, _) => Narration::new(|lang| {
            say!(lang, "{id} gives no status", "{id} ne donne pas son statut")
        }),
        _ if node.is_leader && lacks_terms => {
            Narration::new(|lang| say!(lang, "{id} leads", "{id} est leader"))
        }
        (_, Some(leader)) if lacks_terms => {
            Narration::new(|lang| say!(lang, "{id} follows {leader}", "{id} suit {leader}"))
        }
        _ if lacks_terms => {
            Narration::new(|lang| say!(lang, "{id} has no leader", "{id} n'a pas de leader"))
        }
        _ if node.is_leader => Narration::new(|lang| {
            say!(
                lang,
                "{id} leads term {term}",
                "{id} est leader du terme {term}"
            )
        }),
        (_, Some(leader)) => Narration::new(|lang| {
            say!(
                lang,
                "{id} follows {leader} in term {term}",
                "{id} suit {leader} au terme {term}"
            )
        }),
        (_, None) => Narration::new(|lang| {
            say!(
                lang,
                "{id} has no leader in term {term}",
                "{id} n'a pas de leader au terme {term}"
            )
        }),
    }
}

fn operation(run: &RecordedRun, operation: &RecordedOperation, node: Option<&NodeId>) -> Narration {
    let key = &run.keys[operation.key];
    let call = match &operation.call {
        Call::Read => format!("GET {key}"),
        Call::Delete => format!("DELETE {key}"),
        Call::Write(value) | Call::Cas(_, value) | Call::Append(value) | Call::Add(value) => {
            format!("PUT {key} = {value}")
        }
    };
    let [from, to] = [operation.invoked_at, operation.returned_at].map(|at| at as f64 / 1e6);
    let node = node.map(|node| format!("{node}, ")).unwrap_or_default();
    let call = format!("{call} ({node}{from:.3}–{to:.3} s)");
    match &operation.end {
        Completion::Ok(Some(value)) if &**value == "null" => {
            Narration::new(|lang| say!(lang, "{call} found no key", "{call} n'a pas trouvé la clé"))
        }
        Completion::Ok(Some(value)) => {
            Narration::new(|lang| say!(lang, "{call} returned {value}", "{call} a renvoyé {value}"))
        }
        Completion::Ok(None) => {
            Narration::new(|lang| say!(lang, "{call} was acknowledged", "{call} a été confirmé"))
        }
        Completion::Fail => {
            Narration::new(|lang| say!(lang, "{call} was refused", "{call} a été refusé"))
        }
        Completion::Unknown => Narration::new(|lang| {
            say!(
                lang,
                "{call} has an unknown outcome",
                "{call} a un résultat inconnu"
            )
        }),
    }
}

pub(super) fn describe_result(result: &OperationResult) -> Narration {
    match result {
        OperationResult::Value(Some((value, _))) => Narration::untranslated(value.as_str()),
        OperationResult::Value(None) | OperationResult::NotFound => {
            Narration::new(|lang| say!(lang, "404, no such key", "404, clé absente"))
        }
        OperationResult::Applied(_) => Narration::new(|lang| say!(lang, "done", "confirmé")),
        OperationResult::PreconditionFailed => Narration::new(|lang| {
            say!(
                lang,
                "unmet, the key has another value",
                "la clé a une autre valeur"
            )
        }),
        OperationResult::NotLeader(_) => {
            Narration::new(|lang| say!(lang, "not the leader", "pas le leader"))
        }
        OperationResult::Refused(why) | OperationResult::Rejected(why) => {
            Narration::new(|lang| say!(lang, "refused, {why}", "refusé, {why}"))
        }
        OperationResult::Unreachable => {
            Narration::new(|lang| say!(lang, "unreachable", "injoignable"))
        }
        OperationResult::Unknown(why) => {
            Narration::new(|lang| say!(lang, "outcome unknown, {why}", "résultat inconnu, {why}"))
        }
    }
}

pub(super) fn describe_expected(replies: &[ExpectedReply]) -> Narration {
    let describe = |reply: &ExpectedReply| match reply {
        ExpectedReply::Applied => Narration::new(|lang| say!(lang, "done", "confirmé")),
        ExpectedReply::NotFound => Narration::new(|lang| say!(lang, "404", "404")),
        ExpectedReply::PreconditionFailed => {
            Narration::new(|lang| say!(lang, "unmet", "condition non remplie"))
        }
        ExpectedReply::NotLeader => {
            Narration::new(|lang| say!(lang, "not-leader", "pas le leader"))
        }
        ExpectedReply::Refused => Narration::new(|lang| say!(lang, "refused", "refusé")),
        ExpectedReply::Unreachable => {
            Narration::new(|lang| say!(lang, "unreachable", "injoignable"))
        }
        ExpectedReply::Unknown => Narration::new(|lang| say!(lang, "unknown", "résultat inconnu")),
        ExpectedReply::Value(value) => Narration::new(|lang| say!(lang, "{value}", "{value}")),
    };
    let parts: Vec<Narration> = replies
        .iter()
        .flat_map(|reply| {
            [
                Narration::new(|lang| say!(lang, "or", "ou")),
                describe(reply),
            ]
        })
        .skip(1)
        .collect();
    Narration::join(&parts, " ")
}
