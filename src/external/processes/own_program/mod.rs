//! Runs a user's own program as each node, under the chapter's contract or with the user's routes.
//!
//! After the faults, the nodes get 45 s to converge, or five failover times if that is longer.

mod addresses;
mod copying;
mod errors;
mod further_ports;
mod start;
mod warnings;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::base::types::NodeId;
use crate::external::processes::EngineSpec;
use crate::external::processes::recipe::{Client, Recipe};
use crate::external::processes::spec::read_routes;
use crate::external::programs::{OwnPrograms, Placement, Program, Rewritten};
use crate::external::stores::routes::Routes;
use crate::hosts::cluster::StartError;
use crate::model::faults::target::Target;
use crate::model::wire::data::Consistency;
use crate::model::wire::programs::{Networking, Programs, ProjectStart};

pub(crate) use errors::is_worth_quoting;
pub(super) use further_ports::{further_port, is_further_port};
pub(super) use start::{ask_for_status, with_own_directory};

pub(super) const START_HINT: &str = "the program must keep running, listen on 127.0.0.1 at the port in the variable PORT, and answer \
    GET /status with JSON (a store with other routes needs --routes FILE, and any other service --contract none); for a node to start from, type: cluster init python";

pub(super) const SERVICE_HINT: &str =
    "the program must keep running, and listen on 127.0.0.1 at the port in the variable PORT";

pub(super) const ROUTES_HINT: &str = "no verdict is possible until the routes work without faults; to look at the store, start it with `cluster up` and without --routes; see: cluster manual routes";

pub(super) const TRY_PRIVATE: &str =
    "if the project works in Docker, add --network private, which rewrites nothing";

/// Adds [`TRY_PRIVATE`] to `hint`, unless this system would refuse that.
pub(super) fn with_private_advice(hint: &str) -> String {
    match crate::external::namespaces::check() {
        Ok(()) => format!("{hint}; {TRY_PRIVATE}"),
        Err(_) => hint.to_owned(),
    }
}

impl EngineSpec {
    /// Runs `command` with `sh -c` in the current directory, once for each node.
    pub(crate) fn exec(command: &str) -> EngineSpec {
        EngineSpec::of_own_programs(OwnPrograms::Exec(command.to_owned()))
    }

    /// Runs exactly these nodes, whatever number the options ask for.
    pub(crate) fn of_services(nodes: Vec<Program>, beside: Vec<Program>) -> EngineSpec {
        EngineSpec {
            beside,
            ..EngineSpec::of_own_programs(OwnPrograms::Listed(nodes))
        }
    }

    /// Returns the nodes of a Compose file, and then the services beside them.
    pub(crate) fn services(&self) -> Vec<Program> {
        [self.listed_nodes().unwrap_or_default(), &self.beside].concat()
    }

    pub(super) fn network(&self) -> Option<Networking> {
        Some(match self.listed_nodes()?[0].placement {
            Placement::Private(_) => Networking::Private,
            Placement::Shared(_) => Networking::Shared,
        })
    }

    pub(super) fn is_private(&self) -> bool {
        self.network() == Some(Networking::Private)
    }

    /// Whether `cluster compose` runs the services. They then need no port and no API.
    pub(crate) fn only_runs(&self) -> bool {
        self.rereader.is_some()
    }

    fn of_own_programs(own_programs: OwnPrograms) -> EngineSpec {
        let text = include_str!("recipe.toml");
        let recipe = Recipe::parse(text).expect("the built-in recipe is valid");
        EngineSpec {
            own_programs: Some(own_programs),
            ..EngineSpec::new(recipe, text.to_owned(), PathBuf::new())
        }
    }

    /// The nodes have the routes in this file, in place of the chapter's.
    pub(crate) fn with_routes(mut self, file: &Path) -> Result<EngineSpec, StartError> {
        self.routes = read_routes(file)?;
        let offered = self.routes.capabilities(false);
        if offered.fixed_leader {
            // No fault waits for a new leader, so more of them fit into a run.
            self.recipe.timers.failover = Duration::from_secs(2);
        }
        let has_copies = offered.reads == [Consistency::Local];
        let promise = &mut self.recipe.promise;
        promise.converges = has_copies;
        promise.text = Some(match has_copies {
            true => {
                "after the faults, all nodes return the same values; writes may be lost".to_owned()
            }
            false => "it promises nothing, unless you give --contract raft or --expect".to_owned(),
        });
        Ok(self)
    }

    /// Returns these nodes as if they had the chapter's routes.
    pub(crate) fn without_routes(mut self) -> EngineSpec {
        self.routes = Routes::chapter().into();
        self
    }

    pub(crate) fn has_routes(&self) -> bool {
        !self.routes.is_chapter()
    }

