//! The contents of a PostgreSQL server.
//!
//! The first restore renames each database. From then on, a restore drops the databases of the last run, and copies the
//! renamed ones under their old names. Our own session stays in a further database, because a database with a session
//! can be neither copied nor dropped.

use std::any::Any;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;
use tokio::sync::OnceCell;
use tokio::time::sleep;

use crate::base::order::CollectMap;
use crate::base::task::{LocalBoxFuture, boxed_local};
use crate::client::data::RequestError;
use crate::external::stores::contents::{
    Column, Contents, ContentsResult, MAX_ROWS, NULL, Reference, Saved, Size, Table, TableKind,
    Wanted, Work,
};
use crate::external::stores::postgres::connection::Pool;
use crate::external::stores::postgres::schema::{self, Schema};

const POLL_INTERVAL: Duration = Duration::from_millis(2);
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The server finishes the statement of a dead client. After this time, we end it.
const SESSION_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) const OWN_DATABASE: &str = "cluster_own";
const DATABASES: &str = "select datname, quote_ident(datname), datdba::regrole::text from pg_database \
    where not datistemplate and datname !~ '^cluster_(own|start_)' order by 1";
const OTHER_SESSIONS: &str =
    "from pg_stat_activity where backend_type = 'client backend' and datname <> 'cluster_own'";

/// Lists what belongs to no database, and so outlasts a restore.
const SHARED_OBJECTS: &str = "select it::text from pg_authid it union all select it::text from pg_auth_members it \
    union all select it::text from pg_db_role_setting it where setdatabase = 0 union all select gid from pg_prepared_xacts \
    union all select slot_name from pg_replication_slots union all select spcname from pg_tablespace order by 1";

/// Each sequence gets another gap, so that an id tells from which one it comes. The second and third statement also
/// reach the sequences that the command creates. No tool lists `pg_catalog`.
const ADVANCE_SEQUENCES: [&str; 3] = [
    "select setval(seqrelid, nextval(seqrelid) + (1000 + seqrelid::bigint % 277 * 100) * seqincrement) from pg_sequence \
     where seqincrement > 0 and seqmax / seqincrement > 30000",
    "create function pg_catalog.cluster_advance() returns event_trigger language plpgsql as $$ begin \
     perform setval(seqrelid, seqstart + (1000 + seqrelid::bigint % 277 * 100) * seqincrement) from pg_event_trigger_ddl_commands(), pg_sequence \
     where seqrelid = objid and command_tag = 'CREATE SEQUENCE' and seqincrement > 0 and seqmax / seqincrement > 30000; end $$",
    "create event trigger cluster_advance on ddl_command_end execute function pg_catalog.cluster_advance()",
];

/// A statement with `CONCURRENTLY` commits its first step, and then waits for older snapshots, or for those who read
/// its table.
const OBSTRUCT: [&str; 2] = [
    "begin isolation level repeatable read",
    "do $$ declare it regclass; begin for it in select oid from pg_class where oid >= 16384 and relkind in ('r', 'p') and relpersistence <> 't' \
     loop begin execute format('lock table only %s in access share mode nowait', it); exception when others then null; end; end loop; end $$",
];

/// The polls of a worker write nothing, and differ at most in their numbers.
const WORK: &str = "select case when backend_xid is null then regexp_replace(query, '\\d', '', 'g') else query_start::text end, \
    query_start, state = 'active' from pg_stat_activity \
    where backend_type = 'client backend' and application_name <> 'cluster' and wait_event_type is distinct from 'Lock' \
    and clock_timestamp() - case when backend_xid is not null then xact_start when state = 'active' then query_start end > '0.1 s'";

/// Changes with most changes of the schema, and takes no lock on a table.
const SIGN_OF_SCHEMA: &str = "select count(*), max(xmin::text::bigint), (select count(*) from pg_proc), (select count(*) from pg_constraint) \
    from pg_class where relpersistence <> 't'";

pub(crate) struct Postgres {
    address: SocketAddr,
    own: Pool,
    start: OnceCell<Start>,
}

struct Start {
    /// The statements that bring the databases back.
    statements: Vec<String>,
    shared_objects: String,
    /// The directory of the server's programs.
    programs: PathBuf,
}

/// A row of `tables.sql`.
#[derive(Deserialize)]
struct Listed {
    id: u32,
    schema: String,
    name: String,
    /// What follows `FROM`; null if the table is known to be empty.
    source: Option<String>,
    changed: bool,
    /// The number, the name, and whether a sequence fills it.
    columns: Vec<(i16, String, bool)>,
    /// The own columns, the id of the other table, and its columns.
    references: Vec<(Vec<i16>, u32, Vec<i16>)>,
}

