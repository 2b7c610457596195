//! Recognizes that a command has not logged in to a PostgreSQL server of ours, and says how to give it the password.
//!
//! The proxy sees the logins of the command under test. A helper such as `--before` connects directly, so only its
//! output tells. Under `up` and `chaos`, the proxy reads no requests, and the log of the server tells.

use crate::base::error_code::ErrorCode;
use crate::external::points::run::RunError;
use crate::external::stores::postgres::protocol::CONNECT;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::requests::LoggedRequest;

const HINT: &str = "a login failed: our PostgreSQL has a random password for the user postgres. Take it from the URL \
    or from PGPASSWORD, or name your variables: --env DB_USER --env DB_PASSWORD. Do not change it: delete any ALTER ROLE \
    postgres from your scripts and dumps. Another user needs a password of its own: CREATE ROLE app LOGIN PASSWORD '…'";

const SERVER_REFUSES: &str = "password authentication failed";

/// What the server, libpq, node-postgres, JDBC, Npgsql and pg8000 print, in lower case.
const FAILURES: [&str; 6] = [
    SERVER_REFUSES,
    "empty password returned by client",
    "no password supplied",
    "password must be a string",
    "no password has been provided",
    "but no password was",
];

/// Returns the hint, if a server of `host` has logged a failed login.
pub(crate) fn hint_from_log(host: &dyn NodeHost) -> Option<&'static str> {
    host.password()?;

    let lines = host.process_control()?.output_after(0, usize::MAX);
    let has_refused = lines.iter().any(|line| line.text.contains(SERVER_REFUSES));
    has_refused.then_some(HINT)
}

/// Adds the hint to an error that quotes a failed login.
pub(super) fn explain_output(error: RunError) -> RunError {
    let message = error.to_string().to_lowercase();

    match FAILURES.iter().any(|failure| message.contains(failure)) {
        true => with_hint(error),
        false => error,
    }
}

/// Adds the hint to the `error` of a run without faults, if a login is among its `requests` and has failed.
pub(crate) fn explain<'a>(
    error: RunError,
    requests: impl IntoIterator<Item = &'a LoggedRequest>,
) -> RunError {
    match requests.into_iter().any(has_failed) {
        true => with_hint(error),
        false => error,
    }
}

/// Fails if a command has succeeded although all its logins failed. Its faults could show nothing.
pub(crate) fn check<'a>(
    requests: impl IntoIterator<Item = &'a LoggedRequest>,
) -> Result<(), RunError> {
    let logins = Vec::from_iter(requests.into_iter().filter(|logged| is_login(logged)));
    if logins.is_empty() || !logins.into_iter().all(has_failed) {
        return Ok(());
    }

    let message = "the command exited 0, but never logged in to PostgreSQL".to_owned();
    Err(RunError::failed(ErrorCode::CommandFailed, message, HINT))
}

fn is_login(logged: &LoggedRequest) -> bool {
    logged.request.sql.is_some() && logged.request.method == CONNECT
}

/// A client without a password leaves when the server asks for one, and so gets no answer.
fn has_failed(logged: &LoggedRequest) -> bool {
    is_login(logged) && (logged.effect.refuses_password || logged.answered_at.is_none())
}

fn with_hint(mut error: RunError) -> RunError {
    if let RunError::Failed { hint, .. } = &mut error {
        *hint = Some(HINT.to_owned());
    }
    error
}
