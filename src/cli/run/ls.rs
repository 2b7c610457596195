//! `ls`: lists the running clusters.

use std::collections::BTreeMap;

use clap::Args;
use serde::Serialize;

use crate::base::types::NodeId;
use crate::cli::shared::replay_wait::present_replay;
use crate::cli::shared::{CliError, GlobalArgs, kept_data, out};
use crate::client::control::ControlClient;
use crate::client::registry::{self, Purpose, StateFile, stopped};
use crate::front::views::table;
use crate::model::wire::control::{ClusterStatus, NodeAddress, NodeState};

/// List the running clusters and their nodes
#[derive(Args)]
#[command(after_help = "Examples:
  cluster ls
  cluster ls --json | jq -r '.[0].nodes[].url'")]
pub(crate) struct Ls {
    /// Docker needs this to list what is stopped, and we always list it.
    #[arg(short, long, hide = true)]
    all: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Row {
    name: String,
    pid: u32,
    version: String,
    started_at: String,
    control: String,
    purpose: Purpose,
    leader: Option<NodeId>,
    nodes: Vec<NodeAddress>,
    /// Empty if the cluster does not answer.
    states: BTreeMap<NodeId, NodeState>,
}

pub(crate) async fn run(_: &Ls, global: &GlobalArgs) -> Result<(), CliError> {
    let mut rows = Vec::new();
    for state in registry::list_all()? {
        rows.push(row(state, global).await);
    }

    for record in stopped::list() {
        kept_data::mention(&record, global);
    }

    if global.json {
        return out::print_json(&rows);
    }
    if rows.is_empty() {
        out::note(
            global,
            "no cluster is running; start one: cluster up --nodes 3",
        );
        return Ok(());
    }
    out::print(&cluster_table(&rows))?;
    out::print(&format!("\n{}", node_table(&rows)))
}

fn cluster_table(rows: &[Row]) -> String {
    let has_holders = rows.iter().any(|row| !row.purpose.is_ordinary());
    let mut header = vec!["name", "nodes", "leader", "pid", "since", "control"];
    header.extend(has_holders.then_some("belongs to"));

    let mut list = table::plain_table(&header);
    for row in rows {
        let leader = row
            .leader
            .as_ref()
            .map_or("-".to_owned(), ToString::to_string);
        let mut cells = vec![
            row.name.clone(),
            row.nodes.len().to_string(),
            leader,
            row.pid.to_string(),
            table::ago(&row.started_at),
            row.control.clone(),
        ];
        cells.extend(has_holders.then(|| row.purpose.holder()));
        list.add_row(cells);
    }

    // `--json` has everything.
    table::fitted(list, out::width(), [4, 3])
}

fn node_table(rows: &[Row]) -> String {
    let mut header = vec!["cluster", "node", "url"];
    let mut states = rows.iter().flat_map(|row| row.states.values());
    if states.any(|state| *state != NodeState::Up) {
        header.push("state");
    }

    let mut nodes = table::plain_table(&header);
    for row in rows {
        for node in &row.nodes {
            let mut cells = vec![row.name.clone(), node.id.to_string(), node.url.clone()];

            // Scripts take the last word of a running node's line as its URL.
            if let Some(state) = row.states.get(&node.id)
                && *state != NodeState::Up
            {
                cells.push(table::state_name(*state).to_owned());
            }
            nodes.add_row(cells);
        }
    }

    for column in nodes.column_iter_mut() {
        column.set_padding((0, 2));
    }

    // A narrow terminal must not break a URL, because users copy it.
    nodes.trim_fmt()
}

/// A running cluster is listed even if it does not answer.
async fn status_of(state: &StateFile, global: &GlobalArgs) -> Option<ClusterStatus> {
    let control = ControlClient::new(&state.control, &state.token).ok()?;

    if registry::may_replay(state)
        && let Some(direction) = present_replay(&control).await
    {
        let note = format!("note: {}: {}", state.name, direction.describe());
        out::note(global, &note);
        return None;
    }
    control.status().await.ok()
}

async fn row(state: StateFile, global: &GlobalArgs) -> Row {
    let status = status_of(&state, global).await;
    let rows = status.iter().flat_map(|it| &it.nodes);
    Row {
        name: state.name,
        pid: state.pid,
        version: state.version,
        started_at: state.started_at,
        control: state.control,
        purpose: state.purpose,
        states: rows.map(|row| (row.id.clone(), row.state)).collect(),
        leader: status.and_then(|it| it.leader),
        nodes: state.nodes,
    }
}
