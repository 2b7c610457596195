//! Measures the trade-offs between the modes: what each pair of an election and a replication
//! costs, and what it guarantees.
//!
//! [`live`] loads a cluster to measure its speed. [`trial`] then reads right after writes, kills
//! leaders during writes, and kills nodes one by one, on a live cluster or in virtual time
//! ([`simulated`]). [`partitions`] uses only the simulator, with many seeds. Every result is
//! measured, never derived from the mode.
//!
//! # Caveats
//!
//! - On a live cluster, nodes, clients and other programs share the machine. Compare speeds only
//!   within one run.
//! - A pair that lost nothing here may still lose writes in another run.

pub(crate) mod findings;
pub(crate) mod load;
pub(crate) mod partitions;
pub(crate) mod sites;
pub(crate) mod trial;

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;

use crate::base::types::{Config, Mode, RaftOptions};
use crate::client::control::ControlClient;
use crate::model::plan::Expect;
use crate::trials::compare::findings::Findings;
use crate::trials::compare::load::Load;
use crate::trials::compare::trial::Trial;
use crate::trials::harness::simulated::SimulatedDriver;
use crate::trials::scenario::{self, Setup};

/// Delay of replication before a leader is killed and while followers are read.
pub(crate) const REPLICATION_DELAY: Duration = Duration::from_millis(100);

/// Number of times that the leader of a live cluster is killed.
pub(crate) const DEATHS: usize = 3;

/// Minimum and maximum delay of a message in virtual time, in microseconds.
pub(crate) const LINK_DELAY_RANGE: (u64, u64) = (5_000, 10_000);

/// Short, because many writes of a trial are never acknowledged.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) fn setup(mode: Mode, nodes: usize) -> Setup {
    let heartbeat = Config::default_heartbeat(nodes);
    Setup {
        nodes,
        mode,
        safeguards: RaftOptions::default(),
        heartbeat,
        election_timeout: Config::default_election_timeout(heartbeat),
        write_timeout: WRITE_TIMEOUT,
    }
}

/// Measures a cluster that serves only this run. Each load lasts for `time`.
pub(crate) async fn live(
    control: ControlClient,
    setup: &Setup,
    time: Duration,
) -> Result<Findings, String> {
    let mut findings = Findings::of(setup.mode, setup.nodes);
    let writes = Load::Put {
        sends_context: false,
    };
    load::measure(&control, time, &mut findings.put, writes).await?;
    load::measure(&control, time, &mut findings.get, Load::Get).await?;
    let driver = scenario::connect(control, setup).await?;
    Trial::new(driver, setup)
        .play(DEATHS, &mut findings)
        .await?;
    Ok(findings)
}

/// Measures a cluster in virtual time, once for each seed. Returns `None` if it was stopped.
pub(crate) fn simulated(
    setup: &Setup,
    seeds: Range<u64>,
    stop: &AtomicBool,
) -> Result<Option<Findings>, String> {
    let mut findings = Findings::of(setup.mode, setup.nodes);
    for seed in seeds {
        if stop.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let mut plan = scenario::plan_of(setup, Expect::Promised, seed);
        plan.scale.latency = LINK_DELAY_RANGE.0;
        plan.scale.jitter = LINK_DELAY_RANGE.1 - LINK_DELAY_RANGE.0;
        let mut trial = Trial::new(SimulatedDriver::new(&plan.into()), setup);
        trial.time_calls(&mut findings).now_or_never().transpose()?;
        let result = trial.play(1, &mut findings).now_or_never();
        // In virtual time the future never has to wait.
        result.unwrap_or_else(|| Err("the simulated trial did not finish".to_owned()))?;
    }
    Ok(Some(findings))
}
