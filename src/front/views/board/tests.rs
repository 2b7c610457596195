use std::time::Duration;

use ratatui_core::layout::Rect;
use serde_json::{Value, json};

use super::*;

const ESCAPE: &str = "\u{1b}[2J\u{202e}";

fn record(t: u64, kind: &str, content: Value) -> Record {
    let record = json!({ "t": t, kind: content });
    serde_json::from_value(record).expect("a record")
}

/// Returns a board of `count` nodes. `node-1` is dead, `node-2` leads, and hears nothing of `node-3`.
fn board(count: usize) -> Board {
    let header = json!({
        "format": 1, "startedAt": 1_000_000, "first": 0, "now": 5_000_000,
        "cluster": {
            "program": "0.1.0", "name": "default", "pid": 1, "nonce": "", "startedAt": "",
            "mode": { "election": "raft", "replication": "quorum", "promise": "" },
            "storage": "memory", "heartbeatMs": 50, "electionTimeoutMs": 300, "course": false,
            "lang": "en", "nodes": [],
        },
    });
    let nodes = (1..=count).map(|k| {
        let state = if k == 1 { "killed" } else { "up" };
        json!({ "id": NodeId::nth(k), "url": "", "state": state })
    });
    let cut = json!({
        "name": format!("cut-1{ESCAPE}"), "what": format!("cut{ESCAPE}"), "expect": "",
        "kind": "links", "from": ["node-2"], "to": ["node-3"], "cut": true,
        "struck": ["node-2", "node-3"], "since": "", "until": null, "by": "", "undo": "", "lasts": true,
        "links": [{ "from": "node-2", "to": "node-3" }, { "from": "node-3", "to": "node-2" }],
    });
    let faults = if count < 3 { vec![] } else { vec![cut] };
    let view = |k: usize| {
        let role = if k == 2 { "leader" } else { "follower" };
        let view = json!({
            "role": role, "term": 4, "vote": null, "leader": "node-2", "votes": [], "asked": [],
            "recovering": false, "commit": 0, "applied": 0, "matched": {}, "deadline": null,
            "log": { "first": 1001 - k, "after": 1000 - k, "entries": [] },
        });
        (NodeId::nth(k).to_string(), view)
    };
    let cluster = json!({
        "nodes": nodes.collect::<Vec<Value>>(), "faults": faults, "lost": 3, "missing": 0,
    });
    let views: serde_json::Map<String, Value> = (1..=count).map(view).collect();
    let mut board = Board::default();
    board.connect(serde_json::from_value(header).expect("a header"));
    let state = json!({ "cluster": cluster, "nodes": views });
    board.add(&record(1_000_000, "state", state));
    let writes = json!({
        "node": "node-2", "acknowledged": 500, "refused": 0, "unknown": 0, "slowest": 1234,
    });
    board.add(&record(4_100_000, "writes", writes));
    let event = json!({
        "seq": 1, "time": "1970-01-01T00:16:41.000Z", "node": "node-1", "event": "killed",
        "text": format!("✗ killed{ESCAPE}"),
    });
    board.add(&record(4_200_000, "event", event));
    board.advance(5_000_000);
    board
}

fn rows(board: &Board, width: u16, height: u16) -> Vec<String> {
    let mut buffer = Buffer::empty(Rect::new(0, 0, width, height));
    board.draw(&mut buffer);
    let text = |row: &[ratatui_core::buffer::Cell]| row.iter().map(|cell| cell.symbol()).collect();
    buffer
        .content
        .chunks(width.max(1).into())
        .map(text)
        .collect()
}

#[test]
fn words_tell_who_leads_who_is_dead_and_which_link_is_cut() {
    let mut board = board(5);
    let progress = LogProgress {
        last_index: 996,
        lag: Some(7),
    };
    board.progress.insert(NodeId::nth(4), progress);

    let shown = rows(&board, 80, 24);
    let text = shown.join("\n");
    let row = |start: &str| {
        let row = shown.iter().find(|row| row.contains(start));
        row.unwrap_or_else(|| panic!("no row with {start}:\n{text}"))
    };
    assert!(shown[0].starts_with(" ♛ node-2 leads term 4 "), "{text}");
    assert!(shown[0].ends_with("default: raft + quorum "), "{text}");
    assert!(
        row("4 of 5 up").contains("✗ 3 acknowledged writes lost"),
        "{text}"
    );
    assert!(row("▶✗ node-1").contains("KILLED"), "{text}");
    let leader = row(" ♛ node-2  LEADER");
    assert!(
        leader.contains("1.2 ms") && leader.contains("✗ node-3"),
        "{text}"
    );
    assert!(row("   node-3  follower").contains("✗ node-2"), "{text}");
    assert!(
        row("   node-4  follower").contains("996      7  "),
        "{text}"
    );
    row("writes/s       500");
    row("00:16:41.000Z node-1 ✗ killed");
    row("q quit");
}

