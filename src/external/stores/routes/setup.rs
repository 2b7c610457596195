//! Sends the request of `[setup]`, with which some stores learn their peers after they have started.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::RoutesClient;
use super::exchange::{POLL_INTERVAL, REJECTION_TIMEOUT};
use crate::base::types::NodeId;

const SETUP_TIMEOUT: Duration = Duration::from_secs(15);

impl RoutesClient {
    /// Retries until `node`, which has just started, accepts the request. `variable` gives the addresses of the nodes.
    pub(crate) async fn set_up(
        &self,
        node: &NodeId,
        variable: &(dyn Fn(&str) -> Result<String, String> + Sync),
    ) -> Result<(), String> {
        let Some(route) = &self.routes.setup else {
            return Ok(());
        };
        let request = route
            .fill(variable, None)
            .map_err(|why| format!("{}: {why}", self.routes.place(route.line)))?;

        let began = Instant::now();
        loop {
            let exchange = self.exchange(node, route, request.clone()).await;
            if exchange.is_success() {
                return Ok(());
            }

            let time_limit = if exchange.is_rejection() {
                REJECTION_TIMEOUT
            } else {
                SETUP_TIMEOUT
            };
            if began.elapsed() > time_limit {
                return Err(exchange.report(&self.routes, "the node did not accept its setup"));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
