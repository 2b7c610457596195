use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;
use std::time::Duration;

use http::{HeaderMap, Method, StatusCode};

use super::lines::{NewView, line};
use super::node_view::micros;
use super::*;
use crate::base::rng::Rng;
use crate::base::types::{Config, EntryId, Role};
use crate::base::value::{Key, Value};
use crate::model::wire::messages::DeliveryStatus;
use crate::replica::kv::Command;
use crate::replica::protocol::{
    Body, DurableState, Entry, Header, Input, Message, Node, Output, RequestId, WriteOp,
};

/// Returns what a reader gets if it starts at this view.
pub(crate) fn read(view: &NodeView) -> NodeView<EntryView> {
    let id = NodeId::nth(1);
    let changes = NewView::BuiltIn(view.in_full());
    let line = line(
        1,
        &NewContent::View {
            node: &id,
            changes,
            facts: &[],
            commits: &[],
        },
    );
    let mut state = State::default();
    let record: Record = serde_json::from_slice(&line).expect("a record");
    state.apply(&record.content);
    state.views[&id].clone()
}

/// Three nodes whose messages are delivered in a random order, or lost.
struct ThreeNodes {
    nodes: Vec<Node>,
    messages: Vec<(usize, NodeId, Message)>,
    rng: Rng,
}

impl ThreeNodes {
    fn new(mode: &str) -> ThreeNodes {
        let ids: Vec<NodeId> = (1..=3).map(NodeId::nth).collect();
        let node = |id: &NodeId| {
            let mut config = Config::new(id.clone(), ids.clone());
            config.mode = mode.parse().expect("a mode");
            Node::new(
                config,
                DurableState::default(),
                id.number().unwrap_or(0) as u64,
            )
        };
        ThreeNodes {
            nodes: ids.iter().map(node).collect(),
            messages: Vec::new(),
            rng: Rng::new(1),
        }
    }

    /// Steps a random node and returns its position.
    fn step(&mut self, now: Time, number: u64) -> usize {
        let mut at = self.rng.below(3) as usize;
        let input = match self.rng.below(20) {
            0 => Input::Write {
                request: RequestId(number),
                key: Key::new(&format!("key-{}", number % 64)),
                change: WriteOp::Put(Value::string(&"</script>".repeat(6))),
                preconditions: None,
            },
            1 => Input::Start { new_cluster: true },
            2..12 if !self.messages.is_empty() => {
                let any = self.rng.below(self.messages.len() as u64) as usize;
                let (to, from, message) = self.messages.swap_remove(any);
                // Each node is isolated for longer than an election, so that leaders change and logs differ.
                let isolated = (number / 1000 % 4) as usize;
                if to + 1 == isolated || from.number() == Some(isolated) {
                    return at;
                }
                at = to;
                Input::Message { from, message }
            }
            _ => Input::Tick,
        };
        let Output { messages, .. } = self.nodes[at].step(now, input);
        let from = self.nodes[at].config().id.clone();
        let sent = messages.into_iter().filter_map(|(to, message)| {
            let to = to.number()? - 1;
            Some((to, from.clone(), message))
        });
        self.messages.extend(sent);
        at
    }
}

#[test]
fn applied_changes_give_the_exact_view_of_each_node_at_each_record() {
    let mut truncations = 0;
    for mode in ["raft + quorum", "lowest-id + async", "bully + sync"] {
        let mut world = ThreeNodes::new(mode);
        let mut recording = Recording::new(64 << 20);
        let mut expected = BTreeMap::new();
        for number in 0..8_000 {
            let now = Time::ZERO + Duration::from_millis(number);
            let at = world.step(now, number);
            let view = NodeView::of(&world.nodes[at]);
            let id = NodeId::nth(at + 1);
            // If the view has changed, its record gets this time.
            let time = recording.tape.time(micros(now));
            recording.add_view(now, &id, view.clone(), &[], &[]);
            expected.insert(time, (id, view));
        }
        let text = String::from_utf8(recording.from(0).into_lines()).expect("text");
        let mut state = State::default();
        let (mut checked, mut leaders) = (0, BTreeSet::new());
        for line in text.lines() {
            let record: Record = serde_json::from_str(line).expect("a record");
            let before = state.views.clone();
            state.apply(&record.content);
            if let Content::State { .. } = record.content {
                // A full state repeats what the changes before it gave.
                let is_known = |(id, view)| before.get(id).is_none_or(|known| known == view);
                assert!(state.views.iter().all(is_known), "{mode}: {line}");
            }
            let Some((node, exact)) = expected.get(&record.t) else {
                continue;
            };
            let view = &state.views[node];
            assert_eq!(*view, read(exact), "{mode}: {line}");
            checked += 1;
            let last = |view: &NodeView<EntryView>| view.log.last_index();
            truncations += u32::from(before.get(node).is_some_and(|old| last(old) > last(view)));
            if view.role == Role::Leader {
                leaders.insert((node.clone(), view.term));
            }
        }
        assert!(
            checked > 500 && leaders.len() > 1,
            "{mode}: {checked}, {leaders:?}"
        );
    }
    assert!(truncations > 0);
}

