//! Boots the nodes of a recipe, one kind of process after the other, and connects the store clients.

use std::sync::Arc;
use std::time::SystemTime;

use futures_util::future::try_join_all;
use tokio::sync::{MutexGuard, watch};

use crate::base::debug_log::OrLog;
use crate::base::error_code::ErrorCode;
use crate::base::sync::Mutex;
use crate::base::task::join_few;
use crate::base::types::NodeId;
use crate::external::processes::EngineSpec;
use crate::external::processes::failure::NodeFailure;
use crate::external::processes::host::ProcessHost;
use crate::external::processes::layout::{Layout, ReservedFronts, loopback};
use crate::external::processes::node::{Environment, NodeProcesses};
use crate::external::processes::own_program::{
    ROUTES_HINT, SERVICE_HINT, START_HINT, with_private_advice,
};
use crate::external::processes::postgres_login;
use crate::external::processes::private::{self, Private};
use crate::external::processes::programs::guardian_for;
use crate::external::processes::recipe::{CLIENT_PORT, Client};
use crate::external::processes::services::Services;
use crate::external::processes::startup::{self, POLL_INTERVAL, Step};
use crate::external::processes::template::{NodePorts, PortPair};
use crate::external::programs::files::has_changed;
use crate::external::proxy::Proxy;
use crate::external::stores::routes::{HttpNode, RoutesClient, TrialError};
use crate::external::stores::{etcd, postgres, program, redis};
use crate::hosts::cluster::boot::random_seed;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::net::Network;
use crate::hosts::cluster::{ClusterOptions, StartError};
use crate::os::process::{self, OutputLog};
use crate::stores::{Endpoint, StoreClient, StoreClients};

/// The nodes of a cluster, while its boot holds their locks.
pub(super) type Nodes<'a> = [MutexGuard<'a, NodeProcesses>];

/// Boots all nodes or none, on the network of `spec`.
pub(super) async fn boot_once(
    spec: EngineSpec,
    options: &ClusterOptions,
    notify: fn(String),
) -> Result<Arc<dyn NodeHost>, StartError> {
    if spec.own_programs.is_none() {
        for process in &spec.recipe.processes {
            spec.check_programs(process)?;
        }
    }
    // Each connection takes two descriptors in the proxy. A limit that stays low only allows fewer connections.
    rlimit::increase_nofile_limit(1 << 16).or_log("raise the limit of open files");

    let host = prepare_host(spec, options, notify).await?;
    if host.environment.spec.only_runs() {
        host.run_project();
    } else if let Err(error) = boot_nodes(&host).await {
        host.abandon().await;
        return Err(error);
    }

    host.watch_bypasses().await;
    Ok(host)
}

/// Makes the directories, the networks and the ports, and starts no node.
async fn prepare_host(
    spec: EngineSpec,
    options: &ClusterOptions,
    notify: fn(String),
) -> Result<Arc<ProcessHost>, StartError> {
    let user = spec.user()?;
    let guardian = guardian_for(user)
        .map_err(|error| failed(&spec, format!("cannot start a process: {error}").into()))?;
    let (layout, mut fronts) = Layout::create(&spec, options, &guardian, user)?;

    let net = Network::default();
    // A recipe with routes may run a store that the user wrote.
    if spec.own_programs.is_some() || spec.has_routes() && Proxy::identifies_senders() {
        net.carried().begin();
    }
    let proxy = Proxy::new(net.clone());
    if spec.only_runs() {
        proxy.close_gracefully();
    }
    if let Some(recorder) = &options.recorder {
        proxy.record_into(recorder.clone());
    }

    let environment = Arc::new(Environment {
        private: Private::start(&spec, options, &proxy).await?,
        services: Services::new(spec.services()),
        backends: layout
            .nodes
            .iter()
            .map(|ports| watch::Sender::new(loopback(ports[CLIENT_PORT].private)))
            .collect(),
        warnings: watch::Sender::default(),
        listened: watch::Sender::default(),
        escapes: watch::Sender::default(),
        emptied: Mutex::default(),
        notify,
        spec,
        layout,
        guardian,
        user,
        proxy,
        output: OutputLog::default(),
    });
    let spec = &environment.spec;

    let made = environment.make_volumes();
    made.map_err(|error| failed(spec, format!("cannot make a volume: {error}").into()))?;

    fronts.extend(spec.beside.iter().map(|_| ReservedFronts::new()));
    let mut all = Vec::new();
    for (position, fronts) in fronts.into_iter().enumerate() {
        let processes = NodeProcesses::new(environment.clone(), position, fronts);
        all.push(processes.map_err(|error| failed(spec, error.to_string().into()))?);
    }
    Ok(ProcessHost::new(environment, net, all, options)?)
}

