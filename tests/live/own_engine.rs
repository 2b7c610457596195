//! `control::serve` with an `Engine` of a user of the library. The server sees only that trait.

use cluster::control::{self, Access};
use cluster::engine::Engine;
use cluster::runtime::{Cluster, ClusterOptions};
use cluster::types::{Config, NodeId};
use tokio::net::TcpListener;
use tokio::task::block_in_place;
use tokio_util::sync::CancellationToken;

use crate::support::ask_with;

const TOKEN: &str = "secret";

fn options() -> ClusterOptions {
    let config = Config::new(NodeId::nth(1), Vec::new());

    ClusterOptions {
        name: "own-engine".to_owned(),
        nodes: Some(3),
        data_dir: None,
        host: [127, 0, 0, 1].into(),
        access: Default::default(),
        port: 0,
        mode: config.mode,
        raft: config.raft_options,
        write_timeout: config.write_timeout,
        snapshot_every: None,
        heartbeat: config.heartbeat,
        election_timeout: config.election_timeout,
        max_value: 1 << 20,
        log_requests: false,
        lang: "en".to_owned(),
        observer: None,
        recorder: None,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn server_passes_changes_to_the_engine_and_offers_nothing_beyond_it() {
    let engine = Cluster::boot(options()).await.expect("a cluster");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let access = Access {
        token: TOKEN.to_owned(),
        rules: Default::default(),
        members_changed: Box::new(|| {}),
    };
    let stop = CancellationToken::new();
    let down = CancellationToken::new();
    let serving = control::serve(engine.clone(), listener, access, down, stop.clone());
    let server = tokio::spawn(serving);

    let table = [
        ("POST /api/nodes/node-3/kill", 200, r#""changed":true"#),
        ("GET /api/status", 200, r#""state":"killed""#),
        ("GET /api/events?follow=no", 200, "killed"),
        ("POST /api/nodes/node-3/revive", 200, r#""changed":true"#),
        ("POST /api/nodes/node-2/pause", 200, r#""changed":true"#),
        ("GET /api/faults", 200, "pause-1"),
        ("POST /api/heal", 200, "pause-1"),
        ("POST /api/nodes/node-1/kill", 200, r#""changed":true"#),
        ("GET /api/holds", 200, r#""holds":[]"#),
        ("GET /api/triggers", 200, r#""triggers":[]"#),
        ("GET /api/messages", 200, r#""traffic":null"#),
        ("POST /api/holds/hold-1/pass", 501, "has no holds"),
        ("GET /api/log", 404, "unknown-route"),
        ("GET /api/time", 404, "unknown-route"),
        ("POST /api/time", 404, "unknown-route"),
        ("POST /api/time/back", 404, "unknown-route"),
        ("GET /api/entries", 404, "unknown-route"),
        ("GET /api/script", 404, "unknown-route"),
        ("GET /api/history", 404, "unknown-route"),
        ("POST /api/time/forward", 404, "unknown-route"),
    ];
    let bearer = format!("Authorization: Bearer {TOKEN}\r\n");
    for (request, expected, part) in table {
        let (method, path) = request.split_once(' ').expect("a method and a path");
        let (status, _, body) = block_in_place(|| ask_with(&url, method, path, &bearer, b""));

        assert_eq!(status, expected, "{request}: {body}");
        assert!(body.contains(part), "{request}: {body}");
    }

    let alive = Vec::from_iter(engine.desired_states().iter().map(|node| node.alive));
    assert_eq!(alive, [false, true, true]);

    stop.cancel();
    server.await.expect("no panic").expect("a clean end");
    engine.stop().await;
}
