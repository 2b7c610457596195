use cluster::{TestCluster, TestClusterError, TestClusterErrorKind};
use std::time::Duration;

#[tokio::test]
async fn isolated_leader_cannot_commit() -> Result<(), TestClusterError> {
    let builder = TestCluster::builder().raft().seed(7).time_stopped();
    let cluster = builder.start().await?;
    cluster.step_until("leader,equal").await?;
    assert_eq!(cluster.leader().await?, "node-3");

    cluster.partition(&[&["node-3"]]).await?;
    cluster.put_no_wait("count", "1").await?;
    cluster.step_for(Duration::from_secs(1)).await?;

    let write = cluster.entries("node-3").await?.pop().unwrap();
    assert_eq!(write.command, "count = 1");
    assert!(!write.is_committed);

    let error = cluster.step_until("node-3=leader").await.unwrap_err();
    assert_eq!(error.kind(), TestClusterErrorKind::Timeout);
    Ok(())
}
