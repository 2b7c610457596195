//! `TestCluster`. Its doctests show the ordinary use.

use cluster::TestCluster;

use crate::support::{ask, await_closed};

#[tokio::test]
async fn test_may_block_and_a_drop_closes_all_ports_and_frees_the_data() {
    let directory = tempfile::tempdir().unwrap();
    let builder = TestCluster::builder()
        .nodes(1)
        .raft()
        .data_dir(directory.path());
    let cluster = builder.clone().start().await.unwrap();
    let urls = [cluster.urls()[0].clone(), cluster.control_url().to_owned()];
    assert_eq!(ask(&urls[0], "PUT", "/key/a", b"1").0, 200);
    drop(cluster);
    for url in &urls {
        await_closed(url);
    }

    let cluster = builder.start().await.unwrap();
    assert_eq!(
        ask(
            &cluster.urls()[0],
            "GET",
            "/key/a?consistency=linearizable",
            b""
        )
        .0,
        200
    );
}

#[tokio::test]
async fn roles_select_nodes_and_mistakes_are_named() {
    assert!(TestCluster::builder().nodes(0).start().await.is_err());
    let cluster = TestCluster::builder().start().await.unwrap();
    let killed = cluster.kill("leader").await.unwrap();
    assert_ne!(cluster.leader().await.unwrap(), killed);
    let error = cluster.kill("nod-1").await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "unknown node \"nod-1\" (nodes: node-1 to node-3)"
    );
    assert!(
        cluster
            .wait("peace")
            .await
            .unwrap_err()
            .to_string()
            .contains("unknown condition")
    );
}
