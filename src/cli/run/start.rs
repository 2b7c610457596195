//! `start` of a cluster that `stop` has ended: runs `up --detach` with its options and its data, in the folder of the first
//! `up`.

use std::ffi::OsString;

use crate::base::shell::{quote_path, unless_default};
use crate::cli::run::detach::{self, Awaited};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::{CliError, GlobalArgs, up_option};
use crate::client::registry;
use crate::client::registry::stopped::StoppedCluster;

/// Returns once the cluster has a leader. Without `must_wait`, a Compose project only has to run.
pub(crate) async fn run(
    stopped: &StoppedCluster,
    must_wait: bool,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    enter_folder(stopped)?;

    let mut flags: Vec<OsString> = vec!["--detach".into()];
    flags.extend(stopped.options.flags.iter().map(OsString::from));
    if let Some(data) = &stopped.options.data_dir {
        let mut flag = OsString::from("--data-dir=");
        flag.push(data);
        flags.push(flag);
    }

    let name = unless_default(&stopped.name).and_then(|name| name.parse().ok());
    let global = GlobalArgs {
        cluster: name,
        ..global.clone()
    };
    let up = up_option::of_words(&flags)?;
    let launch = up.launch(&global)?;

    // With `--json`, the hint of an error stays apart from its message.
    let name = format!("--cluster={}", stopped.name);
    let command = vec!["up".into(), name.into(), "--json".into()];
    let is_project = launch
        .engine()
        .is_some_and(|spec| !spec.services().is_empty());
    let awaited = if must_wait || !is_project {
        Awaited::Leader
    } else {
        Awaited::Services
    };
    let start = detach::Start::new([command, flags].concat(), launch.engine(), awaited);

    let started = detach::start(&up, &launch, &global, &start).await;
    started.map_err(|error| with_own_hint(error, stopped))
}

/// Replaces the hint of a cluster that did not boot. It names flags of `up`, and `start` takes none.
fn with_own_hint(error: CliError, stopped: &StoppedCluster) -> CliError {
    if registry::find(stopped.name.parse().ok().as_ref()).is_ok() {
        return error;
    }

    error.hint("nothing is lost; the cluster needs the ports and programs that it had, so repair that, and repeat this command; to see which other clusters run: cluster ls")
}

/// Changes to the folder of the first `up`. Fails if the data is gone, because the cluster would begin empty.
fn enter_folder(stopped: &StoppedCluster) -> Result<(), CliError> {
    let options = &stopped.options;
    let failed = |what: String| {
        let down = CommandLine::new("down").operand(&stopped.name);
        CliError::new(
            "system",
            format!("cluster {} cannot start: {what}", stopped.name),
        )
        .hint(format!(
            "put that folder back; or give up this cluster: {down}"
        ))
    };

    std::env::set_current_dir(&options.folder).map_err(|error| {
        failed(format!(
            "it ran in {}: {error}",
            quote_path(&options.folder)
        ))
    })?;

    match &options.data_dir {
        Some(data) if !data.is_dir() => Err(failed(format!(
            "its data was in {}, which is gone",
            quote_path(data)
        ))),
        _ => Ok(()),
    }
}
