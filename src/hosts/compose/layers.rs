//! Lists the files of a container: each `COPY` and bind mount is laid over the earlier ones, and directories merge.
//!
//! The user runs the build lines in the context, and nothing tells what they made there. So an image with such lines
//! also gets what looks like the result of a build, even if `.dockerignore` or `COPY` leaves that out.
//!
//! A directory of dependencies or results has limits of its own. Beyond them, the nodes share it through a link.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::dockerfile::Image;
use super::patterns::{self, Ignore};
use super::runs::RESULTS;
use super::service::Build;
use super::{Project, paths};
use crate::hosts::engines::stored_engine;
use crate::hosts::student::{Entry, Files, OutputPath};

/// What each node may get. A grading copies it for every check.
const MAX_BYTES: u64 = 512 << 20;
const MAX_ENTRIES: usize = 50_000;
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
const BUILT_ENDINGS: [&str; 8] = ["class", "dll", "jar", "js", "mjs", "py", "pyc", "so"];
/// Cargo keeps gigabytes in these, beside the finished program.
const CARGO_DIRECTORIES: [&str; 4] = [".fingerprint", "build", "deps", "incremental"];

#[derive(Default)]
pub(super) struct Layers {
    pub(super) files: Files,
    /// The text that may name a result of the build: commands, variables and build lines.
    pub(super) mentions: String,
    /// Whether the command runs Cargo, which would build everything again without its intermediate files.
    pub(super) runs_cargo: bool,
    /// The places in the image whose source does not exist.
    pub(super) missing: Vec<PathBuf>,
    unreadable: BTreeSet<PathBuf>,
    linked: BTreeSet<PathBuf>,
    is_in_dependencies: bool,
    context: PathBuf,
    ignore: Ignore,
    has_runs: bool,
    bytes: u64,
    visited: usize,
}

impl Layers {
    pub(super) fn add_image(
        &mut self,
        build: &Build,
        image: &Image,
        project: &mut Project,
    ) -> Result<(), String> {
        self.ignore = Ignore::load(&build.context, &build.file_name)?;
        let lines = image.build_lines();
        (self.context, self.has_runs) =
            (build.context.clone(), !lines.is_empty() || self.runs_cargo);
        let made = image.directories.iter().cloned().map(OutputPath::Directory);
        self.files.outputs.extend(made);
        self.mentions
            .extend(lines.iter().flat_map(|line| [" ", line]));
        self.mentions += &super::read(&self.context.join("package.json")).unwrap_or_default();
        if let Some(folder) = image
            .work_folder(&self.context)
            .filter(|_| image.has_own_runs)
        {
            for origin in patterns::expand(&folder.join("*")) {
                if self.is_built(&origin) && !origin.ends_with(RESULTS) {
                    let inside = image.workdir.join(origin.file_name().unwrap_or_default());
                    self.add(&inside, &origin, 0, false)?;
                }
            }
        }
        for copy in &image.copies {
            let origins = patterns::expand(&copy.origin);
            if origins.is_empty() && !copy.is_result && !paths::is_pattern(&copy.origin) {
                self.missing.push(copy.place(&copy.origin, false));
                project.note(format!(
                    "warning: {} copies {}, which does not exist",
                    build.file_name,
                    copy.origin.display()
                ));
            }
            for origin in origins {
                let is_filtered = copy.is_from_context;
                if !is_filtered || origin.is_dir() || !self.is_ignored(&origin) {
                    let has_directory = self.files.is_directory(&copy.target)
                        || image.directories.contains(&copy.target);
                    let inside = copy.place(&origin, has_directory);
                    self.add(&inside, &origin, 0, is_filtered)?;
                }
            }
        }
        Ok(())
    }

    /// Begins with the result of a build.
    pub(super) fn add_built_image(
        &mut self,
        build: &Build,
        built: &Files,
        workdir: &Path,
        project: &mut Project,
    ) -> Result<(), String> {
        self.files = built.clone();
        self.ignore = Ignore::load(&build.context, &build.file_name)?;
        self.context.clone_from(&build.context);
        self.mentions += &super::read(&self.context.join("package.json")).unwrap_or_default();

        // Docker could not start such a project, whose user has built a part of it by hand.
        for origin in patterns::expand(&build.context.join("*")) {
            let inside = workdir.join(origin.file_name().unwrap_or_default());
            let is_result = has_name(&origin, &BUILT_DIRECTORIES) && self.is_mentioned(&origin);
            if is_result && self.is_excluded(&origin) && !self.files.contains(&inside) {
                self.add(&inside, &origin, 0, false)?;
                project.note(format!(
                    "note: the build has not made {}, so the services get the one in your folder",
                    inside.display()
                ));
            }
        }
        Ok(())
    }

