//! `status`: shows the state of all nodes.

use std::time::Duration;

use clap::Args;

use crate::base::secrets::with_password;
use crate::base::text::format_duration;
use crate::base::types::{Election, Role};
use crate::cli::shared::command_line::{CommandLine, add_cluster_name};
use crate::cli::shared::target::Peers;
use crate::cli::shared::time_watch::{IN_LESSON, TimeWatch};
use crate::cli::shared::{CliError, GlobalArgs, out, target};
use crate::client::cluster_status;
use crate::front::views::pace::pace_notice;
use crate::front::views::{entries, faults, table};
use crate::model::wire::control::{ClusterStatus, password_of_nodes};
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::time::TimeState;
use crate::model::wire::visible::Visible;

/// Show the leader, the state of each node, faults and lost writes
///
/// The command queries every node and shows the responses in a table. An asterisk (*) marks the leader.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster status
  cluster status --json
  cluster status --links
  cluster status --entries
  cluster status --peers http://127.0.0.1:4001,http://127.0.0.1:4002")]
pub(crate) struct Status {
    #[command(flatten)]
    pub(crate) peers: Peers,
    /// Also show the state of each link between two nodes
    #[arg(long, conflicts_with = "peers")]
    links: bool,
    /// Also show the last 20 log entries of each node, and the leader's nextIndex and matchIndex
    #[arg(long, conflicts_with = "peers")]
    entries: bool,
}

pub(crate) async fn run(args: &Status, global: &GlobalArgs) -> Result<(), CliError> {
    let store = store(global, &args.peers).await?;
    let mut status = target::status(global, &args.peers).await?;
    if args.peers.peers.is_empty() {
        add_password(&mut status, global);
    }
    let store = &store;
    let time = TimeWatch::new(global, &args.peers).state().await;
    if args.entries {
        let running = target::find_running(global)?;
        status.logs = Some(running.ask(running.control.log_tails()).await?.logs);
    }

    if global.json {
        if args.peers.peers.is_empty() {
            status.without = target::find_running(global)?.missing_rules().await;
        }
        status.store = store.clone();
        status.set_time(time);
        return out::print_json(&status);
    }

    // A lesson has stated the rule of the mode, and moves the time itself.
    let is_in_lesson = std::env::var_os(IN_LESSON).is_some();
    if is_in_lesson && let Some(mode) = &mut status.info.mode {
        mode.promise.clear();
    }

    let mut text = status_table(&status, store, &time, global);
    if let Some(notice) = pace_notice(time.pace, global.cluster_name()) {
        if !is_in_lesson {
            text = format!("{notice}\n{text}");
        }
    } else if let Some(election) = coming_election(&status, store, global).await {
        text = format!("{text}\n{election}");
    }
    if args.peers.peers.is_empty()
        && let Some(load) = running_load(global).await
    {
        text = format!("{text}\n{load}");
    }
    if args.links {
        text = format!("{text}\n\n{}", faults::links(&status, out::width()));
    }
    if let Some(logs) = &status.logs {
        text = format!("{text}\n\n{}", entries::tables(logs, out::width()));
    }
    out::print_coloured(&text)
}

/// The control API leaves the password out of the URLs, and users copy them from here.
fn add_password(status: &mut ClusterStatus, global: &GlobalArgs) {
    let Ok(running) = target::find_running(global) else {
        return;
    };

    for row in &mut status.nodes {
        row.url = with_password(&row.url, password_of_nodes(&running.state.nodes));
    }
}

/// Names the load that the board or the page has started, because it outlives them.
async fn running_load(global: &GlobalArgs) -> Option<String> {
    let running = target::find_running(global).ok()?;
    let load = running.control.load().await.ok()?;
    let watch = CommandLine::for_cluster(global, "watch");

    load.running.then(|| {
        format!(
            "a workload is running in this cluster; to stop it, press l on the dashboard: {watch}"
        )
    })
}

/// Says when the nodes will try to elect a leader, if they have none and are enough for that.
async fn coming_election(
    status: &ClusterStatus,
    store: &StoreUnderTest,
    global: &GlobalArgs,
) -> Option<String> {
    let is_leaderless = status.leader.is_none() && Visible::of(store).roles;
    if !is_leaderless
        || cluster_status::runs_separately(status)
        || !cluster_status::has_enough_voters(status)
    {
        return None;
    }

    if let StoreUnderTest::Other(store) = store {
        let time = about(store.timers.failover_ms);
        return Some(format!(
            "if this store elects a new leader, that usually takes {time}"
        ));
    }

    let mut answers = status.nodes.iter().filter_map(|row| row.answer.as_ref());
    if answers.any(|node| node.role == Role::Candidate) {
        return Some("an election is under way".to_owned());
    }

    let running = target::find_running(global).ok()?;
    let info = running.control.info().await.ok()?;
    let silences = status.voters().filter_map(|row| row.detail()?.heard_ago_ms);
    let silence = silences.max().unwrap_or(0);

    // With raft, each node waits between one and two timeouts.
    let timeouts = if info.mode.election == Election::Raft {
        2
    } else {
        1
    };
    let left = (timeouts * info.election_timeout_ms).saturating_sub(silence);
    Some(format!("an election is due within {}", about(left)))
}

/// Rounds a time up: `about 300ms`, `about 3s`.
fn about(millis: u64) -> String {
    let step = if millis < 1000 { 100 } else { 1000 };
    let rounded = millis.max(1).next_multiple_of(step);

    format!("about {}", format_duration(Duration::from_millis(rounded)))
}

/// Describes the store of the selected cluster.
pub(crate) async fn store(global: &GlobalArgs, peers: &Peers) -> Result<StoreUnderTest, CliError> {
    if !peers.peers.is_empty() {
        return Ok(StoreUnderTest::BuiltIn);
    }
    target::find_running(global)?.started_store().await
}

/// Formats the status as a table. The commands in its warnings name the cluster.
pub(crate) fn status_table(
    status: &ClusterStatus,
    store: &StoreUnderTest,
    time: &TimeState,
    global: &GlobalArgs,
) -> String {
    let mut status = status.clone();
    status.recording.take_if(|_| !global.verbose);
    let cluster = global.cluster_name();
    // The server leaves out the name `default`, which a user of several clusters needs.
    if cluster.is_some() && status.info.pid.is_some() {
        status.warnings = cluster_status::warnings_of(&status, store, cluster);
    }
    add_cluster_name(&mut status.faults, global);
    table::status(&status, store, time, out::width(), &|command| {
        global.format(command)
    })
}
