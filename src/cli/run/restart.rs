//! Warns if `restart` can lose writes.
//!
//! The user has no moment between the stop and the start to save anything. So a restart of all nodes copies their disks
//! itself, while they are stopped. That backup is a stopped cluster, so `ls` lists it and `down` removes it. A restart
//! of single nodes only warns.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::base::debug_log::OrLog;
use crate::base::error_code::ErrorCode;
use crate::base::shell::quote_path;
use crate::base::types::NodeId;
use crate::cli::run::copies::{self, Doubt};
use crate::cli::run::stop;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::target::{Peers, RunningCluster};
use crate::cli::shared::time_watch::TimeWatch;
use crate::cli::shared::{CliError, GlobalArgs, out, target};
use crate::client::registry;
use crate::client::registry::stopped::{Ports, State, StoppedCluster};
use crate::hosts::cluster::keeping::new_directory;
use crate::model::wire::control::{ClusterStatus, KeptData};
use crate::model::wire::pace::LAST_STEP;
use crate::model::wire::subject::Subject;
use crate::model::wire::time::TimeRequest;

/// A restart that can lose writes.
pub(crate) struct Risk {
    running: RunningCluster,
    status: ClusterStatus,
    subject: Subject,
    doubt: Doubt,
    stops_all: bool,
}

impl Risk {
    /// Call this before the nodes stop. No `names` stand for all nodes.
    pub(crate) async fn find(names: &[String], global: &GlobalArgs) -> Option<Risk> {
        // If the cluster does not answer, the restart itself reports that.
        let running = target::find_running(global).ok()?;
        let store = running.store().await.ok()?;
        let subject = store.subject();
        if subject.has_operator() || store.only_runs() {
            return None;
        }

        let status = running.status().await.ok()?;
        let is_named =
            |id: &NodeId| names.is_empty() || names.iter().any(|name| name == id.as_str());
        let stops_all = status.nodes.iter().all(|row| is_named(&row.id));
        if stops_all && subject.is_users_program() {
            out::warn("! your nodes lose all data that they keep only in memory");
        }
        if !copies::can_replace_writes(&status, &store) {
            return None;
        }

        let mut answers = status.nodes.iter().filter_map(|row| row.answer.as_ref());
        let stops_leader =
            answers.any(|node| node.leader_term().is_some() && is_named(&node.node_id));
        let doubt = match &status.lost.missing {
            Some(writes) if !stops_all && writes.nodes.iter().any(is_named) => {
                Doubt::Writes(writes.clone())
            }
            // Clients may write until the nodes stop, so `save` compares the disks after that.
            _ if stops_all && subject.shows_logs() => Doubt::NotCompared,
            _ if stops_all || stops_leader => copies::compare(&running, &status, &store).await?,
            _ => return None,
        };

        Some(Risk {
            running,
            status,
            subject,
            doubt,
            stops_all,
        })
    }

    /// Call this while the nodes are stopped. It cannot fail, because they must start again.
    pub(crate) async fn save_and_warn(mut self) {
        if !self.stops_all {
            return out::warn(&self.doubt.warning("restart"));
        }

        let saved = self.save().await;
        let mut lines = vec![self.doubt.warning("restart")];
        match saved {
            Ok(None) => return,
            Ok(Some(saved)) => {
                lines.push(self.register(&saved));
                lines.extend(self.doubt.lines_to_read(&saved, &copies::unused_folder()));
            }
            Err(error) => lines.push(format!(
                "the copies were not saved: {}",
                error.into_message()
            )),
        }
        out::warn(&lines.join("\n  "));
    }

    /// Makes the backup in `saved` a stopped cluster, if we know how to start one. Says how to remove it.
    fn register(&self, saved: &Path) -> String {
        let path = quote_path(saved);

        match self
            .record_of_backup(saved)
            .map(StoppedCluster::save_as_backup)
        {
            Some(Ok(name)) => format!(
                "the replicas are backed up in {path}, as the stopped cluster {name}; to remove them: {}",
                CommandLine::new("down").operand(&name)
            ),
            None | Some(Err(_)) => {
                format!("the replicas are backed up in {path}; to remove them: rm -r {path}")
            }
        }
    }

    fn record_of_backup(&self, saved: &Path) -> Option<StoppedCluster> {
        // A project of `cluster compose` runs only on the directory in its folder.
        let options = registry::start_options(&self.running.state);
        let mut options = options.filter(|options| options.project().is_none())?;
        options.data_dir = Some(saved.to_owned());

        Some(StoppedCluster {
            name: self.running.state.name.clone(),
            former_name: None,
            nodes: stop::nodes_with_files(&self.running, &options).ok()?,
            options,
            owns_data: true,
            state: State::default(),
            spare_nodes: Vec::new(),
            nonce: None,
            ports: Ports::default(),
        })
    }

    /// Returns a new directory with all disks, or `None` if they turn out to hold the same acknowledged writes.
    async fn save(&mut self) -> Result<Option<PathBuf>, CliError> {
        let mut kept = KeptData::default();
        if self.subject.is_in_process() {
            kept = self.running.ask(self.running.control.keep_data()).await?;
        }

        if let Some(writes) = kept.at_risk {
            self.doubt = Doubt::Writes(writes);
        } else if self.subject.shows_logs() {
            if let Some(directory) = kept.directory {
                fs::remove_dir_all(directory).or_log("remove a needless copy");
            }
            return Ok(None);
        }

        match kept.directory {
            Some(directory) => Ok(Some(directory)),
            None => copy_directory(&self.data_directory()?).map(Some),
        }
    }

    fn data_directory(&self) -> Result<PathBuf, CliError> {
        let options = registry::start_options(&self.running.state);
        let typed = options.and_then(|options| options.data_dir);

        // A relative path starts at the folder of `up`, which need not be ours.
        let shown = self.status.info.storage.as_ref().map(PathBuf::from);
        let found = typed.or(shown.filter(|path| path.is_absolute()));
        found.ok_or_else(|| {
            CliError::new(
                ErrorCode::Disk,
                "the full path of the data directory is unknown",
            )
        })
    }
}

/// Before all nodes restart, lets the copies that wait arrive, and then the time run. No `names` stand for all nodes.
pub(crate) async fn let_time_run(names: &[String], global: &GlobalArgs) -> Result<(), CliError> {
    if !names.is_empty()
        || TimeWatch::new(global, &Peers::default())
            .state()
            .await
            .runs()
    {
        return Ok(());
    }

    let running = target::find_running(global)?;
    let for_us = Some(LAST_STEP.as_micros() as u64);
    for request in [TimeRequest::quiet_step(for_us), TimeRequest::Run] {
        running.ask(running.control.change_time(&request)).await?;
    }

    out::note(global, "note: time is running again");
    Ok(())
}

fn copy_directory(data: &Path) -> Result<PathBuf, CliError> {
    let failed = |error: std::io::Error| CliError::system("cannot copy the data", &error);
    let copy = new_directory().map_err(failed)?;
    let private = fs::metadata(copy.path()).map_err(failed)?.permissions();

    let mut command = Command::new("cp");
    command.arg("-R").arg(data.join(".")).arg(copy.path());
    let output = command.output().map_err(failed)?;
    if !output.status.success() {
        return Err(CliError::new(
            ErrorCode::Disk,
            String::from_utf8_lossy(&output.stderr).trim(),
        ));
    }

    // Some versions of `cp` give the directory the permissions of its source.
    fs::set_permissions(copy.path(), private).map_err(failed)?;
    Ok(copy.keep())
}
