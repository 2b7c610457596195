//! What the page shows of a live run of another store, which has no log entries and reports few events.

use cluster::internals::check::history::{Call, Completion};
use cluster::internals::front::views::spacetime::run_records;
use cluster::internals::model::faults::Fault;
use cluster::internals::trials::harness::recorded_run::{
    RecordedAction, RecordedFault, RecordedOperation, RecordedRun, TimedEvent,
};
use serde_json::{Value, from_value, json};

fn operation(invoked: usize, call: Call, end: Completion) -> RecordedOperation {
    let at = invoked as u64 * 1000;
    RecordedOperation {
        process: 1002,
        key: 0,
        call,
        reading: None,
        end,
        is_rejected: false,
        invoked,
        returned: Some(invoked + 1),
        due_at: at,
        invoked_at: at,
        returned_at: at + 1000,
        entry: None,
        is_final: false,
        asked_one_node: false,
        asked: None,
    }
}

/// A failover loses the first write. One node has a name that its operator chose.
fn failover() -> RecordedRun {
    use cluster::internals::base::event::Event::{Following, Killed, Leader, SteppedDown};
    let id = |name: &str| from_value(json!(name)).expect("a node id");
    let term = from_value(json!(2)).expect("a term");
    let event = |at, node, event| TimedEvent {
        at,
        node: Some(id(node)),
        event,
    };
    let mut operations = vec![
        operation(0, Call::Write("1".into()), Completion::Ok(None)),
        operation(2, Call::Cas("1".into(), "2".into()), Completion::Fail),
        operation(4, Call::Delete, Completion::Unknown),
        operation(6, Call::Read, Completion::Ok(Some("null".into()))),
    ];
    operations[1].is_rejected = true;
    operations[2].returned = None;
    operations[3].is_final = true;
    RecordedRun {
        keys: vec!["k".to_owned()],
        operations,
        events: vec![
            event(2000, "infra-b", Leader { term }),
            event(3000, "node-1", SteppedDown { term, leader: None }),
            event(
                4000,
                "node-1",
                Following {
                    leader: id("infra-b"),
                    term,
                },
            ),
            event(5000, "node-1", Killed),
        ],
        faults: vec![RecordedFault {
            number: 1,
            action: RecordedAction::Fault(Fault::Ring),
            planned: "a ring".to_owned(),
            nodes: Vec::new(),
            description: "a ring".to_owned(),
            from: 500,
            until: Some(2500),
            skip_reason: None,
        }],
        ..RecordedRun::default()
    }
}

/// Returns some fields of the records of one kind. The run begins 7 µs after the recording.
fn shown(kind: &str, fields: &[&str]) -> Value {
    let records = run_records(&failover(), &[0].into(), 7);
    let views = records
        .iter()
        .filter_map(|record| json!(record).get(kind).cloned());
    views
        .map(|view| Value::from_iter(fields.iter().map(|field| view[field].clone())))
        .collect()
}

#[test]
fn operations_without_log_entries_show_their_outcomes() {
    let expected = json!([
        ["client 2", "put k=1 ✓", "done", 1007, true],
        [
            "client 2",
            "put k=2 if 1 ✗ not done",
            "refused",
            3007,
            false
        ],
        ["client 2", "delete k …", "unknown", null, false],
        ["final reads", "read k → nothing", "done", 7007, false],
    ]);
    let fields = ["client", "text", "outcome", "ended", "isMarked"];
    assert_eq!(shown("operation", &fields), expected);
}

#[test]
fn nodes_of_any_name_get_marks() {
    let expected = json!([
        [2007, "infra-b", "leads term 2"],
        [3007, "node-1", "steps down"],
        [5007, "node-1", "killed"],
    ]);
    assert_eq!(shown("mark", &["at", "node", "label"]), expected);
}

#[test]
fn faults_leaders_and_the_lost_write_are_told_in_order() {
    let expected = json!([
        [507, "fault"],
        [1007, "broken"],
        [2007, "lead"],
        [2507, "mend"],
        [5007, "fault"]
    ]);
    assert_eq!(shown("sentence", &["at", "about"]), expected);
}
