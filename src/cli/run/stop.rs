//! `stop` without nodes: ends the process of a cluster, and leaves its options and its data for `start`.
//!
//! `up` writes its options into the state file. This command asks the cluster to keep its data, saves both as a
//! [`StoppedCluster`], and only then ends the process. If a step fails, the cluster goes on running. It removes only
//! the older copy that an interrupted `stop` of the same process has left.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::base::error_code::ErrorCode;
use crate::base::shell::{quote_path, unless_default};
use crate::base::types::NodeId;
use crate::cli::run::copies::{self, Doubt};
use crate::cli::run::down::{self, Down};
use crate::cli::run::turn;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::up_args::Up;
use crate::cli::shared::{CliError, GlobalArgs, kept_data, out, target};
use crate::client::registry::stopped::{Ports, StartOptions, State, StoppedCluster};
use crate::client::registry::{self, Purpose, checksums};
use crate::external::launch::Launch;
use crate::external::processes::stored_engine;
use crate::hosts::tasks::layout::ClusterLayout;
use crate::model::wire::control::{ClusterStatus, MissingWrites};
use crate::model::wire::subject::StoreUnderTest;

/// Returns the options with which `start` can bring a cluster back. There are none if a flag holds a password, because
/// they go into a file.
pub(super) fn start_options(up: &Up, launch: &Launch) -> Option<StartOptions> {
    let as_text = |flag: &std::ffi::OsString| flag.to_str().map(str::to_owned);
    let flags: Vec<String> = up
        .lasting_flags
        .iter()
        .map(as_text)
        .collect::<Option<_>>()?;
    if launch.servers().is_some() && flags.iter().any(|flag| launch.mask(flag) != *flag) {
        return None;
    }

    let data_dir = up.data_dir.as_ref().map(std::path::absolute);
    let mut options = StartOptions {
        flags,
        folder: PathBuf::from("/"),
        data_dir: data_dir.transpose().ok()?,
    };

    // JSON cannot hold a path that is not UTF-8. The built-in store needs no folder, so it can do without such a one.
    let folder = std::env::current_dir().ok();
    match folder.filter(|folder| folder.to_str().is_some()) {
        Some(folder) => options.folder = folder,
        None if options.runs_programs() => return None,
        None => {}
    }

    serde_json::to_vec(&options).is_ok().then_some(options)
}

pub(crate) async fn run(
    args: &Down,
    grace: Option<Duration>,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let name = args.find_running(global)?.state.name;
    args.refuse_two_names(global)?;

    let _turn = turn::wait_for(&name, global).await?;
    let running = target::find_again(&name)?;
    refuse_cluster_of_owner(&running)?;
    refuse_unsafe_cluster(&running).await?;
    if grace.is_some() {
        refuse_grace(&running).await?;
    }
    turn::finish_despite_signal("stop", &name)?;

    let Some(options) = registry::start_options(&running.state) else {
        let ended = down::end_process(&running, grace, global).await?;
        ended.print("down", global)?;

        let note =
            "note: nothing was kept, so only the command that made this cluster can start it again";
        out::note(global, note);
        return Ok(());
    };

    // If the cluster does not answer, `keep` reports that.
    let other_store = OtherStore::observe(&running).await.unwrap_or_default();
    let faults = active_faults(&running).await;
    let earlier = kept_data::record_of(&running.state, Some(&options))?;
    let (mut record, at_risk) = keep(&running, options, earlier.as_ref()).await?;

    if let Some(earlier) = &earlier
        && earlier.is_copy_of(&running.state)
    {
        remove_older_copy(earlier);
    }

    let mut ended = down::end_process(&running, grace, global).await?;
    record.spare_nodes = other_store.spare_nodes;
    record.mark_stopped()?;

    ended.data_dir = record.data().map(Path::to_owned);
    ended.print("stopped", global)?;

    if let Some(data) = record.data() {
        let doubt = at_risk.map(Doubt::Writes).or(other_store.doubt);
        let files = if other_store.is_users_program {
            Files::find(&running, data)
        } else {
            Files::OfStore
        };
        describe_data(data, &files, doubt.as_ref(), global);
    }
    if !faults.is_empty() {
        let names = faults.join(", ");
        out::note(
            global,
            &format!("its faults have ended, and `start` does not inject them again: {names}"),
        );
    }
    out::note(global, &next_steps(&record));
    Ok(())
}

/// Returns the names of the faults, and of the triggers that wait. If the cluster does not answer, [`keep`] reports that.
async fn active_faults(running: &RunningCluster) -> Vec<String> {
    let faults = running.control.faults().await.unwrap_or_default();
    let mut names = Vec::from_iter(faults.into_iter().map(|fault| fault.name));

    for trigger in running.control.triggers().await.unwrap_or_default() {
        if trigger.fired.is_none() && !names.contains(&trigger.name) {
            names.push(trigger.name);
        }
    }
    names
}

