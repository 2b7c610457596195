//! Finds the cluster that a command is for, and its nodes.

use std::collections::BTreeMap;
use std::net::TcpStream;
use std::time::Duration;

use clap::Args;

use crate::base::error_code::ErrorCode;
use crate::base::rules::MissingRules;
use crate::base::shell;
use crate::base::text::{clean, join};
use crate::base::types::NodeId;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::node_numbers::by_number;
use crate::cli::shared::runtime::block_on;
use crate::cli::shared::{CliError, GlobalArgs, kept_data, other_version};
use crate::client::cluster_status::Remedy;
use crate::client::control::{self, ControlClient, ControlError};
use crate::client::data::{DataClient, Forbidden};
use crate::client::registry::stopped::{self, StoppedCluster};
use crate::client::registry::{self, FindError, StateFile};
use crate::client::{cluster_status, peer_status};
use crate::model::faults::target::Target;
use crate::model::host::DesiredState;
use crate::model::wire::control::{ClusterInfoBrief, ClusterStatus, NodeAddress, NodeRow};
use crate::model::wire::programs::ProjectStart;
use crate::model::wire::services::ServiceRow;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::subject::Subject;
use crate::os::process::is_suspended;

/// How long a node may take to answer, unless a command sets another timeout.
pub(crate) const NODE_TIMEOUT: Duration = Duration::from_secs(5);

const START_INTERVAL: Duration = Duration::from_millis(10);

/// The hint where a command takes one node.
pub(crate) const ROLES_HINT: &str = "or write a role: leader, follower, random";

/// Nodes without a state file, started with `cluster node`.
#[derive(Args, Clone, Default)]
pub(crate) struct Peers {
    /// Comma-separated URLs of nodes started with `cluster node`, or by another user
    #[arg(long, value_name = "URL,…", value_delimiter = ',')]
    pub(crate) peers: Vec<String>,
}

pub(crate) struct RunningCluster {
    pub(crate) state: StateFile,
    pub(crate) control: ControlClient,
}

/// Finds the running cluster that `global` names, or the one that a command without a name means.
pub(crate) fn find_running(global: &GlobalArgs) -> Result<RunningCluster, CliError> {
    let state = registry::find(global.cluster.as_ref()).map_err(not_found)?;
    connect(state)
}

/// Finds the stopped cluster that `global` names, or else the only one with a name of the user's, if none of
/// the user's own runs.
pub(crate) fn find_stopped(global: &GlobalArgs) -> Option<StoppedCluster> {
    let mut stopped = stopped::list();

    if let Some(name) = &global.cluster {
        return stopped
            .into_iter()
            .find(|cluster| cluster.name == name.as_str());
    }

    stopped.retain(|cluster| cluster.former_name.is_none());
    let is_alone = stopped.len() == 1 && registry::list().ok()?.is_empty();
    stopped.pop().filter(|_| is_alone)
}

/// Finds the next run of the cluster called `name`.
pub(crate) fn find_again(name: &str) -> Result<RunningCluster, CliError> {
    let name = name.parse().ok();
    connect(registry::find(name.as_ref()).map_err(not_found)?)
}

/// Whether the cluster that wrote `state` runs a Compose project, and does so for longer than one command.
pub(crate) fn runs_compose(state: &StateFile) -> bool {
    let options = registry::start_options(state);
    options.is_some_and(|options| {
        options
            .flags
            .iter()
            .any(|flag| flag.starts_with("--compose="))
    })
}

pub(crate) fn connect(state: StateFile) -> Result<RunningCluster, CliError> {
    other_version::note(&state);

    let control = ControlClient::new(&state.control, &state.token)
        .map_err(|error| CliError::system("cannot start a client", &error))?;
    Ok(RunningCluster { state, control })
}

