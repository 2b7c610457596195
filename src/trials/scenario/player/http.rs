//! Performs the step `http`: sends its request to each of its nodes, and retries what a correct node may fail.

use reqwest::{Method, StatusCode};

use crate::base::types::NodeId;
use crate::model::plan::Micros;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::scenario::conditions::has_linearizable_reads_only;
use crate::trials::scenario::http::{Answer, HttpTable};
use crate::trials::scenario::player::retry::MAX_UNANSWERED_RETRIES;
use crate::trials::scenario::player::{Player, StepError};

/// A request whose answer is not the expected one.
#[derive(Debug, Clone, Copy)]
enum FailedRequest {
    Answered { status: u16, by_leader: bool },
    Unanswered { unanswered_before: usize },
}

impl FailedRequest {
    fn may_retry(self, http: &HttpTable) -> bool {
        match self {
            // A new leader may not be ready yet. If the step expects that status, the body is wrong.
            FailedRequest::Answered { status, by_leader } => {
                by_leader && status == StatusCode::SERVICE_UNAVAILABLE && status != http.status
            }
            // A server that answers without reading the body may reset the connection.
            FailedRequest::Unanswered { unanswered_before } => {
                http.request.method == Method::PUT && unanswered_before < MAX_UNANSWERED_RETRIES
            }
        }
    }
}

impl<D: ClusterDriver> Player<'_, D> {
    pub(super) async fn run_http(
        &mut self,
        http: &HttpTable,
        within: Micros,
    ) -> Result<String, StepError> {
        let observed = self.observe().await?;
        let nodes = self.selectors.resolve_all(&[http.node()], &observed)?;
        if nodes.is_empty() {
            return Err("the request names no node".to_owned().into());
        }

        for node in nodes {
            self.run_http_on(&node, http, within).await?;
        }
        Ok(format!("{}: {}", http.describe(), http.status))
    }

    async fn run_http_on(
        &mut self,
        node: &NodeId,
        http: &HttpTable,
        within: Micros,
    ) -> Result<(), StepError> {
        let url = self.url_of(node, http)?;
        let deadline = self.node_time() + within;
        let mut unanswered_before = 0;

        loop {
            let answer = self
                .await_answer(http.send(&url), self.awaits_replication())
                .await;
            let observed = self.observe().await?;
            let leader = observed.leader().map(|leader| &leader.id);
            let Some(mismatch) = http.find_unmet(&answer, node, leader) else {
                return Ok(());
            };

            let failed = match answer {
                Ok(Answer { status, .. }) => FailedRequest::Answered {
                    status,
                    by_leader: leader == Some(node),
                },
                Err(_) => FailedRequest::Unanswered { unanswered_before },
            };
            if !failed.may_retry(http) || self.node_time() >= deadline {
                return Err(mismatch.into());
            }

            if answer.is_err() {
                unanswered_before += 1;
            }
            self.poll().await?;
        }
    }

    fn url_of(&self, node: &NodeId, http: &HttpTable) -> Result<String, StepError> {
        let addresses = self.live()?.observer.nodes();
        let Some(address) = addresses.into_iter().find(|address| address.id == *node) else {
            return Err(format!("{node} has no address").into());
        };

        let mut url = format!("{}{}", address.url, http.request.path);
        if http.request.is_plain_read() && has_linearizable_reads_only(&self.driver) {
            url += "?consistency=linearizable";
        }
        Ok(url)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unready_leader_and_a_broken_put_are_retried() {
        let answered = |status, by_leader| FailedRequest::Answered { status, by_leader };
        let unanswered = |unanswered_before| FailedRequest::Unanswered { unanswered_before };

        for (method, expected_status, failed, may_retry) in [
            ("GET", 200, answered(503, true), true),
            ("GET", 200, answered(503, false), false),
            ("GET", 200, answered(500, true), false),
            ("GET", 503, answered(503, true), false),
            ("GET", 200, unanswered(0), false),
            ("PUT", 200, unanswered(3), true),
            ("PUT", 200, unanswered(4), false),
        ] {
            let table = format!("request = '{method} /key/a'\nstatus = {expected_status}");
            let http: HttpTable = toml::from_str(&table).expect("a table");
            assert_eq!(failed.may_retry(&http), may_retry, "{table}: {failed:?}");
        }
    }
}
