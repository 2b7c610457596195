//! Runs the work of a command on Tokio.

use std::pin::Pin;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::base::error_code::ErrorCode;
use crate::cli::shared::CliError;

/// The work of a command. All commands share this type, so the compiler builds the runtime's code once and not for
/// each command.
type CommandFuture<'a> = Pin<Box<dyn Future<Output = Result<(), CliError>> + 'a>>;

/// Runs a command that only sends requests: one thread is enough.
pub(crate) fn block_on(work: CommandFuture) -> Result<(), CliError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime
        .map_err(|error| CliError::system("cannot start", &error))?
        .block_on(work)
}

/// Runs a command that may host nodes, with one thread for each core.
pub(crate) fn serve(work: CommandFuture) -> Result<(), CliError> {
    if SystemTime::now() < UNIX_EPOCH {
        // The HTTP library panics when it writes such a date.
        let error = CliError::new(
            ErrorCode::Clock,
            "the clock of this machine shows a time before 1970",
        );
        return Err(error.hint("set the clock, then try again"));
    }
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(|error| CliError::system("cannot start", &error))?;
    let result = runtime.block_on(work);
    // The tasks that still run have received the order to stop, and no result depends on them.
    runtime.shutdown_background();
    result
}