/// Returns the error for a cluster that does not run, and has a record.
fn stopped_error(name: Option<&str>) -> Option<CliError> {
    let mut records = stopped::list();
    records.retain(|record| name.is_none_or(|name| record.name == name));
    records.sort_by_key(|record| record.former_name.is_some());

    let first = records.first()?;
    let condition = kept_data::condition(first);
    let message = match records.as_slice() {
        [_] if name.is_some() => {
            format!(
                "no cluster called {} is running, because it {condition}",
                first.name
            )
        }
        [_] => format!("no cluster is running, because {} {condition}", first.name),
        several => {
            let names = join(several.iter().map(|record| &record.name), ", ");
            format!("no cluster is running, and these were stopped: {names}")
        }
    };

    Some(CliError::no_cluster(message).hint(kept_data::way_back(first)))
}

fn not_found(error: FindError) -> CliError {
    if let FindError::NotRunning { name, .. } = &error
        && let Some(error) = stopped_error(name.as_deref())
    {
        return error;
    }

    match error {
        FindError::Directory(error) => error.into(),
        FindError::NotRunning { name: None, others } => none_without_name(&others),
        FindError::NotRunning {
            name: Some(name),
            others,
        } if others.is_empty() => {
            CliError::no_cluster(format!("no cluster called {name} is running")).hint(format!(
                "start it: {}",
                CommandLine::new("up").option("cluster", &name)
            ))
        }
        FindError::NotRunning {
            name: Some(name),
            others,
        } => CliError::no_cluster(format!(
            "no cluster called {name} is running; the running clusters are {}",
            others.join(", ")
        )),
        FindError::Several(names) => {
            // A project has the name of its folder.
            let here = std::env::current_dir().unwrap_or_default();
            let own = names.iter().find(|name| here.ends_with(name));
            let first = own.or(names.first()).cloned().unwrap_or_default();
            CliError::no_cluster(format!(
                "several clusters are running: {}",
                names.join(", ")
            ))
            .hint(format!(
                "choose one: {}; or, for this terminal: export CLUSTER_NAME={first}",
                shell::option("cluster", &first)
            ))
        }
    }
}

/// `of_tests` are the running clusters, each of which needs its name.
fn none_without_name(of_tests: &[String]) -> CliError {
    const START_ONE: &str = "start one: cluster up --nodes 3";

    let (message, way_to_test) = match of_tests {
        [] => return CliError::no_cluster("no cluster is running").hint(START_ONE),
        [name] => (
            format!("no cluster is running, except {name}, which belongs to a test"),
            format!("or name that one: {}", shell::option("cluster", name)),
        ),
        several => (
            format!(
                "no cluster is running, except {} that belong to tests",
                several.len()
            ),
            "or find the name for --cluster: cluster ls".to_owned(),
        ),
    };
    CliError::no_cluster(message).hint(format!("{START_ONE}; {way_to_test}"))
}

impl RunningCluster {
    /// Waits for the answer to a request to the control server, and explains a failure.
    pub(crate) async fn ask<T>(
        &self,
        request: impl Future<Output = Result<T, ControlError>>,
    ) -> Result<T, CliError> {
        request.await.map_err(|error| self.to_error(error))
    }

    /// Returns the rules of Raft that the cluster lacks; none if it does not answer.
    pub(crate) async fn missing_rules(&self) -> MissingRules {
        let info = self.control.info().await;

        info.map(|info| info.missing_rules()).unwrap_or_default()
    }

    /// Explains why a request to the control server failed.
    pub(crate) fn to_error(&self, error: ControlError) -> CliError {
        let StateFile { name, pid, .. } = &self.state;
        match error {
            ControlError::Rejected(detail) => {
                let kept = [
                    ErrorCode::UnknownNode,
                    ErrorCode::Unauthorized,
                    ErrorCode::Stopping,
                    ErrorCode::Unsupported,
                    ErrorCode::OutcomeUnknown,
                ];
                let code = kept
                    .into_iter()
                    .find(|code| detail.has(*code))
                    .unwrap_or(ErrorCode::Refused);

                let error = CliError::new(code, detail.message);
                let hint = match code {
                    // The server's hint is for programs that send requests themselves.
                    ErrorCode::Unauthorized => Some(format!(
                        "the state file of cluster {name} holds another token: to get a new one, restart the cluster"
                    )),
                    _ => detail.hint,
                };
                match hint {
                    Some(hint) if hint == control::SEE_STATUS => error.see_status(),
                    Some(hint) => error.hint(hint),
                    None => error,
                }
            }
            ControlError::TimedOut if is_suspended(*pid) => CliError::new(
                ErrorCode::Suspended,
                format!("cluster {name} (pid {pid}) is suspended and does not answer"),
            )
            .hint(format!(
                "to continue it: kill -CONT {pid}, or type fg in its terminal"
            )),
            ControlError::TimedOut => CliError::new(
                ErrorCode::Silent,
                format!("cluster {name} (pid {pid}) does not answer"),
            )
            .hint(format!(
                "wait, and try again; or, to remove it with the data in its memory: kill {pid}"
            )),
            ControlError::Unreachable => self.unreachable_error(),
            ControlError::UnexpectedResponse(response) => {
                let response: String = response.chars().take(80).collect();
                let message = format!("cannot read the response of cluster {name}: {response}");
                CliError::new(ErrorCode::Strange, message)
            }
        }
    }

