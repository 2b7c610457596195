//! Lists the files of a container: each `COPY` and bind mount is laid over the earlier ones, and directories merge.
//!
//! The user runs the build lines in the context, and nothing tells what they made there. So an image with such lines
//! also gets what looks like the result of a build, even if `.dockerignore` or `COPY` leaves that out.
//!
//! A directory of dependencies or results has limits of its own. Beyond them, the nodes share it through a link.
//!
//! This file says which layers a container has. `walking` goes through the files of one layer, and `choosing` decides
//! which of them belong to it. `omissions` tells a build what stays out, and `modes` applies `--chmod`.

mod choosing;
mod modes;
mod omissions;
mod walking;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;

use super::dockerfile::{Copied, Image};
use super::patterns::{self, Ignore};
use super::runs::RESULTS;
use super::service::Build;
use super::{Project, paths};
use crate::external::programs::{Entry, Files, OutputPath};
use crate::os::text_file;
use choosing::has_name;
pub(super) use choosing::may_be_built_by_hand;
use modes::Added;
pub(super) use omissions::Omissions;
use walking::Size;

pub(super) const BUILT_DIRECTORIES: [&str; 12] = [
    "_build",
    "bin",
    "build",
    "classes",
    "deps",
    "dist",
    "lib",
    "node_modules",
    "obj",
    "out",
    "target",
    "vendor",
];

#[derive(Default)]
pub(super) struct Layers {
    pub(super) files: Files,
    /// The text that may name a result of the build: commands, variables and build lines.
    pub(super) mentions: String,
    /// Whether the command runs Cargo, which would build everything again without its intermediate files.
    pub(super) runs_cargo: bool,
    /// The places in the image whose source does not exist.
    pub(super) missing: Vec<PathBuf>,
    /// Present while mounts are added, none of which may bring a file of this folder.
    pub(super) own_folder: Option<PathBuf>,
    unreadable: BTreeSet<PathBuf>,
    /// The directories of dependencies that are too large to copy.
    linked: BTreeSet<PathBuf>,
    /// What Docker would copy, and we have no use for or cannot copy.
    skipped: BTreeSet<PathBuf>,
    is_in_dependencies: bool,
    /// The list describes a real mount, so the size of a file does not matter.
    copies_nothing: bool,
    context: PathBuf,
    original_context: PathBuf,
    ignore: Ignore,
    /// Whether the context may hold results of a build.
    has_runs: bool,
    /// What has been added so far to the image, to the current mount, or to the current directory of dependencies.
    size: Size,
}

impl Layers {
    /// Begins with the files of an image whose build lines the user has run.
    pub(super) fn add_image(
        &mut self,
        build: &Build,
        image: &Image,
        project: &mut Project,
    ) -> Result<()> {
        self.use_context(build)?;

        let lines = image.build_lines();
        self.has_runs = !lines.is_empty() || self.runs_cargo;
        for line in &lines {
            self.mentions.push(' ');
            self.mentions += line;
        }
        self.mention_package_json();

        let made = image.directories.iter().cloned().map(OutputPath::Directory);
        self.files.outputs.extend(made);

        if image.has_own_runs {
            self.add_results(image)?;
        }
        for copy in &image.copies {
            let origins = patterns::expand(&copy.origin);
            if origins.is_empty() {
                self.note_missing(copy, build, project);
            } else if copy.is_from_context
                && !self.has_runs
                && origins == [copy.origin.clone()]
                && self.is_ignored(&copy.origin)
            {
                warn_of_source(
                    copy,
                    "which .dockerignore would hide from Docker",
                    build,
                    project,
                );
            }
            for origin in origins {
                self.add_copied(copy, &origin, image, project)?;
            }
        }
        Ok(())
    }

    fn use_context(&mut self, build: &Build) -> Result<()> {
        self.ignore = Ignore::load(&build.context, &build.file_name)?;
        self.context.clone_from(&build.context);
        self.original_context.clone_from(&build.original_context);
        Ok(())
    }

    /// Names a path for the user, who must not edit our copy of it.
    fn shown(&self, path: &Path) -> String {
        let original = paths::moved(path, &self.context, &self.original_context);
        original.display().to_string()
    }

    /// Its scripts name files that a command such as `npm start` does not show.
    fn mention_package_json(&mut self) {
        let file = self.context.join("package.json");
        self.mentions += &text_file::read(&file).unwrap_or_default();
    }

