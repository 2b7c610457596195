//! A write is acknowledged only after a majority of the disks has completed it. Killing a process cannot test this,
//! because unsynced data survives in the operating system's memory.

use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;

use cluster::internals::base::event::Event;
use cluster::internals::base::types::{Config, DiskId, Mode, NodeId};
use cluster::internals::hosts::cluster::clock::Clock;
use cluster::internals::hosts::tasks::RunningNode;
use cluster::internals::hosts::tasks::view::ReadView;
use cluster::internals::hosts::tasks::{NodeContext, NodeSetup, node_task};
use cluster::internals::replica::disk::memory::MemoryDisk;
use cluster::internals::replica::disk::{Disk, DiskError};
use cluster::internals::replica::protocol::{DurableState, WalOp};

/// A disk whose writes of entries complete when the test allows it.
#[derive(Debug)]
struct GatedDisk {
    memory: MemoryDisk,
    id: NodeId,
    writes: Sender<NodeId>,
    gate: Arc<Mutex<Option<Receiver<()>>>>,
}

impl Disk for GatedDisk {
    fn recover(&mut self) -> Result<DurableState, DiskError> {
        self.memory.recover()
    }

    fn write(&mut self, records: &[WalOp]) -> Result<(), DiskError> {
        let gate = self.gate.lock().unwrap();
        if let (Some(gate), true) = (&*gate, has_put(records)) {
            self.writes.send(self.id.clone()).unwrap();
            gate.recv().expect("the test opens it");
        }
        self.memory.write(records)
    }

    fn blocks(&self, _records: &[WalOp]) -> bool {
        true
    }

    fn lose_unsynced(&mut self) {}

    fn wipe(&mut self, disk_id: DiskId, recovering: bool) -> Result<(), DiskError> {
        self.memory.wipe(disk_id, recovering)
    }
}

fn has_put(records: &[WalOp]) -> bool {
    let is_put = |record: &WalOp| match record {
        WalOp::Append(entries) => entries.iter().any(|entry| entry.command.size() > 64),
        _ => false,
    };
    records.iter().any(is_put)
}

#[tokio::test(flavor = "multi_thread")]
async fn write_is_acknowledged_only_after_a_majority_of_disks_completed_it() {
    complete_disks_in_order([0, 1, 2]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_does_not_count_its_own_copy_before_its_disk_completed_it() {
    complete_disks_in_order([1, 0, 2]).await;
}

/// Writes to the first of three nodes, and checks that the second disk in `order` brings the acknowledgement.
async fn complete_disks_in_order(order: [usize; 3]) {
    let ids: Vec<NodeId> = (1..=3).map(NodeId::nth).collect();
    let listeners: Vec<TcpListener> = ids
        .iter()
        .map(|_| TcpListener::bind("127.0.0.1:0").expect("a free port"))
        .collect();
    let url = |listener: &TcpListener| format!("http://{}", listener.local_addr().unwrap());
    let urls: Vec<String> = listeners.iter().map(url).collect();
    let addresses: BTreeMap<NodeId, String> = ids.iter().cloned().zip(urls.clone()).collect();
    let (writes, mut pending_writes) = channel();
    let (elected, elections) = channel();
    let context = NodeContext {
        acknowledged: Arc::default(),
        clock: Clock::start(),
        events: Arc::new(move |node, event| {
            if matches!(event, Event::Leader { .. }) {
                // The test waits only for the first election.
                let _ = elected.send(node.clone());
            }
        }),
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
        observer: None,
        recorder: None,
    };
    let mut nodes = Vec::new();
    let mut gates: BTreeMap<NodeId, Sender<()>> = BTreeMap::new();
    for (id, listener) in ids.iter().zip(listeners) {
        listener.set_nonblocking(true).unwrap();
        let (open, gate) = channel();
        gates.insert(id.clone(), open);
        let mut config = Config::new(id.clone(), ids.clone());
        config.mode = Mode::RAFT;
        // Slow disks must not cause an election during the test.
        config.election_timeout = Duration::from_secs(120);
        // A leader holds entries back from a follower whose response is a heartbeat interval late.
        config.heartbeat = Duration::from_secs(60);
        config.write_timeout = Duration::from_secs(60);
        let disk = GatedDisk {
            memory: MemoryDisk::new(DiskId(1)),
            id: id.clone(),
            writes: writes.clone(),
            gate: Arc::new(Mutex::new(Some(gate))),
        };
        let setup = NodeSetup {
            config,
            peers: Arc::new(RwLock::new(addresses.clone())),
            listener: tokio::net::TcpListener::from_std(listener).expect("a listener"),
            disk: Box::new(disk),
            context: context.clone(),
        };
        nodes.push(node_task::start(
            setup,
            DurableState::default(),
            7,
            None,
            Vec::new(),
        ));
    }
    // The first node starts an election at once. The others already run and wait for an election timeout.
    for (n, node) in nodes.iter().enumerate().rev() {
        node.start(n == 0).await;
    }
    let (leader, _elections) = next(elections).await;
    assert_eq!(leader, ids[0], "the first node leads");
    until_followers_caught_up(&nodes[0]).await;
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let put = client.put(format!("{}/key/k", urls[0])).body("\"a value\"");
    let mut put = tokio::spawn(async move { put.send().await.unwrap().status() });
    // All disks begin to write before any has completed: the leader sends while it writes.
    let mut writing = BTreeSet::new();
    for _ in &ids {
        let node;
        (node, pending_writes) = next(pending_writes).await;
        writing.insert(node);
    }
    assert!(writing.iter().eq(&ids), "{writing:?}");
    assert_not_answered(&mut put).await;
    let [first, second, third] = order.map(|at| &gates[&ids[at]]);
    first.send(()).unwrap();
    assert_not_answered(&mut put).await;
    second.send(()).unwrap();
    assert_eq!(put.await.unwrap(), 200, "two of three disks are a majority");
    third.send(()).unwrap();
    for node in nodes {
        node.kill().await;
    }
}

/// A new leader sends a follower no write before it knows where the log of that follower ends.
async fn until_followers_caught_up(leader: &RunningNode) {
    let have_all = |view: &ReadView| {
        let followers = &view.status.followers;
        followers.len() == 2 && followers.iter().all(|follower| follower.missing == Some(0))
    };
    let wait = async {
        while !leader.view().read(have_all) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    let waited = tokio::time::timeout(Duration::from_secs(60), wait).await;
    waited.expect("the followers catch up");
}

/// Waits for the next node in a channel.
async fn next(nodes: Receiver<NodeId>) -> (NodeId, Receiver<NodeId>) {
    let wait = move || {
        let id = nodes.recv_timeout(Duration::from_secs(60));
        (id.expect("a node before the timeout"), nodes)
    };
    tokio::task::spawn_blocking(wait).await.unwrap()
}

/// Checks that there is no answer for a while, long enough for a wrong one to arrive.
async fn assert_not_answered(put: &mut tokio::task::JoinHandle<reqwest::StatusCode>) {
    let answer = tokio::time::timeout(Duration::from_millis(100), put).await;
    assert!(answer.is_err(), "the write was acknowledged too early");
}
