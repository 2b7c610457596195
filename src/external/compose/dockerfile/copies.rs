//! Finds the files of the user's project that a `COPY` or an `ADD` brings into a stage.
//!
//! A source in the context is such a file already. A source in another stage is followed back through the copies of that
//! stage. So each [`Copied`] leads directly from this machine into the image:
//!
//! ```text
//! COPY server /src                   in stage 0:  server        ──▶ /src
//! COPY --from=0 /src/web /app/web    in stage 1:  server/web    ──▶ /app/web
//! ```

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use super::builder::Builder;
use super::mode::Mode;
use super::steps::{Action, Step, is_base_directory};
use super::syntax::{Instruction, split_flags};
use super::{BIN_DIRECTORIES, Copied, Image, is_in_bin};
use crate::external::compose::{paths, patterns};

/// Each stage can double the copies of the one before.
const MAX_COPIES: usize = 2000;
/// `ADD` unpacks these.
const ARCHIVES: [&str; 8] = [
    ".tar", ".tar.bz2", ".tar.gz", ".tar.xz", ".tar.zst", ".tbz2", ".tgz", ".txz",
];

/// Where one `COPY` puts all its sources.
struct Destination {
    target: PathBuf,
    is_into_directory: bool,
    has_old_directory: bool,
    mode: Option<Mode>,
}

impl Destination {
    fn new(written: &str, image: &Image, mode: Option<Mode>) -> Destination {
        let workdir = &image.workdir;
        let target = paths::join(workdir, written);
        let is_into_directory = written.ends_with(['/', '.'])
            || target == *workdir
            || BIN_DIRECTORIES.iter().any(|bin| target == Path::new(bin));

        let makes_target = |step: &Step| matches!(&step.action, Action::Workdir(path) if path.starts_with(&target));
        let has_old_directory = target.parent().is_none()
            || is_base_directory(&target)
            || image.steps.iter().any(makes_target);

        Destination {
            has_old_directory,
            target,
            is_into_directory,
            mode,
        }
    }

    fn copy_of(&self, origin: PathBuf) -> Copied {
        Copied {
            origin,
            target: self.target.clone(),
            is_from_context: false,
            is_result: false,
            has_old_directory: self.has_old_directory,
            modes: Vec::from_iter(self.mode.clone()),
            is_into_directory: self.is_into_directory,
        }
    }
}

impl Builder<'_> {
    pub(super) fn add_copies(&mut self, instruction: &Instruction) -> Result<()> {
        let (flags, text) = split_flags(&instruction.text);
        check_supported(&flags, text)?;

        let stage = self.source_stage(&flags)?;
        let mut sources = self.words(text)?;
        let target = sources.pop().context("write COPY SOURCE TARGET")?;
        let mode = self.mode(&flags)?;
        let destination = Destination::new(&target, &self.image, mode);

        for source in &sources {
            match &stage {
                Some(stage) => self.copy_from_stage(stage, source, &destination),
                None if source.contains("://") => {
                    self.image.unknown_sources.insert(source.clone());
                }
                None if instruction.keyword == "ADD" && is_archive(source) => bail!(
                    "only Docker unpacks {source}; unpack it in the project, and COPY its files"
                ),
                None => self.copy_from_context(source, &destination),
            }

            if self.image.copies.len() > MAX_COPIES {
                bail!("the image is made of more than {MAX_COPIES} copies");
            }
        }

        if let Some(stage) = stage {
            self.image.inherit_build_lines(stage);
        }
        Ok(())
    }

    /// An empty value, as that of an `ARG` without a default, asks for no mode.
    pub(super) fn mode(&mut self, flags: &[&str]) -> Result<Option<Mode>> {
        let written = flags.iter().find_map(|flag| flag.strip_prefix("--chmod="));
        let text = self.value(written.unwrap_or_default())?;
        if text.is_empty() {
            return Ok(None);
        }
        Mode::parse(&text).map(Some)
    }

    /// Returns the stage that `--from` names. We know no files of another image, so that counts as an empty stage.
    fn source_stage(&mut self, flags: &[&str]) -> Result<Option<Image>> {
        let Some(name) = flags.iter().find_map(|flag| flag.strip_prefix("--from=")) else {
            return Ok(None);
        };

        let name = self.value(name)?;
        Ok(Some(self.stage(&name).unwrap_or_default()))
    }

    fn copy_from_context(&mut self, source: &str, destination: &Destination) {
        let origin = paths::in_context(&self.build.context, source);
        self.image.copies.push(Copied {
            is_from_context: true,
            ..destination.copy_of(origin)
        });
    }

    fn copy_from_stage(&mut self, stage: &Image, source: &str, destination: &Destination) {
        let path = paths::join("/", source);
        let copies = stage.copies_of(&path, &self.build.context, destination);
        if !copies.is_empty() {
            self.image.copies.extend(copies);
            return;
        }

        self.image.unknown_sources.insert(source.to_owned());
        if stage.may_build(&path) {
            let place = destination.copy_of(PathBuf::new()).place(&path, false);
            self.image.unknown_results.push(place);
        }
    }
}

