//! Gives single services the present files of the project, while the others run on.
//!
//! The process of the cluster reads the project again. It has made its networks and its ports at the start, so a project
//! that needs other ones must start again as a whole.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use super::{PortHistory, TrackedService};
use crate::base::task;
use crate::base::types::NodeId;
use crate::external::processes::host::{ProcessHost, system};
use crate::external::programs::{AnonymousVolumes, Placement, Program};
use crate::hosts::cluster::StartError;
use crate::hosts::cluster::process_control::ProcessControl;
use crate::model::host::{Caller, HostError};
use crate::model::wire::services::{Replaced, Replacement, ReplacementKind, ServiceState};

type Variables = BTreeMap<String, String>;
type Read = dyn Fn(Variables) -> Result<Vec<Program>, StartError> + Send + Sync;

/// Reads the services again, with the variables of another shell. It builds nothing.
#[derive(Clone)]
pub(crate) struct Rereader(Arc<Read>);

impl Rereader {
    pub(crate) fn new(
        read: impl Fn(Variables) -> Result<Vec<Program>, StartError> + Send + Sync + 'static,
    ) -> Rereader {
        Rereader(Arc::new(read))
    }

    async fn read(self, variables: Variables) -> Result<Vec<Program>, HostError> {
        let reading = task::run_blocking(move || (self.0)(variables));
        let services = reading.await.map_err(|_| HostError::Stopping)?;
        services.map_err(|error| HostError::InvalidRequest(error.to_string()))
    }
}

impl fmt::Debug for Rereader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Rereader")
    }
}

impl ProcessHost {
    pub(in crate::external::processes) async fn replace(
        &self,
        caller: &Caller,
        request: Replacement,
    ) -> Result<Replaced, HostError> {
        let rereader = self.environment.spec.rereader.clone().ok_or_else(|| {
            HostError::Unsupported(
                "only `cluster compose up` starts services that can be replaced".to_owned(),
            )
        })?;
        let positions = request
            .services
            .iter()
            .map(|id| Ok(self.slot(id)?.position));
        let positions = positions.collect::<Result<Vec<_>, HostError>>()?;

        let present = self.environment.services.all();
        let wanted = match request.kind {
            ReplacementKind::Remove => present
                .iter()
                .map(|service| (*service.description).clone())
                .collect(),
            ReplacementKind::Always | ReplacementKind::Refresh => {
                rereader.read(request.variables).await?
            }
        };
        if !has_same_shape(&present, &wanted) {
            return Ok(Replaced::NeedsRestart);
        }

        let replacing = positions
            .iter()
            .map(|position| self.replace_one(caller, wanted[*position].clone(), request.kind));
        let services = futures_util::future::try_join_all(replacing).await?;
        Ok(Replaced::Done { services })
    }

    async fn replace_one(
        &self,
        caller: &Caller,
        wanted: Program,
        kind: ReplacementKind,
    ) -> Result<NodeId, HostError> {
        let id = wanted.id.clone();
        let slot = self.slot(&id)?;
        let environment = &self.environment;
        if kind != ReplacementKind::Remove {
            let grace = environment.stop_grace(slot.position);
            self.terminate(caller, &id, grace).await?;
        }

        let mut processes = slot.take_turn(caller).await?;
        let service = environment.services.get(slot.position);
        if service.is_some_and(|service| service.state.is_active()) {
            return Err(HostError::Refused(format!("{id} runs, so its files stay")));
        }

        let replaced = environment.services.all().swap_remove(slot.position);
        environment.services.exits.forget(replaced.name());

        let anonymous = match kind {
            ReplacementKind::Remove => AnonymousVolumes::Remove,
            ReplacementKind::Always => AnonymousVolumes::Keep,
            ReplacementKind::Refresh => {
                processes.needs_copy = true;
                let refresh = |service: &mut TrackedService| service.description = Arc::new(wanted);
                environment.services.change(slot.position, refresh);
                return Ok(id);
            }
        };
        let files = environment
            .services
            .description(slot.position)
            .files
            .clone();
        let root = environment.root(slot.position);
        let data = processes.directory();
        let name = id.to_string();
        let removing = move || {
            files
                .unwrap_or_default()
                .remove_copy(&name, &root, &data, anonymous)
        };
        let removed = task::run_blocking(removing)
            .await
            .map_err(|_| HostError::Stopping)?;
        removed.map_err(|error| system(&id, "cannot remove its files", error))?;

        processes.needs_copy = true;
        processes.client_port = None;
        environment.services.change(slot.position, |service| {
            service.description = Arc::new(wanted);
            service.state = ServiceState::Removed;
            service.port = PortHistory::Unknown;
            service.problem = None;
        });
        Ok(id)
    }
}

fn has_same_shape(present: &[TrackedService], wanted: &[Program]) -> bool {
    let mut pairs = present.iter().zip(wanted);
    present.len() == wanted.len()
        && pairs.all(|(present, wanted)| fits(&present.description, wanted))
}

/// Whether `wanted` can run with the network, the ports and the volumes that were made for `present`.
fn fits(present: &Program, wanted: &Program) -> bool {
    let has_same_network = match (&present.placement, &wanted.placement) {
        (Placement::Shared(present), Placement::Shared(wanted)) => {
            present.further_ports == wanted.further_ports
        }
        (Placement::Private(present), Placement::Private(wanted)) => present.has_same_place(wanted),
        _ => false,
    };
    let mounts = |service: &Program| service.files.as_ref().map(|files| files.mounts.clone());
    let tmpfs = |service: &Program| service.files.as_ref().map(|files| files.tmpfs.clone());

    present.id == wanted.id
        && present.alias == wanted.alias
        && present.settings.publications == wanted.settings.publications
        && has_same_network
        && mounts(present) == mounts(wanted)
        && tmpfs(present) == tmpfs(wanted)
}
