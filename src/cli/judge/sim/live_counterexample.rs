//! `sim --exhaustive --keep FILE.sh`: turns a counterexample of the model into a script for a live cluster.
//!
//! It plays each step on a temporary cluster whose time is stopped, and compares the nodes with those of the model
//! after it. The journal of that cluster then has the commands. So a script is written only if it has reached the
//! violation.
//!
//! The time of the cluster never moves. Each message stays in flight until a step delivers it, and a timeout moves only
//! the clock of its own node, as in the model.

use std::ffi::OsString;
use std::time::Duration;

use crate::base::types::{Election, Index, NodeId, RaftOptions, Role, Term};
use crate::base::value::{Key, Value};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::mode_args::ModeFlags;
use crate::cli::shared::{CliError, GlobalArgs, target, up_option};
use crate::client::control::ControlError;
use crate::client::data::WriteOptions;
use crate::model::faults::{DiskDamage, Fault};
use crate::model::journal::script::Script;
use crate::model::recording::fields::MessageFields;
use crate::model::wire::data::NodeStatus;
use crate::model::wire::faults::FaultRequest;
use crate::model::wire::selection::MessageChoice;
use crate::model::wire::time::{StepDetail, TimeRequest};
use crate::replica::protocol::Status;
use crate::sim::model_check::{
    Bounds, Counterexample, Invariant, PathEvent, PathMessage, PathStep,
};
use crate::trials::harness::temporary_cluster::TemporaryCluster;

const NOT_IN_FLIGHT: &str = "its message is not in flight there";
const OTHER_STATE: &str = "its nodes reach another state";

/// The script, or the line that says why there is none.
pub(super) type Translation = Result<String, String>;

/// Why the live cluster cannot take a step.
struct Misfit(String);

impl From<ControlError> for Misfit {
    fn from(error: ControlError) -> Misfit {
        match error {
            ControlError::Rejected(detail) => Misfit(detail.message),
            _ => Misfit("its control server does not answer".to_owned()),
        }
    }
}

/// `search` is the command that has found the counterexample.
pub(super) async fn translate(
    bounds: &Bounds,
    violation: &Counterexample,
    search: &str,
    global: &GlobalArgs,
) -> Result<Translation, CliError> {
    let cluster = start(bounds, global).await?;
    let translation = write_script(&cluster, violation, search).await;

    cluster.stop().await;
    Ok(translation)
}

async fn start(bounds: &Bounds, global: &GlobalArgs) -> Result<TemporaryCluster, CliError> {
    // With random timeouts, a stepped cluster begins as if it had restarted. The nodes of the model are a new cluster.
    let raft_options = RaftOptions {
        random_timeout: bounds.mode.election != Election::Raft,
        ..bounds.raft_options
    };
    let flags = format!(
        "--nodes {} {}",
        bounds.nodes,
        ModeFlags::command_line(bounds.mode, raft_options)
    );

    let words = format!("{flags} --time stopped --seed 1");
    let words = Vec::from_iter(words.split(' ').map(OsString::from));
    let mut up = up_option::of_words(&words)?.on_free_ports();
    up.repeating_command = Some(
        CommandLine::for_script("up")
            .flag("detach", true)
            .args(&flags),
    );

    Ok(TemporaryCluster::start(up.launch(global)?).await?)
}

async fn write_script(
    cluster: &TemporaryCluster,
    violation: &Counterexample,
    search: &str,
) -> Translation {
    let journal = cluster.host().core().net.journal();
    let read_journal = || journal.read().map_err(|error| error.to_string());

    let mut script = Script::default();
    let mut written = 0;
    for (number, step) in (1..).zip(&violation.steps) {
        let played = play(cluster, step).await;
        played
            .map_err(|Misfit(why)| format!("a live cluster cannot express step {number}: {why}"))?;

        let timeline = read_journal()?.timeline;
        let entries = timeline.done();
        script.add_comment(&format!("{number}. {}", step.sentence));
        script.add_entries(&entries[written..]);
        written = entries.len();
    }

    script.add_comment(&violation.why);
    script.add_command(&match violation.invariant {
        // The first leader may be dead by now, so only the log has both.
        Invariant::ElectionSafety => CommandLine::new("logs"),
        _ => CommandLine::new("status").flag("entries", true),
    });

    let up = read_journal()?.up;
    let about = [
        format!("A violation of {}: {}.", violation.invariant, violation.why),
        format!("Found by: {search}"),
    ];
    Ok(script.text(&up, &about))
}

/// Takes a step in the live cluster, and checks that its nodes are then like those of the model.
async fn play(cluster: &TemporaryCluster, step: &PathStep) -> Result<(), Misfit> {
    cause(cluster, &step.event).await?;

    let rows = cluster.control.status().await?.nodes;
    let live = rows
        .iter()
        .map(|row| row.answer.as_ref().and_then(NodeFacts::of_live));
    let model = step
        .nodes
        .iter()
        .map(|node| node.as_ref().map(NodeFacts::of_model));
    if !live.eq(model) {
        return Err(Misfit(OTHER_STATE.to_owned()));
    }
    Ok(())
}