    pub(crate) fn status_request(&self) -> Option<String> {
        self.routes.status_request()
    }

    pub(crate) fn has_elections(&self) -> bool {
        self.routes.has_elections()
    }

    /// A Compose file may also have clients and dashboards.
    pub(super) fn with_advice(&self, hint: &str) -> String {
        let choice =
            "if a service is no node, choose the nodes: cluster up --compose . --services NAMES";
        match self.network() {
            Some(Networking::Private) => format!("{hint}; {choice}"),
            Some(Networking::Shared) => with_private_advice(&format!("{hint}; {choice}")),
            None => hint.to_owned(),
        }
    }

    /// The nodes offer linearizable reads and promise linearizability, and each 503 means "not done".
    pub(crate) fn with_raft_contract(mut self) -> EngineSpec {
        self.recipe.client = Some(Client::Chapter { raft: true });
        let promise = &mut self.recipe.promise;
        (promise.linearizable, promise.one_leader_per_term) = (true, true);
        promise.text = None;
        self
    }

    /// The nodes are any service. Without a `failover`, they have no leader to replace, and faults are short.
    pub(crate) fn without_contract(mut self, failover: Option<Duration>) -> EngineSpec {
        // A data directory keeps this name, and `cluster compose` may get another contract at each start.
        if !self.only_runs() {
            "your-service".clone_into(&mut self.recipe.name);
        }

        let recipe = &mut self.recipe;
        (recipe.client, recipe.promise) = (None, Default::default());
        recipe.promise.text = Some("only your command judges it".to_owned());
        recipe.timers.failover = failover.unwrap_or(Duration::from_secs(1));
        self
    }

    /// Whether this is a program of the user that follows no contract.
    pub(crate) fn is_service(&self) -> bool {
        self.own_programs.is_some() && self.recipe.client.is_none()
    }

    /// Sets the usual time from the loss of a leader to a new one.
    pub(crate) fn with_failover(mut self, failover: Duration) -> EngineSpec {
        let timers = &mut self.recipe.timers;
        timers.failover = failover;
        timers.settle = timers.settle.max(5 * failover);
        self
    }

    /// Returns the second names of the services. They never hide an id, and hide `leader` and `follower` only if the nodes
    /// have no roles.
    pub(super) fn aliases(&self, has_roles: bool) -> BTreeMap<String, NodeId> {
        let nodes = self.listed_nodes().unwrap_or_default();
        let services = || nodes.iter().chain(&self.beside);
        let is_role = |name: &str| match Target::role(name) {
            Some(Target::Leader | Target::Follower) => has_roles,
            role => role.is_some(),
        };
        let is_free = |name: &&String| {
            !is_role(name) && services().all(|service| service.id.as_str() != *name)
        };

        let mut aliases = BTreeMap::new();
        for service in services() {
            let settings = &service.settings;
            let names = service.alias.iter().chain([&settings.container]);
            let names = names.chain(&settings.former_container).filter(is_free);
            aliases.extend(names.map(|name| (name.clone(), service.id.clone())));
        }
        aliases
    }

    pub(super) fn programs(&self) -> Option<Programs> {
        self.own_programs.as_ref()?;

        Some(Programs {
            aliases: self.aliases(true),
            network: self.network(),
            beside: self
                .beside
                .iter()
                .map(|service| service.id.clone())
                .collect(),
            start: self.only_runs().then_some(ProjectStart::UnderWay),
            ..Programs::default()
        })
    }

    /// Returns the nodes, if the spec fixes them.
    pub(crate) fn listed_nodes(&self) -> Option<&[Program]> {
        match &self.own_programs {
            Some(OwnPrograms::Listed(nodes)) => Some(nodes),
            _ => None,
        }
    }

    /// Returns the nodes of a Compose file. The list is empty unless they share the network of the machine.
    pub(super) fn rewritten_nodes(&self) -> Vec<&Rewritten> {
        let nodes = self.listed_nodes().unwrap_or_default();
        nodes.iter().filter_map(Program::rewritten).collect()
    }

    /// A user of `cluster compose` knows a service by its key in the file, whatever its `NODE_ID` is.
    pub(super) fn name_for_user(&self, position: usize) -> String {
        let nodes = self.listed_nodes().unwrap_or_default();
        let service = nodes.iter().chain(&self.beside).nth(position);

        match service.and_then(|service| service.alias.as_ref()) {
            Some(name) if self.only_runs() => name.clone(),
            _ => self.id(position).to_string(),
        }
    }

    pub(crate) fn id(&self, position: usize) -> NodeId {
        let Some(nodes) = self.listed_nodes() else {
            return NodeId::nth(position + 1);
        };

        let mut services = nodes.iter().chain(&self.beside);
        let service = services.nth(position).expect("the position of a service");
        service.id.clone()
    }
}