#[test]
fn tail_of_a_truncated_log_is_complete() {
    let id = NodeId::nth(1);
    let entry = |index| Entry {
        id: EntryId {
            index,
            term: 1,
            leader: id.clone(),
            incarnation: 1,
        },
        command: Command::Noop,
    };
    let mut recording = Recording::new(1 << 20);
    let mut view = NodeView::of(&ThreeNodes::new("raft + quorum").nodes[0]);
    for entries in [81..=100, 71..=90] {
        view.log = LogTail {
            first: *entries.start(),
            entries: entries.map(entry).collect(),
        };
        recording.add_view(Time::ZERO, &id, view.clone(), &[], &[]);
    }
    let mut state = State::default();
    for line in recording.from(0).into_lines().split(|byte| *byte == b'\n') {
        if let Ok(record) = serde_json::from_slice::<Record>(line) {
            state.apply(&record.content);
        }
    }
    assert_eq!(state.views[&id], read(&view));
}

#[test]
fn recording_stays_within_its_limit_and_says_how_far_back_it_reaches() {
    let limit = 1 << 20;
    let mut recording = Recording::new(limit);
    let mut world = ThreeNodes::new("lowest-id + async");
    for number in 0..10_000 {
        let now = Time::ZERO + Duration::from_millis(10 * number);
        let at = world.step(now, number);
        recording.add_view(
            now,
            &NodeId::nth(at + 1),
            NodeView::of(&world.nodes[at]),
            &[],
            &[],
        );
        assert!(recording.size() <= limit);
    }
    let (first, last) = recording.reach();
    assert!(0 < first && first < last);
    let text = String::from_utf8(recording.after(0).into_lines()).expect("text");
    assert!(
        text.starts_with(&format!("{{\"t\":{first},\"state\":")),
        "{}",
        &text[..80]
    );
}

