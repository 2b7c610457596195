//! Reads a Compose project and builds its images. Each service becomes a [`Program`], which `external/processes` runs.
//!
//! `network` chooses between private networks and a shared one. `loading` then takes these steps:
//!
//! 1. `files` and `merge` make one tree of the Compose files. `project`, `service` and `dockerfile` read the settings,
//!    and `selection` decides which services run. `storage` refuses the mounts that we cannot honour.
//! 2. `building` makes the images.
//! 3. `container` combines each service with its image, as Docker does.
//! 4. For private networks, `private` adds addresses and host names. For a shared network, `shared` lets `rewrite`
//!    replace the addresses and paths.
//!
//! For `cluster compose`, `plan` decides which containers a command keeps, and `volumes` has their records and files.
//!
//! A mistake in the user's files is an `anyhow::Error`, which gets the names of its service and its file on the way up.
//! [`refusal`] turns it into the text that the user reads.

mod building;
mod container;
mod dockerfile;
mod files;
mod healthcheck;
mod hosts;
mod keys;
mod layers;
mod lifecycle;
mod literals;
mod loading;
mod located;
mod merge;
mod network;
mod paths;
mod patterns;
pub(crate) mod plan;
mod ports;
mod private;
mod project;
mod rewrite;
mod runs;
mod scalars;
mod selection;
mod service;
mod shared;
mod status_route;
mod storage;
#[cfg(test)]
mod tests;
mod volumes;
mod words;
mod yaml;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::external::processes::{EngineSpec, Rereader};
pub(crate) use crate::external::programs::env_file::shell_variables;
use crate::external::programs::env_file::{self, Env};
use crate::external::programs::{Copier, Program, variables};
use crate::hosts::cluster::StartError;
use crate::os::text_file;
pub(crate) use building::{Building, OUTDATED, forget_images};
pub(crate) use files::ComposeFiles;
pub(crate) use loading::{BuildOrder, BuildScope, Built, build};
pub(crate) use located::{FoundFiles, Located, is_same_file};
pub(crate) use network::{Mounts, PlainRun, Request};
use project::Project;
pub(crate) use volumes::{ImageUses, Remains, State};

const FILE_NAMES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];

const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";

#[derive(Debug)]
pub(crate) struct Compose {
    /// In the order of their ids.
    pub(crate) nodes: Vec<Program>,
    /// The services that run although they are no nodes.
    beside: Vec<Program>,
    /// What the user must read before the nodes start: what is missing, and what differs from Docker.
    pub(crate) notes: Vec<String>,
    pub(crate) images: ImageUses,
    /// On a shared network: says which file of the project names a path of this machine.
    shared_path: Option<String>,
    /// Present if a failed start may change to private networks.
    fallback: Option<Request>,
    /// Present under `cluster compose`.
    rereader: Option<Rereader>,
    /// Present under `cluster compose`.
    copier: Option<Arc<dyn Copier>>,
}

/// The services that run.
struct Members {
    nodes: Vec<Program>,
    beside: Vec<Program>,
}

impl Compose {
    /// Without any `names`, all services start.
    pub(crate) fn start_only(&mut self, names: &[String]) -> Result<(), StartError> {
        let services = self.nodes.iter().chain(&self.beside);
        let all = Vec::from_iter(services.filter_map(|service| service.alias.clone()));
        check_names(names, &all)?;

        let services = self.nodes.iter_mut().chain(&mut self.beside);
        for (service, name) in services.zip(&all) {
            service.starts_later = !names.is_empty() && !names.contains(name);
        }
        Ok(())
    }

    /// Without `keeps_ports`, the options of the cluster choose the ports for clients.
    pub(crate) fn into_spec(mut self, keeps_ports: bool) -> EngineSpec {
        self.choose_ports(keeps_ports);

        let mut spec = EngineSpec::of_services(self.nodes, self.beside);
        spec.rereader = self.rereader;
        spec.copier = self.copier;
        if let Some(request) = self.fallback {
            spec.fallback = Some(request.into_fallback(self.notes, keeps_ports).into());
        }
        spec
    }

    fn choose_ports(&mut self, keeps_ports: bool) {
        if keeps_ports {
            return;
        }

        for service in self.nodes.iter_mut().chain(&mut self.beside) {
            service.published_port = None;
        }
    }
}

pub(crate) fn file_in(folder: &Path) -> Option<PathBuf> {
    let mut files = FILE_NAMES.iter().map(|name| folder.join(name));
    files.find(|file| file.is_file())
}

fn check_names(names: &[String], all: &[String]) -> Result<(), StartError> {
    match names.iter().find(|name| !all.contains(name)) {
        Some(name) => Err(no_such_service(name, all)),
        None => Ok(()),
    }
}

pub(crate) fn no_such_service(name: &str, all: &[String]) -> StartError {
    StartError::invalid(
        format!("no such service: {name}"),
        format!("the services are {}", all.join(", ")),
    )
}

/// Reads a text file of the project.
fn read(path: &Path) -> anyhow::Result<String> {
    text_file::read_small(path).map_err(anyhow::Error::msg)
}

/// Returns a function that puts the name of a service before an error.
fn in_service(name: &str) -> impl Fn(anyhow::Error) -> anyhow::Error {
    move |why| why.context(format!("service {name}"))
}

/// Turns a mistake in the user's files into a message, with all of its context.
fn refusal(why: &anyhow::Error, hint: &str) -> StartError {
    StartError::invalid(format!("{why:#}"), hint)
}
