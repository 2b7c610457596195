//! The page shows the same as the recording inside it, at any moment.

use cluster::internals::base::rng::Rng;
use cluster::internals::base::types::NodeId;
use cluster::internals::model::recording::{EntryView, Operation, Record, State};
use cluster::internals::model::wire::control::NodeState;
use serde_json::{Value, json};

use crate::going_forward::REBOOT;
use crate::support::{Home, Up, cluster_in, saved_page};
use crate::webdriver::Page;

/// How many moments are compared in each of the nine modes.
const MOMENTS: usize = 23;

/// Chooses moments in the address, one after the other. Returns what the page shows at each of them: the names of the
/// nodes, and the titles of the cells in the table of logs.
const LOOK: &str = r##"
const [moments, done] = arguments;
const all = (parent, selector) => [...parent.querySelectorAll(selector)];
const slider = document.querySelector("[role=slider]");
const shown = [];
const look = () => {
  if (slider.ariaValueNow === String(moments[shown.length] / 1000)) {
    const nodes = all(document, "#ring [role=button] title").map((title) => title.textContent);
    const indexes = all(document, "#logs thead th").slice(1).map((head) => Number(head.textContent.split("–").at(-1)));
    const logs = all(document, "#logs tbody tr").map((row) => all(row, "td").map((cell) => cell.title));
    shown.push({ nodes, indexes, logs });
    if (shown.length === moments.length) return done(shown);
    location.hash = `at=${moments[shown.length]}`;
  }
  requestAnimationFrame(look);
};
location.hash = `at=${moments[0]}`;
look();
"##;

#[test]
fn line_leads_to_the_moment_after_it_and_home_to_empty_nodes() {
    let up = Up::seeded(&["--raft"], 7);
    up.play(&["time step"; 9].join("; "));

    let page = Page::open(&up.says(&["open", "--print"]));
    page.await_text("follows node-3");
    page.script("document.querySelector('#events .leader .row').click()");
    page.await_text("node-3 leads term 1 — time is stopped — in the past, at +454 ms");

    let picture = "const line = box(all('#events .leader')[0]), list = box(byId('events'));
        const messages = all('#queued button').map((one) => one.textContent);
        return messages.length === 2 && messages.every((one) => one.includes('heartbeat'))
          && list.top <= line.top && line.bottom <= list.bottom + 1";
    crate::layout::measure(&page, "the line, and only heartbeats in flight", picture);

    page.script("timeline.canvas.dispatchEvent(new KeyboardEvent('keydown', { key: 'Home' }))");
    page.await_text("No leader — time is stopped — in the past, at +0 ms");
    page.await_one("button", "node-3, term 0");

    // Going back begins another run, which has none of these positions.
    up.play("time back");
    page.until("the present", "return viewpoint.moment === null", &[]);
    page.close_despite(REBOOT);
}

#[test]
fn lowest_id_runs_are_shown_as_recorded() {
    compare_runs("lowest-id", 1);
}

#[test]
fn bully_runs_are_shown_as_recorded() {
    compare_runs("bully", 4);
}

#[test]
fn raft_runs_are_shown_as_recorded() {
    compare_runs("raft", 7);
}

/// Simulates a run in each replication mode, and compares the ring and the logs with the recording at random moments.
fn compare_runs(election: &str, first_seed: u64) {
    let mut rng = Rng::new(first_seed);
    for (seed, replication) in (first_seed..).zip(["async", "quorum", "sync"]) {
        let seed = seed.to_string();
        let home = Home::new();
        let file = home.path().join("run.html");
        let file = file.to_str().expect("text");
        let mode = ["--election", election, "--replication", replication];
        let run = ["sim", "--seed", &seed, "--time", "10s", "--html", file];
        cluster_in(home.path(), &[&run[..], &mode].concat())
            .output()
            .expect("the binary");
        let records = records(&saved_page::recording(file));
        let last = records.last().expect("a record").t / 1000;
        let moments = std::iter::repeat_with(|| 1000 * rng.between(1, last * 99 / 100));
        let moments: Vec<u64> = moments.take(MOMENTS).collect();

        let page = Page::open(&format!("file://{file}"));
        page.click("button", "Keys and logs");
        let shown = page.script_async(LOOK, json!([moments]));
        page.close();
        let shown = shown.as_array().expect("a list");
        let mut shown: Vec<(&u64, &Value)> = moments.iter().zip(shown).collect();
        shown.sort_by_key(|(moment, _)| **moment);
        let (mut state, mut records) = (State::default(), records.iter().peekable());
        for (moment, shown) in shown {
            while let Some(record) = records.next_if(|record| record.t <= *moment) {
                state.apply(&record.content);
            }
            let what = format!("{election} + {replication}, seed {seed}, at {moment} µs");
            compare(&state, shown, replication != "async", &what);
        }
    }
}

