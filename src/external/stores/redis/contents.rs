//! The contents of a Redis server, for a crash test.
//!
//! Saving takes a `DUMP` of each key, and a restore flushes the server and replays them. For a comparison, `keyspace`
//! lists the keys, and `tables` turns their values into tables.
//!
//! We cannot read the types of modules, such as a vector set. Their `DUMP` may differ for equal values, so it only shows
//! whether a run has written to such a key.

use std::cell::RefCell;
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
use crate::model::wire::triggers::Likeness;

/// How far [`Contents::advance_counter`] advances a key.
const COUNTER_GAP: u32 = 1000;

pub(crate) struct Redis {
    address: SocketAddr,
    /// Its connections stay in database 0, because one that gets a `SELECT` is never released.
    pool: Pool,
    /// The keys of unreadable types with which the run began.
    initial_dumps: RefCell<DumpHashes>,
}

/// The hash of the `DUMP` of each key, by the name of its table.
type DumpHashes = BTreeMap<String, u64>;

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
        Ok(Redis {
            address,
            pool,
            initial_dumps: RefCell::default(),
        })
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

    fn begin_run(&self) -> LocalBoxFuture<'_, ContentsResult<()>> {
        boxed_local(async move {
            // Listing all keys takes long, and a server without modules has none of their types.
            let [modules] = self.pool.send([command("MODULE", "LIST")]).await?;
            if words(modules).is_empty() {
                return Ok(());
            }

            let connection = &mut self.pool.take().await?;
            let mut dumps = DumpHashes::new();
            for database in databases(connection).await? {
                dumps.extend(dumps_of_unreadable_keys(connection, &database).await?);
            }

            self.initial_dumps.replace(dumps);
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
            let connection = self.pool.take().await?;
            let mut reader = Reader {
                connection,
                wanted,
                initial_dumps: self.initial_dumps.borrow().clone(),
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

async fn types_of(
    connection: &mut Connection,
    names: impl Iterator<Item = &Vec<u8>>,
) -> ContentsResult<Vec<String>> {
    let questions = Vec::from_iter(names.map(|name| command("TYPE", name)));
    let answers = send_all(connection, &questions).await?;
    Ok(answers.into_iter().map(joined_text).collect())
}

async fn dumps_of_unreadable_keys(
    connection: &mut Connection,
    database: &str,
) -> ContentsResult<DumpHashes> {
    let keys = select(connection, database).await?;
    let kinds = types_of(connection, keys.iter().map(|key| &key.name)).await?;

    let mut dumps = DumpHashes::new();
    for (key, kind) in keys.iter().zip(kinds) {
        if read_value(&key.name, &kind).is_none() {
            let [dump] = connection.send([command("DUMP", &key.name)]).await?;
            let table = tables::of_key(key, database);
            dumps.insert(table.name, Likeness::hash(words(dump)));
        }
    }
    Ok(dumps)
}

/// Collects the wanted tables of all databases.
struct Reader<'a> {
    connection: Connection,
    wanted: Wanted<'a>,
    initial_dumps: DumpHashes,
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

        let names = keys.iter().map(|key| &key.name);
        let kinds = types_of(&mut self.connection, names).await?;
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

    /// `kinds` has the type of each key.
    async fn read_values(&mut self, keys: Vec<WantedKey>, kinds: &[String]) -> ContentsResult<()> {
        let mut reads = Vec::new();
        for (WantedKey { name, .. }, kind) in keys.iter().zip(kinds) {
            reads.push(read_value(name, kind).unwrap_or_else(|| command("DUMP", name)));
        }
        let values = send_all(&mut self.connection, &reads).await?;
        let details = self.read_details(&keys, kinds, &values).await?;

        let replies = values.into_iter().zip(details);
        for ((key, kind), (value, details)) in keys.into_iter().zip(kinds).zip(replies) {
            let filled = match kind.as_str() {
                "hash" => tables::of_hash(&key.table, value, details),
                "stream" => tables::of_stream(key.table, value, details),
                _ if read_value(&key.name, kind).is_some() => {
                    vec![tables::of_value(key.table, kind, value)]
                }
                _ => Vec::from_iter(self.table_of_dump(key.table, kind, value)),
            };

            for table in filled.into_iter().filter(self.wanted) {
                self.size.add(table.rows.len(), table.rows.text.len())?;
                self.tables.push(table);
            }
        }
        Ok(())
    }

    /// Returns one reply for each key, with what its value lacks: the groups of a stream, or the expiry of the fields of
    /// a hash. A reply may be an error, because versions before 7.4 lack `HPEXPIRETIME`.
    async fn read_details(
        &mut self,
        keys: &[WantedKey],
        kinds: &[String],
        values: &[Reply],
    ) -> ContentsResult<Vec<Reply>> {
        let mut positions = Vec::new();
        let mut questions = Vec::new();
        for (position, WantedKey { name, .. }) in keys.iter().enumerate() {
            let question = match kinds[position].as_str() {
                "hash" => ask_for_field_expiries(name, &values[position]),
                "stream" => command("XINFO", ("GROUPS", name)),
                _ => continue,
            };
            positions.push(position);
            questions.push(question);
        }

        let mut replies = Vec::new();
        for batch in questions.chunks(BATCH) {
            replies.extend(self.connection.send_all(batch).await?);
        }

        let mut details = vec![Reply::Nil; keys.len()];
        for (position, reply) in positions.into_iter().zip(replies) {
            details[position] = reply;
        }
        Ok(details)
    }

    /// Returns `None` for a key that has expired meanwhile, and so has no `dump`.
    fn table_of_dump(&self, key: Table, kind: &str, dump: Reply) -> Option<Table> {
        let dump = words(dump);
        if dump.is_empty() {
            return None;
        }

        let is_written = self.initial_dumps.get(&key.name) != Some(&Likeness::hash(dump));
        Some(tables::of_unreadable(key, kind, is_written))
    }
}

/// `hash` is the reply to `HGETALL`, in which names and values alternate.
fn ask_for_field_expiries(key: &[u8], hash: &Reply) -> Cmd {
    let fields = Vec::from_iter(words(hash.clone()).into_iter().step_by(2));
    command("HPEXPIRETIME", (key, "FIELDS", fields.len(), fields))
}
