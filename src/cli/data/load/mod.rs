//! `load`: sends traffic while the user breaks the cluster, and prints a line each second.
//!
//! `trials/load` sends and counts. `observer` asks the cluster for its faults and its lost writes, and `report` has the
//! words.

mod losses;
mod observer;
mod report;

use std::time::Duration;

use clap::Args;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use self::observer::Observer;
use self::report::{Report, Summary};
use crate::base::error_code::ErrorCode;
use crate::base::task;
use crate::base::text::join;
use crate::cli::data::leader_finder::NodeAnswers;
use crate::cli::shared::args::duration;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::target::Peers;
use crate::cli::shared::{CliError, GlobalArgs, out, target};
use crate::model::wire::subject::Subject;
use crate::trials::load::tally::Counts;
use crate::trials::load::{Destination, Rate, Traffic};

const SECOND: Duration = Duration::from_secs(1);
const MOST_WRITES_PER_SECOND: u32 = 1_000_000;

/// For the standard streams, the runtime, the registry, the observer and the reads.
const OTHER_FILES: usize = 40;

/// How long the removal of the keys goes on without progress. Keys in a store of the user matter more.
const PATIENCE_WITH_OWN_STORE: Duration = Duration::from_secs(3);
const PATIENCE_WITH_OTHER_STORE: Duration = Duration::from_secs(10);

const QUOTA_WARNING: &str = "warning: etcd keeps a revision of each write until you compact it, so a long or fast load \
    can fill its quota; etcd then refuses the writes of all clients";

const FULL_STORE_WARNING: &str =
    "warning: `load` has stopped, because the database of etcd is full (alarm NOSPACE). \
    These commands free the space, and drop the history of all keys:
  etcdctl --endpoints URL endpoint status -w json     # shows the revision
  etcdctl --endpoints URL compact REVISION
  etcdctl --endpoints URL defrag --cluster
  etcdctl --endpoints URL alarm disarm";

/// Generate load and print statistics every second
///
/// Leave the command running while you inject faults from another terminal. It uses a few dedicated keys and does not
/// retry writes. It neither injects faults nor gives a verdict, so it exits with 0 even if operations fail. To load
/// keys from a file, use `cluster import`.
///
/// The command keeps running across `cluster stop` and `cluster start`, and never writes to another cluster. With
/// --json, it prints one object per second, followed by one with the field `summary`.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster load                         until Ctrl-C; meanwhile: cluster kill leader
  cluster load --rate 100 --for 30s
  cluster load --rate max --for 10s    a benchmark
  cluster load --json | jq .refused")]
pub(crate) struct Load {
    /// Writes per second, or max [default: 10]
    #[arg(long, value_name = "N", value_parser = rate)]
    rate: Option<Rate>,
    /// Number of concurrent clients, up to 256 [default: enough for the rate, or 32 with --rate max]
    ///
    /// If all clients are waiting for responses, further writes are skipped and reported as such.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    clients: Option<u16>,
    /// Duration of the run [default: until Ctrl-C]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    length: Option<Duration>,
    #[command(flatten)]
    pub(crate) peers: Peers,
}

fn rate(text: &str) -> Result<Rate, String> {
    if text == "max" {
        return Ok(Rate::Max);
    }

    let number = text.parse().ok();
    let number = number.filter(|it: &std::num::NonZeroU32| it.get() <= MOST_WRITES_PER_SECOND);
    let advice = || format!("write a whole number from 1 to {MOST_WRITES_PER_SECOND}, or max");
    number.map(Rate::PerSecond).ok_or_else(advice)
}

pub(crate) async fn run(args: &Load, global: &GlobalArgs) -> Result<(), CliError> {
    let rate = args.rate.unwrap_or(Rate::DEFAULT);

    let nodes = target::nodes(global, &args.peers).await?;
    let wanted = args.clients.map_or(rate.clients(), usize::from);
    let clients = clients_within_file_limit(wanted, nodes.len());

    let leader = NodeAnswers::query(&nodes, SECOND).await?.leader;
    let leader = leader.map(|(node, _)| node.id);

    let mut observer = Observer::connect(global, &args.peers).await?;
    let destination = Destination::new(nodes, observer.store(), observer.state());
    let stop = stop_at_signal()?;

    if observer.store().subject() == Subject::Attached {
        out::warn(QUOTA_WARNING);
    }

    let traffic = Traffic::start(destination, leader.as_ref(), rate, clients).await;
    let traffic = traffic.map_err(|error| CliError::system("cannot start a client", &error))?;

    let mut report = Report::new(rate, clients, observer.sees_all_losses(), global);
    let followed = follow(&traffic, &mut observer, &mut report, args.length, &stop).await;

    // The keys must go even if the output has failed.
    traffic.stop().await;
    if observer.has_gone_back().await {
        return Err(went_back());
    }
    remove_keys(&traffic, observer.is_own_store(), global).await;

    if traffic.is_store_full() {
        out::warn(FULL_STORE_WARNING);
    }
    report.print_summary(&followed?)
}