    /// Returns the files that Docker would send to a build.
    pub(super) fn of_context(build: &Build) -> Result<Files, String> {
        Layers::for_context(build)?.list(&build.context, true)
    }

    pub(super) fn for_context(build: &Build) -> Result<Layers, String> {
        Ok(Layers {
            ignore: Ignore::load(&build.context, &build.file_name)?,
            context: build.context.clone(),
            ..Layers::default()
        })
    }

    /// Whether Docker would not see `path` of the context, or we have no use for it.
    pub(super) fn leaves_out(&self, path: &Path) -> bool {
        self.is_ignored(path) || path.is_dir() && self.is_needless(path)
    }

    /// Returns the contents of a directory, each by its path from `/`. With `is_filtered`, `.dockerignore` applies.
    pub(super) fn list(mut self, directory: &Path, is_filtered: bool) -> Result<Files, String> {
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
        Ok(self.files)
    }

    /// `volumes` are the targets that keep the files of the image.
    pub(super) fn mount(
        &mut self,
        target: &Path,
        source: &Path,
        volumes: &[&Path],
    ) -> Result<(), String> {
        self.files.hide(target, volumes);
        (self.bytes, self.visited) = (0, 0);
        self.add(target, source, 0, false)
    }

    /// Lists what a real mount shows, because the choice of the program depends on it. Nothing of it is copied, so it has
    /// no limit.
    pub(super) fn list_real_mount(&mut self, target: &Path, source: &Path, volumes: &[&Path]) {
        let mut listing = Layers::default();
        let _ = listing.add(target, source, 0, false);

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

    pub(super) fn finish(self, project: &mut Project) -> Files {
        if let Some(path) = self.unreadable.first() {
            project.note(format!(
                "warning: the nodes start without what you may not read, such as {}",
                path.display()
            ));
        }
        // In a private network they are read-only.
        let is_private = project.is_private;
        for path in self.linked.iter().filter(|_| !is_private) {
            project.note(format!(
                "warning: {} is too large to copy, so the nodes share it, and what they change there changes your project",
                path.display()
            ));
        }
        self.files
    }

    /// `depth` says how far `origin` is below the source of its layer.
    pub(super) fn add(
        &mut self,
        inside: &Path,
        origin: &Path,
        depth: usize,
        is_filtered: bool,
    ) -> Result<(), String> {
        if let Some(target) = harmless_link(origin, depth) {
            self.files.insert(inside, Entry::Link(target));
            return Ok(());
        }
        match fs::metadata(origin) {
            Ok(found)
                if found.is_dir() && !self.is_in_dependencies && holds_dependencies(origin) =>
            {
                self.add_dependencies(inside, origin, depth, is_filtered);
                Ok(())
            }
            Ok(found) if found.is_dir() => self.add_directory(inside, origin, depth, is_filtered),
            Ok(found) if found.is_file() && File::open(origin).is_err() => {
                self.unreadable.insert(origin.to_owned());
                Ok(())
            }
            Ok(found) if found.is_file() => {
                let entry = Entry::File(origin.to_owned());
                if self.files.insert(inside, entry.clone()) != Some(entry) {
                    self.count(origin, found.len())?;
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn add_dependencies(&mut self, inside: &Path, origin: &Path, depth: usize, is_filtered: bool) {
        let outside = (self.bytes, self.visited, false);
        (self.bytes, self.visited, self.is_in_dependencies) = (0, 0, true);
        if self.linked.contains(origin)
            || self
                .add_directory(inside, origin, depth, is_filtered)
                .is_err()
        {
            self.files.insert(inside, Entry::Link(origin.to_owned()));
            self.linked.insert(origin.to_owned());
        }
        (self.bytes, self.visited, self.is_in_dependencies) = outside;
    }

    fn add_directory(
        &mut self,
        inside: &Path,
        origin: &Path,
        depth: usize,
        is_filtered: bool,
    ) -> Result<(), String> {
        if self.files.insert(inside, Entry::Directory).is_none() {
            self.count(origin, 0)?;
        }
        let Ok(entries) = fs::read_dir(origin) else {
            self.unreadable.insert(origin.to_owned());
            return Ok(());
        };
        for entry in entries.flatten() {
            let path = entry.path();
            if path.is_dir() && self.is_needless(&path) || is_filtered && self.is_ignored(&path) {
                continue;
            }
            // The lines of `.dockerignore` were not written for the inside of a result.
            let is_filtered = is_filtered && !(self.is_excluded(&path) && self.is_built(&path));
            self.add(
                &inside.join(entry.file_name()),
                &path,
                depth + 1,
                is_filtered,
            )?;
        }
        Ok(())
    }

    fn count(&mut self, origin: &Path, bytes: u64) -> Result<(), String> {
        self.bytes += bytes;
        self.visited += 1;
        if self.bytes <= MAX_BYTES && self.visited <= MAX_ENTRIES {
            return Ok(());
        }
        Err(format!(
            "each node gets a copy of its files, and at {} they exceed {} MiB or {MAX_ENTRIES} files; \
            list what the program does not need in .dockerignore, or mount less",
            origin.display(),
            MAX_BYTES >> 20
        ))
    }

    fn is_excluded(&self, path: &Path) -> bool {
        path.strip_prefix(&self.context)
            .is_ok_and(|path| self.ignore.excludes(path))
    }

    pub(super) fn is_ignored(&self, path: &Path) -> bool {
        let has_exception = |inner| path.is_dir() && self.ignore.has_exception_in(inner);
        self.is_excluded(path)
            && !self.is_built(path)
            && !path.strip_prefix(&self.context).is_ok_and(has_exception)
    }

    fn is_needless(&self, directory: &Path) -> bool {
        has_name(directory, &[".git", "__pycache__", RESULTS])
            || has_name(directory, &CARGO_DIRECTORIES)
                && !self.runs_cargo
                && directory.with_file_name(".cargo-lock").exists()
            || directory.join("pyvenv.cfg").exists() && !self.is_mentioned(directory)
            || stored_engine(directory).is_some()
    }

    fn is_built(&self, path: &Path) -> bool {
        if !self.has_runs {
            return false;
        }
        let is_named = self.is_mentioned(path) && !paths::looks_like_data(path);
        match fs::metadata(path) {
            Ok(found) if found.is_dir() => is_named || has_name(path, &BUILT_DIRECTORIES),
            Ok(found) => {
                is_named || is_executable(&found) || paths::has_ending(path, &BUILT_ENDINGS)
            }
            Err(_) => false,
        }
    }

    fn is_mentioned(&self, path: &Path) -> bool {
        let mut words = self
            .mentions
            .split(|c: char| !c.is_alphanumeric() && !"_-.".contains(c));
        words.any(|word| path.file_name().is_some_and(|name| name == word))
    }
}

/// Whether the context shows a result of the build lines.
pub(super) fn may_be_built_by_hand(build: &Build, image: &Image) -> bool {
    let lines = image.build_lines().join(" ");
    let is_named = |text: &str, path: &Path| {
        let mut words = text.split([' ', '/', '>']);
        words.any(|word| path.file_name().is_some_and(|name| name == word))
    };
    let command = [image.entrypoint.join(" "), image.command.join(" ")].join(" ");
    let is_written = |path: &Path| {
        let mut targets = lines.split(" -o ").skip(1).chain(lines.split('>').skip(1));
        targets.any(|rest| is_named(rest.split_whitespace().next().unwrap_or_default(), path))
    };

    let is_result = |path: &PathBuf| match fs::metadata(path) {
        Ok(found) if found.is_dir() => holds_dependencies(path),
        Ok(found) => {
            let is_program =
                is_executable(&found) && path.extension().is_none() && is_named(&command, path);
            is_program || is_written(path) || paths::has_ending(path, &["class", "jar"])
        }
        Err(_) => false,
    };
    let has_claimed_result = image
        .copies
        .iter()
        .any(|copy| copy.is_result && copy.origin.exists());
    has_claimed_result
        || patterns::expand(&build.context.join("*"))
            .iter()
            .any(is_result)
}

fn has_name(path: &Path, names: &[&str]) -> bool {
    names.iter().any(|name| path.ends_with(name))
}

fn holds_dependencies(directory: &Path) -> bool {
    has_name(directory, &BUILT_DIRECTORIES) || directory.join("pyvenv.cfg").exists()
}

fn is_executable(file: &Metadata) -> bool {
    file.is_file() && file.permissions().mode() & 0o100 != 0
}

/// Returns the target of a symbolic link through which a node cannot write into the user's files: it stays within the
/// copy, or leads to a device or to the interpreter of a virtual environment. Any other link is copied as what it names.
fn harmless_link(path: &Path, depth: usize) -> Option<PathBuf> {
    let target = fs::read_link(path).ok()?;
    let ups = target.iter().filter(|part| *part == "..").count();
    let is_interpreter = || {
        paths::join(path, "../../pyvenv.cfg").exists()
            && fs::metadata(path).is_ok_and(|file| is_executable(&file))
    };
    (target.is_relative() && ups < depth || target.starts_with("/dev") || is_interpreter())
        .then_some(target)
}