/// No process would watch the owner of a stopped cluster, so its data would stay for good.
fn refuse_cluster_of_owner(running: &RunningCluster) -> Result<(), CliError> {
    let Purpose::Owner { pid } = running.state.purpose else {
        return Ok(());
    };

    let name = &running.state.name;
    let command = |command| CommandLine::new(command).in_cluster(unless_default(name));
    let (stop, start) = (command("stop").arg("all"), command("start"));
    let down = CommandLine::new("down").operand(name);

    let message = format!("cluster {name} was not stopped: it must run to end with process {pid}");
    Err(CliError::new(ErrorCode::Unsupported, message).hint(format!(
        "to stop its nodes: {stop}; to start them again: {start}; to end it now: {down}"
    )))
}

/// Fails if the cluster lacks a rule of Raft. If it does not answer, [`keep`] reports that.
async fn refuse_unsafe_cluster(running: &RunningCluster) -> Result<(), CliError> {
    let missing_rules = running.missing_rules().await;
    if missing_rules.is_empty() {
        return Ok(());
    }

    let name = &running.state.name;
    let save = CommandLine::new("save").in_cluster(unless_default(name));
    let down = CommandLine::new("down").operand(name);

    let message = format!(
        "cluster {name} was not stopped: with --without {missing_rules}, it stores nothing"
    );
    Err(CliError::new(ErrorCode::Unsupported, message).hint(format!(
        "to keep the run: {save} FILE; to end the cluster and remove its data: {down}"
    )))
}

/// Fails if the nodes are programs that get a fixed time when their cluster ends. Only those of a project do not.
async fn refuse_grace(running: &RunningCluster) -> Result<(), CliError> {
    let options = registry::start_options(&running.state);
    let runs_programs = options.is_some_and(|options| options.runs_programs());
    if !runs_programs || running.store().await?.only_runs() {
        return Ok(());
    }

    let message = "--timeout works only for nodes, or for a project of `cluster compose`";
    Err(CliError::usage(message).hint("leave out --timeout, or name the nodes"))
}

/// Removes the copy that an interrupted `stop` has left. The new copy is safe by now, so a failure is only a warning.
fn remove_older_copy(copy: &StoppedCluster) {
    match copy.remove_kept_directory() {
        Ok(None) => {}
        Ok(Some(path)) => out::warn(&format!(
            "removed the older copy in {}, which an interrupted `stop` had left",
            quote_path(path)
        )),
        Err(error) => out::warn(&format!(
            "warning: an older copy of the data stays: {error}"
        )),
    }
}

/// Lets the cluster keep its data, and saves where that is. Also returns the writes that a restart can lose.
async fn keep(
    running: &RunningCluster,
    mut options: StartOptions,
    earlier: Option<&StoppedCluster>,
) -> Result<(StoppedCluster, Option<MissingWrites>), CliError> {
    let name = &running.state.name;
    let kept = running.ask(running.control.keep_data()).await;
    let kept = kept.map_err(|error| not_stopped(error, name))?;

    let runs_on_kept_data = earlier.is_some_and(|earlier| earlier.owns_data);
    options.data_dir = kept.directory.clone().or(options.data_dir);

    let is_copy = kept.directory.is_some() && !options.runs_programs();
    let record = StoppedCluster {
        name: name.clone(),
        former_name: None,
        nodes: nodes_with_files(running, &options)?,
        spare_nodes: Vec::new(),
        nonce: Some(running.state.nonce.clone()),
        ports: Ports::of(&running.state),
        options,
        owns_data: kept.directory.is_some() || runs_on_kept_data,
        state: if is_copy {
            State::Stopping
        } else {
            State::Started
        },
    };
    match record.save() {
        Ok(()) => Ok((record, kept.at_risk)),
        Err(error) => Err(unsaved(&error, name, kept.directory)),
    }
}

/// Fails if the files have vanished under the running nodes, which may then hold the only copy in their memory.
pub(super) fn nodes_with_files(
    running: &RunningCluster,
    options: &StartOptions,
) -> Result<Vec<String>, CliError> {
    let Some(data) = &options.data_dir else {
        return Ok(Vec::new());
    };

    let mut nodes = Vec::from_iter(running.state.nodes.iter().map(|node| node.id.to_string()));
    if let Ok(Some(layout)) = ClusterLayout::from_disk(data) {
        // The state file may not have a node that was just added.
        nodes = Vec::from_iter(layout.nodes.iter().map(ToString::to_string));
    }
    nodes.retain(|node| checksums::has_files(data, node));

    // A user's program need not write any file.
    let has_data = if options.runs_programs() {
        stored_engine(data).is_some()
    } else {
        !nodes.is_empty()
    };
    if has_data {
        return Ok(nodes);
    }

    let name = &running.state.name;
    let export = CommandLine::new("export").in_cluster(unless_default(name));
    let down = CommandLine::new("down").operand(name);
    let message = format!(
        "cluster {name} was not stopped: its files in {} are gone",
        quote_path(data)
    );
    Err(CliError::new(ErrorCode::Disk, message).hint(format!(
        "to save the keys that its nodes still have: {export} FILE; then, to remove it: {down}"
    )))
}