fn failed(spec: &EngineSpec, failure: NodeFailure) -> StartError {
    let hint = if spec.is_private() {
        private::START_HINT
    } else if spec.is_service() || spec.own_programs.is_some() && spec.has_routes() {
        SERVICE_HINT
    } else if spec.own_programs.is_some() {
        START_HINT
    } else {
        "check the settings and the recipe; `cluster engines NAME` prints a built-in one, and `cluster up --data-dir DIR` keeps the log files of a daemon"
    };

    let hint = if failure.is_not_built() {
        "then run this command again".to_owned()
    } else {
        spec.with_advice(hint)
    };
    let failure = Box::new(failure);
    StartError::Node { failure, hint }
}

/// Starts nodes that must serve their clients, and checks that they do.
async fn boot_nodes(host: &ProcessHost) -> Result<(), StartError> {
    let environment = &host.environment;
    let began = SystemTime::now();
    let mut nodes = join_few(host.nodes().iter().map(|slot| slot.processes.lock())).await;

    let started = async {
        let beside = async { Ok(host.start_beside().await?) };
        tokio::try_join!(start_nodes(environment, &mut nodes), beside)?;

        let notices = startup::finish_boot(&mut nodes).into_iter();
        notices
            .chain(unreachable_descendants())
            .for_each(environment.notify);
        Ok::<_, NodeFailure>(connect(environment).await?)
    };
    let clients = started.await;
    let mut clients =
        clients.map_err(|failure| failed(&environment.spec, failure.with_advice(environment)))?;

    if clients.is_some() && environment.spec.has_routes() {
        let tried = try_routes(environment).await;
        let crash = check_running(environment, &nodes).await;
        refuse_shared_data(&environment.spec, began)?;
        // A crash explains more than the answers that it has cost.
        crash.and(tried)?;
    } else if clients.is_some() && environment.spec.own_programs.is_some() {
        let has_status = wait_for_status(environment, &nodes).await;
        let has_status = has_status.map_err(|failure| failed(&environment.spec, failure))?;
        clients = clients.filter(|_| has_status);
    }

    drop(nodes);
    host.watch_nodes().await;
    host.observe_with(clients);
    Ok(())
}

/// Returns whether the programs have the chapter's status. Fails if they must have it.
async fn wait_for_status(
    environment: &Environment,
    nodes: &Nodes<'_>,
) -> Result<bool, NodeFailure> {
    let nodes = Vec::from_iter(nodes.iter().filter(|node| !node.running.is_empty()));
    let lacks = join_few(nodes.iter().map(|node| node.wait_for_status())).await;
    let lack = lacks.iter().flatten().flatten().next().cloned();
    for (node, answer) in nodes.iter().zip(lacks) {
        // If one program has other routes, the answers of the others do not matter.
        if lack.is_none() || node.exit().is_some() {
            answer?;
        }
    }
    Ok(lack.map(|lack| environment.warn(lack)).is_none())
}

async fn check_running(environment: &Environment, nodes: &Nodes<'_>) -> Result<(), StartError> {
    for node in nodes {
        if let Err(failure) = node.check_running(None).await {
            let hint = if environment.spec.is_private() {
                private::START_HINT
            } else {
                SERVICE_HINT
            };
            let hint = environment.spec.with_advice(hint);
            let failure = Box::new(failure);
            return Err(StartError::Node { failure, hint });
        }
        if environment.spec.own_programs.is_some() {
            node.warn_if_public().await;
        }
    }
    Ok(())
}

