//! `put`, `get`, `delete` and `keys`: write and read data. A write reports success only if it was acknowledged, and
//! says so if its outcome is unknown.

use std::io::Read;
use std::time::Duration;

use clap::Args;
use clap_complete::engine::ArgValueCandidates;
use serde::Serialize;
use tokio::time::Instant;

use crate::cli::args::{GlobalArgs, duration};
use crate::cli::error::CliError;
use crate::cli::leader_finder::{self, LeaderFinder, NodeAnswers};
use crate::cli::out;
use crate::cli::target::{self, NODE_TIMEOUT, Peers};
use crate::client::data::{DataClient, RequestError, WriteOptions, WriteOutcome};
use crate::server::{BODY_PIECE, READ_TIMEOUT};
use crate::text::{clean, clean_lines, format_number, safe_json};
use crate::types::NodeId;
use crate::value::{Key, MAX_KEY, Value};
use crate::wire::control::NodeAddress;
use crate::wire::data::Consistency;

/// Set a key
///
/// VALUE is stored as JSON if it is valid JSON, otherwise as a string. The command finds the leader by itself, and
/// waits during an election.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster put name Alice
  cluster put age 30                   a number
  cluster put zip 75001 --string       a string, not a number
  echo '{\"a\": 1}' | cluster put object -
  cluster put name Bob --to node-2     a follower refuses the write
  cluster put name Bob --if-absent     only if the key does not exist
  cluster put n 2 --if-version $(cluster get n --only-version)   compare and set")]
pub(super) struct Put {
    /// Name of the key
    #[arg(allow_hyphen_values = true)]
    key: String,
    /// The value; `-` reads it from stdin
    #[arg(allow_hyphen_values = true)]
    value: String,
    /// Store VALUE as a string, even if it is valid JSON
    #[arg(long)]
    string: bool,
    /// Write only if the key does not exist
    #[arg(long, conflicts_with = "if_version")]
    if_absent: bool,
    #[command(flatten)]
    pub(super) write: Write,
}

/// Delete a key
#[derive(Args)]
#[command(after_help = "Examples:
  cluster delete name
  cluster delete name --to node-1")]
pub(super) struct Delete {
    /// Name of the key
    #[arg(allow_hyphen_values = true)]
    key: String,
    #[command(flatten)]
    pub(super) write: Write,
}

#[derive(Args)]
pub(super) struct Write {
    /// Send the write only to this node: its name, leader or follower; fail if the node refuses
    #[arg(long, value_name = "NODE", add = ArgValueCandidates::new(target::candidates))]
    to: Option<String>,
    /// How long to look for a leader and to wait for its answer
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = duration)]
    timeout: Duration,
    /// Repeat the write if its outcome is unknown; an idempotency key ensures that it takes effect only once
    #[arg(long)]
    retry: bool,
    /// Write only if the key still has this version, as shown by `get --only-version`
    #[arg(long, value_name = "VERSION")]
    if_version: Option<String>,
    /// Idempotency key: of several writes with the same one, only the first takes effect
    #[arg(long, value_name = "KEY")]
    idempotency_key: Option<String>,
    #[command(flatten)]
    pub(super) peers: Peers,
}

enum WriteRequest<'a> {
    Put {
        key: &'a Key,
        value: &'a Value,
        if_absent: bool,
    },
    Delete {
        key: &'a Key,
    },
}

impl WriteRequest<'_> {
    async fn send(
        &self,
        client: &DataClient,
        url: &str,
        options: &WriteOptions,
    ) -> Result<WriteOutcome, RequestError> {
        match self {
            WriteRequest::Put { key, value, .. } => client.put(url, key, value, options).await,
            WriteRequest::Delete { key } => client.delete(url, key, options).await,
        }
    }

    /// Approximate size of the request in bytes.
    fn size(&self) -> usize {
        match self {
            WriteRequest::Put { value, .. } => value.as_str().len(),
            WriteRequest::Delete { .. } => 0,
        }
    }

    fn key(&self) -> &Key {
        match self {
            WriteRequest::Put { key, .. } | WriteRequest::Delete { key } => key,
        }
    }
}

pub(super) async fn put(args: &Put, global: &GlobalArgs) -> Result<(), CliError> {
    let (key, value) = (key(&args.key)?, value(args)?);
    let request = WriteRequest::Put {
        key: &key,
        value: &value,
        if_absent: args.if_absent,
    };
    let (node, answer) = write(&args.write, global, request).await?;
    match global.json {
        true => out::print_exactly(answer.trim(), safe_json),
        false => out::print(&format!(
            "{} = {}  ({node})",
            clean(key.as_str()),
            shortened(value.as_str())
        )),
    }
}

