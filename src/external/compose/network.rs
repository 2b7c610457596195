//! Chooses the kind of network for a project, if the user has not.
//!
//! A project gets the shared network, unless rewriting refuses it or its code names a path of this machine. If it then
//! fails to start, `external/processes/fallback.rs` tries private networks.

use std::fmt;
use std::path::PathBuf;

use super::loading::load_for;
use super::{BuildScope, Building, Compose, Env};
use crate::client::registry::ClusterName;
use crate::external::namespaces;
use crate::external::processes::{Fallback, PrivateProject, Rereader};
use crate::hosts::cluster::StartError;
use crate::model::wire::programs::Networking;

/// What the user has asked to run.
#[derive(Clone)]
pub(crate) struct Request {
    /// Compose files, or a directory that has them. There is at least one.
    pub(crate) paths: Vec<PathBuf>,
    /// Without any, each service that can run becomes a node.
    pub(crate) chosen: Vec<String>,
    pub(crate) building: Building,
    /// Those of the user's shell.
    pub(crate) variables: Env,
    /// Present under `cluster compose`.
    pub(crate) plain_run: Option<PlainRun>,
}

/// The project runs as under Docker Compose, and nothing tests it.
#[derive(Clone)]
pub(crate) struct PlainRun {
    pub(crate) name: ClusterName,
    pub(crate) mounts: Mounts,
    pub(crate) scope: BuildScope,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Mounts {
    /// Only private networks can have these.
    Real,
    Copied,
}

impl fmt::Debug for Request {
    /// Leaves out the variables, which may hold secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Request({:?})", self.paths)
    }
}

impl Request {
    /// Reads the project. Only a build and a real mount run or write anything.
    pub(crate) fn load(self, network: Option<Networking>) -> Result<Compose, StartError> {
        let mut compose = self.clone().load_once(network)?;

        if self.plain_run.is_some() {
            let is_private = compose.nodes[0].isolation().is_some();
            compose.rereader = Some(self.into_rereader(is_private));
        }
        Ok(compose)
    }

    fn load_once(self, network: Option<Networking>) -> Result<Compose, StartError> {
        if network == Some(Networking::Private) {
            namespaces::check().map_err(|why| StartError::no_namespaces(&why))?;
            return self.load_private();
        }

        let is_open = network.is_none();
        match load_for(&self, self.building, false) {
            Ok(shared) if is_open => self.after_loading(shared),
            Err(StartError::Invalid { message, hint }) => {
                self.after_refusal(message, hint, is_open)
            }
            loaded => loaded,
        }
    }

    fn into_rereader(self, is_private: bool) -> Rereader {
        Rereader::new(move |variables| {
            let request = Request {
                variables,
                ..self.clone()
            };

            let compose = load_for(&request, Building::Last, is_private)?;
            Ok([compose.nodes, compose.beside].concat())
        })
    }

    /// Reads the project for private networks, and builds nothing.
    fn check_private(&self) -> Result<(), StartError> {
        load_for(self, Building::No, true).map(drop)
    }

    /// A project that `cluster compose` has built runs without another flag.
    fn load_private(&self) -> Result<Compose, StartError> {
        let building = match self.building {
            Building::No => Building::Current,
            other => other,
        };
        load_for(self, building, true)
    }

    fn load_private_because(&self, cause: &str) -> Result<Compose, StartError> {
        let mut compose = self.load_private()?;
        let note = format!("note: each service gets a private network, because {cause}");
        compose.notes.insert(0, note);
        Ok(compose)
    }

    fn after_loading(self, mut shared: Compose) -> Result<Compose, StartError> {
        match &shared.shared_path {
            None => shared.fallback = Some(self),
            Some(problem) if namespaces::check().is_ok() && self.check_private().is_ok() => {
                let cause = format!("{problem} on this machine with --network shared");
                return self.load_private_because(&cause);
            }
            Some(_) => {}
        }
        Ok(shared)
    }

    /// With `is_open`, the user has chosen no network.
    fn after_refusal(
        &self,
        message: String,
        hint: String,
        is_open: bool,
    ) -> Result<Compose, StartError> {
        // If both kinds refuse the project, the reason for private networks is the one that the user must remove.
        let advice = match (namespaces::check(), self.check_private()) {
            (Ok(()), Err(error)) if is_open => return Err(error),
            (_, Err(_)) => return Err(StartError::Invalid { message, hint }),
            (Ok(()), Ok(())) if is_open => {
                let cause = format!("a shared one cannot run this project: {message}");
                return self.load_private_because(&cause);
            }
            (Ok(()), Ok(())) => "--network private rewrites nothing".to_owned(),
            (Err(why), Ok(())) => format!(
                "--network private would rewrite nothing, but this system does not allow it ({why})"
            ),
        };
        Err(StartError::invalid(message, format!("{hint}; {advice}")))
    }

    /// The user has read `known_notes` already.
    pub(super) fn into_fallback(self, known_notes: Vec<String>, keeps_ports: bool) -> Fallback {
        Fallback::new(move || {
            namespaces::check().ok()?;
            let mut compose = self.load_private().ok()?;
            compose.choose_ports(keeps_ports);
            compose.notes.retain(|note| !known_notes.contains(note));
            Some(PrivateProject {
                nodes: compose.nodes,
                beside: compose.beside,
                notes: compose.notes,
            })
        })
    }
}