async fn rows(pool: &Pool, sql: &str) -> ContentsResult<Vec<Vec<String>>> {
    let rows = pool.query(sql, &[]).await.map_err(RequestError::from)?;
    let cells = |row: Vec<Option<String>>| row.into_iter().map(Option::unwrap_or_default).collect();
    Ok(rows.into_iter().map(cells).collect())
}

async fn value(pool: &Pool, sql: &str) -> ContentsResult<String> {
    Ok(rows(pool, sql).await?.concat().concat())
}

/// Returns the usual name of a table, and its full one.
pub(super) fn names(database: &str, schema: &str, table: &str) -> (String, String) {
    let prefix = if database == "postgres" {
        String::new()
    } else {
        format!("{database}.")
    };
    let full = format!("{prefix}{schema}.{table}");
    (
        if schema == "public" {
            format!("{prefix}{table}")
        } else {
            full.clone()
        },
        full,
    )
}

impl Postgres {
    pub(crate) async fn open(front: SocketAddr) -> ContentsResult<Postgres> {
        let (pool, began) = (Pool::new(front.to_string()), Instant::now());
        let port = loop {
            match value(&pool, "show port").await {
                Err(_) if began.elapsed() < START_TIMEOUT => sleep(5 * POLL_INTERVAL).await,
                port => break port?,
            }
        };
        let address = SocketAddr::new(front.ip(), port.parse().unwrap_or(front.port()));
        Ok(Postgres {
            address,
            own: Pool::of_database(address.to_string(), OWN_DATABASE),
            start: OnceCell::new(),
        })
    }

    fn pool(&self, database: &str) -> Pool {
        Pool::of_database(self.address.to_string(), database)
    }

    async fn keep_start(&self) -> ContentsResult<Start> {
        let first = self.pool("template1");
        // The default of version 15 writes each page to the log, which takes longer.
        let is_new = value(
            &first,
            "select current_setting('server_version_num')::int >= 150000",
        )
        .await?;
        let strategy = if is_new == "t" {
            "strategy file_copy"
        } else {
            ""
        };
        rows(
            &first,
            &format!("create database {OWN_DATABASE} template template0 {strategy}"),
        )
        .await?;
        drop(first);
        self.await_sessions().await?;
        let mut statements = Vec::new();
        for (number, row) in rows(&self.own, DATABASES).await?.iter().enumerate() {
            let (name, owner, start) = (&row[1], &row[2], format!("cluster_start_{number}"));
            rows(
                &self.own,
                &format!("alter database {name} rename to {start}"),
            )
            .await?;
            statements.push(format!(
                "create database {name} template {start} owner {owner} {strategy}"
            ));
            // A copy lacks the rights on the database, and its settings. The new database has the highest id.
            statements.push(format!(
                "update pg_database new set datacl = old.datacl from pg_database old \
                 where old.datname = '{start}' and old.datacl is not null and new.oid = (select max(oid) from pg_database)"
            ));
            statements.push(format!(
                "insert into pg_db_role_setting select (select max(oid) from pg_database), setrole, setconfig \
                 from pg_db_role_setting, pg_database where setdatabase = oid and datname = '{start}'"
            ));
        }
        let shared_objects = value(&self.own, SHARED_OBJECTS).await?;
        Ok(Start {
            statements,
            shared_objects,
            programs: value(
                &self.own,
                "select setting from pg_config where name = 'BINDIR'",
            )
            .await?
            .into(),
        })
    }