#[test]
fn whole_reason_of_a_loss_is_shown_in_80_columns() {
    let text = "✗ LOST 1 acknowledged write: owner (the log of node-2 replaced it; isolate-1 kept the writes of \
                node-1 from the next leader (node-1: cut off from all others))";
    let event = json!({
        "seq": 2, "time": "1970-01-01T00:16:42.000Z", "node": "node-1", "event": "lost",
        "count": 1, "writes": [], "to": "node-2", "text": text,
    });
    let mut board = board(3);
    board.add(&record(5_000_000, "event", event));
    let shown = rows(&board, 80, 24).join(" ");
    let words: Vec<&str> = shown.split_whitespace().collect();
    assert!(words.join(" ").contains(text), "{shown}");
}

#[test]
fn long_note_is_wrapped_so_that_its_advice_is_shown() {
    let note = "the run of this cluster is not repeatable, because it began with running time; for a repeatable run, \
                end the cluster with `down` and type: cluster up --detach --time stopped";
    let mut board = board(3);
    board.set_note(Some(note.to_owned()));

    for width in [40, 80] {
        let shown = rows(&board, width, 24).join(" ");
        let words = Vec::from_iter(shown.split_whitespace());
        assert!(words.join(" ").ends_with(note), "{shown}");
    }
}

#[test]
fn note_that_is_too_long_leaves_the_nodes_in_view_and_ends_with_an_ellipsis() {
    let mut board = board(3);
    board.set_note(Some("node-2 stores a value; ".repeat(200)));

    let shown = rows(&board, 80, 24);
    assert!(shown.concat().contains("node-3  follower"), "{shown:#?}");
    assert!(shown[23].ends_with('…'), "{shown:#?}");
}

#[test]
fn board_fits_every_size_and_shows_the_selected_node() {
    let widths = [0, 1, 10, 40, 80, 139, 140, 200];
    let heights = [0, 1, 2, 3, 4, 5, 6, 8, 12, 18, 24, 45];
    let sizes = widths.map(|width| heights.map(|height| (width, height)));
    for (count, selected) in [(0, 0), (1, 0), (5, 4), (100, 60)] {
        let mut board = board(count);
        board.select(selected);
        for (width, height) in sizes.as_flattened() {
            let shown = rows(&board, *width, *height).join("\n");
            if count > 0 && *width > 20 && *height > 5 {
                assert!(shown.contains('▶'), "{width}×{height}:\n{shown}");
            }
        }
    }
}

#[test]
fn text_of_the_cluster_cannot_control_the_terminal() {
    let mut board = board(3);
    board.set_note(Some(ESCAPE.to_owned()));
    let shown = rows(&board, 160, 45).concat();
    board.disconnect(ESCAPE.to_owned());
    let shown = shown + &rows(&board, 160, 45).concat();
    assert!(!shown.contains(['\u{1b}', '\u{202e}']), "{shown:?}");
    assert!(shown.matches("\\u{1b}[2J\\u{202e}").count() >= 5, "{shown}");
}

#[test]
fn without_colours_the_leader_is_still_marked() {
    let mut buffer = Buffer::empty(Rect::new(0, 0, 80, 24));
    board(3).draw(&mut buffer);
    without_colours(&mut buffer);
    let plain = ratatui_core::style::Color::Reset;
    assert!(
        buffer
            .content
            .iter()
            .all(|cell| (cell.fg, cell.bg) == (plain, plain))
    );
    let reversed = ratatui_core::style::Modifier::REVERSED;
    assert!(buffer[(1, 0)].modifier.contains(reversed));
}

#[test]
fn silence_of_a_cluster_that_runs_is_reported() {
    let mut board = board(3);
    assert!(rows(&board, 80, 24)[0].contains("leads"));
    board.advance(Duration::from_secs(14).as_micros() as u64 + 200_000);
    assert!(rows(&board, 80, 24)[0].contains("no update from the cluster for 10 s"));
}

#[test]
fn leader_without_followers_has_no_news() {
    let mut board = self::board(2);
    board.advance(Duration::from_secs(14).as_micros() as u64);
    assert!(rows(&board, 80, 24)[0].contains("leads"));
}
