//! Keeps a node that has its own files away from the user's home directory and repository.
//!
//! `HOME` is the `/root` of the copy. The tools that stand in for the base image find their installations and caches
//! through their own variables.
//!
//! Java takes `user.home` from the system's list of users and not from `HOME`. On a shared network, a Java node
//! therefore still finds the user's real home directory.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fs, io};

use tokio::process::Command;

use super::Files;

/// The folder of a copy that gets the packages which its command installs.
const INSTALLED: &str = ".cluster/installed";

/// Each variable, with its default in the user's home directory.
const TOOLS: [(&str, &str); 19] = [
    ("ASDF_DATA_DIR", ".asdf"),
    ("CARGO_HOME", ".cargo"),
    ("COREPACK_HOME", ".cache/node/corepack"),
    ("DENO_DIR", ".cache/deno"),
    ("GOCACHE", ".cache/go-build"),
    ("GOCACHE", "Library/Caches/go-build"),
    ("GOENV", ".config/go/env"),
    ("GOPATH", "go"),
    ("MISE_CONFIG_DIR", ".config/mise"),
    ("MISE_DATA_DIR", ".local/share/mise"),
    ("NPM_CONFIG_CACHE", ".npm"),
    ("NVM_DIR", ".nvm"),
    ("PYENV_ROOT", ".pyenv"),
    ("PYTHONUSERBASE", ".local"),
    ("RBENV_ROOT", ".rbenv"),
    ("RUSTUP_HOME", ".rustup"),
    ("UV_CACHE_DIR", ".cache/uv"),
    ("UV_PYTHON_INSTALL_DIR", ".local/share/uv/python"),
    ("VOLTA_HOME", ".volta"),
];
/// The variable that names a folder, its default in the user's home directory, and the credentials in it.
const CREDENTIALS: [(&str, &str, &str); 7] = [
    ("CARGO_HOME", ".cargo", "credentials"),
    ("CARGO_HOME", ".cargo", "credentials.toml"),
    ("GEM_HOME", ".gem", "credentials"),
    ("XDG_DATA_HOME", ".local/share", "gem/credentials"),
    ("XDG_DATA_HOME", ".local/share", "keyrings"),
    ("XDG_DATA_HOME", ".local/share", "kwalletd"),
    ("XDG_DATA_HOME", ".local/share", "uv/credentials"),
];
/// A tool must be able to write into these.
pub(crate) const CACHES: [&str; 3] = ["GOCACHE", "NPM_CONFIG_CACHE", "UV_CACHE_DIR"];

pub(super) fn is_tool_place(variable: &str) -> bool {
    TOOLS.iter().any(|(name, _)| *name == variable)
}

/// Returns where the user's tools may be installed.
pub(super) fn installations() -> impl Iterator<Item = PathBuf> {
    let home = std::env::home_dir().unwrap_or_default();
    let tools = TOOLS.into_iter().filter(|(name, _)| !CACHES.contains(name));
    tools.map(move |(name, default)| {
        std::env::var_os(name).map_or(home.join(default), PathBuf::from)
    })
}

/// Returns the credentials that lie among the user's tools, also by the paths to which links lead.
pub(super) fn credentials() -> Vec<PathBuf> {
    let home = std::env::home_dir().unwrap_or_default();
    let mut paths = Vec::new();

    for (variable, default, name) in CREDENTIALS {
        let chosen = std::env::var_os(variable).map(PathBuf::from);
        let folders = chosen.into_iter().chain([home.join(default)]);

        for path in folders.map(|folder| folder.join(name)) {
            if let Ok(real) = path.canonicalize() {
                let real_folder = path.parent().and_then(|folder| folder.canonicalize().ok());
                paths.extend(
                    real_folder
                        .zip(path.file_name())
                        .map(|(folder, name)| folder.join(name)),
                );
                paths.extend([path, real]);
            }
        }
    }
    paths
}

/// Puts what a build has installed into `tools` before the user's own programs and packages.
pub(crate) fn use_tools(command: &mut Command, tools: &Path) {
    search_first(command, "PATH", &tools.join("bin"));
    command.env("VIRTUAL_ENV", tools).env("GEM_HOME", tools);
}

/// Makes a command such as `pip install` write into the copy at `root`, for a node without a root directory of its own.
pub(crate) fn install_into_copy(
    command: &mut Command,
    files: &Files,
    root: &Path,
) -> io::Result<()> {
    let installed = root.join(INSTALLED);
    // `npx` fails without this folder.
    fs::create_dir_all(installed.join("lib"))?;

    let mut places = vec![
        ("CARGO_INSTALL_ROOT", installed.clone()),
        ("GOBIN", installed.join("bin")),
        ("NPM_CONFIG_PREFIX", installed.clone()),
    ];
    // A build gives Python a virtual environment.
    if !files.is_built && files.tools.is_none() {
        places.push(("PIP_TARGET", installed.clone()));
        search_first(command, "PYTHONPATH", &installed);
    }
    search_first(command, "PATH", &installed.join("bin"));

    // The Compose file may name a place itself.
    places.retain(|(name, _)| value_in(command, name).is_none());
    command.envs(places);
    Ok(())
}

/// Puts `directory` before those that `variable` lists.
fn search_first(command: &mut Command, variable: &str, directory: &Path) {
    let mut list = directory.as_os_str().to_owned();
    if let Some(rest) = value_in(command, variable) {
        list.extend([":".into(), rest]);
    }
    command.env(variable, list);
}

/// Returns the value that the process of `command` would get.
fn value_in(command: &Command, variable: &str) -> Option<OsString> {
    let mut changes = command.as_std().get_envs();
    match changes.find(|(name, _)| *name == variable) {
        Some((_, value)) => value.map(OsString::from),
        None => std::env::var_os(variable),
    }
}

/// `root` is the node's copy. Variables such as `GIT_DIR` and `XDG_CONFIG_HOME` must be [withheld](super::inherited).
pub(crate) fn confine(command: &mut Command, root: &Path) {
    let home = std::env::home_dir().unwrap_or_default();
    for (name, default) in TOOLS {
        let is_wanted = match name {
            // Go writes its modules read-only, which would keep a wipe from removing the copy.
            "GOPATH" => true,
            // The copy has a link to that directory, and the variable would hide it.
            "PYTHONUSERBASE" if home.join("Library/Python").exists() => false,
            _ => home.join(default).exists(),
        };
        if is_wanted && std::env::var_os(name).is_none() {
            command.env(name, home.join(default));
        }
    }
    // With `--data-dir`, the copy may lie in the user's repository.
    command
        .env("GIT_CEILING_DIRECTORIES", root.parent().unwrap_or(root))
        .env("HOME", root.join("root"));
}
