//! The contents of a Redis server. Each key is a table, and so is each field of a hash.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, SystemTime};

use redis::{Cmd, Value as Reply, cmd};

use crate::base::task::{LocalBoxFuture, boxed_local};
use crate::client::data::RequestError;
use crate::external::stores::contents::{
    Contents, ContentsResult, Expiry, Saved, Size, Table, TableKind, Wanted,
};
use crate::external::stores::redis::connection::{Connection, Pool};

/// So many commands share one round trip.
const BATCH: usize = 2000;
/// A later date may not be printable.
const MAX_EXPIRY: Duration = Duration::from_secs(1000 * 365 * 86_400);

pub(crate) struct Redis {
    address: SocketAddr,
    pool: Pool,
}

/// The commands that bring the data back. A key that expires gets the time that it had left.
#[derive(Default)]
pub(crate) struct Dump(Vec<Cmd>);

fn command(words: &str) -> Cmd {
    let mut command = Cmd::new();
    command.arg(Vec::from_iter(words.split(' ')));
    command
}

fn of_key(name: &str, key: &[u8]) -> Cmd {
    cmd(name).arg(key).clone()
}

/// Returns the strings and numbers in a reply, however deep.
fn words(reply: Reply) -> Vec<Vec<u8>> {
    match reply {
        Reply::Array(all) => all.into_iter().flat_map(words).collect(),
        Reply::BulkString(bytes) => vec![bytes],
        Reply::SimpleString(text) => vec![text.into()],
        Reply::Int(number) => vec![number.to_string().into()],
        _ => Vec::new(),
    }
}

/// Two different values must give two different texts.
fn text(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).unwrap_or_else(|error| error.as_bytes().escape_ascii().to_string())
}

fn one_text(reply: Reply) -> String {
    text(words(reply).join(&b' '))
}

async fn send(connection: &mut Connection, commands: &[Cmd]) -> ContentsResult<Vec<Reply>> {
    let mut replies = Vec::new();
    for batch in commands.chunks(BATCH) {
        replies.extend(connection.send_all(batch).await?);
    }
    match replies
        .iter()
        .find(|it| matches!(it, Reply::ServerError(_)))
    {
        Some(error) => Err(RequestError::Unavailable(format!("it answered {error:?}")).into()),
        None => Ok(replies),
    }
}

/// Returns the numbers of the databases that have keys.
async fn databases(connection: &mut Connection) -> ContentsResult<Vec<String>> {
    let [info] = connection.send([command("INFO keyspace")]).await?;
    let number = |line: &str| Some(line.strip_prefix("db")?.split(':').next()?.to_owned());
    Ok(one_text(info).lines().filter_map(number).collect())
}

/// Selects a database, and returns its keys, each with its milliseconds to live; negative for none.
async fn keys(connection: &mut Connection, database: &str) -> ContentsResult<Vec<(Vec<u8>, i64)>> {
    let [_, count] = connection
        .send([cmd("SELECT").arg(database).clone(), cmd("DBSIZE")])
        .await?;
    Size::default().add(one_text(count).parse().unwrap_or(0), 0)?;
    let [keys] = connection.send([command("KEYS *")]).await?;
    let keys = words(keys);
    let times = send(
        connection,
        &Vec::from_iter(keys.iter().map(|key| of_key("PTTL", key))),
    )
    .await?;
    let times = times
        .into_iter()
        .map(|time| one_text(time).parse().unwrap_or(-1));
    // A key that has just expired has the time -2.
    Ok(keys
        .into_iter()
        .zip(times)
        .filter(|(_, time)| *time != -2)
        .collect())
}

