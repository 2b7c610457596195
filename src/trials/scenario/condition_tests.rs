//! Evaluates each kind of condition as true, false and unobserved, on a simulated cluster in which node-1 leads term 1
//! and all nodes have `k = 1`.

use std::sync::Arc;

use futures_util::FutureExt;

use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::model::faults::DiskDamage;
use crate::model::plan::Expect;
use crate::trials::harness::cluster_driver::{ClusterDriver, OperationKind};
use crate::trials::harness::cluster_observation::Liveness;
use crate::trials::harness::simulated::SimulatedDriver;
use crate::trials::scenario::conditions::evaluate;
use crate::trials::scenario::selectors::Selectors;
use crate::trials::scenario::state_conditions::State;
use crate::trials::scenario::truth::Truth;
use crate::trials::scenario::{Scenario, plan_of};

const SECOND: u64 = 1_000_000;

#[derive(Debug, Clone, Copy, PartialEq)]
enum View {
    Whole,
    /// node-3 gives no status, and the count of lost writes is a lower bound, as on an external store.
    Partial,
    AllDead,
}

async fn truth_of(condition: &str, view: View) -> &'static str {
    let text = format!("name = 'n'\nstep = [{{ eventually = {condition} }}]");
    let scenario = Scenario::read(&text).unwrap_or_else(|error| panic!("{condition}: {error:?}"));
    let condition = scenario.steps[0].conditions().next().expect("a condition");

    let plan = Arc::new(plan_of(&scenario.setup, Expect::Promised, 1));
    let driver = SimulatedDriver::new(&plan);
    let write = OperationKind::Put(Value::parse(b"1").expect("JSON"), None);
    driver.advance(SECOND).await;
    driver
        .execute(&NodeId::nth(1), &Key::new("k"), &write)
        .await;
    driver.advance(SECOND).await;

    let hidden = match view {
        View::Whole => vec![],
        View::Partial => vec![3],
        View::AllDead => vec![1, 2, 3],
    };
    for number in hidden {
        let node = NodeId::nth(number);
        driver.kill(&node, DiskDamage::None).await.expect("a node");
    }

    let mut observed = driver.observe().await.expect("an observation");
    if view == View::Partial {
        observed.nodes[2].state = Liveness::Unresponsive;
        observed.silent.push(NodeId::nth(3));
    }

    let state = State {
        observed: &observed,
        selectors: &Selectors::new(1),
        sees_all_losses: view != View::Partial,
    };
    match evaluate(condition, state, &driver, &["k".to_owned()]).await {
        Truth::True => "true",
        Truth::False(_) => "false",
        Truth::Unobserved(_) => "unobserved",
    }
}

fn assert_truth(condition: &str, view: View, expected: &str) {
    let truth = truth_of(condition, view).now_or_never();
    assert_eq!(truth, Some(expected), "{condition} in {view:?}");
}

#[test]
fn each_kind_of_condition_can_be_true_false_and_unobserved() {
    let log = |node: &str, is: &str| {
        format!("{{ node = '{node}', log = {{ key = 'k', value = 1, is = '{is}' }} }}")
    };

    for [true_one, false_one, hidden_one] in [
        ["'leader'", "{ settled = false }", "{ settled = true }"],
        ["'equal'", "{ equal = false }", "{ equal = false }"],
        ["{ leaders = 1 }", "'no-leader'", "{ leaders = 1 }"],
        [
            "{ max-leaders = 1 }",
            "{ max-leaders = 0 }",
            "{ max-leaders = 1 }",
        ],
        [
            "{ leads = 'node-1' }",
            "{ leads = 'node-3' }",
            "{ leads = 'node-3' }",
        ],
        [
            "{ not-leading = 'node-3' }",
            "{ not-leading = 'node-1' }",
            "{ not-leading = 'node-3' }",
        ],
        ["{ term = 1 }", "{ term = 2 }", "{ term = 1 }"],
        ["{ up = 3 }", "{ up = 2 }", "{ up = 3 }"],
        ["{ lost = 0 }", "{ lost = 1 }", "{ lost = 1 }"],
        ["{ min-lost = 0 }", "{ min-lost = 1 }", "{ min-lost = 1 }"],
        [
            "{ key = 'k', value = 1, node = 'all' }",
            "{ key = 'k', value = 2 }",
            "{ key = 'k', value = 1, node = 'node-3' }",
        ],
        [
            "{ key = 'other', absent = true }",
            "{ key = 'k', absent = true }",
            "{ key = 'other', absent = true, node = 'node-3' }",
        ],
        [
            "{ key = 'k', absent = false }",
            "{ key = 'other', absent = false }",
            "{ key = 'k', absent = false, node = 'node-3' }",
        ],
        [
            &log("node-3", "committed"),
            &log("node-3", "absent"),
            &log("node-3", "absent"),
        ],
    ] {
        assert_truth(true_one, View::Whole, "true");
        assert_truth(false_one, View::Whole, "false");
        assert_truth(hidden_one, View::Partial, "unobserved");
    }
}

#[test]
fn false_entry_wins_over_an_unobserved_one() {
    for condition in [
        "{ leaders = 0 }",
        "{ leaders = 1, not-leading = 'node-1' }",
        "{ not-leading = ['node-3', 'node-1'] }",
        "{ settled = true, key = 'k', value = 2 }",
        "{ key = 'k', value = 2, node = ['node-3', 'node-2'] }",
    ] {
        assert_truth(condition, View::Partial, "false");
    }
}

#[test]
fn empty_set_of_nodes_fulfils_no_condition() {
    for condition in [
        "'equal'",
        "{ equal = false }",
        "'leader'",
        "{ settled = false }",
        "{ term = 0 }",
        "{ not-leading = 'follower' }",
        "{ key = 'k', absent = true, node = 'all' }",
    ] {
        assert_truth(condition, View::AllDead, "false");
    }
}
