//! The contents of a PostgreSQL server, for a crash test.
//!
//! `start` restores the databases, `tables` reads their rows, and `schema` their definitions. The queries in this file
//! watch and steer the sessions of the command under test. Our own sessions have the `application_name` `cluster`.

use std::any::Any;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tokio::sync::OnceCell;
use tokio::time::sleep;

use super::catalog::{
    OTHER_SESSIONS, OWN_DATABASE, POLL_INTERVAL, await_sessions, databases, finds_rows, rows, run,
    text,
};
use super::connection::{Pool, Server};
use super::messages::TRUE;
use super::schema::{self, Fact, Schema};
use super::start::{Start, shared_objects};
use super::{dump, tables};
use crate::base::task::{LocalBoxFuture, boxed_local};
use crate::client::data::RequestError;
use crate::external::stores::contents::{
    Contents, ContentsResult, Saved, Size, Table, TableKind, Wanted, Work,
};

const START_TIMEOUT: Duration = Duration::from_secs(60);
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// Leaves a gap of 1,000 to 28,600 values in each ascending sequence. The size depends on the sequence, so that an id
/// tells from which one it comes: the sequence's OID selects one of 277 sizes, which are 100 apart.
///
/// Skips a sequence whose maximum is within 30,000 steps of zero, because the largest gap would about use it up. This
/// test does not look at the values that a sequence has already given.
const ADVANCE_SEQUENCES: [&str; 3] = [
    "select setval(seqrelid, nextval(seqrelid) + (1000 + seqrelid::bigint % 277 * 100) * seqincrement) \
     from pg_sequence where seqincrement > 0 and seqmax / seqincrement > 30000",
    // A trigger does the same for the sequences that the command creates. No tool lists `pg_catalog`.
    "create function pg_catalog.cluster_advance() returns event_trigger language plpgsql as $$ \
     begin \
         perform setval(seqrelid, seqstart + (1000 + seqrelid::bigint % 277 * 100) * seqincrement) \
         from pg_event_trigger_ddl_commands(), pg_sequence \
         where seqrelid = objid and command_tag = 'CREATE SEQUENCE' \
             and seqincrement > 0 and seqmax / seqincrement > 30000; \
     end $$",
    "create event trigger cluster_advance on ddl_command_end \
     execute function pg_catalog.cluster_advance()",
];

/// A statement with `CONCURRENTLY` commits its first step, and then waits for older snapshots, or for the readers of
/// its table. So this takes a snapshot, and a read lock on each table of the user, whose ids begin at 16384.
///
/// `r` and `p` are plain and partitioned tables, and `t` is temporary. The loop skips a table that it cannot lock at
/// once.
const OBSTRUCT: [&str; 2] = [
    "begin isolation level repeatable read",
    "do $$ declare it regclass; begin \
         for it in \
             select oid from pg_class where oid >= 16384 and relkind in ('r', 'p') and relpersistence <> 't' \
         loop \
             begin \
                 execute format('lock table only %s in access share mode nowait', it); \
             exception when others then null; \
             end; \
         end loop; \
     end $$",
];

/// Returns the fields of [`Work`] for each session of the command that has been in one of these states for over 0.1 s:
///
/// - Its transaction has written, and so has a `backend_xid`. The kind is a time, so each statement is new work.
/// - It runs a statement, and has not written. The kind is the text without digits, because the polls of a worker write
///   nothing, and differ at most in their numbers.
///
/// A session that waits for a lock does no work. The crash test asks for it separately.
/// For a session in neither state, the last `case` is null, which fails the comparison.
const WORK: &str = "select \
        case when backend_xid is null then regexp_replace(query, '\\d', '', 'g') else query_start::text end, \
        query_start, \
        state = 'active' \
    from pg_stat_activity \
    where backend_type = 'client backend' and application_name <> 'cluster' \
        and wait_event_type is distinct from 'Lock' \
        and clock_timestamp() - case \
            when backend_xid is not null then xact_start \
            when state = 'active' then query_start \
        end > '0.1 s'";

/// Names the data of a database that `tables.sql` does not list.
const UNREAD_KINDS: &str = "select 'large objects' where exists (select from pg_largeobject_metadata) \
    union select 'foreign tables' from pg_class where relkind = 'f' \
    union select 'tables of extensions' from pg_class join pg_depend \
        on (classid, objid, deptype) = ('pg_class'::regclass, pg_class.oid, 'e') where relkind in ('r', 'p', 'm')";

