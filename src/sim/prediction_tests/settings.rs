//! The clusters and the faults whose predictions are checked: modes × sizes × timers, and faults × roles × magnitudes.

use std::time::Duration;

use crate::base::types::{Election, Mode, NodeId, RaftOptions, Replication};
use crate::model::faults::MessageClass::{Heartbeats, Replicate, Votes};
use crate::model::faults::prediction::{Baseline, MAX_NODES};
use crate::model::faults::target::Target;
use crate::model::faults::{Direction, DiskDamage, Fault, LinkFault, MessageClass};

/// The heartbeat interval, the election timeout and the write timeout, in milliseconds.
const DEFAULT_TIMERS: [u64; 3] = [50, 300, 2_000];
const SLOW_TIMERS: [u64; 3] = [250, 1_000, 2_000];
const FAST_TIMERS: [u64; 3] = [20, 200, 500];

const SIZES: [usize; 6] = [1, 2, 3, 4, 5, MAX_NODES];

/// The messages to which a fault of links is limited. The empty list stands for all.
const MESSAGE_CLASSES: [&[MessageClass]; 6] = [
    &[],
    &[Replicate],
    &[Heartbeats],
    &[Votes],
    &[Replicate, Heartbeats],
    &[Replicate, Votes],
];

/// How far the magnitude of a fault is from the thresholds at which its effects change. A delay of 1.1 election
/// timeouts is near one, for example. Near a threshold, a prediction may leave out an effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Margin {
    Wide,
    Narrow,
}

impl Margin {
    fn narrow_if(self, is_near_threshold: bool) -> Margin {
        if is_near_threshold {
            Margin::Narrow
        } else {
            self
        }
    }
}

pub(super) fn baselines() -> Vec<Baseline> {
    let mut baselines = Vec::new();

    for election in [Election::LowestId, Election::Bully, Election::Raft] {
        for replication in [Replication::Async, Replication::Quorum, Replication::Sync] {
            let mode = Mode {
                election,
                replication,
            };
            baselines.extend(SIZES.map(|size| baseline(mode, size, DEFAULT_TIMERS)));
            baselines.push(baseline(mode, 3, SLOW_TIMERS));
            baselines.push(baseline(mode, 3, FAST_TIMERS));
            baselines.extend(variant(baseline(mode, 3, DEFAULT_TIMERS)));
        }
    }

    baselines
}

fn baseline(mode: Mode, size: usize, timers: [u64; 3]) -> Baseline {
    let [heartbeat, election_timeout, write_timeout] = timers.map(Duration::from_millis);
    let leader = match mode.election {
        Election::Bully => NodeId::nth(size),
        Election::LowestId | Election::Raft => NodeId::nth(1),
    };

    Baseline {
        mode,
        raft_options: RaftOptions::default(),
        heartbeat,
        election_timeout,
        write_timeout,
        nodes: (1..=size).map(NodeId::nth).collect(),
        leader,
    }
}

/// With `lowest-id`, a leader with a higher id stays after a failover.
fn variant(usual: Baseline) -> Option<Baseline> {
    (usual.mode.election == Election::LowestId).then(|| Baseline {
        leader: NodeId::nth(2),
        ..usual
    })
}

/// Returns the leader, single followers, groups with and without the leader, and all nodes.
fn roles(baseline: &Baseline) -> Vec<Vec<Target>> {
    let mut nodes = baseline.nodes.clone();
    nodes.sort_by_key(|node| *node != baseline.leader);
    let nodes: Vec<Target> = nodes.into_iter().map(Target::Node).collect();

    let size = nodes.len();
    let majority = size / 2 + 1;
    let ranges = [
        0..1,
        1..size.min(2),
        size - 1..size,
        0..size - majority,
        0..majority,
        size - majority..size,
        0..size,
    ];

    let mut roles = Vec::new();
    for range in ranges {
        let role = nodes[range].to_vec();
        if !role.is_empty() && !roles.contains(&role) {
            roles.push(role);
        }
    }
    roles
}

pub(super) fn faults(baseline: &Baseline) -> Vec<(Fault, Margin)> {
    let mut faults = Vec::new();
    if baseline.nodes.len() >= 4 {
        faults.push((Fault::Ring, Margin::Wide));
    }

    for nodes in roles(baseline) {
        let total = total_failures(&nodes).into_iter();
        faults.extend(total.map(|fault| (fault, Margin::Wide)));
        faults.extend(node_faults(baseline, &nodes));

        if nodes.len() == 1 || nodes.len() == baseline.nodes.len() {
            faults.extend(link_faults(baseline, &nodes));
        }
    }

    // A bridge needs three nodes.
    let size = baseline.nodes.len();
    faults.retain(|(fault, _)| size >= 3 || !matches!(fault, Fault::Bridge { .. }));

    // Large clusters take long, and their thresholds are the same.
    faults.retain(|(_, margin)| size < MAX_NODES || *margin == Margin::Wide);
    faults
}

/// Returns the faults that have no magnitude.
fn total_failures(targets: &[Target]) -> Vec<Fault> {
    let nodes = || targets.to_vec();
    let mut faults = vec![
        Fault::Pause { nodes: nodes() },
        Fault::Kill {
            nodes: nodes(),
            disk: DiskDamage::None,
        },
    ];

    for direction in [Direction::Both, Direction::In, Direction::Out] {
        faults.push(Fault::Isolate {
            nodes: nodes(),
            direction,
        });
    }
    for one_way in [false, true] {
        let groups = vec![nodes()];
        faults.push(Fault::Partition { groups, one_way });
    }
    if let [node] = targets {
        let node = Some(node.clone());
        faults.push(Fault::Bridge { node });
    }

    faults
}

