//! Starts each write when it is due, without waiting for earlier answers. Only the number of clients limits that.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};

use super::{Shared, TIME_INTERVAL, writer};
use crate::base::task;

/// A write that is this late is skipped. Otherwise a long wait would end in a flood.
const MOST_DELAY: Duration = Duration::from_millis(250);

struct Schedule {
    interval: Duration,
    next: Instant,
}

impl Schedule {
    /// Leaves out the writes that are later than `most_delay`, and returns their number.
    fn skip(&mut self, most_delay: Duration) -> u64 {
        let excess = self.next.elapsed().saturating_sub(most_delay);
        let count = excess.div_duration_f64(self.interval).ceil();

        self.next += self.interval.mul_f64(count);
        count as u64
    }
}

pub(super) async fn run(shared: Arc<Shared>, began: Instant, interval: Duration, clients: usize) {
    let idle_clients = Arc::new(Semaphore::new(clients));

    // Half an interval keeps the writes away from the ends of the seconds.
    let mut schedule = Schedule {
        interval,
        next: began + interval / 2,
    };

    loop {
        if schedule.next > Instant::now() {
            shared
                .stop
                .run_until_cancelled(sleep_until(schedule.next))
                .await;
        }

        if shared.is_paused() && !shared.stop.is_cancelled() {
            schedule.next = Instant::now() + TIME_INTERVAL;
            continue;
        }

        let are_all_busy = idle_clients.available_permits() == 0;
        let waiting = idle_clients.clone().acquire_owned();
        let client = shared.stop.run_until_cancelled(waiting).await;

        let skipped = schedule.skip(MOST_DELAY);
        shared.tally.lock().add_skipped(skipped, are_all_busy);

        let Some(client) = client else { return };
        if schedule.next > Instant::now() {
            continue;
        }
        schedule.next += interval;

        let writing = shared.clone();
        task::spawn_in(&shared.tasks, async move {
            writer::write(&writing, &writing.client).await;
            drop(client);
        });
    }
}