pub(super) async fn try_routes(environment: &Environment) -> Result<(), StartError> {
    let (failover, seed) = (environment.spec.recipe.timers.failover, random_seed()?);
    let tried = async {
        routes_client(environment, Side::Private, false)
            .map_err(TrialError::Routes)?
            .try_routes(failover, seed, &|| environment.proxy.peer_traffic())
            .await
    };
    let tried = tried.await;
    let notices = tried.map_err(|error| match error {
        TrialError::Routes(why) => StartError::failed(
            ErrorCode::RoutesFailed,
            why + &environment.program_errors().indented(),
            environment.spec.with_advice(ROUTES_HINT),
        ),
        TrialError::NoSteadyLeader => StartError::failed(
            ErrorCode::BootFailed,
            "the leader kept changing without any fault, so cluster could not try the routes"
                .to_owned(),
            "let the leader send several heartbeats in each election timeout; \
            on a busy machine, close other programs or make that timeout longer",
        ),
    })?;
    notices.into_iter().for_each(environment.notify);
    Ok(())
}

/// Nodes that share their files would be judged for what they never do in containers.
fn refuse_shared_data(spec: &EngineSpec, began: SystemTime) -> Result<(), StartError> {
    let nodes = spec.rewritten_nodes();
    let mut paths = nodes.iter().flat_map(|node| &node.fixed_paths);
    match paths.find(|fixed| has_changed(&fixed.path, began)) {
        Some(fixed) => Err(StartError::failed(
            ErrorCode::BootFailed,
            format!(
                "the nodes have written into {} of this machine",
                fixed.path.display()
            ),
            with_private_advice(&fixed.warning),
        )),
        None => Ok(()),
    }
}

fn unreachable_descendants() -> Option<String> {
    let sentence = "this system cannot follow a process that leaves its process group, so faults would miss a \
        daemon; the nodes must start none";
    (!process::reaches_descendants()).then(|| sentence.to_owned())
}

async fn start_nodes(environment: &Environment, nodes: &mut Nodes<'_>) -> Result<(), NodeFailure> {
    for process in &environment.spec.recipe.processes {
        let listed = environment.spec.listed_nodes();
        let now = nodes
            .iter_mut()
            .filter(|node| listed.is_none_or(|it| !it[node.position].starts_later));
        try_join_all(now.map(|node| node.start(process))).await?;
        if environment.spec.own_programs.is_some() {
            continue;
        }
        if process.creates.is_some() {
            await_step(nodes, Step::Create).await?;
        }
        await_step(nodes, Step::Listen).await?;
        if process.ready.is_some() {
            await_step(nodes, Step::Answer).await?;
        }
    }
    postgres_login::close_open_servers(environment).await?;
    nodes[0].set_up().await?;
    postgres_login::restore_password(environment, nodes).await
}

/// Waits until all nodes have taken `step`. Those that have go on opening fronts, which the others may need.
pub(super) async fn await_step(nodes: &mut Nodes<'_>, step: Step) -> Result<(), NodeFailure> {
    nodes.iter_mut().for_each(|node| node.begin(step));
    let mut waiting = vec![true; nodes.len()];
    loop {
        let polls = nodes.iter_mut().zip(&mut waiting);
        try_join_all(polls.map(async |(node, is_waiting)| {
            node.look_after().await?;
            *is_waiting = *is_waiting && node.awaited().await?.is_some();
            Ok::<_, NodeFailure>(())
        }))
        .await?;
        if !waiting.contains(&true) {
            return Ok(());
        }
        // A look for a path is cheap, and all nodes wait for its result.
        let divisor = if step == Step::Create { 5 } else { 1 };
        tokio::time::sleep(POLL_INTERVAL / divisor).await;
    }
}

