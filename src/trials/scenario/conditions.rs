//! Checks the conditions of a scenario.

use crate::base::event::event_text::say;
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::model::faults::target::Target;
use crate::model::wire::data::Consistency;
use crate::trials::harness::cluster_driver::{ClusterDriver, OperationKind, OperationResult};
use crate::trials::harness::cluster_observation::{ClusterObservation, Liveness};
use crate::trials::harness::settle::{SettleError, compare};
use crate::trials::scenario::failure::{Concern, Mismatch};
use crate::trials::scenario::format::{ConditionTable, ExpectedTerm};
use crate::trials::scenario::log_condition::find_unmet_log;
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::selectors::Selectors;

/// Returns what does not hold in `observed`, or `None` if the whole condition holds. `keys` are all keys of the
/// scenario.
pub(super) async fn find_unmet<D: ClusterDriver>(
    condition: &ConditionTable,
    observed: &ClusterObservation,
    selectors: &Selectors,
    driver: &D,
    keys: &[String],
) -> Option<Mismatch> {
    if let Some(unmet) = find_unmet_state(condition, observed, selectors) {
        return Some(unmet);
    }
    if condition.equal
        && let Some(why) = find_difference(observed, driver, keys).await
    {
        let expected = Narration::new(|lang| {
            say!(
                lang,
                "all running nodes to hold the same data",
                "les mêmes données sur tous les nœuds en marche"
            )
        });
        let seen = Narration::untranslated(&why.to_string());
        return Some(Mismatch {
            is_unobserved: matches!(why, SettleError::NotObserved(_)),
            ..Mismatch::new(Concern::Roles, expected, seen)
        });
    }
    if let Some(unmet) = find_unmet_log(condition, observed, selectors, driver).await {
        return Some(unmet);
    }
    find_unmet_key(condition, observed, selectors, driver).await
}

/// An engine shows no logs, so its nodes must return equal values instead.
async fn find_difference<D: ClusterDriver>(
    observed: &ClusterObservation,
    driver: &D,
    keys: &[String],
) -> Option<SettleError> {
    let differs = || SettleError::NotConverged(observed.describe());
    if !observed.agrees_on_leader() || observed.up().next().is_none() {
        return Some(differs());
    }
    if driver.subject().shows_logs() {
        return (!observed.has_equal_logs()).then(differs);
    }
    for key in keys {
        if let Err(difference) = compare(driver, observed, key).await {
            return Some(difference);
        }
    }
    None
}

fn find_unmet_state(
    condition: &ConditionTable,
    observed: &ClusterObservation,
    selectors: &Selectors,
) -> Option<Mismatch> {
    let leaders = observed.leaders().len();
    let unmet = |expected| Some(Mismatch::roles(expected, observed));
    if condition.settled && observed.settled_leader().is_none() {
        return unmet(Narration::new(|lang| {
            say!(
                lang,
                "one leader that all nodes follow",
                "un seul leader, que tous les nœuds suivent"
            )
        }));
    }
    if let Some(expected) = condition.leaders.filter(|expected| *expected != leaders) {
        return unmet(Narration::new(|lang| {
            say!(lang, "{expected} leading", "{expected} leader(s)")
        }));
    }
    if let Some(max) = condition.max_leaders.filter(|max| leaders > *max) {
        return unmet(Narration::new(|lang| {
            say!(lang, "at most {max} leading", "au plus {max} leader(s)")
        }));
    }
    for (names, expected) in [(&condition.leads, true), (&condition.not_leading, false)] {
        let Some(names) = names else { continue };
        let nodes = match selectors.resolve_all(&names.0, observed) {
            Ok(nodes) => nodes,
            Err(why) => return Some(Mismatch::unresolved(why, observed)),
        };
        let leads = |id: &NodeId| {
            observed
                .nodes
                .iter()
                .any(|node| node.id == *id && node.is_leader)
        };
        if let Some(other) = nodes.iter().find(|id| leads(id) != expected) {
            return unmet(if expected {
                Narration::new(|lang| say!(lang, "{other} to lead", "{other} est leader"))
            } else {
                Narration::new(|lang| say!(lang, "{other} not to lead", "{other} n'est pas leader"))
            });
        }
    }
    let before = selectors
        .remembered_leader
        .as_ref()
        .map_or(0, |(_, term)| *term);
    let term = observed.term();
    match condition.term {
        Some(ExpectedTerm::Number(expected)) if term != expected => {
            return unmet(Narration::new(|lang| {
                say!(lang, "term {expected}", "le terme {expected}")
            }));
        }
        Some(ExpectedTerm::Same) if term != before => {
            return unmet(Narration::new(|lang| {
                say!(
                    lang,
                    "term {before} as before",
                    "le terme {before}, comme avant"
                )
            }));
        }
        Some(ExpectedTerm::Above(rise)) if term < before + rise => {
            let least = before + rise;
            return unmet(Narration::new(|lang| {
                say!(lang, "term {least} or higher", "au moins le terme {least}")
            }));
        }
        _ => {}
    }
    let up = observed.up().count();
    if let Some(expected) = condition.up.filter(|expected| *expected != up) {
        return unmet(Narration::new(|lang| {
            say!(lang, "{expected} nodes up", "{expected} nœuds en marche")
        }));
    }
    if let Some(expected) = condition.lost.filter(|expected| *expected != observed.lost) {
        return unmet(Narration::new(|lang| {
            say!(lang, "{expected} lost", "{expected} écriture(s) perdue(s)")
        }));
    }
    if let Some(min) = condition.min_lost.filter(|min| observed.lost < *min) {
        return unmet(Narration::new(|lang| {
            say!(
                lang,
                "at least {min} lost",
                "au moins {min} écriture(s) perdue(s)"
            )
        }));
    }
    None
}

