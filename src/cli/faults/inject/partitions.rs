//! The commands that cut links between nodes: `partition`, `isolate` and `cut`.

use clap::Args;
use clap_complete::engine::ArgValueCandidates;

use crate::cli::faults::inject::args::{DurationArgs, NodeArgs, parse_names};
use crate::cli::faults::inject::{inject, request};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::{CliError, GlobalArgs, candidates};
use crate::model::faults::target::Target;
use crate::model::faults::{Direction, Fault, LinkFault};

/// Partition the nodes into groups that cannot reach each other
///
/// Separate groups with a slash, and nodes within a group with commas. Unlisted nodes, including any added later, form
/// an additional group. Without a slash, the listed nodes are therefore partitioned from all others. You can use roles
/// instead of names: leader, follower, minority, majority, random. Clients can still reach all nodes.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster partition node-1,node-2 / node-3,node-4,node-5
  cluster partition minority --for 10s      the other nodes form the second group
  cluster partition --isolate-leader --wait
  cluster partition --bridge node-3         two halves, connected only by node-3
  cluster partition leader / follower --one-way")]
pub(crate) struct Partition {
    /// Groups of nodes, written as A,B / C,D
    #[arg(value_name = "GROUP", add = ArgValueCandidates::new(candidates::any_nodes))]
    #[arg(required_unless_present_any = ["random", "isolate_leader", "bridge", "ring"])]
    groups: Vec<String>,
    /// Drop only messages from each group to the groups listed after it
    #[arg(long, conflicts_with_all = ["bridge", "ring"])]
    one_way: bool,
    /// Split the nodes into two random halves
    #[arg(long, group = "shape", conflicts_with = "groups")]
    random: bool,
    /// Isolate the leader from all other nodes
    #[arg(long, group = "shape", conflicts_with = "groups")]
    isolate_leader: bool,
    /// Split the nodes into two halves that are connected only through this node
    #[arg(long, value_name = "NODE", group = "shape", conflicts_with = "groups")]
    bridge: Option<Target>,
    /// Partition the network so that each node reaches a different majority of the nodes
    #[arg(long, group = "shape", conflicts_with = "groups")]
    ring: bool,
    #[command(flatten)]
    duration: DurationArgs,
}

impl Partition {
    fn fault(&self) -> Result<Fault, CliError> {
        let one_way = self.one_way;
        if self.random {
            return Ok(Fault::Split { one_way });
        }
        if self.isolate_leader {
            let nodes = vec![Target::Leader];
            let direction = if one_way {
                Direction::Out
            } else {
                Direction::Both
            };
            return Ok(Fault::Isolate { nodes, direction });
        }
        if self.ring {
            return Ok(Fault::Ring);
        }
        if let Some(node) = self.bridge.clone() {
            return Ok(Fault::Bridge { node: Some(node) });
        }

        let text = self.groups.join(",");
        let groups: Vec<Vec<Target>> = text
            .split('/')
            .map(parse_names)
            .collect::<Result<_, CliError>>()?;
        if groups.iter().any(Vec::is_empty) {
            let example = CommandLine::new("partition").args("node-1,node-2 / node-3");
            return Err(CliError::usage("a group is empty").suggest("write groups as in", example));
        }
        Ok(Fault::Partition { groups, one_way })
    }

    /// Several names without a slash form one group. The user may have wanted to separate them, so a note says how.
    fn note(&self, global: &GlobalArgs) -> Option<String> {
        let text = self.groups.join(",");
        let names: Vec<&str> = text.split(',').map(str::trim).collect();
        let is_one_group = names.len() > 1 && !text.contains('/');
        is_one_group.then(|| {
            let words = names.iter().flat_map(|name| ["/", name]).skip(1);
            format!(
                "{} are one group, against the rest; to separate them from each other: {}",
                names.join(" and "),
                CommandLine::for_cluster(global, "partition").operands(words)
            )
        })
    }
}

pub(crate) async fn partition(args: &Partition, global: &GlobalArgs) -> Result<(), CliError> {
    let fault = args.fault()?;
    let note = args.note(global);

    inject(request(fault, "partition"), note, &args.duration, global).await
}

/// Isolate nodes from all other nodes
///
/// The nodes are also isolated from each other. Clients can still reach them.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster isolate leader --wait
  cluster isolate node-1 node-2 --for 5s
  cluster isolate leader --deaf             the leader can send messages, but receives none")]
pub(crate) struct Isolate {
    #[command(flatten)]
    nodes: NodeArgs,
    /// Drop only outgoing messages
    #[arg(long, conflicts_with = "deaf")]
    mute: bool,
    /// Drop only incoming messages
    #[arg(long)]
    deaf: bool,
    #[command(flatten)]
    duration: DurationArgs,
}

pub(crate) async fn isolate(args: &Isolate, global: &GlobalArgs) -> Result<(), CliError> {
    let direction = match (args.mute, args.deaf) {
        (true, _) => Direction::Out,
        (false, true) => Direction::In,
        (false, false) => Direction::Both,
    };
    let nodes = args.nodes.targets()?;
    let fault = Fault::Isolate { nodes, direction };
    inject(request(fault, "isolate"), None, &args.duration, global).await
}

/// Cut the link between two nodes
///
/// If A and B are comma-separated lists, every node in A is disconnected from every node in B.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster cut node-1 node-2
  cluster cut leader node-3 --one-way       drops messages from the leader to node-3
  cluster cut node-1 node-2,node-3 --for 5s")]
pub(crate) struct Cut {
    /// A node, a comma-separated list of nodes, or a role
    #[arg(value_name = "A", add = ArgValueCandidates::new(candidates::any_nodes))]
    from: String,
    /// The other end of the link, in the same format as A
    #[arg(value_name = "B", add = ArgValueCandidates::new(candidates::any_nodes))]
    to: String,
    /// Drop only messages from A to B
    #[arg(long)]
    one_way: bool,
    #[command(flatten)]
    duration: DurationArgs,
}

pub(crate) async fn cut(args: &Cut, global: &GlobalArgs) -> Result<(), CliError> {
    let (from, to) = (parse_names(&args.from)?, parse_names(&args.to)?);
    let fault = Fault::links(from, to, LinkFault::CUT, args.one_way);
    inject(request(fault, "cut"), None, &args.duration, global).await
}
