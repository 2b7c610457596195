//! Describes nodes that run a user's own program under the chapter's contract.

mod addresses;
mod build_lines;
mod files;
mod further_ports;
mod home;
mod start;
mod warnings;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::base::types::NodeId;
use crate::hosts::client::store::routes::Routes;
use crate::hosts::engines::recipe::{Client, Recipe};
use crate::hosts::engines::spec::read_routes;
use crate::hosts::engines::{EngineSpec, StartError};
use crate::model::faults::target::Target;
use crate::model::wire::data::Consistency;
use crate::model::wire::programs::Programs;

pub(crate) use build_lines::BuildLines;
pub(super) use files::has_changed;
pub(crate) use files::{Entry, Files};
pub(super) use further_ports::{further_port, is_further_port};
pub(super) use home::{confine, use_tools};

pub(super) const START_HINT: &str = "the program must keep running, listen on 127.0.0.1 at the port in the variable PORT, and answer \
    GET /status with JSON (a store with other routes needs --routes FILE, and any other service --contract none); for a node to start from, type: cluster init python";

pub(super) const SERVICE_HINT: &str =
    "the program must keep running, and listen on 127.0.0.1 at the port in the variable PORT";

pub(super) const ROUTES_HINT: &str = "no verdict is possible until the routes work without faults; to look at the store, start it with `cluster up` and without --routes; see: cluster manual routes";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StudentNode {
    pub(crate) id: NodeId,
    /// A second name that commands accept.
    pub(crate) alias: Option<String>,
    /// The program and its arguments. No shell reads them.
    pub(crate) command: Vec<Text>,
    /// A path of the container, if the node has `files`.
    pub(crate) directory: PathBuf,
    pub(crate) files: Option<Arc<Files>>,
    /// `PORT` and `DATA_DIR` are always replaced. `NODE_ID` and `PEER_IDS` are added if they are missing.
    pub(crate) env: BTreeMap<String, Text>,
    /// The port for clients, unless the cluster is to take free ports.
    pub(crate) published_port: Option<u16>,
    /// No other container has the port of this one, so the program may find itself in a list by its `PORT`.
    pub(crate) has_unique_port: bool,
    /// The other ports of its container, each with whether a node connects to it.
    pub(crate) further_ports: BTreeMap<u16, bool>,
    /// Directories of its container that its code names, each with the warning about that.
    pub(crate) fixed_paths: Vec<(PathBuf, String)>,
    pub(crate) build_lines: BuildLines,
    /// The cluster begins as if this node were killed.
    pub(crate) starts_later: bool,
}

/// A text with parts that are known only when the node starts.
pub(crate) type Text = Vec<Part>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Part {
    Literal(String),
    OwnPort,
    DataDir,
    /// The directory of the node's files, which stands for the `/` of its container.
    Root,
    /// `127.0.0.1:PORT`, by which this node knows the node at that position.
    LinkTo(usize),
    /// The port of that address.
    PortOf(usize),
    /// The port by which all nodes reach a further port of the node at that position.
    FurtherPortOf(usize, u16),
    /// The port on which this node listens in place of a further one.
    OwnFurtherPort(u16),
    /// A port that refuses connections, for a service that does not run.
    ClosedPort,
}

#[derive(Debug, Clone)]
pub(super) enum Students {
    /// One shell command for any number of nodes.
    Exec(String),
    Listed(Vec<StudentNode>),
}

impl Students {
    fn node(&self, position: usize, count: usize) -> StudentNode {
        let command = match self {
            Students::Listed(nodes) => return nodes[position].clone(),
            Students::Exec(command) => command,
        };
        let literal = |text: &str| Part::Literal(text.to_owned());
        let others = (0..count).filter(|other| *other != position);
        let peers: Vec<Text> = others
            .map(|other| vec![literal("http://"), Part::LinkTo(other)])
            .collect();
        StudentNode {
            id: NodeId::nth(position + 1),
            alias: None,
            command: ["/bin/sh", "-c", command]
                .map(|word| vec![literal(word)])
                .into(),
            directory: ".".into(),
            env: [("PEERS".to_owned(), peers.join(&literal(",")))].into(),
            files: None,
            published_port: None,
            has_unique_port: false,
            further_ports: BTreeMap::new(),
            fixed_paths: Vec::new(),
            build_lines: BuildLines::default(),
            starts_later: false,
        }
    }
}

impl EngineSpec {
    /// Runs `command` with `sh -c` in the current directory, once for each node.
    pub(crate) fn exec(command: &str) -> EngineSpec {
        EngineSpec::of_students(Students::Exec(command.to_owned()))
    }

    /// Runs exactly these nodes, whatever number the options ask for.
    pub(crate) fn of_nodes(nodes: Vec<StudentNode>) -> EngineSpec {
        EngineSpec::of_students(Students::Listed(nodes))
    }

    fn of_students(students: Students) -> EngineSpec {
        let text = include_str!("recipe.toml");
        let recipe = Recipe::parse(text).expect("the built-in recipe is valid");
        EngineSpec {
            students: Some(students),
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
        match self.listed_nodes() {
            Some(_) => format!("{hint}; if a service is no node, choose the nodes with --services"),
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
        let recipe = &mut self.recipe;
        ("your-service").clone_into(&mut recipe.name);
        (recipe.client, recipe.promise) = (None, Default::default());
        recipe.promise.text = Some("only your command judges it".to_owned());
        recipe.timers.failover = failover.unwrap_or(Duration::from_secs(1));
        self
    }

    /// Whether this is a program of the user that follows no contract.
    pub(crate) fn is_service(&self) -> bool {
        self.students.is_some() && self.recipe.client.is_none()
    }

    /// Sets the usual time from the loss of a leader to a new one.
    pub(crate) fn with_failover(mut self, failover: Duration) -> EngineSpec {
        let timers = &mut self.recipe.timers;
        timers.failover = failover;
        timers.settle = timers.settle.max(5 * failover);
        self
    }

    /// An alias never hides an id or a role.
    pub(super) fn programs(&self) -> Option<Programs> {
        self.students.as_ref()?;
        let nodes = self.listed_nodes().unwrap_or_default();
        let is_free = |name: &String| {
            Target::role(name).is_none() && nodes.iter().all(|node| node.id.as_str() != name)
        };
        let alias =
            |node: &StudentNode| Some((node.alias.clone().filter(is_free)?, node.id.clone()));
        Some(Programs {
            aliases: nodes.iter().filter_map(alias).collect(),
            warnings: Vec::new(),
        })
    }

    /// Returns the nodes, if the spec fixes them.
    pub(crate) fn listed_nodes(&self) -> Option<&[StudentNode]> {
        match &self.students {
            Some(Students::Listed(nodes)) => Some(nodes),
            _ => None,
        }
    }

    pub(crate) fn id(&self, position: usize) -> NodeId {
        self.listed_nodes().map_or_else(
            || NodeId::nth(position + 1),
            |nodes| nodes[position].id.clone(),
        )
    }
}