impl Redis {
    pub(crate) async fn open(front: SocketAddr) -> ContentsResult<Redis> {
        // Saving would set the count of changes back.
        let no_saving = command("CONFIG SET save").arg("").clone();
        let commands = [
            no_saving,
            command("CONFIG SET appendonly no"),
            command("CONFIG GET port"),
        ];
        let [.., port] = Pool::new(front.to_string()).send(commands).await?;
        let port = words(port).pop().and_then(|it| text(it).parse().ok());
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
            let (connection, mut commands) = (&mut self.pool.take().await?, Vec::new());
            // Versions before 7 have no functions, and answer with an error.
            if let [Reply::BulkString(functions)] =
                connection.send([command("FUNCTION DUMP")]).await?
            {
                commands.push(
                    command("FUNCTION RESTORE")
                        .arg(functions)
                        .arg("FLUSH")
                        .clone(),
                );
            }
            for database in databases(connection).await? {
                let keys = keys(connection, &database).await?;
                let dumps = Vec::from_iter(keys.iter().map(|(key, _)| of_key("DUMP", key)));
                commands.push(cmd("SELECT").arg(database).clone());
                for ((key, time), value) in keys.iter().zip(send(connection, &dumps).await?) {
                    let time = if *time < 0 { 0 } else { (*time).max(1) };
                    commands.extend(
                        words(value)
                            .pop()
                            .map(|it| of_key("RESTORE", key).arg(time).arg(it).clone()),
                    );
                }
            }
            Ok(Saved::Keys(Dump(commands).into()))
        })
    }

    fn restore<'a>(&'a self, saved: &'a Saved) -> LocalBoxFuture<'a, ContentsResult<()>> {
        boxed_local(async move {
            let connection = &mut self.pool.take().await?;
            // Versions before 7 answer with an error.
            connection.send([command("FUNCTION FLUSH")]).await?;
            // A client sends other requests if the server knows its scripts.
            send(connection, &[cmd("FLUSHALL"), command("SCRIPT FLUSH")]).await?;
            if let Saved::Keys(dump) = saved {
                send(connection, &dump.0).await?;
            }
            Ok(())
        })
    }

    fn version(&self) -> LocalBoxFuture<'_, ContentsResult<String>> {
        boxed_local(async move {
            let [info] = self.pool.send([command("INFO persistence")]).await?;
            let info = one_text(info);
            let mut lines = info.lines();
            Ok(lines
                .find(|it| it.starts_with("rdb_changes_since_last_save"))
                .unwrap_or_default()
                .to_owned())
        })
    }

    fn end_sessions(&self) -> LocalBoxFuture<'_, ContentsResult<()>> {
        boxed_local(async move {
            self.pool.send([command("CLIENT KILL TYPE normal")]).await?;
            Ok(())
        })
    }

    fn advance_counter<'a>(&'a self, key: &'a str) -> LocalBoxFuture<'a, ContentsResult<()>> {
        boxed_local(async move {
            self.pool
                .send([cmd("INCRBY").arg(key).arg(1000).clone()])
                .await?;
            Ok(())
        })
    }

    fn read<'a>(&'a self, wanted: Wanted<'a>) -> LocalBoxFuture<'a, ContentsResult<Vec<Table>>> {
        boxed_local(async move {
            let connection = &mut self.pool.take().await?;
            let (mut tables, mut size) = (Vec::new(), Size::default());
            for database in databases(connection).await? {
                let describe = |(key, time): (Vec<u8>, i64)| {
                    let mut table = Table::new(TableKind::Key, text(key.clone()), &["value"]);
                    if database != "0" {
                        let name = format!("db{database}/{}", table.name);
                        table.aliases.push(std::mem::replace(&mut table.name, name));
                    }
                    table.expiry = u64::try_from(time).ok().map(|left| Expiry {
                        key: table.name.clone(),
                        left: Duration::from_millis(left),
                    });
                    wanted(&table).then_some((key, table))
                };
                let keys = keys(connection, &database).await?.into_iter();
                let (keys, described): (Vec<_>, Vec<_>) = keys.filter_map(describe).unzip();
                tables.extend(described.iter().filter_map(expiry).filter(wanted));
                let types = send(
                    connection,
                    &Vec::from_iter(keys.iter().map(|key| of_key("TYPE", key))),
                )
                .await?;
                let types = Vec::from_iter(types.into_iter().map(one_text));
                let streams = keys
                    .iter()
                    .zip(&described)
                    .zip(&types)
                    .filter(|(_, kind)| *kind == "stream");
                for ((key, stream), _) in streams {
                    tables.extend(Some(groups(connection, key, stream).await?).filter(wanted));
                }
                let reads = Vec::from_iter(
                    keys.iter()
                        .zip(&types)
                        .map(|(key, kind)| read_command(key, kind)),
                );
                for ((table, kind), reply) in described
                    .into_iter()
                    .zip(&types)
                    .zip(send(connection, &reads).await?)
                {
                    for table in filled(table, kind, reply).into_iter().filter(wanted) {
                        size.add(table.rows.len(), table.rows.text.len())?;
                        tables.push(table);
                    }
                }
            }
            Ok(tables)
        })
    }
}

