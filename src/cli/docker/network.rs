//! `docker network`: lists the networks of the projects, and cuts a service off from its network.
//!
//! A `disconnect` is two faults: an isolation from all other services, and a cut of the published ports. `cluster faults`
//! lists them, and `connect` heals them.

use std::collections::BTreeSet;

use clap::Subcommand;

use super::containers::{self, Container, id_of, short};
use super::listing::{Listing, Record};
use crate::base::error_code::ErrorCode;
use crate::base::types::NodeId;
use crate::cli::shared::CliError;
use crate::cli::shared::target::RunningCluster;
use crate::model::faults::target::Target;
use crate::model::faults::{Direction, Fault, LinkFault};
use crate::model::wire::faults::{ActiveFault, DISCONNECT, FaultRequest, HealRequest};

#[derive(Subcommand)]
pub(super) enum Network {
    /// List the networks of the running projects
    #[command(alias = "list")]
    Ls(Listing),
    /// Disconnect a service from the other services and from its clients
    Disconnect {
        #[arg(short, long, hide = true)]
        force: bool,
        network: String,
        container: String,
    },
    /// Reconnect a disconnected service
    Connect {
        /// The service keeps its names and its address in any case.
        #[arg(long, alias = "ip", hide = true)]
        alias: Vec<String>,
        network: String,
        container: String,
    },
}

impl Network {
    pub(super) async fn run(&self) -> Result<(), CliError> {
        let all = containers::all().await?;

        match self {
            Network::Ls(listing) => listing.print(
                records(&all),
                &["ID", "Name", "Driver", "Scope"],
                "NETWORK ID",
            ),
            Network::Disconnect {
                network, container, ..
            } => {
                let container = find_member(&all, network, container)?;
                disconnect(container, &all).await
            }
            Network::Connect {
                network, container, ..
            } => connect(find_member(&all, network, container)?).await,
        }
    }
}

fn network_id(name: &str) -> String {
    id_of("", name)
}

fn records(all: &[Container]) -> Vec<Record> {
    let names = all.iter().flat_map(|container| &container.row.networks);
    let record = |name: &String| {
        Record::from([
            ("ID", short(&network_id(name)).to_owned()),
            ("Name", name.clone()),
            ("Driver", "bridge".to_owned()),
            ("Scope", "local".to_owned()),
        ])
    };
    BTreeSet::from_iter(names).into_iter().map(record).collect()
}

/// Finds a container that has `network` as its only one.
fn find_member<'a>(
    all: &'a [Container],
    network: &str,
    name: &str,
) -> Result<&'a Container, CliError> {
    let is_meant =
        |own: &String| own == network || network.len() > 2 && network_id(own).starts_with(network);
    if !all
        .iter()
        .any(|container| container.row.networks.iter().any(is_meant))
    {
        let error = CliError::new(
            ErrorCode::UnknownNetwork,
            format!("network {network} not found"),
        );
        return Err(error.hint("for the names, type: docker network ls"));
    }

    let container = containers::find(all, name)?;
    match container.row.networks.as_slice() {
        [only] if is_meant(only) => Ok(container),
        networks if !networks.iter().any(is_meant) => Err(CliError::new(
            ErrorCode::Refused,
            format!("the Compose file does not connect {name} to the network {network}"),
        )),
        _ => Err(CliError::usage(format!(
            "{name} has several networks, and here all services share one; to cut chosen links, see: cluster partition --help"
        ))),
    }
}

/// Returns the faults of an earlier `disconnect`.
async fn faults_of(container: &Container) -> Result<Vec<ActiveFault>, CliError> {
    let cluster = &container.cluster;

    let mut faults = cluster.ask(cluster.control.faults()).await?;
    faults.retain(|active| is_disconnect_of(active, &container.row.id));
    Ok(faults)
}

async fn disconnect(container: &Container, all: &[Container]) -> Result<(), CliError> {
    if !faults_of(container).await?.is_empty() {
        let message = format!(
            "container {} is not connected to the network",
            container.row.container
        );
        return Err(CliError::new(ErrorCode::Refused, message));
    }

    let cluster = &container.cluster;
    let nodes = vec![Target::Node(container.row.id.clone())];
    let mut faults = Vec::new();
    let of_project = all
        .iter()
        .filter(|other| other.cluster.state.name == cluster.state.name);
    if of_project.count() > 1 {
        faults.push(Fault::Isolate {
            nodes: nodes.clone(),
            direction: Direction::Both,
        });
    }
    faults.push(Fault::Client {
        nodes,
        fault: LinkFault::CUT,
    });

    for fault in faults {
        cluster
            .ask(
                cluster
                    .control
                    .inject(&FaultRequest::new(fault, DISCONNECT)),
            )
            .await?;
    }
    Ok(())
}

async fn connect(container: &Container) -> Result<(), CliError> {
    let faults = faults_of(container).await?;
    if faults.is_empty() {
        let message = format!(
            "endpoint with name {} already exists in the network",
            container.row.container
        );
        return Err(CliError::new(ErrorCode::Refused, message));
    }

    heal(&container.cluster, faults).await
}

/// Heals each `disconnect` of these services. They have new containers, which join the networks of the Compose file.
pub(super) async fn reconnect(
    cluster: &RunningCluster,
    services: &[NodeId],
) -> Result<(), CliError> {
    let mut faults = cluster.ask(cluster.control.faults()).await?;
    faults.retain(|active| services.iter().any(|id| is_disconnect_of(active, id)));
    if faults.is_empty() {
        return Ok(());
    }

    heal(cluster, faults).await
}

async fn heal(cluster: &RunningCluster, faults: Vec<ActiveFault>) -> Result<(), CliError> {
    let request = HealRequest {
        names: Some(faults.into_iter().map(|fault| fault.name).collect()),
        between: None,
        by: "docker network connect".to_owned(),
    };

    cluster.ask(cluster.control.heal(&request)).await.map(drop)
}

fn is_disconnect_of(active: &ActiveFault, service: &NodeId) -> bool {
    let (Fault::Isolate { nodes, .. } | Fault::Client { nodes, .. }) = &active.fault else {
        return false;
    };

    active.by == DISCONNECT && *nodes == [Target::Node(service.clone())]
}