/// Formats a value for the output of `put`. A long value is shortened.
fn shortened(value: &str) -> String {
    const SHOWN: usize = 200;
    match value.char_indices().nth(SHOWN) {
        None => clean(value),
        Some((end, _)) => {
            let size = format_number(value.len() as u64);
            format!("{}…  ({size} bytes)", clean(&value[..end]))
        }
    }
}

pub(super) async fn delete(args: &Delete, global: &GlobalArgs) -> Result<(), CliError> {
    let key = key(&args.key)?;
    let (node, answer) = write(&args.write, global, WriteRequest::Delete { key: &key }).await?;
    match global.json {
        true => out::print_exactly(answer.trim(), safe_json),
        false => out::print(&format!("{} deleted  ({node})", clean(key.as_str()))),
    }
}

/// Checks that a key can be part of a URL. `.` and `..` cannot: HTTP clients remove them, even if they are encoded.
pub(super) fn key(text: &str) -> Result<Key, CliError> {
    match text {
        "." | ".." => Err(CliError::new(
            "invalid-key",
            format!("{text:?} cannot be a key: in a URL it means a directory"),
        )
        .hint("choose another key")),
        _ if text.len() > MAX_KEY => Err(CliError::new(
            "invalid-key",
            format!(
                "a key of {} bytes is too long: at most {MAX_KEY} are possible",
                text.len()
            ),
        )
        .hint("choose a shorter key, and put the rest into the value")),
        _ => Ok(Key::new(text)),
    }
}

fn value(args: &Put) -> Result<Value, CliError> {
    let mut text = args.value.clone().into_bytes();
    if args.value == "-" {
        text.clear();
        std::io::stdin()
            .read_to_end(&mut text)
            .map_err(|error| CliError::system("cannot read stdin", &error))?;
    }
    if !args.string
        && let Ok(value) = Value::parse(&text)
    {
        return Ok(value);
    }
    let text = String::from_utf8(text)
        .map_err(|_| CliError::new("invalid-value", "the value is not UTF-8"))?;
    // Programs such as `echo` end their output with a newline that is not a part of the value.
    let text = match args.value == "-" {
        true => text.strip_suffix('\n').unwrap_or(&text),
        false => &text,
    };
    Ok(Value::string(text))
}

async fn write(
    args: &Write,
    global: &GlobalArgs,
    request: WriteRequest<'_>,
) -> Result<(NodeId, String), CliError> {
    let nodes = target::nodes(global, &args.peers).await?;
    // A large value may take long over a slow link.
    let send_timeout = READ_TIMEOUT * (request.size() / BODY_PIECE) as u32;
    let client = target::data_client(args.timeout.min(NODE_TIMEOUT + send_timeout))?;
    let deadline = Instant::now() + args.timeout;
    let only = match &args.to {
        Some(name) => Some(leader_finder::named(&nodes, name).await?),
        None => None,
    };
    let mut leader_finder = LeaderFinder::new(&nodes, only.as_ref());
    let options = WriteOptions {
        if_absent: matches!(
            request,
            WriteRequest::Put {
                if_absent: true,
                ..
            }
        ),
        ..args.options()?
    };
    let mut last_refusal = "no node answers".to_owned();
    loop {
        let timeout = args.timeout.min(NODE_TIMEOUT);
        let Some(node) = leader_finder.next_node(timeout).await? else {
            return Err(target::no_answer_error(global, &args.peers)
                .await
                .context("not written"));
        };
        out::detail(global, &format!("asking {} at {}", node.id, node.url));
        match request.send(&client, &node.url, &options).await {
            Ok(WriteOutcome::Applied { body, .. }) => return Ok((node.id, body)),
            Ok(WriteOutcome::PreconditionFailed(version)) => {
                return Err(precondition_failed(request.key(), version.as_deref()));
            }
            Ok(WriteOutcome::NoSuchKey) => {
                let (key, error) = (request.key(), no_such_key(request.key(), &node.id));
                let is_node = nodes.iter().any(|node| node.id.as_str() == key.as_str());
                return Err(match is_node {
                    true => error.hint(format!(
                        "to remove the node: cluster remove {}",
                        key.as_str()
                    )),
                    false => error,
                });
            }
            Ok(WriteOutcome::Rejected(status, body)) => {
                let message = format!("{} refused the write ({status}): {}", node.id, clean(&body));
                return Err(CliError::new("rejected", message));
            }
            Ok(WriteOutcome::NotLeader { role, leader }) => {
                last_refusal = match &leader {
                    Some(leader) => format!("{} is a {role}; {leader} leads", node.id),
                    None => format!("{} is a {role} and knows no leader", node.id),
                };
                if only.is_some() {
                    let message = format!("not written: {last_refusal}");
                    return Err(CliError::new("not-leader", message));
                }
                leader_finder.rejected(leader.as_deref());
            }
            Err(RequestError::ConnectionRefused) => {
                if only.is_some() {
                    let message = format!(
                        "not written: {} is dead, its port refuses connections",
                        node.id
                    );
                    return Err(CliError::new("refused", message));
                }
                leader_finder.rejected(None);
            }
            // The write had no effect, and this node will hardly accept it soon: try another one.
            Err(RequestError::Unavailable(why)) => {
                last_refusal = format!("{}: {why}", node.id);
                leader_finder.rejected(None);
            }
            Err(RequestError::OutcomeUnknown(_)) if args.retry && only.is_none() => {
                leader_finder.rejected(None)
            }
            Err(RequestError::OutcomeUnknown(why) | RequestError::UnexpectedResponse(why)) => {
                return Err(outcome_unknown(request.key(), &node.id, &why));
            }
        }
        if Instant::now() >= deadline {
            let waited = humantime::format_duration(args.timeout);
            let message = format!("not written: no leader within {waited} ({last_refusal})");
            let remedy = target::remedy(global, &args.peers).await;
            return Err(CliError::new("no-leader", message).hint(remedy));
        }
        leader_finder.pause().await;
    }
}

