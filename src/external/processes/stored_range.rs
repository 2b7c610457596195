//! Reads `CLUSTER_STORED_PORTS`, the range from which a new data directory takes its ports.
//!
//! A data directory needs the same ports at each start, but nothing holds them while its cluster is down. Jobs that
//! share a machine can each name a range of their own, and then none takes a port of another.
//!
//! New data directories of engines and of Compose projects take their ports from that range. Three etcd members need
//! 12. If the range is full or not set, the ports come from 20000 to 31999, without a warning. The ports that a Compose
//! file publishes should lie outside the range. An existing data directory keeps its ports, whatever `--port` says.

use std::ops::RangeInclusive;

use crate::hosts::cluster::StartError;

const VARIABLE: &str = "CLUSTER_STORED_PORTS";
/// The proxy notices a port that a node has leaked only if it has five digits (`external/proxy/leaks.rs`).
const LOWEST_PORT: u16 = 10_000;

/// Returns `None` if the user has named no range.
pub(super) fn read() -> Result<Option<RangeInclusive<u16>>, StartError> {
    let value = std::env::var_os(VARIABLE).unwrap_or_default();
    if value.is_empty() {
        return Ok(None);
    }

    match value.to_str().and_then(parse) {
        Some(range) => Ok(Some(range)),
        None => Err(StartError::invalid(
            format!("{VARIABLE} is {value:?}, which is no allowed range of ports"),
            "write a lower and a higher port between 10000 and 20000, as in 15000-15199",
        )),
    }
}

fn parse(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-')?;
    let first = first.trim().parse().ok()?;
    let last = last.trim().parse().ok()?;

    (LOWEST_PORT <= first && first <= last).then_some(first..=last)
}
