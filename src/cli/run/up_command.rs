//! `up -- COMMAND`: runs a cluster for the length of a command.

use tokio_util::sync::CancellationToken;

use crate::base::error_code::ErrorCode;
use crate::base::notes;
use crate::cli::run::stop;
use crate::cli::run::up::CLIENTS_REACH;
use crate::cli::shared::client_command::{self, ClientCommand, Signals, exit_code};
use crate::cli::shared::files::Output;
use crate::cli::shared::notices::announce_servers;
use crate::cli::shared::serving::ControlPort;
use crate::cli::shared::temporary_cluster::{claim_unique_name, reserve_control_port};
use crate::cli::shared::up_args::Up;
use crate::cli::shared::{CliError, GlobalArgs, kept_data, out, output_file};
use crate::client::registry::{self, Purpose};
use crate::external::points::login;
use crate::front::page;
use crate::front::views::log_lines::LogStyle;
use crate::hosts::cluster::host::NodeHost;
use crate::model::wire::log::LogPosition;
use crate::trials::harness::temporary_cluster::TemporaryCluster;

const ENDED_BY_COMMAND: &str =
    "warning: `cluster down` or `cluster stop` has ended the cluster, so the command got SIGTERM
  `up` removes the cluster after the command; a test can restart the nodes with: cluster restart";

pub(crate) async fn run(up: &Up, global: &GlobalArgs) -> Result<(), CliError> {
    let not_started =
        |error: CliError| error.with_exit(ClientCommand::exit_code_of_shell(&up.command));
    let command = ClientCommand::new(&up.command).map_err(not_started)?;
    let command = command.expect("the caller has seen a command");
    output_file::check_writable(up.html.as_ref())?;
    if let Some(file) = &up.html {
        Output::HTML.warn_if_misnamed(file);
    }

    let mut signals = Signals::listen()?;
    up.warn(global);
    let mut launch = up.recorded_launch(global)?;
    client_command::guard(&mut launch, &up.command)?;
    announce_servers(&launch, CLIENTS_REACH);
    up.announce_stopped_time(&launch, global)?;

    let name_lock = match global.typed_cluster() {
        Some(name) => registry::claim_name(name, Purpose::Command)?,
        None => claim_unique_name(Purpose::Command)?,
    };
    let down = CancellationToken::new();
    let port = ControlPort::open(reserve_control_port()?, None)?;
    let mut cluster = tokio::select! {
        cluster = TemporaryCluster::boot_named(launch.clone(), name_lock.into(), &port, down.clone()) => cluster?,
        code = signals.exit_code() => return Err(CliError::silent(code)),
    };
    // The port must close when the server stops.
    drop(port);

    let options = stop::start_options(up, &launch);
    kept_data::take_name(&cluster.state.name, options.as_ref())?;

    let store = cluster.host().store();
    let command = command.direct(Some(&launch), &cluster.state, &store);
    notes::release();
    let status = signals.run(command, Some(&down)).await;
    cluster.follow_replay();
    if down.is_cancelled() {
        out::warn(ENDED_BY_COMMAND);
    }
    if status.as_ref().is_ok_and(|status| !status.success()) {
        explain_failure(up, cluster.host(), global);
    }

    let recording = cluster.recording(up.html.is_some()).await;
    cluster.stop_gently().await;
    let saved = up.html.as_ref().map(|file| match &recording {
        Some(recording) => output_file::write(file, &page::saved(recording)),
        None => Err(CliError::new(
            ErrorCode::NoRecording,
            "the cluster has no recording for --html",
        )
        .hint("leave out --record 0")),
    });
    let status = match status {
        Err(error) if error.is_about_users_server() => return Err(error),
        status => status.map_err(not_started)?,
    };
    CliError::after_verdict(exit_code(status), global.json, saved)
}

/// The log ends with the cluster, so this is the last moment at which a CI job can get it.
fn explain_failure(up: &Up, cluster: &dyn NodeHost, global: &GlobalArgs) {
    if let Some(hint) = login::hint_from_log(cluster) {
        out::warn(hint);
    }

    if global.verbose {
        out::warn("the command failed; this is the log of its cluster:");
        print_log(cluster);
    } else if up.html.is_none() && !global.json {
        let note =
            "note: the command failed; for the log of its cluster, pass -v or --html FILE to `up`";
        out::note(global, note);
    }
}

fn print_log(cluster: &dyn NodeHost) {
    let style = LogStyle::of(&cluster.info(), false);
    let mut position = LogPosition::default();

    loop {
        let page = cluster.core().events.page(position);
        for line in style.page_lines(&page, &[]) {
            out::warn(&style.format(&line));
        }

        if !page.is_full() {
            return;
        }
        position = page.next;
    }
}
