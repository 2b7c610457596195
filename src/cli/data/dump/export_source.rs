//! Chooses the node from which `export` reads, and reads its pages.
//!
//! The keys of a leader alone prove nothing: a new leader has not applied its log yet, and one that is cut off does not know
//! of later writes. So each page asks for the strongest read of the mode, and the node refuses it until it can keep that
//! promise. With Raft, any later leader can go on with the next page. In the other modes, two nodes may have different
//! keys, so all pages come from one node.

use std::collections::BTreeMap;

use tokio::time::{Instant, sleep};

use super::{Cluster, LEADER_TIMEOUT, POLL_INTERVAL, REQUEST_TIMEOUT, reason};
use crate::base::error_code::ErrorCode;
use crate::base::text::join;
use crate::base::types::{Mode, NodeId};
use crate::cli::data::leader_finder::{self, NodeAnswers};
use crate::cli::shared::target::NODE_TIMEOUT;
use crate::cli::shared::{CliError, out, target};
use crate::client::data::{DataClient, RequestError};
use crate::model::faults::target::Target;
use crate::model::wire::control::NodeAddress;
use crate::model::wire::data::{Consistency, NodeStatus};
use crate::model::wire::dump::EntryPage;
use crate::model::wire::time::TimePace;

pub(super) struct Source<'a> {
    cluster: &'a Cluster<'a>,
    client: DataClient,
    pub(super) node: NodeAddress,
    consistency: Consistency,
    prefix: &'a str,
    /// Whether the node of `--from` is still catching up, for example after a restart or the loss of its disk.
    pub(super) is_unready: bool,
    /// With several leaders, whether a replica differed or did not answer when the export began.
    may_have_diverged: bool,
}

impl<'a> Source<'a> {
    /// Chooses the node that `from` names, or the leader.
    pub(super) async fn choose(
        cluster: &'a Cluster<'a>,
        from: Option<&str>,
        prefix: &'a str,
    ) -> Result<Source<'a>, CliError> {
        let own_copy = from.filter(|name| Target::role(name) != Some(Target::Leader));
        let node = match own_copy {
            Some(name) => leader_finder::named(&cluster.nodes, name, &cluster.time).await?,
            None => cluster.leader().await?,
        };
        let mut source = Source {
            cluster,
            client: target::data_client(cluster.time.patience(REQUEST_TIMEOUT).await)?,
            node,
            consistency: Consistency::Local,
            prefix,
            is_unready: false,
            may_have_diverged: false,
        };

        let fuller_node = source.await_keys_of_other_sites().await?;
        if own_copy.is_some() {
            source.is_unready = fuller_node.is_some() || !source.await_applied_log().await;
            source.warn_of_own_copy();
        } else if let Some(other) = fuller_node {
            return Err(incomplete(format!(
                "{other} has more keys than {}",
                source.node.id
            )));
        } else if cluster.store_client.is_none() {
            source.consistency = source.strongest_read().await?;
        }