/// Returns delays from one that no client notices to one beyond all timeouts.
fn delays(baseline: &Baseline) -> Vec<(Duration, Margin)> {
    let timeout = baseline.election_timeout;
    let beyond_all = (8 * timeout).max(3 * baseline.write_timeout);

    let wide = [Duration::from_millis(1), timeout / 6, beyond_all];
    let narrow = [0.04, 0.33, 0.7, 1.1, 1.7, 3.4, 6.7].map(|factor| timeout.mul_f64(factor));

    let mut delays = wide.map(|delay| (delay, Margin::Wide)).to_vec();
    delays.extend(narrow.map(|delay| (delay, Margin::Narrow)));
    delays
}

fn node_faults(baseline: &Baseline, targets: &[Target]) -> Vec<(Fault, Margin)> {
    let nodes = || targets.to_vec();
    let mut faults = Vec::new();

    for (by, margin) in delays(baseline) {
        faults.push((Fault::ClockJump { nodes: nodes(), by }, margin));

        // With `async` and no fast majority, the backoff of elections and the client's own timeout are thresholds too.
        let is_async = baseline.mode.replication == Replication::Async;
        let margin = margin.narrow_if(is_async && 2 * targets.len() >= baseline.nodes.len());
        faults.push((Fault::SlowDisk { nodes: nodes(), by }, margin));
    }

    for percent in [1, 5, 20, 50, 90, 150, 300, 1_000, 3_000] {
        let skew = Fault::ClockSkew {
            nodes: nodes(),
            rate_ppm: percent * 10_000,
        };
        let is_mild = (50..=150).contains(&percent);
        faults.push((skew, Margin::Wide.narrow_if(!is_mild)));
    }

    if targets.len() == 1 {
        for (fault, _) in impairments(baseline) {
            // The timeout of a client is its own, so no delay is far from it.
            let margin = Margin::Wide.narrow_if(!fault.cut);
            let nodes = nodes();
            faults.push((Fault::Client { nodes, fault }, margin));
        }
    }

    faults
}

/// Returns what can be wrong with a link. Probabilities are in thousandths, and bandwidths in bytes a second.
fn impairments(baseline: &Baseline) -> Vec<(LinkFault, Margin)> {
    let none = LinkFault::default();
    let mut faults = vec![(LinkFault::CUT, Margin::Wide)];
    let mut add = |margin, fault| faults.push((fault, margin));

    add(
        Margin::Wide,
        LinkFault {
            duplicate: 500,
            ..none
        },
    );
    add(
        Margin::Wide,
        LinkFault {
            reorder: 500,
            ..none
        },
    );
    for (bandwidth, margin) in [(1 << 20, Margin::Wide), (500, Margin::Narrow)] {
        add(margin, LinkFault { bandwidth, ..none });
    }

    let lossy = |loss| LinkFault { loss, ..none };
    let burst = 750;
    add(
        Margin::Narrow,
        LinkFault {
            burst,
            ..lossy(100)
        },
    );
    for loss in [10, 50, 100, 300, 500, 900] {
        add(Margin::Narrow, lossy(loss));
    }
    for loss in [100, 250] {
        let delay = baseline.election_timeout / 6;
        add(
            Margin::Narrow,
            LinkFault {
                delay,
                ..lossy(loss)
            },
        );
    }

    for (delay, margin) in delays(baseline) {
        add(margin, LinkFault { delay, ..none });
    }
    for (jitter, _) in delays(baseline).into_iter().step_by(2) {
        let jittery = LinkFault { jitter, ..none };
        let delay = jitter / 2;
        add(Margin::Narrow, jittery);
        add(Margin::Narrow, LinkFault { delay, ..jittery });
    }

    faults
}

/// The links that a fault affects.
struct Links {
    from: Vec<Target>,
    to: Vec<Target>,
    one_way: bool,
}

/// Returns the links from `targets` to all nodes. For a single node, also those to it, and those from the leader to it.
fn links_of(baseline: &Baseline, targets: &[Target]) -> Vec<Links> {
    let all: Vec<Target> = baseline.nodes.iter().cloned().map(Target::Node).collect();
    let leader = [Target::Node(baseline.leader.clone())];
    let one_way = |from: &[Target], to: &[Target]| Links {
        from: from.to_vec(),
        to: to.to_vec(),
        one_way: true,
    };

    let mut links = vec![one_way(targets, &all)];
    if targets.len() == 1 {
        links.push(one_way(&all, targets));
    }
    if targets.len() == 1 && targets != leader {
        links.push(Links {
            one_way: false,
            ..one_way(&leader, targets)
        });
        links.push(one_way(&leader, targets));
    }
    links
}

fn link_faults(baseline: &Baseline, targets: &[Target]) -> Vec<(Fault, Margin)> {
    let mut faults = Vec::new();

    for links in links_of(baseline, targets) {
        for only in MESSAGE_CLASSES {
            for (fault, margin) in impairments(baseline) {
                // Votes and mixed classes are only cut.
                let is_mixed = only.len() > 1;
                if (only == [Votes] || is_mixed) && !fault.cut {
                    continue;
                }

                // Entries replace late heartbeats, so the pace of the client is a threshold too. With mixed classes, the
                // rules cover only an outage under every leader.
                let margin = margin.narrow_if((only == [Heartbeats] && !fault.cut) || is_mixed);

                let fault = Fault::Links {
                    from: links.from.clone(),
                    to: links.to.clone(),
                    fault,
                    only: only.iter().copied().map(Into::into).collect(),
                    one_way: links.one_way,
                };
                faults.push((fault, margin));
            }
        }
    }
    faults
}
