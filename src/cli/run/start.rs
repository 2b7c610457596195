//! `start` of a cluster that `stop` has ended: checks that its data is whole, and runs `up --detach` with its options.

use std::ffi::OsString;
use std::path::Path;

use crate::base::error_code::ErrorCode;
use crate::base::shell::{quote_path, unless_default};
use crate::base::text::join;
use crate::base::types::{Election, NodeId, Replication};
use crate::cli::run::detach::{self, Awaited};
use crate::cli::run::turn;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::{CliError, GlobalArgs, kept_data, out, target, up_option};
use crate::client::registry::ClusterName;
use crate::client::registry::checksums::{self, Differences};
use crate::client::registry::stopped::{self, Ports, StartOptions, State, StoppedCluster};
use crate::hosts::tasks::layout::ClusterLayout;
use crate::model::losses::acknowledged::SavedTracker;
use crate::os::desktop_files;
use crate::replica::disk::meta;

const WHOLE_DATA: &str = "nothing is lost; the cluster needs the ports, the directory and the programs that it had, so fix that, and retry this command; to see which other clusters run: cluster ls";

/// Prepares the files of a stopped cluster, and returns further flags for its process.
type Prepare = fn(&StartOptions, &GlobalArgs) -> Result<Vec<OsString>, CliError>;

/// Returns once the cluster has a leader. Without `must_wait`, a Compose project only has to run.
pub(crate) async fn run(
    name: &str,
    must_wait: bool,
    prepare: Prepare,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let _turn = turn::wait_for(name, global).await?;

    let mut records = stopped::list().into_iter();
    let Some(mut record) = records.find(|record| record.name == name) else {
        // Another command was first.
        target::find_again(name)?;
        out::note(global, &format!("cluster {name} runs already"));
        return Ok(());
    };

    if let Some(project) = record.options.project().filter(|project| *project != name)
        && record.former_name.is_some()
    {
        let project = project.to_owned();
        take_name_of_project(record, &project, global).await?;
        return Box::pin(run(&project, must_wait, prepare, global)).await;
    }

    refuse_older_data(&record)?;
    check_data(&record)?;
    enter_folder(&record)?;
    let flags = prepare(&record.options, global)?;

    let before = record.state.clone();
    record.mark_started()?;
    let Err(error) = boot(&record, flags, must_wait, global).await else {
        warn_of_new_ports(&record);
        return Ok(());
    };
    if target::find_again(&record.name).is_ok() {
        return Err(error);
    }

    // The hint of the boot names flags of `up`, and `start` takes none.
    let hint = match before {
        State::Stopped { checksums: Some(_) } => {
            // The nodes may have written to their disks before the boot failed.
            record.mark_stopped()?;
            WHOLE_DATA.to_owned()
        }
        _ => format!(
            "fix that, and retry this command; for advice on this error: {}",
            kept_data::open_again(&record)
        ),
    };
    Err(error.hint(hint))
}

/// `compose` finds a project by its name. Under another one, `compose down` would remove the files of running services.
async fn take_name_of_project(
    record: StoppedCluster,
    project: &str,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let _turn = turn::wait_for(project, global).await?;

    if target::find_again(project).is_ok() {
        let stop = CommandLine::new("stop").operand(project);
        let what = format!("its project needs the name {project}, which a running cluster has");
        return Err(cannot_start(&record, &what).hint(format!("stop that one: {stop}")));
    }

    if let Some(renamed) = record.rename(project)? {
        kept_data::announce_new_name(project, &renamed);
    }
    Ok(())
}

/// A client that has outlived the stop still uses the earlier ports.
fn warn_of_new_ports(record: &StoppedCluster) {
    let Ok(running) = target::find_again(&record.name) else {
        return;
    };
    let ports = Ports::of(&running.state);

    let mut changes = Vec::new();
    for (node, earlier) in &record.ports.nodes {
        if let Some(port) = ports.nodes.get(node).filter(|port| *port != earlier) {
            changes.push(format!("{node} on {port} (was {earlier})"));
        }
    }
    if let Some((earlier, port)) = record.ports.control.zip(ports.control)
        && earlier != port
    {
        changes.push(format!("the control server on {port} (was {earlier})"));
    }

    if !changes.is_empty() {
        let changes = changes.join(", ");
        out::warn(&format!("warning: clients need new ports: {changes}"));
    }
}