    async fn await_sessions(&self) -> ContentsResult<()> {
        let began = Instant::now();
        loop {
            let what = if began.elapsed() < SESSION_TIMEOUT {
                "1"
            } else {
                "pg_terminate_backend(pid)"
            };
            if rows(&self.own, &format!("select {what} {OTHER_SESSIONS}"))
                .await?
                .is_empty()
            {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

impl Contents for Postgres {
    fn address(&self) -> SocketAddr {
        self.address
    }

    /// After a copy of a running server, the recovery would empty the unlogged tables.
    fn save<'a>(&'a self, directory: &'a Path) -> LocalBoxFuture<'a, ContentsResult<Saved>> {
        boxed_local(async move {
            let (file, began) = (directory.join("data/postmaster.pid"), Instant::now());
            let text = std::fs::read_to_string(&file).unwrap_or_default();
            let pid = text
                .lines()
                .next()
                .and_then(|it| Pid::from_raw(it.parse().ok()?));
            let is_asked = pid.is_some_and(|pid| kill_process(pid, Signal::INT).is_ok());
            while file.exists() {
                if !is_asked || began.elapsed() > START_TIMEOUT {
                    return Err(
                        RequestError::Unavailable("it does not shut down".to_owned()).into(),
                    );
                }
                sleep(POLL_INTERVAL).await;
            }
            Ok(Saved::Directory)
        })
    }

    fn can_restore(&self) -> LocalBoxFuture<'_, ContentsResult<bool>> {
        boxed_local(async move {
            let now = value(&self.own, SHARED_OBJECTS).await?;
            Ok(self.start.get().is_some_and(|it| it.shared_objects == now))
        })
    }

    fn restore<'a>(&'a self, _: &'a Saved) -> LocalBoxFuture<'a, ContentsResult<()>> {
        boxed_local(async move {
            let start = self.start.get_or_try_init(|| self.keep_start()).await?;
            for row in rows(&self.own, DATABASES).await? {
                rows(&self.own, &format!("drop database {}", row[1])).await?;
            }
            for statement in &start.statements {
                rows(&self.own, statement).await?;
            }
            Ok(())
        })
    }

    /// The snapshot changes when a transaction ends that has written.
    fn version(&self) -> LocalBoxFuture<'_, ContentsResult<String>> {
        boxed_local(async move { value(&self.own, "select txid_current_snapshot()").await })
    }

    fn end_sessions(&self) -> LocalBoxFuture<'_, ContentsResult<()>> {
        boxed_local(async move {
            match self.start.initialized() {
                true => self.await_sessions().await,
                false => Ok(()),
            }
        })
    }

    fn has_session_waiting_for_lock(&self) -> LocalBoxFuture<'_, ContentsResult<bool>> {
        boxed_local(async move {
            let waiting = format!(
                "select 1 {OTHER_SESSIONS} and wait_event_type = 'Lock' and application_name <> 'cluster'"
            );
            Ok(!rows(&self.own, &waiting).await?.is_empty())
        })
    }

    fn advance_sequences(&self) -> LocalBoxFuture<'_, ContentsResult<()>> {
        boxed_local(async move {
            for database in rows(&self.own, DATABASES).await? {
                let pool = self.pool(&database[0]);
                for statement in ADVANCE_SEQUENCES {
                    rows(&pool, statement).await?;
                }
            }
            Ok(())
        })
    }

    fn work(&self) -> LocalBoxFuture<'_, ContentsResult<Vec<Work>>> {
        boxed_local(async move {
            let work = |row: Vec<String>| Work {
                is_running: row[2] == "t",
                began: row[1].clone(),
                kind: row[0].clone(),
            };
            Ok(rows(&self.own, WORK).await?.into_iter().map(work).collect())
        })
    }

    fn obstruct(&self) -> LocalBoxFuture<'_, ContentsResult<Box<dyn Any>>> {
        boxed_local(async move {
            let mut pools = Vec::new();
            for database in rows(&self.own, DATABASES).await? {
                // A pool without other users keeps its one connection, and so the transaction.
                let pool = self.pool(&database[0]);
                for statement in OBSTRUCT {
                    rows(&pool, statement).await?;
                }
                pools.push(pool);
            }
            Ok(Box::new(pools) as Box<dyn Any>)
        })
    }

    fn cancel_obstructed(&self) -> LocalBoxFuture<'_, ContentsResult<bool>> {
        boxed_local(async move {
            let cancel = format!(
                "select pg_cancel_backend(pid) {OTHER_SESSIONS} and wait_event = 'virtualxid' \
             and pg_blocking_pids(pid) && array(select pid from pg_stat_activity where application_name = 'cluster')"
            );
            Ok(!rows(&self.own, &cancel).await?.is_empty())
        })
    }

    fn read<'a>(&'a self, wanted: Wanted<'a>) -> LocalBoxFuture<'a, ContentsResult<Vec<Table>>> {
        boxed_local(async move {
            let programs = &self.start.get().expect("a restore comes first").programs;
            let reading = async {
                let (mut tables, mut size, mut facts) = (Vec::new(), Size::default(), Vec::new());
                for database in rows(&self.own, DATABASES).await? {
                    let pool = self.pool(&database[0]);
                    tables.extend(read_tables(&pool, &database[0], wanted, &mut size).await?);
                    facts.push((database[0].clone(), read_facts(&pool).await?));
                }
                Ok((tables, facts))
            };
            let (dump, (mut tables, facts)) =
                tokio::try_join!(schema::dump(programs, self.address), reading)?;
            let mut schema = Schema::read(&dump);
            for (database, facts) in facts {
                for (row, is_of_sequence) in facts {
                    if is_of_sequence {
                        // A table of its own hides nothing else if gaps in the sequences make it vary.
                        let (usual, full) = names(&database, &row[0], &row[1]);
                        let mut table = Table::new(
                            TableKind::Schema,
                            format!("sequence of {usual}"),
                            &["object", "state"],
                        );
                        table.aliases = vec![usual, full, "schema".to_owned()];
                        table.rows.push([
                            &row[2],
                            "behind its column, so an insert can get an id that is taken",
                        ]);
                        tables.extend(Some(table).filter(wanted));
                    } else {
                        let table = (!row[1].is_empty()).then_some((&*row[0], &*row[1]));
                        schema.add(&database, table, &row[2], &row[3]);
                    }
                }
            }
            tables.extend(schema.tables().filter(wanted));
            Ok(tables)
        })
    }

    fn glance<'a>(&'a self, wanted: Wanted<'a>) -> LocalBoxFuture<'a, ContentsResult<Vec<Table>>> {
        boxed_local(async move {
            let (mut tables, mut size) = (Vec::new(), Size::default());
            let mut schema = Table::new(TableKind::Schema, "schema".to_owned(), &["sign"]);
            for database in rows(&self.own, DATABASES).await? {
                let pool = self.pool(&database[0]);
                tables.extend(read_tables(&pool, &database[0], wanted, &mut size).await?);
                schema
                    .rows
                    .push([rows(&pool, SIGN_OF_SCHEMA).await?.concat().join(" ")]);
            }
            tables.extend(Some(schema).filter(wanted));
            Ok(tables)
        })
    }
}

