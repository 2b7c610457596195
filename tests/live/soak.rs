//! Kills the whole process, or one leader after another, under load. No acknowledged write is lost,
//! and no read returns a value that was never written.
//!
//! The tests run five rounds of each. `scripts/soak` runs fifty, and kills one leader per second
//! for ten minutes.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::support::{self, Up};

/// Each client writes its own keys.
const CLIENTS: usize = 8;

const KEYS_PER_CLIENT: u64 = 20;
const SEARCH_PAUSE: Duration = Duration::from_millis(20);

/// What a client knows about one of its keys.
#[derive(Debug, Clone, Copy, Default)]
struct Known {
    /// The last acknowledged value.
    acknowledged: Option<u64>,
    /// The highest value sent. It may have been written without an acknowledgement.
    sent: u64,
}

/// A connection that is used for many requests.
struct PutConnection(BufReader<TcpStream>);

impl PutConnection {
    fn open(url: &str) -> Option<PutConnection> {
        let address = url.trim_start_matches("http://").parse().ok()?;
        let stream = TcpStream::connect_timeout(&address, Duration::from_secs(1)).ok()?;
        stream.set_nodelay(true).ok()?;
        stream
            .set_read_timeout(Some(Duration::from_secs(10)))
            .ok()?;
        Some(PutConnection(BufReader::new(stream)))
    }

