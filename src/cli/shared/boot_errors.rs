//! Adds hints and exit codes to the reasons why a cluster does not start. Many commands start a cluster, so a hint asks
//! `typed_command` before it names a flag.

use crate::base::error_code::ErrorCode;
use crate::base::shell::{CommandLine, quote_path, unless_default};
use crate::cli::shared::{CliError, typed_command};
use crate::client::registry::{self, RegistryError, UnsafeReason};
use crate::hosts::cluster::{BootError, StartError};
use crate::replica::disk::DiskError;

/// Stands for the control server where a [`BootError`] names a node.
pub(crate) const CONTROL_SERVER: &str = "the control server";

const OTHER_SIZE: &str = "to change their number, use `cluster add` and `cluster remove` (raft), or `cluster export FILE`, and `cluster import FILE` in a new cluster";

const FREE_PORTS: &str = "--port 0 --control-port 0";

/// Names both ports if the command has both, because the cluster that holds one of them usually holds the other too.
fn other_ports(node: &str) -> String {
    if typed_command::accepts(FREE_PORTS) {
        return format!(
            "choose other ports: --port 4201 --control-port 4200; or take any free ports: {FREE_PORTS}"
        );
    }

    let flags = if node == CONTROL_SERVER {
        Some("--control-port 4200".to_owned()).filter(|flags| typed_command::accepts(flags))
    } else {
        typed_command::spell("--port 4201")
    };
    match flags {
        Some(flags) => format!("choose another port: {flags}"),
        None => {
            "stop the program that listens on that port; to see whether it is a cluster: cluster ls"
                .to_owned()
        }
    }
}

/// Returns the end of a hint that offers another directory, if the command lets the user choose one.
fn or_other_directory() -> String {
    let flags = typed_command::spell("--data-dir DIR");
    let offer = flags.map(|flags| format!("; or choose another directory: {flags}"));
    offer.unwrap_or_default()
}

/// Says how to free the name of a running cluster. If it has no data directory, `stop` would make one, which the next
/// `up` leaves behind.
pub(crate) fn end_other_cluster(name: &str) -> String {
    let needs_down = registry::find(name.parse().ok().as_ref()).is_ok_and(|state| {
        let options = registry::start_options(&state);
        state.purpose.has_owner() || options.is_none_or(|options| options.data_dir.is_none())
    });

    if needs_down {
        let down = CommandLine::new("down").operand(name);
        format!("remove that one, with its data: {down}")
    } else {
        let stop = CommandLine::new("stop").operand(name);
        format!("stop that one: {stop}")
    }
}

impl From<RegistryError> for CliError {
    fn from(error: RegistryError) -> CliError {
        let message = error.to_string();
        match error {
            RegistryError::Running { name, .. } => {
                let running = registry::list_all().unwrap_or_default();
                let is_meant = registry::find(None).is_ok_and(|state| state.name == name);
                let needs_name = !is_meant || unless_default(&name).is_some();
                let revive = CommandLine::new("start").in_cluster(needs_name.then_some(&name));

                let mut names = (2..).map(|number| format!("{name}-{number}"));
                let is_free = |other: &String| running.iter().all(|state| state.name != *other);
                let other = names.find(is_free).expect("a free name");

                let end = end_other_cluster(&name);
                let rename = if typed_command::accepts(FREE_PORTS) {
                    format!(
                        "\n  or give this one another name and free ports: --cluster {other} {FREE_PORTS}"
                    )
                } else {
                    String::new()
                };
                CliError::new(ErrorCode::NameTaken, message).hint(format!(
                    "{end}{rename}\n  to revive the killed nodes of that one: {revive}"
                ))
            }
            RegistryError::Untrusted {
                path,
                why: UnsafeReason::Mode(_),
            } => CliError::new(ErrorCode::NoStateDirectory, message).hint(format!(
                "if only you use this directory: chmod 700 {}",
                quote_path(&path)
            )),
            RegistryError::Untrusted { .. }
            | RegistryError::Directory { .. }
            | RegistryError::Write { .. } => CliError::new(ErrorCode::NoStateDirectory, message)
                .hint(
                    "use your own directory, in every terminal: mkdir -p ~/.cluster; \
                    export XDG_RUNTIME_DIR=~/.cluster",
                ),
        }
    }
}

