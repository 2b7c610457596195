//! Keeps the databases with which a server began, and brings them back before each run.
//!
//! The first restore renames each database to `cluster_start_N`. From then on, a restore drops the databases of the
//! last run, and copies the renamed ones under their old names.

use std::path::PathBuf;

use super::catalog::{Database, OWN_DATABASE, await_sessions, databases, run, text};
use super::connection::{Pool, Server};
use super::messages::TRUE;
use crate::external::stores::contents::ContentsResult;

/// Lists what belongs to no database, and so outlasts a restore.
const SHARED_OBJECTS: &str = "select it::text from pg_authid it \
    union all select it::text from pg_auth_members it \
    union all select it::text from pg_db_role_setting it where setdatabase = 0 \
    union all select gid from pg_prepared_xacts \
    union all select slot_name from pg_replication_slots \
    union all select spcname from pg_tablespace \
    order by 1";

const IS_VERSION_15: &str = "select current_setting('server_version_num')::int >= 150000";
const PROGRAMS: &str = "select setting from pg_config where name = 'BINDIR'";

pub(super) struct Start {
    /// The statements that bring the databases back.
    statements: Vec<String>,
    shared_objects: String,
    /// The directory of the server's programs.
    pub(super) programs: PathBuf,
}

impl Start {
    /// Creates the database of the pool `own`, and renames those of the user.
    pub(super) async fn keep(server: Server, own: &Pool) -> ContentsResult<Start> {
        let first = Pool::of_database(server, "template1");
        let strategy = copy_strategy(&first).await?;
        let create = format!("create database {OWN_DATABASE} template template0 {strategy}");
        run(&first, &create).await?;

        // A database with a session cannot be renamed.
        drop(first);
        await_sessions(own).await?;

        let mut statements = Vec::new();
        for (number, database) in databases(own).await?.iter().enumerate() {
            let start = format!("cluster_start_{number}");
            let name = &database.quoted;

            run(own, &format!("alter database {name} rename to {start}")).await?;
            statements.extend(copy_statements(database, &start, strategy));
        }

        Ok(Start {
            statements,
            shared_objects: shared_objects(own).await?,
            programs: text(own, PROGRAMS).await?.into(),
        })
    }

    pub(super) async fn restore(&self, own: &Pool) -> ContentsResult<()> {
        for database in databases(own).await? {
            run(own, &format!("drop database {}", database.quoted)).await?;
        }

        for statement in &self.statements {
            run(own, statement).await?;
        }
        Ok(())
    }

    /// Takes the present result of [`shared_objects`]. A restore cannot undo a change to them, such as a new role.
    pub(super) fn can_undo(&self, shared_objects: &str) -> bool {
        self.shared_objects == shared_objects
    }
}

pub(super) async fn shared_objects(own: &Pool) -> ContentsResult<String> {
    text(own, SHARED_OBJECTS).await
}

/// Returns an option of `CREATE DATABASE`. The default since version 15 writes each page to the log, which takes
/// longer.
async fn copy_strategy(pool: &Pool) -> ContentsResult<&'static str> {
    let has_option = text(pool, IS_VERSION_15).await? == TRUE;
    Ok(if has_option { "strategy file_copy" } else { "" })
}

/// Returns the statements that make `database` anew from its renamed original `start`.
fn copy_statements(database: &Database, start: &str, strategy: &str) -> [String; 3] {
    let name = &database.quoted;
    let owner = &database.owner;
    let create = format!("create database {name} template {start} owner {owner} {strategy}");

    // A copy lacks the rights on the database, and its settings. The new database has the highest id.
    let copy_rights = format!(
        "update pg_database new set datacl = old.datacl from pg_database old \
         where old.datname = '{start}' and old.datacl is not null \
         and new.oid = (select max(oid) from pg_database)"
    );
    let copy_settings = format!(
        "insert into pg_db_role_setting \
         select (select max(oid) from pg_database), setrole, setconfig \
         from pg_db_role_setting, pg_database where setdatabase = oid and datname = '{start}'"
    );

    [create, copy_rights, copy_settings]
}
