//! `import`: checks all lines of an export, and then writes them to a cluster.

use std::collections::HashMap;
use std::io::IsTerminal;
use std::path::PathBuf;

use clap::Args;
use futures_util::future::try_join_all;
use serde_json::json;

use super::lines::Lines;
use super::{Cluster, REQUEST_TIMEOUT, progress_of, reason};
use crate::base::text::{format_count, format_number};
use crate::base::value::{Key, Value};
use crate::cli::data::kv;
use crate::cli::shared::target::Peers;
use crate::cli::shared::{CliError, GlobalArgs, out, target};
use crate::client::data::{DataClient, WriteOptions, WriteOutcome};
use crate::model::wire::dump::{Content, Entry, name_key};
use crate::stores::bytes::from_stored;

/// A batch ends with the line that reaches one of these sizes.
const BATCH_LINES: usize = 2048;
const BATCH_BYTES: usize = 1 << 20;
/// How many PUTs to a built-in node are in flight.
const CONNECTIONS: usize = 32;
/// The check ends after this many bad lines.
const MAX_BAD_LINES: usize = 10;

/// Set the keys that `cluster export` has written
///
/// Each line is an object such as {"key":"name","value":"Alice"}. The command checks all lines before it writes any.
/// It overwrites keys that exist, and leaves other keys alone. Of several lines with one key, the last one wins.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster import keys.jsonl
  cluster export --cluster old | cluster import --cluster new")]
pub(crate) struct Import {
    /// The file; `-` or none reads stdin
    #[arg(value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) peers: Peers,
}

pub(crate) async fn run(args: &Import, global: &GlobalArgs) -> Result<(), CliError> {
    if args.file.is_none() && std::io::stdin().is_terminal() {
        return Err(
            CliError::usage("no file to import").hint("name one: cluster import keys.jsonl")
        );
    }
    let mut lines = Lines::open(args.file.as_deref().unwrap_or("-".as_ref()))?;
    let cluster = Cluster::find(global, &args.peers).await?;
    let sink = Sink::of(&cluster).await?;
    let total = check(&mut lines, &sink, global)?;
    lines.again()?;
    write(&mut lines, &sink, &cluster, total).await?;
    let text = format!("imported {}", format_count(total, "key", "keys"));
    out::print_result(global, &json!({ "imported": total }), &text)
}

