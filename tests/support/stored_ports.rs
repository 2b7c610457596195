//! Gives each running test its own range for the ports that a data directory stores.
//!
//! Between `down` and the next `up`, nothing holds those ports, and the cluster of another test could choose one. The
//! ranges lie below the ports that `cluster` chooses by itself. A UDP socket on the port before a range keeps other
//! tests away from it, also those of another process.

use std::net::UdpSocket;
use std::sync::atomic::{AtomicU16, Ordering};

pub const FIRST_PORT: u16 = 14_000;
const RANGES: u16 = 25;
const PORTS_PER_RANGE: u16 = 200;

thread_local! {
    static CLAIM: Option<UdpSocket> = claim();
}

/// Returns the value of `CLUSTER_STORED_PORTS` that this thread has until it ends; `None` if all ranges are taken.
pub fn own_range() -> Option<String> {
    let claimed = CLAIM.with(|claim| claim.as_ref()?.local_addr().ok())?;
    let first = claimed.port() + 1;
    let last = claimed.port() + PORTS_PER_RANGE - 1;
    Some(format!("{first}-{last}"))
}

fn claim() -> Option<UdpSocket> {
    // The connections of an earlier test hold their ports for a minute, so the ranges take turns.
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let start = NEXT.fetch_add(1, Ordering::Relaxed) % RANGES;

    (start..start + RANGES).find_map(|number| {
        let port = FIRST_PORT + number % RANGES * PORTS_PER_RANGE;
        UdpSocket::bind(("127.0.0.1", port)).ok()
    })
}
