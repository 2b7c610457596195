use serde_json::{Value as Json, json};

use super::*;

/// A recording without a header has no nodes besides those that take part.
fn diagram(records: &[Json], options: &DiagramOptions) -> Diagram {
    let lines = records.iter().map(|record| format!("\n{record}"));
    Diagram::of(&lines.collect::<String>(), options)
}

fn entry(index: u64, leader: &str) -> Json {
    json!({"index": index, "term": 1, "leader": leader, "boot": 7})
}

fn operation(call: &str, [invoked, ended]: [u64; 2], status: u16, more: Json) -> Json {
    let outcome = if status == 504 { "unknown" } else { "done" };
    let mut operation = json!({
        "node": "node-1", "call": call, "key": "x", "text": call,
        "invoked": invoked, "ended": ended, "status": status, "outcome": outcome,
    });

    for (name, value) in more.as_object().expect("an object") {
        operation[name] = value.clone();
    }
    json!({"t": ended, "operation": operation})
}

fn put(period: [u64; 2], entry: &Json) -> Json {
    operation(
        "put",
        period,
        200,
        json!({"entry": entry, "version": entry}),
    )
}

fn get(period: [u64; 2], version: &Json) -> Json {
    operation("get", period, 200, json!({"version": version}))
}

#[test]
fn read_is_stale_only_if_it_returns_something_older_than_an_acknowledged_write() {
    let [first, second, third] = [1, 2, 3].map(|index| entry(index, "node-1"));
    let of_rival = entry(2, "node-2");

    let not_found = operation("get", [20, 21], 404, json!({}));
    let unknown = |entry: &Json| operation("put", [3, 4], 504, json!({"entry": entry}));
    let retry = operation(
        "put",
        [5, 6],
        200,
        json!({"entry": third, "version": first}),
    );
    let open_delete = operation("delete", [3, 30], 200, json!({}));
    let lost_response = json!({"t": 5, "lateResponse": {"invoked": 3, "arrives": null}});
    let late_response = json!({"t": 25, "lateResponse": {"invoked": 3, "arrives": 25}});
    let same_value = [
        operation(
            "put",
            [3, 4],
            200,
            json!({"entry": second, "version": second, "value": "1"}),
        ),
        operation(
            "get",
            [20, 21],
            200,
            json!({"version": first, "value": "1"}),
        ),
    ];
    let busy = json!({"t": 9, "leftOut": {"messages": 0, "operations": 1}});

    let cases = [
        (
            "an older entry",
            vec![put([3, 4], &second), get([20, 21], &first)],
            true,
        ),
        (
            "the latest entry",
            vec![put([3, 4], &second), get([20, 21], &second)],
            false,
        ),
        (
            "a concurrent write",
            vec![put([3, 22], &second), get([20, 21], &first)],
            false,
        ),
        (
            "an unknown outcome",
            vec![unknown(&second), get([20, 21], &first)],
            false,
        ),
        (
            "a lost response",
            vec![put([3, 4], &second), lost_response, get([20, 21], &first)],
            false,
        ),
        (
            "a deduplicated retry",
            vec![put([3, 4], &of_rival), retry, get([20, 21], &of_rival)],
            false,
        ),
        (
            "a second leader",
            vec![put([3, 4], &of_rival), get([20, 21], &first)],
            true,
        ),
        (
            "a late write",
            vec![
                unknown(&of_rival),
                put([5, 6], &third),
                get([20, 21], &of_rival),
            ],
            false,
        ),
        (
            "a late response",
            vec![put([3, 4], &second), late_response, get([20, 21], &first)],
            false,
        ),
        ("the same value", same_value.to_vec(), false),
        ("no value", vec![not_found.clone()], true),
        (
            "a concurrent delete",
            vec![open_delete, not_found.clone()],
            false,
        ),
        (
            "a delete that may be left out",
            vec![busy, not_found],
            false,
        ),
    ];

    for (name, later, is_stale) in cases {
        let records = [vec![put([1, 2], &first)], later].concat();
        let text = diagram(&records, &DiagramOptions::default()).text;

        assert_eq!(text.contains("stale read"), is_stale, "{name}:\n{text}");
    }
}

fn writes(count: u64, request: &str) -> Vec<Json> {
    let labels = json!({"request": request, "response": request});
    Vec::from_iter((0..count).map(|at| operation("put", [2 * at, 2 * at + 1], 200, labels.clone())))
}

#[test]
fn default_has_the_last_60_arrows_and_counts_the_others() {
    let Diagram { text, arrows } = diagram(&writes(60, "PUT x"), &DiagramOptions::default());

    assert_eq!(arrows, 60);
    assert!(
        text.contains("Note over C,N1: requests and responses omitted: 60\n"),
        "{text}"
    );
}

#[test]
fn reads_and_failed_writes_are_omitted_before_earlier_writes() {
    let later = |at: u64| {
        let (call, status) = [("get", 200), ("put", 504)][at as usize % 2];
        let labels = json!({"request": format!("{call} {at}"), "key": at.to_string()});
        operation(call, [100 + 2 * at, 101 + 2 * at], status, labels)
    };
    let records = [writes(25, "PUT x"), Vec::from_iter((0..50).map(later))].concat();
    let Diagram { text, arrows } = diagram(&records, &DiagramOptions::default());

    assert_eq!(arrows, 60);
    assert_eq!(text.matches("C->>N1: PUT x").count(), 25, "{text}");
}

#[test]
fn asynchronous_acknowledgement_passes_messages_but_no_request_and_no_fault() {
    let header = include_str!("../../../tests/page/earlier_raft.ndjson")
        .lines()
        .next();
    let header = header.expect("a header").replace("quorum", "async");

    let write = operation("put", [1, 9], 200, json!({"response": "OK"}));
    let copy = json!({"t": 6, "message": {
        "from": "node-1", "to": "node-2", "sent": 5, "arrives": 6, "fate": "arrived",
        "kind": "entries", "type": "append", "caption": "copy",
    }});
    let read = operation("get", [7, 10], 200, json!({}));
    let kill = json!({"t": 7, "event": {"node": "node-3", "event": "killed", "text": ""}});

    for (between, is_moved) in [(json!({}), true), (read, false), (kill, false)] {
        let recording = format!("{header}\n{write}\n{copy}\n{between}");
        let text = Diagram::of(&recording, &DiagramOptions::default()).text;

        let [ok, copy] = ["C: OK", "N2: copy"].map(|part| text.find(part).expect(part));
        assert_eq!(ok < copy, is_moved, "{text}");
    }
}

#[test]
fn only_a_chosen_number_of_arrows_can_exceed_the_limit_of_mermaid() {
    let records = writes(60, &";".repeat(1000));
    let chosen = DiagramOptions {
        last: Some(100),
        ..DiagramOptions::default()
    };
    assert!(diagram(&records, &chosen).characters() > MAX_CHARACTERS);

    let fitted = diagram(&records, &DiagramOptions::default());
    assert!(fitted.characters() < MAX_CHARACTERS);
    assert!(
        fitted
            .text
            .contains(&format!("omitted: {}\n", 120 - fitted.arrows))
    );
}

#[test]
fn recording_of_an_earlier_version_has_its_requests_and_leaders() {
    let recording = include_str!("../../../tests/page/earlier_raft.ndjson");
    let Diagram { text, arrows } = Diagram::of(recording, &DiagramOptions::default());

    assert!(arrows > 0 && text.contains("-->>C: put "), "{text}");
    assert!(text.contains(" leads term "), "{text}");
}
