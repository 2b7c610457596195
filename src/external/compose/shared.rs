//! Makes the nodes for a shared network, where all programs use the ports and the files of this machine.
//!
//! Each service first becomes the container that Docker would run. `rewrite` then replaces its addresses and paths, and
//! `hosts` and `literals` look for those that could not be replaced.
//!
//! A shared network has at most 25 services, and private networks have at most 100. Each node gets `NODE_ID`, `PORT`
//! and `DATA_DIR`. If its `PEERS` lists the client ports of other nodes, it also gets their ids in `PEER_IDS`.

use anyhow::Result;

use super::container::{self, Container};
use super::rewrite::{self, Rewriting};
use super::service::{self, DeclaredService};
use super::{Project, in_service, literals, ports};
use crate::external::namespaces;
use crate::external::programs::{Placement, Program, Rewritten};

const NO_LINKS: &str = "warning: no variable or argument has the address of another service, so without [setup] in the routes the nodes cannot reach each other; add one such as PEERS=http://node2:4000";

/// Returns the nodes in the order of their ids.
pub(super) fn nodes(services: &[DeclaredService], project: &mut Project) -> Result<Vec<Program>> {
    let containers = containers_by_id(services, project)?;
    service::warn_of_shared_volumes(services, &[], project);

    let mut rewritings = Vec::new();
    for own in &containers {
        let rewriting = rewrite::node(own, &containers, project).map_err(in_service(&own.name))?;
        rewritings.push(rewriting);
    }

    let has_links = Rewritten::has_links(rewritings.iter().map(|node| &node.rewritten));
    for (own, rewriting) in containers.iter().zip(&mut rewritings) {
        check_leftovers(own, rewriting, &containers, has_links, project)
            .map_err(in_service(&own.name))?;
    }
    if !has_links && containers.len() > 1 {
        warn_of_no_links(project);
    }

    let mut nodes = Vec::new();
    for (mut own, rewriting) in containers.into_iter().zip(rewritings) {
        own.files.outputs.extend(rewriting.outputs);
        nodes.push(own.into_program(Placement::Shared(rewriting.rewritten)));
    }
    Ok(nodes)
}

fn containers_by_id(services: &[DeclaredService], project: &mut Project) -> Result<Vec<Container>> {
    let mut containers = Vec::new();
    for service in services {
        let container = Container::new(service, project).map_err(anyhow::Error::new);
        containers.push(container.map_err(in_service(&service.name))?);
    }
    containers.sort_by(|left, right| left.id.cmp(&right.id));

    container::check_distinct(&containers)?;
    ports::find_further(&mut containers)?;
    Ok(containers)
}

/// Checks what rewriting has left in `own`: the bare names of services, and what its code names.
fn check_leftovers(
    own: &Container,
    rewriting: &mut Rewriting,
    all: &[Container],
    has_links: bool,
    project: &mut Project,
) -> Result<()> {
    for name in &rewriting.alone {
        name.check(&rewriting.rewritten, all, has_links, project)?;
    }
    literals::check(own, &mut rewriting.rewritten, all, has_links, project)
}

fn warn_of_no_links(project: &mut Project) {
    let mut note = NO_LINKS.to_owned();
    if namespaces::check().is_ok() {
        note += ", or add --network private";
    }
    project.note(note);
}
