//! Tests the verdicts on an engine with runs that are built by hand, because a healthy engine does not produce them.

use crate::base::event::Event;
use crate::base::types::{EntryId, Mode, NodeId};
use crate::check::history::{Call, Completion};
use crate::model::faults::Fault;
use crate::model::plan::{Expect, Plan, ReadConsistency};
use crate::model::wire::data::Consistency;
use crate::model::wire::store::{Capabilities, ClientCapabilities, LinkControl, StoreInfo, Timers};
use crate::trials::chaos::loss_causes::explain_losses;
use crate::trials::chaos::measures::measure;
use crate::trials::chaos::verdict::Judge;
use crate::trials::chaos::verdict::tests::plan;
use crate::trials::harness::recorded_run::{
    RecordedFault, RecordedOperation, RecordedRun, TimedEvent,
};
use crate::trials::record::{Claim, Conclusion, Record};

fn store() -> StoreInfo {
    let client = ClientCapabilities {
        reads: vec![Consistency::Local, Consistency::Linearizable],
        ..ClientCapabilities::default()
    };
    StoreInfo {
        engine: "store".to_owned(),
        capabilities: Capabilities {
            client: Some(client),
            links: LinkControl::Bytes,
            ..Capabilities::default()
        },
        promise: Mode::RAFT.promise(false),
        timers: Timers {
            failover_ms: 1,
            settle_ms: 1,
        },
        ..StoreInfo::default()
    }
}

/// During a fault, a client writes 1 and then reads nothing locally. The final read returns `last`.
fn run(last: &str) -> RecordedRun {
    let operation = |n: usize, call, reading, seen: Option<&str>| RecordedOperation {
        end: Completion::Ok(seen.map(Into::into)),
        invoked: 2 * n,
        returned: Some(2 * n + 1),
        is_final: n == 2,
        ..RecordedOperation::new(n, 0, call, reading, 1_000_000)
    };
    RecordedRun {
        keys: vec!["k".to_owned()],
        nodes: vec![NodeId::nth(1), NodeId::nth(2)],
        operations: vec![
            operation(0, Call::Write("1".into()), None, None),
            operation(1, Call::Read, Some(ReadConsistency::Local(0)), Some("null")),
            operation(
                2,
                Call::Read,
                Some(ReadConsistency::Linearizable(0)),
                Some(last),
            ),
        ],
        faults: vec![RecordedFault::new(
            1,
            Fault::Split { one_way: false },
            "split".to_owned(),
            0,
        )],
        ..RecordedRun::default()
    }
}

fn leads(node: usize, at: u64) -> TimedEvent {
    TimedEvent {
        at,
        node: Some(NodeId::nth(node)),
        event: Event::Leader { term: 2 },
    }
}

/// Asserts that the verdict, with local reads chosen, begins with `expected`. Returns what was not checked.
#[track_caller]
fn assert_verdict(
    store: &StoreInfo,
    expect: Expect,
    run: &RecordedRun,
    expected: &str,
) -> Vec<Claim> {
    let plan = Plan { expect, ..plan() };
    let store = store.clone().into();
    let judge = Judge {
        consistency: Some(Consistency::Local),
        ..Judge::new(&plan, &store)
    };
    let record = judge.assess_chaos(run, &judge.losses(run), &measure(run));
    let verdict = match record.conclusion_of_promise() {
        Conclusion::Passed => "held".to_owned(),
        Conclusion::Failed(_, witness) => format!("violated: {}", witness.invariant),
        Conclusion::Unknown(why) => format!("unknown: {why}"),
    };
    assert!(verdict.starts_with(expected), "{verdict}");
    record.gaps().iter().map(|gap| gap.claim).collect()
}

#[test]
fn stale_local_read_is_a_violation_only_on_request() {
    let gaps = assert_verdict(&store(), Expect::Promised, &run("1"), "held");
    assert_eq!(gaps, [Claim::OneLeader, Claim::LinearizableReads]);
    assert_verdict(
        &store(),
        Expect::Linearizable,
        &run("1"),
        "violated: linearizability",
    );
}

#[test]
fn lost_write_is_a_violation_only_if_promised_or_expected() {
    let mut store = store();
    let run = run("null");
    store.promise.linearizable = false;
    assert_verdict(&store, Expect::Promised, &run, "violated: no acknowledged");

    store.promise.no_lost_acks = false;
    assert_verdict(&store, Expect::Promised, &run, "held");
    assert_verdict(
        &store,
        Expect::NoLostAcks,
        &run,
        "violated: no acknowledged",
    );

    store.promise.converges = false;
    store.promise.one_leader_per_term = false;
    assert_verdict(
        &store,
        Expect::Promised,
        &run,
        "unknown: store promises nothing",
    );
}

#[test]
fn bypass_allows_no_verdict() {
    let mut store = store();
    store.bypasses.push("node-1 dialled node-2".to_owned());
    for last in ["1", "null"] {
        assert_verdict(
            &store,
            Expect::Promised,
            &run(last),
            "unknown: faults cannot reach",
        );
    }
}

#[test]
fn leaders_without_terms_prove_nothing() {
    let mut run = run("1");
    run.events = vec![leads(1, 0), leads(2, 1)];
    assert_verdict(&store(), Expect::Promised, &run, "held");
    assert_verdict(
        &store(),
        Expect::OneLeader,
        &run,
        "unknown: the store client does not report",
    );
}