async fn find_unmet_key<D: ClusterDriver>(
    condition: &ConditionTable,
    observed: &ClusterObservation,
    selectors: &Selectors,
    driver: &D,
) -> Option<Mismatch> {
    let name = condition.key.as_ref()?;
    let key = Key::new(name);
    let at_leader = reads_only_at_leader(driver);
    let targets = (condition.node.as_ref())
        .filter(|_| !at_leader)
        .map_or(vec![Target::Leader], |node| node.0.clone());
    let nodes = match selectors.resolve_all(&targets, observed) {
        Ok(nodes) => nodes,
        Err(why) => return Some(Mismatch::unresolved(why, observed)),
    };
    let expected = condition.value.as_ref().map(ToString::to_string);
    for node in nodes {
        let is_up = observed
            .nodes
            .iter()
            .any(|observed| observed.id == node && observed.state == Liveness::Up);
        let actual = match is_up {
            true if at_leader || has_linearizable_reads_only(driver) => {
                let offered = driver.store().and_then(|it| it.offered_reads().last());
                let read = OperationKind::Read(*offered.unwrap_or(&Consistency::Linearizable));
                let is_follower = observed.leader().is_some_and(|leader| leader.id != node);
                match driver.execute(&node, &key, &read).await {
                    OperationResult::Value(found) => Ok(found.map(|(value, _)| value)),
                    OperationResult::Refused(_) | OperationResult::Rejected(_) if is_follower => {
                        continue;
                    }
                    _ => Err(()),
                }
            }
            true => driver.read_local(&node, &key).await,
            false => Err(()),
        };
        let actual = actual.map(|found| found.map(|value| value.as_str().to_owned()));
        if actual.as_ref() != Ok(&expected) {
            return Some(Mismatch {
                is_unobserved: is_up && actual.is_err() && driver.live().is_some(),
                unread: actual.is_err().then(|| node.clone()),
                ..wrong_value(node, name, expected.as_deref(), actual)
            });
        }
    }
    None
}

/// Whether the routes of a user say that followers answer no read.
pub(super) fn reads_only_at_leader(driver: &impl ClusterDriver) -> bool {
    let weakest = driver.store().and_then(|it| it.offered_reads().first());
    driver.subject().is_users_program() && weakest == Some(&Consistency::Leader)
}

pub(super) fn has_linearizable_reads_only(driver: &impl ClusterDriver) -> bool {
    driver
        .store()
        .is_some_and(|store| store.offered_reads() == [Consistency::Linearizable])
}

fn wrong_value(
    node: NodeId,
    key: &str,
    expected: Option<&str>,
    actual: Result<Option<String>, ()>,
) -> Mismatch {
    let what = match &actual {
        Err(()) => format!("expected {key} at {node}, which does not answer"),
        Ok(actual) => format!(
            "expected {key} at {node} to be {}, but it is {}",
            expected.unwrap_or("absent"),
            actual.as_deref().unwrap_or("absent")
        ),
    };
    let state = |value: Option<&str>| match value {
        Some(value) => Narration::new(|lang| {
            say!(
                lang,
                "{node} has {key} = {value}",
                "{node} a {key} = {value}"
            )
        }),
        None => Narration::new(|lang| {
            say!(
                lang,
                "{node} has no key {key}",
                "{node} n'a pas la clé {key}"
            )
        }),
    };
    let (concern, seen) = match actual {
        Err(()) => (
            Concern::Answer,
            Narration::new(|lang| {
                say!(
                    lang,
                    "{node} does not answer the read",
                    "{node} ne répond pas à la lecture"
                )
            }),
        ),
        Ok(actual) => (
            Concern::Key {
                node: node.clone(),
                key: key.to_owned(),
                absent: expected.is_none(),
            },
            state(actual.as_deref()),
        ),
    };
    Mismatch::new(concern, state(expected), seen).worded(what)
}
