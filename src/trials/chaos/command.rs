//! Finds out after `chaos -- COMMAND` whether the command used the cluster, and whether the nodes agree on the keys
//! that it wrote.
//!
//! A command that talks to another store succeeds under any fault, so its success alone proves nothing. The proxy
//! counts the requests of clients, and these counts must have grown since the first fault.

use std::time::{Duration, Instant};

use crate::base::error_code::ErrorCode;
use crate::client::control::{ControlClient, ControlError};
use crate::model::wire::messages::Traffic;
use crate::model::wire::store::StoreInfo;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::subject::Subject;
use crate::trials::chaos::trial::PlannedRun;
use crate::trials::harness::condition::NOT_COMPARED;
use crate::trials::harness::observer::describe_error;
use crate::trials::harness::recorded_run::{FinalState, RecordedRun};
use crate::trials::record::{Claim, Finding, Record, Role};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

const ATTACHED: &str = "cluster does not see the clients of an attached cluster; use --clients 1";
const NOT_COUNTED: &str =
    "chaos cannot see whether the command has contacted this cluster; use --up";
const CLUSTER_UNUSED: &str =
    "the command never contacted the cluster; take the addresses from CLUSTER_URLS";
const PROXY_UNUSED: &str = "the command never used the proxy; \
    let it take its address from the variable of --env, or from CLUSTER_URLS";
const SERVER_UNUSED: &str = "the command did not use the proxy for each server; \
    check where it takes their addresses from, or leave the unused ones out";
const ENDED_EARLY: &str =
    "the command sent no request after the first fault had begun; let it work longer";
const IDLE_IN_FAULTS: &str = "it sent none between the first fault and the end of the last one";
const MIXED_WITH_OURS: &str = "chaos cannot tell them from those of its own clients; \
    to be sure that it used the cluster: --clients 0";

/// The counts of the proxy at three moments of a run. Each is `None` if the cluster gave none.
#[derive(Default)]
pub(super) struct TrafficSamples {
    pub(super) before: Option<Traffic>,
    pub(super) at_first_fault: Option<Traffic>,
    pub(super) after_last_fault: Option<Traffic>,
}

pub(super) struct CommandEvidence<'a> {
    pub(super) control: &'a ControlClient,
    pub(super) planned: &'a PlannedRun,
    pub(super) traffic: TrafficSamples,
}

/// What a comparison of all keys on all nodes shows.
#[derive(Debug, PartialEq)]
enum Comparison {
    Equal,
    Different,
    /// The store cannot list its keys.
    Impossible,
    Failed(String),
}