/// Returns the number of entries if `sink` can hold all of them.
fn check(lines: &mut Lines, sink: &Sink, global: &GlobalArgs) -> Result<u64, CliError> {
    let (progress, mut total, mut bad) = (progress_of(global), 0, Vec::new());
    while let Some(line) = lines.next()? {
        total += 1;
        match line.entry.and_then(|entry| sink.check(&entry)) {
            Ok(()) => {
                progress
                    .show(|| format!("checked {} so far", format_count(total, "line", "lines")));
            }
            Err(why) if bad.len() < MAX_BAD_LINES => {
                bad.push(format!("line {}: {why}", line.number))
            }
            Err(_) => {
                bad.push("and more".to_owned());
                break;
            }
        }
    }
    if bad.is_empty() {
        return Ok(total);
    }
    let message = format!(
        "nothing was imported from {}:\n  {}",
        lines.name,
        bad.join("\n  ")
    );
    Err(CliError::new("invalid-input", message)
        .hint(r#"correct or remove these lines; a line looks like {"key":"name","value":"Alice"}"#))
}

/// Stops at the first failure. A new leader may lack earlier batches, and a repeated write could overtake a later line.
async fn write(
    lines: &mut Lines,
    sink: &Sink,
    cluster: &Cluster<'_>,
    total: u64,
) -> Result<(), CliError> {
    let leader = cluster.leader().await?;
    let (progress, mut done) = (progress_of(cluster.global), 0);
    let share = |done| {
        format!(
            "{} of {}",
            format_number(done),
            format_count(total, "key", "keys")
        )
    };
    while done < total {
        let stopped = |why: String| {
            let message = format!(
                "the import stopped after {}, and may have written some more: {why}",
                share(done)
            );
            CliError::new("incomplete", message)
                .hint("it is safe to repeat the import")
                .see_status()
        };
        let batch = next_batch(lines).map_err(stopped)?;
        let count = batch.len() as u64;
        let written = sink.write(&leader.url, &last_of_each_key(batch)).await;
        written.map_err(|why| stopped(format!("{}: {why}", leader.id)))?;
        done += count;
        progress.show(|| format!("imported {}", share(done)));
    }
    Ok(())
}

fn next_batch(lines: &mut Lines) -> Result<Vec<Entry>, String> {
    const CHANGED: &str = "the file has changed since it was checked";
    let (mut batch, mut bytes) = (Vec::new(), 0);
    while batch.len() < BATCH_LINES
        && bytes < BATCH_BYTES
        && let Some(line) = lines.next().map_err(CliError::into_message)?
    {
        bytes += line.bytes;
        batch.push(line.entry.map_err(|_| CHANGED)?);
    }
    if batch.is_empty() {
        return Err(CHANGED.to_owned());
    }
    Ok(batch)
}

/// Drops the entries that a later one overwrites, so that the order within the batch no longer matters.
fn last_of_each_key(batch: Vec<Entry>) -> Vec<Entry> {
    let last: HashMap<_, _> = batch
        .iter()
        .map(|entry| entry.key.clone())
        .zip(0..)
        .collect();
    let entries = batch.into_iter().enumerate();
    entries
        .filter_map(|(at, entry)| (last[&entry.key] == at).then_some(entry))
        .collect()
}

enum Sink {
    /// Each client keeps one connection.
    BuiltIn {
        clients: Vec<DataClient>,
        max_value: Option<usize>,
    },
    Gateway(DataClient),
}

impl Sink {
    async fn of(cluster: &Cluster<'_>) -> Result<Sink, CliError> {
        let client = || target::data_client(REQUEST_TIMEOUT);
        if cluster.store_client.is_some() {
            return Ok(Sink::Gateway(client()?));
        }
        Ok(Sink::BuiltIn {
            max_value: client()?.max_value(&cluster.leader().await?.url).await,
            clients: (0..CONNECTIONS)
                .map(|_| client())
                .collect::<Result<_, _>>()?,
        })
    }

    fn check(&self, entry: &Entry) -> Result<(), String> {
        let Sink::BuiltIn { max_value, .. } = self else {
            return Ok(());
        };
        let length = for_built_in(entry)?.1.as_str().len();
        match *max_value {
            Some(limit) if length > limit => Err(format!(
                "{}: its value has {length} bytes, and the nodes run with --max-value {limit}",
                name_key(&entry.key)
            )),
            _ => Ok(()),
        }
    }

    async fn write(&self, url: &str, batch: &[Entry]) -> Result<(), String> {
        let clients = match self {
            Sink::Gateway(client) => return client.put_all(url, batch).await.map_err(reason),
            Sink::BuiltIn { clients, .. } => clients,
        };
        let shares = clients
            .iter()
            .zip(batch.chunks(batch.len().div_ceil(clients.len())));
        try_join_all(shares.map(|(client, share)| put_each(client, url, share)))
            .await
            .map(drop)
    }
}

fn for_built_in(entry: &Entry) -> Result<(Key, Value), String> {
    let refusal = |why: &str| format!("{}: {why}", name_key(&entry.key));
    let key = str::from_utf8(&entry.key)
        .map_err(|_| refusal("the built-in store holds only keys in UTF-8"))?;
    let key = kv::key(key).map_err(|error| refusal(&error.into_message()))?;
    let value = match &entry.content {
        Content::Json(value) => value.clone(),
        Content::Bytes(bytes) => from_stored(bytes)
            .ok_or_else(|| refusal("the built-in store holds only values in UTF-8"))?,
    };
    Ok((key, value))
}

async fn put_each(client: &DataClient, url: &str, entries: &[Entry]) -> Result<(), String> {
    for entry in entries {
        let (key, value) = for_built_in(entry)?;
        let why = match client
            .put(url, &key, &value, &WriteOptions::default())
            .await
        {
            Ok(WriteOutcome::Applied { .. }) => continue,
            Ok(WriteOutcome::NotLeader { .. }) => "the node no longer leads".to_owned(),
            Ok(WriteOutcome::Rejected(status, body)) => format!("it answered {status}: {body}"),
            Ok(_) => "the node refused the write".to_owned(),
            Err(error) => reason(error),
        };
        return Err(format!("{}: {why}", name_key(&entry.key)));
    }
    Ok(())
}
