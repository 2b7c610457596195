//! Faults in words: their names, their effects, and how to heal them. Also parses the one value that users write as
//! text in several places, a bandwidth.

use crate::base::event::event_text::Lang;
use crate::base::shell::CommandLine;
use crate::model::faults::target::Target;
use crate::model::faults::{
    Direction, Fault, Hold, LinkFault, MessageClass, MessageSelector, description, of_links,
};

/// Returns the first part of a fault's name, such as `cut` in `cut-1`.
pub(crate) fn name_prefix(fault: &Fault) -> &'static str {
    match fault {
        Fault::Links { fault, .. } => link_name_prefix(fault),
        Fault::Partition { .. } | Fault::Split { .. } => "partition",
        Fault::Bridge { .. } => "bridge",
        Fault::Ring => "ring",
        Fault::Isolate { .. } => "isolate",
        Fault::Client { fault, .. } if fault.outage => "outage",
        Fault::Client { .. } => "client",
        Fault::Pause { .. } => "pause",
        Fault::ClockSkew { .. } => "skew",
        Fault::ClockJump { .. } => "jump",
        Fault::SlowDisk { .. }
        | Fault::FullDisk { .. }
        | Fault::FailSync { .. }
        | Fault::CorruptTail { .. } => "disk",
        Fault::Kill { .. } => "kill",
    }
}

// A link may have several faults; the most severe one gives the name.
fn link_name_prefix(fault: &LinkFault) -> &'static str {
    let words = [
        (fault.hold.is_some(), "hold"),
        (fault.cut, "cut"),
        (fault.loss > 0, "loss"),
        (!(fault.delay + fault.jitter).is_zero(), "delay"),
        (fault.bandwidth > 0, "bandwidth"),
        (fault.duplicate > 0, "duplicate"),
        (fault.reorder > 0, "reorder"),
    ];
    let first = words.iter().find(|(is_set, _)| *is_set);
    first.map_or("link", |(_, word)| word)
}

/// In bytes per second.
pub(crate) const MAX_BANDWIDTH: u64 = 1 << 40;

/// Describes the effect of a fault whose targets are resolved. `total` is the number of nodes in the cluster.
pub(crate) fn describe(fault: &Fault, total: usize) -> String {
    description::describe(Lang::En, fault, total)
}

fn is_only(only: &[MessageSelector], class: MessageClass) -> bool {
    !only.is_empty() && only.iter().all(|selector| selector.class() == Some(class))
}

fn spares_heartbeats(only: &[MessageSelector]) -> bool {
    !MessageSelector::covers_class(only, MessageClass::Heartbeats)
}