/// Gives the commands that make `event` happen.
async fn cause(cluster: &TemporaryCluster, event: &PathEvent) -> Result<(), Misfit> {
    let control = &cluster.control;
    let info = cluster.host().info();

    match event {
        PathEvent::Timeout(node) => change_time(cluster, TimeRequest::expire(node.clone())).await?,
        PathEvent::Heartbeat(node) => {
            jump(cluster, node, info.heartbeat_ms).await?;
            change_time(cluster, TimeRequest::quiet_step(Some(0))).await?;
        }
        PathEvent::Write(node, value) => write(cluster, node, *value).await?,
        PathEvent::Restart(node) => {
            control.kill(node, DiskDamage::LoseUnsynced).await?;
            control.revive(node, false).await?;
        }

        PathEvent::Delivery { message, is_late } => {
            if *is_late {
                jump(cluster, &message.to, info.election_timeout_ms).await?;
            }
            deliver(cluster, message).await?;
        }
        PathEvent::Refusal(message) => {
            control.kill(&message.to, DiskDamage::None).await?;
            deliver(cluster, message).await?;
        }
        PathEvent::Loss(message) => {
            let message = find(cluster, message).await?;
            let also = Vec::new();
            change_time(cluster, TimeRequest::Drop { message, also }).await?;
        }
        PathEvent::Other(what) => return Err(Misfit(format!("no command causes {what}"))),
    }
    Ok(())
}

async fn change_time(cluster: &TemporaryCluster, request: TimeRequest) -> Result<(), Misfit> {
    cluster.control.change_time(&request).await?;
    Ok(())
}

/// Moves the clock of one node ahead.
async fn jump(cluster: &TemporaryCluster, node: &NodeId, millis: u64) -> Result<(), Misfit> {
    let jump = Fault::ClockJump {
        nodes: vec![node.clone().into()],
        by: Duration::from_millis(millis),
    };

    cluster.control.inject(&FaultRequest::new(jump, "")).await?;
    Ok(())
}

async fn write(cluster: &TemporaryCluster, node: &NodeId, value: u32) -> Result<(), Misfit> {
    let refused = || Misfit(format!("{node} does not take the write"));

    let mut addresses = cluster.state.nodes.iter();
    let address = addresses
        .find(|address| address.id == *node)
        .ok_or_else(refused)?;
    let client = target::data_client(target::NODE_TIMEOUT).map_err(|_| refused())?;

    let key = Key::new("x");
    let value = Value::parse(value.to_string().as_bytes()).map_err(|_| refused())?;
    let options = WriteOptions::default();
    client
        .submit(&address.url, &key, Some(&value), &options)
        .await
        .map_err(|_| refused())?;
    Ok(())
}

async fn deliver(cluster: &TemporaryCluster, message: &PathMessage) -> Result<(), Misfit> {
    let message = find(cluster, message).await?;
    let detail = StepDetail::Usual;

    change_time(cluster, TimeRequest::Deliver { message, detail }).await
}

/// Returns the oldest message in flight that says the same.
async fn find(cluster: &TemporaryCluster, wanted: &PathMessage) -> Result<MessageChoice, Misfit> {
    let fields = serde_json::to_value(MessageFields::of(&wanted.message));
    let fields = without_entries(fields.unwrap_or_default());

    let in_flight = cluster.control.time().await?.messages.into_iter();
    let on_link =
        in_flight.filter(|message| message.from == wanted.from && message.to == wanted.to);
    let alike = on_link.filter(|message| without_entries(message.fields.clone()) == fields);

    let oldest = alike.map(|message| message.number).min();
    oldest
        .map(MessageChoice::Number)
        .ok_or_else(|| Misfit(NOT_IN_FLIGHT.to_owned()))
}

/// The values of the model are strings, and those of the script numbers. So entries cannot be compared.
fn without_entries(mut fields: serde_json::Value) -> serde_json::Value {
    if let Some(fields) = fields.as_object_mut() {
        fields.remove("entries");
    }
    fields
}

/// What the invariants depend on. A follower of the model may be a candidate in the live cluster: there its election
/// timeout ends as soon as it no longer hears its leader, and it asks for pre-votes.
#[derive(PartialEq)]
struct NodeFacts {
    is_leader: bool,
    term: Term,
    last_entry: Option<(Index, Term, NodeId)>,
    commit: Index,
}

impl NodeFacts {
    fn of_model(status: &Status) -> NodeFacts {
        NodeFacts {
            is_leader: status.role == Role::Leader,
            term: status.term,
            last_entry: status
                .last
                .clone()
                .map(|last| (last.index, last.term, last.leader)),
            commit: status.commit,
        }
    }

    fn of_live(status: &NodeStatus) -> Option<NodeFacts> {
        let detail = status.detail.as_ref()?;

        Some(NodeFacts {
            is_leader: status.role == Role::Leader,
            term: status.term,
            last_entry: detail
                .last_entry
                .clone()
                .map(|last| (last.index, last.term, last.leader)),
            commit: detail.commit_index,
        })
    }
}
