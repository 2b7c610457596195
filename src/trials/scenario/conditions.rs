//! Evaluates the condition of `after`, `given`, `eventually` or `always` once.
//!
//! All entries of a condition must hold. Those about roles, terms and counts need only the observation, and come first.
//! `equal`, `log` and `key` send requests to the nodes. The first entry that does not hold is the result.

use crate::base::event::event_text::{Lang, say};
use crate::base::types::{NodeId, Term};
use crate::base::value::{Key, Value};
use crate::model::faults::target::Target;
use crate::model::wire::data::Consistency;
use crate::trials::harness::cluster_driver::{ClusterDriver, OperationKind, OperationResult};
use crate::trials::harness::cluster_observation::ClusterObservation;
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
        && let Some(difference) = find_difference(observed, driver, keys).await
    {
        return Some(unequal_data(&difference));
    }
    if let Some(unmet) = find_unmet_log(condition, observed, selectors, driver).await {
        return Some(unmet);
    }
    find_unmet_key(condition, observed, selectors, driver).await
}

fn find_unmet_state(
    condition: &ConditionTable,
    observed: &ClusterObservation,
    selectors: &Selectors,
) -> Option<Mismatch> {
    if let Some(expected) = unmet_leader_count(condition, observed) {
        return Some(Mismatch::roles(expected, observed));
    }

    match unmet_role(condition, observed, selectors) {
        Ok(None) => {}
        Ok(Some(expected)) => return Some(Mismatch::roles(expected, observed)),
        Err(why) => return Some(Mismatch::unresolved(why, observed)),
    }

    let remembered = selectors.remembered_leader.as_ref();
    let term_before = remembered.map_or(0, |(_, term)| *term);
    let expected = unmet_term(condition, observed.term(), term_before)
        .or_else(|| unmet_count(condition, observed))?;
    Some(Mismatch::roles(expected, observed))
}

/// Returns what `settled`, `leaders` or `max-leaders` expects in vain.
fn unmet_leader_count(
    condition: &ConditionTable,
    observed: &ClusterObservation,
) -> Option<Narration> {
    if condition.settled && observed.settled_leader().is_none() {
        return Some(Narration::new(|lang| {
            say!(
                lang,
                "one leader that all nodes follow",
                "un seul leader, que tous les nœuds suivent"
            )
        }));
    }

    let leaders = observed.leaders().len();
    if let Some(expected) = condition.leaders.filter(|expected| *expected != leaders) {
        return Some(Narration::new(|lang| {
            say!(lang, "{expected} leading", "{expected} leader(s)")
        }));
    }

    let max = condition.max_leaders.filter(|max| leaders > *max)?;
    Some(Narration::new(|lang| {
        say!(lang, "at most {max} leading", "au plus {max} leader(s)")
    }))
}

/// Returns what `leads` or `not-leading` expects in vain. Fails if no node has a role that they name.
fn unmet_role(
    condition: &ConditionTable,
    observed: &ClusterObservation,
    selectors: &Selectors,
) -> Result<Option<Narration>, String> {
    let leads = |id: &NodeId| {
        observed
            .nodes
            .iter()
            .any(|node| node.id == *id && node.is_leader)
    };

    if let Some(names) = &condition.leads {
        let nodes = selectors.resolve_all(&names.0, observed)?;
        if let Some(node) = nodes.iter().find(|node| !leads(node)) {
            let expected = Narration::new(|lang| say!(lang, "{node} to lead", "{node} est leader"));
            return Ok(Some(expected));
        }
    }

    if let Some(names) = &condition.not_leading {
        let nodes = selectors.resolve_all(&names.0, observed)?;
        if let Some(node) = nodes.iter().find(|node| leads(node)) {
            let expected =
                Narration::new(|lang| say!(lang, "{node} not to lead", "{node} n'est pas leader"));
            return Ok(Some(expected));
        }
    }
    Ok(None)
}

/// Returns what `term` expects in vain. `before` is the remembered term.
fn unmet_term(condition: &ConditionTable, term: Term, before: Term) -> Option<Narration> {
    Some(match condition.term? {
        ExpectedTerm::Number(expected) if term != expected => {
            Narration::new(|lang| say!(lang, "term {expected}", "le terme {expected}"))
        }
        ExpectedTerm::Same if term != before => Narration::new(|lang| {
            say!(
                lang,
                "term {before} as before",
                "le terme {before}, comme avant"
            )
        }),
        ExpectedTerm::Above(rise) if term < before + rise => {
            let least = before + rise;
            Narration::new(|lang| say!(lang, "term {least} or higher", "au moins le terme {least}"))
        }
        _ => return None,
    })
}

/// Returns what `up`, `lost` or `min-lost` expects in vain.
fn unmet_count(condition: &ConditionTable, observed: &ClusterObservation) -> Option<Narration> {
    let up = observed.up().count();
    if let Some(expected) = condition.up.filter(|expected| *expected != up) {
        return Some(Narration::new(|lang| {
            say!(lang, "{expected} nodes up", "{expected} nœuds en marche")
        }));
    }

    if let Some(expected) = condition.lost.filter(|expected| *expected != observed.lost) {
        return Some(Narration::new(|lang| {
            say!(lang, "{expected} lost", "{expected} écriture(s) perdue(s)")
        }));
    }

    let min = condition.min_lost.filter(|min| observed.lost < *min)?;
    Some(Narration::new(|lang| {
        say!(
            lang,
            "at least {min} lost",
            "au moins {min} écriture(s) perdue(s)"
        )
    }))
}

/// Checks `equal`: the running nodes must agree on a leader, and have equal logs. An engine shows no logs, so its nodes
/// must return equal values of `keys` instead.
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

