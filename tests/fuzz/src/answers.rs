//! JSON that commands read: state files, responses of servers and nodes, metadata of disks. It may come from anywhere,
//! so text that is shown to a user must not contain control characters.

use cluster::internals::base::event::event_text::Lang;
use cluster::internals::client::cluster_status;
use cluster::internals::client::registry::StateFile;
use cluster::internals::front::views::lines::EventFormatter;
use cluster::internals::front::views::table;
use cluster::internals::model::wire::control::{
    ClusterInfo, ClusterInfoBrief, ClusterStatus, ErrorBody, EventRecord, LostTotals, NodeRow,
    NodeState,
};
use cluster::internals::model::wire::data::{
    FailedResponse, NodeStatus, NotLeaderResponse, ReadResponse,
};
use cluster::internals::model::wire::subject::StoreUnderTest;
use cluster::internals::model::wire::time::TimeState;
use cluster::internals::replica::disk::meta::{Meta, NodeList};
use serde_json::{from_slice, to_vec};

/// The first byte selects the type as which the rest is read.
pub fn run(data: &[u8]) {
    let Some((kind, json)) = data.split_first() else {
        return;
    };
    match kind % 11 {
        0 => check_round_trip::<StateFile>(json, |file| file),
        1 => check_round_trip::<ClusterInfo>(json, |info| info),
        2 => check_round_trip::<ErrorBody>(json, |error| error),
        3 => check_round_trip::<Meta>(json, |meta| meta),
        4 => check_round_trip::<NodeList>(json, |node_list| node_list),
        5 => check_round_trip::<ClusterStatus>(json, |status| {
            assert_no_control_characters(&table_of(&status));
            status
        }),
        6 => check_round_trip::<EventRecord>(json, |record| {
            check_event_lines(&record);
            record
        }),
        7 | 8 => check_round_trip::<NodeStatus>(json, |status| {
            check_status_table(&status);
            status
        }),
        9 => check_round_trip::<ReadResponse>(json, |response| response),
        _ => {
            check_round_trip::<FailedResponse>(json, |response| response);
            check_round_trip::<NotLeaderResponse>(json, |response| response);
        }
    }
}

/// Checks that a value which can be read is the same after writing and reading it again.
fn check_round_trip<
    T: serde::Serialize + serde::de::DeserializeOwned + PartialEq + std::fmt::Debug,
>(
    json: &[u8],
    show: impl FnOnce(T) -> T,
) {
    if let Ok(read) = from_slice::<T>(json) {
        let read = show(read);
        let written = to_vec(&read).expect("JSON");
        assert_eq!(from_slice::<T>(&written).ok(), Some(read));
    }
}

fn assert_no_control_characters(text: &str) {
    let is_control = |c: &char| c.is_control() && *c != '\n';
    assert_eq!(text.chars().find(is_control), None, "{text:?}");
}

fn check_event_lines(record: &EventRecord) {
    for (lang, course) in [
        (Lang::En, false),
        (Lang::Fr, false),
        (Lang::En, true),
        (Lang::Fr, true),
    ] {
        let line = EventFormatter::new(lang, course)
            .format(record)
            .unwrap_or_default();
        // The node's name has colours, which are control characters of our own.
        let line = match record.node {
            Some(_) => line.split_once("\u{1b}[0m").map_or("", |(_, text)| text),
            None => &line,
        };
        assert_no_control_characters(line);
        assert!(!line.contains('\n'), "{line:?}");
    }
}

/// Shows the status of a cluster in which one node has this status.
fn check_status_table(status: &NodeStatus) {
    let row = |answer: Option<NodeStatus>| NodeRow {
        id: status.node_id.clone(),
        url: "http://127.0.0.1:4001".to_owned(),
        state: NodeState::Up,
        since: None,
        crash: None,
        cannot_start: None,
        lag: None,
        answer,
    };
    let mut other = status.clone();
    if let Some(detail) = &mut other.detail {
        detail.mode = "raft + quorum".to_owned();
        detail.last_index = 7;
    }
    let info = ClusterInfoBrief {
        program: "0.1.0".to_owned(),
        name: "default".to_owned(),
        pid: None,
        started_at: None,
        mode: None,
        storage: None,
    };
    let rows = vec![row(Some(status.clone())), row(Some(other)), row(None)];
    let status = cluster_status::summarize(
        info,
        &StoreUnderTest::BuiltIn,
        rows,
        LostTotals::default(),
        0,
    );
    assert_eq!((status.up, status.total), (3, 3));
    assert_no_control_characters(&table_of(&status));
}

fn table_of(status: &ClusterStatus) -> String {
    let store = StoreUnderTest::BuiltIn;
    table::status(status, &store, &TimeState::default(), None, &|command| {
        command.to_string()
    })
}
