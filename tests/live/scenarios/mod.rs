//! `cluster run`: shipped scenarios go as written, live and in virtual time, and invalid ones are
//! rejected.

mod ending;
mod files;
mod live_keys;
mod logs;
mod missing_rules;
mod mistakes;
mod own;
mod schema;
mod time;

use std::path::PathBuf;

use tempfile::TempDir;

use crate::support;

pub fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("scripts/scenarios")
}

/// Returns the names of the shipped scenarios.
pub fn shipped() -> Vec<String> {
    let entries = std::fs::read_dir(folder())
        .expect("the scenarios")
        .flatten();
    let paths = entries.map(|entry| entry.path());
    let tomls = paths.filter(|path| path.extension().is_some_and(|ext| ext == "toml"));
    let name = |path: PathBuf| {
        path.file_stem()
            .expect("a name")
            .to_string_lossy()
            .into_owned()
    };
    let mut names: Vec<String> = tomls.map(name).collect();
    names.sort();
    names
}

/// Returns the text of a shipped scenario.
pub fn text(name: &str) -> String {
    std::fs::read_to_string(folder().join(format!("{name}.toml"))).expect("a scenario")
}

/// Returns the command `cluster run` with these arguments.
pub fn run(home: &TempDir, arguments: &[&str]) -> support::Command {
    let all = [&["run"], arguments].concat();
    support::cluster_in(home.path(), &all)
}

/// Writes a scenario to a file.
pub fn written(home: &TempDir, text: &str) -> String {
    let file = home.path().join("own.toml");
    std::fs::write(&file, text).expect("a file");
    file.to_str().expect("a path").to_owned()
}
