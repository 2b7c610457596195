//! Reads from a Dockerfile what its image would run, and where the files of the image come from.
//!
//! `syntax` splits the text into instructions. The `builder` applies them one after the other, and makes an [`Image`]
//! for each stage. `values` removes the quotes from their arguments, and fills in the variables. `mode` reads
//! the value of `--chmod`, and `healthcheck` the arguments of `HEALTHCHECK`.
//!
//! An [`Image`] describes its files in two ways. A build in namespaces performs its `steps`. Without such a build,
//! `copies` finds each file in the user's project, and `build_lines` says which commands the user must run there.

mod build_lines;
mod builder;
mod copies;
mod healthcheck;
pub(super) mod mode;
pub(super) mod steps;
mod syntax;
mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use super::Env;
use super::healthcheck::DeclaredCheck;
use super::service::Build;
use builder::Builder;
use mode::Mode;
use steps::Step;

const MAX_INSTRUCTIONS: usize = 500;
/// The usual images have these directories of programs, in this order in `PATH`.
pub(super) const BIN_DIRECTORIES: [&str; 6] = [
    "/usr/local/sbin",
    "/usr/local/bin",
    "/usr/sbin",
    "/usr/bin",
    "/sbin",
    "/bin",
];

pub(super) struct Dockerfile {
    pub(super) stages: Vec<Image>,
    /// The position of the stage that `build` selects.
    pub(super) chosen: usize,
}

impl Dockerfile {
    pub(super) fn image(&self) -> &Image {
        &self.stages[self.chosen]
    }

    /// Whether the image needs a `RUN`, of its own stage or of another.
    pub(super) fn has_runs(&self) -> bool {
        !self.image().runs.is_empty()
    }
}

/// One stage of a build.
#[derive(Clone, Default)]
pub(super) struct Image {
    pub(super) entrypoint: Vec<String>,
    pub(super) command: Vec<String>,
    pub(super) env: Env,
    pub(super) workdir: PathBuf,
    pub(super) copies: Vec<Copied>,
    pub(super) exposed: Vec<u16>,
    pub(super) volumes: Vec<PathBuf>,
    pub(super) steps: Vec<Step>,
    /// The commands that no build line stands for.
    pub(super) left_out: Vec<String>,
    /// The sources of `COPY` for which the build lines make nothing that we know.
    pub(super) unknown_sources: BTreeSet<String>,
    /// The build lines of this stage and of those that it uses, by the number of their `RUN` line.
    pub(super) runs: BTreeMap<usize, Vec<String>>,
    /// What `COPY` takes from another stage, where no command that we know has put it.
    unknown_results: Vec<PathBuf>,
    /// What `RUN mkdir` makes.
    pub(super) directories: Vec<PathBuf>,
    /// Whether a build line changes this stage itself.
    pub(super) has_own_runs: bool,
    pub(super) ignored: BTreeSet<String>,
    pub(super) stop_signal: Option<String>,
    pub(super) healthcheck: DeclaredCheck,
    /// The home directory of its `USER`, unless that is root. Only one user exists, but programs look for this folder.
    pub(super) home: Option<String>,
    /// The image that the first `FROM` of this stage names.
    pub(super) base: String,
    /// The name after `AS`.
    name: String,
    /// The index of this stage in [`Dockerfile::stages`].
    position: usize,
    pub(super) args: Env,
    pub(super) shell: Vec<String>,
    /// Whether this stage itself has a `CMD`. `ENTRYPOINT` removes only an inherited one.
    has_own_command: bool,
}

/// One source of a `COPY`.
#[derive(Clone)]
pub(super) struct Copied {
    /// A path or a pattern on this machine.
    pub(super) origin: PathBuf,
    pub(super) target: PathBuf,
    pub(super) is_from_context: bool,
    /// A build line names it, and may or may not make it.
    pub(super) is_result: bool,
    /// The `--chmod` of each `COPY` on its way through the stages, the first one first.
    pub(super) modes: Vec<Mode>,
    /// The base image or a `WORKDIR` has made a directory at `target` before.
    pub(super) has_old_directory: bool,
    is_into_directory: bool,
}

impl Copied {
    pub(super) fn of_result(origin: PathBuf, target: PathBuf) -> Copied {
        Copied {
            origin,
            target,
            is_from_context: false,
            is_result: true,
            modes: Vec::new(),
            has_old_directory: false,
            is_into_directory: false,
        }
    }

    /// Returns where the image has `origin`, which matches this source.
    pub(super) fn place(&self, origin: &Path, has_directory: bool) -> PathBuf {
        if !origin.is_dir() && (self.is_into_directory || has_directory) {
            return self.target.join(origin.file_name().unwrap_or_default());
        }
        self.target.clone()
    }
}

impl Image {
    pub(super) fn build_lines(&self) -> Vec<String> {
        let mut lines = Vec::from_iter(self.runs.values().flatten().cloned());
        lines.dedup();
        lines
    }

    /// Returns the paths that `COPY` or a build line fills with something of the project, even if that is missing.
    pub(super) fn copy_targets(&self) -> Vec<PathBuf> {
        let copies = self.copies.iter();
        let places = copies.map(|copy| copy.place(&copy.origin, false));
        places.chain(self.unknown_results.clone()).collect()
    }
}

/// Returns the stage that `build` selects.
pub(super) fn image(build: &Build) -> Result<Image> {
    let mut dockerfile = read(build)?;
    Ok(dockerfile.stages.swap_remove(dockerfile.chosen))
}

pub(super) fn read(build: &Build) -> Result<Dockerfile> {
    let file = &build.shown_file;
    let escape = syntax::escape_character(&build.text);
    let instructions = syntax::instructions(&build.text, escape);
    if instructions.len() > MAX_INSTRUCTIONS {
        bail!("{file} has more than {MAX_INSTRUCTIONS} instructions");
    }

    let mut builder = Builder::new(build, escape);
    for instruction in instructions {
        builder
            .apply(&instruction)
            .with_context(|| format!("{file}, line {}", instruction.line))?;
    }
    builder.finish()
}

pub(super) fn is_in_bin(path: &Path) -> bool {
    BIN_DIRECTORIES
        .iter()
        .any(|directory| path.starts_with(directory))
}
