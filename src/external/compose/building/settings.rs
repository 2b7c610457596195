//! Gives a build a copy of the user's settings for package managers, such as a mirror or its password.
//!
//! Each copy acts as the settings of the whole system. So `npm set` and `pip config set` write to the image's own home,
//! and the user's settings never become a part of the image.
//!
//! The copies may have passwords. So they lie outside the project, in a [`Folder`] that ends with the command.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::process::Command;

use crate::os::process::Guardian;

/// One file of settings: the variable that may name it, its usual places in the user's home, and the name of its copy.
struct Settings {
    variable: &'static str,
    places: &'static [&'static str],
    copy: &'static str,
}

const NPM: Settings = Settings {
    variable: "NPM_CONFIG_USERCONFIG",
    places: &[".npmrc"],
    copy: "npmrc",
};
const PIP: Settings = Settings {
    variable: "PIP_CONFIG_FILE",
    places: &[".config/pip/pip.conf", ".pip/pip.conf"],
    copy: "pip/pip.conf",
};
const UV: Settings = Settings {
    variable: "UV_CONFIG_FILE",
    places: &[".config/uv/uv.toml"],
    copy: "uv/uv.toml",
};
const GO: Settings = Settings {
    variable: "GOENV",
    places: &[".config/go/env"],
    copy: "go.env",
};
const MAVEN: Settings = Settings {
    variable: "MAVEN_SETTINGS",
    places: &[".m2/settings.xml"],
    copy: "maven.xml",
};
const CARGO_COPY: &str = "cargo.toml";
/// Go has no settings for a whole system, so it gets these as variables.
const GO_SOURCES: [&str; 6] = [
    "GOINSECURE",
    "GONOPROXY",
    "GONOSUMDB",
    "GOPRIVATE",
    "GOPROXY",
    "GOSUMDB",
];

fn home() -> PathBuf {
    std::env::home_dir().unwrap_or_default()
}

impl Settings {
    fn original(&self) -> Option<PathBuf> {
        let names = [self.variable.to_owned(), self.variable.to_lowercase()];
        let named = names.iter().filter_map(std::env::var_os).map(PathBuf::from);
        let usual = self.places.iter().map(|place| home().join(place));
        named.chain(usual).find(|file| file.is_file())
    }

    /// Returns whether the user has such a file.
    fn copy_to(&self, folder: &Path) -> io::Result<bool> {
        let Some(text) = self.original().and_then(|file| fs::read(file).ok()) else {
            return Ok(false);
        };

        let copy = folder.join(self.copy);
        fs::create_dir_all(copy.parent().unwrap_or(folder))?;
        fs::write(copy, text)?;
        Ok(true)
    }

    fn remove_variable(&self, command: &mut Command) {
        command.env_remove(self.variable);
        command.env_remove(self.variable.to_lowercase());
    }
}

/// A temporary directory that only the user can enter. Its guardian removes it, even if this process is killed.
pub(super) struct Folder {
    pub(super) path: PathBuf,
    _guardian: Arc<Guardian>,
}

impl Folder {
    pub(super) fn new() -> io::Result<Folder> {
        let guardian = Guardian::start()?;
        Ok(Folder {
            path: guardian.temporary_directory()?,
            _guardian: guardian,
        })
    }
}

/// Copies the settings into `folder`, which `command` sees at `seen_at`.
pub(super) fn lend(command: &mut Command, folder: &Path, seen_at: &Path) -> io::Result<()> {
    for settings in [NPM, PIP, UV, GO] {
        settings.remove_variable(command);
    }

    if NPM.copy_to(folder)? {
        put_before(&folder.join(NPM.copy), &system_npmrc())?;
        command.env_remove("npm_config_globalconfig");
        command.env("NPM_CONFIG_GLOBALCONFIG", seen_at.join(NPM.copy));
    }

    PIP.copy_to(folder)?;
    UV.copy_to(folder)?;
    command.env("XDG_CONFIG_DIRS", format!("{}:/etc/xdg", seen_at.display()));
    // `/etc/pip.conf` would override the copy, unlike the original.
    if folder.join(PIP.copy).exists() && Path::new("/etc/pip.conf").exists() {
        command.env(PIP.variable, seen_at.join(PIP.copy));
    }

    if MAVEN.copy_to(folder)? {
        let copy = seen_at.join(MAVEN.copy);
        command.env(
            "MAVEN_ARGS",
            format!("--global-settings {}", copy.display()),
        );
    }

    let go = GO.original().and_then(|file| fs::read_to_string(file).ok());
    for (name, value) in go
        .iter()
        .flat_map(|text| text.lines())
        .filter_map(|line| line.split_once('='))
    {
        if GO_SOURCES.contains(&name) && std::env::var_os(name).is_none() {
            command.env(name, value);
        }
    }
    Ok(())
}

/// Copies Cargo's settings into `folder`, and returns that file. Cargo reads it as `/.cargo/config.toml`.
pub(super) fn copy_of_cargo(folder: &Path) -> io::Result<Option<PathBuf>> {
    let cargo = std::env::var_os("CARGO_HOME").map_or(home().join(".cargo"), PathBuf::from);
    let Ok(text) = fs::read(cargo.join("config.toml")) else {
        return Ok(None);
    };

    fs::write(folder.join(CARGO_COPY), text)?;
    Ok(Some(folder.join(CARGO_COPY)))
}

/// Without namespaces, the tools get their copies in place of the user's files.
pub(super) fn replace(command: &mut Command, folder: &Path) -> io::Result<()> {
    for settings in [NPM, PIP, GO] {
        settings.remove_variable(command);
        settings.copy_to(folder)?;
        command.env(settings.variable, folder.join(settings.copy));
    }
    Ok(())
}

/// The copy takes the place of this file.
fn system_npmrc() -> String {
    let given = ["NPM_CONFIG_GLOBALCONFIG", "npm_config_globalconfig"].map(std::env::var_os);
    let given = given.into_iter().flatten().map(PathBuf::from);
    let usual = ["/etc/npmrc", "/usr/etc/npmrc", "/usr/local/etc/npmrc"].map(PathBuf::from);

    let mut texts = given
        .chain(usual)
        .filter_map(|file| fs::read_to_string(file).ok());
    texts.next().unwrap_or_default()
}

fn put_before(file: &Path, text: &str) -> io::Result<()> {
    let rest = fs::read(file)?;
    fs::write(file, [text.as_bytes(), b"\n", &rest].concat())
}
