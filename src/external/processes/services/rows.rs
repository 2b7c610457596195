//! Shows the table of services: as the rows of `/api/services`, and as warnings.

use super::{ProblemKind, TrackedService};
use crate::base::text::{cut, rfc3339};
use crate::base::types::NodeId;
use crate::external::processes::host::ProcessHost;
use crate::external::processes::node::Environment;
use crate::external::programs::{Condition, Dependency, Healthcheck};
use crate::hosts::cluster::warnings::Warning;
use crate::model::host::HostError;
use crate::model::wire::services::{Health, PublishedPort, ServiceRow, ServiceState};

/// Docker shows as much. Anybody on this machine can read the rows, and a password may follow.
const COMMAND_CHARACTERS: usize = 20;

impl ProcessHost {
    pub(in crate::external::processes) fn service_rows(&self) -> Vec<ServiceRow> {
        let all = self.environment.services.all();
        let row = |position| self.service_row(position, &all);
        (0..all.len()).map(row).collect()
    }

    fn service_row(&self, position: usize, all: &[TrackedService]) -> ServiceRow {
        let service = &all[position];
        let description = &service.description;
        let settings = &description.settings;

        let is_dependency =
            |other: &&TrackedService| settings.dependencies.contains_key(other.name());
        let dependencies = all.iter().filter(is_dependency);
        let required_health = Dependency {
            condition: Condition::Healthy,
            is_required: true,
        };
        let must_be_healthy = |other: &&TrackedService| {
            settings.dependencies.get(other.name()) == Some(&required_health)
        };
        let healthy_dependencies = all.iter().filter(must_be_healthy);

        let state = if self.core.is_paused(&description.id) {
            ServiceState::Paused
        } else {
            service.state
        };

        ServiceRow {
            id: description.id.clone(),
            service: service.name().to_owned(),
            container: settings.container.clone(),
            is_node: self.environment.is_node(position),
            state,
            since: rfc3339(service.since),
            exit_code: service.exit_code,
            has_ended_by_itself: state == ServiceState::Exited
                && self.slots[position].desired.lock().crash.is_some(),
            problem: service
                .problem
                .as_ref()
                .map(|problem| problem.explanation.clone()),
            is_port_closed: service.is_port_closed(),
            health: service.health.clone(),
            healthcheck_checksum: settings.healthcheck.as_ref().map(Healthcheck::checksum),
            image: settings.image.clone(),
            command: cut(&description.literal_words().join(" "), COMMAND_CHARACTERS),
            ports: self.environment.open_ports(service),
            networks: settings.networks.clone(),
            wiped_volumes: (description.files.iter())
                .flat_map(|files| files.describe_wipe(service.name()))
                .collect(),
            dependencies: dependencies
                .map(|other| other.description.id.clone())
                .collect(),
            healthy_dependencies: healthy_dependencies
                .map(|other| other.description.id.clone())
                .collect(),
        }
    }
}

impl Environment {
    /// Fails if a wipe would remove an external volume. Under a judge, such a volume is only a temporary copy.
    pub(in crate::external::processes) fn check_wipe(
        &self,
        position: usize,
    ) -> Result<(), HostError> {
        let service = self
            .services
            .get(position)
            .filter(|_| self.spec.only_runs());
        let files = service
            .as_ref()
            .and_then(|it| it.description.files.as_ref());

        match files.and_then(|files| files.enclosed_external_volume()) {
            Some(name) => Err(HostError::Refused(format!(
                "a wipe would remove the external volume {name}, which lies among the files of this service in a shared network; nothing was changed"
            ))),
            None => Ok(()),
        }
    }

    fn open_ports(&self, service: &TrackedService) -> Vec<PublishedPort> {
        let description = &service.description;
        let Some(main_port) = description.published_port else {
            return Vec::new();
        };

        // A shared network publishes only the port for clients.
        let mut ports = description.settings.publications.clone();
        ports.retain(|port| self.private.is_some() || port.outer == main_port);
        ports
    }

    pub(in crate::external::processes) fn warnings_of_services(&self) -> Vec<Warning> {
        let mut warnings = Vec::new();

        for (position, service) in self.services.all().into_iter().enumerate() {
            let warning = |problem: String| Warning::ServiceFails {
                service: service.description.id.clone(),
                name: self.spec.name_for_user(position),
                problem,
            };

            // A judge publishes no port of a service beside the nodes.
            let matters = self.spec.only_runs() || !service.has_problem(ProblemKind::Closed);
            if matters && let Some(problem) = &service.problem {
                warnings.push(warning(problem.summary.clone()));
            } else if let Some(Health::Unhealthy { why }) = &service.health {
                warnings.push(warning(format!("unhealthy: {why}")));
            }
        }
        warnings
    }

    /// Returns the services in the `depends_on` of `id` that are left out.
    pub(in crate::external::processes) fn missing_dependencies(&self, id: &NodeId) -> Vec<String> {
        let all = self.services.all();
        let own = all.iter().filter(|service| service.description.id == *id);
        let names = own.flat_map(|service| service.description.settings.dependencies.keys());

        let is_missing = |name: &&String| all.iter().all(|service| service.name() != *name);
        names.filter(is_missing).cloned().collect()
    }
}