pub(super) async fn connect(environment: &Environment) -> Result<Option<StoreClients>, String> {
    let Some(kind) = &environment.spec.recipe.client else {
        return Ok(None);
    };
    Ok(Some(StoreClients {
        client: client(environment, kind, Side::Front).await?,
        observer: client(environment, kind, Side::Private).await?,
    }))
}

#[derive(Clone, Copy)]
pub(super) enum Side {
    Front,
    Private,
}

impl Side {
    fn of(self, pair: &PortPair) -> u16 {
        match self {
            Side::Front => pair.front,
            Side::Private => pair.private,
        }
    }
}

async fn client(
    environment: &Environment,
    kind: &Client,
    dial: Side,
) -> Result<Arc<dyn StoreClient>, String> {
    let Environment {
        spec,
        layout,
        guardian,
        output,
        ..
    } = environment;
    let endpoints = endpoints(environment, dial);
    match kind {
        Client::Etcd {} => etcd::local(&endpoints),
        Client::Redis {} => redis::connect(&endpoints),
        Client::Postgres {} => Ok(postgres::connect(&endpoints, layout.password.as_deref())),
        Client::Chapter { raft } => Ok(Arc::new(routes_client(environment, dial, *raft)?)),
        Client::Routes { .. } => unreachable!("loading the recipe has replaced it"),
        Client::Program(client) => {
            let command = client
                .command
                .iter()
                .map(|argument| environment.fill(0, argument))
                .collect();
            program::start(
                command,
                &spec.directory,
                &endpoints,
                client.capabilities(),
                guardian,
                output,
            )
            .await
        }
    }
}

pub(super) fn routes_client(
    environment: &Environment,
    dial: Side,
    is_raft: bool,
) -> Result<RoutesClient, String> {
    let Environment { spec, backends, .. } = environment;
    let isolation = |position: usize| spec.listed_nodes()?[position].isolation();
    // In a private network, a node knows only the ports of the Compose file.
    let own_ports = |position| {
        let own = isolation(position);
        let is_unique = |port: &u16| {
            (0..backends.len())
                .filter(|it| isolation(*it).and_then(|it| it.port) == Some(*port))
                .count()
                == 1
        };
        let node = spec
            .listed_nodes()
            .filter(|_| own.is_some())
            .map(|nodes| &nodes[position]);
        let publications = node
            .into_iter()
            .flat_map(|node| &node.settings.publications);
        let published = publications.map(|port| port.outer);
        published.chain(own.and_then(|it| it.port).filter(is_unique))
    };
    let node = |(position, ports): (usize, &NodePorts)| HttpNode {
        id: spec.id(position),
        alias: spec
            .listed_nodes()
            .and_then(|nodes| nodes[position].alias.clone()),
        dial: match dial {
            Side::Front => watch::channel(loopback(ports[CLIENT_PORT].front)).1,
            Side::Private => backends[position].subscribe(),
        },
        private: backends[position].subscribe(),
        hosts: isolation(position)
            .map(|it| it.hosts.clone())
            .unwrap_or_default(),
        advertised: ports
            .values()
            .flat_map(|pair| [pair.front, pair.private])
            .chain(own_ports(position))
            .collect(),
    };
    let nodes = environment.layout.nodes.iter().enumerate().map(node);
    Ok(RoutesClient::new(spec.routes.clone(), nodes.collect(), is_raft)?.speaking(spec.lang))
}

pub(super) fn endpoints(environment: &Environment, dial: Side) -> Vec<Endpoint> {
    let numbered = environment.layout.nodes.iter().zip(1..);
    Vec::from_iter(numbered.map(|(ports, number)| endpoint(number, ports, dial)))
}

fn endpoint(number: usize, ports: &NodePorts, dial: Side) -> Endpoint {
    let addresses = |side: Side| {
        ports
            .iter()
            .map(|(name, pair)| (name.clone(), loopback(side.of(pair)).to_string()))
            .collect()
    };
    Endpoint {
        id: NodeId::nth(number),
        dial: addresses(dial),
        advertised: addresses(Side::Front),
    }
}
