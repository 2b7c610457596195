//! Waits for the response to an operation, and watches the `always` conditions meanwhile.
//!
//! While the time is stopped, the player advances it in strides until the response arrives. On a slow machine, one
//! second of virtual time can take several real seconds. So the client gives up only when its timeout has passed on
//! both clocks. The real one still counts, because a response needs real time to reach the client.

use std::time::Duration;

use futures_util::FutureExt;
use tokio::time::sleep;

use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::client::data::NO_ANSWER;
use crate::model::plan::Micros;
use crate::trials::harness::cluster_driver::{ClusterDriver, OperationKind, OperationResult};
use crate::trials::scenario::player::Player;

/// The most real time that the strides may take beyond the timeout.
const MAX_STRIDING_TIME: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

impl<D: ClusterDriver> Player<'_, D> {
    /// Sends a request once, and returns its result.
    pub(super) async fn execute(
        &self,
        node: &NodeId,
        key: &Key,
        request: &OperationKind,
    ) -> OperationResult {
        if let Some(simulated) = self.driver.simulated() {
            return simulated.execute_beside(node, key, request, &|| self.watch_simulation());
        }

        let needs_messages = self.needs_messages(request);
        let live = match self.driver.live() {
            Some(live) if needs_messages && self.is_time_stopped() => live,
            _ => {
                let answer = self.driver.execute(node, key, request);
                return self.while_watching(answer).await;
            }
        };

        let timeout = self.setup.response_timeout();
        let patient = match live.for_another_client(timeout + MAX_STRIDING_TIME) {
            Ok(patient) => patient,
            Err(error) => return OperationResult::Refused(error.to_string()),
        };

        let answer = async {
            tokio::select! {
                biased;
                result = patient.execute(node, key, request) => result,
                () = sleep_on_both_clocks(timeout, || self.node_time()) => {
                    OperationResult::Unknown(NO_ANSWER.to_owned())
                }
            }
        };
        self.await_answer(answer, needs_messages).await
    }

    /// Does `work` on a live cluster, and watches the lasting demands until it is done.
    pub(super) async fn while_watching<T>(&self, work: impl Future<Output = T>) -> T {
        if !self.has_lasting_demands() || self.driver.live().is_none() {
            return work.await;
        }

        let watching = async {
            loop {
                self.driver.advance(self.poll_interval()).await;
                self.watch().await;
            }
        };
        tokio::select! {
            biased;
            done = work => done,
            never = watching => never,
        }
    }

    /// The simulator calls this while it lets time pass for a request.
    pub(super) fn watch_simulation(&self) {
        let watched = self.watch().now_or_never();
        watched.expect("a future in virtual time is ready at once");
    }
}

/// Completes when `span` has passed in real time and in virtual time.
async fn sleep_on_both_clocks(span: Duration, virtual_time: impl Fn() -> Micros) {
    let began = virtual_time();
    sleep(span).await;

    while Duration::from_micros(virtual_time() - began) < span {
        sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::pin::pin;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn real_time_alone_does_not_end_the_wait() {
        let virtual_time = Cell::new(5_000);
        let span = Duration::from_millis(1);
        let mut wait = pin!(sleep_on_both_clocks(span, || virtual_time.get()));
        assert!(timeout(20 * span, &mut wait).await.is_err());

        virtual_time.set(5_999);
        assert!(timeout(20 * span, &mut wait).await.is_err());

        virtual_time.set(6_000);
        wait.await;
    }

    #[tokio::test]
    async fn virtual_time_alone_does_not_end_the_wait() {
        let virtual_time = Cell::new(0);
        let span = Duration::from_secs(3600);
        let mut wait = pin!(sleep_on_both_clocks(span, || virtual_time.get()));
        assert!(wait.as_mut().now_or_never().is_none());

        virtual_time.set(Micros::MAX);
        assert!(wait.now_or_never().is_none());
    }
}
