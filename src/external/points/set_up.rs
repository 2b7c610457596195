//! Tells the requests that prepare a database from those of the application.
//!
//! A test runner such as Django's sends hundreds of them before the first test. They change the schema, share a
//! transaction with such a change, or go to the table in which a migration tool keeps its records.

use std::collections::BTreeSet;

use crate::hosts::cluster::requests::LoggedRequest;

/// Django also fills its content types and its permissions in each migration.
const TABLES_OF_TOOLS: &str = "__diesel_schema_migrations __drizzle_migrations __efmigrationshistory _prisma_migrations \
    _sqlx_migrations _yoyo_log _yoyo_migration _yoyo_version aerich alembic_version ar_internal_metadata \
    atlas_schema_revisions auth_permission databasechangelog databasechangeloglock django_content_type \
    django_migrations doctrine_migration_versions flyway_schema_history goose_db_version gorp_migrations \
    knex_migrations knex_migrations_lock kysely_migration kysely_migration_lock migrations mikro_orm_migrations \
    pgmigrations phinxlog refinery_schema_history schema_migrations schema_version seaql_migrations sequelizemeta \
    typeorm_metadata yoyo_lock";

/// Returns for each request whether it is set-up.
pub(super) fn find(requests: &[LoggedRequest]) -> Vec<bool> {
    let changes_schema = |logged: &LoggedRequest| {
        logged
            .request
            .sql
            .as_ref()
            .is_some_and(|it| it.changes_schema)
    };
    let changing = requests.iter().filter(|logged| changes_schema(logged));
    let transactions: BTreeSet<_> = changing.filter_map(LoggedRequest::transaction).collect();
    let is_set_up = |logged: &LoggedRequest| {
        let table = logged.request.key.as_deref().unwrap_or_default();
        let table = table.rsplit('.').next().unwrap_or_default();
        let mut tables = TABLES_OF_TOOLS.split(' ');
        changes_schema(logged)
            || logged
                .transaction()
                .is_some_and(|it| transactions.contains(&it))
            || (logged.request.sql.is_some() && tables.any(|it| it.eq_ignore_ascii_case(table)))
    };
    requests.iter().map(is_set_up).collect()
}
