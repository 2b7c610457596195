//! Implements `--wait`. After a fault the nodes may never agree, so it waits for a quiet period. After a heal it waits
//! until they agree.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::base::error_code::ErrorCode;
use crate::base::event::Event;
use crate::base::types::Role;
use crate::cli::faults::inject::args::WaitArgs;
use crate::cli::faults::settle::wait_until_settled;
use crate::cli::run::wait::Deadline;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::target::{Peers, RunningCluster};
use crate::cli::shared::time_watch::TimeWatch;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::model::wire::control::ClusterStatus;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::visible::Visible;
use crate::trials::harness::condition::{NO_ROLES, POLL_INTERVAL, pause_after_poll};

/// After a fault, the cluster has settled if no node has changed its leader for this many election timeouts. A random
/// election timeout can last twice as long as the configured one.
const QUIET_TIMEOUTS: u32 = 3;

/// The same for an engine, in its usual times for a failover.
const QUIET_FAILOVERS: u32 = 2;

/// Returns whether an event shows that a node changed its leader. Failed elections do not count: an isolated node may
/// hold them for ever.
fn is_leadership_change(event: &Event) -> bool {
    matches!(
        event,
        Event::Leader { .. }
            | Event::Following { .. }
            | Event::SteppedDown { .. }
            | Event::NoQuorum { .. }
            | Event::DiskFailed { .. }
    )
}

/// Lists all nodes that believe they lead, with their terms.
fn describe_leaders(status: &ClusterStatus, visible: Visible) -> String {
    let answers = status.nodes.iter().filter_map(|row| row.answer.as_ref());
    let leaders = answers.filter(|answer| answer.role == Role::Leader);
    let leaders: Vec<String> = leaders
        .map(|answer| visible.leads(&answer.node_id, answer.term))
        .collect();

    match leaders.as_slice() {
        [] if !visible.roles => NO_ROLES.to_owned(),
        [] => "no node leads".to_owned(),
        leaders => leaders.join(", "),
    }
}

/// With `--wait`, waits until no node changes its leader any more. The nodes may disagree, as during a partition.
pub(super) async fn wait_after_fault(
    running: &RunningCluster,
    waiting: &WaitArgs,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    if !waiting.wait {
        return Ok(());
    }
    let info = running.ask(running.control.info()).await?;
    let store = running.store().await?;
    let visible = Visible::of(&store);
    let quiet_time = match store {
        StoreUnderTest::Other(store) => QUIET_FAILOVERS * store.failover(),
        StoreUnderTest::BuiltIn => QUIET_TIMEOUTS * Duration::from_millis(info.election_timeout_ms),
    };
    let mut seq = running.status().await?.last_event;
    let deadline = Instant::now() + waiting.timeout;

    // Slow time must pass on the clock of the cluster, too.
    let time = TimeWatch::new(global, &Peers::default());
    let mut last_change = Instant::now();
    let mut last_change_us = time.state().await.now_us;
    let mut pause = POLL_INTERVAL;

    loop {
        sleep(pause).await;

        let asked = Instant::now();
        let events = running.ask(running.control.events(seq, false)).await?;
        let records = events.collect().await;
        let now = time
            .check("the fault was injected, but the cluster has not settled")
            .await?;
        pause = pause_after_poll(asked.elapsed());

        for record in records {
            seq = record.seq;
            if is_leadership_change(&record.event) {
                last_change = Instant::now();
                last_change_us = now.now_us;
            }
        }

        let passed = Duration::from_micros(now.now_us.saturating_sub(last_change_us));
        if last_change.elapsed() >= quiet_time && (now.stops == 0 || passed >= quiet_time) {
            break;
        }

        if Instant::now() > deadline {
            let waited = humantime::format_duration(waiting.timeout);
            let quiet_time = humantime::format_duration(quiet_time);
            let message = format!(
                "the fault was injected, but the cluster has not settled within {waited}: \
                --wait needs {quiet_time} in which no node changes its leader"
            );
            return Err(CliError::new(ErrorCode::Timeout, message)
                .suggest("see", CommandLine::new("watch")));
        }
    }

    if !global.json {
        out::print(&describe_leaders(&running.status().await?, visible))?;
    }
    Ok(())
}

/// With `--wait`, waits until all running nodes follow one leader and have the same data.
pub(super) async fn wait_after_heal(
    running: &RunningCluster,
    waiting: &WaitArgs,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    if waiting.wait {
        wait_until_settled(running, global, Deadline::new(waiting.timeout), true).await?;
    }
    Ok(())
}
