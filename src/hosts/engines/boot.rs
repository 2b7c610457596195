//! Boots the nodes of a recipe, one kind of process after the other, and connects the store clients.

use std::sync::Arc;

use futures_util::future::try_join_all;
use tokio::sync::watch;

use crate::base::types::NodeId;
use crate::hosts::client::store::chapter::{self, ChapterNode};
use crate::hosts::client::store::{
    Endpoint, StoreClient, StoreClients, etcd, postgres, program, redis,
};
use crate::hosts::cluster::ClusterOptions;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::net::Network;
use crate::hosts::engines::host::ProcessHost;
use crate::hosts::engines::layout::{Layout, ReservedFronts, loopback};
use crate::hosts::engines::node::{Environment, NodeProcesses};
use crate::hosts::engines::programs::guardian_for;
use crate::hosts::engines::recipe::{CLIENT_PORT, Client};
use crate::hosts::engines::startup::{self, POLL_INTERVAL, Step};
use crate::hosts::engines::student::{SERVICE_HINT, START_HINT};
use crate::hosts::engines::template::{NodePorts, PortPair};
use crate::hosts::engines::{EngineSpec, StartError};
use crate::hosts::process::{self, OutputLog};
use crate::hosts::proxy::Proxy;

/// Boots all nodes or none. Returns once they are ready, which may be before they have a leader. `notify` gets what the
/// user should know of a boot that has succeeded.
pub(crate) async fn boot(
    spec: EngineSpec,
    options: &ClusterOptions,
    notify: fn(String),
) -> Result<Arc<dyn NodeHost>, StartError> {
    let hint = if spec.is_service() {
        SERVICE_HINT
    } else if spec.students.is_some() {
        START_HINT
    } else {
        for process in &spec.recipe.processes {
            spec.check_programs(process)?;
        }
        "check the settings and the recipe; cluster engines NAME prints a built-in one, and --data-dir keeps the log files of a daemon"
    };
    // Each connection takes two descriptors in the proxy. A limit that stays low only allows fewer connections.
    let _ = rlimit::increase_nofile_limit(1 << 16);
    let failed = |why: String| StartError::failed("boot-failed", why, hint);
    let user = spec.user()?;
    let guardian =
        guardian_for(user).map_err(|error| failed(format!("cannot start a process: {error}")))?;
    let (layout, fronts) = Layout::create(&spec, options, &guardian, user)?;
    let net = Network::default();
    let environment = Arc::new(Environment {
        backends: layout
            .nodes
            .iter()
            .map(|ports| watch::Sender::new(loopback(ports[CLIENT_PORT].private)))
            .collect(),
        warnings: watch::Sender::default(),
        listened: watch::Sender::default(),
        escapes: watch::Sender::default(),
        notify,
        spec,
        layout,
        guardian,
        user,
        proxy: Proxy::new(net.clone()),
        output: OutputLog::default(),
    });
    if let Some(recorder) = &options.recorder {
        environment.proxy.record_into(recorder.clone());
    }
    let started = async {
        let mut nodes = start_nodes(&environment, fronts).await?;
        let notices = startup::finish_boot(&mut nodes).into_iter();
        notices.chain(unreachable_descendants()).for_each(notify);
        let clients = connect(&environment).await?;
        if let (Some(_), Some(clients)) = (&environment.spec.students, &clients) {
            try_join_all(
                nodes
                    .iter()
                    .map(|node| node.wait_for_status(&*clients.observer)),
            )
            .await?;
        }
        Ok((nodes, clients))
    };
    match started.await {
        Ok((nodes, clients)) => {
            Ok(ProcessHost::start(environment, net, nodes, clients, options).await?)
        }
        Err(why) => {
            environment.guardian.stop().await;
            Err(failed(why))
        }
    }
}

fn unreachable_descendants() -> Option<String> {
    let sentence = "this system cannot follow a process that leaves its process group, so faults would miss a \
        daemon; the nodes must start none";
    (!process::reaches_descendants()).then(|| sentence.to_owned())
}

async fn start_nodes(
    environment: &Arc<Environment>,
    fronts: Vec<ReservedFronts>,
) -> Result<Vec<NodeProcesses>, String> {
    let nodes = fronts
        .into_iter()
        .enumerate()
        .map(|(position, fronts)| NodeProcesses::new(environment.clone(), position, fronts));
    let mut nodes = nodes
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| error.to_string())?;
    for process in &environment.spec.recipe.processes {
        try_join_all(nodes.iter_mut().map(|node| node.start(process))).await?;
        if environment.spec.students.is_some() {
            continue;
        }
        if process.creates.is_some() {
            await_step(&mut nodes, Step::Create).await?;
        }
        await_step(&mut nodes, Step::Listen).await?;
        if process.ready.is_some() {
            await_step(&mut nodes, Step::Answer).await?;
        }
    }
    nodes[0].set_up().await?;
    Ok(nodes)
}

/// Waits until all nodes have taken `step`. Those that have go on opening fronts, which the others may need.
async fn await_step(nodes: &mut [NodeProcesses], step: Step) -> Result<(), String> {
    nodes.iter_mut().for_each(|node| node.begin(step));
    let mut waiting = vec![true; nodes.len()];
    loop {
        let polls = nodes.iter_mut().zip(&mut waiting);
        try_join_all(polls.map(async |(node, is_waiting)| {
            node.look_after().await?;
            *is_waiting = *is_waiting && node.awaited().await?.is_some();
            Ok::<_, String>(())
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

async fn connect(environment: &Environment) -> Result<Option<StoreClients>, String> {
    let Some(kind) = &environment.spec.recipe.client else {
        return Ok(None);
    };
    Ok(Some(StoreClients {
        client: client(environment, kind, Side::Front).await?,
        observer: client(environment, kind, Side::Private).await?,
    }))
}

#[derive(Clone, Copy)]
enum Side {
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
    let endpoints: Vec<Endpoint> = layout
        .nodes
        .iter()
        .zip(1..)
        .map(|(ports, number)| endpoint(number, ports, dial))
        .collect();
    match kind {
        Client::Etcd {} => etcd::local(&endpoints),
        Client::Redis {} => redis::connect(&endpoints),
        Client::Postgres {} => Ok(postgres::connect(&endpoints)),
        Client::Chapter { raft } => chapter::connect(chapter_nodes(environment, dial), *raft),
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

fn chapter_nodes(environment: &Environment, dial: Side) -> Vec<ChapterNode> {
    let node = |(position, ports): (usize, &NodePorts)| ChapterNode {
        id: environment.spec.id(position),
        dial: match dial {
            Side::Front => watch::channel(loopback(ports[CLIENT_PORT].front)).1,
            Side::Private => environment.backends[position].subscribe(),
        },
        advertised: ports.values().map(|pair| pair.front).collect(),
    };
    environment
        .layout
        .nodes
        .iter()
        .enumerate()
        .map(node)
        .collect()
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
