//! Describes one program of a user: a node, or a service beside the nodes, such as nginx.
//!
//! All programs have a name, files and settings. Their command and their variables depend on the network, and
//! [`Placement`] has a type for each kind.

use std::path::PathBuf;
use std::sync::Arc;

use super::causes::{self, LikelyCause};
use super::{BuildLines, Files, Isolation, Rewritten, ServiceSettings};
use crate::base::types::NodeId;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Program {
    pub(crate) id: NodeId,
    /// A second name that commands accept.
    pub(crate) alias: Option<String>,
    /// Where it starts. This is a path of the container, if the program has `files`.
    pub(crate) directory: PathBuf,
    /// A program of `--exec` has none, and runs among the user's own files.
    pub(crate) files: Option<Arc<Files>>,
    /// The port for clients, unless the cluster is to take free ports.
    pub(crate) published_port: Option<u16>,
    pub(crate) build_lines: BuildLines,
    /// The cluster begins as if this program were killed.
    pub(crate) starts_later: bool,
    pub(crate) settings: ServiceSettings,
    pub(crate) placement: Placement,
}

/// The kind of network in which a program runs, with its command for that network. All programs of a cluster have
/// the same kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Placement {
    /// It shares the network of the machine, so it gets other addresses and paths than its files name.
    Shared(Rewritten),
    /// It has a private network and its own root directory, so its command and its variables stay as they are.
    Private(Isolation),
}

impl Program {
    /// Returns `None` in a private network.
    pub(crate) fn rewritten(&self) -> Option<&Rewritten> {
        match &self.placement {
            Placement::Shared(rewritten) => Some(rewritten),
            Placement::Private(_) => None,
        }
    }

    /// Returns `None` in the shared network.
    pub(crate) fn isolation(&self) -> Option<&Isolation> {
        match &self.placement {
            Placement::Shared(_) => None,
            Placement::Private(isolation) => Some(isolation),
        }
    }

    /// Returns the parts of the command that are known before the start.
    pub(crate) fn literal_words(&self) -> Vec<&str> {
        match &self.placement {
            Placement::Shared(rewritten) => rewritten.literal_words(),
            Placement::Private(isolation) => isolation.command.iter().map(String::as_str).collect(),
        }
    }

    /// Returns what may explain a failed start with this `output`. This asks the installed interpreter for its version.
    pub(crate) fn likely_causes(&self, output: &str, has_ended: bool) -> Vec<LikelyCause> {
        let Some(files) = &self.files else {
            return Vec::new();
        };

        let words = self.literal_words();
        let mut found = Vec::new();
        found.extend(causes::windows_script(files, &self.directory, &words));

        // Only a private network lacks a route to the outside. A download may wait for it in silence.
        if self.isolation().is_some() && (!has_ended || causes::misses_host(output, None)) {
            found.extend(causes::download(&words));
        }
        found.extend(causes::of_machine(&files.base_image, output));

        if found.is_empty() {
            return causes::emptied_mounts(files, output);
        }
        found
    }
}