    /// Explains a connection that was refused or broke. This alone does not show that the cluster has stopped.
    fn unreachable_error(&self) -> CliError {
        let StateFile {
            name, pid, control, ..
        } = &self.state;
        let cluster = format!("cluster {name} (pid {pid})");
        let address = control.trim_start_matches("http://").parse().ok();
        let is_listening = address
            .is_some_and(|address| TcpStream::connect_timeout(&address, NODE_TIMEOUT).is_ok());

        if !registry::is_running(&self.state) {
            return CliError::no_cluster(format!("{cluster} has stopped"));
        }
        if !is_listening {
            return CliError::no_cluster(format!(
                "{cluster} is stopping, or this command cannot reach it at {control}"
            ));
        }

        let message = format!(
            "{cluster} runs, but closed the connection before it answered; if you asked for a change, it may have \
            taken effect"
        );
        CliError::new(ErrorCode::OutcomeUnknown, message).see_status()
    }

    /// Describes the store, unless it is the built-in one. That one answers even if its control server does not.
    pub(crate) async fn store(&self) -> Result<StoreUnderTest, CliError> {
        if registry::engine(&self.state).is_none() {
            return Ok(StoreUnderTest::BuiltIn);
        }
        self.ask(self.control.store()).await
    }

    /// Like [`store`](Self::store), but waits while `cluster compose` has yet to find out whether the nodes have roles.
    pub(crate) async fn started_store(&self) -> Result<StoreUnderTest, CliError> {
        loop {
            let store = self.store().await?;
            if store.project_start() != Some(&ProjectStart::UnderWay) {
                return Ok(store);
            }
            tokio::time::sleep(START_INTERVAL).await;
        }
    }

    pub(crate) async fn subject(&self) -> Result<Subject, CliError> {
        Ok(self.store().await?.subject())
    }

    /// Returns the nodes with the URLs that a data client needs. These may hold the token.
    pub(crate) async fn data_nodes(&self) -> Result<Vec<NodeAddress>, CliError> {
        let mut nodes = self.state.nodes.clone();
        let store = self.started_store().await?;
        if !store.is_built_in() {
            if let Some(why) = store.explain_unknown_api() {
                return Err(CliError::new(ErrorCode::Unsupported, why));
            }
            if let Some(why) = store.subject().operation_refusal() {
                return Err(CliError::new(ErrorCode::Unsupported, why));
            }
            for node in &mut nodes {
                node.url = self.control.gateway_url(&node.id);
            }
        }
        Ok(nodes)
    }

    pub(crate) async fn status(&self) -> Result<ClusterStatus, CliError> {
        self.ask(self.control.status()).await
    }

    /// Returns none unless the cluster runs a Compose project.
    pub(crate) async fn services(&self) -> Result<Vec<ServiceRow>, CliError> {
        self.ask(self.control.services()).await
    }

    /// Finds a node, or a service beside the nodes.
    pub(crate) async fn find_member(&self, name: &str) -> Result<NodeId, CliError> {
        let mut ids = Vec::from_iter(self.state.nodes.iter().map(|node| node.id.clone()));
        let is_named = |id: &&NodeId| id.as_str() == name;
        if !ids.iter().any(|id| is_named(&id)) {
            ids.extend_from_slice(self.store().await?.beside());
        }

        let found = ids.iter().find(is_named).cloned();
        found.ok_or_else(|| unknown_node(name, ids.iter()))
    }

