//! Chooses the node from which `export` reads, and reads its pages.
//!
//! The keys of a leader alone prove nothing: a new leader has not applied its log yet, and one that is cut off does not know
//! of later writes. So each page asks for the strongest read of the mode, and the node refuses it until it can keep that
//! promise. With Raft, any later leader can go on with the next page. In the other modes, two nodes may have different
//! keys, so all pages come from one node, and `gap` first compares that node with the others.
//!
//! Each page names its run. An undo begins another one, whose keys must not join those of the earlier pages.

use serde::de::IgnoredAny;
use tokio::time::{Instant, sleep};

use super::gap::Gap;
use super::{Cluster, LEADER_TIMEOUT, POLL_INTERVAL, REQUEST_TIMEOUT, reason};
use crate::base::error_code::ErrorCode;
use crate::base::types::Mode;
use crate::cli::data::leader_finder;
use crate::cli::shared::target::NODE_TIMEOUT;
use crate::cli::shared::{CliError, out, target};
use crate::client::data::{DataClient, RequestError};
use crate::model::faults::target::Target;
use crate::model::wire::control::NodeAddress;
use crate::model::wire::data::Consistency;
use crate::model::wire::dump::{CATCH_UP_TIMEOUT, EntryPage};
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::time::TimePace;

const CLOSE_GAP: &str = "heal the faults and revive the nodes that are not running first; or export each replica to a file of its own, \
    with --from NODE";

pub(super) struct Source<'a> {
    cluster: &'a Cluster<'a>,
    client: DataClient,
    pub(super) node: NodeAddress,
    consistency: Consistency,
    prefix: &'a str,
    /// The run of the pages so far, if they name one.
    run: Option<String>,
    /// Whether the node of `--from` is still catching up, for example after a restart or the loss of its disk.
    pub(super) is_unready: bool,
}