/// The restored run has none of our keys, and refuses our requests.
fn went_back() -> CliError {
    let message = "the cluster has gone back in time, which has discarded the writes of `load`";

    CliError::new(ErrorCode::Refused, message)
        .hint("to load the restored run, type the command again")
}

/// A connection that fails for lack of files would look like a refusal of the store.
fn clients_within_file_limit(wanted: usize, nodes: usize) -> usize {
    // Each client may keep a connection to each node, and so may the search for the leader.
    let needed = (OTHER_FILES + (wanted + 1) * nodes) as u64;
    let limit = rlimit::increase_nofile_limit(needed).unwrap_or(needed);
    if limit >= needed {
        return wanted;
    }

    let for_each_node = (limit as usize).saturating_sub(OTHER_FILES) / nodes.max(1);
    let clients = for_each_node.saturating_sub(1).max(1);
    out::warn(&format!(
        "warning: `load` may have only {limit} open files, so it uses {clients} of {wanted} clients; it needs: ulimit -n {needed}"
    ));
    clients
}

/// A second signal changes nothing, because the keys must still go. Each remaining step has a timeout.
fn stop_at_signal() -> Result<CancellationToken, CliError> {
    let mut shutdown = ShutdownSignal::new()?;
    let stop = CancellationToken::new();
    let cancelled = stop.clone();

    task::spawn(async move {
        if !shutdown.is_received() {
            shutdown.wait().await;
        }
        cancelled.cancel();
    });
    Ok(stop)
}

/// Prints a line each second, until `length` has passed or the user stops it.
async fn follow(
    traffic: &Traffic,
    observer: &mut Observer,
    report: &mut Report<'_>,
    length: Option<Duration>,
    stop: &CancellationToken,
) -> Result<Summary, CliError> {
    let began = Instant::now();
    let end = length.map(|length| began + length);
    let mut total = Counts::default();
    report.print_head(traffic.key_prefix())?;
    report.note_pace(traffic.pace());

    let elapsed = loop {
        // A second that has passed while the cluster did not answer gets no line of its own.
        let second = began.elapsed().as_secs() + 1;
        let tick = began + Duration::from_secs(second);
        let until = end.map_or(tick, |end| end.min(tick));

        let is_interrupted = stop.run_until_cancelled(sleep_until(until)).await.is_none();
        if observer.has_gone_back().await {
            return Err(went_back());
        }

        let is_last = is_interrupted || Some(until) == end || traffic.is_store_full();

        if is_last {
            traffic.stop().await;
        }
        let elapsed = began.elapsed();
        let counts = traffic.take_counts();
        total.add(&counts);

        let news = if is_last {
            observer.last_look(traffic).await
        } else {
            observer.look(traffic).await
        };
        report.print_second(second, &counts, &news)?;
        report.note_pace(traffic.pace());

        if is_last {
            break elapsed;
        }
    };

    let outage = traffic.longest_outage();
    Ok(Summary {
        elapsed,
        counts: total,
        losses: observer.losses().await,
        cause: outage.and_then(|outage| observer.fault_before(&outage)),
        outage,
    })
}

async fn remove_keys(traffic: &Traffic, is_own_store: bool, global: &GlobalArgs) {
    let _wait = out::note_wait(global, "the removal of the keys of `load`");

    let patience = if is_own_store {
        PATIENCE_WITH_OWN_STORE
    } else {
        PATIENCE_WITH_OTHER_STORE
    };
    let left = traffic.remove_keys(patience).await;
    let prefix = traffic.key_prefix();

    if !left.is_empty() {
        let keys = join(left.iter().map(|key| key.as_str()), ", ");
        let delete = CommandLine::for_cluster(global, "delete");
        out::warn(&format!(
            "warning: no node confirmed the removal of these keys, so they may remain: {keys}; to remove one: {delete} KEY"
        ));
    } else if !is_own_store {
        out::note(global, &format!("removed its keys {prefix}*"));
    }
}
