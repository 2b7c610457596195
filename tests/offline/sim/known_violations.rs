//! Each weakness that the documentation of a mode admits is found, and explained in a few events.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use cluster::internals::front::views::story::{SentenceKind, story, tell};
use cluster::internals::model::plan::Expect;
use cluster::internals::model::plan::PlanStep;
use cluster::internals::sim::{SHORT, Shrunk, generate_plan, run, shrink};

use super::support::{mode, options, trace_events};

/// Finds a violation within 200 seeds. Shrinks the first few failing runs until one has at most fifteen events, none of
/// which can be left out. Not every run can be that short: some depend on a slow link or a low limit.
fn assert_found(name: &str, expect: Expect, invariant: &str) {
    let options = options(mode(name), 8, expect);
    let fails = |seed: &u64| {
        let plan = Arc::new(generate_plan(&options, *seed));
        run(&plan, None)
            .violation
            .is_some_and(|violation| violation.invariant == invariant)
    };
    let shrinks = |seed: u64| {
        let plan = Arc::new(generate_plan(&options, seed));
        let shrunk = shrink(&plan, SHORT, &AtomicBool::new(false)).expect("it fails");
        (seed, shrunk)
    };
    let mut found = (0..200).filter(fails).take(5).map(shrinks).peekable();
    assert!(
        found.peek().is_some(),
        "{name}: {invariant} was kept in 200 seeds"
    );
    let is_short = |(_, shrunk): &(u64, Shrunk)| shrunk.events() <= 15;
    let (seed, shrunk) = found.find(is_short).expect("a short run");
    assert_eq!(shrunk.violation.invariant, invariant, "{name}");
    let again = run(&shrunk.plan, None).violation;
    assert_eq!(
        again.as_ref(),
        Some(&shrunk.violation),
        "{name}: what is shrunk is a run of its own"
    );
    for at in 0..shrunk.plan.steps.len() {
        let mut less = (*shrunk.plan).clone();
        less.steps.remove(at);
        let found = run(&Arc::new(less), None).violation;
        let still = found.is_some_and(|violation| violation.invariant == invariant);
        assert!(!still, "{name}, seed {seed}: step {at} can go");
    }
    assert_explained(&shrunk);
}

/// Checks that the explanation ends with the violation, names the key and a node, and is the same each time.
fn assert_explained(shrunk: &Shrunk) {
    let (plan, violation) = (&shrunk.plan, &shrunk.violation);
    let events = trace_events(plan);
    let sentences = tell(plan, &events);
    assert_eq!(sentences, tell(plan, &trace_events(plan)));
    let broken: Vec<&str> = sentences
        .iter()
        .filter(|sentence| sentence.tone == SentenceKind::Broken)
        .map(|sentence| sentence.text.as_str())
        .collect();
    let text = story(plan, &events, usize::MAX).join("\n");
    let [what, why] = broken[..] else {
        panic!("{} sentences tell what is broken:\n{text}", broken.len());
    };
    assert!(what.contains(violation.invariant), "{text}");
    assert!(why.contains("does not guarantee that"), "{text}");
    let key = violation.what.split([' ', ':']).find(|word| {
        let number = word.strip_prefix('k');
        number.is_some_and(|number| number.parse::<u16>().is_ok())
    });
    if let Some(key) = key {
        assert!(what.contains(key), "{key} is not named:\n{text}");
        let about_key = sentences
            .iter()
            .filter(|sentence| sentence.text.contains(key));
        let mut about_key = about_key.map(|sentence| sentence.text.as_str());
        assert!(
            about_key.any(|text| text.contains(" acknowledges it: ") || text.contains(" acknowledges k")),
            "no node acknowledges {key}:\n{text}"
        );
    }
    assert!(what.contains("node-"), "no node is named:\n{text}");
    // Repeated events are summarized in one sentence.
    assert!(
        sentences.len() <= 48,
        "{} sentences:\n{text}",
        sentences.len()
    );
    assert!(sentences.is_sorted_by_key(|sentence| sentence.at));
}

#[test]
fn lowest_id_async_loses_acknowledged_writes() {
    assert_found(
        "lowest-id + async",
        Expect::NoLostAcks,
        "no acknowledged write may be lost",
    );
}

#[test]
fn lowest_id_async_returns_stale_reads() {
    assert_found("lowest-id + async", Expect::Linearizable, "linearizability");
}

#[test]
fn lowest_id_async_is_not_sequentially_consistent() {
    let invariant = "sequential consistency";
    assert_found("lowest-id + async", Expect::Sequential, invariant);
}

#[test]
fn lowest_id_has_two_leaders() {
    assert_found("lowest-id + async", Expect::OneLeader, "one leader");
}

#[test]
fn lowest_id_quorum_loses_writes_that_a_majority_held() {
    assert_found(
        "lowest-id + quorum",
        Expect::NoLostAcks,
        "no acknowledged write may be lost",
    );
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn bully_loses_acknowledged_writes() {
    assert_found(
        "bully + async",
        Expect::NoLostAcks,
        "no acknowledged write may be lost",
    );
    assert_found(
        "bully + quorum",
        Expect::NoLostAcks,
        "no acknowledged write may be lost",
    );
}

#[test]
fn raft_async_loses_acknowledged_writes() {
    assert_found(
        "raft + async",
        Expect::NoLostAcks,
        "no acknowledged write may be lost",
    );
}

#[test]
fn sync_is_unavailable_with_one_dead_node() {
    assert_found("raft + sync", Expect::Available, "availability");
}

#[test]
fn shrunk_run_keeps_its_write_without_the_one_fault_that_its_story_names() {
    let options = options(mode("lowest-id + async"), 4, Expect::NoLostAcks);
    let is_fault = |step: &PlanStep| matches!(step, PlanStep::Fault { .. });
    let plans = (0..200).map(|seed| Arc::new(generate_plan(&options, seed)));
    let shrunk = plans.filter_map(|plan| shrink(&plan, SHORT, &AtomicBool::new(false)));
    let single = shrunk.filter(|shrunk| {
        shrunk
            .plan
            .steps
            .iter()
            .filter(|timed| is_fault(&timed.step))
            .count()
            == 1
    });
    let single: Vec<Shrunk> = single.take(3).collect();
    assert_eq!(single.len(), 3);
    for Shrunk { plan, .. } in single {
        let mut without = (*plan).clone();
        let sentences = tell(&plan, &trace_events(&plan));
        let named = sentences
            .iter()
            .find(|sentence| sentence.tone == SentenceKind::Fault);
        let at = named.expect("the story names a fault").at;
        without
            .steps
            .retain(|timed| !is_fault(&timed.step) || timed.at * 1000 != at);
        assert_eq!(
            run(&Arc::new(without), None).violation,
            None,
            "seed {}",
            plan.seed
        );
    }
}