/// Names the data that the user may have meant, after `start` has reached a cluster that runs.
pub(crate) fn mention_other_data(global: &GlobalArgs) {
    let named = global.cluster.as_ref().map(ClusterName::as_str);

    for record in stopped::list() {
        if named.is_none() || named == record.former_name.as_deref() {
            kept_data::mention(&record, global);
        }
    }
}

async fn boot(
    record: &StoppedCluster,
    mut flags: Vec<OsString>,
    must_wait: bool,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    flags.extend(["--detach".into(), "--of-record".into()]);
    flags.extend(record.options.flags.iter().map(OsString::from));
    if let Some(data) = record.data() {
        let mut flag = OsString::from("--data-dir=");
        flag.push(data);
        flags.push(flag);
    }

    let name = unless_default(&record.name).and_then(|name| name.parse().ok());
    let global = GlobalArgs {
        cluster: name,
        ..global.clone()
    };
    let up = up_option::of_words(&flags)?;
    let launch = up.launch(&global)?;

    let is_project = launch
        .engine()
        .is_some_and(|spec| !spec.services().is_empty());
    let awaited = if must_wait || !is_project {
        Awaited::Leader
    } else {
        Awaited::Services
    };

    // With `--json`, the hint of an error stays apart from its message.
    let name = format!("--cluster={}", record.name);
    let command = vec!["up".into(), name.into(), "--json".into()];
    let start = detach::Start::new([command, flags].concat(), launch.engine(), awaited);

    detach::start(&up, &launch, &global, &start).await
}

/// Fails if the cluster with this name may have had later writes than those in the directory.
fn refuse_older_data(record: &StoppedCluster) -> Result<(), CliError> {
    if matches!(record.state, State::Stopped { .. } | State::Started) {
        return Ok(());
    }

    let message = format!(
        "cluster {} cannot start, because it {}",
        record.name,
        kept_data::condition(record)
    );
    Err(CliError::no_cluster(message).hint(kept_data::way_back(record)))
}

/// Fails if the cluster would begin with less than it had.
fn check_data(record: &StoppedCluster) -> Result<(), CliError> {
    let Some(data) = record.data() else {
        return Ok(());
    };

    if !data.is_dir() || desktop_files::other_names(data).is_ok_and(|names| names.is_empty()) {
        let what = format!("its data was in {}, and is gone", quote_path(data));
        return Err(missing_folder(record, &what));
    }

    let differences = find_differences(record, data)
        .map_err(|error| damaged_data(record, data, &format!("a file cannot be read: {error}")))?;
    let Differences {
        gone,
        incomplete,
        changed,
    } = differences;

    let findings = [
        finding(&gone, "is gone"),
        finding(&incomplete, "has lost files"),
        finding(&changed, "has changed since `stop`"),
    ];
    let mut findings = join(findings.into_iter().flatten(), "; ");
    if findings.is_empty() {
        return Ok(());
    }

    if incomplete.is_empty() && changed.is_empty() && can_do_without(&gone, record, data) {
        out::warn(&format!(
            "! {findings}; the other nodes still have their replicas, so the cluster starts"
        ));
        return Ok(());
    }

    for node in &changed {
        if let Some(file) = checksums::newest_file(data, node, record.options.data_files()) {
            findings += &format!("\n  the newest file of {node} is {}", quote_path(&file));
        }
    }
    Err(damaged_data(record, data, &findings))
}

fn damaged_data(record: &StoppedCluster, data: &Path, findings: &str) -> CliError {
    let what = format!("in {}, {findings}", quote_path(data));

    cannot_start(record, &what).hint(format!(
        "nothing was changed; put those files back; or, to run the cluster with what is there: {}",
        kept_data::open_again(record)
    ))
}