impl From<BootError> for CliError {
    fn from(error: BootError) -> CliError {
        let message = error.to_string();
        match error {
            BootError::PortTaken { node, .. } => {
                CliError::new(ErrorCode::PortTaken, message).hint(other_ports(&node))
            }
            BootError::Listen { .. } => {
                let hint = match typed_command::spell("--host 127.0.0.1 --port 4201") {
                    Some(flags) => format!("choose another address, such as: {flags}"),
                    None => "check that this machine lets you listen on that address".to_owned(),
                };
                CliError::new(ErrorCode::CannotListen, message).hint(hint)
            }
            BootError::Descriptors(few) => CliError::new(ErrorCode::TooFewDescriptors, message)
                .hint(format!("raise the limit: ulimit -n {}", few.needed)),
            BootError::MemberMismatch { .. } => CliError::new(ErrorCode::OtherMembers, message)
                .hint(format!(
                    "leave --nodes out to start the existing nodes{}; {OTHER_SIZE}",
                    or_other_directory()
                )),
            BootError::ModeChange { .. } => CliError::new(ErrorCode::Damaged, message).hint(
                "start the cluster without mode options, and repair that node as the status says; \
                then change the mode",
            ),
            BootError::Disk(error) => disk_failure(&error),
            BootError::Random(_) => CliError::new(ErrorCode::System, message),
        }
    }
}

/// Explains why a disk cannot be used. The disk was not changed.
pub(crate) fn disk_failure(error: &DiskError) -> CliError {
    let message = error.to_string();
    match error {
        DiskError::InUse { .. } => CliError::new(ErrorCode::InUse, message).hint(format!(
            "stop the other cluster (see: cluster ls){}",
            or_other_directory()
        )),
        DiskError::TooNew { .. } => CliError::new(ErrorCode::TooNew, message)
            .hint("nothing was changed; use the version of cluster that wrote it"),
        DiskError::WrongNode { path, found, .. } => {
            let (place, right) = (quote_path(path), path.with_file_name(found));
            // `mv` would put one directory into the other.
            let command = match (right.exists(), quote_path(&right)) {
                (false, right) => format!("mv {place} {right}"),
                (true, right) => format!(
                    "stop both nodes, and exchange the two: mv {place} {place}.moved; \
                    mv {right} {place}; mv {place}.moved {right}"
                ),
            };
            CliError::new(ErrorCode::ForeignDisk, message).hint(format!(
                "nothing was changed; each directory in --data-dir must have the name of its node: \
                {command}"
            ))
        }
        DiskError::OldCopy { .. } => CliError::new(ErrorCode::OldCopy, message).hint(
            "nothing was changed; put the newer directory back; \
            or, to discard all later writes, move this one alone into a new --data-dir",
        ),
        DiskError::WrongCluster { .. } => CliError::new(ErrorCode::ForeignDisk, message)
            .hint("put the directory that this node had in its place"),
        DiskError::Damaged { path, .. } if path.ends_with("nodes.json") => {
            CliError::new(ErrorCode::Damaged, message).hint(
                "nothing was changed; move this file away, and start \
                again: it is rebuilt from the directories of the nodes",
            )
        }
        DiskError::Damaged { .. } => CliError::new(ErrorCode::Damaged, message).hint(
            "nothing was changed, and no node was started; restore the \
            directory from a backup, or data that only this node has is lost",
        ),
        DiskError::Io { .. } => CliError::new(ErrorCode::Disk, message)
            .hint("check that you may write to the directory, and that the disk has free space"),
    }
}

impl From<StartError> for CliError {
    fn from(error: StartError) -> CliError {
        match error {
            StartError::Boot(error) => error.into(),
            StartError::Registry(error) => error.into(),
            StartError::Node { failure, hint } => {
                CliError::new(ErrorCode::BootFailed, failure.to_string()).hint(hint)
            }
            StartError::Invalid { message, hint } => CliError::usage(message).hint(hint),
            StartError::Failed {
                code,
                message,
                hint,
            } => hint
                .into_iter()
                .fold(CliError::new(code, message), CliError::hint),
        }
    }
}
