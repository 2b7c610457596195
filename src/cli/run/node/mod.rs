//! `node`: runs a single node in its own process, configured as in the course chapter's compose file.

mod peer_list;
mod startup;

use std::net::IpAddr;
use std::path::PathBuf;

use clap::Args;

use crate::base::error_code::ErrorCode;
use crate::base::event::Event;
use crate::base::text::format_count;
use crate::base::types::{Config, DiskId, Election, Mode, NodeId};
use crate::cli::run::node::peer_list::PeerList;
use crate::cli::run::node::startup::Started;
use crate::cli::shared::access_args::AccessArgs;
use crate::cli::shared::args::{Timing, bytes};
use crate::cli::shared::boot_errors::disk_failure;
use crate::cli::shared::mode_args::ProtocolArgs;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::up_args::host;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::front::views::lines::EventFormatter;
use crate::hosts::cluster::events::EventLog;
use crate::replica::disk::files::{self, FileDisk};
use crate::replica::disk::io::Io;
use crate::replica::disk::memory::MemoryDisk;
use crate::replica::disk::meta::{self, FORMAT, Meta};
use crate::replica::disk::{Disk, DiskError};

/// Run a single node in its own process
///
/// The node reads the environment variables NODE_ID, PORT and PEERS, as in the course chapter. Several such nodes form
/// a cluster like one started by `up`. Without --data-dir, data is kept in memory and is lost when the node stops.
#[derive(Args)]
#[command(after_help = "Examples:
  NODE_ID=node-1 PORT=4001 PEERS=http://127.0.0.1:4002,http://127.0.0.1:4003 cluster node
  cluster node --id node-2 --port 4002 --peers http://127.0.0.1:4001,http://127.0.0.1:4003
  cluster status --peers http://127.0.0.1:4001,http://127.0.0.1:4002")]
pub(crate) struct Node {
    /// Unique name of this node
    #[arg(long, value_name = "NAME", env = "NODE_ID", default_value = "node-1")]
    id: NodeId,
    /// Port to listen on
    #[arg(long, env = "PORT", default_value_t = 4000)]
    port: u16,
    /// Comma-separated URLs of the other nodes; use NAME=URL if a node's name is known
    ///
    /// If the list includes this node's own URL through a forwarded port, write that entry as NAME=URL.
    #[arg(long, value_name = "URL,…", env = "PEERS", value_delimiter = ',')]
    peers: Vec<String>,
    /// Names of the nodes in --peers, in the same order
    #[arg(long, value_name = "NAME,…", env = "PEER_IDS", value_delimiter = ',')]
    peer_ids: Vec<String>,
    /// Address to listen on; use 0.0.0.0 if peers run on other machines or in containers
    #[arg(long, value_name = "ADDRESS", env = "CLUSTER_HOST", default_value = "127.0.0.1", value_parser = host)]
    host: IpAddr,
    #[command(flatten)]
    access: AccessArgs,
    /// Store data under this directory, in a subdirectory named after the node [default: in memory]
    #[arg(long, value_name = "DIR", value_hint = clap::ValueHint::DirPath)]
    data_dir: Option<PathBuf>,
    /// Declare that the node lost its disk or was restored from a backup; use for a single start only
    ///
    /// With --raft, the node catches up with the other nodes before it votes.
    #[arg(long)]
    lost_disk: bool,
    /// Allow this node to vote after a majority of nodes lost their disks; writes stored only on those disks are
    /// permanently lost
    #[arg(long, conflicts_with = "lost_disk")]
    bootstrap: bool,
    #[command(flatten)]
    rules: ProtocolArgs,
    #[command(flatten)]
    timing: Timing,
    /// Maximum size of a value
    #[arg(long, value_name = "SIZE", default_value = "1MiB", value_parser = bytes)]
    max_value: usize,
}

impl Node {
    /// Returns the peers, as `NAME=URL` where `--peer-ids` has their names.
    fn named_peers(&self) -> Result<Vec<String>, CliError> {
        if self.peer_ids.len() != self.peers.len() {
            self.report_unused_ids()?;
            return Ok(self.peers.clone());
        }

        let named = |(id, peer): (&String, &String)| {
            if id.is_empty() || peer.contains('=') {
                peer.clone()
            } else {
                format!("{}={}", id.trim(), peer.trim())
            }
        };
        Ok(self.peer_ids.iter().zip(&self.peers).map(named).collect())
    }

    /// Refuses names that do not fit the peers. The variable only gets a warning: `up --exec` always sets it, and the
    /// command may bring its own `--peers`.
    fn report_unused_ids(&self) -> Result<(), CliError> {
        if self.peer_ids.is_empty() {
            return Ok(());
        }

        let names = format_count(self.peer_ids.len(), "name", "names");
        let peers = format_count(self.peers.len(), "peer", "peers");
        if std::env::var("PEER_IDS").is_ok_and(|ids| ids == self.peer_ids.join(",")) {
            out::warn(&format!(
                "warning: PEER_IDS has {names} for {peers}, so it is not used"
            ));
            return Ok(());
        }

        let message = format!("--peer-ids has {names} for {peers}");
        Err(CliError::usage(message).hint("give one name for each URL in --peers"))
    }

    /// Returns the mode in which the node's disk was last used.
    fn last_mode(&self) -> Result<Option<Mode>, CliError> {
        let Some(directory) = &self.data_dir else {
            return Ok(None);
        };
        let meta = meta::read_meta(&directory.join(self.id.as_str()));
        let meta = meta.map_err(unreadable)?;
        Ok(meta.and_then(|meta| meta.mode.parse().ok()))
    }