fn find_differences(record: &StoppedCluster, data: &Path) -> std::io::Result<Differences> {
    match &record.state {
        State::Stopped {
            checksums: Some(checksums),
        } => checksums.compare_with(data, record.options.data_files()),
        _ => Ok(Differences {
            gone: missing_disks(record, data),
            ..Differences::default()
        }),
    }
}

/// Whether the other nodes are known to have the data of the disks that are `gone`, and can elect a leader.
fn can_do_without(gone: &[String], record: &StoppedCluster, data: &Path) -> bool {
    if let Ok(Some(layout)) = ClusterLayout::from_disk(data)
        && !record.options.runs_programs()
    {
        return other_logs_suffice(gone, &layout, data);
    }

    // The comparison of `stop` holds only until the nodes run again.
    let is_untouched = matches!(record.state, State::Stopped { checksums: Some(_) });
    let is_minority = 2 * gone.len() < record.nodes.len();
    is_untouched && is_minority && gone.iter().all(|node| record.spare_nodes.contains(node))
}

fn other_logs_suffice(gone: &[String], layout: &ClusterLayout, data: &Path) -> bool {
    let Some(mode) = layout.mode else {
        return false;
    };
    let nodes = layout.nodes.iter().cloned();
    let (gone, mut others): (Vec<_>, Vec<_>) =
        nodes.partition(|node| gone.contains(&node.to_string()));

    // A disk that was wiped before the stop is no copy.
    let logs = meta::read_acknowledged::<SavedTracker>(data);
    if let Some(logs) = &logs
        && gone.iter().any(|node| logs.has_entries(node))
    {
        others.retain(|node| logs.has_entries(node));
    }

    // With raft, a node without its disk does not vote.
    let lacks_voters = mode.election == Election::Raft && 2 * others.len() <= layout.nodes.len();
    if others.is_empty() || lacks_voters {
        return false;
    }

    // These modes put each acknowledged write on one of the other disks.
    if mode.is_linearizable() || mode.replication == Replication::Sync {
        return true;
    }

    logs.is_some_and(|logs| gone.iter().all(|node| logs.has_copy_of(node, &others)))
}

/// Without checksums, this finds only disks that are gone as a whole. The boot reports those that it cannot read.
fn missing_disks(record: &StoppedCluster, data: &Path) -> Vec<String> {
    let mut nodes = match ClusterLayout::from_disk(data) {
        // The built-in store knows which members it had last.
        Ok(Some(layout)) => Vec::from_iter(layout.nodes.iter().map(ToString::to_string)),
        // An older record lists no nodes.
        _ if record.nodes.is_empty() && !record.options.runs_programs() => {
            vec![NodeId::nth(1).to_string()]
        }
        _ => record.nodes.clone(),
    };
    nodes.retain(|node| !checksums::has_files(data, node));
    nodes
}

fn finding(nodes: &[String], what: &str) -> Option<String> {
    (!nodes.is_empty()).then(|| format!("the data of {} {what}", join(nodes, ", ")))
}

/// Changes to the folder of the first `up`, where the programs of the nodes are.
fn enter_folder(record: &StoppedCluster) -> Result<(), CliError> {
    let folder = &record.options.folder;

    match std::env::set_current_dir(folder) {
        Err(error) if record.options.runs_programs() => {
            let what = format!("it ran in {}: {error}", quote_path(folder));
            Err(missing_folder(record, &what))
        }
        _ => Ok(()),
    }
}

fn missing_folder(record: &StoppedCluster, what: &str) -> CliError {
    let down = CommandLine::new("down").operand(&record.name);

    cannot_start(record, what).hint(format!(
        "restore that directory; or, to remove this cluster: {down}"
    ))
}

fn cannot_start(record: &StoppedCluster, what: &str) -> CliError {
    let message = format!("cluster {} cannot start: {what}", record.name);
    CliError::new(ErrorCode::System, message)
}