    /// Adds what the build lines seem to have made in the folder that stands for the working directory.
    fn add_results(&mut self, image: &Image) -> Result<()> {
        let Some(folder) = image.work_folder(&self.context) else {
            return Ok(());
        };

        for origin in patterns::expand(&folder.join("*")) {
            if self.is_built(&origin) && !origin.ends_with(RESULTS) {
                let inside = image.workdir.join(origin.file_name().unwrap_or_default());
                self.add(&inside, &origin, 0, false)?;
            }
        }
        Ok(())
    }

    fn note_missing(&mut self, copy: &Copied, build: &Build, project: &mut Project) {
        // A build line need not make each path that it names, and a pattern need not match.
        if copy.is_result || paths::is_pattern(&copy.origin) {
            return;
        }

        self.missing.push(copy.place(&copy.origin, false));
        warn_of_source(copy, "which does not exist", build, project);
    }

    /// `origin` is one of the paths that match the source of `copy`.
    fn add_copied(
        &mut self,
        copy: &Copied,
        origin: &Path,
        image: &Image,
        project: &mut Project,
    ) -> Result<()> {
        let is_filtered = copy.is_from_context;
        if is_filtered && !origin.is_dir() && self.is_ignored(origin) {
            return Ok(());
        }

        let has_directory =
            self.files.is_directory(&copy.target) || image.directories.contains(&copy.target);
        let inside = copy.place(origin, has_directory);
        let added = Added {
            origin,
            inside: &inside,
            is_in_old_directory: origin.is_dir() && (has_directory || copy.has_old_directory),
        };

        self.add(&inside, origin, 0, is_filtered)?;
        self.apply_modes(&copy.modes, &added, project);
        Ok(())
    }

    /// Begins with the result of a build.
    pub(super) fn add_built_image(
        &mut self,
        build: &Build,
        built: &Files,
        workdir: &Path,
        project: &mut Project,
    ) -> Result<()> {
        self.files = built.clone();
        self.use_context(build)?;
        self.mention_package_json();

        // Docker could not start such a project, whose user has built a part of it by hand.
        for origin in patterns::expand(&build.context.join("*")) {
            let inside = workdir.join(origin.file_name().unwrap_or_default());
            let is_result = has_name(&origin, &BUILT_DIRECTORIES) && self.is_mentioned(&origin);
            if is_result && self.is_excluded(&origin) && !self.files.contains(&inside) {
                self.add(&inside, &origin, 0, false)?;
                project.note(format!(
                    "note: the build has not made {}, so the services get the one in your directory",
                    inside.display()
                ));
            }
        }
        Ok(())
    }

    /// Returns the files that Docker would send to a build.
    pub(super) fn of_context(build: &Build, omissions: &mut Omissions) -> Result<Files> {
        Layers::for_context(build)?.list(&build.context, true, omissions)
    }

    pub(super) fn for_context(build: &Build) -> Result<Layers> {
        let mut layers = Layers::default();
        layers.use_context(build)?;
        Ok(layers)
    }

    /// Whether Docker would not see `path` of the context, or we have no use for it.
    pub(super) fn leaves_out(&self, path: &Path, omissions: &mut Omissions) -> bool {
        if self.is_ignored(path) {
            return true;
        }

        let is_needless = path.is_dir() && self.is_needless(path);
        if is_needless {
            omissions.skipped.insert(path.to_owned());
        }
        is_needless
    }

    /// Returns the contents of a directory, each by its path from `/`. With `is_filtered`, `.dockerignore` applies.
    pub(super) fn list(
        mut self,
        directory: &Path,
        is_filtered: bool,
        omissions: &mut Omissions,
    ) -> Result<Files> {
        let depth = directory
            .strip_prefix(&self.context)
            .map_or(0, |inside| inside.iter().count());
        self.add_directory(Path::new("/"), directory, depth, is_filtered)?;

        // A build would write through a link to dependencies that are too large to copy.
        for origin in &self.linked {
            let inside = origin.strip_prefix(directory).unwrap_or(origin);
            self.files
                .insert(&paths::join("/", inside), Entry::Directory);
        }

        omissions.too_large.extend(self.linked);
        omissions.unreadable.extend(self.unreadable);
        omissions.skipped.extend(self.skipped);
        Ok(self.files)
    }

