//! What an image has before its first step, and the variables that lead package managers into it.
//!
//! The machine's programs are read-only, so `pip install` and `npm install -g` write to [`TOOLS`]. For Python, that
//! folder is a virtual environment. During a build it hides the machine's packages, so that `pip` installs all that the
//! project asks for. A running service sees them too, because they stand in for those of `apt-get`.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde::Deserialize;

use super::cache::Cache;
use super::running::Sandbox;
use crate::external::compose::Env;
use crate::external::compose::dockerfile::Image;
use crate::external::compose::dockerfile::steps::Run;
use crate::external::compose::service::Build;
use crate::external::programs::files::within;
use crate::external::programs::{Entry, Files};

pub(super) const TOOLS: &str = "/.cluster/tools";
/// This variable exists only during a build.
pub(super) const IS_BUILDING: &str = "CLUSTER_BUILD";

pub(super) const LIBRARY_PATH: &str = "LD_LIBRARY_PATH";
/// `make install` puts libraries there, and `ldconfig` does nothing.
const LIBRARIES: &str = "/usr/local/lib";

/// Each variable with the place in the image to which it leads.
const PLACES: [(&str, &str); 10] = [
    ("CARGO_HOME", "/.cluster/tools/cargo"),
    ("CARGO_INSTALL_ROOT", TOOLS),
    ("COREPACK_HOME", "~/.cache/node/corepack"),
    ("GEM_HOME", TOOLS),
    ("GOENV", "~/.config/go/env"),
    ("GOPATH", "/go"),
    ("NPM_CONFIG_PREFIX", TOOLS),
    ("NPM_CONFIG_USERCONFIG", "~/.npmrc"),
    ("PYTHONUSERBASE", "~/.local"),
    ("UV_PYTHON_INSTALL_DIR", "~/.local/share/uv/python"),
];
/// A Dockerfile with one of these words gets the environment for Python.
const PYTHON_WORDS: [&str; 4] = ["python", "pip", "poetry", "uv"];

const PROBE: &str = r#"
import importlib.util, json, os, sys
specs = map(importlib.util.find_spec, ["pip", "setuptools", "pkg_resources", "_distutils_hack", "wheel"])
print(json.dumps({
    "program": os.path.realpath(sys.executable),
    "name": "python%d.%d" % sys.version_info[:2],
    "version": "%d.%d.%d" % sys.version_info[:3],
    "prefix": sys.prefix,
    "installers": [os.path.dirname(spec.origin) for spec in specs if spec and spec.origin],
}))"#;

/// The `python3` of the machine.
#[derive(Debug, Deserialize)]
struct Python {
    program: PathBuf,
    /// Such as `python3.11`.
    name: String,
    version: String,
    /// The user's virtual environment, if one is active.
    prefix: String,
    /// The folders of `pip` and of the other packages that the images of Python have.
    installers: Vec<PathBuf>,
}

/// A layer is valid only for the same base.
#[derive(Debug)]
pub(super) struct Base {
    python: Option<Python>,
    /// The names by which the Dockerfile calls Python, such as `python3.12`.
    versioned_names: Vec<String>,
}

pub(super) fn home(env: &Env) -> &str {
    env.get("HOME").map_or("/root", String::as_str)
}

