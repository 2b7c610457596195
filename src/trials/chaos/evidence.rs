//! What `chaos -- COMMAND` finds out after the run: whether the command used the cluster, and whether the nodes agree on
//! the keys that it wrote.

use std::time::{Duration, Instant};

use crate::base::error_code::ErrorCode;
use crate::client::control::{ControlClient, ControlError};
use crate::model::wire::messages::Traffic;
use crate::model::wire::store::StoreInfo;
use crate::trials::chaos::not_checked::{Check, NotChecked};
use crate::trials::chaos::trial::PlannedRun;
use crate::trials::harness::condition::NOT_COMPARED;
use crate::trials::harness::observer::describe_error;
use crate::trials::harness::recorded_run::{FinalState, RecordedRun};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct CommandEvidence<'a> {
    pub(super) control: &'a ControlClient,
    pub(super) planned: &'a PlannedRun,
    pub(super) traffic_before: Option<Traffic>,
    pub(super) traffic_at_first_fault: Option<Traffic>,
}

impl CommandEvidence<'_> {
    /// Completes the final state of `run`. Returns what stays open although a verdict is possible.
    pub(super) async fn collect(&self, run: &mut RecordedRun) -> Vec<NotChecked> {
        let (state, mut gaps) = (&mut run.final_state, Vec::new());
        if self.planned.has_clients {
            let why = "chaos cannot tell them from those of its own clients; to be sure that it used the cluster: --clients 0";
            gaps.push(NotChecked {
                what: Check::Command,
                why: why.to_owned(),
            });
        } else if let Some(why) = self.why_no_contact().await {
            state.not_observed.get_or_insert(why.to_owned());
        }
        if let Some(store) = &self.planned.store
            && !store.subject().is_judged_by_command()
            && state.not_converged.is_none()
            && state.not_observed.is_none()
            && !self.compare_all_keys(store, state).await
        {
            let why = format!("for the keys of the command, {NOT_COMPARED}");
            if self.planned.has_clients {
                let what = Check::Convergence;
                gaps.push(NotChecked { what, why });
            } else {
                state.not_observed = Some(format!("{why}; use --clients 1"));
            }
        }
        gaps
    }

    async fn why_no_contact(&self) -> Option<&'static str> {
        let subject = self.planned.subject();
        if subject.has_operator() {
            return Some(
                "cluster does not see the clients of an attached cluster; use --clients 1",
            );
        }
        let after = self.control.traffic().await.ok().flatten();
        let Some((before, after)) = self.traffic_before.as_ref().zip(after) else {
            return Some(
                "chaos cannot see whether the command has contacted this cluster; use --up",
            );
        };
        let has_servers = subject.faults_only_connections();
        if after.of_clients == before.of_clients {
            return Some(match has_servers {
                true => {
                    "the command never used the proxy; let it take its address from the variable of --env, or from CLUSTER_URLS"
                }
                false => {
                    "the command never contacted the cluster; take the addresses from CLUSTER_URLS"
                }
            });
        }

        let is_used =
            |node: &&String| before.connections.get(*node) != after.connections.get(*node);
        if has_servers && after.connections.keys().filter(is_used).count() < self.planned.plan.nodes
        {
            return Some(
                "the command did not use the proxy for each server; check where it takes their addresses from, or leave the unused ones out",
            );
        }
        let is_late = |first: &Traffic| {
            subject.is_judged_by_command() && first.of_clients == after.of_clients
        };
        self.traffic_at_first_fault
            .as_ref()
            .is_some_and(is_late)
            .then_some(
                "the command sent no request after the first fault had begun; let it work longer",
            )
    }

    /// Settling compares only the keys of our own clients on an engine. Returns `false` if the others cannot be listed.
    async fn compare_all_keys(&self, store: &StoreInfo, state: &mut FinalState) -> bool {
        let end = Instant::now() + Duration::from_millis(store.timers.settle_ms);
        loop {
            let may_wait = Instant::now() < end;
            match self.control.has_equal_data().await {
                Ok(Some(true)) => return true,
                Ok(None) => return false,
                Ok(Some(false)) if may_wait => {}
                Err(ControlError::Rejected(error))
                    if may_wait && error.has(ErrorCode::NotObserved) => {}
                Ok(Some(false)) => {
                    state.not_converged = Some("the nodes do not hold the same data".to_owned());
                    return true;
                }
                Err(error) => {
                    state.not_observed = Some(describe_error(error));
                    return true;
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
