//! `GET /metrics`: the status in the text format of Prometheus, version 0.0.4.

use axum::extract::State;
use axum::response::Response;
use http::StatusCode;

use crate::base::types::Role;
use crate::front::control::Shared;
use crate::front::control::response::respond;
use crate::front::control::status::query_status;
use crate::model::wire::control::{NodeRow, NodeState};
use crate::model::wire::visible::Visible;

#[derive(Default)]
struct Exposition(String);

impl Exposition {
    /// Each sample has its labels in braces, or none. A family without samples is left out.
    fn add(&mut self, name: &str, help: &str, samples: impl IntoIterator<Item = (String, u64)>) {
        let kind = if name.ends_with("_total") {
            "counter"
        } else {
            "gauge"
        };
        let lines = samples
            .into_iter()
            .map(|(labels, value)| format!("cluster_{name}{labels} {value}\n"));
        let lines: String = lines.collect();
        if !lines.is_empty() {
            self.0 +=
                &format!("# HELP cluster_{name} {help}\n# TYPE cluster_{name} {kind}\n{lines}");
        }
    }
}

fn label(name: &str, value: &str) -> String {
    format!(
        "{{{name}=\"{}\"}}",
        value.replace('\\', "\\\\").replace('"', "\\\"")
    )
}

pub(super) async fn serve(State(shared): Shared) -> Response {
    let status = query_status(&shared).await;
    let store = shared.host.store();
    let visible = Visible::of(&store);
    let mut text = Exposition::default();
    let mut of_nodes = |name, help, is_visible: bool, value: fn(&NodeRow) -> Option<u64>| {
        let rows = status.nodes.iter().filter(|_| is_visible);
        text.add(
            name,
            help,
            rows.filter_map(|row| Some((label("node", row.id.as_str()), value(row)?))),
        );
    };
    of_nodes("node_up", "Whether the node answers.", true, |row| {
        Some((row.state == NodeState::Up).into())
    });
    of_nodes(
        "node_leader",
        "Whether the node believes that it leads.",
        visible.roles,
        |row| {
            Some(
                row.answer
                    .as_ref()
                    .is_some_and(|answer| answer.role == Role::Leader)
                    .into(),
            )
        },
    );
    of_nodes("node_term", "The term of the node.", visible.terms, |row| {
        Some(row.answer.as_ref()?.term)
    });
    of_nodes(
        "node_keys",
        "How many keys the node holds.",
        visible.keys,
        |row| Some(row.answer.as_ref()?.total_keys),
    );
    of_nodes(
        "node_log_index",
        "The number of the last entry in the log.",
        true,
        |row| Some(row.detail()?.last_index),
    );
    of_nodes(
        "node_commit_index",
        "The number of the last committed entry.",
        true,
        |row| Some(row.detail()?.commit_index),
    );
    of_nodes(
        "node_lag_entries",
        "How many of the leader's entries the node lacks.",
        true,
        |row| row.lag,
    );
    of_nodes(
        "node_syncs_total",
        "Syncs of the disk since the node started.",
        true,
        |row| Some(row.detail()?.syncs),
    );
    let single = |value: u64| [(String::new(), value)];
    text.add(
        "active_faults",
        "How many faults are active.",
        single(status.faults.len() as u64),
    );
    text.add(
        "lost_writes",
        "Acknowledged writes that no node holds, as far as the cluster has observed.",
        single(status.lost.count),
    );
    text.add(
        "events_total",
        "Events since the cluster started.",
        single(status.last_event),
    );
    if store.is_built_in() || store.carries_http() {
        let counts = shared.host.core().net.message_counts();
        let samples = [
            (label("kind", "heartbeat"), counts.heartbeats),
            (label("kind", "other"), counts.others),
        ];
        text.add("messages_total", "Messages between the nodes.", samples);
    }
    respond(
        StatusCode::OK,
        "text/plain; version=0.0.4; charset=utf-8",
        text.0,
    )
}