impl CommandEvidence<'_> {
    /// Completes the final state of `run`. Returns what stays open although a verdict is possible.
    pub(super) async fn collect(&self, run: &mut RecordedRun) -> Record {
        let state = &mut run.final_state;
        let mut record = Record::default();

        if self.planned.has_clients {
            let finding = Finding::unobserved(MIXED_WITH_OURS);
            record.add(Claim::CommandRequests, Role::Optional, finding);
        } else if let Some(why) = self.why_no_contact().await {
            state.not_observed.get_or_insert(why.to_owned());
        } else if self.traffic.was_idle_during_faults() {
            record.note_untested(Claim::CommandRequests, IDLE_IN_FAULTS);
        }

        // On an engine, settling has compared only the keys of our own clients.
        let has_settled = state.not_converged.is_none() && state.not_observed.is_none();
        if let StoreUnderTest::Other(store) = &self.planned.store
            && !store.subject().is_judged_by_command()
            && has_settled
        {
            let comparison = self.compare_all_keys(store).await;
            self.record(comparison, state, &mut record);
        }
        record
    }

    async fn why_no_contact(&self) -> Option<&'static str> {
        let subject = self.planned.subject();
        if subject.has_operator() {
            return Some(ATTACHED);
        }

        let Ok(Some(after)) = self.control.traffic().await else {
            return Some(NOT_COUNTED);
        };
        self.traffic
            .why_no_contact(&after, subject, self.planned.plan.nodes)
    }

    /// Compares again and again, until the nodes are equal or their time to settle is over.
    async fn compare_all_keys(&self, store: &StoreInfo) -> Comparison {
        let end = Instant::now() + Duration::from_millis(store.timers.settle_ms);
        loop {
            let may_wait = Instant::now() < end;
            let response = self.control.has_equal_data().await;
            if !may_wait || !may_change(&response) {
                return Comparison::of(response);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Notes in `state` what keeps the run from a pass, and in `record` a gap that does not.
    fn record(&self, comparison: Comparison, state: &mut FinalState, record: &mut Record) {
        match comparison {
            Comparison::Equal => {}
            Comparison::Different => {
                state.not_converged = Some("the nodes do not hold the same data".to_owned());
            }
            Comparison::Failed(why) => state.not_observed = Some(why),
            Comparison::Impossible => {
                let why = format!("for the keys of the command, {NOT_COMPARED}");
                if self.planned.has_clients {
                    let finding = Finding::unsupported(why);
                    return record.add(Claim::Convergence, Role::Optional, finding);
                }
                // Without our clients, no key at all was compared.
                state.not_observed = Some(format!("{why}; use --clients 1"));
            }
        }
    }
}

impl TrafficSamples {
    /// Returns why the counts do not show that the command has met the faults.
    fn why_no_contact(
        &self,
        after: &Traffic,
        subject: Subject,
        nodes: usize,
    ) -> Option<&'static str> {
        let Some(before) = &self.before else {
            return Some(NOT_COUNTED);
        };

        let has_servers = subject.faults_only_connections();
        if after.of_clients == before.of_clients {
            return Some(if has_servers {
                PROXY_UNUSED
            } else {
                CLUSTER_UNUSED
            });
        }

        let is_used =
            |node: &&String| before.connections.get(*node) != after.connections.get(*node);
        if has_servers && after.connections.keys().filter(is_used).count() < nodes {
            return Some(SERVER_UNUSED);
        }

        // Without that sample, the run has ended before its first fault, or the request for it has failed.
        match &self.at_first_fault {
            Some(sample) if sample.of_clients == after.of_clients => Some(ENDED_EARLY),
            _ => None,
        }
    }

    /// Such a command can still find that a write from before the faults is gone.
    fn was_idle_during_faults(&self) -> bool {
        match (&self.at_first_fault, &self.after_last_fault) {
            (Some(first), Some(last)) => first.of_clients == last.of_clients,
            _ => false,
        }
    }
}

impl Comparison {
    fn of(response: Result<Option<bool>, ControlError>) -> Comparison {
        match response {
            Ok(Some(true)) => Comparison::Equal,
            Ok(Some(false)) => Comparison::Different,
            Ok(None) => Comparison::Impossible,
            Err(error) => Comparison::Failed(describe_error(error)),
        }
    }
}

/// Nodes that differ may still catch up, and one that cannot be read may return.
fn may_change(response: &Result<Option<bool>, ControlError>) -> bool {
    match response {
        Ok(is_equal) => *is_equal == Some(false),
        Err(ControlError::Rejected(error)) => error.has(ErrorCode::NotObserved),
        Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All requests went to one node.
    fn traffic(requests: u64) -> Traffic {
        Traffic {
            of_clients: requests,
            connections: [("node-1".to_owned(), requests)].into(),
            ..Traffic::default()
        }
    }

    #[test]
    fn command_must_use_each_server_and_meet_a_fault() {
        for (subject, nodes, at_first_fault, after, expected) in [
            (Subject::Engine, 3, 0, 0, Some(CLUSTER_UNUSED)),
            (Subject::Engine, 3, 5, 5, Some(ENDED_EARLY)),
            (Subject::Engine, 3, 5, 6, None),
            (Subject::Servers, 1, 0, 0, Some(PROXY_UNUSED)),
            (Subject::Servers, 2, 5, 9, Some(SERVER_UNUSED)),
            (Subject::Servers, 1, 5, 5, Some(ENDED_EARLY)),
            (Subject::Servers, 1, 5, 9, None),
        ] {
            let samples = TrafficSamples {
                before: Some(traffic(0)),
                at_first_fault: Some(traffic(at_first_fault)),
                after_last_fault: None,
            };
            assert_eq!(
                samples.why_no_contact(&traffic(after), subject, nodes),
                expected
            );
        }
    }
}