/// Describes the usual effect of this kind of fault. It ignores modes, roles and timers, so a cluster does not print it.
pub(crate) fn expected_effect(fault: &Fault) -> &'static str {
    match fault {
        Fault::Links { only, .. } if is_only(only, MessageClass::Votes) => {
            "nothing while there is a leader; without one, elections take longer or fail"
        }
        Fault::Links { only, .. } if is_only(only, MessageClass::Reads) => {
            "only linearizable reads are affected: they take longer or are refused"
        }
        Fault::Links { only, .. } if is_only(only, MessageClass::Heartbeats) => {
            "heartbeats are delayed or lost: followers may start an election although the leader is up"
        }
        Fault::Links { fault, .. } if fault.cut => {
            "a follower that receives no heartbeats starts an election; \
            with raft and bully it needs the votes of a majority"
        }
        Fault::Links { fault, only, .. }
            if fault.loss == 1000 && is_only(only, MessageClass::Replicate) =>
        {
            "followers behind these links still receive heartbeats, but no new writes"
        }
        Fault::Links { fault, only, .. } if fault.loss > 0 && spares_heartbeats(only) => {
            "lost messages are retransmitted: followers lag, but still receive heartbeats"
        }
        Fault::Links { fault, .. } if fault.loss > 0 => {
            "lost messages are retransmitted: followers lag, and may start unnecessary elections"
        }
        Fault::Links { fault, .. } if fault.bandwidth > 0 => {
            "large values and snapshots take longer, and so do the messages behind them"
        }
        Fault::Links { fault, .. } if fault.delay.is_zero() && fault.jitter.is_zero() => {
            "clients notice nothing: a duplicated or reordered message is applied once"
        }
        Fault::Links { .. } => {
            "on the leader's links, the delay adds replication lag: reads from followers are stale, \
            and writes that wait for followers take longer"
        }
        Fault::Partition { .. } | Fault::Split { .. } => {
            "with raft and bully only a majority has a leader; with lowest-id \
            each side has one, and all but one lose their writes when it heals"
        }
        Fault::Bridge { .. } | Fault::Ring => {
            "nodes disagree about which nodes are alive: with raft one leader \
            serves the nodes it can reach; with lowest-id there are several leaders"
        }
        Fault::Isolate { nodes, .. } if nodes.contains(&Target::All) => {
            "every node is isolated: with raft and bully no node stays leader for long; with lowest-id every node becomes a leader"
        }
        Fault::Isolate {
            direction: Direction::In,
            ..
        } => {
            "if it is the leader, the others soon elect another leader: with raft it steps down; with \
            lowest-id and bully it stays leader, and healing discards its new writes"
        }
        Fault::Isolate { .. } => {
            "the others continue without it if they are a majority, or \
            with lowest-id in any case; compare what it reports meanwhile"
        }
        Fault::Client { .. } => {
            "only clients notice: traffic between nodes is unaffected, \
            and a leader that no client can reach stays leader"
        }
        Fault::Pause { .. } => {
            "to the others, it looks killed; when it resumes it acts \
            on stale state until it hears from the others"
        }
        Fault::ClockSkew { rate_ppm, .. } if *rate_ppm > 1_000_000 => {
            "its election timeout expires too early, so it starts unnecessary elections"
        }
        Fault::ClockSkew { .. } => {
            "as a leader it sends heartbeats too rarely, and as a follower \
            it waits too long: other nodes start elections first"
        }
        Fault::ClockJump { .. } => {
            "all its timeouts expire at once: it treats that as a pause, \
            and waits for the leader again before it starts an election"
        }
        Fault::SlowDisk { .. } => {
            "it acknowledges nothing before its disk has synced: a slow leader delays \
            every write, and another node takes over when a write takes more than \
            four election timeouts; a slow follower delays only writes that need it"
        }
        Fault::FullDisk { .. } => {
            "its next write fails: it reports a failed disk, does not \
            acknowledge the write, and is out of service until it is healed"
        }
        Fault::FailSync { .. } => {
            "its next write fails: it reports a failed disk, does not \
            acknowledge the write, and restarts from its disk a second later"
        }
        Fault::Kill { .. } => {
            "the others continue if they are a majority, or with lowest-id \
            in any case; when it is revived it catches up"
        }
        Fault::CorruptTail { .. } => {
            "when it is revived it truncates the torn end of its log, and has every write that it acknowledged"
        }
    }
}

/// Describes what a user of any store will probably observe, if the kind of the fault decides that.
pub(crate) fn effect_on_any_store(fault: &Fault) -> Option<&'static str> {
    if fault.is_outage() {
        return Some(
            "open connections are reset, and new ones are refused; the server itself keeps running",
        );
    }

    let (effect, _) = fault.effect_on_links();
    match (effect.hold, effect.grow) {
        (Some(Hold::Copies), _) => {
            Some("nothing yet; when you heal it, a stale duplicate of each request is delivered")
        }
        (Some(_), _) => {
            Some("nodes act as if these messages were lost; when you heal it, they are delivered")
        }
        (None, Some(_)) => {
            Some("messages keep arriving, so the nodes detect no failure, but the lag grows")
        }
        (None, None) => None,
    }
}

/// Like [`expected_effect`], for a cluster with several leaders, which either `keeps_siblings` or compares timestamps.
pub(crate) fn expected_site_effect(fault: &Fault, keeps_siblings: bool) -> &'static str {
    match fault {
        Fault::Client { .. } => "only clients notice: traffic between nodes is unaffected",
        Fault::Pause { .. } | Fault::Kill { .. } | Fault::CorruptTail { .. } => {
            "the lowest reachable id becomes the leader of its site; the node catches up when it returns"
        }
        Fault::ClockSkew { .. } | Fault::ClockJump { .. } if keeps_siblings => {
            "its timeouts and the order of siblings change, but conflict resolution does not depend on clocks"
        }
        Fault::ClockSkew { .. } | Fault::ClockJump { .. } => {
            "its timestamps are wrong from now on, so a newer write can lose to an older one"
        }
        Fault::SlowDisk { .. } => {
            "each write takes longer to be acknowledged and to become visible"
        }
        Fault::FullDisk { .. } | Fault::FailSync { .. } => {
            "at its next write the node steps down, and retries until the disk works"
        }
        _ if keeps_siblings => {
            "every leader keeps accepting writes; concurrent writes to a key become siblings"
        }
        of_links!() => {
            "every leader keeps accepting writes; if writes to a key conflict, all but one will be lost"
        }
    }
}

