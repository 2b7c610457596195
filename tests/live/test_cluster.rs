//! The errors of `TestCluster`.

use std::fmt::Debug;
use std::time::Duration;

use cluster::{TestCluster, TestClusterError, TestClusterErrorKind};
use cluster::{
    TestClusterErrorKind::BootFailed, TestClusterErrorKind::InvalidInput,
    TestClusterErrorKind::Refused, TestClusterErrorKind::TimeStopped,
    TestClusterErrorKind::Timeout, TestClusterErrorKind::UnknownNode,
};
use tempfile::TempDir;

#[track_caller]
fn assert_kind(result: Result<impl Debug, TestClusterError>, expected: TestClusterErrorKind) {
    let error = result.expect_err("an error");
    assert_eq!(error.kind(), expected, "{error}");
}

#[tokio::test]
async fn kind_of_an_error_names_its_cause() -> Result<(), TestClusterError> {
    let cluster = TestCluster::builder().raft().time_stopped().start().await?;

    assert_kind(cluster.leader().await, TimeStopped);
    assert_kind(cluster.kill("leader").await, Refused);
    assert_kind(cluster.put_no_wait("k", "1").await, Refused);

    assert_kind(cluster.kill("nod-1").await, UnknownNode);
    assert_kind(cluster.entries("node 1").await, UnknownNode);
    assert_kind(cluster.partition(&[&["node-9"]]).await, UnknownNode);
    assert_kind(cluster.partition(&[&["node 1"]]).await, UnknownNode);
    assert_kind(cluster.wait("node-9=up").await, UnknownNode);

    for node in ["node-1", "node-2", "node-3"] {
        cluster.kill(node).await?;
    }
    assert_kind(cluster.step_until("leader").await, Timeout);
    Ok(())
}

#[tokio::test]
async fn invalid_arguments_are_refused() -> Result<(), TestClusterError> {
    let cluster = TestCluster::builder().time_stopped().start().await?;
    cluster.step_until("leader").await?;

    assert_kind(cluster.wait("").await, InvalidInput);
    assert_kind(cluster.step_until("leader,peace").await, InvalidInput);
    assert_kind(cluster.step_for(Duration::MAX).await, InvalidInput);
    assert_kind(cluster.kill("all").await, InvalidInput);
    assert_kind(cluster.expire("all").await, InvalidInput);
    assert_kind(cluster.put_no_wait("k", "Alice").await, InvalidInput);
    assert_kind(
        cluster.delete_no_wait(&"k".repeat(5000)).await,
        InvalidInput,
    );

    assert_kind(cluster.partition(&[]).await, InvalidInput);
    assert_kind(
        cluster.partition(&[&["node-1"], &["node-1"]]).await,
        InvalidInput,
    );
    Ok(())
}

#[tokio::test]
async fn options_that_cannot_take_effect_are_refused() -> Result<(), TestClusterError> {
    assert_kind(TestCluster::builder().nodes(0).start().await, InvalidInput);

    let directory = TempDir::new().expect("a directory");
    let builder = TestCluster::builder()
        .data_dir(directory.path())
        .time_stopped();
    drop(builder.clone().seed(7).start().await?);

    assert_kind(builder.clone().seed(7).start().await, InvalidInput);
    assert_kind(builder.clone().data_dir("").start().await, InvalidInput);
    assert_kind(builder.clone().nodes(5).start().await, BootFailed);
    builder.start().await?;
    Ok(())
}
