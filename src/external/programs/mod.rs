//! Describes the programs that a user brings. `compose` makes such descriptions from a Compose file, and
//! `external/processes` runs them.
//!
//! A [`Program`] has [`Files`], [`ServiceSettings`] and a [`Placement`]. The placement holds the command for one kind of
//! network: [`Rewritten`] for the shared one, or [`Isolation`] for a private one.
//!
//! `files`, `copying` and `removal` copy the files of a program, and remove those copies. `snapshots` has
//! the dependencies that nodes share, and `outer_modules` leads Node.js to them. `tmpfs` empties a part of a copy.
//! `inherited` and `home` choose what a program gets of the user's shell and home.
//! `env_file` and `variables` read files of variables, for a Compose project and for `--env-file`.

mod build_lines;
pub(crate) mod causes;
mod copying;
pub(crate) mod env_file;
pub(crate) mod files;
pub(crate) mod home;
pub(crate) mod inherited;
mod isolation;
mod linked_tools;
pub(crate) mod links;
pub(crate) mod machine;
pub(crate) mod mounts;
mod origin;
pub(crate) mod outer_modules;
mod program;
pub(crate) mod removal;
mod rewritten;
mod settings;
pub(crate) mod signs;
mod snapshots;
mod tmpfs;
pub(crate) mod variables;

use crate::base::types::NodeId;

pub(crate) use build_lines::BuildLines;
pub(crate) use copying::{Copier, Scope, is_newer};
pub(crate) use files::{Entry, Files, OutputPath};
pub(crate) use isolation::{BorrowedVolume, Isolation};
pub(crate) use mounts::{Mount, Owner, RealMount, Source, Tmpfs};
pub(crate) use origin::{Origin, PYTHON_CACHE};
pub(crate) use program::{Placement, Program};
pub(crate) use removal::AnonymousVolumes;
pub(crate) use rewritten::{FixedPath, Part, PortUse, Rewritten, Text};
pub(crate) use settings::{Condition, Dependency, Healthcheck, Restart, ServiceSettings};

/// The nodes of a cluster that runs a user's programs.
#[derive(Debug, Clone)]
pub(crate) enum OwnPrograms {
    /// One shell command for any number of nodes.
    Exec(String),
    /// The nodes of a Compose file.
    Listed(Vec<Program>),
}

impl OwnPrograms {
    /// Returns the node at `position` of a cluster with `count` nodes.
    pub(crate) fn node(&self, position: usize, count: usize) -> Program {
        match self {
            OwnPrograms::Exec(command) => shell_node(command, position, count),
            OwnPrograms::Listed(nodes) => nodes[position].clone(),
        }
    }
}

fn shell_node(command: &str, position: usize, count: usize) -> Program {
    let literal = |text: &str| Part::Literal(text.to_owned());
    let others = (0..count).filter(|other| *other != position);
    let peer_urls: Vec<Text> = others
        .map(|other| vec![literal("http://"), Part::LinkTo(other)])
        .collect();

    let words = ["/bin/sh", "-c", command].map(|word| vec![literal(word)]);
    let rewritten = Rewritten {
        command: words.into(),
        env: [("PEERS".to_owned(), peer_urls.join(&literal(",")))].into(),
        ..Rewritten::default()
    };

    Program {
        id: NodeId::nth(position + 1),
        alias: None,
        directory: ".".into(),
        files: None,
        published_port: None,
        build_lines: BuildLines::default(),
        starts_later: false,
        settings: ServiceSettings::default(),
        placement: Placement::Shared(rewritten),
    }
}
