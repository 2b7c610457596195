//! The store client that passes each operation to a client program.
//!
//! The user writes that program for a store that has no built-in client. It reads a request as one line of JSON, and
//! prints one line in response (`manual/schemas/client-program.json`). Each node has a pool of such processes.
//!
//! A client program cannot list keys. So `wait equal` fails for such a store, and `--wait` waits only for a leader.

mod pool;
mod protocol;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::future::try_join_all;

use self::pool::{Pool, Program};
use self::protocol::{Request, Response};
use crate::base::task::{BoxFuture, boxed};
use crate::base::types::{NodeId, Role};
use crate::base::value::{Key, Value};
use crate::client::data::{RequestError, WriteOptions};
use crate::model::wire::data::{Consistency, NodeStatus};
use crate::model::wire::store::ClientCapabilities;
use crate::os::process::{Guardian, OutputLog, find_program};
use crate::stores::{Endpoint, ReadResult, StoreClient, WriteResult, bytes, unsupported};

/// Returns a client that runs `command` in `directory`, once a process for each node has answered a probe.
pub(crate) async fn start(
    command: Vec<String>,
    directory: &Path,
    endpoints: &[Endpoint],
    capabilities: ClientCapabilities,
    guardian: &Arc<Guardian>,
    output: &OutputLog,
) -> Result<Arc<dyn StoreClient>, String> {
    let (name, arguments) = command
        .split_first()
        .ok_or("the command of the client program is empty")?;
    let program = Arc::new(Program {
        path: locate(name, directory)?,
        arguments: arguments.to_vec(),
        directory: directory.to_owned(),
        node_count: endpoints.len(),
        guardian: guardian.clone(),
        output: output.clone(),
    });

    let mut pools = BTreeMap::new();
    for endpoint in endpoints {
        let pool = Pool::new(program.clone(), endpoint.clone());
        pools.insert(endpoint.id.clone(), pool);
    }
    try_join_all(pools.values().map(|pool| pool.grow())).await?;

    Ok(Arc::new(ProgramClient {
        capabilities,
        pools,
    }))
}

fn locate(name: &str, directory: &Path) -> Result<PathBuf, String> {
    if !name.contains('/') {
        return find_program(name).ok_or_else(|| {
            format!(
                "the client program {name} is not in PATH: \
                 install it, or write ./{name} for a file beside the recipe"
            )
        });
    }

    let path = directory.join(name);
    find_program(&path.to_string_lossy()).ok_or_else(|| {
        format!(
            "the client program {} is missing or not executable",
            path.display()
        )
    })
}

struct ProgramClient {
    capabilities: ClientCapabilities,
    pools: BTreeMap<NodeId, Arc<Pool>>,
}

impl StoreClient for ProgramClient {
    fn capabilities(&self) -> ClientCapabilities {
        self.capabilities.clone()
    }

    fn probe<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Result<NodeStatus, RequestError>> {
        boxed(async move {
            let response = self.call(node, &Request::Probe).await?.into_ok()?;
            self.status(node, response)
        })
    }

    fn get<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        consistency: Consistency,
    ) -> BoxFuture<'a, ReadResult> {
        boxed(async move {
            let request = Request::Read {
                key: key.as_str().to_owned(),
                consistency: self.offered_consistency(consistency)?,
            };
            let response = self.call(node, &request).await?.into_ok()?;

            let Some(text) = response.value.ok_or_else(|| missing("read", "value"))? else {
                return Ok(None);
            };
            if self.capabilities.compare_and_set && response.version.is_none() {
                return Err(missing("read", "version"));
            }

            let value = bytes::from_stored(text.as_bytes()).expect("a string is UTF-8");
            Ok(Some((value, response.version)))
        })
    }

    fn put<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        value: &'a Value,
        options: &'a WriteOptions,
    ) -> BoxFuture<'a, WriteResult> {
        boxed(async move {
            let text = String::from_utf8(bytes::to_stored(value)).expect("a value is UTF-8");
            let request = self.write_request(key, Some(text), options)?;
            self.call(node, &request).await?.into_outcome(&request)
        })
    }

    fn delete<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        options: &'a WriteOptions,
    ) -> BoxFuture<'a, WriteResult> {
        boxed(async move {
            let request = self.write_request(key, None, options)?;
            self.call(node, &request).await?.into_outcome(&request)
        })
    }
}

impl ProgramClient {
    async fn call(&self, node: &NodeId, request: &Request) -> Result<Response, RequestError> {
        match self.pools.get(node) {
            Some(pool) => pool.call(request).await,
            None => Err(RequestError::Unavailable(format!(
                "the cluster has no node {node}"
            ))),
        }
    }

    /// Reads the response to a probe, which must have each field that the recipe's capabilities promise.
    fn status(&self, node: &NodeId, response: Response) -> Result<NodeStatus, RequestError> {
        if self.capabilities.terms && response.term.is_none() {
            return Err(missing("probe", "term"));
        }

        let leader = if self.capabilities.leaders {
            response.leader.ok_or_else(|| missing("probe", "leader"))?
        } else {
            None
        };
        let role = match &leader {
            Some(stranger) if !self.pools.contains_key(stranger) => {
                return Err(RequestError::OutcomeUnknown(format!(
                    "the client program named the leader \"{stranger}\", \
                     which is no node id such as {node}"
                )));
            }
            Some(leader) if leader == node => Role::Leader,
            _ => Role::Follower,
        };

        Ok(NodeStatus {
            node_id: node.clone(),
            role,
            term: response.term.unwrap_or(0),
            leader_id: leader,
            total_keys: 0,
            keys: None,
            detail: None,
        })
    }

    /// Returns the weakest read of the program that is at least as strong as `wanted`.
    fn offered_consistency(&self, wanted: Consistency) -> Result<Consistency, RequestError> {
        // The variants are declared from the weakest to the strongest.
        let strength = |level: &Consistency| *level as u8;

        let offered = self.capabilities.reads.iter().copied();
        offered
            .filter(|level| strength(level) >= strength(&wanted))
            .min_by_key(strength)
            .ok_or_else(|| unsupported(&format!("read with the consistency {}", wanted.as_str())))
    }

    /// Without a `value`, deletes the key.
    fn write_request(
        &self,
        key: &Key,
        value: Option<String>,
        options: &WriteOptions,
    ) -> Result<Request, RequestError> {
        if options.idempotency_key.is_some() {
            return Err(unsupported("use idempotency keys"));
        }

        let key = key.as_str().to_owned();
        match (options.if_absent, options.if_version.clone(), value) {
            (false, None, Some(value)) => Ok(Request::Write { key, value }),
            (false, None, None) => Ok(Request::Delete { key }),
            _ if !self.capabilities.compare_and_set => Err(unsupported("check preconditions")),
            (true, Some(_), _) => Err(unsupported("check two preconditions at once")),
            (_, expected, value) => Ok(Request::Cas {
                key,
                value,
                expected,
            }),
        }
    }
}

fn missing(request: &str, field: &str) -> RequestError {
    RequestError::OutcomeUnknown(format!(
        "the client program answered a {request} without \"{field}\""
    ))
}
