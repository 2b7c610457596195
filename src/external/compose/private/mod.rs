//! Describes services that run in private networks. Their commands, variables and files stay as they are.
//!
//! `roles` decides which services are nodes. [`Project::isolate`] then gives each what Docker would add: `addresses` has
//! its address and `/etc/hosts`, and `base_image` makes this machine stand in for what the image would bring. `lending`
//! lets services share a volume, and `variables` adds the few variables that a node cannot do without.

mod addresses;
mod base_image;
pub(super) mod images;
mod lending;
mod roles;
mod unused_volumes;
mod variables;

use anyhow::Result;

use super::container::{self, Container};
use super::service::DeclaredService;
use super::{Members, Project, in_service, literals};
use crate::base::text::join;
use crate::external::programs::{BorrowedVolume, Isolation, Placement, Program};
use addresses::AddressPlan;

/// Docker has its DNS server at this address. Here nothing listens there, so an unknown name fails at once.
const DNS_SERVER: &str = "127.0.0.11";

impl Project {
    pub(super) fn isolate(&mut self, services: &[DeclaredService]) -> Result<Members> {
        let (services, mut containers) = self.containers_in_order(services)?;
        let node_count = services.iter().filter(|service| service.is_node).count();
        containers.iter_mut().for_each(prefer_published_port);
        self.choose_ids(&mut containers[..node_count])?;

        let lent = self.share_volumes(&services, &mut containers, node_count);
        let plan = AddressPlan::new(&services)?;
        variables::complete(&mut containers, self);

        let mut programs = Vec::new();
        for (position, own) in containers.into_iter().enumerate() {
            let borrowed = lent.borrowed_by(position, services[position]);
            programs.push(self.isolate_one(own, position, &services, &plan, borrowed)?);
        }

        let beside = programs.split_off(node_count);
        self.note_services_beside(&beside);
        Ok(Members {
            nodes: programs,
            beside,
        })
    }

    /// `own` is the container of the service at `position`.
    fn isolate_one(
        &mut self,
        mut own: Container,
        position: usize,
        services: &[&DeclaredService],
        plan: &AddressPlan,
        borrowed: Vec<BorrowedVolume>,
    ) -> Result<Program> {
        let service = services[position];
        self.warn_of_dns_server(&own);

        for volume in &borrowed {
            own.files.add_directory(&volume.target);
        }
        if !service.is_node {
            own.id = container::id_by_name(&own.name)?;
        }

        let hosts_file = plan.hosts_file(position, services);
        base_image::stand_in(&mut own, &service.hostname, hosts_file, self);
        unused_volumes::warn(&own, self);
        self.warn_of_missing_scripts(service, &own);

        let addresses = plan.addresses_of(position).to_vec();
        let mut hosts = own.hosts.clone();
        hosts.push(addresses[0].to_string());

        let isolation = Isolation {
            command: own.command.clone(),
            env: own.env.clone(),
            hostname: service.hostname.clone(),
            hosts,
            addresses,
            gateway: plan.gateway,
            port: own.port,
            is_port_certain: own.published_port.is_some() || own.env.contains_key("PORT"),
            borrowed,
            is_installed: own.server.is_some(),
        };
        Ok(own.into_program(Placement::Private(isolation)))
    }

    /// Returns the services that can run, and the container of each. The nodes come first.
    fn containers_in_order<'a>(
        &mut self,
        services: &'a [DeclaredService],
    ) -> Result<(Vec<&'a DeclaredService>, Vec<Container>)> {
        let mut all = Vec::new();
        for service in services {
            let container = Container::new(service, self).map_err(anyhow::Error::from);
            match container.map_err(in_service(&service.name)) {
                Ok(container) => all.push((service, container)),
                Err(why) if service.is_node => return Err(why),
                Err(why) => self.note(format!("warning: left out: {why:#}")),
            }
        }

        all.sort_by_key(|(service, container)| (!service.is_node, container.id.clone()));
        Ok(all.into_iter().unzip())
    }

    /// Docker does not mind if nodes share a `NODE_ID`, so `cluster compose` then takes their names as ids.
    fn choose_ids(&self, nodes: &mut [Container]) -> Result<()> {
        if self.only_runs && container::check_distinct(nodes).is_err() {
            for node in nodes.iter_mut() {
                node.id = container::id_by_name(&node.name)?;
            }
        }

        container::check_distinct(nodes)
    }

    /// The configuration of nginx often names [`DNS_SERVER`], and then reads no `/etc/hosts`.
    fn warn_of_dns_server(&mut self, container: &Container) {
        if container.server.is_none() {
            return;
        }

        let files = literals::own_files(container);
        if files.iter().any(|file| file.code.contains(DNS_SERVER)) {
            self.note(format!(
                "warning: {} asks Docker's DNS server ({DNS_SERVER}), which does not exist here; write the names of the services without a variable and a `resolver`, or use Docker or Podman",
                container.name
            ));
        }
    }

    /// The scripts of such an image turn variables such as `REDIS_REPLICATION_MODE` into settings.
    fn warn_of_missing_scripts(&mut self, service: &DeclaredService, container: &Container) {
        if let Some(server) = container.server
            && let Some(image) = &service.image
            && image.contains("bitnami")
        {
            self.note(format!(
                "warning: your installed {} runs without the scripts of {image}, \
                so their variables have no effect; put the settings into `command`",
                server.program()
            ));
        }
    }

    fn note_services_beside(&mut self, beside: &[Program]) {
        if !beside.is_empty() && !self.only_runs {
            self.note(format!(
                "note: these services are not nodes, so they run without faults: {}; \
                to choose the nodes yourself: cluster up --compose . --services NAMES",
                join(beside.iter().map(|service| &service.id), ", ")
            ));
        }
    }
}

/// Clients can use only a published port, whatever `PORT` says.
fn prefer_published_port(own: &mut Container) {
    if own.published_port.is_none()
        && let Some(first) = own.settings.publications.first()
    {
        own.published_port = Some(first.outer);
        own.port = Some(first.inner);
    }
}
