//! `lost`: explains why acknowledged writes were lost.

use std::time::Duration;

use clap::Args;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::base::error_code::ErrorCode;
use crate::base::event::LostWrite;
use crate::base::text::clean;
use crate::base::value::Key;
use crate::cli::data::kv;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, GlobalArgs, out, target};
use crate::client::cluster_status::rival_leaders;
use crate::front::views::{lost, table};
use crate::model::wire::control::{ClusterStatus, GoneEntries, MissingWrites};
use crate::model::wire::data::Consistency;
use crate::model::wire::lost::{LostWrites, UncheckedWrites};
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::visible::Visible;
use crate::trials::harness::condition::POLL_INTERVAL;

/// How long the command waits for a check of an engine that is under way.
const CHECK_TIME: Duration = Duration::from_secs(2);

/// Explain why acknowledged writes were lost
///
/// A write is lost if it was acknowledged to a client but is no longer stored on any node. Without KEY, the command
/// groups lost writes by cause. With KEY, it explains each lost write to that key.
///
/// For an external store (any store other than the built-in one), only writes made through `cluster` are checked. They
/// are read back after each leader change.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster lost
  cluster lost name
  cluster lost --json | jq '.writes[].key'")]
pub(crate) struct Lost {
    /// Explain the lost writes of this key
    #[arg(allow_hyphen_values = true)]
    key: Option<String>,
}

#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    lost: LostWrites,
    /// The latest lost writes that `status` names, and whose cause is unknown.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unexplained: Vec<LostWrite>,
    /// Only an engine has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    unchecked: Option<UncheckedWrites>,
    /// As in `status`, for all keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    missing: Option<MissingWrites>,
    /// As in `status`, for all keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    gone: Option<GoneEntries>,
}

pub(crate) async fn run(args: &Lost, global: &GlobalArgs) -> Result<(), CliError> {
    let running = target::find_running(global)?;
    let key = args.key.as_deref().map(kv::key).transpose()?;
    let store = running.store().await?;
    let unchecked = match &store {
        StoreUnderTest::Other(_) => Some(await_check(&running, &store).await?),
        StoreUnderTest::BuiltIn => None,
    };

    // The status comes first. In the other order, a write that is lost between the two would seem to have no cause.
    let status = running.status().await?;
    let lost = running.ask(running.control.lost(key.as_ref())).await?;
    let unexplained = match store {
        // Another store reports each lost write together with its cause.
        StoreUnderTest::Other(_) => Vec::new(),
        StoreUnderTest::BuiltIn => {
            lost.unexplained(&status.lost.writes, key.as_ref().map(Key::as_str))
        }
    };

    let report = Report {
        lost,
        unexplained,
        unchecked,
        missing: status.lost.missing.clone(),
        gone: status.lost.gone.clone(),
    };
    if global.json {
        return out::print_json(&report);
    }

    let risks = risks(&status, &store, global);
    let mut lines = vec![match &key {
        Some(key) => describe_key(&report, key, &status, &running, global).await?,
        None => describe_all(&report, !risks.is_empty(), global),
    }];
    if key.is_some() && !risks.is_empty() {
        lines.push("this may also affect that key:".to_owned());
    }
    lines.extend(risks);
    out::print(lines.join("\n").trim_start())?;

    let sees_all_writes = store.subject().is_in_process();
    let notes = report
        .unchecked
        .map(|writes| lost::unchecked(&writes, sees_all_writes));
    notes
        .filter(|notes| !notes.is_empty())
        .map_or(Ok(()), |notes| out::print(&notes))
}