#[test]
fn second_leader_of_a_term_is_a_violation_unless_a_disk_was_lost() {
    let mut store = store();
    let mut run = run("1");
    let client = store.capabilities.client.as_mut().unwrap();
    client.leaders = true;
    client.terms = true;
    run.nodes = vec![NodeId::nth(1), NodeId::nth(2)];
    assert_verdict(&store, Expect::OneLeader, &run, "unknown: no probe");

    run.events = vec![leads(1, 0)];
    assert_verdict(&store, Expect::OneLeader, &run, "held");
    assert!(!assert_verdict(&store, Expect::Promised, &run, "held").contains(&Claim::OneLeader));

    run.events.push(leads(2, 1));
    for expect in [Expect::Promised, Expect::OneLeader] {
        assert_verdict(&store, expect, &run, "violated: election safety");
    }

    run.events.push(TimedEvent {
        event: Event::Wiped,
        ..leads(2, 2)
    });
    assert!(assert_verdict(&store, Expect::Promised, &run, "held").contains(&Claim::OneLeader));
}

#[test]
fn leader_that_no_node_replaces_is_named_as_an_untested_failover() {
    let store = store();
    let plan = plan();
    let mut run = run("1");
    let nodes = vec![NodeId::nth(1).into()];
    run.faults = vec![RecordedFault::new(
        1,
        Fault::Pause { nodes },
        String::new(),
        10,
    )];
    run.nodes = (1..=3).map(NodeId::nth).collect();
    run.schedule_end = 5_000;
    let untested = |run: &RecordedRun| {
        let mut record = Record::default();
        Judge::new(&plan, &store.clone().into()).assess_faults(run, &mut record);
        record.gaps().first().map(|gap| gap.claim)
    };
    run.events = vec![leads(1, 0)];
    assert_eq!(untested(&run), Some(Claim::Failover));

    run.events.push(leads(2, 2_000));
    assert_eq!(untested(&run), None);
}

#[test]
fn store_client_that_never_writes_shows_nothing_about_availability() {
    let mut run = run("null");
    run.operations[0].end = Completion::Unknown;
    run.schedule_end = 60_000_000;
    run.faults.clear();
    run.nodes = vec![NodeId::nth(1)];
    assert_verdict(
        &store(),
        Expect::Available,
        &run,
        "unknown: no write was ever",
    );
}

#[test]
fn unread_key_or_few_answers_prove_nothing() {
    let mut run = run("1");
    run.skipped = vec![5; 19];
    assert_verdict(
        &store(),
        Expect::Promised,
        &run,
        "unknown: 2 of 21 operations",
    );

    run.operations.pop();
    assert_verdict(&store(), Expect::NoLostAcks, &run, "unknown: 1 of 1 keys");
}

#[test]
fn attached_cluster_needs_neither_a_fault_nor_all_members() {
    let mut store = store();
    let mut run = run("1");
    run.faults.clear();
    assert_verdict(&store, Expect::Promised, &run, "unknown: no fault");

    run.final_state.not_converged = Some("node-2 differs".to_owned());
    assert_verdict(&store, Expect::Promised, &run, "violated: convergence");
    assert_verdict(
        &store,
        Expect::NoLostAcks,
        &run,
        "unknown: after all faults",
    );

    store.capabilities.attached = true;
    let gaps = assert_verdict(&store, Expect::Promised, &run, "held");
    assert!(gaps.contains(&Claim::Convergence));
    for expect in [Expect::Eventual, Expect::Available] {
        assert_verdict(&store, expect, &run, "unknown: ");
    }
}

#[test]
fn loss_among_three_leaders_names_the_successor_of_its_own() {
    let mut run = run("null");
    run.nodes = (1..=3).map(NodeId::nth).collect();
    run.events = vec![leads(1, 0), leads(2, 10), leads(3, 20)];
    run.operations[0].entry = Some(EntryId {
        index: 0,
        term: 0,
        leader: NodeId::nth(2),
        incarnation: 0,
    });
    let losses = Judge::new(&plan(), &store().into()).losses(&run);
    assert_eq!(
        explain_losses(&run, &losses)[0].to_string(),
        "1 lost: node-2 acknowledged it at 1.000 s, during fault 1 (split); node-3 took over"
    );
}

#[test]
fn loss_at_a_fixed_leader_names_its_kill_and_not_the_fault_during_the_write() {
    let mut run = run("null");
    let leader = NodeId::nth(1);
    run.nodes = vec![leader.clone()];
    let killed = TimedEvent {
        event: Event::Killed,
        ..leads(1, 2_000_000)
    };
    run.events = vec![leads(1, 0), killed, leads(1, 3_000_000)];
    run.operations[0].set_answered_by(leader.clone());
    let kill = Fault::Kill {
        nodes: vec![leader.into()],
        disk: Default::default(),
    };
    run.faults
        .push(RecordedFault::new(2, kill, "kill".to_owned(), 2_000_000));
    let losses = Judge::new(&plan(), &store().into()).losses(&run);
    assert_eq!(
        explain_losses(&run, &losses)[0].to_string(),
        "1 lost: node-1 acknowledged it at 1.000 s, before fault 2 (kill); afterwards node-1 was \
        still the leader"
    );
}