#[test]
fn stored_header_that_mentions_inputs_is_read() {
    let stored = include_str!("../../../tests/page/earlier_raft.ndjson");
    let stored = stored.replacen(r#""format":1,"#, r#""format":1,"inputsFrom":0,"#, 1);

    let header = super::Header::of(&stored).expect("a header");
    assert_eq!(header.cluster.nodes.len(), 3);
}

/// Returns an append with `entries` large values.
fn large_append(entries: u64) -> Message {
    let entry = |index| Entry {
        id: EntryId {
            index,
            term: 1,
            leader: NodeId::nth(1),
            incarnation: 1,
        },
        command: Command::Put {
            key: Key::new(&"</script>".repeat(100)),
            value: Value::string(&"x".repeat(10_000)),
            preconditions: None,
        },
    };
    let body = Body::Append {
        prev: None,
        entries: (1..=entries).map(entry).collect(),
        commit: None,
    };
    Message {
        header: Header::default(),
        body,
    }
}

/// The tape keeps nothing before the first full state, which a view causes.
fn add_first_view(recorder: &Recorder) {
    let node = &ThreeNodes::new("raft + quorum").nodes[0];
    let sample = NodeSample::new(NodeView::of(node), node.store(), Vec::new());

    recorder.add_sample(&NodeId::nth(1), sample);
}

/// Lets a node send a message that is lost, and answer a client.
fn record_traffic(recorder: &Recorder, message: &Message) {
    static VALUE: LazyLock<Value> = LazyLock::new(|| Value::string(&"x".repeat(10_000)));

    let [from, to] = [NodeId::nth(1), NodeId::nth(2)];
    if let Some(sent) = recorder.begin_message(&from, &to, message, true) {
        sent.finish(DeliveryStatus::Dropped);
    }

    let (key, headers) = (Key::new(&"</script>".repeat(100)), HeaderMap::new());
    let report = PortReport {
        value: Some(&VALUE),
        answer: Some((StatusCode::OK, &headers)),
        ..PortReport::new(&from, &Method::GET, &key)
    };
    recorder.add_operation(&report, recorder.timestamp(), || recorder.timestamp());
}

#[test]
fn messages_and_operations_take_a_limited_part_of_the_space() {
    const LIMIT: usize = 1 << 20;
    let recorder = Recorder::new(LIMIT, |_| String::new());
    add_first_view(&recorder);
    let message = large_append(100);
    for _ in 0..100 {
        for _ in 0..100 {
            record_traffic(&recorder, &message);
        }
        recorder.collect();
        recorder.read(|recording| assert!(recording.size() <= LIMIT));
    }
    let (size, first) = recorder.read(|recording| (recording.size(), recording.messages.first()));
    assert!(size > LIMIT / 4 && first > 0, "{size} bytes from {first}");
    let list = serde_json::json!(recorder.list_messages(Default::default(), 0, 10_000));
    let kept = list["noted"].as_array().expect("a list").len();
    assert_eq!(list["forgotten"], 10_000 - kept);
    assert_eq!(list["noted"][0]["number"], list["forgotten"]);
    let text =
        recorder.read(|recording| String::from_utf8(recording.from(0).into_lines()).expect("text"));
    assert!(text.contains("\"state\""), "the view is kept");
    let has = |part: &str| {
        text.lines()
            .any(|line| line.contains(part) && line.len() < 2500)
    };
    assert!(has("and 97 more") && has("xxx… (10002 bytes)") && has("\"fate\":\"lost\""));
}

#[test]
fn what_a_busy_cluster_leaves_out_is_counted() {
    let recorder = Recorder::new(2 << 20, |_| String::new());
    add_first_view(&recorder);
    for _ in 0..1_000 {
        record_traffic(&recorder, &large_append(1));
    }
    recorder.collect();
    let text =
        recorder.read(|recording| String::from_utf8(recording.from(0).into_lines()).expect("text"));
    let count = |kind: &str| text.matches(kind).count();
    let (messages, operations) = (count("\"message\":"), count("\"operation\":"));
    assert!(messages > 100 && operations > 100);
    let left_out = format!(
        "\"leftOut\":{{\"messages\":{},\"operations\":{}}}",
        1_000 - messages,
        1_000 - operations
    );
    assert!(text.contains(&left_out), "{left_out}");
    let list = serde_json::json!(recorder.list_messages(Default::default(), 0, 0));
    assert_eq!(list["leftOut"], 1_000 - messages);
}

#[test]
fn node_asks_to_be_observed_again_only_if_its_view_has_changed() {
    let mut node = Node::new(
        Config::new(NodeId::nth(1), vec![NodeId::nth(1)]),
        DurableState::default(),
        1,
    );
    node.step(Time::ZERO, Input::Start { new_cluster: true });
    node.step(Time::ZERO, Input::Tick);
    assert!(node.is_leader());
    let recorder = Recorder::new(1 << 20, |_| String::new());
    let mut recorder = NodeRecorder::new(recorder, Arc::default());
    for _ in 0..2 {
        recorder.observe(&node, Time::ZERO);
        assert_eq!(recorder.due(), None);
    }
    let write = Input::Write {
        request: RequestId(1),
        key: Key::new("k"),
        change: WriteOp::Put(Value::string("v")),
        preconditions: None,
    };
    node.step(Time::ZERO, write);
    recorder.observe(&node, Time::ZERO);
    let due = recorder.due().expect("the write is not recorded yet");
    recorder.observe(&node, due);
    assert_eq!(recorder.due(), None);
}

#[test]
fn collection_without_messages_takes_no_space_for_them() {
    let recorder = Recorder::new(1 << 20, |_| String::new());
    let (node, key, value) = (NodeId::nth(1), Key::new("k"), Value::string("v"));
    let report = PortReport {
        value: Some(&value),
        ..PortReport::new(&node, &Method::PUT, &key)
    };

    recorder.add_operation(&report, recorder.timestamp(), || recorder.timestamp());
    recorder.collect();

    // The key and the value have 4 bytes, but each takes a block of 32.
    let least = size_of::<PortOperation>() + 2 * 32;
    recorder.read(|recording| {
        assert_eq!(recording.messages.size(), 0);
        assert!(recording.operations.size() > least);
    });
}

#[test]
fn recorded_lists_have_no_spare_capacity() {
    let recorder = Recorder::new(1 << 20, |_| String::new());
    for _ in 0..5 {
        record_traffic(&recorder, &large_append(1));
    }

    recorder.collect();

    let batches = recorder.read(|recording| recording.messages.all());
    assert_eq!(batches[0].items.len(), 5);
    assert_eq!(batches[0].items.capacity(), 5);
}

#[test]
fn spare_capacity_counts_against_the_limit() {
    let mut layer = Layer::default();
    let message = large_append(0);
    let ends = [&NodeId::nth(1), &NodeId::nth(2)];
    let list_bytes = 1024 * size_of::<AnyMessage>();
    for at in 1..=100 {
        let mut items = Vec::with_capacity(1024);
        items.push(AnyMessage::BuiltIn(RecordedMessage {
            sent: Arc::new(SentMessage::new(ends, &message, Time::ZERO)),
            is_copy: false,
            arrives: Time::ZERO,
            status: DeliveryStatus::Delivered,
        }));
        layer.add(at, items, 10 * list_bytes);
    }

    assert_eq!(layer.numbers(), 91..100);
}