fn expiry(key: &Table) -> Option<Table> {
    let at = SystemTime::now() + key.expiry.as_ref()?.left.min(MAX_EXPIRY);
    let mut table = Table::new(TableKind::Expiry, key.name.clone(), &["the expiry"]);
    (table.aliases, table.expiry) = (key.aliases.clone(), key.expiry.clone());
    table
        .rows
        .push([humantime::format_rfc3339_millis(at).to_string()]);
    Some(table)
}

/// Lists the consumer groups of a stream, each with the number of entries that it has taken and not acknowledged.
async fn groups(connection: &mut Connection, key: &[u8], stream: &Table) -> ContentsResult<Table> {
    let mut table = Table::new(
        TableKind::Key,
        format!("{}.groups", stream.name),
        &["group", "pending"],
    );
    table.expiry.clone_from(&stream.expiry);
    table.aliases = [&stream.name]
        .into_iter()
        .chain(&stream.aliases)
        .cloned()
        .collect();
    if let [Reply::Array(groups)] = connection
        .send([command("XINFO GROUPS").arg(key).clone()])
        .await?
    {
        // Each begins with: name, its value, consumers, their number, pending, their number.
        let cells = |group| {
            words(group)
                .into_iter()
                .skip(1)
                .step_by(4)
                .take(2)
                .map(text)
        };
        groups
            .into_iter()
            .for_each(|group| table.rows.push(cells(group)));
    }
    Ok(table)
}

fn read_command(key: &[u8], kind: &str) -> Cmd {
    let (name, rest): (_, &[&str]) = match kind {
        "string" => ("GET", &[]),
        "hash" => ("HGETALL", &[]),
        "set" => ("SMEMBERS", &[]),
        "list" => ("LRANGE", &["0", "-1"]),
        "zset" => ("ZRANGE", &["0", "-1", "WITHSCORES"]),
        "stream" => ("XRANGE", &["-", "+"]),
        _ => ("DUMP", &[]),
    };
    of_key(name, key).arg(rest).clone()
}

fn filled(mut table: Table, kind: &str, reply: Reply) -> Vec<Table> {
    let texts = |reply| Vec::from_iter(words(reply).into_iter().map(text));
    table.is_ordered = matches!(kind, "list" | "stream");
    match (kind, reply) {
        ("hash", reply) => {
            let field = |pair: &[String]| {
                let name = |key: &String| format!("{key}.{}", pair[0]);
                let mut field = Table::new(TableKind::Key, name(&table.name), &["value"]);
                let keys = [&table.name].into_iter().chain(&table.aliases);
                field.aliases = keys
                    .cloned()
                    .chain(table.aliases.iter().map(name))
                    .collect();
                field.expiry.clone_from(&table.expiry);
                field.rows.push(&pair[1..]);
                field
            };
            return texts(reply).chunks(2).map(field).collect();
        }
        ("zset", reply) => {
            table.columns = Table::new(table.kind, String::new(), &["member", "score"]).columns;
            texts(reply)
                .chunks(2)
                .for_each(|pair| table.rows.push(pair));
        }
        // The id of an entry is its time.
        ("stream", Reply::Array(entries)) => {
            let fields = |entry| texts(entry).get(1..).unwrap_or_default().join(" ");
            entries
                .into_iter()
                .for_each(|entry| table.rows.push([fields(entry)]));
        }
        (_, reply) => texts(reply)
            .iter()
            .for_each(|value| table.rows.push([value])),
    }
    vec![table]
}
