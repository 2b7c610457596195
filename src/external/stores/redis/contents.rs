//! The contents of a Redis server, for a crash test.
//!
//! Saving takes a `DUMP` of each key, and a restore flushes the server and replays them. For a comparison, `keyspace`
//! lists the keys, and `tables` turns their values into tables.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use redis::{Cmd, Value as Reply, cmd};

use super::command::{command, read_value};
use super::connection::{Connection, Pool};
use super::keyspace::{BATCH, ListedKey, databases, joined_text, select, send_all, texts, words};
use super::tables;
use crate::base::task::{LocalBoxFuture, boxed_local};
use crate::external::stores::contents::{
    Contents, ContentsResult, Counter, Saved, Size, Table, Wanted,
};

/// How far [`Contents::advance_counter`] advances a key.
const COUNTER_GAP: u32 = 1000;

pub(crate) struct Redis {
    address: SocketAddr,
    /// Its connections stay in database 0, because one that gets a `SELECT` is never released.
    pool: Pool,
}

/// The commands that bring the data back. A key that expires gets the time that it had left.
#[derive(Default)]
pub(crate) struct Dump(Vec<Cmd>);

impl Redis {
    /// Asks the server behind the proxy's port `front` for its own port.
    pub(crate) async fn open(front: SocketAddr) -> ContentsResult<Redis> {
        // Saving would reset the count of changes, which serves as the version.
        let commands = [
            command("CONFIG", ("SET", "save", "")),
            command("CONFIG", ("SET", "appendonly", "no")),
            command("CONFIG", ("GET", "port")),
        ];
        let [.., setting] = Pool::new(front.to_string()).send(commands).await?;

        let port = texts(setting).pop().and_then(|port| port.parse().ok());
        let address = SocketAddr::new(front.ip(), port.unwrap_or(front.port()));
        let pool = Pool::new(address.to_string());
        Ok(Redis { address, pool })
    }
}

impl Contents for Redis {
    fn address(&self) -> SocketAddr {
        self.address
    }

    fn save<'a>(&'a self, _: &'a Path) -> LocalBoxFuture<'a, ContentsResult<Saved>> {
        boxed_local(async move {
            let connection = &mut self.pool.take().await?;
            let mut commands = Vec::new();

            // Versions before 7 have no functions, and answer with an error.
            let [functions] = connection.send([command("FUNCTION", "DUMP")]).await?;
            if let Reply::BulkString(functions) = functions {
                commands.push(command("FUNCTION", ("RESTORE", functions, "FLUSH")));
            }

            for database in databases(connection).await? {
                commands.extend(dump_database(connection, &database).await?);
            }
            Ok(Saved::Keys(Dump(commands).into()))
        })
    }

    fn restore<'a>(&'a self, saved: &'a Saved) -> LocalBoxFuture<'a, ContentsResult<()>> {
        boxed_local(async move {
            let connection = &mut self.pool.take().await?;

            // Versions before 7 answer with an error.
            connection.send([command("FUNCTION", "FLUSH")]).await?;
            // A client sends other requests if the server knows its scripts.
            send_all(connection, &[cmd("FLUSHALL"), command("SCRIPT", "FLUSH")]).await?;

            if let Saved::Keys(dump) = saved {
                send_all(connection, &dump.0).await?;
            }
            Ok(())
        })
    }

    fn version(&self) -> LocalBoxFuture<'_, ContentsResult<String>> {
        boxed_local(async move {
            let [info] = self.pool.send([command("INFO", "persistence")]).await?;
            let info = joined_text(info);

            let mut lines = info.lines();
            let changes = lines.find(|line| line.starts_with("rdb_changes_since_last_save"));
            Ok(changes.unwrap_or_default().to_owned())
        })
    }

    fn end_sessions(&self) -> LocalBoxFuture<'_, ContentsResult<()>> {
        boxed_local(async move {
            let kill = command("CLIENT", ("KILL", "TYPE", "normal"));
            self.pool.send([kill]).await?;
            Ok(())
        })
    }

    fn counters(&self) -> LocalBoxFuture<'_, ContentsResult<BTreeMap<Counter, i64>>> {
        boxed_local(async move {
            let connection = &mut self.pool.take().await?;

            let mut counters = BTreeMap::new();
            for database in databases(connection).await? {
                counters.extend(counters_of(connection, &database).await?);
            }
            Ok(counters)
        })
    }

    fn advance_counter<'a>(
        &'a self,
        counter: &'a Counter,
    ) -> LocalBoxFuture<'a, ContentsResult<()>> {
        boxed_local(async move {
            let advance = match &counter.field {
                Some(field) => command("HINCRBY", (&counter.key, field, COUNTER_GAP)),
                None => command("INCRBY", (&counter.key, COUNTER_GAP)),
            };

            let connection = &mut self.pool.take().await?;
            send_all(connection, &[command("SELECT", &counter.database), advance]).await?;
            Ok(())
        })
    }

    fn unread_kinds(&self) -> LocalBoxFuture<'_, ContentsResult<Vec<String>>> {
        boxed_local(async move {
            // Versions before 7 answer with an error, which has no words.
            let [functions] = self.pool.send([command("FUNCTION", "LIST")]).await?;

            let has_functions = !words(functions).is_empty();
            Ok(Vec::from_iter(
                has_functions.then(|| "functions of Redis".to_owned()),
            ))
        })
    }

    fn read<'a>(&'a self, wanted: Wanted<'a>) -> LocalBoxFuture<'a, ContentsResult<Vec<Table>>> {
        boxed_local(async move {
            let mut reader = Reader {
                connection: self.pool.take().await?,
                wanted,
                tables: Vec::new(),
                size: Size::default(),
            };

            for database in databases(&mut reader.connection).await? {
                reader.read_database(&database).await?;
            }
            Ok(reader.tables)
        })
    }
}

