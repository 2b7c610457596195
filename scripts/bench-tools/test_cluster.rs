//! Uses `TestCluster` as a test would, for `scripts/bench scaling`. A workload checks its own result, and the program
//! then prints its name and its size.
//!
//! `test_cluster WORKLOAD SIZE SEED`

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cluster::{TestCluster, TestClusterBuilder};

/// A write needs two messages of 10 ms to commit, and one more to reach the state of the followers.
const WRITE_TIME: Duration = Duration::from_millis(50);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [workload, size, seed] = arguments.as_slice() else {
        bail!("usage: test_cluster WORKLOAD SIZE SEED");
    };
    let size: usize = size.parse().context("SIZE is no number")?;
    let seed: u64 = seed.parse().context("SEED is no number")?;

    let builder = TestCluster::builder().seed(seed);
    match workload.as_str() {
        "nodes" => break_nodes(builder, size).await?,
        "raft" => break_nodes(builder.raft(), size).await?,
        "keys" => restart_with_keys(size, seed).await?,
        "writes" => step_through_writes(builder, size, seed).await?,
        "messages" => deliver_messages(builder, size).await?,
        "time" => step_far(builder, size).await?,
        other => bail!("no such workload: {other}"),
    }

    println!("{workload} {size}");
    Ok(())
}

async fn break_nodes(builder: TestClusterBuilder, nodes: usize) -> Result<()> {
    let cluster = builder.nodes(nodes).start().await?;
    ensure!(cluster.urls().len() == nodes, "some nodes are missing");

    cluster.partition(&[&["minority"]]).await?;
    cluster.heal().await?;
    cluster.wait("leader,equal").await?;

    let killed = cluster.kill("leader").await?;
    ensure!(cluster.leader().await? != killed, "a killed node leads");

    cluster.revive(&killed).await?;
    cluster.wait("leader,equal").await?;
    Ok(())
}

async fn restart_with_keys(keys: usize, seed: u64) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let builder = TestCluster::builder().data_dir(directory.path());
    let http = reqwest::Client::builder().no_proxy().build()?;

    let cluster = builder.clone().start().await?;
    let leader = leader_url(&cluster).await?;
    for number in 0..keys {
        let url = format!("{leader}/key/{}", key(number, seed));
        let response = http.put(url).json(&number).send().await?;
        response.error_for_status()?.bytes().await?;
    }
    cluster.wait("equal").await?;
    drop(cluster);

    let cluster = builder.start().await?;
    cluster.wait("leader,equal").await?;

    let last = keys - 1;
    let url = format!("{}/key/{}", leader_url(&cluster).await?, key(last, seed));
    let read: serde_json::Value = http.get(url).send().await?.json().await?;
    ensure!(read["value"] == last, "the last key has {read}");
    Ok(())
}

async fn step_through_writes(builder: TestClusterBuilder, writes: usize, seed: u64) -> Result<()> {
    let cluster = stopped_raft(builder).await?;
    for number in 0..writes {
        cluster.put_no_wait(&key(number, seed), "1").await?;
        cluster.step_for(WRITE_TIME).await?;
    }

    let entries = cluster.entries("leader").await?;
    let last = entries.last().context("the log is empty")?;
    ensure!(last.is_committed, "{last:?} is not committed");
    ensure!(last.index > writes as u64, "the log ends with {last:?}");
    Ok(())
}

async fn deliver_messages(builder: TestClusterBuilder, count: usize) -> Result<()> {
    let cluster = stopped_raft(builder).await?;

    let mut delivered = 0;
    while delivered < count {
        let messages = cluster.messages().await?;
        if let Some(message) = messages.first() {
            cluster.deliver(message.number).await?;
            delivered += 1;
        } else {
            cluster.step_for(Duration::from_millis(10)).await?;
        }
    }
    Ok(())
}

async fn step_far(builder: TestClusterBuilder, seconds: usize) -> Result<()> {
    let cluster = builder.raft().nodes(5).time_stopped().start().await?;

    let span = Duration::from_secs(seconds as u64);
    let lines = cluster.step_for(span).await?;
    let has_leader = lines.iter().any(|line| line.contains("leads"));
    ensure!(has_leader, "no node became the leader");
    Ok(())
}

async fn stopped_raft(builder: TestClusterBuilder) -> Result<TestCluster> {
    let cluster = builder.raft().time_stopped().start().await?;
    cluster.step_until("leader,equal").await?;
    Ok(cluster)
}

async fn leader_url(cluster: &TestCluster) -> Result<String> {
    let leader = cluster.leader().await?;
    let url = cluster.url(&leader).context("the leader has no URL")?;
    Ok(url.to_owned())
}

/// Multiplying by an odd number keeps the keys distinct, and scatters their order.
fn key(number: usize, seed: u64) -> String {
    let shifted = seed.wrapping_add(number as u64);
    format!("{:x}", shifted.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}
