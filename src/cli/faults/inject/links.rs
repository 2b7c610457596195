//! The commands that degrade links: `link` between nodes, and `client` between clients and nodes.

use std::time::Duration;

use clap::Args;
use clap_complete::engine::{ArgValueCandidates, CompletionCandidate};

use crate::base::text::join;
use crate::cli::faults::inject::args::{DurationArgs, NodeArgs, parse_names};
use crate::cli::faults::inject::{inject, request};
use crate::cli::shared::args::{duration, percent};
use crate::cli::shared::{CliError, GlobalArgs, candidates, out};
use crate::model::faults::fault_text::parse_bandwidth;
use crate::model::faults::selector::OnlyWord;
use crate::model::faults::target::Target;
use crate::model::faults::{Fault, Hold, LinkFault, MessageClass, MessageSelector, Permille};
use crate::model::wire::faults::FaultRequest;

/// Add latency, packet loss or a bandwidth limit between nodes
///
/// A link fault can also duplicate, reorder or hold messages. LINK is `A B`, `all`, `from A` or `to A`, where A and B
/// are nodes. With `A B`, the fault applies in both directions, so --delay affects both a request and its response.
/// With `from` or `to`, it applies in one direction.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster link from leader --only replicate --delay 100ms     exercise 2 of the course chapter
  cluster link node-1 node-2 --loss 10% --burst 75%
  cluster link all --delay 20ms --jitter 10ms --for 30s
  cluster link to node-3 --bandwidth 1MiB/s
  cluster link to leader --delay 2s --grow 4s                 no node detects a failure
  cluster link to leader --hold answers                       holds responses until healed")]
pub(crate) struct Link {
    /// Links to affect: two nodes, all, from NODE, or to NODE
    #[arg(required = true, num_args = 1..=2, value_name = "LINK", add = ArgValueCandidates::new(candidates::any_nodes))]
    link: Vec<String>,
    #[command(flatten)]
    link_fault: LinkFaultArgs,
    /// Drop all of these messages
    #[arg(long)]
    cut: bool,
    /// Percentage of messages to deliver twice
    #[arg(long, value_name = "PERCENT", value_parser = chance)]
    duplicate: Option<Permille>,
    /// Percentage of messages to deliver out of order
    #[arg(long, value_name = "PERCENT", value_parser = chance)]
    reorder: Option<Permille>,
    /// Bandwidth limit for each link, such as 1MiB/s
    #[arg(long, value_name = "RATE", value_parser = parse_bandwidth)]
    bandwidth: Option<u64>,
    /// Increase the delay linearly from zero over this duration
    #[arg(long, value_name = "DURATION", value_parser = duration, requires = "delay")]
    grow: Option<Duration>,
    /// Hold these messages, and deliver them when the fault is healed
    #[arg(long, value_name = "MESSAGES", num_args = 0..=1, default_missing_value = "all")]
    hold: Option<Hold>,
    /// Apply the fault only to messages from A to B
    #[arg(long)]
    one_way: bool,
    /// Apply the fault only to these message types
    ///
    /// The types are replicate (replication messages), heartbeats, votes, snapshots and reads. If the nodes run your
    /// own program, you can also specify an HTTP request path. The name of a single message, such as append or
    /// RequestVote, stands for its whole type.
    #[arg(long, value_name = "KIND", value_delimiter = ',', add = ArgValueCandidates::new(class_candidates))]
    only: Vec<OnlyWord>,
    /// Seed for the random choices of this fault [default: follows from the seed of the cluster]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    #[command(flatten)]
    duration: DurationArgs,
}

pub(crate) fn class_candidates() -> Vec<CompletionCandidate> {
    MessageClass::ALL
        .map(|class| CompletionCandidate::new(class.as_str()))
        .into()
}

/// Returns what `--only` selects, and says so if that is more than a word names.
pub(crate) fn selectors_of(words: &[OnlyWord], global: &GlobalArgs) -> Vec<MessageSelector> {
    for word in words {
        if let OnlyWord::Widened(name) = word {
            let classes = join(
                name.classes().into_iter().map(MessageClass::as_str),
                " and ",
            );
            let note = format!(
                "note: --only selects whole classes of messages, with their responses, so `{}` stands for {classes}",
                name.as_str()
            );
            out::note(global, &note);
        }
    }

    OnlyWord::selectors(words)
}