/// Returns the records with a time. The others are about the whole run.
fn records(lines: &str) -> Vec<Record> {
    let timed = lines.lines().filter(|line| line.starts_with(r#"{"t":"#));
    timed
        .map(|line| serde_json::from_str(line).expect(line))
        .collect()
}

fn compare(state: &State, shown: &Value, has_commits: bool, what: &str) {
    let indexes: Vec<u64> = serde_json::from_value(shown["indexes"].clone()).expect("indexes");
    let nodes = &state.cluster.nodes;
    assert!(
        !nodes.is_empty() && shown["nodes"].as_array().map(Vec::len) == Some(nodes.len()),
        "{what}: {shown:#}"
    );
    for (at, node) in nodes.iter().enumerate() {
        let name = shown["nodes"][at].as_str().expect("a name");
        // The views have one role for both.
        let name = name.replace("ASKS FOR PRE-VOTES", "CANDIDATE");
        for part in ring_parts(state, &node.id) {
            assert!(
                name.split(", ")
                    .any(|shown| shown.trim_start_matches("OLD ") == part),
                "{what}: {name:?} lacks {part:?}"
            );
        }
        let expected: Vec<String> = indexes
            .iter()
            .map(|index| cell(state, &node.id, *index, has_commits))
            .collect();
        let cells: Vec<&str> = shown["logs"][at]
            .as_array()
            .expect("a row")
            .iter()
            .filter_map(Value::as_str)
            .collect();
        let is_equal = |(cell, expected): (&&str, &String)| {
            cell.starts_with(expected) && cell.is_empty() == expected.is_empty()
        };
        assert!(
            cells.len() == expected.len() && cells.iter().zip(&expected).all(is_equal),
            "{what}: {} has {expected:#?}, the page shows {cells:#?}",
            node.id
        );
    }
    let last = state.views.values().map(|view| view.log.last_index()).max();
    // The columns after the last entry hold lost entries.
    let last = last.unwrap_or(0).max(1);
    assert!(indexes.contains(&last), "{what}: {indexes:?} lacks {last}");
}

/// Returns what the ring tells about a node, besides its log.
fn ring_parts(state: &State, id: &NodeId) -> Vec<String> {
    let node = state
        .cluster
        .nodes
        .iter()
        .find(|node| node.id == *id)
        .expect("a node");
    let view = state.views.get(id);
    let condition = match (node.state, state.role(node)) {
        (NodeState::Up, Some(role)) => role.to_string(),
        (NodeState::Up, None) => "down".to_owned(),
        (other, _) => format!("{other:?}"),
    };
    let follows = view
        .filter(|_| condition == "follower")
        .and_then(|view| view.leader.as_ref());
    let mut parts = vec![id.to_string(), condition.to_uppercase()];
    parts.extend(view.map(|view| format!("term {}", view.term)));
    parts.extend(follows.map(|leader| format!("follows {leader}")));
    parts
}

/// Returns how the title of a cell in the table of logs begins.
fn cell(state: &State, id: &NodeId, index: u64, has_commits: bool) -> String {
    let Some(view) = state.views.get(id) else {
        return String::new();
    };
    if index < view.log.first {
        return "in the snapshot".to_owned();
    }
    let Some(entry) = view.log.entries.get((index - view.log.first) as usize) else {
        return String::new();
    };
    let EntryView {
        term,
        leader,
        operation,
        ..
    } = entry;
    let (key, value) = (
        entry.key.as_deref().unwrap_or_default(),
        entry.value.as_deref().unwrap_or_default(),
    );
    let text = match operation {
        Operation::Put => format!("{key} = {value}"),
        Operation::Delete => format!("delete {key}"),
        Operation::Noop => "no-op".to_owned(),
        Operation::Members => format!("{value} nodes"),
    };
    let stage = if !has_commits {
        "stored"
    } else if index <= view.commit {
        "committed"
    } else {
        "not yet known to be committed on this node"
    };
    format!("entry {index}, term {term}, written by {leader}: {text}; {stage}")
}
