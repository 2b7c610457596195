//! The store that `import` writes to: which keys it can hold, and how a batch reaches it.
//!
//! A built-in node answers for each key. Another store answers for many keys at once, and tells its limits only by a
//! refusal. After a refusal, the sink goes on with smaller requests until one key fails alone. If the store then takes
//! another key, and still refuses this one, the key is the cause.

use std::cell::Cell;
use std::ops::Range;
use std::slice;
use std::time::{Duration, Instant};

use futures_util::future::join_all;

use crate::base::value::{Key, MAX_VALUE, Value};
use crate::cli::data::dump::flaw::{Flaw, TOO_LARGE};
use crate::cli::data::dump::{Cluster, REQUEST_TIMEOUT, reason};
use crate::cli::data::kv;
use crate::cli::shared::{CliError, target};
use crate::client::data::{DataClient, RequestError, WriteOptions, WriteOutcome, outcome_of};
use crate::model::wire::dump::{Content, Entry, MAX_ENTRY_BYTES, max_entry_bytes, name_key};
use crate::model::wire::outcome::Outcome;
use crate::model::wire::siblings::{self, FULL_VALUES_PER_KEY};
use crate::stores::bytes::{from_stored, to_stored};

/// How many PUTs to a built-in node are in flight. The leader copies those that wait in one message.
const CONNECTIONS: usize = 96;

/// The first request to another store has so many keys.
const FIRST_REQUEST_KEYS: usize = 128;
/// After such a quick answer, the next request has twice the keys. So a slow store still answers in time.
const QUICK_ANSWER: Duration = Duration::from_secs(1);

/// Why a batch was not written to its end.
pub(super) struct Failure {
    pub(super) cause: Cause,
    pub(super) why: String,
    /// Whether the store may have keys that it has not acknowledged.
    pub(super) has_unknown_outcome: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Cause {
    /// The node did not answer, or no longer leads.
    Outage,
    /// The store refuses the entry with this index in the batch.
    Key(usize),
    /// The node answers, but we saw it take no further write.
    Refusal,
}

pub(super) enum Sink {
    /// Each client keeps one connection.
    BuiltIn {
        clients: Vec<DataClient>,
        max_value: Option<usize>,
    },
    Gateway(Gateway),
}

impl Sink {
    pub(super) async fn of(cluster: &Cluster<'_>) -> Result<Sink, CliError> {
        let patience = cluster.time.patience(REQUEST_TIMEOUT).await;
        let client = || target::data_client(patience);
        if cluster.store_client().is_some() {
            return Ok(Sink::Gateway(Gateway {
                client: client()?,
                request_keys: Cell::new(FIRST_REQUEST_KEYS),
                max_value: max_value_of_sites(cluster).await?,
            }));
        }
        Ok(Sink::BuiltIn {
            max_value: client()?.max_value(&cluster.leader().await?.url).await,
            clients: (0..CONNECTIONS)
                .map(|_| client())
                .collect::<Result<_, _>>()?,
        })
    }

    /// Returns how much input one key may take. The store could not hold a longer entry.
    pub(super) fn max_entry_bytes(&self) -> usize {
        match self {
            Sink::BuiltIn { max_value, .. } => {
                max_entry_bytes(max_value.unwrap_or(0).min(MAX_VALUE))
            }
            Sink::Gateway(gateway) => match gateway.max_value {
                Some(limit) => max_entry_bytes(FULL_VALUES_PER_KEY * limit),
                None => MAX_ENTRY_BYTES,
            },
        }
    }

    pub(super) fn check(&self, entry: &Entry) -> Result<(), Flaw> {
        match self {
            Sink::BuiltIn { max_value, .. } => {
                let (key, value) = for_built_in(entry)?;
                check_size(&key, &value, max_value.unwrap_or(usize::MAX))
            }
            Sink::Gateway(gateway) => match gateway.max_value {
                Some(limit) => check_for_sites(entry, limit),
                None => Ok(()),
            },
        }
    }

