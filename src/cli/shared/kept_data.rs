//! Says where the data of a stopped cluster is, and how to get it back. `client/registry/stopped.rs` has the model.
//!
//! No line in these hints loses data, unless its purpose says "remove".

use std::path::Path;

use crate::base::shell::{CommandLine, quote_path, unless_default};
use crate::cli::shared::notices::notify;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::client::registry;
use crate::client::registry::stopped::{self, StartOptions, State, StoppedCluster};

const FREE_PORTS: [&str; 2] = ["--port=0", "--control-port=0"];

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
pub(crate) fn replace_stopped(name: &str, later: Option<&StartOptions>) -> Result<(), CliError> {
    let Some(mut record) = stopped::find(name) else {
        return Ok(());
    };
    record.yield_to(later)?;

    if let Some(older) = older_data(&record) {
        notify(format!(
            "this is a new cluster, in place of a stopped one; {older}"
        ));
    }
    Ok(())
}

/// Says where the data of a replaced cluster is, unless the user has removed it.
pub(crate) fn older_data(record: &StoppedCluster) -> Option<String> {
    let data = record
        .data()
        .filter(|data| record.is_replaced() && data.exists())?;

    let condition = if record.options.runs_programs() {
        ", once its ports are free"
    } else {
        ""
    };
    Some(format!(
        "the older data stays in {}, and no command removes it; to open it{condition}: {}",
        quote_path(data),
        open_beside(&record.options)
    ))
}

/// Tells the user of a cluster that does not run, and how to get its data.
pub(crate) fn mention(record: &StoppedCluster, global: &GlobalArgs) {
    let state = match record.state {
        State::Stopped { .. } => "is stopped",
        _ => condition(record),
    };

    let note = format!("cluster {} {state}; {}", record.name, way_back(record));
    out::note(global, &note);
}

/// Says why a cluster with this record does not run, as the end of a sentence.
pub(crate) fn condition(record: &StoppedCluster) -> &'static str {
    match record.state {
        State::Stopped { .. } => "was stopped",
        State::Stopping => "has ended after an interrupted `stop`",
        State::Started | State::Replaced { .. } => "has ended without `stop`",
    }
}

/// Says how to get the data of a cluster that does not run.
pub(crate) fn way_back(record: &StoppedCluster) -> String {
    let directory = match &record.state {
        State::Stopped { .. } | State::Started => {
            let start = CommandLine::new("start").operand(&record.name);
            return format!("to bring it back: {start}");
        }
        State::Stopping => {
            let line = open_again(record);
            return format!("any write after that `stop` is gone; to open what it kept: {line}");
        }
        State::Replaced { directory } => directory,
    };

    let latest = match directory {
        Some(directory) => format!(
            "its data is in {}, so run its `up` command again",
            quote_path(directory)
        ),
        None => "its data was in memory, and is gone".to_owned(),
    };
    match older_data(record) {
        Some(older) => format!("{latest}; it had replaced a stopped cluster, and {older}"),
        None => latest,
    }
}

/// Returns the line that does the work of `start` without a record.
pub(crate) fn open_again(record: &StoppedCluster) -> String {
    up_line(unless_default(&record.name), &record.options)
}

/// Returns the line that runs a cluster with these options beside all others.
pub(crate) fn open_beside(options: &StartOptions) -> String {
    let is_port =
        |flag: &String| matches!(flag.split('=').next(), Some("--port" | "--control-port"));

    let mut options = options.clone();
    options.flags.retain(|flag| !is_port(flag));
    options.flags.extend(FREE_PORTS.map(str::to_owned));

    up_line(Some(&unused_name()), &options)
}

fn up_line(name: Option<&str>, options: &StartOptions) -> String {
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

/// Returns `old`, or `old-2` if a cluster has that name, and so on.
fn unused_name() -> String {
    let running = registry::list().unwrap_or_default();
    let is_used = |name: &str| {
        stopped::find(name).is_some() || running.iter().any(|state| state.name == name)
    };

    let mut name = "old".to_owned();
    let mut number = 1;
    while is_used(&name) {
        number += 1;
        name = format!("old-{number}");
    }
    name
}