impl Link {
    /// Returns the senders, the receivers, and whether the fault applies in this direction only.
    fn endpoints(&self) -> Result<(Vec<Target>, Vec<Target>, bool), CliError> {
        let all = || vec![Target::All];
        let words: Vec<&str> = self.link.iter().map(String::as_str).collect();
        match words.as_slice() {
            ["all"] => Ok((all(), all(), true)),
            ["from", node] => Ok((parse_names(node)?, all(), true)),
            ["to", node] => Ok((all(), parse_names(node)?, true)),
            [a, b] => Ok((parse_names(a)?, parse_names(b)?, self.one_way)),
            _ => Err(CliError::usage("a link has two ends")
                .hint("name two nodes, or write: all, from NODE, to NODE")),
        }
    }
}

pub(crate) async fn link(args: &Link, global: &GlobalArgs) -> Result<(), CliError> {
    let (from, to, one_way) = args.endpoints()?;
    let mut fault = LinkFault {
        cut: args.cut,
        duplicate: args.duplicate.unwrap_or_default(),
        reorder: args.reorder.unwrap_or_default(),
        bandwidth: args.bandwidth.unwrap_or_default(),
        grow: args.grow,
        hold: args.hold,
        ..args.link_fault.fault()
    };
    if fault == LinkFault::default() {
        return Err(CliError::usage("no fault given")
            .hint("use --delay, --jitter, --loss, --duplicate, --reorder, --bandwidth or --hold"));
    }

    // A saved script can have both, and must still run.
    if fault.cut && fault.hold.is_none() && fault != LinkFault::CUT {
        out::warn(
            "warning: --cut drops every message, so the other effects do not apply; leave them out",
        );
        fault = LinkFault::CUT;
    }

    let only = selectors_of(&args.only, global);
    let fault = Fault::Links {
        from,
        to,
        fault,
        only,
        one_way,
    };
    let request = FaultRequest {
        seed: args.seed,
        ..request(fault, "link")
    };
    inject(request, None, &args.duration, global).await
}

/// Add latency or packet loss between clients and nodes
///
/// Traffic between nodes and the `status` command are not affected. If a request is dropped, the client times out. If
/// the response to a write is dropped, the outcome of the write is unknown to the client.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster client leader --delay 200ms
  cluster client node-2 --loss 20% --for 30s
  cluster client leader --cut               it stays leader, but clients cannot reach it")]
pub(crate) struct Client {
    #[command(flatten)]
    nodes: NodeArgs,
    #[command(flatten)]
    link_fault: LinkFaultArgs,
    /// Drop all requests and responses
    #[arg(long)]
    cut: bool,
    /// Reset all connections and refuse new ones (for `up --server`)
    #[arg(long)]
    outage: bool,
    #[command(flatten)]
    duration: DurationArgs,
}

pub(crate) async fn client(args: &Client, global: &GlobalArgs) -> Result<(), CliError> {
    let fault = LinkFault {
        cut: args.cut || args.outage,
        outage: args.outage,
        ..args.link_fault.fault()
    };
    if fault == LinkFault::default() {
        return Err(
            CliError::usage("no fault given").hint("use --delay, --jitter, --loss or --cut")
        );
    }
    let nodes = args.nodes.targets()?;
    inject(
        request(Fault::Client { nodes, fault }, "client"),
        None,
        &args.duration,
        global,
    )
    .await
}

#[derive(Args)]
struct LinkFaultArgs {
    /// Latency to add to each message
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    delay: Option<Duration>,
    /// Maximum random latency to add to each message
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    jitter: Option<Duration>,
    /// Percentage of messages to drop (packet loss)
    #[arg(long, value_name = "PERCENT", value_parser = chance)]
    loss: Option<Permille>,
    /// Probability that the message after a dropped one is also dropped, to simulate burst loss
    #[arg(long, value_name = "PERCENT", value_parser = chance, requires = "loss")]
    burst: Option<Permille>,
}

impl LinkFaultArgs {
    fn fault(&self) -> LinkFault {
        LinkFault {
            delay: self.delay.unwrap_or_default(),
            jitter: self.jitter.unwrap_or_default(),
            loss: self.loss.unwrap_or_default(),
            burst: self.burst.unwrap_or_default(),
            ..LinkFault::default()
        }
    }
}

/// Parses a percentage of at least 0.1%, such as `10%` or `0.5%`.
fn chance(text: &str) -> Result<Permille, String> {
    match percent(text)? {
        percent if percent < 0.1 => Err("it must be at least 0.1%".to_owned()),
        percent => Ok((percent * 10.0).round() as Permille),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chance_is_a_percentage() {
        assert_eq!(chance("10%"), Ok(100));
        assert_eq!(chance("0.5 %"), Ok(5));
        for wrong in ["101%", "-1%", "0%", "much", "NaN%", "101"] {
            assert!(chance(wrong).is_err(), "{wrong}");
        }
    }
}
