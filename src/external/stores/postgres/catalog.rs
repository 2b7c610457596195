//! The queries and names that all parts of `contents` share. These queries have no parameters, and read null as empty.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::connection::Pool;
use crate::client::data::RequestError;
use crate::external::stores::contents::ContentsResult;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The server finishes the statement of a dead client. After this time, we end it.
const SESSION_TIMEOUT: Duration = Duration::from_secs(30);

/// Our own session stays in this database, because a database with a session can be neither copied nor dropped.
pub(super) const OWN_DATABASE: &str = "cluster_own";
pub(super) const DEFAULT_DATABASE: &str = "postgres";

const DATABASES: &str = "select datname, quote_ident(datname), datdba::regrole::text from pg_database \
    where not datistemplate and datname !~ '^cluster_(own|start_)' order by 1";
/// Ends a query about the sessions in the user's databases.
pub(super) const OTHER_SESSIONS: &str =
    "from pg_stat_activity where backend_type = 'client backend' and datname <> 'cluster_own'";

/// A database of the user.
pub(super) struct Database {
    pub(super) name: String,
    /// The name as it stands in SQL.
    pub(super) quoted: String,
    pub(super) owner: String,
}

/// The names of a table in reports. Both begin with the database, unless it is the default one.
#[derive(Clone)]
pub(super) struct TableName {
    /// It leaves out the schema `public`, as in `account` or `shop.account`.
    pub(super) usual: String,
    pub(super) full: String,
}

impl TableName {
    pub(super) fn new(database: &str, schema: &str, table: &str) -> TableName {
        let prefix = match database {
            DEFAULT_DATABASE => String::new(),
            other => format!("{other}."),
        };

        let full = format!("{prefix}{schema}.{table}");
        let usual = match schema {
            "public" => format!("{prefix}{table}"),
            _ => full.clone(),
        };
        TableName { usual, full }
    }

    /// Returns the names by which a pattern selects the definitions of this table.
    pub(super) fn schema_aliases(self) -> Vec<String> {
        vec![self.usual, self.full, "schema".to_owned()]
    }
}

pub(super) async fn databases(own: &Pool) -> ContentsResult<Vec<Database>> {
    let database = |[name, quoted, owner]: [String; 3]| Database {
        name,
        quoted,
        owner,
    };
    Ok(rows(own, DATABASES)
        .await?
        .into_iter()
        .map(database)
        .collect())
}

/// Returns when no session is left in the user's databases.
pub(super) async fn await_sessions(own: &Pool) -> ContentsResult<()> {
    let began = Instant::now();

    loop {
        let action = if began.elapsed() < SESSION_TIMEOUT {
            "1"
        } else {
            "pg_terminate_backend(pid)"
        };
        if !finds_rows(own, &format!("select {action} {OTHER_SESSIONS}")).await? {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Runs a query that has `N` columns.
pub(super) async fn rows<const N: usize>(
    pool: &Pool,
    sql: &str,
) -> ContentsResult<Vec<[String; N]>> {
    let rows = run(pool, sql).await?;
    let to_array = |row: Vec<String>| row.try_into().expect("the query has these columns");
    Ok(rows.into_iter().map(to_array).collect())
}

/// Returns all cells as one text. That is the value of a query that has only one.
pub(super) async fn text(pool: &Pool, sql: &str) -> ContentsResult<String> {
    Ok(run(pool, sql).await?.concat().concat())
}

pub(super) async fn finds_rows(pool: &Pool, sql: &str) -> ContentsResult<bool> {
    Ok(!run(pool, sql).await?.is_empty())
}

pub(super) async fn run(pool: &Pool, sql: &str) -> ContentsResult<Vec<Vec<String>>> {
    let rows = pool.query(sql, &[]).await.map_err(RequestError::from)?;
    let cells = |row: Vec<Option<String>>| row.into_iter().map(Option::unwrap_or_default).collect();
    Ok(rows.into_iter().map(cells).collect())
}