    /// Returns the status of the response to a PUT, or `None` if there was none.
    fn put(&mut self, key: &str, value: u64) -> Option<u16> {
        let body = value.to_string();
        let request = format!(
            "PUT /key/{key} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        self.0.get_mut().write_all(request.as_bytes()).ok()?;
        let (mut status, mut length) = (None, 0);
        loop {
            let mut line = String::new();
            if self.0.read_line(&mut line).ok()? == 0 {
                return None;
            }
            let line = line.trim_end().to_ascii_lowercase();
            if line.is_empty() {
                break;
            }
            if let Some(rest) = line.strip_prefix("http/1.1 ") {
                status = rest.get(..3).and_then(|code| code.parse().ok());
            } else if let Some(rest) = line.strip_prefix("content-length: ") {
                length = rest.parse().ok()?;
            }
        }
        let mut body = vec![0; length];
        self.0.read_exact(&mut body).ok()?;
        status
    }
}

/// Writes increasing values to the client's keys until `stop`, on any node that accepts them.
fn write(
    urls: &[String],
    client: usize,
    known: &mut BTreeMap<String, Known>,
    stop: &AtomicBool,
    acknowledged: &AtomicU64,
) {
    let mut node_index = 0;
    let mut value = known.values().map(|known| known.sent).max().unwrap_or(0);
    let mut connection = None;
    while !stop.load(Ordering::Relaxed) {
        let Some(open_connection) = &mut connection else {
            // Clients that search without a pause would delay the election that they wait for.
            std::thread::sleep(SEARCH_PAUSE);

            node_index += 1;
            connection = PutConnection::open(&urls[node_index % urls.len()]);
            continue;
        };
        value += 1;
        let key = format!("c{client}-{}", value % KEYS_PER_CLIENT);
        let entry = known.entry(key.clone()).or_default();
        entry.sent = value;
        match open_connection.put(&key, value) {
            Some(200) => {
                entry.acknowledged = Some(value);
                acknowledged.fetch_add(1, Ordering::Relaxed);
            }
            // The node does not lead, does not respond, or does not know the outcome: try another
            // one.
            _ => connection = None,
        }
    }
}

/// Returns a number that `scripts/soak` can set by an environment variable.
fn setting(name: &str, default: u64) -> u64 {
    let value = std::env::var(name).ok();
    value.and_then(|n| n.parse().ok()).unwrap_or(default)
}

/// Reads all keys and checks their values. Returns how many unacknowledged writes were found.
fn compare(up: &Up, known: &[BTreeMap<String, Known>], when: &str) -> u64 {
    let mut unacknowledged = 0;
    for (key, known) in known.iter().flatten() {
        let path = format!("/key/{key}?consistency=linearizable");
        let (_, _, body) = support::ask(&up.url(1), "GET", &path, b"");
        let response: serde_json::Value = serde_json::from_str(&body).expect("JSON");
        let value = response["value"].as_u64();
        let is_acknowledged = value == known.acknowledged;
        let is_later = value > known.acknowledged && value <= Some(known.sent);
        assert!(
            is_acknowledged || is_later,
            "{when}, {key}: {known:?}, but it is {response}"
        );
        unacknowledged += u64::from(is_later);
    }
    unacknowledged
}

/// Runs `inject_faults` while all clients write. Returns the number of acknowledged writes.
fn under_load(
    up: &Up,
    nodes: usize,
    known: &mut [BTreeMap<String, Known>],
    inject_faults: impl FnOnce(&AtomicU64),
) -> u64 {
    let urls: Vec<String> = (1..=nodes).map(|n| up.url(n)).collect();
    let (stop, acknowledged) = (AtomicBool::new(false), AtomicU64::new(0));
    std::thread::scope(|scope| {
        for (client, known) in known.iter_mut().enumerate() {
            let (urls, stop, acknowledged) = (&urls, &stop, &acknowledged);
            scope.spawn(move || write(urls, client, known, stop, acknowledged));
        }

        // The scope waits for the clients, so they must stop after a failed assertion too.
        let injected = catch_unwind(AssertUnwindSafe(|| inject_faults(&acknowledged)));
        stop.store(true, Ordering::Relaxed);

        if let Err(panic) = injected {
            resume_unwind(panic);
        }
    });
    acknowledged.into_inner()
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn acknowledged_writes_survive_killing_the_process_under_load() {
    let rounds = setting("ROUNDS", 5);
    let home = TempDir::new().expect("a directory");
    let data = home.path().join("data").to_string_lossy().into_owned();
    let mut known: Vec<BTreeMap<String, Known>> = vec![BTreeMap::new(); CLIENTS];
    let (mut total, mut unacknowledged) = (0, 0);
    for round in 0..rounds {
        // Small snapshots, so that some kills interrupt one.
        let flags = ["--raft", "--data-dir", &data, "--snapshot-every", "500"];
        let mut up = Up::steady(&flags);
        unacknowledged += compare(&up, &known, &format!("round {round}"));
        // A different number of writes in each round, so that the kills come at different moments.
        let min_writes = 300 + 97 * (round % 7);
        let pid = up.child.id();
        total += under_load(&up, 3, &mut known, |acknowledged| {
            support::await_that("enough is written", || {
                acknowledged.load(Ordering::Relaxed) >= min_writes
            });
            support::signal(pid, "KILL");
        });
        up.ended();
    }
    println!(
        "{rounds} rounds, {total} acknowledged writes; {unacknowledged} times an unacknowledged one was found"
    );
    assert!(total >= 300 * rounds);
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn writes_continue_and_survive_while_leaders_are_killed() {
    let kills = setting("KILLS", 5);
    let home = TempDir::new().expect("a directory");
    let data = home.path().join("data").to_string_lossy().into_owned();
    let up = Up::start(&["--raft", "--nodes", "5", "--data-dir", &data]);
    let mut known: Vec<BTreeMap<String, Known>> = vec![BTreeMap::new(); CLIENTS];
    let mut pauses = Vec::new();
    let total = under_load(&up, 5, &mut known, |acknowledged| {
        let count = || acknowledged.load(Ordering::Relaxed);
        for _ in 0..kills {
            // In a long run, wait a second between two kills.
            let due = Instant::now() + Duration::from_millis(if kills > 100 { 1000 } else { 0 });
            let before = count();
            support::await_that("writes go on", || count() > before + 100);
            let killed = up.says(&["kill", "leader"]);
            let node = killed.split(' ').next().expect("a name").to_owned();
            let (killed_at, before) = (Instant::now(), count());

            // Each client may still count one acknowledgement of the dead leader.
            let most_of_old_leader = before + CLIENTS as u64;
            support::await_that("writes go on without it", || count() > most_of_old_leader);
            pauses.push(killed_at.elapsed());
            up.says(&["revive", &node]);
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
        }
    });
    up.run(&["wait", "leader", "equal"]).assert().success();
    let unacknowledged = compare(&up, &known, "in the end");
    pauses.sort();
    println!(
        "{kills} leaders killed, {total} acknowledged writes; from a kill to the next \
        one {:?}, at worst {:?}; {unacknowledged} unacknowledged ones were found",
        pauses[pauses.len() / 2],
        pauses[pauses.len() - 1],
    );
    assert_eq!(up.json(&["status", "--json"])["lost"]["count"], 0);
}