/// Gives the monitor of an engine time to finish its check, and returns what remains unchecked.
async fn await_check(
    running: &RunningCluster,
    store: &StoreUnderTest,
) -> Result<UncheckedWrites, CliError> {
    let refuse = |why| {
        CliError::new(
            ErrorCode::Unsupported,
            format!("lost writes are not checked: {why}"),
        )
    };
    let chaos = |error: CliError| error.suggest("to check a workload", CommandLine::new("chaos"));
    let visible = Visible::of(store);
    if store.subject().has_operator() {
        return Err(chaos(refuse(
            "other clients may change an attached cluster",
        )));
    }
    if visible.operations && !visible.roles {
        return Err(chaos(refuse("this store reports no changes of leader")));
    }
    let deadline = Instant::now() + CHECK_TIME;
    loop {
        let writes = running.ask(running.control.unchecked_writes()).await?;
        let writes = writes.ok_or_else(|| refuse("the recipe names no store client"))?;
        if writes.waiting == 0 || Instant::now() >= deadline {
            return Ok(writes);
        }
        sleep(5 * POLL_INTERVAL).await;
    }
}

/// Returns the lines of `status` about writes that do not count as lost, but may be lost now or later.
fn risks(status: &ClusterStatus, store: &StoreUnderTest, global: &GlobalArgs) -> Vec<String> {
    let rivals = rival_leaders(status, store);

    let mut lines = Vec::from_iter(rivals.map(|warning| format!("! {}", clean(&warning))));
    lines.extend(table::writes_on_absent_disks(status, &|command| {
        global.format(command)
    }));
    lines
}

fn describe_all(report: &Report, has_risks: bool, global: &GlobalArgs) -> String {
    if report.lost.count > 0 {
        let causes = lost::causes(&report.lost, &report.unexplained);
        let latest = report.lost.writes.last().map(|write| write.key.as_str());
        let key = latest.or_else(|| Some(report.unexplained.last()?.key.as_str()));

        let command = CommandLine::for_cluster(global, "lost");
        return match key {
            Some(key) => format!(
                "{causes}\nwhat happened to one write: {}",
                command.operand(key)
            ),
            None => causes,
        };
    }

    // The line about lost disks says all that is known.
    if report.gone.is_some() {
        return String::new();
    }

    if has_risks || report.unchecked.is_some() {
        return "no acknowledged write is known to be lost".to_owned();
    }
    "✓ no acknowledged write was lost since this cluster started".to_owned()
}

async fn describe_key(
    report: &Report,
    key: &Key,
    status: &ClusterStatus,
    running: &RunningCluster,
    global: &GlobalArgs,
) -> Result<String, CliError> {
    if report.lost.writes.is_empty() && report.unexplained.is_empty() {
        let none = format!("no lost write of {} is known", clean(key.as_str()));
        let totals = &status.lost;
        let knows_all_keys = totals.count == totals.writes.len() as u64 && totals.gone.is_none();
        if knows_all_keys || report.unchecked.is_some() {
            return Ok(none);
        }

        let command = CommandLine::for_cluster(global, "lost");
        return Ok(format!(
            "{none}, but some lost writes may have no known key: {command}"
        ));
    }

    let now = values_at_leaders(key, status, running).await?;
    Ok(lost::stories(&report.lost, &report.unexplained, &now))
}

/// In a split brain, and with sites, each leader can have another value.
async fn values_at_leaders(
    key: &Key,
    status: &ClusterStatus,
    running: &RunningCluster,
) -> Result<String, CliError> {
    let leaders = status.nodes.iter().filter(|row| table::claims_to_lead(row));
    let leaders = Vec::from_iter(leaders.map(|row| &row.id));

    let mut values = Vec::new();
    for node in running.data_nodes().await? {
        if leaders.contains(&&node.id) {
            values.push(value_at(&node.url, node.id.as_str(), key).await?);
        }
    }

    if values.is_empty() {
        return Ok("no node leads".to_owned());
    }
    Ok(values.join("; "))
}

/// Says which value the node has now.
async fn value_at(url: &str, node: &str, key: &Key) -> Result<String, CliError> {
    let client = target::observer(Duration::from_secs(2))?;
    Ok(match client.get(url, key, Consistency::Local).await {
        Ok(Some((value, _))) => format!("{node} leads and has {}", clean(value.as_str())),
        Ok(None) => format!("{node} leads and has no such key"),
        Err(_) => format!("{node} leads and does not answer"),
    })
}