impl Write {
    fn options(&self) -> Result<WriteOptions, CliError> {
        let random_key = match self.retry {
            true => {
                let number = getrandom::u64()
                    .map_err(|error| CliError::system("cannot get random numbers", &error))?;
                Some(format!("{number:016x}"))
            }
            false => None,
        };
        Ok(WriteOptions {
            if_version: self.if_version.clone(),
            if_absent: false,
            idempotency_key: self.idempotency_key.clone().or(random_key),
        })
    }
}

fn precondition_failed(key: &Key, version: Option<&str>) -> CliError {
    let key = key.as_str();
    let message = match version {
        Some(version) => format!("not written: the version of {key:?} is {version}"),
        None => format!("not written: there is no key {key:?}"),
    };
    CliError::new("precondition-failed", message)
}

fn no_such_key(key: &Key, node: &NodeId) -> CliError {
    CliError::new(
        "no-such-key",
        format!("{node} has no key {:?}", key.as_str()),
    )
}

fn outcome_unknown(key: &Key, node: &NodeId, why: &str) -> CliError {
    let message = format!(
        "outcome unknown: {node} took the request and {why}; the \
        write of {:?} may have taken effect, or may still do so",
        key.as_str()
    );
    CliError::new("outcome-unknown", message)
        .hint(format!(
            "once there is a leader, read the key: cluster get {} (with raft, add --consistency linearizable)",
            key.as_str()
        ))
}

/// Read a key
///
/// The command reads from the leader. If there is none, it reads from the node with the latest data, and says so.
/// Strings are printed without quotes, all other values as JSON. Control characters are escaped on a terminal, but not
/// in a file or a pipe.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster get name
  cluster get name --from node-3       node-3's copy, which may be old
  cluster get name --from follower     the copy of any follower
  cluster get name --consistency linearizable")]
pub(super) struct Get {
    /// Name of the key
    #[arg(allow_hyphen_values = true)]
    key: String,
    /// Read the copy of this node: its name, leader or follower
    #[arg(long, value_name = "NODE", add = ArgValueCandidates::new(target::candidates))]
    from: Option<String>,
    /// How up to date the value must be
    #[arg(long, value_enum, value_name = "HOW", default_value_t)]
    consistency: Consistency,
    /// Print the version of the key, not its value
    #[arg(long)]
    only_version: bool,
    #[command(flatten)]
    pub(super) peers: Peers,
}

#[derive(Serialize)]
struct GetOutput<'a> {
    key: &'a Key,
    value: &'a Value,
    node: &'a NodeId,
    version: Option<&'a str>,
}

