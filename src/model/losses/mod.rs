//! Counts lost writes and finds their causes, for live and simulated clusters alike.
//!
//! The code that runs the nodes reports what it sees: each acknowledged write, each change of a log, the faults and the
//! events. A write is lost once no log holds it.
//!
//! - [`acknowledged`] decides *whether* a write is lost, and counts it once.
//! - [`recent`] keeps the evidence of each write: its value, and the nodes that have discarded it.
//! - `history` keeps what happened to the nodes and links.
//! - `cause` decides *why* a write is lost, from those two.
//! - [`explained`] keeps the answers for `cluster lost` and the page.

pub(crate) mod acknowledged;
mod cause;
pub(crate) mod explained;
pub(crate) mod history;
pub(crate) mod recent;

use std::collections::VecDeque;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::base::types::Time;

/// When something happened.
///
/// Spans count in the time of the cluster, so a cause in a stepped run does not depend on how fast the user types. The
/// time of day is for people, and orders what happens while the cluster's time is stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LossTime {
    cluster: Time,
    wall: SystemTime,
}

impl LossTime {
    /// Returns the present of a live cluster whose time is `cluster`.
    pub(crate) fn live(cluster: Time) -> LossTime {
        let wall = SystemTime::now();
        LossTime { cluster, wall }
    }

    /// The recording of a simulated run begins in 1970.
    pub(crate) fn simulated(cluster: Time) -> LossTime {
        let wall = UNIX_EPOCH + cluster.elapsed();
        LossTime { cluster, wall }
    }
}

pub(crate) fn push_latest<T>(list: &mut VecDeque<T>, item: T, max: usize) {
    if list.len() == max {
        list.pop_front();
    }
    list.push_back(item);
}