/// The same for an engine, of which only the promise is known: whether it `keeps_writes` that it acknowledged.
pub(crate) fn expected_engine_effect(
    fault: &Fault,
    carries_messages: bool,
    keeps_writes: bool,
) -> String {
    let effect = match fault {
        Fault::Client { .. } => {
            return "only clients notice: traffic between nodes is unaffected".to_owned();
        }
        Fault::Links { fault, .. } if carries_messages && !fault.cut && fault.loss == 0 => {
            "requests and responses can be delayed, duplicated or reordered, so nodes may lag or receive stale messages"
        }
        _ if carries_messages && fault.affects_links() => {
            "a node whose request or response is lost waits until it times out or the link heals"
        }
        Fault::Links { fault, .. } if !fault.cut => {
            "traffic on these links is delayed, so nodes may lag or time out"
        }
        Fault::Pause { .. } => "its processes stop, and its connections stay open but unresponsive",
        Fault::Kill { .. } => "its processes end, and its ports refuse connections",
        Fault::ClockSkew { .. }
        | Fault::ClockJump { .. }
        | Fault::SlowDisk { .. }
        | Fault::FullDisk { .. }
        | Fault::FailSync { .. }
        | Fault::CorruptTail { .. }
        | of_links!() => {
            "connections stay open, but the cut links hold their bytes until they heal"
        }
    };
    let promise = if keeps_writes {
        "guarantees"
    } else {
        "does not guarantee"
    };
    format!("{effect}; this store {promise} that acknowledged writes survive")
}

/// Returns the command that heals the fault; empty if it cannot be healed.
pub(crate) fn heal_command(cluster: Option<&str>, fault: &Fault, name: &str) -> String {
    let command = match fault {
        Fault::Kill { nodes, .. } | Fault::CorruptTail { nodes } => {
            CommandLine::new("revive").operands(nodes)
        }
        Fault::ClockJump { .. } => return String::new(),
        Fault::Client { .. }
        | Fault::Pause { .. }
        | Fault::ClockSkew { .. }
        | Fault::SlowDisk { .. }
        | Fault::FullDisk { .. }
        | Fault::FailSync { .. }
        | of_links!() => CommandLine::new("heal").operand(name),
    };
    command.in_cluster(cluster).to_string()
}

/// Parses a bandwidth such as `64KiB/s` into bytes per second. An error says how to write one.
pub(crate) fn parse_bandwidth(text: &str) -> Result<u64, String> {
    let size = text.strip_suffix("/s").unwrap_or(text).trim();
    let units = [
        ("GiB", 1 << 30),
        ("MiB", 1 << 20),
        ("KiB", 1 << 10),
        ("B", 1),
        ("", 1),
    ];
    let parsed = units.iter().find_map(|(unit, factor)| {
        let number: u64 = size.strip_suffix(unit)?.trim().parse().ok()?;
        number.checked_mul(*factor)
    });
    match parsed {
        Some(rate) if (1..=MAX_BANDWIDTH).contains(&rate) => Ok(rate),
        Some(_) => Err("it must be above zero, and below 1TiB/s".to_owned()),
        None => Err(
            "write it as 1MiB/s, 64KiB/s or 500B/s: a whole number of B, KiB, MiB or GiB"
                .to_owned(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bandwidths_are_parsed_and_invalid_ones_rejected() {
        assert_eq!(parse_bandwidth("1MiB/s"), Ok(1 << 20));
        assert_eq!(parse_bandwidth("500B/s"), Ok(500));
        for wrong in ["0/s", "fast", "1MB/s", "-1"] {
            assert!(parse_bandwidth(wrong).is_err(), "{wrong}");
        }
    }
}