async fn counters_of(
    connection: &mut Connection,
    database: &str,
) -> ContentsResult<Vec<(Counter, i64)>> {
    let keys = select(connection, database).await?;

    // The command for the wrong type of key gets an error, which has no words.
    let mut counters = Vec::new();
    for batch in keys.chunks(BATCH) {
        let ask_all = |name| Vec::from_iter(batch.iter().map(|key| command(name, &key.name)));
        let strings = connection.send_all(&ask_all("GET")).await?;
        let hashes = connection.send_all(&ask_all("HGETALL")).await?;

        for ((key, string), hash) in batch.iter().zip(strings).zip(hashes) {
            let counter = |field: Option<&Vec<u8>>, value: &[u8]| {
                let number = str::from_utf8(value).ok()?.parse().ok()?;
                let counter = Counter {
                    database: database.to_owned(),
                    key: key.name.clone(),
                    field: field.cloned(),
                };
                Some((counter, number))
            };

            counters.extend(words(string).first().and_then(|value| counter(None, value)));
            for [field, value] in words(hash).as_chunks().0 {
                counters.extend(counter(Some(field), value));
            }
        }
    }
    Ok(counters)
}

/// Returns the commands that bring the keys of one database back.
async fn dump_database(connection: &mut Connection, database: &str) -> ContentsResult<Vec<Cmd>> {
    let keys = select(connection, database).await?;
    let dumps = Vec::from_iter(keys.iter().map(|key| command("DUMP", &key.name)));
    let replies = send_all(connection, &dumps).await?;

    let mut commands = vec![command("SELECT", database)];
    for (key, reply) in keys.iter().zip(replies) {
        // A key that has expired meanwhile has no value.
        if let Some(value) = words(reply).pop() {
            commands.push(restore_command(key, &value));
        }
    }
    Ok(commands)
}

fn restore_command(key: &ListedKey, value: &[u8]) -> Cmd {
    // To `RESTORE`, 0 means that the key does not expire.
    let milliseconds = match key.time_left {
        Some(left) => left.as_millis().max(1) as u64,
        None => 0,
    };
    command("RESTORE", (&key.name, milliseconds, value))
}

/// Collects the wanted tables of all databases.
struct Reader<'a> {
    connection: Connection,
    wanted: Wanted<'a>,
    tables: Vec<Table>,
    size: Size,
}

/// A key with its table, which has no rows yet.
struct WantedKey {
    name: Vec<u8>,
    table: Table,
}

impl Reader<'_> {
    async fn read_database(&mut self, database: &str) -> ContentsResult<()> {
        let keys = self.wanted_keys(database).await?;

        let expiries = keys.iter().filter_map(|key| tables::of_expiry(&key.table));
        self.tables.extend(expiries.filter(self.wanted));

        let questions = Vec::from_iter(keys.iter().map(|key| command("TYPE", &key.name)));
        let answers = send_all(&mut self.connection, &questions).await?;
        let kinds = Vec::from_iter(answers.into_iter().map(joined_text));

        for (key, kind) in keys.iter().zip(&kinds) {
            if kind == "stream" {
                self.read_groups(key).await?;
            }
        }
        self.read_values(keys, &kinds).await
    }

    async fn wanted_keys(&mut self, database: &str) -> ContentsResult<Vec<WantedKey>> {
        let mut keys = Vec::new();

        for key in select(&mut self.connection, database).await? {
            let table = tables::of_key(&key, database);
            if (self.wanted)(&table) {
                let name = key.name;
                keys.push(WantedKey { name, table });
            }
        }
        Ok(keys)
    }

    async fn read_groups(&mut self, stream: &WantedKey) -> ContentsResult<()> {
        let question = command("XINFO", ("GROUPS", &stream.name));
        let [reply] = self.connection.send([question]).await?;

        let table = tables::of_groups(&stream.table, reply);
        if (self.wanted)(&table) {
            self.tables.push(table);
        }
        Ok(())
    }

    /// `kinds` has the type of each key.
    async fn read_values(&mut self, keys: Vec<WantedKey>, kinds: &[String]) -> ContentsResult<()> {
        let mut reads = Vec::new();
        for (WantedKey { name, .. }, kind) in keys.iter().zip(kinds) {
            reads.push(read_value(name, kind).unwrap_or_else(|| command("DUMP", name)));
        }
        let replies = send_all(&mut self.connection, &reads).await?;

        for ((key, kind), reply) in keys.into_iter().zip(kinds).zip(replies) {
            let filled = tables::of_value(key.table, kind, reply);

            for table in filled.into_iter().filter(self.wanted) {
                self.size.add(table.rows.len(), table.rows.text.len())?;
                self.tables.push(table);
            }
        }
        Ok(())
    }
}
