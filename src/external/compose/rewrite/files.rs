//! Moves the absolute paths of a container into the node's own directories.
//!
//! A path in the data volume leads to the node's data directory, and any other path of the container to the node's copy
//! of the files. A relative path stays, since the node works in that copy. The paths are also collected as outputs,
//! because the program may expect that their directories exist.

use std::path::Path;

use super::text::in_copy;
use super::{Rewriter, Source, Word};
use crate::external::compose::paths::{self, DATA_WORDS, names};
use crate::external::programs::{OutputPath, Part, Text};

/// The directories in which programs keep data. Elsewhere, text such as `/status` need not be a file.
const DATA_ROOTS: [&str; 9] = [
    "/data", "/home", "/mnt", "/opt", "/root", "/run", "/srv", "/tmp", "/var",
];
const SYSTEM_ROOTS: [&str; 5] = ["/bin", "/etc", "/lib", "/sbin", "/usr"];
/// These words in the name of a variable or an option say that its value is a directory.
const DIRECTORY_WORDS: [&str; 4] = ["dir", "datadir", "directory", "folder"];
/// These words say that a value such as `/data` is a part of a URL.
const ROUTE_WORDS: [&str; 4] = ["url", "route", "endpoint", "prefix"];
const KERNEL_ROOTS: [&str; 3] = ["/dev", "/proc", "/sys"];

impl Rewriter<'_> {
    /// Returns `None` for a word that stays. `is_file` says that the word cannot be anything but a path.
    pub(super) fn path(&mut self, word: Word, is_file: bool) -> Option<Text> {
        // Such slashes belong to a pattern, as in `s/@DIR@/data/`.
        if word.text.starts_with('-') || word.before.ends_with(['@', '%', ']', '\\']) {
            return None;
        }

        let label = label_of_path(word);
        let path = paths::join(&self.own.workdir, word.text);
        let names_directory = names(label, &DIRECTORY_WORDS);

        if !word.text.starts_with('/') {
            let names_data_file = names(label, &DATA_WORDS) && names(label, &["file", "path"]);
            if names_directory || names_data_file {
                self.outputs.push(OutputPath::new(path, names_directory));
            }
            return None;
        }
        if !self.is_in_container(&path, label, is_file) {
            return None;
        }

        let has_slash = word.text.ends_with('/');
        let is_data_root = DATA_ROOTS.iter().any(|root| path == Path::new(root));
        // A command such as `mkdir` may make the directory itself, and fail if it exists.
        let needs_directory = is_data_root || (!is_file && (names_directory || has_slash));
        self.outputs
            .push(OutputPath::new(path.clone(), needs_directory));

        let end = if has_slash { "/" } else { "" };
        Some(self.local_path(&path, end))
    }

    fn local_path(&self, path: &Path, end: &str) -> Text {
        match self.path_in_data(path) {
            Some("") => vec![Part::DataDir, Part::Literal(end.to_owned())],
            Some(rest) => vec![Part::DataDir, Part::Literal(format!("/{rest}{end}"))],
            None => in_copy(path, end),
        }
    }

    /// Returns the rest of `path` if it lies in the volume for which the data directory stands.
    fn path_in_data<'p>(&self, path: &'p Path) -> Option<&'p str> {
        let data = self.own.data.as_ref()?;
        path.strip_prefix(data).ok()?.to_str()
    }

    /// Otherwise an absolute path is a file of the base image, for which this machine stands in, or no file at all.
    fn is_in_container(&self, path: &Path, label: &str, is_file: bool) -> bool {
        let Some(parent) = path.parent() else {
            // This is `/`, which is more often a route than a directory.
            return is_file;
        };
        if is_under(path, &KERNEL_ROOTS) {
            return false;
        }
        if is_file || self.is_known_place(path) {
            return true;
        }

        let is_output = names(label, &DIRECTORY_WORDS) || names(label, &DATA_WORDS);
        if is_under(path, &SYSTEM_ROOTS) {
            return self.program == "sed" || (is_output && !path.exists());
        }
        if names(label, &ROUTE_WORDS) {
            return false;
        }

        let is_beside_files = parent != Path::new("/") && self.own.files.contains(parent);
        is_output || is_beside_files || is_under(path, &DATA_ROOTS)
    }

    /// Whether `path` is one of the container's files, or lies in a directory that the project's files name.
    fn is_known_place(&self, path: &Path) -> bool {
        let own = self.own;
        let mut volumes = own.volumes.iter().chain(&own.data);

        own.files.contains(path)
            || own.is_in_workdir(path)
            || volumes.any(|volume| path.starts_with(volume))
            || path.starts_with(&self.project.directory)
    }
}

/// Returns the name of the setting whose value `word` is, or "". The operand before a word says nothing about it.
fn label_of_path(word: Word<'_>) -> &str {
    let follows_option = word.label.starts_with('-') && !word.before.trim_end().ends_with('>');
    let is_named = word.source == Source::Variable || follows_option || word.before.ends_with('=');
    if is_named { word.label } else { "" }
}

fn is_under(path: &Path, roots: &[&str]) -> bool {
    roots.iter().any(|root| path.starts_with(root))
}
