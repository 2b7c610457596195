//! Evaluates the condition of `after`, `given`, `eventually` or `always` once.
//!
//! Each entry is true, false or unobserved, and false wins ([`Truth::and`]). The entries about roles, terms and counts
//! come first (`state_conditions`). `equal`, `log` and `key` send requests to the nodes, so they are left out once an
//! entry is false.

use crate::base::event::event_text::{Lang, say};
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::model::faults::target::Target;
use crate::model::wire::data::Consistency;
use crate::trials::harness::cluster_driver::{ClusterDriver, OperationKind, OperationResult};
use crate::trials::harness::cluster_observation::{Agreement, ClusterObservation};
use crate::trials::harness::settle::{SettleError, compare};
use crate::trials::scenario::failure::{Basis, Concern, Mismatch};
use crate::trials::scenario::format::Condition;
use crate::trials::scenario::log_condition::evaluate_log;
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::state_conditions::State;
use crate::trials::scenario::truth::Truth;

/// `keys` are those that `equal` compares on a store that shows no logs.
pub(super) async fn evaluate<D: ClusterDriver>(
    condition: &Condition,
    state: State<'_>,
    driver: &D,
    keys: &[String],
) -> Truth {
    let mut truth = state.evaluate(condition);

    if !truth.is_false() {
        truth = truth.and(evaluate_equal(condition, state, driver, keys).await);
    }
    if !truth.is_false() {
        truth = truth.and(evaluate_log(condition, state, driver).await);
    }
    if !truth.is_false() {
        truth = truth.and(evaluate_key(condition, state, driver).await);
    }
    truth
}

async fn evaluate_equal<D: ClusterDriver>(
    condition: &Condition,
    state: State<'_>,
    driver: &D,
    keys: &[String],
) -> Truth {
    let Some(is_expected) = condition.equal else {
        return Truth::True;
    };

    let truth = are_equal(state, driver, keys).await;
    if is_expected {
        return truth;
    }

    let expected = Narration::new(|lang| {
        say!(
            lang,
            "running nodes that differ in their data or their leader",
            "des nœuds en marche dont les données ou le leader diffèrent"
        )
    });
    state.opposite(truth, expected)
}

/// The running nodes must agree on a leader, and have equal logs. An engine shows no logs, so its nodes must return
/// equal values of `keys` instead.
async fn are_equal<D: ClusterDriver>(state: State<'_>, driver: &D, keys: &[String]) -> Truth {
    let observed = state.observed;
    let differ = || unequal_data(&observed.describe());
    if observed.up().next().is_none() {
        return Truth::false_unless_any_is_silent(differ(), observed);
    }

    let mut truth = match observed.agreement {
        Agreement::Nothing => Truth::unless_any_is_silent(observed),
        Agreement::Leader | Agreement::LeaderAndTerm => state.follow_one_leader(differ()),
    };
    if driver.subject().shows_logs() {
        if !observed.has_equal_logs() {
            return Truth::is_not(differ());
        }
        return truth;
    }

    for key in keys {
        if truth.is_false() {
            break;
        }

        let differ_at_key = |why: &str| Mismatch {
            basis: Basis::LastReads(Key::new(key)),
            ..unequal_data(why)
        };
        truth = match compare(driver, observed, key).await {
            Ok(()) => truth,
            Err(SettleError::NotConverged(why)) => Truth::is_not(differ_at_key(&why)),
            // Each further key would wait for the same node.
            Err(SettleError::NotObserved(why)) => return Truth::unobserved(differ_at_key(&why)),
        };
    }
    truth
}

fn unequal_data(seen: &str) -> Mismatch {
    let expected = Narration::new(|lang| {
        say!(
            lang,
            "all running nodes to hold the same data",
            "les mêmes données sur tous les nœuds en marche"
        )
    });
    Mismatch::new(Concern::Roles, expected, Narration::untranslated(seen))
}

/// Reads `key` at each node of `node`, or else at the leader.
///
/// A program may serve reads only at its leader, or let a follower refuse them. If that leaves no node, the leader
/// stands in for those that the condition names.
async fn evaluate_key<D: ClusterDriver>(
    condition: &Condition,
    state: State<'_>,
    driver: &D,
) -> Truth {
    let Some(key) = &condition.key else {
        return Truth::True;
    };
    let wanted = WantedKey {
        key: Key::new(key),
        value: condition.value.as_ref().map(ToString::to_string),
        must_exist: condition.absent != Some(true),
    };

    if let Some(names) = &condition.node
        && !reads_only_at_leader(driver)
        && let Some(truth) = wanted.evaluate_at(&names.0, state, driver).await
    {
        return truth;
    }

    let at_leader = wanted.evaluate_at(&[Target::Leader], state, driver).await;
    at_leader.expect("only a follower can refuse without a result")
}

