//! `stop` without nodes: ends the process of a cluster as `down` does, but leaves its options and its data for `start`.
//!
//! `up` writes its options into the state file. This command asks the cluster to keep its data, saves both as a
//! [`StoppedCluster`], and only then ends the process. If a step fails, the cluster goes on running.

use std::path::PathBuf;
use std::time::Duration;

use crate::base::shell::{quote_path, unless_default};
use crate::cli::run::down::{self, Down};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::notices::notify;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::up_args::Up;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::client::registry;
use crate::client::registry::stopped::{self, StartOptions, StoppedCluster};
use crate::hosts::launch::Launch;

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

    let options = StartOptions {
        flags,
        folder: std::env::current_dir().ok()?,
        data_dir: up
            .data_dir
            .as_ref()
            .map(std::path::absolute)
            .transpose()
            .ok()?,
    };

    // JSON cannot hold a path that is not UTF-8.
    serde_json::to_vec(&options).is_ok().then_some(options)
}

/// Tells the user of a new cluster that a stopped one with the same name still has data.
pub(super) fn mention_stopped_data(name: &str, options: Option<&StartOptions>) {
    let Some(stopped) = stopped::find(name) else {
        return;
    };

    let is_continued = options.is_some_and(|options| stopped.owns_data_of(options));
    if let Some(data) = stopped.own_data()
        && !is_continued
    {
        notify(format!(
            "this is a new cluster; the data of the stopped one stays in {} until the next stop or down",
            quote_path(data)
        ));
    }
}

pub(crate) async fn run(
    args: &Down,
    grace: Option<Duration>,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let running = args.find_running(global)?;
    let Some(options) = registry::start_options(&running.state) else {
        down::end_process(&running, grace, global).await?;
        out::note(
            global,
            "note: only the command that made this cluster can start it again",
        );
        return Ok(());
    };

    let earlier = stopped::find(&running.state.name);
    let stopped = keep(&running, options, earlier.as_ref()).await?;
    down::end_process(&running, grace, global).await?;

    if let Some(earlier) = earlier
        && !earlier.owns_data_of(&stopped.options)
    {
        earlier.remove_own_data()?;
    }

    out::note(global, &next_steps(&stopped));
    Ok(())
}

/// Lets the cluster keep its data, and saves where that is.
async fn keep(
    running: &RunningCluster,
    mut options: StartOptions,
    earlier: Option<&StoppedCluster>,
) -> Result<StoppedCluster, CliError> {
    let name = &running.state.name;
    let kept = running.ask(running.control.keep_data()).await;
    let new_directory = kept.map_err(|error| not_stopped(error, name))?.directory;

    let uses_earlier_data = earlier.is_some_and(|earlier| earlier.owns_data_of(&options));
    let owns_data = new_directory.is_some() || uses_earlier_data;
    options.data_dir = new_directory.clone().or(options.data_dir);

    let stopped = StoppedCluster {
        name: name.clone(),
        options,
        owns_data,
    };
    match stopped.save() {
        Ok(()) => Ok(stopped),
        Err(error) => Err(unsaved(&error, name, new_directory)),
    }
}

fn not_stopped(error: CliError, name: &str) -> CliError {
    let down = CommandLine::new("down").operand(name);

    error
        .context(&format!("cluster {name} was not stopped"))
        .hint(format!(
            "repair that, and repeat this command; or give up its data: {down}"
        ))
}

fn unsaved(error: &registry::RegistryError, name: &str, data: Option<PathBuf>) -> CliError {
    let error = not_stopped(CliError::new("system", error.to_string()), name);
    let Some(data) = data else { return error };

    let start = CommandLine::new("start").in_cluster(Some(name));
    error.hint(format!(
        "its data is safe in {}; repair that, and repeat this command; or revive its nodes: {start}",
        quote_path(&data)
    ))
}

fn next_steps(stopped: &StoppedCluster) -> String {
    // Without a name, a command would reach another cluster that runs or is stopped.
    let is_alone =
        registry::list().is_ok_and(|running| running.is_empty()) && stopped::list().len() == 1;
    let is_default = unless_default(&stopped.name).is_none();
    let name = if is_alone && is_default {
        None
    } else {
        Some(&stopped.name)
    };
    let start = CommandLine::new("start").operands(name);
    let down = CommandLine::new("down").operands(name);

    match stopped.own_data() {
        Some(data) => format!(
            "its data stays in {}; to bring it back: {start}; to remove it: {down}",
            quote_path(data)
        ),
        None => format!("to bring it back: {start}"),
    }
}
