//! Reads and writes a teacher's folder of checks.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde_json::json;

use crate::base::debug_log::OrLog;
use crate::base::error_code::ErrorCode;
use crate::base::shell::quote_path;
use crate::cli::judge::run::read_file;
use crate::cli::shared::{CliError, GlobalArgs, out, output_file};
use crate::external::grade::Check;
use crate::external::grade::suite::{self, BUILT_IN};
use crate::external::processes::EngineSpec;
use crate::trials::scenario::check::Level;

/// Loads the checks of `directory`, or the built-in ones.
pub(super) fn load(
    directory: Option<&Path>,
    program: &EngineSpec,
    level: Level,
    seed: u64,
) -> Result<Vec<Check>, CliError> {
    let files = match directory {
        Some(directory) => read(directory)?,
        None => BUILT_IN
            .iter()
            .map(|&(name, text)| (name.to_owned(), text.to_owned()))
            .collect(),
    };
    suite::parse(&files, program, level, seed).map_err(invalid)
}

fn invalid(why: String) -> CliError {
    CliError::usage(why).hint("for checks to start from: cluster grade --write-checks DIR")
}

fn read(directory: &Path) -> Result<Vec<(String, String)>, CliError> {
    let name = directory.display();
    let paths: io::Result<Vec<PathBuf>> = fs::read_dir(directory)
        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths =
        paths.map_err(|error| invalid(format!("cannot read the folder {name}: {error}")))?;
    paths.retain(|path| is_check_file(path));
    if paths.is_empty() {
        return Err(invalid(format!("{name} holds no .toml file")));
    }
    paths
        .iter()
        .map(|path| Ok((path.display().to_string(), read_file(path)?)))
        .collect()
}

/// Editors and macOS leave hidden files with the same extension.
fn is_check_file(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    !name.starts_with('.') && name.to_lowercase().ends_with(".toml")
}

pub(super) fn write_built_in(directory: &Path, global: &GlobalArgs) -> Result<(), CliError> {
    let paths: Vec<PathBuf> = BUILT_IN
        .iter()
        .map(|(name, _)| directory.join(name))
        .collect();
    if let Some(path) = paths.iter().find(|path| path.symlink_metadata().is_ok()) {
        let error = CliError::new(
            ErrorCode::Exists,
            format!("{} exists already", path.display()),
        );
        return Err(error.hint("nothing was written; choose another directory"));
    }
    let folder = quote_path(directory);
    let failed = |error| CliError::system(&format!("cannot write into {folder}"), &error);
    fs::create_dir_all(directory).map_err(failed)?;
    write_all_or_none(&paths).map_err(failed)?;

    if global.json {
        let files: Vec<_> = paths.iter().map(|path| path.to_string_lossy()).collect();
        return out::print_json(&json!({ "files": files }));
    }
    out::print(&format!(
        "wrote {} checks; to use them: cluster grade --checks {folder} --exec CMD",
        paths.len()
    ))
}

/// A part of the checks would pass for the whole suite, and would block the next attempt.
fn write_all_or_none(paths: &[PathBuf]) -> io::Result<()> {
    for (index, (path, (_, text))) in paths.iter().zip(BUILT_IN).enumerate() {
        let Err(error) = output_file::write_new(path, text) else {
            continue;
        };

        for written in &paths[..index] {
            fs::remove_file(written).or_log("remove a check");
        }
        return Err(error);
    }
    Ok(())
}
