//! Sets the variables of a `RUN`: those of the machine's tools, then ours, and then those of `ARG` and `ENV`.

use std::io;
use std::path::Path;

use tokio::process::Command;

use super::base::{self, IS_BUILDING, LIBRARY_PATH, TOOLS};
use super::running::{DOWNLOADS, OURS, SETTINGS};
use super::settings;
use crate::base::text::join;
use crate::external::compose::dockerfile::BIN_DIRECTORIES;
use crate::external::compose::dockerfile::steps::Run;
use crate::external::programs::home;
use crate::external::programs::inherited::Heir;

const CACHES: [(&str, &str); 5] = [
    ("GOCACHE", "go"),
    ("NPM_CONFIG_CACHE", "npm"),
    ("PIP_CACHE_DIR", "pip"),
    ("UV_CACHE_DIR", "uv"),
    ("YARN_CACHE_FOLDER", "yarn"),
];
/// A build would inherit these from the user's shell, and they would lead out of the image.
const USERS_VARIABLES: &str = "CARGO_TARGET_DIR npm_config_cache npm_config_prefix PIP_PREFIX PIP_REQUIRE_VIRTUALENV \
    PIP_TARGET PIP_USER UV_PROJECT_ENVIRONMENT";
/// An image sets these for its own system and its own installations.
const IMAGE_VARIABLES: [&str; 5] = ["GOARCH", "GOOS", "JAVA_HOME", "PATH", "PYTHONHOME"];

/// `copies` is the folder of the machine that the command sees at [`SETTINGS`].
pub(super) fn set(command: &mut Command, run: &Run, copies: &Path) -> io::Result<()> {
    Heir::IsolatedBuild.withhold_others(command);
    home::confine(command, "/".as_ref());
    for name in USERS_VARIABLES.split_whitespace() {
        command.env_remove(name);
    }
    settings::lend(command, copies, SETTINGS.as_ref())?;

    command.envs(base::places(&run.env));
    command.env(LIBRARY_PATH, base::library_path());
    command.envs(CACHES.map(|(name, folder)| (name, format!("{DOWNLOADS}/{folder}"))));
    command.envs([
        (IS_BUILDING, "1"),
        ("PIP_ROOT_USER_ACTION", "ignore"),
        // Only one user exists, so no file can get the owner that an archive names.
        ("TAR_OPTIONS", "--no-same-owner"),
        ("UV_LINK_MODE", "copy"),
    ]);
    if run.wants_system_python && !run.env.contains_key("VIRTUAL_ENV") {
        // They would take the machine's Python, which is read-only.
        command.env("UV_PYTHON", format!("{TOOLS}/bin/python"));
        command.env("VIRTUAL_ENV", TOOLS);
    }

    let of_image = run.env.iter();
    command.envs(of_image.filter(|(name, _)| !IMAGE_VARIABLES.contains(&name.as_str())));
    command.env("PATH", search_path(run));
    Ok(())
}

fn search_path(run: &Run) -> String {
    let of_image = run.env.get("PATH").map_or("", String::as_str).split(':');
    let own = of_image.filter(|path| !path.is_empty() && !BIN_DIRECTORIES.contains(path));
    let machine = std::env::var("PATH").unwrap_or_default();

    let mut all = vec![format!("{OURS}/programs")];
    all.extend(own.map(String::from));
    all.extend([format!("{TOOLS}/bin"), "/go/bin".to_owned(), machine]);
    all.extend(BIN_DIRECTORIES.map(String::from));
    join(all, ":")
}
