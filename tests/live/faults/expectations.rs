//! The `expect:` line of a fault. The simulator checks most predictions (`src/sim/prediction_tests`). These tests check those
//! for the faults that it lacks: holds, growing delays and full disks.

use serde_json::Value;

use crate::support::{PATIENT, Up, ask, await_that};

const NO_EFFECT: &str = "no effect on writes or the leader";

fn start(flags: &str) -> Up {
    let flags: Vec<&str> = flags.split_whitespace().collect();
    let up = Up::steady(&flags);

    up.says(&["put", "first", "1"]);
    up.says(&["wait", "equal", PATIENT]);
    up
}

/// Injects `fault`, and returns its prediction.
fn inject(up: &Up, fault: &str) -> String {
    let mut arguments: Vec<&str> = fault.split(' ').collect();
    arguments.push("--json");

    let injected = up.json(&arguments);
    injected["set"][0]["expect"].as_str().unwrap().to_owned()
}

/// A client of three nodes, which knows nothing of the rules behind a prediction.
struct Client {
    urls: Vec<String>,
    attempts: usize,
    /// The paths of the acknowledged writes.
    written: Vec<String>,
}

impl Client {
    fn statuses(&self) -> impl Iterator<Item = (&String, Value)> {
        self.urls.iter().map(|url| {
            let (_, _, body) = ask(url, "GET", "/status", b"");
            (url, serde_json::from_str(&body).unwrap())
        })
    }

    fn leaders(&self) -> Vec<String> {
        let leaders = self
            .statuses()
            .filter(|(_, status)| status["role"] == "leader");
        leaders.map(|(url, _)| url.clone()).collect()
    }

    fn term(&self) -> u64 {
        let terms = self
            .statuses()
            .filter_map(|(_, status)| status["term"].as_u64());
        terms.max().unwrap()
    }

    /// Writes a new key to each leader. Returns whether one has acknowledged it.
    fn write(&mut self) -> bool {
        let before = self.written.len();

        for url in self.leaders() {
            self.attempts += 1;
            let path = format!("/key/{}", self.attempts);
            if ask(&url, "PUT", &path, b"1").0 == 200 {
                self.written.push(path);
            }
        }

        self.written.len() > before
    }

    fn count_nodes_without(&self, path: &str) -> usize {
        let lacks = |url: &&String| ask(url, "GET", path, b"").0 == 404;
        self.urls.iter().filter(lacks).count()
    }
}

/// Injects `fault` into a new cluster, and waits for each effect that it predicts. Returns the prediction.
fn check(flags: &str, fault: &str) -> String {
    let up = start(flags);
    let mut client = Client {
        urls: (1..=3).map(|number| up.url(number)).collect(),
        attempts: 0,
        written: Vec::new(),
    };
    let first_term = client.term();

    let prediction = inject(&up, fault);
    let first_write_succeeded = client.write();

    // A loss is the first claim, and shows only after the heal.
    for claim in prediction.rsplit("; ").filter(|claim| !claim.is_empty()) {
        let what = format!("{flags}, {fault}: {claim}");
        match claim {
            NO_EFFECT => {
                assert!(first_write_succeeded && client.write(), "{what}");
                assert_eq!(client.term(), first_term, "{what}");
                await_that(&what, || {
                    client.count_nodes_without(&client.written[0]) == 0
                });
            }
            "writes will stop" => {
                await_that(&what, || !client.write());
                assert!(!client.write(), "{what}");
            }
            "writes will stop until a new leader is elected" => {
                assert!(!first_write_succeeded, "{what}");
                await_that(&what, || client.write());
                assert!(client.term() > first_term, "{what}");
            }
            "an election will start" => await_that(&what, || client.term() > first_term),
            "several nodes will lead" => await_that(&what, || client.leaders().len() > 1),
            "some nodes will serve stale reads" | "some nodes can serve stale reads" => {
                await_that(&what, || {
                    client.write() && client.count_nodes_without(client.written.last().unwrap()) > 0
                })
            }
            "acknowledged writes can be lost" => {
                client.write();
                up.says(&["heal", "--wait", PATIENT]);

                let is_lost = |path: &String| client.count_nodes_without(path) == 3;
                await_that(&what, || client.written.iter().any(is_lost));
            }
            _ => panic!("no check for {what}"),
        }
    }

    prediction
}

#[test]
fn isolated_follower_leads_and_erases_the_writes_of_the_majority() {
    let prediction = check("", "isolate node-2");
    assert_eq!(
        prediction,
        "acknowledged writes can be lost; several nodes will lead"
    );
}

#[test]
fn full_disk_stops_writes_only_if_they_need_it() {
    let prediction = check("--raft", "disk follower --full");
    assert_eq!(prediction, "some nodes will serve stale reads");

    let prediction = check("", "disk leader --full");
    assert_eq!(prediction, "writes will stop until a new leader is elected");
}

#[test]
fn held_and_late_entries_make_reads_stale() {
    for fault in [
        "link from leader --hold --only replicate",
        "link all --delay 1s --grow 1s",
    ] {
        assert_eq!(check("", fault), "some nodes will serve stale reads");
    }
}

#[test]
#[ignore = "starts 72 clusters"]
fn predictions_hold_in_every_mode_at_length() {
    let faults = [
        "disk leader --full",
        "disk follower --full",
        "disk all --full",
        "link from leader --hold",
        "link to follower --hold",
        "link from leader --hold --only replicate",
        "link all --hold copies",
        "link all --delay 1s --grow 1s",
    ];

    std::thread::scope(|scope| {
        for election in ["lowest-id", "bully", "raft"] {
            for replication in ["async", "quorum", "sync"] {
                let flags = format!("--election {election} --replication {replication}");
                scope.spawn(move || faults.map(|fault| check(&flags, fault)));
            }
        }
    });
}

#[test]
fn prediction_follows_the_mode_and_the_timers() {
    let up = start("--replication sync");

    for (fault, expected) in [
        ("link all --delay 100ms", "writes will slow down"),
        ("skew follower --rate 1.5", NO_EFFECT),
        ("pause follower", "writes will stop"),
        // It ends before the nodes have reacted.
        ("pause follower --for 1s", ""),
        // The writes take about as long as their timeout.
        ("link from leader --only replicate --delay 2s", ""),
    ] {
        assert_eq!(inject(&up, fault), expected, "{fault}");
        up.says(&["heal"]);
    }
}

#[test]
fn nothing_is_predicted_beside_another_fault_or_a_dead_node() {
    let up = start("");

    let alone = up.says(&["link", "all", "--duplicate", "10%"]);
    assert!(alone.contains("expect:"), "{alone}");

    let second = up.says(&["link", "all", "--delay", "50ms"]);
    assert!(!second.contains("expect:"), "{second}");

    up.says(&["heal"]);
    up.says(&["kill", "node-3"]);
    assert_eq!(inject(&up, "link all --delay 50ms"), "");
}
