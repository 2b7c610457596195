//! The services of all running projects, under the names and the ids that Docker would give their containers.

use std::rc::Rc;

use crate::base::error_code::ErrorCode;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, target};
use crate::client::registry;
use crate::model::wire::services::{ServiceRow, ServiceState};

/// Docker shows this many digits of an id.
const SHORT_ID: usize = 12;

pub(super) struct Container {
    pub(super) cluster: Rc<RunningCluster>,
    pub(super) row: ServiceRow,
}

/// Returns an id of 64 hexadecimal digits, which is the same at each call.
pub(super) fn id_of(project: &str, name: &str) -> String {
    let hash = hmac_sha256::Hash::hash(format!("{project}/{name}").as_bytes());
    hash.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(super) fn short(id: &str) -> &str {
    &id[..SHORT_ID]
}

impl Container {
    pub(super) fn id(&self) -> String {
        id_of(&self.cluster.state.name, &self.row.service)
    }

    /// Compose 1 joins the parts of a name with `_`, and many scripts still do.
    fn has_name(&self, name: &str) -> bool {
        let project = &self.cluster.state.name;
        let service = &self.row.service;
        let has_default_name = self.row.container == format!("{project}-{service}-1");
        self.row.container == name || has_default_name && name == format!("{project}_{service}_1")
    }
}

pub(super) async fn all() -> Result<Vec<Container>, CliError> {
    let mut containers = Vec::new();

    for state in registry::list()? {
        if !target::runs_compose(&state) {
            continue;
        }

        let cluster = Rc::new(target::connect(state)?);
        let mut rows = cluster.services().await?;
        rows.retain(|row| row.state != ServiceState::Removed);
        containers.extend(rows.into_iter().map(|row| Container {
            cluster: cluster.clone(),
            row,
        }));
    }
    Ok(containers)
}

/// Takes a name, or the start of an id. The name of a service works too, unless a container has that name.
pub(super) fn find<'a>(all: &'a [Container], name: &str) -> Result<&'a Container, CliError> {
    let name = name.strip_prefix('/').unwrap_or(name);
    let rules: [&dyn Fn(&Container) -> bool; 3] = [
        &|container| container.has_name(name),
        &|container| container.row.service == name,
        &|container| !name.is_empty() && container.id().starts_with(name),
    ];

    for rule in rules {
        match Vec::from_iter(all.iter().filter(|container| rule(container)))[..] {
            [] => {}
            [container] => return Ok(container),
            _ => {
                let error = CliError::new(
                    ErrorCode::UnknownNode,
                    format!("several containers match {name}"),
                );
                return Err(error.hint("for their ids, type: docker ps -a"));
            }
        }
    }
    Err(CliError::new(
        ErrorCode::UnknownNode,
        format!("No such container: {name}"),
    ))
}