    /// Adds each acknowledged key to `written` at once, because the caller may drop this future.
    pub(super) async fn write(
        &self,
        url: &str,
        batch: &[Entry],
        written: &Cell<u64>,
    ) -> Result<(), Failure> {
        let clients = match self {
            Sink::Gateway(gateway) => return gateway.write(url, batch, written).await,
            Sink::BuiltIn { clients, .. } => clients,
        };

        // After a failure, the writes in flight still get their answers, so that the count is exact.
        let waiting = Cell::new(0..batch.len());
        let connections = clients.iter().map(async |client| {
            while let Some(index) = take_next(&waiting) {
                let put = put(client, url, &batch[index], index).await;
                put.inspect_err(|_| waiting.set(0..0))?;
                written.set(written.get() + 1);
            }
            Ok(())
        });

        let failures = join_all(connections).await.into_iter();
        let failure = failures.filter_map(Result::err).reduce(Failure::and);
        failure.map_or(Ok(()), Err)
    }
}

/// Asks the leader's own port, because the gateway does not tell the limit.
async fn max_value_of_sites(cluster: &Cluster<'_>) -> Result<Option<usize>, CliError> {
    if !cluster.has_sites {
        return Ok(None);
    }

    let leader = cluster.leader().await?;
    let running = target::find_running(cluster.global)?;
    let Some(node) = running.state.nodes.iter().find(|node| node.id == leader.id) else {
        return Ok(None);
    };

    let observer = target::observer(target::NODE_TIMEOUT)?;
    Ok(observer.max_value(&node.url).await)
}

fn check_for_sites(entry: &Entry, limit: usize) -> Result<(), Flaw> {
    let (key, value) = for_built_in(entry)?;

    // The gateway removes needless escapes, and splits siblings that do not fit into one value.
    let stored = to_stored(&value);
    let parts = str::from_utf8(&stored).ok().and_then(siblings::split);
    let parts = parts.unwrap_or_else(|| Vec::from_iter(from_stored(&stored)));

    parts
        .iter()
        .try_for_each(|part| check_size(&key, part, limit))
}

fn check_size(key: &Key, value: &Value, limit: usize) -> Result<(), Flaw> {
    let length = value.as_str().len();
    if length <= limit {
        return Ok(());
    }

    let key = name_key(key.as_str().as_bytes());
    let why =
        format!("{key}: its value has {length} bytes, and the nodes run with --max-value {limit}");
    Err(Flaw::with_advice(why, TOO_LARGE))
}

fn take_next(waiting: &Cell<Range<usize>>) -> Option<usize> {
    let mut rest = waiting.take();
    let next = rest.next();
    waiting.set(rest);
    next
}

impl Failure {
    fn and(mut self, other: Failure) -> Failure {
        self.has_unknown_outcome |= other.has_unknown_outcome;
        self
    }