/// Changes with most changes of the schema, and takes no lock on a table.
const SCHEMA_FINGERPRINT: &str = "select count(*), max(xmin::text::bigint), \
    (select count(*) from pg_proc), (select count(*) from pg_constraint) \
    from pg_class where relpersistence <> 't'";

/// The first `restore` sets `start` and creates our own database. Before that, only `address`, `save` and
/// `end_sessions` work.
pub(crate) struct Postgres {
    address: SocketAddr,
    server: Server,
    /// Connects to [`OWN_DATABASE`], which exists once `start` is set.
    own: Pool,
    start: OnceCell<Start>,
}

/// What queries return of all databases. The rest of the schema comes from a dump.
#[derive(Default)]
struct Queried {
    tables: Vec<Table>,
    facts: Vec<Fact>,
}

impl Postgres {
    /// Waits until the server behind the proxy's port `front` answers, and asks for its own port.
    pub(crate) async fn open(
        front: SocketAddr,
        password: Option<&str>,
    ) -> ContentsResult<Postgres> {
        let pool = Pool::new(Server::at(&front.to_string(), password));
        let began = Instant::now();
        let port = loop {
            match text(&pool, "show port").await {
                Err(_) if began.elapsed() < START_TIMEOUT => sleep(5 * POLL_INTERVAL).await,
                port => break port?,
            }
        };

        let address = SocketAddr::new(front.ip(), port.parse().unwrap_or(front.port()));
        let server = Server::at(&address.to_string(), password);
        Ok(Postgres {
            address,
            own: Pool::of_database(server.clone(), OWN_DATABASE),
            server,
            start: OnceCell::new(),
        })
    }

    fn pool(&self, database: &str) -> Pool {
        Pool::of_database(self.server.clone(), database)
    }

    async fn query_databases(&self, wanted: Wanted<'_>) -> ContentsResult<Queried> {
        let mut queried = Queried::default();
        let mut size = Size::default();

        for database in databases(&self.own).await? {
            let pool = self.pool(&database.name);
            let tables = tables::read(&pool, &database.name, wanted, &mut size).await?;
            let facts = schema::read_facts(&pool, &database.name).await?;

            queried.tables.extend(tables);
            queried.facts.extend(facts);
        }
        Ok(queried)
    }
}

impl Contents for Postgres {
    fn address(&self) -> SocketAddr {
        self.address
    }

    /// Shuts the server down. After a copy of a running one, the recovery would empty the unlogged tables.
    fn save<'a>(&'a self, directory: &'a Path) -> LocalBoxFuture<'a, ContentsResult<Saved>> {
        boxed_local(async move {
            shut_down(&directory.join("data/postmaster.pid")).await?;
            Ok(Saved::Directory)
        })
    }