fn unequal_data(difference: &SettleError) -> Mismatch {
    let expected = Narration::new(|lang| {
        say!(
            lang,
            "all running nodes to hold the same data",
            "les mêmes données sur tous les nœuds en marche"
        )
    });
    let seen = Narration::untranslated(&difference.to_string());

    Mismatch {
        is_unobserved: matches!(difference, SettleError::NotObserved(_)),
        ..Mismatch::new(Concern::Roles, expected, seen)
    }
}

/// Reads `key` at each node of `node`, or else at the leader. The first node that fails is the result.
///
/// A follower that refuses the read is left out. So the condition also holds if it names only such followers, although
/// no node has shown the value.
async fn find_unmet_key<D: ClusterDriver>(
    condition: &ConditionTable,
    observed: &ClusterObservation,
    selectors: &Selectors,
    driver: &D,
) -> Option<Mismatch> {
    let key = Key::new(condition.key.as_ref()?);
    let expected = condition.expected_value().map(ToString::to_string);
    let expected = expected.as_deref();

    // If followers answer no read, the leader stands in for the nodes that the condition names.
    let targets = match &condition.node {
        Some(names) if !reads_only_at_leader(driver) => names.0.as_slice(),
        _ => &[Target::Leader],
    };
    let nodes = match selectors.resolve_all(targets, observed) {
        Ok(nodes) => nodes,
        Err(why) => return Some(Mismatch::unresolved(why, observed)),
    };

    for node in &nodes {
        match read(driver, node, &key, observed).await {
            Read::Found(value) => {
                let actual = value.as_ref().map(Value::as_str);
                if actual != expected {
                    return Some(wrong_value(node, key.as_str(), expected, actual));
                }
            }
            Read::RefusedByFollower => {}
            Read::NodeDown => return Some(no_answer(node, key.as_str(), expected)),
            // On a real network, the node may have the value all the same.
            Read::Failed => {
                let mut mismatch = no_answer(node, key.as_str(), expected);
                mismatch.is_unobserved = driver.live().is_some();
                return Some(mismatch);
            }
        }
    }
    None
}

/// What the read of a condition has shown.
enum Read {
    /// `None` if the key does not exist.
    Found(Option<Value>),
    /// Without local reads, a follower need not answer.
    RefusedByFollower,
    NodeDown,
    Failed,
}

/// Reads the node's own replica. If the store offers no such read, this uses its strongest one.
async fn read(
    driver: &impl ClusterDriver,
    node: &NodeId,
    key: &Key,
    observed: &ClusterObservation,
) -> Read {
    if !observed.up().any(|running| running.id == *node) {
        return Read::NodeDown;
    }

    let has_local_reads = !reads_only_at_leader(driver) && !has_linearizable_reads_only(driver);
    if has_local_reads {
        return driver
            .read_local(node, key)
            .await
            .map_or(Read::Failed, Read::Found);
    }

    let strongest = driver
        .store()
        .and_then(|store| store.offered_reads().last());
    let request = OperationKind::Read(*strongest.unwrap_or(&Consistency::Linearizable));
    let is_follower = observed.leader().is_some_and(|leader| leader.id != *node);

    match driver.execute(node, key, &request).await {
        OperationResult::Value(found) => Read::Found(found.map(|(value, _)| value)),
        OperationResult::Refused(_) | OperationResult::Rejected(_) if is_follower => {
            Read::RefusedByFollower
        }
        _ => Read::Failed,
    }
}

/// Whether the routes of a user say that followers answer no read.
pub(super) fn reads_only_at_leader(driver: &impl ClusterDriver) -> bool {
    let weakest = driver
        .store()
        .and_then(|store| store.offered_reads().first());
    driver.subject().is_users_program() && weakest == Some(&Consistency::Leader)
}

/// In a check, this holds for each store that has linearizable reads, because the driver then offers no other level.
pub(super) fn has_linearizable_reads_only(driver: &impl ClusterDriver) -> bool {
    driver
        .store()
        .is_some_and(|store| store.offered_reads() == [Consistency::Linearizable])
}

fn wrong_value(node: &NodeId, key: &str, expected: Option<&str>, actual: Option<&str>) -> Mismatch {
    let what = format!(
        "expected {key} at {node} to be {}, but it is {}",
        expected.unwrap_or("absent"),
        actual.unwrap_or("absent")
    );
    let concern = Concern::Key {
        node: node.clone(),
        key: key.to_owned(),
        absent: expected.is_none(),
    };

    let expected = Narration::new(|lang| describe_value(node, key, expected, lang));
    let seen = Narration::new(|lang| describe_value(node, key, actual, lang));
    Mismatch::new(concern, expected, seen).worded(what)
}

fn no_answer(node: &NodeId, key: &str, expected: Option<&str>) -> Mismatch {
    let what = format!("expected {key} at {node}, which does not answer");
    let expected = Narration::new(|lang| describe_value(node, key, expected, lang));
    let seen = Narration::new(|lang| {
        say!(
            lang,
            "{node} does not answer the read",
            "{node} ne répond pas à la lecture"
        )
    });

    Mismatch {
        unread: Some(node.clone()),
        ..Mismatch::new(Concern::Answer, expected, seen).worded(what)
    }
}

fn describe_value(node: &NodeId, key: &str, value: Option<&str>, lang: Lang) -> String {
    match value {
        Some(value) => say!(
            lang,
            "{node} has {key} = {value}",
            "{node} a {key} = {value}"
        ),
        None => say!(
            lang,
            "{node} has no key {key}",
            "{node} n'a pas la clé {key}"
        ),
    }
}
