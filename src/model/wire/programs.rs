//! The part of `GET /api/store` for nodes that are a user's own programs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::event::event_text::{Lang, say};
use crate::base::text::{clean, join};
use crate::base::types::NodeId;
use crate::model::wire::subject::StoreUnderTest;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Programs {
    /// Second names of nodes, such as the services of a compose file.
    pub(crate) aliases: BTreeMap<String, NodeId>,
    /// What is wrong with the programs, in sentences.
    pub(crate) warnings: Vec<String>,
    /// Those of `warnings` that the start of a service has found.
    #[serde(default, rename = "startWarnings")]
    pub(crate) start_warnings: Vec<String>,
    /// How the services of a Compose file reach each other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) network: Option<Networking>,
    /// The services that run although they are no nodes. Only a fault that names them reaches them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) beside: Vec<NodeId>,
    /// Present if `cluster compose` has started them. No service then needs a port or an API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) start: Option<ProjectStart>,
}

/// How far the start of `cluster compose` has come. Commands reach the services at any stage.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "stage", rename_all = "kebab-case")]
pub(crate) enum ProjectStart {
    UnderWay,
    Failed {
        /// Which service has failed, and how.
        why: String,
    },
    /// The services run, but the nodes have no roles.
    UnknownApi {
        /// The reason, as the end of a sentence.
        why: String,
    },
    KnownApi,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, clap::ValueEnum)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Networking {
    /// Each service has its own network and file system (Linux only)
    Private,
    /// The nodes share the host network, with rewritten addresses
    #[default]
    Shared,
}

impl Networking {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Networking::Private => "private",
            Networking::Shared => "shared",
        }
    }
}

impl StoreUnderTest {
    pub(crate) fn network(&self) -> Option<Networking> {
        self.programs()?.network
    }

    /// Returns the line that every result about a Compose project has.
    pub(crate) fn describe_network(&self, lang: Lang) -> Option<String> {
        let line = match self.network()? {
            Networking::Private => say!(lang, "network: private", "réseau : private"),
            Networking::Shared => say!(
                lang,
                "network: shared, with rewritten addresses; --network private rewrites nothing",
                "réseau : shared, avec des adresses réécrites ; --network private ne réécrit rien"
            ),
        };
        Some(match clean(&join(&self.programs()?.beside, ", ")) {
            beside if beside.is_empty() || self.only_runs() => line,
            beside => say!(
                lang,
                "{line}; no fault of a node reaches {beside}, or what the nodes exchange through it",
                "{line} ; aucune panne d'un nœud n'atteint {beside}, ni ce que les nœuds y échangent"
            ),
        })
    }

    /// Returns the services that run although they are no nodes.
    pub(crate) fn beside(&self) -> &[NodeId] {
        self.programs().map_or(&[], |programs| &programs.beside)
    }

    pub(crate) fn project_start(&self) -> Option<&ProjectStart> {
        self.programs()?.start.as_ref()
    }

    /// Whether `cluster compose` has started the cluster.
    pub(crate) fn only_runs(&self) -> bool {
        self.project_start().is_some()
    }

    /// Says why the nodes of `cluster compose` have no roles, and how to get them.
    pub(crate) fn explain_unknown_api(&self) -> Option<String> {
        let ProjectStart::UnknownApi { why } = self.project_start()? else {
            return None;
        };

        Some(format!(
            "cluster does not know the API of the nodes, because {why}. Roles, put and get need it. \
             If it is the chapter's, type: cluster compose up -d --contract chapter; for any other one, see: cluster manual routes"
        ))
    }

    pub(crate) fn program_warnings(&self) -> &[String] {
        self.programs().map_or(&[], |programs| &programs.warnings)
    }
}
