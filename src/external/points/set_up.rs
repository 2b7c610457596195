//! Tells the requests that prepare a database from those of the application.
//!
//! A test runner such as Django's sends hundreds of them before the first test. They change the schema, share a
//! transaction with such a change, or go to the table in which a migration tool keeps its records.

use std::collections::BTreeSet;

use crate::hosts::cluster::requests::LoggedRequest;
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
