//! The Compose files of a project: a main one, and those that override it.
//!
//! All relative paths in them start at the folder of the main file, which also has the `.env`.

use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow};
use serde_json::Value;

use super::located::files_of_variable;
use super::{Env, file_in, is_same_file, merge, read, yaml};
use crate::base::text::join;

/// Compose takes the first of these that exists, whatever the main file is called.
const OVERRIDES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// Never empty. A later file overrides the earlier ones.
#[derive(Debug, Clone)]
pub(crate) struct ComposeFiles(Vec<PathBuf>);

impl ComposeFiles {
    pub(super) fn only(file: &Path) -> ComposeFiles {
        ComposeFiles(vec![file.to_owned()])
    }

    /// Returns `None` for an empty list.
    pub(super) fn exactly(files: &[PathBuf]) -> Option<ComposeFiles> {
        (!files.is_empty()).then(|| ComposeFiles(files.to_vec()))
    }

    /// Returns the files that Compose reads in `folder` if the user names none.
    pub(super) fn in_folder(folder: &Path) -> Option<ComposeFiles> {
        let mut files = vec![file_in(folder)?];
        files.extend(override_in(folder));
        Some(ComposeFiles(files))
    }

    /// Reads the values of `--compose`, in which a folder stands for its files. Returns `None` for an empty list.
    pub(crate) fn of_paths(paths: &[PathBuf]) -> Option<ComposeFiles> {
        let files_of = |path: &PathBuf| match ComposeFiles::of_folder(path) {
            Some(ComposeFiles(files)) => files,
            None => vec![path.clone()],
        };

        ComposeFiles::exactly(&Vec::from_iter(paths.iter().flat_map(files_of)))
    }

    /// Returns the files that `compose up` would read in `folder`; `None` if that is no folder, or has none.
    fn of_folder(folder: &Path) -> Option<ComposeFiles> {
        if !folder.is_dir() {
            return None;
        }

        let named = Vec::from_iter(
            files_of_variable(folder)
                .iter()
                .map(|file| folder.join(file)),
        );
        ComposeFiles::exactly(&named).or_else(|| ComposeFiles::in_folder(folder))
    }

    pub(crate) fn main(&self) -> &Path {
        &self.0[0]
    }

    pub(crate) fn all(&self) -> &[PathBuf] {
        &self.0
    }

    /// Whether both lists lead to the same files, in the same order.
    pub(crate) fn is_same_as(&self, other: &ComposeFiles) -> bool {
        let mut pairs = self.0.iter().zip(&other.0);
        self.0.len() == other.0.len() && pairs.all(|(one, other)| is_same_file(one, other))
    }

    /// Returns the last file, and those before it. Returns `None` if there is only one.
    pub(super) fn split_last(&self) -> Option<(ComposeFiles, ComposeFiles)> {
        let (last, earlier) = self.0.split_last()?;
        Some((ComposeFiles::only(last), ComposeFiles::exactly(earlier)?))
    }

    /// Returns the merged settings, whose variables are not filled in yet. An error names its file.
    pub(super) fn read(&self, variables: &Env) -> Result<Value> {
        let mut settings = Value::Null;

        for file in &self.0 {
            let text = read(file)?;
            let merged = yaml::parse(&text).and_then(|it| merge::apply(settings, it, variables));
            settings = merged.map_err(|why| ComposeFiles::only(file).blame(&why))?;
        }
        Ok(settings)
    }

    /// Puts the names of these files before an error. A mistake from pasting may cause any error, so it follows.
    pub(super) fn blame(&self, why: &anyhow::Error) -> anyhow::Error {
        let pasting_mistake = |file: &PathBuf| {
            let mistake = yaml::pasting_mistake(&read(file).ok()?)?;
            Some(match self.0.len() {
                1 => format!(" ({mistake})"),
                _ => format!(" (in {}, {mistake})", file.display()),
            })
        };

        let possible_cause = self.0.iter().find_map(pasting_mistake).unwrap_or_default();
        anyhow!("{self}: {why:#}{possible_cause}")
    }
}

impl fmt::Display for ComposeFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&join(self.0.iter().map(|file| file.display()), " + "))
    }
}

pub(super) fn override_in(folder: &Path) -> Option<PathBuf> {
    let mut files = OVERRIDES.iter().map(|name| folder.join(name));
    files.find(|file| file.is_file())
}
