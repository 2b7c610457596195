//! `export` and `import`: move keys between clusters as JSON lines. `manual/schemas/export.json` has the format.

pub(crate) mod export;
mod export_source;
mod flaw;
mod gap;
pub(crate) mod import;
mod lines;
mod omissions;

use std::path::Path;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::base::error_code::ErrorCode;
use crate::base::types::NodeId;
use crate::cli::data::leader_finder::NodeAnswers;
use crate::cli::shared::progress::ProgressLine;
use crate::cli::shared::target::{NODE_TIMEOUT, Peers};
use crate::cli::shared::time_watch::TimeWatch;
use crate::cli::shared::{CliError, GlobalArgs, target};
use crate::client::data::RequestError;
use crate::model::wire::control::NodeAddress;
use crate::model::wire::store::ClientCapabilities;
use crate::model::wire::subject::StoreUnderTest;

fn progress_of(global: &GlobalArgs) -> ProgressLine<'_> {
    ProgressLine::alone(global, Some(Duration::from_secs(2))).unless(global.json)
}

/// How long a node may take for one page or batch.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

fn is_standard_stream(file: &Path) -> bool {
    file == Path::new("-")
}

/// The cluster that a command reads or writes.
struct Cluster<'a> {
    global: &'a GlobalArgs,
    peers: &'a Peers,
    nodes: Vec<NodeAddress>,
    store: StoreUnderTest,
    has_sites: bool,
    time: TimeWatch<'a>,
}

impl<'a> Cluster<'a> {
    async fn find(global: &'a GlobalArgs, peers: &'a Peers) -> Result<Cluster<'a>, CliError> {
        let (nodes, store) = if peers.peers.is_empty() {
            let running = target::find_running(global)?;
            (running.data_nodes().await?, running.store().await?)
        } else {
            (target::nodes(global, peers).await?, StoreUnderTest::BuiltIn)
        };
        let has_sites = store.subject().has_sites();
        Ok(Cluster {
            global,
            peers,
            nodes,
            store,
            has_sites,
            time: TimeWatch::new(global, peers),
        })
    }

    /// Waits for the leader, or for a node that can stand in for it.
    async fn leader(&self) -> Result<NodeAddress, CliError> {
        let patience = self.time.patience(LEADER_TIMEOUT).await;
        let deadline = Instant::now() + patience;
        while Instant::now() < deadline {
            let answers = NodeAnswers::query(&self.nodes, NODE_TIMEOUT).await?;
            if let Some((leader, _)) = answers.leader {
                return Ok(leader);
            }
            // The endpoints of an attached cluster need not include its leader.
            if let (Some(client), Some((node, status))) =
                (self.store_client(), answers.most_complete())
                && (!client.leaders
                    || (client.forwards_writes
                        && status.leader_id.is_some_and(|leader| !self.has(&leader))))
            {
                return Ok(node);
            }

            self.time.check("there is no leader").await?;
            sleep(POLL_INTERVAL).await;
        }

        let lack = if target::has_leader(self.global, self.peers).await {
            "no leader answers"
        } else {
            "no leader"
        };
        let message = format!("{lack} within {}", humantime::format_duration(patience));
        Err(CliError::new(ErrorCode::NoLeader, message)
            .hint(target::remedy(self.global, self.peers).await))
    }

    fn store_client(&self) -> Option<&ClientCapabilities> {
        self.store.client()
    }

    fn has(&self, id: &NodeId) -> bool {
        self.nodes.iter().any(|node| node.id == *id)
    }
}

fn reason(error: RequestError) -> String {
    match error {
        RequestError::ConnectionRefused => "its port refuses connections".to_owned(),
        RequestError::Unavailable(why) | RequestError::OutcomeUnknown(why) => why,
        RequestError::UnexpectedResponse(body) => format!("it answered {body}"),
    }
}