fn check_supported(flags: &[&str], text: &str) -> Result<()> {
    for flag in flags {
        if flag.starts_with("--parents") || flag.starts_with("--exclude") {
            bail!(
                "{flag} is not supported; name each target in full, and leave files out with .dockerignore"
            );
        }
    }

    if text.starts_with("<<") {
        bail!("this file exists only in the image; save it in the project, and COPY it");
    }
    Ok(())
}

fn is_archive(source: &str) -> bool {
    ARCHIVES.iter().any(|ending| source.ends_with(ending))
}

impl Image {
    /// The files of `stage` exist only after its build lines have run.
    fn inherit_build_lines(&mut self, stage: Image) {
        self.runs.extend(stage.runs);

        for command in stage.left_out {
            if !self.left_out.contains(&command) {
                self.left_out.push(command);
            }
        }
    }

    /// A program in the usual directories comes from the base image or a package manager, as the user's own does.
    fn may_build(&self, path: &Path) -> bool {
        self.has_own_runs && !is_in_bin(path)
    }

    /// Returns the layers that make up `path` in this stage, moved to `destination`.
    fn copies_of(&self, path: &Path, context: &Path, destination: &Destination) -> Vec<Copied> {
        let mut layers = Vec::new();
        if let Some(origin) = self.built_origin(path, context) {
            layers.push(Copied {
                is_from_context: path == self.workdir,
                ..destination.copy_of(origin)
            });
        }
        for copy in &self.copies {
            layers.extend(copy.part_at(path, destination));
        }

        // If none exists, one remains for the warning.
        let expected = layers.last().cloned();
        layers.retain(|layer| !patterns::expand(&layer.origin).is_empty());
        if layers.is_empty() {
            layers.extend(expected);
        }
        layers
    }

    /// The user runs the build lines in `context`, so it holds what they would leave in the working directory.
    fn built_origin(&self, path: &Path, context: &Path) -> Option<PathBuf> {
        if !self.workdir.is_absolute() || is_in_bin(path) {
            return None;
        }

        let rest = path.strip_prefix(&self.workdir).ok()?;
        Some(paths::join(self.work_folder(context)?, rest))
    }
}

impl Copied {
    /// Returns what this copy has put at or below `path`, moved to `destination`.
    fn part_at(&self, path: &Path, destination: &Destination) -> Option<Copied> {
        let mut modes = self.modes.clone();
        modes.extend(destination.mode.clone());

        // `path` may be this copy, or lie inside it.
        let place = self.place(&self.origin, false);
        if let Ok(rest) = path.strip_prefix(&place) {
            return Some(Copied {
                is_from_context: self.is_from_context && path == place,
                modes,
                ..destination.copy_of(paths::join(&self.origin, rest))
            });
        }

        // Or `path` may be a directory that holds this copy.
        let rest = self.target.strip_prefix(path).ok()?;
        Some(Copied {
            target: paths::join(&destination.target, rest),
            modes,
            ..self.clone()
        })
    }
}
