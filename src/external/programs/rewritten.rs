//! The command and the variables of a program in the shared network.
//!
//! All programs share the ports and the files of one machine there. So `PEERS=http://node2:4000` must become a port on
//! loopback, and that port is known only at the start. A [`Text`] keeps such a value as a list of parts:
//! `[Literal("http://"), LinkTo(1)]`. A *position* is the index of a node in the list of all nodes.

use std::collections::BTreeMap;
use std::path::PathBuf;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Rewritten {
    /// The program and its arguments. No shell reads them.
    pub(crate) command: Vec<Text>,
    /// The start always replaces `PORT` and `DATA_DIR`. It adds `NODE_ID` and `PEER_IDS` if they are missing.
    pub(crate) env: BTreeMap<String, Text>,
    /// No other container has the port of this one, so the program may find itself in a list by its `PORT`.
    pub(crate) has_unique_port: bool,
    /// The ports of its container besides the one for clients.
    pub(crate) further_ports: BTreeMap<u16, PortUse>,
    pub(crate) fixed_paths: Vec<FixedPath>,
}

/// Whether another node connects to a further port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PortUse {
    /// A setting of another node names the port, so the start waits until it listens.
    ByPeers,
    Unknown,
}

/// A directory of the container that the code names. We cannot rewrite code, so all nodes would share that directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FixedPath {
    pub(crate) path: PathBuf,
    pub(crate) warning: String,
}

/// A text with parts that are known only when the node starts.
pub(crate) type Text = Vec<Part>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Part {
    Literal(String),
    OwnPort,
    DataDir,
    /// The directory of the node's files, which stands for the `/` of its container.
    Root,
    /// `127.0.0.1:PORT`, by which this node knows the node at that position.
    LinkTo(usize),
    /// The port of that address.
    PortOf(usize),
    /// The port by which all nodes reach a further port of the node at that position.
    FurtherPortOf(usize, u16),
    /// The port on which this node listens in place of a further one.
    OwnFurtherPort(u16),
    /// A port that refuses connections, for a service that does not run.
    ClosedPort,
}

impl Part {
    /// Returns the position of the node whose port for clients this part names.
    fn linked_node(&self) -> Option<usize> {
        match self {
            Part::LinkTo(position) | Part::PortOf(position) => Some(*position),
            _ => None,
        }
    }

    /// Whether another option of a shell command begins in this part.
    fn begins_option(&self) -> bool {
        matches!(self, Part::Literal(text) if text.contains(" -"))
    }
}

impl Rewritten {
    /// Whether a setting gives any of these nodes the address of another one. They must be in the order of their positions.
    pub(crate) fn has_links<'a>(nodes: impl IntoIterator<Item = &'a Rewritten>) -> bool {
        let nodes = Vec::from_iter(nodes);
        let knows_peer =
            |from: usize| (0..nodes.len()).any(|to| to != from && nodes[from].knows(to));
        (0..nodes.len()).any(knows_peer)
    }

    fn texts(&self) -> impl Iterator<Item = &Text> {
        self.command.iter().chain(self.env.values())
    }

    /// Returns the parts of the command and of all variables.
    pub(crate) fn parts(&self) -> impl Iterator<Item = &Part> {
        self.texts().flatten()
    }

    pub(super) fn literal_words(&self) -> Vec<&str> {
        let parts = self.command.iter().flatten();
        let literals = parts.filter_map(|part| match part {
            Part::Literal(text) => Some(text.as_str()),
            _ => None,
        });
        literals.collect()
    }

    /// Whether a setting gives this node the address on which the node at `position` serves its clients.
    pub(crate) fn reaches(&self, position: usize) -> bool {
        self.parts()
            .any(|part| part.linked_node() == Some(position))
    }

    /// Whether a setting gives this node any port of the node at `position`.
    pub(crate) fn knows(&self, position: usize) -> bool {
        let is_further_port =
            |part: &Part| matches!(part, Part::FurtherPortOf(to, _) if *to == position);
        self.reaches(position) || self.parts().any(is_further_port)
    }

    /// Whether a setting has the address of the node at `position` and no other one, as `SELF_URL` has.
    pub(crate) fn names_alone(&self, position: usize) -> bool {
        // The script of `sh -c` is one text with several settings.
        let mut settings = self
            .texts()
            .flat_map(|text| text.split(Part::begins_option));

        settings.any(|setting| {
            let linked_nodes = setting.iter().filter_map(Part::linked_node);
            linked_nodes.eq([position])
        })
    }
}