    /// `volumes` are the targets that keep the files of the image.
    pub(super) fn mount(&mut self, target: &Path, source: &Path, volumes: &[&Path]) -> Result<()> {
        self.files.hide(target, volumes);

        // Each mount has limits of its own.
        self.size = Size::default();
        self.add(target, source, 0, false)
    }

    /// Follows the files that the user has added to the copied bind mounts, or removed, since `files` was listed.
    pub(super) fn list_mounts_again(files: &mut Files) {
        let earlier = files.clone();

        for (mount, source) in earlier.copied_binds() {
            let target = &mount.target;
            for (path, entry) in earlier.entries_in(target) {
                if matches!(entry, Entry::File(_) | Entry::Link(_))
                    && earlier.lacks_source(path, target, source)
                {
                    files.remove(path);
                }
            }

            let mut listing = Layers {
                own_folder: earlier.own_folder.clone(),
                ..Layers::default()
            };
            if let Err(error) = listing.add(target, source, 0, false) {
                tracing::debug!(%error, "a mount has outgrown its limits, so some new files stay out");
            }

            for (path, entry) in listing.files.entries() {
                // Such a directory may hold a mount, and what the service wrote.
                let hides_directory = matches!(entry, Entry::Link(_)) && earlier.is_directory(path);
                if earlier.shows(target, path)
                    && !hides_directory
                    && earlier.get(path) != Some(entry)
                {
                    files.insert(path, entry.clone());
                }
            }
        }
    }

    /// Lists what a real mount shows, because the choice of the program depends on it. Nothing of it is copied, so it has
    /// no limit.
    pub(super) fn list_real_mount(&mut self, target: &Path, source: &Path, volumes: &[&Path]) {
        let mut listing = Layers {
            copies_nothing: true,
            ..Layers::default()
        };

        // Of a mount with very many files, the list needs only those that may be the program.
        let is_complete =
            listing.add(target, source, 0, false).is_ok() && listing.linked.is_empty();
        if !is_complete {
            listing.add_mentioned(target, source, &self.mentions);
        }

        // An inner volume gets the files of the image. Without a build, the user's results stand for those.
        let is_of_image = |volume: &&Path| {
            volume.starts_with(target) && (!self.has_runs || self.files.has_contents(volume))
        };
        let of_image = Vec::from_iter(volumes.iter().copied().filter(is_of_image));

        self.files.hide(target, volumes);
        for (path, entry) in listing.files.entries() {
            if path.starts_with(target) && !of_image.iter().any(|volume| path.starts_with(volume)) {
                self.files.insert(path, entry.clone());
            }
        }
    }

    /// Adds the files that lie directly in a mount, those that `mentions` names, and those in a directory that it names.
    fn add_mentioned(&mut self, target: &Path, source: &Path, mentions: &str) {
        let words = mentions.split(|c: char| c.is_whitespace() || "\"'():;=&|".contains(c));
        let named = BTreeSet::from_iter(words.chain(["."]).map(|word| paths::join(target, word)));

        for rest in named
            .iter()
            .filter_map(|path| path.strip_prefix(target).ok())
        {
            let origin = paths::join(source, rest);
            let entries = fs::read_dir(&origin).into_iter().flatten().flatten();
            let candidates = entries.map(|entry| entry.path()).chain([origin]);

            for file in candidates.filter(|file| file.is_file()) {
                let inside = paths::join(target, file.strip_prefix(source).unwrap_or(&file));
                self.files.insert(&inside, Entry::File(file));
            }
        }
    }

    pub(super) fn finish(self, project: &mut Project) -> Files {
        if let Some(path) = self.unreadable.first() {
            project.note(format!(
                "warning: the nodes start without what you may not read, such as {}",
                self.shown(path)
            ));
        }

        // In a private network, the shared directories are read-only.
        if !project.is_private {
            for path in &self.linked {
                project.note(format!(
                    "warning: {} is too large to copy, so the nodes share it, and what they change there changes your project",
                    self.shown(path)
                ));
            }
        }
        self.files
    }
}

/// Warns of a source at which Docker's build would fail.
fn warn_of_source(copy: &Copied, why: &str, build: &Build, project: &mut Project) {
    // The context may be our copy of the user's folder.
    let source = copy
        .origin
        .strip_prefix(&build.context)
        .unwrap_or(&copy.origin);
    project.note(format!(
        "warning: {} copies {}, {why}",
        build.file_name,
        source.display()
    ));
}
