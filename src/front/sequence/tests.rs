use serde_json::{Value as Json, json};

use super::*;

/// A recording without a header has no nodes besides those that take part.
fn diagram(records: &[Json], options: &DiagramOptions) -> Diagram {
    let lines = records.iter().map(|record| format!("\n{record}"));
    Diagram::of(&lines.collect::<String>(), options)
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

fn writes(count: u64, request: &str) -> Vec<Json> {
    let labels = json!({"request": request, "response": request});
    Vec::from_iter((0..count).map(|at| operation("put", [2 * at, 2 * at + 1], 200, labels.clone())))
}

#[test]
fn default_has_the_last_60_arrows_and_counts_the_others() {
    let Diagram { text, outline } = diagram(&writes(60, "PUT x"), &DiagramOptions::default());

    assert_eq!(outline.arrows(), 60);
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
    let Diagram { text, outline } = diagram(&records, &DiagramOptions::default());

    assert_eq!(outline.arrows(), 60);
    assert_eq!(text.matches("C->>N1: PUT x").count(), 25, "{text}");
}

#[test]
fn ordinary_writes_are_omitted_before_an_anomaly_and_its_write() {
    let entry = json!({"index": 1, "term": 1, "leader": "node-1", "boot": 7});
    let missed = json!({"invoked": 1, "call": "put", "value": "1"});
    let read = json!({"request": "GET x", "response": "nothing", "missed": missed});
    let loss = json!({
        "node": "node-1", "event": "lost", "count": 1, "writes": [{"key": "x", "entry": entry}], "text": "loses it",
    });

    let mut records = vec![
        operation("put", [1, 2], 200, json!({"request": "PUT x = 1"})),
        operation(
            "put",
            [30, 31],
            200,
            json!({"request": "PUT x = 2", "entry": entry}),
        ),
        json!({"t": 40, "event": loss}),
    ];
    records.extend((2..6).map(|at| operation("get", [2 * at, 2 * at + 1], 200, read.clone())));
    records.extend((50..150).map(|at| operation("put", [2 * at, 2 * at + 1], 200, json!({}))));
    let text = diagram(&records, &DiagramOptions::default()).text;

    let note = "stale read: PUT x = 1 was already acknowledged\n";
    for part in [
        "N1: PUT x = 1\n",
        "N1: PUT x = 2\n",
        "GET x ×4",
        note,
        "omitted",
    ] {
        assert!(text.contains(part), "{part} in {text}");
    }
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
            .contains(&format!("omitted: {}\n", 120 - fitted.outline.arrows()))
    );
}

#[test]
fn recording_of_an_earlier_version_has_its_requests_and_leaders() {
    let recording = include_str!("../../../tests/page/earlier_raft.ndjson");
    let Diagram { text, outline } = Diagram::of(recording, &DiagramOptions::default());

    assert!(
        outline.arrows() > 0 && text.contains("-->>C: put "),
        "{text}"
    );
    assert!(text.contains(" leads term "), "{text}");
}

/// A request of node-1 to node-2 and its response.
fn http_exchange(at: u64, path: &str) -> [Json; 2] {
    let name = json!({"is": "http", "path": path, "status": null, "fields": []});

    [(at, "node-1", "node-2"), (at + 2, "node-2", "node-1")].map(|(sent, from, to)| {
        let message = json!({
            "from": from, "to": to, "sent": sent, "arrives": sent + 1, "fate": "arrived", "kind": "others",
            "name": name, "isResponse": from == "node-2",
        });
        json!({"t": sent, "message": message})
    })
}

#[test]
fn routine_of_other_programs_is_omitted_before_their_election() {
    let mut records = Vec::from(http_exchange(0, "/vote"));
    for at in (1..=20).map(|round| 100 * round) {
        records.extend(http_exchange(at, "/beat"));
        records.push(operation("put", [at + 10, at + 11], 200, json!({})));
    }
    let Diagram { text, outline } = diagram(&records, &DiagramOptions::default());

    assert_eq!(outline.arrows(), 60);
    assert_eq!(text.matches("/vote").count(), 2, "{text}");
}

#[test]
fn loop_does_not_begin_with_the_response_to_an_earlier_request() {
    let leads = json!({"node": "node-1", "event": "leader", "term": 1, "at": 1, "text": "leads"});

    let exchanges = (0..4).flat_map(|round| http_exchange(100 * round, "/beat"));
    let mut records = Vec::from_iter(exchanges);
    records.push(json!({"t": 1, "event": leads}));
    let Diagram { text, .. } = diagram(&records, &DiagramOptions::default());

    let (_, repeats) = text.split_once("loop repeated\n").expect(&text);
    assert!(
        repeats.trim_start().starts_with("N1->>N2: /beat ×3"),
        "{text}"
    );
}