pub(super) fn places(env: &Env) -> [(&'static str, String); 10] {
    PLACES.map(|(name, place)| (name, place.replace('~', home(env))))
}

pub(super) fn library_path() -> String {
    match std::env::var(LIBRARY_PATH) {
        Ok(users) if !users.is_empty() => format!("{LIBRARIES}:{users}"),
        _ => LIBRARIES.to_owned(),
    }
}

/// Adds the variables with which a service finds what its build has installed.
pub(in crate::external::compose) fn complete_variables(
    files: &Files,
    image: &Image,
    env: &mut Env,
) {
    if let Some(home) = &image.home {
        env.entry("HOME".to_owned()).or_insert(home.clone());
    }

    let mut found = Vec::new();
    for (name, place) in places(env) {
        // Otherwise the user's own installation stays in use.
        if files.contains(place.as_ref()) && place != TOOLS {
            found.push((name, place));
        }
    }
    if files.contains(&Path::new(TOOLS).join("gems")) {
        found.push(("GEM_HOME", TOOLS.to_owned()));
    }
    if files.origins().any(|(path, _)| is_library(path)) {
        found.push((LIBRARY_PATH, library_path()));
    }

    // We do not know the home of each `USER`, so the packages may be in another one.
    let mut homes = files
        .entries_in("/home".as_ref())
        .chain(files.entries_in("/root".as_ref()));
    let local = homes.find(|(path, _)| path.ends_with(".local/lib"));
    if let Some(local) = local.and_then(|(path, _)| path.parent()) {
        found.push(("PYTHONUSERBASE", local.display().to_string()));
    }

    for (name, value) in found {
        env.entry(name.to_owned()).or_insert(value);
    }

    let scripts = env.get("PYTHONUSERBASE").map(|base| format!(":{base}/bin"));
    let path = env.entry("PATH".to_owned()).or_default();
    *path += &format!("{}:{TOOLS}/bin", scripts.unwrap_or_default());
}

fn is_library(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    path.parent() == Some(LIBRARIES.as_ref()) && name.contains(".so")
}

impl Base {
    pub(super) fn of(build: &Build) -> Base {
        let text = build.text.to_lowercase();
        let words = Vec::from_iter(text.split(|c: char| !c.is_ascii_alphanumeric() && c != '.'));
        let is_python = |word: &&str| PYTHON_WORDS.iter().any(|known| word.starts_with(known));

        let versioned = words.iter().filter(|word| word.starts_with("python3."));
        Base {
            python: words.iter().any(is_python).then(Python::find).flatten(),
            versioned_names: versioned.map(|&word| word.to_owned()).collect(),
        }
    }

    /// Lets the Dockerfile find `/install/lib/python3.12`, although the machine's `pip` has made `python3.11`.
    pub(super) fn link_versions(&self, root: &Path) -> io::Result<()> {
        let Some(python) = &self.python else {
            return Ok(());
        };
        if self.versioned_names.is_empty() {
            return Ok(());
        }
        let names = Vec::from_iter(self.versioned_names.iter().chain([&python.name]));

        let files = Files::of_tree(root)?;
        for (path, entry) in files.entries() {
            let version = names
                .iter()
                .find(|name| path.ends_with(format!("lib/{name}")));
            let Some(version) = version else {
                continue;
            };
            // Below `/usr`, a link could hide the machine's own Python.
            if *entry != Entry::Directory || path.starts_with("/usr") {
                continue;
            }

            for name in &names {
                let link = within(root, &path.with_file_name(name));
                if link.symlink_metadata().is_err() {
                    symlink(version, link)?;
                }
            }
        }
        Ok(())
    }

    /// Fills the empty root directory of an image.
    pub(super) fn make(&self, root: &Path, cache: &Cache) -> io::Result<()> {
        let Some(python) = &self.python else {
            return Ok(());
        };

        let tools = within(root, TOOLS.as_ref());
        python.make_programs(&tools, &self.versioned_names)?;
        python.make_packages(&tools, &self.versioned_names)?;

        if !python.installers.iter().any(|path| path.ends_with("pip")) {
            let command = ["python3", "-m", "ensurepip", "--default-pip"];
            let run = Run {
                command: command.map(String::from).into(),
                workdir: "/".into(),
                ..Run::default()
            };
            // The command has printed its error, and the Dockerfile may not need `pip`.
            let _ = Sandbox::new(root, cache)?.run(&run, Vec::new())?;
        }
        Ok(())
    }
}

impl Python {
    fn find() -> Option<Python> {
        let mut probe = Command::new("python3");
        // No file of the project may replace a module, or choose another version.
        probe
            .args(["-c", PROBE])
            .current_dir("/")
            .stdin(Stdio::null());
        serde_json::from_slice(&probe.output().ok()?.stdout).ok()
    }

    fn make_programs(&self, tools: &Path, versioned_names: &[String]) -> io::Result<()> {
        let bin = tools.join("bin");
        fs::create_dir_all(&bin)?;

        let home = self.program.parent().unwrap_or(&self.program).display();
        let settings = format!(
            "home = {home}\ninclude-system-site-packages = true\nversion = {}\n",
            self.version
        );
        fs::write(tools.join("pyvenv.cfg"), settings)?;

        let usual = ["python", "python3", &self.name];
        for name in usual
            .into_iter()
            .chain(versioned_names.iter().map(String::as_str))
        {
            if !bin.join(name).is_symlink() {
                symlink(&self.program, bin.join(name))?;
            }
        }

        for name in ["pip", "pip3"] {
            let script = "#!/bin/sh\nexec \"${0%/*}/python\" -m pip \"$@\"\n";
            fs::write(bin.join(name), script)?;
            fs::set_permissions(bin.join(name), Permissions::from_mode(0o755))?;
        }
        Ok(())
    }

    fn make_packages(&self, tools: &Path, versioned_names: &[String]) -> io::Result<()> {
        let packages = tools.join("lib").join(&self.name).join("site-packages");
        fs::create_dir_all(&packages)?;
        symlink("lib", tools.join("lib64"))?;

        // These stand outside the environment, so that `pip` can install newer ones into it.
        let installers = tools.join("installers");
        fs::create_dir(&installers)?;
        for folder in &self.installers {
            symlink(
                folder,
                installers.join(folder.file_name().unwrap_or_default()),
            )?;
        }

        // Python adds each line to its path. The later folders get the packages of `pip install --prefix`.
        let mut lines = "../../../installers\n".to_owned();
        for name in versioned_names.iter().chain([&self.name]) {
            lines += &format!("../../../../../usr/local/lib/{name}/site-packages\n");
        }

        // It runs a line that begins with `import`.
        let prefix = serde_json::to_string(&self.prefix)?;
        lines += &format!(
            "import site; site.PREFIXES.append({prefix})\n\
             import os, site; '{IS_BUILDING}' in os.environ and setattr(site, 'addsitepackages', lambda known, *_: known)\n"
        );
        fs::write(packages.join("cluster.pth"), lines)
    }
}
