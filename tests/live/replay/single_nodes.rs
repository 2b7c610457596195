//! Nodes that are started one by one, as by `cluster node`. They know each other by URL, learn each other's ids, and
//! get messages from a program of the course chapter.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::sync::{Arc, RwLock};

use cluster::internals::base::types::{Config, DiskId, NodeId};
use cluster::internals::hosts::cluster::clock::Clock;
use cluster::internals::hosts::tasks::{NodeContext, NodeSetup, RunningNode, node_task};
use cluster::internals::replica::disk::memory::MemoryDisk;
use cluster::internals::replica::protocol::DurableState;

use super::recording::Recorder;
use super::test_cluster::ELECTION_TIMEOUT;

/// Starts the n-th node, which knows the others by their URLs.
fn start(
    listeners: &[TcpListener],
    urls: &[String],
    n: usize,
    context: &NodeContext,
) -> RunningNode {
    let own = NodeId::nth(n + 1);
    let others = urls.iter().filter(|url| **url != urls[n]);
    let id_and_url = |url: &String| (NodeId::new(url).expect("a name"), url.clone());
    let peers: BTreeMap<NodeId, String> = others.map(id_and_url).collect();
    let mut config = Config::new(own.clone(), peers.keys().cloned().chain([own]).collect());
    config.election_timeout = ELECTION_TIMEOUT;
    config.heartbeat = ELECTION_TIMEOUT / 6;
    let listener = listeners[n].try_clone().expect("a listener");
    let setup = NodeSetup {
        config,
        peers: Arc::new(RwLock::new(peers)),
        listener: tokio::net::TcpListener::from_std(listener).expect("one of tokio's"),
        disk: Box::new(MemoryDisk::new(DiskId(n as u64))),
        context: context.clone(),
    };
    node_task::start(setup, DurableState::default(), 7, None, Vec::new())
}

#[tokio::test(flavor = "multi_thread")]
async fn replay_of_nodes_that_know_each_other_by_url_is_identical() {
    let recorder = Recorder::default();
    let context = NodeContext {
        acknowledged: Arc::default(),
        clock: Clock::start(),
        events: Arc::new(|_, _| {}),
        pause: cluster::internals::hosts::tasks::pause::NodePause::default(),
        net: cluster::internals::hosts::cluster::net::Network::default(),
        connections: cluster::internals::base::server::Connections::new(100),
        access: Arc::new(
            cluster::internals::hosts::cluster::access::AccessControl::new(
                Default::default(),
                [127, 0, 0, 1].into(),
            ),
        ),
        max_value: 1 << 20,
        log_requests: false,
        observer: Some(recorder.observer()),
        recorder: Some(recorder.recording.clone()),
    };
    let listeners: Vec<TcpListener> = (0..3)
        .map(|_| TcpListener::bind("127.0.0.1:0").expect("a free port"))
        .collect();
    let url = |listener: &TcpListener| {
        listener.set_nonblocking(true).expect("a socket");
        format!("http://{}", listener.local_addr().expect("an address"))
    };
    let urls: Vec<String> = listeners.iter().map(url).collect();
    let nodes: Vec<RunningNode> = (0..3)
        .map(|n| start(&listeners, &urls, n, &context))
        .collect();
    for node in &nodes {
        node.start(false).await;
    }
    let client = reqwest::Client::builder()
        .no_proxy()
        .build()
        .expect("a client");

    // On a busy machine, another node than the first one may lead.
    let is_written = async || {
        for url in &urls {
            let put = client.put(format!("{url}/key/k")).body("\"a value\"");
            if put.send().await.is_ok_and(|answer| answer.status() == 200) {
                return true;
            }
        }
        false
    };
    recorder.await_that("a write", is_written).await;
    let all_known = async || recorder.seen("in PeerIdLearned") >= 4;
    recorder.await_that("all names", all_known).await;
    let is_copied = async || recorder.seen("in Append") > 0;
    recorder.await_that("a copy of the write", is_copied).await;
    let map = r#"{"type":"replicate","leaderId":"node-0","term":1000,"data":{"a":1}}"#;
    let beat = r#"{"type":"heartbeat","leaderId":"node-0","term":1001}"#;
    for (path, body) in [("replicate", map), ("heartbeat", beat)] {
        let post = client
            .post(format!("{}/internal/{path}", urls[1]))
            .body(body);
        assert_eq!(post.send().await.expect("an answer").status(), 200);
    }
    for node in nodes {
        node.kill().await;
    }
    let kinds = [
        "in PeerIdLearned",
        "in ChapterHeartbeat",
        "in ChapterMap",
        "in Append",
        "report Merged",
    ];
    recorder.assert_replay_is_identical(&kinds);
}
