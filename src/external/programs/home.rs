//! Keeps a node that has its own files away from the user's home directory and repository.
//!
//! `HOME` is the `/root` of the copy. The tools that stand in for the base image find their installations and caches
//! through their own variables.
//!
//! Java takes `user.home` from the system's list of users and not from `HOME`. On a shared network, a Java node
//! therefore still finds the user's real home directory.

use std::path::{Path, PathBuf};

use tokio::process::Command;

/// Each variable, with its default in the user's home directory.
const TOOLS: [(&str, &str); 21] = [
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
    ("NPM_CONFIG_USERCONFIG", ".npmrc"),
    ("NVM_DIR", ".nvm"),
    ("PIP_CONFIG_FILE", ".config/pip/pip.conf"),
    ("PYENV_ROOT", ".pyenv"),
    ("PYTHONUSERBASE", ".local"),
    ("RBENV_ROOT", ".rbenv"),
    ("RUSTUP_HOME", ".rustup"),
    ("UV_CACHE_DIR", ".cache/uv"),
    ("UV_PYTHON_INSTALL_DIR", ".local/share/uv/python"),
    ("VOLTA_HOME", ".volta"),
];
/// A tool must be able to write into these.
pub(crate) const CACHES: [&str; 3] = ["GOCACHE", "NPM_CONFIG_CACHE", "UV_CACHE_DIR"];
const USERS_PLACES: [&str; 7] = [
    "GIT_DIR",
    "GIT_INDEX_FILE",
    "GIT_WORK_TREE",
    "XDG_CACHE_HOME",
    "XDG_CONFIG_HOME",
    "XDG_DATA_HOME",
    "XDG_STATE_HOME",
];

/// Returns where the user's tools may be installed.
pub(super) fn installations() -> impl Iterator<Item = PathBuf> {
    let home = std::env::home_dir().unwrap_or_default();
    let tools = TOOLS.into_iter().filter(|(name, _)| !CACHES.contains(name));
    tools.map(move |(name, default)| {
        std::env::var_os(name).map_or(home.join(default), PathBuf::from)
    })
}

/// Puts what a build has installed into `tools` before the user's own programs and packages.
pub(crate) fn use_tools(command: &mut Command, tools: &Path) {
    let given = command
        .as_std()
        .get_envs()
        .find(|(name, _)| *name == "PATH");
    let rest = given
        .and_then(|(_, path)| Some(path?.to_owned()))
        .or(std::env::var_os("PATH"));
    let mut path = tools.join("bin").into_os_string();
    path.extend([":".into(), rest.unwrap_or_default()]);
    command
        .env("PATH", path)
        .env("VIRTUAL_ENV", tools)
        .env("GEM_HOME", tools);
}

/// `root` is the node's copy.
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
    for name in USERS_PLACES {
        command.env_remove(name);
    }
    // With `--data-dir`, the copy may lie in the user's repository.
    command
        .env("GIT_CEILING_DIRECTORIES", root.parent().unwrap_or(root))
        .env("HOME", root.join("root"));
}
