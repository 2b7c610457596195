//! Finds out whether `cluster` knows the API of the nodes of `cluster compose`. They run in any case.

use std::sync::Weak;
use std::time::Duration;

use tokio::time::sleep;

use super::{PortHistory, TrackedService};
use crate::base::event::event_text::Lang;
use crate::base::task::join_few;
use crate::external::processes::boot::{connect, try_routes};
use crate::external::processes::host::ProcessHost;
use crate::external::processes::node::Environment;
use crate::external::processes::own_program::ask_for_status;
use crate::model::wire::programs::ProjectStart;

/// How often we look again while no node listens.
const INTERVAL: Duration = Duration::from_millis(200);

enum Finding {
    Known,
    /// The text can follow "because".
    Unknown(String),
    NotYet,
}

/// If the nodes do not listen yet, the search goes on until they do.
pub(super) async fn find(host: Weak<ProcessHost>) {
    while let Some(host) = host.upgrade() {
        if host.try_to_find_api().await {
            return;
        }

        drop(host);
        sleep(INTERVAL).await;
    }
}

impl ProcessHost {
    /// Returns whether the search is over.
    async fn try_to_find_api(&self) -> bool {
        let environment = &self.environment;
        let why = match environment.examine_api().await {
            Finding::NotYet => {
                let why = "they do not listen yet".to_owned();
                self.note_project_start(ProjectStart::UnknownApi { why });
                return false;
            }
            Finding::Known => match connect(environment).await {
                Ok(clients) => {
                    self.observe_with(clients);
                    self.note_project_start(ProjectStart::KnownApi);
                    return true;
                }
                Err(why) => why,
            },
            Finding::Unknown(why) => why,
        };

        if environment.is_api_given() {
            (environment.notify)(format!("the nodes run, but have no roles, because {why}"));
        }
        self.note_project_start(ProjectStart::UnknownApi { why });
        true
    }
}

impl Environment {
    /// Whether the user has named an API with `--routes` or `--contract`.
    fn is_api_given(&self) -> bool {
        !self.spec.is_service() && (self.spec.has_routes() || !self.spec.may_lack_status)
    }

    /// Whether we may send requests to the nodes.
    pub(super) fn may_have_api(&self) -> bool {
        let nodes = self.spec.listed_nodes().unwrap_or_default();
        let may_have_status = nodes.iter().all(|node| node.settings.may_have_status);
        self.is_api_given() || !self.spec.is_service() && may_have_status
    }

    async fn examine_api(&self) -> Finding {
        if self.spec.is_service() {
            return Finding::Unknown("you gave --contract none".to_owned());
        }
        if !self.may_have_api() {
            return Finding::Unknown(
                "their code does not mention the chapter's GET /status".to_owned(),
            );
        }

        let mut nodes = self.services.all();
        nodes.truncate(self.layout.nodes.len());
        let listens = |node: &TrackedService| {
            node.state.has_process() && node.port == PortHistory::HasListened
        };

        if self.spec.has_routes() {
            // The trial writes to each node.
            if !nodes.iter().all(listens) {
                return Finding::NotYet;
            }
            return match try_routes(self).await {
                Ok(()) => Finding::Known,
                Err(error) => Finding::Unknown(error.to_string()),
            };
        }

        nodes.retain(listens);
        self.examine_status(&nodes).await
    }

    async fn examine_status(&self, nodes: &[TrackedService]) -> Finding {
        if nodes.is_empty() {
            return Finding::NotYet;
        }

        let ask = async |node: &TrackedService| {
            let id = &node.description.id;
            let failure = ask_for_status(self, id).await.err()?;
            Some(format!(
                "{id} fails at GET /status: {}",
                failure.describe(Lang::En)
            ))
        };
        let failures = join_few(nodes.iter().map(ask)).await;

        match failures.into_iter().flatten().next() {
            Some(why) => Finding::Unknown(why),
            None => Finding::Known,
        }
    }
}
