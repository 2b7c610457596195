//! Measures how long messages take on links with an injected delay, at about a thousand messages per second. Prints a
//! line of JSON.
//!
//! `delay MILLISECONDS SECONDS`

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use cluster::internals::base::types::{NodeId, Time};
use cluster::internals::hosts::cluster::{ClusterOptions, StepObserver, StepRecord};
use cluster::internals::hosts::tasks::Cluster;
use cluster::internals::model::faults::LinkFault;
use cluster::internals::replica::protocol::{Input, MessageKind};

const NODES: usize = 5;

/// With this interval, a leader with four followers sends a thousand heartbeats per second.
const HEARTBEAT: Duration = Duration::from_millis(4);

/// Measures heartbeats between sending and receiving.
#[derive(Default)]
struct Latencies {
    /// When each heartbeat was sent, by receiver and sequence number.
    sent: BTreeMap<(NodeId, u64), Time>,
    delays: Vec<Duration>,
}

impl Latencies {
    fn observe(&mut self, node: &NodeId, step: &StepRecord) {
        if let Input::Message { message, .. } = &step.input
            && message.kind() == MessageKind::Heartbeat
            && let Some(sent) = self.sent.remove(&(node.clone(), message.header.seq))
        {
            self.delays.push(step.now - sent);
        }
        for (to, message) in &step.output.messages {
            if message.kind() == MessageKind::Heartbeat {
                let key = (to.clone(), message.header.seq);
                self.sent.insert(key, step.now);
            }
        }
    }
}

fn options(observer: StepObserver) -> ClusterOptions {
    ClusterOptions {
        name: "delay".to_owned(),
        nodes: Some(NODES),
        heartbeat: HEARTBEAT,
        election_timeout: Duration::from_secs(10),
        observer: Some(observer),
        ..ClusterOptions::default()
    }
}

async fn measure(delay: Duration, time: Duration) -> Result<Vec<Duration>> {
    let latencies: Arc<Mutex<Latencies>> = Arc::default();
    let listener = latencies.clone();
    let observer = StepObserver::new(move |node, observation| {
        let mut latencies = listener.lock().unwrap_or_else(PoisonError::into_inner);
        latencies.observe(node, &observation);
    });
    let cluster = Cluster::boot(options(observer)).await?;

    let nodes = Vec::from_iter((1..=NODES).map(NodeId::nth));
    let fault = LinkFault {
        delay,
        ..LinkFault::default()
    };
    cluster.change_faults(|faults| faults.inject(1, &nodes, &nodes, fault, &[]));

    // Messages sent before the fault was injected are not delayed.
    tokio::time::sleep(2 * delay + Duration::from_secs(1)).await;
    let fresh = || std::mem::take(&mut *latencies.lock().unwrap_or_else(PoisonError::into_inner));
    drop(fresh());
    tokio::time::sleep(time).await;
    let delays = fresh().delays;
    cluster.stop().await;
    Ok(delays)
}

#[tokio::main]
async fn main() -> Result<()> {
    let mut numbers = std::env::args().skip(1).map(|word| word.parse::<u64>());
    let mut number = || numbers.next().context("delay MILLISECONDS SECONDS");
    let delay = Duration::from_millis(number()??);
    let time = Duration::from_secs(number()??);
    let mut delays = measure(delay, time).await?;
    delays.sort();
    let at = |permille: usize| {
        let position = (delays.len() * permille / 1000).min(delays.len().saturating_sub(1));
        delays
            .get(position)
            .map_or(0.0, |delay| delay.as_secs_f64() * 1e3)
    };
    println!(
        "{{\"rate\": {}, \"least\": {:.3}, \"median\": {:.3}, \"p99\": {:.3}, \"worst\": {:.3}}}",
        delays.len() as u64 / time.as_secs().max(1),
        at(0),
        at(500),
        at(990),
        at(1000)
    );
    Ok(())
}
