//! Chooses the port on which a container serves its clients, and the port under which that one is published.
//!
//! The first of these wins: the variable `PORT`, a setting such as `HTTP_PORT`, a port that both the service and the
//! image declare, and the first port that either declares.

use anyhow::{Result, bail};

use super::Container;
use crate::external::compose::Project;
use crate::external::compose::dockerfile::Image;
use crate::external::compose::service::DeclaredService;
use crate::model::wire::services::PublishedPort;

impl Container {
    pub(super) fn choose_ports(
        &mut self,
        service: &DeclaredService,
        image: &Image,
        project: &mut Project,
    ) -> Result<()> {
        let given = self.given_port(project)?;

        let of_service = || service.ports.iter().map(|port| port.target);
        self.declared_ports = of_service().chain(image.exposed.iter().copied()).collect();
        let declared_by_both = of_service().find(|port| image.exposed.contains(port));
        let first_declared = self.declared_ports.first().copied();

        self.port = given
            .or(self.port_for_clients())
            .or(declared_by_both)
            .or(first_declared);
        self.publish_ports(service, project);
        Ok(())
    }

    fn publish_ports(&mut self, service: &DeclaredService, project: &mut Project) {
        for port in &service.ports {
            let Some(outer) = port.published else {
                continue;
            };
            let inner = port.target;
            self.settings
                .publications
                .push(PublishedPort { outer, inner });

            if self.published_port.is_none() && self.port == Some(inner) {
                self.published_port = Some(outer);
            } else if !project.is_private {
                project.ignored.insert(format!(
                    "port {outer}:{inner} (a node publishes only its PORT, once)"
                ));
            }
        }
    }

    /// A shared network replaces `PORT` by another number, so the variable must be a number there.
    fn given_port(&self, project: &Project) -> Result<Option<u16>> {
        let Some(value) = self.env.get("PORT") else {
            return Ok(None);
        };

        if project.is_private {
            // Programs in Go often take an address, such as `:8000`.
            let number = value.rsplit(':').next().unwrap_or_default();
            return Ok(number.trim().parse().ok());
        }

        let Ok(port) = value.trim().parse() else {
            bail!("PORT is {value:?}, which is no port");
        };
        Ok(Some(port))
    }
}
