//! The commands for the hardware of a node: `skew` for its clock, and `disk`.

use std::time::Duration;

use clap::Args;

use crate::cli::faults::inject::args::{DurationArgs, NodeArgs};
use crate::cli::faults::inject::inject;
use crate::cli::faults::inject::request;
use crate::cli::shared::args::duration;
use crate::cli::shared::{CliError, GlobalArgs};
use crate::model::faults::Fault;

/// Inject clock skew: make clocks run fast or slow, or jump ahead
///
/// Node clocks are monotonic, so a jump cannot be undone.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster skew node-2 --rate 1.2
  cluster skew follower --rate 3 --for 10s
  cluster skew leader --jump 3s")]
pub(crate) struct Skew {
    #[command(flatten)]
    nodes: NodeArgs,
    /// Clock rate: 1.2 runs 20% fast, and 0.5 runs at half speed
    #[arg(long, value_name = "TIMES", value_parser = clock_rate, required_unless_present = "jump")]
    rate: Option<u32>,
    /// Move the clocks forward once by this duration
    #[arg(long, value_name = "DURATION", value_parser = duration, conflicts_with_all = ["rate", "time"])]
    jump: Option<Duration>,
    #[command(flatten)]
    duration: DurationArgs,
}

/// Parses the speed of a clock. The result is in millionths of the right speed.
fn clock_rate(text: &str) -> Result<u32, String> {
    match text.parse::<f64>() {
        Ok(1.0) => Err(
            "1 is the right speed; to restore it, heal that fault by its name; see: cluster faults"
                .to_owned(),
        ),
        Ok(rate) if (0.001..=1000.0).contains(&rate) => Ok((rate * 1e6).round() as u32),
        Ok(_) => Err("it must be between 0.001 and 1000".to_owned()),
        Err(_) => Err("write it as 1.2 or 0.5".to_owned()),
    }
}

pub(crate) async fn skew(args: &Skew, global: &GlobalArgs) -> Result<(), CliError> {
    let nodes = args.nodes.targets()?;
    let fault = match (args.rate, args.jump) {
        (Some(rate_ppm), _) => Fault::ClockSkew { nodes, rate_ppm },
        (None, by) => Fault::ClockJump {
            nodes,
            by: by.unwrap_or_default(),
        },
    };
    inject(request(fault, "skew"), None, &args.duration, global).await
}

/// Simulate slow, full or failing disks
///
/// When a disk fails, the node does not acknowledge the write and stops participating in the cluster until the disk
/// recovers. It retries after one second, then at increasing intervals, and immediately when the fault is healed.
///
/// --corrupt-tail kills the node during a write. `revive` then truncates the corrupt tail of its write-ahead log.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster disk leader --slow 50ms
  cluster disk node-2 --full --for 10s
  cluster disk follower --fail-fsync
  cluster disk node-3 --corrupt-tail && cluster revive node-3 --wait")]
pub(crate) struct Disk {
    #[command(flatten)]
    nodes: NodeArgs,
    /// Latency to add to each synced write
    #[arg(long, value_name = "DURATION", value_parser = duration, group = "disk_fault")]
    slow: Option<Duration>,
    /// Fail writes as if the disk were full
    #[arg(long, group = "disk_fault")]
    full: bool,
    /// Fail the next fsync only
    #[arg(long, group = "disk_fault")]
    fail_fsync: bool,
    /// Kill the nodes while they append to the write-ahead log (requires `up --data-dir`)
    #[arg(long, group = "disk_fault", conflicts_with = "time")]
    corrupt_tail: bool,
    #[command(flatten)]
    duration: DurationArgs,
}

pub(crate) async fn disk(args: &Disk, global: &GlobalArgs) -> Result<(), CliError> {
    let nodes = args.nodes.targets()?;
    let fault = match (args.slow, args.full, args.fail_fsync, args.corrupt_tail) {
        (Some(by), ..) => Fault::SlowDisk { nodes, by },
        (None, true, ..) => Fault::FullDisk { nodes },
        (None, false, true, _) => Fault::FailSync { nodes },
        (None, false, false, true) => Fault::CorruptTail { nodes },
        (None, false, false, false) => {
            return Err(CliError::usage("no fault given")
                .hint("use --slow 50ms, --full, --fail-fsync or --corrupt-tail"));
        }
    };
    inject(request(fault, "disk"), None, &args.duration, global).await
}
