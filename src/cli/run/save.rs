//! `save`: writes the cluster's recording as a web page.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde_json::json;

use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::{CliError, GlobalArgs, out, target};
use crate::front::page;

/// Save the cluster's recording as a self-contained web page
///
/// The page shows the same view as `cluster open` for every recorded moment. `cluster up --record` limits the size of
/// the recording.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster save run.html
  cluster up --record 256MiB        keeps a longer recording for cluster save")]
pub(crate) struct Save {
    /// Output file
    #[arg(value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    file: PathBuf,
}

pub(crate) async fn run(args: &Save, global: &GlobalArgs) -> Result<(), CliError> {
    out::check_writable(Some(&args.file))?;
    let running = target::find_running(global)?;
    let recording = running
        .ask(running.control.recorded_text(Duration::MAX))
        .await?;
    let page = page::saved_in_its_language(&recording);

    // Ctrl-C would leave half a page in place of the old file, so the command finishes. A pipe may block for ever.
    let is_pipe_or_device = args.file.exists() && !args.file.is_file();
    let _ignored_signals = (!is_pipe_or_device).then(ShutdownSignal::new).transpose()?;
    out::write(&args.file, &page)?;

    let text = format!("saved in {}", args.file.display());
    out::print_result(global, &json!({ "saved": args.file }), &text)
}
