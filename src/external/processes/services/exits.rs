//! Keeps the latest exits of the services in their order.
//!
//! The table of services shows only the present, and `restart` hides an exit within a moment. A command that reacts to
//! exits reads this list instead, so it misses none.

use std::collections::VecDeque;

use tokio::sync::watch;

use crate::model::wire::services::ServiceExit;

const MAX_EXITS: usize = 1000;

#[derive(Default)]
pub(in crate::external::processes) struct Exits(watch::Sender<Latest>);

#[derive(Default)]
struct Latest {
    exits: VecDeque<ServiceExit>,
    last_seq: u64,
}

impl Exits {
    pub(super) fn add(&self, service: &str, exit_code: Option<i32>) {
        self.0.send_modify(|latest| {
            if latest.exits.len() == MAX_EXITS {
                latest.exits.pop_front();
            }

            latest.last_seq += 1;
            latest.exits.push_back(ServiceExit {
                seq: latest.last_seq,
                service: service.to_owned(),
                exit_code,
            });
        });
    }

    /// The exits of a replaced container are no results of the new one.
    pub(super) fn forget(&self, service: &str) {
        self.0
            .send_modify(|latest| latest.exits.retain(|exit| exit.service != service));
    }

    /// Waits until there is an exit with a number above `seq`, and returns all such.
    pub(in crate::external::processes) async fn after(&self, seq: u64) -> Vec<ServiceExit> {
        let is_new = |exit: &&ServiceExit| exit.seq > seq;

        let mut changes = self.0.subscribe();
        let latest = changes.wait_for(|latest| latest.exits.back().filter(is_new).is_some());
        let latest = latest.await.expect("this value holds the sender");
        latest.exits.iter().filter(is_new).cloned().collect()
    }
}