/// What a condition expects of a key.
struct WantedKey {
    key: Key,
    value: Option<String>,
    must_exist: bool,
}

impl WantedKey {
    /// Returns `None` if all of the nodes are followers that refuse the read.
    async fn evaluate_at(
        &self,
        targets: &[Target],
        state: State<'_>,
        driver: &impl ClusterDriver,
    ) -> Option<Truth> {
        let nodes = match state.nodes(targets) {
            Ok(nodes) => nodes,
            Err(truth) => return Some(truth),
        };

        let mut truths = Vec::new();
        for node in &nodes {
            let truth = match read(driver, node, &self.key, state.observed).await {
                Read::RefusedByFollower => continue,
                Read::Found(value) => self.compare(node, value.as_ref().map(Value::as_str)),
                Read::NodeDown => Truth::is_not(self.no_answer(node)),
                Read::Failed => Truth::unobserved(self.no_answer(node)),
            };

            if truth.is_false() {
                return Some(truth);
            }
            truths.push(truth);
        }
        truths.into_iter().reduce(Truth::and)
    }

    fn compare(&self, node: &NodeId, actual: Option<&str>) -> Truth {
        let is_right = match &self.value {
            Some(value) => actual == Some(value),
            None => actual.is_some() == self.must_exist,
        };
        if is_right {
            return Truth::True;
        }

        let key = self.key.as_str();
        let without_value = if self.must_exist { "present" } else { "absent" };
        let what = format!(
            "expected {key} at {node} to be {}, but it is {}",
            self.value.as_deref().unwrap_or(without_value),
            actual.unwrap_or("absent")
        );
        let concern = Concern::Key {
            node: node.clone(),
            key: key.to_owned(),
            absent: !self.must_exist,
        };

        let seen = Narration::new(|lang| describe_value(node, key, actual, lang));
        let mismatch = Mismatch::new(concern, self.describe(node), seen).worded(what);
        Truth::is_not(mismatch.of_request(node.as_str(), &self.key))
    }

    fn no_answer(&self, node: &NodeId) -> Mismatch {
        let key = self.key.as_str();
        let what = format!("expected {key} at {node}, which does not answer");
        let seen = Narration::new(|lang| {
            say!(
                lang,
                "{node} does not answer the read",
                "{node} ne répond pas à la lecture"
            )
        });

        let mismatch = Mismatch::new(Concern::Answer, self.describe(node), seen).worded(what);
        Mismatch {
            unread: Some(node.clone()),
            ..mismatch.of_request(node.as_str(), &self.key)
        }
    }

    fn describe(&self, node: &NodeId) -> Narration {
        let key = self.key.as_str();

        Narration::new(|lang| match &self.value {
            None if self.must_exist => {
                say!(lang, "{node} has the key {key}", "{node} a la clé {key}")
            }
            value => describe_value(node, key, value.as_deref(), lang),
        })
    }
}

/// What the read of a condition has shown.
enum Read {
    /// `None` if the key does not exist.
    Found(Option<Value>),
    /// Without local reads, a follower need not answer.
    RefusedByFollower,
    /// The node is dead or paused.
    NodeDown,
    /// The node may have the value all the same.
    Failed,
}

/// Reads the node's own replica. If the store offers no such read, this uses its strongest one.
async fn read(
    driver: &impl ClusterDriver,
    node: &NodeId,
    key: &Key,
    observed: &ClusterObservation,
) -> Read {
    if observed.silent.contains(node) {
        return Read::Failed;
    }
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

    let strongest = driver.store().offered_reads().last();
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
    let weakest = driver.store().offered_reads().first();
    driver.subject().is_users_program() && weakest == Some(&Consistency::Leader)
}

/// In a check, this holds for each store that has linearizable reads, because the driver then offers no other level.
pub(super) fn has_linearizable_reads_only(driver: &impl ClusterDriver) -> bool {
    driver.store().offered_reads() == [Consistency::Linearizable]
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
