//! Describes a node that runs a user's own program: its command, its variables and its `files`.
//!
//! `compose` makes such descriptions from a Compose file, and `engines` runs them.

mod build_lines;
pub(super) mod causes;
mod copying;
pub(super) mod files;
pub(super) mod home;
mod isolation;
pub(super) mod machine;
pub(super) mod mounts;
mod removal;
mod settings;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use crate::base::types::NodeId;

pub(crate) use build_lines::BuildLines;
pub(crate) use files::{Entry, Files};
pub(crate) use isolation::{BorrowedVolume, Isolation};
pub(crate) use mounts::{Mount, Owner, RealMount, Source};
pub(crate) use removal::AnonymousVolumes;
pub(crate) use settings::{Condition, DEFAULT_STOP_GRACE, Dependency, Restart, ServiceSettings};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StudentNode {
    pub(crate) id: NodeId,
    /// A second name that commands accept.
    pub(crate) alias: Option<String>,
    /// The program and its arguments. No shell reads them.
    pub(crate) command: Vec<Text>,
    /// A path of the container, if the node has `files`.
    pub(crate) directory: PathBuf,
    pub(crate) files: Option<Arc<Files>>,
    /// `PORT` and `DATA_DIR` are always replaced. `NODE_ID` and `PEER_IDS` are added if they are missing.
    pub(crate) env: BTreeMap<String, Text>,
    /// The port for clients, unless the cluster is to take free ports.
    pub(crate) published_port: Option<u16>,
    /// No other container has the port of this one, so the program may find itself in a list by its `PORT`.
    pub(crate) has_unique_port: bool,
    /// The other ports of its container, each with whether a node connects to it.
    pub(crate) further_ports: BTreeMap<u16, bool>,
    /// Directories of its container that its code names, each with the warning about that.
    pub(crate) fixed_paths: Vec<(PathBuf, String)>,
    pub(crate) build_lines: BuildLines,
    /// The cluster begins as if this node were killed.
    pub(crate) starts_later: bool,
    pub(crate) settings: ServiceSettings,
    /// Present in a private network. Each text is then one literal, and the start adds none of the variables above.
    pub(crate) isolation: Option<Isolation>,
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

#[derive(Debug, Clone)]
pub(crate) enum Students {
    /// One shell command for any number of nodes.
    Exec(String),
    Listed(Vec<StudentNode>),
}

impl Students {
    pub(crate) fn node(&self, position: usize, count: usize) -> StudentNode {
        let command = match self {
            Students::Listed(nodes) => return nodes[position].clone(),
            Students::Exec(command) => command,
        };
        let literal = |text: &str| Part::Literal(text.to_owned());
        let others = (0..count).filter(|other| *other != position);
        let peers: Vec<Text> = others
            .map(|other| vec![literal("http://"), Part::LinkTo(other)])
            .collect();
        StudentNode {
            id: NodeId::nth(position + 1),
            alias: None,
            command: ["/bin/sh", "-c", command]
                .map(|word| vec![literal(word)])
                .into(),
            directory: ".".into(),
            env: [("PEERS".to_owned(), peers.join(&literal(",")))].into(),
            files: None,
            published_port: None,
            has_unique_port: false,
            further_ports: BTreeMap::new(),
            fixed_paths: Vec::new(),
            build_lines: BuildLines::default(),
            starts_later: false,
            settings: ServiceSettings::default(),
            isolation: None,
        }
    }
}

impl StudentNode {
    pub(crate) fn texts(&self) -> impl Iterator<Item = &Text> {
        self.command.iter().chain(self.env.values())
    }

    /// Returns what may explain a failed start. This asks the installed interpreter for its version.
    pub(crate) fn likely_causes(&self) -> Vec<causes::LikelyCause> {
        let Some(files) = &self.files else {
            return Vec::new();
        };

        let words = self.literal_words();
        let script = causes::windows_script(files, &self.directory, &words);
        let download = causes::download(&words).filter(|_| self.isolation.is_some());
        let interpreter = causes::other_interpreter(&files.base_image, causes::Age::Older);
        [script, download, interpreter]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Returns the parts of the command that are known before the start.
    pub(crate) fn literal_words(&self) -> Vec<&str> {
        let parts = self.command.iter().flatten();
        let literals = parts.filter_map(|part| match part {
            Part::Literal(text) => Some(text.as_str()),
            _ => None,
        });
        literals.collect()
    }

    /// Whether a setting gives this node the address of the one at `position`.
    pub(crate) fn reaches(&self, position: usize) -> bool {
        let mut parts = self.texts().flatten();
        parts.any(|part| matches!(part, Part::LinkTo(to) | Part::PortOf(to) if *to == position))
    }

    /// The same for any port of that node.
    pub(crate) fn knows(&self, position: usize) -> bool {
        let mut parts = self.texts().flatten();
        self.reaches(position)
            || parts.any(|part| matches!(part, Part::FurtherPortOf(to, _) if *to == position))
    }

    /// Whether a setting has the address of the node at `position` outside of a list of addresses.
    pub(crate) fn names_alone(&self, position: usize) -> bool {
        let separates = |part: &Part| matches!(part, Part::Literal(text) if text.contains(" -"));
        let mut settings = self.texts().flat_map(|text| text.split(separates));
        settings.any(|setting| {
            let mut links = setting.iter().filter(|part| matches!(part, Part::LinkTo(_) | Part::PortOf(_)));
            matches!((links.next(), links.next()), (Some(Part::LinkTo(to) | Part::PortOf(to)), None) if *to == position)
        })
    }
}
