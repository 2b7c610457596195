//! Finds the programs that a command starts.
//!
//! A program of the project runs from the node's copy of the files. Any other belongs to the base image, so the program
//! of that name on this machine stands in for it.

use std::path::Path;

use super::text::{append, in_copy, literal};
use super::{Rewriter, Source};
use crate::external::compose::paths;
use crate::external::programs::Text;
use crate::os::process::find_program;

impl<'a> Rewriter<'a> {
    /// Remembers that the next words are operands of the program `word`. Returns `None` for a name that stays.
    pub(super) fn start_program(&mut self, word: &'a str, source: Source) -> Option<Text> {
        let name = word.rsplit('/').next().unwrap_or(word);
        self.program = name;

        let path = paths::join(&self.own.workdir, word);
        if self.is_of_project(word, name, &path) {
            // A script may have changed its directory.
            let is_relative_in_script = source == Source::Script && !word.starts_with('/');
            if name == word || is_relative_in_script {
                return None;
            }
            return Some(in_copy(&path, ""));
        }

        if let Some(missing) = self.own.missing_copy(word) {
            return Some(in_copy(&missing, ""));
        }
        name_on_machine(word, name).map(literal)
    }

    /// `name` is the last part of `word`, and `path` is `word` as seen from the working directory.
    fn is_of_project(&self, word: &str, name: &str, path: &Path) -> bool {
        let files = &self.own.files;
        if name == word {
            let mut directories = self.program_directories();
            return directories.any(|directory| files.contains(&directory.join(name)));
        }

        let belongs_in_project = !word.starts_with('/') || self.own.is_in_workdir(path);
        files.contains(path) || (belongs_in_project && !is_python(name))
    }

    /// Returns the directories of the container's `PATH` that the project fills.
    fn program_directories(&self) -> impl Iterator<Item = &'a Path> + use<'a> {
        let own = self.own;
        own.image_path().filter(|path| own.files.is_directory(path))
    }

    /// Returns the node's `PATH`: the project's directories, and then this machine's, for the programs of the base image.
    pub(super) fn search_path(&self) -> Option<Text> {
        let directories = self.program_directories();
        let mut text: Text = directories.flat_map(|path| in_copy(path, ":")).collect();
        if text.is_empty() {
            return None;
        }

        let of_machine = self.project.variables.get("PATH")?;
        append(&mut text, literal(of_machine));
        Some(text)
    }
}

/// Returns what this machine calls a program of the base image, or `None` if `word` works here too.
fn name_on_machine<'w>(word: &str, name: &'w str) -> Option<&'w str> {
    // Outside an image, `python` is often missing or Python 2.
    if name == "python" || (is_python(name) && find_program(name).is_none()) {
        return Some("python3");
    }
    if name == "ash" {
        return Some("sh");
    }

    let works_here = name == word || (word.starts_with('/') && find_program(word).is_some());
    if works_here { None } else { Some(name) }
}

fn is_python(name: &str) -> bool {
    name == "python" || name.starts_with("python3")
}