    fn can_restore(&self) -> LocalBoxFuture<'_, ContentsResult<bool>> {
        boxed_local(async move {
            let now = shared_objects(&self.own).await?;
            Ok(self.start.get().is_some_and(|start| start.can_undo(&now)))
        })
    }

    fn restore<'a>(&'a self, _: &'a Saved) -> LocalBoxFuture<'a, ContentsResult<()>> {
        boxed_local(async move {
            let keep = || Start::keep(self.server.clone(), &self.own);
            let start = self.start.get_or_try_init(keep).await?;
            start.restore(&self.own).await
        })
    }

    /// The snapshot changes when a transaction ends that has written.
    fn version(&self) -> LocalBoxFuture<'_, ContentsResult<String>> {
        boxed_local(async move { text(&self.own, "select txid_current_snapshot()").await })
    }

    fn end_sessions(&self) -> LocalBoxFuture<'_, ContentsResult<()>> {
        boxed_local(async move {
            // Before the first restore, `own` has no database. That restore waits for the sessions itself.
            if self.start.initialized() {
                await_sessions(&self.own).await?;
            }
            Ok(())
        })
    }

    fn has_session_waiting_for_lock(
        &self,
        age: Duration,
    ) -> LocalBoxFuture<'_, ContentsResult<bool>> {
        boxed_local(async move {
            // `&&` is true if two arrays overlap.
            let waiting = format!(
                "select 1 {OTHER_SESSIONS} \
                 and wait_event_type = 'Lock' and application_name <> 'cluster' \
                 and pg_blocking_pids(pid) && array(select pid from pg_stat_activity \
                 where backend_start <= clock_timestamp() - interval '{} ms')",
                age.as_millis()
            );
            finds_rows(&self.own, &waiting).await
        })
    }

    fn advance_sequences(&self) -> LocalBoxFuture<'_, ContentsResult<()>> {
        boxed_local(async move {
            for database in databases(&self.own).await? {
                let pool = self.pool(&database.name);
                for statement in ADVANCE_SEQUENCES {
                    run(&pool, statement).await?;
                }
            }
            Ok(())
        })
    }

    fn work(&self) -> LocalBoxFuture<'_, ContentsResult<Vec<Work>>> {
        boxed_local(async move {
            let work = |[kind, began, is_active]: [String; 3]| Work {
                kind,
                began,
                is_running: is_active == TRUE,
            };
            Ok(rows(&self.own, WORK).await?.into_iter().map(work).collect())
        })
    }

    fn obstruct(&self) -> LocalBoxFuture<'_, ContentsResult<Box<dyn Any>>> {
        boxed_local(async move {
            let mut pools = Vec::new();
            for database in databases(&self.own).await? {
                // A pool without other users keeps its one connection, and so the transaction.
                let pool = self.pool(&database.name);
                for statement in OBSTRUCT {
                    run(&pool, statement).await?;
                }
                pools.push(pool);
            }
            Ok(Box::new(pools) as Box<dyn Any>)
        })
    }

    fn cancel_obstructed(&self) -> LocalBoxFuture<'_, ContentsResult<bool>> {
        boxed_local(async move {
            // Selects the sessions that wait for the end of a transaction of ours. `&&` is true if two arrays overlap.
            let cancel = format!(
                "select pg_cancel_backend(pid) {OTHER_SESSIONS} and wait_event = 'virtualxid' \
                 and pg_blocking_pids(pid) && \
                 array(select pid from pg_stat_activity where application_name = 'cluster')"
            );
            finds_rows(&self.own, &cancel).await
        })
    }

    fn read<'a>(&'a self, wanted: Wanted<'a>) -> LocalBoxFuture<'a, ContentsResult<Vec<Table>>> {
        boxed_local(async move {
            let start = self.start.get().expect("a restore comes first");
            let (dump, Queried { mut tables, facts }) = tokio::try_join!(
                dump::run(
                    &start.programs,
                    self.address,
                    self.server.password.as_deref()
                ),
                self.query_databases(wanted)
            )?;

            let mut schema = Schema::of_dump(&dump);
            for fact in facts {
                schema.add_fact(fact);
            }

            tables.extend(schema.into_tables().filter(wanted));
            Ok(tables)
        })
    }

    fn unread_kinds(&self) -> LocalBoxFuture<'_, ContentsResult<Vec<String>>> {
        boxed_local(async move {
            let mut kinds = Vec::new();
            for database in databases(&self.own).await? {
                let found = rows::<1>(&self.pool(&database.name), UNREAD_KINDS).await?;
                kinds.extend(found.into_iter().flatten());
            }
            Ok(kinds)
        })
    }

    /// A dump would wait for the locks of the command, so a fingerprint stands in for the schema.
    fn glance<'a>(&'a self, wanted: Wanted<'a>) -> LocalBoxFuture<'a, ContentsResult<Vec<Table>>> {
        boxed_local(async move {
            let mut tables = Vec::new();
            let mut size = Size::default();
            let mut schema = Table::new(TableKind::Schema, "schema".to_owned(), &["sign"]);

            for database in databases(&self.own).await? {
                let pool = self.pool(&database.name);
                tables.extend(tables::read(&pool, &database.name, wanted, &mut size).await?);

                let fingerprint = run(&pool, SCHEMA_FINGERPRINT).await?.concat();
                schema.rows.push([fingerprint.join(" ")]);
            }

            if wanted(&schema) {
                tables.push(schema);
            }
            Ok(tables)
        })
    }
}

/// Asks for a fast shutdown. The server removes its `pid_file` at the end.
async fn shut_down(pid_file: &Path) -> ContentsResult<()> {
    let began = Instant::now();
    let is_asked = read_pid(pid_file).is_some_and(|pid| kill_process(pid, Signal::INT).is_ok());

    while pid_file.exists() {
        if !is_asked || began.elapsed() > STOP_TIMEOUT {
            return Err(RequestError::Unavailable("it does not shut down".to_owned()).into());
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

fn read_pid(pid_file: &Path) -> Option<Pid> {
    let text = std::fs::read_to_string(pid_file).ok()?;
    Pid::from_raw(text.lines().next()?.parse().ok()?)
}