async fn read_tables(
    pool: &Pool,
    database: &str,
    wanted: Wanted<'_>,
    size: &mut Size,
) -> ContentsResult<Vec<Table>> {
    let listed = rows(pool, include_str!("tables.sql")).await?.concat();
    let parse = |json: &String| serde_json::from_str(json).expect("tables.sql gives this form");
    let listed = listed
        .iter()
        .map(parse)
        .map(|it: Listed| (it.id, it))
        .collect_map();
    let mut tables = Vec::new();
    for one in listed.values() {
        let mut table = one.describe(database, &listed);
        if wanted(&table) {
            one.read_rows(pool, &mut table, size).await?;
            tables.push(table);
        }
    }
    Ok(tables)
}

/// Returns the rows of `schema.sql` that show a fault, each with whether it is about a sequence.
async fn read_facts(pool: &Pool) -> ContentsResult<Vec<(Vec<String>, bool)>> {
    let mut facts = Vec::new();
    for row in rows(pool, include_str!("schema.sql")).await? {
        let is_of_sequence = !row[4].is_empty();
        if !is_of_sequence || !rows(pool, &row[4]).await?.is_empty() {
            facts.push((row, is_of_sequence));
        }
    }
    Ok(facts)
}

impl Listed {
    fn positions(&self, numbers: &[i16]) -> Option<Vec<usize>> {
        let position = |number: &i16| self.columns.iter().position(|it| it.0 == *number);
        numbers.iter().map(position).collect()
    }

    fn describe(&self, database: &str, all: &BTreeMap<u32, Listed>) -> Table {
        let reference = |(columns, id, targets): &(Vec<i16>, u32, Vec<i16>)| {
            let other = all.get(id)?;
            Some(Reference {
                columns: self.positions(columns)?,
                table: names(database, &other.schema, &other.name).0,
                targets: other.positions(targets)?,
            })
        };
        let columns = self.columns.iter().cloned();
        let (name, full) = names(database, &self.schema, &self.name);
        Table {
            aliases: vec![full, self.name.clone()],
            columns: columns
                .map(|(_, name, is_serial)| Column { name, is_serial })
                .collect(),
            references: self.references.iter().filter_map(reference).collect(),
            has_only_grown: !self.changed,
            ..Table::new(TableKind::Table, name, &[""; 0])
        }
    }

    async fn read_rows(
        &self,
        pool: &Pool,
        table: &mut Table,
        size: &mut Size,
    ) -> ContentsResult<()> {
        let Some(source) = &self.source else {
            return Ok(());
        };
        let sql = format!("select * from {source} limit {}", MAX_ROWS + 1);
        let mut take = |row: Vec<Option<String>>| {
            let bytes = row.iter().flatten().map(String::len).sum();
            if size.add(1, bytes).is_ok() {
                table
                    .rows
                    .push(row.iter().map(|cell| cell.as_deref().unwrap_or(NULL)));
            }
        };
        pool.for_each_row(&sql, &[], &mut take)
            .await
            .map_err(RequestError::from)?;
        size.add(0, 0)
    }
}
