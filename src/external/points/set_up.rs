//! Tells the requests that prepare a database from those of the application.
//!
//! A test runner such as Django's sends hundreds of them before the first test. They change the schema, share a
//! transaction with such a change, or go to the table in which a migration tool keeps its records.
//!
//! A command that creates or drops a database is most likely such a runner. No runner retries its own work, so a fault
//! there would fail a correct application.

use std::collections::{BTreeMap, BTreeSet};

use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::effect::Shown;
use crate::model::wire::triggers::ClientRequest;

/// The tables of migration tools, separated by spaces. Django also fills its content types and its permissions in each
/// migration.
const TABLES_OF_TOOLS: &str = "__diesel_schema_migrations __drizzle_migrations __efmigrationshistory _prisma_migrations \
    _sqlx_migrations _yoyo_log _yoyo_migration _yoyo_version aerich alembic_version ar_internal_metadata \
    atlas_schema_revisions auth_permission databasechangelog databasechangeloglock django_content_type \
    django_migrations doctrine_migration_versions flyway_schema_history goose_db_version gorp_migrations \
    knex_migrations knex_migrations_lock kysely_migration kysely_migration_lock migrations mikro_orm_migrations \
    pgmigrations phinxlog refinery_schema_history schema_migrations schema_version seaql_migrations sequelizemeta \
    typeorm_metadata yoyo_lock";

/// Returns for each request whether it is set-up.
pub(super) fn find(requests: &[LoggedRequest]) -> Vec<bool> {
    let migrations: BTreeSet<_> = requests
        .iter()
        .filter(|logged| changes_schema(&logged.request))
        .filter_map(LoggedRequest::transaction)
        .collect();

    let is_set_up = |logged: &LoggedRequest| {
        let is_in_migration = logged
            .transaction()
            .is_some_and(|transaction| migrations.contains(&transaction));
        is_in_migration || changes_schema(&logged.request) || uses_table_of_tool(&logged.request)
    };
    requests.iter().map(is_set_up).collect()
}

/// Returns for each request whether it creates, prepares or drops a database of the command's own.
pub(super) fn find_of_own_database(requests: &[LoggedRequest]) -> Vec<bool> {
    let mut found = vec![false; requests.len()];
    if !requests
        .iter()
        .any(|logged| creates_or_drops_database(&logged.request))
    {
        return found;
    }

    // We go backwards, because the start of a session or of a transaction belongs to the request that follows it.
    let is_set_up = find(requests);
    let mut is_next_found = BTreeMap::new();
    for (position, logged) in requests.iter().enumerate().rev() {
        let request = &logged.request;
        let precedes_found = is_next_found.get(&logged.connection) == Some(&true);

        found[position] = creates_or_drops_database(request)
            || reads_catalog(request)
            || (is_set_up[position] && !is_single_change(request))
            || (is_preamble(request) && precedes_found);
        is_next_found.insert(logged.connection, found[position]);
    }
    found
}

/// Migrations run in transactions, so a change of the schema outside of one may be the work of a test.
fn is_single_change(request: &ClientRequest) -> bool {
    changes_schema(request) && request.outcome != Some(Shown::InTransaction)
}

fn reads_catalog(request: &ClientRequest) -> bool {
    let table = request.key.as_deref().unwrap_or_default();
    request.is_read() && table.starts_with("pg_catalog.")
}

/// Django sets the time zone of a session with a function.
fn is_preamble(request: &ClientRequest) -> bool {
    request.is_handshake() || request.key.as_deref() == Some("set_config")
}

fn creates_or_drops_database(request: &ClientRequest) -> bool {
    request
        .sql
        .as_ref()
        .is_some_and(|sql| sql.creates_or_drops_database)
}

fn changes_schema(request: &ClientRequest) -> bool {
    request.sql.as_ref().is_some_and(|sql| sql.changes_schema)
}

fn uses_table_of_tool(request: &ClientRequest) -> bool {
    // The key of a statement is its table, perhaps after a schema: `public.migrations`.
    let key = request.key.as_deref().unwrap_or_default();
    let table = key.rsplit('.').next().unwrap_or_default();

    let mut known = TABLES_OF_TOOLS.split(' ');
    request.sql.is_some() && known.any(|name| name.eq_ignore_ascii_case(table))
}
