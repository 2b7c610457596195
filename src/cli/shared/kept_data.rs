//! Says where the data of a stopped cluster is, and how to get it back. `client/registry/stopped.rs` has the model.
//!
//! No line in these hints loses data, unless its purpose says "remove".

use std::path::Path;

use crate::base::shell::{CommandLine, quote_path, unless_default};
use crate::cli::shared::notices::notify;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::client::registry::StateFile;
use crate::client::registry::stopped::{self, StartOptions, State, StoppedCluster};

/// Call this with each directory that the user types after `--data-dir`.
pub(crate) fn hand_over(typed: &Path) -> Result<(), CliError> {
    for directory in stopped::hand_over(typed)? {
        let directory = quote_path(&directory);
        notify(format!(
            "{directory} is your directory now, so no command removes it"
        ));
    }
    Ok(())
}

/// Call this when a cluster that does not come from `start` has taken `name`.
pub(crate) fn take_name(name: &str, options: Option<&StartOptions>) -> Result<(), CliError> {
    if let Some(renamed) = stopped::take_name(name, options)? {
        announce_new_name(name, &renamed);
    }
    Ok(())
}

/// Returns the record of `running`. One of an earlier cluster with its name gets another name, so that it stays.
pub(crate) fn record_of(
    running: &StateFile,
    options: Option<&StartOptions>,
) -> Result<Option<StoppedCluster>, CliError> {
    let record = stopped::find(&running.name);
    if record
        .as_ref()
        .is_none_or(|record| record.belongs_to(running, options))
    {
        return Ok(record);
    }

    take_name(&running.name, options)?;
    Ok(stopped::find(&running.name))
}

/// Says that the stopped cluster `name` is `renamed` now.
pub(crate) fn announce_new_name(name: &str, renamed: &StoppedCluster) {
    notify(format!(
        "this cluster takes the name {name}, so the stopped one is now called {}; {}; {}",
        renamed.name,
        way_back(renamed),
        way_to_remove(renamed)
    ));
}

fn way_to_remove(record: &StoppedCluster) -> String {
    let down = CommandLine::new("down").operand(&record.name);

    if record.owns_data {
        format!("to remove its data: {down}")
    } else {
        format!("to remove it from the list: {down}")
    }
}

/// Tells the user of a cluster that does not run, and how to get its data.
pub(crate) fn mention(record: &StoppedCluster, global: &GlobalArgs) {
    let state = match record.state {
        State::Stopped { .. } => "is stopped",
        _ => condition(record),
    };

    let mut note = format!("cluster {} {state}; {}", record.name, way_back(record));
    if record.former_name.is_some() {
        note += &format!("; {}", way_to_remove(record));
    }
    out::note(global, &note);
}

/// Says why a cluster with this record does not run, as the end of a sentence.
pub(crate) fn condition(record: &StoppedCluster) -> &'static str {
    match record.state {
        State::Stopped { .. } => "was stopped",
        State::Stopping => "has ended after an interrupted `stop`",
        State::Started | State::Replaced {} => "has ended without `stop`",
    }
}

/// Says how to get the data of a cluster that does not run.
pub(crate) fn way_back(record: &StoppedCluster) -> String {
    if matches!(record.state, State::Stopping) {
        let line = open_again(record);
        return format!("any write after that `stop` is gone; to open what it kept: {line}");
    }

    // The data of programs fixes their ports, which the later cluster may have.
    let has_fixed_ports = record.former_name.is_some() && record.options.runs_programs();
    let condition = if has_fixed_ports {
        ", once its ports are free"
    } else {
        ""
    };

    let start = CommandLine::new("start").operand(&record.name);
    format!("to bring it back{condition}: {start}")
}

/// Returns the line that does the work of `start` without a record.
pub(crate) fn open_again(record: &StoppedCluster) -> String {
    let options = &record.options;

    let name = unless_default(&record.name);
    let up = CommandLine::new("up").in_cluster(name).arg("-d");
    let mut up = options.flags.iter().fold(up, CommandLine::arg);
    if let Some(data) = &options.data_dir {
        up = up.arg("--data-dir").path(data);
    }

    if options.runs_programs() {
        format!("cd {} && {up}", quote_path(&options.folder))
    } else {
        up.to_string()
    }
}