    /// An error of the gateway does not tell which keys of the request were written.
    fn of_gateway(cause: Cause, error: RequestError) -> Failure {
        Failure {
            cause,
            why: reason(error),
            has_unknown_outcome: !matches!(cause, Cause::Key(_)),
        }
    }
}

fn for_built_in(entry: &Entry) -> Result<(Key, Value), Flaw> {
    let named = |why: &str| format!("{}: {why}", name_key(&entry.key));
    let binary = |why| {
        let advice = "remove these keys, or import into etcd or Redis, which hold any bytes";
        Flaw::with_advice(named(why), advice)
    };

    let key = str::from_utf8(&entry.key)
        .map_err(|_| binary("the built-in store holds only keys in UTF-8"))?;
    let key = kv::key(key).map_err(|error| named(&error.into_message()))?;
    let value = match &entry.content {
        Content::Json(value) => value.clone(),
        Content::Bytes(bytes) => from_stored(bytes)
            .ok_or_else(|| binary("the built-in store holds only values in UTF-8"))?,
    };
    Ok((key, value))
}

async fn put(client: &DataClient, url: &str, entry: &Entry, index: usize) -> Result<(), Failure> {
    let (key, value) = for_built_in(entry).map_err(|flaw| Failure {
        cause: Cause::Key(index),
        why: flaw.why,
        has_unknown_outcome: false,
    })?;

    let options = WriteOptions::default();
    let attempt = client.put(url, &key, &value, &options).await;
    let has_unknown_outcome = outcome_of(&attempt) == Outcome::Unknown;

    let (cause, why) = match attempt {
        Ok(WriteOutcome::Applied { .. }) => return Ok(()),
        Ok(WriteOutcome::NotLeader { .. }) => (Cause::Outage, "it no longer leads".to_owned()),
        Ok(WriteOutcome::Rejected(status, body)) => {
            let cause = match status {
                400 | 413 | 414 | 422 => Cause::Key(index),
                408 | 429 => Cause::Outage,
                _ => Cause::Refusal,
            };
            (cause, format!("it answered {status}: {body}"))
        }
        Ok(_) => (Cause::Refusal, "it refused the write".to_owned()),
        Err(error @ RequestError::UnexpectedResponse(_)) => (Cause::Refusal, reason(error)),
        Err(error) => (Cause::Outage, reason(error)),
    };
    Err(Failure {
        cause,
        why,
        has_unknown_outcome,
    })
}

/// The way to another store.
pub(super) struct Gateway {
    client: DataClient,
    /// How many keys the next request has.
    request_keys: Cell<usize>,
    /// Only a cluster with several leaders tells this limit.
    max_value: Option<usize>,
}

impl Gateway {
    async fn write(&self, url: &str, batch: &[Entry], written: &Cell<u64>) -> Result<(), Failure> {
        let mut done = 0;
        while done < batch.len() {
            let keys = self.request_keys.get().min(batch.len() - done);
            let began = Instant::now();

            match self.request(url, &batch[done..done + keys]).await? {
                None => {
                    done += keys;
                    written.set(written.get() + keys as u64);
                    if began.elapsed() < QUICK_ANSWER {
                        self.request_keys.update(|old| old.max(2 * keys));
                    }
                }
                Some(_) if keys > 1 => self.request_keys.set(1),
                Some(refusal) => {
                    self.find_cause(url, batch, done, refusal, written).await?;
                    done += 1;
                }
            }
        }
        Ok(())
    }

    /// Tests why the store has refused `batch[index]` alone. Succeeds if the store takes that entry after all.
    async fn find_cause(
        &self,
        url: &str,
        batch: &[Entry],
        index: usize,
        refusal: RequestError,
        written: &Cell<u64>,
    ) -> Result<(), Failure> {
        // The store already has the entry before this one, so that entry changes nothing.
        let other = index.checked_sub(1).unwrap_or(1);
        let Some(other) = batch.get(other).map(slice::from_ref) else {
            return Err(Failure::of_gateway(Cause::Refusal, refusal));
        };
        if self.request(url, other).await?.is_some() {
            return Err(Failure::of_gateway(Cause::Refusal, refusal));
        }

        let Some(refusal) = self.request(url, &batch[index..=index]).await? else {
            written.set(written.get() + 1);
            return Ok(());
        };

        // The first entry has none before it, so the test has written a new key.
        written.set(written.get() + u64::from(index == 0));
        Err(Failure::of_gateway(Cause::Key(index), refusal))
    }

    /// Returns the refusal, if the store answers with one. Fails if it does not answer.
    async fn request(&self, url: &str, entries: &[Entry]) -> Result<Option<RequestError>, Failure> {
        match self.client.put_all(url, entries).await {
            Ok(()) => Ok(None),
            Err(error @ (RequestError::ConnectionRefused | RequestError::OutcomeUnknown(_))) => {
                Err(Failure::of_gateway(Cause::Outage, error))
            }
            Err(refusal) => Ok(Some(refusal)),
        }
    }
}