pub(super) async fn get(args: &Get, global: &GlobalArgs) -> Result<(), CliError> {
    let key = key(&args.key)?;
    let nodes = target::nodes(global, &args.peers).await?;
    let client = target::data_client(NODE_TIMEOUT)?;
    let consistency = args.consistency;
    // With `leader` and `linearizable`, a node refuses to return old data, so a note about it would be wrong.
    let quiet = GlobalArgs {
        quiet: true,
        ..global.clone()
    };
    let note_args = match consistency {
        Consistency::Local => global,
        Consistency::Leader | Consistency::Linearizable => &quiet,
    };
    let node = choose_node(args.from.as_deref(), &nodes, &args.peers, note_args).await?;
    let found = client.get(&node.url, &key, consistency).await;
    let found = found.map_err(|error| request_failed(&node.id, &error))?;
    let Some((value, version)) = found else {
        return Err(no_such_key(&key, &node.id));
    };
    if global.json {
        return out::print_json(&GetOutput {
            key: &key,
            value: &value,
            node: &node.id,
            version: version.as_deref(),
        });
    }
    if args.only_version {
        return out::print_exactly(version.as_deref().unwrap_or("unknown"), clean);
    }
    match serde_json::from_str::<String>(value.as_str()) {
        Ok(text) => out::print_exactly(&text, clean_lines),
        Err(_) => out::print_exactly(value.as_str(), clean_lines),
    }
}

/// Chooses the node to read from: the node called `from`, or the leader, or the node with the latest data.
async fn choose_node(
    from: Option<&str>,
    nodes: &[NodeAddress],
    peers: &Peers,
    global: &GlobalArgs,
) -> Result<NodeAddress, CliError> {
    if let Some(name) = from {
        return leader_finder::named(nodes, name).await;
    }
    let answers = NodeAnswers::query(nodes, NODE_TIMEOUT).await?;
    if let Some((node, status)) = answers.leader {
        let (id, url) = (status.node_id, node.url);
        out::detail(global, &format!("reading from the leader, {id}"));
        return Ok(NodeAddress { id, url });
    }
    let Some((node, status)) = answers.most_complete() else {
        return Err(target::no_answer_error(global, peers).await);
    };
    let (id, url) = (status.node_id, node.url);
    let why = match status.leader_id {
        Some(leader) => format!("the leader, {leader}, does not answer"),
        None => "there is no leader".to_owned(),
    };
    out::note(
        global,
        &format!(
            "note: {why}; reading from {id}, which has the latest data of the nodes that answer; the value may be old"
        ),
    );
    Ok(NodeAddress { id, url })
}

fn request_failed(node: &NodeId, error: &RequestError) -> CliError {
    match error {
        RequestError::ConnectionRefused => CliError::new(
            "refused",
            format!("{node} is dead, its port refuses connections"),
        )
        .hint(format!("to restart it: cluster revive {node}")),
        RequestError::Unavailable(why) => CliError::new("unavailable", format!("{node}: {why}"))
            .hint("see: cluster status; to read the node's own copy, leave --consistency out"),
        RequestError::OutcomeUnknown(why) => CliError::new("silent", format!("{node}: {why}")),
        RequestError::UnexpectedResponse(body) => {
            CliError::new("rejected", format!("{node} answered: {}", clean(body)))
        }
    }
}

/// List the keys in the order in which they were created
#[derive(Args)]
#[command(after_help = "Examples:
  cluster keys
  cluster keys user/ --from node-3")]
pub(super) struct Keys {
    /// List only keys that begin with this text
    #[arg(allow_hyphen_values = true, default_value = "")]
    prefix: String,
    /// List the keys of this node: its name, leader or follower
    #[arg(long, value_name = "NODE", add = ArgValueCandidates::new(target::candidates))]
    from: Option<String>,
    #[command(flatten)]
    pub(super) peers: Peers,
}

pub(super) async fn keys(args: &Keys, global: &GlobalArgs) -> Result<(), CliError> {
    let nodes = target::nodes(global, &args.peers).await?;
    let client = target::data_client(NODE_TIMEOUT)?;
    let node = choose_node(args.from.as_deref(), &nodes, &args.peers, global).await?;
    let status = client.status(&node.url, true).await;
    let status = status.map_err(|error| request_failed(&node.id, &error))?;
    let keys = status.keys.unwrap_or_default();
    let matching: Vec<&Key> = keys
        .iter()
        .filter(|key| key.as_str().starts_with(&args.prefix))
        .collect();
    match global.json {
        true => out::print_json(&matching),
        false => matching
            .iter()
            .try_for_each(|key| out::print_exactly(key.as_str(), clean)),
    }
}