    /// Returns the second names of the nodes. If the cluster does not answer, the command itself reports that.
    pub(crate) async fn aliases(&self) -> BTreeMap<String, NodeId> {
        let store = self.store().await.unwrap_or_default();
        let ids = || self.state.nodes.iter().map(|node| &node.id);
        let short = |id: &NodeId| {
            Some((
                format!("node{}", id.as_str().strip_prefix("node-")?),
                id.clone(),
            ))
        };

        let mut aliases: BTreeMap<_, _> = ids().filter_map(short).collect();
        aliases.extend(by_number(ids()));

        let beside = store.beside();
        aliases.retain(|name, _| ids().chain(beside).all(|id| id.as_str() != name));
        if let Some(programs) = store.programs() {
            aliases.extend(programs.aliases.clone());
        }
        aliases
    }

    /// Fails if the nodes of `cluster compose` have no roles, and says how they get some.
    pub(crate) async fn check_api(&self) -> Result<(), CliError> {
        match self.started_store().await?.explain_unknown_api() {
            Some(why) => Err(CliError::new(ErrorCode::Unsupported, why)),
            None => Ok(()),
        }
    }
}

/// Like [`RunningCluster::aliases`], for a caller that has no runtime yet.
pub(crate) fn aliases(running: &RunningCluster) -> BTreeMap<String, NodeId> {
    let mut aliases = BTreeMap::new();
    let _ = block_on(Box::pin(async {
        aliases = running.aliases().await;
        Ok(())
    }));
    aliases
}

/// Returns the ids for names and single roles. No names stand for all nodes, as `all` does.
pub(crate) async fn named_nodes(
    global: &GlobalArgs,
    names: &[String],
) -> Result<Vec<String>, CliError> {
    let running = find_running(global)?;
    let mut ids = Vec::new();
    for name in names.iter().filter(|_| names != ["all"]) {
        ids.push(resolve_node(name, &running).await?.to_string());
    }
    Ok(ids)
}

pub(crate) async fn resolve_node(name: &str, running: &RunningCluster) -> Result<NodeId, CliError> {
    let Some(role) = Target::role(name) else {
        let found = running.find_member(name).await;
        return found.map_err(|error| error.hint(ROLES_HINT));
    };
    if matches!(role, Target::Leader | Target::Follower) {
        running.check_api().await?;
    }

    let seed = running.control.time_or_running().await.role_seed();
    let node = running.status().await?.resolve(&role, seed);
    node.map_err(|error| CliError::new(ErrorCode::NoSuchNode, error.to_string()).see_status())
}

/// Returns the error for a cluster without any node that answers. Its process may be suspended.
pub(crate) async fn no_answer_error(global: &GlobalArgs, peers: &Peers) -> CliError {
    let running = find_running(global).ok().filter(|_| peers.peers.is_empty());
    match running {
        Some(running) if is_suspended(running.state.pid) => {
            running.to_error(ControlError::TimedOut)
        }
        _ => CliError::new(ErrorCode::NoNode, "no node answers").hint(remedy(global, peers).await),
    }
}

/// Asks as an observer, so a fault between the client and the leader does not hide it.
pub(crate) async fn has_leader(global: &GlobalArgs, peers: &Peers) -> bool {
    let status = status(global, peers).await;
    status.is_ok_and(|status| status.leader.is_some())
}

/// Returns a hint for a cluster that takes no write.
pub(crate) async fn remedy(global: &GlobalArgs, peers: &Peers) -> String {
    let status = status(global, peers).await.ok();
    if let Some(leader) = status.as_ref().and_then(cluster_status::unlisted_leader) {
        return format!("the leader, {leader}, is not in --peers: write its URL there, too");
    }
    // No command can revive nodes that run as separate processes.
    if !peers.peers.is_empty() {
        let status = CommandLine::new("status").option("peers", peers.peers.join(","));
        return format!("see: {status}");
    }
    let (purpose, command) = match status.as_ref().and_then(Remedy::for_writes) {
        Some(remedy) => remedy.advice(),
        None => ("see", CommandLine::new("status")),
    };
    format!("{purpose}: {}", command.in_cluster(global.cluster_name()))
}