    /// Opens the node's disk. It has a directory of its own, so that several nodes can share `--data-dir`.
    fn disk(
        &self,
        config: &Config,
        peers: &PeerList,
        disk_id: DiskId,
    ) -> Result<Box<dyn Disk>, CliError> {
        // With an empty disk, this process cannot know whether the cluster is new or the node has lost its data. In
        // `lowest-id` and `bully`, such a node gives precedence to nodes with data. A raft node must vote, or a new
        // cluster would never elect a leader; so the user has to say that a disk was lost, unless the file beside its
        // directory shows it.
        let is_raft = config.mode.election == Election::Raft;
        let had_disk = |directory: &PathBuf| {
            let directory = directory.join(self.id.as_str());
            !directory.join("meta.json").exists() && files::last_synced_entry(&directory).is_some()
        };
        let is_lost = self.lost_disk || self.data_dir.as_ref().is_some_and(had_disk);
        let is_behind = (is_lost || !is_raft) && config.members.iter().count() > 1;
        let Some(directory) = &self.data_dir else {
            let mut memory = MemoryDisk::new(disk_id);
            memory.wipe(disk_id, is_behind).map_err(unreadable)?;
            return Ok(Box::new(memory));
        };
        let directory = directory.join(self.id.as_str());
        let members: Vec<NodeId> = config.members.iter().cloned().collect();
        let found = meta::read_meta(&directory).map_err(unreadable)?;
        if let Some(meta) = found
            && contradicts_members(&meta.members, &members)
            && !peers.is_spelled_as(&meta.members)
        {
            let known: Vec<&str> = meta.members.iter().map(NodeId::as_str).collect();
            return Err(CliError::new(
                ErrorCode::OtherMembers,
                format!(
                    "{} belongs to a cluster of {}, but --peers names other nodes",
                    directory.display(),
                    known.join(", ")
                ),
            )
            .hint(
                "start the node with the PEERS that it had; \
                use a new --data-dir only if all nodes of a new cluster get one",
            ));
        }
        let meta = Meta {
            format: FORMAT,
            id: self.id.clone(),
            members,
            disk_id,
            mode: config.mode.to_string(),
            recovering: is_behind,
            cluster: None,
            has_all_voters: false,
            wiping: false,
        };
        let files = FileDisk::open(&directory, meta, Io::default());
        Ok(Box::new(files.map_err(unreadable)?))
    }
}

/// Explains why the node's disk cannot be used. The disk was not changed. The other nodes may still have the data.
fn unreadable(error: DiskError) -> CliError {
    match error {
        DiskError::Damaged { .. } => CliError::new(ErrorCode::Damaged, error.to_string()).hint(
            "nothing was changed; if other nodes have the data, move this node's directory to \
            another place and start the node with --lost-disk: it catches up from them",
        ),
        DiskError::OldCopy { .. } => CliError::new(ErrorCode::OldCopy, error.to_string()).hint(
            "nothing was changed; put the newer directory back; \
            or move this one to another place and start the node with --lost-disk: \
            it catches up from the other nodes",
        ),
        _ => disk_failure(&error),
    }
}

/// Returns whether two lists of members must name different nodes. An id can be a URL, and then it may stand for any
/// name: in this case only the lengths are compared.
fn contradicts_members(known: &[NodeId], given: &[NodeId]) -> bool {
    let unnamed = |ids: &[NodeId]| ids.iter().any(NodeId::is_address);
    let same = || known.iter().all(|id| given.contains(id));
    known.len() != given.len() || (!unnamed(known) && !unnamed(given) && !same())
}

pub(crate) async fn run(node: &Node, global: &GlobalArgs) -> Result<(), CliError> {
    let mut shutdown = ShutdownSignal::new()?;
    if shutdown.is_received() {
        return Ok(());
    }

    let Started {
        mut running,
        events,
        address,
        members,
        is_recovering,
        may_be_new,
    } = startup::start(node, global).await?;
    let crash = running.crash();

    let url = format!("http://{address}");
    events.add(Some(node.id.clone()), Event::Listening { url });
    running.start(false).await;
    if node.bootstrap && is_recovering {
        running.force_voter(members.clone()).await;
    }

    let force_voter = || running.force_voter(members.clone());
    let shown = tokio::select! {
        shown = show(node, global, &events, may_be_new, &mut shutdown, force_voter) => shown,
        Some(why) = crash => Err(CliError::new(
            ErrorCode::Crashed,
            format!("{} crashed because of a bug in this program: {why}", node.id),
        )
        .hint("to restart the node, type the same command again")),
    };

    shutdown.exit_on_next_signal();
    running.kill().await;
    shown
}

/// Prints events until the process must end. `force_voter` makes the node vote, if it learns only now that it lost its
/// disk. `may_be_new`: nothing shows that the node ever had a disk, even if it is recovering.
async fn show<F: Future<Output = bool>>(
    node: &Node,
    global: &GlobalArgs,
    events: &EventLog,
    may_be_new: bool,
    shutdown: &mut ShutdownSignal,
    force_voter: impl Fn() -> F,
) -> Result<(), CliError> {
    const PAGE: usize = 1000;
    let mut lines = EventFormatter::new(node.timing.lang, node.timing.course);
    let mut seq = 0;
    loop {
        for record in events.after(seq, PAGE) {
            seq = record.seq;
            if node.bootstrap && record.event == Event::Wiped {
                force_voter().await;
            }
            let ends_recovery = matches!(record.event, Event::VotingRestored { .. });
            match lines.format(&record) {
                _ if global.json => out::print_json(&record)?,
                // Its line speaks of a lost disk.
                _ if ends_recovery && may_be_new => {}
                Some(line) => out::print(&line)?,
                None => {}
            }
        }
        tokio::select! {
            () = events.wait_after(seq) => {}
            () = shutdown.wait() => return Ok(()),
            () = out::stdout_closed() => return Ok(()),
        }
    }
}
