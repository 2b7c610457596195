//! Decides which files of the user's project belong to a layer.
//!
//! A file stays out if `.dockerignore` excludes it, or if no program needs it. But Docker would make the results of the
//! build inside the image, so what looks like a result comes in despite `.dockerignore`. That is a guess, from the name
//! of the file and from the commands that mention it.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::{self, Metadata};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::Result;

use super::BUILT_DIRECTORIES;
use crate::external::compose::dockerfile::Image;
use crate::external::compose::patterns::Ignore;
use crate::external::compose::runs::RESULTS;
use crate::external::compose::service::Build;
use crate::external::compose::{paths, patterns};
use crate::external::processes::stored_engine;

const BUILT_ENDINGS: [&str; 8] = ["class", "dll", "jar", "js", "mjs", "py", "pyc", "so"];
/// Cargo keeps gigabytes in these, beside the finished program.
const CARGO_DIRECTORIES: [&str; 4] = [".fingerprint", "build", "deps", "incremental"];

/// What is known of a service and of its context. The default knows nothing, and keeps out only needless directories.
#[derive(Clone, Default)]
pub(super) struct Chooser {
    /// The text that may name a result of the build: commands, variables and build lines.
    pub(super) mentions: String,
    /// Whether the command runs Cargo, which would build everything again without its intermediate files.
    pub(super) runs_cargo: bool,
    /// Whether the context may hold results of a build.
    pub(super) has_runs: bool,
    pub(super) context: PathBuf,
    original_context: PathBuf,
    ignore: Ignore,
    /// The names of the files whose fate has depended on `mentions`.
    looked_up: RefCell<BTreeSet<OsString>>,
}

impl Chooser {
    pub(super) fn of_service(mentions: String, runs_cargo: bool) -> Chooser {
        Chooser {
            mentions,
            runs_cargo,
            ..Chooser::default()
        }
    }

    pub(super) fn use_context(&mut self, build: &Build) -> Result<()> {
        self.ignore = Ignore::load(&build.context, &build.file_name)?;
        self.context.clone_from(&build.context);
        self.original_context.clone_from(&build.original_context);
        Ok(())
    }

    /// Names a path for the user, who must not edit our copy of it.
    pub(super) fn shown(&self, path: &Path) -> String {
        let original = paths::moved(path, &self.context, &self.original_context);
        original.display().to_string()
    }

    /// Whether the lines of `.dockerignore` exclude `path`.
    pub(super) fn is_excluded(&self, path: &Path) -> bool {
        path.strip_prefix(&self.context)
            .is_ok_and(|inside| self.ignore.excludes(inside))
    }

    /// Whether `path` is excluded, and we have no reason to take it or to look into it.
    pub(super) fn is_ignored(&self, path: &Path) -> bool {
        self.is_excluded(path) && !self.is_built(path) && !self.may_hold_exception(path)
    }

    fn may_hold_exception(&self, path: &Path) -> bool {
        let Ok(inside) = path.strip_prefix(&self.context) else {
            return false;
        };
        path.is_dir() && self.ignore.has_exception_in(inside)
    }

    pub(super) fn is_needless(&self, directory: &Path) -> bool {
        has_name(directory, &[".git", "__pycache__", RESULTS])
            || (!self.runs_cargo && holds_intermediate_files(directory))
            || (is_virtual_environment(directory) && !self.is_mentioned(directory))
            || stored_engine(directory).is_some()
    }

    /// Whether `path` looks like a result of the build lines.
    pub(super) fn is_built(&self, path: &Path) -> bool {
        if !self.has_runs {
            return false;
        }
        let Ok(found) = fs::metadata(path) else {
            return false;
        };

        if self.is_mentioned(path) && !paths::looks_like_data(path) {
            return true;
        }
        if found.is_dir() {
            return has_name(path, &BUILT_DIRECTORIES);
        }
        is_executable(&found) || paths::has_ending(path, &BUILT_ENDINGS)
    }

    pub(super) fn is_mentioned(&self, path: &Path) -> bool {
        let Some(name) = path.file_name() else {
            return false;
        };

        self.looked_up.borrow_mut().insert(name.to_owned());
        self.has_word(name)
    }

    fn has_word(&self, name: &OsStr) -> bool {
        let mut words = self
            .mentions
            .split(|c: char| !c.is_alphanumeric() && !"_-.".contains(c));
        words.any(|word| name == word)
    }

    pub(super) fn mentions_chmod(&self) -> bool {
        self.mentions.contains("chmod ")
    }

    /// Whether this chooser would repeat each choice that `earlier` has made for the same build.
    pub(super) fn agrees_with(&self, earlier: &Chooser) -> bool {
        let names = earlier.looked_up.borrow();

        self.context == earlier.context
            && self.runs_cargo == earlier.runs_cargo
            && self.mentions_chmod() == earlier.mentions_chmod()
            && names
                .iter()
                .all(|name| self.has_word(name) == earlier.has_word(name))
    }
}

/// Whether the context shows a result of the build lines.
pub(in crate::external::compose) fn may_be_built_by_hand(build: &Build, image: &Image) -> bool {
    let mut claimed = image.copies.iter().filter(|copy| copy.is_result);
    if claimed.any(|copy| copy.origin.exists()) {
        return true;
    }

    let lines = image.build_lines().join(" ");
    let command = [image.entrypoint.join(" "), image.command.join(" ")].join(" ");
    let contents = patterns::expand(&build.context.join("*"));
    contents
        .iter()
        .any(|path| is_plainly_built(path, &lines, &command))
}

/// This is stricter than [`Chooser::is_built`], which also takes source files.
fn is_plainly_built(path: &Path, lines: &str, command: &str) -> bool {
    let Ok(found) = fs::metadata(path) else {
        return false;
    };
    if found.is_dir() {
        return holds_dependencies(path);
    }

    let is_program = is_executable(&found) && path.extension().is_none() && names(command, path);
    is_program || writes(lines, path) || paths::has_ending(path, &["class", "jar"])
}

/// Whether `lines` name the file after `-o` or `>`.
fn writes(lines: &str, file: &Path) -> bool {
    let after_option = lines.split(" -o ").skip(1);
    let after_redirection = lines.split('>').skip(1);

    after_option.chain(after_redirection).any(|rest| {
        let target = rest.split_whitespace().next().unwrap_or_default();
        names(target, file)
    })
}

fn names(text: &str, file: &Path) -> bool {
    let mut words = text.split([' ', '/', '>']);
    words.any(|word| file.file_name().is_some_and(|name| name == word))
}

pub(super) fn has_name(path: &Path, names: &[&str]) -> bool {
    names.iter().any(|name| path.ends_with(name))
}

pub(super) fn holds_dependencies(directory: &Path) -> bool {
    has_name(directory, &BUILT_DIRECTORIES) || is_virtual_environment(directory)
}

fn holds_intermediate_files(directory: &Path) -> bool {
    has_name(directory, &CARGO_DIRECTORIES) && directory.with_file_name(".cargo-lock").exists()
}

fn is_virtual_environment(directory: &Path) -> bool {
    directory.join("pyvenv.cfg").exists()
}

pub(super) fn is_executable(file: &Metadata) -> bool {
    file.is_file() && file.permissions().mode() & 0o100 != 0
}
