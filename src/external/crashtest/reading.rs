//! Reads the data of a run, in one of three ways.
//!
//! - By default, we read the tables and keys of each database.
//! - With `--state`, the user's command prints the data, and its lines become tables.
//! - With `--check`, the user's command judges the data, and there is nothing to compare.
//!
//! If the user's command fails after a fault, that is a finding. So such a failure is a [`Reading`], and an `Err` means
//! that the crash test itself cannot go on.

use tokio::io::AsyncReadExt;

use super::ClientOfAll;
use super::comparison::{State, lines};
use super::server_set::ServerSet;
use super::servers::ServerPool;
use crate::base::error_code::ErrorCode;
use crate::external::points::command::Running;
use crate::external::points::run::RunError;
use crate::external::stores::contents::Table;

const MAX_STATE_BYTES: u64 = 64 << 20;

pub(super) enum Reading {
    /// It has no tables if the command of `--check` has succeeded.
    Data(State),
    /// The command of `--state` has failed, has printed too much, or could not be started.
    StateFailed(RunError),
    /// The command of `--check` has failed.
    CheckFailed(RunError),
}

impl Reading {
    /// Returns the data, for a caller to which a failure of the user's command is an error like any other.
    pub(super) fn into_state(self) -> Result<State, RunError> {
        match self {
            Reading::Data(state) => Ok(state),
            Reading::StateFailed(error) | Reading::CheckFailed(error) => Err(error),
        }
    }
}

#[derive(Clone, Copy)]
enum Timing {
    /// The command may still change the data.
    DuringRun,
    AfterRun,
}

/// Reads or checks the data at the end of a run.
pub(super) async fn read(pool: &ServerPool<'_>, servers: &ServerSet) -> Result<Reading, RunError> {
    match &pool.setup.check {
        Some(check) => run_check(pool, servers, check).await,
        None => read_data(pool, servers, Timing::AfterRun).await,
    }
}

/// Reads the data while the command runs. The result only shows whether the data changes, so `--check` plays no part.
pub(super) async fn poll(pool: &ServerPool<'_>, servers: &ServerSet) -> Result<Reading, RunError> {
    read_data(pool, servers, Timing::DuringRun).await
}

async fn run_check(
    pool: &ServerPool<'_>,
    servers: &ServerSet,
    check: &ClientOfAll<'_>,
) -> Result<Reading, RunError> {
    let command = check(&servers.seen_directly());
    let running = Running::start(&pool.guardian, command, "the command of --check")?;

    let hint = "it must exit with 0 after a run without faults";
    let ending = pool.await_helper(&running, ErrorCode::CheckFailed, hint);
    match ending.await {
        Ok(()) => Ok(Reading::Data(servers.state(Vec::new()))),
        Err(error) => Ok(Reading::CheckFailed(error)),
    }
}

async fn read_data(
    pool: &ServerPool<'_>,
    servers: &ServerSet,
    timing: Timing,
) -> Result<Reading, RunError> {
    let tables = match &pool.setup.state {
        None => read_databases(pool, servers, timing).await?,
        Some(state) => match run_state(pool, servers, state).await {
            Ok(output) => lines::tables(&String::from_utf8_lossy(&output)),
            Err(error) => return Ok(Reading::StateFailed(error)),
        },
    };
    Ok(Reading::Data(servers.state(tables)))
}

/// Each subject must have a database, or the positions would not match. The command line asks for `--state` otherwise.
async fn read_databases(
    pool: &ServerPool<'_>,
    servers: &ServerSet,
    timing: Timing,
) -> Result<Vec<Table>, RunError> {
    let subjects = pool.setup.subjects;
    let wanted = |table: &Table| pool.setup.filter.wants(table);

    let mut all = Vec::new();
    for (position, database) in servers.databases().enumerate() {
        let mut tables = match timing {
            Timing::DuringRun => database.glance(&wanted).await?,
            Timing::AfterRun => {
                let (tables, unread) =
                    tokio::try_join!(database.read(&wanted), database.unread_kinds())?;
                pool.setup.filter.seen.borrow_mut().unread.extend(unread);
                tables
            }
        };

        // Two servers of one kind may have tables with the same name. The first server keeps the plain names.
        let protocol = subjects[position].protocol;
        let mut earlier = subjects[..position].iter();
        if earlier.any(|subject| subject.protocol == protocol) {
            let prefix = format!("engine{}/", position + 1);
            for table in &mut tables {
                add_prefix(table, &prefix);
            }
        }
        all.extend(tables);
    }
    Ok(all)
}

/// Renames a table, and the other tables and keys of its server to which it refers.
fn add_prefix(table: &mut Table, prefix: &str) {
    table.name.insert_str(0, prefix);
    for reference in &mut table.references {
        reference.table.insert_str(0, prefix);
    }
    if let Some(key) = &mut table.part_of {
        key.insert_str(0, prefix);
    }
    if let Some(expiry) = &mut table.expiry {
        expiry.key.insert_str(0, prefix);
    }
}

/// Runs the command of `--state`, and returns its standard output.
async fn run_state(
    pool: &ServerPool<'_>,
    servers: &ServerSet,
    state: &ClientOfAll<'_>,
) -> Result<Vec<u8>, RunError> {
    let mut process = pool
        .guardian
        .spawn(state(&servers.seen_directly()))
        .map_err(|error| RunError::system("cannot run --state", &error))?;
    let stdout = process.stdout.take().expect("it has a pipe");
    let running = Running::of(process, "the command of --state");

    let hint = "it must print the state, and exit with 0";
    let ending = pool.await_helper(&running, ErrorCode::StateFailed, hint);

    // This future closes the pipe at the limit, which ends a command that prints more.
    let mut output = Vec::new();
    let reading = async { stdout.take(MAX_STATE_BYTES).read_to_end(&mut output).await };
    let (ending, _) = tokio::join!(ending, reading);

    // The closed pipe has probably made the command fail, so this error comes first.
    if output.len() as u64 == MAX_STATE_BYTES {
        return Err(RunError::failed(
            ErrorCode::TooLarge,
            "the command of --state printed 64 MiB or more".to_owned(),
            "let it print only what matters",
        ));
    }
    ending.map(|()| output)
}