impl<'a> Source<'a> {
    /// Chooses the node that `from` names, or else a leader that has all acknowledged writes.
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
            run: None,
            is_unready: false,
        };

        if own_copy.is_some() {
            source.is_unready = !source.await_applied_log().await || source.is_empty_site().await?;
            source.warn_of_own_copy();
            return Ok(source);
        }

        if cluster.store_client().is_none() {
            source.consistency = source.strongest_read().await?;
        }
        match source.await_all_writes().await? {
            Some(gap) if from.is_none() => {
                return Err(incomplete(gap.to_string()).hint(CLOSE_GAP).see_status());
            }
            Some(gap) => {
                source.is_unready = source.is_empty_site().await?;
                out::warn(&format!("warning: {gap}"));
            }
            None => {}
        }
        Ok(source)
    }

    /// Returns the gap that remains after a moment.
    async fn await_all_writes(&mut self) -> Result<Option<Gap>, CliError> {
        if self.has_linearizable_pages() {
            return Ok(None);
        }

        let deadline = Instant::now() + CATCH_UP_TIMEOUT;
        while let Some(gap) = self.find_gap().await? {
            let is_stopped = self.cluster.time.state().await.pace == TimePace::Stopped;
            if is_stopped || Instant::now() >= deadline {
                let is_refuted = gap.is_suspected() && self.are_all_equal().await?;
                return Ok((!is_refuted).then_some(gap));
            }

            sleep(POLL_INTERVAL).await;
            self.node = self.cluster.leader().await?;
        }
        Ok(None)
    }

    async fn find_gap(&mut self) -> Result<Option<Gap>, CliError> {
        if let Some(page) = self.ask_own_node().await? {
            self.run = page.run;
            if let Some(holders) = page.lacks_writes_of {
                return Ok(Gap::of_holders(&self.node.id, holders));
            }
        }

        let status = target::status(self.cluster.global, self.cluster.peers).await?;
        let store = &self.cluster.store;
        Ok(Gap::of_status(&self.node.id, &status, store))
    }

    /// Asks a built-in node whose writes it lacks, once it is ready to lead. Returns `None` for another store.
    async fn ask_own_node(&mut self) -> Result<Option<EntryPage<IgnoredAny>>, CliError> {
        if !self.cluster.store.is_built_in() && !self.cluster.has_sites {
            return Ok(None);
        }

        let deadline = Instant::now() + LEADER_TIMEOUT;
        loop {
            let url = self.own_url()?;
            let may_change_node = self.consistency == Consistency::Leader;

            match self
                .client
                .compare(&url, self.prefix, self.consistency)
                .await
            {
                Ok(page) => return Ok(Some(page)),
                Err(_) if may_change_node && Instant::now() < deadline => {}
                Err(error) => return Err(self.failure(error)),
            }
            self.find_next_leader().await?;
        }
    }

    /// The commands reach the nodes of sites through the gateway, which passes no comparison on.
    fn own_url(&self) -> Result<String, CliError> {
        if !self.cluster.has_sites {
            return Ok(self.node.url.clone());
        }

        let nodes = target::find_running(self.cluster.global)?.state.nodes;
        let own = nodes.iter().find(|node| node.id == self.node.id);
        Ok(own.unwrap_or(&self.node).url.clone())
    }

    /// Whether all nodes of an external store answer, and hold the same data.
    async fn are_all_equal(&self) -> Result<bool, CliError> {
        if self.cluster.store.is_built_in() {
            return Ok(false);
        }

        let running = target::find_running(self.cluster.global)?;
        let status = running.status().await?;
        let is_equal = running.control.has_equal_data().await;
        Ok(status.up == status.total && matches!(is_equal, Ok(Some(true))))
    }

    /// With several leaders, a node that has lost its disk leads its site before it has copied any keys.
    async fn is_empty_site(&self) -> Result<bool, CliError> {
        if !self.cluster.has_sites {
            return Ok(false);
        }

        // The first page reports a node that does not answer.
        let url = self.own_url()?;
        let Ok(page) = self
            .client
            .compare(&url, self.prefix, self.consistency)
            .await
        else {
            return Ok(false);
        };

        let lacks_writes = page.lacks_writes_of.is_none_or(|nodes| !nodes.is_empty());
        Ok(lacks_writes && page.entries.is_empty())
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

    fn has_linearizable_pages(&self) -> bool {
        let StoreUnderTest::Other(store) = &self.cluster.store else {
            return self.consistency == Consistency::Linearizable;
        };

        // The pages of a user's program consist of local reads, whatever else it offers.
        let reads = store.client().map(|client| &client.reads);
        store.programs.is_none()
            && reads.is_some_and(|reads| reads.contains(&Consistency::Linearizable))
    }

    /// Returns the page that follows the one whose `next` is `after`.
    pub(super) async fn page(&mut self, after: Option<&str>) -> Result<EntryPage, CliError> {
        let page = self.read_page(after).await?;

        if self.run.is_some() && page.run != self.run {
            let why = "the cluster has gone back in time, or its node has started again";
            let error = CliError::new(ErrorCode::Incomplete, format!("the export stopped: {why}"));
            return Err(error.hint("retry the export"));
        }
        self.run.clone_from(&page.run);
        Ok(page)
    }

    async fn read_page(&mut self, after: Option<&str>) -> Result<EntryPage, CliError> {
        let is_linearizable = self.consistency == Consistency::Linearizable;
        let deadline = Instant::now() + LEADER_TIMEOUT;

        loop {
            let url = &self.node.url;
            let page = self
                .client
                .entries(url, self.prefix, after, self.consistency);
            let page = if is_linearizable {
                self.cluster.time.explain(page).await
            } else {
                page.await
            };
            match page {
                Ok(page) => return Ok(page),
                Err(_) if is_linearizable && Instant::now() < deadline => {}
                Err(error) => return Err(self.failure(error)),
            }
            self.find_next_leader().await?;
        }
    }

    async fn find_next_leader(&mut self) -> Result<(), CliError> {
        let time = &self.cluster.time;
        time.check("no leader is ready for the export").await?;

        sleep(POLL_INTERVAL).await;
        self.node = self.cluster.leader().await?;
        Ok(())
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