/// Returns the nodes of the running cluster, or those of `--peers` with the names that they report.
pub(crate) async fn nodes(
    global: &GlobalArgs,
    peers: &Peers,
) -> Result<Vec<NodeAddress>, CliError> {
    if peers.peers.is_empty() {
        return find_running(global)?.data_nodes().await;
    }
    let rows = rows(peers).await?;
    Ok(rows
        .into_iter()
        .map(|row| NodeAddress {
            id: row.id,
            url: row.url,
        })
        .collect())
}

/// Parses `URL` or `NAME=URL`. Without a name, the URL is also the id.
pub(crate) fn peer(url: &str) -> Result<NodeAddress, CliError> {
    let url = url.trim().trim_end_matches('/');
    let (name, url) = url.split_once('=').unwrap_or((url, url));
    let host = url.strip_prefix("http://").unwrap_or_default();
    let is_base = !host.is_empty() && !host.contains(['/', '?', '#', ' ', '@']);
    match NodeId::new(name) {
        Ok(id) if is_base => Ok(NodeAddress {
            id,
            url: url.to_owned(),
        }),
        _ => Err(CliError::usage(format!("{url:?} is not the URL of a node"))
            .hint("write it as http://127.0.0.1:4001")),
    }
}

/// Asks the nodes of `--peers` for their status.
async fn rows(peers: &Peers) -> Result<Vec<NodeRow>, CliError> {
    let desired = |url: &String| {
        let NodeAddress { id, url } = peer(url)?;
        Ok(DesiredState {
            id,
            url,
            alive: true,
            paused: false,
            since: String::new(),
            crash: None,
            cannot_start: None,
        })
    };
    let nodes = peers
        .peers
        .iter()
        .map(desired)
        .collect::<Result<Vec<DesiredState>, CliError>>()?;

    let client = data_client(Duration::from_secs(1))?;
    let rows = cluster_status::query_foreign_nodes(&client, nodes).await;
    rows.map_err(|(url, Forbidden { error, hint })| {
        let message = format!("{url} responds with 403: {}", clean(&error));
        let error = CliError::new(ErrorCode::Rejected, message);

        match hint {
            Some(hint) => error.hint(clean(&hint)),
            None => error,
        }
    })
}

/// Returns the error for a node that does not exist. It lists the nodes that do.
pub(crate) fn unknown_node<'a>(name: &str, ids: impl Iterator<Item = &'a NodeId>) -> CliError {
    let ids = Vec::from_iter(ids);
    let meant = by_number(ids.iter().copied()).remove(name);
    let advice = meant.map(|id| format!("; write {id}")).unwrap_or_default();

    let ids = match ids.as_slice() {
        [first, .., last] if ids.len() > 12 => format!("{first} to {last}"),
        few => join(few, ", "),
    };
    CliError::new(
        ErrorCode::UnknownNode,
        format!("unknown node {name:?} (nodes: {ids}){advice}"),
    )
}

/// Returns the status of the running cluster, or of the nodes of `--peers`.
pub(crate) async fn status(global: &GlobalArgs, peers: &Peers) -> Result<ClusterStatus, CliError> {
    if peers.peers.is_empty() {
        return find_running(global)?.status().await;
    }
    let mut rows = rows(peers).await?;
    rows.sort_by(|a, b| a.id.cmp(&b.id));
    let info = ClusterInfoBrief {
        program: env!("CARGO_PKG_VERSION").to_owned(),
        name: "peers".to_owned(),
        pid: None,
        started_at: None,
        mode: None,
        storage: None,
    };
    Ok(peer_status::summarize(info, rows))
}

pub(crate) fn data_client(timeout: Duration) -> Result<DataClient, CliError> {
    DataClient::new(timeout).map_err(|error| CliError::system("cannot start a client", &error))
}

/// Returns the client for reads that the user has not asked for. They are no part of the run.
pub(crate) fn observer(timeout: Duration) -> Result<DataClient, CliError> {
    DataClient::observer(timeout).map_err(|error| CliError::system("cannot start a client", &error))
}
