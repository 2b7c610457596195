//! The store client that passes each operation to a client program.
//! `manual/schemas/client-program.json` has the protocol.

mod pool;
mod protocol;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::future::try_join_all;

use self::pool::{Pool, Program};
use self::protocol::{Request, Response};
use crate::base::order::CollectMap;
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
    let pool = |endpoint: &Endpoint| {
        (
            endpoint.id.clone(),
            Pool::new(program.clone(), endpoint.clone()),
        )
    };
    let pools = endpoints.iter().map(pool).collect_map();
    try_join_all(pools.values().map(|pool| pool.grow())).await?;
    Ok(Arc::new(ProgramClient {
        capabilities,
        pools,
    }))
}

fn locate(name: &str, directory: &Path) -> Result<PathBuf, String> {
    if !name.contains('/') {
        return find_program(name).ok_or_else(|| {
            format!("the client program {name} is not in PATH: install it, or write ./{name} for a file beside the recipe")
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
            if self.capabilities.terms && response.term.is_none() {
                return Err(missing("probe", "term"));
            }
            let leader = if self.capabilities.leaders {
                response.leader.ok_or_else(|| missing("probe", "leader"))?
            } else {
                None
            };
            if let Some(stranger) = leader.as_ref().filter(|id| !self.pools.contains_key(*id)) {
                return Err(RequestError::OutcomeUnknown(format!(
                    "the client program named the leader \"{stranger}\", which is no node id such as {node}"
                )));
            }
            Ok(NodeStatus {
                node_id: node.clone(),
                role: if leader.as_ref() == Some(node) {
                    Role::Leader
                } else {
                    Role::Follower
                },
                term: response.term.unwrap_or(0),
                leader_id: leader,
                total_keys: 0,
                keys: None,
                detail: None,
            })
        })
    }

    fn get<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        consistency: Consistency,
    ) -> BoxFuture<'a, ReadResult> {
        boxed(async move {
            // A stronger read can stand in for a weaker one.
            let offered = self.capabilities.reads.iter().copied();
            let consistency = offered
                .filter(|level| *level as u8 >= consistency as u8)
                .min_by_key(|level| *level as u8)
                .ok_or_else(|| {
                    unsupported(&format!(
                        "read with the consistency {}",
                        consistency.as_str()
                    ))
                })?;
            let key = key.as_str().to_owned();
            let response = self
                .call(node, &Request::Read { key, consistency })
                .await?
                .into_ok()?;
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
        let unknown = || RequestError::Unavailable(format!("the cluster has no node {node}"));
        self.pools
            .get(node)
            .ok_or_else(unknown)?
            .call(request)
            .await
    }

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