        if cluster.has_sites && own_copy.is_none() {
            source.may_have_diverged = !source.has_converged().await?;
        }
        Ok(source)
    }

    /// Equal numbers of keys prove nothing during a partition, so this compares the data.
    async fn has_converged(&self) -> Result<bool, CliError> {
        let answers = self.count_keys().await?;
        if answers.len() < self.cluster.nodes.len() {
            return Ok(false);
        }

        let running = target::find_running(self.cluster.global)?;
        let is_equal = running.control.has_equal_data().await;
        Ok(matches!(is_equal, Ok(Some(true))))
    }

    /// With several leaders, a node leads its site even before it has copied any keys. Waits until it has as many as the
    /// other nodes have now, and returns a node that still has more.
    async fn await_keys_of_other_sites(&self) -> Result<Option<NodeId>, CliError> {
        if !self.cluster.has_sites {
            return Ok(None);
        }

        let deadline = Instant::now() + NODE_TIMEOUT;
        let mut wanted = u64::MAX;
        loop {
            let counts = self.count_keys().await?;
            let most = counts.iter().max_by_key(|(_, count)| **count);
            let (Some(own), Some((fullest, most))) = (counts.get(&self.node.id), most) else {
                return Ok(None);
            };

            wanted = wanted.min(*most);
            if *own >= wanted {
                return Ok(None);
            }
            if Instant::now() >= deadline {
                return Ok(Some(fullest.clone()));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn count_keys(&self) -> Result<BTreeMap<NodeId, u64>, CliError> {
        let status = target::status(self.cluster.global, self.cluster.peers).await?;
        let answers = status.nodes.into_iter().filter_map(|row| row.answer);

        Ok(answers
            .map(|answer| (answer.node_id, answer.total_keys))
            .collect())
    }

    /// Waits until the node has applied the log that it has now, and returns whether it did. A node that has just started
    /// has the log, but not yet the keys.
    async fn await_applied_log(&self) -> bool {
        let deadline = Instant::now() + NODE_TIMEOUT;
        let mut last_index = None;

        while Instant::now() < deadline {
            // Other stores show no log, and the first page reports a node that does not answer.
            let status = self.client.status(&self.node.url, false).await;
            let Some(detail) = status.ok().and_then(|status| status.detail) else {
                return true;
            };

            let wanted = *last_index.get_or_insert(detail.last_index);
            if !detail.recovering && detail.applied_index >= wanted.min(detail.last_index) {
                return true;
            }
            if self.cluster.time.state().await.pace == TimePace::Stopped {
                break;
            }
            sleep(POLL_INTERVAL).await;
        }

        false
    }

    fn warn_of_own_copy(&self) {
        let node = &self.node.id;

        if self.is_unready {
            out::warn(&format!(
                "warning: {node} has not caught up, so its replica may lack acknowledged writes"
            ));
        } else {
            let note = format!(
                "note: this is only the replica on {node}, which may lack acknowledged writes"
            );
            out::note(self.cluster.global, &note);
        }
    }

    async fn strongest_read(&self) -> Result<Consistency, CliError> {
        let status = self.client.status(&self.node.url, false).await;
        let status = status.map_err(|error| self.failure(error))?;

        // The chapter's programs and the nodes of sites name no mode.
        let mode = status
            .detail
            .and_then(|detail| detail.mode.parse::<Mode>().ok());
        Ok(match mode {
            Some(mode) if mode.is_linearizable() => Consistency::Linearizable,
            Some(_) => Consistency::Leader,
            None => Consistency::Local,
        })
    }

    /// Returns the page that follows the one whose `next` is `after`.
    pub(super) async fn page(&mut self, after: Option<&str>) -> Result<EntryPage, CliError> {
        let may_change_node = match self.consistency {
            Consistency::Linearizable => true,
            Consistency::Leader => after.is_none(),
            Consistency::Local => false,
        };
        let deadline = Instant::now() + LEADER_TIMEOUT;

        loop {
            let url = &self.node.url;
            let page = self
                .client
                .entries(url, self.prefix, after, self.consistency);
            let page = if self.consistency == Consistency::Linearizable {
                self.cluster.time.explain(page).await
            } else {
                page.await
            };
            match page {
                Ok(page) => return Ok(page),
                Err(_) if may_change_node && Instant::now() < deadline => {}
                Err(error) => return Err(self.failure(error)),
            }

            self.cluster
                .time
                .check("no leader is ready for the export")
                .await?;
            sleep(POLL_INTERVAL).await;
            self.node = self.cluster.leader().await?;
        }
    }

    /// Names the nodes that may have acknowledged writes which the export lacks. With Raft, there are none.
    pub(super) async fn warn_of_other_nodes(&self) -> Result<(), CliError> {
        if self.may_have_diverged {
            out::warn(&format!(
                "warning: some replicas differ or do not respond, so the export of {} can lack acknowledged writes; \
                 heal all faults, and repeat it after `cluster wait equal`",
                self.node.id
            ));
        }

        if self.consistency != Consistency::Leader {
            return Ok(());
        }

        let answers = NodeAnswers::query(&self.cluster.nodes, NODE_TIMEOUT).await?;
        let followers = answers.responding.iter();
        let followers = followers.filter(|(_, status)| self.is_followed_by(status.as_ref()));
        let followers: Vec<&NodeId> = followers.map(|(node, _)| &node.id).collect();

        let mut others: Vec<&NodeId> = self.cluster.nodes.iter().map(|node| &node.id).collect();
        others.retain(|id| **id != self.node.id && !followers.contains(id));
        if !others.is_empty() {
            let note = format!(
                "note: the export has the keys of {}; in this mode, it can lack acknowledged writes of the nodes that do not follow it: {}",
                self.node.id,
                join(others, ", ")
            );
            out::note(self.cluster.global, &note);
        }
        Ok(())
    }

    fn is_followed_by(&self, status: Option<&NodeStatus>) -> bool {
        status.is_some_and(|status| status.leader_id.as_ref() == Some(&self.node.id))
    }

    fn failure(&self, error: RequestError) -> CliError {
        incomplete(format!("{}: {}", self.node.id, reason(error)))
    }
}

pub(super) fn incomplete(why: String) -> CliError {
    CliError::new(ErrorCode::Incomplete, format!("the export stopped: {why}"))
        .hint("--from NODE exports one node's replica as it is, and --prefix chooses other keys")
        .see_status()
}