fn not_stopped(error: CliError, name: &str) -> CliError {
    let down = CommandLine::new("down").operand(name);

    error
        .context(&format!("cluster {name} was not stopped"))
        .hint(format!(
            "fix that, and retry this command; or, to remove it with the data in its memory: {down}"
        ))
}

fn unsaved(error: &registry::RegistryError, name: &str, data: Option<PathBuf>) -> CliError {
    let error = not_stopped(CliError::new(ErrorCode::System, error.to_string()), name);
    let Some(data) = data else { return error };

    let start = CommandLine::new("start").in_cluster(Some(name));
    error.hint(format!(
        "its data is safe in {}; fix that, and retry this command; or revive its nodes: {start}",
        quote_path(&data)
    ))
}

/// What we can see of a store other than the built-in one, while its nodes still run.
#[derive(Default)]
struct OtherStore {
    doubt: Option<Doubt>,
    spare_nodes: Vec<String>,
    is_users_program: bool,
}

impl OtherStore {
    async fn observe(running: &RunningCluster) -> Option<OtherStore> {
        let store = running.store().await.ok()?;
        if store.is_built_in() {
            return None;
        }

        let status = running.status().await.ok()?;
        let doubt = copies::compare(running, &status, &store).await;

        Some(OtherStore {
            spare_nodes: match doubt {
                None => spare_nodes(&status, &store),
                Some(_) => Vec::new(),
            },
            doubt: doubt.filter(|_| copies::can_replace_writes(&status, &store)),
            is_users_program: store.subject().is_users_program(),
        })
    }
}

/// Returns the nodes that can return empty if all copies are equal. An empty leader may empty its followers.
fn spare_nodes(status: &ClusterStatus, store: &StoreUnderTest) -> Vec<String> {
    if matches!(store, StoreUnderTest::Other(store) if store.capabilities.wipe_refusal.is_some()) {
        return Vec::new();
    }

    let answers = status.nodes.iter().filter_map(|row| row.answer.as_ref());
    let spare = answers.filter(|node| store.subject().has_sites() || node.leader_term().is_none());
    spare.map(|node| node.node_id.to_string()).collect()
}

/// What the nodes have left in the data directory.
enum Files {
    OfStore,
    /// We cannot know what a program of the user writes into its files.
    OfProgram,
    Absent,
}

impl Files {
    /// Call this after the end of the programs, which may write their files only then.
    fn find(running: &RunningCluster, data: &Path) -> Files {
        let mut nodes = (1..=running.state.nodes.len()).map(NodeId::nth);

        if nodes.any(|node| checksums::has_files(data, node.as_str())) {
            Files::OfProgram
        } else {
            Files::Absent
        }
    }
}

/// Says what stays in `data`, and warns of what `start` may not bring back.
fn describe_data(data: &Path, files: &Files, doubt: Option<&Doubt>, global: &GlobalArgs) {
    const MEMORY: &str = "data that the nodes had only in memory is gone";
    let path = quote_path(data);

    let note = match files {
        Files::OfStore => format!("its data stays in {path}"),
        Files::OfProgram => format!("the files of its nodes stay in {path}; {MEMORY}"),
        Files::Absent => return out::warn(&format!("! no node has a file in {path}; {MEMORY}")),
    };

    if let Some(doubt) = doubt {
        out::warn(&copies::advice_before_start(doubt, data));
    }
    out::note(global, &note);
}

fn next_steps(record: &StoppedCluster) -> String {
    // Without a name, `start` would reach another cluster that runs or is stopped.
    let unnamed = target::find_stopped(&GlobalArgs::default());
    let is_alone = unnamed.is_some_and(|unnamed| unnamed.name == record.name);
    let needs_name = !is_alone || unless_default(&record.name).is_some();
    let start = CommandLine::new("start").operands(needs_name.then_some(&record.name));

    let mut lines = vec![
        format!("  to bring it back: {start}"),
        format!(
            "or, as a directory that `down` keeps: {}",
            kept_data::open_again(record)
        ),
    ];

    // This line has the name, because another cluster may run by the time that the user types it.
    if record.owns_data {
        let down = CommandLine::new("down").operand(&record.name);
        lines.push(format!("to remove its data: {down}"));
    }

    lines.join("\n  ")
}
